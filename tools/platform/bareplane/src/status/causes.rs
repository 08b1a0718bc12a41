//! Judges the cluster's existence, disks and the pod network. Their faults make many other checks fail, so they are
//! reported first.

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::alarms::{DISK, POD_NETWORK_NOT_CHECKED};
use records::{Finding, Severity, Status};

use super::facts::{Disk, SilentNode};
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
        let probe = |name| survey.probes.get(&host.name, name);
        let lacks_ca = probe("no-ca").has_result()
            || probe("ages").is_complete() && survey.age(&host.name, "ca").is_none();
        lacks_ca && !probe("nodes").has_result()
    };
    if survey.scope == Scope::Everything && survey.platform.control_planes().all(is_new) {
        let why = "the cluster is not built: no control plane has its CA";
        let next = survey.args.remote.flow_line("cluster-up plan");
        report.add(Status::Fail, "not-built", &survey.platform.cluster.name, why, &next).severity =
            Severity::Critical;
    }
}

/// Reports the file systems that run out of space or inodes.
pub(super) fn judge_disks(survey: &Survey, report: &mut Report) {
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "disks", report) {
        for Disk { mount, space_percent, inodes_percent } in &probe.records("disk") {
            let usage =
                [space_percent.zip(Some(("space", "-h"))), inodes_percent.zip(Some(("inodes", "--inodes")))]
                    .into_iter()
                    .flatten();
            let Some((percent @ WARNING_PERCENT.., (kind, option))) = usage.max() else { continue };
            let next = survey.ssh(host, &shell_line(&["du", option, "-xd2", mount]));
            let finding = report
                .add(Status::Warn, DISK.check, host, format!("{mount} uses {percent} % of its {kind}"), &next)
                .file(mount);

            if percent >= FULL_PERCENT {
                finding.status = Status::Fail;
                finding.severity = Severity::Critical;
                // No shipper can count the lines that were never written.
                if ["/", "/var", "/var/log"].contains(&mount.as_str()) {
                    finding.why += "; new log lines may be lost";
                }
            }
        }
    }
}

/// Reports degraded arrays and bonds, a full conntrack table, and what has been pending for long.
pub(super) fn judge_machines(survey: &Survey, report: &mut Report) {
    for (host, probe) in survey.results(survey.reached(survey.platform.hosts.iter()), "machine", report) {
        let findings = probe
            .records("finding")
            .into_iter()
            .map(|finding| Finding { target: host.to_owned(), ..finding });
        report.adopt(findings.collect(), |finding| match finding.check.as_str() {
            "raid" => survey.ssh(host, "cat /proc/mdstat"),
            "bond" => survey.ssh(host, "ip -brief link"),
            "conntrack" => survey.ssh(host, "ss -s"),
            "reboot-pending" => survey.args.remote.flow_line("cluster-reboot plan"),
            _ => survey.ssh(host, "apt list --upgradable"),
        });
    }
}

/// Reports the nodes that cannot connect to the DNS pods of other nodes.
pub(super) fn judge_pod_network(survey: &Survey, report: &mut Report) {
    if survey.platform.cluster.skip_checks.iter().any(|check| check == "traffic") {
        return;
    }

    let mut sources: BTreeMap<BTreeSet<String>, Vec<&str>> = BTreeMap::new();
    let mut unchecked = Vec::new();
    for host in survey.reached(survey.nodes()).filter(|host| survey.covers(&host.name)) {
        let probe = survey.probes.get(&host.name, "pods");
        if !probe.is_complete() {
            unchecked.push(&host.name);
        }
        // A host that is down has its own finding.
        let is_up = |node: &String| !survey.probes.hosts.contains_key(node) || survey.probes.is_reached(node);
        let silent = probe.records("silent-node").into_iter().map(|SilentNode { node }| node).filter(is_up);
        sources.entry(silent.collect()).or_default().push(&host.name);
    }

    let next = survey.args.remote.flow_line("cluster-up --part verify");
    for (silent, hosts) in sources.into_iter().filter(|(silent, _)| !silent.is_empty()) {
        let why = format!("no connection from here to the DNS pods on {}", abridged(&Vec::from_iter(silent)));
        report.add(Status::Fail, "pod-network", &abridged(&hosts), why, &next).severity = Severity::Critical;
    }
    if let Some(first) = unchecked.first() {
        let why = survey.probes.get(first, "pods").shortfall().unwrap_or_default();
        report.add(Status::Unknown, POD_NETWORK_NOT_CHECKED.check, &abridged(&unchecked), why, &next);
    }
}
