//! Takes the messages whose offsets alone do not order their rows, and follows the marks of their snapshots.

use cli::{Context, Error};
use message::Message;
use message::change::{self, Event, Op, has_debezium_headers};
use ndjson::Line;
use records::RowError;
use streaming_records::Marks;

use super::Loader;
use crate::changes::{self, StampedItem, StoredState, Tracked};
use crate::flattened::has_marker;
use crate::item::{Item, Key};
use crate::tracking::{Candidate, Place, Stamp};

/// The number and the size of the items that are compared with the stored ones together.
const MAX_STAMPED_ITEMS: usize = 8192;
const MAX_STAMPED_BYTES: usize = 8 << 20;

/// The topic of a step whose marks count.
#[derive(Clone, Debug)]
pub(crate) struct MarkedTopic {
    pub(crate) name: String,
    /// Whether it has the rows of a table, and not events, of which several may have one key.
    pub(crate) has_unique_keys: bool,
    /// Whether another step writes to the same table, so that a row without a stamp may be of that one.
    pub(crate) shares_table: bool,
}

/// What has become of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handling {
    Done,
    /// It is to be read like any other line.
    Usual,
}

fn read_marks(message: &Message) -> Option<Marks> {
    let (_, value) = message.headers.iter().find(|(name, _)| &**name == Marks::HEADER)?;
    Marks::parse(value.as_deref()?).map(|(_, marks)| marks)
}

impl Loader<'_> {
    /// Records the marks of a message, and takes its row if the table has stamps. Returns [`Handling::Usual`] if the
    /// message is ordered by its offset or its change record alone.
    pub(super) fn take_message(&mut self, line: &Line, message: &Message) -> cli::Result<Handling> {
        let marks = read_marks(message);
        let is_bare = Marks::is_bare(message.key.as_deref(), message.value.as_deref());
        let is_start_record = marks.as_ref().is_some_and(|marks| marks.position.starts_snapshot())
            && change::read(line.bytes).is_some_and(|change| change.op == Op::Truncate);
        let Some(mut stamp) = Stamp::from_message(message) else {
            return Ok(if is_bare { Handling::Done } else { Handling::Usual });
        };

        self.read_state()?;
        let marks = marks.filter(|_| self.counts_marks(&stamp.topic));
        if marks.is_some() {
            self.start_tracking()?;
        }

        let is_mark_only = is_bare || is_start_record && (marks.is_some() || self.is_keyed_by_envelope);
        if is_mark_only {
            self.counts.read_rows -= 1;
        }

        let Some(tracked) = &self.tracked else {
            return Ok(if is_mark_only { Handling::Done } else { Handling::Usual });
        };
        stamp.snapshot = match &marks {
            Some(marks) => marks.position.snapshot,
            None => tracked.state.snapshot_of_unmarked(&stamp),
        };
        self.enter(&stamp, marks.as_ref())?;

        let handling = if is_mark_only { Handling::Done } else { self.take_row(line, message, &stamp)? };
        if handling == Handling::Done && marks.is_some_and(|marks| marks.ends_snapshot) {
            self.finish_snapshot(&stamp)?;
        }
        Ok(handling)
    }

    /// Whether the marks of a topic are followed. A step follows those of its marked topic. A run without a document
    /// follows them only if a step has already recorded marks of that topic in the table.
    fn counts_marks(&self, topic: &str) -> bool {
        if self.is_keyed_by_envelope {
            return false;
        }
        match &self.source.marked_topic {
            Some(marked) => marked.name == topic,
            None => {
                !self.source.is_step
                    && self.tracked.as_ref().is_some_and(|tracked| tracked.state.has_marks(topic))
            }
        }
    }

    /// Reads the table's stored state on the first call, and sets `follows_changes` and `tracked` from it.
    pub(super) fn read_state(&mut self) -> cli::Result<()> {
        if self.follows_changes.is_some() {
            return Ok(());
        }

        self.flush(false)?;
        let stored = changes::stored_state(self.store, &self.parser)?;
        self.follows_changes = Some(!matches!(stored, StoredState::None));
        if let StoredState::Tracked(tracked) = stored {
            self.tracked = Some(*tracked);
        }
        Ok(())
    }

    fn start_tracking(&mut self) -> cli::Result<()> {
        if self.tracked.is_none() {
            self.flush(true)?;
            self.tracked = Some(Tracked::start(self.store, &self.parser, self.first_topic.clone())?);
            self.follows_changes = Some(true);
        }
        Ok(())
    }

    /// Makes a message the current one, and records its marks. The pending lines are written first if it starts a
    /// snapshot, or if they are changes of another snapshot or topic.
    fn enter(&mut self, stamp: &Stamp, marks: Option<&Marks>) -> cli::Result<()> {
        let Some(tracked) = &self.tracked else { return Ok(()) };
        let is_other_log = tracked.current.snapshot != stamp.snapshot || tracked.current.topic != stamp.topic;
        let is_start = marks.is_some_and(|marks| marks.position.starts_snapshot());
        if is_start || is_other_log && self.is_merging {
            self.flush(is_other_log)?;
        }

        let Some(tracked) = &mut self.tracked else { return Ok(()) };
        tracked.current.clone_from(stamp);
        self.rejects.snapshot = self.rejects.snapshot.max(stamp.snapshot);
        if let Some(marks) = marks {
            tracked.state.record(stamp, marks);
        }

        if is_start {
            // A snapshot makes up for any batch that the store lacks.
            self.is_batch_checked = true;
            self.with_target(|target, _, _| target.save_tracking())?;
        }
        Ok(())
    }

    /// Takes a row of a table that has stamps. Changes go to the merger, as usual.
    fn take_row(&mut self, line: &Line, message: &Message, stamp: &Stamp) -> cli::Result<Handling> {
        let Some(tracked) = &self.tracked else { return Ok(Handling::Usual) };
        let place = tracked.state.place(stamp);
        if place == Place::Void {
            self.counts.outcomes.stale += 1;
            return Ok(Handling::Done);
        }

        let read_log =
            || tracked.state.log(stamp).map_err(|error| Error::invalid(self.store.context(), error));
        let is_change = !self.is_keyed_by_envelope && change::is_change(line.bytes);
        if is_change && place == Place::After {
            return Ok(Handling::Usual);
        }

        if is_change {
            // A truncate in the log follows the snapshot, but may have come first by another partition.
            if read_log()?.is_some_and(|log| log.has_truncate()) {
                self.counts.outcomes.stale += 1;
                return Ok(Handling::Done);
            }
            return self.take_snapshot_record(line, stamp).map(|()| Handling::Done);
        }

        let is_flattened = if self.is_keyed_by_envelope {
            false
        } else {
            match &message.value {
                // Without marks, all rows go to the merger once it has applied changes to the table.
                _ if stamp.snapshot == 0 && tracked.state.has_unmarked_changes => true,
                Some(row) => stamp.snapshot == 0 && (has_marker(row) || has_debezium_headers(line.bytes)),
                // A tombstone goes there if it follows change records.
                None => self.is_merging || stamp.snapshot > 0 && read_log()?.is_some(),
            }
        };

        if is_flattened {
            return Ok(Handling::Usual);
        }

        let item = self.parser.parse_decoded(line.number, line.bytes, message);
        match item.and_then(|item| self.validate(item)) {
            Ok(item) => self.push_stamped(item, stamp, message.key.is_some(), String::new(), line)?,
            Err(error) => self.reject(line, error)?,
        }
        Ok(Handling::Done)
    }

    /// Takes a change record between the start and the end of a snapshot.
    fn take_snapshot_record(&mut self, line: &Line, stamp: &Stamp) -> cli::Result<()> {
        let change = match self.decoder.decode(line.bytes) {
            Ok(Some(Event::Row(change))) if change.after.is_some() => change,
            Ok(_) => return self.reject(line, RowError::whole_row("a snapshot has only rows")),
            Err(error) => return self.reject(line, RowError::whole_row(error.to_string())),
        };

        let row = change.after.as_deref();
        let item = self.parser.parse_change_key([row, None]).and_then(|key| {
            let quoted = changes::validate(&key, row, &self.parser, self.store, &mut self.quoter)?;
            let source = change_merge::Line { input: 0, number: line.number, text: line.bytes.into() };
            Ok(Item::from_change(key, 0, String::new(), quoted.as_deref().or(row), Some(&source)))
        });
        match item {
            Ok(item) => self.push_stamped(item, stamp, true, format!("- {}", change.position), line),
            Err(error) => self.reject(line, error),
        }
    }

    /// Queues an item for the comparison with the stored one. `log` is the version of its change record, as
    /// `change_merge::Version` writes it; empty for a plain row.
    fn push_stamped(
        &mut self,
        item: Item,
        stamp: &Stamp,
        has_message_key: bool,
        log: String,
        line: &Line,
    ) -> cli::Result<()> {
        self.keep_substituted(line)?;
        self.set_merging(false)?;

        let has_version = self.parser.has_version_field() && log.is_empty();
        let candidate = Candidate {
            stamp: Stamp { version: if has_version { Some(item.version) } else { None }, ..stamp.clone() },
            has_message_key,
            is_unique: self.source.marked_topic.as_ref().is_none_or(|topic| topic.has_unique_keys),
        };

        // The key `5` of a tombstone may stand for a number or for a text.
        let mut stamped = StampedItem { item, candidate, log, is_alias: false };
        if let Key::Ambiguous(text) = stamped.item.pk.clone() {
            let alias = Item { pk: Key::Text(text.clone()), ..stamped.item.clone() };
            if self.store.validate(&alias).is_ok() {
                self.stamped.push(StampedItem { item: alias, is_alias: true, ..stamped.clone() });
            }
            stamped.item.pk = Key::Number(text);
        }

        self.stamped.push(stamped);
        self.stamped_bytes += line.bytes.len();
        if self.stamped.len() >= MAX_STAMPED_ITEMS || self.stamped_bytes >= MAX_STAMPED_BYTES {
            self.flush(false)?;
        }
        Ok(())
    }

    /// Takes a plain row whose key may be in other partitions or topics too. A step's document rules that out.
    pub(super) fn take_scattered(
        &mut self,
        line: &Line,
        message: &Message,
        item: &Item,
    ) -> cli::Result<Handling> {
        if self.source.is_step || self.parser.has_version_field() || self.tracked.is_some() {
            return Ok(Handling::Usual);
        }

        let topic = message.topic.as_deref().unwrap_or_default();
        let is_first_topic = self.first_topic.get_or_insert_with(|| topic.to_owned()) == topic;
        let is_kept_together = match &message.key {
            Some(key) => item.is_keyed_like(key),
            None => message.partition.unwrap_or(0) == 0,
        };
        let is_scattered = !is_first_topic || !is_kept_together;
        let Some(stamp) = Stamp::from_message(message).filter(|_| is_scattered) else {
            return Ok(Handling::Usual);
        };

        self.start_tracking()?;
        self.enter(&stamp, None)?;
        self.push_stamped(item.clone(), &stamp, message.key.is_some(), String::new(), line)?;
        Ok(Handling::Done)
    }

    /// Stores the end of a snapshot in one partition. After the last one, deletes the rows that it lacks.
    fn finish_snapshot(&mut self, stamp: &Stamp) -> cli::Result<()> {
        self.flush(false)?;
        self.with_target(|target, _, _| target.save_tracking())?;

        let (Some(tracked), Some(topics)) = (&self.tracked, self.rejects.destinations.topics()) else {
            return Ok(());
        };
        if !tracked.state.may_be_whole(stamp) {
            return Ok(());
        }

        let context = format!("counting the partitions of {}", stamp.topic);
        let cluster = topics.connection()?.cluster().context(&context)?;
        let partitions = cluster.topic(&stamp.topic).context(&context)?.topic_partitions();
        if !tracked.state.has_all_partitions(stamp, partitions.len()) {
            return Ok(());
        }

        let keeps_unstamped = self.source.marked_topic.as_ref().is_none_or(|topic| topic.shares_table);
        self.counts.swept_rows += self.with_target(|target, _, _| target.sweep(stamp, keeps_unstamped))?;
        self.rejects.end_alarm(&stamp.topic, stamp.snapshot)?;
        if let Some(tracked) = &mut self.tracked {
            tracked.state.finish_sweep(stamp);
        }
        self.with_target(|target, _, _| target.save_tracking())
    }
}
