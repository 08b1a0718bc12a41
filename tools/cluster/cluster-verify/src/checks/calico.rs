//! Checks that Calico runs on every node and is configured as in the platform document.

use cluster_records::alarms;
use kubernetes::{IpPool, Node};
use platform::{Cni, Platform};
use records::{Finding, Rule, Severity, Status};
use values::cidr::{Cidr, Family};

use super::{CLUSTER_TARGET, comma_list, node_hosts, rule};
use crate::calico_node::{CALICO_NODE, Container};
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

    let mut findings = vec![check_readiness(platform, snapshot)];

    let network = &platform.network;
    for pod_cidr in [network.pod_cidr, network.pod_cidr6].into_iter().flatten() {
        findings.push(match &snapshot.pools {
            Err(error) if error.is_not_found => {
                POOL_CIDR_RULE.unknown(CLUSTER_TARGET, "the API shows no pools")
            }
            Err(error) => POOL_CIDR_RULE.unknown(CLUSTER_TARGET, &error.message),
            Ok(pools) => check_pool_cidrs(pod_cidr, pools),
        });
    }

    for pool in snapshot.pools.iter().flatten() {
        findings.extend(pool_differences(cni, pool));
    }
    if let Ok(daemon_set) = &snapshot.calico
        && let Some(container) = daemon_set.main_container()
    {
        findings.extend(container_differences(cni, container));
    }
    for node in snapshot.nodes.iter().flatten() {
        findings.extend(wireguard_difference(cni, node));
    }

    findings
}

fn check_readiness(platform: &Platform, snapshot: &Snapshot) -> Finding {
    let daemon_set = match &snapshot.calico {
        Ok(daemon_set) => daemon_set,
        Err(error) if error.is_not_found => {
            return CALICO_READY_RULE.finding(CALICO_NODE, Status::Fail).with_current("no such daemon set");
        }
        Err(error) => return CALICO_READY_RULE.unknown(CALICO_NODE, &error.message),
    };
    let ready_pods = daemon_set.status.number_ready;
    let desired_pods = daemon_set.status.desired_number_scheduled;

    // `desired_pods` can still count a removed node, so compare with the number of existing nodes.
    let node_count = match &snapshot.nodes {
        Ok(nodes) => nodes.len(),
        Err(_) => node_hosts(platform).count(),
    };
    let is_ready = ready_pods as usize >= node_count;

    CALICO_READY_RULE
        .pass_if(CALICO_NODE, is_ready)
        .with_current(format!("{ready_pods} ready, {desired_pods} wanted"))
        .with_expected(format!("{node_count} ready"))
}

fn pool_differences(cni: &Cni, pool: &IpPool) -> Vec<Finding> {
    let Ok(cidr) = pool.spec.cidr.parse::<Cidr>() else { return Vec::new() };
    if !pool.spec.is_for_pods() {
        return Vec::new();
    }

    let mut findings = Vec::new();
    if cidr.family() == Family::V4 {
        findings.extend(block_size_difference(pool, cni.block_size));
        // IP in IP does not exist for IPv6, so the platform's setting is that of the IPv4 pools.
        findings.extend(encap_difference(cni, pool));
    } else {
        findings.extend(block_size_difference(pool, cni.block_size6));
    }
    findings
}

fn block_size_difference(pool: &IpPool, expected_size: u8) -> Option<Finding> {
    let size = pool.spec.block_size?;
    if size == expected_size {
        return None;
    }

    let finding = BLOCK_SIZE_RULE.finding(&pool.metadata.name, Status::Fail);
    Some(finding.with_current(size).with_expected(expected_size))
}

fn encap_difference(cni: &Cni, pool: &IpPool) -> Option<Finding> {
    let spec = &pool.spec;
    if spec.ipip_mode.is_none() && spec.vxlan_mode.is_none() {
        return None;
    }

    let ipip = calico::parse_encap_mode(spec.ipip_mode.as_deref().unwrap_or_default())?;
    let vxlan = calico::parse_encap_mode(spec.vxlan_mode.as_deref().unwrap_or_default())?;
    let encap = calico::encap_from_modes(ipip, vxlan)?;
    if encap == cni.encap {
        return None;
    }

    let finding = ENCAP_RULE.finding(&pool.metadata.name, Status::Fail);
    Some(finding.with_current(calico::encap_name(encap)).with_expected(calico::encap_name(cni.encap)))
}

fn container_differences(cni: &Cni, container: &Container) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(tag) = container.image_tag()
        && tag.trim_start_matches('v') != cni.calico.trim_start_matches('v')
    {
        let finding = VERSION_RULE.finding(CALICO_NODE, Status::Fail);
        findings.push(finding.with_current(tag).with_expected(&cni.calico));
    }

    if let Some(method) = container.variable("IP_AUTODETECTION_METHOD")
        && method != cni.autodetect
    {
        let finding = AUTODETECT_RULE.finding(CALICO_NODE, Status::Fail);
        findings.push(finding.with_current(method).with_expected(&cni.autodetect));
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
