//! Records which `--into` batches a topic already contains.
//!
//! The number of a source's last batch is stored as the offset of a consumer group without members. It is
//! therefore committed in the same transaction as the rows, and the brokers persist it.

use std::collections::BTreeMap;

use cli::BatchId;
use kafka::{CommittedOffset, Consumer, GroupMetadata, Isolation, TopicIdentity, TopicPartition};

use crate::job::Job;
use crate::progress::{Result, map_kafka_error};

/// The group offset that marks the current batch as written to the topic.
pub(crate) struct BatchMarker {
    consumer: Consumer,
    partition: TopicPartition,
    identity: TopicIdentity,
    next_batch: i64,
}

impl BatchMarker {
    pub(crate) fn open(job: &Job, topic: &str, batch: &BatchId) -> Result<Self> {
        let group = format!("{}{}", kafka::BATCH_GROUP_PREFIX, batch.stream);
        let consumer =
            Consumer::assigned(&job.connection, Some(&group), Isolation::Committed, &BTreeMap::new());
        let next_batch = i64::try_from(batch.number).unwrap_or(i64::MAX).saturating_add(1);
        let identity = job.connection.cluster().and_then(|cluster| cluster.topic_identity(topic));

        Ok(Self {
            identity: identity.map_err(map_kafka_error(ERROR_CONTEXT))?,
            consumer: consumer.map_err(map_kafka_error(ERROR_CONTEXT))?,
            partition: TopicPartition::new(topic, 0),
            next_batch,
        })
    }

    /// Whether an earlier run has already committed this batch, to this topic and not to a deleted one.
    pub(crate) fn is_committed(&self) -> Result<bool> {
        let offsets = self
            .consumer
            .committed(std::slice::from_ref(&self.partition))
            .map_err(map_kafka_error(ERROR_CONTEXT))?;
        Ok(offsets.get(&self.partition).is_some_and(|marker| {
            marker.offset >= self.next_batch
                && !self.identity.replaces(&TopicIdentity::from_metadata(&marker.metadata))
        }))
    }

    /// Returns the offset and group metadata to commit together with the batch's rows.
    pub(crate) fn offsets(&self) -> Result<(BTreeMap<TopicPartition, CommittedOffset>, GroupMetadata)> {
        let group = self.consumer.group_metadata().map_err(map_kafka_error(ERROR_CONTEXT))?;
        let marker = CommittedOffset { offset: self.next_batch, metadata: self.identity.to_metadata() };
        Ok((BTreeMap::from([(self.partition.clone(), marker)]), group))
    }
}

const ERROR_CONTEXT: &str = "checking which batches the topic has";
