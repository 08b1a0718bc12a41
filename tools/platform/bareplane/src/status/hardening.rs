//! Notes the protections that a document leaves off.

use records::{Finding, Severity, Status};

use super::Survey;
use super::report::Report;

/// Returns one note for all of them. A flag that does the job of a key counts too.
pub(super) fn note(survey: &Survey) -> Option<Finding> {
    let cluster = &survey.platform.cluster;
    let (keys, effects): (Vec<_>, Vec<_>) = [
        (cluster.encryption.is_some(), "encryption-provider-config", "encryption: {}", "encrypt Secrets"),
        (cluster.audit.is_some(), "audit-policy-file", "audit: {}", "keep an audit log"),
        (
            cluster.pod_security.is_some(),
            "admission-control-config-file",
            "pod_security: baseline",
            "refuse privileged pods",
        ),
    ]
    .into_iter()
    .filter(|(is_set, flag, ..)| !is_set && !cluster.api_server.flags.contains_key(*flag))
    .map(|(.., key, effect)| (key, effect))
    .unzip();
    if keys.is_empty() {
        return None;
    }
    let why = format!(
        "the document does not {}; its section cluster lacks {}",
        effects.join(", or "),
        keys.join(", ")
    );
    let mut report = Report::new("hardening");
    let next = survey.args.remote.flow_line("cluster-up --plan");
    report.add(Status::Warn, "not-hardened", &cluster.name, why, &next).severity = Severity::Info;
    report.findings.pop()
}
