//! The snapshot and the changes of one table, from a slot of its own.
//!
//! Transactions that were visible to the snapshot are skipped in the slot, so each change appears either in the
//! snapshot or after it, never in both.

mod catalog;
mod messages;
mod start;

use std::collections::{HashMap, HashSet};
use std::time::Instant;

use bytes::Bytes;
use streaming_records::{LogPosition, SourceColumns};

use super::log::{Event, SlotReader, TableDecoder};
use super::pgoutput::{format_lsn, parse_lsn};
use super::table::{self, Table};
use crate::capture::{Goal, MAX_READ_TIME};
use crate::changes::{
    self, CdcOptions, ChangeSource, HARD_MAX_BATCH_BYTES, PollStatus, SOFT_MAX_BATCH_BYTES,
};
use crate::reader::RowSource;
use crate::{Batch, Error, ReadOptions, Result, Warning};

pub(crate) struct SlotSource {
    log: SlotReader,
    decoder: TableDecoder,
    database: String,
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
    catalog_checked_at: Instant,
    /// Maps the OID of each partition to whether it is a leaf.
    partitions: HashMap<u32, bool>,
    /// The OIDs of relations in the stream that were already looked up as possible partitions.
    checked_oids: HashSet<u32>,
    columns: Vec<String>,
    source_columns: SourceColumns,
    /// The relation whose columns `columns` and `source_columns` describe.
    current_oid: Option<u32>,
    phase: Phase,
    /// The parts of the position that concern the table.
    position: LogPosition,
    /// The LSN at which `until_now` stops.
    end_lsn: u64,
    /// The LSN and the time of the last position that the caller has got.
    checkpoint: (u64, Instant),
}

enum Phase {
    StartSnapshot,
    Snapshot(Box<table::Reader>),
    Failed(Error),
    Changes,
    /// A transaction with another key starts the next batch: its records so far, and its next message.
    NewKey(Box<Batch>, Bytes),
}

/// The size of a batch in bytes and rows, before the transaction that is being read.
#[derive(Clone, Copy, Default)]
struct TransactionStart {
    bytes: usize,
    rows: u64,
}

impl SlotSource {
    /// Creates the slot and then starts the snapshot. Changes in between are in both, and the snapshot's
    /// transaction list filters them out.
    fn start_snapshot(&mut self, batch: &mut Batch) -> Result<()> {
        self.log.create_slot()?;
        let connection = self.log.catalog.open_another()?;
        let visibility = self.log.begin_snapshot(&connection)?;
        self.decoder.set_snapshot(&visibility);
        (self.position.saw, self.position.saw_until) = (visibility.saw, visibility.saw_until);
        // Sinks order records by LSN. A later change may commit before the snapshot's, but not before the slot's.
        if self.cdc.has_delivered_rows {
            changes::append_truncate(
                [&self.database, &self.options.table, &format_lsn(self.log.lsn)],
                false,
                batch,
            );
        }
        let mut options =
            ReadOptions { cursor: Vec::new(), after: None, overlap: None, ..self.options.clone() };
        if options.columns.is_empty() && !self.unpublished_columns.is_empty() {
            let names = self.decoder.relations.catalog_columns.iter().map(|column| column.name.clone());
            options.columns = names.filter(|name| !self.unpublished_columns.contains(name)).collect();
        }
        self.phase = Phase::Snapshot(Box::new(table::Reader::in_transaction(connection, options)?));
        Ok(())
    }

    /// Emits the next batch of snapshot rows as change records.
    fn read_snapshot(&mut self, mut reader: Box<table::Reader>, batch: &mut Batch) -> Result<()> {
        let mut snapshot = Batch::default();
        let has_more = reader.next_batch(&mut snapshot)?;
        changes::append_snapshot_rows(
            &snapshot,
            [&self.database, &self.options.table, &format_lsn(self.log.lsn)],
            batch,
        );
        if has_more {
            self.phase = Phase::Snapshot(reader);
        } else {
            self.set_checkpoint(batch);
        }
        Ok(())
    }

    /// Gives the batch the position after the last complete transaction.
    fn set_checkpoint(&mut self, batch: &mut Batch) {
        if self.position.saw_until.as_deref().and_then(parse_lsn).is_some_and(|lsn| self.log.lsn > lsn) {
            (self.position.saw, self.position.saw_until) = (None, None);
        }
        let LogPosition { at, server, server_started_at, transactions, .. } = self.log.position();
        self.position =
            LogPosition { at, server, server_started_at, transactions, ..std::mem::take(&mut self.position) };
        self.checkpoint = (self.log.lsn, Instant::now());
        batch.log_position = Some(self.position.clone());
    }

    fn read_changes(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        if !self.log.is_in_query() && !self.log.transaction.is_open {
            if self.catalog_checked_at.elapsed() >= self.cdc.heartbeat && self.dropped_error.is_none() {
                self.check_catalog()?;
            }
            if self.log.is_polling() {
                self.refresh_key()?;
            }
        }
        let goal = if self.cdc.until_now { Goal::End } else { Goal::Arrived };
        let (started_at, mut start) = (Instant::now(), TransactionStart::default());
        loop {
            match self.log.next(goal)? {
                Event::Message(message) => {
                    if !self.handle_message(&message, start.rows > 0, batch)? {
                        let next = Batch {
                            lines: batch.lines.split_off(start.bytes),
                            rows: batch.rows - start.rows,
                            ..Batch::default()
                        };
                        batch.rows = start.rows;
                        self.phase = Phase::NewKey(Box::new(next), message);
                        self.set_checkpoint(batch);
                        return Ok(PollStatus::More);
                    } else if batch.lines.len() >= HARD_MAX_BATCH_BYTES {
                        return Ok(PollStatus::More);
                    }
                }
                Event::Commit => {
                    self.write_held_changes(batch);
                    start = TransactionStart { bytes: batch.lines.len(), rows: batch.rows };
                    // A query has its own limit, and is read to its end if possible.
                    let has_enough = batch.rows >= u64::from(self.options.batch_rows)
                        || started_at.elapsed() >= MAX_READ_TIME;
                    if start.bytes >= SOFT_MAX_BATCH_BYTES || has_enough && !self.log.is_in_query() {
                        break;
                    }
                }
                Event::Pause if self.log.transaction.is_open => {}
                Event::Pause => break,
                Event::CaughtUp => return self.catch_up(batch),
            }
        }
        self.emit_detached(self.log.lsn, batch);
        self.set_checkpoint(batch);
        Ok(PollStatus::More)
    }

    /// Ends a batch at the end of the log.
    fn catch_up(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        self.cdc.key.get_or_insert_with(|| self.source_columns.key.clone());
        self.emit_detached(self.log.lsn, batch);
        let reached_end = self.cdc.until_now && self.log.lsn >= self.end_lsn;
        let (checkpoint_lsn, checkpointed_at) = self.checkpoint;
        let is_due = reached_end || checkpointed_at.elapsed() >= self.cdc.heartbeat;
        let has_unconfirmed_log = self.log.lsn != checkpoint_lsn;
        if batch.rows > 0 || has_unconfirmed_log && is_due {
            self.set_checkpoint(batch);
        }
        // The size counts only once the caller has confirmed all changes.
        if let Some(max_bytes) = self.cdc.max_slot_bytes {
            if batch.rows > 0 || batch.log_position.is_some() && !self.cdc.until_now {
                return Ok(PollStatus::More);
            }
            let bytes = self.log.retained_bytes()?;
            if bytes > max_bytes {
                return Ok(PollStatus::OverLimit(bytes));
            }
        }
        Ok(if reached_end { PollStatus::End } else { PollStatus::Idle })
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

    fn is_polling(&self) -> bool {
        self.log.is_polling()
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        let status = match std::mem::replace(&mut self.phase, Phase::Changes) {
            Phase::Failed(error) => Err(error),
            Phase::StartSnapshot => self.start_snapshot(batch).map(|()| PollStatus::More),
            Phase::Snapshot(reader) => self.read_snapshot(reader, batch).map(|()| PollStatus::More),
            Phase::Changes => self.read_changes(batch),
            Phase::NewKey(records, message) => {
                *batch = *records;
                self.handle_message(&message, false, batch)?;
                self.read_changes(batch)
            }
        }?;
        batch.warnings.splice(..0, self.warnings.drain(..).chain(self.log.warning.take()));
        let Some(error) = self.dropped_error.take_if(|_| status != PollStatus::More) else {
            return Ok(status);
        };
        self.phase = Phase::Failed(error);
        Ok(PollStatus::More)
    }

    fn confirm(&mut self, position: &LogPosition) -> Result<()> {
        self.log.confirm(position.at.as_deref().and_then(parse_lsn).unwrap_or_default())
    }
}

impl std::fmt::Debug for SlotSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("position", &self.position).finish_non_exhaustive()
    }
}
