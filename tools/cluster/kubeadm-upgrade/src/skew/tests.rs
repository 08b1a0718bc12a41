use records::Status;
use serde_json::json;

use super::*;
use crate::installation::Daemon;
use crate::versions::v;
use crate::work::tests::{control_plane, target, worker};

const HOSTS: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

/// Returns a platform of this version, in which the hosts of `pins` have versions of their own.
fn platform(version: &str, pins: &[(&str, &str)]) -> Platform {
    let hosts = HOSTS.iter().zip(21..).map(|(name, last)| {
        let role = if name.starts_with("cp") { "control-plane" } else { "worker" };
        let mut host = json!({"name": name, "roles": [role], "ip": format!("192.0.2.{last}")});
        if let Some((_, pin)) = pins.iter().find(|(pinned, _)| pinned == name) {
            host["kubernetes"] = json!(pin);
        }
        host
    });

    let document = json!({
        "version": 1,
        "cluster": {"name": "shop", "kubernetes": version},
        "network": {"node_cidrs": ["192.0.2.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16"},
        "hosts": hosts.collect::<Vec<_>>(),
    });
    platform::parse(&document.to_string()).unwrap()
}

fn cluster(version: &str, etcd: &str) -> Cluster {
    let on =
        |hosts: &[&str], version: &str| hosts.iter().map(|name| ((*name).to_owned(), v(version))).collect();
    Cluster {
        config: json!({"apiVersion": "kubeadm.k8s.io/v1beta4", "kubernetesVersion": format!("v{version}")}),
        api_servers: on(&HOSTS[..3], version),
        etcd_members: on(&HOSTS[..3], etcd),
        kubelets: on(&HOSTS, version),
    }
}

/// Returns `target check` for each refusal, with a `?` for a warning.
fn summary(findings: &[Finding]) -> Vec<String> {
    let mark = |finding: &Finding| if finding.status == Status::Warn { "?" } else { "" };
    findings.iter().map(|finding| format!("{} {}{}", finding.target, finding.check, mark(finding))).collect()
}

fn check(platform: &Platform, cluster: &Cluster) -> Vec<String> {
    summary(&check_cluster(platform, &HOSTS.map(str::to_owned), cluster))
}

fn check_one(state: &NodeState, target: &Target) -> Vec<String> {
    check_node("n", state, target, &Work::new(state, target, None))
        .into_iter()
        .map(|finding| finding.why)
        .collect()
}

#[test]
fn allows_a_patch_the_next_minor_version_and_no_change() {
    for version in ["1.34.3", "1.34.10", "1.35.0", "1.35.0-rc.1"] {
        assert_eq!(check(&platform(version, &[]), &cluster("1.34.3", "3.6.5")), [""; 0], "{version}");
        assert_eq!(check_one(&control_plane("1.34.3", "1.34.3"), &target(version)), [""; 0], "{version}");
    }
}

#[test]
fn refuses_a_skipped_minor_version_and_every_downgrade() {
    for (version, why) in
        [("1.36.0", "skip"), ("1.33.9", "downgrade"), ("1.34.2", "downgrade"), ("1.34.3-rc.0", "downgrade")]
    {
        let refused = check(&platform(version, &[]), &cluster("1.34.3", "3.6.5"));
        assert!(
            HOSTS.iter().all(|host| refused.contains(&format!("{host} kubernetes-version"))),
            "{refused:?}"
        );
        for state in [worker("1.34.3"), control_plane("1.34.3", "1.34.3")] {
            assert!(check_one(&state, &target(version))[0].contains(why), "{version}");
        }
    }
}

#[test]
fn a_half_finished_upgrade_can_only_go_on() {
    let mut half = cluster("1.34.3", "3.6.5");
    half.api_servers.insert("cp1".into(), v("1.35.4"));
    half.config["kubernetesVersion"] = json!("v1.35.4");
    assert_eq!(check(&platform("1.35.4", &[]), &half), [""; 0]);
    assert_eq!(check(&platform("1.35.5", &[]), &half), [""; 0]);
    assert_eq!(check(&platform("1.34.3", &[]), &half), ["cp1 kubernetes-version"]);
    assert!(check(&platform("1.36.0", &[]), &half).contains(&"cp2 kubernetes-version".to_owned()));
    assert!(
        check_one(&control_plane("1.35.4", "1.34.3"), &target("1.36.0"))[0].starts_with("kubelet would skip")
    );
}

#[test]
fn the_running_kubelet_counts_as_well_as_the_installed_one() {
    let kubelet = Daemon { installed: Some(v("1.34.3")), running: Some(v("1.33.4")) };
    assert!(check_one(&NodeState { kubelet, ..NodeState::default() }, &target("1.35.4"))[0].contains("skip"));
}

#[test]
fn workers_may_stay_behind_but_must_catch_up_one_version_at_a_time() {
    let mut lagging = cluster("1.35.4", "3.6.5");
    lagging.kubelets.insert("w1".into(), v("1.33.4"));
    assert_eq!(check(&platform("1.36.3", &[("w1", "1.33.4")]), &lagging), [""; 0]);
    assert_eq!(check(&platform("1.36.3", &[("w1", "1.34.3")]), &lagging), [""; 0]);
    assert_eq!(check(&platform("1.35.4", &[]), &lagging), ["w1 kubernetes-version"]);
}

#[test]
fn a_node_outside_the_document_limits_the_api_servers() {
    let mut with_stranger = cluster("1.35.4", "3.6.5");
    with_stranger.kubelets.insert("forgotten".into(), v("1.32.9"));
    assert_eq!(check(&platform("1.36.3", &[]), &with_stranger), ["forgotten version-skew"]);
    assert_eq!(check(&platform("1.35.5", &[]), &with_stranger), [""; 0]);
}

#[test]
fn a_control_plane_that_stays_behind_keeps_all_kubelets_back() {
    let old = cluster("1.34.3", "3.6.5");
    let refused = check(&platform("1.35.4", &[("cp3", "1.34.3"), ("w2", "1.34.3")]), &old);
    assert_eq!(refused, ["cp1 version-skew", "cp2 version-skew", "w1 version-skew"]);
    let only = |hosts: &[&str]| {
        let selected: Vec<_> = hosts.iter().map(|name| (*name).to_owned()).collect();
        summary(&check_cluster(&platform("1.35.4", &[]), &selected, &old))
    };
    assert_eq!(only(&["w1"]), ["w1 version-skew"]);
    assert_eq!(only(&["cp1"]), ["cp1 version-skew"]);
    assert_eq!(only(&["cp1", "cp2", "cp3", "w1"]), [""; 0]);
}

#[test]
fn a_control_plane_cannot_be_upgraded_to_a_version_of_its_own() {
    let pinned = Target { kubernetes: v("1.34.3"), ..target("1.35.4") };
    assert!(check_one(&control_plane("1.34.1", "1.34.1"), &pinned)[0].contains("only to cluster.kubernetes"));
    assert_eq!(check_one(&worker("1.34.1"), &pinned), [""; 0]);
}

#[test]
fn a_node_without_a_kubelet_is_not_taken_for_upgraded() {
    let state = NodeState { joined_with: Some(v("1.34.3")), ..NodeState::default() };
    assert!(check_one(&state, &target("1.35.4"))[0].contains("no kubelet"));
    assert_eq!(check_one(&state, &target("1.34.3")), [""; 0]);
}

#[test]
fn etcd_needs_its_minimum_patch_before_the_next_minor_version() {
    for (from, etcd, to, expected) in [
        ("1.33.4", "3.5.19", "1.34.3", Some("cp1 etcd-version")),
        ("1.33.4", "3.5.20", "1.34.3", Some("cp1 etcd-version?")),
        ("1.33.4", "3.5.25", "1.34.3", Some("cp1 etcd-version?")),
        ("1.33.4", "3.5.26", "1.34.3", None),
        ("1.32.3", "3.5.16", "1.33.4", None),
        ("1.36.3", "3.6.10", "1.37.0", Some("cp1 etcd-version")),
        ("1.36.3", "3.6.11", "1.37.0", None),
        ("1.36.3", "3.5.26", "1.37.0", Some("cp1 etcd-version")),
    ] {
        assert_eq!(check(&platform(to, &[]), &cluster(from, etcd)), expected.as_slice(), "{etcd} {to}");
    }
}

#[test]
fn an_etcd_that_kubeadm_leaves_alone_is_not_judged() {
    for etcd in [json!({"local": {"imageTag": "3.6.8-0"}}), json!({"external": {"endpoints": []}})] {
        let mut cluster = cluster("1.36.3", "3.6.8");
        cluster.config["etcd"] = etcd;
        assert_eq!(check(&platform("1.37.0", &[]), &cluster), [""; 0]);
    }
}

#[test]
fn refuses_a_configuration_that_1_37_rejects() {
    for (key, value) in [
        ("apiVersion", json!("kubeadm.k8s.io/v1beta3")),
        (
            "etcd",
            json!({"local": {"extraArgs": [{"name": "experimental-compact-hash-check-enabled", "value": "true"}]}}),
        ),
    ] {
        let mut cluster = cluster("1.36.3", "3.6.11");
        cluster.config[key] = value;
        assert_eq!(check(&platform("1.37.0", &[]), &cluster), ["shop kubeadm-config"], "{key}");
        assert_eq!(check(&platform("1.36.4", &[]), &cluster), [""; 0], "{key}");
    }
}
