//! An input row with its origin, and the rows from which a schema is inferred.

use std::borrow::Cow;

use cli::Error;
use lake::{InputIdentity, RowIdentity};
use schema_registry::Decoded;

/// The number of rows from which a schema is inferred if none is given.
const SAMPLE_ROWS: usize = 10_000;
const SAMPLE_BYTES: usize = 16 << 20;

/// An input row, with its position and origin.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) offset: u64,
    /// The line number, or the message's position in this run.
    pub(crate) number: u64,
    /// The line or message that contained the row.
    pub(crate) origin: RowOrigin<'a>,
    pub(crate) identity: RowIdentity,
    pub(crate) value: &'a [u8],
}

impl Row<'_> {
    /// Fails if this row, whose offset the lake holds, is another message than the one that it holds.
    pub(crate) fn require_held(&self, held: &InputIdentity, topic: &str, partition: &str) -> cli::Result<()> {
        match self.identity {
            RowIdentity::Message(message) if held.contradicts(&message) => {
                let evidence =
                    format!("the lake has another message of {topic}/{partition} at offset {}", self.offset);
                Err(recreated_error(&self.location(topic, partition), &evidence))
            }
            _ => Ok(()),
        }
    }

    /// Returns the context for an error message about this row.
    pub(crate) fn location(&self, topic: &str, partition: &str) -> String {
        match &self.origin {
            RowOrigin::Line { name, .. } => format!("reading {name} line {}", self.number),
            #[cfg(not(minimal_build))]
            RowOrigin::Message(..) => format!("reading topic {topic}/{partition} offset {}", self.offset),
        }
    }
}

/// Returns the error for a topic that is another one than the lake has, as `evidence` shows.
pub(crate) fn recreated_error(context: &str, evidence: &str) -> Error {
    Error::invalid(
        context,
        format!("{evidence}: the topic was deleted and created again, or is in another cluster"),
    )
    .hint("use another lake (--lake), or another topic name")
}

/// The line or message that contained a row.
#[derive(Clone, Copy)]
pub(crate) enum RowOrigin<'a> {
    /// A line of the input called `name`.
    Line { bytes: &'a [u8], name: &'a str },
    /// A Kafka message, with its key and value as JSON if they came from a schema registry.
    #[cfg(not(minimal_build))]
    Message(&'a kafka::Message<'a>, &'a Decoded<'a>),
}

impl<'a> RowOrigin<'a> {
    /// Returns the line, or the message as JSON, for the reject file.
    pub(crate) fn bytes(&self) -> Cow<'a, [u8]> {
        match self {
            Self::Line { bytes, .. } => Cow::Borrowed(bytes),
            #[cfg(not(minimal_build))]
            Self::Message(message, decoded) => {
                let message_ref = message::MessageRef {
                    topic: Some(message.topic()),
                    partition: Some(message.partition()),
                    offset: Some(message.offset()),
                    time_ms: message.time_ms(),
                    key: decoded.key,
                    value: decoded.value,
                };
                let mut line = Vec::new();
                message::Writer::default().write(&message_ref, message.headers(), &mut line);
                Cow::Owned(line)
            }
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Line { name, .. } => (*name).to_owned(),
            #[cfg(not(minimal_build))]
            Self::Message(message, _) => format!("topic {}", message.topic()),
        }
    }
}

/// The rows from which a schema is inferred. They are written once it is known.
#[derive(Default)]
pub(crate) struct SampleRows {
    rows: Vec<BufferedRow>,
    bytes: usize,
}

/// A copy of a row that is written later.
pub(crate) struct BufferedRow {
    pub(crate) partition: String,
    offset: u64,
    number: u64,
    origin_bytes: Vec<u8>,
    input_name: String,
    identity: RowIdentity,
    value: Vec<u8>,
}

impl BufferedRow {
    pub(crate) fn new(partition: &str, row: &Row) -> Self {
        Self {
            partition: partition.to_owned(),
            offset: row.offset,
            number: row.number,
            origin_bytes: row.origin.bytes().into_owned(),
            input_name: row.origin.name(),
            identity: row.identity,
            value: row.value.to_vec(),
        }
    }

    pub(crate) fn as_row(&self) -> Row<'_> {
        let origin = RowOrigin::Line { bytes: &self.origin_bytes, name: &self.input_name };
        Row { offset: self.offset, number: self.number, origin, identity: self.identity, value: &self.value }
    }
}

impl SampleRows {
    /// Adds a row of a partition. Returns whether the sample is complete.
    pub(crate) fn push(&mut self, partition: &str, row: &Row) -> bool {
        self.bytes += row.value.len();
        self.rows.push(BufferedRow::new(partition, row));
        self.rows.len() >= SAMPLE_ROWS || self.bytes >= SAMPLE_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns each row with its partition.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, Row<'_>)> {
        self.rows.iter().map(|row| (&*row.partition, row.as_row()))
    }
}
