//! The check `redundancy`: a warning for each single point of failure.

use std::time::Instant;

use cli::Context;
use kubernetes::Client;
use maintenance::redundancy::{Kind, Placement, SinglePoint, single_hosts};
use platform::Platform;
use records::{Finding, Severity, Status};

use crate::checks::{CLUSTER_TARGET, rule};

const REASON: &str = "nothing may depend on one host";

pub(crate) fn check(client: &Client, platform: &Platform, deadline: Instant) -> cli::Result<Vec<Finding>> {
    let placement = Placement::fetch(client, deadline).context("listing pods and volumes")?;
    let points = [single_hosts(platform), placement.single_points()].concat();
    if points.is_empty() {
        return Ok(vec![rule("redundancy", Severity::Info, REASON).finding(CLUSTER_TARGET, Status::Pass)]);
    }
    Ok(points.into_iter().map(finding).collect())
}

fn finding(point: SinglePoint) -> Finding {
    let (check, fix) = match point.kind {
        Kind::Role => ("single-host", "add hosts with this role"),
        Kind::SingleReplica => ("single-replica", "add a replica, if it must not pause"),
        Kind::AllReplicas => {
            ("replicas-on-one-node", "give it topologySpreadConstraints, or restart it if it has them")
        }
        Kind::Quorum => ("quorum-on-one-node", "spread its pods over three nodes"),
        Kind::LocalVolume => ("local-volume", "replicate its data, or back it up"),
        Kind::Capacity => ("spare-capacity", "add a node, or relax the pods' requests and node selectors"),
    };
    let finding = rule(check, Severity::Info, REASON).fix(fix).finding(&point.target, Status::Warn);
    Finding { why: point.description, ..finding }
}
