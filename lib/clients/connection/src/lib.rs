//! The connection layer of all clients: TLS settings, proxy selection and name resolution.
//!
//! [`tls::client_config`] builds the rustls configuration for a [`tls::Trust`] and an optional
//! [`tls::Identity`], and [`tls::explain`] describes a failed handshake with its fix. [`Proxy::route`] decides
//! whether a server is reached directly or through a proxy. [`resolve`] looks up an [`Address`] within a
//! deadline. No message or `Debug` output contains a password or a key.
//!
//! The crate has no async runtime and no HTTP client, so that health checks stay small.
//!
//! ```
//! use std::time::Instant;
//! use connection::{Address, Proxy};
//! let proxy = Proxy::from_variables(|name| (name == "HTTPS_PROXY").then(|| "me:secret@squid:3128".into()));
//! let route = |host: &str| proxy.route("https", &Address { host: host.into(), port: 443 }, Instant::now());
//! assert_eq!(route("203.0.113.7")?.unwrap().to_string(), "http://squid:3128");
//! assert!(route("10.0.0.7")?.is_none());
//! # Ok::<(), connection::Error>(())
//! ```
//!
//! [`probe`] builds such a check from these parts.

pub mod probe;
mod proxy;
mod resolver;
pub mod tls;

pub use proxy::{Proxy, ProxyEnvironment, ProxyUrl};
pub use resolver::resolve;
pub use values::{Address, AddressError};

use fault::{Fault, FaultKind};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A connection setting that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A certificate or key cannot be read.
    #[error(transparent)]
    Certificate(#[from] pki::x509::Error),
    /// A fingerprint, server name or proxy URL is invalid.
    #[error("{message}")]
    Invalid {
        /// The defect.
        message: String,
        /// A suggested fix, if one is known.
        hint: Option<&'static str>,
    },
}

impl Error {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::Invalid { message: message.into(), hint: None }
    }

    pub(crate) fn with_hint(message: impl Into<String>, hint: &'static str) -> Self {
        Self::Invalid { message: message.into(), hint: Some(hint) }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Certificate(error) => error.kind(),
            Self::Invalid { .. } => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Certificate(error) => error.hint(),
            Self::Invalid { hint, .. } => hint.map(str::to_owned),
        }
    }
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as connection;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
