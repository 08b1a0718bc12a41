//! Refuses input that would leave a gap in a table which was rolled back, or dropped and created again.
//!
//! A file or a topic is simply read again from the table's offsets. The source of a pipe has moved on.

use std::collections::BTreeMap;

use cli::{BatchId, check_gap};
use lake::iceberg::Table;
use lake::{CommittedOffsets, RowIdentity};
use message::change::{self, Op};

use crate::row::{Row, RowOrigin};

/// The facts about a table's inputs at the start of a run.
#[derive(Default)]
pub(super) struct Continuity {
    /// The offsets that inputs had before a rollback, until their first row arrives.
    lost: BTreeMap<String, CommittedOffsets>,
    /// Whether the table has rows or offsets, or the first row has arrived.
    has_history: bool,
}

impl Continuity {
    pub(super) fn new(
        table: &Table,
        committed: &BTreeMap<String, CommittedOffsets>,
    ) -> lake::iceberg::Result<Self> {
        Ok(Self { lost: table.lost_offsets()?, has_history: !committed.is_empty() || !table.is_empty()? })
    }

    /// Fails if it is unknown which rows of a selected input a rollback has left.
    pub(super) fn check_offsets(
        &self,
        committed: &BTreeMap<String, CommittedOffsets>,
        is_selected: impl Fn(&str) -> bool,
        context: &str,
    ) -> cli::Result<()> {
        let is_unknown = |(input, lost): &(&String, &CommittedOffsets)| {
            is_selected(input) && committed.get(*input) == Some(lost)
        };
        let Some((input, _)) = self.lost.iter().find(is_unknown) else { return Ok(()) };
        let reason = format!(
            "the table was rolled back to a snapshot that has no offsets, so it is unknown which rows of {input} it has"
        );
        check_gap(
            context,
            &reason,
            "undo the rollback, load the missing rows with another --source, or use db-extract --resnapshot",
        )
    }

    #[inline]
    pub(super) fn is_settled(&self) -> bool {
        self.has_history && self.lost.is_empty()
    }

    /// Checks that a row which the table lacks follows those that it has of the input. `follows_source` tells that
    /// rows replace those with their key, and `is_from_database` that the source declares a key.
    pub(super) fn check_row(
        &mut self,
        (input, held): (&str, Option<&CommittedOffsets>),
        row: &Row,
        [follows_source, is_from_database]: [bool; 2],
        context: &str,
    ) -> cli::Result<()> {
        // Only the first row after a rollback, and the first one of a new table, can reveal a gap.
        let lost = self.lost.remove(input);
        let is_first = !std::mem::replace(&mut self.has_history, true);
        let change = || change::read(row.value);
        let is_repeatable = !matches!(row.origin, RowOrigin::Line { .. });
        if is_repeatable
            || lost.is_none() && !is_first
            || change().is_some_and(|change| change.op == Op::Truncate)
        {
            return Ok(());
        }

        let is_message = matches!(row.identity, RowIdentity::Message(_));
        let may_have_earlier_rows = || if is_message { row.offset > 0 } else { change().is_some() };
        match (lost, BatchId::current()?) {
            // After a rollback, the messages continue beyond those that it has removed.
            (Some(lost), _) if is_message && row.offset >= lost.to => {
                let reason = format!(
                    "the table was rolled back, and lacks messages of partition {input} before offset {}",
                    lost.to
                );
                check_gap(context, &reason, "--in topic:NAME reads them again")
            }
            // After a rollback, a batch must follow the last one that the table still has.
            (Some(lost), Some(batch)) if !is_message && lost.batch.is_some() => {
                let held = held.and_then(|held| held.batch.as_deref()?.parse::<BatchId>().ok());
                batch.check_follows(
                    held.filter(|held| held.stream == batch.stream).map_or(0, |held| held.number),
                    context,
                )
            }
            // A new table that follows its source must not miss earlier batches.
            (None, Some(batch)) if follows_source && may_have_earlier_rows() => {
                batch.check_follows(0, context)
            }
            (None, Some(batch)) if is_from_database && batch.previous_number() > 0 => {
                let message = format!(
                    "{context}: the table is new, and gets only the rows from batch {} on",
                    batch.number
                );
                cli::warn_with_hint(message, "db-extract --resnapshot sends all rows again");
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
