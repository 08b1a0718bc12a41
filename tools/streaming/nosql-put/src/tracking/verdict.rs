//! Decides between a new row and the stored one of its key.

use std::cmp::Ordering;

use super::{Place, Stamp, Tracking};
use crate::store::Found;

const SAME_KEY: &str = "another row of this snapshot has the same key; use the key of the source table";
const UNORDERED: &str = "this key has a row from another partition or topic, whose offsets do not tell which is newer; \
    use --version-field, or a topic with this key";
const SAME_VERSION: &str = "this key has a row of the same version from another partition or topic";

/// A row or a tombstone that is to be stored.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) stamp: Stamp,
    /// Whether its message has a key, so that the earlier rows of its own key are likely to be in its partition.
    pub(crate) has_message_key: bool,
    /// Whether a snapshot must not have its key twice. Events may share a key, of which the last one counts.
    pub(crate) is_unique: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Newer,
    Repeated,
    Older,
    /// Nothing tells which row is newer. Holds the reason.
    Conflict(&'static str),
    /// A conflict, unless the stored row is equal: it has the same version, and no stamp.
    ConflictUnlessEqual(&'static str),
}

impl From<Ordering> for Verdict {
    fn from(order: Ordering) -> Self {
        match order {
            Ordering::Greater => Self::Newer,
            Ordering::Equal => Self::Repeated,
            Ordering::Less => Self::Older,
        }
    }
}

impl Tracking {
    pub(crate) fn verdict(&self, new: &Candidate, stored: &Found) -> Verdict {
        let (stamp, log) = Stamp::split(stored.position.as_deref().unwrap_or_default());
        let Some(old) = stamp else { return self.against_unstamped(new, stored.version.unwrap_or(0)) };

        if old.topic != new.stamp.topic {
            let is_newer_snapshot = new.stamp.snapshot > old.snapshot;
            return if is_newer_snapshot { Verdict::Newer } else { by_version(&new.stamp, &old) };
        }
        if old.snapshot != new.stamp.snapshot {
            return new.stamp.snapshot.cmp(&old.snapshot).into();
        }

        let is_same_partition = old.partition == new.stamp.partition;
        let by_offset = new.stamp.offset.cmp(&old.offset).into();

        // A change record may have come by another partition, but always follows the snapshot.
        let has_change = !log.is_empty() && !log.starts_with("- ");

        match (self.place(&new.stamp), self.place(&old)) {
            _ if is_same_partition && by_offset == Verdict::Repeated => Verdict::Repeated,
            (_, Place::Void) => Verdict::Newer,
            (Place::Inside(_), _) if has_change => Verdict::Older,
            (Place::Inside(_), _) if old.partition == Stamp::NO_PARTITION => Verdict::Newer,
            (Place::Inside(own), Place::Inside(other)) if own != other => own.cmp(&other).into(),
            _ if new.stamp.version.zip(old.version).is_some_and(|(own, other)| own != other) => {
                by_version(&new.stamp, &old)
            }
            (Place::Inside(_), Place::Inside(_)) if new.is_unique => Verdict::Conflict(SAME_KEY),
            _ if is_same_partition => by_offset,
            (Place::Inside(_), Place::After) => Verdict::Older,
            (Place::After, Place::Inside(_)) => Verdict::Newer,
            _ if old.partition == Stamp::NO_PARTITION => Verdict::Newer,
            _ => by_version(&new.stamp, &old),
        }
    }

    /// An item without a stamp has its offset or its version field as its version. Without a message key, it came from
    /// partition 0.
    fn against_unstamped(&self, new: &Candidate, stored_version: u64) -> Verdict {
        let stamp = &new.stamp;
        if stamp.snapshot > 0 {
            return Verdict::Newer;
        }

        let is_same_topic = self.unstamped_topic.as_ref().is_none_or(|topic| *topic == stamp.topic);
        let is_same_partition = is_same_topic && (new.has_message_key || stamp.partition == 0);
        match stamp.version.unwrap_or(stamp.offset).cmp(&stored_version) {
            Ordering::Equal if stamp.version.is_some() => Verdict::ConflictUnlessEqual(SAME_VERSION),
            Ordering::Equal => Verdict::ConflictUnlessEqual(UNORDERED),
            order if is_same_partition || stamp.version.is_some() => order.into(),
            _ => Verdict::Conflict(UNORDERED),
        }
    }
}

/// Decides between rows whose offsets do not compare.
fn by_version(new: &Stamp, old: &Stamp) -> Verdict {
    match new.version.zip(old.version).map(|(own, other)| own.cmp(&other)) {
        None => Verdict::Conflict(UNORDERED),
        Some(Ordering::Equal) => Verdict::Conflict(SAME_VERSION),
        Some(order) => order.into(),
    }
}

#[cfg(test)]
mod tests {
    use streaming_records::Marks;

    use super::*;

    fn stamp(snapshot: u64, partition: i32, offset: u64) -> Stamp {
        Stamp { topic: "t".to_owned(), snapshot, partition, offset, version: None }
    }

    /// Returns the state after messages, each given as its partition, its offset and its header.
    fn after(messages: &[(i32, u64, &str)]) -> Tracking {
        let mut tracking = Tracking::new(None, None);
        for (partition, offset, header) in messages {
            let (_, marks) = Marks::parse(header.as_bytes()).unwrap();
            tracking.record(&stamp(marks.position.snapshot, *partition, *offset), &marks);
        }
        tracking
    }

    fn verdict(tracking: &Tracking, new: Stamp, old: &Stamp) -> Verdict {
        let stored = Found { version: Some(1), position: Some(old.position("")), ..Found::default() };
        tracking.verdict(&Candidate { stamp: new, has_message_key: false, is_unique: true }, &stored)
    }

    #[test]
    fn a_newer_snapshot_wins_whatever_its_offset() {
        let tracking = after(&[(0, 90, "s 1 0"), (1, 3, "s 2 0")]);

        assert_eq!(verdict(&tracking, stamp(2, 1, 4), &stamp(1, 0, 99)), Verdict::Newer);
        assert_eq!(verdict(&tracking, stamp(1, 0, 99), &stamp(2, 1, 4)), Verdict::Older);
    }

    #[test]
    fn a_key_twice_in_a_snapshot_is_a_conflict_unless_that_has_started_again() {
        let once = after(&[(0, 0, "s 1 0")]);
        assert_eq!(verdict(&once, stamp(1, 0, 6), &stamp(1, 0, 2)), Verdict::Conflict(SAME_KEY));
        assert_eq!(verdict(&once, stamp(1, 0, 2), &stamp(1, 0, 2)), Verdict::Repeated);

        let twice = after(&[(0, 0, "s 1 0"), (0, 5, "s 1 0")]);
        assert_eq!(verdict(&twice, stamp(1, 0, 6), &stamp(1, 0, 2)), Verdict::Newer);
        assert!(twice.is_lacking(&stamp(1, 0, 9), &stamp(1, 0, 2)));
    }

    #[test]
    fn offsets_of_two_partitions_are_not_compared() {
        let tracking = after(&[]);
        assert_eq!(verdict(&tracking, stamp(0, 1, 9), &stamp(0, 2, 3)), Verdict::Conflict(UNORDERED));
    }

    #[test]
    fn an_end_without_its_start_makes_no_snapshot_whole() {
        let tracking = after(&[(0, 0, "s 1 0 end"), (1, 7, "s 1 4 end")]);
        assert!(!tracking.has_all_partitions(&stamp(1, 1, 7), 2));
    }
}
