//! Checks that the nodes match the platform's hosts and are healthy.

use kubernetes::Node;
use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity, Status};

use super::{comma_list, node_hosts, rule};

pub(super) const LIST_UNAVAILABLE: Rule =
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

const CONTROL_PLANE_TAINT: &str = "node-role.kubernetes.io/control-plane";

pub(super) fn check(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in node_hosts(platform) {
        match nodes.iter().find(|node| platform.matches_node_name(host, &node.metadata.name)) {
            None => findings.push(MISSING.finding(&host.name, Status::Fail)),
            Some(node) => {
                findings.extend(check_health(node));
                findings.extend([check_role(node, host), check_taint(node, host)]);
            }
        }
    }
    for node in nodes {
        if !node_hosts(platform).any(|host| platform.matches_node_name(host, &node.metadata.name)) {
            findings.push(EXTRA.finding(&node.metadata.name, Status::Fail));
            findings.extend(check_health(node));
        }
    }
    findings
}

fn check_health(node: &Node) -> Vec<Finding> {
    let name = &node.metadata.name;
    let ready = match node.ready_condition() {
        Some(ready) if ready.status == "True" => READY.finding(name, Status::Pass).with_current("ready"),
        Some(ready) => {
            READY.finding(name, Status::Fail).with_current(format!("{}: {}", ready.reason, ready.message))
        }
        None => READY.finding(name, Status::Fail).with_current("its kubelet has never reported"),
    };
    let mut findings = vec![ready.with_expected("ready")];
    let pressures = node.status.conditions.iter().filter(|condition| {
        let kind = condition.kind.as_str();
        (kind.ends_with("Pressure") || kind == "NetworkUnavailable") && condition.status == "True"
    });
    let pressures = comma_list(pressures.map(|condition| &condition.kind));
    if !pressures.is_empty() {
        findings.push(PRESSURE.finding(name, Status::Fail).with_current(pressures));
    }
    if node.spec.unschedulable {
        findings.push(CORDONED.finding(name, Status::Warn));
    }
    findings
}

fn check_role(node: &Node, host: &Host) -> Finding {
    let label = |is_control_plane: bool| if is_control_plane { "control-plane" } else { "none" };
    let (actual, expected) = (node.is_control_plane(), host.has_role(Role::ControlPlane));
    ROLE.pass_if(&host.name, actual == expected).with_current(label(actual)).with_expected(label(expected))
}

fn check_taint(node: &Node, host: &Host) -> Finding {
    let actual =
        node.spec.taints.iter().any(|taint| taint.key == CONTROL_PLANE_TAINT && taint.effect == "NoSchedule");
    let expected = host.has_role(Role::ControlPlane) && !host.has_role(Role::Worker);
    let label = |is_tainted: bool| if is_tainted { "NoSchedule" } else { "none" };
    TAINT.pass_if(&host.name, actual == expected).with_current(label(actual)).with_expected(label(expected))
}
