//! Parses the messages of the input topics, and passes their events to a stage.

use cli::Context;
use kafka::{Message, TopicPartition};
use schema_registry_options::{DecodeError, Decoder, NEEDS_REGISTRY, is_framed};

use super::copartition::CopartitionCheck;
use super::source::Source;
use crate::changes::OLD_KEY_HEADER;
use crate::job::Job;
use crate::parse::{Batch, MAX_LINE_BYTES, RowError, Scratch};
use crate::stage::{self, Outcome, Stage};

/// The buffers and checks that all input partitions share.
pub(super) struct MessageReader<'a> {
    job: &'a Job,
    /// `None` without a schema registry.
    decoder: Option<Decoder>,
    batch: Batch,
    scratch: Scratch,
    pub(super) expected_fields: ndjson::FieldNameChecker,
    /// `None` without a join.
    copartition_check: Option<CopartitionCheck>,
}

impl<'a> MessageReader<'a> {
    pub(super) fn new(job: &'a Job, input_partitions: &[TopicPartition], decoder: Option<Decoder>) -> Self {
        Self {
            job,
            decoder,
            batch: Batch::default(),
            scratch: job.parser.new_scratch(),
            expected_fields: job.expected_fields.clone(),
            copartition_check: job
                .join_within_us
                .map(|within_us| CopartitionCheck::new(within_us, input_partitions)),
        }
    }

    /// Processes a message of an input partition. The inner error concerns only this message.
    ///
    /// # Errors
    /// Fails if the topics of a join are partitioned differently, or if the schema registry cannot be asked.
    #[inline]
    pub(super) fn process(
        &mut self,
        Source { id: source, stage_index, order, .. }: &mut Source,
        is_joined: bool,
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
        let value = message.value().unwrap_or_default();
        let row = match self.decoder.as_mut().map(|decoder| decoder.decode_value(value)) {
            None if is_framed(value) => return Ok(Err(RowError::NotConverted(NEEDS_REGISTRY.to_owned()))),
            None => value,
            Some(Ok(row)) => row,
            Some(Err(DecodeError::Message(reason))) => return Ok(Err(RowError::NotConverted(reason))),
            Some(Err(error)) => return Err(error).context(format!("reading {source} {}", message.offset())),
        };
        if row.len() > MAX_LINE_BYTES {
            return Ok(Err(RowError::TooLong));
        }
        self.batch.clear();
        self.scratch.has_read_snapshot = false;
        let parse_result = if is_joined {
            self.job.parser.parse_joined_row(row, &mut self.scratch, &mut self.batch)
        } else {
            self.expected_fields.observe_row(row);
            self.job.parser.parse_row(row, &mut self.scratch, &mut self.batch)
        };
        let event = match parse_result {
            Ok(event) => event,
            Err(error) => return Ok(Err(error)),
        };
        if let Some(check) = &mut self.copartition_check {
            check.observe_message(source, message.key())?;
            let join_key = self.batch.key(&event);
            if !stage::has_null_field(join_key) {
                check.observe_row(source, event.side, join_key, event.time_us)?;
            }
        }
        let progress_us = order.observe(self.job, message, event.time_us, self.scratch.has_read_snapshot);
        Ok(stage.process(*stage_index, &self.batch, &event, row, progress_us, &mut |_| {}))
    }
}
