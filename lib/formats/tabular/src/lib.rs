//! Reads CSV, TSV, Parquet and Avro files as JSON lines.
//!
//! [`RowReader`] detects the format of a [`Source`] and converts it; JSON passes through. Commands use it through
//! the crate `row-options`. It guarantees:
//!
//! - A column has one type. Numbers keep their digits, and codes such as `01067` stay text.
//! - It does not guess: a file whose numbers or dates can be read in two ways is an [`Error`] that names the
//!   option which settles it.
//! - No row is dropped silently. One that cannot be converted becomes an [`InvalidRow`], and titles, units,
//!   comments and totals are named in [`RowReader::take_notes`].
//! - A row keeps its line number, and the same bytes give the same lines, unless a pipe pauses for two seconds
//!   within its first MiB.

mod avro_file;
mod csv;
mod detect;
mod invalid_row;
mod parquet_file;
mod read_ahead;
mod reader;
mod source;

use std::{fmt, io};

pub use csv::{CsvOptions, DateOrder, DecimalMark, DeclaredType};
use fault::{Fault, FaultKind, HintedError};
pub use files::text::Encoding;
pub use invalid_row::InvalidRow;
pub use reader::RowReader;
pub use source::Source;
pub use typed_json::{ColumnType, Columns};

/// A format of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON lines, a JSON array, or JSON objects over several lines.
    Json,
    /// Values between commas or another separator.
    Csv,
    /// Values between tabs.
    Tsv,
    /// Apache Parquet.
    Parquet,
    /// An Avro object container file.
    Avro,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Json => "JSON",
            Self::Csv => "CSV",
            Self::Tsv => "TSV",
            Self::Parquet => "Parquet",
            Self::Avro => "Avro",
        })
    }
}

/// What is known about an input before it is read.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The format that the user named.
    pub format: Option<Format>,
    /// The format of text that is not JSON, as the file's name or the options suggest it.
    pub promised_format: Option<Format>,
    /// The options for CSV and TSV.
    pub csv: CsvOptions,
}

/// A reason that a file cannot be read. Reads return it inside of an [`io::Error`], with its hint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Error {
    reason: String,
    hint: Option<String>,
}

impl Error {
    fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), hint: None }
    }

    fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(io::ErrorKind::InvalidData, HintedError::from_fault(&error))
    }
}
