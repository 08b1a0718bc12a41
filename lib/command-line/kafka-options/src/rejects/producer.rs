//! Writes the bad rows of a step to the reject topics of its inputs.

use std::collections::BTreeMap;

use cli::Context;
use kafka::{Connection, NewTopic, OutgoingMessage, Partitioner, Producer};
use pipeline::Pipeline;
use records::Reject;
use streaming_records::DroppedRows;

/// The limit of a reject topic that is created here.
const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// The room in a message for its key and its framing.
const OVERHEAD_BYTES: usize = 4096;

/// The writer of a step's reject topics. It contacts Kafka with the first bad row.
pub struct RejectProducer {
    step: String,
    /// The consumer group of the step.
    group: String,
    producer: Option<Producer>,
    /// The largest message that each reject topic takes.
    limits: BTreeMap<String, usize>,
}

impl RejectProducer {
    /// Creates the writer of a step.
    pub fn new(pipeline: &Pipeline, step: &str) -> Self {
        Self {
            step: step.to_owned(),
            group: format!("{}.{step}", pipeline.name),
            producer: None,
            limits: BTreeMap::new(),
        }
    }

    /// Sends a bad row of the topic `input`, with the step's name as its key.
    ///
    /// # Errors
    /// Fails if the reject topic cannot be created or written.
    pub fn write(&mut self, connection: &Connection, input: &str, reject: &Reject) -> cli::Result<()> {
        let topic = Pipeline::reject_topic(input);
        let context = format!("writing a bad row to {topic}");
        if !self.limits.contains_key(&topic) {
            cli::warn(format!("bad rows go to {topic}; the first: {}", describe(reject)));
            let limit = open_topic(connection, &topic).context(&context)?;
            self.limits.insert(topic.clone(), limit);
        }

        let mut json = serde_json::to_vec(reject).invalid(&context)?;
        if json.len() + OVERHEAD_BYTES > self.limits[&topic] {
            // The record is too large with the row. Leave the row out: the input topic still has it.
            let without_row = Reject { row: None, row_text: None, row_b64: None, ..reject.clone() };
            json = serde_json::to_vec(&without_row).invalid(&context)?;
        }

        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => {
                Producer::open(connection, Partitioner::Murmur2, None, MAX_MESSAGE_BYTES).context(&context)?
            }
        };

        let keeper = format!("{} {topic}", self.group);
        let message = OutgoingMessage {
            topic: &topic,
            key: Some(self.step.as_bytes()),
            value: Some(&json),
            headers: &[(DroppedRows::STEP_HEADER, Some(keeper.as_bytes()))],
            ..OutgoingMessage::default()
        };
        self.producer.insert(producer).send(&message).context(context)
    }

    /// Waits until the brokers have all rows.
    ///
    /// # Errors
    /// Fails if they are unavailable, or refuse one.
    pub fn flush(&self) -> cli::Result<()> {
        self.producer.as_ref().map_or(Ok(()), Producer::flush).context("writing bad rows to their topic")
    }
}

fn describe(reject: &Reject) -> String {
    match &reject.field {
        Some(field) => format!("{field}: {}", reject.error),
        None => reject.error.clone(),
    }
}

/// Creates a reject topic if it is missing. Returns the size of the largest message that it takes.
fn open_topic(connection: &Connection, name: &str) -> kafka::Result<usize> {
    let cluster = connection.cluster()?;
    let admin = connection.admin()?;

    match cluster.topic(name) {
        Ok(_) => {}
        Err(kafka::Error::NoSuchTopic(_)) => {
            let replicas = kafka::default_replicas(cluster.broker_count()?);
            let config = BTreeMap::from([("max.message.bytes".to_owned(), MAX_MESSAGE_BYTES.to_string())]);
            match admin.create_topic(&NewTopic { name: name.to_owned(), partitions: 1, replicas, config }) {
                Ok(()) | Err(kafka::Error::TopicExists(_)) => {}
                Err(error) => return Err(error),
            }
            cluster.wait_for_topic(name)?;
        }
        Err(error) => return Err(error),
    }

    // A user who may only write to the topic gets the brokers' default.
    let config = admin.topic_config(name).unwrap_or_default();
    let limit = config.get("max.message.bytes").and_then(|entry| entry.value.as_ref()?.parse().ok());
    Ok(limit.unwrap_or(1 << 20).min(MAX_MESSAGE_BYTES))
}
