//! The snapshot and the changes of one table, from the binary log (binlog).
//!
//! The stream starts with a snapshot of the table, and the matching binlog position.

mod follower;

use std::time::{Duration, Instant};

use streaming_records::{LogPosition, SourceColumns};

use self::follower::Follower;
use super::connection::Connection;
use super::definition::Definition;
use super::gaps;
use super::gtid::GtidSet;
use super::log::BinlogReader;
use super::position::BinlogPosition;
use super::snapshot::{Bounds, Corrections, SnapshotRequest};
use super::table;
use crate::capture::MAX_READ_TIME;
use crate::changes::{
    self, CdcOptions, ChangeSource, HARD_MAX_BATCH_BYTES, PollStatus, SOFT_MAX_BATCH_BYTES,
};
use crate::reader::RowSource;
use crate::url::Server;
use crate::{Batch, Error, ReadOptions, Result};

/// The longest single wait for the next binlog event.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);

pub(crate) struct BinlogSource {
    log: BinlogReader,
    follower: Follower,
    server: Server,
    options: ReadOptions,
    /// An error that waits until the caller has the changes before it.
    deferred_error: Option<Error>,
    phase: Phase,
    /// The position at which reading stops, for `until_now`.
    end_position: Option<BinlogPosition>,
    checkpointed_at: Instant,
    /// The position and file identity of the last checkpoint.
    last_checkpoint: (BinlogPosition, Option<String>),
    server_checked_at: Instant,
}

enum Phase {
    StartSnapshot,
    Snapshot(Box<table::Reader>, Corrections),
    Changes,
}

impl BinlogSource {
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        options: ReadOptions,
        cdc: CdcOptions,
    ) -> Result<Self> {
        let mut connection = Connection::open(server, password, &options.wait_policy)?;
        let (schema, table) = table::resolve_name(&mut connection, server, &options.table)?;
        let mut log = BinlogReader::open(connection, cdc.server_id)?;
        let follower = Follower::open([&schema, &table], &options.columns, cdc, &mut log)?;
        let is_resuming = log.resume(follower.cdc.resume_from.as_ref())?;
        let end = log.end()?;
        Ok(Self {
            server: server.clone(),
            options,
            deferred_error: None,
            phase: if is_resuming { Phase::Changes } else { Phase::StartSnapshot },
            end_position: (follower.cdc.until_now || follower.missing_table_error.is_some()).then_some(end),
            checkpointed_at: Instant::now(),
            last_checkpoint: (log.position.clone(), log.file_identity.clone()),
            server_checked_at: Instant::now(),
            follower,
            log,
        })
    }

    /// Starts a consistent snapshot and records its binlog position.
    fn start_snapshot(&mut self, batch: &mut Batch) -> Result<()> {
        let (key_columns, definition) = (self.follower.exact_key(), self.follower.history.to_stored());
        let mut connection = Connection::open_like(&self.log.connection)?;
        let request = SnapshotRequest {
            server: &self.log.server_info,
            schema: &self.follower.schema,
            table: &self.follower.table,
            is_transactional: self.follower.is_transactional,
            has_key: !key_columns.is_empty(),
        };
        let mut corrections = Corrections::new(key_columns);
        match request.start(&mut connection, &mut self.log.connection)? {
            Bounds::Exact(position, gtids) => (self.log.position, self.log.gtids) = (position, gtids),
            Bounds::Between(gtids, end) => self.read_corrections(gtids, end, &mut corrections)?,
        }
        let options = ReadOptions { cursor: Vec::new(), after: None, overlap: None, ..self.options.clone() };
        let reader = table::Reader::in_transaction(connection, &self.server, options)?;
        let Follower { schema, table, cdc, .. } = &self.follower;
        let catalog = table::query_columns(&mut self.log.connection, schema, table)?;
        if definition != Some(Definition::new(&catalog).to_stored()) {
            return Err(Error::unavailable("the table was altered while its snapshot started"));
        }
        if cdc.has_delivered_rows {
            changes::append_truncate([schema, table, &self.log.position.to_text()], false, batch);
        }
        self.phase = Phase::Snapshot(Box::new(reader), corrections);
        Ok(())
    }

    /// Reads the changes after `gtids` and up to `end`. The stream continues where this stops.
    fn read_corrections(
        &mut self,
        gtids: GtidSet,
        end: BinlogPosition,
        corrections: &mut Corrections,
    ) -> Result<()> {
        self.log.seek(gtids, end.clone());
        let final_position = self.end_position.replace(end);
        loop {
            let mut changes = Batch::default();
            let status = self.read_binlog(&mut changes)?;
            corrections.record(&changes)?;
            if status == PollStatus::End {
                self.end_position = final_position;
                self.log.disconnect();
                return Ok(());
            }
            self.log.connection.check_cancelled()?;
        }
    }

    /// Emits the next batch of snapshot rows as change records.
    fn read_snapshot(
        &mut self,
        mut reader: Box<table::Reader>,
        corrections: Corrections,
        batch: &mut Batch,
    ) -> Result<()> {
        let mut snapshot = Batch::default();
        let has_more = reader.next_batch(&mut snapshot)?;
        corrections.apply(&mut snapshot, !has_more)?;
        changes::append_snapshot_rows(
            &snapshot,
            [&self.follower.schema, &self.follower.table, &self.log.position.to_text()],
            batch,
        );
        if has_more {
            self.phase = Phase::Snapshot(reader, corrections);
        } else {
            self.checkpoint(batch);
        }
        Ok(())
    }

    /// Stores the current position in `batch`, as the point to resume from once the batch is durable.
    fn checkpoint(&mut self, batch: &mut Batch) {
        self.checkpointed_at = Instant::now();
        self.last_checkpoint = (self.log.position.clone(), self.log.file_identity.clone());
        batch.log_position =
            Some(LogPosition { definition: self.follower.history.to_stored(), ..self.log.log_position() });
    }

    /// Reads the next changes. If the table's definition stops the stream, the complete transactions before that
    /// are returned first.
    fn read_changes(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        // A switchover makes a primary a replica while it runs.
        if self.server_checked_at.elapsed() >= self.follower.cdc.heartbeat && !self.follower.cdc.accept_gaps {
            self.server_checked_at = Instant::now();
            self.follower.cdc.check_gaps(Vec::from_iter(gaps::replica_gap(&mut self.log.connection)?))?;
        }
        let error = match self.read_binlog(batch) {
            Ok(PollStatus::End) if self.follower.missing_table_error.is_some() => {
                self.deferred_error = self.follower.missing_table_error.take();
                return Ok(PollStatus::More);
            }
            Err(error) if matches!(error.code, Some("schema_changed" | "no_such_table")) => error,
            result => return result,
        };
        let savepoints = &self.follower.savepoints;
        let can_resume = batch.rows > 0 && savepoints.start_position.is_resumable();
        if !can_resume || savepoints.roll_back(None, batch).is_err() || batch.rows == 0 {
            return Err(error);
        }
        self.log.position = savepoints.start_position.clone();
        self.checkpoint(batch);
        self.deferred_error = Some(error);
        Ok(PollStatus::More)
    }

    fn read_binlog(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        let started_at = Instant::now();
        let status = loop {
            let size =
                self.log.next(POLL_TIMEOUT, &mut |log, entry| self.follower.handle(entry, batch, log))?;
            if self.log.is_in_transaction() {
                // It may still end in a rollback, so its changes wait for its end if they fit.
                if batch.lines.len() >= HARD_MAX_BATCH_BYTES {
                    self.follower.savepoints.split(batch);
                    return Ok(PollStatus::More);
                } else if size.is_none() {
                    self.log.connection.check_cancelled()?;
                }
                continue;
            }
            let is_full =
                batch.lines.len() >= SOFT_MAX_BATCH_BYTES || batch.rows >= u64::from(self.options.batch_rows);
            if self.end_position.as_ref().is_some_and(|end| self.log.position.has_reached(end)) {
                break PollStatus::End;
            } else if matches!(size, None | Some(0)) {
                break PollStatus::Idle;
            } else if is_full
                || self.follower.may_change_key && batch.rows > 0
                || started_at.elapsed() >= MAX_READ_TIME
            {
                break PollStatus::More;
            }
        };
        if status != PollStatus::More && !self.log.is_seeking() {
            self.follower.catch_up(&mut self.log);
        }
        let (position, file_identity) = &self.last_checkpoint;
        let is_checkpointed = *position == self.log.position
            && (*file_identity == self.log.file_identity || self.log.file_identity.is_none());
        let is_due = batch.rows > 0
            || status == PollStatus::End
            || self.checkpointed_at.elapsed() >= self.follower.cdc.heartbeat;
        if is_due && !is_checkpointed && self.log.position.is_resumable() {
            self.checkpoint(batch);
        }
        Ok(status)
    }
}

impl ChangeSource for BinlogSource {
    fn columns(&self) -> &[String] {
        &self.follower.cdc.columns
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.follower.source_columns
    }

    fn key(&self) -> Option<&[String]> {
        self.follower.cdc.key.as_deref()
    }

    fn needs_snapshot(&self) -> bool {
        matches!(self.phase, Phase::StartSnapshot)
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<PollStatus> {
        self.deferred_error.take().map_or(Ok(()), Err)?;
        batch.warnings.append(&mut self.follower.warnings);
        match std::mem::replace(&mut self.phase, Phase::Changes) {
            Phase::StartSnapshot => self.start_snapshot(batch).map(|()| PollStatus::More),
            Phase::Snapshot(reader, corrections) => {
                self.read_snapshot(reader, corrections, batch).map(|()| PollStatus::More)
            }
            Phase::Changes => self.read_changes(batch),
        }
    }

    /// Does nothing: the server expires binlog files by its own settings.
    fn confirm(&mut self, _position: &LogPosition) -> Result<()> {
        Ok(())
    }
}

impl std::fmt::Debug for BinlogSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("at", &self.log.position).finish_non_exhaustive()
    }
}
