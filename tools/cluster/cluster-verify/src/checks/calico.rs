//! Checks that Calico runs on every node and is configured as in the platform document.

use cluster_records::alarms;
use kubernetes::{DaemonSet, IpPool, Node};
use platform::{Cni, Platform};
use records::{Finding, Rule, Severity, Status};
use values::cidr::{Cidr, Family};

use super::{CLUSTER_TARGET, comma_list, node_hosts, rule};
use crate::snapshot::Snapshot;

const CALICO_READY_RULE: Rule =
    rule(alarms::CALICO_READY.check, Severity::High, "without Calico, pods cannot reach pods on other nodes")
        .failure("Calico is not ready on every node")
        .fix("kubectl get pods -A -l k8s-app=calico-node -o wide");
const POOL_CIDR_RULE: Rule = rule(
    "calico-pool",
    Severity::High,
    "Calico assigns pod addresses from its pools; CALICO_IPV4POOL_CIDR only counts at the first start",
)
.failure("Calico's pools differ from the document's pod network")
.fix("add a new IPPool, disable the old one, recreate the pods")
.reference("https://docs.tigera.io/calico/latest/networking/ipam/migrate-pools");
const BLOCK_SIZE_RULE: Rule =
    rule("calico-block-size", Severity::Medium, "a pool keeps the block size that it was created with")
        .failure("a pool has another block size than the document")
        .fix("restore cluster.cni.block_size, or migrate to a new IPPool");
const ENCAP_RULE: Rule =
    rule("calico-encap", Severity::High, "a pool keeps its encapsulation when the manifest changes")
        .failure("a pool has another encapsulation than the document")
        .fix("restore cluster.cni.encap, or patch ipipMode and vxlanMode of the IPPool");
const VERSION_RULE: Rule = rule("calico-version", Severity::Medium, "the platform sets Calico's version")
    .failure("Calico has another version than the document")
    .fix("apply the manifest of that version, or correct cluster.cni.calico");
const AUTODETECT_RULE: Rule =
    rule("calico-autodetect", Severity::High, "the platform sets how Calico finds a node's address")
        .failure("Calico finds a node's address in another way than the document says")
        .fix("apply the manifest that `calico-cidr set` prints");
const WIREGUARD_RULE: Rule =
    rule("calico-wireguard", Severity::High, "only nodes with a WireGuard key encrypt their traffic")
        .failure("the nodes' use of WireGuard differs from the document")
        .fix("set wireguardEnabled in the FelixConfiguration default, or correct cluster.cni.wireguard");

pub(super) fn check(platform: &Platform, snapshot: &Snapshot) -> Vec<Finding> {
    let Some(cni) = &platform.cluster.cni else {
        let reason = "the platform names no network plugin";
        return vec![
            CALICO_READY_RULE.not_applicable(CLUSTER_TARGET, reason),
            POOL_CIDR_RULE.not_applicable(CLUSTER_TARGET, reason),
        ];
    };

    let readiness = match &snapshot.calico {
        Err(error) if error.is_not_found => {
            CALICO_READY_RULE.finding("calico-node", Status::Fail).with_current("no such daemon set")
        }
        Err(error) => CALICO_READY_RULE.unknown("calico-node", &error.message),
        Ok(daemon_set) => {
            let ready_pods = daemon_set.status.number_ready;
            let desired_pods = daemon_set.status.desired_number_scheduled;
            let node_count = snapshot.nodes.as_ref().map_or_else(|_| node_hosts(platform).count(), Vec::len);
            // `desired_pods` can still count a removed node, so compare with the number of existing nodes.
            let finding = CALICO_READY_RULE.pass_if(
                "calico-node",
                usize::try_from(ready_pods).is_ok_and(|ready_pods| ready_pods >= node_count),
            );
            finding
                .with_current(format!("{ready_pods} ready, {desired_pods} wanted"))
                .with_expected(format!("{node_count} ready"))
        }
    };

    let network = &platform.network;
    let mut findings = vec![readiness];
    for pod_cidr in [network.pod_cidr, network.pod_cidr6].into_iter().flatten() {
        findings.push(match &snapshot.pools {
            Err(error) if error.is_not_found => {
                POOL_CIDR_RULE.unknown(CLUSTER_TARGET, "the API shows no pools")
            }
            Err(error) => POOL_CIDR_RULE.unknown(CLUSTER_TARGET, &error.message),
            Ok(pools) => check_pool_cidrs(pod_cidr, pools),
        });
    }

    findings.extend(snapshot.pools.iter().flatten().flat_map(|pool| pool_differences(cni, pool)));
    findings.extend(snapshot.calico.iter().flat_map(|daemon_set| container_differences(cni, daemon_set)));
    findings.extend(snapshot.nodes.iter().flatten().filter_map(|node| wireguard_difference(cni, node)));
    findings
}

fn pool_differences(cni: &Cni, pool: &IpPool) -> Vec<Finding> {
    let name = &pool.metadata.name;
    let spec = &pool.spec;
    let Some(family) =
        spec.cidr.parse::<Cidr>().ok().filter(|_| spec.is_for_pods()).map(|cidr| cidr.family())
    else {
        return Vec::new();
    };

    let expected_block_size = if family == Family::V4 { cni.block_size } else { cni.block_size6 };
    let size = spec.block_size.filter(|size| *size != expected_block_size);
    let block_size_finding = size.map(|block_size_finding| {
        BLOCK_SIZE_RULE
            .finding(name, Status::Fail)
            .with_current(block_size_finding)
            .with_expected(expected_block_size)
    });

    // IP in IP does not exist for IPv6, so the platform's setting is that of the IPv4 pools.
    let has_modes = family == Family::V4 && (spec.ipip_mode.is_some() || spec.vxlan_mode.is_some());
    let [ipip, vxlan] = [&spec.ipip_mode, &spec.vxlan_mode]
        .map(|mode| calico::parse_encap_mode(mode.as_deref().unwrap_or_default()));
    let encap = ipip.zip(vxlan).and_then(|(ipip, vxlan)| calico::encap_from_modes(ipip, vxlan));
    let encap = encap.filter(|encap| has_modes && *encap != cni.encap).map(|encap| {
        ENCAP_RULE
            .finding(name, Status::Fail)
            .with_current(calico::encap_name(encap))
            .with_expected(calico::encap_name(cni.encap))
    });
    block_size_finding.into_iter().chain(encap).collect()
}

fn container_differences(cni: &Cni, daemon_set: &DaemonSet) -> Vec<Finding> {
    let containers = daemon_set.spec["template"]["spec"]["containers"].as_array().into_iter().flatten();
    let mut findings = Vec::new();
    for container in containers.filter(|container| container["name"] == "calico-node") {
        let image = container["image"].as_str().and_then(|image| image.split('@').next()?.rsplit('/').next());
        if let Some((_, tag)) = image.and_then(|image| image.split_once(':'))
            && tag.trim_start_matches('v') != cni.calico.trim_start_matches('v')
        {
            findings.push(
                VERSION_RULE
                    .finding("calico-node", Status::Fail)
                    .with_current(tag)
                    .with_expected(&cni.calico),
            );
        }

        let variables = container["env"].as_array().into_iter().flatten();
        let method = variables.rev().find(|variable| variable["name"] == "IP_AUTODETECTION_METHOD");
        if let Some(method) = method.and_then(|variable| variable["value"].as_str())
            && method != cni.autodetect
        {
            findings.push(
                AUTODETECT_RULE
                    .finding("calico-node", Status::Fail)
                    .with_current(method)
                    .with_expected(&cni.autodetect),
            );
        }
    }

    findings
}

fn wireguard_difference(cni: &Cni, node: &Node) -> Option<Finding> {
    let mut annotations = node.metadata.annotations.iter();
    let has_key = annotations
        .any(|(name, key)| name.starts_with("projectcalico.org/WireguardPublicKey") && !key.is_empty());
    if has_key == cni.wireguard {
        return None;
    }

    Some(
        WIREGUARD_RULE
            .finding(&node.metadata.name, Status::Fail)
            .with_current(has_key)
            .with_expected(cni.wireguard),
    )
}

/// Checks the pools for pods of one address family. All must lie inside `pod_cidr`, and one should equal it.
fn check_pool_cidrs(pod_cidr: Cidr, pools: &[IpPool]) -> Finding {
    let enabled_pools = pools.iter().filter(|pool| pool.spec.is_for_pods());
    let cidrs: Vec<Cidr> = enabled_pools
        .filter_map(|pool| pool.spec.cidr.parse::<Cidr>().ok())
        .filter(|cidr| cidr.family() == pod_cidr.family())
        .collect();
    let status = if cidrs.is_empty() || !cidrs.iter().all(|cidr| pod_cidr.covers(cidr)) {
        Status::Fail
    } else if cidrs.contains(&pod_cidr) {
        Status::Pass
    } else {
        // Smaller pools may be intended, such as one per rack.
        Status::Warn
    };
    let finding = POOL_CIDR_RULE.finding(CLUSTER_TARGET, status).with_expected(pod_cidr);
    if cidrs.is_empty() { finding.with_current("no pool") } else { finding.with_current(comma_list(cidrs)) }
}
