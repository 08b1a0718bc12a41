//! Follows the definition of one table through the binlog, and writes its changes.

use mysql_async::binlog::events::{Event, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use streaming_records::SourceColumns;

use crate::changes::{self, CdcOptions};
use crate::mysql::connection::{binlog_purged_error, unreadable_event_error};
use crate::mysql::definition::Definition;
use crate::mysql::gaps::{self, TableInfo};
use crate::mysql::history::{Context, History};
use crate::mysql::layout::Layout;
use crate::mysql::log::{BinlogReader, Entry, LoggedStatement};
use crate::mysql::statement::{Statement, TargetTable};
use crate::mysql::transaction::Savepoints;
use crate::mysql::value::{Column, ValueType};
use crate::mysql::{table, table_map};
use crate::{Batch, Error, Result, Warning, column_types};

const RESTART_HINT: &str = "--resnapshot reads all rows again";

pub(super) struct Follower {
    pub(super) schema: String,
    pub(super) table: String,
    /// The selected columns; empty for all.
    selection: Vec<String>,
    /// The settings, with the columns and the key at the reader's position.
    pub(super) cdc: CdcOptions,
    pub(super) source_columns: SourceColumns,
    pub(super) history: History,
    layout: Layout,
    /// The table map for which `layout` is valid.
    table_map: Option<TableMapEvent<'static>>,
    /// Whether a rollback undoes changes to the table.
    pub(super) is_transactional: bool,
    pub(super) savepoints: Savepoints,
    /// Whether the table may have another key after the current transaction.
    pub(super) may_change_key: bool,
    /// The error to report once the waiting changes of a table that no longer exists are read.
    pub(super) missing_table_error: Option<Error>,
    pub(super) warnings: Vec<Warning>,
}

/// Shortens a statement to one line of at most 100 characters, for error messages.
fn abbreviate(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}

fn history_context<'a>(schema: &'a str, table: &'a str, log: &'a mut BinlogReader) -> Context<'a> {
    let target = TargetTable { schema, table, default_schema: "", ignores_case: log.lowercases_names };
    Context { connection: &mut log.connection, target, position: &log.position }
}

impl Follower {
    /// Checks that the log has the table's changes.
    pub(super) fn open(
        name: [&str; 2],
        selection: &[String],
        cdc: CdcOptions,
        log: &mut BinlogReader,
    ) -> Result<Self> {
        let [schema, table] = name.map(|name| log.logged_name(name));
        let connection = &mut log.connection;
        let (catalog, missing_table_error) = match table::query_columns(connection, &schema, &table) {
            Err(error) if error.code == Some("no_such_table") && cdc.is_resuming() => {
                (Vec::new(), Some(error))
            }
            columns => (columns?, None),
        };
        let is_transactional = TableInfo::query(connection, &schema, &table)?.is_transactional;
        let gaps =
            if catalog.is_empty() { Vec::new() } else { gaps::find_gaps(connection, &schema, &table)? };
        let definition = cdc.resume_from.as_ref().and_then(|resume| resume.definition.as_deref());
        let mut follower = Self {
            selection: selection.to_vec(),
            source_columns: SourceColumns::default(),
            history: History::new(log.server_info.is_mariadb, definition),
            layout: Layout::default(),
            table_map: None,
            is_transactional,
            savepoints: Savepoints::default(),
            may_change_key: false,
            missing_table_error,
            warnings: cdc.check_gaps(gaps)?,
            schema,
            table,
            cdc,
        };
        if !follower.cdc.is_resuming() {
            follower.start_with(&catalog, log)?;
        } else if let Ok(layout) = Layout::new(&Definition::new(&catalog), selection, 0) {
            // Until the first table map, only truncate records can come.
            let key = match follower.cdc.key.clone() {
                Some(key) => key,
                None => table::unique_key(connection, &follower.schema, &follower.table)?,
            };
            follower.source_columns = column_types::describe(layout.columns().map(Column::sink_column), &key);
        }
        Ok(follower)
    }

    /// Takes the catalog's columns as the definition at the start of the stream.
    fn start_with(&mut self, catalog: &[Column], log: &mut BinlogReader) -> Result<()> {
        for name in &self.selection {
            if !catalog.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
                return Err(Error::no_such_column(
                    &self.table,
                    name,
                    catalog.iter().map(|c| c.name.as_str()),
                ));
            }
        }
        self.history.start_at(catalog);
        self.cdc.columns.clear();
        self.cdc.key = None;
        let layout = Layout::new(&Definition::new(catalog), &self.selection, catalog.len())?;
        let key = layout.selected_key(&table::unique_key(&mut log.connection, &self.schema, &self.table)?);
        self.set_layout(layout, Some(key))?;
        let gap = gaps::label_gap(&mut log.connection, &self.layout.columns().collect::<Vec<_>>())?;
        self.warnings.extend(self.cdc.check_gaps(gap.into_iter().collect())?);
        Ok(())
    }

    /// Switches to the columns of the rows that follow. Without a `new_key`, the key stays.
    fn set_layout(&mut self, layout: Layout, new_key: Option<Vec<String>>) -> Result<()> {
        let columns: Vec<_> = layout.columns().map(Column::signature).collect();
        self.cdc.check_schema(&columns)?;
        new_key.map_or(Ok(()), |key| self.cdc.set_key(&key))?;
        let key = self.cdc.key.as_deref().unwrap_or_default();
        self.source_columns = column_types::describe(layout.columns().map(Column::sink_column), key);
        (self.cdc.columns, self.layout) = (columns, layout);
        Ok(())
    }

    /// Returns the table's key, or an empty list unless records have all its columns. A floating-point key is left
    /// out too, because its text in a query may differ from that in the binlog.
    pub(super) fn exact_key(&self) -> Vec<String> {
        let key = &self.source_columns.key;
        let is_inexact = |column: &Column| {
            key.contains(&column.name) && matches!(column.value_type, ValueType::Float | ValueType::Double)
        };
        if self.layout.columns().any(is_inexact) { Vec::new() } else { key.clone() }
    }

    /// At the end of the log, the catalog applies. If reading it fails, the next table map tries again.
    pub(super) fn catch_up(&mut self, log: &mut BinlogReader) {
        drop(self.history.complete(&mut history_context(&self.schema, &self.table, log)));
        self.cdc.key.get_or_insert_with(|| self.source_columns.key.clone());
    }

    pub(super) fn handle(&mut self, entry: Entry, batch: &mut Batch, log: &mut BinlogReader) -> Result<()> {
        match entry {
            Entry::Begin => {
                self.savepoints = Savepoints::begin(log.position.clone(), batch);
                self.may_change_key = false;
            }
            Entry::Savepoint(name) => self.savepoints.add(name, batch),
            Entry::Rollback(name) if self.is_transactional => {
                self.savepoints.roll_back(name.as_deref(), batch)?;
            }
            Entry::XaPrepare if log.transaction.change_count > 0 => {
                return Err(Error::invalid("an XA transaction changed the table, and is not committed yet")
                    .with_hint(format!("{RESTART_HINT}; where this is common, use --mode incremental")));
            }
            Entry::Rollback(_) | Entry::XaPrepare => {}
            Entry::NewFile => self.table_map = None,
            Entry::Incident => {
                return Err(binlog_purged_error("the server reports that changes are missing from its log")
                    .with_hint(RESTART_HINT));
            }
            Entry::Statement(statement) => self.handle_statement(&statement, batch, log)?,
            Entry::TableMap(event, map) => self.handle_table_map(event, map, log)?,
            Entry::Rows(rows) => self.handle_rows(rows, batch, log)?,
        }
        Ok(())
    }

    fn handle_statement(
        &mut self,
        logged: &LoggedStatement,
        batch: &mut Batch,
        log: &mut BinlogReader,
    ) -> Result<()> {
        let (text, target) = (logged.text, logged.target(&self.schema, &self.table));
        if let Some(reason) = logged.find_gap(target) {
            batch.warnings.push(Warning::new(format!("{reason}: {}", abbreviate(text)), RESTART_HINT));
        }
        let statement = Statement::classify(text, target);
        let (alteration, is_drop) = (statement.alteration(), statement == Statement::Drop);
        match statement {
            // A table that is gone for good ends the run. Its copies keep their rows.
            Statement::Drop if self.missing_table_error.is_some() => {
                return self.missing_table_error.take().map_or(Ok(()), Err);
            }
            Statement::Truncate | Statement::Drop => {
                self.write_change(None, [None, None], batch, log)?;
            }
            Statement::TruncatePartitions(names) => {
                for name in names {
                    self.write_change(Some(&name), [None, None], batch, log)?;
                    batch.warnings.push(changes::partition_truncated_warning(&self.table, &name));
                }
            }
            Statement::ReplaceTable => {
                let message = format!("{} got rows of another table: {}", self.table, abbreviate(text));
                // After a record `t`, the copies lack all these rows.
                if self.history.is_absent() && !self.cdc.accept_gaps {
                    return Err(Error::invalid(message)
                        .with_code("schema_changed")
                        .with_hint("--resnapshot reads its rows"));
                }
                if !self.cdc.accept_schema {
                    return Err(Error::invalid(message).with_code("schema_changed").with_hint(
                        "if it has the same rows, as after gh-ost, continue by --accept-schema; otherwise by --resnapshot",
                    ));
                }
                batch.warnings.push(Warning::new(message, "if it has other rows, --resnapshot reads them"));
            }
            Statement::ModifyRows => {
                return Err(Error::invalid("the log has a statement instead of the changed rows")
                    .with_hint(format!("SET GLOBAL binlog_format = 'ROW', {RESTART_HINT}")));
            }
            _ => {}
        }
        if let Some(alteration) = alteration {
            self.may_change_key = alteration.may_change_key();
            self.history.apply(&alteration);
            self.table_map = None;
        }
        if is_drop {
            self.history.mark_dropped();
        }
        Ok(())
    }

    /// Switches to the definition that the table had when the event was logged.
    fn handle_table_map(&mut self, event: &Event, map: &TableMapEvent, log: &mut BinlogReader) -> Result<()> {
        let has_known_id = self.table_map.as_ref().is_some_and(|known| known.table_id() == map.table_id());
        if map.database_name() != self.schema || map.table_name() != self.table {
            self.table_map.take_if(|_| has_known_id);
            return Ok(());
        } else if has_known_id {
            return Ok(());
        }
        let mut context = history_context(&self.schema, &self.table, log);
        let (definition, key) = self.history.resolve(map, &mut context)?;
        let layout = Layout::new(
            definition,
            &self.selection,
            usize::try_from(map.columns_count()).unwrap_or_default(),
        )?;
        let key = self.history.resolve_key(
            &key,
            self.cdc.key.as_deref(),
            |key| layout.selected_key(key),
            &mut context,
        )?;
        self.set_layout(layout, key)?;
        self.table_map = Some(table_map::for_decoding(event, map).map_err(unreadable_event_error)?);
        Ok(())
    }

    fn handle_rows(&self, rows: &RowsEventData, batch: &mut Batch, log: &mut BinlogReader) -> Result<()> {
        let Some(table_map) = self.table_map.as_ref().filter(|map| map.table_id() == rows.table_id()) else {
            return Ok(());
        };
        for row in rows.rows(table_map) {
            let (before, after) =
                row.map_err(|error| Error::invalid(format!("a row of the log: {error}")))?;
            self.write_change(None, [before.as_ref(), after.as_ref()], batch, log)?;
        }
        Ok(())
    }

    fn write_change(
        &self,
        partition: Option<&str>,
        rows: [Option<&BinlogRow>; 2],
        batch: &mut Batch,
        log: &mut BinlogReader,
    ) -> Result<()> {
        batch.rows += 1;
        log.write_change([&self.schema, &self.table], partition, &self.layout, rows, &mut batch.lines)
    }
}
