//! Certificates and keys: [`x509`] for TLS and signatures, [`openpgp`] for package repositories, and [`trusted_keys`] for
//! the file that says which key may sign which images.

pub mod openpgp;
pub mod trusted_keys;
pub mod x509;

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as pki;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod api_tests;
