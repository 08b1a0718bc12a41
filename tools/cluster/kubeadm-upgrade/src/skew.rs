//! The version rules of Kubernetes, kubeadm and etcd.

#[cfg(test)]
mod tests;

use platform::{Host, Platform};
use records::Finding;
use serde_json::Value;

use crate::cluster::{Cluster, VersionsByNode};
use crate::installation::NodeState;
use crate::versions::{self, Version, minor, series};
use crate::work::{Phase, Target, Work};
use crate::{refusal, warning};

const SKEW_POLICY_URL: &str = "https://kubernetes.io/releases/version-skew-policy/";
const MAX_KUBELET_SKEW: u64 = 3;

/// Checks that this node's components can reach their versions in one step.
pub(crate) fn check_node(host: &str, state: &NodeState, target: &Target, work: &Work) -> Vec<Finding> {
    let pods = state.static_pods.iter().filter(|(_, version)| !target.accepts_static_pod(version));
    let mut components: Vec<_> = pods.map(|(pod, version)| (pod.name(), version)).collect();
    if !state.is_going_back {
        components.extend(state.kubelet.versions().map(|version| ("kubelet", version)));
    }
    if let Some(finding) =
        components.into_iter().find_map(|(name, version)| check_path(host, name, version, &target.kubernetes))
    {
        return vec![finding];
    }

    let finding = match &state.joined_with {
        Some(version) if *version != target.kubernetes && work.phase == Phase::NotStarted => {
            let why = "the node has another version, and no kubelet to upgrade";
            refusal(host, "kubernetes-version", why, format!("install kubelet {version} first"))
                .with_current(version)
        }
        // kubeadm has one version for all control planes.
        _ if state.is_control_plane
            && work.kubeadm_stage.is_some()
            && target.kubernetes != target.cluster =>
        {
            let why = "a control plane can be upgraded only to cluster.kubernetes";
            let fix = "remove hosts[].kubernetes, or set it to the version that the host has";
            let current = state.kubelet.in_effect().map(ToString::to_string);
            Finding { current, ..refusal(host, "kubernetes-version", why, fix) }
        }
        _ => return Vec::new(),
    };
    vec![finding.with_expected(&target.kubernetes)]
}

/// Refuses a downgrade and a skipped minor version.
fn check_path(target: &str, component: &str, from: &Version, to: &Version) -> Option<Finding> {
    let (why, fix) = if from > to {
        (
            format!("{component} is newer than the document's version, and kubeadm does not downgrade"),
            format!(
                "set the version in the document to {from} or newer; to go back, restore a backup of {to} first"
            ),
        )
    } else if minor(to) > minor(from) + 1 {
        (
            format!("{component} would skip a minor version"),
            format!(
                "upgrade to 1.{} first: set cluster.kubernetes, or hosts[].kubernetes for one node",
                minor(from) + 1
            ),
        )
    } else {
        return None;
    };
    Some(with_versions(refusal(target, "kubernetes-version", why, fix), from, to))
}

/// Checks every state that the cluster passes through when the `selected` hosts are upgraded, API servers
/// first.
pub(crate) fn check_cluster(platform: &Platform, selected: &[String], cluster: &Cluster) -> Vec<Finding> {
    let Ok(wanted) = platform.cluster.kubernetes.parse::<Version>() else { return Vec::new() };
    let selected: std::collections::BTreeSet<_> = selected.iter().collect();
    let target_of = |node: &str| {
        let host = find_host(platform, node).filter(|host| selected.contains(&host.name))?;
        host.kubernetes.as_ref().map_or(Some(wanted.clone()), |version| version.parse().ok())
    };
    let mut findings = Vec::new();
    // The versions of the API servers after the upgrade.
    let mut api_servers = cluster.api_servers.clone();

    for (node, version) in &mut api_servers {
        if target_of(node).as_ref() == Some(&wanted) {
            findings.extend(check_path(node, "kube-apiserver", version, &wanted));
            version.clone_from(&wanted);
        }
    }

    if api_servers != cluster.api_servers && findings.is_empty() {
        let configured = cluster.configured_version();
        findings.extend(
            configured.and_then(|from| check_path(&platform.cluster.name, "kubeadm-config", &from, &wanted)),
        );
        findings.extend(check_older_components(cluster, &wanted));
        findings.extend(check_etcd(cluster, &wanted));
        findings.extend(check_config(&platform.cluster.name, &cluster.config, &wanted));
    }

    for (node, current) in &cluster.kubelets {
        if let Some(target) = target_of(node).filter(|target| target != current) {
            let is_going_back = *current > target && cluster.api_servers.values().max() == Some(&target);
            let finding = if is_going_back { None } else { check_path(node, "kubelet", current, &target) };
            findings.extend(finding.or_else(|| check_kubelet(node, &target, &api_servers)));
        }
    }
    findings
}

fn find_host<'a>(platform: &'a Platform, node: &str) -> Option<&'a Host> {
    platform.host(node.split('.').next()?).filter(|host| platform.matches_node_name(host, node))
}

/// Refuses a kubelet that would be newer than an API server.
pub(crate) fn check_kubelet(node: &str, kubelet: &Version, api_servers: &VersionsByNode) -> Option<Finding> {
    let (server, oldest) = api_servers.iter().min_by_key(|(_, version)| *version)?;
    let why = format!("the kubelet would be newer than the API server of {server}");
    let fix = format!(
        "upgrade all control planes first, or keep this node back with hosts[].kubernetes: \"{oldest}\""
    );
    if kubelet > oldest {
        Some(with_versions(refusal(node, "version-skew", why, fix), oldest, kubelet))
    } else {
        None
    }
}

/// Refuses components that are too old for the first upgraded API server.
fn check_older_components(cluster: &Cluster, wanted: &Version) -> Vec<Finding> {
    let limits = [("API server", &cluster.api_servers, 1), ("kubelet", &cluster.kubelets, MAX_KUBELET_SKEW)];
    let mut findings = Vec::new();
    for (component, nodes, max_skew) in limits {
        for (node, version) in nodes.iter().filter(|(_, version)| minor(version) + max_skew < minor(wanted)) {
            let behind = minor(wanted) - minor(version);
            let why =
                format!("this {component} would be {behind} minor versions behind; the limit is {max_skew}");
            let fix = "upgrade this node first, or remove it from the cluster";
            findings.push(with_versions(refusal(node, "version-skew", why, fix), version, wanted));
        }
    }

    findings
}

/// Returns the minor version of etcd that kubeadm installs (`SupportedEtcdVersion` in its constants.go).
pub(crate) fn default_etcd(kubernetes: &Version) -> Version {
    let etcd_minor = match minor(kubernetes) {
        ..=33 => 5,
        34..=36 => 6,
        _ => 7,
    };
    Version { numbers: [3, etcd_minor, 0], prerelease: String::new(), precision: 2 }
}

/// Returns the etcd that the upgrade installs; `None` for an external etcd.
fn wanted_etcd(config: &Value, kubernetes: &Version) -> Option<Version> {
    let pinned = config["etcd"]["local"]["imageTag"].as_str().and_then(versions::from_tag);
    if !config["etcd"]["external"].is_null() {
        return None;
    }
    Some(pinned.unwrap_or_else(|| default_etcd(kubernetes)))
}

fn check_etcd(cluster: &Cluster, kubernetes: &Version) -> Option<Finding> {
    let wanted = wanted_etcd(&cluster.config, kubernetes)?;
    let (node, oldest) = cluster.etcd_members.iter().min_by_key(|(_, version)| *version)?;
    let fix = |version: &str| {
        format!(
            "upgrade etcd to {version} first: with a later patch of the running Kubernetes, or with etcd.local.imageTag in --extra, which you then take out again in a run of its own"
        )
    };

    let has_peers = cluster.etcd_members.len() > 1;
    let (finding, reference) = match (minor(oldest), oldest.numbers[2], minor(&wanted)) {
        (from, _, to) if to > from + 1 => (
            refusal(node, "etcd-version", "etcd would skip a minor version", fix(&format!("3.{}", from + 1))),
            "https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/",
        ),
        (5, ..20, 6) if has_peers => (
            refusal(
                node,
                "etcd-version",
                "etcd 3.6 may not start: it takes members for learners",
                fix("3.5.26"),
            ),
            "https://etcd.io/blog/2025/upgrade_from_3.5_to_3.6_issue",
        ),
        // Only clusters that have removed members are affected.
        (5, ..26, 6) => (
            Finding {
                fix: Some(fix("3.5.26")),
                ..warning(node, "etcd-version", "members that were once removed may reappear in etcd 3.6")
            },
            "https://etcd.io/blog/2025/zombie_members_upgrade/",
        ),
        (6, ..11, 7) => (
            refusal(
                node,
                "etcd-version",
                "etcd 3.7 supports upgrades only from 3.6.11 or later",
                fix("3.6.11"),
            ),
            "https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/",
        ),
        _ => return None,
    };
    let finding = finding.with_current(oldest).with_expected(versions::as_written(&wanted));
    Some(Finding { reference: Some(reference.into()), ..finding })
}

/// Refuses a `ClusterConfiguration` that the new kubeadm or etcd does not accept.
fn check_config(cluster: &str, config: &Value, kubernetes: &Version) -> Vec<Finding> {
    let mut findings = Vec::new();
    if minor(kubernetes) >= 37 && config["apiVersion"] == "kubeadm.k8s.io/v1beta3" {
        let fix = "convert it with the installed `kubeadm config migrate`, and upload it again";
        findings.push(refusal(cluster, "kubeadm-config", "kubeadm 1.37 and later cannot read v1beta3", fix));
    }

    if wanted_etcd(config, kubernetes).is_some_and(|etcd| series(&etcd) >= (3, 7)) {
        let names: Vec<&str> = match &config["etcd"]["local"]["extraArgs"] {
            Value::Object(flags) => flags.keys().map(String::as_str).collect(),
            flags => {
                flags.as_array().into_iter().flatten().filter_map(|flag| flag["name"].as_str()).collect()
            }
        };
        for name in names.into_iter().filter(|name| name.starts_with("experimental-")) {
            let fix = "replace the flag in the document, and roll that out before you raise the version";
            findings.push(refusal(
                cluster,
                "kubeadm-config",
                format!("etcd 3.7 does not start with --{name}"),
                fix,
            ));
        }
    }

    findings
}

fn with_versions(finding: Finding, current: &Version, wanted: &Version) -> Finding {
    Finding { reference: Some(SKEW_POLICY_URL.into()), ..finding.with_current(current).with_expected(wanted) }
}
