//! The messages between the operator's process and the agent on a host: one line of JSON each.
//!
//! The agent first prints a [`Reply`] with its [`VERSION`], then one for each [`Request`]. An empty line from
//! the operator is a heartbeat. Every request can be repeated without harm.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use kubernetes::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::failure::Failure;
use crate::forecast::Turns;
use crate::journal::Journal;
use crate::operation::DrainPolicy;
use crate::workload::{Workload, WorkloadId};

/// The version of these messages. Both sides must have the same.
pub(crate) const VERSION: u64 = 1;
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The time without a heartbeat after which an agent releases its lock.
pub(crate) const LOCK_EXPIRY: Duration = Duration::from_mins(1);
/// The backend of the API servers, as lb-render names it.
pub(crate) const API_BACKEND: &str = "apiservers";

pub(crate) type Reply = Result<Value, Failure>;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Request {
    /// Returns a [`Stored`], after taking the lock for `holder` if there is one.
    ReadJournal {
        holder: Option<String>,
    },
    /// Takes the lock if necessary, and replaces the journal.
    WriteJournal {
        holder: String,
        journal: Box<Journal>,
    },
    /// Waits until no step runs on the host, and returns a [`HostState`].
    Host {
        timeout: Duration,
    },
    /// Waits until no step runs on the host, runs a program, and returns an [`Outcome`].
    Run {
        args: Vec<String>,
        stdin: String,
        commands_dir: String,
        timeout: Duration,
    },
    /// Ends the API server if it still has this pid, gracefully at first.
    StopApiServer {
        pid: u32,
        grace_period: Duration,
    },
    Reboot,
    /// A request to the host's own API server.
    Api {
        server: SocketAddr,
        request: ApiRequest,
    },
    Etcd(EtcdRequest),
    Balancer {
        socket: String,
        vips: Vec<IpAddr>,
        request: BalancerRequest,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ApiRequest {
    /// Succeeds if `/readyz` does.
    Ready,
    /// Returns all nodes.
    Nodes,
    /// Returns a [`NodeState`], or nothing if there is no such node.
    Node {
        name: String,
    },
    /// Refuses if the node has pods that an eviction would lose.
    CheckEvictable {
        name: String,
        #[serde(default)]
        policy: DrainPolicy,
    },
    /// Returns a list of [`crate::forecast::NodeFinding`].
    Forecast(Turns),
    /// Returns [`NodePods`] with these workloads, or else with all that have a pod on the node.
    Pods {
        node: String,
        workloads: Option<Vec<WorkloadId>>,
        pod_selector: Option<String>,
    },
    SetSchedulable {
        name: String,
        uid: String,
        is_schedulable: bool,
    },
    /// Returns a [`maintenance::drain::Round`].
    Evict {
        name: String,
        /// The UIDs of the pods to evict; `None` for all.
        only: Option<BTreeSet<String>>,
        grace_period_secs: Option<u32>,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum EtcdRequest {
    /// Returns a [`maintenance::survey::EtcdState`].
    Survey {
        urls: Vec<String>,
    },
    /// Succeeds if the member serves a linearizable read, and so has caught up.
    Read {
        url: String,
    },
    MoveLeader {
        leader_url: String,
        successor_id: u64,
    },
    /// Delays this host's requests to etcd for at most a second, or ends the delay.
    HoldRequests {
        is_held: bool,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum BalancerRequest {
    /// Returns a [`Balancer`].
    State,
    /// Sets the states of servers. One that is in maintenance or no longer exists is left alone.
    SetStates(Vec<(ServerName, AdminState)>),
    SetHealthChecks {
        server: ServerName,
        is_enabled: bool,
    },
    /// Returns the number of sessions of these servers.
    Sessions(Vec<ServerName>),
    /// Holds back new connections to the virtual address for a moment, and ends the others. Returns warnings.
    Quiesce,
    /// Quiesces if the host has the address, and stops keepalived; with `disable`, for later boots too.
    /// Returns warnings.
    StopKeepalived {
        disable: bool,
    },
    StartKeepalived {
        enable: bool,
    },
}

/// A host's copy of the journal.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) journal: Option<Journal>,
    /// The holder of the lock, if that is another run.
    pub(crate) holder: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HostState {
    pub(crate) boot_id: String,
    pub(crate) is_shutting_down: bool,
    pub(crate) api_server_pid: Option<u32>,
    #[serde(default)]
    pub(crate) hostname: String,
    /// The machine's addresses. Empty from an earlier release, and for another root directory.
    #[serde(default)]
    pub(crate) addresses: Vec<IpAddr>,
}

/// The result of a program.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The exit status as a shell reports it; `None` if the program reached its time limit.
    pub(crate) status: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeState {
    pub(crate) node: Node,
    /// The time of the kubelet's last heartbeat.
    pub(crate) lease_renewed_at: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodePods {
    /// The UIDs of the node's pods that a drain evicts.
    pub(crate) evictable: BTreeSet<String>,
    pub(crate) workloads: Vec<Workload>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ServerName {
    pub(crate) backend: String,
    pub(crate) server: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum AdminState {
    Ready,
    Drain,
    Maint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Server {
    pub(crate) is_up: bool,
    pub(crate) admin: AdminState,
}

impl Server {
    /// Whether haproxy sends the server new sessions.
    pub(crate) fn is_serving(self) -> bool {
        self.is_up && self.admin == AdminState::Ready
    }
}

/// The part that a balancer's keepalived has in the election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Vrrp {
    /// keepalived does not run, or does not answer.
    Stopped,
    Fault,
    Backup,
    Master,
}

/// The state of keepalived's systemd unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unit {
    pub(crate) is_active: bool,
    pub(crate) is_enabled: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Balancer {
    /// haproxy's servers by backend and name.
    pub(crate) backends: BTreeMap<String, BTreeMap<String, Server>>,
    pub(crate) vrrp: Vrrp,
    pub(crate) keepalived: Unit,
}

impl Balancer {
    /// Returns the backends that have this host, each with the host's state in it.
    pub(crate) fn servers_of<'a>(&'a self, host: &'a str) -> impl Iterator<Item = (&'a str, Server)> {
        self.backends
            .iter()
            .filter_map(move |(backend, servers)| Some((backend.as_str(), *servers.get(host)?)))
    }

    /// Whether a server of the backend that is not among `hosts` gets new sessions.
    pub(crate) fn serves_without(&self, backend: &str, hosts: &[&str]) -> bool {
        let mut servers = self.backends.get(backend).into_iter().flatten();
        servers.any(|(name, server)| server.is_serving() && !hosts.contains(&name.as_str()))
    }

    /// Whether the balancer has the virtual address, or would take it over.
    pub(crate) fn can_hold_address(&self) -> bool {
        matches!(self.vrrp, Vrrp::Backup | Vrrp::Master) && self.serves_without(API_BACKEND, &[])
    }
}
