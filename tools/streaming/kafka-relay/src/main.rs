//! Pipes lines into or out of Kafka topics, exactly once.
//!
//! It copies standard input to a topic, a topic to standard output, or one topic to another. Each line is a
//! message in JSON, with key, headers and time (`--schema in` shows the format). With `--raw`, each line is
//! only the value of a message.
//!
//! To replace a pipe between two commands by a topic:
//!
//! ```sh
//! $ record-clean --rule 'trim: [name]' rows.ndjson | kafka-relay --raw --key country --to topic:V --brokers b1:9092
//! $ kafka-relay --raw --from topic:V --group agg --brokers b1:9092 | stream-agg --window tumbling:1m …
//! ```
//!
//! To copy a topic to another one, each message exactly once, even after crashes:
//!
//! ```sh
//! $ kafka-relay --from topic:V --to topic:W --group copy --eos --txn-id copy-1 --brokers b1:9092,b2:9092
//! ```
//!
//! If no broker answers:
//!
//! ```console
//! $ echo row | kafka-relay --raw --to topic:V --brokers 127.0.0.1:1 --timeout 500ms || echo "status $?"
//! kafka-relay: writing topic V: network: 127.0.0.1:1: connection refused
//! status 3
//! ```
//!
//! To print all current messages and exit:
//!
//! ```sh
//! $ kafka-relay --from topic:V --until end --brokers b1:9092
//! ```
//!
//! # Source and target
//! `topic:NAME` is a topic, `-` is standard input or output. Name the brokers with `--brokers`, or use those
//! of the pipeline document. `--step` names a source in the document: rows then go to its topic, with the key
//! that the document defines.
//!
//! # Start
//! With `--group`, it starts at the group's offset. Without an offset or a group, it starts at
//! `--from-offset`: `earliest`, `latest` or `ts:TIME`. Members of a group share the partitions. If messages
//! were deleted before they were read, the run ends with status 2.
//!
//! `--state FILE` stores the progress in a file instead; the file of another topic is refused. Add `--into` to
//! run the reader, so that messages are repeated if it fails; see db-extract(1):
//!
//! ```sh
//! $ kafka-relay --from topic:P --until end --state p.state --into 'nosql-put --messages --store redis …' --brokers b1:9092
//! ```
//!
//! With `--group` and `--into`, members share the partitions, and commit offsets once the command has taken a batch.
//! `--state` then holds only that batch, and may be lost.
//!
//! A topic that was deleted and created again is recognized by its ID, and read from its first message, with a
//! warning. With `--into` and without `--raw` the run ends with status 2 instead, because the reader would
//! take the new offsets for known ones. Without `--into`, the ID is in `FILE.topic`; keep it with the state.
//!
//! # End
//! At the end of standard input. A topic has no end, so use `--until`: `end` (the end of the topic when the
//! run starts), `N` messages, or `ts:TIME`. A signal ends a run without `--until` with status 0, after it has
//! written what it has read.
//!
//! # Key, partition, headers
//! `--key a.b` takes the key from a field of the value; several fields become a JSON list. `--key-text` is a
//! fixed key. `--header name=text` adds a header, `--header name=/field` takes its text from the value.
//!
//! `--partitioner` is `murmur2` (as in Java's clients), `crc32` or `consistent` (as in librdkafka), `keep` (the
//! message's own partition), or the number of a partition. The default is the document's, or else the hash that placed
//! the topic's newest keys, or else murmur2. A writer that may not read the topic uses crc32. If you name another
//! hash than the messages show, you get a warning; if the document does, the run ends with status 2.
//!
//! A bare mark of a snapshot (key `bareplane.mark`, no value) passes unchanged, and stays in its partition. `--raw`
//! leaves it out. Marks hold for one partition, so copy snapshots with `--partitioner keep`.
//!
//! # Change records
//! In a change record of db-extract(1) or Debezium, fields are found in its row: `after`, or for a delete,
//! `before`. So all changes of a key are in one partition, in order. An update that changes the key becomes a
//! delete of the old key and an insert of the new one, with the headers `__debezium.newkey` and
//! `__debezium.oldkey`. The update itself goes to both partitions instead if it leaves out unchanged columns, or
//! if db-extract(1) says that the primary key stays the same. A truncate has no key, and goes to every partition, between the changes before and
//! after it. A tombstone gets its fields from its key, if that is a JSON object.
//!
//! Under `db-extract --into`, the run ends with `schema_changed` if `--key` was the key of the source, and no longer is.
//!
//! # CSV, Parquet, Avro, Protobuf
//! Each row of a CSV, TSV, Parquet or Avro file on standard input becomes a JSON value. With `--raw`, lines are
//! converted only if they must be JSON and there is no `--reject`; otherwise use `--in-format`.
//!
//! With `--schema-registry`, or `kafka.registry` in the document, Avro and Protobuf messages are read as JSON.
//! `--value-schema`, or the topic's `format` in the document, writes them. Keys and headers are taken from the
//! JSON. A key is written as text unless you use `--key-schema`; from one topic with a schema to another, it
//! keeps its bytes.
//!
//! ```sh
//! $ kafka-relay --key id --to topic:V --value-schema order.avsc --schema-registry https://sr:8081 --brokers b1:9092 < orders.csv
//! ```
//!
//! # Guarantees
//! Offsets are committed after the messages are written, so after a crash, some messages may be repeated. To
//! prevent that in a topic, use `--eos`, and read only committed messages from it, as this command and
//! stream-agg(1) do.
//!
//! With `--eos`, standard input is one transaction: either everything is written or nothing. Without it,
//! messages may be written in part (status 3, `partial`). In `db-extract --into`, `--eos` writes each batch
//! once. Kafka remembers the batches for `offsets.retention.minutes`, usually a week. If two runs use the
//! same `--txn-id`, the newer one takes over, and the older ends with status 1 (`fenced`). A run
//! whose commit hangs, and that cannot find out whether it was replaced, ends with status 3.
//!
//! # Logins
//! All Kafka commands take their login from `--security`, as librdkafka's settings: `security.protocol`, and
//! `sasl.mechanism` with one of these values.
//!
//! `PLAIN`, `SCRAM-SHA-256` and `SCRAM-SHA-512` need `sasl.username` and `sasl.password`.
//!
//! `OAUTHBEARER` gets tokens by OIDC client credentials, and renews them. It needs
//! `sasl.oauthbearer.token.endpoint.url`, `sasl.oauthbearer.client.id` and `sasl.oauthbearer.client.secret`,
//! and takes `sasl.oauthbearer.scope` and `sasl.oauthbearer.extensions`. The token endpoint is trusted by
//! `https.ca.location`, and reached through `https.proxy` (a URL or `none`) or else `HTTPS_PROXY`. If it
//! is down for longer than a token lasts, a run may end with status 3.
//!
//! `AWS_MSK_IAM` signs tokens for Amazon MSK with credentials that are found as by the AWS CLI. The region is
//! that in the brokers' names, or else the CLI's.
//!
//! `GSSAPI` (Kerberos) needs a build with `--features kafka/kerberos`.
//!
//! # Bad messages
//! Bad messages end the run with status 2: lines that are not messages, values without the key field,
//! messages larger than `--max-bytes`, and with `--raw`, values that do not fit on a line. With `--reject`,
//! they are added to a file with the reason, or to a topic with the reason in the header `error`, and the
//! run continues. Of messages that are too large, the topic gets the first kilobyte. `--max-bytes` must not
//! exceed the limits of the brokers (`message.max.bytes`) and the topic (`max.message.bytes`).
//!
//! # Exit status
//! 0 done; 1 another run has taken over this `--txn-id` (`fenced`); 2 invalid argument, document or message,
//! `no_such_topic`, `auth` or `too_large`; 3 `network`, `no_leader`, `stalled` (no message within
//! `--stall-timeout`, although there are some), `deadline` (`--timeout`), `interrupted` or `partial`:
//! try again.

// `Job` holds the validated options. `stdin` relays lines to a topic, and `topic` relays a topic to `Output`
// (standard output or `--into`) or to `Target` (another topic). `format` converts between lines and messages,
// the crate `topic_messages` sets their keys and partitions, bad messages go to `Rejects`, and `Progress` holds
// the counts.
mod batch_marker;
mod codec;
mod format;
mod job;
mod output;
mod progress;
mod rejects;
mod state;
mod stdin;
mod target;
mod topic;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use cli::{Answer, Context, Out};
use pipeline::{Size, Span};
use process::StopSignal;

use crate::output::Output;
use crate::progress::RelayError;
use crate::state::State;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
struct Args {
    /// Source: topic:NAME, or - for standard input
    #[arg(long, value_name = "SOURCE", default_value = "-")]
    from: job::Endpoint,
    /// Destination: topic:NAME, or - for standard output
    #[arg(long, value_name = "DEST", default_value = "-")]
    to: job::Endpoint,
    #[command(flatten)]
    brokers: kafka_options::BrokerArgs,
    /// Take brokers and settings from this pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Option<cli::Input>,
    /// Write to the topic of this source in the document
    #[arg(long, value_name = "NAME", requires = "pipeline", conflicts_with_all = ["from", "to", "keys", "kcat"])]
    step: Option<String>,
    /// Read or write only values, one a line
    #[arg(long)]
    raw: bool,
    /// Read the output of kcat -J
    #[arg(long, conflicts_with = "raw")]
    kcat: bool,
    /// Consumer group to read in
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Store the progress in FILE, and continue from it
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// Also show that progress as the offsets of this group
    #[arg(long, value_name = "NAME", requires = "state", conflicts_with = "group")]
    progress_group: Option<String>,
    #[command(flatten)]
    into: batch_options::IntoArgs,
    /// Write exactly once, in transactions
    #[arg(long, requires = "txn_id")]
    eos: bool,
    /// Transactional ID; must differ between runs at the same time
    #[arg(long, value_name = "NAME", requires = "eos")]
    txn_id: Option<String>,
    /// Take the key from these fields of the value
    #[arg(long = "key", value_name = "FIELD,…", value_delimiter = ',')]
    keys: Vec<String>,
    /// Use the same key for all messages
    #[arg(long, value_name = "TEXT", conflicts_with = "keys")]
    key_text: Option<String>,
    /// How to choose the partition: murmur2, consistent (crc32), keep, or a number [default: the document's, that of the topic's keys, or murmur2]
    #[arg(long, value_name = "PARTITIONER")]
    partitioner: Option<topic_messages::Partitioning>,
    /// Add a header: NAME=TEXT, or NAME=/FIELD of the value
    #[arg(long = "header", value_name = "NAME=…")]
    headers: Vec<topic_messages::Header>,
    /// Where to start if the group has no offset: earliest, latest, ts:TIME
    #[arg(long, value_name = "POSITION", default_value = "earliest")]
    from_offset: job::StartPosition,
    /// Where to end: end, a number of messages, ts:TIME
    #[arg(long, value_name = "POSITION")]
    until: Option<job::Until>,
    /// How often to commit: a number of messages, or a time
    #[arg(long, value_name = "N|TIME", default_value = "1s")]
    commit_every: job::CommitInterval,
    /// Maximum rate, such as 1000/s or 2MiB/s
    #[arg(long, value_name = "N/s")]
    rate: Option<job::Rate>,
    /// Exit with status 3 if no message arrives for this long, although there are some or the brokers are down
    #[arg(long, value_name = "TIME")]
    stall_timeout: Option<Span>,
    /// Maximum size of a message
    #[arg(long, value_name = "SIZE", default_value = "1000000B")]
    max_bytes: Size,
    /// Write bad messages to a file, or to a topic: topic:NAME
    #[arg(long, value_name = "FILE|topic:NAME")]
    reject: Option<job::RejectTarget>,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
    #[command(flatten)]
    registry: kafka_options::schemas::RegistryArgs,
    #[command(flatten)]
    encoding: kafka_options::schemas::EncodingArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let document = args.pipeline.as_ref().map(pipeline_options::read).transpose()?;
    let mut job = job::Job::from_args(args, document.as_ref())?;

    let stop = StopSignal::on_signals().context("catching signals")?;
    let stop = Arc::new(stop.with_deadline(job.deadline).context("catching signals")?);
    job.codec = codec::Codec::open(args, document.as_ref(), &job.to, &stop)?;

    let state = args.state.as_deref().map(State::open).transpose()?;
    if let Some(state) = &state
        && let job::Endpoint::Topic(topic) = &job.from
    {
        state.require_topic(topic)?;
    }
    let into_spool = match &state {
        Some(state) => args.into.open(&state.path, &state.lock, &state.checkpoint, &stop)?,
        None => None,
    };

    // A signal also shortens the waits for the brokers.
    let stop_signal = Arc::clone(&stop);
    job.connection = job.connection.with_stop_check(move || stop_signal.is_requested());

    let mut progress = progress::Progress::default();
    let run_result = match &job.from {
        job::Endpoint::Pipe => stdin::relay(&job, &stop, &mut progress),
        job::Endpoint::Topic(topic) => {
            let mut output = Output::new(out, state, into_spool);
            let relay_result = topic::relay(&job, topic, &stop, &mut progress, &mut output);
            let delivery_result = output.finish(&stop, job.until.is_none());
            relay_result.and(delivery_result)
        }
    };

    progress.log_summary();
    let metrics_written = args.metrics.write_families(&progress.metrics());
    if let Err(error) = run_result {
        return report_early_end(error, &job.from);
    }
    metrics_written?;
    Ok(Answer::Yes)
}

/// Converts the reason why a run ended early into its exit status.
fn report_early_end(error: RelayError, from: &job::Endpoint) -> cli::Result {
    match error {
        RelayError::Stopped(reason) => {
            let reason = reason.unwrap_or_else(|| "interrupted".to_owned());
            Err(cli::Error::unavailable(format!("reading {from}"), reason))
        }
        RelayError::Failed(error) => Err(error),
        RelayError::Fenced(context) => {
            cli::warn_with_hint(
                format!("{context}: fenced: another run with this --txn-id has taken over"),
                "runs at the same time need different ids",
            );
            Ok(Answer::No)
        }
    }
}
