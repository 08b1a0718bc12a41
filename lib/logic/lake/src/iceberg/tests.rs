//! Tests of whole operations on tables in a temporary directory. The end-to-end tests read such tables with
//! `PyIceberg` and Spark.

mod lookups;

use std::collections::BTreeMap;

use super::data_reader::DataReader;
use super::row_ranges::RowRanges;
use super::*;
use crate::cell::Cell;
use crate::{CommittedOffsets, Schema, SourceTypes};

const TARGET_BYTES: u64 = 1 << 20;
const DAY_MS: i64 = 86_400_000;

struct Fixture {
    catalog: Catalog,
    directory: tempfile::TempDir,
}

impl Fixture {
    fn new(columns: &str, key: &[&str], partitioning: &[&str]) -> Self {
        Self::with_source_types(columns, key, partitioning, &SourceTypes::default())
    }

    fn with_source_types(
        columns: &str,
        key: &[&str],
        partitioning: &[&str],
        source_types: &SourceTypes,
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let io = FileIo::new(directory.path().to_owned(), |_| Err(unsupported("no S3")));
        let url = format!("file:{}", directory.path().display());
        let catalog = Catalog::open(CatalogOptions::Directory, "", Some(&url), io).unwrap();
        let key: Vec<_> = key.iter().map(ToString::to_string).collect();
        let partitioning: Vec<_> = partitioning.iter().map(|level| level.parse().unwrap()).collect();
        catalog
            .create_table(
                "t",
                &TableDefinition {
                    schema: &schema(columns),
                    key: &key,
                    partitioning: &partitioning,
                    source_types,
                },
            )
            .unwrap();
        Self { catalog, directory }
    }

    fn table(&self) -> Table {
        self.catalog.topic_table("t").unwrap().unwrap()
    }

    fn writer(&self) -> TableWriter {
        TableWriter::new(self.table(), &[], &[], TARGET_BYTES).unwrap()
    }

    /// Commits rows as the input `input`.
    fn load(&self, input: &str, rows: &[&str]) -> Committed {
        let mut writer = self.writer();
        for row in rows {
            writer.push(row.as_bytes()).unwrap().unwrap();
        }
        writer.commit(offsets(input, 1)).unwrap()
    }

    /// Returns the live rows, sorted, with their cells separated by blanks.
    fn rows(&self) -> Vec<String> {
        let table = self.table();
        let mut rows = Vec::new();
        for scan in table.scan().unwrap() {
            let reader = DataReader::open(table.io(), &scan.file).unwrap();
            let fields = &table.metadata().schema().fields;
            let columns: Vec<_> = fields.iter().map(|field| reader.column_with_id(field.id)).collect();
            let text = |cell: &Cell| match cell {
                Cell::Int(value) => value.to_string(),
                Cell::Decimal(value) => format!("{value}d"),
                Cell::Text(text) => text.to_string(),
                other => format!("{other:?}"),
            };

            reader
                .for_each_row(&columns, &RowRanges::all(), |position, cells| {
                    if !scan.deleted_rows.contains(&position) {
                        rows.push(cells.iter().map(text).collect::<Vec<_>>().join(" "));
                    }
                    Ok(())
                })
                .unwrap();
        }

        rows.sort();
        rows
    }

    fn parquet_file_count(&self) -> usize {
        let files = self
            .catalog
            .io()
            .directory(self.directory.path().to_str().unwrap())
            .unwrap()
            .list_data_files()
            .unwrap();
        files.iter().filter(|(name, _)| name.ends_with("parquet")).count()
    }
}

fn schema(json: &str) -> Schema {
    serde_json::from_str(json).unwrap()
}

fn offsets(input: &str, to: u64) -> BTreeMap<String, CommittedOffsets> {
    [(input.to_owned(), CommittedOffsets { to, ..CommittedOffsets::default() })].into()
}

/// Writes a row, or deletes the one with the key `id`. `base` is the key of the row that has its note.
fn write(writer: &mut TableWriter, id: u32, version: u32, row: Option<&str>, base: Option<u32>) {
    let key = key(writer, id);
    let version = Some(version.to_string());
    let base = base.map(|id| (self::key(writer, id), vec!["note".to_owned()]));
    writer.fetch(&[key.clone(), base.clone().map_or(key.clone(), |(key, _)| key)], |_| true).unwrap();
    writer.write(vec![KeyWrite { key, version, row: row.map(Into::into), base }]).unwrap();
    let state = ChangeState { text: String::new(), latest_version: String::new(), may_replace: |_, _| true };
    writer.set_change_state(state);
}

fn key(writer: &TableWriter, id: u32) -> Key {
    writer.parse_key([Some(&format!(r#"{{"id":{id}}}"#)), None]).unwrap()
}

/// Makes an earlier snapshot the current one, as `rollback_to_snapshot` does.
fn roll_back(lake: &Fixture, index: usize) {
    let plan = |table: &Table| {
        let [_, set_branch] =
            table.metadata().updates_for_snapshot(table.metadata().snapshots[index].clone());
        Ok(vec![set_branch])
    };
    lake.table().commit_updates(plan).unwrap();
}

#[test]
fn writers_of_different_inputs_both_commit_and_of_the_same_input_only_one() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let mut writers = [lake.writer(), lake.writer(), lake.writer()];
    for (number, writer) in writers.iter_mut().enumerate() {
        writer.push(format!(r#"{{"a":{number}}}"#).as_bytes()).unwrap().unwrap();
    }
    writers[0].commit(offsets("x", 1)).unwrap();
    writers[1].commit(offsets("y", 1)).unwrap();
    assert!(matches!(writers[2].commit(offsets("x", 1)), Err(Error::Fenced(_))));
    assert_eq!(lake.rows(), ["0", "1"]);
}

#[test]
fn an_update_moves_a_row_between_partitions_and_keys_with_its_unchanged_values() {
    let lake = Fixture::new(r#"{"id":"int","city":"string","note":"string"}"#, &["id"], &["city"]);
    lake.load(
        "a",
        &[
            r#"{"id":1,"city":"Oslo","note":"long"}"#,
            r#"{"id":2,"city":"Oslo"}"#,
            r#"{"id":3,"city":"Oslo"}"#,
        ],
    );

    let mut writer = lake.writer();
    write(&mut writer, 7, 1, Some(r#"{"id":7,"city":"Rome"}"#), Some(1));
    write(&mut writer, 7, 5, Some(r#"{"id":7,"city":"Bern"}"#), Some(7));
    writer.push(br#"{"id":1,"city":"Oslo","note":"new"}"#).unwrap().unwrap();
    write(&mut writer, 2, 3, None, None);
    assert_eq!(writer.parse_key([Some("{}"), None]).unwrap_err().reason, "the key is missing or null");
    assert_eq!(writer.commit(offsets("b", 1)).unwrap().deleted_rows, 2);
    assert_eq!(lake.rows(), ["1 Oslo new", "3 Oslo Null", "7 Bern long"]);

    writer.truncate(|version| version < "4");
    writer.push(br#"{"id":3,"city":"Rome"}"#).unwrap().unwrap();
    assert_eq!(writer.commit(offsets("b", 2)).unwrap().deleted_rows, 2);
    assert_eq!(lake.rows(), ["3 Rome Null", "7 Bern long"]);
}

#[test]
fn versions_outlive_compaction_and_expiry_and_follow_a_rollback() {
    let lake = Fixture::new(r#"{"id":"int"}"#, &["id"], &[]);
    let versions = || {
        let mut writer = lake.writer();
        let keys = [1, 2, 3].map(|id| key(&writer, id));
        let found = writer.fetch(&keys, |_| true).unwrap();
        keys.map(|key| found.get(&key).map(|stored| (stored.version.clone().unwrap(), stored.has_row)))
    };

    let mut writer = lake.writer();
    for (version, id, row) in
        [(1, 1, Some(r#"{"id":1}"#)), (2, 2, Some(r#"{"id":2}"#)), (3, 3, None), (4, 9, None), (5, 1, None)]
    {
        write(&mut writer, id, version, row, None);
        writer.commit(offsets("a", version.into())).unwrap();
    }

    let stored = |version: &str, has_row| Some((version.to_owned(), has_row));
    assert_eq!(versions(), [stored("5", false), stored("2", true), stored("3", false)]);
    roll_back(&lake, 3);
    lake.table().compact(TARGET_BYTES, || false).unwrap();
    lake.table().expire(Some(0), now_ms() + 9 * DAY_MS).unwrap();
    assert_eq!(versions(), [stored("1", true), stored("2", true), stored("3", false)]);
    assert_eq!(
        (lake.table().offsets().unwrap(), lake.table().lost_offsets().unwrap()),
        (offsets("a", 4), offsets("a", 5))
    );
}

#[test]
fn a_rollback_keeps_the_values_of_a_replaced_column_and_stops_a_running_writer() {
    let lake = Fixture::new(r#"{"n":"int"}"#, &[], &[]);
    lake.load("a", &[r#"{"n":12}"#]);
    let mut writer = lake.writer();
    writer.widen(&schema(r#"{"n":"decimal(22,1)"}"#), &SourceTypes::default()).unwrap().unwrap();
    writer.commit(offsets("a", 2)).unwrap();
    roll_back(&lake, 0);
    assert_eq!(writer.commit(offsets("a", 3)).unwrap_err().kind(), FaultKind::Unavailable);
    assert_eq!(lake.table().readable_schema().unwrap().fields[0].id, 1);
    assert_eq!(lake.table().complete_rollback(TARGET_BYTES).unwrap(), 1);
    assert_eq!((lake.rows(), lake.table().offsets().unwrap()), (vec!["120d".to_owned()], offsets("a", 1)));
}

#[test]
fn appending_writers_of_one_input_both_commit() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let mut writers = [lake.writer(), lake.writer()];
    for (index, to) in [(0, 3), (1, 5), (0, 4), (1, 6)] {
        writers[index].set_appending();
        writers[index].commit(offsets("x", to)).unwrap();
    }
    assert_eq!(lake.table().offsets().unwrap(), offsets("x", 10));
}

#[test]
fn frequent_commits_keep_few_versions_and_snapshots_and_a_slow_writer_loses_nothing() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let updates = [("bareplane.history.recent-snapshots".to_owned(), "5".to_owned())].into();
    let update = crate::iceberg_spec::Update::SetProperties { updates };
    lake.table().commit_updates(|_| Ok(vec![update.clone()])).unwrap();

    let stale = lake.table();
    for number in 0..30 {
        lake.load(&number.to_string(), &[r#"{"a":1}"#]);
    }

    assert!(stale.catalog.backend.commit("t", &stale.version, &[update]).unwrap().is_none());
    let files = std::fs::read_dir(lake.directory.path().join("t/metadata")).unwrap();
    assert_eq!(files.filter(|file| file.as_ref().unwrap().path().extension().unwrap() == "json").count(), 11);

    // The first snapshot, the six latest, and another if a new hour has begun.
    assert!((7..=8).contains(&lake.table().metadata().snapshots.len()));
    lake.table().expire(None, now_ms() + 4 * DAY_MS).unwrap();
    assert_eq!(lake.rows().len(), 30);
}

#[test]
fn a_type_that_cannot_be_promoted_rewrites_stored_and_uncommitted_rows() {
    let lake = Fixture::new(r#"{"n":"int","x":"decimal(4,1)"}"#, &[], &[]);
    lake.load("a", &[r#"{"n":12,"x":1.5}"#]);
    let mut writer = lake.writer();
    writer
        .widen(&schema(r#"{"x":"decimal(30,1)","new":"string"}"#), &SourceTypes::default())
        .unwrap()
        .unwrap();
    writer.push(br#"{"n":13,"new":"s"}"#).unwrap().unwrap();

    assert_eq!(writer.commit(offsets("b", 1)).unwrap().rewritten_files, 0);
    writer.push(br#"{"n":14}"#).unwrap().unwrap();
    writer.widen(&schema(r#"{"n":"decimal(22,2)"}"#), &SourceTypes::default()).unwrap().unwrap();
    writer.push(br#"{"n":12.55}"#).unwrap().unwrap();
    assert_eq!(writer.commit(offsets("b", 2)).unwrap().rewritten_files, 2);
    assert_eq!(lake.rows(), ["1200d 15d Null", "1255d Null Null", "1300d Null s", "1400d Null Null"]);
    let ids: Vec<_> = lake.table().metadata().schema().fields.iter().map(|field| field.id).collect();
    assert_eq!(ids, [4, 2, 3]);
}

#[test]
fn a_writer_whose_column_was_replaced_does_not_commit() {
    let lake = Fixture::new(r#"{"n":"int"}"#, &[], &[]);
    let mut stale = lake.writer();
    let mut widening = lake.writer();
    stale.push(br#"{"n":1}"#).unwrap().unwrap();
    widening.widen(&schema(r#"{"n":"string"}"#), &SourceTypes::default()).unwrap().unwrap();
    widening.commit(offsets("a", 1)).unwrap();
    assert_eq!(stale.commit(offsets("b", 1)).unwrap_err().kind(), FaultKind::Unavailable);
}

#[test]
fn compaction_does_not_bring_back_a_row_that_was_deleted_meanwhile() {
    let lake = Fixture::new(r#"{"id":"int","p":"int"}"#, &["id"], &["p"]);
    lake.load("a", &[r#"{"id":1,"p":1}"#, r#"{"id":2,"p":1}"#, r#"{"id":3,"p":2}"#]);
    lake.load("b", &[r#"{"id":4,"p":1}"#, r#"{"id":5,"p":2}"#]);

    let mut stale = lake.table();
    let mut writer = lake.writer();
    write(&mut writer, 1, 1, None, None);
    writer.commit(offsets("c", 1)).unwrap();

    let first = stale.compact(TARGET_BYTES, || false).unwrap();
    assert_eq!((first.removed_files, first.added_files.len(), first.conflicts), (2, 1, 1));
    assert_eq!(lake.table().compact(TARGET_BYTES, || false).unwrap().removed_files, 3);
    assert_eq!(lake.table().compact(TARGET_BYTES, || false).unwrap(), Compaction::default());
    assert_eq!(lake.rows(), ["2 1", "3 2", "4 1", "5 2"]);
}

#[test]
fn expiry_removes_replaced_files_at_once_and_orphans_only_when_they_are_old() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let mut fenced = lake.writer();
    fenced.push(br#"{"a":0}"#).unwrap().unwrap();
    for number in 0..105 {
        lake.load(&number.to_string(), &[r#"{"a":1}"#]);
    }

    fenced.commit(offsets("0", 1)).unwrap_err();
    assert!(lake.table().current_manifests().unwrap().len() <= 33, "small manifests are merged");
    lake.table().compact(TARGET_BYTES, || false).unwrap();
    assert_eq!(lake.table().expire(None, now_ms()).unwrap(), Expiration::default());
    assert_eq!(lake.table().expire(Some(0), now_ms() + DAY_MS).unwrap().snapshots, 105);
    assert_eq!(lake.parquet_file_count(), 2);
    lake.table().expire(None, now_ms() + 4 * DAY_MS).unwrap();
    assert_eq!(lake.parquet_file_count(), 1);
    assert!(!lake.directory.path().join("t/metadata/v1.metadata.json").exists());
    assert_eq!((lake.rows().len(), lake.table().offsets().unwrap().len()), (105, 105));
}

#[test]
fn expiry_keeps_the_files_of_other_tables_and_those_whose_table_is_unknown() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    lake.load("a", &[r#"{"a":1}"#]);
    let table = lake.table();
    let uuid = lake.table().metadata().table_uuid.clone();
    let unmarked = || table.file_name().split_once('-').unwrap().1.to_owned();
    let marked = |uuid, namespace, name| file_name::Owner::new(uuid, namespace, name).file_name();
    let metadata = |uuid: &str| format!(r#"{{"format-version":2,"table-uuid":"{uuid}"}}"#);
    let files = [
        (format!("data/{}.parquet", table.file_name()), String::new(), false),
        (format!("data/{}.parquet", marked("other", "", "t")), String::new(), true),
        (format!("data/{}.parquet", marked(&uuid, "", "copy")), String::new(), true),
        (format!("data/{}.parquet", unmarked()), String::new(), true),
        (format!("metadata/manifest-{}.avro", unmarked()), String::new(), true),
        (format!("metadata/00001-{}.metadata.json", unmarked()), metadata("other"), true),
        (format!("metadata/00002-{}.metadata.json", unmarked()), metadata(&uuid), false),
    ];

    let directory = lake.directory.path().join("t");
    for (name, content, _) in &files {
        std::fs::write(directory.join(name), content).unwrap();
    }

    assert_eq!(lake.table().expire(None, now_ms() + 4 * DAY_MS).unwrap().unknown_files, 3);
    for (name, _, is_kept) in &files {
        assert_eq!(directory.join(name).exists(), *is_kept, "{name}");
    }
}

#[test]
fn expiry_removes_a_young_manifest_only_if_no_commit_can_name_it() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let manifest = || {
        lake.directory.path().join(format!("t/metadata/manifest-{}.avro", lake.table().attempt_file_name()))
    };
    let overtaken = manifest();
    lake.load("a", &[r#"{"a":1}"#]);

    let files = [overtaken, manifest()];
    for file in &files {
        std::fs::write(file, "").unwrap();
    }

    lake.table().expire(None, now_ms()).unwrap();
    assert_eq!((files.map(|file| file.exists()), lake.rows().len()), ([false, true], 1));
}

#[test]
fn a_slow_writer_does_not_leave_the_hint_behind() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    let slow = lake.table();
    lake.load("a", &[r#"{"a":1}"#]);
    lake.load("b", &[r#"{"a":2}"#]);

    let hint = lake.directory.path().join("t/metadata/version-hint.text");
    std::fs::remove_file(&hint).unwrap();
    slow.catalog.backend.repair(&slow.version).unwrap();
    assert_eq!(std::fs::read_to_string(&hint).unwrap(), "3");
}

#[test]
fn finds_the_latest_version_if_the_hint_lags_or_is_missing() {
    let lake = Fixture::new(r#"{"a":"int"}"#, &[], &[]);
    lake.load("a", &[r#"{"a":1}"#]);
    let hint = lake.directory.path().join("t/metadata/version-hint.text");
    for content in ["1", "", "9"] {
        std::fs::write(&hint, content).unwrap();
        assert_eq!(lake.rows(), ["1"], "{content}");
        assert_eq!(std::fs::read_to_string(&hint).unwrap(), "2");
    }
}
