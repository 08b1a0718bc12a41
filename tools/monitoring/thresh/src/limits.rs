//! Parses the limits file and matches metrics to its entries.

use std::collections::BTreeMap;
use std::time::Duration;

use monitoring_records::Metric;
use yaml::{Field, Problem, Problems, Value};

/// The limits file: its entries, and the time after which a value counts as missing.
#[derive(Debug)]
pub(crate) struct Limits {
    pub(crate) entries: Vec<Limit>,
    pub(crate) missing_after: Option<Duration>,
}

/// One entry of the limits file: a metric selector and its thresholds.
#[derive(Debug, Default)]
pub(crate) struct Limit {
    metric: Option<String>,
    target: Option<String>,
    labels: BTreeMap<String, String>,
    pub(crate) above: AlarmThresholds,
    pub(crate) below: AlarmThresholds,
    pub(crate) from_machine: bool,
    pub(crate) ignore: bool,
    pub(crate) ignore_health: bool,
    pub(crate) hysteresis: f64,
    pub(crate) alarm_delay: Duration,
    /// Line of the entry in the file, starting at 1.
    pub(crate) line: u32,
}

/// Warning and critical thresholds in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct AlarmThresholds {
    pub(crate) warning: Option<f64>,
    pub(crate) critical: Option<f64>,
}

/// Parses the limits file. Returns all its problems at once.
pub(crate) fn parse(text: &str) -> Result<Limits, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let limits = decode(&Field::root(&tree, &problems));
    match limits {
        Some(limits) if problems.is_empty() => Ok(limits),
        _ => Err(problems.into_sorted()),
    }
}

fn decode(root: &Field) -> Option<Limits> {
    let mut keys = root.mapping()?;
    report_empty_values(root, &["missing"]);
    keys.required("version", |field| field.integer(1..=1_u8));
    let entries = keys.required("limits", |field| field.list(parse_limit));
    let missing_after = keys.optional("missing", parse_duration);
    keys.finish();
    Some(Limits { entries: entries?, missing_after })
}

fn parse_limit(field: &Field) -> Option<Limit> {
    let mut keys = field.mapping()?;
    report_empty_values(
        field,
        &["metric", "target", "above", "below", "from", "ignore", "hysteresis", "margin", "after"],
    );

    let limit = Limit {
        metric: keys.optional("metric", Field::text),
        target: keys.optional("target", Field::text),
        labels: keys.optional_or("labels", BTreeMap::new(), |field| {
            let entries = field.entries()?.into_iter();
            Some(entries.filter_map(|(label, text)| Some((label.to_owned(), text.text()?))).collect())
        }),
        above: keys.optional_or("above", AlarmThresholds::default(), parse_thresholds),
        below: keys.optional_or("below", AlarmThresholds::default(), parse_thresholds),
        from_machine: keys.optional_or("from", false, |field| field.one_of(&[("machine", true)])),
        ignore: keys.optional_or("ignore", false, Field::boolean),
        ignore_health: keys.optional_or("ignore_health", false, Field::boolean),
        hysteresis: keys.optional_with_alias("hysteresis", "margin", Field::float).unwrap_or(0.0),
        alarm_delay: keys.optional_or("after", Duration::ZERO, parse_duration),
        line: field.line(),
    };

    keys.finish();
    let has_key = |key: &str| matches!(field.value(), Value::Map(entries) if entries.iter().any(|entry| entry.key == key));
    let modes = [has_key("above") || has_key("below"), has_key("from"), has_key("ignore")];
    if modes.iter().filter(|is_used| **is_used).count() != 1 {
        field.report("use one of: above and below, from: machine, ignore: true");
    }
    if limit.hysteresis < 0.0 {
        field.report("`hysteresis` must not be negative");
    }

    let AlarmThresholds { warning, critical } = limit.above;
    if warning.zip(critical).is_some_and(|(warning, critical)| warning > critical) {
        field.report("`above`: the warning limit is above the critical one, so it is never used");
    }

    let AlarmThresholds { warning, critical } = limit.below;
    if warning.zip(critical).is_some_and(|(warning, critical)| warning < critical) {
        field.report("`below`: the warning limit is below the critical one, so it is never used");
    }
    Some(limit)
}

/// Reports those of `keys` that have no value. A template with an unset variable would switch a check off.
fn report_empty_values(mapping: &Field, keys: &[&str]) {
    for (key, field) in mapping.entries().unwrap_or_default() {
        if keys.contains(&key) && *field.value() == Value::Null {
            field.report_with_hint("has no value", "give one, or remove the key");
        }
    }
}

fn parse_thresholds(field: &Field) -> Option<AlarmThresholds> {
    let mut keys = field.mapping()?;
    report_empty_values(field, &["warning", "critical"]);
    let thresholds = AlarmThresholds {
        warning: keys.optional("warning", Field::float),
        critical: keys.optional("critical", Field::float),
    };
    keys.finish();
    if matches!(field.value(), Value::Map(entries) if entries.is_empty()) {
        field.report("use {warning: N, critical: N}, or one of them");
    }

    Some(thresholds)
}

fn parse_duration(field: &Field) -> Option<Duration> {
    Some(*field.parse::<cli::Duration>()?)
}

impl Limits {
    /// Returns the first entry that matches `metric`, with its index.
    pub(crate) fn find_match(&self, metric: &Metric) -> Option<(usize, &Limit)> {
        self.entries.iter().enumerate().find(|(_, limit)| limit.matches(metric))
    }

    /// Returns the first key in use that needs `--state`, if any.
    pub(crate) fn stateful_key(&self) -> Option<&'static str> {
        let any_entry = |predicate: fn(&Limit) -> bool| self.entries.iter().any(predicate);
        let keys = [
            (self.missing_after.is_some(), "missing"),
            (any_entry(|limit| limit.alarm_delay > Duration::ZERO), "after"),
            (any_entry(|limit| limit.hysteresis > 0.0), "hysteresis"),
        ];
        keys.iter().find(|(is_used, _)| *is_used).map(|(_, key)| *key)
    }
}

impl Limit {
    /// Returns the limit `from: machine`.
    pub(crate) fn of_machine() -> Self {
        Self { from_machine: true, ..Self::default() }
    }

    fn matches(&self, metric: &Metric) -> bool {
        let field_matches = |pattern: &Option<String>, text: &str| {
            pattern.as_deref().is_none_or(|pattern| values::wildcard::matches(pattern, text))
        };
        let label_matches = |(label, pattern): (&String, &String)| {
            metric.labels.get(label).is_some_and(|value| values::wildcard::matches(pattern, value))
        };
        field_matches(&self.metric, &metric.name)
            && field_matches(&self.target, &metric.target)
            && self.labels.iter().all(label_matches)
    }

    /// Describes the entry's selector, or returns `None` if it matches every metric.
    pub(crate) fn describe_selector(&self) -> Option<String> {
        let selector_fields = [("metric", &self.metric), ("target", &self.target)];
        let selector_fields =
            selector_fields.iter().filter_map(|(key, name)| Some(format!("{key} {}", name.as_deref()?)));
        let labels = self.labels.iter().map(|(label, text)| format!("{label} {text}"));
        let conditions: Vec<_> = selector_fields.chain(labels).filter(|name| !name.ends_with(" *")).collect();
        if conditions.is_empty() { None } else { Some(conditions.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_values_and_limits_in_the_wrong_order_are_refused() {
        for entry in [
            "{above: {critical: }}",
            "{above: }",
            "{metric: , from: machine}",
            "{above: {warning: 40, critical: 35}}",
            "{below: {warning: 3, critical: 5}}",
            "{from: machine, hysteresis: -1}",
        ] {
            assert!(parse(&format!("version: 1\nlimits: [{entry}]\n")).is_err(), "{entry}");
        }
    }

    #[test]
    fn an_entry_without_a_limit_is_refused() {
        let errors =
            parse("version: 1\nlimits:\n- metric: a\n- {metric: b, above: {warnign: 3}}\n").unwrap_err();
        let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
        assert!(errors[0].contains("line 3") && errors[0].contains("from: machine"), "{errors:?}");
        assert!(errors.iter().any(|error| error.contains("did you mean `warning`")), "{errors:?}");
    }
}
