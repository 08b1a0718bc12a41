//! Functions that assertions can call, such as `up(BACKEND)`.

use std::fmt;

use cluster_records::{LbServer, LbWorker, ServerStatus, WorkerRole};

use super::UnknownName;

/// The servers and processes that haproxy reported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Snapshot<'a> {
    pub(crate) servers: &'a [LbServer],
    pub(crate) workers: &'a [LbWorker],
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) function: Function,
    /// The backend; `None` for all.
    pub(super) backend: Option<String>,
    /// The server; `None` for all servers of the backend.
    pub(super) server: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Function {
    Up,
    Down,
    Drain,
    Maint,
    Total,
    Sessions,
    Rate,
    Failures,
    Downtime,
    Status,
    Workers,
    OldWorkers,
    Oldest,
    FailedReloads,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ArgumentKind {
    None,
    Backend,
    BackendOrServer,
    Server,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value {
    Number(u64),
    Status(String),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Status(status) => status.fmt(f),
        }
    }
}

pub(super) const FUNCTIONS: [(&str, Function, ArgumentKind); 14] = [
    ("up", Function::Up, ArgumentKind::Backend),
    ("down", Function::Down, ArgumentKind::Backend),
    ("drain", Function::Drain, ArgumentKind::Backend),
    ("maint", Function::Maint, ArgumentKind::Backend),
    ("total", Function::Total, ArgumentKind::Backend),
    ("sessions", Function::Sessions, ArgumentKind::BackendOrServer),
    ("rate", Function::Rate, ArgumentKind::BackendOrServer),
    ("failures", Function::Failures, ArgumentKind::BackendOrServer),
    ("downtime", Function::Downtime, ArgumentKind::BackendOrServer),
    ("status", Function::Status, ArgumentKind::Server),
    ("workers", Function::Workers, ArgumentKind::None),
    ("old_workers", Function::OldWorkers, ArgumentKind::None),
    ("oldest", Function::Oldest, ArgumentKind::None),
    ("failed_reloads", Function::FailedReloads, ArgumentKind::None),
];

impl Call {
    pub(super) fn is_about_workers(&self) -> bool {
        FUNCTIONS
            .iter()
            .any(|(_, function, argument)| *function == self.function && *argument == ArgumentKind::None)
    }

    pub(super) fn is_status(&self) -> bool {
        self.function == Function::Status
    }

    pub(super) fn evaluate(&self, snapshot: &Snapshot) -> Result<Value, UnknownName> {
        let servers = self.matching_servers(snapshot)?;
        let count_with_status =
            |status| servers.iter().filter(|server| server.status == status).count() as u64;
        let sum_field =
            |field: fn(&LbServer) -> Option<u64>| servers.iter().filter_map(|server| field(server)).sum();
        let with_role = |with_role| snapshot.workers.iter().filter(move |worker| worker.role == with_role);

        Ok(Value::Number(match self.function {
            Function::Up => servers.iter().filter(|server| server.status.accepts_sessions()).count() as u64,
            Function::Down => count_with_status(ServerStatus::Down),
            Function::Drain => count_with_status(ServerStatus::Drain),
            Function::Maint => count_with_status(ServerStatus::Maint),
            Function::Total => servers.len() as u64,
            Function::Sessions => sum_field(|server| Some(server.sessions)),
            Function::Rate => sum_field(|server| server.rate),
            Function::Failures => sum_field(|server| server.check_failures),
            Function::Downtime => sum_field(|server| server.downtime_s),
            Function::Status => {
                let status = servers.first().map_or(ServerStatus::Unknown, |server| server.status);
                return Ok(Value::Status(status.as_str().to_owned()));
            }
            Function::Workers => with_role(WorkerRole::Worker).count() as u64,
            Function::OldWorkers => with_role(WorkerRole::OldWorker).count() as u64,
            Function::Oldest => {
                with_role(WorkerRole::OldWorker).map(|worker| worker.uptime_s).max().unwrap_or(0)
            }
            Function::FailedReloads => {
                with_role(WorkerRole::Master).filter_map(|master| master.failed_reloads).sum()
            }
        }))
    }

    fn matching_servers<'a>(&self, snapshot: &Snapshot<'a>) -> Result<Vec<&'a LbServer>, UnknownName> {
        let is_selected =
            |filter: &Option<String>, actual: &str| filter.as_deref().is_none_or(|filter| filter == actual);
        let in_backend = snapshot.servers.iter().filter(|server| is_selected(&self.backend, &server.backend));
        let servers: Vec<_> = in_backend.filter(|server| is_selected(&self.server, &server.server)).collect();

        match (&self.backend, &self.server) {
            (Some(backend), Some(server)) if servers.is_empty() => {
                Err(UnknownName(format!("server {backend}/{server}")))
            }
            (Some(backend), None) if servers.is_empty() => {
                Err(UnknownName(format!("server in a backend {backend}")))
            }
            _ => Ok(servers),
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = FUNCTIONS.iter().find(|(_, function, _)| *function == self.function).map_or("?", |f| f.0);
        write!(f, "{name}({}", self.backend.as_deref().unwrap_or_default())?;
        if let Some(server) = &self.server {
            write!(f, "/{server}")?;
        }
        f.write_str(")")
    }
}
