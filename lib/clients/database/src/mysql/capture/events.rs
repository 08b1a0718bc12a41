//! Routes the events of the binlog to their tables, as change records.

use std::collections::BTreeSet;
use std::io::Write;

use fault::FaultKind;
use mysql_async::binlog::events::{Event, EventData, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;

use super::{Binlog, migration};
use crate::capture::{Followed, Tables};
use crate::mysql::compression::{self, PayloadTracker};
use crate::mysql::connection::{binlog_purged_error, unreadable_event_error};
use crate::mysql::definition::Definition;
use crate::mysql::gtid::{Gtid, MariadbGtidEvent};
use crate::mysql::history::{Context, History};
use crate::mysql::layout::Layout;
use crate::mysql::position::BinlogPosition;
use crate::mysql::statement::{Statement, TargetTable};
use crate::mysql::value::Column;
use crate::mysql::{resume, table, table_map};
use crate::{Error, Result, column_types, json, time};

pub(super) struct MappedTable {
    pub(super) name: String,
    map: TableMapEvent<'static>,
    layout: Layout,
}

#[derive(Default)]
pub(super) struct Transaction {
    /// The GTID, and its text in records.
    gtid: Option<(Gtid, String)>,
    is_open: bool,
    /// Whether it started with BEGIN. Otherwise it ends with its single statement.
    is_explicit: bool,
    is_uncommitted_alter: bool,
    payload: PayloadTracker,
    change_count: u64,
    changed_tables: BTreeSet<String>,
}

impl Transaction {
    pub(super) fn is_open(&self) -> bool {
        self.is_open || !self.payload.is_finished()
    }

    /// Gives up the tables that have changes which may never be committed.
    fn abandon(&mut self, tables: &mut Tables, reason: &str, is_unsupported: bool) {
        for name in std::mem::take(&mut self.changed_tables) {
            let Some(table) = tables.get_mut(&name) else { continue };
            table.lines.clear();
            table.mark_stale(reason);
            table.is_unsupported |= is_unsupported;
        }
    }
}

/// Makes a table stale after an error that concerns it alone.
fn contain(result: Result<()>, table: &mut Followed) -> Result<()> {
    match result {
        Err(error) if error.kind == FaultKind::Invalid => {
            table
                .lines
                .truncate(table.lines.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
            table.mark_stale(error.message);
            Ok(())
        }
        result => result,
    }
}

impl Binlog {
    pub(super) fn handle_event(&mut self, event: &Event, tables: &mut Tables) -> Result<()> {
        let header = event.header();
        self.transaction.payload.consume(header).map_err(unreadable_event_error)?;
        if let Some(MariadbGtidEvent { domain, sequence, is_standalone, is_uncommitted_alter }) =
            MariadbGtidEvent::parse(event)
        {
            let server = header.server_id();
            self.begin(
                Some((Gtid::Mariadb(domain, server, sequence), format!("{domain}-{server}-{sequence}"))),
                tables,
            );
            (self.transaction.is_explicit, self.transaction.is_uncommitted_alter) =
                (!is_standalone, is_uncommitted_alter);
            return Ok(());
        }
        if let Some(decompressed) = compression::decompress_event(event).map_err(unreadable_event_error)? {
            return self.handle_event(&decompressed, tables);
        }
        match event.read_data().map_err(unreadable_event_error)? {
            Some(EventData::RotateEvent(rotate)) => {
                if self.has_format_description {
                    (self.position.file, self.file_identity) = (rotate.name().into_owned(), None);
                } else if self.is_seeking {
                    self.position.file = resume::find_file(&mut self.connection, rotate.name_raw())?;
                }
                self.position.offset = rotate.position();
                return Ok(());
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                return self.start_file(format!("{}@{}", header.server_id(), header.timestamp()), tables);
            }
            Some(EventData::GtidEvent(gtid)) => {
                let text = format!("{}:{}", data_encoding::HEXLOWER.encode(&gtid.sid()), gtid.gno());
                self.begin(Some((Gtid::from(&gtid), text)), tables);
            }
            Some(EventData::AnonymousGtidEvent(_)) => {
                self.gtids = None;
                self.begin(None, tables);
            }
            Some(EventData::QueryEvent(query)) => {
                self.handle_statement(&query.query(), &query.schema(), header.timestamp(), tables)?;
            }
            Some(EventData::ExecuteLoadQueryEvent(query)) => {
                self.handle_statement(&query.query(), &query.schema(), header.timestamp(), tables)?;
            }
            Some(EventData::IncidentEvent(_)) => {
                let wanted = tables.values_mut().filter(|table| self.is_wanted_by(table));
                wanted.for_each(|table| {
                    table.mark_stale("the server reports that changes are missing from its log");
                });
            }
            Some(EventData::XidEvent(_)) => self.transaction.is_open = false,
            Some(EventData::XaPrepareLogEvent(event)) => {
                let is_one_phase = event.first() == Some(&1);
                if !is_one_phase {
                    self.transaction.abandon(tables, "XA transactions change it", true);
                }
                self.transaction.is_open = false;
            }
            Some(EventData::TransactionPayloadEvent(payload)) => {
                self.transaction.payload = PayloadTracker::new(&payload);
            }
            Some(EventData::TableMapEvent(map)) => self.handle_table_map(event, &map, tables)?,
            Some(EventData::RowsEvent(rows)) => self.handle_rows(&rows, header.timestamp(), tables)?,
            _ => {}
        }
        if header.log_pos() > 0 {
            self.position.advance_to(header.log_pos());
        }
        if !self.transaction.is_open()
            && let Some(((gtid, _), gtids)) =
                std::mem::take(&mut self.transaction).gtid.zip(self.gtids.as_mut())
        {
            gtids.insert(gtid);
        }
        Ok(())
    }

    fn begin(&mut self, gtid: Option<(Gtid, String)>, tables: &mut Tables) {
        self.transaction.abandon(tables, "the server crashed while it logged a transaction", false);
        self.transaction = Transaction { gtid, is_open: true, ..Transaction::default() };
    }

    fn start_file(&mut self, identity: String, tables: &mut Tables) -> Result<()> {
        self.begin(None, tables);
        (self.transaction.is_open, self.has_format_description) = (false, true);
        // A restarted server gives the same IDs to other tables.
        self.mapped_tables.clear();
        if self.file_identity.as_ref().is_some_and(|stored| *stored != identity) {
            return Err(binlog_purged_error(&format!(
                "{} has changed, or is from another server",
                self.position.file
            )));
        }
        self.file_identity = Some(identity);
        Ok(())
    }

    /// Whether a table needs the current transaction: it is not stale, and its snapshot may lack it.
    fn is_wanted_by(&self, table: &Followed) -> bool {
        let snapshot = &table.bookmark.snapshot;
        let is_early = snapshot
            .saw_until
            .as_deref()
            .and_then(BinlogPosition::parse)
            .is_some_and(|end| !self.position.has_reached(&end));
        let is_included = || {
            let known =
                self.server_info.parse_gtids(snapshot.saw.as_deref()).zip(self.transaction.gtid.clone());
            known.is_none_or(|(included, (gtid, _))| {
                let mut with_this = included.clone();
                with_this.insert(gtid);
                included.contains(&with_this)
            })
        };
        table.stale.is_none() && !(is_early && is_included())
    }

    fn handle_statement(
        &mut self,
        text: &str,
        default_schema: &str,
        seconds: u32,
        tables: &mut Tables,
    ) -> Result<()> {
        let (schema, ignores_case) = (self.server.database.clone(), self.lowercases_names);
        let target = |table| TargetTable { schema: &schema, table, default_schema, ignores_case };
        let classify = |table| Statement::classify(text, target(table));
        match classify("") {
            _ if self.transaction.is_uncommitted_alter => {}
            Statement::Begin => (self.transaction.is_open, self.transaction.is_explicit) = (true, true),
            Statement::Commit => self.transaction.is_open = false,
            Statement::Savepoint(_) => {}
            statement @ (Statement::Rollback | Statement::RollbackTo(_)) => {
                self.transaction.abandon(tables, "the log has changes that were rolled back", false);
                self.transaction.is_open &= statement != Statement::Rollback;
            }
            _ => {
                for (name, table) in tables {
                    match classify(name) {
                        _ if !self.is_wanted_by(table) => {}
                        // The statement is in its client's character set.
                        Statement::Other
                            if !name.is_ascii() && text.contains(char::REPLACEMENT_CHARACTER) =>
                        {
                            table.mark_stale("a statement that is not UTF-8 may have changed it");
                        }
                        Statement::Other if !target(name).is_altered_by(text) => {}
                        Statement::Other if !migration::bypasses_log(text) => {
                            contain(self.add_columns(name, table), table)?;
                        }
                        Statement::Truncate => self.write_change(
                            name,
                            &Layout::default(),
                            [None, None],
                            seconds,
                            &mut table.lines,
                        )?,
                        Statement::Alter(_) if migration::keeps_rows(text) => {
                            contain(self.add_columns(name, table), table)?;
                        }
                        Statement::ModifyRows => {
                            table.mark_stale("the log has a statement instead of the changed rows");
                        }
                        _ => table.mark_stale("a migration has changed it"),
                    }
                }
            }
        }
        self.transaction.is_open &= self.transaction.is_explicit;
        Ok(())
    }

    /// Takes appended columns from the catalog. If that is ahead of the log, the next table map does not match.
    fn add_columns(&mut self, name: &str, table: &mut Followed) -> Result<()> {
        let catalog =
            Definition::new(&table::query_columns(&mut self.connection, &self.server.database, name)?);
        let (stored, current) =
            (table.bookmark.snapshot.definition.get_or_insert_default(), catalog.to_stored());
        if !current.starts_with(stored) {
            return Err(Error::invalid("a migration has changed it"));
        }
        *stored = current;
        let key = table::unique_key(&mut self.connection, &self.server.database, name)?;
        let layout = Layout::new(&catalog, &table.selection, 0)?;
        table.set_columns(&column_types::describe(layout.columns().map(Column::sink_column), &key));
        self.mapped_tables.retain(|_, mapped| mapped.name != name);
        Ok(())
    }

    fn handle_table_map(&mut self, event: &Event, map: &TableMapEvent, tables: &mut Tables) -> Result<()> {
        let name = map.table_name();
        let table = tables
            .get_mut(&*name)
            .filter(|table| map.database_name() == self.server.database && self.is_wanted_by(table));
        match table {
            None => _ = self.mapped_tables.remove(&map.table_id()),
            Some(_) if self.mapped_tables.get(&map.table_id()).is_some_and(|mapped| mapped.name == name) => {}
            Some(table) => contain(self.map_table(event, map, table), table)?,
        }
        Ok(())
    }

    fn map_table(&mut self, event: &Event, map: &TableMapEvent, table: &mut Followed) -> Result<()> {
        let name = map.table_name().into_owned();
        self.mapped_tables.retain(|id, mapped| mapped.name != name && *id != map.table_id());
        let mut history =
            History::new(self.server_info.is_mariadb, table.bookmark.snapshot.definition.as_deref());
        let types = table_map::column_types(map)?;
        if !history.matches(&types) {
            return Err(Error::invalid("its columns have changed"));
        }
        let target = TargetTable {
            schema: &self.server.database,
            table: &name,
            default_schema: "",
            ignores_case: self.lowercases_names,
        };
        let (definition, _) = history.resolve(
            map,
            &mut Context { connection: &mut self.connection, target, position: &self.position },
        )?;
        let layout = Layout::new(definition, &table.selection, types.len())?;
        table.set_columns(&column_types::describe(
            layout.columns().map(Column::sink_column),
            &table.bookmark.columns.key,
        ));
        let decodable = table_map::for_decoding(event, map).map_err(unreadable_event_error)?;
        self.mapped_tables.insert(map.table_id(), MappedTable { name, map: decodable, layout });
        Ok(())
    }

    fn handle_rows(&mut self, rows: &RowsEventData, seconds: u32, tables: &mut Tables) -> Result<()> {
        let Some(mapped) = self.mapped_tables.remove(&rows.table_id()) else { return Ok(()) };
        let Some(table) = tables.get_mut(&mapped.name).filter(|table| table.stale.is_none()) else {
            return Ok(());
        };
        self.transaction.changed_tables.insert(mapped.name.clone());
        let written = rows.rows(&mapped.map).try_for_each(|row| {
            let (before, after) = row.map_err(unreadable_event_error)?;
            self.write_change(
                &mapped.name,
                &mapped.layout,
                [before.as_ref(), after.as_ref()],
                seconds,
                &mut table.lines,
            )
        });
        self.mapped_tables.insert(rows.table_id(), mapped);
        contain(written, table)
    }

    /// Writes a change record; without rows, a truncate.
    fn write_change(
        &mut self,
        table: &str,
        layout: &Layout,
        rows: [Option<&BinlogRow>; 2],
        seconds: u32,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        layout.write_change(rows, out)?;
        self.transaction.change_count += 1;
        let _ = writeln!(
            out,
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":{},\"seq\":{},\"ts\":\"{}\"}}}}",
            json::quoted(&self.server.database),
            json::quoted(table),
            json::quoted(&self.position.to_text()),
            self.transaction.gtid.as_ref().map_or("null".to_owned(), |(_, text)| json::quoted(text)),
            self.transaction.change_count,
            time::rfc3339(i64::from(seconds) * 1_000_000),
        );
        Ok(())
    }
}
