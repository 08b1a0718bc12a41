//! Errors of the Zabbix client, classified by whether a retry could help.

use std::io;

use fault::{Fault, FaultKind};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed exchange with a Zabbix server.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server is unreachable, or the connection broke.
    #[error("{}", describe_io_error(.0))]
    Network(#[from] io::Error),
    /// A certificate or key is unusable, or the TLS handshake failed.
    #[error("{0}")]
    Tls(String),
    /// The server's certificate is not accepted.
    #[error("{message}")]
    Certificate {
        /// The certificate and its defect.
        message: String,
        /// The fix.
        hint: String,
    },
    /// The response does not follow the Zabbix protocol.
    #[error("unexpected answer: {0}")]
    MalformedResponse(String),
    /// The result of an API method lacks a field, or has one of another type. Holds the method and the reason.
    #[error("unexpected response to {0}: {1}")]
    UnexpectedResult(String, String),
    /// Neither a token nor a password was given.
    #[error("Zabbix needs a login")]
    NoLogin,
    /// The server rejected the whole request. Holds its message.
    #[error("{0}")]
    Rejected(String),
    /// The HTTP request to the API failed.
    #[error(transparent)]
    Http(#[from] http_client::Error),
}

fn describe_io_error(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        io::ErrorKind::UnexpectedEof => "the server closed the connection without an answer".to_owned(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => "no answer in time".to_owned(),
        _ => error.to_string(),
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Network(_) | Self::UnexpectedResult(..) => FaultKind::Unavailable,
            Self::Http(error) => error.kind(),
            Self::Tls(_)
            | Self::Certificate { .. }
            | Self::MalformedResponse(_)
            | Self::Rejected(_)
            | Self::NoLogin => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            // A server closes the connection silently if it requires TLS or does not allow the client's
            // address.
            Self::Network(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Some("the server may require TLS, or not allow this address: see its log".to_owned())
            }
            Self::Tls(_) => Some(
                "Zabbix needs a client certificate of its CA, or a key that it knows: see its log".to_owned(),
            ),
            Self::NoLogin => Some("use --token, or --user with --password".to_owned()),
            Self::Certificate { hint, .. } => Some(hint.clone()),
            Self::Http(error) => error.hint(),
            _ => None,
        }
    }

    fn retry_after(&self) -> Option<std::time::Duration> {
        match self {
            Self::Http(error) => error.retry_after(),
            _ => None,
        }
    }
}
