//! Change data capture by logical decoding.
//!
//! Changes are read with `pg_logical_slot_peek_binary_changes` and confirmed with
//! `pg_replication_slot_advance`, so an ordinary connection, also a pooled one, is enough. The stream starts with a snapshot of
//! the table. Transactions that were visible to the snapshot are skipped in the slot, so each change appears
//! either in the snapshot or after it, never in both.

use std::collections::{HashMap, HashSet};
use std::pin::Pin;
use std::time::Instant;

use futures_util::StreamExt;
use streaming_records::{LogPosition, SourceColumns};
use tokio_postgres::RowStream;

use super::connection::{Connection, READ_COMMITTED, SNAPSHOT, quote_literal};
use super::deferred_key::{self, Change};
use super::identity::{IdentifiedTable, identify_table};
use super::pgoutput::{self, Message, OldTuple, Relation, Snapshot, Tuple};
use super::publication::{self, Coverage, Partition, partition_map, truncates_whole_table};
use super::relations::Relations;
use super::slot::{self, RESTART_HINT, Slot, map_slot_error};
use super::table::{self, Table};
use super::{membership, timeline};
use crate::changes::{self, CdcOptions, ChangeSource, Gap, PollStatus};
use crate::reader::RowSource;
use crate::url::{Server, TargetSession};
use crate::{Batch, Error, ReadOptions, Result, Warning, is_same_key, json, time};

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

/// The transaction that is being read.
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
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        options: ReadOptions,
        mut cdc: CdcOptions,
    ) -> Result<Self> {
        let connection = Connection::open(server, password, TargetSession::Primary, &options.wait_policy)?;
        slot::check_server(&connection)?;
        let IdentifiedTable { table, warning, dropped_error } =
            identify_table(&connection, &options.table, &mut cdc)?;
        let table_columns = table::query_columns(&connection, table.oid)?;
        // The changes that wait may have a column that was dropped since.
        for name in options.columns.iter().filter(|_| !cdc.is_resuming()) {
            if !table_columns.iter().any(|column| column.name == *name) {
                return Err(Error::no_such_column(
                    &options.table,
                    name,
                    table_columns.iter().map(|c| c.name.as_str()),
                ));
            }
        }
        let partitions = publication::partition_tree(&connection, table.oid)?;
        let coverage = match dropped_error {
            None => publication::check_coverage(
                &connection,
                &cdc.publication,
                &table,
                &table_columns,
                &partitions,
            )?,
            Some(_) => Coverage::default(),
        };
        cdc.until_now |= dropped_error.is_some();
        let unpublished_columns = coverage.unpublished_columns;
        let mut gaps = coverage.gaps;
        if let Some(name) = options.columns.iter().find(|name| unpublished_columns.contains(name)) {
            return Err(Error::invalid(format!(
                "the log does not have {name}: it is generated or not published"
            ))
            .with_hint("leave it out of --columns"));
        }
        if options.columns.is_empty() && !unpublished_columns.is_empty() {
            let message = format!(
                "left out of all rows, because the log does not have them: {}",
                unpublished_columns.join(", ")
            );
            gaps.push(Gap::minor(message, "use --mode snapshot for generated and unpublished columns"));
        }
        let warnings = warning.into_iter().chain(cdc.check_gaps(gaps)?).collect();
        let relations = Relations::new(&connection, table.oid, table_columns, &options.columns)?;
        let (columns, mut source_columns) = relations.describe_catalog(&unpublished_columns);
        if !cdc.is_resuming() {
            (cdc.columns, cdc.key) = (columns.clone(), Some(source_columns.key.clone()));
        }
        source_columns.key = cdc.key.clone().unwrap_or(source_columns.key);
        let position = cdc.resume_from.clone().unwrap_or_default();
        let mut source = Self {
            database: server.database.clone(),
            connection: None,
            options,
            partitions: partition_map(&partitions, table.oid),
            table,
            dropped_error,
            unpublished_columns,
            can_log_full_rows: coverage.can_log_full_rows,
            warnings,
            detached_partitions: Vec::new(),
            detached_lsn: 0,
            partitions_checked_at: Instant::now(),
            checked_oids: HashSet::new(),
            columns,
            source_columns,
            relations,
            current_oid: None,
            phase: Phase::StartSnapshot,
            snapshot: None,
            emitted_lsn: 0,
            durable_lsn: 0,
            confirmed_lsn: 0,
            end_lsn: 0,
            idle_since: Instant::now(),
            transaction: Transaction::default(),
            position,
            cdc,
        };
        if source.dropped_error.is_some() {
            let oids = source.position.tables.keys().filter_map(|oid| oid.parse().ok());
            source.partitions = oids.filter(|oid| *oid != source.table.oid).map(|oid| (oid, true)).collect();
            source.resume(&connection)?;
        } else {
            source.sync_partitions(&connection, &partitions)?;
            source.resume(&connection)?;
            source.check_membership(&connection)?;
        }
        source.connection = Some(connection);
        Ok(source)
    }

    /// Checks the slot against the stored state and restores the position.
    fn resume(&mut self, connection: &Connection) -> Result<()> {
        let slot_name = &self.cdc.slot;
        let slot = Slot::find(connection, slot_name)?;
        let current_timeline = timeline::current(connection)?;
        let stored_timeline = std::mem::replace(&mut self.position.server, current_timeline);
        let has_failed_over =
            stored_timeline.zip(self.position.server.as_ref()).is_some_and(|(old, new)| old != *new);
        match (&self.cdc.resume_from, slot) {
            (None, Some(_)) => {
                return Err(Error::invalid(format!(
                    "the slot {slot_name} exists, but there is no state for it"
                ))
                .with_code("slot_exists")
                .with_hint("use another slot, give its state file, or drop it"));
            }
            (None, None) => {}
            (Some(position), slot) => {
                let Some(lsn) = &position.at else { return Ok(()) };
                let mut lsn = pgoutput::parse_lsn(lsn)
                    .ok_or_else(|| Error::invalid("the state has no position in the log"))?;
                let missing_error =
                    if has_failed_over { Slot::lost_in_failover_error } else { Slot::missing_error };
                let slot = slot.ok_or_else(|| missing_error(slot_name))?;
                slot.check_usable(slot_name)?;
                if slot.confirmed_lsn > lsn {
                    let message = format!(
                        "the slot {slot_name} is at {}, ahead of the state: another reader has consumed the changes between",
                        pgoutput::format_lsn(slot.confirmed_lsn)
                    );
                    return Err(Error::invalid(message).with_code("wal_lost").with_hint(RESTART_HINT));
                }
                if has_failed_over {
                    lsn = timeline::resume_lsn(connection, &self.cdc, position, slot.confirmed_lsn)?;
                    self.position.at = Some(pgoutput::format_lsn(lsn));
                }
                self.confirmed_lsn = slot.confirmed_lsn;
                let stored_snapshot = position.saw.as_deref().zip(position.saw_until.as_deref());
                self.snapshot = stored_snapshot.and_then(|(snapshot, until)| {
                    Some((Snapshot::parse(snapshot)?, pgoutput::parse_lsn(until)?))
                });
                self.phase = Phase::Peek;
                // The stored columns apply until the next relation message.
                self.columns.clone_from(&self.cdc.columns);
                (self.emitted_lsn, self.durable_lsn) = (lsn, lsn);
                // After a failover, the state must have the new timeline before the slot moves on it.
                if has_failed_over {
                    (self.durable_lsn, self.phase) = (slot.confirmed_lsn, Phase::SaveTimeline);
                }
                self.advance_slot(connection)?;
            }
        }
        self.end_lsn = current_flush_lsn(connection)?;
        if self.emitted_lsn > self.end_lsn {
            let message = format!(
                "the server's log ends at {}, before the state: the server was restored, or is another one",
                pgoutput::format_lsn(self.end_lsn)
            );
            return Err(Error::invalid(message).with_code("wal_lost").with_hint(RESTART_HINT));
        }
        Ok(())
    }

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

    fn handle_message(&mut self, bytes: &[u8], batch: &mut Batch) -> Result<()> {
        match pgoutput::parse(bytes)? {
            Message::Begin { commit_lsn, commit_time_us, xid } => {
                let is_in_snapshot = |(snapshot, snapshot_lsn): &(Snapshot, u64)| {
                    commit_lsn <= *snapshot_lsn && snapshot.is_visible(xid)
                };
                // The slot repeats transactions until they are confirmed.
                let is_repeat = commit_lsn < self.emitted_lsn;
                let start = (batch.rows > 0).then(|| TransactionStart {
                    bytes: batch.lines.len(),
                    rows: batch.rows,
                    last_transaction: self.position.transactions.clone(),
                });
                if !is_repeat {
                    self.position.transactions = Some(timeline::transaction_id(commit_lsn, commit_time_us));
                }
                self.transaction = Transaction {
                    xid,
                    commit_lsn: pgoutput::format_lsn(commit_lsn),
                    committed_at: time::rfc3339(commit_time_us.saturating_add(time::POSTGRES_EPOCH_US)),
                    should_skip: is_repeat || self.snapshot.as_ref().is_some_and(is_in_snapshot),
                    is_open: true,
                    start,
                    ..Transaction::default()
                };
            }
            Message::Commit { end_lsn } => {
                self.write_held_changes(batch);
                self.transaction.is_open = false;
                self.emitted_lsn = self.emitted_lsn.max(end_lsn);
                self.transaction.end_lsn = Some(self.emitted_lsn);
            }
            Message::Relation(relation) => {
                self.discover_partition(relation.oid)?;
                let connection = self.connection.as_ref().ok_or_else(unexpected_response)?;
                if self.is_target(relation.oid) && self.relations.apply(relation, connection)? {
                    self.current_oid = None;
                }
            }
            Message::Domain(oid, base_name) => self.relations.types.add_logged_domain(oid, &base_name),
            Message::Insert(oid, new) => self.write_change(oid, b'c', None, Some(&new), batch)?,
            Message::Update(oid, old, new) => {
                self.write_change(oid, b'u', old.as_ref(), Some(&new), batch)?;
            }
            Message::Delete(oid, old) => self.write_change(oid, b'd', Some(&old), None, batch)?,
            Message::Truncate(oids) => self.write_truncate(&oids, batch),
            Message::Other => {}
        }
        Ok(())
    }

    /// Returns whether a relation is the table or one of its partitions.
    fn is_target(&self, oid: u32) -> bool {
        oid == self.table.oid || self.partitions.contains_key(&oid)
    }

    /// Reloads the partitions for an unknown `oid`, which may be a newly created partition.
    fn discover_partition(&mut self, oid: u32) -> Result<()> {
        if !self.is_target(oid) && !self.partitions.is_empty() && self.checked_oids.insert(oid) {
            let side_connection = self.connection.as_ref().ok_or_else(unexpected_response)?.open_another()?;
            self.partitions.extend(partition_map(
                &publication::partition_tree(&side_connection, self.table.oid)?,
                self.table.oid,
            ));
        }
        Ok(())
    }

    /// Switches to the columns and the key of a relation, unless its transaction must start a new batch.
    fn switch_relation(&mut self, oid: u32, batch: &mut Batch) -> Result<()> {
        let writer =
            self.relations.writers.get(&oid).ok_or_else(|| Error::invalid("a change of an unknown table"))?;
        let (signatures, mut columns) = (writer.signatures.clone(), writer.source_columns.clone());
        // A partition may have a key of its own, which does not identify a row of the table.
        let has_own_key = oid != self.table.oid && self.relations.lacks_key();
        if has_own_key || !writer.has_known_key {
            columns.key = self.cdc.key.clone().unwrap_or_default();
        }
        let (has_known_key, has_deferred_key) = (writer.has_known_key, writer.has_deferred_key);
        let has_new_key = !is_same_key(&columns.key, &self.source_columns.key);
        if has_new_key && self.transaction.start.is_some() {
            self.transaction.needs_new_batch = true;
            return Ok(());
        }
        // The server checks the key before it alters a table.
        if has_new_key || !has_deferred_key || signatures != self.columns {
            self.write_held_changes(batch);
        }
        if signatures != self.columns {
            self.cdc.check_schema(&signatures)?;
            (self.cdc.columns, self.columns) = (signatures.clone(), signatures);
        }
        if has_known_key {
            self.cdc.set_key(&columns.key)?;
        }
        (self.current_oid, self.source_columns) = (Some(oid), columns);
        Ok(())
    }

    fn write_held_changes(&mut self, batch: &mut Batch) {
        for change in deferred_key::reorder(std::mem::take(&mut self.transaction.held_changes)) {
            let [before, after] =
                [&change.before, &change.after].map(|row| row.as_ref().map_or(&b"null"[..], |row| &row.json));
            let op = [change.op()];
            for part in [
                b"{\"record\":\"row_change\",\"op\":\"",
                &op[..],
                b"\",\"before\":",
                before,
                b",\"after\":",
                after,
            ] {
                batch.lines.extend_from_slice(part);
            }
            self.finish_change(None, batch);
        }
    }

    fn write_change(
        &mut self,
        oid: u32,
        op: u8,
        old: Option<&OldTuple>,
        new: Option<&Tuple>,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.transaction.should_skip || !self.is_target(oid) {
            return Ok(());
        }
        // Columns are checked here, because the slot also sends those of transactions that are skipped.
        if self.current_oid != Some(oid) {
            self.switch_relation(oid, batch)?;
        }
        let Some(writer) = self.relations.writers.get(&oid).filter(|_| !self.transaction.needs_new_batch)
        else {
            return Ok(());
        };
        let old_row = if let Some(OldTuple::Full(tuple)) = old { Some(tuple) } else { None };
        if writer.has_deferred_key {
            let [before, after] =
                [old_row, new].map(|tuple| tuple.map(|tuple| writer.keyed_row(tuple, old_row)));
            self.transaction.held_changes.push(Change { before, after });
            return Ok(());
        }
        let out = &mut batch.lines;
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);
        out.extend_from_slice(b"\",\"before\":");
        match (old, new) {
            (Some(OldTuple::Key(tuple)), _) => writer.write(tuple, true, None, out),
            (Some(OldTuple::Full(tuple)), _) => writer.write(tuple, false, None, out),
            // The primary key may have changed, so a reader needs the columns that have not.
            (None, Some(tuple)) if op == b'u' && writer.has_other_identity => {
                writer.write(tuple, true, None, out);
            }
            (None, _) => out.extend_from_slice(b"null"),
        }
        out.extend_from_slice(b",\"after\":");
        match new {
            None => out.extend_from_slice(b"null"),
            Some(tuple) => writer.write(tuple, false, old_row, out),
        }
        let unsent_columns = new
            .map(|tuple| writer.write_unchanged(tuple, old_row, &self.position.unsent, out))
            .unwrap_or_default();
        if !unsent_columns.is_empty() {
            let message = format!(
                "updates omit unchanged long values: {} are then missing in `after`, not null",
                unsent_columns.join(", ")
            );
            let hint = if self.can_log_full_rows {
                format!("ALTER TABLE {} REPLICA IDENTITY FULL has them sent", self.table.name)
            } else {
                "a reader must keep the values of the columns in `unchanged`".to_owned()
            };
            batch.warnings.push(Warning::new(message, hint));
            self.position.unsent.extend(unsent_columns);
        }
        self.finish_change(None, batch);
        Ok(())
    }

    /// Emits one truncate record for the whole table, or one per partition, under the partition's name.
    fn write_truncate(&mut self, oids: &[u32], batch: &mut Batch) {
        if self.transaction.should_skip {
            return;
        }
        let partition_name = |oid: &u32| {
            let Relation { schema, name: partition_name, .. } = &self.relations.writers.get(oid)?.relation;
            Some(Some(format!("{schema}.{partition_name}")))
        };
        let partition_names: Vec<_> = if truncates_whole_table(oids, self.table.oid, &self.partitions) {
            vec![None]
        } else {
            oids.iter().filter_map(partition_name).collect()
        };
        if !partition_names.is_empty() {
            self.write_held_changes(batch);
        }
        for partition in partition_names {
            let prefix = b"{\"record\":\"row_change\",\"op\":\"t\",\"before\":null,\"after\":null";
            batch.lines.extend_from_slice(prefix);
            self.finish_change(partition.as_deref(), batch);
            if let Some(partition_name) = partition {
                batch.warnings.push(changes::partition_truncated_warning(&self.table.name, &partition_name));
            }
        }
    }

    /// Completes a change record with its `src` object.
    fn finish_change(&mut self, partition: Option<&str>, batch: &mut Batch) {
        let Transaction { xid, commit_lsn, committed_at, change_count, .. } = &mut self.transaction;
        *change_count += 1;
        let source_suffix = format!(
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":\"{commit_lsn}\",\"tx\":{xid},\"seq\":{change_count},\"ts\":\"{committed_at}\"{}}}}}\n",
            json::quoted(&self.database),
            json::quoted(partition.unwrap_or(&self.options.table)),
            changes::partition_field(partition.is_some()),
        );
        batch.lines.extend_from_slice(source_suffix.as_bytes());
        batch.rows += 1;
    }

    /// Advances the slot to `durable_lsn`.
    fn advance_slot(&mut self, connection: &Connection) -> Result<()> {
        let lsn = self.durable_lsn;
        if lsn <= self.confirmed_lsn {
            return Ok(());
        }
        let sql = format!(
            "SELECT pg_replication_slot_advance({}, {}::pg_lsn)",
            quote_literal(&self.cdc.slot),
            quote_literal(&pgoutput::format_lsn(lsn))
        );
        connection.in_transaction(|| {
            timeline::check_unchanged(connection, self.position.server.as_deref())?;
            let advance_result = connection.wait(connection.client.batch_execute(&sql))?;
            advance_result.map_err(|error| map_slot_error(error, &self.cdc.slot))
        })?;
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

/// Queries the current WAL flush LSN.
fn current_flush_lsn(connection: &Connection) -> Result<u64> {
    let rows = connection.query_rows("SELECT pg_current_wal_flush_lsn()::text", &[])?;
    rows.first().and_then(|row| pgoutput::parse_lsn(row.get(0))).ok_or_else(unexpected_response)
}

fn unexpected_response() -> Error {
    Error::unavailable("unexpected answer from the server")
}

impl std::fmt::Debug for SlotSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("position", &self.position).finish_non_exhaustive()
    }
}
