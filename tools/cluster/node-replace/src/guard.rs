//! Safety checks that decide whether the cluster can lose a node. They perform no I/O.

use std::net::IpAddr;

use etcd::{Member, Quorum};
use kubernetes::Pod;
use platform::{Host, Platform, Role};

use crate::cluster::{ClusterState, EtcdState};
use crate::identify::is_host;
use crate::journal;

/// A failed safety check: the error code for the step record, the reason, and a hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: &'static str,
    pub(crate) reason: String,
    pub(crate) hint: Option<&'static str>,
}

fn guard_refusal(reason: String) -> Refusal {
    Refusal { code: "guard", reason, hint: None }
}

/// Builds the refusal for a cluster or node that does not match the journal or the platform document.
pub(crate) fn other_target_refusal(reason: String) -> Refusal {
    let hint = Some("check --kubeconfig and --node; for another cluster or node, use another --journal");
    Refusal { code: "other-target", reason, hint }
}

/// Returns the pods to evict. `DaemonSet` pods would be recreated, and static pods belong to the kubelet.
pub(crate) fn evictable_pods(pods: &[Pod]) -> impl Iterator<Item = &Pod> {
    pods.iter().filter(|pod| !pod.is_mirror() && !pod.is_daemon_set_pod())
}

/// Finds the host's etcd member: by `peer_url` if given, otherwise by a peer URL that points to the host.
pub(crate) fn find_member<'a>(
    etcd: &'a EtcdState,
    platform: &Platform,
    host: &Host,
    peer_url: Option<&str>,
) -> Result<Option<&'a Member>, Refusal> {
    if let Some(url) = peer_url {
        let member = etcd.members.find_by_peer_url(url);
        return member
            .map(Some)
            .ok_or_else(|| guard_refusal(format!("no member of etcd has the peer URL {url}")));
    }
    let is_on_host = |member: &&Member| member.peer_hosts().any(|peer| is_host(platform, host, peer));
    let is_named = |member: &&Member| member.name.as_ref().is_some_and(|name| is_host(platform, host, name));
    let candidates: Vec<_> = etcd.members.list.iter().filter(is_on_host).collect();
    let hint = Some("name the right one with --peer-url; etcd-check lists them");
    match candidates.as_slice() {
        [] => match etcd.members.list.iter().find(is_named) {
            // A matching name is not enough: the member may be the successor, on another machine.
            Some(same_name) => Err(Refusal {
                hint,
                ..guard_refusal(format!(
                    "etcd has a member named {}, but at {}, which is not an address of the host",
                    host.name,
                    same_name.peer_urls.join(", ")
                ))
            }),
            None => Ok(None),
        },
        [only] => Ok(Some(only)),
        several => {
            let urls: Vec<_> = several.iter().flat_map(|member| member.peer_urls.clone()).collect();
            Err(Refusal {
                hint,
                ..guard_refusal(format!("several members of etcd are at the host: {}", urls.join(", ")))
            })
        }
    }
}

fn quorum_refusal(reason: String) -> Refusal {
    let hint = Some("bring a member back first; etcd-check shows what is wrong with each");
    Refusal { code: "quorum", reason, hint }
}

/// Checks that a majority of etcd's voters is alive.
pub(crate) fn check_majority(etcd: &EtcdState) -> Result<Quorum, Refusal> {
    let voters: Vec<u64> = etcd.members.voters().map(|member| member.id).collect();
    let alive_count = voters.iter().filter(|id| etcd.alive_ids.contains(id)).count();
    let current_quorum = Quorum { voters: voters.len(), alive: alive_count };
    if current_quorum.is_met() {
        return Ok(current_quorum);
    }
    let voters = current_quorum.voters;
    Err(quorum_refusal(format!(
        "{alive_count} of {voters} voters of etcd follow a leader: nothing can be changed"
    )))
}

/// Checks that etcd keeps its quorum without member `id`.
pub(crate) fn check_quorum_without(etcd: &EtcdState, id: u64) -> Result<Quorum, Refusal> {
    let current_quorum = check_majority(etcd)?;
    let is_voter = etcd.members.voters().any(|member| member.id == id);
    let quorum_after_removal =
        if is_voter { current_quorum.after_removal_of(etcd.alive_ids.contains(&id)) } else { current_quorum };
    if quorum_after_removal.is_met() {
        return Ok(quorum_after_removal);
    }
    let (alive, voters) = (quorum_after_removal.alive, quorum_after_removal.voters);
    Err(quorum_refusal(format!("without it {alive} of {voters} voters of etcd would be alive")))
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
            ..guard_refusal(format!("the kubeconfig points to {}, the node to be removed", host.name))
        });
    }
    if let Some((etcd, member)) = state.etcd.as_ref().zip(member)
        && etcd.members.find_by_id(member.numeric_id()).is_some()
    {
        check_quorum_without(etcd, member.numeric_id())?;
    }
    let Some(node) = &state.node else { return Ok(()) };
    if host.has_role(Role::ControlPlane) && state.other_ready_control_planes == 0 {
        return Err(guard_refusal(format!("no control plane other than {} is ready", host.name)));
    }
    if force {
        return Ok(());
    }
    let format_pods = |pods: &[&Pod]| {
        let pod_names: Vec<_> = pods.iter().take(5).map(|pod| pod.namespaced_name()).collect();
        let overflow_note =
            if pods.len() > 5 { format!(" and {} more", pods.len() - 5) } else { String::new() };
        format!("{}{overflow_note}", pod_names.join(", "))
    };
    let pods_to_evict: Vec<_> = evictable_pods(&state.pods).collect();
    if node.is_unreachable() && !pods_to_evict.is_empty() {
        return Err(Refusal {
            hint: Some("make sure its machine is off, then use --force"),
            ..guard_refusal(format!(
                "{} does not answer: {} would never be confirmed as gone",
                host.name,
                format_pods(&pods_to_evict)
            ))
        });
    }
    let unmanaged_pods: Vec<_> = pods_to_evict
        .iter()
        .filter(|pod| pod.metadata.controller().is_none() && !pod.is_finished())
        .copied()
        .collect();
    if !unmanaged_pods.is_empty() {
        return Err(Refusal {
            hint: Some("--force deletes them anyway"),
            ..guard_refusal(format!("nothing would recreate these pods: {}", format_pods(&unmanaged_pods)))
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::Members;
    use kubernetes::Node;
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
    fn finds_a_member_by_peer_url_and_never_by_name_alone() {
        let cluster = etcd_state(3, &[1, 2, 3]);
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap().unwrap().id, 2);
        assert_eq!(find_member(&cluster, &example_platform(), &host("w1"), None), Ok(None));
        let mut moved_member_state = cluster.clone();
        moved_member_state.members.list[1].peer_urls = vec!["https://10.77.0.29:2380".into()];
        assert_eq!(
            find_member(&moved_member_state, &example_platform(), &host("cp2"), None).unwrap_err().code,
            "guard"
        );
        let by_url = find_member(
            &moved_member_state,
            &example_platform(),
            &host("cp2"),
            Some("https://10.77.0.29:2380"),
        );
        assert_eq!(by_url.unwrap().unwrap().id, 2);
        assert!(
            find_member(
                &moved_member_state,
                &example_platform(),
                &host("cp2"),
                Some("https://10.77.0.28:2380")
            )
            .is_err()
        );
        let mut ambiguous_state = cluster.clone();
        ambiguous_state.members.list[2].peer_urls = vec!["https://10.77.0.22:3380".into()];
        assert!(
            find_member(&ambiguous_state, &example_platform(), &host("cp2"), None)
                .unwrap_err()
                .reason
                .contains("several")
        );
    }

    #[test]
    fn finds_a_member_by_the_fully_qualified_host_name() {
        let mut cluster = etcd_state(3, &[1, 2, 3]);
        cluster.members.list[1].name = Some("cp2.dc.test".into());
        cluster.members.list[1].peer_urls = vec!["https://cp2.dc.test:2380".into()];
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap().unwrap().id, 2);
        cluster.members.list[1].peer_urls = vec!["https://10.77.0.29:2380".into()];
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap_err().code, "guard");
    }

    #[test]
    fn finds_an_unstarted_member_without_a_name() {
        let mut unstarted_member_state = etcd_state(3, &[1, 3]);
        unstarted_member_state.members.list[1].name = None;
        assert_eq!(
            find_member(&unstarted_member_state, &example_platform(), &host("cp2"), None)
                .unwrap()
                .unwrap()
                .id,
            2
        );
    }

    #[test]
    fn allows_removal_only_if_a_majority_remains() {
        for (count, alive, removed, is_allowed) in [
            (3, &[1, 2, 3][..], 2, true),
            (3, &[1, 3], 2, true),
            (3, &[1, 2], 2, false),
            (3, &[1], 2, false),
            (5, &[1, 2, 3], 4, true),
            (5, &[1, 2, 3], 1, false),
            (2, &[1, 2], 2, true),
            (2, &[1], 2, false),
            (1, &[1], 1, false),
        ] {
            let result = check_quorum_without(&etcd_state(count, alive), removed);
            assert_eq!(result.is_ok(), is_allowed, "{count} {alive:?} {removed}: {result:?}");
            assert!(result.is_ok() || result.unwrap_err().code == "quorum");
        }
        let mut state_with_learner = etcd_state(3, &[1, 2]);
        state_with_learner.members.list[2].is_learner = true;
        assert!(check_quorum_without(&state_with_learner, 3).is_ok());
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
