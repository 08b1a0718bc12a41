//! The metadata of Apache Iceberg tables, as <https://iceberg.apache.org/spec/> defines it.
//!
//! [`TableMetadata`] is a table's JSON file. It changes only through [`Update`]s, which serialize to the
//! requests of a REST catalog. A [`Snapshot`] names a manifest list of [`ManifestFile`]s, each of which
//! holds a [`ManifestEntry`] for every data or delete file.
//!
//! Format versions 1 to 3 are read, and version 2 is written. JSON fields that this crate does not know are
//! kept. It does no I/O and reads no clock.
//!
//! The Apache project's Rust library (0.11) is not used: it can only append files, so it can neither apply
//! changes nor compact a table, and it would add 142 packages, with a second version of Arrow, Parquet and
//! reqwest.

mod avro;
mod literal;
mod manifest;
mod manifest_list;
mod metadata;
mod name_mapping;
mod partition;
mod retention;
mod schema;
mod update;

pub use literal::Literal;
pub use manifest::{Content, DataFile, ManifestEntry, Status, read_manifest, write_manifest};
pub use manifest_list::{ManifestFile, read_header, read_manifest_list, write_manifest_list};
pub use metadata::{MAIN_BRANCH, Snapshot, SnapshotRef, TableMetadata};
pub use name_mapping::NameMapping;
pub use partition::{PartitionField, PartitionSpec, Transform};
pub use retention::Expiry;
pub use schema::{Field, Schema, Type};
pub use update::Update;

/// The reason why metadata is invalid or cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl From<apache_avro::Error> for Error {
    fn from(error: apache_avro::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self(error.to_string())
    }
}

/// A result with this crate's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;
