//! What a roll reads about pods before its turns: the forecast for all nodes, and the baselines of a batch.

use std::time::Duration;

use platform::Host;

use super::{Roll, SETTLE_TIMEOUT, Schedule};
use crate::failure::{Result, UNREACHABLE};
use crate::forecast::{self, NodeFinding, Turns};
use crate::operation::Reboot;
use crate::protocol::{ApiRequest, HostState, NodePods, Request};
use crate::replicas::is_replica;
use crate::workload::{Baseline, Workload};

impl Roll<'_> {
    /// Prints what would stop a drain or interrupt a workload, and refuses the former.
    pub(super) fn forecast(&self, schedule: &Schedule, timeout: Duration) -> Result {
        let drain = self.operation.drain.clone();
        let may_reboot = self.operation.reboot != Reboot::Never;
        if schedule.nodes.is_empty() || (drain.is_none() && !may_reboot) {
            return Ok(());
        }

        let node_of = |host: &&Host| schedule.nodes.get(host.name.as_str()).cloned();
        let host_of =
            |node: &str| schedule.nodes.iter().find(|(_, name)| *name == node).map(|(host, _)| *host);
        let batches =
            schedule.batches.iter().map(|batch| batch.iter().filter_map(node_of).collect()).collect();
        let mut turns = Turns { batches, drain, may_reboot };
        let findings = loop {
            let request = ApiRequest::Forecast(turns.clone());
            let findings: Vec<NodeFinding> =
                self.cluster.retry(timeout, || self.cluster.api("", &request))?;

            // The roll skips a dead worker, so its pods stop nothing.
            let mut blocked: Vec<_> = findings
                .iter()
                .filter(|(_, finding)| finding.is_failing())
                .map(|(node, _)| node.clone())
                .collect();
            blocked.dedup();

            let are_dead = self
                .cluster
                .in_parallel(&blocked, |node| host_of(node).is_some_and(|host| self.is_dead_worker(host)));
            let dead: Vec<_> = blocked
                .into_iter()
                .zip(are_dead)
                .filter_map(|(node, is_dead)| if is_dead { Some(node) } else { None })
                .collect();

            if dead.is_empty() {
                break findings;
            }
            for batch in &mut turns.batches {
                batch.retain(|node| !dead.contains(node));
            }
        };
        for (node, finding) in &findings {
            self.reporter.emit(host_of(node), finding)?;
        }

        forecast::check(&findings)
    }

    fn is_dead_worker(&self, name: &str) -> bool {
        let Some(host) = self.cluster.platform.host(name).filter(|host| !is_replica(host)) else {
            return false;
        };
        let state = self.cluster.call::<HostState>(name, &Request::Host { timeout: Duration::ZERO });
        self.release(host);
        state.is_err_and(|failure| failure.code == UNREACHABLE)
    }

    /// Returns the workloads that the turn of this node has to wait for.
    pub(super) fn baselines(&self, node: Option<&str>) -> Result<Vec<Baseline>> {
        if self.operation.timeouts.replacement.is_zero() {
            return Ok(Vec::new());
        }
        let Some(node) = node else {
            return Ok(Vec::new());
        };
        let request = ApiRequest::Pods { node: node.to_owned(), workloads: None, pod_selector: None };
        let pods: NodePods = self.cluster.retry(SETTLE_TIMEOUT, || self.cluster.api("", &request))?;
        Ok(pods.workloads.iter().filter_map(Workload::baseline).collect())
    }
}
