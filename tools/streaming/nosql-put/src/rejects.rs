//! Writes bad rows to the reject file, or ends the run at the first.

use cli::{Error, RejectWriter};
use records::RowError;

use crate::item::Item;

/// The destination of an input's bad rows.
pub(crate) struct Rejects {
    /// The prefix of messages about the input: `reading FILE`.
    pub(crate) context: String,
    pub(crate) writer: Option<RejectWriter>,
    pub(crate) count: u64,
}

impl Rejects {
    pub(crate) fn reject(
        &mut self,
        number: u64,
        line: &[u8],
        length: u64,
        error: RowError,
    ) -> cli::Result<()> {
        self.count += 1;
        if let Some(writer) = &mut self.writer {
            return writer.write(&error.into_reject(number, line, length));
        }
        let field_suffix = error.field.as_ref().map_or_default(|field| format!(": {field}"));
        Err(Error::invalid(format!("{} line {number}{field_suffix}", self.context), error.message)
            .hint("--reject FILE keeps such rows and continues"))
    }

    /// Rejects an item that the store found invalid.
    pub(crate) fn reject_item(&mut self, item: &Item, error: RowError) -> cli::Result<()> {
        let line = item.source_line();
        self.reject(item.line_number, line, line.len() as u64, error)
    }
}
