//! The changes of a table that wait for the end of its snapshot, after cleaning.
//!
//! They are in a temporary file. Those of a snapshot in chunks are also in a topic, from which the next run gets them.

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;

use capture_stream::{Stream, Writer};
use cli::Context;
use kafka::{OutgoingMessage, TopicPartition};

const CONTEXT: &str = "keeping its changes in a temporary file";
/// A larger record may not fit into the topic. Without it, the next run starts the snapshot again.
const MAX_STORED_BYTES: usize = 900_000;

#[derive(Default)]
pub(crate) struct HeldChanges {
    file: Option<File>,
    /// The offset of the first batch in the file, and the size of each.
    file_offset: u64,
    sizes: VecDeque<usize>,
    /// The key of its messages, if they go to the topic.
    key: Option<String>,
    /// The offset from which the topic has them, and their number.
    pub(crate) stored: (i64, u64),
}

fn message_key(topic: &str, snapshot: u64) -> String {
    format!("{topic} {snapshot}")
}

impl HeldChanges {
    /// Starts to keep the changes of a table's topic also in Kafka.
    pub(crate) fn durable(stream: &Stream, topic: &str, snapshot: u64) -> cli::Result<Self> {
        let partitions = [TopicPartition::new(&stream.held_topic(), 0)];
        stream.create_table_topic(&partitions[0].topic)?;
        let ends = stream.cluster.end_offsets(&partitions).context("reading the topic of held changes")?;
        Ok(Self {
            key: Some(message_key(topic, snapshot)),
            stored: (ends[&partitions[0]], 0),
            ..Self::default()
        })
    }

    /// Reads those of an earlier run. Returns `None` if some are missing.
    pub(crate) fn restore(
        stream: &Stream,
        topic: &str,
        snapshot: u64,
        stored: (i64, u64),
    ) -> cli::Result<Option<Self>> {
        let (key, mut count, mut lines) = (message_key(topic, snapshot), 0, Vec::new());
        let mut held = Self { key: Some(key.clone()), stored, ..Self::default() };
        let end = stream.read_from(&stream.held_topic(), stored.0, |message_key, record| {
            if message_key == key.as_bytes() {
                count += 1;
                lines.extend(record.iter().chain(b"\n"));
            }
            if lines.len() > MAX_STORED_BYTES { held.append(&std::mem::take(&mut lines)) } else { Ok(()) }
        })?;
        held.append(&lines)?;
        Ok((end.is_some() && count == stored.1).then_some(held))
    }

    pub(crate) fn push(&mut self, lines: &[u8], stream: &Stream, writer: &Writer) -> cli::Result<()> {
        if let Some(key) = &self.key {
            let (topic, key) = (&stream.held_topic(), Some(key.as_bytes()));
            for record in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                self.stored.1 += 1;
                if record.len() <= MAX_STORED_BYTES {
                    writer.send_partitioned(&OutgoingMessage {
                        topic,
                        key,
                        partition: Some(0),
                        value: Some(record),
                        ..OutgoingMessage::default()
                    })?;
                }
            }
        }
        self.append(lines)
    }

    fn append(&mut self, lines: &[u8]) -> cli::Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        let file = self.file.take().map_or_else(tempfile::tempfile, Ok).context(CONTEXT)?;
        self.sizes.push_back(lines.len());
        self.file.insert(file).write_all(lines).context(CONTEXT)
    }

    /// Takes the oldest batch.
    pub(crate) fn pop(&mut self) -> cli::Result<Option<Vec<u8>>> {
        // The next run cannot continue once the first one is published.
        self.key = None;
        let Some((size, file)) = self.sizes.pop_front().zip(self.file.as_ref()) else { return Ok(None) };
        let mut lines = vec![0; size];
        file.read_exact_at(&mut lines, self.file_offset).context(CONTEXT)?;
        self.file_offset += size as u64;
        Ok(Some(lines))
    }
}
