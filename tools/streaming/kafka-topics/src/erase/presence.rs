//! Follows the topic of a table, to tell whether it still has a row, and whether a new snapshot has ended.

use std::collections::BTreeMap;

use message::change::{self, Op};
use streaming_records::Marks;

use super::key::RowKey;
use super::log::{Logs, Offsets};
use super::scope::Place;

/// What the latest messages show about a row. If the partitions disagree, the variant that is declared last wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Presence {
    /// No message tells.
    #[default]
    Unknown,
    /// The row was deleted, or a whole snapshot lacks it.
    Absent,
    Present,
}

/// What the messages of one partition have shown so far.
#[derive(Default)]
struct Lane {
    presence: Presence,
    /// The offset at which the snapshot under way has started, and whether it has had the row.
    snapshot: Option<(i64, bool)>,
    /// The offset at which the last whole snapshot has started.
    whole_from: Option<i64>,
}

impl Lane {
    fn take(&mut self, offset: i64, value: &[u8], marks: Option<&Marks>, key: Option<&RowKey>) {
        if marks.is_some_and(|marks| marks.position.starts_snapshot()) {
            self.snapshot = Some((offset, false));
        }

        if let Some(key) = key {
            let has_key = |row: Option<&str>| row.is_some_and(|row| key.is_of_row(row.as_bytes()));
            let (is_written, is_deleted) = match change::read(value) {
                Some(change) => (
                    has_key(change.after),
                    has_key(change.before) || change.op == Op::Truncate && self.snapshot.is_none(),
                ),
                None => (key.is_of_row(value), false),
            };

            if is_written {
                self.presence = Presence::Present;
                self.snapshot = self.snapshot.map(|(start, _)| (start, true));
            } else if is_deleted {
                self.presence = Presence::Absent;
            }
        }

        if marks.is_some_and(|marks| marks.ends_snapshot)
            && let Some((start, has_row)) = self.snapshot.take()
        {
            self.whole_from = Some(start);
            // Without a key, no message can tell that this snapshot follows the delete.
            if !has_row && key.is_some() {
                self.presence = Presence::Absent;
            }
        }
    }
}

pub(super) struct RowWatch<'a> {
    place: &'a Place<'a>,
    next_offsets: Offsets,
    /// The offsets from which a snapshot counts as new.
    expected_from: Offsets,
    lanes: BTreeMap<i32, Lane>,
}

impl<'a> RowWatch<'a> {
    pub(super) fn new(place: &'a Place, logs: &Logs) -> cli::Result<Self> {
        Ok(Self {
            place,
            next_offsets: logs.start_offsets(&place.topic)?,
            expected_from: Offsets::new(),
            lanes: BTreeMap::new(),
        })
    }

    /// Reads the messages that have arrived.
    pub(super) fn read(&mut self, logs: &Logs) -> cli::Result<()> {
        let ends = logs.end_offsets(&self.place.topic)?;
        logs.read(&self.next_offsets, &ends, &mut |message| {
            let header =
                message.headers().find(|(name, _)| *name == Marks::HEADER).and_then(|(_, value)| value);
            let marks = header.and_then(Marks::parse).map(|(_, marks)| marks);
            let lane = self.lanes.entry(message.partition()).or_default();
            lane.take(
                message.offset(),
                message.value().unwrap_or_default(),
                marks.as_ref(),
                self.place.key.as_ref(),
            );
            true
        })?;
        self.next_offsets = ends;
        Ok(())
    }

    pub(super) fn presence(&self) -> Presence {
        self.lanes.values().map(|lane| lane.presence).max().unwrap_or_default()
    }

    /// Makes only a snapshot count that starts from now on.
    pub(super) fn expect_snapshot(&mut self, logs: &Logs) -> cli::Result<()> {
        self.expected_from = logs.end_offsets(&self.place.topic)?;
        Ok(())
    }

    pub(super) fn has_new_snapshot(&self) -> bool {
        self.expected_from.iter().all(|(partition, offset)| {
            self.lanes.get(&partition.partition).is_some_and(|lane| lane.whole_from >= Some(*offset))
        })
    }
}
