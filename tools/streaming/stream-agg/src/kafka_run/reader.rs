//! Parses the messages of the input topics, follows their marks, and passes their events to a stage.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};

use cli::Context;
use event_windows::Side;
use kafka::{Message, TopicPartition};
use message::change::{self, Op};
use schema_registry::{Decoder, Error as DecodeError, NEEDS_REGISTRY, is_framed};
use streaming_records::Marks;

use super::copartition::{CopartitionCheck, DuplicateCheck};
use super::source::Source;
use crate::changes::OLD_KEY_HEADER;
use crate::job::Job;
use crate::parse::{Batch, MAX_LINE_BYTES, RowError, RowEvent, Scratch};
use crate::stage::{self, Outcome, Stage};

/// The buffers and checks that all input partitions share.
pub(super) struct MessageReader<'a> {
    job: &'a Job,
    /// `None` without a schema registry.
    decoder: Option<Decoder>,
    pub(super) parser: EventParser<'a>,
    /// `None` without a join.
    copartition_check: Option<CopartitionCheck>,
    /// `None` without a dedupe.
    duplicate_check: Option<DuplicateCheck>,
}

/// Parses one row at a time.
pub(super) struct EventParser<'a> {
    job: &'a Job,
    batch: Batch,
    scratch: Scratch,
    hasher: RandomState,
    pub(super) expected_fields: ndjson::FieldNameChecker,
}

/// A message's value as JSON, with its event.
type ParsedRow<'a> = Result<(&'a [u8], RowEvent), RowError>;

impl<'a> MessageReader<'a> {
    pub(super) fn new(job: &'a Job, input_partitions: &[TopicPartition], decoder: Option<Decoder>) -> Self {
        let parser = EventParser {
            job,
            batch: Batch::default(),
            scratch: job.parser.new_scratch(),
            hasher: RandomState::new(),
            expected_fields: job.expected_fields.clone(),
        };
        let copartition_check =
            job.join_within_us.map(|within_us| CopartitionCheck::new(within_us, input_partitions));
        let is_join = job.join_within_us.is_some();
        let duplicate_check = job.dedupe_within_us.map(|within_us| DuplicateCheck::new(within_us, is_join));
        Self { job, decoder, parser, copartition_check, duplicate_check }
    }

    /// Processes a message of an input partition. Returns `None` if it is only a mark. The inner error concerns only
    /// this message.
    ///
    /// # Errors
    /// Fails if the rows of a pair or duplicates are in different partitions, or if the schema registry cannot be asked.
    #[inline]
    pub(super) fn process(
        &mut self,
        source: &mut Source,
        message: &Message,
        stage: &mut Stage,
    ) -> cli::Result<Option<Result<Outcome, RowError>>> {
        let marks = source.read_marks(message);
        let starts_snapshot = marks.as_ref().is_some_and(|marks| marks.position.starts_snapshot());
        if starts_snapshot {
            source.start_snapshot(message.offset());
        } else if marks.is_some() && source.content.has_only_snapshots {
            // The start mark may have expired.
            source.order.await_end_mark();
        }

        let is_only_mark = Marks::is_bare(message.key(), message.value())
            || starts_snapshot && self.is_harmless_truncate(source, message);
        let outcome = if is_only_mark { None } else { Some(self.process_row(source, message, stage)?) };

        if marks.is_some_and(|marks| marks.ends_snapshot) {
            source.end_snapshot(message.offset() + 1, stage);
        }
        Ok(outcome)
    }

    /// Whether a message is the truncate that starts a snapshot of change records, and takes nothing out of a window.
    #[cold]
    fn is_harmless_truncate(&self, source: &Source, message: &Message) -> bool {
        let is_truncate =
            message.value().and_then(change::read).is_some_and(|change| change.op == Op::Truncate);
        let has_counted_rows = self.job.parser.changes.is_some() && source.earliest_us.is_some();
        is_truncate && !has_counted_rows
    }

    #[inline]
    fn process_row(
        &mut self,
        source: &mut Source,
        message: &Message,
        stage: &mut Stage,
    ) -> cli::Result<Result<Outcome, RowError>> {
        if self.job.skips_changes && self.job.parser.changes.is_some() {
            if message.value().is_none() {
                return Ok(Err(RowError::Change("a delete")));
            }
            if message.headers().any(|(name, _)| name == OLD_KEY_HEADER.as_bytes()) {
                return Ok(Err(RowError::Change("an update")));
            }
        }

        let parsed = self.parser.parse(self.decoder.as_mut(), &source.id, message)?;
        let is_repeat = match &mut source.repeats {
            Some(repeats) => repeats.observe(self.parser.digest(message, &parsed)),
            None => false,
        };
        let (row, event) = match parsed {
            Ok(parsed) => parsed,
            Err(_) if is_repeat => return Ok(Ok(Outcome::Duplicate)),
            Err(error) => return Ok(Err(error)),
        };

        let is_snapshot = self.parser.scratch.has_read_snapshot || source.content.has_only_snapshots;
        let progress_us = source.order.observe(self.job, message, event.time_us, is_snapshot);
        if is_repeat {
            return Ok(Ok(Outcome::Duplicate));
        }

        let batch = &self.parser.batch;
        if let Some(check) = &mut self.copartition_check {
            check.observe_message(&source.id, message.key())?;
            let join_key = batch.key(&event);
            if !stage::has_null_field(join_key) {
                check.observe_row(&source.id, event.side, join_key, event.time_us)?;
            }
        }

        let progress_us = progress_us.min(source.max_progress_us);
        let outcome = stage.process(source.stage_index, batch, &event, row, progress_us, &mut |_| {});
        if let Some(check) = &mut self.duplicate_check
            && outcome == Ok(Outcome::Counted)
            && event.side == Side::Left
            && !stage::has_null_field(batch.dedupe_key(&event))
        {
            check.observe_row(&source.id, source.global_index, batch.dedupe_key(&event), event.time_us)?;
        }

        if outcome == Ok(Outcome::Counted)
            && source.earliest_us.is_none_or(|earliest_us| event.time_us < earliest_us)
        {
            source.earliest_us = Some(event.time_us);
        }
        Ok(outcome)
    }

    /// Returns the digest by which a later snapshot's copy of this message is recognized; `None` for a bare mark.
    pub(super) fn digest(
        &mut self,
        partition: &TopicPartition,
        message: &Message,
    ) -> cli::Result<Option<u64>> {
        if Marks::is_bare(message.key(), message.value()) {
            return Ok(None);
        }
        let parsed = self.parser.parse(self.decoder.as_mut(), partition, message)?;
        Ok(Some(self.parser.digest(message, &parsed)))
    }
}

impl EventParser<'_> {
    #[inline]
    fn parse<'m>(
        &mut self,
        decoder: Option<&'m mut Decoder>,
        partition: &TopicPartition,
        message: &'m Message,
    ) -> cli::Result<ParsedRow<'m>> {
        let value = message.value().unwrap_or_default();
        let row = match decoder.map(|decoder| decoder.decode_value(value)) {
            None if is_framed(value) => return Ok(Err(RowError::NotConverted(NEEDS_REGISTRY.to_owned()))),
            None => value,
            Some(Ok(row)) => row,
            Some(Err(DecodeError::Message(reason))) => return Ok(Err(RowError::NotConverted(reason))),
            Some(Err(error)) => {
                return Err(error).context(format!("reading {partition} {}", message.offset()));
            }
        };

        if row.len() > MAX_LINE_BYTES {
            return Ok(Err(RowError::TooLong));
        }

        self.batch.clear();
        self.scratch.has_read_snapshot = false;
        let event = if self.job.parser.joined_topic.as_ref() == Some(&partition.topic) {
            self.job.parser.parse_joined_row(row, &mut self.scratch, &mut self.batch)
        } else {
            self.expected_fields.observe_row(row);
            self.job.parser.parse_row(row, &mut self.scratch, &mut self.batch)
        };
        Ok(event.map(|event| (row, event)))
    }

    /// Hashes the row that was parsed last. If a key identifies it, an edit of a field that the job does not read
    /// leaves the digest the same.
    fn digest(&self, message: &Message, parsed: &ParsedRow) -> u64 {
        let Ok((row, event)) = parsed else {
            return self.hasher.hash_one((message.key(), message.value()));
        };
        let dedupe_key = self.batch.dedupe_key(event);
        let has_dedupe_key = !dedupe_key.is_empty() && !stage::has_null_field(dedupe_key);
        let is_identified = message.key().is_some() || has_dedupe_key;

        // The event of a join lacks the fields by which its pairs are grouped.
        if !is_identified || self.job.join_within_us.is_some() {
            return self.hasher.hash_one((message.key(), row));
        }

        let mut hasher = self.hasher.build_hasher();
        (message.key(), dedupe_key, event.time_us, self.batch.key(event)).hash(&mut hasher);
        for value in self.batch.values(event, self.job.parser.inputs.len()) {
            value.hash(&mut hasher);
        }
        hasher.finish()
    }
}
