//! Compiles .proto files, and converts between Protobuf messages and JSON.
//!
//! A [`Schema`] is a compiled file, and a [`MessageType`] one of its messages. The JSON is that of a table's rows,
//! not Protobuf's own mapping: fields keep the names of the .proto file, every field is present, 64-bit integers
//! are numbers, and a field that tracks presence is null if it is not set. Timestamps, durations, wrappers,
//! `Struct`, dates and decimals are plain values, in the forms of the crate `typed-json`.

mod builtin;
mod decode;
mod encode;
mod schema;
#[cfg(test)]
mod tests;
mod well_known;

pub use builtin::is_builtin;
pub use schema::{MessageType, Schema, SchemaError, imports};
