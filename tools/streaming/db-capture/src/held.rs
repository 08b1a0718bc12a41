//! The changes of a table that wait for the end of its snapshot, after cleaning.
//!
//! They are in a temporary file. Those of a snapshot in chunks are also in a topic, from which the next run gets them.

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;

use cli::Context;
use kafka::OutgoingMessage;

use crate::broker::Broker;

const CONTEXT: &str = "keeping its changes in a temporary file";
/// A larger record may not fit into the topic. Without it, the next run starts the snapshot again.
const MAX_STORED_BYTES: usize = 900_000;

#[derive(Default)]
pub(crate) struct HeldChanges {
    file: Option<File>,
    /// The offset of the first batch in the file, and the size of each.
    file_offset: u64,
    sizes: VecDeque<usize>,
    /// The topic that also gets them, and the key of their messages.
    durable: Option<(String, String)>,
    /// The offset from which the topic has them, and their number.
    pub(crate) stored: (i64, u64),
}

fn message_key(topic: &str, snapshot: u64) -> String {
    format!("{topic} {snapshot}")
}

impl HeldChanges {
    /// Starts to keep the changes of a table's `topic` also in `held_topic`.
    pub(crate) fn durable(
        broker: &dyn Broker,
        held_topic: String,
        topic: &str,
        snapshot: u64,
    ) -> cli::Result<Self> {
        broker.create_topic(&held_topic)?;
        let stored = (broker.offsets(&held_topic)?.end, 0);
        Ok(Self { durable: Some((held_topic, message_key(topic, snapshot))), stored, ..Self::default() })
    }

    /// Reads those of an earlier run. Returns `None` if some are missing.
    pub(crate) fn restore(
        broker: &dyn Broker,
        held_topic: String,
        topic: &str,
        snapshot: u64,
        stored: (i64, u64),
    ) -> cli::Result<Option<Self>> {
        let key = message_key(topic, snapshot);
        let mut held = Self { stored, ..Self::default() };
        let mut count = 0;
        let mut lines = Vec::new();

        let end = broker.read_from(&held_topic, stored.0, &mut |message_key, record| {
            if message_key == key.as_bytes() {
                count += 1;
                lines.extend(record.iter().chain(b"\n"));
            }
            if lines.len() > MAX_STORED_BYTES { held.append(&std::mem::take(&mut lines)) } else { Ok(()) }
        })?;

        held.append(&lines)?;

        held.durable = Some((held_topic, key));
        Ok(if end.is_some() && count == stored.1 { Some(held) } else { None })
    }

    pub(crate) fn push(&mut self, lines: &[u8], broker: &dyn Broker) -> cli::Result<()> {
        if let Some((topic, key)) = &self.durable {
            for record in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                self.stored.1 += 1;
                if record.len() <= MAX_STORED_BYTES {
                    broker.send(&OutgoingMessage {
                        topic,
                        key: Some(key.as_bytes()),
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
        self.durable = None;
        let Some((size, file)) = self.sizes.pop_front().zip(self.file.as_ref()) else { return Ok(None) };
        let mut lines = vec![0; size];
        file.read_exact_at(&mut lines, self.file_offset).context(CONTEXT)?;
        self.file_offset += size as u64;
        Ok(Some(lines))
    }
}
