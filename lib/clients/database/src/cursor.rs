//! Reads the rows of a table that follow a [`Checkpoint`], in the order of a cursor.
//!
//! A row gets its serial key or its time before it is committed, so rows do not appear in the cursor's order. A
//! [`CursorReader`] therefore never passes an open transaction: it leaves the rows that such a transaction may still
//! precede to a later read. It also checks that the checkpoint still belongs to the table.
//!
//! Errors have the codes `schema_changed`, `table_replaced` and `cursor_unsafe`. The caller adds the hint.

mod digest;
pub(crate) mod horizon;

use std::time::{Duration, SystemTime};

use streaming_records::{Checkpoint, RowDigest, SourceColumns, TableSample};

use self::horizon::{Limit, Visibility};
use crate::sample::{self, SamplePair, TableMatch};
use crate::{Batch, Error, Overlap, ReadOptions, Reader, Result, Scalar, Url, Warning, schema};

/// How a table is read by a cursor.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct CursorOptions {
    /// The table, its columns and the cursor. Without a cursor, this is a snapshot in key order that can be continued.
    pub read: ReadOptions,
    /// How far before the last row a read starts.
    pub overlap_ms: u64,
    /// Whether to read although the database cannot show its open transactions. An overlap also allows that.
    pub is_declared_safe: bool,
    /// Whether to continue in a table that was replaced.
    pub accept_gaps: bool,
    /// Whether to continue with other columns or another key.
    pub accept_schema: bool,
    /// Whether the checkpoint keeps the digest that [`has_changed_rows`] compares.
    pub keeps_digest: bool,
}

/// Reads the next rows of a table, and moves a checkpoint behind them.
#[derive(Debug)]
pub struct CursorReader {
    reader: Reader,
    checkpoint: Checkpoint,
    limit: Limit,
    first_cursor_column: Option<String>,
    warnings: Vec<Warning>,
}

impl CursorReader {
    /// Connects, waits a few seconds for open transactions, and checks the checkpoint against the table. A default
    /// checkpoint starts at the first row. Its `of`, `resnapshot` and `done` are left to the caller.
    ///
    /// # Errors
    /// Fails on a database error, and with the codes of this module.
    pub fn open(
        url: &Url,
        password: Option<&str>,
        options: &CursorOptions,
        mut checkpoint: Checkpoint,
    ) -> Result<Self> {
        let has_cursor = !options.read.cursor.is_empty();
        let mut read = ReadOptions { after: parse_position(&checkpoint)?, ..options.read.clone() };

        let visibility =
            if has_cursor { horizon::inspect(url, password, &read)? } else { Visibility::InCommitOrder };
        let mut watch = match visibility {
            Visibility::Watched(watch) => Some(watch),
            Visibility::Hidden(reason) if !options.is_declared_safe && options.overlap_ms == 0 => {
                let message = format!("the cursor would pass rows that are committed late, since {reason}");
                return Err(Error::invalid(message).with_code("cursor_unsafe"));
            }
            Visibility::Hidden(_) | Visibility::InCommitOrder => None,
        };

        let stored_hold = checkpoint.held.take();
        let mut limit = Limit::None;
        if let Some(watch) = &mut watch {
            (limit, checkpoint.held) = horizon::find_limit(watch.as_mut(), &read, stored_hold)?;
        }

        if let Limit::UpTo(values) = &limit {
            read.until = Some(values.clone());
        }
        if has_cursor {
            read.overlap = Some(Overlap::new(options.overlap_ms, &checkpoint.seen)?);
        }

        let reader = match &mut watch {
            Some(watch) => watch.open_reader(read)?,
            None => Reader::open(url, password, read)?,
        };

        let first_cursor_column = options.read.cursor.first().cloned();
        let mut opened = Self { reader, checkpoint, limit, first_cursor_column, warnings: Vec::new() };
        if !options.accept_schema {
            opened.check_schema()?;
        }

        opened.check_table(options)?;
        opened.describe_table(options.keeps_digest);
        Ok(opened)
    }

    fn check_schema(&self) -> Result<()> {
        if self.checkpoint.columns.is_empty() {
            return Ok(());
        }

        let column_change = schema::describe_schema_change(&self.checkpoint.columns, self.reader.columns());
        let key = &self.reader.source_columns().key;
        let key_change = schema::describe_key_change(self.checkpoint.key.as_deref(), key);

        let changes: Vec<_> = column_change.into_iter().chain(key_change).collect();
        if changes.is_empty() {
            return Ok(());
        }
        Err(Error::invalid(changes.join("; ")).with_code("schema_changed"))
    }

    /// Fails if the table is not the one that the position belongs to, unless gaps are accepted.
    fn check_table(&mut self, options: &CursorOptions) -> Result<()> {
        if !self.reader.is_ordered() {
            return Err(Error::invalid("no unique columns: an interrupted read could not continue")
                .with_code("no_order"));
        }

        let current = self.reader.sample(self.checkpoint.position.is_some())?;
        if let Some(stored) = self.checkpoint.sample.take() {
            self.compare_samples(&stored, &current, options)?;
        }

        self.checkpoint.sample = Some(current);
        Ok(())
    }

    fn compare_samples(
        &mut self,
        stored: &TableSample,
        current: &TableSample,
        options: &CursorOptions,
    ) -> Result<()> {
        let samples = SamplePair::new((stored, &self.checkpoint.columns), (current, self.reader.columns()));
        let table_match = samples.compare();

        // A digest shows each change of the earlier rows, and its caller has them read again.
        let is_rewound = !options.keeps_digest
            && self.counter_index(options).is_some_and(|index| samples.is_counter_rewound(index));

        let replacement = if table_match == TableMatch::Replaced {
            Some("the table was created again with other rows")
        } else if is_rewound {
            Some("the table seems to be restored or filled again, and to give its keys to other rows")
        } else {
            None
        };
        if let Some(replacement) = replacement
            && !options.accept_gaps
        {
            let message = format!("{replacement}: those up to the state's position would be skipped");
            return Err(Error::invalid(message).with_code("table_replaced"));
        }

        if is_rewound || table_match != TableMatch::Same {
            self.warnings.push(Warning::new(
                "rows up to the state's position were changed or replaced, and are not read again",
                "a new snapshot reads all rows again",
            ));
        }
        Ok(())
    }

    /// Returns the place of the cursor among the columns, if it is the table's key and an integer. With an overlap, it
    /// is a time.
    fn counter_index(&self, options: &CursorOptions) -> Option<usize> {
        let [key] = &self.reader.source_columns().key[..] else { return None };
        let Some([last_value]) = self.checkpoint.position.as_deref() else { return None };

        let is_counter =
            options.read.cursor == [key.as_str()] && last_value.is_i64() && options.overlap_ms == 0;
        if !is_counter {
            return None;
        }
        self.reader.column_names().position(|name| name == key)
    }

    /// Stores the table's current columns and key in the checkpoint. Starts its digest if the read begins at the first
    /// row, and removes the digest if none is wanted.
    fn describe_table(&mut self, keeps_digest: bool) {
        let key = &self.reader.source_columns().key;
        self.checkpoint.columns = self.reader.columns().to_vec();
        schema::remember_key(&mut self.checkpoint, key);
        self.checkpoint.key = Some(key.clone());

        if !keeps_digest {
            self.checkpoint.digest = None;
        } else if self.checkpoint.position.is_none() {
            self.checkpoint.digest = Some(RowDigest::default());
        }
    }

    /// Returns the types of the selected columns, and the key among them.
    pub fn columns(&self) -> SourceColumns {
        self.reader.source_columns().clone()
    }

    /// Like [`Self::columns`], but a column without a type, as `SQLite` allows, is `json`.
    pub fn typed_columns(&self) -> SourceColumns {
        self.reader.typed_columns()
    }

    /// Returns a cursor column that is NULL in some row. Such rows are never read. Call this before the first batch.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn find_null_cursor_column(&mut self) -> Result<Option<String>> {
        self.reader.find_null_cursor_column()
    }

    /// Describes the open transaction for which the newest rows are left to a later read.
    pub fn obstacle(&self) -> Option<String> {
        let oldest = self.checkpoint.held.as_ref()?.transactions.first()?;
        Some(oldest.description.clone())
    }

    /// Returns the time since a read first met the [obstacle](Self::obstacle).
    pub fn held_for(&self) -> Option<Duration> {
        let held = self.checkpoint.held.as_ref()?;
        Some(Duration::from_millis(horizon::now_ms().saturating_sub(held.since_ms)))
    }

    /// Replaces the contents of `batch` with the next rows. Returns false if this is the last batch.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        let has_more = if self.limit == Limit::NoRows {
            batch.clear();
            false
        } else {
            self.reader.next_batch(batch)?
        };

        self.advance(batch);

        batch.warnings.append(&mut self.warnings);
        if !has_more {
            batch.warnings.extend(self.future_cursor_warning());
        }
        Ok(has_more)
    }

    fn advance(&mut self, batch: &Batch) {
        self.checkpoint.rows += batch.rows;
        self.checkpoint.bytes += batch.lines.len() as u64;
        if let Some(sample) = &mut self.checkpoint.sample {
            sample::extend_sample(sample, &batch.lines);
        }
        if let Some(digest) = &mut self.checkpoint.digest {
            digest::add_rows(digest, batch);
        }

        if let Some(position) = &batch.position {
            self.checkpoint.position = Some(position.iter().map(Scalar::to_json).collect());
        }
    }

    /// One row with a wrong clock hides all rows that are written after it.
    fn future_cursor_warning(&self) -> Option<Warning> {
        let column = self.first_cursor_column.as_ref()?;
        let last_value = self.checkpoint.position.as_ref()?.first()?.as_str()?;
        if !is_in_future(last_value, SystemTime::now()) {
            return None;
        }

        Some(Warning::new(
            format!(
                "the last {column} is {last_value}, in the future: rows with earlier times will be missed"
            ),
            "correct that row's time, then take a new snapshot",
        ))
    }

    /// Returns the checkpoint after the last batch. Its `rows` and `bytes` include that batch.
    pub fn checkpoint(&self) -> Checkpoint {
        let seen = self.reader.overlap().map_or_default(Overlap::seen);
        Checkpoint { seen, ..self.checkpoint.clone() }
    }

    /// Returns the number of rows that a checkpoint lists in `seen`, which decides the cost of storing it.
    pub fn seen_rows(&self) -> usize {
        self.reader.overlap().map_or(0, Overlap::rows)
    }
}

/// Reads the rows up to the checkpoint's position again, and returns whether one was edited, deleted or has appeared
/// since it was passed. A checkpoint without a digest gets its first one, and the result is false.
///
/// # Errors
/// Fails on a database error.
pub fn has_changed_rows(
    url: &Url,
    password: Option<&str>,
    options: &CursorOptions,
    checkpoint: &mut Checkpoint,
) -> Result<bool> {
    let mut current = RowDigest::default();
    if let Some(position) = parse_position(checkpoint)? {
        let read = ReadOptions { until: Some(position), ..options.read.clone() };
        // A standby may lack rows that were read from the primary.
        let mut reader = match horizon::inspect(url, password, &read)? {
            Visibility::Watched(mut watch) => watch.open_reader(read)?,
            Visibility::Hidden(_) | Visibility::InCommitOrder => Reader::open(url, password, read)?,
        };
        let mut batch = Batch::default();
        let mut has_more = true;
        while has_more {
            has_more = reader.next_batch(&mut batch)?;
            digest::add_rows(&mut current, &batch);
        }
    }

    Ok(*checkpoint.digest.get_or_insert(current) != current)
}

fn parse_position(checkpoint: &Checkpoint) -> Result<Option<Vec<Scalar>>> {
    checkpoint.position.as_deref().map(Scalar::from_stored).transpose()
}

/// Whether a time is more than a day after `now`, which no time zone can explain.
fn is_in_future(time: &str, now: SystemTime) -> bool {
    values::time::parse_system_time(time).is_some_and(|time| time > now + Duration::from_hours(24))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_a_cursor_more_than_a_day_in_the_future() {
        let now = values::time::parse_system_time("2026-03-02T10:00:00Z").unwrap();
        assert!(is_in_future("2062-03-02 10:01:00", now));
        assert!(!is_in_future("2026-03-02 23:59:59", now));
        assert!(!is_in_future("no time", now));
    }

    struct Fixture {
        _directory: tempfile::TempDir,
        writer: rusqlite::Connection,
        url: Url,
        options: CursorOptions,
        checkpoint: Checkpoint,
    }

    impl Fixture {
        fn new(setup: &str, cursor: &[&str]) -> Self {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("a.db");
            let writer = rusqlite::Connection::open(&path).unwrap();
            writer.execute_batch(setup).unwrap();

            let cursor = cursor.iter().map(|name| (*name).to_owned()).collect();
            let read = ReadOptions { table: "t".into(), cursor, batch_rows: 2, ..ReadOptions::default() };
            Self {
                _directory: directory,
                writer,
                url: Url::Sqlite(path),
                options: CursorOptions { read, keeps_digest: true, ..CursorOptions::default() },
                checkpoint: Checkpoint::default(),
            }
        }

        /// Runs the statements, and returns the number of rows of the next read.
        fn read_after(&mut self, sql: &str) -> u64 {
            self.writer.execute_batch(sql).unwrap();
            let earlier_rows = self.checkpoint.rows;
            let mut reader =
                CursorReader::open(&self.url, None, &self.options, self.checkpoint.clone()).unwrap();
            while reader.next_batch(&mut Batch::default()).unwrap() {}
            self.checkpoint = reader.checkpoint();
            self.checkpoint.rows - earlier_rows
        }

        fn has_changed_after(&mut self, sql: &str) -> bool {
            self.writer.execute_batch(sql).unwrap();
            has_changed_rows(&self.url, None, &self.options, &mut self.checkpoint).unwrap()
        }
    }

    const ROWS: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, v JSON);
        INSERT INTO t VALUES (1, '[1]'), (3, NULL), (4, '[4]')";

    #[test]
    fn the_digest_shows_each_change_of_passed_rows_but_no_new_row() {
        for change in [
            "UPDATE t SET v = '[2]' WHERE id = 1",
            "UPDATE t SET v = 'null' WHERE id = 3",
            "DELETE FROM t WHERE id = 5",
            "INSERT INTO t VALUES (2, NULL)",
        ] {
            let mut table = Fixture::new(ROWS, &["id"]);
            assert_eq!(table.read_after(""), 3);
            assert_eq!(table.read_after("INSERT INTO t VALUES (5, NULL)"), 1);
            assert!(!table.has_changed_after("INSERT INTO t VALUES (6, NULL)"));
            assert!(table.has_changed_after(change), "{change}");
        }
    }

    #[test]
    fn a_checkpoint_without_a_digest_gets_one_from_the_first_comparison() {
        let mut table = Fixture::new(ROWS, &["id"]);
        table.read_after("");
        table.checkpoint.digest = None;
        table.read_after("INSERT INTO t VALUES (5, NULL)");
        assert!(!table.has_changed_after(""));

        table.read_after("INSERT INTO t VALUES (6, NULL)");
        assert!(!table.has_changed_after(""));
        assert!(table.has_changed_after("DELETE FROM t WHERE id = 1"));
    }

    /// Returns SQL that inserts the rows with these keys.
    fn fill(first: u32, last: u32, text: &str) -> String {
        format!(
            "WITH n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {last})
            INSERT INTO t SELECT i, '{text}' || i FROM n;"
        )
    }

    /// Reads 100 rows, and reads again after each step. Returns the error code of the read after the last step.
    fn error_after(steps: &[&str]) -> Option<&'static str> {
        let mut table = Fixture::new("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)", &["id"]);
        table.options.keeps_digest = false;
        table.read_after(&fill(1, 100, "old"));

        let (last_step, earlier_steps) = steps.split_last().unwrap();
        for step in earlier_steps {
            table.read_after(step);
        }
        table.writer.execute_batch(last_step).unwrap();
        let error = CursorReader::open(&table.url, None, &table.options, table.checkpoint.clone()).err()?;
        Some(error.code.unwrap())
    }

    /// Changes the storage ID, as a restore does.
    const REBUILD: &str = "CREATE INDEX by_value ON t(v);";
    const DELETE_LAST: &str = "DELETE FROM t WHERE id > 97;";

    #[test]
    fn a_table_that_gives_its_keys_to_other_rows_is_refused() {
        let cases: [&[&str]; 5] = [
            &[&format!("{REBUILD}{DELETE_LAST}")],
            &[&format!("{REBUILD}{DELETE_LAST}{}", fill(98, 120, "new"))],
            &[DELETE_LAST, &fill(98, 98, "new")],
            &["DELETE FROM t", &fill(1, 120, "new")],
            &[&format!("DELETE FROM t; {}", fill(1, 40, "new"))],
        ];
        for steps in cases {
            assert_eq!(error_after(steps), Some("table_replaced"), "{steps:?}");
        }
    }

    #[test]
    fn edits_deletes_and_rebuilds_are_no_replacement() {
        let cases: [&[&str]; 6] = [
            &[&format!("{REBUILD} DELETE FROM t WHERE id < 60")],
            &["UPDATE t SET v = 'edited'"],
            &["DELETE FROM t WHERE id < 60; UPDATE t SET v = 'edited'"],
            &["DELETE FROM t WHERE id NOT IN (40, 50)"],
            &[DELETE_LAST, &fill(101, 103, "new"), REBUILD],
            &["DELETE FROM t", &fill(101, 103, "new"), ""],
        ];
        for steps in cases {
            assert_eq!(error_after(steps), None, "{steps:?}");
        }
    }

    #[test]
    fn a_later_row_with_the_last_time_is_read_although_the_time_is_part_of_the_key() {
        let setup = "CREATE TABLE t(at TIMESTAMP NOT NULL, till TEXT NOT NULL, PRIMARY KEY (at, till));
            INSERT INTO t VALUES ('2026-01-01 08:00:00', 'west')";
        for cursor in [&["at"][..], &["at", "till"]] {
            let mut table = Fixture::new(setup, cursor);
            assert_eq!(table.read_after(""), 1);
            assert_eq!(table.read_after("INSERT INTO t VALUES ('2026-01-01 08:00:00', 'east')"), 1);
            assert_eq!(table.read_after(""), 0);
        }
    }
}
