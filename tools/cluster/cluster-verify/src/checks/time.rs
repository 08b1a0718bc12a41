//! Checks the clocks of API servers and nodes against the local clock.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use kubernetes::{Lease, Node};
use records::{Finding, Rule, Severity, Status};

use super::rule;
use crate::snapshot::{ApiServer, Snapshot};

const API_CLOCK_RULE: Rule = rule(
    "api-clock",
    Severity::High,
    "certificates, tokens and leases expire by the clock; a wrong clock breaks them",
)
.failure("its clock differs from this machine's")
.fix("chronyc tracking, or timedatectl timesync-status, on that host and on this machine");
const NODE_CLOCK_RULE: Rule = rule(
    "node-clock",
    Severity::Medium,
    "certificates, tokens and leases expire by the clock; a wrong clock breaks them",
)
.failure("it does not renew its lease on time: the cluster accepts no writes, or its clock is wrong")
.fix("chronyc tracking, or timedatectl timesync-status, on that host and on this machine");

const DATE_RESOLUTION: Duration = Duration::from_secs(1);
/// Duration of a kubelet's lease if the lease specifies none.
const DEFAULT_LEASE_SECS: u32 = 40;

pub(super) fn check(nodes: &[Node], snapshot: &Snapshot, max_skew: Duration) -> Vec<Finding> {
    let mut findings: Vec<_> =
        snapshot.servers.iter().map(|server| check_server_clock(server, max_skew)).collect();
    let leases: HashMap<&str, &Lease> =
        snapshot.leases.iter().flatten().map(|lease| (lease.metadata.name.as_str(), lease)).collect();
    for node in nodes {
        findings.push(match &snapshot.leases {
            Err(error) => NODE_CLOCK_RULE.unknown(&node.metadata.name, &error.message),
            Ok(_) => check_node_clock(
                node,
                leases.get(node.metadata.name.as_str()).copied(),
                snapshot.taken_at,
                max_skew,
            ),
        });
    }

    findings
}

fn check_server_clock(server: &ApiServer, max_skew: Duration) -> Finding {
    let Some((server_time, local_time)) = server.date else {
        return match &server.version {
            Err(error) => API_CLOCK_RULE.unknown(&server.name, &error.message),
            Ok(_) => API_CLOCK_RULE.unknown(&server.name, "it does not report its time"),
        };
    };
    // The header is truncated to seconds, which loses half a second on average.
    let offset = ClockOffset::between(server_time + DATE_RESOLUTION / 2, local_time);
    let finding = API_CLOCK_RULE.pass_if(&server.name, offset.magnitude <= max_skew + DATE_RESOLUTION / 2);
    finding.with_current(offset.describe()).with_expected(format!("within {} s", max_skew.as_secs_f64()))
}

/// Checks a node's clock by its lease. A renewal time that is too old or in the future indicates clock skew.
fn check_node_clock(node: &Node, lease: Option<&Lease>, now: SystemTime, max_skew: Duration) -> Finding {
    let name = &node.metadata.name;
    let Some((lease, renewed_at)) = lease.and_then(|lease| Some((lease, lease.renewed_at()?))) else {
        return NODE_CLOCK_RULE.unknown(name, "it has no lease");
    };
    if !node.is_ready() {
        return NODE_CLOCK_RULE.unknown(name, "it is not ready, and may have stopped renewing its lease");
    }

    let renew_interval =
        Duration::from_secs(u64::from(lease.spec.lease_duration_seconds.unwrap_or(DEFAULT_LEASE_SECS) / 4));
    let offset = ClockOffset::between(renewed_at, now);

    // Allow the kubelet up to two renewal intervals.
    let is_ok = if offset.is_ahead {
        offset.magnitude <= max_skew
    } else {
        offset.magnitude <= 2 * renew_interval + max_skew
    };
    let status = if is_ok { Status::Pass } else { Status::Fail };
    let renewal_description = if offset.is_ahead {
        format!("renewed its lease {:.1} s from now", offset.magnitude.as_secs_f64())
    } else {
        format!("renewed its lease {:.1} s ago", offset.magnitude.as_secs_f64())
    };
    NODE_CLOCK_RULE
        .finding(name, status)
        .with_current(renewal_description)
        .with_expected(format!("every {} s", renew_interval.as_secs()))
}

/// The difference between a remote clock and the local one.
struct ClockOffset {
    magnitude: Duration,
    is_ahead: bool,
}

impl ClockOffset {
    fn between(remote: SystemTime, local: SystemTime) -> Self {
        match remote.duration_since(local) {
            Ok(magnitude) => Self { magnitude, is_ahead: true },
            Err(error) => Self { magnitude: error.duration(), is_ahead: false },
        }
    }

    fn describe(&self) -> String {
        format!("{:.1} s {}", self.magnitude.as_secs_f64(), if self.is_ahead { "ahead" } else { "behind" })
    }
}
