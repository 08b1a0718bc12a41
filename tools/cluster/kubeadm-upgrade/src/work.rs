//! Decides which steps a node needs, from its versions and the progress of an earlier run.

use clap::ValueEnum;
use cli::Context;
use kubeadm::static_pod::StaticPod;
use platform::{Host, Platform};
use records::host_files::UPGRADE_PROGRESS;
use records::{Action, Change};
use serde::{Deserialize, Serialize};

use crate::installation::{NodeState, Tools};
use crate::progress::Progress;
use crate::skew;
use crate::versions::{self, Version};

/// The only kubeadm that removes the pause image's flag from the kubelet's flags.
pub(crate) const REMOVES_PAUSE_FLAG: u64 = 35;

/// The stages of a node's upgrade, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Stage {
    Prepare,
    ControlPlane,
    Node,
}

/// How far the changes to running components have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Phase {
    #[default]
    NotStarted,
    KubeadmRunning,
    KubeadmFinished,
    /// containerd or the kubelet is being replaced and restarted.
    Restarting,
}

/// The versions that the document specifies for one node.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) kubernetes: Version,
    /// The cluster's version, which differs for a host with a version of its own.
    pub(crate) cluster: Version,
    pub(crate) containerd: Option<Version>,
}

impl Target {
    pub(crate) fn new(platform: &Platform, host: &Host) -> cli::Result<Self> {
        let parse = |text: &str| text.parse::<Version>().invalid("reading the platform's versions");
        let cluster = &platform.cluster;
        Ok(Self {
            kubernetes: parse(host.kubernetes.as_ref().unwrap_or(&cluster.kubernetes))?,
            cluster: parse(&cluster.kubernetes)?,
            containerd: cluster.runtime.as_ref().map(|runtime| parse(&runtime.containerd)).transpose()?,
        })
    }

    /// Returns whether a static pod may have this version. On a control plane with a version of its own, the
    /// static pods may be ahead of the kubelet.
    pub(crate) fn accepts_static_pod(&self, version: &Version) -> bool {
        *version == self.kubernetes || *version == self.cluster
    }
}

/// The steps that are due on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Work {
    pub(crate) phase: Phase,
    pub(crate) needs_preparation: bool,
    /// The stage in which `kubeadm upgrade` is due, if it is.
    pub(crate) kubeadm_stage: Option<Stage>,
    /// The version that containerd is upgraded to, if it is.
    pub(crate) containerd: Option<Version>,
    /// Whether the node must be drained to restart the kubelet. Every upgrade ends with that.
    pub(crate) needs_restart: bool,
}

impl Work {
    pub(crate) fn new(state: &NodeState, target: &Target, progress: Option<&Progress>) -> Self {
        let is_same_target =
            progress.is_some_and(|progress| progress.kubernetes == target.kubernetes.to_string());
        let phase = match progress.map_or(Phase::NotStarted, |progress| progress.phase) {
            // kubeadm's run for another version does not count for this one.
            phase if !is_same_target => phase.min(Phase::KubeadmRunning),
            phase => phase,
        };

        let has_old_kubelet = state.kubelet.versions().any(|version| *version != target.kubernetes);
        let needs_kubeadm = phase == Phase::KubeadmRunning
            || (has_old_kubelet && phase == Phase::NotStarted)
            || state.static_pods.iter().any(|(_, version)| !target.accepts_static_pod(version))
            || (state.has_pause_flag && versions::minor(&target.kubernetes) == REMOVES_PAUSE_FLAG);
        let unfinished_containerd =
            if phase == Phase::Restarting { progress.and_then(|p| p.containerd.as_ref()) } else { None };
        let containerd = target.containerd.clone().filter(|wanted| {
            state.containerd.versions().any(|version| versions::is_older(version, wanted))
                || unfinished_containerd == Some(&versions::as_written(wanted))
        });
        let needs_restart = needs_kubeadm || containerd.is_some() || phase != Phase::NotStarted;

        let is_prepared = is_same_target
            && progress.is_some_and(|progress| {
                progress.is_prepared && progress.containerd == containerd.as_ref().map(versions::as_written)
            });

        Self {
            phase,
            // With a record and nothing to restart, an upgrade was given up: its preparation is reverted.
            needs_preparation: if needs_restart { !is_prepared } else { progress.is_some() },
            kubeadm_stage: needs_kubeadm.then_some(if state.is_control_plane {
                Stage::ControlPlane
            } else {
                Stage::Node
            }),
            containerd,
            needs_restart,
        }
    }

    /// Returns whether any step up to this stage is due.
    pub(crate) fn is_due(&self, last_stage: Stage) -> bool {
        self.needs_preparation
            || self.kubeadm_stage.is_some_and(|stage| stage <= last_stage)
            || (self.needs_restart && last_stage == Stage::Node)
    }

    /// Returns the change of each component up to this stage; at least one, if a step is due.
    pub(crate) fn changes(
        &self,
        host: &str,
        state: &NodeState,
        tools: &Tools,
        target: &Target,
        last_stage: Stage,
    ) -> Vec<Change> {
        let wanted = &target.kubernetes;
        let mut changes: Vec<_> =
            program_change(host, "kubeadm", tools.kubeadm.as_ref(), wanted).into_iter().collect();
        if self.kubeadm_stage.is_some() && last_stage >= Stage::ControlPlane {
            let etcd = skew::default_etcd(wanted);
            let etcd_change = state.etcd.as_ref().filter(|current| versions::is_older(current, &etcd));
            changes.extend(etcd_change.and_then(|current| pod_change(host, StaticPod::Etcd, current, &etcd)));
            let pods = state.static_pods.iter();
            changes.extend(pods.filter_map(|(pod, current)| pod_change(host, *pod, current, wanted)));
        }

        if self.needs_restart && last_stage == Stage::Node {
            let containerd = self.containerd.as_ref();
            changes.extend(
                containerd.and_then(|wanted| {
                    program_change(host, "containerd", state.containerd.in_effect(), wanted)
                }),
            );
            let kubelet = state.kubelet.versions().find(|version| *version != wanted);
            changes.extend(program_change(host, "kubelet", kubelet.or(state.kubelet.in_effect()), wanted));
            changes.extend(program_change(host, "kubectl", tools.kubectl.as_ref(), wanted));
        }

        if changes.is_empty() {
            changes.push(change(host, UPGRADE_PROGRESS.into(), Action::Update, None));
        }
        changes
    }
}

pub(crate) fn program_change(host: &str, name: &str, from: Option<&Version>, to: &Version) -> Option<Change> {
    version_change(host, name, format!("/usr/bin/{name}"), from, to)
}

pub(crate) fn pod_change(host: &str, pod: StaticPod, from: &Version, to: &Version) -> Option<Change> {
    version_change(host, pod.name(), pod.manifest_path(), Some(from), to)
}

fn version_change(
    host: &str,
    name: &str,
    path: String,
    from: Option<&Version>,
    to: &Version,
) -> Option<Change> {
    let added = format!("+{name} {}\n", versions::as_written(to));
    match from {
        Some(from) if from == to || (to.precision < 3 && versions::matches(from, to)) => None,
        Some(from) => Some(change(host, path, Action::Update, Some(format!("-{name} {from}\n{added}")))),
        None => Some(change(host, path, Action::Create, Some(added))),
    }
}

fn change(host: &str, path: String, action: Action, diff: Option<String>) -> Change {
    Change { target: host.into(), path: Some(path), action, before_sha256: None, after_sha256: None, diff }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::installation::Daemon;
    use crate::versions::v;

    pub(crate) fn daemon(version: &str) -> Daemon {
        Daemon { installed: Some(v(version)), running: Some(v(version)) }
    }

    pub(crate) fn worker(kubelet: &str) -> NodeState {
        NodeState { kubelet: daemon(kubelet), containerd: daemon("2.1.4"), ..NodeState::default() }
    }

    pub(crate) fn control_plane(pods: &str, kubelet: &str) -> NodeState {
        let static_pods = StaticPod::ALL[1..].iter().map(|pod| (*pod, v(pods))).collect();
        NodeState { is_control_plane: true, static_pods, etcd: Some(v("3.5.21")), ..worker(kubelet) }
    }

    pub(crate) fn target(version: &str) -> Target {
        Target { kubernetes: v(version), cluster: v(version), containerd: None }
    }

    fn progress(version: &str, phase: Phase) -> Progress {
        Progress { kubernetes: version.into(), is_prepared: true, phase, ..Progress::default() }
    }

    fn due_stages(state: &NodeState, target: &Target, progress: Option<&Progress>) -> [bool; 3] {
        let work = Work::new(state, target, progress);
        [Stage::Prepare, Stage::ControlPlane, Stage::Node].map(|stage| work.is_due(stage))
    }

    #[test]
    fn each_stage_stops_being_due_once_it_is_done() {
        let target = target("1.34.3");
        let old = control_plane("1.33.4", "1.33.4");
        assert_eq!(due_stages(&old, &target, None), [true; 3]);
        assert_eq!(
            due_stages(&old, &target, Some(&progress("1.34.3", Phase::NotStarted))),
            [false, true, true]
        );

        let finished = progress("1.34.3", Phase::KubeadmFinished);
        assert_eq!(
            due_stages(&control_plane("1.34.3", "1.33.4"), &target, Some(&finished)),
            [false, false, true]
        );
        assert_eq!(due_stages(&control_plane("1.34.3", "1.34.3"), &target, None), [false; 3]);
    }

    #[test]
    fn new_manifests_do_not_prove_that_kubeadm_finished() {
        let state = control_plane("1.34.3", "1.33.4");
        let target = target("1.34.3");
        let others = [progress("1.34.3", Phase::KubeadmRunning), progress("1.34.1", Phase::KubeadmFinished)];
        for progress in others.iter().map(Some).chain([None]) {
            assert_eq!(Work::new(&state, &target, progress).kubeadm_stage, Some(Stage::ControlPlane));
        }
    }

    #[test]
    fn a_kubelet_that_was_installed_too_early_is_due() {
        let mut not_restarted = worker("1.34.3");
        not_restarted.kubelet.installed = Some(v("1.35.4"));
        let mut not_starting = NodeState { has_pause_flag: true, ..worker("1.35.4") };
        not_starting.kubelet.running = None;
        for state in [not_restarted, not_starting] {
            assert_eq!(Work::new(&state, &target("1.35.4"), None).kubeadm_stage, Some(Stage::Node));
        }
        let old_with_flag = NodeState { has_pause_flag: true, ..worker("1.34.3") };
        assert_eq!(due_stages(&old_with_flag, &target("1.34.3"), None), [false; 3]);
    }

    #[test]
    fn a_host_with_its_own_version_stays() {
        let pinned = Target { kubernetes: v("1.33.4"), ..target("1.34.3") };
        for state in [worker("1.33.4"), control_plane("1.33.4", "1.33.4"), control_plane("1.34.3", "1.33.4")]
        {
            assert_eq!(due_stages(&state, &pinned, None), [false; 3]);
        }
    }

    #[test]
    fn a_preparation_that_was_given_up_is_reverted_without_a_restart() {
        let work =
            Work::new(&worker("1.33.4"), &target("1.33.4"), Some(&progress("1.34.33", Phase::NotStarted)));
        assert!(work.needs_preparation && !work.needs_restart && work.kubeadm_stage.is_none());
    }

    #[test]
    fn containerd_is_upgraded_alone_and_never_downgraded() {
        let work = |wanted: &str| {
            Work::new(&worker("1.34.3"), &Target { containerd: Some(v(wanted)), ..target("1.34.3") }, None)
        };
        for newer in ["2.2", "2.1.5"] {
            assert!(work(newer).containerd.is_some() && work(newer).kubeadm_stage.is_none(), "{newer}");
        }
        for satisfied in ["2.1", "2.1.4", "2.1.3", "1.7"] {
            assert!(!work(satisfied).is_due(Stage::Node), "{satisfied}");
        }
    }

    #[test]
    fn the_plan_has_both_versions_of_each_component_in_order() {
        let state = control_plane("1.33.4", "1.33.4");
        let target = target("1.34.3");
        let tools = Tools { kubeadm: Some(v("1.33.4")), kubectl: None };
        let changes = Work::new(&state, &target, None).changes("cp1", &state, &tools, &target, Stage::Node);
        let upgraded = |name: &str| format!("-{name} 1.33.4\n+{name} 1.34.3\n");
        let expected = [
            upgraded("kubeadm"),
            "-etcd 3.5.21\n+etcd 3.6\n".into(),
            upgraded("kube-apiserver"),
            upgraded("kube-controller-manager"),
            upgraded("kube-scheduler"),
            upgraded("kubelet"),
            "+kubectl 1.34.3\n".into(),
        ];
        assert_eq!(changes.into_iter().filter_map(|change| change.diff).collect::<Vec<_>>(), expected);
    }
}
