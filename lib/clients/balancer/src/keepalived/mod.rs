//! Finds running keepalived daemons and reads their VRRP state and notify events.
//!
//! [`Daemon`] is a running keepalived. A pid file is trusted only if its process exists and is a keepalived.
//! [`Daemon::instances`] reads each VRRP [`Instance`] from the data dump that the daemon writes on a signal.
//! [`Event`] parses what keepalived passes to a notify FIFO or a notify script:
//!
//! ```
//! let event: balancer::keepalived::Event = r#"INSTANCE "VI_1" MASTER 101"#.parse().unwrap();
//! assert_eq!((event.name.as_str(), event.state), ("VI_1", cluster_records::VrrpState::Master));
//! ```

mod daemon;
mod dump;
mod event;
mod instance;

pub use daemon::Daemon;
pub use event::{Event, ParseEventError, parse_state, state_name};
pub use instance::Instance;

use std::io;
use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// A failure to query keepalived.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// The pid file does not contain a number.
    #[error("{}: no process id in it", .0.display())]
    NoPid(PathBuf),
    /// `keepalived --signum` could not be run.
    #[error(transparent)]
    Process(#[from] process::Error),
    /// The daemon supports neither the JSON nor the DATA signal.
    #[error("it has no signal to dump its data")]
    NoSignal,
    /// The daemon did not write its dump in time.
    #[error("no fresh {} within {timeout_ms} ms", path.display())]
    NoDump {
        /// The expected path of the dump.
        path: PathBuf,
        /// The timeout that expired, in milliseconds.
        timeout_ms: u128,
    },
    /// Another I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Files(error) => error.kind(),
            Self::NoPid(_) | Self::NoSignal => FaultKind::Invalid,
            // A daemon may exit while it is being queried, which removes its /proc entries.
            Self::Process(_) | Self::NoDump { .. } | Self::Io(_) => FaultKind::Unavailable,
        }
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;
