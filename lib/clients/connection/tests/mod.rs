//! Tests with certificates that OpenSSL creates.

mod files;
mod handshakes;
mod phases;
mod pki;
