//! Evaluates the state that the etcd members reported, and produces findings.

mod cluster;
mod member;
mod membership;

use platform::Host;
use records::{Finding, Severity, Status};

use crate::survey::{NodeState, Survey};

/// The target of findings that concern the whole cluster.
const CLUSTER_TARGET: &str = "cluster";

/// Runs all checks. `hosts` are the platform's etcd hosts, if a platform document was given.
pub(crate) fn findings(survey: &Survey, hosts: Option<&[Host]>) -> Vec<Finding> {
    let mut findings = cluster::findings(survey);
    for node in &survey.nodes {
        findings.extend(member::findings(node, survey));
    }
    findings.extend(membership::findings(survey, hosts));
    findings
}

/// Returns whether a finding means that a snapshot could be stale or hold the wrong data.
pub(crate) fn blocks_backup(finding: &Finding) -> bool {
    let is_relevant = ["quorum", "leader", "cluster-id", "corrupt"].contains(&finding.check.as_str());
    is_relevant && !matches!(finding.status, Status::Pass | Status::Warn)
}

fn finding(
    target: impl Into<String>,
    check: &str,
    status: Status,
    severity: Severity,
    reason: &str,
) -> Finding {
    Finding {
        tool: "etcd-check".to_owned(),
        target: target.into(),
        check: check.to_owned(),
        status,
        severity,
        why: reason.to_owned(),
        ..Finding::default()
    }
}

/// Returns the best available label for a member: its name, host, ID or endpoint.
fn display_name(node: &NodeState) -> String {
    let member = node.member.as_ref();
    let id = || member.map(|member| format_id(member.id));
    let member_name = member.and_then(|member| member.name.clone());
    member_name
        .or_else(|| node.host.clone())
        .or_else(id)
        .or_else(|| node.endpoint.clone())
        .unwrap_or_default()
}

/// Formats a member or cluster ID in hexadecimal, as etcdctl does.
pub(crate) fn format_id(id: u64) -> String {
    format!("{id:x}")
}

/// Formats a size in MiB, since etcd's quota is given in binary units.
fn format_mib(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

#[cfg(test)]
mod tests;
