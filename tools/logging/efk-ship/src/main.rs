//! Sends events to Elasticsearch or `OpenSearch`.
//!
//! It reads one JSON object per line and writes to an index or a data stream. es-setup(1) prepares data
//! streams for logs.
//!
//! To send the events of a log file once, or follow it:
//!
//! ```sh
//! $ log-parse app.log | efk-ship --url https://es.lan:9200 --index logs-app-default --user ship --password file:pw
//! $ log-tail --state s --into 'log-parse --checkpoint p | efk-ship --url https://es.lan:9200 --index logs-app-default --reject dead' app.log
//! ```
//!
//! # Routing
//! With `--index 'logs-{kubernetes.namespace}-default'` each event goes to the stream of its namespace. Any field
//! will do, and `{FIELD:TEXT}` names the text for events without it, by default `unknown`. A value is put in lower
//! case, and characters that a name cannot have become `_`. Each value costs shards: choose a field with few.
//!
//! # Ids
//! The field `_id` is the id of the document; log-parse sets it. Events without one get one, which
//! stays the same when a batch of `--into` is sent again. So an index stores an event only once.
//!
//! A data stream checks only its newest index. If it rolls over after it has stored an event and before that is sent
//! again, it has two documents with this `_id`. efk-ship cannot look for the first: a shipper's login may not read logs.
//!
//! # Retries
//! After 429, 502, 503, 504 or a broken connection the request is sent again, after 0.2 s, 0.4 s, … up
//! to 20 s, or when the server says. So are single documents whose error is the cluster's: a full disk, the
//! limit on shards, a closed or missing index, a missing ingest pipeline.
//! So is status 401 for five minutes after an outage: a server that starts does not know its users yet.
//! Meanwhile nothing more is read. After `--retry-timeout` without progress the status is 3.
//!
//! Under the `--into` of a source that follows logs, and with `--spool`, a refused login or certificate is an outage
//! too: the status is 3, and the source keeps the batch and tries again.
//!
//! Requests that are too large (413) or take too long are halved. With several nodes in `--url`, the next one
//! takes over when a node fails.
//!
//! # Rejected events
//! A document that does not fit the fields of the index goes to `--reject`, with the reason of the
//! server, and a warning counts it. So does one that keeps getting status 500 while others are stored, and one
//! whose routed index is missing. To send such documents again after a correction:
//!
//! ```sh
//! jq -c '.row | .app.ms |= tonumber' dead | efk-ship --url https://es.lan:9200 --index logs-app-default
//! ```
//!
//! Without `--reject` a refused document ends the run with status 2, after the others are stored. Documents
//! that the server puts into a failure store stay there: a warning counts them, and so does `--max-reject`.
//!
//! # Spool
//! `log-tail --into` sends again what did not arrive. For sources that cannot do this, `--spool FILE`
//! saves events on disk until the server has them:
//!
//! ```sh
//! kubectl get events --all-namespaces --watch --output json | jq -c --unbuffered '{"@timestamp": .lastTimestamp, message, app: .}' | efk-ship --spool /var/lib/logs/events --url https://es.lan:9200 --index logs-events-default
//! ```
//!
//! Events are on disk within a second. While the input is open, it waits for a server that is away, however long
//! that takes; at `--max-spool-bytes` nothing more is read. The next run with the same FILE sends what is left
//! first; batch-list(1) shows it. If the disk is full, events are sent without being saved.
//!
//! # Exit status
//! 0 all events are stored, or in the file of `--reject`; 1 more were rejected than `--max-reject`
//! allows; 2 invalid arguments, access denied (`auth`), or, without `--reject`, an invalid event; 3
//! ended by a signal, or the server does not answer: run it again.

// `run::Shipper` reads events and collects them into bulk requests, which `worker_pool::WorkerPool` sends in
// parallel. With `--spool`, `spool` writes the events to disk instead, and runs this command again for each
// batch.
mod routing;
mod run;
mod spool;
mod worker_pool;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Duration, Input, Out};
use http_options::{TransportArgs, UrlArgs};
use values::units::Size;

#[derive(Debug, Parser)]
struct Args {
    /// File with events; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    events: Input,
    /// Index or data stream to write to; {FIELD} stands for a field of each event
    #[arg(long, value_name = "NAME")]
    index: String,
    #[command(flatten)]
    reject_options: cli::RejectArgs,
    /// Save events in files beside FILE until the server has them
    #[arg(long, value_name = "FILE", conflicts_with = "events")]
    spool: Option<PathBuf>,
    /// Stop reading when this much waits in --spool [default: 1GiB]
    #[arg(long, value_name = "SIZE", requires = "spool")]
    max_spool_bytes: Option<Size>,
    /// Size of each request
    #[arg(long, value_name = "SIZE", default_value = "5MiB")]
    bulk: Size,
    /// Number of requests at the same time
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=64))]
    parallel: u8,
    /// Compress requests: a quarter of the size, for four times the CPU time
    #[arg(long)]
    gzip: bool,
    /// Give up after this time without progress
    #[arg(long, value_name = "TIME", default_value = "15m")]
    retry_timeout: Duration,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    #[command(flatten, next_help_heading = "Server options")]
    url: UrlArgs,
    #[command(flatten)]
    transport: TransportArgs,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "1m", help_heading = "Server options")]
    request_timeout: Duration,
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Elasticsearch, run)
}

fn run(args: &Args, _: &mut Out) -> cli::Result {
    match &args.spool {
        Some(path) => spool::run(args, path),
        None => run::run(args),
    }
}
