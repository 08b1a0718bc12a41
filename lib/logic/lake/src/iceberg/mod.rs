//! Apache Iceberg tables in a directory or an S3 bucket.
//!
//! A [`Catalog`] finds and creates [`Table`]s. A [`TableWriter`] appends rows or, for a table with a key,
//! applies changes. Each of its commits is one snapshot, and stores the offsets of the input in the
//! same step, which makes delivery exactly-once. A rollback takes them back too.
//!
//! Changed rows become position deletes, which every engine reads; equality deletes would be cheaper to
//! write, but `PyIceberg` cannot read them. [`Table::compact`] applies the deletes and merges small files, and
//! [`Table::expire`] removes old snapshots with their files.
//!
//! Every file has a unique name and is complete before a snapshot refers to it. What a crash leaves behind is
//! invisible to readers, and `expire` removes it if its name has the table's mark.

mod assemble;
mod catalog;
mod change_set;
mod changelog;
mod chunk_bytes;
mod column_decoder;
mod commit;
mod compact;
mod convert;
mod data_reader;
mod data_writer;
mod deleted_keys;
mod deletes;
mod erasure;
mod evolution;
mod expire;
mod file_io;
mod file_name;
mod history;
mod hive;
mod json_rows;
mod key_index;
mod layout;
mod merge;
mod open;
mod page_index;
pub(crate) mod properties;
mod rollback;
mod row_ranges;
mod scan;
mod state;
mod table;
mod writer;

use fault::{FailureReason, Fault, FaultKind};

pub use catalog::{Catalog, CatalogOptions, RestLogin, RestOptions};
pub use change_set::Key;
pub use changelog::{Bookmark, ChangeColumn, ChangeKind, Changelog, Conversion, RowValues, SideFiles};
pub use compact::Compaction;
pub use evolution::TableDefinition;
pub use expire::Expiration;
pub use file_io::{FileIo, S3Grant};
pub use json_rows::RowRange;
pub use scan::ScanFile;
pub use table::Table;
pub use writer::{ChangeState, Committed, KeyWrite, StoredKey, TableWriter};

pub use crate::iceberg_fields::mapping::column_type;

/// An error from reading or writing an Iceberg table.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read or written.
    #[error(transparent)]
    Storage(#[from] crate::Error),
    /// The catalog failed, or the table does not allow the operation.
    #[error(transparent)]
    Failed(#[from] FailureReason),
    /// Another writer has committed rows of the same input in the meantime.
    #[error("another writer has committed rows of {0}")]
    Fenced(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Storage(error) => error.kind(),
            Self::Failed(failure) => failure.kind,
            Self::Fenced(_) => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Storage(error) => error.hint(),
            Self::Failed(failure) => failure.hint.clone(),
            Self::Fenced(_) => None,
        }
    }
}

impl From<parquet::errors::ParquetError> for Error {
    fn from(error: parquet::errors::ParquetError) -> Self {
        Self::Storage(error.into())
    }
}

impl From<crate::iceberg_spec::Error> for Error {
    fn from(error: crate::iceberg_spec::Error) -> Self {
        unsupported(error.to_string()).into()
    }
}

/// A result with this module's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

fn unsupported(message: impl Into<String>) -> FailureReason {
    FailureReason::invalid("unsupported", message)
}

fn corrupt(uri: &str, reason: impl std::fmt::Display) -> Error {
    crate::Error::Corrupt { name: uri.to_owned(), reason: reason.to_string() }.into()
}

fn now_ms() -> i64 {
    std::time::UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests;
