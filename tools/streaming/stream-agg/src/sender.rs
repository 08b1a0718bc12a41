//! What is written to topics, in transactions.

use cli::{Context, Error};
use event_windows::Row;
use kafka::{Connection, Message, OutgoingMessage, Partitioner, Producer};

use crate::job::Job;
use crate::read::LINE_BYTES;
use crate::run::{row_key, write_row};
use crate::topics::Topics;

/// The largest message we write: a snapshot's piece, or a row.
const MESSAGE_BYTES: usize = 4 << 20;

/// What is written, in transactions.
pub(crate) struct Sender<'a> {
    pub(crate) producer: Producer,
    job: &'a Job,
    topics: &'a Topics,
    pub(crate) failed: Option<kafka::Error>,
    row: String,
    key: String,
    pub(crate) rows: u64,
    pub(crate) late_rows: u64,
}

/// What Kafka said to a writer, which may be no failure, or anything else.
pub(crate) enum Failure {
    Kafka(kafka::Error),
    Other(Error),
}

pub(crate) type Went<T> = Result<T, Failure>;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

/// A writer, after which earlier ones with the same id can write no more.
pub(crate) fn writer(connection: &Connection, topics: &Topics) -> cli::Result<Producer> {
    let id = &topics.transactional_id;
    let producer = Producer::open(connection, Partitioner::Murmur2, Some(id), MESSAGE_BYTES)
        .context("opening a writer")?;
    producer.init_transactions().context(format!("starting the transaction id {id}"))?;
    Ok(producer)
}

impl<'a> Sender<'a> {
    /// Opens a writer; earlier ones with the same id can write no more.
    pub(crate) fn open(connection: &Connection, job: &'a Job, topics: &'a Topics) -> cli::Result<Self> {
        Ok(Self {
            producer: writer(connection, topics)?,
            job,
            topics,
            failed: None,
            row: String::new(),
            key: String::new(),
            rows: 0,
            late_rows: 0,
        })
    }

    /// Writes a message; what goes wrong is told by [`Sender::check`].
    pub(crate) fn send(&mut self, topic: &str, partition: Option<i32>, key: Option<&[u8]>, value: &[u8]) {
        let message =
            OutgoingMessage { topic, partition, key, value: Some(value), time_ms: None, headers: &[] };
        self.put(&message);
    }

    pub(crate) fn put(&mut self, message: &OutgoingMessage) {
        if self.failed.is_none() {
            let sent = self.producer.begin().and_then(|()| self.producer.send(message));
            self.failed = sent.err();
        }
    }

    pub(crate) fn check(&mut self) -> Went<()> {
        self.failed.take().map_or(Ok(()), |error| Err(Failure::Kafka(error)))
    }

    /// A row of the output; one that is late goes to the topic of late rows.
    pub(crate) fn row(&mut self, row: &Row, late: bool) {
        let (mut text, mut key) = (std::mem::take(&mut self.row), std::mem::take(&mut self.key));
        text.clear();
        key.clear();
        let written = if late { &mut self.late_rows } else { &mut self.rows };
        write_row(row, self.job, &mut text, written);
        row_key(row, self.job, &mut key);
        let topic = if late { self.topics.late.as_deref() } else { Some(&*self.topics.to) };
        if let Some(topic) = topic {
            self.send(topic, None, Some(key.as_bytes()), text.trim_end().as_bytes());
        }
        (self.row, self.key) = (text, key);
    }

    /// A message as it came, with more headers; of a value that is too long its beginning.
    pub(crate) fn copy(
        &mut self,
        topic: &str,
        message: &Message,
        more: &[(&[u8], Option<&[u8]>)],
    ) -> Went<()> {
        let headers: Vec<_> = message.headers().chain(more.iter().copied()).collect();
        self.put(&OutgoingMessage {
            topic,
            partition: None,
            key: message.key(),
            value: message.value().map(kept),
            time_ms: message.time_ms(),
            headers: &headers,
        });
        self.check()
    }
}

/// What the topic of bad rows has of a value, as a file has it of a line: brokers may take no more there.
fn kept(value: &[u8]) -> &[u8] {
    if value.len() > LINE_BYTES { &value[..1024] } else { value }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_value_that_is_too_long_its_first_kilobyte_is_kept() {
        let value = vec![b'x'; LINE_BYTES + 1];
        assert_eq!((kept(&value).len(), kept(&value[1..]).len()), (1024, LINE_BYTES));
    }
}
