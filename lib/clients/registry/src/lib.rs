//! Client for container registries that implement the OCI distribution specification.
//!
//! [`Registries`] opens an image at any location that a user can name ([`Registries::image`]) and provides a
//! [`Repository`] to pull from and push to. [`copy`] copies an image from any [store](oci::Store), including
//! a repository, to another location.
//!
//! Transient failures (broken connections, expired tokens, overloaded registries) are retried a bounded
//! number of times, and transfers resume where they stopped. Every operation ends by
//! [`RegistryConfig::deadline`](login::RegistryConfig::deadline). Downloads are verified against their
//! digests. Passwords are sent only to the registry and its token server, and only over TLS unless the
//! registry itself does not use it.
//!
//! Reads go to the registry's [`Mirror`]s first, and fall back to the registry. Pushes never go to a mirror.
//! Each server gets only the credentials that are stored under its own name.
//!
//! ```no_run
//! # fn layers(access: registry::login::RegistryConfig) -> Result<(), Box<dyn std::error::Error>> {
//! let registries = registry::Registries::new(access)?;
//! let image = registries.image(&"registry.lan/team/app:1".parse()?, None)?;
//! println!("{} layers", image.layers.len());
//! # Ok(())
//! # }
//! ```

mod attachments;
mod challenge;
mod client_pool;
mod copy;
mod endpoint;
mod error;
mod hashed_blob;
mod host;
mod hosts_dir;
pub mod login;
mod pull;
mod push;
mod referrers;
mod registries;
mod remote;
mod repository;
mod response;
mod tags;
mod token;

pub use attachments::Attachment;
pub use copy::{CopyReport, CopyTarget, copy};
pub use endpoint::Mirror;
pub use error::{Error, Result};
pub use push::{BlobOpener, BlobOutcome};
pub use registries::{Registries, check_reference, parse_reference};
pub use repository::{Permission, Repository};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as registry;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
