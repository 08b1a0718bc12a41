//! Joins the chunks of a snapshot and the changes between them, so that each change counts once.
//!
//! Each chunk is a range of keys, read in a transaction of its own. A change of an earlier chunk is held until the
//! snapshot ends. One of a later chunk is dropped, since that chunk will have it. The current chunk may or may not have
//! the changes that were logged while its transaction started, so they are applied to its rows.
//!
//! For each chunk after the first, the caller starts its transaction, calls [`Chunks::begin`], reads the log to its
//! end, and calls [`Chunks::settle`]. All changes of the table pass through [`Chunks::sort`], and all rows of the chunk
//! through [`Chunks::correct`].

use std::cmp::Ordering;
use std::collections::BTreeMap;

use change_merge::copy_columns;
use message::change::{self, Decoder, Event, RowChange, json_text};
use message::json_null;
use streaming_records::{KeyBound, KeyRange};

pub(crate) struct Chunks {
    key: Vec<String>,
    /// The current chunk.
    pub(crate) range: KeyRange,
    /// Whether its transaction has started, and the log has not been read past that yet.
    is_starting: bool,
    /// The last version of each of its changed rows, with the columns that the log omits; `None` if it was deleted.
    corrections: BTreeMap<String, Option<(String, Vec<String>)>>,
}

/// Where the key of a changed row lies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Zone {
    /// In an earlier chunk, or in the current one once it is settled: the rows that were read lack the change.
    Published,
    /// In the current chunk, before it is settled: its rows may or may not have the change.
    Starting,
    /// In a later chunk, whose rows will have the change.
    Unread,
}

/// Returns the JSON of a change record's `src`.
fn source_of(line: &[u8]) -> Option<&str> {
    let mut source = None;
    let visit = |name: ndjson::RawString, value| {
        if name.decode() == "src" {
            source = Some(json_text(value));
        }
    };
    ndjson::for_each_field(line.trim_ascii_end(), visit).ok()?;
    source
}

fn delete_record(row: &str, source: &str) -> String {
    format!("{{\"record\":\"row_change\",\"op\":\"d\",\"before\":{row},\"after\":null,\"src\":{source}}}\n")
}

impl Chunks {
    /// Starts with a chunk that needs no corrections: the log gives exactly the changes that its rows lack.
    pub(crate) fn new(key: &[String], range: KeyRange) -> Self {
        Self { key: key.to_vec(), range, is_starting: false, corrections: BTreeMap::new() }
    }

    /// Notes that the transaction of the next chunk has started.
    pub(crate) fn begin(&mut self, range: KeyRange) {
        self.range = range;
        self.is_starting = true;
    }

    /// Notes that the log has given all changes that the current chunk may have.
    pub(crate) fn settle(&mut self) {
        self.is_starting = false;
    }

    /// Returns the key of a row, and its zone. Returns `None` if the row lacks a column of the key, as the new row of
    /// an update does if that column is long and unchanged.
    fn locate(&self, row: &str) -> Option<(String, Zone)> {
        let mut parts = vec![None; self.key.len()];
        let visit = |name: ndjson::RawString, value| {
            if let Some(index) = self.key.iter().position(|column| *column == name.decode()) {
                parts[index] = Some(json_text(value));
            }
        };
        ndjson::for_each_field(row.as_bytes(), visit).ok()?;

        let parts: Vec<_> = parts.into_iter().collect::<Option<_>>()?;
        let zone = match self.range.locate(&KeyBound::from_json(parts.first()?)?) {
            Ordering::Greater => Zone::Unread,
            Ordering::Equal if self.is_starting => Zone::Starting,
            _ => Zone::Published,
        };
        Some((parts.join(","), zone))
    }

    /// Returns the changes to hold. Returns `None` if the snapshot must start again: after a truncate, or if a row with
    /// omitted values has moved between chunks.
    pub(crate) fn sort(&mut self, lines: &[u8]) -> Option<Vec<u8>> {
        let mut held = Vec::new();
        let mut decoder = Decoder::default();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let Ok(Some(Event::Row(change))) = decoder.decode(line.trim_ascii_end()) else { return None };
            self.sort_change(line, &change, &mut held)?;
        }
        Some(held)
    }

    /// Adds a change to `held` if it concerns only published rows. Otherwise takes it as a delete of the old row and an
    /// insert of the new one, each by its own zone. Returns `None` if the snapshot must start again.
    fn sort_change(
        &mut self,
        line: &[u8],
        RowChange { before, after, unchanged, json_nulls, .. }: &RowChange,
        held: &mut Vec<u8>,
    ) -> Option<()> {
        let old_row = before.as_deref().or(after.as_deref())?;
        let (old_key, old_zone) = self.locate(old_row)?;
        let new = match after {
            Some(row) => Some((row, self.locate(row)?)),
            None => None,
        };
        if old_zone == Zone::Published && new.as_ref().is_none_or(|(_, (_, zone))| *zone == Zone::Published) {
            held.extend_from_slice(line);
            return Some(());
        }

        let earlier = match old_zone {
            Zone::Published => {
                held.extend(delete_record(old_row, source_of(line)?).bytes());
                None
            }
            Zone::Starting => self.corrections.insert(old_key.clone(), None).flatten(),
            Zone::Unread => None,
        };

        let Some((row, (key, zone))) = new else { return Some(()) };
        let marked = json_null::mark(row, json_nulls);
        let row = marked.as_deref().unwrap_or(row);
        // The log omits long values that have not changed. An earlier correction of the row may have them.
        let (row, omitted) = match earlier {
            Some((earlier, lacking)) => {
                let (omitted, known): (Vec<_>, Vec<_>) =
                    unchanged.iter().cloned().partition(|name| lacking.contains(name));
                (copy_columns(row, &earlier, &known), omitted)
            }
            None => (row.to_owned(), unchanged.clone()),
        };

        match zone {
            Zone::Unread => {}
            _ if !omitted.is_empty() && key != old_key => return None,
            Zone::Starting => _ = self.corrections.insert(key, Some((row, omitted))),
            Zone::Published => held.extend(json_null::to_record('c', &row, source_of(line)?).bytes()),
        }
        Some(())
    }

    /// Applies the corrections to records of the current chunk. After its last records, adds the changed rows that the
    /// chunk did not contain. Returns `None` if a record has no key, or if such a row lacks values that the log omits.
    pub(crate) fn correct(
        &mut self,
        lines: Vec<u8>,
        is_last: bool,
        record_of: impl Fn(&str) -> Vec<u8>,
    ) -> Option<Vec<u8>> {
        if self.corrections.is_empty() {
            return Some(lines);
        }

        let mut corrected = Vec::with_capacity(lines.len());
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let row = change::read(line.trim_ascii_end())?.after?;
            match self.corrections.remove(&self.locate(row)?.0) {
                None => corrected.extend_from_slice(line),
                // The row was deleted.
                Some(None) => {}
                Some(Some((changed, omitted))) => {
                    corrected.extend(record_of(&copy_columns(&changed, row, &omitted)));
                }
            }
        }

        if is_last {
            for (row, omitted) in std::mem::take(&mut self.corrections).into_values().flatten() {
                if !omitted.is_empty() {
                    return None;
                }
                corrected.extend(record_of(&row));
            }
        }
        Some(corrected)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    type Table = BTreeMap<i64, Value>;

    fn record(op: &str, before: &Value, after: &Value, unchanged: &[&str]) -> Vec<u8> {
        let source = json!({"db": "d", "table": "t", "lsn": "0/1", "tx": 1, "seq": 1, "ts": null});
        let record = json!({"record": "row_change", "op": op, "before": before, "after": after, "unchanged": unchanged, "src": source});
        format!("{record}\n").into_bytes()
    }

    /// Inserts, deletes, updates or moves a row, and returns the record. Some updates omit the column `long`.
    fn change(table: &mut Table, (id, target, kind): (i64, i64, u8), time: usize) -> Vec<u8> {
        let Some(old) = table.remove(&id) else {
            let row = table.entry(id).or_insert(json!({"id": id, "n": time, "long": time}));
            return record("c", &Value::Null, row, &[]);
        };
        if kind == 0 {
            return record("d", &json!({"id": id}), &Value::Null, &[]);
        }

        let target = if kind == 1 && !table.contains_key(&target) { target } else { id };
        let omits_long = time.is_multiple_of(3);
        table.insert(target, json!({"id": target, "n": time, "long": if omits_long { old["long"].clone() } else { time.into() }}));

        let after = if omits_long { json!({"id": target, "n": time}) } else { table[&target].clone() };
        record(
            "u",
            &if target == id { Value::Null } else { json!({"id": id}) },
            &after,
            if omits_long { &["long"] } else { &[] },
        )
    }

    /// Applies records strictly: no insert meets its key, and no other change misses its row.
    fn apply(copy: &mut Table, lines: &[u8]) {
        for record in serde_json::Deserializer::from_slice(lines).into_iter::<Value>().map(Result::unwrap) {
            let old_id = record["before"]["id"].as_i64().or(record["after"]["id"].as_i64()).unwrap();
            let old = copy.remove(&old_id);
            assert_eq!(old.is_none(), matches!(record["op"].as_str(), Some("r" | "c")), "{record}");
            if let Some(after) = record["after"].as_object() {
                let mut row = old.unwrap_or(json!({}));
                row.as_object_mut().unwrap().extend(after.clone());
                assert!(copy.insert(after["id"].as_i64().unwrap(), row).is_none(), "{record}");
            }
        }
    }

    proptest! {
        #[test]
        fn each_change_counts_once(rounds in prop::array::uniform3(prop::array::uniform3(prop::collection::vec((0..12_i64, 0..12_i64, 0..4_u8), 0..5)))) {
            let mut table: Table = (0..12).step_by(2).map(|id| (id, json!({"id": id, "n": 0, "long": 0}))).collect();
            let range = |n: i64| KeyRange { column: "id".into(), after: Some(KeyBound::Int(n * 3 - 1)), until: Some(KeyBound::Int(n * 3 + 2)) };
            let record_of = |row: &str| record("r", &Value::Null, &serde_json::from_str(row).unwrap(), &[]);
            let read = |table: &Table, n: i64| table.range(n * 3..n * 3 + 3).flat_map(|(_, row)| record_of(&row.to_string())).collect::<Vec<_>>();
            let (mut chunks, mut rows, mut held, mut time) = (Chunks::new(&["id".into()], range(0)), read(&table, 0), Vec::new(), 0);
            for (n, [between, seen, unseen]) in (1..).zip(rounds) {
                let mut run = |table: &mut Table, events: Vec<_>| events.into_iter().flat_map(|event| { time += 1; change(table, event, time) }).collect::<Vec<_>>();
                let Some(earlier) = chunks.sort(&run(&mut table, between)) else { return Ok(()) };
                let seen = run(&mut table, seen);
                let chunk = read(&table, n);
                chunks.begin(range(n));
                let Some(later) = chunks.sort(&[seen, run(&mut table, unseen)].concat()) else { return Ok(()) };
                chunks.settle();
                held.extend([earlier, later].concat());
                rows.extend(chunks.correct(chunk, true, record_of).unwrap());
            }
            let mut copy = Table::new();
            apply(&mut copy, &[rows, held].concat());
            prop_assert_eq!(copy, table);
        }
    }
}
