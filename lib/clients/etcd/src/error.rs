//! The error type, which records whether a retry can help.

use std::error::Error as StdError;
use std::io;

use connection::tls::{causes, explain, explain_text};
use fault::{Fault, FaultKind};
use tonic::Status;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from a call to a member.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL or the certificates are invalid.
    #[error("{0}")]
    Invalid(String),
    /// The deadline passed.
    #[error("no answer in time")]
    Timeout,
    /// The member is unreachable, or the connection broke.
    #[error("{0}")]
    Transport(String),
    /// No process listens on the port.
    #[error("connection refused")]
    ConnectionRefused,
    /// The TLS handshake failed: one side rejected the other's certificate or protocol.
    #[error("{0}")]
    Tls(String),
    /// The member rejected the request.
    #[error("{message}")]
    Denied {
        /// The category of the rejection.
        code: Code,
        /// The member's error message.
        message: String,
    },
}

/// The category of a rejection by a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// A transient condition: no leader, too few members, or overload.
    Unavailable,
    /// The cluster's state does not allow the request, for example because a member has not started or a
    /// learner lags.
    Precondition,
    /// The member does not exist, or already exists.
    Membership,
    /// The client is not authenticated or not authorized.
    Permission,
    /// Any other gRPC status.
    Other,
}

impl Error {
    /// Returns the lower-case error code for records.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Invalid(_) => "invalid",
            Self::Timeout => "timeout",
            Self::Transport(_) => "unreachable",
            Self::ConnectionRefused => "refused",
            Self::Tls(_) => "tls",
            Self::Denied { .. } => "denied",
        }
    }

    /// Converts a gRPC status.
    pub(crate) fn from_status(status: &Status) -> Self {
        use tonic::Code as C;
        // A transport error has a source; an error from etcd has none.
        if let Some(cause) = status.source() {
            return Self::from_transport(cause);
        }

        let message = status.message().trim_start_matches("etcdserver: ").to_owned();
        let code = match status.code() {
            C::DeadlineExceeded | C::Cancelled => return Self::Timeout,
            C::Unavailable | C::ResourceExhausted | C::Aborted => Code::Unavailable,
            C::FailedPrecondition => Code::Precondition,
            C::NotFound | C::AlreadyExists => Code::Membership,
            C::PermissionDenied | C::Unauthenticated => Code::Permission,
            _ => Code::Other,
        };
        Self::Denied { code, message }
    }

    pub(crate) fn from_transport(error: &(dyn StdError + 'static)) -> Self {
        let message = causes(error).last().map_or_default(ToString::to_string);
        if causes(error).any(<dyn StdError>::is::<tonic::codegen::http::uri::InvalidUri>) {
            return Self::Invalid(message);
        }

        // The HTTP/2 layer converts a rustls error to a string.
        if let Some(explanation) = explain(error).or_else(|| explain_text(&message)) {
            return Self::Tls(explanation.message);
        }

        let io_error = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>()).last();
        match io_error.map(io::Error::kind) {
            Some(io::ErrorKind::ConnectionRefused) => Self::ConnectionRefused,
            Some(io::ErrorKind::TimedOut) => Self::Timeout,
            _ => Self::Transport(message),
        }
    }
}

impl Fault for Error {
    /// An unreachable member or a missing quorum may recover. A bad certificate or a missing permission does
    /// not.
    fn kind(&self) -> FaultKind {
        match self {
            Self::Invalid(_)
            | Self::Tls(_)
            | Self::Denied { code: Code::Membership | Code::Permission | Code::Other, .. } => {
                FaultKind::Invalid
            }
            Self::Timeout
            | Self::Transport(_)
            | Self::ConnectionRefused
            | Self::Denied { code: Code::Unavailable | Code::Precondition, .. } => FaultKind::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_leader_is_retryable_and_a_missing_member_is_not() {
        let no_leader = Error::from_status(&Status::unavailable("etcdserver: no leader"));
        assert_eq!((no_leader.kind(), no_leader.to_string().as_str()), (FaultKind::Unavailable, "no leader"));
        let not_found_error = Error::from_status(&Status::not_found("etcdserver: member not found"));
        assert!(matches!(not_found_error, Error::Denied { code: Code::Membership, .. }));
        assert_eq!(not_found_error.kind(), FaultKind::Invalid);
    }

    #[test]
    fn classifies_nested_io_errors() {
        let refused_error = io::Error::other(io::Error::from(io::ErrorKind::ConnectionRefused));
        assert!(matches!(Error::from_transport(&refused_error), Error::ConnectionRefused));
        let alert = io::Error::new(io::ErrorKind::InvalidData, "received fatal alert: BadCertificate");
        assert_eq!(Error::from_transport(&io::Error::other(alert)).kind(), FaultKind::Invalid);
    }
}
