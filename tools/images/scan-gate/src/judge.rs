//! Holds the findings of one image against a policy.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use image_records::{Coverage, EvaluatedFinding, Verdict, Vulnerability};
use records::{Severity, Status};

use crate::policy::{Policy, Rules};

/// Judges what a scan found. `coverage` is what the scan ended with; one that
/// was cut off has none, and never passes.
pub(crate) fn verdict(
    policy: &Policy,
    findings: &[Vulnerability],
    coverage: Option<&Coverage>,
    now: SystemTime,
) -> Verdict {
    let mut verdict = Verdict {
        target: coverage
            .map(|coverage| coverage.target.clone())
            .or_else(|| findings.first().map(|found| found.finding.target.clone())),
        digest: coverage.and_then(|coverage| coverage.digest.clone()),
        pass: None,
        error: incomplete(coverage, findings.len()),
        violations: Vec::new(),
        in_grace: Vec::new(),
        waived: Vec::new(),
        tolerated: 0,
    };
    let mut counted: BTreeMap<(bool, Severity), Vec<EvaluatedFinding>> = BTreeMap::new();
    for found in findings.iter().filter(|found| found.finding.status != Status::Pass) {
        let in_base = found.in_base == Some(true);
        let rules = if in_base { &policy.base } else { &policy.app };
        match fate(policy, rules, found, now) {
            Fate::Waived(judged) => verdict.waived.push(judged),
            Fate::Tolerated => verdict.tolerated += 1,
            Fate::InGrace(judged) => verdict.in_grace.push(judged),
            Fate::Denied(judged) => verdict.violations.push(judged),
            Fate::Counts(judged) => counted.entry((in_base, judged.severity)).or_default().push(judged),
        }
    }
    for ((in_base, severity), mut found) in counted {
        let rules = if in_base { &policy.base } else { &policy.app };
        match rules.max.iter().find(|(limited, _)| *limited == severity) {
            Some((_, max)) if found.len() as u64 > *max => {
                let part = if in_base { " in the base" } else { "" };
                let rule = format!("{} of this severity{part}, {max} allowed", found.len());
                for judged in &mut found {
                    judged.why =
                        if judged.why.is_empty() { rule.clone() } else { format!("{rule}; {}", judged.why) };
                }
                verdict.violations.append(&mut found);
            }
            _ => verdict.tolerated += found.len() as u64,
        }
    }
    verdict.violations.sort_by(|a, b| b.severity.cmp(&a.severity).then_with(|| a.cmp(b)));
    verdict.pass = match (&verdict.error, verdict.violations.is_empty()) {
        // What is there is enough to say no.
        (_, false) => Some(false),
        (None, true) => Some(true),
        // Whatever a policy says, nobody knows what a scan would have found that was cut off.
        (Some(error), true) if error != "truncated" => policy.unjudged,
        (Some(_), true) => None,
    };
    verdict
}

/// Counts the findings that escape the policy's limits only because their severity is unknown.
pub(crate) fn count_unrated(policy: &Policy, findings: &[Vulnerability], now: SystemTime) -> usize {
    let is_unrated = |found: &&Vulnerability| {
        let rules = if found.in_base == Some(true) { &policy.base } else { &policy.app };
        found.finding.status != Status::Pass
            && found.finding.severity == Severity::Unknown
            && !rules.max.is_empty()
            && rules.max.iter().all(|(limited, _)| *limited != Severity::Unknown)
            && matches!(fate(policy, rules, found, now), Fate::Counts(_))
    };
    findings.iter().filter(is_unrated).count()
}

/// Why a scan does not tell enough for a yes.
fn incomplete(coverage: Option<&Coverage>, findings: usize) -> Option<String> {
    match coverage {
        Some(coverage) if coverage.findings != findings as u64 => Some("truncated".to_owned()),
        Some(coverage) => coverage.error.clone(),
        None => Some("truncated".to_owned()),
    }
}

enum Fate {
    /// Somebody has taken the responsibility.
    Waived(EvaluatedFinding),
    /// It does not count.
    Tolerated,
    /// It will count later.
    InGrace(EvaluatedFinding),
    /// One is too many.
    Denied(EvaluatedFinding),
    /// It counts among those of its severity.
    Counts(EvaluatedFinding),
}

fn fate(policy: &Policy, rules: &Rules, found: &Vulnerability, now: SystemTime) -> Fate {
    let finding = &found.finding;
    // Scans of earlier releases lack the field.
    let is_malware =
        found.malware || advisories::is_malware(found.aliases.iter().chain([&finding.check]), &finding.why);
    let mut judged = EvaluatedFinding {
        check: finding.check.clone(),
        purl: found.package.purl.clone(),
        severity: if is_malware { Severity::Critical } else { finding.severity },
        want: finding.want.clone(),
        why: String::new(),
        until: None,
    };
    if finding.status == Status::NotApplicable {
        judged.why = found.waived.clone().unwrap_or_else(|| "the scan says it is not affected".to_owned());
        return Fate::Waived(judged);
    }
    if let Some(waiver) = policy.waivers.find(found) {
        if waiver.is_active(now) {
            judged.why.clone_from(&waiver.reason);
            judged.until = Some(waiver.expires_at.to_string());
            return Fate::Waived(judged);
        }
        judged.why = format!("its waiver expired on {}", waiver.expires_at);
    }
    if is_malware {
        judged.why = "malware".into();
        return Fate::Denied(judged);
    }
    if found.exploited == Some(true) && !rules.exploited {
        judged.why = "known to be exploited".into();
        return Fate::Denied(judged);
    }
    if rules.only_fixed && finding.want.is_none() {
        return Fate::Tolerated;
    }
    let grace = rules.grace.iter().find(|(severity, _)| *severity == finding.severity);
    // Nobody can do anything before there is a fix. Without a date there is no grace.
    let since = found.fixed_since.as_ref().or(found.published.as_ref());
    let since = since.and_then(|time| time.parse::<cli::Timestamp>().ok()).map(SystemTime::from);
    // Nothing lasts longer than to the last second that can be written.
    let last = SystemTime::UNIX_EPOCH + Duration::from_secs(253_402_300_799);
    let until = since.zip(grace).map(|(since, (_, grace))| (since + *grace).min(last));
    if let Some(until) = until.filter(|until| *until > now) {
        judged.why = "it is new".into();
        judged.until = Some(cli::rfc3339(until).to_string());
        return Fate::InGrace(judged);
    }
    Fate::Counts(judged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy;

    const NOW: &str = "2026-06-15T00:00:00Z";

    /// A finding of libssl3, whose source is openssl.
    fn found(check: &str, severity: Severity) -> Vulnerability {
        let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
        let mut found: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        found.finding.check = check.to_owned();
        found.finding.severity = severity;
        found.aliases = vec![format!("GHSA-{check}")];
        found.published = None;
        found
    }

    fn judged(rules: &str, findings: &[Vulnerability]) -> Verdict {
        let coverage = Coverage {
            target: "app".into(),
            digest: None,
            sets: Vec::new(),
            unread: Vec::new(),
            findings: findings.len() as u64,
            error: None,
        };
        let policy = policy::parse(&format!("version: 1\n{rules}")).unwrap();
        verdict(&policy, findings, Some(&coverage), NOW.parse::<cli::Timestamp>().unwrap().into())
    }

    #[test]
    fn a_severity_may_have_as_many_as_its_limit_and_not_one_more() {
        let two = [found("CVE-1", Severity::High), found("CVE-2", Severity::High)];
        assert_eq!(judged("max: {high: 2}\n", &two).pass, Some(true));
        let verdict = judged("max: {high: 1}\n", &two);
        assert_eq!((verdict.pass, verdict.violations.len()), (Some(false), 2));
        assert_eq!(verdict.violations[0].why, "2 of this severity, 1 allowed");
    }

    #[test]
    fn what_nobody_judged_does_not_pass_by_itself() {
        assert_eq!(judged("", &[found("CVE-1", Severity::Unknown)]).pass, Some(false));
    }

    #[test]
    fn a_waiver_holds_for_any_name_of_a_finding_until_it_ends() {
        let one = [found("CVE-1", Severity::High)];
        let waiver = |day: &str| {
            format!(
                "waivers: [{{id: ghsa-cve-1, package: openssl, reason: not called, expires: \"{day}\"}}]\n"
            )
        };
        let held = judged(&waiver("2026-06-15"), &one);
        assert_eq!((held.pass, held.waived[0].why.as_str()), (Some(true), "not called"));
        let over = judged(&waiver("2026-06-14"), &one);
        assert_eq!(over.pass, Some(false));
        assert!(over.violations[0].why.ends_with("its waiver expired on 2026-06-15T00:00:00Z"));
    }

    #[test]
    fn grace_begins_with_the_fix_and_there_is_none_without_a_date() {
        let mut one = found("CVE-1", Severity::High);
        assert_eq!(judged("grace: {high: 7d}\n", &[one.clone()]).pass, Some(false));
        one.published = Some("2020-01-01T00:00:00Z".into());
        one.fixed_since = Some("2026-06-10T00:00:00Z".into());
        let verdict = judged("grace: {high: 7d}\n", &[one.clone()]);
        assert_eq!(verdict.pass, Some(true));
        assert_eq!(verdict.in_grace[0].until.as_deref(), Some("2026-06-17T00:00:00.000Z"));
        assert_eq!(judged("grace: {high: 5d}\n", &[one]).pass, Some(false));
    }

    #[test]
    fn grace_and_waivers_may_last_to_the_end_of_all_dates() {
        let mut one = found("CVE-1", Severity::High);
        one.fixed_since = Some("9999-12-31T00:00:00Z".into());
        for grace in ["7d", "400000000000y"] {
            let verdict = judged(&format!("grace: {{high: {grace}}}\n"), &[one.clone()]);
            assert_eq!(verdict.in_grace[0].until.as_deref(), Some("9999-12-31T23:59:59.000Z"), "{grace}");
        }
        let verdict = judged("waivers: [{id: CVE-1, reason: not called, expires: \"9999-12-31\"}]\n", &[one]);
        assert_eq!(verdict.waived[0].until.as_deref(), Some("9999-12-31T23:59:59Z"));
    }

    #[test]
    fn what_is_exploited_has_neither_grace_nor_limit() {
        let mut one = found("CVE-1", Severity::Low);
        one.exploited = Some(true);
        one.published = Some(NOW.into());
        assert_eq!(judged("grace: {low: 90d}\n", &[one.clone()]).pass, Some(false));
        assert_eq!(judged("exploited: as_others\n", &[one]).pass, Some(true));
    }

    #[test]
    fn only_a_waiver_excuses_malware() {
        let mut marked = found("GHSA-1", Severity::Critical);
        (marked.malware, marked.finding.want, marked.published) = (true, None, Some(NOW.into()));
        let of_old_scan = found("MAL-2026-1", Severity::Unknown);
        for rules in ["only_fixed: true\n", "grace: {critical: 3d, unknown: 3d}\n", "max: {high: 0}\n"] {
            for one in [&marked, &of_old_scan] {
                let verdict = judged(rules, std::slice::from_ref(one));
                assert_eq!(verdict.pass, Some(false), "{rules}");
                assert_eq!(verdict.violations[0].severity, Severity::Critical);
            }
        }
        let waiver = "waivers: [{id: GHSA-1, reason: our own package, expires: \"2026-07-01\"}]\n";
        assert_eq!(judged(waiver, &[marked]).pass, Some(true));
    }

    #[test]
    fn the_base_is_counted_by_its_own_rules() {
        let mut one = found("CVE-1", Severity::High);
        one.in_base = Some(true);
        assert_eq!(judged("base: {max: {critical: 0}}\n", &[one.clone()]).pass, Some(true));
        one.in_base = Some(false);
        assert_eq!(judged("base: {max: {critical: 0}}\n", &[one]).pass, Some(false));
    }

    #[test]
    fn a_scan_that_was_cut_off_says_no_or_nothing_but_never_yes() {
        let policy = policy::parse("version: 1\n").unwrap();
        let now = SystemTime::now();
        let cut = verdict(&policy, &[], None, now);
        assert_eq!((cut.pass, cut.error.as_deref()), (None, Some("truncated")));
        let bad = verdict(&policy, &[found("CVE-1", Severity::Critical)], None, now);
        assert_eq!(bad.pass, Some(false));
        let mut coverage = Coverage {
            target: "app".into(),
            digest: None,
            sets: Vec::new(),
            unread: Vec::new(),
            findings: 1,
            error: None,
        };
        assert_eq!(verdict(&policy, &[], Some(&coverage), now).pass, None, "a finding got lost");
        coverage = Coverage { findings: 0, error: Some("no_data".into()), ..coverage };
        assert_eq!(verdict(&policy, &[], Some(&coverage), now).error.as_deref(), Some("no_data"));
        for (rule, pass) in
            [("", None), ("incomplete_scan: warn\n", Some(true)), ("incomplete_scan: deny\n", Some(false))]
        {
            let policy = policy::parse(&format!("version: 1\n{rule}")).unwrap();
            assert_eq!(verdict(&policy, &[], Some(&coverage), now).pass, pass, "{rule}");
            assert_eq!(verdict(&policy, &[], None, now).pass, None, "cut off: {rule}");
        }
    }
}
