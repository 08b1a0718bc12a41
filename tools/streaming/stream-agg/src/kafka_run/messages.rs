//! Processes the messages of the inputs and of the parts topic, and counts their outcomes.

use cli::Error;
use kafka::{Message, TopicPartition};

use super::{Processor, Task};
use crate::changes;
use crate::parse::RowError;
use crate::sender::ProcessResult;
use crate::stage::Outcome;

impl Processor<'_> {
    /// Handles a message of an input topic or of the parts topic.
    #[inline]
    pub(super) fn handle_message(&mut self, message: &Message) -> ProcessResult<()> {
        let Some((task_index, source_index)) = self.find_origin(message) else {
            if message.topic() == self.parts_topic {
                self.handle_parts_message(message)?;
            }
            return Ok(());
        };

        let Task { stage, sources } = &mut self.tasks[task_index];
        let source = &mut sources[source_index];
        source.next_offset = message.offset() + 1;
        source.is_at_eof = false;
        source.has_new_messages = true;
        self.uncommitted_messages += 1;

        let Some(outcome) = self.reader.process(source, message, stage)? else { return Ok(()) };

        self.counts.read += 1;
        match outcome {
            Err(RowError::NoRow) => self.counts.skipped += 1,
            Err(RowError::Change(_)) if self.job.skips_changes => self.counts.skipped += 1,
            Err(change @ RowError::Change(_)) => {
                let context = format!("reading {} {}", source.id, message.offset());
                return Err(Error::invalid(context, change).hint(changes::HINT).into());
            }
            Ok(Outcome::Counted) => self.counts.aggregated += 1,
            Ok(Outcome::Duplicate) => self.counts.duplicate += 1,
            Ok(Outcome::Late) => {
                self.counts.late += 1;
                source.dropped.late += 1;
                self.sender.send_copy(&self.topics.late, message, &[])?;
            }
            Err(invalid) => {
                self.counts.rejected += 1;
                source.dropped.rejected += 1;
                self.reject(message, &invalid)?;
            }
        }

        Ok(())
    }

    /// Returns the task and source indexes of a message; `None` unless it is from an assigned input partition.
    #[inline]
    fn find_origin(&mut self, message: &Message) -> Option<(usize, usize)> {
        let origin = message.partition_handle();
        if let Some((last_origin, indexes)) = self.last_origin
            && last_origin == origin
        {
            return Some(indexes);
        }

        let indexes = self.find_source(message.topic(), message.partition())?;
        self.last_origin = Some((origin, indexes));
        Some(indexes)
    }

    /// Sends a bad row to the reject topic, with the reason in its headers. Fails if there is no such topic.
    #[cold]
    fn reject(&mut self, message: &Message, error: &RowError) -> ProcessResult<()> {
        let Some(topic) = self.topics.reject.topic_for(message.topic()) else {
            let id = TopicPartition::new(message.topic(), message.partition());
            let error = Error::invalid(format!("reading {id} {}", message.offset()), error);
            return Err(error.hint("--reject topic:NAME keeps bad rows and continues").into());
        };

        let offset = message.offset().to_string();
        let partition = message.partition().to_string();
        let reason = match error {
            RowError::Field { reason, .. } => reason.clone(),
            other => other.to_string(),
        };

        let mut headers: Vec<(&[u8], Option<&[u8]>)> = vec![
            (b"error", Some(reason.as_bytes())),
            (b"topic", Some(message.topic().as_bytes())),
            (b"partition", Some(partition.as_bytes())),
            (b"offset", Some(offset.as_bytes())),
        ];
        if let RowError::Field { field, .. } = error {
            headers.push((b"field", Some(field.as_bytes())));
        }
        self.sender.send_copy(&topic, message, &headers)
    }

    /// Handles a message of the `GROUP.parts` topic: a partial aggregate, a watermark update or a snapshot
    /// chunk.
    fn handle_parts_message(&mut self, message: &Message) -> ProcessResult<()> {
        let Some(merger) = self.mergers.get_mut(&message.partition()) else { return Ok(()) };
        self.parts_at_eof.remove(&message.partition());
        self.uncommitted_messages += 1;

        let partition = TopicPartition::new(&self.parts_topic, message.partition());
        let message_value = message.value().unwrap_or_default();
        let sender = std::cell::RefCell::new(&mut self.sender);
        merger.process(
            &partition,
            message.offset(),
            message_value,
            &mut |row| sender.borrow_mut().send_row(row, false),
            &mut |row| sender.borrow_mut().send_row(row, true),
        )?;
        self.sender.check()
    }

    pub(super) fn handle_eof(&mut self, partition: &TopicPartition, offset: i64) {
        if partition.topic == self.parts_topic {
            if let Some(merger) = self.mergers.get_mut(&partition.partition) {
                self.parts_at_eof.insert(partition.partition);
                merger.next_offset = merger.next_offset.max(offset);
            }
        } else if let Some((task_index, source_index)) =
            self.find_source(&partition.topic, partition.partition)
        {
            let source = &mut self.tasks[task_index].sources[source_index];
            source.is_at_eof = true;
            source.next_offset = source.next_offset.max(offset);
        }
    }
}
