//! Blocking HTTP client with one deadline per request and classified errors.
//!
//! A [`Client`] holds the TLS trust settings and credentials. [`Client::send`] returns by its deadline
//! whatever the server does; name resolution, connection, handshake, response and body all count. The body of
//! the [`Response`] is read up to a size limit or as a stream, and [`Client::send_streaming`] streams a
//! request body. An [`Error`] tells whether a retry could help ([`fault::Fault`]) and has an error code for
//! records ([`Error::code`]).
//!
//! Redirects are not followed automatically, [`Options::proxy`] selects the proxy of each request, and errors
//! name it. TLS comes from the `connection` crate, and is verified unless the trust setting is
//! [`Trust::Insecure`].
//!
//! With several [`Options::servers`], a request fails over to the next one, unless it changes something and may
//! have arrived.
//!
//! ```
//! use std::time::{Duration, Instant};
//! let client = http_client::Client::new(&http_client::Options::default())?;
//! // Nothing listens on port 1 of localhost.
//! let deadline = Instant::now() + Duration::from_secs(1);
//! let error = client.get("http://127.0.0.1:1/healthz", deadline).unwrap_err();
//! assert_eq!(error.code(), "refused");
//! # Ok::<(), http_client::Error>(())
//! ```
//!
//! All calls block. A client can be shared between threads, but must not be used inside an async runtime.
//!
//! [`ApiClient`] adds retries and the errors of a command, for a JSON API.

mod api_client;
mod client;
mod credentials;
mod error;
mod failover;
mod json;
mod request;
mod response;
mod retry_after;
mod stream;
mod transport;
mod tunnel;

pub use api_client::{ApiClient, RequestLimits};
pub use client::{Client, Options};
pub use connection::Proxy;
pub use connection::tls::{Identity, Problem as TlsProblem, Trust};
pub use credentials::{Header, Token, basic_auth};
pub use error::{Error, Result, io_error_code};
pub use failover::ServerFailures;
pub use json::{decode, decode_field};
pub use request::Request;
pub use response::{BodyReader, Response};
pub use values::quoting::percent_encode;

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as http_client;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
