//! Keeps bad rows in reject topics, and their number in the consumer group `PIPELINE.STEP.rejects`.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::BrokerArgs;
use cli::{Context, Error};
use kafka::{CommittedOffset, Connection, Consumer, Isolation, TopicPartition};
use pipeline::Pipeline;
use platform_options::PlatformArgs;
use process::StopSignal;
use records::Reject;
use serde::{Deserialize, Serialize};

use crate::rejects::RejectProducer;

/// The metadata of the group's offset in partition 0 of an input topic.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Tally {
    /// The number of bad rows since the last snapshot.
    rejected: u64,
    /// The ID of that snapshot, which keeps a repeated input from clearing the count again.
    snapshot: u64,
}

/// The reject topics of one step.
pub struct RejectTopics {
    group: String,
    brokers: BrokerArgs,
    settings: Option<pipeline::Kafka>,
    stop: Arc<StopSignal>,
    connection: Option<Connection>,
    producer: RejectProducer,
    /// The input topic of the next rows, and the snapshot that they belong to.
    topic: String,
    snapshot: u64,
    /// What the next [`Self::sync`] adds to the group, by input topic.
    pending: BTreeMap<String, Tally>,
}

impl RejectTopics {
    /// Prepares the reject topics of a step whose next rows come from `topic`.
    pub fn new(
        pipeline: &Pipeline,
        step: &str,
        topic: &str,
        platform: &PlatformArgs,
        stop: &Arc<StopSignal>,
    ) -> Self {
        Self {
            group: format!("{}.{step}.rejects", pipeline.name),
            brokers: BrokerArgs::from_documents(platform.clone()),
            settings: pipeline.kafka.clone(),
            stop: Arc::clone(stop),
            connection: None,
            producer: RejectProducer::new(pipeline, step),
            topic: topic.to_owned(),
            snapshot: 0,
            pending: BTreeMap::new(),
        }
    }

    /// Sets the input topic of the next rows, and the ID of its last snapshot.
    pub fn set_origin(&mut self, topic: &str, snapshot: u64) {
        topic.clone_into(&mut self.topic);
        self.snapshot = snapshot;
    }

    /// Starts counting the bad rows of a new snapshot. The next sync clears the count of earlier rows in the group,
    /// which ends the alarm about them.
    pub fn start_snapshot(&mut self, snapshot: u64) {
        self.snapshot = snapshot;
        self.count(0);
    }

    /// Returns the connection to the pipeline's brokers.
    ///
    /// # Errors
    /// Fails if the document names no brokers, or its login is invalid.
    pub fn connection(&mut self) -> cli::Result<Connection> {
        if let Some(connection) = &self.connection {
            return Ok(connection.clone());
        }

        let stop = Arc::clone(&self.stop);
        let connection = self.brokers.connection(self.settings.as_ref())?;
        Ok(self.connection.insert(connection.with_stop_check(move || stop.is_requested())).clone())
    }

    pub(crate) fn write(&mut self, reject: &Reject) -> cli::Result<()> {
        let connection = self.connection()?;
        self.producer.write(&connection, &self.topic, reject)?;
        self.count(1);
        Ok(())
    }

    fn count(&mut self, rejected: u64) {
        let tally = self.pending.entry(self.topic.clone()).or_default();
        tally.add(&Tally { rejected, snapshot: self.snapshot });
    }

    pub(crate) fn sync(&mut self) -> cli::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }

        self.producer.flush()?;

        let context = format!("counting bad rows in the group {}", self.group);
        let connection = self.connection()?;
        let consumer =
            Consumer::assigned(&connection, Some(&self.group), Isolation::Committed, &BTreeMap::new())
                .context(&context)?;

        for (topic, pending) in std::mem::take(&mut self.pending) {
            let partition = TopicPartition::new(&topic, 0);
            let committed = consumer.committed(std::slice::from_ref(&partition)).context(&context)?;
            let stored = committed.get(&partition).map(|offset| serde_json::from_str(&offset.metadata));
            let mut tally: Tally = stored.and_then(Result::ok).unwrap_or_default();
            if tally.rejected == 0 && pending.rejected == 0 {
                continue;
            }

            tally.add(&pending);
            let metadata = serde_json::to_string(&tally).map_err(|error| Error::invalid(&context, error))?;
            let offsets = BTreeMap::from([(partition, CommittedOffset { offset: 0, metadata })]);
            consumer.commit(&offsets).context(&context)?;
        }

        Ok(())
    }
}

impl Tally {
    /// Adds a count. One of a newer snapshot starts again.
    fn add(&mut self, other: &Self) {
        if other.snapshot > self.snapshot {
            self.snapshot = other.snapshot;
            self.rejected = 0;
        }
        self.rejected += other.rejected;
    }
}
