//! HTTP for commands: one call, one deadline, one judgement.
//!
//! A [`Client`] knows whom to trust and who we are. [`Client::send`] makes a
//! call that ends at its deadline, whatever the other side does: name,
//! connection, handshake, answer and body all count. What comes back is a
//! [`Response`] whose body is read up to a bound, or as a stream;
//! [`Client::send_from`] sends one that way. An [`Error`] already knows
//! whether another try could help ([`fault::Fault`]) and has a word for
//! records ([`Error::word`]).
//!
//! Redirects are not followed unless asked for, proxies used only where
//! [`Options::proxy`] names one, TLS
//! (rustls with ring) is verified unless [`Trust::Anybody`] says otherwise.
//!
//! ```
//! use std::time::{Duration, Instant};
//! let client = http_client::Client::new(&http_client::Options::default())?;
//! // Port 1 of this machine: nobody listens.
//! let soon = Instant::now() + Duration::from_secs(1);
//! let error = client.get("http://127.0.0.1:1/healthz", soon).unwrap_err();
//! assert_eq!(error.word(), "refused");
//! # Ok::<(), http_client::Error>(())
//! ```
//!
//! Calls block. A client may be shared between threads, but not be used
//! inside an async runtime.

mod client;
mod error;
mod named;
mod request;
mod response;
mod retry_after;
mod stream;
mod system;
mod trust;

pub use client::{Client, Options};
pub use error::{Error, Result};
pub use named::tls;
pub use quoting::percent_encode;
pub use request::Request;
pub use response::{Reader, Response};
pub use trust::{Header, Identity, Token, Trust, basic};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as http_client;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
