//! A data lake of Apache Iceberg tables in a local directory or an S3 bucket.
//!
//! The module [`iceberg`] reads and writes the tables. A [`Schema`] is inferred from JSON rows and widened for later
//! ones, and each commit stores the [`CommittedOffsets`] of its input, so the next writer knows where to resume.
//!
//! A [`Lake`] is the format of releases up to 0.3.0: Parquet files in Hive-style directories, with a commit log in
//! `_log`. It is only read. A [`Topic`] is its table for queries, and [`conversion`] tells whether an Iceberg table has
//! taken its place.
//!
//! The crate reads no environment variables.
//!
//! [`iceberg_spec`] has the files of Iceberg's specification: table metadata, manifests and partition transforms.

// Modules depend in one direction. From the bottom: `schema`, `cell`, `field_stats`, `iceberg_fields`, `source_types`,
// and then `sampler`, `widen` and `fit`. `iceberg` and the Parquet lake's `log` build on these and on `store`, and
// `conversion` on both.

mod cell;
mod column_chunk;
mod columns;
pub mod conversion;
mod ddl;
mod decimal;
mod error;
mod field_stats;
mod fit;
mod footer;
pub mod iceberg;
mod iceberg_fields;
pub mod iceberg_spec;
mod identity;
mod legacy_hash;
mod log;
mod log_entry;
mod log_names;
mod parse;
mod rows;
mod sampler;
mod schema;
mod snapshot;
mod source_types;
mod store;
mod substitute;
mod table;
mod topic;
mod widen;

pub use error::{Error, Result};
pub use fit::{FittedRow, Tolerance};
pub use identity::{Checksum, InputIdentity, MessageFingerprint, RowIdentity, row_hash};
pub use log::Lake;
pub use log_entry::{Commit, CommittedOffsets, DataFile, MergedFile, Rewrite};
pub use parse::InvalidRow;
pub use rows::RowReader;
pub use sampler::SchemaSampler;
pub use schema::{Column, ColumnType, Schema};
pub use source_types::SourceTypes;
pub use store::{S3Options, Store};
pub use table::Table;
pub use topic::{SchemaChange, Topic};
pub use widen::{NumberRange, OutgrownColumn, Widening};
