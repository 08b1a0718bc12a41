//! Command-line options for reading rows from JSON, CSV, TSV, Parquet and Avro files.
//!
//! [`RowInputArgs::open`] replaces [`cli::Input::rows`]. It returns [`Rows`], a reader of JSON lines, through
//! which JSON passes unchanged. A command needs four steps:
//!
//! ```text
//! #[command(flatten)]
//! row_input: row_options::RowInputArgs,     // as the last field: it starts a section of the help
//!
//! let mut lines = LineReader::new(args.row_input.open(&args.input, &stop)?, MAX_LINE_BYTES);
//!
//! // For each line, before it is parsed. Skip empty lines: they keep the line numbers those of the file.
//! if let Some(row) = row_options::InvalidRow::from_line(line.bytes) {
//!     return reject(line.number, row.text, row.reason);   // as for a line that is not JSON
//! }
//!
//! // A sink passes its table's columns to `Rows::with_target`, and after the first `lines.fill()`:
//! let declared_columns: Option<SourceColumns> = lines.input().columns_for(&table_columns);
//! ```
//!
//! [`Rows`] has `has_buffered_data`, `is_ready`, `is_ready_within` and `as_fd` for commands that must not block.
//! Its byte offsets are those of the converted lines, not of the file, so a command that seeks checks
//! [`Rows::is_converted`]. The same file gives the same bytes, which can be hashed or skipped.

mod args;
mod rows;

pub use args::RowInputArgs;
pub use rows::Rows;
pub use tabular::InvalidRow;
