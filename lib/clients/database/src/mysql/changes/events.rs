//! Turns the events of the binlog into change records.

use mysql_async::binlog::events::{Event, EventData, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;

use super::{BinlogSource, abbreviate};
use crate::changes;
use crate::mysql::connection::{binlog_purged_error, unreadable_event_error};
use crate::mysql::gtid::{Gtid, MariadbGtidEvent};
use crate::mysql::layout::Layout;
use crate::mysql::position::BinlogPosition;
use crate::mysql::statement::{Statement, TargetTable};
use crate::mysql::transaction::{RollbackPoint, Transaction};
use crate::mysql::{compression, table_map};
use crate::{Batch, Error, Result, Warning, json, time};

impl BinlogSource {
    pub(super) fn handle_event(&mut self, event: &Event, batch: &mut Batch) -> Result<()> {
        let header = event.header();
        self.transaction.payload.consume(header).map_err(unreadable_event_error)?;
        if let Some(MariadbGtidEvent { domain, sequence, is_standalone, is_uncommitted_alter }) =
            MariadbGtidEvent::parse(event)
        {
            let transaction = Transaction {
                gtid: Some(format!("{domain}-{}-{sequence}", header.server_id())),
                unread_gtid: Some(Gtid::Mariadb(domain, header.server_id(), sequence)),
                open: !is_standalone,
                is_explicit: !is_standalone,
                is_uncommitted_alter,
                ..Transaction::default()
            };
            return self.start_transaction(transaction, batch);
        }
        if let Some(decompressed) = compression::decompress_event(event).map_err(unreadable_event_error)? {
            return self.handle_event(&decompressed, batch);
        }
        match event.read_data().map_err(unreadable_event_error)? {
            Some(EventData::RotateEvent(rotate)) => {
                let file = if self.has_format_description {
                    rotate.name().into_owned()
                } else {
                    self.first_file(rotate.name_raw())?
                };
                self.position = BinlogPosition { file, offset: rotate.position() };
                self.file_identity = None;
                return Ok(());
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                // A restarted server gives the same table IDs to other tables.
                (self.has_format_description, self.table_map) = (true, None);
                // After a server crash, the last transaction of the previous file has no end.
                self.start_transaction(Transaction::default(), batch)?;
                return self.check_file_identity(format!("{}@{}", header.server_id(), header.timestamp()));
            }
            Some(EventData::GtidEvent(gtid)) => {
                let unread_gtid = Some(Gtid::from(&gtid));
                let sid = data_encoding::HEXLOWER.encode(&gtid.sid());
                let gtid = Some(format!("{sid}:{}", gtid.gno()));
                self.start_transaction(
                    Transaction { gtid, unread_gtid, open: true, ..Transaction::default() },
                    batch,
                )?;
            }
            // At the start of a file, all earlier ones are read. This completes the GTIDs of an older state.
            Some(EventData::PreviousGtidsEvent(previous))
                if u64::from(header.log_pos()) > self.position.offset =>
            {
                self.gtids = self.gtids.take().or_else(|| self.server_info.parse_gtids(Some("")));
                self.gtids.iter_mut().for_each(|gtids| gtids.insert_previous(&previous));
            }
            Some(EventData::AnonymousGtidEvent(_)) => {
                self.gtids = None;
                self.start_transaction(Transaction { open: true, ..Transaction::default() }, batch)?;
            }
            Some(EventData::QueryEvent(query)) => {
                self.handle_statement(&query.query(), &query.schema(), header.timestamp(), batch)?;
                self.transaction.open &= self.transaction.is_explicit;
            }
            // LOAD DATA in statement-based logging.
            Some(EventData::ExecuteLoadQueryEvent(query)) => {
                self.handle_statement(&query.query(), &query.schema(), header.timestamp(), batch)?;
            }
            Some(EventData::IncidentEvent(_)) => {
                let error = binlog_purged_error("the server reports that changes are missing from its log");
                return Err(error.with_hint("--resnapshot reads all rows again"));
            }
            Some(EventData::XidEvent(_)) => self.transaction.open = false,
            Some(EventData::XaPrepareLogEvent(event)) => self.transaction.handle_xa_prepare(&event)?,
            Some(EventData::TransactionPayloadEvent(payload)) => {
                self.transaction.payload = compression::PayloadTracker::new(&payload);
            }
            Some(EventData::TableMapEvent(map)) => {
                let is_target = map.database_name() == self.schema && map.table_name() == self.table;
                let has_known_id =
                    self.table_map.as_ref().is_some_and(|known| known.table_id() == map.table_id());
                if !is_target && has_known_id {
                    self.table_map = None;
                }
                if is_target && !has_known_id {
                    self.handle_table_map(event, &map)?;
                }
            }
            Some(EventData::RowsEvent(rows)) => {
                self.handle_rows_event(&rows, header.timestamp(), batch)?;
            }
            _ => {}
        }
        if header.log_pos() > 0 {
            self.position.advance_to(header.log_pos());
        }
        Ok(())
    }

    /// Starts a transaction. An unfinished previous transaction was never committed, so its changes are
    /// discarded.
    fn start_transaction(&mut self, transaction: Transaction, batch: &mut Batch) -> Result<()> {
        if self.transaction.open && self.transaction.is_explicit && self.table_info.is_transactional {
            self.transaction.start.roll_back(batch)?;
        }
        let (start, start_position) = (RollbackPoint::at_end_of(batch, 0), self.position.clone());
        self.transaction = Transaction { start_position, start, ..transaction };
        Ok(())
    }

    /// Records the identity of the current binlog file. Fails if it differs from the checkpoint's, which
    /// means that another file has the same name.
    fn check_file_identity(&mut self, identity: String) -> Result<()> {
        if self.position == self.last_checkpoint.0
            && self.last_checkpoint.1.as_ref().is_some_and(|stored| *stored != identity)
        {
            return Err(binlog_purged_error(&format!(
                "{} has changed, or is from another server",
                self.position.file
            )));
        }
        self.file_identity = Some(identity);
        Ok(())
    }

    fn handle_statement(
        &mut self,
        text: &str,
        default_schema: &str,
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.transaction.is_uncommitted_alter {
            return Ok(());
        }
        let restart_hint = "--resnapshot reads all rows again";
        let statement =
            Statement::classify(text, TargetTable { default_schema, ..self.history_with_context().1.target });
        let (alteration, is_drop) = (statement.alteration(), statement == Statement::Drop);
        match statement {
            Statement::Begin => (self.transaction.open, self.transaction.is_explicit) = (true, true),
            Statement::Commit => self.transaction.open = false,
            Statement::Rollback => {
                if self.table_info.is_transactional {
                    self.transaction.start.roll_back(batch)?;
                }
                self.transaction.open = false;
            }
            Statement::Savepoint(name) => {
                let rollback_point = RollbackPoint::at_end_of(batch, self.transaction.change_count);
                self.transaction.savepoints.retain(|(existing, _)| *existing != name);
                self.transaction.savepoints.push((name, rollback_point));
            }
            Statement::RollbackTo(name) => {
                let savepoint = self.transaction.savepoints.iter().find(|(savepoint, _)| *savepoint == name);
                // The binlog omits a savepoint that precedes the first change.
                let rollback_point =
                    savepoint.map_or(self.transaction.start, |(_, rollback_point)| *rollback_point);
                if self.table_info.is_transactional {
                    rollback_point.roll_back(batch)?;
                }
            }
            // A table that is gone for good ends the run. Its copies keep their rows.
            Statement::Drop if self.missing_table_error.is_some() => {
                return self.missing_table_error.take().map_or(Ok(()), Err);
            }
            Statement::Truncate | Statement::Drop => {
                self.write_change(None, [None, None], seconds, batch)?;
            }
            Statement::TruncatePartitions(names) => {
                for name in names {
                    self.write_change(Some(&name), [None, None], seconds, batch)?;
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
                    .with_hint(format!("SET GLOBAL binlog_format = 'ROW', {restart_hint}")));
            }
            Statement::Alter(_) | Statement::Other => {}
        }
        if let Some(alteration) = alteration {
            self.transaction.may_change_key = alteration.may_change_key();
            self.history.apply(&alteration);
            self.table_map = None;
        }
        if is_drop {
            self.history.mark_dropped();
        }
        Ok(())
    }

    /// Switches to the definition that the table had when the event was logged.
    fn handle_table_map(&mut self, event: &Event, map: &TableMapEvent) -> Result<()> {
        let (selection, last_key) = (self.options.columns.clone(), self.cdc.key.clone());
        let (history, mut context) = self.history_with_context();
        let (definition, key) = history.resolve(map, &mut context)?;
        let layout =
            Layout::new(definition, &selection, usize::try_from(map.columns_count()).unwrap_or_default())?;
        let key =
            history.resolve_key(&key, last_key.as_deref(), |key| layout.selected_key(key), &mut context)?;
        self.set_layout(layout, key)?;
        self.table_map = Some(table_map::for_decoding(event, map).map_err(unreadable_event_error)?);
        Ok(())
    }

    fn handle_rows_event(&mut self, rows: &RowsEventData, seconds: u32, batch: &mut Batch) -> Result<()> {
        let Some(table_map) = self.table_map.take_if(|map| map.table_id() == rows.table_id()) else {
            return Ok(());
        };
        for row in rows.rows(&table_map) {
            let (before, after) =
                row.map_err(|error| Error::invalid(format!("a row of the log: {error}")))?;
            self.write_change(None, [before.as_ref(), after.as_ref()], seconds, batch)?;
        }
        self.table_map = Some(table_map);
        Ok(())
    }

    fn write_change(
        &mut self,
        partition: Option<&str>,
        rows: [Option<&BinlogRow>; 2],
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        let out = &mut batch.lines;
        self.layout.write_change(rows, out)?;
        self.transaction.change_count += 1;
        let Transaction { gtid, change_count, .. } = &self.transaction;
        let source_suffix = format!(
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":{},\"seq\":{change_count},\"ts\":\"{}\"{}}}}}\n",
            json::quoted(&self.schema),
            json::quoted(
                &partition.map_or(self.table.clone(), |partition| format!("{}#P#{partition}", self.table))
            ),
            json::quoted(&self.position.to_text()),
            gtid.as_deref().map_or("null".to_owned(), json::quoted),
            time::rfc3339(i64::from(seconds) * 1_000_000),
            changes::partition_field(partition.is_some()),
        );
        out.extend_from_slice(source_suffix.as_bytes());
        batch.rows += 1;
        Ok(())
    }
}
