//! Shows how far Kafka consumer groups are behind.
//!
//! It prints a record for each partition, with the group's offset, the end of the partition, the number of
//! offsets between them, and the age of the oldest waiting message.
//!
//! To check one group, and to raise an alarm by the limits of a pipeline:
//!
//! ```sh
//! $ kafka-lag --group shop.v-minutes --brokers b1:9092
//! $ kafka-lag --pipeline pipeline.yaml || page somebody
//! ```
//!
//! If the brokers do not answer, the last record names the error:
//!
//! ```console
//! $ kafka-lag --group shop.v-minutes --brokers 127.0.0.1:1 --timeout 500ms || echo "status $?"
//! {"record":"step","step":"ask","ok":false,"elapsed_ms":[..],"error":"network"}
//! kafka-lag: asking the brokers: 127.0.0.1:1: connection refused
//! status 3
//! ```
//!
//! # States
//!
//! - `caught_up`: the group has read everything
//! - `behind`: messages are waiting
//! - `uncommitted`: the group has no offset in this partition
//! - `expired`: messages were deleted before the group read them
//! - `ahead`: the group's offset is beyond the end, because the topic was created again
//!
//! `expired` and `ahead` always give status 1.
//!
//! # Limits
//!
//! - `--max`: how many messages a group may be behind, in all partitions together; without an offset, all
//!   messages count
//! - `--max-age`: how long a message may wait
//! - `--freshness`: how old the newest message of a topic may be
//! - `--for`: a limit must be exceeded for this long; the run ends with status 0 as soon as it is not
//! - `--watch`: repeat the check, until a limit has been exceeded (status 1) or a signal arrives (status 0)
//!
//! With `--pipeline`, the groups are those of the document's steps (`PIPELINE.STEP`), and the limits are
//! `watch.lag_max`, `watch.lag_for`, `watch.age_max` and `watch.freshness`.
//! Options override them. The groups of sinks and of
//! Spark (`PIPELINE.STEP.spark`) count once they have offsets. Freshness does not apply to results that only these read.
//!
//! # Dropped rows
//!
//! With `--pipeline`, it fails once a step's late and rejected rows together exceed `watch.lost_max`, by default 0.
//! Below that, the findings are warnings. Each names the topic that keeps the rows.
//!
//! `rows-late` and `rows-rejected` end when the group `PIPELINE.rows.handled` has read the rows, or when their topic
//! has deleted them:
//!
//! ```sh
//! $ kafka-relay --pipeline pipeline.yaml --from topic:V.reject --group shop.rows.handled --until end >>V.reject.ndjson
//! ```
//!
//! If that topic keeps messages for longer than Kafka keeps offsets, usually a week, the alarm returns until you
//! delete them. `rows-lost` names a query from its first late or oversized row until it is rebuilt.
//!
//! # Stalled steps
//!
//! - `step-stalled`: a message has waited without progress for `watch.lag_for`, and at least 30s. Between scheduled
//!   runs, or before the first, the limit is `watch.freshness`, or else twice `schedule.every`, or else 25h
//! - `window-held`: a silent partition trails the others by an hour more than a window needs to close, and the step
//!   has no `time.idle`; or a snapshot has lacked its end mark for that limit, and at least 25h
//!
//! Where one check cannot tell a stall from a backlog, the finding is a warning, and the check is repeated until there
//! is progress, or none for `--for` or else `watch.lag_for`.
//!
//! # Captures
//!
//! For the sources and captures of a pipeline, and their sinks, it also prints findings, each with its remedy. One that fails gives
//! status 1 at once. An empty or idle table is healthy.
//!
//! - `step-silent`: a step has made no progress for `watch.lag_for`; it has the step's last error
//! - `sink-stuck`: a message has waited that long, beyond the sink's commit interval
//! - `source-stalled`: the source reads a replica of `MySQL` that has not replicated for that long
//! - `slot-size`: the slot retains more log than `watch.slot_max`
//! - `slot-left-over`, `table-left-over`: what the document no longer has
//! - `table-stopped`, `table-rejects`, `copy-incomplete`: a table or one of its copies
//! - `copy-differs`: the continuous comparison has found wrong rows; it has their keys
//! - `copy-proven`: the time at which a copy was last found equal; a warning if that is more than a week ago, or never
//! - `table-copying`, `table-limit`: warnings, for a snapshot under way, and a table that is dropped or not in the log
//!
//! # Metrics
//!
//! With `--listen`, only a signal ends the run. Alert on `kafka_lag_alarm`, which is 1 where the status would be, and on
//! `kafka_lag_up`. The others are `kafka_lag_finding`,
//! `kafka_lag_messages`, `kafka_lag_age_seconds`, `kafka_lag_freshness_seconds` and
//! `kafka_lag_offsets_total`, whose rate is the throughput of a topic.
//!
//! # Exit status
//!
//! 0 within the limits; 1 a limit is exceeded; 2 no such group (`no_such_group`) or topic (`no_such_topic`),
//! access denied (`auth`), or invalid argument; 3 the brokers are unavailable (`network`): try again. With
//! `--watch`, it waits for brokers that are away for a while.
//!
//! # Notes
//!
//! Messages of open transactions do not count yet. Transaction markers and aborted messages count as lag only
//! while real messages wait among them. To find out, kafka-lag reads one message of each partition that is
//! behind. It commits nothing and joins no group.

// `monitor` runs the checks. For each one, `LagQuery` (in `query`) fetches offsets and message times from the
// brokers and returns `Lag` records, and `evaluate` compares them with the `Limits`. For a document, `steps` lists
// the groups, and `captures`, `dropped_rows` and `stalls` return findings.
mod captures;
mod dbt;
mod dropped_rows;
mod evaluate;
mod exporter;
mod monitor;
mod query;
mod stalls;
mod steps;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use cli::{Context, Input, Out};
use kafka_options::BrokerArgs;
use pipeline::{Pipeline, Watch};
use process::StopSignal;

use crate::captures::Captures;
use crate::evaluate::Limits;
use crate::exporter::Exporter;
use crate::monitor::Monitor;
use crate::query::LagQuery;
use crate::stalls::Observer;

#[derive(Parser)]
#[command(group(clap::ArgGroup::new("whose").required(true).multiple(true)))]
struct Args {
    /// Consumer group to check; may be repeated
    #[arg(long = "group", value_name = "GROUP", group = "whose")]
    groups: Vec<String>,
    /// Check all groups
    #[arg(long, group = "whose", conflicts_with_all = ["groups", "step"])]
    all: bool,
    /// Check the groups of this pipeline document, by its limits
    #[arg(long, value_name = "FILE", group = "whose")]
    pipeline: Option<Input>,
    /// Check only the group of this step
    #[arg(long, value_name = "NAME", requires = "pipeline", conflicts_with = "groups")]
    step: Option<String>,
    /// Check only this topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Exit with status 1 if a group is more messages behind
    #[arg(long, value_name = "N")]
    max: Option<u64>,
    /// Exit with status 1 if a message waits longer
    #[arg(long, value_name = "TIME")]
    max_age: Option<cli::Duration>,
    /// Exit with status 1 if the newest message of a topic is older
    #[arg(long, value_name = "TIME")]
    freshness: Option<cli::Duration>,
    /// Report an exceeded limit only if it lasts this long
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<cli::Duration>,
    /// Repeat the check at this interval
    #[arg(long, value_name = "TIME")]
    watch: Option<cli::Duration>,
    /// Serve metrics to Prometheus at /metrics, without TLS, instead of printing records; needs --watch
    #[arg(long, value_name = "ADDRESS:PORT", requires = "watch")]
    listen: Option<std::net::SocketAddr>,
    #[command(flatten)]
    brokers: BrokerArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let document = args.pipeline.as_ref().map(pipeline_options::read).transpose()?;
    let kafka = document.as_ref().and_then(|document| document.kafka.as_ref());
    let connection = args.brokers.connection(kafka)?;

    let watch = document.as_ref().map_or_default(|document| document.watch.clone());
    let limits = limits(args, &watch);
    let hold_duration = hold_duration(args, &watch);

    // With `--group` or `--all`, the document gives only the brokers and the limits.
    let checks_steps = args.groups.is_empty() && !args.all;
    let document = if checks_steps { document } else { None };
    let query = lag_query(args, document.as_ref(), limits)?;
    let captures = match (document, &args.pipeline) {
        (Some(pipeline), Some(path)) => {
            Some(Captures { pipeline, path: path.to_string(), step: args.step.clone() })
        }
        _ => None,
    };

    let exporter = args.listen.map(Exporter::listen).transpose()?;
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(args.brokers.deadline()));
    let stop = Arc::new(stop.unavailable("catching signals")?);
    let stop_signal = Arc::clone(&stop);
    let mut connection = connection.with_stop_check(move || stop_signal.is_requested());
    if args.watch.is_some() {
        connection = connection.with_client_pool();
    }

    let watch_interval = args.watch.map(Duration::from);
    let monitor = Monitor { query, captures, exporter, limits, hold_duration, watch_interval, stop };
    let observer = Observer::new(args.lasting.map(Duration::from));
    monitor.run(&connection, observer, out)
}

/// Returns the limits of the options, or else those of the document.
fn limits(args: &Args, watch: &Watch) -> Limits {
    Limits {
        max_lag: args.max.or(watch.lag_max),
        max_age: args.max_age.map(Duration::from).or(watch.age_max.map(Duration::from)),
        freshness: args.freshness.map(Duration::from).or(watch.freshness.map(Duration::from)),
    }
}

/// Returns how long a limit must stay exceeded. The document's `lag_for` applies only together with its `lag_max`.
fn hold_duration(args: &Args, watch: &Watch) -> Duration {
    if let Some(lasting) = args.lasting {
        return lasting.into();
    }

    let is_max_from_document = watch.lag_max.is_some() && args.max.is_none();
    if is_max_from_document { watch.lag_for.into() } else { Duration::ZERO }
}

/// Selects the groups and topics to measure.
fn lag_query(args: &Args, document: Option<&Pipeline>, limits: Limits) -> cli::Result<LagQuery> {
    let mut query = match document {
        Some(document) => steps::query(document, args.step.as_deref())?,
        None => LagQuery { groups: args.groups.clone(), is_for_all_groups: args.all, ..LagQuery::default() },
    };
    query.topics.clone_from(&args.topics);
    query.include_newest_age |= limits.freshness.is_some() || args.listen.is_some();
    Ok(query)
}
