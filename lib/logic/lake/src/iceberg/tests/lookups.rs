//! Tests that a lookup skips pages, and never one that it needs.

use std::ops::Range;

use super::*;
use crate::column_chunk::KEY_PAGE_ROWS;
use crate::iceberg::key_index::VERSION_ID;
use crate::iceberg_spec::Literal;

const PAGE: u64 = KEY_PAGE_ROWS as u64;
/// More than the 20,000 rows of a page of the other columns.
const ROWS: u64 = 10 * PAGE + 100;

/// A type of key, and the JSON of its ascending values.
struct KeyType {
    column_type: &'static str,
    logical_type: Option<&'static str>,
    value: fn(u64) -> String,
}

const LONG: KeyType =
    KeyType { column_type: "int", logical_type: None, value: |n| (n.cast_signed() - 5000).to_string() };
const TEXT: KeyType =
    KeyType { column_type: "string", logical_type: None, value: |n| format!(r#""é{n:06}""#) };
const UUID: KeyType = KeyType {
    column_type: "string",
    logical_type: Some("uuid"),
    value: |n| format!(r#""{:08x}-0000-4000-8000-000000000000""#, n * 200_000),
};
const DATE: KeyType = KeyType {
    column_type: "date",
    logical_type: None,
    value: |n| format!(r#""{}-{:02}-{:02}""#, 1900 + n / 336, 1 + n / 28 % 12, 1 + n % 28),
};
/// Its bounds are cut off before the digits.
const LONG_TEXT: KeyType = KeyType {
    column_type: "string",
    logical_type: None,
    value: |n| format!(r#""{}{n:06}""#, "k".repeat(70)),
};

impl KeyType {
    /// Returns a row whose other columns have a dictionary, nulls and lists of several lengths.
    fn row(&self, number: u64) -> String {
        let id = (self.value)(number);
        let note = if number % 7 == 3 { "null".to_owned() } else { format!(r#""n{}""#, number % 1000) };
        let tags = serde_json::Value::from_iter(number..number + number % 3);
        format!(r#"{{"id":{id},"note":{note},"tags":{tags}}}"#)
    }

    /// Returns a table with one file that has the rows of these numbers, in their order.
    fn table(&self, key: &[&str], numbers: impl Iterator<Item = u64>) -> Fixture {
        let mut source_types = SourceTypes::default();
        source_types.declare("id", self.column_type);
        if let Some(logical_type) = self.logical_type {
            source_types.declare_logical("id", &logical_type.into());
        }
        source_types.declare("tags", "json");
        source_types.declare_logical("tags", &serde_json::json!({"list": "int"}));

        let columns = format!(r#"{{"id":"{}","note":"string","tags":"json"}}"#, self.column_type);
        let lake = Fixture::with_source_types(&columns, key, &[], &source_types);
        assert!(lake.table().metadata().schema().fields[2].field_type.is_nested());

        let mut writer = lake.writer();
        for number in numbers {
            writer.append(self.row(number).as_bytes()).unwrap().unwrap();
        }
        assert_eq!(writer.commit(offsets("a", 1)).unwrap().files.len(), 1);
        lake
    }

    fn key(&self, writer: &TableWriter, number: u64) -> Key {
        writer.parse_key([Some(&self.row(number)), None]).unwrap()
    }

    /// Returns the rows of the table's only file that a lookup of a number reads.
    fn candidates(&self, lake: &Fixture, number: u64) -> Vec<Range<u64>> {
        let writer = keyed_writer(lake);
        let key = self.key(&writer, number);
        let table = lake.table();
        let scans = table.scan().unwrap();
        let reader = DataReader::open(table.io(), &scans[0].file).unwrap();

        let column = reader.column(&table.metadata().schema().fields[0], table.metadata()).unwrap();
        let is_excluded = |lower: &Literal, upper: &Literal| !(lower..=upper).contains(&&key.0[0]);
        let candidates = reader.candidate_rows(column, is_excluded).unwrap();
        candidates.within(&(0..u64::MAX)).collect()
    }

    /// Updates rows, which keep their other columns, and checks that the table has the same rows as before.
    fn assert_updates_keep_all_rows(&self, lake: &Fixture, numbers: &[u64]) {
        let before = json_rows(lake, None);
        let mut writer = keyed_writer(lake);
        let keys: Vec<_> = numbers.iter().map(|number| self.key(&writer, *number)).collect();
        assert_eq!(writer.fetch(&keys, |_| true).unwrap().len(), numbers.len());

        let update = |(key, number): (Key, &u64)| KeyWrite {
            base: Some((key.clone(), vec!["note".to_owned(), "tags".to_owned()])),
            key,
            version: None,
            row: Some(format!(r#"{{"id":{}}}"#, (self.value)(*number)).into()),
        };
        writer.write(keys.into_iter().zip(numbers).map(update).collect()).unwrap();
        assert_eq!(writer.commit(BTreeMap::new()).unwrap().deleted_rows, numbers.len() as u64);
        assert!(json_rows(lake, None) == before, "the rows have changed");
    }
}

fn keyed_writer(lake: &Fixture) -> TableWriter {
    TableWriter::new(lake.table(), &["id".to_owned()], &[], TARGET_BYTES).unwrap()
}

fn json_rows(lake: &Fixture, range: Option<&RowRange>) -> Vec<String> {
    let mut rows = Vec::new();
    lake.table().for_each_row(range, |row| rows.push(String::from_utf8(row.to_vec()).unwrap())).unwrap();
    rows.sort();
    rows
}

/// The first and last rows of some pages, with pages between them that have none.
const EDGES: [u64; 8] = [0, PAGE - 1, 2 * PAGE, 5 * PAGE - 1, 5 * PAGE, 19_999, 20_000, ROWS - 1];

#[test]
fn a_lookup_among_ascending_keys_reads_one_page() {
    for key_type in [LONG, TEXT, UUID, DATE] {
        let lake = key_type.table(&["id"], 0..ROWS);
        for number in EDGES {
            let start = number / PAGE * PAGE;
            let page = start..ROWS.min(start + PAGE);
            assert_eq!(key_type.candidates(&lake, number), [page]);
        }

        assert_eq!(key_type.candidates(&lake, ROWS), []);
        key_type.assert_updates_keep_all_rows(&lake, &EDGES);
    }
}

#[test]
fn keys_are_found_in_any_order_and_behind_shortened_bounds() {
    let descending = LONG.table(&["id"], (0..ROWS).rev());
    LONG.assert_updates_keep_all_rows(&descending, &EDGES);

    let shuffled = TEXT.table(&["id"], (0..ROWS).map(|number| number * 7919 % ROWS));
    TEXT.assert_updates_keep_all_rows(&shuffled, &EDGES);

    let with_long_keys = LONG_TEXT.table(&["id"], 0..ROWS);
    LONG_TEXT.assert_updates_keep_all_rows(&with_long_keys, &EDGES);
}

#[test]
fn keys_are_found_in_a_file_without_a_page_index() {
    let lake = LONG.table(&[], 0..ROWS);
    let all_rows = 0..ROWS;
    assert_eq!(LONG.candidates(&lake, 7), [all_rows]);
    LONG.assert_updates_keep_all_rows(&lake, &[20_000, ROWS - 1]);
    LONG.assert_updates_keep_all_rows(&lake, &EDGES);
}

#[test]
fn a_lookup_finds_the_version_of_its_own_row() {
    let lake = Fixture::new(r#"{"id":"int"}"#, &["id"], &[]);
    let mut writer = lake.writer();
    let row_count = u32::try_from(2 * ROWS).unwrap();
    let insert = |id: u32| KeyWrite {
        key: key(&writer, id),
        version: Some(format!("v{id}")),
        row: Some(format!(r#"{{"id":{id}}}"#).into()),
        base: None,
    };
    let inserts = (1..row_count).map(insert).collect();
    writer.write(inserts).unwrap();
    write(&mut writer, 0, 0, Some(r#"{"id":0}"#), None);
    writer.commit(offsets("a", 1)).unwrap();

    let table = lake.table();
    let scans = table.scan().unwrap();
    let reader = DataReader::open(table.io(), &scans[0].file).unwrap();
    let version = Literal::Text("v15000".to_owned());
    let is_excluded = |lower: &Literal, upper: &Literal| !(lower..=upper).contains(&&version);
    let pages = reader.candidate_rows(reader.column_with_id(VERSION_ID), is_excluded).unwrap();
    assert!(pages.covers(&(7 * PAGE..8 * PAGE)) && !pages.overlaps(&(8 * PAGE..ROWS)), "{pages:?}");

    for ids in [&[1, 19_999, 40_000][..], &[20_000], &[39_999, row_count - 1]] {
        let mut writer = lake.writer();
        let keys: Vec<_> = ids.iter().map(|id| key(&writer, *id)).collect();
        let found = writer.fetch(&keys, |_| true).unwrap();
        for (id, key) in ids.iter().zip(&keys) {
            assert_eq!(found[key].version, Some(format!("v{id}")));
        }
    }
}

#[test]
fn a_range_has_exactly_its_rows() {
    let uuid_as_text = KeyType { logical_type: None, ..UUID };
    let beyond_long = KeyType {
        column_type: "decimal(20,0)",
        logical_type: None,
        value: |n| (u64::MAX - ROWS + n).to_string(),
    };
    for key_type in [LONG, UUID, uuid_as_text, beyond_long] {
        let lake = key_type.table(&["id"], 0..4 * PAGE);
        let bound = |number| Some((key_type.value)(number).replace('"', ""));
        let range = RowRange { column: "id", bounds: [bound(PAGE - 2), bound(2 * PAGE)] };

        let mut expected: Vec<_> = (PAGE - 1..=2 * PAGE).map(|number| key_type.row(number)).collect();
        expected.sort();
        let rows = json_rows(&lake, Some(&range));
        assert!(rows == expected, "{} rows in {range:?}", rows.len());
    }
}
