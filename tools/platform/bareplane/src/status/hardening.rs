//! Judges the platform's protections, and notes those that a document leaves off.

use platform::KubeletCertificates;
use records::{Finding, Severity, Status};

use super::facts::Firewall;
use super::report::Report;
use super::{Scope, Survey};

/// Reports the hosts whose firewall is installed, but not loaded.
pub(super) fn judge_firewalls(survey: &Survey, report: &mut Report) {
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "firewall", report) {
        if probe.records::<Firewall>("firewall").iter().any(|firewall| firewall.is_open) {
            let next = survey.args.remote.flow_line("cluster-up --part nodes");
            report.add(Status::Fail, "firewall", host, "its firewall is not in effect", &next);
        }
    }
}

/// Judges the certificate that clients get, which may be older than the document's file.
pub(super) fn judge_tls(survey: &Survey, report: &mut Report) {
    let probes = survey.observations("tls");
    let next = survey.args.remote.flow_line("cluster-up --part addons");
    let findings = probes.iter().flat_map(|(_, probe)| probe.records::<Finding>("finding"));
    let problems =
        findings.filter(|finding| finding.check != "unreachable" && finding.status != Status::Pass);
    if let Some(finding) = problems.max_by_key(|finding| finding.status == Status::Fail) {
        let target = "the applications' certificate".into();
        let fix = Some("replace the files that tls names".into());
        report.adopt(vec![Finding { target, fix, ..finding }], |_| next.clone());
    }

    if survey.platform.tls.is_none()
        || probes.is_empty()
        || probes.iter().any(|(_, probe)| probe.is_complete())
    {
        return;
    }

    let finding = report.add(
        Status::Unknown,
        "tls-not-checked",
        "tls",
        "no worker has presented the certificate",
        &next,
    );
    if survey.platform.tls_endpoints().is_empty() {
        // No port serves it, so there is nothing to check.
        finding.status = Status::Warn;
    }

    if survey.scope != Scope::Everything {
        // A dead ingress has its own alarm. This only keeps the certificate's problem open.
        finding.severity = Severity::Info;
    }
}

/// Returns one note for all protections that are off. A flag that does the job of a key counts too.
pub(super) fn note(survey: &Survey) -> Option<Finding> {
    let platform = survey.platform;
    let cluster = &survey.platform.cluster;
    let has_flag = |name| cluster.api_server.flags.contains_key(name);
    let lacks_addon = |name| platform.built_in_addon(name).is_none();
    let verifies_kubelets = cluster.kubelet_certificates == Some(KubeletCertificates::Verified);
    let keys: Vec<_> = [
        ("cluster.encryption", cluster.encryption.is_some() || has_flag("encryption-provider-config")),
        ("cluster.audit", cluster.audit.is_some() || has_flag("audit-policy-file")),
        ("cluster.pod_security", cluster.pod_security.is_some() || has_flag("admission-control-config-file")),
        ("cluster.kubelet_certificates", verifies_kubelets || has_flag("kubelet-certificate-authority")),
        ("cluster.certificate_renewal", cluster.certificate_renewal.is_some()),
        ("cluster.backup.offsite", platform.offsite().is_some()),
        ("firewall", platform.firewall.is_some()),
        ("hardening", platform.hardening.is_some()),
        ("tls", platform.tls.is_some() || lacks_addon("traefik")),
        ("logins.kafka", platform.logins.contains_key("kafka") || lacks_addon("kafka")),
        ("logging.audit", platform.logging.as_ref().is_none_or(|logging| logging.audit)),
    ]
    .into_iter()
    .filter_map(|(key, is_covered)| if is_covered { None } else { Some(key) })
    .collect();

    if keys.is_empty() {
        return None;
    }

    let why =
        format!("the document leaves these protections of bareplane-platform(5) off: {}", keys.join(", "));
    let mut report = Report::new("hardening");
    let next = survey.args.remote.flow_line("cluster-up plan");
    report.add(Status::Warn, "not-hardened", &cluster.name, why, &next).severity = Severity::Info;
    report.findings.pop()
}
