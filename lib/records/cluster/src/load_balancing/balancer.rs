//! Records of a balancer's backend servers and processes.

use serde::{Deserialize, Serialize};

/// One server of one backend, as the balancer reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lb-server")]
pub struct LbServer {
    /// The name of the haproxy backend that the server belongs to.
    pub backend: String,
    /// The server's name within the backend.
    pub server: String,
    /// The server's address and port; null if not reported.
    pub address: Option<String>,
    /// The server's status in the balancer.
    pub status: ServerStatus,
    /// The balancer's code for the last health check's result (`L7OK`, `L4CON`); null if none has run.
    pub check: Option<String>,
    /// The HTTP status of the last health check; null if it received none.
    pub code: Option<u16>,
    /// The message of the last health check, such as `Connection refused`; null if there is none.
    pub check_text: Option<String>,
    /// Seconds since the status last changed; null if it never changed.
    pub last_change_s: Option<u64>,
    /// Number of current sessions.
    pub sessions: u64,
    /// New sessions in the last second; null if not reported.
    pub rate: Option<u64>,
    /// Number of health checks that failed while the server was up, since the process started; null without
    /// checks.
    pub check_failures: Option<u64>,
    /// Total downtime since the process started, in seconds; null without checks.
    pub downtime_s: Option<u64>,
}

/// The status of a backend server in a balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServerStatus {
    /// Checked and serving, even if the latest check failed (`UP 1/2`).
    Up,
    /// Not serving, even if the latest check passed (`DOWN 1/2`).
    Down,
    /// Being drained: keeps its sessions and gets no new ones.
    Drain,
    /// Taken out of service for maintenance.
    Maint,
    /// Alive, but has requested no new sessions (`NOLB`).
    Stopping,
    /// Serving, never checked.
    Unchecked,
    /// A status that this version does not recognize.
    Unknown,
}

impl ServerStatus {
    /// Returns whether the server gets new sessions.
    pub fn accepts_sessions(self) -> bool {
        matches!(self, Self::Up | Self::Unchecked)
    }

    /// Returns the lower-case name used in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Drain => "drain",
            Self::Maint => "maint",
            Self::Stopping => "stopping",
            Self::Unchecked => "unchecked",
            Self::Unknown => "unknown",
        }
    }
}

/// One process of a balancer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lb-worker")]
pub struct LbWorker {
    /// The PID of the haproxy process.
    pub pid: u32,
    /// Whether the haproxy process is the master, a worker, an old worker or a supervised program.
    pub role: WorkerRole,
    /// Number of reloads: the total for the master, and those since its start for a worker (so 0 for the
    /// current one).
    pub reloads: u64,
    /// Number of consecutive failed reloads; null except for the master.
    pub failed_reloads: Option<u64>,
    /// The process's uptime, in seconds.
    pub uptime_s: u64,
    /// The haproxy version that the process runs.
    pub version: Option<String>,
}

/// The role of a balancer's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WorkerRole {
    /// Starts and replaces the workers.
    Master,
    /// Accepts new connections.
    Worker,
    /// Finishes the connections it had before a reload.
    OldWorker,
    /// An external program that the master supervises.
    Program,
}
