//! Reduces pods to a summary for each workload, so that a problem outlasts their replacement.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster_records::alarms::{self, Origin};
use cluster_records::subject::ObjectRef;
use kubernetes::Condition;
use records::Finding;
use serde::Deserialize;

use super::model::{Clock, GRACE, OUTAGE_GRACE, Object};
use crate::checks::{failure, warning};

/// The reasons for waiting that are part of every start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];
const PULL_ERRORS: [&str; 3] = ["ErrImagePull", "ImagePullBackOff", "RegistryUnavailable"];
/// The restarts of a new pod that waits for another, such as its database. The next ones take minutes each.
const RESTARTS_OF_A_START: u32 = 4;
/// A container that ends after such runs, again and again, is killed rather than unable to start.
const RUNS_BETWEEN_KILLS: std::ops::Range<Duration> = Duration::from_mins(2)..Duration::from_mins(30);

pub(super) type Pod = Object<Status, Spec>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    node_name: String,
    restart_policy: Option<String>,
    volumes: Vec<Volume>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Volume {
    persistent_volume_claim: Option<kubernetes::ClaimSource>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    phase: String,
    conditions: Vec<Condition>,
    init_container_statuses: Vec<Container>,
    container_statuses: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    image: String,
    restart_count: u32,
    state: State,
    last_state: State,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct State {
    waiting: Option<Condition>,
    terminated: Option<Termination>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Termination {
    reason: String,
    started_at: Option<String>,
    finished_at: Option<String>,
}

impl Termination {
    /// After a reboot of the node, the reason is unknown.
    fn is_crash(&self) -> bool {
        !["Completed", "Unknown"].contains(&self.reason.as_str())
    }
}

/// What is wrong with a pod, the most telling first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Symptom {
    Crashing,
    /// It cannot pull its image, or lacks its configuration.
    Blocked,
    OnDeadNode,
    Unschedulable,
    /// It runs, but will be killed again.
    Killed,
    NotReady,
    Terminating,
    Failed,
    /// It has crashed a moment ago.
    Restarted,
}

#[derive(Clone)]
pub(super) struct Trouble {
    pub(super) symptom: Symptom,
    pub(super) finding: Finding,
    /// Whether it has lasted too long for an ordinary start, whatever the other pods do.
    pub(super) is_lasting: bool,
}

/// The pods of one owner.
#[derive(Clone, Default)]
pub(super) struct Pods {
    /// Those that have neither ended nor been deleted.
    pub(super) total: u32,
    pub(super) ready: u32,
    /// Whether they are meant to end.
    pub(super) is_batch: bool,
    /// The longest time for which one has not been ready.
    pub(super) unready_for: Option<Duration>,
    /// The time since one was last created or became ready.
    pub(super) idle_for: Option<Duration>,
    pub(super) worst: Option<Trouble>,
}

pub(super) struct PodIndex {
    clock: Clock,
    /// The time for which each node has not been ready.
    dead_nodes: BTreeMap<String, Duration>,
    /// By the target of their owner.
    pub(super) owners: BTreeMap<String, Pods>,
    pub(super) claims: ClaimUse,
}

/// The targets of the claims that pods name.
#[derive(Default)]
pub(super) struct ClaimUse {
    pub(super) all: BTreeSet<String>,
    of_opted_out_pods: BTreeSet<String>,
    of_other_pods: BTreeSet<String>,
}

impl ClaimUse {
    /// Returns the claims of which each pod says that they need no backup.
    pub(super) fn opted_out(&self) -> BTreeSet<String> {
        &self.of_opted_out_pods - &self.of_other_pods
    }

    fn add(&mut self, Object { metadata, spec, status }: &Pod) {
        for claim in spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref()) {
            let target = format!("{}/pvc/{}", metadata.namespace, claim.claim_name);
            self.all.insert(target.clone());

            if matches!(&*status.phase, "Succeeded" | "Failed") {
                continue;
            }
            if metadata.has_opted_out() {
                self.of_opted_out_pods.insert(target);
            } else {
                self.of_other_pods.insert(target);
            }
        }
    }
}

fn owner(pod: &Pod) -> String {
    // The owner of a static pod is its node.
    let Some(owner) = pod.metadata.controller().filter(|owner| owner.kind != "Node") else {
        return pod.metadata.target("pod");
    };
    let hash = pod.metadata.labels.template_hash.as_ref();
    let deployment = hash.and_then(|hash| owner.name.strip_suffix(&format!("-{hash}")));
    let kind = if deployment.is_some() { "deployment".to_owned() } else { owner.kind.to_lowercase() };
    let name = deployment.unwrap_or(&owner.name);
    ObjectRef { namespace: Some(&pod.metadata.namespace), kind: &kind, name }.to_string()
}

fn registry_of(image: &str) -> &str {
    image
        .split_once('/')
        .map(|(host, _)| host)
        .filter(|host| host.contains(['.', ':']))
        .unwrap_or("docker.io")
}

impl PodIndex {
    pub(super) fn new(clock: Clock, nodes: &[Object<super::objects::Conditions>]) -> Self {
        let dead_for = |node: &Object<super::objects::Conditions>| {
            let ready = node.status.conditions.iter().find(|condition| condition.kind == "Ready");
            let age = ready.and_then(|ready| clock.age(&ready.changed_at)).unwrap_or_default();
            if ready.is_none_or(|ready| ready.status != "True") {
                Some((node.metadata.name.clone(), age))
            } else {
                None
            }
        };

        Self {
            clock,
            dead_nodes: nodes.iter().filter_map(dead_for).collect(),
            owners: BTreeMap::new(),
            claims: ClaimUse::default(),
        }
    }

    pub(super) fn dead_node_count(&self) -> usize {
        self.dead_nodes.len()
    }

    pub(super) fn add(&mut self, pod: &Pod) {
        let Object { metadata, spec, status } = pod;
        if metadata.labels.traffic_check.is_some() || metadata.labels.claim_helper.is_some() {
            return;
        }

        self.claims.add(pod);
        let is_batch = spec.restart_policy.as_ref().is_some_and(|policy| policy != "Always")
            || metadata.controller().is_some_and(|owner| owner.kind == "Job");
        let has_ended = matches!(&*status.phase, "Succeeded" | "Failed");
        let is_deleted = metadata.deletion_timestamp.is_some();

        // Such a task has reported its end to its caller.
        if has_ended && is_batch && metadata.controller().is_none() && !is_deleted {
            return;
        }

        let target = owner(pod);
        let age = self.clock.age(&metadata.creation_timestamp).unwrap_or_default();
        let readiness = status.conditions.iter().find(|condition| condition.kind == "Ready");
        let is_ready = readiness.is_some_and(|ready| ready.status == "True")
            && !is_deleted
            && !self.dead_nodes.contains_key(&spec.node_name);
        // The time since the pod was deleted, since its node went down, or else since its readiness last changed.
        let changed_for = match &metadata.deletion_timestamp {
            // The timestamp is the end of the grace period, which began with the deletion.
            Some(deadline) => {
                Clock(self.clock.0 + Duration::from_secs(metadata.deletion_grace_period_seconds))
                    .age(deadline)
            }
            None => self
                .dead_nodes
                .get(&spec.node_name)
                .copied()
                .or(readiness.and_then(|ready| self.clock.age(&ready.changed_at))),
        };

        let changed_for = changed_for.unwrap_or(age);
        let trouble = self.trouble(pod, &target, [age, changed_for], is_batch).filter(|trouble| {
            !has_ended || [Symptom::Failed, Symptom::Terminating].contains(&trouble.symptom)
        });
        let pods = self.owners.entry(target).or_default();
        pods.is_batch |= is_batch;
        pods.total += u32::from(!has_ended && !is_deleted);
        pods.ready += u32::from(is_ready);

        let idle_for = if is_ready { changed_for.min(age) } else { age };
        pods.idle_for = Some(pods.idle_for.map_or(idle_for, |other| other.min(idle_for)));
        if !is_ready && !has_ended && (!is_deleted || changed_for < GRACE) {
            pods.unready_for = pods.unready_for.max(Some(changed_for));
        }

        let rank = |trouble: &Trouble| (trouble.symptom, !trouble.is_lasting);
        pods.worst = pods.worst.take().into_iter().chain(trouble).min_by_key(rank);
    }

    /// Returns the most telling problem of a pod. `changed_for` is the time for which it has been in its present state.
    fn trouble(
        &self,
        pod: &Pod,
        target: &str,
        [age, changed_for]: [Duration; 2],
        is_batch: bool,
    ) -> Option<Trouble> {
        let Object { metadata, spec, status } = pod;
        let name = &metadata.name;
        let unready = |symptom, problem: &str, origin: Option<Origin>| {
            let mut finding = warning(alarms::POD_READY.check, target, format!("the pod {name} {problem}"));
            finding.reference = origin.map(Origin::to_reference);
            Some(Trouble { symptom, finding, is_lasting: changed_for >= GRACE })
        };
        if self.dead_nodes.contains_key(&spec.node_name) {
            return unready(
                Symptom::OnDeadNode,
                &format!("is on {}, which is not ready", spec.node_name),
                Some(Origin::DeadNode(&spec.node_name)),
            );
        }

        if let Some(overdue) = self.clock.age(&metadata.deletion_timestamp) {
            let finding = warning(
                alarms::POD_TERMINATING.check,
                target,
                format!("the pod {name} does not end; its kubelet or a finalizer holds it"),
            );
            return if overdue >= GRACE {
                Some(Trouble { symptom: Symptom::Terminating, finding, is_lasting: true })
            } else {
                None
            };
        }

        if status.phase == "Failed" {
            let finding = warning("pod-failed", target, "it has failed, and nothing replaces it");
            return if metadata.controller().is_none() {
                Some(Trouble { symptom: Symptom::Failed, finding, is_lasting: true })
            } else {
                None
            };
        }

        let containers = status.init_container_statuses.iter().chain(&status.container_statuses);
        let restart = containers
            .clone()
            .filter_map(|container| self.restart(pod, container, target, age))
            .min_by_key(|trouble| trouble.symptom);
        let unmet = |kind: &str| {
            status.conditions.iter().find(|condition| condition.kind == kind && condition.status != "True")
        };

        let waiting =
            containers.filter_map(|container| Some((container.state.waiting.as_ref()?, &container.image)));
        let cannot_start =
            |cause: &Condition| format!("cannot start: {}: {:.300}", cause.reason, cause.message);
        let blocked = waiting.clone().find(|(cause, _)| !STARTING.contains(&&*cause.reason));
        let other = match (blocked, unmet("PodScheduled")) {
            (Some((cause, image)), _) => unready(
                Symptom::Blocked,
                &cannot_start(cause),
                Some(if PULL_ERRORS.contains(&&*cause.reason) {
                    Origin::Registry(registry_of(image))
                } else {
                    Origin::Reason(&cause.reason)
                }),
            ),
            (_, Some(cause)) if cause.reason == "SchedulingGated" => None,
            (_, Some(cause)) => {
                // If a node went down shortly before this pod was created, the pod probably replaces one of that
                // node's, and the other nodes have no room for it.
                let node =
                    self.dead_nodes.iter().find(|(_, dead_for)| (age..age + 3 * GRACE).contains(*dead_for));
                unready(
                    Symptom::Unschedulable,
                    &cannot_start(cause),
                    Some(node.map_or(Origin::Reason(&cause.reason), |(node, _)| Origin::DeadNode(node))),
                )
            }
            _ if status.phase == "Pending" => unready(Symptom::NotReady, "has not started", None),
            _ if !is_batch && unmet("Ready").is_some() => unready(Symptom::NotReady, "is not ready", None),
            _ => None,
        };
        restart.into_iter().chain(other).min_by_key(|trouble| trouble.symptom)
    }

    /// Returns the problem of a container that crashes, or has lately done so.
    /// Between two restarts, a container is shown as waiting, as ended, or as running.
    fn restart(&self, pod: &Pod, container: &Container, target: &str, age: Duration) -> Option<Trouble> {
        let Container { name, restart_count, state, last_state, .. } = container;
        let is_down = state.waiting.as_ref().is_some_and(|waiting| waiting.reason == "CrashLoopBackOff")
            || *restart_count >= 2 && state.terminated.as_ref().is_some_and(Termination::is_crash);
        let last_end = last_state.terminated.as_ref().filter(|end| end.is_crash() && *restart_count >= 2);
        let times =
            last_end.and_then(|end| self.clock.age(&end.started_at).zip(self.clock.age(&end.finished_at)));

        // A control plane's components exit whenever they lose their lease or etcd, and each reboot adds to their count. So
        // one such end says nothing about the earlier ones.
        let is_static = pod.metadata.controller().is_some_and(|owner| owner.kind == "Node");
        let may_repeat =
            *restart_count >= 3 && (!is_static || last_end.is_some_and(|end| end.reason == "OOMKilled"));
        let last_run =
            times.map(|(since_start, since_end)| (since_start.saturating_sub(since_end), since_end));
        let symptom = match last_run {
            _ if is_down => Symptom::Crashing,
            // The present run has not yet lasted much longer than the last one, so it may end in the same way.
            Some((run_time, since_end))
                if may_repeat
                    && RUNS_BETWEEN_KILLS.contains(&run_time)
                    && since_end < run_time + GRACE / 2 =>
            {
                Symptom::Killed
            }
            Some((_, since_end)) if since_end < GRACE => Symptom::Restarted,
            _ => return None,
        };

        let pod_name = &pod.metadata.name;
        let namespace = &pod.metadata.namespace;
        let reason = last_end.map_or_default(|end| format!(", last with {}", end.reason));
        let state = if symptom == Symptom::Restarted { "runs again" } else { "is in a crash loop" };
        let why =
            format!("it {state}: {name} of the pod {pod_name} has restarted {restart_count} times{reason}");
        let report = if is_down { failure } else { warning };
        let finding = Finding {
            fix: Some(format!("kubectl -n {namespace} logs --previous {pod_name} -c {name}")),
            ..report(alarms::CRASH_LOOP.check, target, why)
        };
        let is_lasting =
            symptom != Symptom::Restarted && (*restart_count > RESTARTS_OF_A_START || age >= OUTAGE_GRACE);
        Some(Trouble { symptom, finding, is_lasting })
    }
}
