//! Change data capture by logical decoding.
//!
//! Changes are read with `pg_logical_slot_peek_binary_changes` and confirmed with
//! `pg_replication_slot_advance`, so an ordinary connection, also a pooled one, is enough. The stream starts with a snapshot of
//! the table. Transactions that were visible to the snapshot are skipped in the slot, so each change appears
//! either in the snapshot or after it, never in both.

mod messages;
mod start;

use std::collections::{HashMap, HashSet};
use std::pin::Pin;
use std::time::Instant;

use futures_util::StreamExt;
use streaming_records::{LogPosition, SourceColumns};
use tokio_postgres::RowStream;

use super::connection::{Connection, READ_COMMITTED, SNAPSHOT};
use super::deferred_key::Change;
use super::pgoutput::{self, Snapshot};
use super::publication::{self, Partition};
use super::relations::Relations;
use super::slot::{self, Slot, map_slot_error};
use super::table::{self, Table};
use super::{membership, timeline};
use crate::changes::{self, CdcOptions, ChangeSource, PollStatus};
use crate::reader::RowSource;
use crate::{Batch, Error, ReadOptions, Result, Warning};

/// A batch of this size ends at the next transaction boundary.
const SOFT_MAX_BATCH_BYTES: usize = 8 << 20;
/// A batch of this size ends even inside a transaction.
const HARD_MAX_BATCH_BYTES: usize = 64 << 20;

pub(crate) struct SlotSource {
    database: String,
    connection: Option<Connection>,
    cdc: CdcOptions,
    options: ReadOptions,
    table: Table,
    /// The error to report once the waiting changes of a dropped table are read.
    dropped_error: Option<Error>,
    /// The columns that the WAL stream omits.
    unpublished_columns: Vec<String>,
    /// Whether REPLICA IDENTITY FULL is safe to advise.
    can_log_full_rows: bool,
    warnings: Vec<Warning>,
    /// The OIDs and names of partitions that left the table and are not reported yet.
    detached_partitions: Vec<(String, String)>,
    /// The LSN that reading must reach before `detached_partitions` is reported.
    detached_lsn: u64,
    partitions_checked_at: Instant,
    /// Maps the OID of each partition to whether it is a leaf.
    partitions: HashMap<u32, bool>,
    /// The OIDs of relations in the stream that were already looked up as possible partitions.
    checked_oids: HashSet<u32>,
    columns: Vec<String>,
    source_columns: SourceColumns,
    relations: Relations,
    /// The relation whose columns `columns` and `source_columns` describe.
    current_oid: Option<u32>,
    phase: Phase,
    position: LogPosition,
    /// The initial snapshot, and the LSN up to which its transactions can appear in the slot.
    snapshot: Option<(Snapshot, u64)>,
    /// The LSN up to which changes were emitted.
    emitted_lsn: u64,
    /// The LSN up to which the caller has stored changes durably.
    durable_lsn: u64,
    /// The LSN to which the slot was advanced.
    confirmed_lsn: u64,
    /// The LSN at which `until_now` stops.
    end_lsn: u64,
    idle_since: Instant,
    transaction: Transaction,
}

enum Phase {
    StartSnapshot,
    Snapshot(Box<table::Reader>),
    SaveTimeline,
    Failed(Error),
    Peek,
    Streaming(Pin<Box<RowStream>>),
}

#[derive(Debug, Default)]
struct Transaction {
    xid: u32,
    commit_lsn: String,
    committed_at: String,
    change_count: u64,
    /// Whether the snapshot or an earlier batch already contained this transaction.
    should_skip: bool,
    is_open: bool,
    /// The end LSN of the last complete transaction.
    end_lsn: Option<u64>,
    /// The state before the transaction, if the batch has earlier ones.
    start: Option<TransactionStart>,
    /// Set if the transaction has another key than the earlier ones of the batch.
    needs_new_batch: bool,
    /// The changes that wait for the commit, because they may violate a deferrable key.
    held_changes: Vec<Change>,
}

/// The size of a batch and the last transaction in it.
#[derive(Debug)]
struct TransactionStart {
    bytes: usize,
    rows: u64,
    last_transaction: Option<String>,
}

impl SlotSource {
    /// Fails if the publication may have left out changes since the stored position, unless gaps are accepted.
    fn check_membership(&mut self, connection: &Connection) -> Result<()> {
        let current = membership::query(connection, &self.cdc.publication, self.table.oid)?;
        let stored = std::mem::replace(&mut self.position.publication, current);
        let versions = stored.as_ref().zip(self.position.publication.as_ref());
        let Some(reason) = versions.and_then(|(stored, current)| membership::find_break(stored, current))
        else {
            return Ok(());
        };
        let message = format!(
            "the publication {} {reason}: changes of {} may be missing",
            self.cdc.publication, self.table.name
        );
        if !self.cdc.accept_gaps {
            return Err(Error::invalid(message).with_code("log_gaps").with_hint(
                "--resnapshot reads all rows again; --accept-gaps continues without these changes",
            ));
        }
        self.warnings.push(Warning::new(message, "--resnapshot reads all rows again"));
        Ok(())
    }

    /// Compares the table and its partitions with those in the state. The WAL does not record attached or
    /// detached partitions.
    fn sync_partitions(&mut self, connection: &Connection, partitions: &[Partition]) -> Result<()> {
        self.partitions_checked_at = Instant::now();
        let stored_tables = &mut self.position.tables;
        let (is_new, has_position) = (stored_tables.is_empty(), self.position.at.is_some());
        let leaves =
            partitions.iter().filter(|partition| partition.is_leaf || partition.oid == self.table.oid);
        let current_partitions: HashMap<_, _> =
            leaves.map(|partition| (partition.oid.to_string(), partition)).collect();
        self.detached_partitions = stored_tables
            .iter()
            .filter(|(oid, _)| !current_partitions.contains_key(*oid))
            .map(|(oid, name)| (oid.clone(), name.clone()))
            .collect();
        for (oid, partition) in current_partitions {
            // A renamed table is found again by the name that it had first.
            if partition.oid == self.table.oid && stored_tables.contains_key(&oid) {
                continue;
            }
            if stored_tables.insert(oid, partition.name.clone()).is_none()
                && partition.was_attached
                && !is_new
                && has_position
            {
                let message = format!(
                    "{} was attached to the table, and the rows it already had are not in the log",
                    partition.name
                );
                self.warnings.push(Warning::new(message, "--resnapshot reads all rows again"));
            }
        }
        if !self.detached_partitions.is_empty() {
            self.detached_lsn = current_flush_lsn(connection)?;
        }
        Ok(())
    }

    /// Emits a truncate record for each detached partition, once `lsn` is past the partition's last changes.
    fn emit_detached(&mut self, lsn: u64, batch: &mut Batch) {
        if lsn < self.detached_lsn {
            return;
        }
        for (oid, name) in std::mem::take(&mut self.detached_partitions) {
            self.position.tables.remove(&oid);
            changes::append_truncate([&self.database, &name, &pgoutput::format_lsn(lsn)], true, batch);
            batch.warnings.push(changes::partition_truncated_warning(&self.table.name, &name));
        }
    }

    /// Creates the slot and then starts the snapshot. Changes in between are in both, and the snapshot's
    /// transaction list filters them out.
    fn start_snapshot(&mut self, batch: &mut Batch) -> Result<()> {
        let connection = self.connection.take().ok_or_else(unexpected_response)?;
        let slot_name = &self.cdc.slot;
        // An old slot may have lost WAL, or predate the publication.
        if let Some(slot) = Slot::find(&connection, slot_name)? {
            slot.remove(&connection, slot_name)?;
        }
        self.confirmed_lsn = Slot::create(&connection, slot_name)?.ok_or_else(unexpected_response)?;
        connection.begin(SNAPSHOT)?;
        timeline::check_unchanged(&connection, self.position.server.as_deref())?;
        let sql = "SELECT pg_current_snapshot()::text, pg_current_wal_insert_lsn()::text";
        let rows = connection.query_rows(sql, &[])?;
        let row = rows.first().ok_or_else(unexpected_response)?;
        let (snapshot, snapshot_lsn): (String, String) = (row.get(0), row.get(1));
        self.snapshot = Snapshot::parse(&snapshot).zip(pgoutput::parse_lsn(&snapshot_lsn));
        // Sinks order records by LSN. A later change may commit before the snapshot's, but not before the slot's.
        let slot_lsn = pgoutput::format_lsn(self.confirmed_lsn);
        if self.cdc.has_delivered_rows {
            changes::append_truncate([&self.database, &self.options.table, &slot_lsn], false, batch);
        }
        self.position = LogPosition {
            at: Some(slot_lsn),
            saw: Some(snapshot),
            saw_until: Some(snapshot_lsn),
            ..std::mem::take(&mut self.position)
        };
        let mut options =
            ReadOptions { cursor: Vec::new(), after: None, overlap: None, ..self.options.clone() };
        if options.columns.is_empty() && !self.unpublished_columns.is_empty() {
            let names = self.relations.catalog_columns.iter().map(|column| column.name.clone());
            options.columns =
                names.filter(|slot_name| !self.unpublished_columns.contains(slot_name)).collect();
        }
        let reader = table::Reader::in_transaction(connection, options)?;
        self.phase = Phase::Snapshot(Box::new(reader));
        Ok(())
    }

    /// Emits the next batch of snapshot rows as change records.
    fn read_snapshot(&mut self, mut reader: Box<table::Reader>, batch: &mut Batch) -> Result<PollStatus> {
        let mut snapshot = Batch::default();
        let has_more = reader.next_batch(&mut snapshot)?;
        let lsn = self.position.at.as_deref().unwrap_or_default();
        changes::append_snapshot_rows(&snapshot, [&self.database, &self.options.table, lsn], batch);
        if has_more {
            self.phase = Phase::Snapshot(reader);
        } else {
            self.connection = Some(reader.into_connection());
            self.phase = Phase::Peek;
            batch.log_position = Some(self.position.clone());
        }
        Ok(PollStatus::More)
    }

    /// Peeks at the slot's pending changes and reads the first batch of them.
    fn peek_changes(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        let connection = self.connection.take().ok_or_else(unexpected_response)?;
        let advance_result = self.advance_slot(&connection);
        let connection = self.connection.insert(connection);
        advance_result?;
        // pgoutput formats values by the transaction's settings.
        connection.begin(READ_COMMITTED)?;
        timeline::check_unchanged(connection, self.position.server.as_deref())?;
        let slot = Slot::find(connection, &self.cdc.slot)?;
        let slot = slot.ok_or_else(|| Slot::missing_error(&self.cdc.slot))?;
        slot.check_usable(&self.cdc.slot)?;
        if self.partitions_checked_at.elapsed() >= self.cdc.heartbeat && self.dropped_error.is_none() {
            self.recheck_catalog()?;
        }
        let connection = self.connection.as_ref().ok_or_else(unexpected_response)?;
        let flush_lsn = current_flush_lsn(connection)?;
        if self.relations.refresh_key(connection, self.table.oid)? {
            self.current_oid = None;
        }
        let stream = connection.stream_and_commit(&slot::peek_query(
            &self.cdc,
            None,
            Some(self.options.batch_rows),
        ))?;
        let stream = stream.map_err(|error| map_slot_error(error, &self.cdc.slot))?;
        self.transaction = Transaction::default();
        let status = self.read_changes(Box::pin(stream), batch)?;
        if status != PollStatus::Idle {
            return Ok(status);
        }
        // The server decoded everything up to `flush_lsn` and found no change to this table.
        self.cdc.key.get_or_insert_with(|| self.source_columns.key.clone());
        let is_due = self.idle_since.elapsed() >= self.cdc.heartbeat;
        let reached_end = self.cdc.until_now && flush_lsn >= self.end_lsn;
        self.emit_detached(flush_lsn, batch);
        if (is_due || reached_end) && flush_lsn > self.confirmed_lsn || batch.rows > 0 {
            self.idle_since = Instant::now();
            batch.log_position = Some(self.checkpoint_at(flush_lsn));
        }
        let is_over_limit = self.cdc.max_slot_bytes.is_some_and(|max_bytes| slot.retained_bytes > max_bytes);
        Ok(match () {
            () if is_over_limit => PollStatus::OverLimit(slot.retained_bytes),
            () if reached_end => PollStatus::End,
            () => PollStatus::Idle,
        })
    }

    /// Checks the publication and the partitions again.
    fn recheck_catalog(&mut self) -> Result<()> {
        let connection = self.connection.take().ok_or_else(unexpected_response)?;
        let partitions = publication::partition_tree(&connection, self.table.oid)?;
        let columns = table::query_columns(&connection, self.table.oid)?;
        publication::check_coverage(&connection, &self.cdc.publication, &self.table, &columns, &partitions)?;
        self.check_membership(&connection)?;
        self.sync_partitions(&connection, &partitions)?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Advances the position to `lsn` and returns it, as the point to resume from once the batch is durable.
    fn checkpoint_at(&mut self, lsn: u64) -> LogPosition {
        if self.snapshot.as_ref().is_some_and(|(_, snapshot_lsn)| lsn > *snapshot_lsn) {
            self.snapshot = None;
            (self.position.saw, self.position.saw_until) = (None, None);
        }
        self.position.at = Some(pgoutput::format_lsn(lsn));
        self.position.clone()
    }

    fn read_changes(&mut self, mut stream: Pin<Box<RowStream>>, batch: &mut Batch) -> Result<PollStatus> {
        self.transaction.start = None;
        loop {
            let connection = self.connection.as_ref().ok_or_else(unexpected_response)?;
            let Some(row) = connection.wait(stream.next())? else {
                connection.await_commit()?;
                self.phase = Phase::Peek;
                break;
            };
            let row = row.map_err(|error| map_slot_error(error, &self.cdc.slot))?;
            self.handle_message(row.get(0), batch)?;
            // The next peek repeats the transaction.
            if let Some(start) = self.transaction.start.take_if(|_| self.transaction.needs_new_batch) {
                batch.lines.truncate(start.bytes);
                (batch.rows, self.position.transactions) = (start.rows, start.last_transaction);
                batch.log_position = Some(self.checkpoint_at(self.emitted_lsn));
                self.phase = Phase::Peek;
                drop(stream);
                self.connection.as_ref().ok_or_else(unexpected_response)?.await_commit()?;
                return Ok(PollStatus::More);
            }
            let batch_bytes = batch.lines.len();
            if batch_bytes >= HARD_MAX_BATCH_BYTES
                || batch_bytes >= SOFT_MAX_BATCH_BYTES && !self.transaction.is_open
            {
                self.phase = Phase::Streaming(stream);
                break;
            }
        }
        if self.transaction.is_open {
            return Ok(PollStatus::More);
        }
        Ok(match self.transaction.end_lsn.take() {
            Some(end) => {
                self.idle_since = Instant::now();
                self.emit_detached(end, batch);
                batch.log_position = Some(self.checkpoint_at(end));
                let reached_end =
                    self.cdc.until_now && end >= self.end_lsn && matches!(self.phase, Phase::Peek);
                if reached_end { PollStatus::End } else { PollStatus::More }
            }
            None => PollStatus::Idle,
        })
    }

    fn advance_slot(&mut self, connection: &Connection) -> Result<()> {
        let lsn = self.durable_lsn;
        if lsn <= self.confirmed_lsn {
            return Ok(());
        }
        Slot::advance(connection, &self.cdc.slot, lsn, self.position.server.as_deref())?;
        self.confirmed_lsn = lsn;
        Ok(())
    }
}

impl ChangeSource for SlotSource {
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
        batch.warnings.append(&mut self.warnings);
        let status = match std::mem::replace(&mut self.phase, Phase::Peek) {
            Phase::Failed(error) => Err(error),
            Phase::StartSnapshot => {
                self.start_snapshot(batch)?;
                Ok(PollStatus::More)
            }
            Phase::Snapshot(reader) => self.read_snapshot(reader, batch),
            Phase::SaveTimeline => {
                batch.log_position = Some(self.position.clone());
                Ok(PollStatus::More)
            }
            Phase::Peek => self.peek_changes(batch),
            Phase::Streaming(stream) => self.read_changes(stream, batch),
        }?;
        let Some(error) = self.dropped_error.take_if(|_| status != PollStatus::More) else {
            return Ok(status);
        };
        self.phase = Phase::Failed(error);
        Ok(PollStatus::More)
    }

    /// The slot is in use while changes are streaming, so advancing it is then deferred until the next peek.
    fn confirm(&mut self, position: &LogPosition) -> Result<()> {
        let lsn = position.at.as_deref().and_then(pgoutput::parse_lsn);
        self.durable_lsn = self.durable_lsn.max(lsn.unwrap_or_default());
        if !matches!(self.phase, Phase::Peek) {
            return Ok(());
        }
        let Some(connection) = self.connection.take() else { return Ok(()) };
        let advance_result = self.advance_slot(&connection);
        self.connection = Some(connection);
        advance_result
    }
}

pub(super) fn current_flush_lsn(connection: &Connection) -> Result<u64> {
    let rows = connection.query_rows("SELECT pg_current_wal_flush_lsn()::text", &[])?;
    rows.first().and_then(|row| pgoutput::parse_lsn(row.get(0))).ok_or_else(unexpected_response)
}

pub(super) fn unexpected_response() -> Error {
    Error::unavailable("unexpected answer from the server")
}

impl std::fmt::Debug for SlotSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("position", &self.position).finish_non_exhaustive()
    }
}
