//! Orders an update that changes a message key among the changes of two partitions.
//!
//! If a delete and an insert would lose values, kafka-relay writes the whole update to the partitions of both
//! keys. It must follow the earlier changes of both, and precede their later ones. So the partition that delivers
//! it first waits for the other one, and the update is applied once. Both were written in one order, so waiting
//! partitions never form a cycle.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use message::change::{self, Op};

use crate::row::{BufferedRow, Row};

/// The limits beyond which an update is applied without its other copy, which retention may have deleted.
const MAX_WAITING_BYTES: usize = 256 << 20;
const MAX_WAIT: Duration = Duration::from_mins(10);

/// The rows that wait, by partition.
#[derive(Default)]
pub(super) struct KeyMoves {
    queues: BTreeMap<String, VecDeque<Waiting>>,
    bytes: usize,
}

struct Waiting {
    row: BufferedRow,
    is_copy: bool,
    since: Instant,
}

/// Rows that no longer have to wait.
pub(super) enum Release {
    Row(BufferedRow),
    /// Both copies of an update.
    Pair(Box<[BufferedRow; 2]>),
    /// A copy whose twin has not arrived.
    Unpaired(BufferedRow),
}

fn is_copy(row: &Row) -> bool {
    let has_key_header = |line: &[u8]| {
        let names: [&[u8]; 2] = [b"__debezium.oldkey", b"__debezium.newkey"];
        message::read(line)
            .is_ok_and(|message| message.headers.iter().any(|(name, _)| names.contains(&&**name)))
    };
    change::read(row.value).is_some_and(|change| change.op == Op::Update)
        && has_key_header(&row.origin.bytes())
}

impl KeyMoves {
    pub(super) fn is_waiting(&self, partition: &str) -> bool {
        self.queues.contains_key(partition)
    }

    /// Keeps a message if it is a copy of such an update, or follows one that waits. Returns whether it did.
    pub(super) fn hold(&mut self, partition: &str, row: &Row) -> bool {
        let is_copy = is_copy(row);
        if !is_copy && !self.is_waiting(partition) {
            return false;
        }
        self.bytes += row.value.len();
        let waiting = Waiting { row: BufferedRow::new(partition, row), is_copy, since: Instant::now() };
        self.queues.entry(partition.to_owned()).or_default().push_back(waiting);
        true
    }

    /// Returns the next rows to write. At the end of the input, nothing waits.
    pub(super) fn release(&mut self, is_at_end: bool) -> Option<Release> {
        let heads = || self.queues.iter().map(|(partition, queue)| (partition, &queue[0]));
        if let Some((partition, _)) = heads().find(|(_, head)| !head.is_copy) {
            return self.pop(&partition.clone()).map(Release::Row);
        }

        for (partition, queue) in &self.queues {
            let is_twin =
                |other: &Waiting| other.is_copy && other.row.as_row().value == queue[0].row.as_row().value;
            let in_same_partition = queue.get(1).filter(|next| is_twin(next)).map(|_| partition);
            let twin_partition = in_same_partition.or(heads()
                .find(|(other, head)| *other != partition && is_twin(head))
                .map(|(other, _)| other));
            if let Some(twin_partition) = twin_partition.cloned() {
                let first = self.pop(&partition.clone())?;
                return Some(Release::Pair(Box::new([first, self.pop(&twin_partition)?])));
            }
        }

        let (partition, oldest) = heads().min_by_key(|(_, head)| head.since)?;
        if is_at_end || self.bytes > MAX_WAITING_BYTES || oldest.since.elapsed() > MAX_WAIT {
            return self.pop(&partition.clone()).map(Release::Unpaired);
        }
        None
    }

    fn pop(&mut self, partition: &str) -> Option<BufferedRow> {
        let queue = self.queues.get_mut(partition)?;
        let row = queue.pop_front()?.row;
        if queue.is_empty() {
            self.queues.remove(partition);
        }
        self.bytes -= row.as_row().value.len();
        Some(row)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use lake::RowIdentity;

    use super::*;
    use crate::row::RowOrigin;

    /// Offers the message `number`, and returns the numbers that can now be written.
    fn offer(moves: &mut KeyMoves, partition: &str, number: u64, is_copy: bool) -> Vec<u64> {
        let value = format!(r#"{{"record":"row_change","op":"u","after":{{"id":{number}}}}}"#);
        let headers = if is_copy { r#"[["__debezium.oldkey","{}"]]"# } else { "[]" };
        let line = format!(r#"{{"record":"message","headers":{headers},"value":{value}}}"#);
        let origin = RowOrigin::Line { bytes: line.as_bytes(), name: "" };
        let row =
            Row { offset: 0, number, origin, identity: RowIdentity::Line(None), value: value.as_bytes() };
        if !moves.hold(partition, &row) {
            return vec![number];
        }

        let number_of = |release| match release {
            Release::Row(row) | Release::Unpaired(row) => row.as_row().number,
            Release::Pair(rows) => rows[0].as_row().number,
        };
        std::iter::from_fn(|| moves.release(false)).map(number_of).collect()
    }

    #[test]
    fn an_update_in_two_partitions_is_applied_once_between_the_changes_of_both() {
        let mut moves = KeyMoves::default();
        let arrivals = [
            ("b", 2, true),
            ("b", 3, false),
            ("b", 4, true),
            ("b", 4, true),
            ("a", 1, false),
            ("a", 2, true),
        ];

        let written: Vec<_> = arrivals
            .into_iter()
            .flat_map(|(partition, number, is_copy)| offer(&mut moves, partition, number, is_copy))
            .collect();
        assert_eq!((written, moves.is_empty(), moves.bytes), (vec![1, 2, 3, 4], true, 0));
        assert!(offer(&mut moves, "a", 5, true).is_empty());
        assert!(matches!(moves.release(true), Some(Release::Unpaired(_))));
    }
}
