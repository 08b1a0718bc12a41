//! Reads the rows of a source table.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::TableState;
use cleaner::{TableCleaner, cleaned_columns};
use cli::{Context, Error};
use copies::{Login, OnRow};
use database::{Batch, ReadOptions, Reader};
use pipeline::{SecretRef, TableRules};
use process::StopSignal;
use streaming_records::{KeyBound, KeyRange, Relation, SourceColumns};

/// The interval at which a long read looks for a migration that waits for it.
const BLOCKING_CHECK_INTERVAL: Duration = Duration::from_millis(750);

pub(crate) struct Database {
    login: Login,
    /// The time for which queries were open.
    pub(crate) busy_time: Cell<Duration>,
}

impl Database {
    pub(crate) fn new(url: &str, password: Option<&SecretRef>, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        Ok(Self { login: Login::new(url, password, stop)?, busy_time: Cell::default() })
    }

    fn context(&self) -> String {
        self.login.context()
    }

    fn timed<T>(&self, work: impl FnOnce() -> T) -> T {
        let started_at = Instant::now();
        let result = work();
        self.busy_time.update(|time| time + started_at.elapsed());
        result
    }

    pub(crate) fn relations(&self) -> cli::Result<Vec<Relation>> {
        self.timed(|| {
            database::relations(&self.login.url, self.login.password.as_deref(), &self.login.wait_policy)
        })
        .context(self.context())
    }

    fn options(&self, table: &str, columns: &[String]) -> ReadOptions {
        ReadOptions {
            table: table.to_owned(),
            columns: columns.to_vec(),
            needs_all_rows: true,
            wait_policy: self.login.wait_policy.clone(),
            ..ReadOptions::default()
        }
    }

    fn open(&self, options: ReadOptions) -> cli::Result<Reader> {
        Reader::open(&self.login.url, self.login.password.as_deref(), options).context(self.context())
    }

    fn read(
        &self,
        table: &str,
        rules: &TableRules,
        range: Option<KeyRange>,
        on_row: OnRow,
    ) -> cli::Result<()> {
        let mut reader = self.open(ReadOptions { range, ..self.options(table, &rules.columns) })?;
        let mut cleaner = TableCleaner::new(&rules.clean, reader.source_columns(), &cli::read_secret_bytes)?;
        let mut has_more = true;
        let mut checked_at = Instant::now();
        while has_more {
            if checked_at.elapsed() >= BLOCKING_CHECK_INTERVAL {
                if reader.is_blocking().context(self.context())? {
                    return Err(Error::unavailable(
                        self.context(),
                        format!("it has given way to a migration of {table}"),
                    ));
                }
                checked_at = Instant::now();
            }

            let mut batch = Batch::default();
            has_more = reader.next_batch(&mut batch).context(self.context())?;
            let lines = cleaner.clean(&batch.take_marked_lines())?.lines;
            lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).for_each(&mut *on_row);
        }

        Ok(())
    }
}

pub(crate) struct SourceTable<'a> {
    database: &'a Database,
    name: &'a str,
    rules: TableRules,
    /// The columns that a copy must have, by the database's catalog.
    pub(crate) cleaned_columns: SourceColumns,
}

impl<'a> SourceTable<'a> {
    pub(crate) fn open(
        database: &'a Database,
        name: &'a str,
        rules: TableRules,
        state: &TableState,
    ) -> cli::Result<Self> {
        let mut columns = database.open(database.options(name, &rules.columns))?.typed_columns();
        for omitted in state.phase.bookmark().iter().flat_map(|bookmark| &bookmark.unpublished) {
            cli::info(format!("{name}: {omitted} is not compared, since the log lacks it"));
            columns.columns.retain(|(column, _)| column != omitted);
        }
        Ok(Self { database, name, cleaned_columns: cleaned_columns(&rules.clean, &columns)?, rules })
    }

    /// Takes the columns and the key that the table was last published with.
    pub(crate) fn as_published(
        database: &'a Database,
        name: &'a str,
        rules: TableRules,
        state: &TableState,
    ) -> cli::Result<Self> {
        Ok(Self { database, name, cleaned_columns: cleaned_columns(&rules.clean, &state.columns)?, rules })
    }

    /// Returns the range that follows a key, with about this many rows; `None` if the table cannot be divided.
    pub(crate) fn next_range(&self, after: Option<KeyBound>, rows: u32) -> cli::Result<Option<KeyRange>> {
        let whole =
            KeyRange::whole(&self.cleaned_columns).filter(|range| self.rules.keeps_unchanged(&range.column));
        let Some(rest) = whole.map(|whole| KeyRange { after, ..whole }) else { return Ok(None) };
        let Login { url, password, .. } = &self.database.login;
        let options = self.database.options(self.name, &[]);
        self.database
            .timed(|| database::first_rows_of(&rest, rows, url, password.as_deref(), &options))
            .context(self.database.context())
    }

    pub(crate) fn read(&self, range: Option<&KeyRange>, on_row: OnRow) -> cli::Result<()> {
        self.database.timed(|| self.database.read(self.name, &self.rules, range.cloned(), on_row))
    }
}
