//! Prints the reports as text, records, a page, Prometheus text or Zabbix values.

use std::cmp::Reverse;
use std::time::SystemTime;

use cli::exposition::MetricsPage;
use cli::{Out, Result};
use cluster_records::AreaStatus;
use records::{Finding, Severity, Status};
use serde_json::Value;

use super::cluster::UNREACHABLE;
use super::effects;
use super::report::{Report, rank};
use super::zabbix::{self, Triggers};
use crate::Format;

/// With these, a dead host takes at most 15 lines.
const MAX_EFFECT_LINES: usize = 8;
const FOLD_INDENT: &str = "    - ";

const STATUSES: [(Status, &str, &str); 5] = [
    (Status::Pass, "pass", "ok"),
    (Status::Warn, "warn", "WARN"),
    (Status::Fail, "fail", "FAIL"),
    (Status::Unknown, "unknown", "NOT CHECKED"),
    (Status::NotApplicable, "not_applicable", "not checked"),
];

pub(super) fn print(
    platform: &platform::Platform,
    reports: &[Report],
    format: Format,
    out: &mut Out,
) -> Result<()> {
    let cluster = &platform.cluster.name;
    match format {
        Format::Text => out.write(text(reports, crate::columns()).as_bytes()),
        Format::Json => {
            for report in reports {
                let area = report.area.to_owned();
                let summary = summary(report).to_owned();
                out.emit(&AreaStatus { cluster: cluster.clone(), area, status: report.status(), summary })?;
            }
            worst_first(reports).into_iter().chain(notes(reports)).try_for_each(|finding| out.emit(finding))
        }
        Format::Html => out.write(&super::page::render(platform, reports)?),
        Format::Prometheus => out.write(metrics(cluster, reports).as_bytes()),
        Format::Zabbix => zabbix_values(cluster, reports).iter().try_for_each(|value| out.emit(value)),
    }
}

pub(super) fn summary(report: &Report) -> &str {
    if report.summary.is_empty() { "no result" } else { &report.summary }
}

fn label(status: Status) -> &'static str {
    STATUSES.iter().find(|(own, ..)| *own == status).map_or("", |(.., label)| label)
}

pub(super) fn worst_first<'a>(reports: impl IntoIterator<Item = &'a Report>) -> Vec<&'a Finding> {
    let mut findings: Vec<_> = reports.into_iter().flat_map(|report| &report.findings).collect();
    findings.sort_by_key(|finding| (rank(finding.status), Reverse(finding.severity)));
    findings
}

pub(super) fn notes(reports: &[Report]) -> impl Iterator<Item = &Finding> {
    reports.iter().flat_map(|report| &report.notes)
}

/// Splits a finding's fix into its advice and the command at its end.
pub(super) fn advice_and_command(finding: &Finding) -> (&str, &str) {
    let fix = finding.fix.as_deref().unwrap_or_default().strip_suffix('`').unwrap_or_default();
    let (advice, command) = fix.rsplit_once('`').unwrap_or_default();
    (advice.trim_end_matches("; "), command)
}

pub(super) fn description(finding: &Finding) -> String {
    let current = finding.current.as_ref().map_or_default(|current| format!(" (found: {current})"));
    format!("{}{current}", finding.why)
}

pub(super) fn text(reports: &[Report], columns: usize) -> String {
    let width = reports.iter().map(|report| label(report.status()).len()).max().unwrap_or_default();
    let area_line = |report: &Report| {
        cli::wrap_text(
            &format!("{:13} {:width$}  ", report.area, label(report.status())),
            summary(report),
            columns,
        )
    };

    let mut text: String = reports.iter().map(area_line).collect();
    let findings = worst_first(reports);
    let dead_hosts = effects::DeadHosts::new(&findings);
    let labelled = findings.iter().map(|finding| (label(finding.status), *finding));

    let mut independent = Vec::new();
    let mut caused = Vec::new();
    for (label, finding) in labelled.chain(notes(reports).map(|note| ("note", note))) {
        match dead_hosts.cause_of(finding) {
            Some(cause) => caused.push((cause, finding)),
            None => independent.push((label, finding)),
        }
    }

    for (label, finding) in independent {
        let (advice, command) = advice_and_command(finding);
        text += "\n";
        text +=
            &cli::wrap_text(&format!("{label} "), &format!("{}: {}", finding.target, finding.check), columns);
        text += &cli::wrap_text("    ", &description(finding), columns);

        if finding.check == UNREACHABLE {
            let own = caused.iter().filter(|(cause, _)| *cause == finding);
            let folded: Vec<_> = own.map(|(_, effect)| *effect).collect();
            text += &fold(&effects::lines(finding, &folded), columns);
        }
        if !advice.is_empty() {
            text += &cli::wrap_text("    fix:  ", advice, columns);
        }

        // A command is never wrapped, so that it can be copied.
        text += &cli::wrap_text("    next: ", command, usize::MAX);
    }

    text
}

/// Gives each effect one line, and counts those that have no room.
fn fold(effects: &[String], columns: usize) -> String {
    let room = columns.saturating_sub(FOLD_INDENT.len() + 3);
    let shown = if effects.len() > MAX_EFFECT_LINES { MAX_EFFECT_LINES - 1 } else { effects.len() };

    let mut text = String::new();
    for effect in &effects[..shown] {
        let ellipsis = if effect.chars().count() > room { "..." } else { "" };
        text += &cli::wrap_text(FOLD_INDENT, &format!("{effect:.room$}{ellipsis}"), usize::MAX);
    }
    if shown < effects.len() {
        text += &format!("{FOLD_INDENT}and {} more; --format json has all\n", effects.len() - shown);
    }
    text
}

fn metrics(cluster: &str, reports: &[Report]) -> String {
    let mut page = MetricsPage::new(cli::exposition::Format::Prometheus);
    let states = reports.iter().flat_map(|report| {
        let series = |(status, name, _)| {
            (
                [("cluster", cluster), ("area", report.area), ("status", name)],
                f64::from(report.status() == status),
            )
        };
        STATUSES.map(series)
    });

    page.add_family("bareplane_area_status", "1 for the status that an area of the platform has.", states);
    let now =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs_f64().floor();
    page.add_family(
        "bareplane_status_timestamp_seconds",
        "Time of the check.",
        [([("cluster", cluster)], now)],
    );
    page.finish()
}

pub(super) fn is_critical(finding: &Finding) -> bool {
    finding.status == Status::Fail && finding.severity >= Severity::High
}

/// Returns the value of an item of the template `Bareplane checks`, for findings with the worst first.
pub(super) fn check_value(host: &str, check: &str, findings: &[&Finding]) -> Value {
    let line =
        |finding: &&Finding| format!("{} of {}: {}", finding.check, finding.target, description(finding));
    let lines = findings.iter().take(100).map(line).collect::<Vec<_>>().join("\n");
    zabbix::summary(host, check, findings.first().map(|worst| is_critical(worst)), &lines)
}

/// Returns the discovery and the values of that template, with a check for each area.
fn zabbix_values(cluster: &str, reports: &[Report]) -> Vec<Value> {
    let reports: Vec<_> = reports.iter().filter(|report| report.status() != Status::NotApplicable).collect();
    let discovery = zabbix::checks(cluster, reports.iter().map(|report| report.area), Triggers::All);
    let checks = reports.iter().map(|report| check_value(cluster, report.area, &worst_first([*report])));
    std::iter::once(discovery).chain(checks).collect()
}
