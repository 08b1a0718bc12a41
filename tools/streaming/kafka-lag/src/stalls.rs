//! Finds the steps that make no progress, and the windows that a silent partition holds back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka::{Cluster, Connection, Error, TopicPartition};
use pipeline::{Pipeline, Shape, Span, StepKind, Windows};
use records::{Finding, Rule, Severity, Status};
use streaming_records::{Lag, LagState, LastCommit};

use crate::query::{self, Measurement};
use crate::steps::Reader;

const STALLED: Rule = Rule::new(
    "kafka-lag",
    "step-stalled",
    Severity::High,
    "the step has unread messages, and makes no progress",
)
.fix("start it, and read its log");
const HELD_BACK: Rule =
    Rule::new("kafka-lag", "window-held", Severity::High, "a silent partition holds back the step's results")
        .fix("start the partition's writer, or set the step's time.idle");
const UNENDED_SNAPSHOT: Rule = Rule::new(
    "kafka-lag",
    "window-held",
    Severity::High,
    "a snapshot without an end holds back the step's results",
)
.fix("let its writer complete it, or take a new one: db-capture resnapshot");

const HOUR_MS: u64 = 3_600_000;
/// The least time without progress that counts, and the longest pause between two runs unless the document tells.
/// Captures have the same limits.
const MIN_PATIENCE_MS: u64 = 30_000;
const DEFAULT_PAUSE_MS: u64 = 25 * HOUR_MS;
/// The event time by which a partition may trail the others, beyond what a window needs to close.
const MAX_SKEW_MS: u64 = HOUR_MS;

/// The topic in which kafka-topics records each apply.
const LEDGER_TOPIC: &str = "__bareplane-topics";

/// Returns the time for which a running step may make no progress, in milliseconds.
fn patience_ms(pipeline: &Pipeline) -> u64 {
    pipeline.watch.lag_for.ms.max(MIN_PATIENCE_MS)
}

/// Returns the time for which a step may pause between two scheduled runs, in milliseconds.
fn pause_ms(pipeline: &Pipeline) -> u64 {
    let two_runs = pipeline.schedule.as_ref().and_then(|schedule| Some(schedule.every?.ms.saturating_mul(2)));
    let pause_ms = pipeline.watch.freshness.map(|span| span.ms).or(two_runs).unwrap_or(DEFAULT_PAUSE_MS);
    pause_ms.max(patience_ms(pipeline))
}

/// A finding that one measurement supports.
pub(crate) enum Stall {
    Certain(Finding),
    /// It fails if `position` stays the same for `patience`. A step that works through a backlog has old messages
    /// too, and the partitions of a topic wake up one after the other.
    Suspected {
        finding: Finding,
        position: i64,
        patience: Duration,
    },
}

pub(crate) struct StallCheck<'a> {
    pub(crate) pipeline: &'a Pipeline,
    pub(crate) connection: &'a Connection,
    pub(crate) cluster: &'a Cluster,
    pub(crate) now_ms: u64,
}

impl StallCheck<'_> {
    pub(crate) fn stalls(&self, reader: &Reader, measurement: &Measurement) -> kafka::Result<Vec<Stall>> {
        let commit_interval_ms = match reader.step.kind {
            // The sink of a capture is judged by its heartbeat instead; see `captures`.
            StepKind::Sink(sink) if sink.capture().is_some() => return Ok(Vec::new()),
            StepKind::Source(_) => return Ok(Vec::new()),
            StepKind::Sink(sink) => sink.commit_interval().ms,
            _ => 0,
        };

        let mut stalls = Vec::new();
        for group in &reader.groups {
            stalls.extend(self.stalled_group(group, commit_interval_ms, measurement)?);
            if let StepKind::Windows(windows) = reader.step.kind {
                let unended_snapshot = self.unended_snapshot(group, measurement);
                stalls.extend(
                    unended_snapshot.or_else(|| held_windows(self.pipeline, windows, group, measurement)),
                );
            }
        }

        Ok(stalls)
    }

    /// Judges the message that has waited longest for a group. A continuous step is overdue after [`patience_ms`], and
    /// a scheduled one after [`pause_ms`]. If the commits do not settle that, the group may still be suspected.
    fn stalled_group(
        &self,
        group: &str,
        commit_interval_ms: u64,
        measurement: &Measurement,
    ) -> kafka::Result<Option<Stall>> {
        let commits = measurement.reports_of(group).filter_map(|(_, report)| report.last_commit);
        let newest_commit = commits.max_by_key(|commit| commit.at_ms);
        let waits = measurement.records_of(group).filter_map(|lag| {
            let commit = measurement.report(lag).and_then(|report| report.last_commit).or(newest_commit);
            Some((self.wait_ms(lag, commit)?, lag))
        });
        let Some((wait_ms, lag)) = waits.max_by_key(|(wait_ms, _)| *wait_ms) else { return Ok(None) };

        let patience_ms = patience_ms(self.pipeline) + commit_interval_ms;
        let pause_ms = pause_ms(self.pipeline) + commit_interval_ms;
        if wait_ms <= patience_ms {
            return Ok(None);
        }

        let wait = Span::from_millis(wait_ms / 1000 * 1000);
        let current = format!("a message of {}/{} has waited {wait}", lag.topic, lag.partition);
        let finding = STALLED.finding(group, Status::Fail).with_current(current);
        let has_run = measurement.reports_of(group).next().is_some();
        let is_overdue = match newest_commit {
            Some(commit) => commit.is_continuous || wait_ms > pause_ms,
            // The messages may be older than the step.
            None if !has_run => wait_ms > pause_ms && self.age_of_deployment_ms()? > Some(pause_ms),
            None => false,
        };

        if is_overdue {
            return Ok(Some(Stall::Certain(finding)));
        }

        if has_run && wait_ms > pause_ms || self.has_members(group)? {
            let position = measurement.records_of(group).filter_map(|lag| lag.committed).sum();
            return Ok(Some(Stall::Suspected {
                finding,
                position,
                patience: Duration::from_millis(patience_ms),
            }));
        }
        Ok(None)
    }

    /// Finds the snapshot whose end mark a window has awaited for longer than any run pauses.
    fn unended_snapshot(&self, group: &str, measurement: &Measurement) -> Option<Stall> {
        let reports = measurement.reports_of(group);
        let starts = reports.filter_map(|(partition, report)| Some((report.snapshot_since_ms?, partition)));
        let (since_ms, partition) = starts.min()?;

        let wait_ms = self.now_ms.saturating_sub(since_ms);
        if wait_ms <= pause_ms(self.pipeline).max(DEFAULT_PAUSE_MS) {
            return None;
        }

        let current =
            format!("{partition} has lacked its end mark for {}", Span::from_millis(wait_ms / 1000 * 1000));
        Some(Stall::Certain(UNENDED_SNAPSHOT.finding(group, Status::Fail).with_current(current)))
    }

    /// Returns the time for which a partition has had an unread message and no commit.
    fn wait_ms(&self, lag: &Lag, commit: Option<LastCommit>) -> Option<u64> {
        let since_commit_ms = commit.map_or(u64::MAX, |commit| self.now_ms.saturating_sub(commit.at_ms));
        Some(lag.age_ms?.min(since_commit_ms))
    }

    fn has_members(&self, group: &str) -> kafka::Result<bool> {
        match self.cluster.group(group) {
            Ok(group) => Ok(group.members > 0),
            Err(Error::NoSuchGroup(_) | Error::Auth(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the time since kafka-topics last changed something for the pipeline; `None` if that is unknown.
    fn age_of_deployment_ms(&self) -> kafka::Result<Option<u64>> {
        let name = &self.pipeline.name;
        let keys = [name.clone(), format!("{name}:engines")];
        let mut changed_at_ms = None;
        let mut read_ledger = || {
            let start_offsets =
                self.cluster.start_offsets(&self.cluster.topic(LEDGER_TOPIC)?.topic_partitions())?;
            query::scan(self.connection, &start_offsets, |_, message| {
                let Some(message) = message else { return true };
                if keys.iter().any(|key| message.key() == Some(key.as_bytes())) {
                    changed_at_ms = changed_at_ms.max(message.time_ms());
                }
                false
            })
        };

        match read_ledger() {
            Ok(()) => Ok(changed_at_ms.map(|at_ms| self.now_ms.saturating_sub(at_ms.unsigned_abs()))),
            Err(Error::NoSuchTopic(_) | Error::Auth(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Finds the input partition that is read to its end, and keeps open the windows which the others have long passed.
fn held_windows(
    pipeline: &Pipeline,
    windows: &Windows,
    group: &str,
    measurement: &Measurement,
) -> Option<Stall> {
    if windows.time.idle.is_some() {
        return None;
    }

    let reports = || measurement.reports_of(group).map(|(_, report)| report);
    let earliest_us = reports().filter_map(|report| report.earliest_us).min()?;
    let newest_us = reports().filter_map(|report| report.latest_us).max()?;

    // A partition counts as having reached at least the earliest event time that the step reports.
    let mut silent_partitions = Vec::new();
    for lag in measurement.records_of(group).filter(|lag| windows.inputs().any(|input| *input == lag.topic)) {
        let report = measurement.report(lag).cloned().unwrap_or_default();
        let is_read = lag.state == LagState::CaughtUp || lag.begin == lag.end;
        if is_read && !report.is_idle && !report.is_finished {
            let reached_us = report.latest_us.unwrap_or(earliest_us).max(earliest_us);
            silent_partitions.push((reached_us, TopicPartition::new(&lag.topic, lag.partition)));
        }
    }

    let (reached_us, partition) = silent_partitions.into_iter().min()?;

    let behind_ms = u64::try_from(newest_us.saturating_sub(reached_us) / 1000).ok()?;
    let closing_ms = length_ms(&windows.window) + windows.time.watermark.ms + windows.time.lateness.ms;
    if behind_ms <= closing_ms + MAX_SKEW_MS {
        return None;
    }

    let behind = Span::from_millis(behind_ms / 1000 * 1000);
    let finding =
        HELD_BACK.finding(group, Status::Fail).with_current(format!("{partition} is {behind} behind"));
    Some(Stall::Suspected {
        finding,
        position: reached_us,
        patience: Duration::from_millis(patience_ms(pipeline)),
    })
}

fn length_ms(window: &Shape) -> u64 {
    match window {
        Shape::Tumbling(size) | Shape::Hop { size, .. } | Shape::Session(size) => size.ms,
        Shape::Day { .. } => 24 * HOUR_MS,
        Shape::Week { .. } => 7 * 24 * HOUR_MS,
    }
}

/// Follows the suspected stalls from one check to the next.
pub(crate) struct Observer {
    /// Replaces the patience of each suspicion.
    patience: Option<Duration>,
    /// The last observations, by the check and the target of their finding.
    observations: BTreeMap<(String, String), Observation>,
}

#[derive(Clone, Copy)]
struct Observation {
    position: i64,
    since: Instant,
    /// Whether the position has changed under observation.
    has_moved: bool,
}

/// The outcome of one check's stalls.
#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) findings: Vec<Finding>,
    /// Whether a suspicion is neither confirmed nor refuted.
    pub(crate) is_undecided: bool,
}

impl Observer {
    pub(crate) fn new(patience: Option<Duration>) -> Self {
        Self { patience, observations: BTreeMap::new() }
    }

    pub(crate) fn judge(&mut self, stalls: Vec<Stall>, now: Instant) -> Verdict {
        let earlier = std::mem::take(&mut self.observations);
        let mut verdict = Verdict::default();
        for stall in stalls {
            let (finding, position, patience) = match stall {
                Stall::Certain(finding) => {
                    verdict.findings.push(finding);
                    continue;
                }
                Stall::Suspected { finding, position, patience } => (finding, position, patience),
            };

            let key = (finding.check.clone(), finding.target.clone());
            let observation = match earlier.get(&key) {
                Some(last) if last.position == position => *last,
                last => Observation { position, since: now, has_moved: last.is_some() },
            };
            self.observations.insert(key, observation);

            if now - observation.since >= self.patience.unwrap_or(patience) {
                verdict.findings.push(finding);
            } else if !observation.has_moved {
                verdict.findings.push(Finding { status: Status::Warn, ..finding });
                verdict.is_undecided = true;
            }
        }

        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a suspicion at these seconds and positions. Returns each check's status, and whether it is undecided.
    fn observe(checks: &[(u64, i64)]) -> Vec<(Option<Status>, bool)> {
        let start = Instant::now();
        let mut observer = Observer::new(None);
        let mut outcomes = Vec::new();
        for &(second, position) in checks {
            let finding = STALLED.finding("shop.copy", Status::Fail);
            let stall = Stall::Suspected { finding, position, patience: Duration::from_secs(30) };
            let verdict = observer.judge(vec![stall], start + Duration::from_secs(second));
            outcomes.push((verdict.findings.first().map(|finding| finding.status), verdict.is_undecided));
        }
        outcomes
    }

    #[test]
    fn a_suspicion_fails_once_it_has_lasted() {
        let waiting = (Some(Status::Warn), true);
        assert_eq!(observe(&[(0, 5), (29, 5), (30, 5)]), [waiting, waiting, (Some(Status::Fail), false)]);
    }

    #[test]
    fn progress_refutes_a_suspicion_until_it_stops() {
        let outcomes = observe(&[(0, 5), (20, 6), (49, 6), (50, 6)]);
        assert_eq!(outcomes[1..], [(None, false), (None, false), (Some(Status::Fail), false)]);
    }
}
