//! Checks that the nodes match the platform's hosts and are healthy.

use cluster_records::alarms;
use kubernetes::Node;
use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity, Status};

use super::pairing::Pairing;
use super::{comma_list, is_node_host, node_hosts, rule};

pub(super) const NODE_LIST_RULE: Rule =
    rule("nodes", Severity::Critical, "nodes cannot be judged without the list of nodes")
        .failure("the API does not list the nodes");
const MISSING_NODE_RULE: Rule =
    rule("node-missing", Severity::High, "a host that never joined runs no workload")
        .failure("the cluster has no node for this host: it has not joined, or its Node was deleted")
        .fix("run cluster-up, or take it out of the document");
const EXTRA_NODE_RULE: Rule = rule(
    "node-extra",
    Severity::Medium,
    "a node missing in the platform is not monitored, upgraded or planned for",
)
.failure("the node is not in the document, so it is not monitored or upgraded")
.fix("add the host to the platform, or: node-replace, kubectl delete node");
const NODE_READY_RULE: Rule = rule(alarms::NODE_READY.check, Severity::High, "pods run on ready nodes alone")
    .failure("the node is not ready")
    .fix("journalctl -u kubelet -u containerd on that host");
const PRESSURE_RULE: Rule =
    rule("node-pressure", Severity::Medium, "under pressure, a node evicts pods and accepts no new ones")
        .failure("the node is under pressure: it evicts pods, and accepts no new ones");
const CORDONED_RULE: Rule = rule("node-cordoned", Severity::Low, "a cordoned node accepts no new pods")
    .failure("the node is cordoned, and accepts no new pods")
    .fix("kubectl uncordon NODE");
const ROLE_RULE: Rule = rule(
    "node-role",
    Severity::Medium,
    "workloads for control planes select them by this label",
)
.failure("the node's label of a control plane does not match its role")
.fix("kubectl label node NODE node-role.kubernetes.io/control-plane=, or …control-plane- to take it away");
const TAINT_RULE: Rule = rule(
    "node-taint",
    Severity::Medium,
    "the taint keeps pods away from control planes that are no workers, and from no other node",
).failure("the node's taint of a control plane does not match its roles")
.fix("kubectl taint node NODE node-role.kubernetes.io/control-plane:NoSchedule, with a - behind it to take it away");

const CONTROL_PLANE_TAINT: &str = "node-role.kubernetes.io/control-plane";

pub(super) fn check(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let pairing = Pairing::new(platform, nodes);
    let mut findings = Vec::new();
    for host in node_hosts(platform) {
        match pairing.node(host) {
            None => findings.push(MISSING_NODE_RULE.finding(&host.name, Status::Fail)),
            Some(node) => {
                findings.extend(check_health(node));
                findings.extend([check_role(node, host), check_taint(node, host)]);
            }
        }
    }

    for node in nodes {
        if !pairing.host(&node.metadata.name).is_some_and(is_node_host) {
            findings.push(EXTRA_NODE_RULE.finding(&node.metadata.name, Status::Fail));
            findings.extend(check_health(node));
        }
    }
    findings
}

fn check_health(node: &Node) -> Vec<Finding> {
    let name = &node.metadata.name;
    let ready = match node.ready_condition() {
        Some(ready) if ready.status == "True" => {
            NODE_READY_RULE.finding(name, Status::Pass).with_current("ready")
        }
        Some(ready) => NODE_READY_RULE
            .finding(name, Status::Fail)
            .with_current(format!("{}: {}", ready.reason, ready.message)),
        None => NODE_READY_RULE.finding(name, Status::Fail).with_current("its kubelet has never reported"),
    };

    let mut findings = vec![ready.with_expected("ready")];
    let pressures = node.status.conditions.iter().filter(|condition| {
        let kind = condition.kind.as_str();
        (kind.ends_with("Pressure") || kind == "NetworkUnavailable") && condition.status == "True"
    });
    let pressures = comma_list(pressures.map(|condition| &condition.kind));
    if !pressures.is_empty() {
        findings.push(PRESSURE_RULE.finding(name, Status::Fail).with_current(pressures));
    }

    if node.spec.unschedulable {
        findings.push(CORDONED_RULE.finding(name, Status::Warn));
    }
    findings
}

fn check_role(node: &Node, host: &Host) -> Finding {
    let label = |is_control_plane: bool| if is_control_plane { "control-plane" } else { "none" };
    let has_role_label = node.is_control_plane();
    let should_have_label = host.has_role(Role::ControlPlane);
    ROLE_RULE
        .pass_if(&host.name, has_role_label == should_have_label)
        .with_current(label(has_role_label))
        .with_expected(label(should_have_label))
}

fn check_taint(node: &Node, host: &Host) -> Finding {
    let has_taint =
        node.spec.taints.iter().any(|taint| taint.key == CONTROL_PLANE_TAINT && taint.effect == "NoSchedule");
    let should_have_taint = host.has_role(Role::ControlPlane) && !host.has_role(Role::Worker);
    let label = |is_tainted: bool| if is_tainted { "NoSchedule" } else { "none" };
    TAINT_RULE
        .pass_if(&host.name, has_taint == should_have_taint)
        .with_current(label(has_taint))
        .with_expected(label(should_have_taint))
}
