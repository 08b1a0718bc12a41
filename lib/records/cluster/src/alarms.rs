//! The checks whose alarms have a rule of their own. Their producers take their names from here.
//!
//! Any other failure alarms after two runs, a check without a result after three, and a warning after twelve.

/// How the findings of a check become an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The name of the check.
    pub check: &'static str,
    /// The area of the status report, such as `rollouts`, that a run must read before the problem can end. `None` means
    /// the area in which the finding appears.
    pub area: Option<&'static str>,
    /// The number of runs that must see the problem before it alarms.
    pub delay: Delay,
    /// The checks whose failure explains this problem, on whichever host they fail.
    pub causes: &'static [&'static str],
    /// The other problems that a failure of it explains.
    pub effects: Effects,
    /// Whether it is at most a warning.
    pub is_minor: bool,
    /// Whether the problem alternates between failure and warning. Its alarm then stays critical during the warnings.
    pub is_recurring: bool,
}

/// The number of runs that must see a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// As for any other check.
    ByStatus,
    /// This many, whatever its status.
    Runs(u8),
    /// This many for a failure. Its warning outlasts the cause by hours, and raises no alarm.
    OnlyFailures(u8),
    /// This many for a failure, and the usual number for a warning.
    Failures(u8),
}

/// The problems that a failure explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effects {
    /// Only those that name it as their cause.
    Nothing,
    /// All about its host.
    Host,
    /// All about its host, except for those of its node.
    HostExceptNode,
    /// The checks of its host that have no result.
    UnknownsOfHost,
    /// All in these areas.
    Areas(&'static [&'static str]),
}

impl Alarm {
    /// The rule of a check that has none of its own.
    pub const USUAL: Self = Self {
        check: "",
        area: None,
        delay: Delay::ByStatus,
        causes: &[],
        effects: Effects::Nothing,
        is_minor: false,
        is_recurring: false,
    };

    /// Returns the rule of a check.
    pub fn of(check: &str) -> Self {
        ALL.iter().find(|alarm| alarm.check == check).copied().unwrap_or(Self::USUAL)
    }
}

macro_rules! alarms {
    ($($(#[$doc:meta])* $name:ident = $check:literal { $($field:ident: $value:expr),* })+) => {
        $($(#[$doc])* pub const $name: Alarm = Alarm { check: $check, $($field: $value,)* ..Alarm::USUAL };)+
        const ALL: &[Alarm] = &[$($name),+];
    };
}

/// For the checks that judge the age of a problem themselves.
const AGED: Delay = Delay::Runs(2);

alarms! {
    /// A node is down.
    NODE_READY = "node-ready" { effects: Effects::Host }
    /// Any node that is down takes a pod of the network with it.
    CALICO_READY = "calico-ready" { causes: &[NODE_READY.check], is_minor: true }
    /// A node that is down may take a DNS pod with it.
    COREDNS_READY = "coredns-ready" { causes: &[NODE_READY.check], is_minor: true }
    /// An API server is not ready.
    API_READY = "api-ready" { effects: Effects::UnknownsOfHost }
    /// The API does not respond at all.
    NODES_NOT_CHECKED = "nodes-not-checked" { effects: Effects::Areas(&["rollouts"]) }
    /// A component has no leader. Its lease is read with the workloads, in the area `rollouts`.
    NO_LEADER = "no-leader" { area: Some("rollouts") }
    /// Any restart of a component causes this finding for a while, so its alarm comes late.
    COMPONENT = "component" { delay: Delay::Runs(12) }
    /// Any outage of the API causes this finding for a while, so its alarm comes late.
    POD_NETWORK_NOT_CHECKED = "pod-network-not-checked" { delay: Delay::Runs(12) }
    /// A member of etcd does not respond.
    UNREACHABLE = "unreachable" { effects: Effects::HostExceptNode }
    /// As a warning, it only repeats that a member is down.
    QUORUM = "quorum" { causes: &[NODE_READY.check, UNREACHABLE.check], effects: Effects::Areas(&["etcd", "nodes", "rollouts"]) }
    /// etcd has had elections.
    LEADER_CHANGES = "leader-changes" { delay: Delay::OnlyFailures(2) }
    /// A backup has failed. It was retried for minutes before that, so one run is enough.
    BACKUP = "backup" { delay: Delay::OnlyFailures(1) }
    /// The backup of a claim has been retried too.
    VOLUME_BACKUP = "volume-backup" { causes: &[NODE_READY.check] }
    /// A disk is full.
    DISK = "disk" {}
    /// A shipper has stopped reading.
    SPOOL = "spool" { causes: &[DISK.check] }
    /// Every host has a backlog when the log server returns.
    BACKLOG = "backlog" { delay: Delay::Failures(3) }
    /// Log lines were lost.
    LOSS = "loss" { delay: Delay::OnlyFailures(2) }
    /// A Deployment lacks pods.
    DEPLOYMENT = "deployment" { delay: AGED }
    /// A `StatefulSet` lacks pods.
    STATEFUL_SET = "statefulset" { delay: AGED }
    /// A `DaemonSet` lacks pods.
    DAEMON_SET = "daemonset" { delay: AGED }
    /// A pod is not ready.
    POD_READY = "pod-ready" { delay: AGED }
    /// A pod does not go away.
    POD_TERMINATING = "pod-terminating" { delay: AGED }
    /// A container runs between its crashes.
    CRASH_LOOP = "crash-loop" { delay: AGED, is_recurring: true }
    /// A job has failed, or gets no pod.
    JOB_FAILED = "job-failed" { delay: AGED }
    /// A cron job has not succeeded for too long.
    CRON_JOB_OVERDUE = "cronjob-overdue" { delay: AGED }
    /// A job does not end.
    JOB_RUNNING = "job-running" { delay: AGED }
}

/// The cause of a workload's problem, or the node that was read for it. It is the `ref` of the finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin<'a> {
    /// Its pods are on this node, which is not ready.
    DeadNode(&'a str),
    /// Its image cannot be pulled from this registry.
    Registry(&'a str),
    /// Its pod cannot start for this reason of Kubernetes, such as `Unschedulable`.
    Reason(&'a str),
    /// The kubelet of this node has reported it.
    Kubelet(&'a str),
}

impl<'a> Origin<'a> {
    /// Parses a reference such as `node/w1`.
    pub fn parse(reference: &'a str) -> Option<Self> {
        match reference.split_once('/')? {
            ("node", name) => Some(Self::DeadNode(name)),
            ("registry", name) => Some(Self::Registry(name)),
            ("reason", name) => Some(Self::Reason(name)),
            ("kubelet", name) => Some(Self::Kubelet(name)),
            _ => None,
        }
    }

    /// Returns the text that [`Self::parse`] reads.
    pub fn to_reference(self) -> String {
        match self {
            Self::DeadNode(name) => format!("node/{name}"),
            Self::Registry(name) => format!("registry/{name}"),
            Self::Reason(name) => format!("reason/{name}"),
            Self::Kubelet(name) => format!("kubelet/{name}"),
        }
    }
}
