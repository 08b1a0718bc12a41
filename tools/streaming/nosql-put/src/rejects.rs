//! Keeps bad rows, or ends the run at the first.

use cli::Error;
use kafka_options::rejects::SinkRejects;
use records::RowError;

use crate::item::Item;

/// The bad rows of an input.
pub(crate) struct Rejects {
    /// The prefix of messages about the input: `reading FILE`.
    pub(crate) context: String,
    pub(crate) destinations: SinkRejects,
    /// The number of rows that were not stored, and of those that were stored with a substitute.
    pub(crate) count: u64,
    pub(crate) substituted_count: u64,
    /// The ID of the latest snapshot that was read.
    pub(crate) snapshot: u64,
    has_unsynced_rows: bool,
}

impl Rejects {
    pub(crate) fn new(context: String, destinations: SinkRejects) -> Self {
        Self { context, destinations, count: 0, substituted_count: 0, snapshot: 0, has_unsynced_rows: false }
    }

    /// Whether a run goes on after a bad row.
    pub(crate) fn is_enabled(&self) -> bool {
        self.destinations.is_enabled()
    }

    pub(crate) fn reject(
        &mut self,
        number: u64,
        line: &[u8],
        length: u64,
        error: RowError,
    ) -> cli::Result<()> {
        self.count += 1;
        self.keep(number, line, length, error, "--reject FILE keeps such rows and continues")
    }

    /// Rejects an item that the store found invalid.
    pub(crate) fn reject_item(&mut self, item: &Item, error: RowError) -> cli::Result<()> {
        let line = item.source_line();
        self.reject(item.line_number, line, line.len() as u64, error)
    }

    /// Keeps the original of a row that is stored with a substitute.
    pub(crate) fn keep_original(&mut self, line: &ndjson::Line, error: RowError) -> cli::Result<()> {
        self.substituted_count += 1;
        let hint = "--reject FILE keeps the original row, and stores the substitute";
        self.keep(line.number, line.bytes, line.length_bytes, error, hint)
    }

    fn keep(
        &mut self,
        number: u64,
        line: &[u8],
        length: u64,
        error: RowError,
        hint: &str,
    ) -> cli::Result<()> {
        if !self.is_enabled() {
            let field_suffix = error.field.as_ref().map_or_default(|field| format!(": {field}"));
            return Err(Error::invalid(
                format!("{} line {number}{field_suffix}", self.context),
                error.message,
            )
            .hint(hint));
        }

        if let Some(topics) = self.destinations.topics()
            && let Some(topic) = message::read(line).ok().and_then(|message| message.topic)
        {
            topics.set_origin(&topic, self.snapshot);
        }

        self.has_unsynced_rows = true;
        self.destinations.write(&error.into_reject(number, line, length))
    }

    /// Raises a step's alarm without waiting for the end of its input.
    pub(crate) fn publish(&mut self) -> cli::Result<()> {
        if std::mem::take(&mut self.has_unsynced_rows) && self.destinations.topics().is_some() {
            self.destinations.sync()?;
        }
        Ok(())
    }

    /// Ends a step's alarm for the rows before a snapshot that is whole.
    pub(crate) fn end_alarm(&mut self, topic: &str, snapshot: u64) -> cli::Result<()> {
        if let Some(topics) = self.destinations.topics() {
            topics.set_origin(topic, snapshot);
            topics.start_snapshot(snapshot);
        }
        self.destinations.sync()
    }
}
