//! The names and the creation of a capture's topics, and the writing of their messages.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fault::{Context, Error};
use kafka::{
    Cluster, Connection, Consumer, Event, Isolation, NewTopic, OutgoingMessage, Partitioner, Producer,
    TopicPartition,
};
use pipeline::{Capture, Pipeline};
use records::Reject;

use crate::Observer;
use crate::{Entry, Problem, State, StateReader, now_ms, state};

/// The interval at which an idle step shows that it is alive.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// The size limit of a message in the topics that are created here.
pub const MAX_MESSAGE_BYTES: usize = Capture::MAX_MESSAGE_BYTES;
/// The size above which a reject record goes without its row, to fit any topic.
const MAX_REJECT_BYTES: usize = 900_000;

/// Returns the name of a topic's table in a lake or a warehouse.
pub fn copy_name(topic: &str) -> String {
    topic.replace(['.', '-'], "_").to_lowercase()
}

/// Returns the name of a column in a warehouse. PostgreSQL cuts a name after 63 bytes, and has six system columns.
pub fn warehouse_column(name: &str) -> String {
    if name.len() > 63 {
        format!("{}_{}", &name[..name.floor_char_boundary(54)], &files::sha256_hex(name.as_bytes())[..8])
    } else if ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"].contains(&name) {
        format!("{name}_")
    } else {
        name.to_owned()
    }
}

/// A capture of a pipeline, and the connection to its brokers.
pub struct Stream<'a> {
    /// The pipeline.
    pub pipeline: &'a Pipeline,
    /// The capture.
    pub capture: &'a Capture,
    /// The name under which the step first ran. A renamed step keeps its state, its slot and its copies by it.
    pub first_name: String,
    /// `PIPELINE.FIRST_NAME`.
    pub name: String,
    /// The settings for further clients.
    pub connection: Connection,
    /// The client for metadata and offsets.
    pub cluster: Cluster,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each method fails if the brokers are unavailable or refuse it"
)]
impl<'a> Stream<'a> {
    /// Creates the clients for a capture. One that has no state continues that of its former name, if it had one.
    pub fn new(pipeline: &'a Pipeline, capture: &'a Capture, connection: Connection) -> fault::Result<Self> {
        let mut stream = Self::by_own_name(pipeline, capture, connection)?;
        if let Some(former_name) = stream.find_former_name()? {
            stream.name = format!("{}.{former_name}", pipeline.name);
            stream.first_name = former_name;
        }
        Ok(stream)
    }

    /// Creates the clients for the state that has the capture's present name.
    pub fn by_own_name(
        pipeline: &'a Pipeline,
        capture: &'a Capture,
        connection: Connection,
    ) -> fault::Result<Self> {
        let cluster = connection.cluster().context("connecting to Kafka")?;
        Ok(Self {
            pipeline,
            capture,
            first_name: capture.name.clone(),
            name: format!("{}.{}", pipeline.name, capture.name),
            connection,
            cluster,
        })
    }

    /// Finds a capture by its name, or else the only one.
    pub fn find_capture(pipeline: &'a Pipeline, name: Option<&str>) -> fault::Result<&'a Capture> {
        let only = if pipeline.captures.len() == 1 { pipeline.captures.first() } else { None };
        name.map_or(only, |name| pipeline.capture(name)).ok_or_else(|| {
            let names: Vec<_> = pipeline.captures.iter().map(|capture| &*capture.name).collect();
            match names.join(", ") {
                names if names.is_empty() => Error::invalid("reading the pipeline", "it has no `captures`")
                    .hint("bareplane init pipeline --url DATABASE writes a document with one"),
                names => Error::invalid("reading arguments", "--step must name a capture")
                    .hint(format!("there are: {names}")),
            }
        })
    }

    /// Returns the name of the state topic.
    pub fn state_topic(&self) -> String {
        format!("{}.state", self.name)
    }

    /// Returns the topic for the changes that wait for the end of their table's snapshot.
    pub fn held_topic(&self) -> String {
        format!("{}.held", self.name)
    }

    /// Passes the key and the value of each committed message of a topic's first partition to `on_message`, from an
    /// offset on. Returns the offset at its end; `None` if the topic no longer has the first one.
    pub fn read_from(
        &self,
        topic: &str,
        offset: i64,
        mut on_message: impl FnMut(&[u8], &[u8]) -> fault::Result<()>,
    ) -> fault::Result<Option<i64>> {
        let partitions = [TopicPartition::new(topic, 0)];
        let context = format!("reading topic {topic}");
        if matches!(self.cluster.topic(topic), Err(kafka::Error::NoSuchTopic(_))) {
            return Ok(None);
        }

        let start = self.cluster.start_offsets(&partitions).context(&context)?[&partitions[0]];
        let end = self.cluster.settled_end_offsets(&partitions).context(&context)?[&partitions[0]];
        if !(start..end).contains(&offset) {
            return Ok(if offset == end { Some(end) } else { None });
        }

        let offsets = BTreeMap::from([(partitions[0].clone(), offset)]);
        let consumer =
            Consumer::assigned(&self.connection, None, Isolation::Committed, &offsets).context(&context)?;
        let mut next_offset = offset;
        let mut received_at = Instant::now();
        while next_offset < end {
            match consumer.poll(Duration::from_millis(50)).context(&context)? {
                Event::Message(message) => {
                    next_offset = message.offset() + 1;
                    received_at = Instant::now();
                    on_message(message.key().unwrap_or_default(), message.value().unwrap_or_default())?;
                }
                Event::PartitionEof(_, offset) => next_offset = offset,
                _ if received_at.elapsed() > self.connection.request_timeout() => {
                    return Err(consumer.explain(kafka::Error::Timeout)).context(context);
                }
                _ => {}
            }
        }

        Ok(Some(next_offset))
    }

    /// Reads the state, which is empty if no step has run yet.
    pub fn read_state(&self) -> fault::Result<State> {
        Ok(StateReader::open(self)?.map_or_default(|reader| reader.state))
    }

    /// Creates the state topic if need be, and starts to follow it.
    pub fn follow_state(&self) -> fault::Result<StateReader> {
        // Only closed segments are compacted, and every check reads the whole topic.
        let config =
            [("cleanup.policy", "compact"), ("segment.bytes", "4194304"), ("min.compaction.lag.ms", "0")];
        self.create_topic(
            &self.state_topic(),
            config.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        )?;
        StateReader::open(self)?
            .ok_or_else(|| Error::unavailable(self.state_topic(), "the new topic is not visible yet"))
    }

    /// Creates the topic of a table or of its rejects, unless it exists.
    pub fn create_table_topic(&self, topic: &str) -> fault::Result<()> {
        self.create_topic(topic, self.capture.topic_config())
    }

    fn create_topic(&self, name: &str, config: BTreeMap<String, String>) -> fault::Result<()> {
        let context = format!("creating topic {name}");
        match self.cluster.topic(name) {
            Err(kafka::Error::NoSuchTopic(_)) if self.pipeline.topics.contains_key(name) => {
                return Err(
                    Error::invalid(context, "the document declares it").hint("run kafka-topics apply")
                );
            }
            Err(kafka::Error::NoSuchTopic(_)) => {}
            result => return result.map(drop).context(context),
        }

        let brokers = self.cluster.broker_count().context(&context)?.min(3);
        let replicas = self.capture.replicas.or(brokers.try_into().ok()).unwrap_or(1);
        let topic = NewTopic { name: name.to_owned(), partitions: 1, replicas, config };

        self.cluster.ensure_topic(&topic).context(context)
    }

    /// Stores the error that ends a step, for the health check. If that fails too, the missing heartbeat tells.
    pub fn report_failure(&self, step: &str, error: &Error) {
        let connection = self.connection.clone().timeout(Duration::from_secs(3));
        if let Ok(producer) = Producer::open(&connection, Partitioner::Murmur2, None, MAX_MESSAGE_BYTES) {
            let writer = Writer { stream: self, producer, is_transactional: false };
            let entry = Entry::Failure(step.to_owned(), now_ms(), Problem::from_error(error, None));
            _ = writer.put(&entry).and_then(|()| writer.commit());
        }
    }
}

/// Writes to the topics of a capture.
pub struct Writer<'a> {
    stream: &'a Stream<'a>,
    producer: Producer,
    is_transactional: bool,
}

const CONTEXT: &str = "writing to Kafka";

#[expect(
    clippy::missing_errors_doc,
    reason = "each method fails if the brokers are unavailable or refuse it"
)]
impl<'a> Writer<'a> {
    /// Creates a writer without transactions.
    pub fn plain(stream: &'a Stream) -> fault::Result<Self> {
        let producer = Producer::open(&stream.connection, Partitioner::Murmur2, None, MAX_MESSAGE_BYTES)
            .context(CONTEXT)?;
        Ok(Self { stream, producer, is_transactional: false })
    }

    /// Creates the source's writer. No earlier one can commit after this.
    pub fn transactional(stream: &'a Stream) -> fault::Result<Self> {
        // A database's transaction is not split, so this is the longest timeout that brokers allow by default.
        let connection =
            stream.connection.clone().set_default("transaction.timeout.ms", "900000").context(CONTEXT)?;
        let producer =
            Producer::open(&connection, Partitioner::Murmur2, Some(&stream.name), MAX_MESSAGE_BYTES)
                .context(CONTEXT)?;
        producer.init_transactions().context(CONTEXT)?;
        Ok(Self { stream, producer, is_transactional: true })
    }

    /// Writes a message to the partition that it names.
    pub fn send_partitioned(&self, message: &OutgoingMessage) -> fault::Result<()> {
        if self.is_transactional {
            self.producer.begin().context(CONTEXT)?;
        }
        self.producer.send(message).context(CONTEXT)
    }

    fn send(&self, message: OutgoingMessage) -> fault::Result<()> {
        self.send_partitioned(&OutgoingMessage { partition: Some(0), ..message })
    }

    /// Writes an entry of the state.
    pub fn put(&self, entry: &Entry) -> fault::Result<()> {
        let topic = self.stream.state_topic();
        let key = entry.key();
        let json = state::encode(entry)?;
        let value = if entry.is_removal() { None } else { Some(json.as_bytes()) };
        self.send(OutgoingMessage {
            topic: &topic,
            key: Some(key.as_bytes()),
            value,
            ..OutgoingMessage::default()
        })
    }

    /// Writes rows to the reject topic of `topic`, with the step's name as their key.
    pub fn reject(
        &self,
        step: &str,
        topic: &str,
        rejects: Vec<Reject>,
        observer: &dyn Observer,
    ) -> fault::Result<()> {
        let Some(first) = rejects.first() else { return Ok(()) };
        let topic = Pipeline::reject_topic(topic);
        observer.warn(format!("{} rows go to {topic}; the first: {}", rejects.len(), first.error));
        self.stream.create_table_topic(&topic)?;

        for reject in rejects {
            let mut json = serde_json::to_vec(&reject).invalid(CONTEXT)?;
            if json.len() > MAX_REJECT_BYTES {
                json = serde_json::to_vec(&Reject { row: None, row_text: None, row_b64: None, ..reject })
                    .invalid(CONTEXT)?;
            }
            self.send(OutgoingMessage {
                topic: &topic,
                key: Some(step.as_bytes()),
                value: Some(&json),
                ..OutgoingMessage::default()
            })?;
        }

        Ok(())
    }

    /// Whether the source has written anything since its last commit.
    pub fn has_uncommitted(&self) -> bool {
        self.producer.in_transaction()
    }

    /// Waits until all that was written is durable and visible.
    pub fn commit(&self) -> fault::Result<()> {
        if self.has_uncommitted() { self.producer.commit() } else { self.producer.flush() }.context(CONTEXT)
    }
}

impl Drop for Writer<'_> {
    /// An open transaction would hold up the readers until its timeout, or the next start.
    fn drop(&mut self) {
        _ = self.producer.abort();
    }
}
