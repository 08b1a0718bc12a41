//! Follows log files, also through rotation.
//!
//! It prints each line once, from the oldest file on, even if files are renamed, compressed or copied
//! meanwhile.
//!
//! To send the logs of all pods to Elasticsearch:
//!
//! ```sh
//! $ log-tail --state /var/lib/logs/pods --into 'log-parse --checkpoint /var/lib/logs/parsed | efk-ship --url https://es.lan:9200 --index logs-pods-default' '/var/log/pods/*/*/*.log'
//! ```
//!
//! Each run continues where the last one stopped, here after a rotation:
//!
//! ```console
//! $ printf 'one\ntwo\n' > app.log
//! $ log-tail --state s --until end --host web1 app.log
//! {"record":"log-lines","path":"[..]/app.log","host":"web1","id":"[..]","offset":0,"bytes":8,"time":"[..]","quiet":false}
//! one
//! two
//! $ mv app.log app.log.1; printf 'three\n' >> app.log.1; printf 'four\n' > app.log
//! $ log-tail --state s --until end --host web1 app.log | grep -v log-lines
//! three
//! four
//! ```
//!
//! # Logs
//! `*`, `?` and `[0-9]` match parts of a name, `**` any folders. Brackets also match as they are written.
//! Quote patterns, so that new files match too.
//! A new log is read from its beginning. To leave out a namespace: `--exclude 'kube-system_*/**'`.
//!
//! `--from end` skips the complete lines that exist at the first run, and saves this position in `--state`
//! at once. Later runs continue from there, and read logs that appeared since from their beginning.
//!
//! Logs stay open. If they come near the hard limit on open files, the quiet ones are closed and checked once a second.
//! Files beyond the limit are opened in turn. If such a file is deleted before its turn, its lines are counted as lost.
//!
//! # Rotation
//! Older files of `app.log` are known by their names: `app.log.1`, `app.1.log`, `app.log-20260131`,
//! `app.2026-01-31.3.log` and the kubelet's, also compressed with gzip, zstd, xz, bzip2, lz4 or zip. They are beside
//! the log or in `--rotated-dir`.
//!
//! A file that goes to any other name, such as Log4j's `app-1.log`, is found by its inode or content in the log's
//! folder, up to two levels below it, or in a folder beside it. From then on such names count as rotated files.
//! A log that was moved to another disk continues at its position, with a warning.
//!
//! If the file of the last run is found nowhere, its last lines may be lost: there is a warning, and the status is 1.
//! The log of a container that had already ended is known to be complete, if log-tail runs as its owner.
//! Without `--state`, a file that is rewritten in place can give a line the `_id` of an earlier one.
//!
//! # Output
//! Lines are printed unchanged. Before them a `log-lines` record gives their source and the number of
//! bytes that follow; log-parse needs it. For other commands remove these records:
//! `| grep -v '^{"record":"log-lines"'`. Lines of more than 1 MiB are split. Zero bytes that a crash
//! left between lines are skipped, and so is a byte order mark. UTF-16 is converted to UTF-8.
//!
//! # Delivery
//! `--into` saves lines on disk until the pipeline has taken them; see db-extract(1). Without `--until`, a pipeline
//! that fails is started again for as long as it takes, unless its status is 1 or 2. Reading goes on meanwhile.
//!
//! At `--max-spool-bytes`, or when the disk is nearly full, reading pauses. Files that are deleted then are kept
//! open, up to `--max-deleted-bytes` unread bytes in all, and go into the spool before log-tail ends. Lines that
//! are lost are counted, and the status is 1. `--metrics` has the last loss also after a restart.
//!
//! A noisy log costs the others nothing. If deleted files pass their limit, the log that has the most loses its
//! oldest. If the pipeline works but is too slow, that log's backlog waits in its own files rather than in the spool,
//! until deleted files take half of their limit.
//!
//! Without `--until`, a damaged batch or state is renamed to `NAME.damaged` and counted as lost, and so is a missing
//! batch. Without its state, log-tail reads all files again; efk-ship skips the lines that the newest index has.
//! `STATE.reserve` holds 768 KiB, with which the spool drains after something else has filled the disk.
//!
//! Without `--into` a line is done when the reader has taken it from the pipe.
//!
//! With `copytruncate` rotation, lines written between copying and truncating are lost. Each truncation
//! is counted and reported. No line is printed twice.
//!
//! # Exit status
//! 0 ended by a signal, or with `--until end` at the end; 1 lines were or may be lost, a match cannot be read, or
//! no file matches; 2 invalid arguments or state; 3 the disk is full, or a command of `--into` failed: run it again.

// `run::Tailer` finds logs (`patterns`, `discovery`) and keeps a `log::Log` for each: the list of its current and
// rotated files (`directories`, `names`), each a `segment::Segment` with a read `position::Position`. `scanner` opens
// new files on a background thread, and `watcher` wakes the loop through inotify. `budget` decides which
// files stay open; the others are parked. `Sink` writes the lines and saves the `state`.
mod archive;
mod budget;
mod container;
mod directories;
mod discovery;
mod encoding;
mod fairness;
mod log;
mod names;
mod patterns;
mod position;
mod run;
mod scanner;
mod segment;
mod state;
mod watcher;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::Out;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    selection: patterns::Selection,
    /// Where to start without saved state
    #[arg(long, value_name = "POSITION", default_value = "start")]
    from: StartAt,
    /// When to stop [default: on a signal]
    #[arg(long, value_name = "POSITION")]
    until: Option<Until>,
    /// Save progress in FILE and resume from it
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    into: batch_options::ShipperArgs,
    /// Keep deleted files open, up to this size of unread data
    #[arg(long, value_name = "SIZE", default_value = "1GiB")]
    max_deleted_bytes: values::units::Size,
    /// Host name in the records [default: that of this machine]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum StartAt {
    /// The oldest line
    Start,
    /// Only new lines
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Until {
    /// At the end of the logs
    End,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    run::Tailer::new(args, out)?.run()
}
