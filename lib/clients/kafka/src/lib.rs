//! Kafka client for consuming, producing, transactions, offsets and topic administration.
//!
//! This is the only crate that uses librdkafka. A [`Connection`] holds the bootstrap brokers and the client
//! settings. It is used to create a [`Consumer`], a [`Producer`], a [`Cluster`] (reads topics, offsets and
//! groups) or an [`Admin`] (changes topics). Blocking calls use the connection's timeout.
//! [`Connection::log_in`] gets the token for OAUTHBEARER or Amazon MSK, which is then renewed in the background.
//!
//! ```no_run
//! let connection = kafka::Connection::new(&["127.0.0.1:9092".to_owned()]);
//! let topic = connection.cluster()?.topic("V")?;
//! println!("{} partitions", topic.partitions.len());
//! # Ok::<(), kafka::Error>(())
//! ```
//!
//! By default, consumers see only committed messages and none from aborted transactions. Producers are
//! idempotent and wait for all in-sync replicas.

mod admin;
mod cluster;
mod connection;
mod consumer;
mod diagnostics;
mod error;
#[cfg(target_env = "gnu")]
mod heap;
mod identity;
mod login;
mod native;
mod partitioner;
mod pool;
mod producer;
mod tls_files;

pub use admin::{Admin, ConfigEntry, ConfigOrigin, NewTopic};
pub use cluster::{Cluster, CommittedOffset, Group, Partition, Topic};
pub use connection::{Connection, Isolation};
pub use consumer::{Consumer, Event, GroupMetadata, REJOIN_MESSAGE};
pub use error::{Error, Result};
pub use identity::TopicIdentity;
pub use login::Environment;
pub use native::{Headers, Message};
pub use partitioner::{KeyPlacement, Partitioner, PartitionerDetector};
pub use producer::{DeliveredOffsets, OffsetRange, OutgoingMessage, Producer};

/// The name prefix of the consumer groups that record which batches a topic has received. These groups have
/// no members and no lag.
pub const BATCH_GROUP_PREFIX: &str = "bareplane-batches.";

/// Returns the replication factor of a new topic that has none configured: 3, or the number of brokers if lower.
pub fn default_replicas(broker_count: usize) -> u16 {
    u16::try_from(broker_count.clamp(1, 3)).unwrap_or(1)
}

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The name of the topic that the partition belongs to.
    pub topic: String,
    /// The partition number, starting at 0.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates a topic partition from a topic name and a partition number.
    pub fn new(topic: &str, partition: i32) -> Self {
        Self { topic: topic.to_owned(), partition }
    }
}

impl std::fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}
