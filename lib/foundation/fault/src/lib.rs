//! What every crate says of its failures, and where secrets are.
//!
//! A library has its own error type; through [`Fault`] the command line learns
//! whether another try could help. A [`Secret`] is the place of a secret, never
//! the secret itself. A [`Reason`] is an error for libraries that need no more of one than its word
//! for records, a sentence and a hint.

mod fault;
mod reason;
mod secret;

pub use fault::{Advised, Fault, Kind};
pub use reason::Reason;
pub use secret::Secret;
