//! Errors of the MongoDB client, classified by whether a retry could help.

use std::io;

use fault::{Fault, FaultKind};
use mongodb::error::ErrorKind;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed connection or command.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The options contradict each other, the DNS records or the deployment.
    #[error("{0}")]
    Configuration(String),
    /// A name cannot be resolved, no host is reachable, or the connection broke.
    #[error("{0}")]
    Network(String),
    /// The server did not respond in time, or a stop was requested.
    #[error("no answer in time")]
    Timeout,
    /// No primary was found in time. Holds the state of each known host.
    #[error("none of the hosts accepts writes: {0}")]
    NoPrimary(String),
    /// A certificate file is unusable, or the TLS handshake failed.
    #[error("{0}")]
    Tls(String),
    /// The server rejected the credentials, or the user lacks a privilege.
    #[error("{0}")]
    Auth(String),
    /// The response is not a valid MongoDB message.
    #[error("unexpected answer: {0}")]
    MalformedResponse(String),
    /// The server returned a command error.
    #[error("{name}: {message}")]
    Command {
        /// The numeric error code.
        code: i32,
        /// The code's name, such as `NotWritablePrimary`.
        name: String,
        /// The server's error message.
        message: String,
    },
}

impl Error {
    /// Returns the lower-case error code that output records carry.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Timeout => "stalled",
            Self::Network(_) | Self::NoPrimary(_) => "network",
            Self::Tls(_) => "tls",
            Self::Auth(_) => "auth",
            Self::MalformedResponse(_) => "garbled",
            Self::Command { .. } if self.kind() == FaultKind::Unavailable => "throttled",
            Self::Command { .. } | Self::Configuration(_) => "refused",
        }
    }
}

impl From<&mongodb::error::Error> for Error {
    fn from(error: &mongodb::error::Error) -> Self {
        match &*error.kind {
            ErrorKind::Io(error) => from_io_error(error),
            ErrorKind::Command(error) => {
                let message = error.message.chars().filter(|c| !c.is_control()).collect();
                match error.code {
                    // Unauthorized, AuthenticationFailed, MechanismUnavailable.
                    13 | 18 | 334 => Self::Auth(message),
                    code if error.code_name.is_empty() => {
                        Self::Command { code, name: code.to_string(), message }
                    }
                    code => Self::Command { code, name: error.code_name.clone(), message },
                }
            }
            ErrorKind::Authentication { message, .. } => Self::Auth(message.clone()),
            ErrorKind::InvalidTlsConfig { message, .. } => Self::Tls(message.clone()),
            ErrorKind::ServerSelection { message, .. } => Self::NoPrimary(message.clone()),
            ErrorKind::ConnectionPoolCleared { message, .. } => Self::Network(message.clone()),
            // The driver has one kind for a failed lookup and for records that break the specification.
            ErrorKind::DnsResolve { message, .. }
                if message.starts_with("TXT ") || message.contains("does not match domain") =>
            {
                Self::Configuration(message.clone())
            }
            ErrorKind::DnsResolve { message, .. } => Self::Network(format!("DNS: {message}")),
            ErrorKind::InvalidArgument { message, .. } | ErrorKind::IncompatibleServer { message, .. } => {
                Self::Configuration(message.clone())
            }
            other => Self::MalformedResponse(other.to_string()),
        }
    }
}

fn from_io_error(error: &io::Error) -> Error {
    let text = error.to_string();
    if let Some(explanation) = crate::tls::explain(&text) {
        return Error::Tls(explanation);
    }

    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => Error::Timeout,
        io::ErrorKind::ConnectionRefused => Error::Network("connection refused".to_owned()),
        kind if matches!(kind, io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset)
            || text.contains("unexpected eof") =>
        {
            Error::Network("the server closed the connection".to_owned())
        }
        _ => Error::Network(text),
    }
}

/// The server's transient error codes. The first group covers failover, shutdown and overload
/// (`RetriableError`, `NotPrimaryError` and `ShutdownError` in the server's `error_codes.yml`).
/// The second covers a router or shard that is briefly unavailable or has stale metadata:
/// `LockTimeout`, `LockBusy`, `ShardNotFound`, `ReplicaSetNotFound`, `LockFailed`,
/// `ConflictingOperationInProgress`, `FailedToSatisfyReadPreference`, `PooledConnectionsDropped`,
/// `NoConfigPrimary`, `StaleEpoch`, `ReplicaSetMonitorRemoved`, `ShardingStateNotInitialized`,
/// `DatabaseDropPending`, `ElectionInProgress`, `StaleDbVersion`, `StaleChunkHistory`, `StaleConfig`,
/// `OutOfDiskSpace`.
const RETRYABLE_CODES: [i32; 38] = [
    6, 7, 50, 64, 89, 91, 112, 134, 189, 202, 262, 317, 358, 462, 9001, 10107, 11600, 11602, 13435,
    13436, //
    24, 46, 70, 71, 107, 117, 133, 145, 149, 150, 199, 203, 215, 216, 249, 250, 13388, 14031,
];

/// Whether a server error code is transient. A response that is `ok` can also carry such codes, for
/// individual writes.
pub fn is_retryable_code(code: i32) -> bool {
    RETRYABLE_CODES.contains(&code)
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Network(_) | Self::Timeout | Self::NoPrimary(_) => FaultKind::Unavailable,
            Self::Command { code, .. } if is_retryable_code(*code) => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }
}
