//! Reads the committed messages by the rules of db-capture(1), with none of the product's code.

use std::collections::BTreeMap;

use serde_json::Value;

use super::kafka::{Cluster, Message};

type Rows = BTreeMap<i64, i64>;

/// Returns the snapshot, the number, and whether the message is an end.
fn marks(message: &Message) -> (u64, u64, bool) {
    let words: Vec<_> = message.position.split(' ').collect();
    assert_eq!(words[0], "p.s");
    (words[1].parse().unwrap(), words[2].parse().unwrap(), words.get(3) == Some(&"end"))
}

/// Returns the operation of a message, and its row. A plain row is an insert.
fn change(message: &Message) -> Option<(String, Value)> {
    let value: Value = serde_json::from_str(message.value.as_ref()?).unwrap();
    Some(match value["op"].as_str() {
        None => ("c".to_owned(), value),
        Some("d") => ("d".to_owned(), value["before"].clone()),
        Some(op) => (op.to_owned(), value["after"].clone()),
    })
}

/// Returns the rows that a store has after all messages.
pub(super) fn read_copy(cluster: &Cluster) -> Rows {
    let (snapshots, rows): (Vec<_>, Vec<_>) =
        cluster.partitions.iter().map(|messages| read_partition(messages)).unzip();
    assert!(
        snapshots.iter().all(|id| *id == snapshots[0]),
        "the partitions end in the snapshots {snapshots:?}"
    );
    rows.into_iter().flatten().collect()
}

/// Returns the last snapshot that was marked, and the rows.
fn read_partition(messages: &[Message]) -> (Option<u64>, Rows) {
    let mut rows = Rows::new();
    let mut last_snapshot = None;
    let mut is_in_snapshot = false;
    for message in messages {
        let (snapshot, number, is_end) = marks(message);
        if number == 0 {
            assert!(Some(snapshot) > last_snapshot, "snapshot {snapshot} starts twice");
            last_snapshot = Some(snapshot);
            is_in_snapshot = true;
            rows.clear();
        }

        if let Some((op, row)) = change(message)
            && op != "t"
        {
            let id = row["id"].as_i64().unwrap();
            let had_row =
                if op == "d" { rows.remove(&id) } else { rows.insert(id, row["v"].as_i64().unwrap()) }
                    .is_some();
            assert_eq!(had_row, op == "u" || op == "d", "`{op}` of row {id} at {}", message.position);
        }

        if is_end {
            assert!(is_in_snapshot && Some(snapshot) == last_snapshot, "{} has no start", message.position);
            is_in_snapshot = false;
        }
    }

    assert!(!is_in_snapshot, "the last snapshot has no end");
    (last_snapshot, rows)
}

/// The sinks of a capture take a missing number for a lost message.
pub(super) fn assert_no_number_is_missing(cluster: &Cluster, context: &str) {
    for [earlier, message] in cluster.partitions[0].array_windows() {
        let (earlier_snapshot, earlier_number, _) = marks(earlier);
        let (snapshot, number, _) = marks(message);
        let expected = if snapshot == earlier_snapshot { earlier_number + 1 } else { 0 };
        assert_eq!(number, expected, "{context}");
    }
}

/// Returns the ID of each row that a window would count, in order.
pub(super) fn inserted_ids(cluster: &Cluster) -> Vec<i64> {
    let changes = cluster.partitions.iter().flatten().filter_map(change);
    let mut ids: Vec<_> = changes
        .filter(|(op, _)| op == "c" || op == "r")
        .map(|(_, row)| row["id"].as_i64().unwrap())
        .collect();
    ids.sort_unstable();
    ids
}
