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
//! Each check connects again, and the Kafka library leaks 216 bytes for each client: 9 MB a day for five groups
//! that are checked every 30 s. Give an exporter a memory limit and a supervisor, as the pod of dag-render(1) has.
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

// `Monitor` runs the checks. For each one, `LagQuery` (in `query`) fetches offsets and message times from the
// brokers and returns `Lag` records, and `evaluate` compares them with the `Limits`. For a document, `steps` lists
// the groups, and `captures`, `dropped_rows` and `stalls` return findings.
mod captures;
mod dbt;
mod dropped_rows;
mod evaluate;
mod exporter;
mod query;
mod stalls;
mod steps;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out, StepReporter};
use kafka::Connection;
use kafka_options::BrokerArgs;
use process::StopSignal;
use records::Finding;

use crate::captures::Captures;
use crate::dropped_rows::DropCheck;
use crate::evaluate::Limits;
use crate::exporter::Exporter;
use crate::query::{LagQuery, Measurement};
use crate::stalls::{Observer, Stall, StallCheck};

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
    let connection =
        args.brokers.connection(document.as_ref().and_then(|document| document.kafka.as_ref()))?;
    let watch_settings = document.as_ref().map_or_default(|document| document.watch.clone());
    let limits = Limits {
        max_lag: args.max.or(watch_settings.lag_max),
        max_age: args.max_age.map(Duration::from).or(watch_settings.age_max.map(Duration::from)),
        freshness: args.freshness.map(Duration::from).or(watch_settings.freshness.map(Duration::from)),
    };

    let is_max_from_document = limits.max_lag.is_some() && args.max.is_none();
    let hold_duration = args.lasting.map(Duration::from);
    let hold_duration =
        hold_duration.or(is_max_from_document.then_some(watch_settings.lag_for.into())).unwrap_or_default();
    let document = if args.groups.is_empty() && !args.all { document } else { None };
    let mut query = match &document {
        Some(document) => steps::query(document, args.step.as_deref())?,
        None => LagQuery { groups: args.groups.clone(), is_for_all_groups: args.all, ..LagQuery::default() },
    };
    query.topics.clone_from(&args.topics);

    query.include_newest_age |= limits.freshness.is_some() || args.listen.is_some();
    let exporter = args.listen.map(Exporter::listen).transpose()?;
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(args.brokers.deadline()));
    let stop = Arc::new(stop.unavailable("catching signals")?);
    let stop_signal = Arc::clone(&stop);
    let connection = connection.with_stop_check(move || stop_signal.is_requested());
    let monitor = Monitor {
        query,
        captures: document.zip(args.pipeline.as_ref()).map(|(pipeline, path)| Captures {
            pipeline,
            path: path.to_string(),
            step: args.step.clone(),
        }),
        exporter,
        limits,
        hold_duration,
        watch_interval: args.watch.map(Duration::from),
        stop,
    };
    monitor.run(&connection, Observer::new(args.lasting.map(Duration::from)), out)
}

/// The pause between the checks of a run that waits for a step's progress.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(2);

/// Checks the lag once, or repeatedly with `--watch` or `--for`.
struct Monitor {
    query: LagQuery,
    captures: Option<Captures>,
    exporter: Option<Exporter>,
    limits: Limits,
    /// The time for which a limit must stay exceeded before it is reported.
    hold_duration: Duration,
    watch_interval: Option<Duration>,
    stop: Arc<StopSignal>,
}

/// What the brokers showed at one moment.
struct Check {
    measurement: Measurement,
    drops: Vec<Finding>,
    stalls: Vec<Stall>,
}

impl Monitor {
    fn run(&self, connection: &Connection, mut observer: Observer, out: &mut Out) -> cli::Result {
        let mut exceeded_since = None;
        loop {
            let mut steps = StepReporter::new(out);
            let Check { measurement, drops, stalls } = match self.check(connection) {
                Ok(check) => check,
                Err(error)
                    if self.exporter.is_some()
                        || self.watch_interval.is_some() && error.code() == "network" =>
                {
                    if let Some(exporter) = &self.exporter {
                        exporter.publish(None, false);
                    }
                    cli::warn(format!("asking the brokers: {error}"));
                    if self.wait_for_next_check(Duration::ZERO, out) {
                        return self.interrupted_result();
                    }
                    continue;
                }
                Err(error) => {
                    steps.failed("ask", error.code())?;
                    return Err(error).context("asking the brokers");
                }
            };

            let records = &measurement.records;
            for record in records.iter().filter(|_| self.exporter.is_none()) {
                out.emit(record)?;
            }

            out.flush()?;
            let mut findings = self.capture_findings(connection, records)?;
            let verdict = observer.judge(stalls, Instant::now());
            findings.extend(drops);
            findings.extend(verdict.findings);
            out.emit_findings(findings.iter().filter(|_| self.exporter.is_none()))?;

            let mut alarms = evaluate::data_loss_warnings(records);
            alarms.extend(findings.iter().filter(|finding| finding.is_failing()).map(captures::summary));
            let violations = evaluate::limit_violations(&measurement, self.limits);
            let started_at = *exceeded_since.get_or_insert_with(Instant::now);
            if violations.is_empty() {
                exceeded_since = None;
            }

            let has_persisted = !violations.is_empty() && started_at.elapsed() >= self.hold_duration;
            let is_alarm = has_persisted || !alarms.is_empty();
            if let Some(exporter) = &self.exporter {
                exporter.publish(Some((&measurement, &findings)), is_alarm);
            } else if is_alarm {
                alarms.iter().chain(violations.iter().filter(|_| has_persisted)).for_each(cli::warn);
                return Ok(Answer::No);
            }

            if violations.is_empty() && !verdict.is_undecided && self.watch_interval.is_none() {
                for group in self
                    .query
                    .optional_groups
                    .iter()
                    .filter(|group| !records.iter().any(|lag| lag.group == **group))
                {
                    cli::info(format!("group {group} has no offsets, so its lag is not checked"));
                }
                return Ok(Answer::Yes);
            }

            let min_pause = if verdict.is_undecided { OBSERVATION_INTERVAL } else { Duration::ZERO };
            if self.wait_for_next_check(min_pause, out) {
                return self.interrupted_result();
            }
        }
    }

    /// Measures the lag, and examines the steps of a document.
    fn check(&self, connection: &Connection) -> kafka::Result<Check> {
        let mut check =
            Check { measurement: self.query.fetch(connection)?, drops: Vec::new(), stalls: Vec::new() };
        let Some(Captures { pipeline, path, step }) = &self.captures else { return Ok(check) };

        let cluster = &connection.cluster()?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let drop_check = DropCheck { pipeline, path, connection, cluster };
        let stall_check = StallCheck { pipeline, connection, cluster, now_ms };
        for reader in steps::readers(pipeline, step.as_deref()) {
            check.drops.extend(query::with_retries(connection, || {
                drop_check.findings(&reader, &check.measurement)
            })?);
            check
                .stalls
                .extend(query::with_retries(connection, || stall_check.stalls(&reader, &check.measurement))?);
        }

        Ok(check)
    }

    /// The exporter goes on if the state cannot be read, with that as its finding.
    fn capture_findings(
        &self,
        connection: &Connection,
        lags: &[streaming_records::Lag],
    ) -> cli::Result<Vec<Finding>> {
        match self.captures.as_ref().map_or(Ok(Vec::new()), |captures| captures.findings(connection, lags)) {
            Err(error) if self.exporter.is_some() => {
                Ok(vec![captures::STUCK.unknown("captures", &error.to_string())])
            }
            result => result,
        }
    }

    /// Returns the result of an interrupted run. A signal is the normal end of `--watch`; in all other cases
    /// it is unknown whether a limit would have stayed exceeded.
    fn interrupted_result(&self) -> cli::Result {
        match self.watch_interval {
            Some(_) if !self.stop.is_timed_out() => Ok(Answer::Yes),
            _ => Err(Error::unavailable("watching", self.stop.reason())),
        }
    }

    /// Sleeps until the next check, and without `--watch` at least `min_pause`. Returns true if the run must stop instead.
    fn wait_for_next_check(&self, min_pause: Duration, out: &Out) -> bool {
        // Check often enough to measure the `--for` duration to within a twentieth.
        let default_interval =
            (self.hold_duration / 20).clamp(Duration::from_millis(100), Duration::from_secs(10));
        self.stop.sleep(self.watch_interval.unwrap_or(default_interval.max(min_pause))) || out.is_closed()
    }
}
