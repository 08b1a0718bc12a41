//! Probe failures: a machine-readable cause and a human-readable message.

use std::fmt;
use std::io;

use crate::tls::{Explanation, explain};

/// The reason why a probe ended before it had read a complete response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The category of the failure.
    pub cause: Cause,
    /// The operating system's message, or the TLS failure in words.
    pub message: String,
}

/// The category of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// The connection was refused.
    Refused,
    /// The server reset the connection.
    Reset,
    /// The deadline passed.
    Timeout,
    /// The server closed the connection before the response was complete.
    Eof,
    /// The host or network is unreachable.
    Unreachable,
    /// The certificate was not accepted.
    Certificate,
    /// Any other handshake or encryption error.
    Tls,
    /// The response is not valid HTTP/1.
    Garbled,
    /// The local host ran out of file descriptors, memory or ports, so the server's health is unknown.
    Local,
    /// Any other error.
    Other,
}

impl Cause {
    /// Returns the lowercase error code used in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Reset => "reset",
            Self::Timeout => "timeout",
            Self::Eof => "eof",
            Self::Unreachable => "unreachable",
            Self::Certificate => "certificate",
            Self::Tls => "tls",
            Self::Garbled => "garbled",
            Self::Local => "local",
            Self::Other => "other",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl Failure {
    pub(crate) fn new(cause: Cause, message: impl Into<String>) -> Self {
        Self { cause, message: message.into() }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        explain(&error).map_or_else(|| Self::new(classify_io_error(&error), error.to_string()), Self::from)
    }
}

impl From<rustls::Error> for Failure {
    fn from(error: rustls::Error) -> Self {
        Explanation::from(&error).into()
    }
}

impl From<Explanation> for Failure {
    fn from(explanation: Explanation) -> Self {
        let cause = if explanation.code() == "certificate" { Cause::Certificate } else { Cause::Tls };
        Self::new(cause, explanation.message)
    }
}

fn classify_io_error(error: &io::Error) -> Cause {
    use io::ErrorKind as E;
    // EMFILE and ENFILE have no kind of their own.
    const OUT_OF_DESCRIPTORS: [i32; 2] = [23, 24];

    match error.kind() {
        E::ConnectionRefused => Cause::Refused,
        E::ConnectionReset | E::ConnectionAborted | E::BrokenPipe => Cause::Reset,
        E::TimedOut | E::WouldBlock => Cause::Timeout,
        E::UnexpectedEof => Cause::Eof,
        E::HostUnreachable | E::NetworkUnreachable | E::NetworkDown => Cause::Unreachable,
        E::AddrNotAvailable | E::OutOfMemory => Cause::Local,
        _ if error.raw_os_error().is_some_and(|code| OUT_OF_DESCRIPTORS.contains(&code)) => Cause::Local,
        _ => Cause::Other,
    }
}
