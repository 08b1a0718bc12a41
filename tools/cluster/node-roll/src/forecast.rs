//! Finds, before the first turn, what would stop a drain and which workloads would be interrupted. Performs no I/O.
//!
//! A finding fails only if the drain cannot succeed. The rules for budgets are those of the eviction API:
//! <https://kubernetes.io/docs/concepts/scheduling-eviction/api-eviction/>.

mod budgets;

use std::collections::{BTreeMap, HashMap, HashSet};

use kubernetes::{DisruptionBudget, Node, NodeAffinity, PersistentVolume, Pod};
use maintenance::{Refusal, drain};
use records::{Finding, Rule, Severity, Status};
use serde::{Deserialize, Serialize};

use self::budgets::Budgets;
use crate::failure::{Failure, Result};
use crate::operation::DrainPolicy;
use crate::workload::{ReplicaState, WorkloadId};

const BUDGET_CHECK: &str = "disruption-budget";
const MAX_NAMED_TARGETS: usize = 5;

const fn rule(check: &'static str, severity: Severity, why: &'static str) -> Rule {
    Rule::new("node-roll", check, severity, why)
}

const UNMANAGED: Rule = rule("unmanaged-pod", Severity::High, "nothing would recreate these pods")
    .fix("delete these pods yourself, or use --force");
const UNREACHABLE: Rule =
    rule("unreachable-node", Severity::High, "these nodes would never confirm that a pod has stopped")
        .fix("repair the kubelet, or leave the node out with --select");
const EMPTY_DIR: Rule = rule("empty-dir", Severity::Low, "an eviction deletes the files in emptyDir volumes")
    .fix("if they are dispensable, set maintenance.drain.delete_emptydir_data to true, its default");
const SLOW_TERMINATION: Rule =
    rule("slow-termination", Severity::Medium, "these pods may outlast the drain's time limit")
        .fix("raise --drain-timeout, or set maintenance.drain.grace_period_s; remove a stale finalizer");
const STRICT_BUDGET: Rule = rule(BUDGET_CHECK, Severity::High, "these budgets can never allow the drain")
    .fix("add replicas or relax that PodDisruptionBudget, then run again");
const EXHAUSTED_BUDGET: Rule = rule(BUDGET_CHECK, Severity::Medium, "these budgets allow no eviction now")
    .fix("repair the pods that are not ready; the drain waits for that until --drain-timeout");
const OVERLAPPING_BUDGETS: Rule =
    rule("overlapping-budgets", Severity::High, "the API refuses to evict pods that have several budgets")
        .fix("change the selectors so that each pod has at most one PodDisruptionBudget");
const NO_READY_REPLICA: Rule =
    rule("no-ready-replica", Severity::High, "the workload will have no ready replica during this turn")
        .fix("run two replicas on nodes that have different turns");
const SHARED_TURN: Rule = rule(
    "shared-turn",
    Severity::Low,
    "all ready replicas have the same turn, so the workload stays up only if other nodes have room",
)
.fix("spread the replicas with topologySpreadConstraints");

/// The turns to judge.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Turns {
    /// The names of the nodes that are out of service together.
    pub(crate) batches: Vec<Vec<String>>,
    pub(crate) drain: Option<DrainPolicy>,
    pub(crate) may_reboot: bool,
}

/// A finding, and the first node that it concerns.
pub(crate) type NodeFinding = (String, Finding);

#[derive(Default)]
pub(crate) struct Objects {
    pub(crate) nodes: Vec<Node>,
    pub(crate) pods: Vec<Pod>,
    /// The UIDs of the pods that match the drain's pod selector; `None` without one.
    pub(crate) selected: Option<HashSet<String>>,
    pub(crate) budgets: Vec<DisruptionBudget>,
    pub(crate) volumes: Vec<PersistentVolume>,
}

fn group_by<'a, K: Ord, T>(items: &'a [T], key: impl Fn(&'a T) -> Option<K>) -> BTreeMap<K, Vec<&'a T>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, item) in items.iter().filter_map(|item| Some((key(item)?, item))) {
        groups.entry(key).or_default().push(item);
    }
    groups
}

fn is_ready(pod: &Pod) -> bool {
    ReplicaState::from_pod(pod) == ReplicaState::Ready
}

fn fail_if(condition: bool) -> Status {
    if condition { Status::Fail } else { Status::Warn }
}

/// Returns one finding for each check and target, in the order of the turns.
pub(crate) fn findings(objects: &Objects, turns: &Turns) -> Vec<NodeFinding> {
    let volumes = objects.volumes.iter().filter_map(|volume| {
        let claim = volume.spec.claim_ref.as_ref()?;
        Some(((claim.namespace.as_str(), claim.name.as_str()), &volume.spec.node_affinity))
    });
    let forecast = Forecast {
        objects,
        turns,
        by_node: group_by(&objects.pods, |pod| Some(pod.spec.node_name.as_str())),
        by_workload: group_by(&objects.pods, WorkloadId::from_pod),
        budgets: Budgets::new(&objects.budgets, &objects.pods),
        volumes: volumes.collect(),
    };

    let mut found = Vec::new();
    for batch in &turns.batches {
        for (node, pods) in batch.iter().filter_map(|node| Some((node, forecast.by_node.get(node.as_str())?)))
        {
            let obstacles = turns.drain.iter().flat_map(|policy| forecast.obstacles(node, pods, policy));
            let outages = pods.iter().filter_map(|pod| forecast.outage(pod, batch));
            found.extend(obstacles.chain(outages).map(|finding| (node.clone(), finding)));
        }
    }

    let mut seen = HashSet::new();
    found.retain(|(_, finding)| {
        seen.insert((finding.why.clone(), finding.target.clone(), finding.is_failing()))
    });
    found
}

/// Refuses if a finding fails.
pub(crate) fn check(findings: &[NodeFinding]) -> Result {
    let failing =
        group_by(findings, |(_, finding)| if finding.is_failing() { Some(&finding.why) } else { None });
    let Some((_, first)) = failing.values().next().map(|group| group[0]) else { return Ok(()) };
    let reasons = failing.iter().map(|(why, group)| {
        let named = group.iter().take(MAX_NAMED_TARGETS);
        let targets: Vec<_> = named.map(|(node, finding)| format!("{} ({node})", finding.target)).collect();
        let rest = group.len() - targets.len();
        format!(
            "{why}: {}{}",
            targets.join(", "),
            if rest > 0 { format!(" and {rest} more") } else { String::new() }
        )
    });

    let code = if first.check == BUDGET_CHECK { "budget" } else { "guard" };
    let failure = Failure::from(Refusal::new(code, reasons.collect::<Vec<_>>().join("; ")));
    Err(failure.or_hint(first.fix.clone().unwrap_or_default()))
}

struct Forecast<'a> {
    objects: &'a Objects,
    turns: &'a Turns,
    by_node: BTreeMap<&'a str, Vec<&'a Pod>>,
    by_workload: BTreeMap<WorkloadId, Vec<&'a Pod>>,
    budgets: Budgets<'a>,
    /// The nodes of each claim's volume, by namespace and name.
    volumes: HashMap<(&'a str, &'a str), &'a NodeAffinity>,
}

impl Forecast<'_> {
    fn is_evicted(&self, pod: &Pod) -> bool {
        self.turns.drain.is_some()
            && drain::is_evictable(pod)
            && self.objects.selected.as_ref().is_none_or(|selected| selected.contains(&pod.metadata.uid))
    }

    /// Whether labels, taints and volumes allow a replacement on a node other than these.
    fn can_move<S: AsRef<str>>(&self, pod: &Pod, excluded: &[S]) -> bool {
        let claims = pod.spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        let volumes: Vec<&NodeAffinity> = claims
            .filter_map(|claim| {
                self.volumes.get(&(pod.metadata.namespace.as_str(), claim.claim_name.as_str())).copied()
            })
            .collect();
        self.objects.nodes.iter().any(|node| {
            node.is_ready()
                && !node.spec.unschedulable
                && excluded.iter().all(|name| name.as_ref() != node.metadata.name)
                && pod.spec.allows(node)
                && volumes.iter().all(|volume| volume.allows(node))
        })
    }

    fn obstacles(&self, node: &str, pods: &[&Pod], policy: &DrainPolicy) -> Vec<Finding> {
        let evicted: Vec<&Pod> = pods.iter().copied().filter(|pod| self.is_evicted(pod)).collect();
        let mut found = Vec::new();
        let mut nodes = self.objects.nodes.iter();
        if !evicted.is_empty() && nodes.any(|other| other.metadata.name == node && other.is_unreachable()) {
            found.push(UNREACHABLE.finding(node, fail_if(!policy.force)));
        }

        for pod in evicted.iter().filter(|pod| !pod.is_finished()) {
            let target = WorkloadId::from_pod(pod).map_or_else(|| pod.namespaced_name(), |id| id.to_string());
            if pod.metadata.controller().is_none() {
                found.push(UNMANAGED.finding(&target, fail_if(!policy.force)));
            }
            if pod.spec.volumes.iter().any(|volume| volume.empty_dir.is_some()) {
                found.push(EMPTY_DIR.finding(&target, fail_if(policy.keeps_empty_dirs)));
            }
            let slow_termination = slow_termination(pod, policy);
            found.extend(
                slow_termination.map(|why| SLOW_TERMINATION.finding(&target, Status::Warn).with_current(why)),
            );
            found.extend(self.budget_obstacle(pod, &target, &evicted, policy));
        }

        found
    }

    fn budget_obstacle(
        &self,
        pod: &Pod,
        target: &str,
        evicted: &[&Pod],
        policy: &DrainPolicy,
    ) -> Option<Finding> {
        if pod.status.phase == "Pending" || pod.metadata.deletion_timestamp.is_some() {
            return None;
        }

        let namespace = pod.metadata.namespace.as_str();
        let budgets = self.budgets.covering(pod);
        let names: Vec<_> =
            budgets.iter().map(|(budget, _)| format!("{namespace}/{}", budget.metadata.name)).collect();
        let (budget, pod_count) = match budgets[..] {
            [] => return None,
            [only] => only,
            _ => {
                return Some(
                    OVERLAPPING_BUDGETS
                        .finding(target, fail_if(!policy.force))
                        .with_current(names.join(", ")),
                );
            }
        };

        if !is_ready(pod) && budget.always_allows_unready() {
            return None;
        }

        let is_covered = |pod: &&&Pod| budget.covers(&pod.metadata) && !pod.is_finished();
        let max_disruptions = budget.max_disruptions(pod_count);
        let pinned = evicted.iter().filter(is_covered).filter(|pod| is_ready(pod));
        let pinned_count = pinned.filter(|pod| !self.can_move(pod, &[&pod.spec.node_name])).count();
        if max_disruptions >= pinned_count.max(1) {
            return if budget.is_exhausted() {
                Some(EXHAUSTED_BUDGET.finding(&names[0], Status::Warn))
            } else {
                None
            };
        }

        // An operator may lift its budget when it sees the cordon, or move a label such as that of the primary.
        let is_operated = budget.metadata.controller().is_some()
            || WorkloadId::from_pod(pod).is_some_and(|id| {
                id.path().is_none()
                    || self.by_workload[&id].iter().any(|other| !budget.covers(&other.metadata))
            });

        // Strimzi and ECK never allow more than they do now. Only a budget of none hands evictions to the operator.
        let is_final = max_disruptions > 0
            && budget
                .metadata
                .owner_references
                .iter()
                .any(|owner| ["Kafka", "Elasticsearch"].contains(&owner.kind.as_str()));
        let finding = STRICT_BUDGET
            .finding(&names[0], fail_if(is_ready(pod) && (is_final || !is_operated) && !policy.force));
        let current = format!("allows {max_disruptions} evictions of {target}");
        Some(finding.with_current(current).with_expected(format!("at least {}", pinned_count.max(1))))
    }

    /// Judges the workload of a pod on one of the batch's nodes.
    fn outage(&self, pod: &Pod, batch: &[String]) -> Option<Finding> {
        let id = WorkloadId::from_pod(pod).filter(|id| is_ready(pod) && !id.is_daemon_set())?;
        let ready = || self.by_workload[&id].iter().filter(|pod| is_ready(pod));
        let is_stopped = |pod: &&Pod| {
            batch.contains(&pod.spec.node_name) && (self.turns.may_reboot || self.is_evicted(pod))
        };
        if !ready().all(is_stopped) {
            return None;
        }

        let (rule, current) = match ready().count() {
            1 => (NO_READY_REPLICA, "one ready replica".to_owned()),
            count if !ready().any(|pod| self.is_evicted(pod)) => {
                (NO_READY_REPLICA, format!("{count} replicas, which are not evicted before the reboot"))
            }
            count if !ready().any(|pod| self.can_move(pod, batch)) => {
                (NO_READY_REPLICA, format!("{count} replicas, which no other node may run"))
            }
            count => (SHARED_TURN, format!("{count} replicas")),
        };
        Some(rule.finding(&id.to_string(), Status::Warn).with_current(current))
    }
}

fn slow_termination(pod: &Pod, policy: &DrainPolicy) -> Option<String> {
    if pod.metadata.deletion_timestamp.is_some() && !pod.metadata.finalizers.is_empty() {
        return Some(format!("terminating, with the finalizers {}", pod.metadata.finalizers.join(", ")));
    }
    let seconds = policy.grace_period_secs.map(i64::from).or(pod.spec.termination_grace_period_seconds)?;
    if seconds.unsigned_abs() > policy.timeout.as_secs() {
        Some(format!("a grace period of {seconds} s"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests;
