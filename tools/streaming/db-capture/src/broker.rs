//! What the loop needs of Kafka. The simulation has its own [`Broker`].

use std::collections::BTreeSet;

use capture_stream::{Digester, Entry, MAX_MESSAGE_BYTES, State, StateReader, Stream, Writer};
use cli::Context;
use kafka::{Consumer, Isolation, OutgoingMessage, TopicPartition};
use kafka_options::progress::Console;
use records::Reject;

/// The sums of a topic's offsets, over its partitions.
pub(crate) struct TopicOffsets {
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) partition_count: usize,
}

pub(crate) type OnMessage<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> cli::Result<()>;

/// The topics of one capture. What is written becomes visible with the next commit, all or nothing.
pub(crate) trait Broker {
    /// Returns the state as of the last [`Self::refresh`].
    fn state(&self) -> &State;
    /// Takes the entries that other steps and people have written.
    fn refresh(&mut self) -> cli::Result<()>;
    fn send(&self, message: &OutgoingMessage) -> cli::Result<()>;
    fn put(&self, entry: &Entry) -> cli::Result<()>;
    /// Writes an entry that does not wait for the commit.
    fn put_at_once(&mut self, entry: &Entry) -> cli::Result<()>;
    fn reject(&self, topic: &str, rejects: Vec<Reject>) -> cli::Result<()>;
    fn has_uncommitted(&self) -> bool;
    fn commit(&self) -> cli::Result<()>;
    fn topic_names(&self) -> cli::Result<BTreeSet<String>>;
    /// Creates a topic, unless it exists.
    fn create_topic(&self, topic: &str) -> cli::Result<()>;
    fn offsets(&self, topic: &str) -> cli::Result<TopicOffsets>;
    /// Returns the size of the largest message that a topic and the producer take.
    fn max_message_bytes(&self, topic: &str) -> cli::Result<usize>;
    /// See [`Stream::read_from`].
    fn read_from(&self, topic: &str, offset: i64, on_message: OnMessage) -> cli::Result<Option<i64>>;
    /// See [`Stream::changed_keys`].
    fn changed_keys(
        &self,
        topic: &str,
        offset: i64,
        digester: &Digester,
        on_key: &mut dyn FnMut(&str),
    ) -> cli::Result<Option<i64>>;
    /// Returns a group's offset in a topic's first partition.
    fn group_offset(&self, group: &str, topic: &str) -> cli::Result<Option<i64>>;
}

pub(crate) struct Kafka<'a> {
    stream: &'a Stream<'a>,
    writer: Writer<'a>,
    plain_writer: Option<Writer<'a>>,
    reader: StateReader,
}

impl<'a> Kafka<'a> {
    pub(crate) fn open(stream: &'a Stream) -> cli::Result<Self> {
        // The state is final only once an earlier source is fenced.
        let writer = Writer::transactional(stream)?;
        let reader = stream.follow_state()?;
        Ok(Self { stream, writer, plain_writer: None, reader })
    }
}

impl Broker for Kafka<'_> {
    fn state(&self) -> &State {
        &self.reader.state
    }

    fn refresh(&mut self) -> cli::Result<()> {
        self.reader.refresh()
    }

    fn send(&self, message: &OutgoingMessage) -> cli::Result<()> {
        self.writer.send_partitioned(message)
    }

    fn put(&self, entry: &Entry) -> cli::Result<()> {
        self.writer.put(entry)
    }

    fn put_at_once(&mut self, entry: &Entry) -> cli::Result<()> {
        let writer = match &self.plain_writer {
            Some(writer) => writer,
            None => self.plain_writer.insert(Writer::plain(self.stream)?),
        };
        writer.put(entry)?;
        writer.commit()
    }

    fn reject(&self, topic: &str, rejects: Vec<Reject>) -> cli::Result<()> {
        self.writer.reject(&self.stream.capture.name, topic, rejects, &Console { metrics: None })
    }

    fn has_uncommitted(&self) -> bool {
        self.writer.has_uncommitted()
    }

    fn commit(&self) -> cli::Result<()> {
        self.writer.commit()
    }

    fn topic_names(&self) -> cli::Result<BTreeSet<String>> {
        let topics = self.stream.cluster.topics().context("listing the topics")?;
        Ok(topics.into_iter().map(|topic| topic.name).collect())
    }

    fn create_topic(&self, topic: &str) -> cli::Result<()> {
        self.stream.create_table_topic(topic)
    }

    fn offsets(&self, topic: &str) -> cli::Result<TopicOffsets> {
        let cluster = &self.stream.cluster;
        let context = format!("reading topic {topic}");
        let partitions = cluster.wait_for_topic(topic).context(&context)?.topic_partitions();

        Ok(TopicOffsets {
            start: cluster.start_offsets(&partitions).context(&context)?.values().sum(),
            end: cluster.end_offsets(&partitions).context(&context)?.values().sum(),
            partition_count: partitions.len(),
        })
    }

    fn max_message_bytes(&self, topic: &str) -> cli::Result<usize> {
        let config = self.stream.connection.admin().and_then(|admin| admin.topic_config(topic));
        let config = config.context(format!("reading the settings of topic {topic}"))?;
        let limit = config.get("max.message.bytes").and_then(|entry| entry.value.as_ref()?.parse().ok());
        Ok(limit.unwrap_or(usize::MAX).min(MAX_MESSAGE_BYTES))
    }

    fn read_from(&self, topic: &str, offset: i64, on_message: OnMessage) -> cli::Result<Option<i64>> {
        self.stream.read_from(topic, offset, on_message)
    }

    fn changed_keys(
        &self,
        topic: &str,
        offset: i64,
        digester: &Digester,
        on_key: &mut dyn FnMut(&str),
    ) -> cli::Result<Option<i64>> {
        self.stream.changed_keys(topic, offset, digester, on_key)
    }

    fn group_offset(&self, group: &str, topic: &str) -> cli::Result<Option<i64>> {
        let context = format!("reading the offsets of {group}");
        let partitions = [TopicPartition::new(topic, 0)];
        let consumer =
            Consumer::assigned(&self.stream.connection, Some(group), Isolation::Committed, &[].into());
        let offsets = consumer.context(&context)?.committed(&partitions).context(&context)?;
        Ok(offsets.get(&partitions[0]).map(|committed| committed.offset))
    }
}
