//! Error classification and secret references, shared by all crates.
//!
//! Each library has its own error type and implements [`Fault`] for it, which tells the command line whether
//! a retry could help. [`FailureReason`] is a ready-made error for libraries that need only an error code for
//! records, a message and a hint. [`Error`] adds the operation that has failed; commands end with it. A
//! [`SecretRef`] names the location of a secret and never holds the secret itself.
//!
//! [`log`] passes on the warnings of a run that does not fail.

mod error;
mod fault;
pub mod log;
mod reason;
mod secret;

pub use error::{Context, Error, Result, normalize_message};
pub use fault::{Fault, FaultKind, HintedError};
pub use reason::FailureReason;
pub use secret::{Locate, SecretFiles, SecretRef};
