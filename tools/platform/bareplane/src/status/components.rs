//! Sorts the findings about components and objects of the cluster into their areas.

use cluster_records::alarms::{CRASH_LOOP, JOB_FAILED};
use cluster_records::subject::{Component, ObjectRef, Subject};
use platform::Role;
use records::{Finding, Severity, Status};

use super::Survey;
use super::cluster::kubectl;
use super::probes::Probe;
use super::report::Report;
use crate::remote::shell_line;

fn subject(finding: &Finding) -> Subject<'_> {
    Subject::decode(&finding.check, &finding.target)
}

pub(super) fn add_findings(survey: &Survey, reports: &mut [Report]) {
    let mut components = Report::new("components");
    let hosts = survey
        .reached(survey.platform.hosts.iter())
        .filter(|host| !matches!(host.roles[..], [Role::Worker | Role::Monitor]));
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
            && matches!(subject(finding), Subject::Object(ObjectRef { kind: "cronjob", .. }))
            && finding.severity != Severity::Info
    }) {
        finding.status = Status::Fail;
        finding.severity = Severity::High;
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
    let is_about_workloads =
        ["workloads-not-checked", "claims-without-backup"].contains(&finding.check.as_str());
    match subject(finding) {
        Subject::Component { component: Component::Haproxy { .. }, .. } => "balancers",
        Subject::Component { component: Component::Etcd, .. } => "etcd",
        Subject::Object(_) => "rollouts",
        Subject::Named(_) if is_about_workloads => "rollouts",
        Subject::Component { .. } | Subject::Named(_) => "nodes",
    }
}

pub(super) fn next_command(survey: &Survey, finding: &Finding) -> String {
    match subject(finding) {
        Subject::Component { component: Component::Kubelet, host } => {
            survey.ssh(host, "journalctl -u kubelet -n 30")
        }
        Subject::Component { component: Component::Haproxy { .. }, host } => {
            survey.ssh(host, "journalctl -u haproxy -n 30")
        }
        Subject::Component { component, .. } => {
            kubectl(survey, &format!("-n kube-system logs --prefix -l component={component}"))
        }
        Subject::Object(ObjectRef { namespace: Some(namespace), kind, name }) => {
            kubectl(survey, &shell_line(&["-n", namespace, "describe", kind, name]))
        }
        Subject::Object(ObjectRef { namespace: None, kind, name }) => {
            kubectl(survey, &shell_line(&["describe", kind, name]))
        }
        Subject::Named("persistentvolumeclaims") => kubectl(survey, "get persistentvolumeclaims -A"),
        Subject::Named(_) => kubectl(survey, "-n kube-system get pods -o wide"),
    }
}
