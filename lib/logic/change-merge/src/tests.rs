//! Sends the changes of a model table through partitions, replays and crashes, and compares the target with it.

use std::collections::{BTreeMap, HashMap};

use message::change::{Decoder, Event, Position};
use proptest::prelude::*;
use records::RowError;
use serde_json::{Value, json};

use crate::{Line, Merger, State, Stored, Target, Version, Write, copy_columns};

/// A target that writes one key at a time, and crashes after `writes_left`.
#[derive(Default)]
struct Memory {
    keys: BTreeMap<u64, (String, Option<String>)>,
    state: Option<String>,
    writes_left: Option<usize>,
    rejected: Vec<String>,
    warnings: usize,
    accepts_gaps: bool,
}

struct Crash;

impl Memory {
    fn spend_write(&mut self) -> Result<(), Crash> {
        self.writes_left = self.writes_left.map(|left| left.checked_sub(1).ok_or(Crash)).transpose()?;
        Ok(())
    }

    fn rows(&self) -> BTreeMap<u64, Value> {
        let parse = |row: &String| serde_json::from_str(row).unwrap();
        self.keys.iter().filter_map(|(key, (_, row))| Some((*key, parse(row.as_ref()?)))).collect()
    }

    /// Applies records as one run that flushes after every `batch_size`.
    fn load(&mut self, records: &[Value], batch_size: usize) -> Result<(), Crash> {
        let mut merger = Merger::default();
        let mut decoder = Decoder::default();
        for (index, record) in records.iter().enumerate() {
            let text = record.to_string();
            let line = Line { input: 0, number: index as u64, text: text.as_bytes().into() };
            let key = |row: Option<&str>| serde_json::from_str::<Value>(row?).unwrap()["id"].as_u64();
            match decoder.decode_any(text.as_bytes()).unwrap().unwrap() {
                Event::Row(change) => {
                    let old_key = key(change.before.as_deref());
                    let new_key = key(change.after.as_deref());
                    merger.push_change(change, new_key.or(old_key).unwrap(), old_key, line);
                }
                Event::Truncate(truncate) => merger.push_truncate(truncate, line),
                Event::Tombstone { key: text } => merger.push_tombstone(key(Some(&text)).unwrap(), line),
                Event::Ignored => merger.counts(0).unchanged += 1,
            }

            if (index + 1) % batch_size == 0 {
                merger.flush(self, false)?;
            }
        }

        merger.flush(self, true)?;
        let counts = *merger.counts(0);
        let applied = counts.inserted + counts.updated + counts.deleted;
        assert_eq!(applied + counts.unchanged + counts.superseded + counts.rejected, records.len() as u64);
        Ok(())
    }

    fn loaded(records: &[Value], batch_size: usize) -> Self {
        let mut target = Self::default();
        assert!(target.load(records, batch_size).is_ok());
        target
    }
}

impl Target for Memory {
    type Key = u64;
    type Error = Crash;
    const IS_ATOMIC: bool = false;

    fn read_state(&mut self) -> Result<State, Crash> {
        Ok(self.state.as_deref().map_or_default(|text| State::from_json(text).unwrap()))
    }

    fn fetch(&mut self, keys: &[u64], _: &[u64]) -> Result<HashMap<u64, Stored>, Crash> {
        let stored = |(version, row): &(String, Option<String>)| Stored {
            version: version.parse().unwrap(),
            has_row: row.is_some(),
        };
        Ok(keys.iter().filter_map(|key| Some((*key, stored(self.keys.get(key)?)))).collect())
    }

    fn write(&mut self, mut writes: Vec<Write<u64>>, state: &State) -> Result<bool, Crash> {
        self.state = Some(state.to_json());
        let former = self.keys.clone();
        writes.sort_by_key(|write| (write.is_moved, write.key));
        for write in writes {
            self.spend_write()?;
            let row = write.row.map(|row| match row.base {
                Some((key, columns)) => copy_columns(&row.json, former[&key].1.as_ref().unwrap(), &columns),
                None => row.json.to_string(),
            });
            self.keys.insert(write.key, (write.version.to_string(), row));
        }

        Ok(true)
    }

    fn truncate(&mut self, position: &Position, state: &State) -> Result<(), Crash> {
        for (key, (version, _)) in self.keys.clone() {
            let version: Version = version.parse().unwrap();
            if version.is_truncated_by(position) {
                self.spend_write()?;
                self.keys.insert(key, (version.truncated(position).to_string(), None));
            }
        }
        self.state = Some(state.to_json());
        Ok(())
    }

    fn reject(&mut self, _: &Line, error: RowError) -> Result<(), Crash> {
        self.rejected.push(error.message);
        Ok(())
    }

    fn check_gap(&mut self, _: &str, _: &str) -> Result<(), Crash> {
        if self.accepts_gaps { Ok(()) } else { Err(Crash) }
    }

    fn warn(&mut self, _: &str, _: &str) {
        self.warnings += 1;
    }
}

fn record(op: &str, lsn: usize, before: Option<u64>, after: Value) -> Value {
    let is_partial = after.is_object() && after.get("long").is_none();
    let mut record = json!({
        "record": "row_change", "op": op, "before": before.map(|id| json!({"id": id})),
        "unchanged": if is_partial { vec!["long"] } else { vec![] },
        "src": {"table": "t", "lsn": format!("0/{lsn:X}"), "seq": (op != "r").then_some(1)},
    });
    record["after"] = after;
    record
}

/// The choices for one statement: its kind, two keys, and whether it leaves the long column alone.
type Statement = (u8, u64, u64, bool);

/// Returns the records of a snapshot and of the statements, and the table after them.
fn history(statements: &[Statement], omits_long_values: bool) -> (Vec<Value>, BTreeMap<u64, Value>) {
    let mut table: BTreeMap<_, _> = (0..3).map(|id| (id, json!({"id": id, "n": 0, "long": id}))).collect();
    let mut records: Vec<_> = table.values().map(|row| record("r", 1, None, row.clone())).collect();
    for (&(kind, id, other_id, keeps_long), lsn) in statements.iter().zip(2..) {
        let new_id =
            if kind < 8 && table.contains_key(&id) && !table.contains_key(&other_id) { other_id } else { id };
        let mut row = json!({"id": new_id, "n": lsn, "long": lsn * 10});

        match (kind, table.remove(&id)) {
            (19, _) => {
                table.clear();
                records.push(record("t", lsn, None, Value::Null));
            }
            (15.., Some(_)) => records.push(record("d", lsn, Some(id), Value::Null)),
            (_, old_row) => {
                let mut after = row.clone();
                if keeps_long
                    && omits_long_values
                    && let Some(old_row) = old_row.as_ref()
                {
                    row["long"] = old_row["long"].clone();
                    after.as_object_mut().unwrap().remove("long");
                }
                let op = if old_row.is_some() { "u" } else { "c" };
                records.push(record(op, lsn, Some(id).filter(|id| *id != new_id), after));
                table.insert(new_id, row);
            }
        }
    }

    (records, table)
}

/// Spreads records over three partitions by their new key, and reads those in the order of `turns`.
fn through_partitions(records: &[Value], turns: &[usize]) -> Vec<Value> {
    let partition_of =
        |record: &Value| record["after"]["id"].as_u64().or(record["before"]["id"].as_u64()).unwrap_or(0) % 3;
    interleave(records, &partition_of, turns)
}

fn interleave(records: &[Value], partition_of: &dyn Fn(&Value) -> u64, turns: &[usize]) -> Vec<Value> {
    let mut partitions = [0, 1, 2].map(|n| records.iter().filter(move |record| partition_of(record) == n));
    let mut arrived: Vec<_> = turns.iter().filter_map(|turn| partitions[*turn].next()).cloned().collect();
    arrived.extend(partitions.into_iter().flatten().cloned());
    arrived
}

fn statements() -> impl Strategy<Value = Vec<Statement>> {
    prop::collection::vec((0..20_u8, 0..6_u64, 0..6_u64, any::<bool>()), 0..40)
}

fn turns() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(0..3_usize, 0..40)
}

proptest! {
    #[test]
    fn partitions_and_replays_do_not_change_the_result(
        statements in statements(), turns in turns(), batch_size in 1..9_usize, replayed in 0..43_usize,
    ) {
        let (records, table) = history(&statements, false);
        let mut target = Memory::loaded(&through_partitions(&records, &turns), batch_size);
        prop_assert_eq!(&target.rows(), &table);
        prop_assert!(target.load(&records[..replayed.min(records.len())], batch_size).is_ok());
        prop_assert_eq!((target.rows(), target.rejected), (table, Vec::<String>::new()));
    }

    #[test]
    fn unchanged_columns_survive_a_crash_at_any_write(
        statements in statements(), batch_size in 1..50_usize, writes in 0..30_usize,
    ) {
        let (records, table) = history(&statements, true);
        let mut target = Memory { writes_left: Some(writes), ..Memory::default() };
        let _ = target.load(&records, batch_size);
        target.writes_left = None;
        prop_assert!(target.load(&records, batch_size + writes % 3).is_ok());
        prop_assert_eq!((target.rows(), target.rejected), (table, Vec::<String>::new()));
    }

    #[test]
    fn unchanged_columns_from_partitions_are_right_or_rejected(
        statements in statements(), turns in turns(), batch_size in 1..9_usize,
    ) {
        let (records, table) = history(&statements, true);
        let arrived = through_partitions(&records, &turns);
        let in_one_batch = Memory::loaded(&arrived, 100);
        prop_assert_eq!((&in_one_batch.rows(), in_one_batch.rejected), (&table, Vec::<String>::new()));
        let target = Memory::loaded(&arrived, batch_size);
        prop_assert!(target.rows() == table || !target.rejected.is_empty(), "{:?} from {}", target.rows(), json!(arrived));
    }

    #[test]
    fn unchanged_columns_from_a_topic_without_a_key_are_right_or_rejected(
        statements in statements(), turns in turns(), batch_size in 1..9_usize,
    ) {
        let keeps_key = |&(kind, id, other_id, keeps_long): &Statement| (kind.max(8), id % 2, other_id, keeps_long);
        let (records, table) = history(&statements.iter().map(keeps_key).collect::<Vec<_>>(), true);
        let (snapshot, changes) = records.split_at(3);
        let round_robin = |record: &Value| record["after"]["n"].as_u64().unwrap_or(0) % 3;
        let arrived = [snapshot, &interleave(changes, &round_robin, &turns)].concat();
        let target = Memory::loaded(&arrived, batch_size);
        prop_assert!(target.rows() == table || !target.rejected.is_empty(), "{:?} from {}", target.rows(), json!(arrived));
    }
}

fn row(id: u64, long: u64) -> Value {
    json!({"id": id, "long": long})
}

#[test]
fn a_change_follows_its_snapshot_although_its_position_is_lower() {
    let records = [record("r", 9, None, row(1, 1)), record("u", 8, None, row(1, 2))];
    let mut target = Memory::loaded(&records, 1);
    assert!(target.load(&records[..1], 1).is_ok());
    assert_eq!(target.rows()[&1], row(1, 2));
}

#[test]
fn a_second_snapshot_replaces_all_rows_only_after_a_truncate() {
    let first = [record("r", 1, None, row(1, 1)), record("r", 1, None, row(2, 1))];
    let mut truncate = record("t", 5, None, Value::Null);
    truncate["src"]["seq"] = Value::Null;
    let second = record("r", 5, None, row(2, 2));
    let target = Memory::loaded(&[&first[..], &[truncate, second.clone()]].concat(), 1);
    assert_eq!((target.rows(), target.warnings), (BTreeMap::from([(2, row(2, 2))]), 0));
    assert!(Memory::loaded(&first, 1).load(std::slice::from_ref(&second), 1).is_err());

    let earlier_truncate = record("t", 0, None, Value::Null);
    assert!(Memory::loaded(&first, 1).load(&[earlier_truncate, second], 2).is_err());
}

#[test]
fn a_second_snapshot_of_debezium_changes_nothing_until_gaps_are_accepted() {
    let read = |lsn: u64, row: Value| json!({"op": "r", "after": row, "source": {"lsn": lsn, "ts_ms": lsn}});
    let first = [read(1, row(1, 1)), read(1, row(2, 1))];
    let second = [read(5, row(2, 2))];
    let mut target = Memory::loaded(&first, 1);

    assert!(target.load(&first, 1).is_ok(), "a replay is no new snapshot");
    for _ in 0..2 {
        assert!(target.load(&second, 1).is_err());
        assert_eq!(target.rows(), BTreeMap::from([(1, row(1, 1)), (2, row(2, 1))]));
    }

    target.accepts_gaps = true;
    assert!(target.load(&second, 1).is_ok());
    target.accepts_gaps = false;
    assert!(target.load(&[read(5, row(3, 2))], 1).is_ok(), "a snapshot is accepted once");
    assert_eq!(target.rows(), BTreeMap::from([(1, row(1, 1)), (2, row(2, 2)), (3, row(3, 2))]));
}

#[test]
fn a_snapshot_from_a_server_with_a_shorter_log_is_rejected() {
    let mut target = Memory { accepts_gaps: true, ..Memory::default() };
    assert!(target.load(&[record("r", 9, None, row(1, 1)), record("r", 2, None, row(1, 2))], 1).is_ok());
    assert!(target.rejected[0].contains("another server's log"), "{:?}", target.rejected);
}

fn at(time: &str, mut record: Value) -> Value {
    record["src"]["ts"] = json!(format!("2026-01-01T{time}:00Z"));
    record
}

#[test]
fn changes_from_a_server_with_a_shorter_log_are_rejected_instead_of_skipped() {
    let old_log =
        [at("08:00", record("c", 8, None, row(1, 1))), at("08:10", record("u", 9, None, row(1, 2)))];
    for new in [
        record("u", 2, None, row(1, 3)),
        record("d", 2, Some(1), Value::Null),
        record("t", 2, None, Value::Null),
    ] {
        let mut target = Memory::loaded(&old_log, 1);
        assert!(target.load(&[at("08:20", record("c", 1, None, row(2, 1))), at("08:20", new)], 1).is_ok());
        assert!(matches!(&target.rejected[..], [reason] if reason.contains("another server's log")));
    }
}

#[test]
fn a_long_statement_does_not_make_a_replay_look_like_another_server() {
    // The time of a change in `MySQL` is the start of its statement.
    let records =
        [at("09:00", record("c", 8, None, row(1, 1))), at("08:00", record("u", 9, None, row(1, 2)))];
    let target = Memory::loaded(&[&records[..], &records[..]].concat(), 1);
    assert_eq!((target.rows()[&1].clone(), target.rejected), (row(1, 2), Vec::new()));
}

#[test]
fn a_new_snapshot_that_is_older_than_the_target_is_named_although_they_share_no_key() {
    let mut truncate = record("t", 5, None, Value::Null);
    truncate["src"]["seq"] = Value::Null;
    let old_log = [record("r", 1, None, row(1, 1)), record("u", 9, None, row(1, 2))];
    let target = Memory::loaded(&[&old_log[..], &[truncate, record("r", 5, None, row(2, 1))]].concat(), 1);
    assert_eq!(target.warnings, 1);
}

#[test]
fn the_truncate_of_a_partition_is_rejected_also_in_a_later_run() {
    let mut target = Memory::loaded(&[record("c", 1, None, row(1, 1))], 1);
    let mut truncate = record("t", 2, None, Value::Null);
    truncate["src"]["table"] = json!("public.t_2026");
    assert!(target.load(&[truncate], 1).is_ok());
    assert_eq!((target.rows().len(), target.rejected.len()), (1, 1));
}

#[test]
fn an_update_that_was_split_into_a_delete_and_an_insert_keeps_its_row() {
    let delete = record("d", 2, Some(1), Value::Null);
    let insert = record("c", 2, None, row(1, 2));
    for halves in [[delete.clone(), insert.clone()], [insert, delete]] {
        let target =
            Memory::loaded(&[&[record("c", 1, None, row(1, 1))], &halves[..], &halves[..]].concat(), 1);
        assert_eq!(target.rows()[&1], row(1, 2));
    }
}

#[test]
fn debeziums_key_change_keeps_the_long_value() {
    let records = [
        json!({"op": "c", "after": row(1, 7), "source": {"lsn": 1}}),
        json!({"op": "d", "before": {"id": 1}, "source": {"lsn": 2}}),
        json!({"op": "c", "after": {"id": 2, "long": "__debezium_unavailable_value"}, "source": {"lsn": 2}}),
    ];
    let mut target = Memory::loaded(&records, 9);
    assert!(target.load(&records, 9).is_ok());
    assert_eq!((target.rows(), target.rejected), (BTreeMap::from([(2, row(2, 7))]), Vec::new()));
}

#[test]
fn debezium_continues_in_the_shorter_binlog_of_another_server() {
    let change = |server_id: u64, pos: u64, second: u64| {
        let source =
            json!({"server_id": server_id, "file": "bin.000001", "pos": pos, "ts_ms": second * 1000});
        json!({"op": "u", "after": row(1, second), "source": source})
    };
    for (server_id, second) in [(2, 101), (1, 900)] {
        let target = Memory::loaded(&[change(1, 9000, 100), change(server_id, 4, second)], 1);
        assert_eq!((target.rows(), target.rejected), (BTreeMap::from([(1, row(1, second))]), Vec::new()));
    }
}

fn from_postgres(op: &str, lsn: u64, second: u64, after: &Value) -> Value {
    json!({"op": op, "after": after, "source": {"lsn": lsn, "ts_ms": second * 1000}})
}

#[test]
fn debezium_continues_at_once_in_the_shorter_log_of_another_postgres() {
    let old_log = [from_postgres("c", 9000, 100, &row(1, 1)), from_postgres("u", 9001, 101, &row(1, 2))];
    for op in ["u", "r"] {
        let mut target = Memory::loaded(&old_log, 1);
        assert!(target.load(&old_log[..1], 1).is_ok());
        assert_eq!(target.rows()[&1], row(1, 2));

        assert!(target.load(&[from_postgres(op, 4, 102, &row(1, 3))], 1).is_ok());
        assert_eq!((target.rows(), target.rejected), (BTreeMap::from([(1, row(1, 3))]), Vec::new()));
    }
}

#[test]
fn debeziums_truncate_on_another_server_removes_the_rows_of_the_former_one() {
    let records = [
        from_postgres("t", 8000, 90, &Value::Null),
        from_postgres("r", 8500, 95, &row(1, 1)),
        from_postgres("c", 9000, 100, &row(2, 1)),
        // This insert follows the truncate, and arrives first by another partition.
        from_postgres("c", 6, 901, &row(3, 1)),
        from_postgres("t", 5, 900, &Value::Null),
    ];
    let expected = BTreeMap::from([(3, row(3, 1))]);

    let mut target = Memory::loaded(&records, 1);
    assert_eq!(target.rows(), expected);

    assert!(target.load(&records[1..], 1).is_ok());
    assert_eq!((target.rows(), target.rejected), (expected, Vec::new()));
}

/// Returns the messages into which Debezium flattens these changes, in two partitions.
fn flatten(records: &[Value]) -> Vec<Value> {
    let mut messages = Vec::new();
    let mut send = |id: &Value, header: Option<(&str, &Value)>, value: Value| {
        let key = |id| json!({"id": id}).to_string();
        let headers: Vec<_> = header.iter().map(|(name, id)| json!([name, key(*id)])).collect();
        messages.push(json!({
            "record": "message", "partition": id.as_u64().unwrap() % 2, "offset": messages.len(),
            "key": key(id), "headers": headers, "value": value,
        }));
    };

    for record in records {
        let old_id = &record["before"]["id"];
        let id = &record["after"]["id"];
        let mut after = record["after"].clone();
        if after.is_object() && after.get("long").is_none() {
            after["long"] = "__debezium_unavailable_value".into();
        }

        if id.is_null() {
            send(old_id, None, Value::Null);
        } else if old_id.is_null() || old_id == id {
            send(id, None, after);
        } else {
            send(old_id, Some(("__debezium.newkey", id)), Value::Null);
            send(id, Some(("__debezium.oldkey", old_id)), after);
        }
    }

    messages
}

proptest! {
    #[test]
    fn flattened_changes_give_the_source_in_any_order_of_the_partitions_and_in_a_replay(
        statements in statements(),
        mut turns in turns(),
    ) {
        let is_kept = |statement: &Statement| history(&[*statement], true).0.iter().all(|record| record["op"] != "t");
        let (records, table) = history(&statements.into_iter().filter(is_kept).collect::<Vec<_>>(), true);
        let messages = flatten(&records);
        turns.push(0);
        for messages in [interleave(&messages, &|message| message["partition"].as_u64().unwrap(), &turns), messages] {
            let mut target = Memory::loaded(&messages, 1000);
            prop_assert_eq!((&target.rows(), &target.rejected), (&table, &Vec::new()));
            prop_assert!(target.load(&messages, 1000).is_ok());
            prop_assert_eq!((&target.rows(), &target.rejected), (&table, &Vec::new()));
        }
    }
}

/// Returns a change of Debezium. Each ten LSNs are one transaction.
fn deferred_change(lsn: u64, op: &str, id: u64, name: &str) -> Value {
    let side = if op == "d" { "before" } else { "after" };
    json!({"op": op, side: {"id": id, "name": name}, "source": {"lsn": lsn, "ts_ms": 1 + lsn / 10}})
}

#[test]
fn rows_that_swap_a_deferrable_key_survive_the_end_of_a_batch() {
    let moved = |lsn, old_id: u64, id, name| {
        let mut insert = deferred_change(lsn, "c", id, name);
        insert["before"] = json!({"id": old_id});
        insert
    };
    let records = [
        deferred_change(1, "c", 1, "a"),
        deferred_change(2, "c", 2, "b"),
        deferred_change(10, "d", 1, "a"),
        moved(10, 1, 2, "a"),
        deferred_change(11, "d", 2, "b"),
        moved(11, 2, 1, "b"),
    ];
    let expected = BTreeMap::from([(1, json!({"id": 1, "name": "b"})), (2, json!({"id": 2, "name": "a"}))]);

    for batch_size in 1..=records.len() {
        let mut target = Memory::loaded(&records, batch_size);
        assert_eq!((&target.rows(), &target.rejected), (&expected, &Vec::new()), "{batch_size}");

        assert!(target.load(&records, batch_size).is_ok());
        assert_eq!((&target.rows(), &target.rejected), (&expected, &Vec::new()), "{batch_size}, replayed");

        assert!(target.load(&[deferred_change(20, "d", 2, "a")], 1).is_ok());
        assert_eq!(target.rows().len(), 1);
    }
}

#[test]
fn a_delete_that_needs_an_overwritten_row_of_a_deferrable_key_is_rejected() {
    let records = [
        deferred_change(1, "c", 1, "a"),
        deferred_change(10, "c", 1, "twin"),
        deferred_change(11, "d", 1, "twin"),
    ];
    assert_eq!(Memory::loaded(&records, 1).rejected.len(), 1);
}

#[test]
fn debezium_may_give_two_rows_the_same_deferrable_key_inside_a_transaction() {
    let change = deferred_change;
    let inserts = [change(1, "c", 1, "a"), change(2, "c", 2, "b")];
    let swap =
        [change(10, "d", 1, "a"), change(10, "c", 2, "a"), change(11, "d", 2, "b"), change(11, "c", 1, "b")];
    let twin = [change(20, "c", 1, "twin"), change(21, "d", 1, "twin")];

    let expected = BTreeMap::from([(1, json!({"id": 1, "name": "b"})), (2, json!({"id": 2, "name": "a"}))]);
    let all = [&inserts[..], &swap, &twin].concat();
    let mut target = Memory::default();
    for records in [&inserts[..], &swap, &twin, &all] {
        assert!(target.load(records, 100).is_ok());
    }
    assert_eq!([target.rows(), Memory::loaded(&all, 100).rows()], [expected.clone(), expected]);
}
