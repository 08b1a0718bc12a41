//! A client for the runtime API of haproxy, through its stats socket or master socket.
//!
//! A [`Socket`] sends one command per connection, with a deadline and a limit on the response size. It reads
//! servers ([`LbServer`]) from the typed format of `show stat`, which names every field, because the CSV
//! columns change between versions. `show proc` and `reload` need the master socket (`-S`).
//!
//! ```no_run
//! use std::time::{Duration, Instant};
//! let socket = balancer::haproxy::Socket::new("/run/haproxy/admin.sock");
//! let deadline = Instant::now() + Duration::from_secs(1);
//! let serving = socket.servers(None, deadline)?.iter().filter(|server| server.status.accepts_sessions()).count();
//! # Ok::<(), balancer::haproxy::Error>(())
//! ```

mod processes;
mod reload;
mod returning;
mod server_states;
mod servers;
mod sessions;
mod socket;

pub use cluster_records::{LbServer, LbWorker, ServerStatus, WorkerRole};
pub use processes::parse as parse_processes;
pub use returning::LISTENER_BACKEND_PREFIX;
pub use server_states::{ServerState, parse as parse_server_states};
pub use servers::{parse as parse_servers, parse_statistics};
pub use sessions::{Session, parse as parse_sessions};
pub use socket::{AdminState, Socket};

use std::io;

use fault::{Fault, FaultKind};

/// An error from a runtime API command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The socket does not exist, cannot be opened, or has no listener.
    #[error("{0}")]
    Connect(io::Error),
    /// The deadline passed before the response was complete.
    #[error("no answer in time")]
    Timeout,
    /// The connection broke.
    #[error("{0}")]
    Io(io::Error),
    /// The response does not have the format that the command returns.
    #[error("unexpected answer: {0}")]
    InvalidResponse(String),
    /// The response exceeds the size limit.
    #[error("the answer is longer than {} MiB", socket::MAX_RESPONSE_BYTES >> 20)]
    TooLong,
    /// The command was rejected.
    #[error("{0}")]
    Rejected(String),
    /// A reload failed, and the old worker keeps running.
    #[error("the reload failed, the old worker keeps running: {0}")]
    Reload(String),
}

impl Error {
    /// Returns the lower-case error code for records.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Connect(error) => match error.kind() {
                io::ErrorKind::NotFound => "missing",
                io::ErrorKind::PermissionDenied => "denied",
                io::ErrorKind::ConnectionRefused => "refused",
                _ => "other",
            },
            Self::Timeout => "timeout",
            Self::Io(_) => "reset",
            Self::InvalidResponse(_) | Self::TooLong => "garbled",
            Self::Rejected(_) => "denied",
            Self::Reload(_) => "reload",
        }
    }
}

impl Fault for Error {
    /// A missing, silent or garbled peer may recover, since a reload removes the socket briefly. A rejected
    /// command or a permission error will recur.
    fn kind(&self) -> FaultKind {
        match self {
            Self::Connect(error) if error.kind() == io::ErrorKind::PermissionDenied => FaultKind::Invalid,
            Self::Rejected(_) => FaultKind::Invalid,
            _ => FaultKind::Unavailable,
        }
    }
}
