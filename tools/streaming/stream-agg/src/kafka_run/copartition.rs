//! Detects joined topics that put the same key into different partitions, where its rows never meet.

use std::hash::{BuildHasher, RandomState};

use cli::Error;
use event_windows::Side;
use kafka::{PartitionerDetector, TopicPartition};

/// The number of join keys that are remembered for each side.
const REMEMBERED_KEYS: usize = 1 << 16;

/// Looks for two signs: a pair whose rows are in different partitions, and message keys that were placed by
/// different partitioners. The second also shows to a member that reads only one partition number.
pub(super) struct CopartitionCheck {
    within_us: u64,
    hasher: RandomState,
    /// For each side, the latest row of each hash bucket of join keys.
    sightings: [Vec<Option<Sighting>>; 2],
    /// The name and the detector of each input topic.
    detectors: Vec<(String, PartitionerDetector)>,
}

#[derive(Clone, Copy)]
struct Sighting {
    key_hash: u64,
    time_us: i64,
    partition: i32,
}

impl CopartitionCheck {
    /// Creates the check for a join of rows that are at most `within_us` apart.
    pub(super) fn new(within_us: i64, partitions: &[TopicPartition]) -> Self {
        let topics: Vec<_> = partitions.iter().filter(|partition| partition.partition == 0).collect();
        let detector = PartitionerDetector::new(partitions.len() / topics.len().max(1));
        Self {
            within_us: within_us.unsigned_abs(),
            hasher: RandomState::new(),
            sightings: std::array::from_fn(|_| vec![None; REMEMBERED_KEYS]),
            detectors: topics.iter().map(|first| (first.topic.clone(), detector.clone())).collect(),
        }
    }

    /// Records the key of a message. Fails if two topics have different partitioners.
    pub(super) fn observe_message(&mut self, source: &TopicPartition, key: Option<&[u8]>) -> cli::Result<()> {
        let detector = self.detectors.iter_mut().find(|(topic, _)| *topic == source.topic);
        if !detector.is_some_and(|(_, detector)| detector.observe(key, source.partition)) {
            return Ok(());
        }

        let mut detected =
            self.detectors.iter().filter_map(|(topic, detector)| Some((topic, detector.detected()?)));
        let Some((topic, partitioner)) = detected.next() else { return Ok(()) };

        match detected.find(|(_, other)| *other != partitioner) {
            Some((other_topic, other)) => {
                Err(refusal(&format!("{topic} is partitioned by {partitioner}, {other_topic} by {other}")))
            }
            None => Ok(()),
        }
    }

    /// Records the join key of a row. Fails if a partner of the row was in a partition of another number.
    pub(super) fn observe_row(
        &mut self,
        source: &TopicPartition,
        side: Side,
        join_key: &[u8],
        time_us: i64,
    ) -> cli::Result<()> {
        let key_hash = self.hasher.hash_one(join_key);
        let bucket = usize::try_from(key_hash % REMEMBERED_KEYS as u64).unwrap_or_default();
        let own = usize::from(side == Side::Right);
        self.sightings[own][bucket] = Some(Sighting { key_hash, time_us, partition: source.partition });

        let is_missed_partner = |other: &Sighting| {
            other.key_hash == key_hash
                && other.partition != source.partition
                && other.time_us.abs_diff(time_us) <= self.within_us
        };
        match self.sightings[1 - own][bucket].filter(is_missed_partner) {
            Some(other) => {
                Err(refusal(&format!("a row of {source} has a partner in partition {}", other.partition)))
            }
            None => Ok(()),
        }
    }
}

fn refusal(evidence: &str) -> Error {
    Error::invalid("joining topics", format!("they put a key into different partitions: {evidence}")).hint(
        "write both with the same key and partitioner, or copy one: kafka-relay --from topic:A --to topic:B --key FIELD --partitioner murmur2",
    )
}

#[cfg(test)]
mod tests {
    use kafka::Partitioner;

    use super::*;

    fn check() -> CopartitionCheck {
        let partitions: Vec<_> =
            (0..4).flat_map(|number| ["V", "W"].map(|topic| TopicPartition::new(topic, number))).collect();
        CopartitionCheck::new(10, &partitions)
    }

    #[test]
    fn only_a_missed_pair_is_refused() {
        let observe_after_left_row = |side, partition, time_us| {
            let mut check = check();
            check.observe_row(&TopicPartition::new("V", 0), Side::Left, b"7", 100).unwrap();
            check.observe_row(&TopicPartition::new("W", partition), side, b"7", time_us)
        };
        assert!(observe_after_left_row(Side::Right, 1, 110).is_err());
        assert!(observe_after_left_row(Side::Right, 0, 110).is_ok());
        assert!(observe_after_left_row(Side::Right, 1, 111).is_ok());
        assert!(observe_after_left_row(Side::Left, 1, 100).is_ok());
    }

    #[test]
    fn a_member_with_one_partition_notices_different_partitioners() {
        let observe_partition_2 = |partitioners: [Partitioner; 2]| {
            let mut check = check();
            for (topic, partitioner) in ["V", "W"].into_iter().zip(partitioners) {
                let keys = (0..100).map(|number| format!("order{number}").into_bytes());
                for key in keys.filter(|key| partitioner.partition(key, 4) == 2) {
                    check.observe_message(&TopicPartition::new(topic, 2), Some(&key))?;
                }
            }
            cli::Result::Ok(())
        };
        assert!(observe_partition_2([Partitioner::Murmur2; 2]).is_ok());
        let error = observe_partition_2([Partitioner::Consistent, Partitioner::Murmur2]).unwrap_err();
        assert!(error.to_string().ends_with("V is partitioned by crc32, W by murmur2"), "{error}");
    }
}
