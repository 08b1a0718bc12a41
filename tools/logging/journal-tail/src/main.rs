//! Follows the systemd journal.
//!
//! It runs `journalctl` and prints each entry once, as an event in the format of log-parse, also after
//! a rotation or a restart.
//!
//! To send the journal to Elasticsearch, or print warnings of some units:
//!
//! ```sh
//! $ journal-tail --state /var/lib/logs/journal --into 'kube-enrich | efk-ship --url https://es.lan:9200 --index logs-node-default'
//! $ journal-tail --until end --unit kubelet,containerd,kernel --priority warning
//! ```
//!
//! In a container, mount the journal of the node and use `--directory /var/log/journal`. If the node
//! writes a volatile journal instead, `/run/log/journal` is read. `journalctl` must not be older than the systemd
//! of the node.
//!
//! # Events
//! `_id` is unique, and the same when an entry is read again. `@timestamp` is the time of the journal,
//! with microseconds. The other fields are `message`, `log.level`, `process.name`, `process.pid`,
//! `systemd.unit` and `host.name`. `app` has the journal's fields that hold no secrets, such as `_UID`, `_EXE`, `UNIT`,
//! `MESSAGE_ID`, `CODE_FILE` and `COREDUMP_SIGNAL`, but no command line, environment or field of a program's own.
//! `--fields` names those to take instead: as text, as a list if a name repeats, or as `{"base64":"…"}` if the value is
//! not UTF-8. Text is masked as in log-parse(1).
//!
//! The journal gives all messages of the kubelet and containerd the level `info`. journal-tail takes
//! the real level and the pod (`kubernetes.pod.uid` and similar fields) from the message, also the pod
//! of a process that the kernel kills. kube-enrich adds the labels of the pod.
//!
//! Entries of more than 2 MiB are cut, with a warning.
//!
//! # Selection
//! Select with `--unit`, which takes `*`, `?` and `[0-9]`, and `--priority`.
//! The unit of the kernel is `kernel`. Entries without a level
//! are always included.
//!
//! # Delivery
//! `--into` saves events on disk until the pipeline has taken them; see log-tail(1). Without it an
//! event is done when the reader has taken it from the pipe.
//!
//! To skip what is old, give the present time: `--since "$(date --iso-8601=seconds)"`. The first run saves it
//! in `--state`, also if it finds no entry, and later runs continue from there.
//!
//! The journal deletes its oldest files when it is full (`SystemMaxUse=` in journald.conf(5)). If it
//! deletes unread entries, a warning says how many are missing, and since when.
//!
//! # Exit status
//! 0 ended by a signal, or with `--until end` at the end; 1 entries were deleted before they were read,
//! a journal file could not be read, or there is no journal; 2 invalid arguments or state; 3 the disk
//! is full, or journalctl or a command of `--into` failed: run it again.

// `run::Tailer` runs `journal::Journal` (a `journalctl` process) repeatedly, each time from the saved
// `position::Position`. Each `entry::Entry` becomes an `event::Event`, enriched with the metadata that
// `message` finds in its text. `Sink` writes the events and saves the position.
mod entry;
mod event;
mod journal;
mod message;
mod position;
mod run;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Out, StateArgs, Timestamp};

#[derive(Parser)]
struct Args {
    /// Only entries of these units, such as kubelet,containerd,kernel
    #[arg(long = "unit", value_name = "UNIT", value_delimiter = ',')]
    units: Vec<String>,
    /// Only entries of this level or more severe
    #[arg(long, value_name = "LEVEL")]
    priority: Option<event::Level>,
    #[command(flatten)]
    content: event::ContentArgs,
    /// Directory of the journal [default: that of this machine]
    #[arg(long, value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Journal file to read; can be repeated
    #[arg(long = "file", value_name = "FILE", conflicts_with = "directory")]
    files: Vec<PathBuf>,
    /// Without saved state, start at TIME
    #[arg(long, value_name = "TIME")]
    since: Option<Timestamp>,
    /// When to stop [default: on a signal]
    #[arg(long, value_name = "POSITION")]
    until: Option<Until>,
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    into: batch_options::ShipperArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Until {
    /// At the end of the journal
    End,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    run::Tailer::new(args, out)?.run()
}
