//! Errors of the MongoDB client, classified by whether a retry could help.

use std::io;

use fault::{Fault, FaultKind};
use serde_json::Value;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed connection or command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The host is unreachable, or the connection broke.
    #[error("{}", describe_io_error(.0))]
    Network(#[from] io::Error),
    /// The hosts respond, but none of them is the primary.
    #[error("none of the hosts accepts writes")]
    NoPrimary,
    /// The CA certificates are unusable, or the TLS handshake failed.
    #[error("{0}")]
    Tls(String),
    /// The server rejected the credentials, or could not prove that it knows the password.
    #[error("{0}")]
    Auth(String),
    /// The response is not a valid MongoDB message.
    #[error("unexpected answer")]
    MalformedResponse,
    /// The server returned a command error.
    #[error("{name}: {message}")]
    Command {
        /// The numeric error code.
        code: i64,
        /// The code's name, such as `NotWritablePrimary`.
        name: String,
        /// The server's error message.
        message: String,
    },
}

impl Error {
    /// Converts a response that is not `ok`.
    pub(crate) fn from_response(response: &Value) -> Self {
        let code = response["code"].as_i64().unwrap_or_default();
        let string_field = |name: &str| response[name].as_str().unwrap_or_default().to_owned();
        let name = Some(string_field("codeName")).filter(|name| !name.is_empty());
        let message: String = string_field("errmsg").chars().filter(|c| !c.is_control()).collect();
        match code {
            // Unauthorized, AuthenticationFailed.
            13 | 18 => Self::Auth(message),
            _ => Self::Command { code, name: name.unwrap_or_else(|| code.to_string()), message },
        }
    }

    /// Returns the lower-case error code that output records carry.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Network(error) if is_timeout(error) => "stalled",
            Self::Network(_) | Self::NoPrimary => "network",
            Self::Tls(_) => "tls",
            Self::Auth(_) => "auth",
            Self::MalformedResponse => "garbled",
            Self::Command { .. } if self.kind() == FaultKind::Unavailable => "throttled",
            Self::Command { .. } => "refused",
        }
    }

    /// Whether the connection must be dropped after this error.
    pub(crate) fn requires_reconnect(&self) -> bool {
        !matches!(self, Self::Command { .. }) || self.kind() == FaultKind::Unavailable
    }
}

fn describe_io_error(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ if is_timeout(error) => "no answer in time".to_owned(),
        _ => error.to_string(),
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// The server's transient error codes. The first group covers failover, shutdown and overload
/// (`RetriableError`, `NotPrimaryError` and `ShutdownError` in the server's `error_codes.yml`).
/// The second covers a router or shard that is briefly unavailable or has stale metadata:
/// `LockTimeout`, `LockBusy`, `ShardNotFound`, `ReplicaSetNotFound`, `LockFailed`,
/// `ConflictingOperationInProgress`, `FailedToSatisfyReadPreference`, `PooledConnectionsDropped`,
/// `NoConfigPrimary`, `StaleEpoch`, `ReplicaSetMonitorRemoved`, `ShardingStateNotInitialized`,
/// `DatabaseDropPending`, `ElectionInProgress`, `StaleDbVersion`, `StaleChunkHistory`, `StaleConfig`,
/// `OutOfDiskSpace`.
const RETRYABLE_CODES: [i64; 38] = [
    6, 7, 50, 64, 89, 91, 112, 134, 189, 202, 262, 317, 358, 462, 9001, 10107, 11600, 11602, 13435,
    13436, //
    24, 46, 70, 71, 107, 117, 133, 145, 149, 150, 199, 203, 215, 216, 249, 250, 13388, 14031,
];

/// Whether a server error code is transient. A response that is `ok` can also carry such codes, for
/// individual writes.
pub fn is_retryable_code(code: i64) -> bool {
    RETRYABLE_CODES.contains(&code)
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Network(_) | Self::NoPrimary => FaultKind::Unavailable,
            Self::Command { code, .. } if is_retryable_code(*code) => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }
}
