//! What went wrong, and whether another try could help.

use std::io;

use fault::{Fault, FaultKind};
use serde_json::Value;

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a command has no answer, or no good one.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nobody there, or the conversation broke off.
    #[error("{}", said(.0))]
    Network(#[from] io::Error),
    /// A host answers, but takes no writes.
    #[error("none of the hosts accepts writes")]
    NoPrimary,
    /// The certificates to believe, or the server's.
    #[error("{0}")]
    Tls(String),
    /// The server does not let us in, or is not the one that knows us.
    #[error("{0}")]
    Auth(String),
    /// This is no `MongoDB` server.
    #[error("unexpected answer")]
    Garbled,
    /// The server says no.
    #[error("{name}: {message}")]
    Refused {
        /// Its number.
        code: i64,
        /// Its name, such as `NotWritablePrimary`.
        name: String,
        /// In the server's words.
        message: String,
    },
}

impl Error {
    /// What an answer says that is not `ok`.
    pub(crate) fn of(answer: &Value) -> Self {
        let code = answer["code"].as_i64().unwrap_or_default();
        let text = |name: &str| answer[name].as_str().unwrap_or_default().to_owned();
        let name = Some(text("codeName")).filter(|name| !name.is_empty());
        let message: String = text("errmsg").chars().filter(|c| !c.is_control()).collect();
        match code {
            // Unauthorized, AuthenticationFailed.
            13 | 18 => Self::Auth(message),
            _ => Self::Refused { code, name: name.unwrap_or_else(|| code.to_string()), message },
        }
    }

    /// The lower-case word for it.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Network(error) if timed_out(error) => "stalled",
            Self::Network(_) | Self::NoPrimary => "network",
            Self::Tls(_) => "tls",
            Self::Auth(_) => "auth",
            Self::Garbled => "garbled",
            Self::Refused { .. } if self.kind() == FaultKind::Unavailable => "throttled",
            Self::Refused { .. } => "refused",
        }
    }

    /// Whether the conversation has to begin anew.
    pub(crate) fn ends_it(&self) -> bool {
        !matches!(self, Self::Refused { .. }) || self.kind() == FaultKind::Unavailable
    }
}

fn said(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ if timed_out(error) => "no answer in time".to_owned(),
        _ => error.to_string(),
    }
}

fn timed_out(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Those of the server's errors that pass: it is another's turn, it is going down, or has too much
/// to do. (Its `error_codes.yml`: `RetriableError`, `NotPrimaryError`, `ShutdownError`.)
/// Then those of a router or a shard that is not there for a moment, or has other data than it had:
/// `LockTimeout`, `LockBusy`, `ShardNotFound`, `ReplicaSetNotFound`, `LockFailed`,
/// `ConflictingOperationInProgress`, `FailedToSatisfyReadPreference`, `PooledConnectionsDropped`,
/// `NoConfigPrimary`, `StaleEpoch`, `ReplicaSetMonitorRemoved`, `ShardingStateNotInitialized`,
/// `DatabaseDropPending`, `ElectionInProgress`, `StaleDbVersion`, `StaleChunkHistory`, `StaleConfig`,
/// `OutOfDiskSpace`.
const PASSING: [i64; 38] = [
    6, 7, 50, 64, 89, 91, 112, 134, 189, 202, 262, 317, 358, 462, 9001, 10107, 11600, 11602, 13435,
    13436, //
    24, 46, 70, 71, 107, 117, 133, 145, 149, 150, 199, 203, 215, 216, 249, 250, 13388, 14031,
];

/// Whether an error of the server passes, by its number: an answer that is `ok` may have some of them
/// for single writes.
pub fn passes(code: i64) -> bool {
    PASSING.contains(&code)
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Network(_) | Self::NoPrimary => FaultKind::Unavailable,
            Self::Refused { code, .. } if passes(*code) => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }
}
