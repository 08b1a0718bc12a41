//! The main loop: reads lines, batches their items for the store, and passes change records to the merger.
//!
//! A row reaches the store in one of three ways:
//!
//! 1. A plain row waits in `batch`, and the store compares its version with the stored one.
//! 2. A change waits in the merger, which compares positions in the source's log.
//! 3. A row with a stamp (see `tracking`) waits in `stamped`, and is compared with the stored item after a read.
//!
//! Two different rows with the same key and version are a tie. The store keeps the first, and the other is rejected.

mod messages;

use change_merge::{KeyError, KeyGuard, Merger, row_identity};
use cli::{BatchId, Context, Error};
use message::change::{
    Decoder, Event, RowChange, UnexpectedChangeRecord, changed_keys, has_debezium_headers,
};
use ndjson::{Line, LineReader};
use process::Linger;
use records::RowError;
use row_options::{InvalidRow, Rows};
use streaming_records::SourceColumns;

use self::messages::Handling;
pub(crate) use self::messages::MarkedTopic;
use crate::changes::{self, StampedItem, StoreTarget, Tracked};
use crate::flattened::{Partitions, has_marker, versioned_item};
use crate::item::{Item, ItemParser, RowKey};
use crate::numbers::NumberQuoter;
use crate::rejects::Rejects;
use crate::source_key;
use crate::store::{PutOutcomes, Store, find_ties};

pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;

/// The size of the items that are sent before ties are looked for among them.
const MAX_UNCHECKED_BYTES: usize = 8 << 20;

#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) read_rows: u64,
    pub(crate) rejected_rows: u64,
    /// The number of rows that were stored with a substitute.
    pub(crate) substituted_rows: u64,
    /// The number of rows that were deleted because a snapshot lacks them.
    pub(crate) swept_rows: u64,
    pub(crate) outcomes: PutOutcomes,
}

impl Counts {
    /// Returns the counts for a failed run. Unconfirmed rows do not count as read, because the next run reads
    /// them again.
    pub(crate) fn confirmed_only(self) -> Self {
        let PutOutcomes { written, deleted, unchanged, stale, .. } = &self.outcomes;
        Self { read_rows: written + deleted + unchanged + stale + self.rejected_rows, ..self }
    }

    /// Prints the counts: always if a row went to the reject file, and otherwise with `-v`.
    pub(crate) fn log(&self, has_reject_file: bool) {
        let PutOutcomes { written, deleted, unchanged, stale, .. } = &self.outcomes;
        let Self { read_rows, rejected_rows, .. } = self;
        if self.substituted_rows > 0 && has_reject_file {
            cli::warn(format!(
                "{} rows have a substitute; their originals are among the bad rows",
                self.substituted_rows
            ));
        }
        if self.swept_rows > 0 {
            cli::verbose(format!("{} rows were deleted, because a snapshot lacks them", self.swept_rows));
        }

        let counts = format!(
            "{read_rows} in = {written} put + {deleted} deleted + {unchanged} there already + {stale} older + {rejected_rows} rejected"
        );
        if has_reject_file && *rejected_rows > 0 { cli::info(counts) } else { cli::verbose(counts) }
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 6] {
        let PutOutcomes { written, deleted, unchanged, stale, .. } = &self.outcomes;
        [
            ("nosql_put_in_total", "Rows read.", self.read_rows as f64),
            ("nosql_put_written_total", "Rows put.", *written as f64),
            ("nosql_put_deleted_total", "Keys deleted.", (*deleted + self.swept_rows) as f64),
            ("nosql_put_unchanged_total", "Rows that were there already.", *unchanged as f64),
            ("nosql_put_stale_total", "Rows older than what is there.", *stale as f64),
            ("nosql_put_rejected_total", "Rows rejected.", self.rejected_rows as f64),
        ]
    }
}

/// Reads the first line of an input that has no versions, and fails unless that is a change record.
pub(crate) fn require_change(
    lines: &mut LineReader<Rows>,
    context: &str,
) -> cli::Result<Option<(u64, Vec<u8>)>> {
    let mut is_open = true;
    loop {
        let line = if is_open { lines.next_line() } else { lines.unterminated_line() };
        match line {
            Some(line) if line.bytes.trim_ascii().is_empty() && !line.is_too_long() => {}
            Some(line) if Decoder::default().decode(line.bytes) == Ok(None) => {
                return Err(Error::invalid("reading arguments", "cannot tell which of two rows is newer")
                    .hint("use --version-field FIELD, or --messages, which uses offsets"));
            }
            Some(line) => return Ok(Some((line.number, line.bytes.to_vec()))),
            None if is_open => is_open = lines.fill().context(context)?,
            None => return Ok(None),
        }
    }
}

/// The facts about the input, from a document or from a parent command such as `db-extract --into`.
#[derive(Debug, Default)]
pub(crate) struct Source {
    pub(crate) batch: Option<BatchId>,
    pub(crate) columns: Option<SourceColumns>,
    /// Whether the run is a step of a pipeline document.
    pub(crate) is_step: bool,
    pub(crate) marked_topic: Option<MarkedTopic>,
}

/// The meaning of a line that may be a change.
enum Decoded<'a> {
    /// It is not a change, so the item that was already parsed from the line counts.
    Plain,
    /// It is a change that a version field or an offset orders, like a plain row; or it is invalid.
    Item(Result<Item, RowError>),
    Change(Event<'a>),
}

/// Loads the rows of one input into a store.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the input")]
pub(crate) struct Loader<'a> {
    parser: ItemParser,
    has_message_input: bool,
    /// Whether change records are stored as they are.
    is_keyed_by_envelope: bool,
    store: &'a mut dyn Store,
    rejects: Rejects,
    batch: Vec<Item>,
    batch_bytes: usize,
    /// The items that were sent since the last search for ties.
    unchecked: Vec<Item>,
    unchecked_bytes: usize,
    /// The table's state if its items have stamps, and the items that wait to be compared with the stored ones.
    tracked: Option<Tracked>,
    stamped: Vec<StampedItem>,
    stamped_bytes: usize,
    /// The topic of the first plain row.
    first_topic: Option<String>,
    linger: Linger,
    counts: Counts,
    source: Source,
    /// Whether a change has shown that the store has the batches before this one.
    is_batch_checked: bool,
    decoder: Decoder,
    quoter: NumberQuoter,
    guard: KeyGuard<RowKey>,
    merger: Merger<RowKey>,
    partitions: Partitions,
    /// The columns by which deletes last named a row, instead of its key.
    searchable_columns: Vec<String>,
    /// Whether the table follows change records; `None` until that matters.
    follows_changes: Option<bool>,
    has_flattened_changes: bool,
    /// Whether the last line went to the merger. The lines of one kind are flushed before those of the other.
    is_merging: bool,
    /// The number of changes that the merger counts as applied, although the server refused their rows.
    refused_changes: u64,
}

impl<'a> Loader<'a> {
    pub(crate) fn new(
        parser: ItemParser,
        has_message_input: bool,
        store: &'a mut dyn Store,
        rejects: Rejects,
        source: Source,
    ) -> Self {
        let mut decoder = Decoder::default();
        decoder.keep_metadata(["*"]);
        Self {
            guard: KeyGuard::new(
                parser.key_columns(),
                source.columns.as_ref().map(|columns| columns.key.clone()),
            ),
            is_keyed_by_envelope: parser.is_keyed_by_envelope(),
            parser,
            has_message_input,
            store,
            rejects,
            batch: Vec::new(),
            batch_bytes: 0,
            unchecked: Vec::new(),
            unchecked_bytes: 0,
            tracked: None,
            stamped: Vec::new(),
            stamped_bytes: 0,
            first_topic: None,
            linger: Linger::default(),
            counts: Counts::default(),
            source,
            is_batch_checked: false,
            decoder,
            quoter: NumberQuoter::default(),
            merger: Merger::default(),
            partitions: Partitions::default(),
            searchable_columns: Vec::new(),
            follows_changes: None,
            has_flattened_changes: false,
            is_merging: false,
            refused_changes: 0,
        }
    }

    /// Writes `first_line` and all further rows of an input, and waits until the store has confirmed them.
    pub(crate) fn load_all(
        &mut self,
        first_line: Option<(u64, Vec<u8>)>,
        mut lines: LineReader<Rows>,
    ) -> cli::Result<()> {
        if let Some((number, bytes)) = first_line {
            self.process_line(&Line { bytes: &bytes, number, offset: 0, length_bytes: bytes.len() as u64 })?;
        }

        loop {
            while let Some(line) = lines.next_line() {
                self.process_line(&line)?;
            }
            // If the input is slow, the pending rows are flushed once the linger time has passed.
            if !lines.input().is_ready_within(self.linger.remaining()) {
                self.flush(false)?;
            }
            if !lines.fill().context(&self.rejects.context)? {
                break;
            }
        }

        if let Some(line) = lines.unterminated_line() {
            self.process_line(&line)?;
        }
        if self.follows_changes != Some(true) {
            cli::warn_missing_fields(lines.name_checker());
        }

        self.flush(true)?;
        self.rejects.destinations.sync()?;
        self.record_batch()
    }

    pub(crate) fn into_counts(mut self) -> Counts {
        let changes = self.merger.counts(0);
        let outcomes = &mut self.counts.outcomes;
        outcomes.written += (changes.inserted + changes.updated).saturating_sub(self.refused_changes);
        outcomes.deleted += changes.deleted;
        outcomes.unchanged += changes.unchanged;
        outcomes.stale += changes.superseded;
        Counts {
            rejected_rows: self.rejects.count,
            substituted_rows: self.rejects.substituted_count,
            ..self.counts
        }
    }

    fn process_line(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }

        self.counts.read_rows += 1;
        if line.is_too_long() {
            return self.reject(line, RowError::whole_row("longer than 16 MiB"));
        }
        if let Some(InvalidRow { reason, text }) = InvalidRow::from_line(line.bytes) {
            let row = Line { bytes: text, length_bytes: text.len() as u64, ..*line };
            return self.reject(&row, RowError::whole_row(reason));
        }

        let message = if self.has_message_input { message::read(line.bytes).ok() } else { None };
        if let Some(message) = &message
            && self.take_message(line, message)? == Handling::Done
        {
            return Ok(());
        }

        let mut item = match &message {
            Some(message) => self.parser.parse_decoded(line.number, line.bytes, message),
            None if self.has_message_input => self.parser.parse_message(line.number, line.bytes),
            None => self.parser.parse_row(line.number, line.bytes),
        };
        let is_plain =
            item.as_ref().is_ok_and(|item| item.row.as_deref().is_some_and(|row| !has_marker(row)));

        if !self.is_keyed_by_envelope && (!is_plain || self.merges_plain_row(line)?) {
            match self.decode(line)? {
                Decoded::Plain => {}
                Decoded::Item(other) => item = other,
                Decoded::Change(event) => return self.merge(event, line),
            }
        }

        match item.and_then(|item| self.validate(item)) {
            Ok(item) => {
                if let Some(message) = &message
                    && self.take_scattered(line, message, &item)? == Handling::Done
                {
                    return Ok(());
                }

                self.keep_substituted(line)?;
                self.set_merging(false)?;
                self.batch.push(item);
                self.batch_bytes += line.bytes.len();
            }
            Err(error) => {
                if let Err(error) = self.parser.require_plain(line.bytes) {
                    self.flush(false)?;
                    let context = format!("{} line {}", self.rejects.context, line.number);
                    return Err(Error::invalid(context, error).hint(UnexpectedChangeRecord::HINT));
                }
                return self.reject(line, error);
            }
        }

        if self.store.is_batch_full(self.batch.len(), self.batch_bytes) { self.send_batch() } else { Ok(()) }
    }

    /// Checks an item against the store's limits. The numbers of a source database may get a substitute.
    fn validate(&mut self, mut item: Item) -> Result<Item, RowError> {
        if self.source.columns.is_some() || self.source.marked_topic.is_some() {
            self.quoter.validate(self.store, &mut item)?;
        } else {
            self.store.validate(&item)?;
        }
        Ok(item)
    }

    /// Keeps the original of a line whose row has got a substitute. Without a place for it, the run ends before the row.
    fn keep_substituted(&mut self, line: &Line) -> cli::Result<()> {
        let Some(error) = self.quoter.substitution.take() else { return Ok(()) };
        if !self.rejects.is_enabled() {
            self.flush(false)?;
        }
        self.rejects.keep_original(line, error)
    }

    fn follows_changes(&mut self) -> cli::Result<bool> {
        self.read_state()?;
        Ok(self.follows_changes == Some(true))
    }

    /// Whether a plain row goes to the merger as a flattened change. In a table that follows changes it must: there the
    /// versions only count writes, and cannot be compared with offsets.
    fn merges_plain_row(&mut self, line: &Line) -> cli::Result<bool> {
        let is_candidate =
            !self.parser.has_version_field() && (self.has_message_input || self.has_flattened_changes);
        Ok(is_candidate && (self.follows_changes()? || has_debezium_headers(line.bytes)))
    }

    /// Decides what a line is that may be a change.
    fn decode<'l>(&mut self, line: &Line<'l>) -> cli::Result<Decoded<'l>> {
        let is_envelope = message::change::is_change(line.bytes);
        let takes_any = !is_envelope && self.merges_plain_row(line)?;
        let decoded =
            if takes_any { self.decoder.decode_any(line.bytes) } else { self.decoder.decode(line.bytes) };
        let event = match decoded {
            Ok(Some(event)) => event,
            Ok(None) => return Ok(Decoded::Plain),
            Err(error) => return Ok(Decoded::Item(Err(RowError::whole_row(error.to_string())))),
        };

        // A tombstone that is one half of a key change goes to the merger, since the other half may need its row.
        let starts_changes =
            |parser: &ItemParser| !parser.has_version_field() && changed_keys(line.bytes).is_some();
        Ok(match event {
            Event::Row(change) if !is_envelope && self.parser.has_version_field() => {
                if change.after.is_none() || !change.unchanged.is_empty() {
                    self.flush(false)?;
                }
                Decoded::Item(versioned_item(change, line, &self.parser, self.store)?)
            }
            Event::Tombstone { key } if !self.follows_changes()? && !starts_changes(&self.parser) => {
                let item = if self.has_message_input {
                    self.parser.parse_deletion(line.number, line.bytes, &key)
                } else {
                    None
                };
                item.map_or(Decoded::Plain, Decoded::Item)
            }
            event => {
                self.has_flattened_changes |= !is_envelope && matches!(event, Event::Row(_));
                Decoded::Change(event)
            }
        })
    }

    /// Passes a change to the merger.
    fn merge(&mut self, event: Event, line: &Line) -> cli::Result<()> {
        if event == Event::Ignored {
            self.merger.counts(0).unchanged += 1;
            return Ok(());
        }

        self.read_state()?;
        self.follows_changes = Some(true);
        self.set_merging(true)?;

        let starts_anew = match &event {
            Event::Truncate(truncate) => !truncate.is_partition,
            // A snapshot of db-extract is one batch, and has no time.
            Event::Row(change) => change.is_snapshot && !change.position.has_time(),
            _ => false,
        };
        // The first change checks for missing batches, unless it starts to replace all rows.
        let was_batch_checked = std::mem::replace(&mut self.is_batch_checked, true);
        if !was_batch_checked
            && !starts_anew
            && let Some(batch) = self.source.batch.clone()
        {
            self.with_target(|target, _, _| target.check_batch(&batch))?;
        }

        let source = change_merge::Line { input: 0, number: line.number, text: line.bytes.into() };
        let result = match event {
            Event::Row(change) => self.push_change(change, source)?,
            Event::Tombstone { key } => changes::tombstone_key(&key, &self.parser).and_then(|key| {
                changes::validate(&key, None, &self.parser, self.store, &mut self.quoter)?;
                self.partitions.record(&key, line.bytes);
                self.guard.push_tombstone(&mut self.merger, key, source);
                Ok(())
            }),
            Event::Truncate(truncate) => Ok(self.with_target(|target, guard, merger| {
                guard.push_truncate(merger, target, truncate, source)
            })?),
            Event::Ignored => Ok(()),
        };

        match result {
            Err(error) => self.reject(line, error),
            Ok(()) if self.merger.is_full() || self.guard.is_full() => self.flush(false),
            Ok(()) => Ok(()),
        }
    }

    /// Validates the change of a row, and queues it for the merger. The inner error makes it a bad row; the outer one
    /// ends the run.
    fn push_change(
        &mut self,
        mut change: RowChange,
        line: change_merge::Line,
    ) -> cli::Result<Result<(), RowError>> {
        let lookup_columns = self.guard.lookup_columns(&change);
        if change.after.is_none() && !lookup_columns.is_empty() && self.has_columns(lookup_columns)? {
            self.guard.push_change(&mut self.merger, change, [None, None], line);
            return Ok(Ok(()));
        }

        let mut parse_keys = || {
            let before = change.before.as_deref();
            let after = change.after.as_deref();
            let key = self.parser.parse_change_key([after, before])?;
            let old_key = self.parser.parse_change_key([before, after])?;
            let row = changes::validate(&key, after, &self.parser, self.store, &mut self.quoter)?;
            if old_key != key {
                changes::validate(&old_key, None, &self.parser, self.store, &mut self.quoter)?;
            }
            Ok((key, old_key, row))
        };

        let (key, old_key, row) = match parse_keys() {
            Ok(parsed) => parsed,
            Err(error) => return Ok(Err(error)),
        };
        let length_bytes = line.text.len() as u64;
        self.keep_substituted(&Line { bytes: &line.text, number: line.number, offset: 0, length_bytes })?;

        change.after = row.map(Into::into).or(change.after.take());
        if self.has_message_input && change.position.is_message_offset() {
            self.partitions.record(&key, &line.text);
        }

        self.guard.push_change(&mut self.merger, change, [Some(key), Some(old_key)], line);
        Ok(Ok(()))
    }

    /// Returns whether the stored rows can be found by these columns.
    fn has_columns(&mut self, columns: Vec<String>) -> cli::Result<bool> {
        if self.searchable_columns != columns {
            self.flush(false)?;
            if source_key::any_row(self.store, &self.parser)?
                .is_some_and(|row| row_identity(&row, &columns).is_none())
            {
                return Ok(false);
            }
            self.searchable_columns = columns;
        }
        Ok(true)
    }

    fn with_target<T>(
        &mut self,
        action: impl FnOnce(&mut StoreTarget, &mut KeyGuard<RowKey>, &mut Merger<RowKey>) -> cli::Result<T>,
    ) -> cli::Result<T> {
        let mut target = StoreTarget::new(
            self.store,
            &mut self.rejects,
            &self.parser,
            &self.partitions,
            self.tracked.as_mut(),
        );
        let result = action(&mut target, &mut self.guard, &mut self.merger);
        self.refused_changes += target.refused_count;
        result
    }

    /// Stores the number of this run's batch, if the table follows changes.
    fn record_batch(&mut self) -> cli::Result<()> {
        let Some(batch) = self.source.batch.take().filter(|_| !self.is_keyed_by_envelope) else {
            return Ok(());
        };
        let is_checked = self.is_batch_checked;
        if self.follows_changes()? {
            self.with_target(|target, _, _| target.record_batch(&batch, is_checked))?;
        }
        Ok(())
    }

    /// Fails if the source's key has got further columns, by which a pending row differs from another one of its key.
    fn check_collisions(&mut self) -> cli::Result<()> {
        let key = self.parser.key_columns();
        let columns = self.source.columns.as_ref().filter(|columns| columns.has_outgrown(&key));
        let Some(source_key) = columns.map(|columns| &columns.key) else { return Ok(()) };
        self.store.flush(&mut self.counts.outcomes)?;
        let Some(item) = source_key::find_collision(self.store, source_key, &self.batch)? else {
            return Ok(());
        };
        let context = format!("{} line {}", self.rejects.context, item.line_number);
        Err(source_key::key_error(context, &KeyError::collision(&key, source_key)))
    }

    /// Notes which kind of line comes next, after flushing the pending lines if they are of the other kind.
    fn set_merging(&mut self, is_merging: bool) -> cli::Result<()> {
        if is_merging != self.is_merging {
            self.flush(false)?;
            self.is_merging = is_merging;
        }
        Ok(())
    }

    fn send_batch(&mut self) -> cli::Result<()> {
        self.unchecked_bytes += std::mem::take(&mut self.batch_bytes);
        self.linger.reset();
        if !self.batch.is_empty() {
            self.check_collisions()?;
            let items = std::mem::replace(&mut self.batch, Vec::with_capacity(self.store.batch_size()));
            self.unchecked.extend_from_slice(&items);
            self.store.put(items, &mut self.counts.outcomes)?;
        }

        if !self.unchecked.is_empty() && self.unchecked_bytes >= MAX_UNCHECKED_BYTES {
            self.confirm_items()?;
        }
        self.drain_rejected()
    }

    /// Waits until the store has confirmed the items, and rejects each row that has lost a tie.
    fn confirm_items(&mut self) -> cli::Result<()> {
        self.store.flush(&mut self.counts.outcomes)?;
        let items = std::mem::take(&mut self.unchecked);
        self.unchecked_bytes = 0;
        let count = std::mem::take(&mut self.counts.outcomes.tied);
        if count == 0 {
            return Ok(());
        }

        if !self.source.is_step && !self.parser.has_version_field() {
            let reason =
                format!("{count} rows were not written: their key has another row from the same offset");
            return Err(Error::invalid(&self.rejects.context, reason)
                .hint("it came from another partition or topic; use --version-field, or another --table"));
        }

        for item in find_ties(self.store, &items)? {
            self.counts.outcomes.unchanged = self.counts.outcomes.unchanged.saturating_sub(1);
            let reason = "this key has another row of the same version";
            self.rejects.reject_item(item, RowError::field(self.parser.pk_path(), "version", reason))?;
        }
        Ok(())
    }

    fn write_stamped(&mut self) -> cli::Result<()> {
        let items = std::mem::take(&mut self.stamped);
        self.stamped_bytes = 0;
        if items.is_empty() {
            return Ok(());
        }

        let refused_before = self.refused_changes;
        let mut outcomes = self.with_target(|target, _, _| target.write_stamped(&items))?;

        // `with_target` has counted the refused rows as changes, but the merger has not seen them.
        let refused = self.refused_changes - refused_before;
        self.refused_changes = refused_before;
        outcomes.written = outcomes.written.saturating_sub(refused);
        self.counts.outcomes.absorb(&mut outcomes);
        Ok(())
    }

    /// Sends the pending rows and changes, and waits until the store has confirmed all writes. With `is_last`, changes
    /// that still lack their old row are rejected instead of waiting for it.
    fn flush(&mut self, is_last: bool) -> cli::Result<()> {
        self.send_batch()?;
        self.confirm_items()?;
        self.drain_rejected()?;
        self.write_stamped()?;

        let result = self.with_target(|target, guard, merger| {
            guard.drain(merger, target)?;
            merger.flush(target, is_last)
        });
        if self.merger.is_empty() {
            self.partitions.clear();
        }

        self.linger.reset();
        result?;
        self.rejects.publish()
    }

    /// Rejects the items that the store found invalid.
    fn drain_rejected(&mut self) -> cli::Result<()> {
        let rejected = std::mem::take(&mut self.counts.outcomes.rejected).into_iter();
        for (item, error) in rejected {
            self.rejects.reject_item(&item, error)?;
        }
        Ok(())
    }

    fn reject(&mut self, line: &Line, error: RowError) -> cli::Result<()> {
        self.quoter.substitution = None;

        // Without --reject, the run ends at an invalid row, after all earlier rows are written.
        if !self.rejects.is_enabled() {
            self.flush(false)?;
        }
        self.rejects.reject(line.number, line.bytes, line.length_bytes, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Found, ScanCursor};

    #[derive(Default)]
    struct BatchSizeRecorder(Vec<usize>);

    impl Store for BatchSizeRecorder {
        fn context(&self) -> &'static str {
            "recording"
        }

        fn fetch(&mut self, keys: &[RowKey], _: bool) -> cli::Result<Vec<Option<Found>>> {
            Ok(vec![None; keys.len()])
        }

        fn scan(&mut self, _: &mut ScanCursor, _: bool) -> cli::Result<Option<Vec<RowKey>>> {
            Ok(None)
        }

        fn batch_size(&self) -> usize {
            1000
        }

        fn put(&mut self, items: Vec<Item>, _: &mut PutOutcomes) -> cli::Result<()> {
            self.0.push(items.len());
            Ok(())
        }
    }

    #[test]
    fn counts_of_a_run_that_failed_add_up() {
        let outcomes =
            PutOutcomes { written: 4, deleted: 1, unchanged: 2, stale: 1, ..PutOutcomes::default() };
        let counts =
            Counts { read_rows: 300, rejected_rows: 1, outcomes, ..Counts::default() }.confirmed_only();
        assert_eq!((counts.read_rows, counts.outcomes.written), (9, 4));
    }

    #[test]
    fn large_rows_make_smaller_batches() {
        let mut store = BatchSizeRecorder::default();
        let rejects = Rejects::new(String::new(), kafka_options::rejects::SinkRejects::discarding(false));
        let mut loader = Loader::new(
            ItemParser::new("id", None, Some("v")).unwrap(),
            false,
            &mut store,
            rejects,
            Source::default(),
        );

        let row = format!(r#"{{"id":1,"v":1,"x":"{}"}}"#, "x".repeat(1 << 20));
        for number in 1..=9 {
            let bytes = row.as_bytes();
            let length_bytes = row.len() as u64;
            loader.process_line(&Line { bytes, number, offset: 0, length_bytes }).unwrap();
        }
        assert_eq!(store.0, [4, 4]);
    }
}
