//! Sorts the findings about components and objects of the cluster into their areas.

use cluster_records::alarms::{CRASH_LOOP, JOB_FAILED};
use platform::Role;
use records::{Finding, Severity, Status};

use super::Survey;
use super::cluster::kubectl;
use super::probes::Probe;
use super::report::Report;
use crate::remote::shell_line;

/// The checks that have the name of a kind, and the target `NAMESPACE/NAME`.
pub(super) const KINDS: [&str; 5] = ["deployment", "statefulset", "daemonset", "cronjob", "application"];

pub(super) fn add_findings(survey: &Survey, reports: &mut [Report]) {
    let mut components = Report::new("components");
    let hosts = survey.reached(survey.platform.hosts.iter()).filter(|host| host.roles != [Role::Worker]);
    let mut probes = survey.results(hosts, "components", &mut components);
    // If the API is away, the area says so already.
    probes.extend(survey.cluster_result("objects", Probe::has_result, &mut Report::new("rollouts")));

    let mut findings = components.findings;
    let mut adopted = Report::new("components");
    adopted.adopt(probes.iter().flat_map(|(_, probe)| probe.records("finding")).collect(), |finding| {
        next_command(survey, finding)
    });
    // The cron job's own status hides a failure while the next run is active, which may be at every check.
    for finding in adopted.findings.iter_mut().filter(|finding| {
        finding.check == JOB_FAILED.check
            && finding.target.contains("/cronjob/")
            && finding.severity != Severity::Info
    }) {
        (finding.status, finding.severity) = (Status::Fail, Severity::High);
    }
    findings.extend(adopted.findings);
    for report in reports {
        let own = findings.extract_if(.., |finding| area(finding) == report.area);
        // A container that runs again is healthy for now. The note keeps its alarm open.
        let is_note = |finding: &Finding| {
            finding.check == CRASH_LOOP.check
                && finding.severity == Severity::Info
                && finding.status == Status::Warn
        };
        let (notes, own): (Vec<_>, Vec<_>) = own.partition(is_note);
        report.notes.extend(notes);
        // The state of a pod is the cause of its workload's, whereas a component follows its node.
        let position = if report.area == "rollouts" { 0 } else { report.findings.len() };
        report.findings.splice(position..position, own);
    }
}

fn area(finding: &Finding) -> &'static str {
    match finding.target.split(' ').next().unwrap_or_default() {
        "haproxy" => "balancers",
        "etcd" => "etcd",
        object
            if object.contains('/')
                || ["workloads-not-checked", "claims-without-backup"].contains(&finding.check.as_str()) =>
        {
            "rollouts"
        }
        _ => "nodes",
    }
}

pub(super) fn next_command(survey: &Survey, finding: &Finding) -> String {
    if let Some((component, host)) = finding.target.split_once(" on ") {
        return match component.split(' ').next().unwrap_or_default() {
            unit @ ("haproxy" | "kubelet") => survey.ssh(host, &format!("journalctl -u {unit} -n 30")),
            pod => kubectl(survey, &format!("-n kube-system logs --prefix -l component={pod}")),
        };
    }
    match finding.target.split('/').collect::<Vec<_>>()[..] {
        [namespace, kind, name] => kubectl(survey, &shell_line(&["-n", namespace, "describe", kind, name])),
        [namespace, name] if KINDS.contains(&finding.check.as_str()) => {
            kubectl(survey, &shell_line(&["-n", namespace, "describe", &finding.check, name]))
        }
        [kind, name] => kubectl(survey, &shell_line(&["describe", kind, name])),
        ["persistentvolumeclaims"] => kubectl(survey, "get persistentvolumeclaims -A"),
        _ => kubectl(survey, "-n kube-system get pods -o wide"),
    }
}
