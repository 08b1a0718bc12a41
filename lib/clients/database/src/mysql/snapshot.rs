//! Starts the first snapshot of change capture, and finds the binlog position that matches it.
//!
//! `MariaDB` and Percona Server report that position. For `MySQL`, the first of these that the user may do is used:
//!
//! 1. Lock the table while the snapshot starts.
//! 2. Take no lock, and read the changes from the start of the snapshot again.
//! 3. Take the global read lock, which RDS and other hosted services deny.

use super::connection::{Connection, quote_identifier};
use super::gaps;
use super::gtid::GtidSet;
use super::position::{BinlogPosition, current_position};
use super::resume::ServerInfo;
use crate::{Error, Result};

const START_TRANSACTION: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";

/// The place of a snapshot in the binlog.
pub(super) enum Bounds {
    /// The snapshot has exactly the table's changes before this position, which are these transactions.
    Exact(BinlogPosition, Option<GtidSet>),
    /// The snapshot has at least these transactions, and at most those before this position.
    Between(GtidSet, BinlogPosition),
}

pub(super) struct SnapshotRequest<'a> {
    pub(super) server: &'a ServerInfo,
    pub(super) schema: &'a str,
    pub(super) table: &'a str,
    pub(super) is_transactional: bool,
    /// Whether the selected columns include a key by which rows can be corrected.
    pub(super) has_key: bool,
}

impl SnapshotRequest<'_> {
    /// Starts the snapshot on `reader`. `control` holds the locks, which starting a transaction would release.
    pub(super) fn start(&self, reader: &mut Connection, control: &mut Connection) -> Result<Bounds> {
        let lock_table =
            format!("LOCK TABLES {}.{} READ", quote_identifier(self.schema), quote_identifier(self.table));
        if !self.is_transactional {
            // Without transactions, the rows are consistent only while writers are locked out.
            reader.execute(&lock_table)?;
            return self.current_bounds(reader);
        }

        reader.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        if let Some(bounds) = self.start_with_reported_position(reader)? {
            return Ok(bounds);
        }
        if let Some(bounds) = self.start_with_lock(&lock_table, reader, control)? {
            return Ok(bounds);
        }

        // A GTID is listed after its commit, and a commit follows its write to the binlog.
        if let Some(executed) = self.server.executed_gtids(control)?
            && self.has_key
        {
            reader.execute(START_TRANSACTION)?;
            return Ok(Bounds::Between(executed, current_position(control)?));
        }

        self.start_with_lock("FLUSH TABLES WITH READ LOCK", reader, control)?.ok_or_else(|| {
            Error::invalid("the first snapshot needs the privilege LOCK TABLES, or gtid_mode=ON and a key among the columns")
                .with_code("auth")
                .with_hint(format!("GRANT LOCK TABLES ON {}.* to this user", quote_identifier(self.schema)))
        })
    }

    fn start_with_reported_position(&self, reader: &mut Connection) -> Result<Option<Bounds>> {
        reader.execute(START_TRANSACTION)?;
        let status = reader.query_rows("SHOW STATUS LIKE 'binlog_snapshot_%'")?;
        let value = |name: &str| {
            let row =
                status.iter().find(|row| row[0].as_deref().is_some_and(|n| n.eq_ignore_ascii_case(name)));
            row.and_then(|row| row[1].as_deref()).filter(|value| !value.is_empty())
        };
        let offset = value("binlog_snapshot_position").and_then(|text| text.parse().ok());
        let Some((file, offset)) = value("binlog_snapshot_file").zip(offset) else {
            return reader.execute("ROLLBACK").map(|()| None);
        };

        let position = BinlogPosition { file: file.to_owned(), offset };
        let gtids = self.server.parse_gtids(value("binlog_snapshot_gtid_executed"));
        let gtids = gtids.or_else(|| self.server.gtids_before(reader, &position));
        Ok(Some(Bounds::Exact(position, gtids)))
    }

    /// Starts the snapshot while `lock` holds writers off. Returns `None` if the user may not take that lock.
    fn start_with_lock(
        &self,
        lock: &str,
        reader: &mut Connection,
        control: &mut Connection,
    ) -> Result<Option<Bounds>> {
        match control.execute(lock) {
            Err(error) if error.code == Some("auth") => return Ok(None),
            result => result?,
        }
        reader.execute(START_TRANSACTION)?;
        let bounds = self.current_bounds(control)?;
        control.execute("UNLOCK TABLES")?;
        Ok(Some(bounds))
    }

    /// Queries the end of the binlog, while the table cannot change.
    pub(super) fn current_bounds(&self, connection: &mut Connection) -> Result<Bounds> {
        let position = current_position(connection)?;
        let executed = gaps::binlog_status(connection)?.into_iter().nth(4).flatten();
        let gtids = self.server.parse_gtids(executed.as_deref());
        let gtids = gtids.or_else(|| self.server.gtids_before(connection, &position));
        Ok(Bounds::Exact(position, gtids))
    }
}
