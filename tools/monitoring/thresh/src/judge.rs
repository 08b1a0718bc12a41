//! How a value is, by its limits and by what was before.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use monitoring_records::{Health, Metric};
use records::{Finding, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::limits::{Edge, Limit};

/// What is known of each series from earlier runs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Memory {
    series: BTreeMap<String, Series>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Series {
    /// How things were called last.
    target: String,
    check: String,
    /// What was told last.
    level: Level,
    /// Since when it has been worse than that, seconds since 1970; none if it is not.
    worse_since: Option<u64>,
    /// When a value came last, seconds since 1970.
    seen: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    #[default]
    Ok,
    Warning,
    Critical,
}

/// A series nobody has seen for so long is gone for good.
const FORGET: Duration = Duration::from_hours(7 * 24);

impl Memory {
    /// Judges one value, and remembers it; none if there is nothing to tell.
    pub(crate) fn judge(&mut self, metric: &Metric, limit: &Limit) -> Option<Finding> {
        // Who is absent by its own word has nothing to say.
        let is_absent =
            metric.value.is_none() && metric.state.as_deref().is_some_and(|state| state != "enabled");
        if limit.ignore || is_absent {
            return None;
        }
        let (name, now) = (key(metric), values::time::parse_system_time(&metric.time).map_or(0, seconds));
        let series = self.series.entry(name).or_default();
        series.target = named(metric);
        series.check = metric.name.replace('_', "-");
        let Some(value) = metric.value else {
            return Some(Finding {
                status: Status::Unknown,
                severity: Severity::High,
                why: "the machine could not read it".to_owned(),
                ..series.finding()
            });
        };
        series.seen = now;
        let (level, want) = level(value, metric, limit, series.level);
        if level > series.level && limit.after > Duration::ZERO {
            let since = *series.worse_since.get_or_insert(now);
            if now.saturating_sub(since) < limit.after.as_secs() {
                return None;
            }
        }
        series.worse_since = None;
        let before = std::mem::replace(&mut series.level, level);
        if level == Level::Ok && before == Level::Ok {
            return None;
        }
        let unit = metric.unit.as_deref().map(|unit| format!(" {unit}")).unwrap_or_default();
        let beyond = if want.is_some() { "it is beyond its limit" } else { "the machine reports a fault" };
        let (status, severity, why) = match level {
            Level::Ok => (Status::Pass, Severity::Info, "back to normal".to_owned()),
            Level::Warning => (Status::Warn, Severity::Medium, beyond.to_owned()),
            Level::Critical => (Status::Fail, Severity::Critical, format!("{beyond}, and critical")),
        };
        let current = Some(format!("{value}{unit}"));
        Some(Finding { status, severity, current, want, why, ..series.finding() })
    }

    /// What has sent nothing for so long; what is gone for good is forgotten.
    pub(crate) fn missing(&mut self, now: SystemTime, after: Duration) -> Vec<Finding> {
        let now = seconds(now);
        self.series
            .retain(|_, series| now.saturating_sub(series.seen) < FORGET.as_secs().max(after.as_secs() * 2));
        let late = self.series.values().filter(|series| now.saturating_sub(series.seen) > after.as_secs());
        let found = late.map(|series| {
            let since = cli::rfc3339(UNIX_EPOCH + Duration::from_secs(series.seen));
            Finding {
                status: Status::Unknown,
                severity: Severity::High,
                why: format!("no value since {since}"),
                ..series.finding()
            }
        });
        found.collect()
    }
}

impl Series {
    fn finding(&self) -> Finding {
        let tool = env!("CARGO_PKG_NAME").to_owned();
        Finding { tool, target: self.target.clone(), check: self.check.clone(), ..Finding::default() }
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// What tells one series from all others.
fn key(metric: &Metric) -> String {
    let labels: Vec<_> = metric.labels.iter().map(|(label, text)| format!("{label}={text}")).collect();
    format!("{}\n{}\n{}", metric.target, metric.name, labels.join("\n"))
}

/// The machine and its part, as people call them.
fn named(metric: &Metric) -> String {
    let part = ["name", "id"].iter().find_map(|label| metric.labels.get(*label));
    part.map_or_else(|| metric.target.clone(), |part| format!("{}/{part}", metric.target))
}

/// How bad a value is, and what it should be. An alarm that was told lasts until the value is
/// back by the margin.
fn level(value: f64, metric: &Metric, limit: &Limit, before: Level) -> (Level, Option<String>) {
    let (above, below) = if limit.from_machine { own(metric) } else { (limit.above, limit.below) };
    let held = |level: Level| if before >= level { limit.hysteresis } else { 0.0 };
    let over = |edge: Option<f64>, level| edge.filter(|edge| value > edge - held(level));
    let under = |edge: Option<f64>, level| edge.filter(|edge| value < edge + held(level));
    for (level, high, low) in
        [(Level::Critical, above.critical, below.critical), (Level::Warning, above.warning, below.warning)]
    {
        if let Some(edge) = over(high, level) {
            return (level, Some(format!("at most {edge}")));
        }
        if let Some(edge) = under(low, level) {
            return (level, Some(format!("at least {edge}")));
        }
    }
    let own = match metric.health.filter(|_| limit.from_machine) {
        Some(Health::Critical) => Level::Critical,
        Some(Health::Warning) => Level::Warning,
        _ => Level::Ok,
    };
    (own, None)
}

/// The limits that came with a value: above and below.
fn own(metric: &Metric) -> (Edge, Edge) {
    let limits = metric.limits.unwrap_or_default();
    let edge = |warning, critical: Option<f64>, fatal| Edge { warning, critical: critical.or(fatal) };
    (
        edge(limits.upper_caution, limits.upper_critical, limits.upper_fatal),
        edge(limits.lower_caution, limits.lower_critical, limits.lower_fatal),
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

    /// What is told of values that come minute by minute.
    fn told(limits: &str, values: &[Option<f64>]) -> Vec<Option<Status>> {
        let limits = parse(&format!("version: 1\nlimits: [{limits}]\n")).unwrap();
        let mut memory = Memory::default();
        let judged = (0..).zip(values).map(|(minute, value)| {
            memory.judge(&metric(*value, minute), &limits.all[0]).map(|finding| finding.status)
        });
        judged.collect()
    }

    #[test]
    fn an_alarm_ends_once_the_value_is_back_by_the_margin() {
        let values = [30.0, 30.5, 29.0, 27.9, 29.0].map(Some);
        let want = [None, Some(Status::Warn), Some(Status::Warn), Some(Status::Pass), None];
        assert_eq!(told("{above: {warning: 30}, hysteresis: 2}", &values), want);
    }

    #[test]
    fn a_short_peak_is_no_alarm() {
        let values = [40.0, 20.0, 40.0, 41.0, 42.0].map(Some);
        let want = [None, None, None, None, Some(Status::Fail)];
        assert_eq!(told("{above: {critical: 35}, after: 2m}", &values), want);
    }

    #[test]
    fn a_value_that_could_not_be_read_is_unknown_and_an_absent_one_nothing() {
        assert_eq!(told("{above: {critical: 35}}", &[None]), [Some(Status::Unknown)]);
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let absent = Metric { state: Some("absent".into()), ..metric(None, 0) };
        assert!(Memory::default().judge(&absent, &limits.all[0]).is_none());
    }

    #[test]
    fn the_machines_own_limits_and_health_both_count() {
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let status =
            |metric: &Metric| Memory::default().judge(metric, &limits.all[0]).map(|finding| finding.status);
        let own = Thresholds { lower_critical: Some(5.0), upper_fatal: Some(50.0), ..Thresholds::default() };
        let with = |value| Metric { limits: Some(own), ..metric(Some(value), 0) };
        assert_eq!(
            [4.0, 20.0, 51.0].map(|value| status(&with(value))),
            [Some(Status::Fail), None, Some(Status::Fail)]
        );
        assert_eq!(status(&Metric { health: Some(Health::Warning), ..with(20.0) }), Some(Status::Warn));
    }

    #[test]
    fn what_stays_away_is_missing_until_it_is_forgotten() {
        let limits = parse("version: 1\nlimits: [{from: machine}]\n").unwrap();
        let mut memory = Memory::default();
        let _ = memory.judge(&metric(Some(1.0), 0), &limits.all[0]);
        let at = |text| values::time::parse_system_time(text).unwrap();
        let hour = Duration::from_hours(1);
        assert_eq!(memory.missing(at("2026-12-01T12:30:00Z"), hour).len(), 0);
        assert_eq!(memory.missing(at("2026-12-01T13:30:00Z"), hour).len(), 1);
        assert_eq!(memory.missing(at("2026-12-09T13:30:00Z"), hour).len(), 0);
    }
}
