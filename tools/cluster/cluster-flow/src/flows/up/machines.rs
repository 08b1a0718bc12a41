//! Checks that the machines which are to join can be nodes: their processor, size, identity and networks.

use std::collections::BTreeMap;

use cli::Context;
use platform::{Platform, Role};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Up;
use super::parts::{Init, Join};
use super::sources::minor;
use crate::hosts::Host;
use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::run::Run;

/// Prints a line `NAME VALUE` for each fact. Containers show the product UUID of their host.
const SURVEY: &str = r#"PATH=$PATH:/usr/sbin:/sbin
grep -m 1 ^flags /proc/cpuinfo; grep ^MemTotal /proc/meminfo; echo "cores $(nproc)"
echo "free $(df -k --output=avail /var/lib /var/lib/containerd | tail -n 1)"
echo "machine-id $(cat /etc/machine-id)"
[ -e /run/systemd/container ] || echo "product-uuid $(cat /sys/class/dmi/id/product_uuid)"
echo "routes4 $(ip -json route)"; echo "routes6 $(ip -json -6 route)""#;
/// The flags of /proc/cpuinfo that make up x86-64-v2.
const V2_FLAGS: [&str; 7] = ["cx16", "lahf_lm", "pni", "popcnt", "sse4_1", "sse4_2", "ssse3"];
/// From this minor version, Calico is known to need x86-64-v2 (projectcalico/calico#11352).
const CALICO_NEEDS_V2: u64 = 32;
/// The limits of kubeadm's preflight for a control plane.
const MIN_CORES: u64 = 2;
const MIN_MEMORY_MIB: u64 = 1700;
/// Room for the packages, and for the images of Kubernetes and a pod network.
const MIN_FREE_MIB: u64 = 5 << 10;
const IDENTITIES: [(&str, &str); 2] = [
    (
        "machine-id",
        "delete /etc/machine-id and /var/lib/dbus/machine-id, run `systemd-machine-id-setup`, and reboot",
    ),
    ("product-uuid", "give the virtual machine a new SMBIOS UUID"),
];

/// The output of [`SURVEY`].
struct Facts(String);

impl Facts {
    fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.lines().find_map(|line| line.strip_prefix(name))?.trim_matches([' ', '\t', ':']);
        if value.is_empty() { None } else { Some(value) }
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.split(' ').next()?.parse().ok()
    }

    fn routes(&self, name: &str) -> Vec<Route> {
        self.get(name).and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default()
    }
}

/// An entry of `ip -json route`.
#[derive(Serialize, Deserialize)]
struct Route {
    #[serde(skip_serializing_if = "Option::is_none")]
    dst: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<String>,
    /// net-plan gets these too.
    #[serde(flatten)]
    other_fields: Map<String, Value>,
}

impl Route {
    fn leads_to(&self, destination: &str) -> bool {
        self.dst.as_deref() == Some(destination)
    }

    fn is_through_host(&self, platform: &Platform) -> bool {
        let gateway = self.gateway.as_ref().and_then(|address| address.parse().ok());
        platform.hosts.iter().flat_map(platform::Host::addresses).any(|address| Some(address) == gateway)
    }
}

pub(super) fn check(run: &mut Run, up: &Up) -> Outcome {
    let new_nodes = run.selected().new_nodes();
    if new_nodes.is_empty() || !(up.selects(&Init) || up.selects(&Join)) {
        return Ok(());
    }

    let results = run.fan_out(&run.hosts().nodes(), &Remote::system("sh").args(["-c", SURVEY]))?.results()?;
    let machines: BTreeMap<_, _> = results
        .into_iter()
        .filter_map(|result| Some((result.host.clone(), Facts(result.into_output().ok()?))))
        .collect();
    for host in new_nodes.iter() {
        let Some(facts) = machines.get(host.name()) else {
            let fix = "run this again";
            run.report_unchecked(host.name(), "machine", "its hardware and networks are not checked", fix);
            continue;
        };
        check_processor(run, host, facts);
        check_size(run, up, host, facts);
        check_routes(run, host, facts)?;
    }

    for (identity, fix) in IDENTITIES {
        check_identity(run, &machines, identity, fix);
    }
    Ok(())
}

/// Names the machines that share this identity. That is a danger if one of the two is to join.
fn check_identity(run: &mut Run, machines: &BTreeMap<String, Facts>, identity: &str, fix: &str) {
    let new_nodes = run.selected().new_nodes();
    let mut owners = BTreeMap::new();
    for (name, facts) in machines {
        let Some(value) = facts.get(identity) else { continue };
        let Some(twin) = owners.insert(value, name) else { continue };

        let why = format!("it has the {identity} of {twin}, but each node needs its own");
        if new_nodes.names().any(|new| new == name || new == twin) {
            run.add_danger(identity, run.finding(name, identity, why, fix));
        } else {
            run.warn(name, identity, why, fix);
        }
    }
}

fn check_processor(run: &mut Run, host: &Host, facts: &Facts) {
    // Other architectures have no such line.
    let Some(flags) = facts.get("flags") else { return };
    if V2_FLAGS.iter().all(|wanted| flags.split(' ').any(|flag| flag == *wanted)) {
        return;
    }

    let fix = "give a virtual machine the processor type x86-64-v2-AES or host";
    if run.platform().cluster.cni.as_ref().is_some_and(|cni| minor(&cni.calico) >= CALICO_NEEDS_V2) {
        run.add_missing(
            host.name(),
            "processor",
            "its processor lacks x86-64-v2, without which Calico does not start",
            fix,
        );
    } else {
        run.warn(host.name(), "processor", "its processor lacks x86-64-v2, which many images need", fix);
    }
}

fn check_size(run: &mut Run, up: &Up, host: &Host, facts: &Facts) {
    let mebibytes = |name| facts.number(name).map(|kibibytes| kibibytes >> 10);
    let limits = [
        ("cores", facts.number("cores"), MIN_CORES, "cores", "NumCPU"),
        ("memory", mebibytes("MemTotal"), MIN_MEMORY_MIB, "MiB of memory", "Mem"),
    ];
    for (check, found, needed, unit, kubeadm_check) in limits {
        if let Some(found) = found.filter(|found| *found < needed)
            && host.has_role(Role::ControlPlane)
            && !up.kubeadm.ignores(run, kubeadm_check)
        {
            let why = format!("a control plane needs {needed} {unit}, and it has {found}");
            let fix = format!(
                "enlarge it, or add --ignore-preflight-errors={kubeadm_check} to cluster.kubeadm.args"
            );
            run.add_missing(host.name(), check, why, fix);
        }
    }

    if let Some(free) = mebibytes("free").filter(|free| *free < MIN_FREE_MIB) {
        let why = format!("only {free} MiB are free for images, so the kubelet may evict pods");
        let finding = run.finding(host.name(), "disk", why, "enlarge the file system of /var/lib/containerd");
        run.add_danger(&format!("disks.{}", host.name()), finding);
    }
}

/// Names the host's routes into the networks of pods and services. Those through a node belong to the pod network.
fn check_routes(run: &mut Run, host: &Host, facts: &Facts) -> Outcome {
    let network = &run.platform().network;
    let mut routes = Vec::new();
    for (name, services) in [("routes4", network.service_cidr), ("routes6", network.service_cidr6)] {
        let mut list = facts.routes(name);
        // The kernel looks for a route before kube-proxy's rules see a packet. So a host without a default route
        // needs one for the services.
        let has_default_route = list.iter().any(|route| route.leads_to("default"));
        if !has_default_route && let Some(services) = services {
            list.retain(|route| !route.leads_to(&services.to_string()));
        }
        routes.extend(list.into_iter().filter(|route| !route.is_through_host(run.platform())));
    }

    if routes.is_empty() {
        return Ok(());
    }

    let routes = serde_json::to_string(&routes).invalid("printing the routes")?;
    let file = run.work.write("routes.json", routes)?;
    let command = ["net-plan", "check", "--routes", &file, &run.work.verbatim_copy()];
    let reply = run.local_silently(&command, None)?;
    if reply.status > 1 {
        run.report.messages(&reply.messages);
        run.report_unchecked(host.name(), "route", "its routes are not checked", "see `ip route` on it");
    }

    let findings = reply.findings()?;
    for finding in findings.iter().filter(|finding| finding.check == "route") {
        let fix =
            format!("choose another {} before the cluster exists; it cannot change later", finding.target);
        run.add_danger(&finding.target, run.finding(host.name(), "route", &finding.why, fix));
    }
    Ok(())
}
