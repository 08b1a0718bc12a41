//! Safety checks that decide whether the cluster can lose a node. They perform no I/O.

use std::net::IpAddr;

use maintenance::identify::is_host;
use maintenance::quorum::check_quorum_without;
use maintenance::{Refusal, drain};
use platform::{Host, Platform, Role};

use crate::cluster::ClusterState;
use crate::journal;

/// The hint for a cluster or node that does not match the journal or the platform document.
pub(crate) const OTHER_TARGET_HINT: &str =
    "check --kubeconfig and --node; for another cluster or node, use another --journal";

/// Builds the refusal for a cluster or node that does not match the journal or the platform document.
pub(crate) fn other_target_refusal(reason: String) -> Refusal {
    Refusal::new("other-target", reason).with_hint(OTHER_TARGET_HINT)
}

/// Returns the host that a kubeconfig's server points to. A loopback server is this machine, by its short
/// hostname.
pub(crate) fn api_server_host(server: &str, hostname: &str) -> String {
    let is_loopback =
        server == "localhost" || server.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let short_hostname = hostname.trim().split('.').next().unwrap_or_default();
    if is_loopback { short_hostname.to_lowercase() } else { server.to_owned() }
}

/// Checks that the cluster can lose the node. Checks for a member or node that is already removed are
/// skipped.
pub(crate) fn check_removal(
    state: &ClusterState,
    platform: &Platform,
    host: &Host,
    api_host: &str,
    member: Option<&journal::Member>,
    force: bool,
) -> Result<(), Refusal> {
    if is_host(platform, host, api_host) {
        return Err(Refusal {
            hint: Some("use one whose server is another control plane, or the virtual address"),
            ..Refusal::guard(format!("the kubeconfig points to {}, the node to be removed", host.name))
        });
    }
    if let Some((etcd, member)) = state.etcd.as_ref().zip(member)
        && etcd.members.find_by_id(member.numeric_id()).is_some()
    {
        check_quorum_without(etcd, member.numeric_id())?;
    }

    let Some(node) = &state.node else { return Ok(()) };
    if host.has_role(Role::ControlPlane) && state.other_ready_control_planes == 0 {
        return Err(Refusal::guard(format!("no control plane other than {} is ready", host.name)));
    }

    let policy = &platform.maintenance.drain;
    // The files of a dead node are lost already.
    if !policy.delete_emptydir_data && !node.is_unreachable() {
        drain::check_no_empty_dirs(&state.pods)?;
    }
    if force || (policy.force && !node.is_unreachable()) {
        return Ok(());
    }
    drain::check_evictable(&host.name, node, &state.pods)
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::{Member, Members};
    use kubernetes::Node;
    use maintenance::survey::EtcdState;
    use serde_json::json;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    fn example_platform() -> Platform {
        platform::parse(PLATFORM).unwrap()
    }

    fn host(name: &str) -> Host {
        example_platform().host(name).unwrap().clone()
    }

    /// Builds `count` members at the addresses of cp1, cp2 and so on, of which those in `alive` are up.
    fn etcd_state(count: u64, alive: &[u64]) -> EtcdState {
        let list = (1..=count).map(|id| Member {
            id,
            name: Some(format!("cp{id}")),
            peer_urls: vec![format!("https://10.77.0.2{id}:2380")],
            client_urls: vec![],
            is_learner: false,
        });
        EtcdState {
            members: Members { cluster_id: 7, list: list.collect() },
            alive_ids: alive.to_vec(),
            leader_id: alive.first().copied(),
            leaderless_count: 0,
            urls: vec![],
        }
    }

    fn journal_member(id: u64) -> journal::Member {
        journal::Member { id: format!("{id:x}"), cluster: "7".into(), peer_urls: vec![] }
    }

    fn cluster_state(ready: &str, pods: serde_json::Value) -> ClusterState {
        let node: Node = serde_json::from_value(json!({"metadata": {"name": "cp2"},
            "status": {"conditions": [{"type": "Ready", "status": ready}]}}))
        .unwrap();
        ClusterState {
            node: Some(node),
            pods: serde_json::from_value(pods).unwrap(),
            other_ready_control_planes: 2,
            cluster_id: String::new(),
            etcd: Some(etcd_state(3, &[1, 2, 3])),
        }
    }

    fn pod(name: &str, owner: Option<&str>) -> serde_json::Value {
        let owners: Vec<_> =
            owner.iter().map(|kind| json!({"kind": kind, "name": "o", "controller": true})).collect();
        json!({"metadata": {"name": name, "namespace": "n", "ownerReferences": owners}, "status": {"phase": "Running"}})
    }

    #[test]
    fn refuses_the_last_control_plane_and_the_kubeconfig_server() {
        let check = |state: &ClusterState, api_host: &str| {
            check_removal(state, &example_platform(), &host("cp2"), api_host, Some(&journal_member(2)), false)
        };
        let healthy_state = cluster_state("True", json!([pod("a", Some("ReplicaSet"))]));
        assert_eq!(check(&healthy_state, "10.77.0.100"), Ok(()));
        assert!(check(&healthy_state, "10.77.0.22").unwrap_err().reason.contains("the node to be removed"));
        assert!(check(&healthy_state, "cp2").is_err() && check(&healthy_state, "CP2.dc.test").is_err());
        for loopback in ["127.0.0.1", "::1", "localhost"] {
            assert!(check(&healthy_state, &api_server_host(loopback, "CP2.lan\n")).is_err(), "{loopback}");
            assert_eq!(check(&healthy_state, &api_server_host(loopback, "cp1\n")), Ok(()));
        }

        let last_control_plane =
            ClusterState { other_ready_control_planes: 0, ..cluster_state("True", json!([])) };
        assert!(
            check(&last_control_plane, "10.77.0.100")
                .unwrap_err()
                .reason
                .contains("no control plane other than")
        );

        assert!(
            check_removal(&last_control_plane, &example_platform(), &host("w1"), "10.77.0.100", None, false)
                .is_ok()
        );
    }

    #[test]
    fn requires_force_for_unmanaged_pods_and_unresponsive_nodes() {
        let check = |state: &ClusterState, force| {
            check_removal(state, &example_platform(), &host("cp2"), "vip", Some(&journal_member(2)), force)
        };
        let unmanaged_pod_state = cluster_state("True", json!([pod("a", None)]));
        assert!(check(&unmanaged_pod_state, false).unwrap_err().reason.contains("n/a"));
        assert_eq!(check(&unmanaged_pod_state, true), Ok(()));

        let unresponsive_state = cluster_state("Unknown", json!([pod("a", Some("ReplicaSet"))]));
        assert!(check(&unresponsive_state, false).unwrap_err().reason.contains("does not answer"));
        assert_eq!(check(&unresponsive_state, true), Ok(()));

        // DaemonSet pods are not evicted, so they need no --force.
        let daemon_set_only = cluster_state("Unknown", json!([pod("a", Some("DaemonSet"))]));
        assert_eq!(check(&daemon_set_only, false), Ok(()));
        let not_ready = cluster_state("False", json!([pod("a", Some("ReplicaSet"))]));
        assert_eq!(check(&not_ready, false), Ok(()));
    }

    #[test]
    fn the_documents_drain_policy_counts() {
        let check = |policy: &str, pod: &serde_json::Value, force| {
            let platform =
                platform::parse(&format!("{PLATFORM}maintenance: {{drain: {{{policy}}}}}")).unwrap();
            check_removal(&cluster_state("True", json!([pod])), &platform, &host("w1"), "vip", None, force)
        };

        let mut with_files = pod("a", Some("ReplicaSet"));
        with_files["spec"] = json!({"volumes": [{"name": "work", "emptyDir": {}}]});

        assert_eq!(check("", &with_files, false), Ok(()));
        assert!(check("delete_emptydir_data: false", &with_files, true).unwrap_err().reason.contains("n/a"));
        assert_eq!(check("force: true", &pod("a", None), false), Ok(()));
    }

    #[test]
    fn force_does_not_override_the_quorum_check() {
        let mut degraded_state = cluster_state("True", json!([]));
        degraded_state.etcd = Some(etcd_state(3, &[1, 2]));
        assert_eq!(
            check_removal(
                &degraded_state,
                &example_platform(),
                &host("cp2"),
                "vip",
                Some(&journal_member(2)),
                true
            )
            .unwrap_err()
            .code,
            "quorum"
        );

        // The member is already removed, so the quorum is not checked.
        assert_eq!(
            check_removal(
                &degraded_state,
                &example_platform(),
                &host("cp2"),
                "vip",
                Some(&journal_member(9)),
                true
            ),
            Ok(())
        );
    }
}
