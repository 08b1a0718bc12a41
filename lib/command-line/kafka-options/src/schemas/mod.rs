//! Command-line options for Avro and Protobuf messages with a schema registry.
//!
//! A command that reads topics flattens [`RegistryArgs`]; one that also writes them flattens [`EncodingArgs`] too.
//! Both start a section of the help, so they come last.
//!
//! ```text
//! // Once. `document` is `pipeline.kafka.registry`, if there is a pipeline. No request is sent yet.
//! let registry: Option<Registry> = args.registry.connect(document, &stop)?;
//! let mut decoder = registry.clone().map(Decoder::new);
//!
//! // For each message. What is not framed passes unchanged. `decode_value` leaves out the key.
//! let Decoded { key, value } = match decoder.decode(key, value) {
//!     Ok(decoded) => decoded,
//!     Err(DecodeError::Message(reason)) => return reject(reason),     // like a value that is not JSON
//!     Err(error) => return Err(error).context("decoding a message"),  // status 3 or 2: never reject or commit it
//! };
//! // Without a registry: `if is_framed(value)`, reject with the reason NEEDS_REGISTRY instead of "not JSON".
//!
//! // In a sink, when `decoder.schema_id()` changes:
//! let declared_columns: Option<SourceColumns> = schema_registry::columns(&decoder);
//!
//! // Once for an output topic. `topic` is `pipeline.topics[name]`, if there is a pipeline.
//! let Encoders { key, value } = args.encoding.encoders(registry.as_ref(), name, topic, document_directory)?;
//! // For each message but tombstones. The error is the reason to reject it.
//! value.encode(json, &mut framed_value)?;
//! key.encode_key(key_bytes, &mut framed_key)?;
//! ```

mod encoding;
mod registry;

pub use encoding::EncodingArgs;
pub use registry::RegistryArgs;
