//! The saved read position, and the detection of duplicates and gaps when reading resumes from it.

use std::time::{SystemTime, UNIX_EPOCH};

use batch_options::LastLoss;
use serde::{Deserialize, Serialize};

/// Current format version of the state file.
pub(crate) const STATE_VERSION: u32 = 1;

#[derive(Serialize)]
pub(crate) struct StateContent<'a> {
    version: u32,
    #[serde(flatten)]
    position: &'a Position,
}

impl<'a> StateContent<'a> {
    pub(crate) fn new(position: &'a Position) -> Self {
        Self { version: STATE_VERSION, position }
    }
}

/// A journal cursor: `s=SEQNUM_ID;i=SEQNUM;b=BOOT_ID;m=MONOTONIC_TIME;t=REALTIME;x=HASH`.
///
/// Consecutive files of one host share a sequence number ID, and their entries are numbered consecutively.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor(pub(crate) String);

impl Cursor {
    fn field(&self, name: &str) -> &str {
        let mut fields = self.0.split(';').filter_map(|field| field.split_once('='));
        fields.find(|(field_name, _)| *field_name == name).map_or("", |(_, value)| value)
    }

    fn seqnum(&self) -> u64 {
        u64::from_str_radix(self.field("i"), 16).unwrap_or_default()
    }

    /// The time at which the journal received the entry, in microseconds since the Unix epoch.
    pub(crate) fn time_us(&self) -> i64 {
        i64::from_str_radix(self.field("t"), 16).unwrap_or_default()
    }

    fn has_same_seqnum_id(&self, other: &Self) -> bool {
        self.field("s") == other.field("s")
    }

    /// Whether both cursors have the same boot, time and content hash. journald assigns new sequence numbers
    /// when it flushes entries from memory to disk.
    fn is_copy_of(&self, other: &Self) -> bool {
        ["b", "m", "t", "x"].into_iter().all(|name| self.field(name) == other.field(name))
    }
}

/// The position of the last delivered entry.
///
/// journald reads its clock once for all pending messages, so many entries in several files can have the same
/// timestamp. For those, the order of the files differs from the order of delivery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) cursor: Option<Cursor>,
    /// The last delivered entry of each other file that has the same timestamp as `cursor`.
    #[serde(rename = "beside")]
    other_files: Vec<Cursor>,
    /// The first delivered entry with the same timestamp as `cursor`.
    #[serde(rename = "first")]
    first_at_timestamp: Option<Cursor>,
    /// Number of delivered entries with the same timestamp as `cursor`.
    #[serde(rename = "count")]
    count_at_timestamp: u64,
    /// The `--since` of the first run, in microseconds since 1970, until there is a cursor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since_us: Option<u64>,
    /// The latest loss, in entries.
    #[serde(default, skip_serializing_if = "LastLoss::is_none")]
    pub(crate) last_loss: LastLoss,
}

impl Position {
    /// Records where reading starts while there is no cursor; true if that changed. A later time is ignored,
    /// since a scheduled `--since "$(date …)"` would skip the entries between two runs.
    pub(crate) fn start_at(&mut self, since: SystemTime) -> bool {
        let since_us = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
        let since_us = u64::try_from(since_us).unwrap_or(u64::MAX);
        let is_changed = self.cursor.is_none() && self.since_us.is_none_or(|saved| since_us < saved);
        if is_changed {
            self.since_us = Some(since_us);
        }
        is_changed
    }

    /// Moves the position to an entry that was delivered.
    pub(crate) fn advance(&mut self, cursor: Cursor) {
        match self.cursor.take() {
            Some(last) if last.time_us() == cursor.time_us() => {
                self.other_files.push(last);
                self.other_files.retain(|previous| !previous.has_same_seqnum_id(&cursor));
                self.count_at_timestamp += 1;
            }
            _ => {
                self.other_files.clear();
                self.first_at_timestamp = Some(cursor.clone());
                self.count_at_timestamp = 1;
            }
        }

        self.cursor = Some(cursor);
        self.since_us = None;
    }
}

/// Classifies the entries after a restart from a [`Position`]. The first entries show whether there is a gap.
#[derive(Debug)]
pub(crate) struct ResumeTracker {
    saved_position: Position,
    /// Number of delivered entries that journald has flushed to disk and that must still be skipped; `None`
    /// until this is known.
    remaining_copies: Option<u64>,
    has_checked_gap: bool,
}

/// The relation of an entry to the saved position.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EntryStatus {
    /// The entry was already delivered.
    Duplicate,
    /// The entry is new, and no entry before it is missing.
    New,
    /// The entry is new, and this many entries before it were deleted; `None` if the number is unknown.
    AfterGap(Option<u64>),
}

impl ResumeTracker {
    pub(crate) fn new(saved: &Position) -> Self {
        Self {
            has_checked_gap: saved.cursor.is_none(),
            saved_position: saved.clone(),
            remaining_copies: None,
        }
    }

    pub(crate) fn classify(&mut self, cursor: &Cursor) -> EntryStatus {
        let Some(last) = &self.saved_position.cursor else { return EntryStatus::New };
        if cursor.time_us() == last.time_us() {
            let last_delivered_cursor = self
                .saved_position
                .other_files
                .iter()
                .chain([last])
                .find(|previous| previous.has_same_seqnum_id(cursor));
            let was_delivered = match last_delivered_cursor {
                Some(previous) => cursor.seqnum() <= previous.seqnum(),
                None => self.is_copy(cursor),
            };
            self.has_checked_gap |= was_delivered;
            return if was_delivered { EntryStatus::Duplicate } else { EntryStatus::New };
        }

        if std::mem::replace(&mut self.has_checked_gap, true) {
            return EntryStatus::New;
        }

        // journald continues the sequence numbers across all its files.
        match cursor.seqnum().checked_sub(last.seqnum()) {
            Some(1) => EntryStatus::New,
            Some(distance) if cursor.has_same_seqnum_id(last) && distance > 1 => {
                EntryStatus::AfterGap(Some(distance - 1))
            }
            _ => EntryStatus::AfterGap(None),
        }
    }

    /// Whether an entry of a new file is a flushed copy of an entry that was already delivered.
    fn is_copy(&mut self, cursor: &Cursor) -> bool {
        let is_first =
            self.saved_position.first_at_timestamp.as_ref().is_some_and(|first| first.is_copy_of(cursor));
        let copies = self.remaining_copies.get_or_insert(if is_first {
            self.saved_position.count_at_timestamp
        } else {
            0
        });
        let is_copy = *copies > 0;
        *copies = copies.saturating_sub(1);
        is_copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursor(file: char, seqnum: u64, time: u64, hash: u64) -> Cursor {
        Cursor(format!("s={file};i={seqnum:x};b=b;m={time:x};t={time:x};x={hash:x}"))
    }

    /// Advances over `delivered`, resumes from there, and classifies each entry of `upcoming`.
    fn classify_after(delivered: &[Cursor], upcoming: &[Cursor]) -> Vec<EntryStatus> {
        let mut position = Position::default();
        for cursor in delivered {
            position.advance(cursor.clone());
        }
        let mut tracker = ResumeTracker::new(&position);
        upcoming.iter().map(|cursor| tracker.classify(cursor)).collect()
    }

    #[test]
    fn detects_duplicates_within_the_same_microsecond() {
        let a1 = cursor('a', 1, 7, 1);
        let a2 = cursor('a', 2, 7, 1);
        let a3 = cursor('a', 3, 7, 1);
        let b4 = cursor('b', 4, 7, 1);
        let b5 = cursor('b', 5, 7, 2);
        assert_eq!(
            classify_after(&[a1.clone(), b4.clone(), a2.clone()], &[b4, a2, b5, a3]),
            [EntryStatus::Duplicate, EntryStatus::Duplicate, EntryStatus::New, EntryStatus::New]
        );
        assert_eq!(classify_after(&[], &[a1]), [EntryStatus::New]);
    }

    #[test]
    fn counts_deleted_entries_by_sequence_number() {
        let last_cursor = cursor('a', 0xa, 7, 1);
        let classify_first =
            |cursor: Cursor| classify_after(std::slice::from_ref(&last_cursor), &[cursor]).remove(0);
        assert_eq!(
            classify_first(cursor('a', 0xb, 9, 2)),
            EntryStatus::New,
            "the last entry is deleted, but there is no gap"
        );

        assert_eq!(
            classify_first(cursor('b', 0xb, 9, 2)),
            EntryStatus::New,
            "a user's journal continues the sequence numbers"
        );
        assert_eq!(classify_first(cursor('a', 0x10, 9, 2)), EntryStatus::AfterGap(Some(5)));
        assert_eq!(classify_first(cursor('c', 1, 9, 2)), EntryStatus::AfterGap(None));
    }

    #[test]
    fn entries_flushed_from_memory_to_disk_are_duplicates() {
        let delivered_cursors = [cursor('a', 8, 7, 1), cursor('a', 9, 7, 1)];
        let copies = [cursor('c', 1, 7, 1), cursor('c', 2, 7, 1), cursor('c', 3, 7, 1), cursor('c', 4, 8, 1)];
        assert_eq!(
            classify_after(&delivered_cursors, &copies),
            [EntryStatus::Duplicate, EntryStatus::Duplicate, EntryStatus::New, EntryStatus::New]
        );

        let unrelated_cursors = [cursor('c', 1, 7, 5), cursor('a', 9, 7, 1), cursor('a', 10, 8, 1)];
        assert_eq!(
            classify_after(&delivered_cursors, &unrelated_cursors),
            [EntryStatus::New, EntryStatus::Duplicate, EntryStatus::New],
            "a different hash is not a copy"
        );
    }
}
