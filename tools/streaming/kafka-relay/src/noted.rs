//! Batches a topic has already.
//!
//! The number of a source's last batch is an offset of a group nobody is in: so it is committed with
//! the rows, in one transaction, and brokers keep it.

use std::collections::BTreeMap;

use cli::BatchId;
use kafka::{Consumer, GroupMetadata, Isolation, TopicPartition};

use crate::job::Job;
use crate::progress::{Result, told};

/// A batch, and where the topic's last one is noted.
pub(crate) struct Noted {
    consumer: Consumer,
    place: TopicPartition,
    next: i64,
}

impl Noted {
    pub(crate) fn open(job: &Job, topic: &str, batch: &BatchId) -> Result<Self> {
        let group = format!("{}{}", kafka::BATCH_GROUP_PREFIX, batch.stream);
        let consumer =
            Consumer::assigned(&job.connection, Some(&group), Isolation::Committed, &BTreeMap::new());
        let next = i64::try_from(batch.number).unwrap_or(i64::MAX).saturating_add(1);
        Ok(Self { consumer: consumer.map_err(told(DOING))?, place: TopicPartition::new(topic, 0), next })
    }

    /// Whether its rows are in the topic.
    pub(crate) fn is_there(&self) -> Result<bool> {
        let noted = self.consumer.committed(std::slice::from_ref(&self.place)).map_err(told(DOING))?;
        Ok(noted.get(&self.place).is_some_and(|noted| noted.offset >= self.next))
    }

    /// What is committed with them.
    pub(crate) fn offsets(&self) -> Result<(BTreeMap<TopicPartition, i64>, GroupMetadata)> {
        let group = self.consumer.group_metadata().map_err(told(DOING))?;
        Ok((BTreeMap::from([(self.place.clone(), self.next)]), group))
    }
}

const DOING: &str = "checking which batches the topic has";
