//! Judges the cluster's existence, disks and the pod network. Their faults make many other checks fail, so they are
//! reported first.

use std::collections::{BTreeMap, BTreeSet};

use records::{Severity, Status};

use super::report::Report;
use super::{Scope, Survey};
use crate::abridged;
use crate::remote::shell_line;

/// The kubelet deletes images from 85 %, and evicts pods from 90 %.
const WARNING_PERCENT: u8 = 85;
const FULL_PERCENT: u8 = 98;

/// Reports that no control plane has a CA, as before cluster-up.
pub(super) fn judge_existence(survey: &Survey, report: &mut Report) {
    let is_new = |host: &platform::Host| {
        survey.probes.get(&host.name, "ages").is_complete()
            && survey.age(&host.name, "ca").is_none()
            && !survey.probes.get(&host.name, "nodes").has_result()
    };
    if survey.scope == Scope::Everything && survey.platform.control_planes().all(is_new) {
        let (why, next) = (
            "the cluster is not built: no control plane has its CA",
            survey.args.remote.flow_line("cluster-up plan"),
        );
        report.add(Status::Fail, "not-built", &survey.platform.cluster.name, why, &next).severity =
            Severity::Critical;
    }
}

/// Reports the file systems that run out of space or inodes.
pub(super) fn judge_disks(survey: &Survey, report: &mut Report) {
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "disks", report) {
        for line in &probe.lines {
            let Some(start) = line.find('/') else { continue };
            let (figures, mount) = line.split_at(start);
            let usage = figures.split_whitespace().zip([("space", "-h"), ("inodes", "--inodes")]);
            let usage = usage
                .filter_map(|(figure, kind)| Some((figure.strip_suffix('%')?.parse::<u8>().ok()?, kind)));
            let Some((percent @ WARNING_PERCENT.., (kind, option))) = usage.max() else { continue };
            let next = survey.ssh(host, &shell_line(&["du", option, "-xd2", mount]));
            let finding = report
                .add(Status::Warn, "disk", host, format!("{mount} uses {percent} % of its {kind}"), &next)
                .file(mount);
            if percent >= FULL_PERCENT {
                (finding.status, finding.severity) = (Status::Fail, Severity::Critical);
                // No shipper can count the lines that were never written.
                if ["/", "/var", "/var/log"].contains(&mount) {
                    finding.why += "; new log lines may be lost";
                }
            }
        }
    }
}

/// Reports the nodes that cannot connect to the DNS pods of other nodes.
pub(super) fn judge_pod_network(survey: &Survey, report: &mut Report) {
    if survey.platform.cluster.skip_checks.iter().any(|check| check == "traffic") {
        return;
    }
    let mut sources: BTreeMap<BTreeSet<&str>, Vec<&str>> = BTreeMap::new();
    let mut unchecked = Vec::new();
    for host in survey.reached(survey.nodes()).filter(|host| survey.covers(&host.name)) {
        let probe = survey.probes.get(&host.name, "pods");
        unchecked.extend((!probe.is_complete()).then_some(&host.name));
        // A host that is down has its own finding.
        let is_up = |node: &&str| !survey.probes.hosts.contains_key(*node) || survey.probes.is_reached(node);
        let silent = probe.lines.iter().filter_map(|line| line.strip_prefix("unreachable ")).filter(is_up);
        sources.entry(silent.collect()).or_default().push(&host.name);
    }
    let next = survey.args.remote.flow_line("cluster-up --part verify");
    for (silent, hosts) in sources.into_iter().filter(|(silent, _)| !silent.is_empty()) {
        let why = format!("no connection from here to the DNS pods on {}", abridged(&Vec::from_iter(silent)));
        report.add(Status::Fail, "pod-network", &abridged(&hosts), why, &next).severity = Severity::Critical;
    }
    if let Some(first) = unchecked.first() {
        let why = survey.probes.get(first, "pods").shortfall().unwrap_or_default();
        report.add(Status::Unknown, "pod-network-not-checked", &abridged(&unchecked), why, &next);
    }
}
