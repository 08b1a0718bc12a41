//! Whether the nodes are those of the platform, and well.

use kubernetes::Node;
use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity, Status};

use super::{hosts, joined, rule};

pub(super) const UNTOLD: Rule =
    rule("nodes", Severity::Critical, "nodes cannot be judged without the list of nodes");
const MISSING: Rule = rule("node-missing", Severity::High, "a host that never joined runs no workload")
    .fix("kubeadm-join on that host, or take it out of the platform");
const EXTRA: Rule = rule(
    "node-extra",
    Severity::Medium,
    "a node missing in the platform is not monitored, upgraded or planned for",
)
.fix("add the host to the platform, or: node-replace, kubectl delete node");
const READY: Rule = rule("node-ready", Severity::High, "pods run on ready nodes alone")
    .fix("journalctl -u kubelet -u containerd on that host");
const PRESSURE: Rule =
    rule("node-pressure", Severity::Medium, "under pressure, a node evicts pods and accepts no new ones");
const CORDONED: Rule =
    rule("node-cordoned", Severity::Low, "a cordoned node accepts no new pods").fix("kubectl uncordon NODE");
const ROLE: Rule =
    rule("node-role", Severity::Medium, "workloads for control planes select them by this label").fix(
        "kubectl label node NODE node-role.kubernetes.io/control-plane=, or …control-plane- to take it away",
    );
const TAINT: Rule = rule(
    "node-taint",
    Severity::Medium,
    "the taint keeps pods away from control planes that are no workers, and from no other node",
)
.fix("kubectl taint node NODE node-role.kubernetes.io/control-plane:NoSchedule, with a - behind it to take it away");

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

pub(super) fn judge(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let mut found = Vec::new();
    for host in hosts(platform) {
        match nodes.iter().find(|node| platform.matches_node_name(host, &node.metadata.name)) {
            None => found.push(MISSING.finding(&host.name, Status::Fail)),
            Some(node) => {
                found.extend(health(node));
                found.extend([role(node, host), taint(node, host)]);
            }
        }
    }
    for node in nodes {
        if !hosts(platform).any(|host| platform.matches_node_name(host, &node.metadata.name)) {
            found.push(EXTRA.finding(&node.metadata.name, Status::Fail));
            found.extend(health(node));
        }
    }
    found
}

fn health(node: &Node) -> Vec<Finding> {
    let name = &node.metadata.name;
    let ready = match node.ready_condition() {
        Some(ready) if ready.status == "True" => READY.finding(name, Status::Pass).with_current("ready"),
        Some(ready) => {
            READY.finding(name, Status::Fail).with_current(format!("{}: {}", ready.reason, ready.message))
        }
        None => READY.finding(name, Status::Fail).with_current("its kubelet has never reported"),
    };
    let mut found = vec![ready.with_expected("ready")];
    let pressed = node.status.conditions.iter().filter(|condition| {
        let kind = condition.kind.as_str();
        (kind.ends_with("Pressure") || kind == "NetworkUnavailable") && condition.status == "True"
    });
    let pressed = joined(pressed.map(|condition| &condition.kind));
    if !pressed.is_empty() {
        found.push(PRESSURE.finding(name, Status::Fail).with_current(pressed));
    }
    if node.spec.unschedulable {
        found.push(CORDONED.finding(name, Status::Warn));
    }
    found
}

fn role(node: &Node, host: &Host) -> Finding {
    let word = |is: bool| if is { "control-plane" } else { "none" };
    let (is, should) = (node.is_control_plane(), host.has_role(Role::ControlPlane));
    ROLE.pass_if(&host.name, is == should).with_current(word(is)).with_expected(word(should))
}

fn taint(node: &Node, host: &Host) -> Finding {
    let has = node.spec.taints.iter().any(|taint| taint.key == CONTROL_PLANE && taint.effect == "NoSchedule");
    let should = host.has_role(Role::ControlPlane) && !host.has_role(Role::Worker);
    let word = |is: bool| if is { "NoSchedule" } else { "none" };
    TAINT.pass_if(&host.name, has == should).with_current(word(has)).with_expected(word(should))
}
