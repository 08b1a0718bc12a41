//! Whether Calico runs everywhere, and hands out the platform's addresses.

use cidr::{Cidr, Family};
use kubernetes::{DaemonSet, IpPool, Node};
use platform::{Cni, Platform};
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, hosts, joined, rule};
use crate::ask::Seen;

const NODES: Rule =
    rule("calico-ready", Severity::High, "without Calico, pods cannot reach pods on other nodes")
        .fix("kubectl get pods -A -l k8s-app=calico-node -o wide");
const POOL: Rule = rule(
    "calico-pool",
    Severity::High,
    "Calico assigns pod addresses from its pools; CALICO_IPV4POOL_CIDR only counts at the first start",
)
.fix("add a new IPPool, disable the old one, recreate the pods")
.reference("https://docs.tigera.io/calico/latest/networking/ipam/migrate-pools");
const BLOCK_SIZE: Rule =
    rule("calico-block-size", Severity::Medium, "a pool keeps the block size that it was created with")
        .fix("restore cluster.cni.block_size, or migrate to a new IPPool");
const ENCAP: Rule =
    rule("calico-encap", Severity::High, "a pool keeps its encapsulation when the manifest changes")
        .fix("restore cluster.cni.encap, or patch ipipMode and vxlanMode of the IPPool");
const VERSION: Rule = rule("calico-version", Severity::Medium, "the platform sets Calico's version")
    .fix("apply the manifest of that version, or correct cluster.cni.calico");
const AUTODETECT: Rule =
    rule("calico-autodetect", Severity::High, "the platform sets how Calico finds a node's address")
        .fix("apply the manifest that `calico-cidr set` prints");
const WIREGUARD: Rule =
    rule("calico-wireguard", Severity::High, "only nodes with a WireGuard key encrypt their traffic")
        .fix("set wireguardEnabled in the FelixConfiguration default, or correct cluster.cni.wireguard");

pub(super) fn judge(platform: &Platform, seen: &Seen) -> Vec<Finding> {
    let Some(cni) = &platform.cluster.cni else {
        let why = "the platform names no network plugin";
        return vec![NODES.not_applicable(CLUSTER, why), POOL.not_applicable(CLUSTER, why)];
    };
    let nodes = match &seen.calico {
        Err(untold) if untold.missing => {
            NODES.finding("calico-node", Status::Fail).with_current("no such daemon set")
        }
        Err(untold) => NODES.unknown("calico-node", &untold.why),
        Ok(set) => {
            let (ready, desired) = (set.status.number_ready, set.status.desired_number_scheduled);
            let all = seen.nodes.as_ref().map_or_else(|_| hosts(platform).count(), Vec::len);
            // `desired` may lag behind a node that left: what counts is one on each that is there.
            let finding =
                NODES.pass_if("calico-node", usize::try_from(ready).is_ok_and(|ready| ready >= all));
            finding
                .with_current(format!("{ready} ready, {desired} wanted"))
                .with_expected(format!("{all} ready"))
        }
    };
    let network = &platform.network;
    let mut found = vec![nodes];
    for wanted in [network.pod_cidr, network.pod_cidr6].into_iter().flatten() {
        found.push(match &seen.pools {
            Err(untold) if untold.missing => POOL.unknown(CLUSTER, "the API shows no pools"),
            Err(untold) => POOL.unknown(CLUSTER, &untold.why),
            Ok(pools) => pool(wanted, pools),
        });
    }
    found.extend(seen.pools.iter().flatten().flat_map(|pool| pool_differences(cni, pool)));
    found.extend(seen.calico.iter().flat_map(|set| container_differences(cni, set)));
    found.extend(seen.nodes.iter().flatten().filter_map(|node| wireguard_difference(cni, node)));
    found
}

fn pool_differences(cni: &Cni, pool: &IpPool) -> Vec<Finding> {
    let (name, spec) = (&pool.metadata.name, &pool.spec);
    let Some(family) = spec.cidr.parse::<Cidr>().ok().filter(|_| !spec.disabled).map(|cidr| cidr.family())
    else {
        return Vec::new();
    };
    let wanted = if family == Family::V4 { cni.block_size } else { cni.block_size6 };
    let size = spec.block_size.filter(|size| *size != wanted);
    let size =
        size.map(|size| BLOCK_SIZE.finding(name, Status::Fail).with_current(size).with_expected(wanted));
    // IP in IP does not exist for IPv6, so the platform's setting is that of the IPv4 pools.
    let has_modes = family == Family::V4 && (spec.ipip_mode.is_some() || spec.vxlan_mode.is_some());
    let [ipip, vxlan] = [&spec.ipip_mode, &spec.vxlan_mode]
        .map(|mode| calico::parse_encap_mode(mode.as_deref().unwrap_or_default()));
    let encap = ipip.zip(vxlan).and_then(|(ipip, vxlan)| calico::encap_from_modes(ipip, vxlan));
    let encap = encap.filter(|encap| has_modes && *encap != cni.encap).map(|encap| {
        ENCAP
            .finding(name, Status::Fail)
            .with_current(calico::encap_name(encap))
            .with_expected(calico::encap_name(cni.encap))
    });
    size.into_iter().chain(encap).collect()
}

fn container_differences(cni: &Cni, set: &DaemonSet) -> Vec<Finding> {
    let containers = set.spec["template"]["spec"]["containers"].as_array().into_iter().flatten();
    let mut found = Vec::new();
    for container in containers.filter(|container| container["name"] == "calico-node") {
        let image = container["image"].as_str().and_then(|image| image.split('@').next()?.rsplit('/').next());
        if let Some((_, tag)) = image.and_then(|image| image.split_once(':'))
            && tag.trim_start_matches('v') != cni.calico.trim_start_matches('v')
        {
            found.push(
                VERSION.finding("calico-node", Status::Fail).with_current(tag).with_expected(&cni.calico),
            );
        }
        let variables = container["env"].as_array().into_iter().flatten();
        let method = variables.rev().find(|variable| variable["name"] == "IP_AUTODETECTION_METHOD");
        if let Some(method) = method.and_then(|variable| variable["value"].as_str())
            && method != cni.autodetect
        {
            found.push(
                AUTODETECT
                    .finding("calico-node", Status::Fail)
                    .with_current(method)
                    .with_expected(&cni.autodetect),
            );
        }
    }
    found
}

fn wireguard_difference(cni: &Cni, node: &Node) -> Option<Finding> {
    let mut annotations = node.metadata.annotations.iter();
    let has_key = annotations
        .any(|(name, key)| name.starts_with("projectcalico.org/WireguardPublicKey") && !key.is_empty());
    (has_key != cni.wireguard).then(|| {
        WIREGUARD
            .finding(&node.metadata.name, Status::Fail)
            .with_current(has_key)
            .with_expected(cni.wireguard)
    })
}

/// The pools of one family: all inside the platform's network, best the network itself.
fn pool(wanted: Cidr, pools: &[IpPool]) -> Finding {
    let enabled = pools.iter().filter(|pool| !pool.spec.disabled);
    let family: Vec<Cidr> = enabled
        .filter_map(|pool| pool.spec.cidr.parse::<Cidr>().ok())
        .filter(|cidr| cidr.family() == wanted.family())
        .collect();
    let status = if family.is_empty() || !family.iter().all(|cidr| wanted.covers(cidr)) {
        Status::Fail
    } else if family.contains(&wanted) {
        Status::Pass
    } else {
        // On purpose perhaps: a pool a rack.
        Status::Warn
    };
    let finding = POOL.finding(CLUSTER, status).with_expected(wanted);
    if family.is_empty() { finding.with_current("no pool") } else { finding.with_current(joined(family)) }
}
