//! Judges the user's own URLs and the steps of pipelines. Each is an area only where there may be any.

use records::Status;

use super::Survey;
use super::facts::Unit;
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
    let mut report = Report::new("pipelines");
    let mut total = 0;
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "steps", &mut report) {
        let units = probe.records::<Unit>("unit");
        for Unit { id: unit, state, is_oneshot, restarts, running_s, .. } in &units {
            let name = unit
                .strip_prefix("bareplane-")
                .and_then(|name| name.strip_suffix(".service")?.split_once('.'));
            let is_started = |(pipeline, _): &(&str, &str)| {
                units
                    .iter()
                    .any(|unit| unit.id == format!("bareplane-{pipeline}.target") && unit.state == "active")
            };

            let Some((pipeline, step)) = name.filter(is_started) else { continue };
            total += 1;
            let why = match state.as_str() {
                "failed" => "it has failed",
                _ if *is_oneshot => continue,
                "inactive" => "it is stopped",
                _ if *restarts >= MIN_RESTARTS && (*running_s < MIN_RUN_SECONDS || state == "activating") => {
                    "it keeps failing"
                }
                _ => continue,
            };
            let next = survey.ssh(host, &shell_line(&["journalctl", "-n", "20", "-u", unit]));
            report.add(Status::Fail, "step", &format!("step {step} of {pipeline}"), why, &next);
        }
    }

    if total == 0 {
        return if report.findings.is_empty() { None } else { Some(report) };
    }

    let healthy = total - report.findings.iter().filter(|finding| finding.check == "step").count();
    Some(report.with_summary(format!("{healthy} of {} healthy", plural(total, "step"))))
}
