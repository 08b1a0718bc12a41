//! Converts between Avro's binary encoding and JSON.
//!
//! [`Schema::decode`] writes a datum in the forms of the crate `typed-json`, and [`Schema::encode`] reads them. A
//! union is its value, without a wrapper. Besides Avro's logical types, those that Debezium names in
//! `connect.name` are converted, so that a change event has the values that db-extract would write.
//!
//! The crate `apache-avro` is not used for this, because its schemas drop the attributes of primitive types, and
//! its values cannot hold a JSON number exactly. The tests compare the two.

mod decode;
mod encode;
mod schema;
#[cfg(test)]
mod tests;

pub use decode::read_long;
pub use encode::write_count;
pub use schema::{Schema, SchemaError};

/// The maximum nesting of a schema or a datum. JSON lines allow 127 levels, and a message adds its own.
const MAX_DEPTH: usize = 100;
