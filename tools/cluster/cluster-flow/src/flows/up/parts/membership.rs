//! Brings back the nodes that have joined, but that the API does not know. A kubelet registers only when it starts.

use std::time::Duration;

use platform::Role;
use records::Action;

use super::Join;
use crate::findings::change;
use crate::flows::api::{self, Node};
use crate::flows::up::Up;
use crate::hosts::{Host, Hosts};
use crate::outcome::Outcome;
use crate::part::Part;
use crate::remote::Remote;
use crate::reply::Hosted;
use crate::run::{Query, Run};

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
const REGISTRATION_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Membership;

impl Part<Up> for Membership {
    /// The hosts without a Node.
    type Checked = Hosts;

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        if up.selects(&Join) && up.comparison.is_some() { run.selected().joined() } else { Hosts::default() }
    }

    fn queries(&self, run: &Run, up: &Up, _: &Hosts) -> Vec<Query> {
        if !up.selects(&Join) || run.selected().joined().is_empty() {
            return Vec::new();
        }
        vec![(run.seed(), api::list_command("nodes"))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Hosts> {
        if hosts.is_empty() {
            return Ok(Hosts::default());
        }
        let Some(nodes) = list_nodes(run)? else { return Ok(Hosts::default()) };
        let missing = hosts.filter(|host| node_name(run, &nodes, host).is_none());
        up.expects_change |= !missing.is_empty();
        Ok(missing)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, _: &Hosts, missing: Hosts) -> Outcome {
        run.report_unresolved(&missing.iter().map(registration).collect::<Vec<_>>());
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut Up, _: &Hosts, missing: Hosts) -> Outcome {
        run.step(&missing, &Remote::system("systemctl").args(["restart", "kubelet"]))?;
        run.has_rolled |= !missing.is_empty();

        let deadline = run.system.now() + REGISTRATION_TIMEOUT;
        for host in run.available(&missing).iter() {
            let mut name = None;
            while name.is_none() && run.system.now() < deadline {
                run.system.sleep(POLL_INTERVAL)?;
                name = list_nodes(run)?.and_then(|nodes| node_name(run, &nodes, host));
            }

            if let Some(name) = name {
                mark_control_plane(run, host, &name)?;
                run.report.records(&[registration(host)]);
            } else {
                let why = "its Node was deleted, and its kubelet does not register again";
                let fix = "see `journalctl -u kubelet` on it; or run cluster-reset on it, and then this";
                run.report_unresolved(&[run.finding(host.name(), "node-missing", why, fix)]);
            }
        }

        Ok(())
    }
}

/// Returns `None` if the API does not answer.
fn list_nodes(run: &mut Run) -> Outcome<Option<Vec<Node>>> {
    api::list(run, "nodes")
}

/// An adopted node may be registered by another name, with the host's address.
fn node_name(run: &Run, nodes: &[Node], host: &Host) -> Option<String> {
    let host = run.platform().host(host.name())?;
    let addresses: Vec<_> = host.addresses().map(|address| address.to_string()).collect();

    let by_name = nodes.iter().find(|node| run.platform().matches_node_name(host, &node.metadata.name));
    let has_address =
        |node: &&Node| node.status.addresses.iter().any(|entry| addresses.contains(&entry.address));
    let node = by_name.or_else(|| nodes.iter().find(has_address))?;
    Some(node.metadata.name.clone())
}

/// kubeadm has set these on the former Node; a kubelet may not.
fn mark_control_plane(run: &mut Run, host: &Host, node: &str) -> Outcome {
    if !host.has_role(Role::ControlPlane) {
        return Ok(());
    }
    let labels = [&format!("{CONTROL_PLANE}="), "node.kubernetes.io/exclude-from-external-load-balancers="];
    run.output(&run.seed(), &Remote::kubectl(&["label", "--overwrite", "node", node]).args(labels))?;
    if !host.has_role(Role::Worker) {
        let taint = format!("{CONTROL_PLANE}:NoSchedule");
        run.output(&run.seed(), &Remote::kubectl(&["taint", "--overwrite", "node", node, &taint]))?;
    }
    Ok(())
}

fn registration(host: &Host) -> Hosted<records::Change> {
    let name = host.name();
    Hosted::on(name, change(name, &format!("node/{name}"), Action::Create))
}
