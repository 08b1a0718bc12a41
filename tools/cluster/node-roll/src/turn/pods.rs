//! The steps that evict the node's pods, and wait until their workloads have recovered.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

use maintenance::drain::Round;

use super::Turn;
use crate::cluster::POLL_INTERVAL;
use crate::failure::{Failure, Kind, Result, STALLED};
use crate::operation::DrainPolicy;
use crate::protocol::{ApiRequest, NodePods};
use crate::workload::{Baseline, Workload};

impl Turn<'_> {
    /// Fetches the node's pods, and the present state of these workloads.
    fn fetch_pods(&self, node: &str, baselines: &[Baseline]) -> Result<NodePods> {
        let request = ApiRequest::Pods {
            node: node.to_owned(),
            workloads: Some(baselines.iter().map(|baseline| baseline.id.clone()).collect()),
            pod_selector: self.operation.drain.as_ref().and_then(|policy| policy.pod_selector.clone()),
        };
        self.cluster.api(self.name, &request)
    }

    /// Whether the roll goes on without a workload that was failing before, after having waited for this long.
    fn gives_up_on(&self, baseline: &Baseline, waited: Duration) -> bool {
        let timeouts = self.operation.timeouts;
        baseline.is_degraded() && waited >= timeouts.replacement.min(timeouts.drain)
    }

    /// Evicts the pods that are on the node now. Like kubectl, it leaves those that come later: a replacement may
    /// tolerate the cordon. The time in which it waits for replacements does not count towards the drain's limit.
    pub(super) fn evict_pods(&self, node: &str, policy: &DrainPolicy) -> Result {
        let now = || self.cluster.transport.now();
        let mut baselines = self.progress().workloads;
        baselines.retain(|baseline| !baseline.id.is_daemon_set());

        let leaving = self.retry(|| self.fetch_pods(node, &[]))?.evictable;
        let mut deadline = now() + policy.timeout;
        let mut evicted_at = now();
        let mut shown = None;

        loop {
            let waited = now() - evicted_at;
            baselines.retain(|baseline| !self.gives_up_on(baseline, waited));
            let (round, awaited) = self.retry(|| self.evict_round(node, policy, &leaving, &baselines))?;
            if !round.removed.is_empty() {
                evicted_at = now();
            }

            if !awaited.is_empty() && round.blocker.is_none() {
                if round.removed.is_empty() && waited >= self.operation.timeouts.replacement {
                    return Err(stall(&awaited).within(&format!("draining {node}")));
                }
                deadline = now() + policy.timeout;
            } else if round.remaining.is_empty() {
                return Ok(());
            } else if now() >= deadline {
                let message = format!("draining {node}: {}", round.timeout_reason());
                return Err(if round.is_blocked_by_budget {
                    Failure::new(Kind::Refused, "budget", message)
                        .or_hint("add replicas or relax that PodDisruptionBudget, then run again")
                } else {
                    Failure::unavailable("timeout", message)
                });
            }

            self.show_wait(round.blocker.or_else(|| awaited.into_iter().next()), &mut shown);
            self.cluster.transport.sleep(POLL_INTERVAL);
        }
    }

    /// Evicts the pods that their workloads can spare, and describes the workloads that have to wait.
    fn evict_round(
        &self,
        node: &str,
        policy: &DrainPolicy,
        leaving: &BTreeSet<String>,
        baselines: &[Baseline],
    ) -> Result<(Round, Vec<String>)> {
        // Two turns of one batch must not both count on the other's replica.
        let _guard = self.roll.eviction_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let mut only = leaving.clone();
        let mut awaited = Vec::new();
        if !baselines.is_empty() {
            for (baseline, workload) in pair(baselines, self.fetch_pods(node, baselines)?) {
                let ready = workload.local_ready().filter(|replica| only.contains(&replica.uid));
                let kept: Vec<_> =
                    ready.skip(workload.allowed_evictions(baseline)).map(|replica| &replica.uid).collect();
                if !kept.is_empty() {
                    awaited.push(workload.describe(baseline));
                }
                only.retain(|uid| !kept.contains(&uid));
            }
        }

        let request = ApiRequest::Evict {
            name: node.to_owned(),
            only: Some(only),
            grace_period_secs: policy.grace_period_secs,
        };
        Ok((self.cluster.api(self.name, &request)?, awaited))
    }

    /// Waits for the pods that the node needs before it gets others, such as those of the network.
    pub(super) fn wait_for_daemon_sets(&self) -> Result {
        self.wait_for_recovery("daemon-sets", true)
    }

    /// Waits for the replacements of evicted pods, and for the pods that stayed. Some can start only on this node,
    /// so it has to be uncordoned first.
    pub(super) fn wait_for_workloads(&self) -> Result {
        self.wait_for_recovery("workloads", false)
    }

    fn wait_for_recovery(&self, step: &str, of_daemon_sets: bool) -> Result {
        let progress = self.progress();
        let mut baselines = progress.workloads;
        baselines.retain(|baseline| baseline.id.is_daemon_set() == of_daemon_sets);
        if baselines.is_empty() {
            return Ok(());
        }

        let Some(node) = progress.node else { return Ok(()) };
        let started_at = self.cluster.transport.now();
        let mut shown = None;
        let mut probe = || {
            let stays_cordoned =
                self.fetch_node(&node.name)?.is_none_or(|state| state.node.spec.unschedulable);
            let mut awaited = Vec::new();
            let mut excused = Vec::new();
            let waited = self.cluster.transport.now() - started_at;
            for (baseline, mut workload) in pair(&baselines, self.fetch_pods(&node.name, &baselines)?) {
                if progress.boot_id.is_some() {
                    workload.discard_stale_status(baseline);
                }
                if !workload.has_recovered(baseline) {
                    let is_excused = self.gives_up_on(baseline, waited)
                        || (stays_cordoned && !of_daemon_sets && workload.has_nowhere_to_go(baseline));
                    let list = if is_excused { &mut excused } else { &mut awaited };
                    list.push(workload.describe(baseline));
                }
            }

            self.show_wait(awaited.first().cloned(), &mut shown);
            if awaited.is_empty() { Ok(excused) } else { Err(stall(&awaited).within(self.name)) }
        };

        for workload in
            self.step(step, || self.cluster.wait_for(self.operation.timeouts.replacement, &mut probe))?
        {
            cli::warn(format!("{}: going on without {workload}", self.name));
        }
        Ok(())
    }

    fn show_wait(&self, reason: Option<String>, shown: &mut Option<String>) {
        if reason != *shown
            && let Some(text) = reason.as_ref()
        {
            self.roll.reporter.progress(format!("{}: waiting for {text}", self.name));
        }
        *shown = reason;
    }
}

fn pair(baselines: &[Baseline], pods: NodePods) -> impl Iterator<Item = (&Baseline, Workload)> {
    let with_baseline = move |workload: Workload| {
        Some((baselines.iter().find(|baseline| baseline.id == workload.id)?, workload))
    };
    pods.workloads.into_iter().filter_map(with_baseline)
}

fn stall(workloads: &[String]) -> Failure {
    let hint =
        "repair or scale down that workload and run again; after `node-roll abort`, it is not waited for";
    Failure::unavailable(STALLED, format!("pods do not become ready: {}", workloads.join(", "))).or_hint(hint)
}
