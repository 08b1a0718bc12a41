//! Signs images and other artifacts in a registry, and verifies them, in the formats of cosign.
//!
//! [`Signatures`] reads and writes the signatures of one digest with a [`PrivateKey`] or [`TrustedKeys`]. It
//! checks the keys alone, without a transparency log, and keeps the signatures of other keys.

// `key` loads the keys and `secretbox` decrypts cosign's. `payload` (simple signing) and `bundle` (cosign 3)
// are the two signature formats.
mod bundle;
mod key;
mod payload;
mod secretbox;
mod signatures;

pub use key::{KeyError, PrivateKey, PublicKey, TrustedKeys};
pub use signatures::{SignatureStatus, Signatures};
