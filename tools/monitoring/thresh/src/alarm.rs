//! Evaluates values against their limits, with `hysteresis` and a delay (`after`).

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use monitoring_records::{Health, Metric};
use records::{Finding, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::limits::{AlarmThresholds, Limit};

/// Alarm state of every series; saved between runs with `--state`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AlarmState {
    series: BTreeMap<String, Series>,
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

impl AlarmState {
    /// Evaluates one value and updates its series. Returns `None` if there is nothing to report.
    pub(crate) fn evaluate(&mut self, metric: &Metric, limit: &Limit) -> Option<Finding> {
        // Skip parts that the machine reports as absent or disabled.
        let is_absent =
            metric.value.is_none() && metric.state.as_deref().is_some_and(|state| state != "enabled");
        if limit.ignore || is_absent {
            return None;
        }
        let (series_id, now) =
            (series_key(metric), values::time::parse_system_time(&metric.time).map_or(0, unix_seconds));
        let series = self.series.entry(series_id).or_default();
        series.target = finding_target(metric);
        series.check = metric.name.replace('_', "-");
        let Some(value) = metric.value else {
            return Some(Finding {
                status: Status::Unknown,
                severity: Severity::High,
                why: "the machine could not read it".to_owned(),
                ..series.finding()
            });
        };
        series.last_value_at = now;
        let (level, violated_limit) = alarm_level(value, metric, limit, series.level);
        if level > series.level && limit.alarm_delay > Duration::ZERO {
            let since = *series.worse_since.get_or_insert(now);
            if now.saturating_sub(since) < limit.alarm_delay.as_secs() {
                return None;
            }
        }
        series.worse_since = None;
        let previous_level = std::mem::replace(&mut series.level, level);
        if level == Level::Ok && previous_level == Level::Ok {
            return None;
        }
        let unit = metric.unit.as_deref().map(|unit| format!(" {unit}")).unwrap_or_default();
        let cause =
            if violated_limit.is_some() { "it is beyond its limit" } else { "the machine reports a fault" };
        let (status, severity, reason) = match level {
            Level::Ok => (Status::Pass, Severity::Info, "back to normal".to_owned()),
            Level::Warning => (Status::Warn, Severity::Medium, cause.to_owned()),
            Level::Critical => (Status::Fail, Severity::Critical, format!("{cause}, and critical")),
        };
        let current_value = Some(format!("{value}{unit}"));
        Some(Finding {
            status,
            severity,
            current: current_value,
            want: violated_limit,
            why: reason,
            ..series.finding()
        })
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

impl Series {
    fn finding(&self) -> Finding {
        let tool = env!("CARGO_PKG_NAME").to_owned();
        Finding { tool, target: self.target.clone(), check: self.check.clone(), ..Finding::default() }
    }
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Returns the unique key of a metric's series: its target, name and labels.
fn series_key(metric: &Metric) -> String {
    let labels: Vec<_> = metric.labels.iter().map(|(label, text)| format!("{label}={text}")).collect();
    format!("{}\n{}\n{}", metric.target, metric.name, labels.join("\n"))
}

/// Returns the target of a finding: `MACHINE/PART`, or the machine alone.
fn finding_target(metric: &Metric) -> String {
    let part = ["name", "id"].iter().find_map(|label| metric.labels.get(*label));
    part.map_or_else(|| metric.target.clone(), |part| format!("{}/{part}", metric.target))
}

/// Returns the alarm level of `value` and a description of the violated limit. An active alarm lasts until
/// the value is back within the limit by `hysteresis`.
fn alarm_level(value: f64, metric: &Metric, limit: &Limit, previous_level: Level) -> (Level, Option<String>) {
    let (above, below) =
        if limit.from_machine { machine_thresholds(metric) } else { (limit.above, limit.below) };
    let margin_for = |level: Level| if previous_level >= level { limit.hysteresis } else { 0.0 };
    let exceeded_upper =
        |threshold: Option<f64>, level| threshold.filter(|threshold| value > threshold - margin_for(level));
    let exceeded_lower =
        |threshold: Option<f64>, level| threshold.filter(|threshold| value < threshold + margin_for(level));
    for (level, high, low) in
        [(Level::Critical, above.critical, below.critical), (Level::Warning, above.warning, below.warning)]
    {
        if let Some(threshold) = exceeded_upper(high, level) {
            return (level, Some(format!("at most {threshold}")));
        }
        if let Some(threshold) = exceeded_lower(low, level) {
            return (level, Some(format!("at least {threshold}")));
        }
    }
    let reported_level = match metric.health.filter(|_| limit.from_machine) {
        Some(Health::Critical) => Level::Critical,
        Some(Health::Warning) => Level::Warning,
        _ => Level::Ok,
    };
    (reported_level, None)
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
