//! Judges the user's own URLs and the steps of pipelines. Each is an area only where there may be any.

use records::Status;

use super::Survey;
use super::probes::Probe;
use super::report::Report;
use crate::plural;
use crate::remote::shell_line;

/// A step that systemd has restarted this often, and last within this time, keeps failing.
const MIN_RESTARTS: u64 = 2;
const MIN_RUN_SECONDS: u64 = 55;

pub(super) fn urls(survey: &Survey) -> Option<Report> {
    let total = survey
        .platform
        .monitoring
        .as_ref()
        .map(|monitoring| monitoring.urls.len())
        .filter(|total| *total > 0)?;
    let mut report = Report::new("urls");
    let Some((_, probe)) = survey.cluster_result("urls", Probe::has_result, &mut report) else {
        return Some(report);
    };
    report.adopt(probe.records("finding"), |finding| shell_line(&["curl", "-v", &finding.target]));
    let failed = report.findings.iter().filter(|finding| finding.check == "url").count();
    Some(report.with_summary(format!("{} of {} respond", total.saturating_sub(failed), plural(total, "URL"))))
}

/// Judges the steps that run under systemd. On Kubernetes they are workloads.
pub(super) fn pipelines(survey: &Survey) -> Option<Report> {
    let (mut report, mut total) = (Report::new("pipelines"), 0);
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "steps", &mut report) {
        let number = |text: &str| text.parse::<u64>().unwrap_or_default();
        let uptime = number(&probe.words("uptime").concat());
        for line in &probe.lines {
            let [unit, state, kind, restarts, started_us] = line.split(' ').collect::<Vec<_>>()[..] else {
                continue;
            };
            let name = unit
                .strip_prefix("bareplane-")
                .and_then(|name| name.strip_suffix(".service")?.split_once('.'));
            let is_started = |(pipeline, _): &(&str, &str)| {
                probe.words(&format!("bareplane-{pipeline}.target")).first() == Some(&"active")
            };
            let Some((pipeline, step)) = name.filter(is_started) else { continue };
            total += 1;
            let is_young = uptime < number(started_us) / 1_000_000 + MIN_RUN_SECONDS;
            let why = match state {
                "failed" => "it has failed",
                _ if kind == "oneshot" => continue,
                "inactive" => "it is stopped",
                _ if number(restarts) >= MIN_RESTARTS && (is_young || state == "activating") => {
                    "it keeps failing"
                }
                _ => continue,
            };
            let next = survey.ssh(host, &shell_line(&["journalctl", "-n", "20", "-u", unit]));
            report.add(Status::Fail, "step", &format!("step {step} of {pipeline}"), why, &next);
        }
    }
    if total == 0 {
        return (!report.findings.is_empty()).then_some(report);
    }
    let healthy = total - report.findings.iter().filter(|finding| finding.check == "step").count();
    Some(report.with_summary(format!("{healthy} of {} healthy", plural(total, "step"))))
}
