//! Decides whether the platform can do without a host.

use std::net::UdpSocket;

use cluster_records::DrillHost;
use maintenance::redundancy::{Kind, SinglePoint, single_hosts};
use platform::Host;

use super::fault::Fault;
use super::turn::Drill;

/// Returns the record of a turn that has not run yet, or is refused.
pub(super) fn plan_turn(drill: &Drill, host: &Host) -> cli::Result<DrillHost> {
    let placement = drill.cluster.placement()?;
    let node = drill.node_name(&placement, host)?;
    let published = drill.cluster.published_workloads(&placement)?;
    let is_fatal = |point: &SinglePoint| match point.kind {
        Kind::Role | Kind::AllReplicas | Kind::Quorum => true,
        Kind::SingleReplica => {
            published.contains(&point.target) || has_claim(&placement.workloads()[&point.target])
        }
        Kind::LocalVolume | Kind::Capacity => false,
    };

    let mut points = [single_hosts(drill.site.platform), placement.single_points()].concat();
    points.retain(|point| point.host == host.name || Some(&point.host) == node.as_ref());
    let (fatal, tolerated): (Vec<_>, Vec<_>) = points.into_iter().partition(is_fatal);
    let fault = Fault::new(drill, host);
    let mut reasons: Vec<_> = fatal.into_iter().map(|point| point.description).collect();
    if is_this_machine(host) {
        reasons.push(format!("ha-drill runs on {}", host.name));
    }

    reasons.extend(fault.check().err());
    Ok(DrillHost {
        host: host.name.clone(),
        fault: fault.name(),
        duration_ms: fault.duration.as_secs() * 1000,
        notes: tolerated.into_iter().map(|point| point.description).collect(),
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
