//! Compares the running cluster with the documents. The parts `upgrade` and `reconfigure` then take over the
//! differences that they resolve.

use super::parts::{Packages, Reconfigure, Repositories, Runtime, Upgrade, Verify};
use super::sources::minor;
use super::{Up, calico, kubeadm};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::remote::Remote;
use crate::reply::HostFinding;
use crate::run::{Query, Run};

pub(super) struct Comparison {
    /// The name of a roll that an earlier run has left unfinished.
    pub(super) unfinished_roll: Option<String>,
    /// The hosts that it has left out of service.
    pub(super) out_of_service: Vec<String>,
}

impl Comparison {
    /// Adds the differences to the run's findings, or to the drift.
    /// Returns `None` if a login is missing, or no part needs them.
    pub(super) fn make(run: &mut Run, up: &mut Up) -> Outcome<Option<Self>> {
        if !run.has_logins() || run.seed().is_empty() || up.selection.has_only(&[&Verify]) {
            return Ok(None);
        }

        // The plan of the part `upgrade` compares the versions of the nodes that have joined.
        let is_upgradable = run.is_running() && up.selects(&Upgrade);
        let nodes = if is_upgradable { run.selected().new_nodes() } else { run.selected().nodes() };
        let versions = run.query(&nodes, &Remote::node_step("version", Verb::Plan))?;
        run.findings.differences.extend(versions.findings()?);
        compare_joining_versions(run);
        if !run.hosts().joined().is_empty() && !up.selection.has_only(&[&Repositories, &Packages]) {
            let findings = compare_settings(run, up, &run.selected().joined())?;
            up.drift.add_settings(findings);
            calico::compare_pools(run, up)?;
        }

        let may_roll =
            run.is_running() && (up.selects(&Upgrade) || up.selects(&Runtime) || up.selects(&Reconfigure));
        if may_roll
            && run.may_have_unfinished_roll()
            && let Some(status) = run.unfinished_roll("")?
        {
            return Ok(Some(Self { unfinished_roll: status.name, out_of_service: status.out_of_service }));
        }
        Ok(Some(Self { unfinished_roll: None, out_of_service: Vec::new() }))
    }
}

/// Returns the differences between these nodes and the documents.
pub(super) fn compare_settings(run: &mut Run, up: &Up, nodes: &Hosts) -> Outcome<Vec<HostFinding>> {
    run.send(nodes, up.kubeadm.files())?;
    let mut calls = Vec::new();
    for (hosts, command) in settings_queries(up, nodes) {
        calls.push(run.start_on(&hosts, &command)?);
    }

    let mut findings = Vec::new();
    for call in calls {
        findings.extend(run.finish_query(call)?.findings()?);
    }
    Ok(findings)
}

fn settings_queries(up: &Up, nodes: &Hosts) -> Vec<Query> {
    let plan = |name| {
        Remote::command(name, Verb::Plan)
            .args(up.kubeadm.node_args())
            .hiding_messages(kubeadm::is_finding_count)
    };
    vec![(nodes.control_planes(), plan("kubeadm-init")), (nodes.workers(), plan("kubeadm-join"))]
}

/// Returns the commands by which [`Comparison::make`] compares the settings of a running cluster.
pub(super) fn queries(run: &Run, up: &Up) -> Vec<Query> {
    if up.selection.has_only(&[&Verify]) || up.selection.has_only(&[&Repositories, &Packages]) {
        return Vec::new();
    }
    settings_queries(up, &run.selected().joined())
}

/// A node may not join with a newer minor version than a running control plane has.
fn compare_joining_versions(run: &mut Run) {
    let planes = run.hosts().joined().control_planes();
    let versions = planes.iter().map(|host| host.entry.kubernetes.as_str());
    let Some(oldest) = versions.min_by_key(|version| minor(version)) else { return };

    for host in run.selected().new_nodes().iter().filter(|host| minor(&host.entry.kubernetes) > minor(oldest))
    {
        let why = "this node would be newer than the control plane";
        let fix =
            "set hosts[].kubernetes to the version of the control plane, or upgrade the control plane first";
        let finding = run.finding(host.name(), "kubernetes-version", why, fix);
        run.findings.forbid(finding.with_values(Some(oldest), Some(&host.entry.kubernetes)));
    }
}
