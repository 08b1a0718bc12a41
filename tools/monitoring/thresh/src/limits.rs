//! The document of limits.

use std::collections::BTreeMap;
use std::time::Duration;

use monitoring_records::Metric;
use yaml::{Field, Problem, Problems, Value};

/// All limits, and when a value counts as missing.
#[derive(Debug)]
pub(crate) struct Limits {
    pub(crate) all: Vec<Limit>,
    pub(crate) missing: Option<Duration>,
}

/// Which metrics, and where they begin to be bad.
#[derive(Debug, Default)]
pub(crate) struct Limit {
    metric: Option<String>,
    target: Option<String>,
    labels: BTreeMap<String, String>,
    pub(crate) above: Edge,
    pub(crate) below: Edge,
    pub(crate) from_machine: bool,
    pub(crate) ignore: bool,
    pub(crate) hysteresis: f64,
    pub(crate) after: Duration,
    /// Where it begins, from 1.
    pub(crate) line: u32,
}

/// Two numbers a value may pass.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Edge {
    pub(crate) warning: Option<f64>,
    pub(crate) critical: Option<f64>,
}

/// Reads the document; everything that is wrong is told in one go.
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
    keys.required("version", |field| field.integer(1..=1_u8));
    let all = keys.required("limits", |field| field.list(limit));
    let missing = keys.optional("missing", duration);
    keys.finish();
    Some(Limits { all: all?, missing })
}

fn limit(field: &Field) -> Option<Limit> {
    let mut keys = field.mapping()?;
    let limit = Limit {
        metric: keys.optional("metric", Field::text),
        target: keys.optional("target", Field::text),
        labels: keys.optional_or("labels", BTreeMap::new(), |field| {
            let entries = field.entries()?.into_iter();
            Some(entries.filter_map(|(label, text)| Some((label.to_owned(), text.text()?))).collect())
        }),
        above: keys.optional_or("above", Edge::default(), edge),
        below: keys.optional_or("below", Edge::default(), edge),
        from_machine: keys.optional_or("from", false, |field| field.one_of(&[("machine", true)])),
        ignore: keys.optional_or("ignore", false, Field::boolean),
        hysteresis: keys.optional_with_alias("hysteresis", "margin", Field::float).unwrap_or(0.0),
        after: keys.optional_or("after", Duration::ZERO, duration),
        line: field.line(),
    };
    keys.finish();
    let has =
        |key: &str| matches!(field.value(), Value::Map(all) if all.iter().any(|entry| entry.key == key));
    let ways = [has("above") || has("below"), has("from"), has("ignore")];
    if ways.iter().filter(|way| **way).count() != 1 {
        field.report("use one of: above and below, from: machine, ignore: true");
    }
    Some(limit)
}

fn edge(field: &Field) -> Option<Edge> {
    let mut keys = field.mapping()?;
    let edge = Edge {
        warning: keys.optional("warning", Field::float),
        critical: keys.optional("critical", Field::float),
    };
    keys.finish();
    if matches!(field.value(), Value::Map(all) if all.is_empty()) {
        field.report("use {warning: N, critical: N}, or one of them");
    }
    Some(edge)
}

fn duration(field: &Field) -> Option<Duration> {
    Some(*field.parse::<cli::Duration>()?)
}

impl Limits {
    /// The first entry that fits a metric, with its number.
    pub(crate) fn of(&self, metric: &Metric) -> Option<(usize, &Limit)> {
        self.all.iter().enumerate().find(|(_, limit)| limit.fits(metric))
    }

    /// What only makes sense with a memory of earlier runs.
    pub(crate) fn remembers(&self) -> Option<&'static str> {
        let any = |is: fn(&Limit) -> bool| self.all.iter().any(is);
        let all = [
            (self.missing.is_some(), "missing"),
            (any(|limit| limit.after > Duration::ZERO), "after"),
            (any(|limit| limit.hysteresis > 0.0), "hysteresis"),
        ];
        all.iter().find(|(is, _)| *is).map(|(_, what)| *what)
    }
}

impl Limit {
    fn fits(&self, metric: &Metric) -> bool {
        let is = |wanted: &Option<String>, text: &str| {
            wanted.as_deref().is_none_or(|wanted| matches(wanted, text))
        };
        let has = |(label, wanted): (&String, &String)| {
            metric.labels.get(label).is_some_and(|of| matches(wanted, of))
        };
        is(&self.metric, &metric.name) && is(&self.target, &metric.target) && self.labels.iter().all(has)
    }

    /// What it names; none if it is for all.
    pub(crate) fn names(&self) -> Option<String> {
        let named = [("metric", &self.metric), ("target", &self.target)];
        let named = named.iter().filter_map(|(what, name)| Some(format!("{what} {}", name.as_deref()?)));
        let labels = self.labels.iter().map(|(label, text)| format!("{label} {text}"));
        let all: Vec<_> = named.chain(labels).filter(|name| !name.ends_with(" *")).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }
}

/// Whether a text is the one wanted, where `*` stands for any.
fn matches(wanted: &str, text: &str) -> bool {
    let Some((start, rest)) = wanted.split_once('*') else { return wanted == text };
    let Some(mut text) = text.strip_prefix(start) else { return false };
    let mut parts: Vec<_> = rest.split('*').collect();
    let end = parts.pop().unwrap_or_default();
    for part in parts {
        match text.find(part) {
            Some(at) => text = &text[at + part.len()..],
            None => return false,
        }
    }
    text.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (wanted, text, is) in [
            ("*", "", true),
            ("cp*", "cp1", true),
            ("*fan*speed", "cpu fan 1 speed", true),
            ("a*b", "ab", true),
            ("ab*b", "ab", false),
            ("cp", "cp1", false),
        ] {
            assert_eq!(matches(wanted, text), is, "{wanted} {text}");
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
