//! Groups the violations of a verdict by package, since one upgrade usually fixes many.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;

use delivery_records::{EvaluatedFinding, PackageUpgrade, Verdict, Vulnerability};
use version::Scheme;

/// Returns the upgrade of each package that has violations, the most severe first.
pub(crate) fn group(violations: &[EvaluatedFinding], findings: &[Vulnerability]) -> Vec<PackageUpgrade> {
    let packages: BTreeMap<_, _> = findings.iter().map(|vuln| (&vuln.package.purl, &vuln.package)).collect();
    let mut upgrades = BTreeMap::new();
    for violation in violations {
        let Some(package) = packages.get(&violation.purl) else { continue };
        let upgrade = upgrades.entry(&violation.purl).or_insert_with(|| PackageUpgrade {
            package: package.name.clone(),
            current: package.version.clone(),
            want: None,
            severity: violation.severity,
            violations: 0,
            unfixed: 0,
        });

        upgrade.severity = upgrade.severity.max(violation.severity);
        upgrade.violations += 1;
        let Some(fixed_version) = &violation.want else {
            upgrade.unfixed += 1;
            continue;
        };

        let scheme = Scheme::for_package_type(package.kind);
        if upgrade
            .want
            .as_ref()
            .is_none_or(|want| scheme.compare(want, fixed_version).is_ok_and(std::cmp::Ordering::is_lt))
        {
            upgrade.want = Some(fixed_version.clone());
        }
    }

    let mut upgrades: Vec<_> = upgrades.into_values().collect();
    upgrades.sort_by_key(|upgrade| (Reverse(upgrade.severity), Reverse(upgrade.violations)));
    upgrades
}

/// Returns the headline and at most `max_upgrades` upgrades, a line for each.
pub(crate) fn summary(verdict: &Verdict, max_upgrades: usize) -> Vec<String> {
    let upgrades =
        verdict.upgrades.iter().take(max_upgrades).map(|upgrade| format!("  {}", describe(upgrade)));
    let omitted = verdict.upgrades.len().saturating_sub(max_upgrades);
    let rest = if omitted > 0 { Some(format!("  and {omitted} more")) } else { None };
    std::iter::once(headline(verdict)).chain(upgrades).chain(rest).collect()
}

pub(crate) fn render_text(verdict: &Verdict) -> String {
    let columns = cli::terminal_columns().unwrap_or(80);
    let upgrades = verdict.upgrades.iter().map(|upgrade| cli::wrap_text("  ", &describe(upgrade), columns));
    let Verdict { in_grace, waived, tolerated, .. } = verdict;
    let rest = format!("{} in grace, {} waived, {tolerated} tolerated\n", in_grace.len(), waived.len());
    std::iter::once(cli::wrap_text("", &headline(verdict), columns)).chain(upgrades).chain([rest]).collect()
}

fn headline(verdict: &Verdict) -> String {
    let target = verdict.target.as_deref().unwrap_or("the image");
    let mut line = match (verdict.pass, verdict.violations.len()) {
        (Some(true), _) => format!("{target} passes"),
        (None, _) => format!("{target} is undecided"),
        (Some(false), 0) => format!("{target} is refused: its scan is incomplete"),
        (Some(false), 1) => format!("{target} is refused: 1 violation"),
        (Some(false), count) => format!("{target} is refused: {count} violations"),
    };

    match verdict.upgrades.iter().filter(|upgrade| upgrade.want.is_some()).count() {
        0 => {}
        1 => line += "; upgrade this package",
        count => _ = write!(line, "; upgrade these {count} packages"),
    }
    line
}

fn describe(upgrade: &PackageUpgrade) -> String {
    let PackageUpgrade { package, current, want, severity, violations, unfixed } = upgrade;
    let (action, rest) = match (want, unfixed) {
        (None, _) => ("has no fix".to_owned(), String::new()),
        (Some(want), 0) => (format!("-> {want}"), String::new()),
        (Some(want), _) => (format!("-> {want}"), format!(", {unfixed} without a fix")),
    };
    format!("{package} {current} {action} ({violations}, up to {}{rest})", severity.as_str())
}
