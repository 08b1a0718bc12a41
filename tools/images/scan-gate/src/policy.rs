//! Parses the policy document: limits, grace periods and waivers.

use std::time::Duration;

use records::Severity;
use sbom::vex::{Waiver, Waivers};
use yaml::{Field, Problem, Problems, Value};

/// The conditions under which an image passes.
#[derive(Debug, PartialEq)]
pub(crate) struct Policy {
    /// Rules for the application's packages, and for all packages if the scan does not mark the base image.
    pub(crate) app_rules: Rules,
    pub(crate) base_rules: Rules,
    /// Whether an image with unchecked packages passes. `None` leaves the verdict undecided.
    pub(crate) allow_incomplete: Option<bool>,
    /// Accepted findings, each with a reason and an expiry date.
    pub(crate) waivers: Waivers,
}

/// The limits and exemptions for the findings in either the base image or the application's packages.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rules {
    /// Maximum number of findings per severity. A severity without an entry is unlimited.
    pub(crate) max_findings: Vec<(Severity, u64)>,
    /// Grace period per severity, during which a finding does not count.
    pub(crate) grace_periods: Vec<(Severity, Duration)>,
    /// Whether only findings with a fixed version count.
    pub(crate) only_fixed: bool,
    /// Whether known exploited vulnerabilities are treated like any other finding.
    /// `None` if the policy does not say, which denies them as far as they are known.
    pub(crate) allow_exploited: Option<bool>,
}

const SEVERITIES: [(&str, Severity); 6] = [
    ("unknown", Severity::Unknown),
    ("info", Severity::Info),
    ("low", Severity::Low),
    ("medium", Severity::Medium),
    ("high", Severity::High),
    ("critical", Severity::Critical),
];

impl Policy {
    /// Whether the rules for the application or for the base have this `exploited`.
    pub(crate) fn has_exploited_rule(&self, allow_exploited: Option<bool>) -> bool {
        [&self.app_rules, &self.base_rules].iter().any(|rules| rules.allow_exploited == allow_exploited)
    }
}

/// Parses a policy, reporting all problems at once.
pub(crate) fn parse(text: &str) -> Result<Policy, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let policy = decode_policy(&Field::root(&tree, &problems));
    match policy {
        Some(policy) if problems.is_empty() => Ok(policy),
        _ => Err(yaml::DocumentKind { key: "max", file_name: "scan-policy.yaml", examples: "" }
            .explain(&tree, problems.into_sorted())),
    }
}

fn decode_policy(root: &Field) -> Option<Policy> {
    // By default no high or critical finding passes, nor an unrated one, which could be either.
    let denied_severities = [Severity::Unknown, Severity::High, Severity::Critical];
    let default_rules = Rules {
        max_findings: denied_severities.map(|severity| (severity, 0)).to_vec(),
        grace_periods: Vec::new(),
        only_fixed: false,
        allow_exploited: None,
    };

    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let app = decode_rules(&mut keys, &default_rules);
    let base = keys.optional("base", |field| {
        let mut keys = field.mapping()?;
        let base = decode_rules(&mut keys, &app);
        keys.finish();
        Some(base)
    });

    let allow_incomplete = keys.optional_with_alias("incomplete_scan", "unjudged", |field| {
        field.one_of(&[("deny", false), ("warn", true)])
    });
    let waivers =
        keys.optional_or("waivers", Vec::new(), |field| field.list(Waiver::read)).into_iter().collect();
    keys.finish();

    Some(Policy {
        base_rules: base.unwrap_or_else(|| app.clone()),
        app_rules: app,
        allow_incomplete,
        waivers,
    })
}

fn decode_rules(keys: &mut yaml::MappingReader, default: &Rules) -> Rules {
    let mut max_findings =
        keys.optional_or("max", Vec::new(), |f| parse_severity_map(f, |f| f.integer(0..=1_000_000_u64)));
    for (severity, max) in &default.max_findings {
        if !max_findings.iter().any(|(named, _)| named == severity) {
            max_findings.push((*severity, *max));
        }
    }

    let mut grace_periods = keys.optional_or("grace", default.grace_periods.clone(), |field| {
        parse_severity_map(field, decode_duration)
    });
    let grace_of = |severity| grace_periods.iter().find(|(named, _)| *named == severity).map(|entry| entry.1);
    if let (None, Some(grace)) = (grace_of(Severity::Unknown), grace_of(Severity::High)) {
        grace_periods.push((Severity::Unknown, grace));
    }

    Rules {
        max_findings,
        grace_periods,
        only_fixed: keys.optional_or("only_fixed", default.only_fixed, Field::boolean),
        allow_exploited: keys
            .optional("exploited", |f| f.one_of(&[("deny", false), ("as_others", true)]))
            .or(default.allow_exploited),
    }
}

fn decode_duration(field: &Field) -> Option<Duration> {
    if let Value::Number(number) = field.value() {
        field.report_with_hint(format!("{number} has no unit"), format!("write {number}d for days"));
        return None;
    }
    Some(*field.parse::<cli::Duration>()?)
}

fn parse_severity_map<T>(field: &Field, read: impl Fn(&Field) -> Option<T>) -> Option<Vec<(Severity, T)>> {
    let severity_names = SEVERITIES.map(|(name, _)| name).join(", ");
    let mut entries = Vec::new();
    for (key, value) in field.entries()? {
        match SEVERITIES.iter().find(|(name, _)| *name == key) {
            Some((_, severity)) => entries.extend(read(&value).map(|value| (*severity, value))),
            None => value.report(format!("not a severity; there are: {severity_names}")),
        }
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_policy_denies_high_critical_and_unknown() {
        let policy = parse("version: 1\n").unwrap();
        assert_eq!(
            policy.app_rules.max_findings,
            [(Severity::Unknown, 0), (Severity::High, 0), (Severity::Critical, 0)]
        );
        assert_eq!(policy.app_rules, policy.base_rules);
        assert!(policy.app_rules.allow_exploited.is_none() && !policy.app_rules.only_fixed);
    }

    #[test]
    fn base_rules_default_to_the_application_rules() {
        let policy =
            parse("version: 1\nonly_fixed: true\nmax: {high: 3}\nbase: {max: {critical: 1}}\n").unwrap();
        assert_eq!(
            policy.base_rules.max_findings,
            [(Severity::Critical, 1), (Severity::High, 3), (Severity::Unknown, 0)]
        );
        assert!(policy.base_rules.only_fixed);
    }

    #[test]
    fn rejects_a_duration_without_a_unit_and_suggests_one() {
        let problems = parse("version: 1\ngrace: {high: 30}\n").unwrap_err();
        assert!(
            problems[0].to_string().ends_with("grace.high: 30 has no unit; write 30d for days"),
            "{}",
            problems[0]
        );
        let policy = parse("version: 1\ngrace: {high: 30d}\n").unwrap();
        let month = Duration::from_hours(30 * 24);
        assert_eq!(policy.app_rules.grace_periods, [(Severity::High, month), (Severity::Unknown, month)]);
    }

    #[test]
    fn reports_all_problems_at_once() {
        let problems = parse("version: 1\nmax: {hihg: 0}\nwaivers: [{id: CVE-1, reason: x}]\n").unwrap_err();
        let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
        assert_eq!(
            problems,
            [
                "line 2 column 13: max.hihg: not a severity; there are: unknown, info, low, medium, high, critical",
                "line 3 column 11: waivers[0].expires: missing",
            ]
        );
    }
}
