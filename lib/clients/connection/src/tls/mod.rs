//! The rustls configuration of all clients and servers.
//!
//! rustls and webpki perform the handshake and validate certificate chains. This module adds what appliances
//! and private CAs need: pinned certificates, X.509 version 1, and a host name in the common name.

mod authorities;
mod client;
mod explanation;
mod identity;
mod server;
mod signature;
mod trust;

pub use client::{client_config, client_config_for_name, server_verifier};
pub use explanation::{Explanation, Problem, causes, explain, explain_client, explain_text};
pub use identity::Identity;
pub use server::server_config;
pub use trust::{Fingerprint, Trust, read_ca_file};

/// Returns the cryptography of all connections.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc would lengthen every build")]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
