//! HTTP health probe: one GET on a new connection, with a hard deadline.
//!
//! A [`Target`] is a resolved URL with its TLS trust settings. [`Target::get`] connects, performs the
//! handshake, sends the request and reads the response. Its [`Reply`] reports the [`Phase`] in which the
//! probe ended, the elapsed time and any failure. One deadline covers all steps. A refused, reset or
//! timed-out connection is a probe result, not an error of this crate. Redirects are not followed, because
//! they would test a different server, and for the same reason
//! no proxy is used. [`LoadGenerator`] probes at a fixed rate, and
//! [`PersistentConnections`] monitors long-lived connections.
//!
//! The crate uses only blocking sockets and rustls with ring, because a health check runs every second and
//! must start within a millisecond.
//!
//! ```
//! use std::time::{Duration, Instant};
//! use connection::probe::{Cause, Phase, Target, Trust};
//! // Nothing listens on port 1 of localhost.
//! let deadline = Instant::now() + Duration::from_secs(1);
//! let target = Target::new("http://127.0.0.1:1/readyz", &Trust::Insecure, None, deadline).unwrap();
//! let reply = target.get(deadline);
//! assert_eq!(reply.phase, Phase::Connect);
//! assert_eq!(reply.error.unwrap().cause, Cause::Refused);
//! ```

mod failure;
mod head;
mod load;
mod persistent;
mod reply;
mod stream;
mod target;
mod url;

pub use crate::tls::Trust;
pub use failure::{Cause, Failure};
pub use load::{LoadConfig, LoadGenerator, Sample};
pub use persistent::{ConnectionOutcome, PersistentConnections};
pub use reply::{Phase, Reply};
pub use target::Target;
pub use url::url_with_address;

use std::io;

use fault::{Fault, FaultKind};
use stream::Stream;

/// A failure to set up a probe target.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text is not a valid HTTP or HTTPS URL.
    #[error("`{url}` {reason}")]
    Url {
        /// The rejected text.
        url: String,
        /// The reason why it is invalid.
        reason: &'static str,
    },
    /// The host name could not be resolved.
    #[error("{host}: {source}")]
    Resolve {
        /// The host name that failed to resolve.
        host: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The name to verify is neither a DNS name nor an address.
    #[error("`{0}` is not a server name")]
    ServerName(String),
    /// The CA file cannot be read or used.
    #[error(transparent)]
    Ca(#[from] crate::Error),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Resolve { .. } => FaultKind::Unavailable,
            Self::Ca(error) => error.kind(),
            Self::Url { .. } | Self::ServerName(_) => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Ca(error) => error.hint(),
            _ => None,
        }
    }
}
