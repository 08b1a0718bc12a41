//! Change data capture from the binary log (binlog).
//!
//! The stream starts with a snapshot of the table, and the matching binlog position. From that position
//! on, it reads the binlog as a replica does. It also tracks the GTIDs that it has read, to continue on another
//! server after a failover.

mod events;

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mysql_async::BinlogStream;
use mysql_async::binlog::events::TableMapEvent;
use streaming_records::{LogPosition, SourceColumns};

use super::connection::Connection;
use super::definition::Definition;
use super::gaps::{self, TableInfo};
use super::gtid::{GtidSet, MARIADB_GTID_EVENT};
use super::history::{Context, History};
use super::layout::Layout;
use super::position::{BinlogPosition, current_position};
use super::resume::{self, ServerInfo, Start};
use super::snapshot::{Bounds, Corrections, SnapshotRequest};
use super::statement::TargetTable;
use super::table;
use super::transaction::Transaction;
use super::value::{Column, ValueType};
use crate::changes::{self, CdcOptions, ChangeSource, PollStatus};
use crate::reader::RowSource;
use crate::url::Server;
use crate::{Batch, Error, ReadOptions, Result, Warning, column_types};

/// A batch of this size ends at the next transaction boundary.
const SOFT_MAX_BATCH_BYTES: usize = 8 << 20;
/// A batch of this size ends even inside a transaction.
const HARD_MAX_BATCH_BYTES: usize = 64 << 20;
/// The longest single wait for the next binlog event.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);

pub(crate) struct BinlogSource {
    server: Server,
    server_info: ServerInfo,
    connection: Connection,
    cdc: CdcOptions,
    options: ReadOptions,
    schema: String,
    table: String,
    /// Whether the server converts table names to lower case.
    lowercases_names: bool,
    columns: Vec<String>,
    source_columns: SourceColumns,
    history: History,
    layout: Layout,
    /// The error to report once the waiting changes of a table that no longer exists are read.
    missing_table_error: Option<Error>,
    /// An error that waits until the caller has the changes before it.
    deferred_error: Option<Error>,
    /// The table map for which `layout` is valid.
    table_map: Option<TableMapEvent<'static>>,
    phase: Phase,
    /// Set once the format description event, which declares the checksum algorithm, has been read.
    has_format_description: bool,
    position: BinlogPosition,
    /// The transactions that were read or precede the stream; `None` if they are not known.
    gtids: Option<GtidSet>,
    /// Set for a stream that starts by GTID, until it has reached this position. Before it, the server may still
    /// skip transactions, so `position` is no place to resume from.
    seek_end: Option<BinlogPosition>,
    /// The position at which reading stops, for `until_now`.
    end_position: Option<BinlogPosition>,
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

enum Phase {
    StartSnapshot,
    Snapshot(Box<table::Reader>, Corrections),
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
        let (mut schema, mut table) = table::resolve_name(&mut connection, server, &options.table)?;
        // Such a server accepts `Orders` in a query, but writes `orders` to the binlog.
        let lowercases_names =
            connection.query_value("SELECT @@lower_case_table_names")?.as_deref() == Some("1");
        if lowercases_names {
            (schema, table) = (schema.to_lowercase(), table.to_lowercase());
        }
        let (catalog, missing_table_error) = match table::query_columns(&mut connection, &schema, &table) {
            Err(error) if error.code == Some("no_such_table") && cdc.is_resuming() => {
                (Vec::new(), Some(error))
            }
            columns => (columns?, None),
        };
        let table_info = TableInfo::query(&mut connection, &schema, &table)?;
        gaps::check_settings(&mut connection)?;
        let gaps =
            if catalog.is_empty() { Vec::new() } else { gaps::find_gaps(&mut connection, &schema, &table)? };
        let warnings = cdc.check_gaps(gaps)?;
        let server_info = ServerInfo::query(&mut connection)?;
        let start = server_info.find_start(&mut connection, cdc.resume_from.as_ref())?;
        let end = current_position(&mut connection)?;
        let stored_file = cdc.resume_from.as_ref().and_then(|resume| resume.file.clone());
        let (phase, (position, file), gtids, seek_end) = match start {
            Start::Snapshot => (Phase::StartSnapshot, Default::default(), None, None),
            Start::Position(position, gtids) => (Phase::OpenBinlog, (position, stored_file), gtids, None),
            Start::After(gtids) => (Phase::OpenBinlog, Default::default(), Some(gtids), Some(end.clone())),
        };
        let definition = cdc.resume_from.as_ref().and_then(|resume| resume.definition.as_deref());
        let mut source = Self {
            server: server.clone(),
            history: History::new(server_info.is_mariadb, definition),
            server_info,
            connection,
            columns: cdc.columns.clone(),
            source_columns: SourceColumns::default(),
            layout: Layout::default(),
            deferred_error: None,
            table_map: None,
            has_format_description: false,
            phase,
            last_checkpoint: (BinlogPosition::clone(&position), file),
            file_identity: None,
            table_info,
            warnings,
            position,
            gtids,
            seek_end,
            end_position: (cdc.until_now || missing_table_error.is_some()).then_some(end),
            missing_table_error,
            checkpointed_at: Instant::now(),
            transaction: Transaction::default(),
            options,
            cdc,
            schema,
            table,
            lowercases_names,
        };
        if !source.cdc.is_resuming() {
            source.start_with(&catalog)?;
        } else if let Ok(layout) = Layout::new(&Definition::new(&catalog), &source.options.columns, 0) {
            // Until the first table map, only truncate records can come.
            let key = match source.cdc.key.clone() {
                Some(key) => key,
                None => table::unique_key(&mut source.connection, &source.schema, &source.table)?,
            };
            source.source_columns = column_types::describe(layout.columns().map(Column::sink_column), &key);
        }
        Ok(source)
    }

    /// Takes the catalog's columns as the definition at the start of the stream.
    fn start_with(&mut self, catalog: &[Column]) -> Result<()> {
        for name in &self.options.columns {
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
        let layout = Layout::new(&Definition::new(catalog), &self.options.columns, catalog.len())?;
        let key = layout.selected_key(&table::unique_key(&mut self.connection, &self.schema, &self.table)?);
        self.set_layout(layout, Some(key))?;
        let gap = gaps::label_gap(&mut self.connection, &self.layout.columns().collect::<Vec<_>>())?;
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
        self.cdc.columns.clone_from(&columns);
        (self.columns, self.layout) = (columns, layout);
        Ok(())
    }

    fn history_with_context(&mut self) -> (&mut History, Context<'_>) {
        let target = TargetTable {
            schema: &self.schema,
            table: &self.table,
            default_schema: "",
            ignores_case: self.lowercases_names,
        };
        (&mut self.history, Context { connection: &mut self.connection, target, position: &self.position })
    }

    /// Starts a consistent snapshot and records its binlog position.
    fn start_snapshot(&mut self, batch: &mut Batch) -> Result<()> {
        let (key_columns, definition) = (self.selected_key(), self.history.to_stored());
        let mut connection = Connection::open_like(&self.connection)?;
        let request = SnapshotRequest {
            server: &self.server_info,
            schema: &self.schema,
            table: &self.table,
            is_transactional: self.table_info.is_transactional,
            has_key: !key_columns.is_empty(),
        };
        let mut corrections = Corrections::new(key_columns);
        match request.start(&mut connection, &mut self.connection)? {
            Bounds::Exact(position, gtids) => (self.position, self.gtids) = (position, gtids),
            Bounds::Between(gtids, end) => self.read_corrections(gtids, end, &mut corrections)?,
        }
        let options = ReadOptions { cursor: Vec::new(), after: None, overlap: None, ..self.options.clone() };
        let reader = table::Reader::in_transaction(connection, &self.server, options)?;
        let catalog = table::query_columns(&mut self.connection, &self.schema, &self.table)?;
        if definition != Some(Definition::new(&catalog).to_stored()) {
            return Err(Error::unavailable("the table was altered while its snapshot started"));
        }
        if self.cdc.has_delivered_rows {
            changes::append_truncate([&self.schema, &self.table, &self.position.to_text()], false, batch);
        }
        self.phase = Phase::Snapshot(Box::new(reader), corrections);
        Ok(())
    }

    /// Returns the table's key, or an empty list unless records have all its columns. A floating-point key is left
    /// out too, because its text in a query may differ from that in the binlog.
    fn selected_key(&self) -> Vec<String> {
        let key = &self.source_columns.key;
        let is_inexact = |column: &Column| {
            key.contains(&column.name) && matches!(column.value_type, ValueType::Float | ValueType::Double)
        };
        if self.layout.columns().any(is_inexact) { Vec::new() } else { key.clone() }
    }

    /// Reads the changes after `gtids` and up to `end`. The stream continues where this stops.
    fn read_corrections(
        &mut self,
        gtids: GtidSet,
        end: BinlogPosition,
        corrections: &mut Corrections,
    ) -> Result<()> {
        (self.gtids, self.seek_end) = (Some(gtids), Some(end.clone()));
        let final_position = self.end_position.replace(end);
        let mut stream = Box::new(self.open_binlog()?);
        loop {
            let mut changes = Batch::default();
            let status = self.read_binlog(&mut stream, &mut changes)?;
            corrections.record(&changes)?;
            if status == PollStatus::End {
                self.end_position = final_position;
                return Ok(());
            }
            self.connection.check_cancelled()?;
        }
    }

    /// Emits the next batch of snapshot rows as change records.
    fn read_snapshot(
        &mut self,
        mut reader: Box<table::Reader>,
        corrections: Corrections,
        batch: &mut Batch,
    ) -> Result<PollStatus> {
        let mut snapshot = Batch::default();
        let has_more = reader.next_batch(&mut snapshot)?;
        corrections.apply(&mut snapshot, !has_more)?;
        changes::append_snapshot_rows(
            &snapshot,
            [&self.schema, &self.table, &self.position.to_text()],
            batch,
        );
        if has_more {
            self.phase = Phase::Snapshot(reader, corrections);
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
        let is_seeking = self.seek_end.is_some();
        batch.log_position = Some(LogPosition {
            at: Some(self.position.to_text()),
            // An earlier release refuses this file identity, instead of resuming from `at`.
            file: if is_seeking { Some("by GTID".into()) } else { self.file_identity.clone() },
            server: (!is_seeking).then(|| self.server_info.identity.clone()),
            transactions: self.gtids.as_ref().map(GtidSet::to_string),
            definition: self.history.to_stored(),
            ..LogPosition::default()
        });
    }

    fn open_binlog(&mut self) -> Result<BinlogStream> {
        self.table_map = None;
        self.has_format_description = false;
        let gtids = self.gtids.as_ref().filter(|_| self.seek_end.is_some());
        resume::open_binlog(&self.connection, self.cdc.server_id, &self.position, gtids)
    }

    /// Reads the next changes. If the table's definition stops the stream, the complete transactions before that
    /// are returned first.
    fn read_changes(&mut self, stream: &mut BinlogStream, batch: &mut Batch) -> Result<PollStatus> {
        let error = match self.read_binlog(stream, batch) {
            Ok(PollStatus::End) if self.missing_table_error.is_some() => {
                self.deferred_error = self.missing_table_error.take();
                return Ok(PollStatus::More);
            }
            Err(error) if matches!(error.code, Some("schema_changed" | "no_such_table")) => error,
            result => return result,
        };
        let can_resume = batch.rows > 0 && self.transaction.start_position.is_resumable();
        if !can_resume || self.transaction.start.roll_back(batch).is_err() || batch.rows == 0 {
            return Err(error);
        }
        self.position = self.transaction.start_position.clone();
        self.checkpoint(batch);
        self.deferred_error = Some(error);
        Ok(PollStatus::More)
    }

    fn read_binlog(&mut self, stream: &mut BinlogStream, batch: &mut Batch) -> Result<PollStatus> {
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
                    self.handle_event(&event, batch)?;
                    self.track_progress(event.header().event_type_raw());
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
            let reached_end = !self.transaction.is_open()
                && self.end_position.as_ref().is_some_and(|end| self.position.has_reached(end));
            let is_at_new_key =
                self.transaction.may_change_key && batch.rows > 0 && !self.transaction.is_open();
            if is_full || has_enough_rows || is_at_new_key || reached_end || status == PollStatus::Idle {
                if reached_end {
                    status = PollStatus::End;
                }
                break;
            }
        }
        if self.transaction.is_open() {
            self.transaction.split_batch();
        } else if status != PollStatus::More && self.seek_end.is_none() {
            // At the end of the log, the catalog applies. If this fails, the next table map tries again.
            let (history, mut context) = self.history_with_context();
            drop(history.complete(&mut context));
            self.cdc.key.get_or_insert_with(|| self.source_columns.key.clone());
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

    /// Counts a transaction as read after its last event, and ends a start by GTID.
    fn track_progress(&mut self, event_type: u8) {
        // `MariaDB` does not open a transaction for a single statement, which is still to come.
        if self.transaction.is_open() || event_type == MARIADB_GTID_EVENT {
            return;
        }
        if let Some(gtid) = self.transaction.unread_gtid.take_if(|_| event_type != HEARTBEAT_EVENT)
            && let Some(gtids) = &mut self.gtids
        {
            gtids.insert(gtid);
        }
        self.seek_end.take_if(|end| self.position.has_reached(end));
    }

    /// Returns the name of the stream's first file. The first rotate event precedes the format description, so its
    /// checksum is parsed as part of the name.
    fn first_file(&mut self, name_and_checksum: &[u8]) -> Result<String> {
        if self.seek_end.is_none() {
            return Ok(self.position.file.clone());
        }
        resume::find_file(&mut self.connection, name_and_checksum)
    }
}

const HEARTBEAT_EVENT: u8 = 27;

/// Shortens a statement to one line of at most 100 characters, for error messages.
fn abbreviate(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}

impl ChangeSource for BinlogSource {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.source_columns
    }

    fn key(&self) -> Option<&[String]> {
        self.cdc.key.as_deref()
    }

    fn needs_snapshot(&self) -> bool {
        matches!(self.phase, Phase::StartSnapshot)
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        self.deferred_error.take().map_or(Ok(()), Err)?;
        batch.warnings.append(&mut self.warnings);
        match std::mem::replace(&mut self.phase, Phase::OpenBinlog) {
            Phase::StartSnapshot => {
                self.start_snapshot(batch)?;
                Ok(PollStatus::More)
            }
            Phase::Snapshot(reader, corrections) => self.read_snapshot(reader, corrections, batch),
            Phase::OpenBinlog => {
                self.phase = Phase::Streaming(Box::new(self.open_binlog()?));
                self.next_batch(batch)
            }
            Phase::Streaming(mut stream) => {
                let status = self.read_changes(&mut stream, batch)?;
                self.phase = Phase::Streaming(stream);
                Ok(status)
            }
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
