//! HTTP errors, classified by whether a retry could help.

use std::error::Error as StdError;
use std::io::{self, ErrorKind};
use std::time::Duration;

use connection::ProxyUrl;
use connection::tls::{Problem, causes, explain};
use fault::{Fault, FaultKind};

use crate::ServerFailures;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A request that failed or got an unacceptable response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL, a header or the method is invalid.
    #[error("{0}")]
    Request(String),
    /// A token file cannot be read.
    #[error(transparent)]
    File(#[from] files::Error),
    /// A certificate, a key or a proxy variable is invalid.
    #[error(transparent)]
    Settings(#[from] connection::Error),
    /// The local host ran out of file descriptors or memory.
    #[error("{0}")]
    Local(io::Error),
    /// The request body could not be read.
    #[error("reading the request body: {0}")]
    Body(io::Error),
    /// The deadline passed.
    #[error("no answer in time")]
    Timeout,
    /// Shutdown was requested before the request finished.
    #[error("{0}")]
    Stopped(&'static str),
    /// No connection could be established, so the request was not sent.
    #[error("{text}")]
    Connect {
        /// The lowercase error code used in records.
        code: &'static str,
        /// The operating system's message.
        text: String,
    },
    /// The proxy did not forward the request; with its HTTP status, if that is known.
    #[error("{}", describe_refusal(*.0))]
    ProxyRefusal(Option<u16>),
    /// A request through a proxy got no response.
    #[error("through the proxy {proxy}: {error}")]
    Proxy {
        /// The proxy's URL, without credentials.
        proxy: String,
        /// The failure, which also decides the code and the kind.
        error: Box<Error>,
    },
    /// A request got no response from any of the servers that it could be sent to.
    #[error("{0}")]
    Servers(ServerFailures),
    /// The connection was lost.
    #[error("{text}")]
    Connection {
        /// The lowercase error code used in records.
        code: &'static str,
        /// The operating system's message.
        text: String,
    },
    /// The server's certificate is not trusted, or the server rejected the handshake.
    #[error("{text}")]
    Tls {
        /// The cause.
        problem: Problem,
        /// The lowercase error code used in records.
        code: &'static str,
        /// The failure in words.
        text: String,
        /// A suggested fix, if one is known.
        hint: Option<String>,
    },
    /// The response status is not 2xx.
    #[error("answered {status}{}", body_suffix(text))]
    Status {
        /// The HTTP status.
        status: u16,
        /// The delay requested by `Retry-After`, if any.
        retry_after: Option<Duration>,
        /// The start of the body, on one line; may be empty.
        text: String,
    },
    /// The response body exceeds the caller's limit.
    #[error("the answer is longer than {limit_bytes} bytes")]
    TooLong {
        /// The limit in bytes.
        limit_bytes: u64,
    },
    /// The response body does not have the expected format.
    #[error("unexpected answer: {0}")]
    InvalidBody(String),
}

fn body_suffix(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(": {text}") }
}

fn describe_refusal(status: Option<u16>) -> String {
    match status {
        Some(status @ (401 | 407)) => format!("it requires a login, or rejected it (status {status})"),
        Some(status @ 500..) => format!("it could not reach the server (status {status})"),
        Some(status) => format!("it does not allow this server (status {status})"),
        None => "it did not connect to the server".to_owned(),
    }
}

impl Error {
    /// Returns the lowercase error code used in records.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Request(_) | Self::File(_) | Self::Settings(_) => "invalid",
            Self::Local(_) | Self::Body(_) => "local",
            Self::Timeout => "timeout",
            Self::Stopped(_) => "interrupted",
            Self::Connect { code, .. } | Self::Connection { code, .. } | Self::Tls { code, .. } => code,
            Self::ProxyRefusal(_) => "proxy",
            Self::Proxy { error, .. } => error.code(),
            Self::Servers(failures) => failures.decisive().code(),
            Self::Status { .. } => "status",
            Self::TooLong { .. } | Self::InvalidBody(_) => "garbled",
        }
    }

    /// Whether the server may have received the request. If not, even a request that is not idempotent can be
    /// sent again, or to another server.
    pub fn may_have_arrived(&self) -> bool {
        match self {
            Self::Request(_)
            | Self::File(_)
            | Self::Settings(_)
            | Self::Connect { .. }
            | Self::ProxyRefusal(_) => false,
            Self::Tls { code, .. } => *code != "certificate",
            Self::Proxy { error, .. } => error.may_have_arrived(),
            Self::Servers(failures) => failures.errors().any(Self::may_have_arrived),
            _ => true,
        }
    }

    /// Whether the request went through a proxy and got no response.
    pub fn involves_proxy(&self) -> bool {
        match self {
            Self::Servers(failures) => failures.errors().any(Self::involves_proxy),
            other => matches!(other, Self::Proxy { .. }),
        }
    }

    /// Names the proxy that the failed request went through, if any.
    pub(crate) fn through(self, proxy: Option<&ProxyUrl>) -> Self {
        let Some(proxy) = proxy else { return self };
        match self {
            Self::Timeout | Self::Connect { .. } | Self::Connection { .. } | Self::ProxyRefusal(_) => {
                Self::Proxy { proxy: proxy.to_string(), error: Box::new(self) }
            }
            Self::Tls { problem, code, text, hint } => {
                Self::Tls { problem, code, text: format!("through the proxy {proxy}: {text}"), hint }
            }
            other => other,
        }
    }

    /// Returns the delay that the server requested before a retry, if any.
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Status { retry_after, .. } => *retry_after,
            _ => None,
        }
    }
}

impl Fault for Error {
    fn http_status(&self) -> Option<u16> {
        match self {
            Self::Status { status, .. } => Some(*status),
            Self::Proxy { error, .. } => error.http_status(),
            Self::Servers(failures) => failures.decisive().http_status(),
            _ => None,
        }
    }

    /// An unreachable, slow or overloaded server is transient; a bad certificate, a rejection or an invalid
    /// address is permanent.
    fn kind(&self) -> FaultKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Body(error) => Fault::kind(error),
            Self::Status { status, .. } | Self::ProxyRefusal(Some(status)) => classify_status(*status),
            Self::Proxy { error, .. } => error.kind(),
            Self::Servers(failures) => failures.decisive().kind(),
            Self::Local(_)
            | Self::Timeout
            | Self::Stopped(_)
            | Self::Connect { .. }
            | Self::Connection { .. }
            | Self::ProxyRefusal(None) => FaultKind::Unavailable,
            Self::Request(_)
            | Self::Settings(_)
            | Self::Tls { .. }
            | Self::TooLong { .. }
            | Self::InvalidBody(_) => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Tls { hint, .. } => hint.clone(),
            Self::Settings(error) => error.hint(),
            Self::Servers(failures) => failures.errors().find_map(Fault::hint),
            Self::Proxy { error, .. } => Some(
                match **error {
                    Self::ProxyRefusal(Some(401 | 407)) => {
                        "put USER:PASSWORD@ into the proxy's URL, in HTTPS_PROXY or with --proxy env:NAME"
                    }
                    _ => "if the server can be reached directly, add it to NO_PROXY or use --proxy none",
                }
                .to_owned(),
            ),
            _ => None,
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        Self::retry_after(self)
    }
}

fn classify_status(status: u16) -> FaultKind {
    match status {
        // Not Implemented and Version Not Supported are permanent.
        501 | 505 => FaultKind::Invalid,
        // Request Timeout, Too Early, Too Many Requests.
        408 | 425 | 429 | 500.. => FaultKind::Unavailable,
        _ => FaultKind::Invalid,
    }
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        if error.is_builder() {
            return Self::Request(root_message(&error));
        }
        if let Some(explanation) = explain(&error) {
            return Self::Tls {
                problem: explanation.problem,
                code: explanation.code(),
                text: explanation.message,
                hint: explanation.hint,
            };
        }

        let code = match causes(&error).filter_map(|cause| cause.downcast_ref::<io::Error>()).last() {
            _ if error.is_timeout() => "timeout",
            _ if error.is_dns() => "resolve",
            Some(system) => io_error_code(system),
            None if error.is_connect() => "connect",
            None => "reset",
        };

        let text = root_message(&error);
        match (error.is_connect(), code) {
            (true, "timeout") => Self::Connect { code, text: "no connection in time".into() },
            (true, "eof") => {
                let text = "the server closed the connection during the TLS handshake: it may be down behind a \
                            balancer, or support only TLS older than 1.2";
                Self::Connect { code, text: text.into() }
            }
            (true, _) => Self::Connect { code, text },
            (false, "timeout") => Self::Timeout,
            (false, _) if text.starts_with("invalid HTTP version") => Self::Connection {
                code,
                text: "the response is not HTTP: the port may expect https://".into(),
            },
            (false, _) => Self::Connection { code, text },
        }
    }
}

/// Returns the message of the innermost cause; the outer errors only add context.
pub(crate) fn root_message(error: &(dyn StdError + 'static)) -> String {
    causes(error).last().map_or_default(ToString::to_string)
}

/// Returns the error code of a socket error, for records.
pub fn io_error_code(error: &io::Error) -> &'static str {
    // EMFILE and ENFILE have no kind of their own.
    const OUT_OF_DESCRIPTORS: [i32; 2] = [23, 24];

    match error.kind() {
        ErrorKind::TimedOut | ErrorKind::WouldBlock => "timeout",
        ErrorKind::ConnectionRefused => "refused",
        ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe => "reset",
        ErrorKind::UnexpectedEof => "eof",
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable | ErrorKind::NetworkDown => "unreachable",
        ErrorKind::AddrNotAvailable | ErrorKind::OutOfMemory => "local",
        _ if error.raw_os_error().is_some_and(|code| OUT_OF_DESCRIPTORS.contains(&code)) => "local",
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(status: u16) -> FaultKind {
        Error::Status { status, retry_after: None, text: String::new() }.kind()
    }

    #[test]
    fn overload_is_retryable_and_a_rejection_is_not() {
        for status in [408, 425, 429, 500, 502, 503, 504] {
            assert_eq!(kind(status), FaultKind::Unavailable, "{status}");
        }
        for status in [301, 400, 401, 403, 404, 409, 501, 505] {
            assert_eq!(kind(status), FaultKind::Invalid, "{status}");
        }
    }

    #[test]
    fn quotes_the_response_body() {
        let error = Error::Status { status: 503, retry_after: None, text: "etcd is gone".into() };
        assert_eq!(error.to_string(), "answered 503: etcd is gone");
    }
}
