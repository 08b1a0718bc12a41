//! Decides whether the platform can do without a host.

use std::collections::{BTreeSet, HashMap};
use std::net::UdpSocket;

use cluster_records::DrillHost;
use maintenance::redundancy::{Kind, Placement, SinglePoint, single_hosts};
use platform::Host;

use super::fault::Fault;
use super::turn::Drill;

/// The cluster at one time, and what it would lose with each host.
pub(super) struct Snapshot {
    placement: Placement,
    points: Vec<SinglePoint>,
    /// The positions in `points`, by the name of their host or node.
    positions: HashMap<String, Vec<usize>>,
    /// The workloads that must not pause: those behind an Ingress, and those with a volume.
    essential_workloads: BTreeSet<String>,
}

impl Snapshot {
    pub(super) fn fetch(drill: &Drill) -> cli::Result<Self> {
        let placement = drill.cluster.placement()?;

        let mut essential_workloads = drill.cluster.published_workloads(&placement)?;
        let with_claims = placement.workloads().into_iter().filter(|(_, pods)| has_claim(pods));
        essential_workloads.extend(with_claims.map(|(name, _)| name));

        let points = [single_hosts(drill.site.platform), placement.single_points()].concat();
        let mut positions: HashMap<_, Vec<_>> = HashMap::new();
        for (position, point) in points.iter().enumerate() {
            positions.entry(point.host.clone()).or_default().push(position);
        }

        Ok(Self { placement, points, positions, essential_workloads })
    }

    fn points_on(&self, host: &str, node: Option<&str>) -> impl Iterator<Item = &SinglePoint> {
        let names = [Some(host), node].into_iter().flatten();
        let positions: BTreeSet<_> = names.filter_map(|name| self.positions.get(name)).flatten().collect();
        positions.into_iter().map(|position| &self.points[*position])
    }

    fn is_fatal(&self, point: &SinglePoint) -> bool {
        match point.kind {
            Kind::Role | Kind::AllReplicas | Kind::Quorum => true,
            Kind::SingleReplica => self.essential_workloads.contains(&point.target),
            Kind::LocalVolume | Kind::Capacity => false,
        }
    }
}

/// Returns the record of a turn that has not run yet, or is refused.
pub(super) fn plan_turn(drill: &Drill, snapshot: &Snapshot, host: &Host) -> cli::Result<DrillHost> {
    let node = drill.node_name(&snapshot.placement, host)?;
    let points = snapshot.points_on(&host.name, node.as_deref());
    let (fatal, tolerated): (Vec<_>, Vec<_>) = points.partition(|point| snapshot.is_fatal(point));

    let fault = Fault::new(drill, host);
    let mut reasons: Vec<_> = fatal.into_iter().map(|point| point.description.clone()).collect();
    if is_this_machine(host) {
        reasons.push(format!("ha-drill runs on {}", host.name));
    }

    reasons.extend(fault.check().err());
    Ok(DrillHost {
        host: host.name.clone(),
        fault: fault.name(),
        duration_ms: fault.duration.as_secs() * 1000,
        notes: tolerated.into_iter().map(|point| point.description.clone()).collect(),
        error: if reasons.is_empty() { None } else { Some("refused".to_owned()) },
        why: if reasons.is_empty() { None } else { Some(reasons.join("; ")) },
        ..DrillHost::default()
    })
}

fn has_claim(pods: &[&kubernetes::Pod]) -> bool {
    pods.iter().flat_map(|pod| &pod.spec.volumes).any(|volume| volume.persistent_volume_claim.is_some())
}

/// The route to a local address has that address as its source. Connecting a UDP socket sends nothing.
fn is_this_machine(host: &Host) -> bool {
    host.addresses().any(|address| {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
        let source =
            socket.and_then(|socket| socket.connect((address, 9)).and_then(|()| socket.local_addr()));
        source.is_ok_and(|source| source.ip() == address)
    })
}
