//! Test fixtures: a healthy cluster, which each test then breaks.

use std::time::{Duration, SystemTime};

use kubernetes::{Health, Version};
use platform::Platform;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::calico_node::CalicoNode;
use crate::snapshot::{ApiServer, FetchResult, Snapshot};

pub(super) const NOW: SystemTime = SystemTime::UNIX_EPOCH;

pub(super) fn platform() -> Platform {
    const PLATFORM_YAML: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
    platform::parse(PLATFORM_YAML).unwrap()
}

fn from_json<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Builds the Node object of a host of the example platform.
pub(super) fn node(name: &str, address: &str, number: u8) -> Value {
    let is_control_plane = name.starts_with("cp");
    json!({
        "metadata": {"name": name, "labels": if is_control_plane { json!({"node-role.kubernetes.io/control-plane": ""}) } else { json!({}) }},
        "spec": {"podCIDRs": [format!("10.244.{number}.0/24")], "taints": if is_control_plane {
            json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]) } else { json!([]) }},
        "status": {
            "conditions": [{"type": "MemoryPressure", "status": "False"}, {"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "nodeInfo": {"kubeletVersion": "v1.36.3"}}})
}

pub(super) fn nodes() -> Vec<Value> {
    let hosts = [("cp1", 21), ("cp2", 22), ("cp3", 23), ("w1", 31), ("w2", 32)];
    hosts.iter().map(|(name, number)| node(name, &format!("10.77.0.{number}"), *number)).collect()
}

pub(super) fn server(name: &str) -> ApiServer {
    let passed_checks = vec!["ping".to_owned(), "etcd".to_owned(), "etcd-readiness".to_owned()];
    ApiServer {
        name: name.to_owned(),
        url: format!("https://{name}:6443"),
        health: Ok(Health { ok: true, status: 200, passed_checks, failed_checks: vec![] }),
        version: Ok(Version { git_version: "v1.36.3".to_owned() }),
        date: Some((NOW + Duration::from_secs(100), NOW + Duration::from_millis(100_500))),
    }
}

pub(super) fn healthy_snapshot() -> Snapshot {
    snapshot_with_nodes(nodes())
}

pub(super) fn snapshot_with_nodes(nodes: Vec<Value>) -> Snapshot {
    let leases = nodes.iter().map(|node| {
        json!({"metadata": {"name": node["metadata"]["name"]},
            "spec": {"leaseDurationSeconds": 40, "renewTime": "1970-01-01T00:01:35.000000Z"}})
    });

    Snapshot {
        leases: from_json::<Vec<_>>(leases.collect()).into_fetched(),
        nodes: from_json::<Vec<_>>(nodes.into()).into_fetched(),
        coredns: from_json::<kubernetes::Deployment>(
            json!({"spec": {"replicas": 2}, "status": {"readyReplicas": 2}}),
        )
        .into_fetched(),
        dns_service: from_json::<kubernetes::Service>(json!({"spec": {"clusterIPs": ["10.96.0.10"]}}))
            .into_fetched(),
        dns_endpoints: from_json::<Vec<_>>(json!([{"endpoints": [{"addresses": ["10.244.31.2"]}]}]))
            .into_fetched(),
        calico: from_json::<CalicoNode>(json!({"status": {"desiredNumberScheduled": 5, "numberReady": 5}}))
            .into_fetched(),
        pools: from_json::<Vec<_>>(json!([{"spec": {"cidr": "10.244.0.0/16"}}])).into_fetched(),
        servers: ["cp1", "cp2", "cp3"].map(server).to_vec(),
        vips: vec![server("10.77.0.100")],
        taken_at: NOW + Duration::from_secs(100),
    }
}

trait IntoFetched: Sized {
    fn into_fetched(self) -> FetchResult<Self> {
        Ok(self)
    }
}

impl<T> IntoFetched for T {}
