//! Avro and Protobuf messages with a Confluent-compatible schema registry.
//!
//! A [`Decoder`] turns keys and values in Confluent's wire format into JSON, and passes on all others. An
//! [`Encoder`] does the reverse for one subject. Both get their schemas from a [`Registry`], once for each ID.
//! Commands get both from the options in `kafka_options::schemas`.
//!
//! An [`Error`] tells a bad message, which the caller may reject, from a registry that cannot be used, which must
//! never cost a message.

mod decoder;
mod encoder;
mod frame;
#[cfg_attr(minimal_build, path = "no_protobuf.rs")]
pub mod protobuf;
mod registry;

use std::fmt;

pub use decoder::{Decoded, Decoder};
pub use encoder::{Encoder, SchemaFile, SchemaSource};
use fault::{FailureReason, Fault, FaultKind};
pub use frame::is_framed;
pub use registry::Registry;
use streaming_records::SourceColumns;

/// The encoders for one topic. Without one, that part of a message is written as it is.
#[derive(Clone, Debug, Default)]
pub struct Encoders {
    /// The encoder of keys.
    pub key: Option<Encoder>,
    /// The encoder of values.
    pub value: Option<Encoder>,
}

/// The reason to reject a value for which [`is_framed`] holds, if there is no registry.
pub const NEEDS_REGISTRY: &str = "not JSON but a value of a schema registry; use --schema-registry URL";

/// Returns the columns of the value that was decoded last; for Debezium's envelope, those of its rows.
pub fn columns(decoder: &Decoder) -> Option<SourceColumns> {
    let columns = decoder
        .columns()?
        .into_iter()
        .map(|(name, column_type)| (name, column_type.to_string(), column_type.logical_type()));
    Some(SourceColumns::new(columns))
}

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
