//! What went wrong, and whether another try could help.

use std::io;

use fault::{Fault, FaultKind};

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why there is no answer, or no good one.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nobody there, or the conversation broke off.
    #[error("{}", said(.0))]
    Network(#[from] io::Error),
    /// Certificates, keys, or who is there.
    #[error("{0}")]
    Tls(String),
    /// This is no Zabbix server.
    #[error("unexpected answer: {0}")]
    Garbled(String),
    /// The server takes nothing of the kind; in its words.
    #[error("{0}")]
    Refused(String),
    /// The API could not be asked.
    #[error(transparent)]
    Http(#[from] http_client::Error),
}

fn said(error: &io::Error) -> String {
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
            Self::Network(_) => FaultKind::Unavailable,
            Self::Http(error) => error.kind(),
            Self::Tls(_) | Self::Garbled(_) | Self::Refused(_) => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            // How a server ends a conversation it wants encrypted, or with somebody it does not know.
            Self::Network(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Some("the server may require TLS, or not allow this address: see its log".to_owned())
            }
            Self::Tls(why) if !why.starts_with("certificate") => Some("see the server's log".to_owned()),
            Self::Http(error) => error.hint(),
            _ => None,
        }
    }
}
