//! Aggregates a stream over windows of event time.
//!
//! It reads JSON lines, CSV, Parquet or Avro, and prints one row for each window and key when the window is over: when
//! a row is later than its end plus `--watermark`, or at the end of the input. Only the times in the rows
//! count, so the same input always gives the same output. Rows that arrive after their windows are late: they
//! give status 1, unless `--late` stores them or `--max-late` allows them. The end of a file also closes windows that are only half read; for
//! a file that grows, use `--checkpoint` with `--at-eof keep`.
//!
//! To count and sum payments for each minute and country:
//!
//! ```console
//! $ stream-agg --window tumbling:1m --time ts --key country --agg n=count,sum:amount,avg:amount --watermark 5s payments.ndjson || echo "status $?"
//! {"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-01T00:01:00Z","country":"DE","n":1,"sum_amount":7.25,"avg_amount":7.25,"rev":0,"final":true}
//! {"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-01T00:01:00Z","country":"SE","n":2,"sum_amount":0.3,"avg_amount":0.15,"rev":0,"final":true}
//! {"window_start":"2026-01-01T00:01:00Z","window_end":"2026-01-01T00:02:00Z","country":"SE","n":1,"sum_amount":12.5,"avg_amount":12.5,"rev":0,"final":true}
//! stream-agg: 5 in = 4 aggregated + 1 late + 0 rejected
//! hint: late rows were dropped; keep them with --late FILE
//! status 1
//! ```
//!
//! To save the state, so that a killed run can continue:
//!
//! ```sh
//! $ stream-agg --pipeline pipeline.yaml --step v-minutes --checkpoint v.cp --out v.out V.ndjson
//! ```
//!
//! # Windows
//! - `tumbling:1m`: one window after the other
//! - `hop:10m,1m`: ten minutes long, a new one every minute
//! - `session:15m`: one for each key, until no row arrives for fifteen minutes
//! - `day:Europe/Berlin`: from midnight to midnight in this time zone, also when clocks change
//! - `week:Europe/Berlin,sunday`: a week that starts on this day [default: Monday]. The default time zone is
//!   UTC
//!
//! # Aggregates
//! A list of `FUNCTION:FIELD` or `NAME=FUNCTION:FIELD`. Rows without the field, or with null, are skipped.
//!
//! - `count`: number of rows; it takes no field
//! - `sum`, `min`, `max`: exact, with 24 digits before and after the point
//! - `avg`: with 12 decimal places
//! - `first`, `last`: value of the earliest and latest row
//! - `distinct`: exact number of different values; each takes about 32 bytes until its window closes
//! - `p50`, `p99`, `p999`: quantiles, accurate to one percent
//!
//! # Fields
//! `meta.country` is a field in an object. If a name contains a dot, write `/a.b/c` (RFC 6901). To rename a
//! key in the output, write `--key c=meta.country`. For rows without the field, the key is null.
//!
//! # Time
//! Times are RFC 3339 text, or with `--time-unit`, a number of seconds, milliseconds or microseconds since
//! 1970. Times before 1970, and from 2200 on, are rejected. A row more than a day ahead of the clock is
//! counted, but closes no other window, and you get a message. So one wrong clock does not make all other
//! rows late.
//!
//! # Late rows
//! With `--lateness`, a window still accepts rows for this time after its end. `--emit` says when results are
//! printed: once (`final`), at the end of the window and again with each late row (`update`), or both. `rev`
//! counts these revisions, and `final` is true for the last one. Sessions are printed once.
//!
//! # Bad rows
//! Lines that are not JSON objects, rows without a time, and text where a number is needed end the run with
//! status 2. With `--reject FILE`, they are written to FILE, and the run continues. Lines above 1 MiB are
//! also rejected; only their first kilobyte is kept.
//!
//! Each run adds to the files of `--reject` and `--late`. Only a new `--checkpoint` starts them empty.
//!
//! # Change records
//! In change records of db-extract(1) or Debezium, fields are found in the row. Inserts and snapshot reads are
//! aggregated. An update, delete or truncate cannot be taken out of a window, and ends the run with status 2,
//! even with `--reject`. With `--on-change skip` they are counted and skipped, as are tombstones, so each row
//! counts as it was inserted. To aggregate the changes themselves, name only their own fields:
//! `--time src.ts --key op --agg sum:after.amount`.
//!
//! Debezium's flattened rows are updates or deletes if `__op` or `__deleted` says so, unless you name one of these.
//!
//! # Checkpoints
//! `--checkpoint FILE` stores the state, the position in the input, and the length of the output. It needs
//! `--out`, and an input file that can be read again. After a crash, output after the last checkpoint is
//! removed and written again. With `--at-eof keep`, windows stay open at the end of the input. The next run
//! then continues with the lines that were added. It reads the earlier lines again, and refuses a file in which
//! they have changed. Only a file of JSON lines may grow.
//!
//! In `db-extract --into`, use `--checkpoint` to keep windows open from one batch to the next. You need
//! neither a file nor `--out`:
//!
//! ```sh
//! db-extract --state s … --into 'stream-agg --checkpoint minutes --window tumbling:1m … | nosql-put …'
//! ```
//!
//! # Duplicates and joins
//! With `--dedupe id:10m`, rows with the same `id` count once if they are less than ten minutes apart. Rows
//! without an `id` always count.
//!
//! With `--join W:order:5m`, each row is combined with the rows of topic W that have the same `order` and are
//! at most five minutes apart. Each pair is a row with the later of the two times, and `W.amount` is a field
//! of the second one. Rows without a partner are dropped, and null never matches. The time field must have
//! the same name in both topics.
//!
//! # Partitions
//! Each partition has its own watermark. A window closes when all partitions have passed it, so the order in
//! which they are read does not matter. To read messages of several partitions, as kafka-relay(1) writes
//! them, use `--envelope`.
//!
//! # Topics
//! `--from topic:V --to topic:P` reads and writes Kafka topics. With `--pipeline FILE --step NAME --kafka`,
//! they are the topics of the step. Results, offsets and state are committed in one transaction, so readers
//! of committed messages see each row once, even after crashes. Processes with the same `--group` share the
//! partitions; start at most one for each processor.
//!
//! To run a step on its topics:
//!
//! ```sh
//! stream-agg --pipeline pipeline.yaml --step v-minutes --kafka --txn-id orders-1
//! ```
//!
//! The key of each result is the start of the window and the keys of the row, so a compacted topic keeps the
//! last revision. With `--kafka`, bad rows of topic V go to V.reject, with the reason in the header `error`.
//! Late rows go to the step's `time.late`, or to `GROUP.late`, which the first run creates. With a document,
//! kafka-lag(1) fails from the first late or rejected row.
//!
//! With `--schema-registry`, or `kafka.registry` in the document, it reads Avro and Protobuf. `--value-schema`, or
//! the topic's `format` in the document, writes the results so. Results in the topic of late rows stay JSON.
//!
//! The state is in the topic `GROUP.parts`, which the first run creates. Do not use it for anything else. If
//! Kafka has forgotten the offsets of the group, the run is refused, because it would write all windows
//! again. It is also refused if that topic or the input was deleted and created again.
//!
//! The watermark does not wait for a partition that is silent for `--idle`. If rows for closed windows arrive
//! from it later, their results go to the topic of late rows. A partition with unread messages is not silent. If all
//! were silent, as in an outage, a run without `--until` gives the others that time again after the first message.
//!
//! With `--txn-id`, a restarted process continues
//! at once. Each process needs its own ID: if two have the same, the older one ends with status 1. One whose
//! commit hangs, and that cannot find out whether it was replaced, ends with status 3.
//!
//! Matching rows of `--dedupe` and `--join` must be in partitions of the same number, so write them with the same key and
//! partitioner. The run ends with status 2 if it finds such rows apart among the recent rows of its own partitions, or that one
//! joined topic is partitioned by murmur2 and the other by CRC32. A document is refused if the topic's `key`
//! does not keep duplicates together.
//! Results are partitioned by murmur2, unless the document names another partitioner for their topic.
//!
//! It runs until it is stopped. With `--until end`, it ends at the current end of the topics; add
//! `--at-eof flush` to close all windows there.
//!
//! # Results and snapshots as input
//! On topics, each result has the header `bareplane.progress`, which says how early a later window in its partition can
//! start and end. A step that reads results advances by this header, so their order after a backlog does not matter.
//! Only one step may write such a topic.
//!
//! On topics, the rows of a snapshot advance their partition at its end mark, however long that takes. A snapshot
//! without marks is over at the end of the partition; one of change records at the next insert, after `--idle`, or at
//! that end if its rows were in order. In a file, sort the rows first.
//!
//! With `--kafka`, a row that the last snapshots of a source with `mode: snapshot` already had is a duplicate. If it has
//! a key, only the fields that the step reads are compared. Every other row of a closed window is late. A run first
//! reads the last snapshot again, so the topic must still have it, and needs a `key` or one partition.
//!
//! # Exit status
//! 0 done, or already complete; 1 late rows were dropped, more rows were late or rejected than `--max-late` or
//! `--max-reject` allows, or another process has taken over the `--txn-id`; 2 invalid argument, document, row or checkpoint, or no
//! such topic; 3 interrupted, another run uses the checkpoint, the disk is full, or the brokers are
//! unavailable: try again.
//!
//! # Notes
//! You cannot change the windows, keys or aggregates of a group, or the number of partitions of its topics.
//! Use a new group instead, which starts from the beginning.
//!
//! Windows are in memory. `--max-state` limits this, and moves the rest to a temporary file, or with a
//! checkpoint to FILE.spool. It works only without Kafka topics, and for windows that are printed once.

// `Job` holds the validated options. `parse` turns lines into events, and `Stage` deduplicates and joins them
// and feeds the window engine. With files or pipes, `run` drives this, with a `WorkerPool` for parsing and
// with `checkpoint` and `spill` for state. With Kafka topics, `kafka_run` drives it: it sends partial
// aggregates through the `GROUP.parts` topic to a `Merger`, which emits the results.
mod changes;
mod checkpoint;
mod combine;
mod counts;
mod fingerprint;
mod input;
mod job;
#[cfg(not(minimal_build))]
mod kafka_run;
#[cfg(not(minimal_build))]
mod merge;
mod parse;
#[cfg(not(minimal_build))]
mod partitions;
mod result_row;
mod run;
#[cfg(not(minimal_build))]
mod sender;
mod side_output;
mod spill;
mod stage;
mod time;
#[cfg(not(minimal_build))]
mod topics;
mod worker_pool;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Out};
use fault::FailureReason;
use pipeline::{Size, Span};

use crate::counts::Counts;
use crate::side_output::{SideOutput, Topic};

#[cfg(not(minimal_build))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(group(clap::ArgGroup::new("topics").multiple(true)))]
struct Args {
    /// Type of window: `tumbling:1m`, `hop:10m,1m`, `session:15m`, `day:ZONE` or `week:ZONE`
    #[arg(long, value_name = "WINDOWS", required_unless_present = "pipeline")]
    window: Option<job::WindowArg>,
    /// Field with the time of a row
    #[arg(long, value_name = "FIELD", required_unless_present = "pipeline")]
    time: Option<String>,
    /// Unit of numeric times, counted since 1970 [default: time.unit of the step]
    #[arg(long, value_name = "UNIT")]
    time_unit: Option<time::Unit>,
    /// Fields to group by
    #[arg(long = "key", value_name = "[NAME=]FIELD", value_delimiter = ',')]
    keys: Vec<job::OutputField<String>>,
    /// Aggregates, such as n=count,sum:amount,p99:amount; or as in a pipeline, sum(amount),quantile(amount,0.99)
    #[arg(long = "agg", value_name = "[NAME=]FUNCTION[:FIELD]", required_unless_present = "pipeline")]
    aggregates: Vec<job::AggregateList>,
    /// How far behind the newest row a row may be without being late; 0s if the rows are sorted by time
    #[arg(long, value_name = "TIME", required_unless_present = "pipeline")]
    watermark: Option<Span>,
    /// How long a window accepts late rows after its end
    #[arg(long, value_name = "TIME", default_value = "0s")]
    lateness: Span,
    /// When to print results
    #[arg(long, value_name = "MODE", default_value = "final")]
    emit: Emit,
    /// Count rows with the same values once, within this time
    #[arg(long, value_name = "FIELD[+FIELD]:TIME")]
    dedupe: Option<job::Dedupe>,
    /// Join with rows of another topic that have the same values, within this time
    #[arg(long, value_name = "TOPIC:FIELD[+FIELD]:TIME")]
    join: Option<job::Join>,
    /// What to do with the updates, deletes and truncates among change records
    #[arg(long, value_name = "ACTION", default_value = "fail")]
    on_change: changes::OnChange,
    /// Take windows, time, keys and aggregates from this pipeline document
    #[arg(long, value_name = "FILE", requires = "step",
        conflicts_with_all = ["window", "time", "keys", "aggregates", "watermark", "lateness", "emit", "dedupe", "join"])]
    pipeline: Option<cli::Input>,
    /// Name of the step in the document
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Kafka topics to read instead of a file
    #[arg(long, value_name = "topic:NAME", value_delimiter = ',', requires_all = ["to", "group"], group = "topics")]
    from: Vec<Topic>,
    /// Kafka topic to write to
    #[arg(long, value_name = "topic:NAME", requires = "from")]
    to: Option<Topic>,
    /// Read and write the step's topics instead of files
    #[arg(long, requires = "pipeline", group = "topics")]
    kafka: bool,
    #[command(flatten)]
    brokers: kafka_options::BrokerArgs,
    /// Consumer group; its members share the partitions
    #[arg(long, value_name = "NAME", requires = "topics")]
    group: Option<String>,
    /// Transactional ID of this process; must be unique
    #[arg(long = "txn-id", value_name = "ID", requires = "topics")]
    transactional_id: Option<String>,
    /// How often to commit
    #[arg(long, value_name = "TIME", default_value = "1s")]
    commit_every: cli::Duration,
    /// Maximum number of messages in a transaction
    #[arg(long, value_name = "N", default_value_t = 500_000)]
    commit_rows: u64,
    /// How long to wait for a silent partition before the watermark moves on
    #[arg(long, value_name = "TIME", requires = "topics")]
    idle: Option<Span>,
    /// Stop at the current end of the topics
    #[arg(long, value_name = "end", requires = "topics")]
    until: Option<Until>,
    /// Read messages as kafka-relay writes them
    #[arg(long, conflicts_with_all = ["from", "kafka"])]
    envelope: bool,
    /// Number of partitions of each topic, so that the watermark waits for all
    #[arg(long, value_name = "N", default_value_t = 0, requires = "envelope", value_parser = clap::value_parser!(i32).range(0..=100_000))]
    partitions: i32,
    /// Number of threads that read lines
    #[arg(long, value_name = "N", default_value_t = default_threads())]
    threads: NonZeroUsize,
    /// Write to FILE instead of standard output
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "kafka"])]
    out: Option<PathBuf>,
    /// Write late rows to this file or topic, unchanged [default on topics: the step's, or GROUP.late]
    #[arg(long, value_name = "FILE|topic:NAME")]
    late: Option<SideOutput>,
    /// Write bad rows to this file or topic, with the reason
    #[arg(long, value_name = "FILE|topic:NAME")]
    reject: Option<SideOutput>,
    /// Exit with status 1 if more rows are late [default: 0 if they are dropped]
    #[arg(long, value_name = "N")]
    max_late: Option<u64>,
    /// Exit with status 1 if more rows are rejected
    #[arg(long, value_name = "N")]
    max_reject: Option<u64>,
    /// Store the state in FILE, and continue from it
    #[arg(long, value_name = "FILE")]
    checkpoint: Option<PathBuf>,
    /// Memory limit for windows; the rest goes to a temporary file
    #[arg(long, value_name = "SIZE", conflicts_with_all = ["from", "kafka"])]
    max_state: Option<Size>,
    /// Folder for the temporary file [default: $TMPDIR, or /tmp]
    #[arg(long, value_name = "DIR", requires = "max_state", conflicts_with = "checkpoint")]
    spool: Option<PathBuf>,
    /// How often to write the checkpoint
    #[arg(long, value_name = "TIME", default_value = "5s")]
    checkpoint_every: Span,
    /// What to do with open windows at the end of the input [default: flush for files, keep for topics]
    #[arg(long, value_name = "ACTION")]
    at_eof: Option<AtEof>,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    /// Input file; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-", conflicts_with_all = ["from", "kafka"])]
    input: cli::Input,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
    #[command(flatten)]
    registry: kafka_options::schemas::RegistryArgs,
    #[command(flatten)]
    encoding: kafka_options::schemas::EncodingArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Emit {
    /// Once, when the result is final.
    Final,
    /// At the end of the window, and again with each late row.
    Update,
    /// Both.
    Both,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AtEof {
    /// Close them and print the results.
    Flush,
    /// Keep them open for the next run.
    Keep,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Until {
    /// The current end of the topics.
    End,
}

/// Returns the default for `--threads`: one for each processor, but at most four, since the aggregating
/// thread cannot keep up with more.
fn default_threads() -> NonZeroUsize {
    let max_threads = const { NonZeroUsize::new(4).unwrap() };
    let processor_count = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
    processor_count.min(max_threads)
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let job = job::Job::from_args(args)?;
    let mut counts = Counts::default();

    #[cfg(not(minimal_build))]
    if let Some((topics, connection)) = topics::Topics::from_args(args)? {
        let run_result = kafka_run::run(&job, args, &topics, &connection, &mut counts);
        return finish(args, &counts, Some(&SideOutput::Topic(topics.late)), run_result);
    }
    if cfg!(minimal_build) && (args.kafka || args.to.is_some()) {
        return Err(FailureReason::not_in_minimal_build("Kafka")).context("reading arguments");
    }

    let run_result = run::run(&job, args, out, &mut counts).map(|()| Answer::Yes);
    finish(args, &counts, args.late.as_ref(), run_result)
}

/// Reports the counts, and compares them with their limits.
fn finish(
    args: &Args,
    counts: &Counts,
    late_output: Option<&SideOutput>,
    run_result: cli::Result,
) -> cli::Result {
    counts.log_summary(late_output);
    let metrics_written = args.metrics.write(&counts.metrics());

    // A failure of the run matters more than one of the metrics.
    let answer = run_result?;
    metrics_written?;
    if answer == Answer::No {
        return Ok(Answer::No);
    }

    // By default, no late row may be dropped.
    let max_late = if late_output.is_some() { args.max_late } else { args.max_late.or(Some(0)) };
    let has_too_many_late = max_late.is_some_and(|max| counts.late > max);
    let has_too_many_rejected = args.max_reject.is_some_and(|max| counts.rejected > max);
    Ok(Answer::from(!has_too_many_late && !has_too_many_rejected))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_files_combined_with_topics() {
        let command_line = "stream-agg --window tumbling:1m --time ts --agg count --watermark 1s --from topic:V --to topic:P --group g";
        let parse_with =
            |extra: &str| Args::try_parse_from(command_line.split(' ').chain(extra.split_whitespace()));
        assert!(parse_with("").is_ok());
        assert!(parse_with("--out rows").is_err() && parse_with("rows").is_err());
    }

    #[test]
    fn rejects_kafka_options_without_topics() {
        let command_line = "stream-agg --window tumbling:1m --time ts --agg count --watermark 1s";
        let parse_with =
            |extra: &str| Args::try_parse_from(command_line.split(' ').chain(extra.split_whitespace()));
        assert!(parse_with("").is_ok());
        for extra in ["--idle 30s", "--until end", "--group g", "--txn-id t"] {
            assert!(parse_with(extra).is_err(), "{extra}");
        }
    }
}
