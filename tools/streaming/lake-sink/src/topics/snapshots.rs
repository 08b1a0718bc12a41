//! Finds the snapshots of a topic that have ended in all its partitions.
//!
//! From the start of a snapshot on, a partition is only searched for marks. Once a snapshot is complete, its messages
//! are read a second time and loaded. So an abandoned one costs no write, and of several only the last is loaded.

use std::collections::BTreeMap;
use std::ops::Range;

use streaming_records::Marks;

/// What to do with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// It follows the rows of the table.
    Follow,
    /// It belongs to the snapshot that is being loaded.
    Load,
    /// It is skipped for now, and read again later unless a snapshot takes its place.
    Defer,
}

/// The offsets of a snapshot's messages, by partition.
pub(super) type Ranges = BTreeMap<i32, Range<i64>>;

/// The marks of a partition whose messages are deferred.
#[derive(Default)]
struct Search {
    /// The offset of the first deferred message.
    first_offset: i64,
    /// The ID and the first offset of the snapshot that has started last, until it ends.
    open: Option<(u64, i64)>,
    /// The snapshots that have ended, by their ID.
    ended: BTreeMap<u64, Range<i64>>,
    /// The error if no snapshot starts.
    failure: Option<cli::Error>,
}

impl Search {
    fn observe(&mut self, offset: i64, marks: &Marks) {
        let id = marks.position.snapshot;
        if marks.position.starts_snapshot() {
            self.ended.remove(&id);
            self.open = Some((id, offset));
            self.failure = None;
        }
        if marks.ends_snapshot
            && let Some((_, start)) = self.open.take_if(|(open_id, _)| *open_id == id)
        {
            self.ended.insert(id, start..offset + 1);
        }
    }
}

#[derive(Default)]
enum Phase {
    /// No complete snapshot is known.
    #[default]
    Searching,
    /// A complete snapshot is known. The partitions are first read up to these end offsets, since a later snapshot or
    /// a repeated start may replace it.
    Confirming(BTreeMap<i32, i64>),
    /// `remaining` has the messages of `ranges` that have not been read again.
    Loading { ranges: Ranges, remaining: Ranges },
}

/// The next step of a topic's reader.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Go on reading.
    Continue,
    /// Pass the end offsets of the partitions to [`Snapshots::confirm_until`].
    Confirm,
    /// Start a snapshot, and read these messages again.
    Load(Ranges),
    /// Commit the snapshot, and read on from the ends of these ranges.
    Commit(Ranges),
}

/// The state of one topic.
pub(super) struct Snapshots {
    /// `None` for a partition whose messages follow the table's rows.
    partitions: BTreeMap<i32, Option<Search>>,
    phase: Phase,
}

impl Snapshots {
    pub(super) fn new(partitions: impl Iterator<Item = i32>) -> Self {
        Self { partitions: partitions.map(|partition| (partition, None)).collect(), phase: Phase::default() }
    }

    /// Defers a partition's messages from `offset` on, because only a snapshot can make the table right.
    pub(super) fn require_snapshot(&mut self, partition: i32, offset: i64, failure: Option<cli::Error>) {
        self.partitions
            .insert(partition, Some(Search { first_offset: offset, failure, ..Search::default() }));
    }

    /// Takes the error of a partition that was read to its end without finding the snapshot that it needs.
    pub(super) fn take_failure(&mut self, partition: i32) -> Option<cli::Error> {
        self.partitions.get_mut(&partition)?.as_mut()?.failure.take()
    }

    /// Returns the offset from which the table lacks a partition's messages; `None` unless they are deferred.
    pub(super) fn deferred_from(&self, partition: i32) -> Option<i64> {
        Some(self.partitions.get(&partition)?.as_ref()?.first_offset)
    }

    /// Whether no complete snapshot waits to be loaded.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self.phase, Phase::Searching) && self.last_complete().is_none()
    }

    /// Notes a message's marks, and returns what to do with it.
    #[inline]
    pub(super) fn route(&mut self, partition: i32, offset: i64, marks: Option<&Marks>) -> Route {
        if let Phase::Loading { remaining, .. } = &mut self.phase {
            let Some(range) = remaining.get_mut(&partition).filter(|range| range.contains(&offset)) else {
                return Route::Defer;
            };
            range.start = offset + 1;
            return Route::Load;
        }

        let search = self.partitions.entry(partition).or_default();
        if search.is_none() && marks.is_some_and(|marks| marks.position.starts_snapshot()) {
            *search = Some(Search { first_offset: offset, ..Search::default() });
        }

        let Some(search) = search else { return Route::Follow };
        if let Some(marks) = marks {
            search.observe(offset, marks);
        }
        Route::Defer
    }

    /// Returns the next step. `has_reached` tells whether a partition has been read up to an offset.
    pub(super) fn advance(&mut self, has_reached: impl Fn(i32, i64) -> bool) -> Action {
        match &self.phase {
            Phase::Searching if self.last_complete().is_some() => Action::Confirm,
            Phase::Confirming(ends) if ends.iter().all(|(partition, end)| has_reached(*partition, *end)) => {
                let Some(ranges) = self.last_complete() else {
                    self.phase = Phase::Searching;
                    return Action::Continue;
                };
                self.phase = Phase::Loading { ranges: ranges.clone(), remaining: ranges.clone() };
                Action::Load(ranges)
            }
            Phase::Loading { ranges, remaining } if remaining.values().all(Range::is_empty) => {
                let ranges = ranges.clone();
                *self = Self::new(ranges.keys().copied());
                Action::Commit(ranges)
            }
            _ => Action::Continue,
        }
    }

    pub(super) fn confirm_until(&mut self, end_offsets: BTreeMap<i32, i64>) {
        self.phase = Phase::Confirming(end_offsets);
    }

    /// Returns the last snapshot that has ended in all partitions.
    fn last_complete(&self) -> Option<Ranges> {
        let ranges_of = |id: &u64| {
            let range = |search: &Option<Search>| search.as_ref()?.ended.get(id).cloned();
            self.partitions.iter().map(|(partition, search)| Some((*partition, range(search)?))).collect()
        };
        self.partitions.values().next()?.as_ref()?.ended.keys().rev().find_map(ranges_of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads partitions to their end as the reader does. Each message is `SNAPSHOT NUMBER[ end]`. Returns the
    /// offsets of the messages that the table has then, by partition.
    fn stored_offsets(partitions: &[&[&str]]) -> Vec<Vec<i64>> {
        let mut snapshots = Snapshots::new((0..).take(partitions.len()));
        let mut next_offsets = vec![0; partitions.len()];
        let mut table = vec![Vec::new(); partitions.len()];

        loop {
            for ((partition, index), messages) in (0..).zip(0..).zip(partitions) {
                for (offset, text) in
                    (0..).zip(*messages).skip_while(|(offset, _)| *offset < next_offsets[index])
                {
                    let (_, marks) = Marks::parse(format!("p.s {text}").as_bytes()).unwrap();
                    if snapshots.route(partition, offset, Some(&marks)) != Route::Defer {
                        table[index].push(offset);
                    }
                }
            }

            next_offsets.fill(i64::MAX);

            match snapshots.advance(|_, _| true) {
                Action::Continue => return table,
                Action::Confirm => snapshots.confirm_until(BTreeMap::new()),
                Action::Load(ranges) => {
                    table.fill(Vec::new());
                    next_offsets = ranges.values().map(|range| range.start).collect();
                }
                Action::Commit(ranges) => next_offsets = ranges.values().map(|range| range.end).collect(),
            }
        }
    }

    #[test]
    fn the_last_complete_snapshot_replaces_earlier_rows_and_later_ones_follow() {
        let first = ["1 7", "2 0", "2 1 end", "2 2", "3 0", "3 1 end", "3 2"];
        let second = ["2 0 end", "3 0 end"];
        assert_eq!(stored_offsets(&[&first, &second]), [vec![4, 5, 6], vec![1]]);
    }

    #[test]
    fn a_snapshot_that_has_not_ended_in_one_partition_changes_nothing() {
        let first = ["1 0 end", "1 1", "2 0", "2 1 end"];
        let second = ["1 0 end", "1 2", "2 0", "2 1"];
        assert_eq!(stored_offsets(&[&first, &second]), [vec![0, 1], vec![0, 1]]);
        assert_eq!(stored_offsets(&[&["1 5", "2 0 end"], &["1 6"]]), [vec![0], vec![0]]);
    }

    #[test]
    fn an_abandoned_snapshot_is_skipped() {
        let first = ["1 0", "1 1 end", "2 0", "2 1 end"];
        let second = ["1 0", "1 1", "2 0 end"];
        assert_eq!(stored_offsets(&[&first, &second]), [vec![2, 3], vec![2]]);
    }

    #[test]
    fn a_repeated_start_begins_the_snapshot_again() {
        let second = ["1 0", "1 1", "1 0", "1 1 end"];
        assert_eq!(stored_offsets(&[&["1 0 end", "1 0", "1 1 end"], &second]), [vec![1, 2], vec![2, 3]]);
        assert_eq!(stored_offsets(&[&["1 0 end", "1 0"], &second]), [Vec::<i64>::new(), Vec::new()]);
    }

    #[test]
    fn a_gap_fails_only_if_no_snapshot_starts_after_it() {
        for (header, has_failure) in [("p.s 1 5 end", true), ("p.s 2 0", false)] {
            let mut snapshots = Snapshots::new(0..1);
            snapshots.require_snapshot(0, 3, Some(cli::Error::invalid("reading", "a gap")));
            let (_, marks) = Marks::parse(header.as_bytes()).unwrap();

            assert_eq!(snapshots.route(0, 9, Some(&marks)), Route::Defer);
            assert!(snapshots.is_settled());
            assert_eq!(snapshots.take_failure(0).is_some(), has_failure);
        }
    }
}
