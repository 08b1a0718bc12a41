//! Images in registries, by the OCI distribution specification.
//!
//! [`Registries`] finds an image wherever a person says it is ([`Registries::image`]),
//! and gives a [`Repository`] to read from and write to. [`copy`] brings an image
//! from any [store](oci::Store), a repository among them, to another place.
//!
//! Connections break, tokens expire, registries are overloaded: what may go
//! better is tried again, a bounded number of times, and goes on where it was.
//! Everything is over by [`Access::deadline`](login::Access::deadline). What
//! comes is checked against its digest, our password goes nowhere but to the
//! registry and its token server, and never without TLS, unless the registry
//! itself speaks none.
//!
//! ```no_run
//! # fn layers(access: registry::login::Access) -> Result<(), Box<dyn std::error::Error>> {
//! let registries = registry::Registries::new(access)?;
//! let image = registries.image(&"registry.lan/team/app:1".parse()?, None)?;
//! println!("{} layers", image.layers.len());
//! # Ok(())
//! # }
//! ```

mod answer;
mod challenge;
mod checked;
mod clients;
mod copy;
mod error;
mod host;
pub mod login;
mod patience;
mod pull;
mod push;
mod referrers;
mod registries;
mod repository;
mod tags;
mod token;

pub use copy::{Report, Target, copy};
pub use error::{Error, Result};
pub use push::{Content, Given};
pub use registries::{Registries, reference};
pub use repository::{Aim, Repository};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as registry;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
