//! Captures the changes of many tables through one replication slot or binlog connection.
//!
//! The caller takes a [`TableSnapshot`] of each table, at any time, and then passes the table to [`ChangeLog::read`].
//! That returns exactly the changes which the snapshot lacks. If anything happens to the rows that the log cannot
//! express, such as a migration that rewrites them, the table becomes [stale](Followed::stale) and needs a new
//! snapshot. The other tables are not affected. A caller that wants to decide that by itself gives the table a
//! [`Report`].

mod corrections;
pub(crate) mod records;
mod report;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use streaming_records::{Bookmark, Checkpoint, LogPosition, Relation, SourceColumns};

use self::corrections::Corrections;
pub(crate) use self::report::RESNAPSHOT_HINT;
pub use self::report::{Finding, FindingKind, Report};
use crate::{Batch, Error, ReadOptions, Reader, Result, Scalar, Url, WaitPolicy, Warning};
#[cfg(not(minimal_build))]
use crate::{mysql, postgres};

/// The size of the changes after which [`ChangeLog::read`] returns.
pub(crate) const MAX_BATCH_BYTES: usize = 4 << 20;
/// The time after which the reading of a backlog pauses, between two transactions.
pub(crate) const MAX_READ_TIME: Duration = Duration::from_secs(1);
/// The interval at which a snapshot looks for a migration that waits for it. A short one is left to finish.
const BLOCKING_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The names under which a log is read.
#[derive(Clone, Debug, Default)]
pub struct LogOptions {
    /// The replication slot (PostgreSQL).
    pub slot: String,
    /// The user's publication. Without it, one with the slot's name is created and kept up to date.
    pub publication: Option<String>,
    /// The server ID with which this client registers as a replica (`MySQL`).
    pub server_id: u32,
    /// Whether to follow a table although the log omits some of its changes. Its snapshot then has a warning.
    pub accept_gaps: bool,
    /// Whether to follow a table whose selected columns include no key.
    pub accept_no_key: bool,
    /// Whether the caller takes another snapshot of a table whose bookmark [lacks cascades](Bookmark::lacks_cascades).
    /// The actions of foreign keys are then no reason not to follow it.
    pub repairs_cascades: bool,
    /// The table that will have a [`Report`]. It must be the only one that is followed.
    pub reported_table: Option<String>,
    /// Decides when to stop waiting for the database.
    pub wait_policy: WaitPolicy,
}

/// A table whose changes are read.
#[derive(Debug, Default)]
pub struct Followed {
    /// The selected columns; empty for all.
    pub selection: Vec<String>,
    /// What the caller must store together with the log's position.
    pub bookmark: Bookmark,
    /// The change records that the caller has not taken yet.
    pub lines: Vec<u8>,
    /// The reason why no further changes are read.
    pub stale: Option<String>,
    /// Whether the reason in `stale` would also apply after a new snapshot.
    pub is_unsupported: bool,
    /// Set by a caller that wants findings in place of a stale table.
    pub report: Option<Report>,
}

/// The followed tables, by name.
pub type Tables = BTreeMap<String, Followed>;

impl Followed {
    pub(crate) fn mark_stale(&mut self, reason: impl Into<String>) {
        self.stale.get_or_insert_with(|| reason.into());
    }

    /// Switches a table with a report to the columns of the next changes.
    pub(crate) fn report_columns(&mut self, columns: SourceColumns, signatures: Vec<String>) {
        self.bookmark.columns = columns;
        if let Some(report) = &mut self.report {
            report.signatures = Some(signatures);
            report.has_new_bookmark = true;
        }
    }

    /// Adds columns that were appended to the table to its bookmark. Any other difference makes the table stale.
    pub(crate) fn set_columns(&mut self, columns: &SourceColumns) {
        let known = &mut self.bookmark.columns;
        if !columns.extends(known) {
            self.mark_stale("its columns or its key have changed");
        } else if columns.columns.len() > known.columns.len() {
            *known = SourceColumns { key: known.key.clone(), ..columns.clone() };
        }
    }
}

/// The point up to which a log is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The end that the log has now. This costs a query.
    End,
    /// The last transaction that the server has sent.
    Arrived,
}

/// The point at which a read has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The caller must take the changes and read on, before it calls anything else.
    Partial,
    /// After a transaction that concerns a table with a [`Report`]. The caller may take the position and confirm it, and
    /// must read on before it calls anything else.
    Committed,
    /// Between two transactions, with further ones waiting.
    Behind,
    /// At or past the goal. For [`Goal::End`], the end of the log is queried once, and stays the goal of the
    /// following reads until one of them returns this value.
    CaughtUp,
}

/// The log of a database. After an error for which [`is_log_lost`] holds, all tables need new snapshots.
///
/// # Order of calls
/// 1. A caller whose state is the [`Checkpoint`] of a single table converts it with [`Self::adopt`].
/// 2. If the stored position has an `at`, the caller continues there with [`Self::resume`]. Otherwise it calls
///    [`Self::claim`], stores the returned position, and only then calls [`Self::start`], which creates the slot. A
///    run that is killed in between thus recognizes the slot as its own.
/// 3. [`Self::snapshot`] starts the copy of each table that needs one, and returns the table's bookmark.
/// 4. [`Self::read`] appends changes to the tables. Between two transactions, the caller stores these changes, the
///    bookmarks and [`Self::position`], and then calls [`Self::confirm`].
#[expect(clippy::missing_errors_doc, reason = "each method fails on a database error")]
pub trait ChangeLog {
    /// Returns the log's connection, if it can serve other queries too.
    fn catalog(&self) -> Option<&dyn Catalog> {
        None
    }
    /// Checks the rights that opening the log has not checked, without disturbing a running reader.
    fn check_access(&mut self) -> Result<()> {
        Ok(())
    }
    /// Returns a position without `at` that records the replication slot as the caller's. Fails if the slot already
    /// exists and `stored` does not name it, because it may then be another reader's. `MySQL` has nothing to claim.
    fn claim(&mut self, stored: Option<&LogPosition>) -> Result<LogPosition>;
    /// Returns what [`Self::resume`] needs to continue from the checkpoint of one table, which `options` selects. The
    /// slot and the publication must be those of the checkpoint. Whatever has happened to the table since makes it stale
    /// later. If the position has no `at`, the snapshot was not complete, and the position is one for [`Self::claim`].
    /// Fails if the checkpoint is not one of change capture.
    fn adopt(&mut self, checkpoint: &Checkpoint, options: ReadOptions) -> Result<(LogPosition, Bookmark)>;
    /// Starts at the end of the log.
    fn start(&mut self) -> Result<()>;
    /// Continues at a stored position.
    fn resume(&mut self, position: &LogPosition, tables: &mut Tables) -> Result<()>;
    /// Returns all relations, and finds the followed tables that have become stale.
    fn check_catalog(&mut self, tables: &mut Tables) -> Result<Vec<Relation>>;
    /// Adds what the catalog shows to the [`Report`] of each table that has one. The caller does this before the first
    /// read and from time to time, in place of [`Self::check_catalog`].
    fn check_reports(&mut self, _tables: &mut Tables) -> Result<()> {
        Ok(())
    }
    /// Fails if the log cannot have all changes of a table, and changes nothing. The publication must be the user's.
    fn check_table(&mut self, _options: &ReadOptions) -> Result<()> {
        Ok(())
    }
    /// Returns why only snapshots could copy a table, if that is so, and changes nothing.
    fn find_gap(&mut self, _options: &ReadOptions) -> Result<Option<Warning>> {
        Ok(None)
    }
    /// Returns a message if the server is a replica that has stopped replicating, so that its log gets no changes.
    fn find_standstill(&mut self) -> Result<Option<String>> {
        Ok(None)
    }
    /// Starts the snapshot of a table. The inner error says why the log cannot have all its changes.
    fn snapshot(
        &mut self,
        options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>>;
    /// Checks a table that is copied by [`TableSnapshot::without_log`]. Fails if that copy would contain rows or
    /// columns which the publication leaves out with a row filter or a column list (PostgreSQL).
    fn check_whole_copy(&mut self, _options: &ReadOptions) -> Result<()> {
        Ok(())
    }
    /// Takes the pending warning about how the log is read, such as that a slot is polled instead of streamed.
    fn take_warning(&mut self) -> Option<Warning> {
        None
    }
    /// Stops publishing a table that is no longer wanted.
    fn release(&mut self, _table: &str) -> Result<()> {
        Ok(())
    }
    /// Appends the next changes to their tables.
    fn read(&mut self, tables: &mut Tables, goal: Goal) -> Result<Progress>;
    /// Returns the position after the changes that were read.
    fn position(&self) -> LogPosition;
    /// Whether the next read repeats the last one, unless that is confirmed.
    fn needs_confirmation(&self) -> bool {
        false
    }
    /// Lets the server discard the log up to that position, which the caller has stored.
    fn confirm(&mut self) -> Result<()> {
        Ok(())
    }
    /// Returns the size of the log that the server retains for this reader, if it does so.
    fn retained_bytes(&mut self) -> Result<Option<u64>> {
        Ok(None)
    }
}

/// Short queries about tables on an open connection, which spare a login for each table.
#[expect(clippy::missing_errors_doc, reason = "each method fails on a database error")]
pub trait Catalog {
    /// Like [`Reader::open`]. The caller must drop the reader before it uses the log or the catalog again.
    fn open_table(&self, options: ReadOptions) -> Result<Reader>;
    /// Returns the value of [`SourceColumns::collations`] for a table.
    fn collations(&self, table: &str) -> Result<BTreeMap<String, String>>;
}

/// Connects, and changes nothing.
///
/// # Errors
/// Fails if the server is unavailable, or if its settings or the user's rights do not allow reading the log.
pub fn open_log(url: &Url, password: Option<&str>, options: LogOptions) -> Result<Box<dyn ChangeLog>> {
    Ok(match url {
        #[cfg(not(minimal_build))]
        Url::Postgres(server) => Box::new(postgres::SlotLog::open(server, password, options)?),
        #[cfg(not(minimal_build))]
        Url::Mysql(server) => Box::new(mysql::Binlog::open(server, password, &options)?),
        #[cfg(minimal_build)]
        Url::Postgres(_) | Url::Mysql(_) => return Err(Error::not_in_minimal_build()),
        _ => {
            let error = Error::invalid(format!("{} has no log of changes", url.system()));
            return Err(error.with_hint("read it by snapshots or by a cursor"));
        }
    })
}

/// Whether an error means that the server no longer has the changes after the stored position.
pub fn is_log_lost(error: &Error) -> bool {
    matches!(error.code, Some("wal_lost" | "binlog_purged"))
}

impl From<Error> for Warning {
    fn from(error: Error) -> Self {
        Self::new(error.message, error.hint.unwrap_or_default())
    }
}

pub(crate) fn stored_position(checkpoint: &Checkpoint) -> Result<&LogPosition> {
    checkpoint.log.as_ref().ok_or_else(|| Error::invalid("the state has no position in the log"))
}

/// The result of checking a table. Its error says why this table cannot be followed; the log itself still works.
pub(crate) type Verdict<T> = std::result::Result<T, Error>;

pub(crate) fn no_key_error() -> Error {
    Error::invalid("its columns include no key").with_hint("give it a primary key")
}

/// The rows of a table at one moment, as change records.
#[derive(Debug)]
pub struct TableSnapshot {
    reader: Reader,
    /// The database, the table and the log position that the records name.
    source: [String; 3],
    /// Whether it gives the rows themselves, instead of change records.
    has_plain_rows: bool,
    /// The time of the next look for a waiting migration.
    next_check: Instant,
    /// Set if the rows may already have some of the first changes that the log will give.
    corrections: Option<Corrections>,
    /// The sort values of the last row, after which another read can continue.
    pub position: Option<Vec<Scalar>>,
    /// The columns and the key.
    pub columns: SourceColumns,
    /// What the rows so far lack.
    pub warnings: Vec<Warning>,
}

impl TableSnapshot {
    pub(crate) fn new(reader: Reader, source: [&str; 3]) -> Self {
        let columns = reader.typed_columns();
        Self {
            reader,
            source: source.map(str::to_owned),
            has_plain_rows: false,
            next_check: Instant::now() + BLOCKING_CHECK_INTERVAL * 3,
            corrections: None,
            position: None,
            columns,
            warnings: Vec::new(),
        }
    }

    /// Starts a snapshot that no changes follow. Its records have `lsn` as their position.
    ///
    /// # Errors
    /// See [`Reader::open`].
    pub fn without_log(url: &Url, password: Option<&str>, options: &ReadOptions, lsn: &str) -> Result<Self> {
        let database = url.server().map_or("main", |server| &server.database);
        Ok(Self::new(Reader::open(url, password, options.clone())?, [database, &options.table, lsn]))
    }

    /// Makes the snapshot return plain rows instead of change records. A JSON `null` in them has a mark that tells it
    /// from SQL's NULL. `columns` then lists only the columns that have a declared type.
    pub fn use_plain_rows(&mut self) {
        self.has_plain_rows = true;
        self.columns = self.reader.source_columns().clone();
    }

    /// Notes that the rows may already have some of the first changes that the log will give.
    pub(crate) fn allow_corrections(&mut self) {
        self.corrections = Some(Corrections::new(self.columns.key.clone()));
    }

    /// Returns whether the first changes may repeat what the rows have. That does no harm if they are applied by key.
    /// Otherwise, the caller reads the log to its end before the rows, and passes the changes to [`Self::absorb`].
    pub fn may_overlap_log(&self) -> bool {
        self.corrections.is_some()
    }

    /// Applies change records to the rows that will be read.
    ///
    /// # Errors
    /// Fails if the table was truncated.
    pub fn absorb(&mut self, changes: &[u8]) -> Result<()> {
        if let Some(corrections) = &mut self.corrections {
            corrections.record(changes)?;
        }
        Ok(())
    }

    /// Returns the columns, each as `NAME TYPE`.
    pub fn signatures(&self) -> &[String] {
        self.reader.columns()
    }

    fn source(&self) -> [&str; 3] {
        self.source.each_ref().map(String::as_str)
    }

    /// Returns the truncate record that precedes the rows.
    pub fn first_line(&self) -> Vec<u8> {
        let mut line = Vec::new();
        records::append_truncate(self.source(), false, &mut line);
        line
    }

    /// Returns the record that this snapshot has for a row.
    pub fn record_of(&self, row: &str) -> Vec<u8> {
        let (row, json_nulls) = message::json_null::unmark(row);
        let batch = Batch { lines: row.into(), json_nulls: vec![(0, json_nulls)], ..Batch::default() };
        let mut line = Vec::new();
        records::append_snapshot_rows(&batch, self.source(), &mut line);
        line
    }

    /// Returns the next records, and whether more follow.
    ///
    /// # Errors
    /// Fails on a database error, and if a migration waits for this snapshot: all other queries would wait behind it.
    pub fn next_lines(&mut self) -> Result<(Vec<u8>, bool)> {
        if Instant::now() >= self.next_check {
            if self.reader.is_blocking()? {
                return Err(Error::unavailable("it has given way to a migration").with_code("locked"));
            }
            self.next_check = Instant::now() + BLOCKING_CHECK_INTERVAL;
        }
        self.next_lines_without_yielding()
    }

    /// Like [`Self::next_lines`], but lets a migration wait, and so needs no second connection.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn next_lines_without_yielding(&mut self) -> Result<(Vec<u8>, bool)> {
        let mut rows = Batch::default();
        let has_more = self.reader.next_batch(&mut rows)?;
        if self.has_plain_rows {
            self.warnings.append(&mut rows.warnings);
            return Ok((rows.take_marked_lines(), has_more));
        }

        if let Some(corrections) = &self.corrections {
            corrections.apply(&mut rows, !has_more)?;
        }

        let mut lines = Vec::new();
        records::append_snapshot_rows(&rows, self.source(), &mut lines);
        self.warnings.append(&mut rows.warnings);
        self.position = rows.position.or(self.position.take());
        Ok((lines, has_more))
    }
}
