//! Continues change capture after a failover or a restore.
//!
//! A promoted standby starts a new timeline, and reuses the LSNs of the WAL that it did not receive. A restored
//! disk reuses them on the same timeline. A stored
//! LSN then says nothing about what was delivered. The last delivered transaction does: if the new primary has
//! it, at the same LSN and time, it has all earlier ones too.

use fault::FaultKind;
use futures_util::StreamExt;
use streaming_records::LogPosition;

use super::connection::Connection;
use super::pgoutput::{self, Message};
use super::slot::{self, SlotNames, map_slot_error};
use crate::{Error, Result};

/// Queries the server's timeline; `None` if the server does not reveal it.
pub(super) fn current(connection: &Connection) -> Result<Option<String>> {
    match connection.query_rows("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)", &[]) {
        Ok(rows) => Ok(rows.first().map(|row| format!("timeline {}", row.get::<_, &str>(0)))),
        Err(error) if error.kind == FaultKind::Invalid => Ok(None),
        Err(error) => Err(error),
    }
}

/// Fails if the server is no longer on the timeline `expected`. Behind a pool, a failover does not close the
/// client's connection.
pub(super) fn check_unchanged(connection: &Connection, expected: Option<&str>) -> Result<()> {
    if expected.is_some() && current(connection)?.as_deref() != expected {
        return Err(Error::unavailable("the database has failed over to another server").with_code("network"));
    }
    Ok(())
}

/// Identifies a transaction across timelines.
pub(super) fn transaction_id(commit_lsn: u64, commit_time_us: i64) -> String {
    format!("{}@{commit_time_us}", pgoutput::format_lsn(commit_lsn))
}

/// Returns the LSN from which to continue on a server that may have another history, and whose slot is at `confirmed_lsn`.
pub(super) fn resume_lsn(
    connection: &Connection,
    names: &SlotNames,
    position: &LogPosition,
    confirmed_lsn: u64,
) -> Result<u64> {
    let last = position.transactions.as_deref();
    let last_lsn = last.and_then(|id| pgoutput::parse_lsn(id.split_once('@')?.0));

    // A copy of a slot never passes the WAL that its standby has received.
    let Some(last_lsn) = last_lsn.filter(|lsn| *lsn >= confirmed_lsn) else { return Ok(confirmed_lsn) };
    slot::begin_peek(connection)?;
    let stream = connection.stream_and_commit(&slot::peek_query(names, Some(last_lsn + 1), None))?;
    let mut stream = Box::pin(stream.map_err(|error| map_slot_error(error, &names.slot))?);
    let mut is_last = false;
    let mut end = None;
    while let Some(row) = connection.wait(stream.next())? {
        match pgoutput::parse(row.map_err(|error| map_slot_error(error, &names.slot))?.get(0))? {
            Message::Begin { commit_lsn, commit_time_us, .. } => {
                is_last = last == Some(&*transaction_id(commit_lsn, commit_time_us));
            }
            Message::Commit { end_lsn } if is_last => end = Some(end_lsn),
            _ => {}
        }
    }

    connection.await_commit()?;
    end.ok_or_else(|| {
        super::log::lost(
            "after a failover or a restore, the new primary lacks changes that were already delivered",
        )
    })
}
