use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Builds a ready pod of the workload `KIND/NAME`; without a kind, it has no controller.
fn pod(workload: &str, node: &str) -> Pod {
    let (kind, name) = workload.split_once('/').unwrap_or(("", workload));
    parse(json!({
        "metadata": {"namespace": "shop", "name": name, "uid": name, "labels": {"app": name},
            "ownerReferences": [{"kind": kind, "name": name, "controller": !kind.is_empty()}]},
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}))
}

fn pinned(mut pod: Pod) -> Pod {
    pod.spec.node_selector.insert("host".into(), pod.spec.node_name.clone());
    pod
}

fn budget(name: &str, limit: &str, count: u32) -> DisruptionBudget {
    parse(json!({"metadata": {"namespace": "shop", "name": name},
        "spec": {limit: count, "selector": {"matchLabels": {"app": "web"}}}}))
}

fn cluster(pods: impl Into<Vec<Pod>>) -> Objects {
    let node = |name: &str| {
        parse(json!({"metadata": {"name": name, "labels": {"host": name}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]}}))
    };
    Objects { nodes: vec![node("w1"), node("w2")], pods: pods.into(), ..Objects::default() }
}

fn web(nodes: [&str; 2]) -> [Pod; 2] {
    nodes.map(|node| pod("ReplicaSet/web", node))
}

fn turns() -> Turns {
    let drain = DrainPolicy { timeout: Duration::from_mins(5), ..DrainPolicy::default() };
    Turns { batches: vec![vec!["w1".into()], vec!["w2".into()]], drain: Some(drain), may_reboot: false }
}

fn with_policy(change: impl FnOnce(&mut DrainPolicy)) -> Turns {
    let mut turns = turns();
    change(turns.drain.as_mut().unwrap());
    turns
}

fn summary(objects: &Objects, turns: &Turns) -> String {
    let line = |(node, finding): &NodeFinding| format!("{node} {} {:?}", finding.check, finding.status);
    findings(objects, turns).iter().map(line).collect::<Vec<_>>().join(", ")
}

#[test]
fn spread_replicas_daemon_sets_jobs_and_finished_pods_need_no_finding() {
    let mut finished = pod("once", "w1");
    finished.status.phase = "Succeeded".into();
    let [first, second] = web(["w1", "w2"]);
    let mut objects = cluster([first, second, pod("DaemonSet/cni", "w1"), pod("Job/report", "w2"), finished]);
    objects.budgets = vec![budget("web", "minAvailable", 1)];
    assert_eq!(summary(&objects, &turns()), "");
}

#[test]
fn a_pod_without_a_controller_is_refused_unless_forced_or_not_selected() {
    let mut objects = cluster([pod("debug", "w2")]);
    let refusal = check(&findings(&objects, &turns())).unwrap_err();
    assert_eq!(refusal.message, "refused: nothing would recreate these pods: shop/debug (w2)");
    assert_eq!(summary(&objects, &with_policy(|policy| policy.force = true)), "w2 unmanaged-pod Warn");
    objects.selected = Some(HashSet::new());
    assert_eq!(summary(&objects, &turns()), "");
}

#[test]
fn empty_dirs_and_long_grace_periods_are_named_once_for_a_workload() {
    let mut objects = cluster(web(["w1", "w2"]));
    for pod in &mut objects.pods {
        pod.spec.volumes = parse(json!([{"emptyDir": {}}]));
        pod.spec.termination_grace_period_seconds = Some(600);
    }
    assert_eq!(summary(&objects, &turns()), "w1 empty-dir Warn, w1 slow-termination Warn");
    let strict = with_policy(|policy| (policy.keeps_empty_dirs, policy.grace_period_secs) = (true, Some(30)));
    assert_eq!(summary(&objects, &strict), "w1 empty-dir Fail");
}

#[test]
fn budgets_that_cannot_allow_the_drain_fail() {
    let mut objects = cluster(web(["w1", "w2"]));
    for strict in [budget("web", "minAvailable", 2), budget("web", "maxUnavailable", 0)] {
        objects.budgets = vec![strict];
        assert_eq!(summary(&objects, &turns()), "w1 disruption-budget Fail");
    }
    objects.budgets = vec![budget("one", "minAvailable", 1), budget("two", "minAvailable", 1)];
    assert_eq!(summary(&objects, &turns()), "w1 overlapping-budgets Fail");
    objects.budgets.pop();
    objects.pods = web(["w2", "w2"]).map(pinned).into();
    assert_eq!(summary(&objects, &turns()), "w2 disruption-budget Fail, w2 no-ready-replica Warn");
}

#[test]
fn a_budget_that_an_operator_may_lift_only_warns() {
    let mut only_primary = cluster(web(["w1", "w2"]));
    only_primary.pods[0].metadata.labels.clear();
    let mut custom_kind = cluster([pod("Cluster/web", "w2"), pod("Cluster/web", "w1")]);
    only_primary.budgets = vec![budget("primary", "minAvailable", 1)];
    custom_kind.budgets = vec![budget("all", "maxUnavailable", 0)];
    assert_eq!(summary(&only_primary, &turns()), "w2 disruption-budget Warn");
    assert_eq!(summary(&custom_kind, &turns()), "w1 disruption-budget Warn");
}

#[test]
fn two_brokers_that_cannot_leave_one_node_fail() {
    let mut brokers = cluster(["w1", "w1", "w2"].map(|node| pinned(pod("StrimziPodSet/web", node))));
    brokers.budgets = vec![budget("main", "minAvailable", 2)];
    assert!(summary(&brokers, &turns()).contains("w1 disruption-budget Warn"));
    brokers.budgets[0].metadata.owner_references = parse(json!([{"kind": "Kafka"}]));
    assert!(summary(&brokers, &turns()).contains("w1 disruption-budget Fail"));
}

#[test]
fn workloads_that_lose_all_ready_replicas_are_named() {
    let mut one_ready = cluster(web(["w1", "w2"]));
    one_ready.pods[0].status.conditions.clear();
    assert_eq!(summary(&one_ready, &turns()), "w2 no-ready-replica Warn");

    let together = Turns { batches: vec![vec!["w1".into(), "w2".into()]], ..turns() };
    assert_eq!(summary(&cluster(web(["w1", "w2"])), &together), "w1 no-ready-replica Warn");

    let mut shared = cluster(web(["w1", "w1"]));
    assert_eq!(summary(&shared, &turns()), "w1 shared-turn Warn");
    assert_eq!(
        summary(&shared, &Turns { drain: None, may_reboot: true, ..turns() }),
        "w1 no-ready-replica Warn"
    );
    for pod in &mut shared.pods {
        pod.spec.volumes = parse(json!([{"persistentVolumeClaim": {"claimName": "data"}}]));
    }

    shared.volumes = parse(
        json!([{"spec": {"claimRef": {"namespace": "shop", "name": "data"}, "nodeAffinity": {
        "required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "host", "operator": "In", "values": ["w1"]}]}]}}}}]),
    );
    assert_eq!(summary(&shared, &turns()), "w1 no-ready-replica Warn");
}
