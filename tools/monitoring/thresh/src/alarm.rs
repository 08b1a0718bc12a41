//! Evaluates values against their limits, with `hysteresis` and a delay (`after`).

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use monitoring_records::presence::{KnownParts, Presence};
use monitoring_records::{Health, Metric, Scrape, UNRATED};
use records::{Finding, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::limits::{AlarmThresholds, Limit};

/// Alarm state of every series; saved between runs with `--state`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AlarmState {
    series: BTreeMap<String, Series>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) parts: KnownParts,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Series {
    /// The `target` of the series' findings, from its latest value.
    target: String,
    check: String,
    /// Last reported alarm level.
    level: Level,
    /// Unix time since which the value has been worse than `level`, while `after` delays the alarm.
    worse_since: Option<u64>,
    /// Unix time of the latest value.
    #[serde(rename = "seen")]
    last_value_at: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    #[default]
    Ok,
    Warning,
    Critical,
}

/// A series without a value for this long is dropped from the state.
const SERIES_RETENTION: Duration = Duration::from_hours(7 * 24);

/// The name of the metric that stands for a `scrape` record: 1 unless the scrape ended early.
const SCRAPE_METRIC: &str = "scrape_up";

/// Converts a `scrape` record, so that a dead machine has a delay and an end of its alarm like any value.
pub(crate) fn scrape_metric(scrape: &Scrape) -> Metric {
    let is_up = scrape.error.is_none();
    Metric {
        target: scrape.target.clone(),
        time: scrape.time.clone(),
        health: Some(if is_up { Health::Ok } else { Health::Critical }),
        ..Metric::new(SCRAPE_METRIC, Some(u8::from(is_up).into()), "", [("id", scrape.source.clone())])
    }
}

/// Returns the finding for a target that the collector has postponed, or read in part. Its alarms stay as they are.
pub(crate) fn incomplete_finding(scrape: &Scrape) -> Finding {
    let why = scrape.why.clone().unwrap_or_else(|| "it was not read completely".to_owned());
    Finding {
        status: Status::Unknown,
        severity: Severity::Medium,
        why,
        ..metric_finding(&scrape_metric(scrape))
    }
}

/// Returns the finding for a part that has disappeared, or has just returned.
pub(crate) fn presence_finding(presence: &Presence) -> Option<Finding> {
    let finding = metric_finding(&presence.metric);
    if presence.has_returned {
        let why = "it is back".to_owned();
        return Some(Finding { status: Status::Pass, severity: Severity::Info, why, ..finding });
    }
    if presence.metric.value != Some(0.0) {
        return None;
    }

    Some(Finding {
        status: Status::Fail,
        severity: Severity::High,
        why: "it has disappeared".to_owned(),
        fix: Some(
            "replace it; if it was removed on purpose, pass the finding's target to --acknowledge".to_owned(),
        ),
        ..finding
    })
}

fn metric_finding(metric: &Metric) -> Finding {
    Series { target: finding_target(metric), check: metric.name.replace('_', "-"), ..Series::default() }
        .finding()
}

fn is_default(parts: &KnownParts) -> bool {
    *parts == KnownParts::default()
}

impl AlarmState {
    /// Forgets the missing parts that `selector` names, with their series. Returns whether there are any.
    pub(crate) fn acknowledge(&mut self, selector: &str) -> bool {
        let parts = self.parts.acknowledge(selector);
        self.series.retain(|_, series| !parts.contains(&series.target));
        !parts.is_empty()
    }

    /// Rewrites the keys of earlier releases, which had all labels also if there was an `id`.
    pub(crate) fn migrate_keys(&mut self) {
        let mut entries: Vec<_> = std::mem::take(&mut self.series).into_iter().collect();
        // Of two series with the same new key, the later one stays.
        entries.sort_by_key(|(_, series)| series.last_value_at);
        for (key, series) in entries {
            let lines: Vec<_> = key.split('\n').collect();
            let id = lines.iter().skip(2).find(|line| line.starts_with("id="));
            let new_key = id.map(|id| format!("{}\n{}\n{id}", lines[0], lines[1]));
            self.series.insert(new_key.unwrap_or(key), series);
        }
    }

    /// Evaluates one value and updates its series. Returns `None` if there is nothing to report.
    pub(crate) fn evaluate(&mut self, metric: &Metric, limit: &Limit) -> Option<Finding> {
        let key = series_key(metric);
        // An `unrated` part counts as inactive, unless it has a series from earlier values: then its health is lost,
        // which is reported below.
        let has_lost_health = metric.state.as_deref() == Some(UNRATED) && self.series.contains_key(&key);
        if limit.ignore || metric.is_inactive() && !has_lost_health {
            let series = self.series.remove(&key).filter(|series| series.level > Level::Ok)?;
            let reason = if limit.ignore { "it is no longer checked" } else { "it is no longer in use" };
            let finding =
                Finding { why: reason.to_owned(), current: metric.state.clone(), ..series.finding() };
            return Some(Finding { status: Status::Pass, severity: Severity::Info, ..finding });
        }

        let now = values::time::parse_system_time(&metric.time).map_or(0, unix_seconds);
        let series = self.series.entry(key).or_default();
        series.target = finding_target(metric);
        series.check = metric.name.replace('_', "-");

        let verdict = if limit.ignore_health { None } else { verdict(metric) };
        // Whether the machine's verdict is enough to judge a metric that has no value.
        let is_rated = verdict.is_some_and(|health| limit.from_machine || health > Health::Ok);
        if metric.value.is_none() && !is_rated {
            let why = "the machine could not read it".to_owned();
            return Some(Finding {
                status: Status::Unknown,
                severity: Severity::High,
                why,
                ..series.finding()
            });
        }

        series.last_value_at = now;
        let violation = |previous_level, max_level| violated_limit(metric, limit, previous_level, max_level);
        let level = violation(series.level, Level::Critical).map_or(Level::Ok, |(level, _)| level);
        let level = level.max(verdict.map_or(Level::Ok, Level::from));
        let previous_level = series.level;
        series.advance(level, limit.alarm_delay, now);
        if series.level == Level::Ok && previous_level == Level::Ok {
            return None;
        }

        // The delay may hold the series below the value's level, so look up the limit of the level that is reported.
        let violated_limit =
            violation(previous_level, series.level).filter(|(level, _)| *level == series.level);
        let cause =
            if violated_limit.is_some() { "it is beyond its limit" } else { "the machine reports a fault" };
        let (status, severity, why) = match series.level {
            Level::Ok => (Status::Pass, Severity::Info, "back to normal".to_owned()),
            Level::Warning if is_failure_predicted(metric) => {
                (Status::Warn, Severity::Medium, "the drive expects to fail".to_owned())
            }
            Level::Warning => (Status::Warn, Severity::Medium, cause.to_owned()),
            Level::Critical => (Status::Fail, Severity::Critical, format!("{cause}, and critical")),
        };

        let unit = metric.unit.as_deref().map_or_default(|unit| format!(" {unit}"));
        let current = metric.value.map(|value| format!("{value}{unit}")).or_else(|| metric.state.clone());
        let want = violated_limit.map(|(_, description)| description);
        Some(Finding { status, severity, current, want, why, ..series.finding() })
    }

    /// Returns a finding for each series that has had no value for longer than `after`. Drops expired series
    /// first.
    pub(crate) fn find_missing(&mut self, now: SystemTime, after: Duration) -> Vec<Finding> {
        let now = unix_seconds(now);
        self.series.retain(|_, series| {
            now.saturating_sub(series.last_value_at) < SERIES_RETENTION.as_secs().max(after.as_secs() * 2)
        });

        let overdue_series =
            self.series.values().filter(|series| now.saturating_sub(series.last_value_at) > after.as_secs());
        let findings = overdue_series.map(|series| {
            let since = cli::rfc3339(UNIX_EPOCH + Duration::from_secs(series.last_value_at));
            Finding {
                status: Status::Unknown,
                severity: Severity::High,
                why: format!("no value since {since}"),
                ..series.finding()
            }
        });
        findings.collect()
    }
}

impl From<Health> for Level {
    fn from(health: Health) -> Self {
        match health {
            Health::Ok => Self::Ok,
            Health::Warning => Self::Warning,
            Health::Critical => Self::Critical,
        }
    }
}

impl Series {
    /// Moves to `level`: at once if it is better, and after `delay` if it is worse.
    fn advance(&mut self, level: Level, delay: Duration, now: u64) {
        if level > self.level {
            let worse_since = *self.worse_since.get_or_insert(now);
            if now.saturating_sub(worse_since) < delay.as_secs() {
                return;
            }
        }

        self.level = level;
        self.worse_since = None;
    }

    fn finding(&self) -> Finding {
        let tool = env!("CARGO_PKG_NAME").to_owned();
        Finding { tool, target: self.target.clone(), check: self.check.clone(), ..Finding::default() }
    }
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Returns the unique key of a metric's series: its target, its name, and the label `id` or else all labels.
fn series_key(metric: &Metric) -> String {
    let labels =
        metric.labels.iter().filter(|(label, _)| *label == "id" || !metric.labels.contains_key("id"));
    let labels: Vec<_> = labels.map(|(label, text)| format!("{label}={text}")).collect();
    format!("{}\n{}\n{}", metric.target, metric.name, labels.join("\n"))
}

/// Returns the target of a finding: `MACHINE/PART`, or the machine alone.
fn finding_target(metric: &Metric) -> String {
    let part = ["name", "id"].iter().find_map(|label| metric.labels.get(*label));
    part.map_or_else(|| metric.target.clone(), |part| format!("{}/{part}", metric.target))
}

fn is_failure_predicted(metric: &Metric) -> bool {
    metric.name == "drive_failure_predicted" && metric.value.is_some_and(|value| value > 0.0)
}

/// Returns the machine's verdict. A predicted failure is a warning.
fn verdict(metric: &Metric) -> Option<Health> {
    metric.verdict().max(is_failure_predicted(metric).then_some(Health::Warning))
}

/// Returns the level and a description of the worst violated limit, up to `max_level`. An active alarm lasts
/// until the value is back within the limit by `hysteresis`.
fn violated_limit(
    metric: &Metric,
    limit: &Limit,
    previous_level: Level,
    max_level: Level,
) -> Option<(Level, String)> {
    let value = metric.value?;
    let (above, below) =
        if limit.from_machine { machine_thresholds(metric) } else { (limit.above, limit.below) };
    let levels =
        [(Level::Critical, above.critical, below.critical), (Level::Warning, above.warning, below.warning)];

    levels.into_iter().filter(|(level, ..)| *level <= max_level).find_map(|(level, high, low)| {
        let margin = if previous_level >= level { limit.hysteresis } else { 0.0 };
        let too_high = high.filter(|high| value > high - margin).map(|high| format!("at most {high}"));
        let too_low = low.filter(|low| value < low + margin).map(|low| format!("at least {low}"));
        Some((level, too_high.or(too_low)?))
    })
}

/// Returns the upper and lower thresholds that the machine reported with `metric`.
fn machine_thresholds(metric: &Metric) -> (AlarmThresholds, AlarmThresholds) {
    let limits = metric.limits.unwrap_or_default();
    let thresholds =
        |warning, critical: Option<f64>, fatal| AlarmThresholds { warning, critical: critical.or(fatal) };
    (
        thresholds(limits.upper_caution, limits.upper_critical, limits.upper_fatal),
        thresholds(limits.lower_caution, limits.lower_critical, limits.lower_fatal),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::parse;
    use monitoring_records::Thresholds;

    fn metric(value: Option<f64>, minute: u32) -> Metric {
        let mut metric = Metric::new("temperature_celsius", value, "celsius", [("name", "Inlet".to_owned())]);
        metric.time = format!("2026-12-01T12:{minute:02}:00Z");
        metric
    }

    /// Evaluates one value per minute, and returns the status of each finding.
    fn statuses(limits: &str, values: &[Option<f64>]) -> Vec<Option<Status>> {
        let limits = parse(&format!("version: 1\nlimits: [{limits}]\n")).unwrap();
        let mut alarms = AlarmState::default();
        let results = (0..).zip(values).map(|(minute, value)| {
            alarms.evaluate(&metric(*value, minute), &limits.entries[0]).map(|finding| finding.status)
        });
        results.collect()
    }

    #[test]
    fn an_alarm_ends_once_the_value_is_back_by_the_margin() {
        let values = [30.0, 30.5, 29.0, 27.9, 29.0].map(Some);
        let expected = [None, Some(Status::Warn), Some(Status::Warn), Some(Status::Pass), None];
        assert_eq!(statuses("{above: {warning: 30}, hysteresis: 2}", &values), expected);
    }

    #[test]
    fn short_peak_raises_no_alarm() {
        let values = [40.0, 20.0, 40.0, 41.0, 42.0].map(Some);
        let expected = [None, None, None, None, Some(Status::Fail)];
        assert_eq!(statuses("{above: {critical: 35}, after: 2m}", &values), expected);
    }

    #[test]
    fn unreadable_value_is_unknown_and_absent_part_is_skipped() {
        assert_eq!(statuses("{above: {critical: 35}}", &[None]), [Some(Status::Unknown)]);
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let absent_metric = Metric { state: Some("absent".into()), ..metric(None, 0) };
        assert!(AlarmState::default().evaluate(&absent_metric, &limits.entries[0]).is_none());
    }

    #[test]
    fn uses_the_limits_and_health_that_the_machine_reports() {
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let status = |metric: &Metric| {
            AlarmState::default().evaluate(metric, &limits.entries[0]).map(|finding| finding.status)
        };
        let reported_limits =
            Thresholds { lower_critical: Some(5.0), upper_fatal: Some(50.0), ..Thresholds::default() };
        let with_value = |value| Metric { limits: Some(reported_limits), ..metric(Some(value), 0) };
        assert_eq!(
            [4.0, 20.0, 51.0].map(|value| status(&with_value(value))),
            [Some(Status::Fail), None, Some(Status::Fail)]
        );
        assert_eq!(status(&Metric { health: Some(Health::Warning), ..with_value(20.0) }), Some(Status::Warn));
    }

    #[test]
    fn a_warning_stands_while_a_critical_alarm_is_pending() {
        let values = [32.0, 32.0, 32.0, 40.0, 45.0, 45.0].map(Some);
        let warn = Some(Status::Warn);
        let fail = Some(Status::Fail);
        let expected = [None, None, warn, warn, warn, fail];
        assert_eq!(statuses("{above: {warning: 30, critical: 35}, after: 2m}", &values), expected);
    }

    fn evaluate_all(limits: &str, metrics: &[Metric]) -> Vec<Option<Status>> {
        let limits = parse(&format!("version: 1\nlimits: [{limits}]\n")).unwrap();
        let mut alarms = AlarmState::default();
        metrics.iter().map(|metric| Some(alarms.evaluate(metric, &limits.entries[0])?.status)).collect()
    }

    fn rated(value: Option<f64>, state: &str, health: Option<Health>) -> Metric {
        Metric { state: Some(state.into()), health, ..metric(value, 0) }
    }

    #[test]
    fn an_offline_part_alarms_until_it_is_removed() {
        let critical = Some(Health::Critical);
        let metrics = ["unavailable_offline", "absent", "absent"].map(|state| rated(None, state, critical));
        for limit in ["{from: machine}", "{above: {critical: 35}}"] {
            assert_eq!(evaluate_all(limit, &metrics), [Some(Status::Fail), Some(Status::Pass), None]);
        }
    }

    #[test]
    fn the_verdict_counts_beside_own_limits_unless_it_is_ignored() {
        let metrics = [rated(Some(20.0), "enabled", Some(Health::Critical))];
        assert_eq!(evaluate_all("{above: {critical: 35}}", &metrics), [Some(Status::Fail)]);
        assert_eq!(evaluate_all("{above: {critical: 35}, ignore_health: true}", &metrics), [None]);
    }

    #[test]
    fn a_part_without_health_is_unknown_only_if_it_had_one() {
        let unrated = rated(None, UNRATED, None);
        let healthy = rated(Some(0.0), "enabled", Some(Health::Ok));
        let statuses = evaluate_all("{from: machine}", &[unrated.clone(), healthy, unrated]);
        assert_eq!(statuses, [None, None, Some(Status::Unknown)]);
    }

    #[test]
    fn a_predicted_failure_is_a_warning() {
        let drive = |value| Metric::new("drive_failure_predicted", Some(value), "", []);
        assert_eq!(evaluate_all("{from: machine}", &[drive(0.0), drive(1.0)]), [None, Some(Status::Warn)]);
    }

    #[test]
    fn a_series_keeps_its_alarm_across_the_key_migration_and_a_new_description() {
        let stored = r#"{"series": {"sw\nlink_up\nalias=to web1\nid=Eth1\nname=Eth1":
            {"target": "sw/Eth1", "check": "link-up", "level": "critical", "worse_since": null, "seen": 1}}}"#;
        let mut alarms: AlarmState = serde_json::from_str(stored).unwrap();
        alarms.migrate_keys();
        let labels = [("id", "Eth1".to_owned()), ("alias", "to web2".to_owned())];
        let port = Metric { target: "sw".into(), ..Metric::new("link_up", Some(1.0), "", labels) };
        let limits = parse("version: 1\nlimits: [{below: {critical: 1}}]\n").unwrap();
        assert_eq!(alarms.evaluate(&port, &limits.entries[0]).unwrap().status, Status::Pass);
        assert_eq!(alarms.series.len(), 1);
    }

    #[test]
    fn silent_series_is_missing_until_it_expires() {
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let mut alarms = AlarmState::default();
        let _ = alarms.evaluate(&metric(Some(1.0), 0), &limits.entries[0]);
        let parse_time = |text| values::time::parse_system_time(text).unwrap();
        let hour = Duration::from_hours(1);
        assert_eq!(alarms.find_missing(parse_time("2026-12-01T12:30:00Z"), hour).len(), 0);
        assert_eq!(alarms.find_missing(parse_time("2026-12-01T13:30:00Z"), hour).len(), 1);
        assert_eq!(alarms.find_missing(parse_time("2026-12-09T13:30:00Z"), hour).len(), 0);
    }
}
