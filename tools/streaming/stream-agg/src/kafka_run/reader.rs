//! Parses the messages of the input topics, and passes their events to a stage.

use kafka::{Message, TopicPartition};

use super::copartition::CopartitionCheck;
use crate::changes::OLD_KEY_HEADER;
use crate::job::Job;
use crate::parse::{Batch, MAX_LINE_BYTES, RowError, RowEvent, Scratch};
use crate::stage::{self, Outcome, Stage};

/// The buffers and checks that all input partitions share.
pub(super) struct MessageReader<'a> {
    job: &'a Job,
    batch: Batch,
    scratch: Scratch,
    /// The fields that rows are expected to have.
    pub(super) expected_fields: ndjson::FieldNameChecker,
    /// `None` without a join.
    copartition_check: Option<CopartitionCheck>,
}

impl<'a> MessageReader<'a> {
    pub(super) fn new(job: &'a Job, input_partitions: &[TopicPartition]) -> Self {
        Self {
            job,
            batch: Batch::default(),
            scratch: job.parser.new_scratch(),
            expected_fields: job.expected_fields.clone(),
            copartition_check: job
                .join_within_us
                .map(|within_us| CopartitionCheck::new(within_us, input_partitions)),
        }
    }

    /// Processes a message of `source`, whose index in the stage is `partition_index`. The inner error concerns
    /// only this message.
    ///
    /// # Errors
    /// Fails if the topics of a join are partitioned differently.
    #[inline]
    pub(super) fn process(
        &mut self,
        source: &TopicPartition,
        is_joined: bool,
        message: &Message,
        stage: &mut Stage,
        partition_index: usize,
    ) -> cli::Result<Result<Outcome, RowError>> {
        if self.job.skips_changes && self.job.parser.changes.is_some() {
            if message.value().is_none() {
                return Ok(Err(RowError::Change("a delete")));
            }
            if message.headers().any(|(name, _)| name == OLD_KEY_HEADER.as_bytes()) {
                return Ok(Err(RowError::Change("an update")));
            }
        }
        let row = message.value().unwrap_or_default();
        let event = match self.parse(row, is_joined) {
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
        Ok(stage.process(partition_index, &self.batch, &event, row, &mut |_| {}))
    }

    #[inline]
    fn parse(&mut self, row: &[u8], is_joined: bool) -> Result<RowEvent, RowError> {
        if row.len() > MAX_LINE_BYTES {
            return Err(RowError::TooLong);
        }
        self.batch.clear();
        if is_joined {
            return self.job.parser.parse_joined_row(row, &mut self.scratch, &mut self.batch);
        }
        self.expected_fields.observe_row(row);
        self.job.parser.parse_row(row, &mut self.scratch, &mut self.batch)
    }
}
