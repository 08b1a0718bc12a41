//! The fetch state and the uncommitted progress of each partition of the source topic.

pub(super) struct Partition {
    pub(super) id: kafka::TopicPartition,
    /// The offset at which `--until` stops reading; `None` if it sets no end offset.
    pub(super) end_offset: Option<i64>,
    /// The offset of the next message.
    pub(super) next_offset: i64,
    fetch_state: FetchState,
    uncommitted: Uncommitted,
}

/// The consumer's relation to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchState {
    /// The partition is not in the consumer's assignment.
    Unassigned,
    /// The partition is assigned and may have unread messages.
    Fetching,
    /// The partition is assigned, and no message has arrived since its last end-of-partition event.
    CaughtUp,
}

/// The progress in one partition since the last commit.
enum Uncommitted {
    Nothing,
    /// The offset must be committed although no message was read: it is a start offset, or it has moved
    /// past transaction markers.
    Offset,
    /// The messages in this offset range were read.
    Messages(kafka::OffsetRange),
}

impl Partition {
    pub(super) fn new(id: kafka::TopicPartition, end_offset: Option<i64>) -> Self {
        Self {
            id,
            end_offset,
            next_offset: 0,
            fetch_state: FetchState::Unassigned,
            uncommitted: Uncommitted::Nothing,
        }
    }

    pub(super) fn is_assigned(&self) -> bool {
        self.fetch_state != FetchState::Unassigned
    }

    /// Whether the partition has been read up to its end offset.
    pub(super) fn is_done(&self) -> bool {
        self.end_offset.is_some_and(|end| self.next_offset >= end)
    }

    /// Whether the broker should be sending messages, so that silence counts as a stall.
    pub(super) fn expects_messages(&self) -> bool {
        self.fetch_state == FetchState::Fetching && !self.is_done()
    }

    pub(super) fn needs_commit(&self) -> bool {
        !matches!(self.uncommitted, Uncommitted::Nothing)
    }

    /// Returns the partition with its next offset, as an entry of an offset map.
    pub(super) fn position(&self) -> (kafka::TopicPartition, i64) {
        (self.id.clone(), self.next_offset)
    }

    /// Starts fetching at `offset`. With `should_commit`, the next commit includes that offset.
    pub(super) fn assign(&mut self, offset: i64, should_commit: bool) {
        self.next_offset = offset;
        self.fetch_state = FetchState::Fetching;
        self.uncommitted = if should_commit { Uncommitted::Offset } else { Uncommitted::Nothing };
    }

    /// Unassigns the partition and keeps its uncommitted progress.
    pub(super) fn unassign(&mut self) {
        self.fetch_state = FetchState::Unassigned;
    }

    /// Unassigns the partition and discards its uncommitted progress.
    pub(super) fn abandon(&mut self) {
        self.unassign();
        self.uncommitted = Uncommitted::Nothing;
    }

    pub(super) fn accepts(&self, offset: i64) -> bool {
        self.is_assigned() && self.end_offset.is_none_or(|end| offset < end)
    }

    /// Advances to the end offset, if there is one, after a message that is not relayed.
    pub(super) fn skip_to_end(&mut self) {
        if let Some(end) = self.end_offset {
            self.next_offset = self.next_offset.max(end);
        }
    }

    /// Records that the accepted message at `offset` was relayed or rejected.
    #[inline]
    pub(super) fn record_message(&mut self, offset: i64) {
        self.next_offset = offset + 1;
        self.fetch_state = FetchState::Fetching;
        if let Uncommitted::Messages(range) = &mut self.uncommitted {
            range.last = offset;
            range.count += 1;
        } else {
            self.uncommitted =
                Uncommitted::Messages(kafka::OffsetRange { first: offset, last: offset, count: 1 });
        }
    }

    /// Records an end-of-partition event, whose `offset` is past any trailing transaction markers.
    pub(super) fn record_eof(&mut self, offset: i64) {
        if !self.is_assigned() {
            return;
        }
        self.fetch_state = FetchState::CaughtUp;
        if self.next_offset < offset {
            self.next_offset = offset;
            if !self.needs_commit() {
                self.uncommitted = Uncommitted::Offset;
            }
        }
    }

    /// Records the end offset that the brokers report. Messages before it are expected.
    pub(super) fn record_end(&mut self, end_offset: i64) {
        if self.fetch_state == FetchState::CaughtUp && self.next_offset < end_offset {
            self.fetch_state = FetchState::Fetching;
        }
    }

    /// Clears the uncommitted progress, and returns the offset range of its messages.
    pub(super) fn mark_committed(&mut self) -> Option<kafka::OffsetRange> {
        match std::mem::replace(&mut self.uncommitted, Uncommitted::Nothing) {
            Uncommitted::Messages(range) => Some(range),
            Uncommitted::Nothing | Uncommitted::Offset => None,
        }
    }
}

#[inline]
pub(super) fn find_partition(partitions: &mut [Partition], number: i32) -> Option<&mut Partition> {
    partitions.get_mut(usize::try_from(number).ok()?)
}

/// Extends `partitions` to include `ids`: the topic may have gained partitions since the run started.
pub(super) fn add_missing_partitions(partitions: &mut Vec<Partition>, ids: &[kafka::TopicPartition]) {
    // All messages of a new partition are later than the end that `--until` fixed at the start.
    let end_offset = partitions.first().and_then(|partition| partition.end_offset).map(|_| 0);
    for id in ids {
        while let Ok(number) = i32::try_from(partitions.len())
            && number <= id.partition
        {
            partitions.push(Partition::new(kafka::TopicPartition::new(&id.topic, number), end_offset));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: i32) -> kafka::TopicPartition {
        kafka::TopicPartition::new("V", number)
    }

    #[test]
    fn new_partitions_are_read_only_if_the_run_has_no_end_offsets() {
        let mut partitions = vec![Partition::new(id(0), None)];
        add_missing_partitions(&mut partitions, &[id(3), id(0)]);
        assert!(partitions.iter().zip(0..).all(|(partition, number)| partition.id == id(number)));
        assert_eq!((partitions.len(), partitions[3].is_done()), (4, false));
        let mut partitions = vec![Partition::new(id(0), Some(7))];
        add_missing_partitions(&mut partitions, &[id(1)]);
        assert!(partitions[1].is_done() && !partitions[0].is_done());
    }

    #[test]
    fn end_of_partition_skips_transaction_markers_and_keeps_the_message_range() {
        let mut partition = Partition::new(id(0), None);
        partition.assign(5, false);
        partition.record_message(5);
        partition.record_message(6);
        partition.record_eof(8);
        assert_eq!((partition.next_offset, partition.expects_messages()), (8, false));
        let range = partition.mark_committed().unwrap();
        assert_eq!((range.first, range.last, range.count, partition.needs_commit()), (5, 6, 2, false));
        partition.record_eof(9);
        assert!(partition.needs_commit() && partition.mark_committed().is_none());
    }

    #[test]
    fn end_of_partition_does_not_assign_a_revoked_partition() {
        let mut partition = Partition::new(id(0), None);
        partition.assign(5, true);
        partition.abandon();
        partition.record_eof(8);
        assert!(!partition.is_assigned() && !partition.needs_commit() && !partition.accepts(8));
    }
}
