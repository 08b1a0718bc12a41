//! The policy document: what may pass, and who has said so.

use std::time::Duration;

use records::Severity;
use vex::{Waiver, Waivers};
use yaml::{Field, Problem, Problems, Value};

/// What may pass.
#[derive(Debug, PartialEq)]
pub(crate) struct Policy {
    /// For packages of the application, and for all where the image does not tell them apart.
    pub(crate) app: Rules,
    /// For packages that came with the base image.
    pub(crate) base: Rules,
    /// Whether an image may go on of which not everything could be judged; `None` leaves it open.
    pub(crate) unjudged: Option<bool>,
    /// Findings somebody has taken the responsibility for.
    pub(crate) waivers: Waivers,
}

/// The rules for one part of an image.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rules {
    /// How many findings of a severity may pass; a severity without a number may have any.
    pub(crate) max: Vec<(Severity, u64)>,
    /// For how long a finding of a severity does not count.
    pub(crate) grace: Vec<(Severity, Duration)>,
    /// Whether only what has a fix counts.
    pub(crate) only_fixed: bool,
    /// Whether what is known to be exploited may pass like everything else.
    pub(crate) exploited: bool,
}

const SEVERITIES: [(&str, Severity); 6] = [
    ("unknown", Severity::Unknown),
    ("info", Severity::Info),
    ("low", Severity::Low),
    ("medium", Severity::Medium),
    ("high", Severity::High),
    ("critical", Severity::Critical),
];

/// Reads a policy; everything that is wrong is told in one go.
pub(crate) fn parse(text: &str) -> Result<Policy, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let policy = decode(&Field::root(&tree, &problems));
    match policy {
        Some(policy) if problems.is_empty() => Ok(policy),
        _ => Err(problems.into_sorted()),
    }
}

fn decode(root: &Field) -> Option<Policy> {
    // Without a word nothing serious passes, and nobody knows how serious the unjudged is.
    let strict = [Severity::Unknown, Severity::High, Severity::Critical];
    let default = Rules {
        max: strict.map(|severity| (severity, 0)).to_vec(),
        grace: Vec::new(),
        only_fixed: false,
        exploited: false,
    };
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let app = rules(&mut keys, &default);
    let base = keys.optional("base", |field| {
        let mut keys = field.mapping()?;
        let base = rules(&mut keys, &app);
        keys.finish();
        Some(base)
    });
    let unjudged = keys.optional_with_alias("incomplete_scan", "unjudged", |field| {
        field.one_of(&[("deny", false), ("warn", true)])
    });
    let waivers =
        keys.optional_or("waivers", Vec::new(), |field| field.list(Waiver::read)).into_iter().collect();
    keys.finish();
    Some(Policy { base: base.unwrap_or_else(|| app.clone()), app, unjudged, waivers })
}

fn rules(keys: &mut yaml::MappingReader, default: &Rules) -> Rules {
    Rules {
        max: keys
            .optional_or("max", default.max.clone(), |f| by_severity(f, |f| f.integer(0..=1_000_000_u64))),
        grace: keys.optional_or("grace", default.grace.clone(), |field| by_severity(field, time)),
        only_fixed: keys.optional_or("only_fixed", default.only_fixed, Field::boolean),
        exploited: keys.optional_or("exploited", default.exploited, |f| {
            f.one_of(&[("deny", false), ("as_others", true)])
        }),
    }
}

fn time(field: &Field) -> Option<Duration> {
    if let Value::Number(number) = field.value() {
        field.report_with_hint(format!("{number} has no unit"), format!("write {number}d for days"));
        return None;
    }
    Some(*field.parse::<cli::Duration>()?)
}

fn by_severity<T>(field: &Field, read: impl Fn(&Field) -> Option<T>) -> Option<Vec<(Severity, T)>> {
    let known = SEVERITIES.map(|(name, _)| name).join(", ");
    let mut all = Vec::new();
    for (key, value) in field.entries()? {
        match SEVERITIES.iter().find(|(name, _)| *name == key) {
            Some((_, severity)) => all.extend(read(&value).map(|value| (*severity, value))),
            None => value.report(format!("not a severity; there are: {known}")),
        }
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_that_says_nothing_lets_nothing_serious_or_unjudged_pass() {
        let policy = parse("version: 1\n").unwrap();
        assert_eq!(policy.app.max, [(Severity::Unknown, 0), (Severity::High, 0), (Severity::Critical, 0)]);
        assert_eq!(policy.app, policy.base);
        assert!(!policy.app.exploited && !policy.app.only_fixed);
    }

    #[test]
    fn the_base_has_the_rules_of_the_application_where_it_has_none_of_its_own() {
        let policy =
            parse("version: 1\nonly_fixed: true\nmax: {high: 3}\nbase: {max: {critical: 1}}\n").unwrap();
        assert_eq!(policy.base.max, [(Severity::Critical, 1)]);
        assert!(policy.base.only_fixed);
    }

    #[test]
    fn a_time_without_a_unit_is_refused_with_one_that_is_taken() {
        let wrong = parse("version: 1\ngrace: {high: 30}\n").unwrap_err();
        assert!(
            wrong[0].to_string().ends_with("grace.high: 30 has no unit; write 30d for days"),
            "{}",
            wrong[0]
        );
        let policy = parse("version: 1\ngrace: {high: 30d}\n").unwrap();
        assert_eq!(policy.app.grace, [(Severity::High, Duration::from_hours(30 * 24))]);
    }

    #[test]
    fn everything_that_is_wrong_is_told_in_one_go() {
        let found = parse("version: 1\nmax: {hihg: 0}\nwaivers: [{id: CVE-1, reason: x}]\n").unwrap_err();
        let found: Vec<_> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            [
                "line 2 column 13: max.hihg: not a severity; there are: unknown, info, low, medium, high, critical",
                "line 3 column 11: waivers[0].expires: missing",
            ]
        );
    }
}
