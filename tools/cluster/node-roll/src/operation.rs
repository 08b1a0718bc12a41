//! The settings of a roll, and the order of its hosts.

use std::path::PathBuf;
use std::time::Duration;

use platform::{Host, Role};
use serde::{Deserialize, Serialize};
use ssh::CountOrPercent;

use crate::replicas::is_replica;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reboot {
    Never,
    Always,
    /// If this command line exits with status 1 after the step.
    If(String),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DrainPolicy {
    /// Whether the drain is tried although it would lose pods, or is bound to be blocked.
    pub(crate) force: bool,
    /// Whether pods with emptyDir volumes are refused.
    pub(crate) keeps_empty_dirs: bool,
    /// A label selector for the pods to evict; `None` for all.
    pub(crate) pod_selector: Option<String>,
    /// The grace period of evictions; `None` for each pod's own.
    pub(crate) grace_period_secs: Option<u32>,
    pub(crate) timeout: Duration,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) step: Duration,
    pub(crate) drain: Duration,
    pub(crate) ready: Duration,
    /// The time for pods to become ready; zero if the roll does not wait for them.
    pub(crate) replacement: Duration,
    pub(crate) grace_period: Duration,
}

#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) name: String,
    /// A hash of everything that decides what the step does.
    pub(crate) fingerprint: String,
    /// The program and its arguments, with placeholders; empty for a reboot alone.
    pub(crate) step: Vec<String>,
    pub(crate) check: Option<String>,
    pub(crate) repeats_check: bool,
    pub(crate) stdin: String,
    pub(crate) commands_dir: String,
    pub(crate) document_dir: PathBuf,
    pub(crate) drain: Option<DrainPolicy>,
    pub(crate) reboot: Reboot,
    pub(crate) always_hands_over: bool,
    pub(crate) allows_downtime: bool,
    pub(crate) max_unavailable: CountOrPercent,
    pub(crate) timeouts: Timeouts,
}

impl Operation {
    /// Whether the host gives up the virtual address. A step on a balancer that has further roles is taken to be
    /// about those.
    pub(crate) fn hands_over(&self, host: &Host) -> bool {
        host.has_role(Role::Lb)
            && (host.roles.len() == 1 || self.reboot != Reboot::Never || self.always_hands_over)
    }

    /// Groups the hosts in the order of the roll. A percentage refers to `worker_count`.
    pub(crate) fn batches<'a>(
        &self,
        hosts: &[&'a Host],
        worker_count: usize,
        holder: Option<&str>,
    ) -> Vec<Vec<&'a Host>> {
        let (mut singles, workers): (Vec<&Host>, Vec<&Host>) =
            hosts.iter().partition(|host| is_replica(host));
        let rank = |host: &Host| match (host.has_role(Role::ControlPlane), host.has_role(Role::Etcd)) {
            (false, true) => 0,
            (true, _) => 1,
            (false, false) => 2,
        };
        singles.sort_by_key(|host| (rank(host), self.hands_over(host) && Some(host.name.as_str()) == holder));

        let (first, balancers) = singles.split_at(singles.partition_point(|host| rank(host) < 2));
        let size = self.max_unavailable.resolve(worker_count).max(1);
        first.chunks(1).chain(workers.chunks(size)).chain(balancers.chunks(1)).map(<[_]>::to_vec).collect()
    }
}
