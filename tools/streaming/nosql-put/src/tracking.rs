//! Orders the rows of a key by the messages that they came from, where an offset alone cannot.
//!
//! That is so for a topic with marks, whose snapshots replace each other, and for one that may have a key in several
//! partitions. Each item of such a table has a [`Stamp`]. [`Tracking`] is the table's state: how far each snapshot has
//! come in each partition. `verdict` decides between two rows of a key.
//!
//! Marks are the headers that show where a snapshot starts and ends in a partition. A snapshot is whole once it has
//! ended in all partitions. The sweep then deletes the rows that it lacks. Snapshot 0 stands for no snapshot.

mod stamp;
mod verdict;

use std::collections::BTreeMap;

use change_merge::{State, StateError};
use serde::{Deserialize, Serialize};
use streaming_records::Marks;

pub(crate) use self::stamp::Stamp;
pub(crate) use self::verdict::{Candidate, Verdict};

/// Version 1 is a bare [`State`], which releases that know no stamps read.
const FORMAT_VERSION: u64 = 2;

/// The most snapshots that are remembered while none becomes whole.
const MAX_SNAPSHOTS: usize = 32;

/// The state of a table whose items have stamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tracking {
    version: u64,
    /// The state of the change records without marks, which also has the numbers of the batches.
    log: Option<String>,
    /// Whether such records were applied.
    pub(crate) has_unmarked_changes: bool,
    /// The topic of the items without a stamp, if that is known.
    unstamped_topic: Option<String>,
    topics: BTreeMap<String, Topic>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Topic {
    /// The last snapshot that has removed the keys that it lacks. No earlier message counts.
    whole: u64,
    /// The offset of the first message with marks, by partition.
    first_offsets: BTreeMap<i32, u64>,
    /// That snapshot and the later ones, by ID.
    snapshots: BTreeMap<u64, Snapshot>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Snapshot {
    partitions: BTreeMap<i32, Attempt>,
    /// Whether the keys that the last attempts lack are removed.
    is_swept: bool,
    /// The state of the change records that follow it. Their positions do not compare with those of another snapshot.
    log: Option<String>,
}

/// The last start of a snapshot in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    /// The number of starts so far.
    number: u32,
    /// The offsets of the first and the last message.
    start: u64,
    end: Option<u64>,
}

/// The place of a message in relation to its snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A later start in its partition, or a later snapshot that is whole, has made it void.
    Void,
    /// It is a row of the attempt with this number.
    Inside(u32),
    /// It follows the snapshot.
    After,
}

impl Tracking {
    /// Starts to track a table. `log` is the state of the change records that it has.
    pub(crate) fn new(log: Option<String>, unstamped_topic: Option<String>) -> Self {
        Self {
            version: FORMAT_VERSION,
            has_unmarked_changes: log.is_some(),
            log,
            unstamped_topic,
            ..Self::default()
        }
    }

    /// Parses a stored state. Returns `None` for that of a table without stamps.
    pub(crate) fn from_json(text: &str) -> Result<Option<Self>, StateError> {
        let json: serde_json::Value = serde_json::from_str(text).map_err(|_| StateError::Damaged)?;
        match json["version"].as_u64() {
            Some(FORMAT_VERSION) => serde_json::from_value(json).map_err(|_| StateError::Damaged),
            Some(version) if version > FORMAT_VERSION => Err(StateError::Newer(version)),
            _ => Ok(None),
        }
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Whether marks of this topic were recorded.
    pub(crate) fn has_marks(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    /// Returns the snapshot to which a message without marks belongs: none, unless it follows one with marks.
    pub(crate) fn snapshot_of_unmarked(&self, stamp: &Stamp) -> u64 {
        let Some(topic) = self.topics.get(&stamp.topic) else { return 0 };
        match topic.first_offsets.get(&stamp.partition) {
            Some(first) if stamp.offset > *first => topic.snapshots.keys().last().copied().unwrap_or(0),
            _ => 0,
        }
    }

    /// Records the marks of a message. Repeated messages change nothing.
    pub(crate) fn record(&mut self, stamp: &Stamp, marks: &Marks) {
        if !self.topics.contains_key(&stamp.topic) {
            self.topics.insert(stamp.topic.clone(), Topic::default());
        }

        let topic = self.topics.get_mut(&stamp.topic).filter(|topic| stamp.snapshot >= topic.whole);
        let Some(topic) = topic else { return };

        let first_offset = topic.first_offsets.entry(stamp.partition).or_insert(stamp.offset);
        *first_offset = stamp.offset.min(*first_offset);
        topic.snapshots.entry(stamp.snapshot).or_default().record(stamp, marks);
        if topic.snapshots.len() > MAX_SNAPSHOTS {
            topic.snapshots.pop_first();
        }
    }

    pub(crate) fn place(&self, stamp: &Stamp) -> Place {
        let Some(topic) = self.topics.get(&stamp.topic) else { return Place::After };
        if stamp.snapshot < topic.whole {
            return Place::Void;
        }

        match topic
            .snapshots
            .get(&stamp.snapshot)
            .and_then(|snapshot| snapshot.partitions.get(&stamp.partition))
        {
            Some(attempt) if stamp.offset < attempt.start => Place::Void,
            Some(attempt) if attempt.end.is_none_or(|end| stamp.offset <= end) => {
                Place::Inside(attempt.number)
            }
            _ => Place::After,
        }
    }

    fn snapshot(&self, stamp: &Stamp) -> Option<&Snapshot> {
        self.topics.get(&stamp.topic)?.snapshots.get(&stamp.snapshot)
    }

    /// Whether a message's snapshot has ended wherever it has started, and its sweep is not done.
    pub(crate) fn may_be_whole(&self, stamp: &Stamp) -> bool {
        let has_ended =
            |snapshot: &Snapshot| snapshot.partitions.values().all(|attempt| attempt.end.is_some());
        self.snapshot(stamp).is_some_and(|snapshot| !snapshot.is_swept && has_ended(snapshot))
    }

    /// Whether a message's snapshot has started in each of `partition_count` partitions.
    pub(crate) fn has_all_partitions(&self, stamp: &Stamp, partition_count: usize) -> bool {
        self.snapshot(stamp).is_some_and(|snapshot| snapshot.partitions.len() >= partition_count)
    }

    /// Whether the whole snapshot of the message `whole` lacks the row that has this stamp.
    pub(crate) fn is_lacking(&self, whole: &Stamp, stored: &Stamp) -> bool {
        stored.topic == whole.topic && (stored.snapshot < whole.snapshot || self.place(stored) == Place::Void)
    }

    /// Records that the keys which a message's snapshot lacks are removed.
    pub(crate) fn finish_sweep(&mut self, stamp: &Stamp) {
        let Some(topic) = self.topics.get_mut(&stamp.topic) else { return };
        topic.whole = topic.whole.max(stamp.snapshot);
        topic.snapshots = topic.snapshots.split_off(&topic.whole);

        if let Some(snapshot) = topic.snapshots.get_mut(&stamp.snapshot) {
            snapshot.is_swept = true;
        }
    }

    /// Returns the state of the change records that belong to a message's snapshot, if any were applied.
    pub(crate) fn log(&self, stamp: &Stamp) -> Result<Option<State>, StateError> {
        let json = match stamp.snapshot {
            0 => self.log.as_deref(),
            _ => self.snapshot(stamp).and_then(|snapshot| snapshot.log.as_deref()),
        };
        json.map(State::from_json).transpose()
    }

    pub(crate) fn set_log(&mut self, stamp: &Stamp, state: &State) {
        if stamp.snapshot == 0 {
            self.log = Some(state.to_json());
        } else {
            let topic = self.topics.entry(stamp.topic.clone()).or_default();
            topic.snapshots.entry(stamp.snapshot).or_default().log = Some(state.to_json());
        }
    }
}

impl Snapshot {
    fn record(&mut self, stamp: &Stamp, marks: &Marks) {
        let former = self.partitions.get(&stamp.partition);
        if marks.position.starts_snapshot() && former.is_none_or(|former| former.start < stamp.offset) {
            let number = former.map_or(0, |former| former.number) + 1;
            self.partitions.insert(stamp.partition, Attempt { number, start: stamp.offset, end: None });
            self.is_swept = false;
        }

        // An end whose start was never read does not count, since rows before it may be missing.
        if marks.ends_snapshot
            && let Some(attempt) = self.partitions.get_mut(&stamp.partition)
            && attempt.start <= stamp.offset
        {
            attempt.end.get_or_insert(stamp.offset);
        }
    }
}
