//! Decides what the next load of an Iceberg table does.
//!
//! A warehouse table may have rows that the lake lacks: those that have expired there, and those of other writers. So
//! its rows are replaced without a check only where the lake's table was replaced, or is the copy of a source's.

use cli::{Context, Error};
use lake::iceberg::{Bookmark, ChangeColumn, ChangeKind, Changelog, RowValues, Table};
use message::change::DELETED_FIELD;

use super::{Content, Cursor, LedgerState};
use crate::OnEmpty;
use crate::config::LoadConfig;
use crate::lake_source::LakeTopic;

const EXPIRED: &str = "the lake's snapshots since the last load have expired";

/// Debezium's placeholder for an unchanged value, as text and in Base64.
const PLACEHOLDERS: [&[u8]; 2] =
    [br#""__debezium_unavailable_value""#, br#""X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==""#];

/// The rows of the warehouse table that a load is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Rows are appended, or merged and deleted by their key.
    Changes,
    /// All rows are replaced.
    All(Guard),
}

/// The condition under which replacing all rows loses none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    None,
    /// The table has no more rows than the lake had at the last load.
    AtMost(u64),
    /// Each row of the table is among the new ones; with a key, each key is.
    Contained,
}

/// One load.
pub(crate) struct Step<'a> {
    pub(crate) changes: Changelog<'a>,
    pub(crate) columns: Vec<ChangeColumn>,
    /// The key by which rows are merged; empty if they are appended.
    pub(crate) key: Vec<String>,
    pub(crate) scope: Scope,
    /// The last load, and this one.
    pub(crate) previous: Option<Cursor>,
    pub(crate) cursor: Cursor,
    /// The lake's URL.
    pub(crate) source: String,
    /// Why all rows are loaded, although the lake's table was not replaced.
    pub(crate) reload_reason: Option<&'static str>,
    reload_hint: String,
}

impl Step<'_> {
    /// Whether only the cursor moves.
    pub(crate) fn is_empty(&self) -> bool {
        self.scope == Scope::Changes && self.changes.added_rows() == 0 && self.changes.removed_rows() == 0
    }

    /// Returns the type that a column had at the last load, if that was another one.
    pub(crate) fn former_column(&self, column: &ChangeColumn) -> Option<ChangeColumn> {
        self.changes
            .former_columns()
            .into_iter()
            .find(|former| former.name == column.name && former != column)
    }

    /// Whether rows are merged by a key that the lake's table lacks.
    fn has_own_key(&self) -> bool {
        !self.key.is_empty() && self.changes.key().is_empty()
    }

    /// Fails if the lake holds changes as rows. A table with the column `__deleted` keeps the rows that are marked so.
    pub(crate) fn require_rows(&self, has_column: impl Fn(&str) -> bool) -> cli::Result<()> {
        let is_in_lake =
            |name: &str| self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        if let Some(name) = self.key.iter().find(|name| !is_in_lake(name)) {
            return Err(self.holds_changes(&format!("no_such_column: it has no column `{name}`")));
        }
        if self.has_own_key() && is_in_lake(DELETED_FIELD) && !has_column(DELETED_FIELD) {
            return Err(self.holds_changes("its rows are flattened changes"));
        }
        Ok(())
    }

    fn holds_changes(&self, reason: &str) -> Error {
        Error::invalid(format!("reading {} in the lake {}", self.cursor.topic, self.source), reason)
            .hint("changes are applied in the lake: give lake-sink the key")
    }

    /// Passes each added row to `on_row`.
    pub(crate) fn for_each_added(
        &self,
        mut on_row: impl FnMut(&RowValues) -> cli::Result<()>,
    ) -> cli::Result<()> {
        let has_own_key = self.has_own_key();
        let check_row = |row: &RowValues| {
            if has_own_key && row.values().flatten().any(|value| PLACEHOLDERS.contains(&value)) {
                return Err(self.holds_changes("a row has Debezium's placeholder for an unchanged value"));
            }
            on_row(row)
        };
        self.changes.for_each_added(check_row).context(format!("reading the lake {}", self.source))?
    }

    /// Passes the key of each removed row to `on_key`.
    pub(crate) fn for_each_removed_key(
        &self,
        on_key: impl FnMut(&RowValues) -> cli::Result<()>,
    ) -> cli::Result<()> {
        self.changes.for_each_removed_key(on_key).context(format!("reading the lake {}", self.source))?
    }

    /// Returns the error for a guard that does not hold.
    pub(crate) fn would_lose_rows(&self, context: &str) -> Error {
        let reason = self.reload_reason.unwrap_or("a snapshot replaces all rows");
        Error::invalid(
            context,
            format!("load_changed: {reason}, and the warehouse has rows that the lake lacks"),
        )
        .hint(&self.reload_hint)
    }

    /// Returns the error for a table whose rows do not have the key.
    pub(crate) fn lacks_unique_key(&self, context: &str, table: &str) -> Error {
        let key = self.key.join(", ");
        let reason = format!("duplicate_key: the table has rows with the same ({key}), or with null there");
        Error::invalid(context, reason).hint(format!("TRUNCATE {table}; the next run loads the lake's rows"))
    }
}

/// The rows that a warehouse table has of the lake.
pub(super) enum Start {
    /// None. It may have those of other writers.
    Nothing,
    At(Bookmark),
    /// Those of a Parquet lake. Holds their place in the Iceberg table, if that was converted from it.
    AfterParquet(Option<Bookmark>),
    /// Any, since it was emptied or replaced.
    Unknown(Guard),
}

pub(super) struct Planner<'a> {
    config: &'a LoadConfig,
    source: &'a LakeTopic<'a>,
    table: &'a Table,
    ledger: &'a LedgerState,
    table_key: Vec<String>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        config: &'a LoadConfig,
        source: &'a LakeTopic<'a>,
        table: &'a Table,
        ledger: &'a LedgerState,
    ) -> cli::Result<Self> {
        let table_key = table.key_columns();
        let own_key = &config.key_columns;
        if !own_key.is_empty() && !table_key.is_empty() && !database::is_same_key(own_key, &table_key) {
            let reason =
                format!("the key of {} is {}, not {}", source.topic, table_key.join(","), own_key.join(","));
            return Err(
                Error::invalid(source.context(), reason).hint("leave out the key: it follows from the lake")
            );
        }

        if config.needs_key && own_key.is_empty() && table_key.is_empty() {
            let reason = format!("merging needs key columns, and {} has none", source.topic);
            return Err(Error::invalid(source.context(), reason).hint("--key id"));
        }

        Ok(Self { config, source, table, ledger, table_key })
    }

    pub(super) fn table_key(&self) -> &[String] {
        &self.table_key
    }

    /// Whether a row that is loaded twice is in the table once.
    fn can_repeat(&self) -> bool {
        self.source.is_mirror || !self.table_key.is_empty() || !self.config.key_columns.is_empty()
    }

    /// Returns the guard for replacing all rows: none if the table is known to have only the rows of its source, and
    /// else `otherwise`.
    fn guard(&self, otherwise: Guard) -> Guard {
        if self.source.is_mirror && !self.ledger.has_other_topics { Guard::None } else { otherwise }
    }

    /// Returns the number of rows that the last load has left in the copy of a table. Appended rows have none, since
    /// a later job may delete them.
    fn expected_rows(&self) -> Option<u64> {
        let last = self.ledger.last.as_ref()?;
        let is_copy = self.source.is_mirror || !self.table_key.is_empty();
        if is_copy && !last.has_rejects { Some(last.bookmark.rows) } else { None }
    }

    /// Compares the table with its ledger.
    pub(super) fn start(&self, content: Content) -> cli::Result<Start> {
        let (intact, loaded_rows) = match &self.ledger.last {
            Some(last) => (Start::At(last.bookmark.clone()), Some(last.bookmark.rows)),
            None if self.ledger.parquet_loads > 0 => (Start::AfterParquet(None), None),
            None => return Ok(Start::Nothing),
        };

        match content {
            Content::Missing if loaded_rows == Some(0) => Ok(Start::Nothing),
            Content::Emptied | Content::Drained if loaded_rows == Some(0) => Ok(intact),
            Content::Missing | Content::Emptied | Content::Drained if self.can_repeat() => {
                Ok(Start::Unknown(Guard::AtMost(0)))
            }
            Content::Missing | Content::Emptied => match self.config.on_empty {
                Some(OnEmpty::Refill) => Ok(Start::Unknown(Guard::AtMost(0))),
                Some(OnEmpty::Continue) => Ok(intact),
                None => Err(self.config.emptied_error()),
            },
            Content::Replaced(_) if self.can_repeat() => Ok(Start::Unknown(self.guard(Guard::Contained))),
            Content::Replaced(rows) if loaded_rows > Some(rows) && !cli::accepts_gaps() => {
                Err(crate::ledger::lacks_rows_error(&self.config.table))
            }
            Content::Rewritten(rows) if self.expected_rows() > Some(rows) => {
                Ok(Start::Unknown(self.guard(Guard::Contained)))
            }
            Content::Rows | Content::Drained | Content::Replaced(_) | Content::Rewritten(_) => Ok(intact),
        }
    }

    /// Returns the next load; `None` if the warehouse has the current snapshot.
    pub(super) fn step(&self, start: Start) -> cli::Result<Option<Step<'a>>> {
        let context = self.source.context();
        let (changes, scope, reload_reason) = match start {
            // Later snapshots replace all rows, so the table must not have those of another writer.
            Start::Nothing if self.source.is_mirror => {
                (self.first_rows()?, Scope::All(Guard::Contained), None)
            }
            Start::Nothing => (self.first_rows()?, Scope::Changes, None),
            Start::Unknown(guard @ Guard::AtMost(0)) => {
                (self.first_rows()?, Scope::All(guard), Some("it was emptied"))
            }
            Start::Unknown(guard) => {
                let changes = self.table.current_rows().context(&context)?;
                (changes, Scope::All(guard), Some("the table was replaced or restored"))
            }
            Start::AfterParquet(None) => {
                let changes = self.table.current_rows().context(&context)?;
                let reason = "the ledger has loads of a Parquet lake that this table does not continue";
                (changes, Scope::All(self.guard(Guard::Contained)), Some(reason))
            }
            Start::AfterParquet(Some(bookmark)) => {
                match self.table.skip_to(bookmark.sequence_number).context(&context)? {
                    Some(changes) => (changes, Scope::Changes, None),
                    None => return self.step(Start::At(bookmark)),
                }
            }
            Start::At(bookmark) => {
                let Some(changes) = self.table.changes_since(&bookmark).context(&context)? else {
                    return Ok(None);
                };
                let (scope, reload_reason) = self.scope(&changes, &bookmark);
                (changes, scope, reload_reason)
            }
        };

        let previous = self.ledger.last.clone();
        let cursor = Cursor {
            topic: self.source.topic.clone(),
            number: previous.as_ref().map_or(0, |previous| previous.number) + 1,
            bookmark: changes.bookmark.clone(),
            has_rejects: scope == Scope::Changes
                && previous.as_ref().is_some_and(|previous| previous.has_rejects),
        };

        let mut key = changes.key();
        if key.is_empty() {
            key.clone_from(&self.config.key_columns);
        }

        Ok(Some(Step {
            columns: changes.columns().context(&context)?,
            changes,
            key,
            scope,
            previous,
            cursor,
            source: self.source.url().to_owned(),
            reload_reason,
            reload_hint: self.config.reload_hint(),
        }))
    }

    /// Returns the rows with which an empty table starts. Where a key is merged that the lake's table lacks, the last
    /// row wins, and only its history has their order.
    fn first_rows(&self) -> cli::Result<Changelog<'a>> {
        let needs_order =
            self.table_key.is_empty() && !self.config.key_columns.is_empty() && !self.source.is_mirror;
        let rows = if needs_order { self.table.oldest_rows() } else { self.table.current_rows() };
        rows.context(self.source.context())
    }

    /// Decides which rows the changes since `bookmark` are about. Returns the [`Step::reload_reason`] too.
    fn scope(&self, changes: &Changelog, bookmark: &Bookmark) -> (Scope, Option<&'static str>) {
        let is_keyed = !changes.key().is_empty();
        // The bookmark's count tells nothing about a table that merges by a key of its own, or that a Parquet lake filled.
        let is_count_exact = self.ledger.last.is_some() && (is_keyed || self.config.key_columns.is_empty());
        let has_no_others = if is_count_exact { Guard::AtMost(bookmark.rows) } else { Guard::Contained };

        let (guard, reason) = match changes.kind {
            ChangeKind::Incremental => return (Scope::Changes, None),
            // An update of each row looks the same, and must leave the rows of other writers alone.
            ChangeKind::Replaced
                if is_keyed && changes.has_same_key() && self.guard(has_no_others) != Guard::None =>
            {
                return (Scope::Changes, None);
            }
            ChangeKind::Replaced if self.ledger.has_other_topics => return (Scope::All(has_no_others), None),
            ChangeKind::Replaced => return (Scope::All(Guard::None), None),
            ChangeKind::Rewritten => (has_no_others, "the lake's table was rewritten or rolled back"),
            // A table with a key loses rows by deletes. The missing snapshots of any other may have expired some.
            ChangeKind::HistoryExpired if is_keyed && !self.table.has_expired_rows() => {
                (has_no_others, EXPIRED)
            }
            ChangeKind::HistoryExpired => (Guard::Contained, EXPIRED),
            ChangeKind::Unrelated => {
                (Guard::Contained, "the lake's table was created again, or is another one")
            }
        };
        (Scope::All(self.guard(guard)), Some(reason))
    }
}
