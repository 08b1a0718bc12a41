//! Avro and Protobuf messages with a Confluent-compatible schema registry.
//!
//! A [`Decoder`] turns keys and values in Confluent's wire format into JSON, and passes on all others. An
//! [`Encoder`] does the reverse for one subject. Both get their schemas from a [`Registry`], once for each ID.
//! Commands use them through the crate `schema-registry-options`.
//!
//! An [`Error`] tells a bad message, which the caller may reject, from a registry that cannot be used, which must
//! never cost a message.

mod decoder;
mod encoder;
mod frame;
#[cfg(minimal_build)]
#[path = "no_protobuf.rs"]
mod protobuf;
mod registry;

use std::fmt;

pub use decoder::{Decoded, Decoder};
pub use encoder::{Encoder, SchemaFile, SchemaSource};
use fault::{FailureReason, Fault, FaultKind};
pub use frame::is_framed;
#[cfg(not(minimal_build))]
use protobuf_json as protobuf;
pub use registry::Registry;

/// The reason that a message was not decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The message is damaged, or names a schema that the registry does not have. A retry does not help.
    Message(String),
    /// The registry cannot be reached, refuses the login, or returns something unusable. The message may be valid.
    Registry(FailureReason),
}

impl From<FailureReason> for Error {
    fn from(failure: FailureReason) -> Self {
        Self::Registry(failure)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(reason) => f.write_str(reason),
            Self::Registry(failure) => failure.fmt(f),
        }
    }
}

impl std::error::Error for Error {}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Message(_) => FaultKind::Invalid,
            Self::Registry(failure) => failure.kind,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Message(_) => None,
            Self::Registry(failure) => failure.hint.clone(),
        }
    }
}
