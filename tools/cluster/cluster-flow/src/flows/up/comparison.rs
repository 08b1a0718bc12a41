//! Compares the running cluster with the documents. The parts `upgrade` and `reconfigure` then take over the
//! differences that they resolve.

use super::parts::{Packages, Reconfigure, Repositories, Runtime, Upgrade, Verify};
use super::sources::minor;
use super::{Up, calico, kubeadm};
use crate::hosts::Hosts;
use crate::remote::Remote;
use crate::run::{Outcome, Run, Verb};

pub(super) struct Comparison {
    /// The name of a roll that an earlier run has left unfinished.
    pub(super) unfinished_roll: Option<String>,
}

impl Comparison {
    /// Adds the differences to the run's findings. Returns `None` if a login is missing, or no part needs them.
    pub(super) fn make(run: &mut Run, up: &mut Up) -> Outcome<Option<Self>> {
        let has_logins = run
            .inventory
            .selected()
            .iter()
            .all(|host| host.state.is_some() || run.left_out.contains_key(host.name()));
        if !has_logins || run.seed().is_empty() || up.selection.has_only(&[&Verify]) {
            return Ok(None);
        }
        let versions = run.query(&run.selected().nodes(), &Remote::node_step("version", Verb::Plan))?;
        run.findings.differences.extend(versions.findings()?);
        compare_authorities(run);
        compare_joining_versions(run);
        if !run.hosts().joined().is_empty() && !up.selection.has_only(&[&Repositories, &Packages]) {
            compare_settings(run, up, &run.selected().joined())?;
            calico::compare_pools(run, up)?;
        }
        let may_roll =
            run.is_running() && (up.selects(&Upgrade) || up.selects(&Runtime) || up.selects(&Reconfigure));
        let status = if may_roll && run.may_have_unfinished_roll() { run.unfinished_roll("")? } else { None };
        Ok(Some(Self { unfinished_roll: status.and_then(|status| status.name) }))
    }
}

pub(super) fn compare_settings(run: &mut Run, up: &Up, nodes: &Hosts) -> Outcome {
    run.send(nodes, up.kubeadm.files())?;
    let plan = |name| {
        Remote::command(name, Verb::Plan)
            .args(up.kubeadm.node_args())
            .hiding_messages(kubeadm::is_finding_count)
    };
    let of_planes = run.start_on(&nodes.control_planes(), &plan("kubeadm-init"))?;
    let of_workers = run.start_on(&nodes.workers(), &plan("kubeadm-join"))?;
    for call in [of_planes, of_workers] {
        let reply = run.finish_query(call)?;
        run.findings.differences.extend(reply.findings()?);
    }
    Ok(())
}

/// Nodes that have joined, and balancers that have a CA, must trust the seed's.
fn compare_authorities(run: &mut Run) {
    let (seeds, hosts) = (run.seed(), run.hosts());
    let Some(seed) = seeds.iter().next() else { return };
    let want = seed.ca().and_then(ca_hash);
    for host in hosts.named(hosts.joined().names().chain(hosts.balancers().names())).iter() {
        let current = host.ca().filter(|ca| Some(*ca) != seed.ca()).and_then(ca_hash);
        if current.is_some() && current != want {
            let why = format!("this host belongs to another cluster than {}", seed.name());
            let fix = "correct the document; if that cluster is gone, wipe the host with cluster-reset(1)";
            run.findings.forbid(
                run.finding(host.name(), "membership", why, fix)
                    .with_values(current.as_deref(), want.as_deref()),
            );
        }
    }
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

/// Returns the hash by which kubeadm knows a CA, or else that of the file; `None` for an empty one.
fn ca_hash(base64: &str) -> Option<String> {
    let pem = data_encoding::BASE64.decode(base64.as_bytes()).unwrap_or_else(|_| base64.into());
    let certificates = x509::parse_certificates(&pem).unwrap_or_default();
    let pins: Vec<_> = certificates.iter().map(x509::Certificate::public_key_pin).collect();
    let hash = if pins.is_empty() { files::sha256_hex(&pem) } else { pins.join(",") };
    (!pem.trim_ascii().is_empty()).then_some(hash)
}
