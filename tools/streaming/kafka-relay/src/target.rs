//! Produces messages to the destination topic, optionally in transactions.

use std::collections::BTreeMap;

use kafka::{
    CommittedOffset, DeliveredOffsets, GroupMetadata, OffsetRange, OutgoingMessage, Partitioner, Producer,
    TopicPartition,
};
use topic_messages::{
    Delivery, InvalidMessage, PartitionerCheck, Partitioning, ProducerRecord, RecordPreparer, Settings,
    consumer_loop,
};

use crate::codec::Codec;
use crate::format::LineFormat;
use crate::job::{Job, RejectTarget};
use crate::progress::{RelayError, Result, map_kafka_error};

/// The destination topic and its producer.
pub(crate) struct Target {
    topic: String,
    context: String,
    producer: Producer,
    preparer: RecordPreparer,
    codec: Codec,
    is_transactional: bool,
    added_count: u64,
    /// The check that is due before the first message with a key.
    partitioner_check: Option<PartitionerCheck>,
    /// The offset ranges committed by producers that this one has replaced.
    earlier_ranges: BTreeMap<TopicPartition, OffsetRange>,
}

fn choose_partitioning(job: &Job, topic: &str) -> kafka::Result<Partitioning> {
    let has_keys = job.format != LineFormat::Raw || !job.key_paths.is_empty() || job.key_text.is_some();
    match job.partitioning {
        Some(partitioning) => Ok(partitioning),
        None if has_keys => {
            topic_messages::choose_partitioner(&job.connection, topic, None).map(Partitioning::Key)
        }
        None => Ok(Partitioning::Key(Partitioner::Murmur2)),
    }
}

impl Target {
    /// Checks that the destination and reject topics exist, and fences earlier runs with the same
    /// transactional ID.
    pub(crate) fn open(job: &Job, topic: &str) -> Result<Self> {
        let context = format!("writing topic {topic}");
        let partitioning = choose_partitioning(job, topic).map_err(map_kafka_error(&context))?;
        let partitioner = match partitioning {
            Partitioning::Key(partitioner) => partitioner,
            _ => Partitioner::Murmur2,
        };
        let txn_id = job.txn_id.as_deref();
        let producer = Producer::open(&job.connection, partitioner, txn_id, job.max_message_bytes)
            .map_err(map_kafka_error(&context))?;
        let partition_count = producer.partition_count(topic).map_err(map_kafka_error(&context))?;
        if let Some(RejectTarget::Topic(name)) = &job.reject {
            producer.partition_count(name).map_err(map_kafka_error(format!("writing topic {name}")))?;
        }

        if txn_id.is_some() {
            producer.init_transactions().map_err(map_kafka_error(&context))?;
        }

        let settings = Settings {
            key_paths: job.key_paths.clone(),
            source_key: job.source_key.clone(),
            key_text: job.key_text.clone(),
            headers: job.headers.clone(),
            partitioning,
            max_message_bytes: job.max_message_bytes,
            has_own_keys: job.format != LineFormat::Raw,
        };

        let preparer = RecordPreparer::new(&settings, partition_count);
        let may_move_keys = partition_count > 1 && matches!(job.partitioning, Some(Partitioning::Key(_)));
        Ok(Self {
            topic: topic.to_owned(),
            context,
            producer,
            preparer,
            codec: job.codec.clone(),
            is_transactional: txn_id.is_some(),
            added_count: 0,
            partitioner_check: if may_move_keys {
                Some(PartitionerCheck::new(&job.connection, partitioner, job.is_partitioner_from_document))
            } else {
                None
            },
            earlier_ranges: BTreeMap::new(),
        })
    }

    /// Whether key or header fields were looked up inside change records.
    pub(crate) fn has_seen_changes(&self) -> bool {
        self.preparer.has_seen_changes
    }

    /// Sends a record. Returns the reason if it must be rejected instead.
    pub(crate) fn send(&mut self, mut record: ProducerRecord) -> Result<Option<InvalidMessage>> {
        let delivery = match self.preparer.build(&mut record, &self.codec.encoders) {
            Ok(delivery) => delivery,
            Err(invalid) => return Ok(Some(invalid)),
        };
        if record.key.is_some()
            && let Some(check) = self.partitioner_check.take()
        {
            check.run(&self.topic, &self.context)?;
        }

        self.begin()?;
        match delivery {
            Delivery::Single => self.produce(&record)?,
            Delivery::KeyChange(for_old_key) => {
                self.produce(&for_old_key)?;
                self.added_count += 1;
                self.produce(&record)?;
            }
            Delivery::AllPartitions => {
                // The topic may have gained partitions during the run.
                let partition_count =
                    self.producer.partition_count(&self.topic).map_err(map_kafka_error(&self.context))?;
                for partition in (0..).take(partition_count) {
                    record.partition = Some(partition);
                    self.produce(&record)?;
                    self.added_count += u64::from(partition > 0);
                }
            }
        }

        Ok(None)
    }

    fn produce(&self, record: &ProducerRecord) -> Result<()> {
        record
            .send_to(&self.topic, |message| self.producer.send(message))
            .map_err(map_kafka_error(&self.context))
    }

    /// Returns the number of messages added since the last call: halves of updates, and copies of truncates.
    pub(crate) fn take_added_count(&mut self) -> u64 {
        std::mem::take(&mut self.added_count)
    }

    /// Sends a message to the reject topic, in the same transaction. An oversized value is truncated.
    pub(crate) fn send_rejected(&self, message: &OutgoingMessage) -> Result<()> {
        let value = message.value.map(|value| self.preparer.truncate_for_reject(value));
        let send_result = self.producer.send(&OutgoingMessage { value, ..*message });
        send_result.map_err(map_kafka_error(format!("writing topic {}", message.topic)))
    }

    /// Fails if the delivery of an earlier message has failed.
    pub(crate) fn check_deliveries(&self) -> Result<()> {
        self.producer.check_deliveries().map_err(map_kafka_error(&self.context))
    }

    /// Begins a transaction if the producer is transactional and none is open.
    pub(crate) fn begin(&mut self) -> Result<()> {
        if self.is_transactional {
            self.producer.begin().map_err(map_kafka_error(&self.context))?;
        }
        Ok(())
    }

    /// Waits until the brokers have acknowledged all messages. A transactional producer then commits them
    /// together with the group's offsets.
    pub(crate) fn commit(
        &mut self,
        offsets: Option<(&BTreeMap<TopicPartition, CommittedOffset>, GroupMetadata)>,
    ) -> std::result::Result<(), kafka::Error> {
        self.producer.flush()?;
        if !self.is_transactional {
            return Ok(());
        }

        if let Some((next, group)) = offsets {
            return consumer_loop::commit_transaction(&self.producer, next, group);
        }
        self.producer.begin()?;
        self.producer.commit()
    }

    pub(crate) fn abort(&mut self) -> std::result::Result<(), kafka::Error> {
        self.producer.abort()
    }

    /// Aborts the open transaction, and checks whether a later run has taken over the transactional ID.
    pub(crate) fn is_replaced(
        &mut self,
        job: &Job,
        partition: &TopicPartition,
        group: GroupMetadata,
    ) -> Result<bool> {
        match self.producer.is_replaced(partition, group) {
            Err(kafka::Error::CoordinatorLost) => match self.reopen(job) {
                Err(RelayError::Fenced(_)) => Ok(true),
                result => result.map(|()| false),
            },
            result => result.map_err(map_kafka_error(&self.context)),
        }
    }

    /// Replaces a stuck producer with a new one, which aborts the open transaction. Fails unless it is certain
    /// that no later run has the transactional ID, because the new producer would fence that run.
    pub(crate) fn reopen(&mut self, job: &Job) -> Result<()> {
        self.producer.confirm_not_replaced().map_err(map_kafka_error(&self.context))?;
        let earlier_ranges = self.with_earlier_ranges(&self.producer.committed());
        *self = Self {
            earlier_ranges,
            partitioner_check: self.partitioner_check.take(),
            ..Self::open(job, &self.topic)?
        };
        Ok(())
    }

    pub(crate) fn context(&self) -> &str {
        &self.context
    }

    /// Returns the offset ranges that this run has written to the topic.
    pub(crate) fn delivered(&self) -> BTreeMap<TopicPartition, OffsetRange> {
        self.with_earlier_ranges(&self.producer.delivered())
    }

    fn with_earlier_ranges(&self, delivered: &DeliveredOffsets) -> BTreeMap<TopicPartition, OffsetRange> {
        let mut ranges = self.earlier_ranges.clone();
        for (partition, range) in delivered.ranges().filter(|(partition, _)| partition.topic == self.topic) {
            ranges.entry(partition).or_insert(OffsetRange { count: 0, ..range }).merge(range);
        }
        ranges
    }
}
