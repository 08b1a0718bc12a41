//! Follows a table that has a [report](crate::capture::Report) through its migrations.

use mysql_async::binlog::events::TableMapEvent;

use super::savepoints::Savepoints;
use crate::capture::{FindingKind, Followed, RESNAPSHOT_HINT};
use crate::mysql::gaps::TableInfo;
use crate::mysql::history::{Context, History};
use crate::mysql::layout::Layout;
use crate::mysql::log::{BinlogReader, Entry, LoggedStatement};
use crate::mysql::statement::{Statement, TargetTable};
use crate::mysql::value::Column;
use crate::mysql::{migration, table};
use crate::{Result, column_types};

pub(super) struct Tracker {
    schema: String,
    name: String,
    history: History,
    savepoints: Savepoints,
    /// Whether a rollback undoes changes to the table.
    is_transactional: bool,
    /// Whether the catalog lacked the table at the last check.
    is_missing: bool,
}

/// Shortens a statement to one line of at most 100 characters, for messages.
fn abbreviate(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}

fn history_context<'a>(schema: &'a str, table: &'a str, log: &'a mut BinlogReader) -> Context<'a> {
    let target = TargetTable { schema, table, default_schema: "", ignores_case: log.lowercases_names };
    Context { connection: &mut log.connection, target, position: &log.position }
}

impl Tracker {
    pub(super) fn new([schema, name]: [&str; 2], table: &Followed, log: &mut BinlogReader) -> Result<Self> {
        Ok(Self {
            schema: schema.to_owned(),
            name: name.to_owned(),
            history: History::new(log.server_info.is_mariadb, table.bookmark.snapshot.definition.as_deref()),
            savepoints: Savepoints::begin(table),
            is_transactional: TableInfo::query(&mut log.connection, schema, name)?.is_transactional,
            is_missing: false,
        })
    }

    /// Returns whether the table exists, and reports it if not.
    pub(super) fn check_exists(&mut self, table: &mut Followed, log: &mut BinlogReader) -> Result<bool> {
        self.is_missing = table::find_columns(&mut log.connection, &self.schema, &self.name)?.is_empty();
        if self.is_missing {
            self.report_missing(table);
        }
        Ok(!self.is_missing)
    }

    fn report_missing(&self, table: &mut Followed) {
        let message = format!("{} was dropped or renamed", self.name);
        table.add_finding(FindingKind::Dropped, message, "its changes continue if it is created again");
    }

    /// Completes the table's definition from the catalog, which is valid once the reader is at the end of the log. An
    /// error is ignored, because the next table map tries again.
    pub(super) fn catch_up(&mut self, table: &mut Followed, log: &mut BinlogReader) {
        drop(self.history.complete(&mut history_context(&self.schema, &self.name, log)));
        self.store_definition(table);
    }

    fn store_definition(&self, table: &mut Followed) {
        let definition = self.history.to_stored();
        if table.bookmark.snapshot.definition != definition {
            table.bookmark.snapshot.definition = definition;
            table.note_new_bookmark();
        }
    }

    /// Handles the start of a transaction, its savepoints and its rollbacks.
    pub(super) fn handle_transaction(&mut self, entry: &Entry, table: &mut Followed) {
        match entry {
            Entry::Begin => self.savepoints = Savepoints::begin(table),
            Entry::Savepoint(name) => self.savepoints.add(name, table),
            Entry::Rollback(name) if self.is_transactional => {
                self.savepoints.roll_back(name.as_deref(), table);
            }
            _ => {}
        }
    }

    /// Returns whether the statement has changed the definition.
    pub(super) fn handle_statement(
        &mut self,
        logged: &LoggedStatement,
        table: &mut Followed,
        log: &mut BinlogReader,
    ) -> Result<bool> {
        let text = logged.text;
        let target = logged.target(&self.schema, &self.name);
        if let Some(reason) = logged.find_gap(target) {
            table.add_finding(FindingKind::Gap, format!("{reason}: {}", abbreviate(text)), RESNAPSHOT_HINT);
        }

        let statement = Statement::classify(text, target);
        match &statement {
            // The table was not created again. No truncate record is written, so that its copies keep their rows.
            Statement::Drop if self.is_missing => self.report_missing(table),
            Statement::Truncate | Statement::Drop => self.write_truncate(None, table, log)?,
            Statement::TruncatePartitions(partitions) => {
                for partition in partitions {
                    self.write_truncate(Some(partition), table, log)?;
                    table.note_emptied_partition(&self.name, partition);
                }
            }
            Statement::ReplaceTable => self.report_replacement(text, table),
            Statement::Alter(alteration)
                if !migration::keeps_rows(text) && alteration.edits_any(&table.selection) =>
            {
                let message = format!("a migration may have changed the existing rows: {}", abbreviate(text));
                table.add_finding(FindingKind::Migration, message, RESNAPSHOT_HINT);
            }
            _ => {}
        }

        let Some(alteration) = statement.alteration() else { return Ok(false) };
        self.history.apply(&alteration);
        if statement == Statement::Drop {
            self.history.mark_dropped();
        }

        self.store_definition(table);
        Ok(true)
    }

    fn report_replacement(&self, statement: &str, table: &mut Followed) {
        let message = format!("{} got rows of another table: {}", self.name, abbreviate(statement));
        let hint = "unless they are the same rows, as after gh-ost, --resnapshot reads them";
        table.add_finding(FindingKind::Migration, &message, hint);
        // The table was dropped before, and that truncate record has emptied its copies. They lack all these rows.
        if self.history.is_absent() {
            table.add_finding(FindingKind::Gap, message, "--resnapshot reads its rows");
        }
    }

    fn write_truncate(
        &self,
        partition: Option<&str>,
        table: &mut Followed,
        log: &mut BinlogReader,
    ) -> Result<()> {
        log.write_change(
            [&self.schema, &self.name],
            partition,
            &Layout::default(),
            [None, None],
            &mut table.lines,
        )
    }

    /// Switches to the columns and the key that the table had when the event was logged.
    pub(super) fn resolve_layout(
        &mut self,
        map: &TableMapEvent,
        table: &mut Followed,
        log: &mut BinlogReader,
    ) -> Result<Layout> {
        let mut context = history_context(&self.schema, &self.name, log);
        let (definition, logged_key) = self.history.resolve(map, &mut context)?;
        let row_length = usize::try_from(map.columns_count()).unwrap_or_default();
        let layout = Layout::new(definition, &table.selection, row_length)?;

        let last_key = &table.bookmark.columns.key;
        let new_key =
            self.history.resolve_key(&logged_key, last_key, |key| layout.selected_key(key), &mut context)?;
        let key = new_key.as_ref().unwrap_or(last_key);
        let columns = column_types::describe(layout.columns().map(Column::sink_column), key);

        table.report_columns(columns, layout.columns().map(Column::signature).collect());
        self.store_definition(table);
        Ok(layout)
    }
}
