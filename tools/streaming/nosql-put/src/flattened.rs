//! Debezium's flattened changes, where the rows of a table also have versions of their own.

use std::collections::HashMap;

use change_merge::{Version, copy_columns};
use message::change::{Position, RowChange, is_metadata_field, is_unavailable};
use ndjson::Line;
use records::RowError;

use crate::item::{Item, ItemParser, RowKey};
use crate::store::Store;

/// Returns whether a row has a field or a placeholder that only flattened changes have.
pub(crate) fn has_marker(row: &[u8]) -> bool {
    let mut has_marker = false;
    let _ = ndjson::for_each_field(row, |name, value| {
        has_marker |= name.as_plain_str().is_some_and(is_metadata_field) || is_unavailable(value);
    });
    has_marker
}

/// The partition from which each pending key came. A row that was written as a plain one has its offset as its
/// version, and no position.
#[derive(Debug, Default)]
pub(crate) struct Partitions(HashMap<RowKey, Position>);

impl Partitions {
    pub(crate) fn record(&mut self, key: &RowKey, line: &[u8]) {
        self.0.entry(key.clone()).or_insert_with(|| Position::from_message(line));
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the version of a key whose row came from the message at `offset`.
    pub(crate) fn version(&self, key: &RowKey, offset: u64) -> Option<Version> {
        let position = self.0.get(key).filter(|position| position.is_message_offset())?.to_string();
        format!("{}/{offset} -", position.rsplit_once('/')?.0).parse().ok()
    }
}

/// Returns the item for a flattened change that `--version-field` orders. All writes must be flushed if the change is
/// a delete or has unchanged columns.
pub(crate) fn versioned_item(
    change: RowChange,
    line: &Line,
    parser: &ItemParser,
    store: &mut dyn Store,
) -> cli::Result<Result<Item, RowError>> {
    let row = change.after.as_deref().or(change.before.as_deref()).unwrap_or_default();
    let mut item = match parser.parse_row(line.number, row.as_bytes()) {
        Ok(item) if change.after.is_some() && change.unchanged.is_empty() => {
            return Ok(Ok(with_line(item, line)));
        }
        Ok(item) => with_line(item, line),
        Err(error) => return Ok(Err(error)),
    };

    let stored = store.fetch(&[item.key()], true)?.pop().flatten().unwrap_or_default();
    let stored_row = if stored.is_deleted { None } else { stored.row };
    match (change.after, stored_row) {
        // A delete repeats the last version of its row, if that is a column.
        (None, stored_row) => {
            item.row = None;
            item.version = item
                .version
                .saturating_add((stored_row.is_some() && stored.version == Some(item.version)).into());
        }
        (Some(after), Some(stored_row)) => {
            item.row = Some(copy_columns(&after, &stored_row, &change.unchanged).into_bytes().into());
        }
        (Some(_), None) if stored.version >= Some(item.version) => {}
        (Some(_), None) => {
            let reason = "the change omits this long value, and the store lacks the row as it was before; \
                with REPLICA IDENTITY FULL, the source sends all columns";
            return Ok(Err(RowError::field(&change.unchanged[0], "unchanged", reason)));
        }
    }

    Ok(Ok(item))
}

fn with_line(item: Item, line: &Line) -> Item {
    Item { message: Some(line.bytes.into()), ..item }
}
