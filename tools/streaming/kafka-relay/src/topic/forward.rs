//! Forwards one message to its destination, or rejects it.

use kafka::Message;
use schema_registry::Decoded;
use streaming_records::Marks;
use topic_messages::consumer_loop::Handled;
use topic_messages::{InvalidMessage, ProducerRecord};

use super::{Relay, partition};
use crate::format::{self, LineFormat};
use crate::output::Output;
use crate::progress::Result;
use crate::rejects::Rejection;
use crate::target::Target;

impl Relay<'_, '_> {
    /// Forwards or rejects a message, unless it lies beyond `--until` or its partition is not assigned.
    #[inline]
    pub(super) fn relay_message(&mut self, message: &Message) -> Result<Handled> {
        let Some(partition) = partition::find_partition(&mut self.partitions, message.partition()) else {
            return Ok(Handled::Ignored);
        };
        let offset = message.offset();
        if !partition.accepts(offset) {
            partition.skip_to_end();
            return Ok(Handled::Ignored);
        }

        if self.job.format == LineFormat::Raw && Marks::is_bare(message.key(), message.value()) {
            partition.record_message(offset);
            self.pending_counts.has_skipped_marks = true;
            return Ok(Handled::Accepted);
        }

        let invalid_message = match self.codec.decode(message)? {
            Ok(decoded) => forward_message(
                message,
                decoded,
                self.job.format,
                self.target.as_mut(),
                self.output,
                &mut self.writer,
                &mut self.json_line,
            )?,
            Err(reason) => Some(reason),
        };

        if let Some(reason) = invalid_message {
            let original = Decoded { key: message.key(), value: message.value() };
            encode_json(message, original, &mut self.writer, &mut self.json_line);
            let rejection = Rejection {
                line: self.progress.read_count + self.pending_counts.read_count + 1,
                reason: &reason,
                row: &self.json_line,
                row_bytes: self.json_line.len() as u64,
                message: Some(message),
            };

            let context = format!("{}/{} offset {offset}, message", self.context, partition.id.partition);
            self.rejects.write(&context, &rejection, self.target.as_ref())?;
            self.pending_counts.rejected_count += 1;
        }

        self.pending_counts.read_count += 1;
        partition.record_message(offset);

        let value_bytes = message.value().map_or(0, <[u8]>::len);
        let must_wait = self.rate_limiter.record(value_bytes);
        if must_wait || self.is_batch_full() { Ok(Handled::BatchFull) } else { Ok(Handled::Accepted) }
    }
}

/// Sends a message to the destination topic, or prints it. Returns the reason if it must be rejected.
#[inline]
fn forward_message(
    message: &Message,
    content: Decoded,
    format: LineFormat,
    target: Option<&mut Target>,
    output: &mut Output,
    writer: &mut message::Writer,
    line: &mut Vec<u8>,
) -> Result<Option<InvalidMessage>> {
    if let Some(target) = target {
        return target.send(ProducerRecord {
            partition: Some(message.partition()),
            time_ms: message.time_ms(),
            key: content.key.map(Into::into),
            value: content.value.map(Into::into),
            headers: message.headers().map(|(name, value)| (name.into(), value.map(Into::into))).collect(),
        });
    }

    if format == LineFormat::Raw {
        match format::raw_line(content.value) {
            Err(reason) => return Ok(Some(reason)),
            Ok(value) => output.write_line(value)?,
        }
    } else {
        encode_json(message, content, writer, line);
        output.write_line(line)?;
    }
    Ok(None)
}

/// Replaces the contents of `line` with the message as a JSON record.
fn encode_json(message: &Message, content: Decoded, writer: &mut message::Writer, line: &mut Vec<u8>) {
    let message_ref = message::MessageRef {
        topic: Some(message.topic()),
        partition: Some(message.partition()),
        offset: Some(message.offset()),
        time_ms: message.time_ms(),
        key: content.key,
        value: content.value,
    };
    line.clear();
    writer.write(&message_ref, message.headers(), line);
}
