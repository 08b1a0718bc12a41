//! Change data capture from the binary log (binlog).
//!
//! The stream starts with a snapshot of the table, for which the server reports the matching binlog position.
//! From that position on, it reads the binlog as a replica does.

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mysql_async::binlog::events::{Event, EventData, OptionalMetadataField, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::consts::ColumnType;
use mysql_async::prelude::Queryable;
use mysql_async::{BinlogStream, BinlogStreamRequest};
use streaming_records::LogPosition;

use super::connection::{Connection, binlog_purged_error, quote_identifier};
use super::gaps::{self, TableInfo};
use super::position::{BinlogPosition, current_position};
use super::statement::{Statement, TargetTable};
use super::transaction::{RollbackPoint, Transaction};
use super::value::{self, Charset, Column, ValueType};
use super::{compression, table};
use crate::changes::{self, CdcOptions, ChangeSource, PollStatus};
use crate::reader::RowSource;
use crate::url::Server;
use crate::{Batch, Error, ReadOptions, Result, Warning, json, time};

/// A batch of this size ends at the next transaction boundary.
const SOFT_MAX_BATCH_BYTES: usize = 8 << 20;
/// A batch of this size ends even inside a transaction.
const HARD_MAX_BATCH_BYTES: usize = 64 << 20;
/// The longest single wait for the next binlog event.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// The interval at which an idle server sends heartbeat events.
const HEARTBEAT_NS: u64 = 100_000_000;
/// The value of `@mariadb_slave_capability` that declares support for `MariaDB`'s own event types.
const MARIADB_REPLICA_CAPABILITY: u32 = 4;

pub(crate) struct BinlogSource {
    server: Server,
    connection: Connection,
    cdc: CdcOptions,
    options: ReadOptions,
    schema: String,
    table: String,
    /// Whether the server converts table names to lower case.
    lowercases_names: bool,
    columns: Vec<String>,
    /// All columns of the table, in binlog order.
    column_layout: Vec<OutputColumn>,
    /// The binlog's table ID for which `column_layout` is valid.
    table_id: Option<u64>,
    phase: Phase,
    /// Set once the format description event, which declares the checksum algorithm, has been read.
    has_format_description: bool,
    position: BinlogPosition,
    /// The position at which `until_now` stops.
    end_position: BinlogPosition,
    checkpointed_at: Instant,
    /// The position and file identity of the last checkpoint.
    last_checkpoint: (BinlogPosition, Option<String>),
    /// The server ID and creation time of the binlog file, which distinguish it from another file of the same
    /// name.
    file_identity: Option<String>,
    table_info: TableInfo,
    warnings: Vec<Warning>,
    transaction: Transaction,
}

/// A column and, if it is selected, its JSON key prefix.
type OutputColumn = (Column, Option<Vec<u8>>);

enum Phase {
    StartSnapshot,
    Snapshot(Box<table::Reader>),
    OpenBinlog,
    Streaming(Box<BinlogStream>),
}

impl BinlogSource {
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        options: ReadOptions,
        cdc: CdcOptions,
    ) -> Result<Self> {
        let mut connection = Connection::open(server, password, &options.wait_policy)?;
        let (mut schema, mut table) = table::resolve_name(server, &options.table);
        // Such a server accepts `Orders` in a query, but writes `orders` to the binlog.
        let lowercases_names =
            connection.query_value("SELECT @@lower_case_table_names")?.as_deref() == Some("1");
        if lowercases_names {
            (schema, table) = (schema.to_lowercase(), table.to_lowercase());
        }
        // Fails early if the table does not exist.
        table::query_columns(&mut connection, &schema, &table)?;
        let table_info = TableInfo::query(&mut connection, &schema, &table)?;
        check_settings(&mut connection)?;
        let warnings = cdc.check_gaps(gaps::find_gaps(&mut connection, &schema, &table)?)?;
        let end = current_position(&mut connection)?;
        let stored_position = cdc.resume_from.as_ref().and_then(|resume| resume.at.as_deref());
        let position = stored_position.map(|position| {
            BinlogPosition::parse(position)
                .ok_or_else(|| Error::invalid("the state has no position in the log"))
        });
        let position = position.transpose()?;
        if let Some(position) = &position {
            let binlog_files = connection.query_rows("SHOW BINARY LOGS")?;
            if !binlog_files.iter().any(|row| row.first().cloned().flatten().as_ref() == Some(&position.file))
            {
                return Err(binlog_purged_error(&format!("the server no longer has {}", position.file)));
            }
        }
        let mut source = Self {
            server: server.clone(),
            connection,
            columns: Vec::new(),
            column_layout: Vec::new(),
            table_id: None,
            has_format_description: false,
            phase: if position.is_some() { Phase::OpenBinlog } else { Phase::StartSnapshot },
            last_checkpoint: (
                position.clone().unwrap_or_default(),
                cdc.resume_from.as_ref().and_then(|resume| resume.file.clone()),
            ),
            file_identity: None,
            table_info,
            warnings,
            position: position.unwrap_or_default(),
            end_position: end,
            checkpointed_at: Instant::now(),
            transaction: Transaction::default(),
            options,
            cdc,
            schema,
            table,
            lowercases_names,
        };
        source.load_columns()?;
        if is_resuming(&source.cdc) {
            source.columns.clone_from(&source.cdc.columns);
        }
        Ok(source)
    }

    /// Loads the table's current columns from `information_schema`.
    fn load_columns(&mut self) -> Result<()> {
        let table_columns = table::query_columns(&mut self.connection, &self.schema, &self.table)?;
        let is_selected = |column: &Column| {
            self.options.columns.is_empty()
                || self.options.columns.iter().any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        for name in &self.options.columns {
            if !table_columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
                return Err(Error::no_such_column(
                    &self.table,
                    name,
                    table_columns.iter().map(|c| c.name.as_str()),
                ));
            }
        }
        for column in table_columns.iter().filter(|column| is_selected(column)) {
            if matches!(column.value_type, ValueType::Other(_) | ValueType::Text(Charset::Other)) {
                let message = format!(
                    "{} is {}, which the log stores in an unsupported form",
                    column.name, column.sql_type
                );
                return Err(Error::invalid(message)
                    .with_hint("leave it out with --columns, or use --mode incremental"));
            }
        }
        self.columns = table_columns
            .iter()
            .filter(|column| is_selected(column))
            .map(|column| format!("{} {}", column.name, column.sql_type))
            .collect();
        let prefix_for = |column: &Column| {
            is_selected(column).then(|| {
                let mut prefix = Vec::new();
                json::write_string(column.name.as_bytes(), &mut prefix);
                prefix.push(b':');
                prefix
            })
        };
        let layout = table_columns.iter().map(|column| (column.clone(), prefix_for(column))).collect();
        self.column_layout = layout;
        Ok(())
    }

    /// Starts a consistent snapshot and records its binlog position.
    fn start_snapshot(&mut self) -> Result<()> {
        let mut connection = self.detach_connection()?;
        if !self.table_info.is_transactional {
            // Without transactions, the rows are consistent only while writers are locked out.
            let (schema, table) = (quote_identifier(&self.schema), quote_identifier(&self.table));
            connection.execute(&format!("LOCK TABLES {schema}.{table} READ"))?;
            self.position = current_position(&mut connection)?;
            return self.open_snapshot_reader(connection);
        }
        connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        let start_transaction = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
        connection.execute(start_transaction)?;
        let status = connection.query_rows("SHOW STATUS LIKE 'binlog_snapshot_%'")?;
        let status_value = |name: &str| {
            let row =
                status.iter().find(|row| row[0].as_deref().is_some_and(|n| n.eq_ignore_ascii_case(name)));
            row.and_then(|row| row[1].clone()).filter(|status_value| !status_value.is_empty())
        };
        let position = status_value("binlog_snapshot_position").and_then(|text| text.parse().ok());
        if let Some((file, position)) = status_value("binlog_snapshot_file").zip(position) {
            self.position = BinlogPosition { file, offset: position };
        } else {
            // MySQL does not report a snapshot's binlog position, so block writes briefly to read it.
            connection.execute("ROLLBACK")?;
            connection.execute("FLUSH TABLES WITH READ LOCK")?;
            connection.execute(start_transaction)?;
            self.position = current_position(&mut connection)?;
            connection.execute("UNLOCK TABLES")?;
        }
        self.open_snapshot_reader(connection)
    }

    fn open_snapshot_reader(&mut self, connection: Connection) -> Result<()> {
        let options = ReadOptions { cursor: Vec::new(), after: None, overlap: None, ..self.options.clone() };
        self.phase =
            Phase::Snapshot(Box::new(table::Reader::in_transaction(connection, &self.server, options)?));
        Ok(())
    }

    fn detach_connection(&mut self) -> Result<Connection> {
        let replacement = Connection::open_like(&self.connection)?;
        Ok(std::mem::replace(&mut self.connection, replacement))
    }

    /// Emits the next batch of snapshot rows as change records.
    fn read_snapshot(&mut self, mut reader: Box<table::Reader>, batch: &mut Batch) -> Result<PollStatus> {
        let mut snapshot = Batch::default();
        let has_more = reader.next_batch(&mut snapshot)?;
        changes::append_snapshot_rows(
            &snapshot,
            [&self.schema, &self.table, &self.position.to_text()],
            batch,
        );
        if has_more {
            self.phase = Phase::Snapshot(reader);
        } else {
            self.phase = Phase::OpenBinlog;
            self.checkpoint(batch);
        }
        Ok(PollStatus::More)
    }

    /// Stores the current position in `batch`, as the point to resume from once the batch is durable.
    fn checkpoint(&mut self, batch: &mut Batch) {
        self.checkpointed_at = Instant::now();
        self.last_checkpoint = (self.position.clone(), self.file_identity.clone());
        let file = self.file_identity.clone();
        batch.log_position =
            Some(LogPosition { at: Some(self.position.to_text()), file, ..LogPosition::default() });
    }

    fn open_binlog(&mut self) -> Result<BinlogStream> {
        self.table_id = None;
        self.has_format_description = false;
        if !self.position.is_resumable() {
            let message =
                format!("{} is beyond 4 GiB, where MySQL cannot start a reader", self.position.to_text());
            return Err(Error::invalid(message).with_hint("remove the state to start over with all rows"));
        }
        let mut conn = self.connection.connect()?;
        let request = BinlogStreamRequest::new(self.cdc.server_id)
            .with_filename(self.position.file.as_bytes())
            .with_pos(self.position.offset);
        let replica_settings_sql = format!(
            "SET @master_heartbeat_period = {HEARTBEAT_NS}, @source_heartbeat_period = {HEARTBEAT_NS}, \
             @mariadb_slave_capability = {MARIADB_REPLICA_CAPABILITY}"
        );
        Ok(self.connection.wait(async move {
            conn.query_drop(replica_settings_sql).await?;
            conn.get_binlog_stream(request).await
        })??)
    }

    fn read_binlog(&mut self, mut stream: Box<BinlogStream>, batch: &mut Batch) -> Result<PollStatus> {
        let mut status = PollStatus::More;
        loop {
            let next_event =
                self.connection.wait(async { tokio::time::timeout(POLL_TIMEOUT, stream.next()).await })?;
            match next_event {
                // The transaction may still end in a rollback, so wait for its end before emitting its
                // changes.
                Err(_) if self.transaction.is_open() => self.connection.check_cancelled()?,
                Err(_) => status = PollStatus::Idle,
                Ok(None) => return Err(Error::unavailable("the server ended the log").with_code("network")),
                Ok(Some(event)) => {
                    let event = event?;
                    let is_heartbeat = event.header().event_type_raw() == HEARTBEAT_EVENT;
                    self.handle_event(&stream, &event, batch)?;
                    if is_heartbeat && !self.transaction.is_open() {
                        status = PollStatus::Idle;
                    }
                }
            }
            let batch_bytes = batch.lines.len();
            let is_full = batch_bytes >= HARD_MAX_BATCH_BYTES
                || batch_bytes >= SOFT_MAX_BATCH_BYTES && !self.transaction.is_open();
            let has_enough_rows =
                batch.rows >= u64::from(self.options.batch_rows) && !self.transaction.is_open();
            let reached_end = self.cdc.until_now
                && !self.transaction.is_open()
                && self.position.has_reached(&self.end_position);
            if is_full || has_enough_rows || reached_end || status == PollStatus::Idle {
                if reached_end {
                    status = PollStatus::End;
                }
                break;
            }
        }
        self.phase = Phase::Streaming(stream);
        if self.transaction.is_open() {
            self.transaction.split_batch();
        }
        let is_checkpointed = self.last_checkpoint.0 == self.position
            && (self.last_checkpoint.1 == self.file_identity || self.file_identity.is_none());
        if !self.transaction.is_open() && !is_checkpointed && self.position.is_resumable() {
            let is_due = self.checkpointed_at.elapsed() >= self.cdc.heartbeat;
            if batch.rows > 0 || !batch.lines.is_empty() || is_due || status == PollStatus::End {
                self.checkpoint(batch);
            }
        }
        Ok(status)
    }

    fn handle_event(&mut self, stream: &BinlogStream, event: &Event, batch: &mut Batch) -> Result<()> {
        let header = event.header();
        let unreadable_event_error =
            |error: std::io::Error| Error::invalid(format!("cannot read an event of the log: {error}"));
        self.transaction.payload.consume(header).map_err(unreadable_event_error)?;
        // MariaDB starts each transaction with its own GTID event type.
        if header.event_type_raw() == MARIADB_GTID_EVENT {
            let event_data = event.data();
            let sequence =
                event_data.first_chunk::<8>().map(|bytes| u64::from_le_bytes(*bytes)).unwrap_or_default();
            let domain = event_data
                .get(8..12)
                .and_then(|b| b.try_into().ok())
                .map(u32::from_le_bytes)
                .unwrap_or_default();
            let is_standalone = event_data.get(12).is_some_and(|flags| flags & 1 == 1);
            let gtid = Some(format!("{domain}-{}-{sequence}", header.server_id()));
            let (open, is_explicit) = (!is_standalone, !is_standalone);
            return self
                .start_transaction(Transaction { gtid, open, is_explicit, ..Transaction::default() }, batch);
        }
        if let Some(decompressed) = compression::decompress_event(event).map_err(unreadable_event_error)? {
            return self.handle_event(stream, &decompressed, batch);
        }
        match event.read_data().map_err(unreadable_event_error)? {
            Some(EventData::RotateEvent(rotate)) => {
                // The first rotate event precedes the format description, so its checksum is parsed as part
                // of the file name. It always names the requested file.
                let name = rotate.name();
                let file =
                    if self.has_format_description { name.into_owned() } else { self.position.file.clone() };
                self.position = BinlogPosition { file, offset: rotate.position() };
                self.file_identity = None;
                return Ok(());
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                self.has_format_description = true;
                // After a server crash, the last transaction of the previous file has no end.
                self.start_transaction(Transaction::default(), batch)?;
                return self.check_file_identity(format!("{}@{}", header.server_id(), header.timestamp()));
            }
            Some(EventData::GtidEvent(gtid)) => {
                let sid = data_encoding::HEXLOWER.encode(&gtid.sid());
                let gtid = Some(format!("{sid}:{}", gtid.gno()));
                self.start_transaction(Transaction { gtid, open: true, ..Transaction::default() }, batch)?;
            }
            Some(EventData::AnonymousGtidEvent(_)) => {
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
            Some(EventData::XidEvent(_)) => self.transaction.open = false,
            Some(EventData::XaPrepareLogEvent(event)) => self.transaction.handle_xa_prepare(&event)?,
            Some(EventData::TransactionPayloadEvent(payload)) => {
                self.transaction.payload = compression::PayloadTracker::new(&payload);
            }
            Some(EventData::TableMapEvent(map)) => {
                let is_target = map.database_name() == self.schema && map.table_name() == self.table;
                if !is_target && self.table_id == Some(map.table_id()) {
                    self.table_id = None;
                }
                if is_target && self.table_id != Some(map.table_id()) {
                    self.handle_table_map(&map)?;
                }
            }
            Some(EventData::RowsEvent(rows)) => {
                self.handle_rows_event(stream, &rows, header.timestamp(), batch)?;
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
        self.transaction = Transaction { start: RollbackPoint::at_end_of(batch, 0), ..transaction };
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
        let statement_sql = if self.lowercases_names { text.to_lowercase() } else { text.to_owned() };
        let restart_hint = "remove the state to start over with all rows";
        match Statement::classify(
            &statement_sql,
            TargetTable { schema: &self.schema, table: &self.table, default_schema },
        ) {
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
            Statement::Truncate => self.write_change(b't', None, [None, None], seconds, batch)?,
            Statement::TruncatePartitions(names) => {
                for name in names {
                    self.write_change(b't', Some(&name), [None, None], seconds, batch)?;
                    batch.warnings.push(changes::partition_truncated_warning(&self.table, &name));
                }
            }
            Statement::ReplaceTable if self.cdc.accept_schema => {}
            Statement::ReplaceTable => {
                let message =
                    format!("{} got rows of another table: {}", self.table, abbreviate(&statement_sql));
                return Err(Error::invalid(message)
                    .with_code("schema_changed")
                    .with_hint(changes::ACCEPT_SCHEMA_HINT));
            }
            Statement::ModifyRows => {
                return Err(Error::invalid("the log has a statement instead of the changed rows")
                    .with_hint(format!("SET GLOBAL binlog_format = 'ROW', {restart_hint}")));
            }
            Statement::Other => {}
        }
        Ok(())
    }

    /// Matches a table map event to the catalog's current columns. The event may describe an older schema.
    fn handle_table_map(&mut self, map: &TableMapEvent) -> Result<()> {
        self.load_columns()?;
        let logged_names = logged_column_names(map);
        self.cdc.check_schema(&self.columns, logged_names.is_none())?;
        let column_count = usize::try_from(map.columns_count()).unwrap_or_default();
        let logged_types: Vec<_> =
            (0..column_count).map(|index| map.get_column_type(index).ok().flatten()).collect();
        self.column_layout =
            match_logged_columns(&self.column_layout, logged_names.as_deref(), &logged_types).ok_or_else(
                || {
                    Error::invalid("the log has other columns than the table has now")
                        .with_code("schema_changed")
                        .with_hint("remove the state to start over with all rows")
                },
            )?;
        self.cdc.columns.clone_from(&self.columns);
        self.table_id = Some(map.table_id());
        Ok(())
    }

    fn handle_rows_event(
        &mut self,
        stream: &BinlogStream,
        rows: &RowsEventData,
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.table_id != Some(rows.table_id()) {
            return Ok(());
        }
        let table_map =
            stream.get_tme(rows.table_id()).ok_or_else(|| Error::invalid("rows of an unknown table"))?;
        for row in rows.rows(table_map) {
            let (before, after) =
                row.map_err(|error| Error::invalid(format!("a row of the log: {error}")))?;
            let op = match (&before, &after) {
                (None, Some(_)) => b'c',
                (Some(_), None) => b'd',
                _ => b'u',
            };
            self.write_change(op, None, [before.as_ref(), after.as_ref()], seconds, batch)?;
        }
        Ok(())
    }

    fn write_change(
        &mut self,
        op: u8,
        partition: Option<&str>,
        [before, after]: [Option<&BinlogRow>; 2],
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        let out = &mut batch.lines;
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);
        out.extend_from_slice(b"\",\"before\":");
        write_row(&self.column_layout, before, out)?;
        out.extend_from_slice(b",\"after\":");
        write_row(&self.column_layout, after, out)?;
        self.transaction.change_count += 1;
        let Transaction { gtid, change_count, .. } = &self.transaction;
        let source_suffix = format!(
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":{},\"seq\":{change_count},\"ts\":\"{}\"}}}}\n",
            json::quoted(&self.schema),
            json::quoted(
                &partition.map_or(self.table.clone(), |partition| format!("{}#P#{partition}", self.table))
            ),
            json::quoted(&self.position.to_text()),
            gtid.as_deref().map_or("null".to_owned(), json::quoted),
            time::rfc3339(i64::from(seconds) * 1_000_000),
        );
        out.extend_from_slice(source_suffix.as_bytes());
        batch.rows += 1;
        Ok(())
    }
}

const HEARTBEAT_EVENT: u8 = 27;
const MARIADB_GTID_EVENT: u8 = 162;

/// Returns whether there is a position to resume from. If so, the stored columns apply until the next table
/// map event.
fn is_resuming(cdc: &CdcOptions) -> bool {
    cdc.resume_from.as_ref().is_some_and(|position| position.at.is_some())
}

/// Returns the column names of a table map event, or `None` if `binlog_row_metadata` omits them.
fn logged_column_names(map: &TableMapEvent) -> Option<Vec<String>> {
    map.iter_optional_meta().find_map(|field| match field {
        Ok(OptionalMetadataField::ColumnName(names)) => {
            names.iter_names().map(|name| name.ok().map(|name| name.name().into_owned())).collect()
        }
        _ => None,
    })
}

/// Orders the columns as in the binlog: by `names` if present, otherwise unchanged. Returns `None` if they do
/// not match the logged names and types.
fn match_logged_columns(
    layout: &[OutputColumn],
    names: Option<&[String]>,
    types: &[Option<ColumnType>],
) -> Option<Vec<OutputColumn>> {
    let by_name = |name: &String| layout.iter().find(|(column, _)| column.name == *name).cloned();
    let ordered_columns: Vec<_> = match names {
        Some(names) => names.iter().map(by_name).collect::<Option<_>>()?,
        None => layout.to_vec(),
    };
    let is_compatible = |((column, _), logged_type): (&OutputColumn, &Option<ColumnType>)| {
        logged_type.is_none_or(|logged_type| column.value_type.is_compatible_with(logged_type))
    };
    (ordered_columns.len() == types.len() && ordered_columns.iter().zip(types).all(is_compatible))
        .then_some(ordered_columns)
}

fn write_row(layout: &[OutputColumn], row: Option<&BinlogRow>, out: &mut Vec<u8>) -> Result<()> {
    let Some(row) = row else {
        out.extend_from_slice(b"null");
        return Ok(());
    };
    if row.len() != layout.len() {
        return Err(Error::invalid("the log only has parts of rows")
            .with_hint("SET GLOBAL binlog_row_image = 'FULL'"));
    }
    let mut separator = b'{';
    for (index, (column, prefix)) in layout.iter().enumerate() {
        let (Some(prefix), Some(value)) = (prefix, row.as_ref(index)) else { continue };
        out.push(separator);
        separator = b',';
        out.extend_from_slice(prefix);
        value::write_binlog_value(&column.value_type, value, out)?;
    }
    if separator == b'{' {
        out.push(b'{');
    }
    out.push(b'}');
    Ok(())
}

/// Shortens a statement to one line of at most 100 characters, for error messages.
fn abbreviate(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}

/// Checks that the server writes a binlog with full row images.
fn check_settings(connection: &mut Connection) -> Result<()> {
    for (name, required) in [("log_bin", "1"), ("binlog_format", "ROW"), ("binlog_row_image", "FULL")] {
        let actual_value = connection.query_value(&format!("SELECT @@GLOBAL.{name}"))?.unwrap_or_default();
        if !actual_value.eq_ignore_ascii_case(required) {
            let hint = if name == "log_bin" {
                "start the server with log_bin".to_owned()
            } else {
                format!("SET GLOBAL {name} = '{required}'")
            };
            return Err(Error::invalid(format!(
                "the server's log settings do not allow it: {name} is {actual_value}"
            ))
            .with_hint(hint));
        }
    }
    Ok(())
}

impl ChangeSource for BinlogSource {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        batch.warnings.append(&mut self.warnings);
        match std::mem::replace(&mut self.phase, Phase::OpenBinlog) {
            Phase::StartSnapshot => {
                self.start_snapshot()?;
                Ok(PollStatus::More)
            }
            Phase::Snapshot(reader) => self.read_snapshot(reader, batch),
            Phase::OpenBinlog => {
                let stream = Box::new(self.open_binlog()?);
                self.read_binlog(stream, batch)
            }
            Phase::Streaming(stream) => self.read_binlog(stream, batch),
        }
    }

    /// Does nothing: the server expires binlog files by its own settings.
    fn confirm(&mut self, _position: &LogPosition) -> Result<()> {
        Ok(())
    }
}

impl std::fmt::Debug for BinlogSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("at", &self.position).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_reordered_columns_by_name_or_rejects_them() {
        let output_column = |name: &str, kind| {
            let column =
                Column { name: name.to_owned(), sql_type: String::new(), value_type: kind, not_null: false };
            (column, Some(name.as_bytes().to_vec()))
        };
        let layout = [
            output_column("id", ValueType::Int { bits: 64, unsigned: false }),
            output_column("price", ValueType::Decimal),
        ];
        let (int, decimal) = (Some(ColumnType::MYSQL_TYPE_LONG), Some(ColumnType::MYSQL_TYPE_NEWDECIMAL));
        let matched_column_names = |names: Option<[&str; 2]>, types: &[_]| {
            let names = names.map(|names| names.map(str::to_owned));
            let ordered_columns =
                match_logged_columns(&layout, names.as_ref().map(<[String; 2]>::as_slice), types)?;
            Some(ordered_columns.into_iter().map(|(column, _)| column.name).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(matched_column_names(Some(["price", "id"]), &[decimal, int]).as_deref(), Some("price id"));
        assert_eq!(matched_column_names(None, &[int, decimal]).as_deref(), Some("id price"));
        assert_eq!(matched_column_names(None, &[decimal, int]), None);
        assert_eq!(matched_column_names(None, &[int]), None);
        assert_eq!(
            matched_column_names(Some(["id", "cost"]), &[int, decimal]),
            None,
            "a renamed column cannot be matched"
        );
    }
}
