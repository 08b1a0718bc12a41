//! Routes the events of the binlog to their tables.

use std::collections::{BTreeMap, HashMap};

use fault::FaultKind;
use mysql_async::binlog::events::{Event, RowsEventData, TableMapEvent};

use super::cascades::{self, ParentEvents};
use super::names::Names;
use super::tracker::Tracker;
use crate::capture::{Followed, Tables};
use crate::mysql::connection::unreadable_event_error;
use crate::mysql::definition::Definition;
use crate::mysql::history::{Context, History};
use crate::mysql::layout::Layout;
use crate::mysql::log::{BinlogReader, Entry, LoggedStatement};
use crate::mysql::position::BinlogPosition;
use crate::mysql::statement::{Statement, TargetTable};
use crate::mysql::value::Column;
use crate::mysql::{migration, table, table_map};
use crate::{Error, Result, column_types};

pub(super) struct Router {
    pub(super) names: Names,
    /// The followed tables, by the ID that their events have.
    mapped_tables: HashMap<u64, MappedTable>,
    parent_events: ParentEvents,
    /// The tables that the current transaction has changed.
    changed_tables: Vec<String>,
    /// The tables that have a report.
    pub(super) trackers: BTreeMap<String, Tracker>,
}

struct MappedTable {
    name: String,
    map: TableMapEvent<'static>,
    layout: Layout,
}

/// Makes a table stale after an error that concerns it alone. The caller of a table with a report gets the error.
fn contain(result: Result<()>, table: &mut Followed) -> Result<()> {
    match result {
        Err(error) if error.kind == FaultKind::Invalid && table.report.is_none() => {
            // The error may have left an unfinished record.
            let complete_bytes = table.lines.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            table.lines.truncate(complete_bytes);
            table.mark_stale(error.message);
            Ok(())
        }
        result => result,
    }
}

/// Whether a table needs the current transaction: it is not stale, and its snapshot may lack it.
fn is_wanted_by(table: &Followed, log: &BinlogReader) -> bool {
    let snapshot = &table.bookmark.snapshot;
    let is_before_snapshot_end = snapshot
        .saw_until
        .as_deref()
        .and_then(BinlogPosition::parse)
        .is_some_and(|end| !log.position.has_reached(&end));

    // Without GTIDs to compare, the snapshot has every transaction before `saw_until`.
    let is_included = || {
        let known = log.server_info.parse_gtids(snapshot.saw.as_deref()).zip(log.transaction.gtid.clone());
        known.is_none_or(|(included, (gtid, _))| {
            let mut with_this = included.clone();
            with_this.insert(gtid);
            included.contains(&with_this)
        })
    };
    table.stale.is_none() && !(is_before_snapshot_end && is_included())
}

impl Router {
    pub(super) fn new(schema: &str) -> Self {
        Self {
            names: Names::new(schema),
            mapped_tables: HashMap::new(),
            parent_events: ParentEvents::default(),
            changed_tables: Vec::new(),
            trackers: BTreeMap::new(),
        }
    }

    /// Drops what is known about a table, before a new snapshot.
    pub(super) fn forget(&mut self, table: &str) {
        self.mapped_tables.retain(|_, mapped| mapped.name != table);
        self.trackers.remove(table);
        self.parent_events.clear();
    }

    /// Gives each table with a report its tracker.
    pub(super) fn add_trackers(&mut self, tables: &Tables, log: &mut BinlogReader) -> Result<()> {
        for (name, table) in tables {
            if table.report.is_some() && !self.trackers.contains_key(name) {
                self.trackers.insert(name.clone(), Tracker::new(self.names.logged(name), table, log)?);
            }
        }
        Ok(())
    }

    pub(super) fn route(&mut self, entry: Entry, tables: &mut Tables, log: &mut BinlogReader) -> Result<()> {
        if matches!(entry, Entry::Begin | Entry::Savepoint(_) | Entry::Rollback(_)) {
            for (name, tracker) in &mut self.trackers {
                let Some(table) = tables.get_mut(name) else { continue };
                tracker.handle_transaction(&entry, table);
            }
        }

        match entry {
            Entry::Begin => self.changed_tables.clear(),
            Entry::Savepoint(_) => {}
            Entry::Rollback(_) => self.abandon(tables, "the log has changes that were rolled back", false),
            Entry::XaPrepare => self.abandon(tables, "XA transactions change it", true),
            Entry::NewFile => {
                self.mapped_tables.clear();
                self.parent_events.clear();
            }
            Entry::Incident => {
                mark_all_stale(tables, log, "the server reports that changes are missing from its log");
            }
            Entry::Statement(statement) => self.handle_statement(&statement, tables, log)?,
            Entry::TableMap(event, map) => {
                self.parent_events.add(event, map, tables, &self.names);
                self.handle_table_map(event, map, tables, log)?;
            }
            Entry::Rows(rows) => {
                self.parent_events.mark_children(rows, tables, |table| is_wanted_by(table, log));
                self.handle_rows(rows, tables, log)?;
            }
        }

        Ok(())
    }

    /// Makes the tables stale that the current transaction has changed, because these changes may never be committed.
    /// A table with a report survives a rollback, but not a cause that `is_unsupported`.
    fn abandon(&mut self, tables: &mut Tables, reason: &str, is_unsupported: bool) {
        for name in std::mem::take(&mut self.changed_tables) {
            let Some(table) = tables.get_mut(&name) else { continue };
            if table.report.is_none() {
                table.lines.clear();
            } else if !is_unsupported {
                // Its tracker has removed what was rolled back.
                self.changed_tables.push(name);
                continue;
            }
            table.mark_stale(reason);
            table.is_unsupported |= is_unsupported;
        }
    }

    fn handle_statement(
        &mut self,
        statement: &LoggedStatement,
        tables: &mut Tables,
        log: &mut BinlogReader,
    ) -> Result<()> {
        let text = statement.text;
        // A statement that is logged instead of its rows may fire triggers. Their changes are not logged either, so any
        // table may be affected.
        let mut targets = tables.keys().map(|name| self.names.logged(name));
        if targets.any(|[schema, table]| {
            Statement::classify(text, statement.target(schema, table)) == Statement::ModifyRows
        }) {
            mark_all_stale(tables, log, "the log has a statement instead of the changed rows");
        }

        for (name, table) in tables {
            if !is_wanted_by(table, log) {
                continue;
            }
            if let Some(tracker) = self.trackers.get_mut(name) {
                if tracker.handle_statement(statement, table, log)? {
                    self.mapped_tables.retain(|_, mapped| mapped.name != *name);
                }
                continue;
            }

            let [schema, logged_name] = self.names.logged(name);
            let target = statement.target(schema, logged_name);
            if let Some(reason) = statement.find_gap(target) {
                table.mark_stale(reason);
                continue;
            }
            if cascades::changes_parent(statement, [schema, logged_name], table) {
                table.mark_stale("a statement has changed a table whose changes cascade to it");
                continue;
            }

            match Statement::classify(text, target) {
                _ if migration::merges(text, logged_name) => {
                    table.mark_stale("it may have become part of a MERGE table");
                }
                Statement::Other if !target.is_altered_by(text) => {}
                Statement::Other => contain(self.add_columns(name, table, log), table)?,
                Statement::Alter(_) if migration::keeps_rows(text) => {
                    contain(self.add_columns(name, table, log), table)?;
                }
                Statement::Truncate => {
                    log.write_change(
                        [schema, logged_name],
                        None,
                        &Layout::default(),
                        [None, None],
                        &mut table.lines,
                    )?;
                }
                _ => table.mark_stale("a migration has changed it"),
            }
        }

        Ok(())
    }

    /// Takes appended columns from the catalog. If that is ahead of the log, the next table map does not match.
    fn add_columns(&mut self, name: &str, table: &mut Followed, log: &mut BinlogReader) -> Result<()> {
        let [schema, logged_name] = self.names.logged(name);
        let catalog = Definition::new(&table::query_columns(&mut log.connection, schema, logged_name)?);
        let stored = table.bookmark.snapshot.definition.get_or_insert_default();
        let current = catalog.to_stored();
        if !current.starts_with(stored) {
            return Err(Error::invalid("a migration has changed it"));
        }

        *stored = current;
        let key = table::unique_key(&mut log.connection, schema, logged_name)?;
        let layout = Layout::new(&catalog, &table.selection, 0)?;
        table.set_columns(&column_types::describe(layout.columns().map(Column::sink_column), &key));
        self.mapped_tables.retain(|_, mapped| mapped.name != name);
        Ok(())
    }

    fn handle_table_map(
        &mut self,
        event: &Event,
        map: &TableMapEvent,
        tables: &mut Tables,
        log: &mut BinlogReader,
    ) -> Result<()> {
        let logged_name = map.table_name();
        let name = self.names.followed(&map.database_name(), &logged_name);
        let followed = name.and_then(|name| Some((name, tables.get_mut(name)?)));
        let Some((name, table)) = followed.filter(|(_, table)| is_wanted_by(table, log)) else {
            self.mapped_tables.remove(&map.table_id());
            return Ok(());
        };
        if self.mapped_tables.get(&map.table_id()).is_some_and(|mapped| mapped.name == name) {
            return Ok(());
        }

        let name = name.to_owned();
        contain(self.map_table(event, map, name, table, log), table)
    }

    fn map_table(
        &mut self,
        event: &Event,
        map: &TableMapEvent,
        name: String,
        table: &mut Followed,
        log: &mut BinlogReader,
    ) -> Result<()> {
        self.mapped_tables.retain(|id, mapped| mapped.name != name && *id != map.table_id());
        let layout = match self.trackers.get_mut(&name) {
            Some(tracker) => tracker.resolve_layout(map, table, log)?,
            None => self.check_layout(map, &name, table, log)?,
        };
        let decodable = table_map::for_decoding(event, map).map_err(unreadable_event_error)?;
        self.mapped_tables.insert(map.table_id(), MappedTable { name, map: decodable, layout });
        Ok(())
    }

    /// Returns the layout of the rows after a table map, which must fit the table's bookmark.
    fn check_layout(
        &self,
        map: &TableMapEvent,
        name: &str,
        table: &mut Followed,
        log: &mut BinlogReader,
    ) -> Result<Layout> {
        let mut history =
            History::new(log.server_info.is_mariadb, table.bookmark.snapshot.definition.as_deref());
        let types = table_map::column_types(map)?;
        if table.bookmark.snapshot.definition.is_some() && !history.matches(&types) {
            return Err(Error::invalid("its columns have changed"));
        }

        let [schema, logged_name] = self.names.logged(name);
        let target = TargetTable {
            schema,
            table: logged_name,
            default_schema: "",
            ignores_case: log.lowercases_names,
        };
        let (definition, _) = history.resolve(
            map,
            &mut Context { connection: &mut log.connection, target, position: &log.position },
        )?;
        let layout = Layout::new(definition, &table.selection, types.len())?;
        table.set_columns(&column_types::describe(
            layout.columns().map(Column::sink_column),
            &table.bookmark.columns.key,
        ));
        table.bookmark.snapshot.definition = history.to_stored();
        Ok(layout)
    }

    fn handle_rows(
        &mut self,
        rows: &RowsEventData,
        tables: &mut Tables,
        log: &mut BinlogReader,
    ) -> Result<()> {
        let Some(MappedTable { name, map, layout }) = self.mapped_tables.get(&rows.table_id()) else {
            return Ok(());
        };
        let Some(table) = tables.get_mut(name).filter(|table| table.stale.is_none()) else { return Ok(()) };
        if !self.changed_tables.contains(name) {
            self.changed_tables.push(name.clone());
        }

        let written = rows.rows(map).try_for_each(|row| {
            let (before, after) = row.map_err(unreadable_event_error)?;
            log.write_change(
                self.names.logged(name),
                None,
                layout,
                [before.as_ref(), after.as_ref()],
                &mut table.lines,
            )
        });
        contain(written, table)
    }
}

fn mark_all_stale(tables: &mut Tables, log: &BinlogReader, reason: &str) {
    for table in tables.values_mut().filter(|table| is_wanted_by(table, log)) {
        table.mark_stale(reason);
    }
}
