//! Evaluates the findings of one image against a policy.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use delivery_records::{Coverage, DataState, EvaluatedFinding, Verdict, Vulnerability};
use records::{Severity, Status};

use crate::policy::{Policy, Rules};

/// Computes the verdict for a scan. `coverage` is the scan's last record. A truncated scan has none and never
/// passes.
pub(crate) fn verdict(
    policy: &Policy,
    findings: &[Vulnerability],
    coverage: Option<&Coverage>,
    now: SystemTime,
) -> Verdict {
    let mut verdict = Verdict {
        target: coverage
            .map(|coverage| coverage.target.clone())
            .or_else(|| findings.first().map(|vuln| vuln.finding.target.clone())),
        digest: coverage.and_then(|coverage| coverage.digest.clone()),
        pass: None,
        error: incomplete_reason(coverage, findings.len()).or_else(|| {
            let gap = exploited_list_gap(policy, coverage?, findings);
            gap.map(|gap| if gap == DataState::None { "no_data" } else { "stale_data" }.to_owned())
        }),
        violations: Vec::new(),
        in_grace: Vec::new(),
        waived: Vec::new(),
        tolerated: 0,
        upgrades: Vec::new(),
    };

    let mut counted_findings: BTreeMap<(bool, Severity), Vec<EvaluatedFinding>> = BTreeMap::new();
    for vuln in findings.iter().filter(|vuln| vuln.finding.status != Status::Pass) {
        let in_base = vuln.in_base == Some(true);
        let rules = if in_base { &policy.base_rules } else { &policy.app_rules };
        match classify(policy, rules, vuln, now) {
            Disposition::Waived(entry) => verdict.waived.push(entry),
            Disposition::Tolerated => verdict.tolerated += 1,
            Disposition::InGrace(entry) => verdict.in_grace.push(entry),
            Disposition::Denied(entry) => verdict.violations.push(entry),
            Disposition::Counted(entry) => {
                counted_findings.entry((in_base, entry.severity)).or_default().push(entry);
            }
        }
    }

    for ((in_base, severity), mut entries) in counted_findings {
        let rules = if in_base { &policy.base_rules } else { &policy.app_rules };
        match rules.max_findings.iter().find(|(limited, _)| *limited == severity) {
            Some((_, max)) if entries.len() as u64 > *max => {
                let scope = if in_base { " in the base" } else { "" };
                let rule = format!("{} of this severity{scope}, {max} allowed", entries.len());
                for entry in &mut entries {
                    entry.why =
                        if entry.why.is_empty() { rule.clone() } else { format!("{rule}; {}", entry.why) };
                }
                verdict.violations.append(&mut entries);
            }
            _ => verdict.tolerated += entries.len() as u64,
        }
    }

    verdict.violations.sort_by(|a, b| b.severity.cmp(&a.severity).then_with(|| a.cmp(b)));
    verdict.upgrades = crate::upgrades::group(&verdict.violations, findings);
    verdict.pass = match (&verdict.error, verdict.violations.is_empty()) {
        // Violations fail the image even if the scan is incomplete.
        (_, false) => Some(false),
        (None, true) => Some(true),
        // The policy cannot accept a truncated scan, because its remaining findings are unknown.
        (Some(error), true) if error != "truncated" => policy.allow_incomplete,
        (Some(_), true) => None,
    };
    verdict
}

/// Returns the state of the list of exploited vulnerabilities, if the policy needs it and it is missing or stale.
pub(crate) fn exploited_list_gap(
    policy: &Policy,
    coverage: &Coverage,
    findings: &[Vulnerability],
) -> Option<DataState> {
    // `exploited: deny` always needs the list. A policy without `exploited` needs it only if there are findings.
    let has_findings = findings.iter().any(|vuln| vuln.finding.status != Status::Pass);
    let denies_explicitly = policy.has_exploited_rule(Some(false));
    let denies_by_default = policy.has_exploited_rule(None);
    let needs_list = denies_explicitly || (denies_by_default && has_findings);
    if !needs_list {
        return None;
    }

    // Scans by earlier releases show a missing list only in their findings.
    let from_findings =
        || if findings.iter().any(|vuln| vuln.exploited.is_none()) { Some(DataState::None) } else { None };
    coverage.exploited_data.or_else(from_findings).filter(|state| *state != DataState::Ok)
}

/// Returns the error code of an incomplete scan, or `None` if the scan is complete.
fn incomplete_reason(coverage: Option<&Coverage>, finding_count: usize) -> Option<String> {
    match coverage {
        Some(coverage) if coverage.findings != finding_count as u64 => Some("truncated".to_owned()),
        Some(coverage) => coverage.error.clone(),
        None => Some("truncated".to_owned()),
    }
}

/// The policy's decision on one finding.
enum Disposition {
    /// A waiver or the scan itself marks the finding as accepted.
    Waived(EvaluatedFinding),
    /// The finding has no fix, and the policy counts only fixed ones.
    Tolerated,
    /// The finding counts only after its grace period.
    InGrace(EvaluatedFinding),
    /// The finding fails the image regardless of limits.
    Denied(EvaluatedFinding),
    /// The finding counts toward the limit for its severity.
    Counted(EvaluatedFinding),
}

fn classify(policy: &Policy, rules: &Rules, vuln: &Vulnerability, now: SystemTime) -> Disposition {
    let finding = &vuln.finding;
    // Scans by earlier releases lack the `malware` field.
    let is_malware =
        vuln.malware || advisories::is_malware(vuln.aliases.iter().chain([&finding.check]), &finding.why);
    let mut entry = EvaluatedFinding {
        check: finding.check.clone(),
        purl: vuln.package.purl.clone(),
        severity: if is_malware { Severity::Critical } else { finding.severity },
        want: finding.want.clone(),
        why: String::new(),
        until: None,
    };

    if finding.status == Status::NotApplicable {
        entry.why = vuln.waived.clone().unwrap_or_else(|| "the scan says it is not affected".to_owned());
        return Disposition::Waived(entry);
    }

    if let Some(waiver) = policy.waivers.find(vuln) {
        if waiver.is_active(now) {
            entry.why.clone_from(&waiver.reason);
            entry.until = Some(waiver.expiry());
            return Disposition::Waived(entry);
        }
        entry.why = format!("its waiver expired on {}", waiver.expiry());
    }

    if is_malware {
        entry.why = "malware".into();
        return Disposition::Denied(entry);
    }
    if vuln.exploited == Some(true) && rules.allow_exploited != Some(true) {
        entry.why = "known to be exploited".into();
        return Disposition::Denied(entry);
    }

    if rules.only_fixed && finding.want.is_none() {
        return Disposition::Tolerated;
    }

    let grace = rules.grace_periods.iter().find(|(severity, _)| *severity == finding.severity);
    // The grace period starts with the fix, or else with publication. Without a date there is none.
    let grace_start = vuln.fixed_since.as_ref().or(vuln.published.as_ref());
    let grace_start = grace_start.and_then(|time| time.parse::<cli::Timestamp>().ok()).map(SystemTime::from);

    // Clamp to 9999-12-31T23:59:59Z, the last time that RFC 3339 can express.
    let max_time = SystemTime::UNIX_EPOCH + Duration::from_secs(253_402_300_799);
    let grace_end =
        grace_start.zip(grace).map(|(grace_start, (_, grace))| (grace_start + *grace).min(max_time));
    if let Some(grace_end) = grace_end.filter(|grace_end| *grace_end > now) {
        entry.why = "it is new".into();
        entry.until = Some(cli::rfc3339(grace_end).to_string());
        return Disposition::InGrace(entry);
    }
    Disposition::Counted(entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy;

    const NOW: &str = "2026-06-15T00:00:00Z";

    /// Returns a finding in libssl3, whose source package is openssl.
    fn finding(check: &str, severity: Severity) -> Vulnerability {
        let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
        let mut vuln: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        vuln.finding.check = check.to_owned();
        vuln.finding.severity = severity;
        vuln.aliases = vec![format!("GHSA-{check}")];
        vuln.published = None;
        vuln
    }

    fn verdict_for(rules: &str, findings: &[Vulnerability]) -> Verdict {
        let coverage =
            Coverage { target: "app".into(), findings: findings.len() as u64, ..Coverage::default() };
        let policy = policy::parse(&format!("version: 1\n{rules}")).unwrap();
        verdict(&policy, findings, Some(&coverage), NOW.parse::<cli::Timestamp>().unwrap().into())
    }

    #[test]
    fn severity_limit_is_inclusive() {
        let vulns = [finding("CVE-1", Severity::High), finding("CVE-2", Severity::High)];
        assert_eq!(verdict_for("max: {high: 2}\n", &vulns).pass, Some(true));
        let verdict = verdict_for("max: {high: 1}\n", &vulns);
        assert_eq!((verdict.pass, verdict.violations.len()), (Some(false), 2));
        assert_eq!(verdict.violations[0].why, "2 of this severity, 1 allowed");
    }

    #[test]
    fn one_upgrade_has_the_highest_fixed_version_of_its_package() {
        let fixed_in = |id, severity, version: Option<&str>| {
            let mut vuln = finding(id, severity);
            vuln.finding.want = version.map(str::to_owned);
            vuln
        };
        let vulns = [
            fixed_in("CVE-1", Severity::High, Some("3.0.10-1")),
            fixed_in("CVE-2", Severity::Critical, Some("3.0.9-2")),
            fixed_in("CVE-3", Severity::High, None),
        ];
        let [upgrade] = &verdict_for("", &vulns).upgrades[..] else { panic!("not one upgrade") };
        assert_eq!((upgrade.want.as_deref(), upgrade.severity), (Some("3.0.10-1"), Severity::Critical));
        assert_eq!((upgrade.violations, upgrade.unfixed), (3, 1));
    }

    #[test]
    fn unknown_severity_fails_by_default() {
        assert_eq!(verdict_for("", &[finding("CVE-1", Severity::Unknown)]).pass, Some(false));
    }

    #[test]
    fn waiver_matches_an_alias_until_it_expires() {
        let vulns = [finding("CVE-1", Severity::High)];
        let waiver = |day: &str| {
            format!(
                "waivers: [{{id: ghsa-cve-1, package: openssl, reason: not called, expires: \"{day}\"}}]\n"
            )
        };
        let active_verdict = verdict_for(&waiver("2026-06-15"), &vulns);
        assert_eq!((active_verdict.pass, active_verdict.waived[0].why.as_str()), (Some(true), "not called"));

        let expired_verdict = verdict_for(&waiver("2026-06-14"), &vulns);
        assert_eq!(expired_verdict.pass, Some(false));
        assert!(expired_verdict.violations[0].why.ends_with("its waiver expired on 2026-06-15T00:00:00Z"));
    }

    #[test]
    fn grace_period_starts_with_the_fix_and_needs_a_date() {
        let mut vuln = finding("CVE-1", Severity::High);
        assert_eq!(verdict_for("grace: {high: 7d}\n", &[vuln.clone()]).pass, Some(false));
        vuln.published = Some("2020-01-01T00:00:00Z".into());
        vuln.fixed_since = Some("2026-06-10T00:00:00Z".into());
        let verdict = verdict_for("grace: {high: 7d}\n", &[vuln.clone()]);
        assert_eq!(verdict.pass, Some(true));
        assert_eq!(verdict.in_grace[0].until.as_deref(), Some("2026-06-17T00:00:00.000Z"));
        assert_eq!(verdict_for("grace: {high: 5d}\n", &[vuln]).pass, Some(false));
    }

    #[test]
    fn grace_periods_and_waivers_are_clamped_to_year_9999() {
        let mut vuln = finding("CVE-1", Severity::High);
        vuln.fixed_since = Some("9999-12-31T00:00:00Z".into());
        for grace in ["7d", "19000y"] {
            let verdict = verdict_for(&format!("grace: {{high: {grace}}}\n"), &[vuln.clone()]);
            assert_eq!(verdict.in_grace[0].until.as_deref(), Some("9999-12-31T23:59:59.000Z"), "{grace}");
        }
        let verdict =
            verdict_for("waivers: [{id: CVE-1, reason: not called, expires: \"9999-12-31\"}]\n", &[vuln]);
        assert_eq!(verdict.waived[0].until.as_deref(), Some("9999-12-31T23:59:59Z"));
    }

    #[test]
    fn exploited_vulnerability_ignores_grace_periods_and_limits() {
        let mut vuln = finding("CVE-1", Severity::Low);
        vuln.exploited = Some(true);
        vuln.published = Some(NOW.into());
        assert_eq!(verdict_for("grace: {low: 90d}\n", &[vuln.clone()]).pass, Some(false));
        assert_eq!(verdict_for("exploited: as_others\n", &[vuln]).pass, Some(true));
    }

    #[test]
    fn a_rule_on_exploits_needs_a_current_list() {
        for (rules, state, pass) in [
            ("exploited: deny", DataState::Ok, Some(true)),
            ("exploited: deny", DataState::Stale, None),
            ("base: {exploited: deny}", DataState::None, None),
            ("exploited: deny\nincomplete_scan: deny", DataState::None, Some(false)),
            ("", DataState::None, Some(true)),
        ] {
            let policy = policy::parse(&format!("version: 1\n{rules}")).unwrap();
            let coverage = Coverage { exploited_data: Some(state), ..Coverage::default() };
            assert_eq!(verdict(&policy, &[], Some(&coverage), SystemTime::now()).pass, pass, "{rules}");
        }
    }

    #[test]
    fn only_a_waiver_excuses_malware() {
        let mut malware_finding = finding("GHSA-1", Severity::Critical);
        malware_finding.malware = true;
        malware_finding.finding.want = None;
        malware_finding.published = Some(NOW.into());

        let from_old_scan = finding("MAL-2026-1", Severity::Unknown);
        for rules in ["only_fixed: true\n", "grace: {critical: 3d, unknown: 3d}\n", "max: {high: 0}\n"] {
            for vuln in [&malware_finding, &from_old_scan] {
                let verdict = verdict_for(rules, std::slice::from_ref(vuln));
                assert_eq!(verdict.pass, Some(false), "{rules}");
                assert_eq!(verdict.violations[0].severity, Severity::Critical);
            }
        }

        let waiver = "waivers: [{id: GHSA-1, reason: our own package, expires: \"2026-07-01\"}]\n";
        assert_eq!(verdict_for(waiver, &[malware_finding]).pass, Some(true));
    }

    #[test]
    fn base_image_findings_use_the_base_rules() {
        let mut vuln = finding("CVE-1", Severity::High);
        vuln.in_base = Some(true);
        assert_eq!(verdict_for("base: {max: {high: 1}}\n", &[vuln.clone()]).pass, Some(true));
        vuln.in_base = Some(false);
        assert_eq!(verdict_for("base: {max: {high: 1}}\n", &[vuln]).pass, Some(false));
    }

    #[test]
    fn truncated_scan_never_passes() {
        let policy = policy::parse("version: 1\n").unwrap();
        let now = SystemTime::now();
        let truncated_verdict = verdict(&policy, &[], None, now);
        assert_eq!((truncated_verdict.pass, truncated_verdict.error.as_deref()), (None, Some("truncated")));

        let with_violation = verdict(&policy, &[finding("CVE-1", Severity::Critical)], None, now);
        assert_eq!(with_violation.pass, Some(false));
        let mut coverage = Coverage { target: "app".into(), findings: 1, ..Coverage::default() };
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
