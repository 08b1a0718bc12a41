//! The main loop: reads lines, batches their items for the store, and passes change records to the merger.

use change_merge::Merger;
use cli::{Context, Error, RejectWriter};
use message::change::{Decoder, Event, UnexpectedChangeRecord};
use ndjson::{Line, LineReader};
use process::Linger;
use records::RowError;
use row_options::{InvalidRow, Rows};

use crate::changes::{self, StoreTarget};
use crate::item::{Item, ItemParser, RowKey};
use crate::rejects::Rejects;
use crate::store::{PutOutcomes, Store};

/// The maximum length of an input line.
pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;

/// The row counts of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) read_rows: u64,
    pub(crate) rejected_rows: u64,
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
        let PutOutcomes { written, deleted, unchanged, tied, stale, .. } = &self.outcomes;
        let Self { read_rows, rejected_rows, .. } = self;
        if *tied > 0 {
            cli::warn_with_hint(
                format!("{tied} rows were not written: their key has another row with the same version"),
                "use a version that grows with every change, such as a counter",
            );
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
            ("nosql_put_deleted_total", "Keys deleted.", *deleted as f64),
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

/// Loads the rows of one input into a store.
pub(crate) struct Loader<'a> {
    parser: ItemParser,
    has_message_input: bool,
    /// Whether change records are stored as they are.
    is_keyed_by_envelope: bool,
    store: &'a mut dyn Store,
    rejects: Rejects,
    batch: Vec<Item>,
    batch_bytes: usize,
    linger: Linger,
    counts: Counts,
    decoder: Decoder,
    merger: Merger<RowKey>,
    /// Whether the table follows change records; `None` until a change record or a tombstone arrives.
    follows_changes: Option<bool>,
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
    ) -> Self {
        Self {
            is_keyed_by_envelope: parser.is_keyed_by_envelope(),
            parser,
            has_message_input,
            store,
            rejects,
            batch: Vec::new(),
            batch_bytes: 0,
            linger: Linger::default(),
            counts: Counts::default(),
            decoder: Decoder::default(),
            merger: Merger::default(),
            follows_changes: None,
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
        self.rejects.writer.as_mut().map_or(Ok(()), RejectWriter::sync)
    }

    pub(crate) fn into_counts(mut self) -> Counts {
        let (changes, outcomes) = (self.merger.counts(0), &mut self.counts.outcomes);
        outcomes.written += (changes.inserted + changes.updated).saturating_sub(self.refused_changes);
        outcomes.deleted += changes.deleted;
        outcomes.unchanged += changes.unchanged;
        outcomes.stale += changes.superseded;
        Counts { rejected_rows: self.rejects.count, ..self.counts }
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
        let item = if self.has_message_input {
            self.parser.parse_message(line.number, line.bytes)
        } else {
            self.parser.parse_row(line.number, line.bytes)
        };
        if !item.as_ref().is_ok_and(|item| item.row.is_some()) && self.try_change(line)? {
            return Ok(());
        }
        match item.and_then(|item| self.store.validate(&item).map(|()| item)) {
            Ok(item) => {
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

    /// Handles a line if it is a change record to apply, or a tombstone among such records.
    fn try_change(&mut self, line: &Line) -> cli::Result<bool> {
        if self.is_keyed_by_envelope {
            return Ok(false);
        }
        let event = match self.decoder.decode(line.bytes) {
            Ok(Some(event)) => event,
            Ok(None) => return Ok(false),
            Err(error) => return self.reject(line, RowError::whole_row(error.to_string())).map(|()| true),
        };
        if matches!(event, Event::Tombstone { .. }) {
            if self.follows_changes.is_none() {
                self.flush(false)?;
                self.follows_changes = Some(changes::has_state(self.store, &self.parser));
            }
            if self.follows_changes == Some(false) {
                return Ok(false);
            }
        }
        self.follows_changes = Some(true);
        self.set_merging(true)?;
        let source = change_merge::Line { input: 0, number: line.number, text: line.bytes.into() };
        match changes::push(&mut self.merger, event, source, &self.parser, self.store) {
            Err(error) => self.reject(line, error)?,
            Ok(()) if self.merger.is_full() => self.flush(false)?,
            Ok(()) => {}
        }
        Ok(true)
    }

    fn set_merging(&mut self, is_merging: bool) -> cli::Result<()> {
        if is_merging != self.is_merging {
            self.flush(false)?;
            self.is_merging = is_merging;
        }
        Ok(())
    }

    fn send_batch(&mut self) -> cli::Result<()> {
        self.batch_bytes = 0;
        self.linger.reset();
        if !self.batch.is_empty() {
            let items = std::mem::replace(&mut self.batch, Vec::with_capacity(self.store.batch_size()));
            self.store.put(items, &mut self.counts.outcomes)?;
        }
        self.drain_rejected()
    }

    /// Sends the pending rows and changes, and waits until the store has confirmed all writes.
    fn flush(&mut self, is_last: bool) -> cli::Result<()> {
        self.send_batch()?;
        self.store.flush(&mut self.counts.outcomes)?;
        self.drain_rejected()?;
        let mut target = StoreTarget::new(self.store, &mut self.rejects, &self.parser);
        let result = self.merger.flush(&mut target, is_last);
        self.refused_changes += target.refused_count;
        self.linger.reset();
        result
    }

    /// Rejects the items that the store found invalid.
    fn drain_rejected(&mut self) -> cli::Result<()> {
        let mut rejected = std::mem::take(&mut self.counts.outcomes.rejected).into_iter();
        rejected.try_for_each(|(item, error)| self.rejects.reject_item(&item, error))
    }

    fn reject(&mut self, line: &Line, error: RowError) -> cli::Result<()> {
        // Without --reject, the run ends at an invalid row, after all earlier rows are written.
        if self.rejects.writer.is_none() {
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
        let counts = Counts { read_rows: 300, rejected_rows: 1, outcomes }.confirmed_only();
        assert_eq!((counts.read_rows, counts.outcomes.written), (9, 4));
    }

    #[test]
    fn large_rows_make_smaller_batches() {
        let mut store = BatchSizeRecorder::default();
        let rejects = Rejects { context: String::new(), writer: None, count: 0 };
        let mut loader =
            Loader::new(ItemParser::new("id", None, Some("v")).unwrap(), false, &mut store, rejects);
        let row = format!(r#"{{"id":1,"v":1,"x":"{}"}}"#, "x".repeat(1 << 20));
        for number in 1..=9 {
            let (bytes, length_bytes) = (row.as_bytes(), row.len() as u64);
            loader.process_line(&Line { bytes, number, offset: 0, length_bytes }).unwrap();
        }
        assert_eq!(store.0, [4, 4]);
    }
}
