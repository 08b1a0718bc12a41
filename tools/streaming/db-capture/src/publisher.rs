//! Turns the records of a table into the messages of its topic, and marks them.

mod captured;
mod declared;

use std::rc::Rc;

use cleaner::Cleaned;
use cli::Context;
use kafka::OutgoingMessage;
use message::json_null;
use records::Reject;
use streaming_records::{Marks, Position, SourceColumns};

use self::captured::CapturedLayout;
use self::declared::DeclaredLayout;
pub(crate) use self::declared::DeclaredTopic;
use crate::broker::Broker;

/// The way in which a record gets its key, its partition and its encoding.
enum Layout {
    Captured(CapturedLayout),
    Declared(Box<DeclaredLayout>),
}

/// A message without its headers.
#[derive(Clone, Copy)]
struct Message<'a> {
    partition: usize,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    /// The value of [`json_null::HEADER`].
    json_nulls: Option<&'a [u8]>,
}

/// The progress of a snapshot in one partition.
#[derive(Clone, Default)]
struct Lane {
    has_start: bool,
    /// The latest message. It is sent only when the next one comes, since the last message of a snapshot must carry the
    /// end mark.
    held: Option<HeldMessage>,
}

#[derive(Clone)]
struct HeldMessage {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    json_nulls: Option<Vec<u8>>,
}

/// Numbers and sends the messages of one topic.
struct Sender {
    topic: String,
    stream_name: String,
    /// The position of the next message that starts no snapshot.
    next: Position,
    /// The value of the header with the columns, while it is due.
    columns: Option<Vec<u8>>,
    /// Whether every message has that header.
    repeats_columns: bool,
    /// A lane for each partition during a snapshot; otherwise empty.
    lanes: Vec<Lane>,
}

pub(crate) struct Publisher {
    layout: Layout,
    sender: Sender,
}

impl Publisher {
    /// Continues a capture's topic, whose records have these columns.
    pub(crate) fn captured(
        stream_name: String,
        topic: &str,
        columns: &SourceColumns,
        next: Position,
    ) -> Self {
        Self {
            layout: Layout::Captured(CapturedLayout::new(columns)),
            sender: Sender::new(stream_name, topic, next, false),
        }
    }

    /// Continues a source's topic, whose rows have these columns.
    pub(crate) fn declared(
        stream_name: String,
        topic: Rc<DeclaredTopic>,
        columns: &SourceColumns,
        next: Position,
    ) -> cli::Result<Self> {
        let sender = Sender::new(stream_name, &topic.name, next, true);
        let layout = Layout::Declared(Box::new(DeclaredLayout::new(topic, columns)));
        let mut publisher = Self { layout, sender };
        publisher.announce(columns)?;
        Ok(publisher)
    }

    pub(crate) fn topic(&self) -> &str {
        &self.sender.topic
    }

    /// Returns the position of the last message, if there is one.
    pub(crate) fn position(&self) -> Option<Position> {
        let next = self.sender.next;
        Some(Position { number: next.number.checked_sub(1)?, ..next })
    }

    /// Has the next message name these columns.
    pub(crate) fn announce(&mut self, columns: &SourceColumns) -> cli::Result<()> {
        if matches!(&self.layout, Layout::Declared(layout) if layout.has_schema()) {
            return Ok(());
        }
        let columns = SourceColumns { former_keys: Vec::new(), ..columns.clone() };
        self.sender.columns = Some(serde_json::to_vec(&columns).invalid("describing the columns")?);
        Ok(())
    }

    /// Whether the readers have been told the columns of the last [`Self::announce`].
    pub(crate) fn has_announced(&self) -> bool {
        self.sender.repeats_columns || self.sender.columns.is_none()
    }

    /// Makes the next message in each partition the start of a snapshot.
    pub(crate) fn start_snapshot(&mut self, id: u64) {
        self.sender.next = Position { snapshot: id, number: 0 };
        self.sender.lanes = vec![Lane::default(); self.partition_count()];
    }

    /// Continues a snapshot that has its start in each partition.
    pub(crate) fn continue_snapshot(&mut self) {
        self.sender.lanes = vec![Lane { has_start: true, held: None }; self.partition_count()];
    }

    fn partition_count(&self) -> usize {
        match &self.layout {
            Layout::Captured(_) => 1,
            Layout::Declared(layout) => layout.partition_count(),
        }
    }

    /// Returns the record that waits in a capture's snapshot.
    pub(crate) fn held_record(&self) -> Option<&[u8]> {
        self.sender.lanes.first()?.held.as_ref()?.value.as_deref()
    }

    /// Writes records, and keeps those that the topic cannot take with the rejects. Returns the numbers of both.
    pub(crate) fn publish(&mut self, broker: &dyn Broker, cleaned: Cleaned) -> cli::Result<(u64, u64)> {
        let Cleaned { lines, mut rejects } = cleaned;
        let mut published_count = 0;
        for record in split_records(&lines) {
            match self.publish_record(broker, record)? {
                None => published_count += 1,
                Some(reject) => rejects.push(reject),
            }
        }

        let rejected_count = rejects.len() as u64;
        broker.reject(&self.sender.topic, rejects)?;
        Ok((published_count, rejected_count))
    }

    fn publish_record(&mut self, broker: &dyn Broker, record: &[u8]) -> cli::Result<Option<Reject>> {
        match &mut self.layout {
            Layout::Captured(layout) => layout.publish(broker, &mut self.sender, record),
            Layout::Declared(layout) => layout.publish(broker, &mut self.sender, record),
        }
    }

    /// Sends all that waits, so that a later run can [continue](Self::continue_snapshot) the snapshot.
    pub(crate) fn release_snapshot(&mut self, broker: &dyn Broker) -> cli::Result<()> {
        for partition in 0..self.sender.lanes.len() {
            let lane = &self.sender.lanes[partition];
            if lane.held.is_some() || !lane.has_start {
                self.sender.send_held(broker, partition, false)?;
            }
        }
        Ok(())
    }

    /// Marks the end of the snapshot in each partition, if there is a snapshot.
    pub(crate) fn end_snapshot(&mut self, broker: &dyn Broker) -> cli::Result<()> {
        for partition in 0..self.sender.lanes.len() {
            self.sender.send_held(broker, partition, true)?;
        }
        self.sender.lanes.clear();
        Ok(())
    }
}

/// Returns the lines that are not empty. The last one may lack its newline.
fn split_records(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    let ends = memchr::memchr_iter(b'\n', lines).chain([lines.len()]);
    let all_lines = ends.map(move |end| &lines[std::mem::replace(&mut start, end + 1)..end]);
    all_lines.filter(|line| !line.is_empty())
}

impl Sender {
    fn new(stream_name: String, topic: &str, next: Position, repeats_columns: bool) -> Self {
        Self { topic: topic.to_owned(), stream_name, next, columns: None, repeats_columns, lanes: Vec::new() }
    }

    /// Sends a message. During a snapshot, holds it back instead, and sends the one that its partition has held so far.
    fn push(&mut self, broker: &dyn Broker, message: Message) -> cli::Result<()> {
        let Some(lane) = self.lanes.get(message.partition) else {
            return self.send(broker, message, false);
        };
        if lane.held.is_some() {
            self.send_held(broker, message.partition, false)?;
        }

        let held = HeldMessage {
            key: message.key.map(<[u8]>::to_vec),
            value: message.value.map(<[u8]>::to_vec),
            json_nulls: message.json_nulls.map(<[u8]>::to_vec),
        };
        self.lanes[message.partition].held = Some(held);
        Ok(())
    }

    /// Sends the message that waits in a partition, or else a bare mark.
    fn send_held(&mut self, broker: &dyn Broker, partition: usize, ends_snapshot: bool) -> cli::Result<()> {
        let held = self.lanes[partition].held.take();
        let message = match &held {
            Some(held) => Message {
                partition,
                key: held.key.as_deref(),
                value: held.value.as_deref(),
                json_nulls: held.json_nulls.as_deref(),
            },
            None => Message { partition, key: Some(Marks::BARE_KEY), value: None, json_nulls: None },
        };
        self.send(broker, message, ends_snapshot)
    }

    fn send(&mut self, broker: &dyn Broker, message: Message, ends_snapshot: bool) -> cli::Result<()> {
        let position = self.take_position(message.partition);
        let marks = Marks { position, ends_snapshot, columns: None }.position_header(&self.stream_name);
        let marks = (Marks::HEADER, Some(marks.as_bytes()));
        let columns = (SourceColumns::HEADER, self.columns.as_deref());

        // The sinks of earlier releases look for a source's columns in the first header only.
        let headers: &[_] = match (&self.columns, message.json_nulls) {
            (None, None) => &[marks],
            (None, names) => &[marks, (json_null::HEADER, names)],
            (Some(_), None) if self.repeats_columns => &[columns, marks],
            (Some(_), None) => &[marks, columns],
            (Some(_), names) => &[columns, marks, (json_null::HEADER, names)],
        };

        broker.send(&OutgoingMessage {
            topic: &self.topic,
            partition: i32::try_from(message.partition).ok(),
            key: message.key,
            value: message.value,
            headers,
            ..OutgoingMessage::default()
        })?;

        if !self.repeats_columns {
            self.columns = None;
        }
        Ok(())
    }

    fn take_position(&mut self, partition: usize) -> Position {
        if let Some(lane) = self.lanes.get_mut(partition)
            && !lane.has_start
        {
            lane.has_start = true;
            self.next.number = self.next.number.max(1);
            return Position { number: 0, ..self.next };
        }

        let position = self.next;
        self.next = position.next();
        position
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_the_lines_that_are_not_empty() {
        for lines in ["a\n\nb", "\na\nb\n"] {
            assert_eq!(Vec::from_iter(split_records(lines.as_bytes())), [b"a", b"b"]);
        }
        assert_eq!(split_records(b"").count(), 0);
    }
}
