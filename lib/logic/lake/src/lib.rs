//! A data lake of Parquet files in a local directory or an S3 bucket, with a commit log.
//!
//! A [`Lake`] holds data files in Hive-style partition directories, and the log in `_log`. A
//! [`PartitionWriter`] takes the rows of one topic partition in offset order and commits them. Data files are
//! named after their offset range, are created only if the name is free, and become visible through a single
//! log entry. Each entry records the offsets that the lake holds, so the next writer knows where to resume.
//! Files that a crash left between publishing and committing are reused or removed by the next
//! commit.
//!
//! A [`Topic`] is the reader's view: a table with its columns, its partition directories and exactly the
//! committed files.
//!
//! [`Maintenance`] merges and expires files, beside running writers and readers. From its first change on, the
//! log has version 2, which earlier releases refuse.
//!
//! The module [`iceberg`] writes Apache Iceberg tables with the same stores, column types and offsets.
//!
//! The crate reads no environment variables.

mod cell;
mod check;
mod column_chunk;
mod columns;
mod compact;
mod ddl;
mod decimal;
mod error;
mod expire;
mod fit;
pub mod iceberg;
mod identity;
mod legacy_hash;
mod log;
mod maintenance;
mod neighbours;
mod parse;
mod publish;
mod retype;
mod rows;
mod schema;
mod snapshot;
mod source_types;
mod store;
mod table;
mod topic;
mod widen;
mod writer;

pub use check::{CheckReport, Inconsistency};
pub use compact::CompactionOptions;
pub use error::{Error, Result};
pub use fit::{FittedRow, Tolerance};
pub use identity::{Checksum, InputIdentity, MessageFingerprint, RowIdentity};
pub use log::{Commit, CommittedOffsets, DataFile, Lake, MergedFile, Rewrite};
pub use maintenance::{Maintenance, MaintenanceReport};
pub use rows::RowReader;
pub use schema::{Column, ColumnType, Schema, SchemaSampler};
pub use source_types::SourceTypes;
pub use store::{S3Options, Store};
pub use table::Table;
pub use topic::{SchemaChange, Topic};
pub use widen::{NumberRange, OutgrownColumn, Widening};
pub use writer::{InvalidRow, PartitionWriter, PushOutcome, WriterOptions, row_hash};
