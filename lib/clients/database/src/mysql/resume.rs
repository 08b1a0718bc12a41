//! Decides where to continue in the binlog: at a file and offset on the same server, by GTID on another.

use mysql_async::{BinlogStream, BinlogStreamRequest};
use streaming_records::LogPosition;

use super::connection::{Connection, binlog_purged_error};
use super::gtid::GtidSet;
use super::position::BinlogPosition;
use crate::{Error, Result};

#[derive(Clone, Debug)]
pub(super) struct ServerInfo {
    /// The UUID, or the server ID of `MariaDB`. Binlog positions belong to one server.
    pub(super) identity: String,
    pub(super) is_mariadb: bool,
    pub(super) has_gtids: bool,
}

pub(super) enum Start {
    Snapshot,
    /// A position, with the transactions before it if they are known.
    Position(BinlogPosition, Option<GtidSet>),
    /// The first transaction that is not in the set.
    After(GtidSet),
}

impl ServerInfo {
    /// Identifies the server, and makes sure that further connections reach the same one.
    pub(super) fn query(connection: &mut Connection) -> Result<Self> {
        let is_mariadb =
            connection.query_value("SELECT version()")?.is_some_and(|text| text.contains("MariaDB"));
        let identity =
            connection.pin_server(if is_mariadb { "SELECT @@server_id" } else { "SELECT @@server_uuid" })?;
        let has_gtids =
            is_mariadb || connection.query_value("SELECT @@GLOBAL.gtid_mode")?.as_deref() == Some("ON");
        Ok(Self { identity, is_mariadb, has_gtids })
    }

    pub(super) fn parse_gtids(&self, text: Option<&str>) -> Option<GtidSet> {
        GtidSet::parse(text.filter(|_| self.has_gtids)?, self.is_mariadb)
    }

    /// Queries the transactions that the server has committed.
    pub(super) fn executed_gtids(&self, connection: &mut Connection) -> Result<Option<GtidSet>> {
        let name = if self.is_mariadb { "gtid_current_pos" } else { "gtid_executed" };
        Ok(self.parse_gtids(connection.query_value(&format!("SELECT @@GLOBAL.{name}"))?.as_deref()))
    }

    /// Queries the transactions before a position, which only `MariaDB` can tell.
    pub(super) fn gtids_before(
        &self,
        connection: &mut Connection,
        position: &BinlogPosition,
    ) -> Option<GtidSet> {
        let file = super::connection::quote_literal(&position.file);
        let sql = format!("SELECT binlog_gtid_pos({file}, {})", position.offset);
        let text = if self.is_mariadb { connection.query_value(&sql).ok().flatten() } else { None };
        self.parse_gtids(text.as_deref())
    }

    /// Finds the start for a stored position. Fails if this server cannot continue from it.
    pub(super) fn find_start(
        &self,
        connection: &mut Connection,
        stored: Option<&LogPosition>,
    ) -> Result<Start> {
        let Some((stored, at)) = stored.and_then(|stored| Some((stored, stored.at.as_deref()?))) else {
            return Ok(Start::Snapshot);
        };
        let gtids = self.parse_gtids(stored.transactions.as_deref());

        // A position without a server and without GTIDs is from an earlier release, and counts as this server's. One
        // with only GTIDs was stored while a stream was still seeking, so its file and offset are not usable.
        let is_same_server =
            stored.server.as_ref().map_or(stored.transactions.is_none(), |id| *id == self.identity);
        if !is_same_server {
            if let Some(gtids) = gtids.clone().filter(|gtids| !gtids.is_empty()) {
                return self.check_has_executed(connection, &gtids).map(|()| Start::After(gtids));
            }
            // A server that only has a new identity is recognized by its binlog file.
            if stored.file.is_none() || stored.server.is_none() {
                return Err(
                    binlog_purged_error("the state is from another server").with_hint(OTHER_SERVER_HINT)
                );
            }
        }

        let position = BinlogPosition::parse(at)
            .ok_or_else(|| Error::invalid("the state has no position in the log"))?;
        if !binlog_files(connection)?.contains(&position.file) {
            let error = binlog_purged_error(&format!("the server no longer has {}", position.file));
            return Err(if is_same_server { error } else { error.with_hint(OTHER_SERVER_HINT) });
        }

        let gtids = gtids.or_else(|| self.gtids_before(connection, &position));
        Ok(Start::Position(position, gtids))
    }

    fn check_has_executed(&self, connection: &mut Connection, gtids: &GtidSet) -> Result<()> {
        if self.executed_gtids(connection)?.is_some_and(|executed| executed.contains(gtids)) {
            return Ok(());
        }
        let reason = "this server is not the state's, and lacks transactions that were already read";
        if matches!(connection.query_value("SELECT @@GLOBAL.read_only")?.as_deref(), Some("1" | "ON")) {
            return Err(Error::unavailable(reason).with_hint("wait until this replica has caught up"));
        }
        Err(Error::invalid(reason).with_code("binlog_purged").with_hint("--resnapshot reads all rows again"))
    }
}

const OTHER_SERVER_HINT: &str =
    "--resnapshot reads all rows again; with gtid_mode=ON, capture continues after a failover";

/// Starts a stream after `gtids`, or else at `position`.
pub(super) fn open_binlog(
    connection: &Connection,
    server_id: u32,
    position: &BinlogPosition,
    gtids: Option<&GtidSet>,
) -> Result<BinlogStream> {
    let request = BinlogStreamRequest::new(server_id);
    match gtids {
        None => connection.open_binlog(position.request(server_id)?, ""),
        Some(gtids @ GtidSet::Mariadb(_)) => {
            let settings = format!(", @slave_connect_state = '{gtids}', @slave_gtid_strict_mode = 1");
            connection.open_binlog(request, &settings)
        }
        Some(gtids) => {
            let sids =
                gtids.to_sids().map_err(|error| Error::invalid(format!("the state's GTIDs: {error}")))?;
            connection.open_binlog(request.with_gtid().with_gtid_set(sids), "")
        }
    }
}

/// Returns the file that the first rotate event of a stream names.
pub(super) fn find_file(connection: &mut Connection, name_and_checksum: &[u8]) -> Result<String> {
    let files = binlog_files(connection)?;
    let file = files.into_iter().rfind(|file| name_and_checksum.starts_with(file.as_bytes()));
    file.ok_or_else(|| Error::unavailable("the server sends a log file that it does not list"))
}

fn binlog_files(connection: &mut Connection) -> Result<Vec<String>> {
    let rows = connection.query_rows("SHOW BINARY LOGS")?;
    Ok(rows.into_iter().filter_map(|row| row.into_iter().next().flatten()).collect())
}
