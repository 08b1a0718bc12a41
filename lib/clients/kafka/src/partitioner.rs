//! Maps keys to partitions, and finds out which partitioner placed the messages of a topic.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::time::{Duration, Instant};

use streaming_records::Marks;

use crate::{Cluster, Connection, Consumer, Error, Event, Isolation, Result};

/// The algorithm that chooses the partition of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partitioner {
    /// CRC32 of the key, as in librdkafka; a random partition if there is no key.
    #[default]
    Consistent,
    /// Murmur2 of the key, as in the Java client; a random partition if there is no key.
    Murmur2,
}

impl Partitioner {
    const ALL: [Self; 2] = [Self::Consistent, Self::Murmur2];

    /// Returns the partition of a key in a topic with `partition_count` partitions.
    pub fn partition(self, key: &[u8], partition_count: usize) -> i32 {
        let hash = match self {
            Self::Consistent => crc32fast::hash(key),
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
        };
        (hash % u32::try_from(partition_count).unwrap_or(u32::MAX).max(1)).cast_signed()
    }
}

/// Displays the name that the pipeline document uses.
impl fmt::Display for Partitioner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Consistent => "crc32",
            Self::Murmur2 => "murmur2",
        })
    }
}

/// Computes the 32-bit `MurmurHash2` with the seed of Kafka's clients.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;

    let mut hash = SEED ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    let (words, tail) = key.as_chunks();
    for word in words {
        let mixed = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ (mixed ^ (mixed >> 24)).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        let word = tail.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(MULTIPLIER);
    }

    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

/// The number of distinct keys after which a [`PartitionerDetector`] ignores further ones.
const MAX_SAMPLE_KEYS: usize = 256;
/// A partitioner is reported only if the keys fit it by chance at most once in this many topics.
const MIN_ODDS: usize = 256;

/// Infers a topic's partitioner from the partitions in which its keys are found.
#[derive(Clone, Debug)]
pub struct PartitionerDetector {
    partition_count: usize,
    /// The hash of each key with its partition.
    placements: HashSet<(u32, i32)>,
    /// The number of placements that each of [`Partitioner::ALL`] explains.
    fit_counts: [usize; 2],
}

impl PartitionerDetector {
    /// Creates a detector for a topic with this many partitions.
    pub fn new(partition_count: usize) -> Self {
        Self { partition_count, placements: HashSet::new(), fit_counts: [0; 2] }
    }

    /// Records where a key was found. Returns whether that is new evidence.
    pub fn observe(&mut self, key: Option<&[u8]>, partition: i32) -> bool {
        // librdkafka gives an empty key a random partition.
        let Some(key) = key.filter(|key| !key.is_empty()) else { return false };
        if self.placements.len() >= MAX_SAMPLE_KEYS || !self.placements.insert((murmur2(key), partition)) {
            return false;
        }
        for (partitioner, count) in Partitioner::ALL.into_iter().zip(&mut self.fit_counts) {
            *count += usize::from(partitioner.partition(key, self.partition_count) == partition);
        }
        true
    }

    /// Returns the only partitioner that fits all keys; `None` if there is none, or too few keys to tell.
    pub fn detected(&self) -> Option<Partitioner> {
        let odds = self.partition_count.saturating_pow(u32::try_from(self.placements.len()).ok()?);
        if odds < MIN_ODDS || !self.fit_counts.contains(&self.placements.len()) {
            return None;
        }
        self.best_fit()
    }

    /// Returns the partitioner that would move fewer of the keys; `None` if they move equally many.
    fn best_fit(&self) -> Option<Partitioner> {
        match self.fit_counts[0].cmp(&self.fit_counts[1]) {
            Ordering::Greater => Some(Partitioner::ALL[0]),
            Ordering::Less => Some(Partitioner::ALL[1]),
            Ordering::Equal => None,
        }
    }
}

/// What the messages of a topic demand of its next writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyPlacement {
    /// Nothing: the topic has one partition, no keys, or keys that fit both partitioners.
    Any,
    /// This partitioner keeps the most keys in their partitions.
    By(Partitioner),
    /// The topic has had messages, but none is left.
    Expired,
}

/// The number of partitions that are sampled, and of the newest messages in each.
const SAMPLE_PARTITIONS: usize = 8;
const SAMPLE_MESSAGES: i64 = 64;
/// The number of messages if the newest ones have only keys that fit both partitioners.
const DEEP_SAMPLE_MESSAGES: i64 = 10_000;
/// The time after which the messages that have arrived make up the sample of a check.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The keys of a topic's newest messages.
struct KeySample {
    detector: PartitionerDetector,
    /// Whether the time ran out before all of these messages were read.
    is_timed_out: bool,
    /// Whether the topic has had messages, and has none.
    is_expired: bool,
}

impl Connection {
    /// Returns the partitioner that placed the newest messages of a topic; `None` if they do not prove one.
    ///
    /// # Errors
    /// Fails if the topic is missing or may not be read, or a request times out.
    pub fn detect_partitioner(&self, topic: &str) -> Result<Option<Partitioner>> {
        let timeout = SAMPLE_TIMEOUT.min(self.request_timeout());
        Ok(self.sample_keys(topic, SAMPLE_MESSAGES, timeout)?.detector.detected())
    }

    /// Returns the partitioner that a writer needs to keep a topic's keys in their partitions. One key can decide it.
    ///
    /// # Errors
    /// Fails if the topic is missing or may not be read, even if it is empty, or a request times out.
    pub fn key_placement(&self, topic: &str) -> Result<KeyPlacement> {
        for message_count in [SAMPLE_MESSAGES, DEEP_SAMPLE_MESSAGES] {
            let sample = self.sample_keys(topic, message_count, self.request_timeout())?;
            if let Some(partitioner) = sample.detector.best_fit() {
                return Ok(KeyPlacement::By(partitioner));
            }
            if sample.is_timed_out {
                return Err(Error::Timeout);
            }
            if sample.is_expired {
                return Ok(KeyPlacement::Expired);
            }

            if sample.detector.placements.is_empty() {
                break;
            }
        }

        Ok(KeyPlacement::Any)
    }

    fn sample_keys(&self, topic: &str, message_count: i64, timeout: Duration) -> Result<KeySample> {
        let cluster = Cluster::open(self, Isolation::Uncommitted)?;
        let mut partitions = cluster.wait_for_topic(topic)?.topic_partitions();
        let mut detector = PartitionerDetector::new(partitions.len());
        if partitions.len() < 2 {
            return Ok(KeySample { detector, is_timed_out: false, is_expired: false });
        }

        let start_offsets = cluster.start_offsets(&partitions)?;
        let end_offsets = cluster.end_offsets(&partitions)?;
        let is_expired = start_offsets == end_offsets && end_offsets.values().any(|end| *end > 0);

        // Empty partitions come last. Reading one still shows whether the topic may be read.
        partitions.sort_by_key(|partition| start_offsets[partition] >= end_offsets[partition]);
        let mut sample_starts = BTreeMap::new();
        let mut unread = BTreeMap::new();
        for partition in partitions.into_iter().take(SAMPLE_PARTITIONS) {
            let end = end_offsets[&partition];
            let start = start_offsets[&partition].max(end - message_count);
            unread.insert(partition.partition, end);
            sample_starts.insert(partition, start);
        }

        // The end of a partition is reported only after a fetch has waited this long for more.
        let connection = self.clone().set("fetch.wait.max.ms", "10")?;
        let consumer = Consumer::assigned(&connection, None, Isolation::Uncommitted, &sample_starts)?;
        let started_at = Instant::now();
        while !unread.is_empty() && started_at.elapsed() < timeout.min(self.request_timeout()) {
            match consumer.poll(Duration::from_millis(50))? {
                Event::Message(message) => {
                    let Some(end) = unread.get(&message.partition()) else { continue };
                    // A message that carries only marks is written to every partition, so it reveals no partitioner.
                    if !Marks::is_bare(message.key(), message.value()) {
                        detector.observe(message.key(), message.partition());
                    }
                    if message.offset() + 1 >= *end {
                        unread.remove(&message.partition());
                    }
                }
                Event::PartitionEof(partition, _) => drop(unread.remove(&partition.partition)),
                _ => {}
            }
        }

        Ok(KeySample { detector, is_timed_out: !unread.is_empty(), is_expired })
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;

    use super::*;
    use crate::{OutgoingMessage, Producer};

    #[test]
    fn detects_the_partitioner_that_librdkafka_used() {
        let brokers = MockCluster::new(1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        for partitioner in Partitioner::ALL {
            let topic = partitioner.to_string();
            brokers.create_topic(&topic, 7, 1).unwrap();
            assert_eq!(connection.detect_partitioner(&topic), Ok(None));
            let producer = Producer::open(&connection, partitioner, None, 1000).unwrap();
            // Keys of every length modulo 4, with bytes above 127.
            for key in (1..=40).map(|length| (200..200 + length).collect::<Vec<u8>>()) {
                let message =
                    OutgoingMessage { topic: &topic, key: Some(&key), ..OutgoingMessage::default() };
                producer.send(&message).unwrap();
            }
            producer.flush().unwrap();
            assert_eq!(connection.detect_partitioner(&topic), Ok(Some(partitioner)));
        }
    }

    #[test]
    fn few_keys_or_keys_placed_by_hand_show_no_partitioner() {
        let detect = |key_count: usize, place: &dyn Fn(&[u8]) -> i32| {
            let mut detector = PartitionerDetector::new(4);
            for key in (0..1000).map(|number| format!("key{}", number % key_count)) {
                detector.observe(Some(key.as_bytes()), place(key.as_bytes()));
            }
            detector.detected()
        };

        let like_java = |key: &[u8]| Partitioner::Murmur2.partition(key, 4);
        assert_eq!(detect(20, &like_java), Some(Partitioner::Murmur2));
        assert_eq!(detect(3, &like_java), None);
        assert_eq!(detect(20, &|_| 1), None);
    }
}
