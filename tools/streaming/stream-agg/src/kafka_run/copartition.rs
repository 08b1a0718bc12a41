//! Detects topics that put the rows of a pair, or duplicates, into different partitions, where they never meet.

use cli::Error;
use event_windows::Side;
use kafka::{PartitionerDetector, TopicPartition};

use super::sightings::Sightings;

/// Looks for two signs: a pair whose rows are in different partitions, and message keys that were placed by
/// different partitioners. The second also shows to a member that reads only one partition number.
pub(super) struct CopartitionCheck {
    /// The join keys of each side.
    sightings: [Sightings; 2],
    /// The name and the detector of each input topic.
    detectors: Vec<(String, PartitionerDetector)>,
}

impl CopartitionCheck {
    /// Creates the check for a join of rows that are at most `within_us` apart.
    pub(super) fn new(within_us: i64, partitions: &[TopicPartition]) -> Self {
        let topics: Vec<_> = partitions.iter().filter(|partition| partition.partition == 0).collect();
        let detector = PartitionerDetector::new(partitions.len() / topics.len().max(1));
        Self {
            sightings: std::array::from_fn(|_| Sightings::new(within_us)),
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
        let own = usize::from(side == Side::Right);
        let number = partition_number(source);
        self.sightings[own].record(join_key, time_us, number);

        match self.sightings[1 - own].find_elsewhere(join_key, time_us, number) {
            Some(other) => Err(refusal(&format!("a row of {source} has a partner in partition {other}"))),
            None => Ok(()),
        }
    }
}

/// Looks for a row that is counted although it is a duplicate of one in another partition.
pub(super) struct DuplicateCheck {
    sightings: Sightings,
    /// Whether the partitions with the same number share their keys, as in a join.
    is_by_number: bool,
}

impl DuplicateCheck {
    /// Creates the check for duplicates that are less than `within_us` apart.
    pub(super) fn new(within_us: i64, is_join: bool) -> Self {
        Self { sightings: Sightings::new(within_us - 1), is_by_number: is_join }
    }

    /// Records a counted row of the input partition with this index. Fails if it is a duplicate.
    pub(super) fn observe_row(
        &mut self,
        source: &TopicPartition,
        index: usize,
        key: &[u8],
        time_us: i64,
    ) -> cli::Result<()> {
        let task = if self.is_by_number { partition_number(source) } else { index };
        if self.sightings.find_elsewhere(key, time_us, task).is_some() {
            let reason = "a row is a duplicate of one in another partition, and would count twice";
            return Err(Error::invalid(format!("reading {source}"), reason).hint(
                "read one topic whose key is that of dedupe, with a new group; to make it: kafka-relay --from topic:A --to topic:B --key FIELD",
            ));
        }

        self.sightings.record(key, time_us, task);
        Ok(())
    }
}

fn partition_number(source: &TopicPartition) -> usize {
    usize::try_from(source.partition).unwrap_or_default()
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
    fn only_a_duplicate_that_dedupe_cannot_see_is_refused() {
        // Each case: whether the job joins, the second row's topic, partition, index and time, and whether it is refused.
        for (is_join, topic, partition, index, time_us, is_refused) in [
            (false, "V", 1, 2, 109, true),
            (false, "V", 1, 2, 110, false),
            (false, "V", 0, 0, 109, false),
            (false, "W", 0, 1, 100, true),
            (true, "W", 0, 1, 100, false),
        ] {
            let mut check = DuplicateCheck::new(10, is_join);
            check.observe_row(&TopicPartition::new("V", 0), 0, b"7", 100).unwrap();
            let result = check.observe_row(&TopicPartition::new(topic, partition), index, b"7", time_us);
            assert_eq!(result.is_err(), is_refused, "{topic} {partition} {time_us}");
        }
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
