//! The result of a probe.

use std::time::{Duration, SystemTime};

use crate::probe::Failure;

/// The phases of a probe, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// The TCP connection.
    Connect,
    /// The TLS handshake.
    Tls,
    /// The request and the head of the response.
    Http,
    /// The body of the response.
    Body,
}

impl Phase {
    /// Returns the lowercase name used in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::Tls => "tls",
            Self::Http => "http",
            Self::Body => "body",
        }
    }
}

/// The result of a probe: the response status, or the phase in which it failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The phase in which the probe ended; [`Phase::Body`] on success.
    pub phase: Phase,
    /// The HTTP status; `None` if none was read.
    pub status: Option<u16>,
    /// The duration of the probe, whether it succeeded or not.
    pub elapsed: Duration,
    /// The failure; `None` if a complete response was read.
    pub error: Option<Failure>,
    /// The earliest expiry time in the server's chain of certificates; `None` without TLS or if the handshake failed.
    pub not_after: Option<SystemTime>,
}

impl Reply {
    /// Whether a complete response was read and its status is one of `expected_statuses`.
    pub fn is_success(&self, expected_statuses: &[u16]) -> bool {
        self.error.is_none() && self.status.is_some_and(|status| expected_statuses.contains(&status))
    }
}
