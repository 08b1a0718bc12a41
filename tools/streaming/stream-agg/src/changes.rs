//! Reads the rows of change records. Inserts and snapshot reads are aggregated; other changes cannot be taken out
//! of a window.

use message::change::{self, Decoder, Event, Op};
use ndjson::{FieldSelector, Value};
use streaming_records::Marks;

use crate::parse::RowError;

/// The header of an insert that stands for the second half of an update of the key.
pub(crate) const OLD_KEY_HEADER: &str = "__debezium.oldkey";

/// The hint for [`RowError::Change`].
pub(crate) const HINT: &str = "--on-change skip aggregates only inserts; to aggregate the changes themselves, name their fields: after.amount, op";

/// The value of `--on-change`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum OnChange {
    /// Exit with status 2.
    Fail,
    /// Count them and continue, so that each row counts as it was inserted.
    Skip,
}

/// Finds the job's fields inside change records.
#[derive(Clone, Debug)]
pub(crate) struct ChangeReader {
    /// For each side of a join, selects the fields in a row, with the slots that they have in a line.
    pub(crate) row_selectors: [FieldSelector; 2],
    /// For each side, the slots of `op` and `payload.op`, and of `__op` and `__deleted`. The last two mark a flattened
    /// change: a plain row, to which Debezium has added the kind of change.
    pub(crate) op_slots: [[usize; 4]; 2],
    /// Whether flattened changes count as plain rows. They do if the job reads `__op` or `__deleted` itself.
    pub(crate) keeps_flattened: bool,
}

/// Whether a path names a field of the change record itself, such as `after.amount` or `op`.
pub(crate) fn is_envelope_path(path: &str) -> bool {
    let first_name = ndjson::path_segments(path).ok().and_then(|names| names.into_iter().next());
    first_name.is_some_and(|name| name == "payload" || change::ENVELOPE_FIELDS.contains(&&*name))
}

/// Whether a line is a message without a value.
pub(crate) fn is_tombstone(line: &[u8]) -> bool {
    matches!(Decoder::default().decode(line), Ok(Some(Event::Tombstone { .. })))
}

/// Whether a line is a message that only marks the start or the end of a snapshot.
pub(crate) fn is_bare_mark(line: &[u8]) -> bool {
    message::read(line).is_ok_and(|message| Marks::is_bare(message.key.as_deref(), message.value.as_deref()))
}

impl ChangeReader {
    /// Whether the line with these values may be a change record.
    #[inline]
    pub(crate) fn may_be_change(&self, side: usize, values: &[Value]) -> bool {
        self.op_slots[side].iter().any(|slot| !matches!(values[*slot], Value::Missing))
            && self.has_op(side, values)
    }

    /// Whether the line names a kind of change. A flattened insert does not count, since it can be read as a plain row.
    #[inline(never)]
    fn has_op(&self, side: usize, values: &[Value]) -> bool {
        let [op, wrapped_op, flattened_op, deleted] = self.op_slots[side].map(|slot| values[slot]);
        let is_flattened_update_or_delete = || {
            flattened_op.text().is_some_and(|op| op == "u" || op == "d")
                || deleted == Value::Bool(true)
                || deleted.text().is_some_and(|flag| flag == "true")
        };
        matches!(op, Value::Text(_))
            || matches!(wrapped_op, Value::Text(_))
            || !self.keeps_flattened && is_flattened_update_or_delete()
    }

    /// Replaces the values of a line by those that its row has.
    pub(crate) fn overlay_row<'a>(&self, side: usize, row: &'a str, values: &mut [Value<'a>]) {
        let mut row_values = self.row_selectors[side].empty_slots();
        // Cannot fail: the row was scanned as part of its record.
        let _ = self.row_selectors[side].extract(row.as_bytes(), &mut row_values);
        for (value, row_value) in values.iter_mut().zip(row_values) {
            if row_value != Value::Missing {
                *value = row_value;
            }
        }
    }
}

/// Returns the row of an insert, with Debezium's types decoded, and whether a snapshot has read it; `None`
/// if the line is no change record.
///
/// # Errors
/// Fails for any other change.
pub(crate) fn inserted_row(line: &[u8], decoder: &mut Decoder) -> Result<Option<(String, bool)>, RowError> {
    let has_old_key =
        || str::from_utf8(line).is_ok_and(|line| line.contains(&format!("[\"{OLD_KEY_HEADER}\",")));
    match decoder.decode(line).map_err(RowError::InvalidChange)? {
        None => Ok(None),
        Some(Event::Row(change)) if change.op == Op::Insert && change.before.is_none() && !has_old_key() => {
            Ok(change.after.map(|row| (row.into(), change.is_snapshot)))
        }
        Some(Event::Row(change)) if change.op != Op::Delete => Err(RowError::Change("an update")),
        Some(Event::Row(_) | Event::Tombstone { .. }) => Err(RowError::Change("a delete")),
        Some(Event::Truncate(_)) => Err(RowError::Change("a truncate")),
        Some(Event::Ignored) => Err(RowError::NoRow),
    }
}
