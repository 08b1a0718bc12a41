//! Tests that each fault produces its finding and no other.

use std::time::Duration;

use clap::ValueEnum;
use cluster_records::VipVerdict;
use records::{Finding, Status};
use serde_json::{Value, json};

use super::fixtures::{NOW, healthy_snapshot, node, nodes, platform, server, snapshot_with_nodes};
use crate::CheckGroup;
use crate::external::ExternalRecords;
use crate::snapshot::{FetchError, Snapshot};

const MAX_SKEW: Duration = Duration::from_secs(2);

fn all_findings(snapshot: &Snapshot, external: &ExternalRecords) -> Vec<Finding> {
    super::findings(&platform(), snapshot, external, CheckGroup::value_variants(), MAX_SKEW)
}

/// Returns the applicable findings that do not pass, as `STATUS CHECK TARGET`.
fn problems(snapshot: &Snapshot) -> Vec<String> {
    non_passing_findings(snapshot, &ExternalRecords::default())
        .into_iter()
        .filter(|line| !line.starts_with("NotApplicable"))
        .collect()
}

fn non_passing_findings(snapshot: &Snapshot, external: &ExternalRecords) -> Vec<String> {
    let findings =
        all_findings(snapshot, external).into_iter().filter(|finding| finding.status != Status::Pass);
    findings.map(|finding| format!("{:?} {} {}", finding.status, finding.check, finding.target)).collect()
}

/// Returns the problems of the example cluster after `change` is applied to one node.
fn problems_with_node(name: &str, change: impl Fn(&mut Value)) -> Vec<String> {
    let mut nodes = nodes();
    nodes.iter_mut().filter(|node| node["metadata"]["name"] == name).for_each(change);
    problems(&snapshot_with_nodes(nodes))
}

#[test]
fn healthy_cluster_passes_all_checks() {
    assert_eq!(problems(&healthy_snapshot()), Vec::<String>::new());
    let checks = all_findings(&healthy_snapshot(), &ExternalRecords::default());
    assert_eq!(checks.iter().filter(|finding| finding.status == Status::NotApplicable).count(), 2);
}

#[test]
fn reports_missing_and_extra_nodes() {
    let mut cluster_nodes = nodes();
    cluster_nodes.retain(|node| node["metadata"]["name"] != "w2");
    assert_eq!(problems(&snapshot_with_nodes(cluster_nodes.clone())), ["Fail node-missing w2"]);
    cluster_nodes.push(node("w9", "10.77.0.39", 39));
    assert_eq!(problems(&snapshot_with_nodes(cluster_nodes)), ["Fail node-missing w2", "Fail node-extra w9"]);
}

#[test]
fn pairs_a_node_with_its_host_by_whole_labels() {
    let rename = |name: &'static str| move |node: &mut Value| node["metadata"]["name"] = name.into();
    let pairing_problems = |name| {
        let mut problems = problems_with_node("w1", rename(name));
        problems.retain(|line| line.contains("node-missing") || line.contains("node-extra"));
        problems
    };
    assert_eq!(pairing_problems("w1.site.example"), Vec::<String>::new());
    assert_eq!(pairing_problems("w10"), ["Fail node-missing w1", "Fail node-extra w10"]);
    assert_eq!(pairing_problems("lb1"), ["Fail node-missing w1", "Fail node-extra lb1"]);
}

#[test]
fn finds_overlapping_pod_networks_of_nodes_that_are_not_neighbours() {
    let mut cluster_nodes = nodes();
    cluster_nodes[0]["spec"]["podCIDRs"] = json!(["10.244.201.0/24"]);
    cluster_nodes[2]["spec"]["podCIDRs"] = json!(["10.244.202.0/24"]);
    cluster_nodes[4]["spec"]["podCIDRs"] = json!(["10.244.200.0/23"]);
    assert_eq!(problems(&snapshot_with_nodes(cluster_nodes)), ["Fail pod-cidr-overlap w2"]);
}

#[test]
fn reports_not_ready_pressured_and_cordoned_nodes() {
    let mark_not_ready = |node: &mut Value| {
        node["status"]["conditions"] =
            json!([{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]);
    };
    assert_eq!(problems_with_node("w1", mark_not_ready), ["Fail node-ready w1", "Unknown node-clock w1"]);

    let under_pressure = |node: &mut Value| node["status"]["conditions"][0]["status"] = "True".into();
    assert_eq!(problems_with_node("w1", under_pressure), ["Fail node-pressure w1"]);
    assert_eq!(
        problems_with_node("w1", |node| node["spec"]["unschedulable"] = true.into()),
        ["Warn node-cordoned w1"]
    );
}

#[test]
fn reports_wrong_roles_and_taints() {
    assert_eq!(problems_with_node("cp1", |node| node["spec"]["taints"] = json!([])), ["Fail node-taint cp1"]);
    assert_eq!(
        problems_with_node("cp1", |node| node["metadata"]["labels"] = json!({})),
        ["Fail node-role cp1"]
    );
}

#[test]
fn reports_version_mismatch_and_skew() {
    let with_kubelet = |version: &'static str| {
        problems_with_node("w1", move |node| node["status"]["nodeInfo"]["kubeletVersion"] = version.into())
    };
    assert_eq!(with_kubelet("v1.36.2"), ["Fail kubelet-version w1"]);
    assert_eq!(with_kubelet("v1.33.9"), ["Fail kubelet-version w1"]);
    assert_eq!(with_kubelet("v1.32.9"), ["Fail kubelet-version w1", "Fail kubelet-skew w1"]);
    assert_eq!(with_kubelet("v1.37.0"), ["Fail kubelet-version w1", "Fail kubelet-skew w1"]);
    assert_eq!(with_kubelet(""), ["Unknown kubelet-version w1"]);

    let mut skewed_snapshot = healthy_snapshot();
    skewed_snapshot.servers[0].version.as_mut().unwrap().git_version = "v1.34.0".to_owned();
    let actual = problems(&skewed_snapshot);
    assert_eq!(actual[..2], ["Fail api-version cp1", "Fail api-skew cluster"]);
    assert_eq!(actual.len(), 7, "every kubelet is newer than cp1's API server: {actual:?}");
}

#[test]
fn reports_wrong_node_addresses_and_pod_cidrs() {
    let with_address = |address: &'static str| {
        problems_with_node("w1", move |node| node["status"]["addresses"][0]["address"] = address.into())
    };
    assert_eq!(with_address("10.77.0.99"), ["Fail node-address w1"]);
    assert_eq!(with_address("10.77.0.100"), ["Fail node-address w1", "Fail vip-internal-ip w1"]);
    assert_eq!(
        problems_with_node("w1", |node| node["status"]["addresses"] = Value::Null),
        ["Fail node-address w1"]
    );

    assert_eq!(
        problems_with_node("w1", |node| node["spec"]["podCIDRs"] = json!(["10.245.0.0/24"])),
        ["Fail pod-cidr w1"]
    );
    assert_eq!(problems_with_node("w1", |node| node["spec"]["podCIDRs"] = json!(["10.244.0.0/17"])).len(), 4);
    assert_eq!(problems_with_node("w1", |node| node["spec"]["podCIDRs"] = Value::Null), ["Warn pod-cidr w1"]);
}

#[test]
fn reports_unready_and_unreachable_api_servers() {
    let mut unready_snapshot = healthy_snapshot();
    let health = unready_snapshot.servers[1].health.as_mut().unwrap();
    health.ok = false;
    health.failed_checks = vec!["etcd".to_owned()];
    health.passed_checks = vec![];
    assert_eq!(problems(&unready_snapshot), ["Fail api-ready cp2", "Fail etcd-reached cp2"]);

    let findings = all_findings(&unready_snapshot, &ExternalRecords::default());
    let ready_finding =
        findings.iter().find(|finding| finding.check == "api-ready" && finding.target == "cp2").unwrap();
    assert_eq!(ready_finding.current.as_deref(), Some("failed: etcd"));

    let mut unreachable_snapshot = healthy_snapshot();
    let error = FetchError { message: "connection refused".to_owned(), is_not_found: false };
    unreachable_snapshot.servers[1].health = Err(error.clone());
    unreachable_snapshot.servers[1].version = Err(error.clone());
    unreachable_snapshot.servers[1].date = None;
    assert_eq!(
        problems(&unreachable_snapshot),
        [
            "Unknown api-version cp2",
            "Fail api-ready cp2",
            "Unknown etcd-reached cp2",
            "Unknown api-clock cp2"
        ]
    );
    unreachable_snapshot = healthy_snapshot();
    unreachable_snapshot.vips[0].health = Err(error);
    assert_eq!(problems(&unreachable_snapshot), ["Fail vip-api 10.77.0.100"]);
}

fn vip_holder_problems(records: &[(&str, bool, VipVerdict)]) -> Vec<String> {
    let vips = records.iter().map(|(host, local, verdict)| {
        let record =
            json!({"record": "vip", "vip": "10.77.0.100", "verdict": verdict, "local": local, "holders": []});
        (Some((*host).to_owned()), serde_json::from_value(record).unwrap())
    });
    let external = ExternalRecords { vips: Some(vips.collect()), etcd: None };
    non_passing_findings(&healthy_snapshot(), &external)
        .into_iter()
        .filter(|line| line.contains("vip-holder"))
        .collect()
}

#[test]
fn requires_exactly_one_vip_holder() {
    use VipVerdict as V;

    assert_eq!(vip_holder_problems(&[("lb1", true, V::One), ("lb2", false, V::One)]), Vec::<String>::new());
    let holder_failure = ["Fail vip-holder 10.77.0.100"];
    assert_eq!(
        vip_holder_problems(&[("lb1", true, V::Duplicate), ("lb2", true, V::Duplicate)]),
        holder_failure
    );
    assert_eq!(vip_holder_problems(&[("lb1", true, V::One), ("lb2", true, V::One)]), holder_failure);
    assert_eq!(vip_holder_problems(&[("lb1", false, V::None), ("lb2", false, V::None)]), holder_failure);
    assert_eq!(vip_holder_problems(&[("lb1", true, V::Stale), ("lb2", false, V::One)]), holder_failure);
    assert_eq!(vip_holder_problems(&[("w1", true, V::One)]), holder_failure);
    assert_eq!(vip_holder_problems(&[]), ["Unknown vip-holder 10.77.0.100"]);
}

#[test]
fn forwards_etcd_check_findings() {
    let quorum = |status: &str| -> Finding {
        serde_json::from_value(
            json!({"record": "finding", "tool": "etcd-check", "target": "cluster", "check": "quorum",
            "status": status, "severity": "critical", "why": "w", "current": "2 of 3 voters answer"}),
        )
        .unwrap()
    };

    let etcd_problems = |findings: Vec<Finding>| {
        non_passing_findings(
            &healthy_snapshot(),
            &ExternalRecords { vips: None, etcd: Some((vec![], findings)) },
        )
        .into_iter()
        .filter(|line| line.contains("etcd"))
        .collect::<Vec<_>>()
    };

    assert_eq!(etcd_problems(vec![quorum("pass")]), Vec::<String>::new());
    assert_eq!(etcd_problems(vec![quorum("fail")]), ["Fail etcd-quorum cluster"]);
    let stale_member_finding =
        Finding { check: "stale-member".to_owned(), target: "cp9".to_owned(), ..quorum("fail") };
    assert_eq!(etcd_problems(vec![quorum("pass"), stale_member_finding]), ["Fail etcd-found cp9"]);
    assert_eq!(etcd_problems(vec![]), ["Unknown etcd-quorum cluster"]);
}

#[test]
fn reports_broken_coredns_deployment_service_and_endpoints() {
    let mut degraded_snapshot = healthy_snapshot();
    degraded_snapshot.coredns.as_mut().unwrap().status.ready_replicas = 1;
    assert_eq!(problems(&degraded_snapshot), ["Fail coredns-ready kube-system/coredns"]);
    degraded_snapshot.coredns.as_mut().unwrap().spec.replicas = None;
    assert_eq!(problems(&degraded_snapshot), ["Warn coredns-ready kube-system/coredns"]);

    let mut no_endpoints = healthy_snapshot();
    no_endpoints.dns_endpoints = Ok(vec![]);
    assert_eq!(problems(&no_endpoints), ["Fail dns-endpoints kube-system/kube-dns"]);

    let mut bad_service = healthy_snapshot();
    bad_service.dns_service.as_mut().unwrap().spec.cluster_ips = vec!["10.97.0.10".to_owned()];
    assert_eq!(problems(&bad_service), ["Fail dns-service kube-system/kube-dns"]);
    bad_service.dns_service = Err(FetchError { message: "answered 404".to_owned(), is_not_found: true });
    assert_eq!(problems(&bad_service), ["Fail dns-service kube-system/kube-dns"]);
}

#[test]
fn checks_calico_pools_and_readiness() {
    let pools = |cidrs: &[&str]| {
        let mut snapshot = healthy_snapshot();
        let pools = cidrs.iter().map(|cidr| json!({"spec": {"cidr": cidr}}));
        snapshot.pools = Ok(serde_json::from_value(pools.collect()).unwrap());
        problems(&snapshot)
    };
    assert_eq!(pools(&["10.244.0.0/16", "fd00::/48"]), Vec::<String>::new());
    assert_eq!(pools(&["10.244.0.0/17", "10.244.128.0/17"]), ["Warn calico-pool cluster"]);

    for cidrs in [&["192.168.0.0/16"][..], &[], &["10.244.0.0/16", "192.168.0.0/16"], &["10.0.0.0/8"]] {
        assert_eq!(pools(cidrs), ["Fail calico-pool cluster"], "{cidrs:?}");
    }

    let mut partly_ready = healthy_snapshot();
    partly_ready.calico.as_mut().unwrap().status.number_ready = 4;
    assert_eq!(problems(&partly_ready), ["Fail calico-ready calico-node"]);

    let mut no_pools = healthy_snapshot();
    no_pools.pools = Err(FetchError { message: "answered 404".to_owned(), is_not_found: true });
    assert_eq!(problems(&no_pools), ["Unknown calico-pool cluster"]);
}

#[test]
fn only_pools_for_pods_are_compared_with_the_platform() {
    let with_pool = |cidr: &str, uses: &[&str]| {
        let mut snapshot = healthy_snapshot();
        let pool = json!({"spec": {"cidr": cidr, "allowedUses": uses}});
        snapshot.pools.as_mut().unwrap().push(serde_json::from_value(pool).unwrap());
        snapshot
    };
    for uses in ["LoadBalancer", "Tunnel"] {
        assert_eq!(problems(&with_pool("192.0.2.0/28", &[uses])), Vec::<String>::new(), "{uses}");
    }

    assert_eq!(problems(&with_pool("192.0.2.0/28", &["Tunnel", "Workload"])), ["Fail calico-pool cluster"]);
    let mut without_pods = with_pool("10.244.0.0/16", &["LoadBalancer"]);
    without_pods.pools.as_mut().unwrap().retain(|pool| !pool.spec.allowed_uses.is_empty());
    assert_eq!(problems(&without_pods), ["Fail calico-pool cluster"]);
}

#[test]
fn reports_clock_skew() {
    let mut skewed_snapshot = healthy_snapshot();
    skewed_snapshot.servers[2] = server("cp3");
    skewed_snapshot.servers[2].date = Some((NOW + Duration::from_secs(104), NOW + Duration::from_secs(100)));
    assert_eq!(problems(&skewed_snapshot), ["Fail api-clock cp3"]);

    let with_renew_time = |text: &str| {
        let mut snapshot = healthy_snapshot();
        snapshot.leases.as_mut().unwrap()[3].spec.renew_time = Some(text.to_owned());
        problems(&snapshot)
    };
    assert_eq!(with_renew_time("1970-01-01T00:01:41Z"), Vec::<String>::new());
    assert_eq!(with_renew_time("1970-01-01T00:01:43Z"), ["Fail node-clock w1"]);
    assert_eq!(with_renew_time("1970-01-01T00:01:19Z"), Vec::<String>::new());
    assert_eq!(with_renew_time("1970-01-01T00:01:17Z"), ["Fail node-clock w1"]);
    assert_eq!(with_renew_time("nonsense"), ["Unknown node-clock w1"]);
}

#[test]
fn reports_an_unavailable_node_list_once() {
    let mut snapshot = healthy_snapshot();
    snapshot.nodes = Err(FetchError { message: "no answer in time".to_owned(), is_not_found: false });
    assert_eq!(problems(&snapshot), ["Unknown nodes cluster"]);
}

#[test]
fn checks_the_version_of_a_node_with_a_fully_qualified_name() {
    let actual = problems_with_node("w1", |node| {
        node["metadata"]["name"] = json!("w1.dc.test");
        node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.36.1");
    });
    assert_eq!(actual, ["Fail kubelet-version w1.dc.test"]);
}

#[test]
fn calico_settings_that_differ_from_the_platform_are_reported() {
    let with_settings = |block_size: u8, vxlan: &str, tag: &str, method: &str| {
        let mut snapshot = healthy_snapshot();
        let pool = json!([{"metadata": {"name": "pool"},
            "spec": {"cidr": "10.244.0.0/16", "blockSize": block_size, "vxlanMode": vxlan}}]);
        snapshot.pools = Ok(serde_json::from_value(pool).unwrap());
        let spec = json!({"template": {"spec": {"containers": [{"name": "calico-node",
            "image": format!("mirror.test:5000/calico/node:{tag}"),
            "env": [{"name": "IP_AUTODETECTION_METHOD", "value": method}]}]}}});
        snapshot.calico.as_mut().unwrap().spec = serde_json::from_value(spec).unwrap();
        problems(&snapshot)
    };

    assert_eq!(with_settings(26, "CrossSubnet", "v3.31.7", "kubernetes-internal-ip"), Vec::<String>::new());
    let expected = [
        "Fail calico-block-size pool",
        "Fail calico-encap pool",
        "Fail calico-version calico-node",
        "Fail calico-autodetect calico-node",
    ];
    assert_eq!(with_settings(24, "Never", "v3.29.0", "first-found"), expected);

    let wireguard_problems = problems_with_node("w1", |node| {
        node["metadata"]["annotations"] = json!({"projectcalico.org/WireguardPublicKey": "k"});
    });
    assert_eq!(wireguard_problems, ["Fail calico-wireguard w1"]);
}
