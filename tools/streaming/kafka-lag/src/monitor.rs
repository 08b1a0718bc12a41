//! Repeats the check until its result is certain, and reports it.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cli::{Answer, Context, Error, Out, StepReporter};
use kafka::Connection;
use process::StopSignal;
use records::Finding;
use streaming_records::Lag;

use crate::captures::{self, Captures};
use crate::dropped_rows::DropCheck;
use crate::evaluate::{self, Limits};
use crate::exporter::Exporter;
use crate::query::{self, LagQuery, Measurement};
use crate::stalls::{Observer, Stall, StallCheck};
use crate::steps;

/// The pause between the checks of a run that waits for a step's progress.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(2);

/// Checks the lag once, or repeatedly with `--watch` or `--for`.
pub(crate) struct Monitor {
    pub(crate) query: LagQuery,
    pub(crate) captures: Option<Captures>,
    pub(crate) exporter: Option<Exporter>,
    pub(crate) limits: Limits,
    /// The time for which a limit must stay exceeded before it is reported.
    pub(crate) hold_duration: Duration,
    pub(crate) watch_interval: Option<Duration>,
    pub(crate) stop: Arc<StopSignal>,
}

/// What the brokers showed at one moment.
struct Check {
    measurement: Measurement,
    drops: Vec<Finding>,
    stalls: Vec<Stall>,
}

impl Monitor {
    pub(crate) fn run(&self, connection: &Connection, mut observer: Observer, out: &mut Out) -> cli::Result {
        let mut exceeded_since = None;
        loop {
            let Some(Check { measurement, drops, stalls }) = self.try_check(connection, out)? else {
                if self.wait_for_next_check(Duration::ZERO, out) {
                    return self.interrupted_result();
                }
                continue;
            };
            let lags = &measurement.records;
            self.print_lags(lags, out)?;

            let mut findings = self.capture_findings(connection, lags)?;
            let verdict = observer.judge(stalls, Instant::now());
            findings.extend(drops);
            findings.extend(verdict.findings);
            if self.exporter.is_none() {
                out.emit_findings(&findings)?;
            }

            // Lost data and failing findings are alarms at once; an exceeded limit only once it has lasted.
            let mut alarms = evaluate::data_loss_warnings(lags);
            let failing = findings.iter().filter(|finding| finding.is_failing());
            alarms.extend(failing.map(captures::summary));

            let violations = evaluate::limit_violations(&measurement, self.limits);
            let is_within_limits = violations.is_empty();
            if is_within_limits {
                exceeded_since = None;
            } else {
                let since = exceeded_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= self.hold_duration {
                    alarms.extend(violations);
                }
            }

            let is_alarm = !alarms.is_empty();
            if let Some(exporter) = &self.exporter {
                exporter.publish(Some((&measurement, &findings)), is_alarm);
            } else if is_alarm {
                for alarm in &alarms {
                    cli::warn(alarm);
                }
                return Ok(Answer::No);
            }

            if is_within_limits && !verdict.is_undecided && self.watch_interval.is_none() {
                self.log_unchecked_groups(lags);
                return Ok(Answer::Yes);
            }

            let min_pause = if verdict.is_undecided { OBSERVATION_INTERVAL } else { Duration::ZERO };
            if self.wait_for_next_check(min_pause, out) {
                return self.interrupted_result();
            }
        }
    }

    /// Runs one check. Returns `None` after a failure that the run waits out: any with `--listen`, and one of the
    /// network with `--watch`.
    fn try_check(&self, connection: &Connection, out: &mut Out) -> cli::Result<Option<Check>> {
        let mut steps = StepReporter::new(out);
        let error = match self.check(connection) {
            Ok(check) => return Ok(Some(check)),
            Err(error) => error,
        };

        connection.close_idle_clients();
        let waits_for_brokers = self.watch_interval.is_some() && error.code() == "network";
        if let Some(exporter) = &self.exporter {
            exporter.publish(None, false);
        } else if !waits_for_brokers {
            steps.failed("ask", error.code())?;
            return Err(error).context("asking the brokers");
        }

        cli::warn(format!("asking the brokers: {error}"));
        Ok(None)
    }

    /// Measures the lag, and examines the steps of a document.
    fn check(&self, connection: &Connection) -> kafka::Result<Check> {
        let measurement = self.query.fetch(connection)?;
        let mut check = Check { measurement, drops: Vec::new(), stalls: Vec::new() };
        let Some(Captures { pipeline, path, step }) = &self.captures else { return Ok(check) };

        let cluster = &connection.cluster()?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let drop_check = DropCheck { pipeline, path, connection, cluster };
        let stall_check = StallCheck { pipeline, connection, cluster, now_ms };

        for reader in steps::readers(pipeline, step.as_deref()) {
            let drops = query::with_retries(connection, || drop_check.findings(&reader, &check.measurement))?;
            check.drops.extend(drops);

            let stalls = query::with_retries(connection, || stall_check.stalls(&reader, &check.measurement))?;
            check.stalls.extend(stalls);
        }

        Ok(check)
    }

    /// Prints the records, unless the exporter serves them.
    fn print_lags(&self, lags: &[Lag], out: &mut Out) -> cli::Result<()> {
        if self.exporter.is_none() {
            for lag in lags {
                out.emit(lag)?;
            }
        }
        out.flush()
    }

    /// The exporter goes on if the state cannot be read, with that as its finding.
    fn capture_findings(&self, connection: &Connection, lags: &[Lag]) -> cli::Result<Vec<Finding>> {
        let Some(captures) = &self.captures else { return Ok(Vec::new()) };

        let result = captures.findings(connection, lags);
        if self.exporter.is_some()
            && let Err(error) = &result
        {
            connection.close_idle_clients();
            return Ok(vec![captures::STUCK.unknown("captures", &error.to_string())]);
        }
        result
    }

    fn log_unchecked_groups(&self, lags: &[Lag]) {
        for group in &self.query.optional_groups {
            let has_offsets = lags.iter().any(|lag| lag.group == *group);
            if !has_offsets {
                cli::info(format!("group {group} has no offsets, so its lag is not checked"));
            }
        }
    }

    /// Returns the result of an interrupted run. A signal is the normal end of `--watch`; in all other cases
    /// it is unknown whether a limit would have stayed exceeded.
    fn interrupted_result(&self) -> cli::Result {
        if self.watch_interval.is_some() && !self.stop.is_timed_out() {
            return Ok(Answer::Yes);
        }
        Err(Error::unavailable("watching", self.stop.reason()))
    }

    /// Sleeps until the next check, and without `--watch` at least `min_pause`. Returns true if the run must stop instead.
    fn wait_for_next_check(&self, min_pause: Duration, out: &Out) -> bool {
        // Check often enough to measure the `--for` duration to within a twentieth.
        let default_interval =
            (self.hold_duration / 20).clamp(Duration::from_millis(100), Duration::from_secs(10));
        let pause = self.watch_interval.unwrap_or(default_interval.max(min_pause));

        let is_stopped = self.stop.sleep(pause);
        is_stopped || out.is_closed()
    }
}
