//! The replication slot, which makes the server retain WAL until it is confirmed.

use super::connection::Connection;
use super::pgoutput;
use crate::{Error, Result};

/// A row of `pg_replication_slots`.
#[derive(Debug)]
pub(super) struct Slot {
    plugin: String,
    is_active: bool,
    is_lost: bool,
    pub(super) confirmed_lsn: u64,
    pub(super) retained_bytes: u64,
}

impl Slot {
    pub(super) fn find(connection: &Connection, name: &str) -> Result<Option<Self>> {
        let sql = "SELECT coalesce(plugin, ''), active, coalesce(wal_status = 'lost', false),
            coalesce(confirmed_flush_lsn, '0/0')::text,
            coalesce(pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn), 0)::int8
            FROM pg_catalog.pg_replication_slots WHERE slot_name = $1";
        let rows = connection.query_rows(sql, &[&name])?;
        Ok(rows.first().map(|row| Self {
            plugin: row.get(0),
            is_active: row.get(1),
            is_lost: row.get(2),
            confirmed_lsn: pgoutput::parse_lsn(row.get(3)).unwrap_or_default(),
            retained_bytes: u64::try_from(row.get::<_, i64>(4)).unwrap_or_default(),
        }))
    }

    /// Fails if the slot has lost WAL, uses another plug-in, or is in use.
    pub(super) fn check_usable(&self, name: &str) -> Result<()> {
        if self.is_lost {
            return Err(wal_lost(name, "the server has removed changes that the slot had not sent yet"));
        }
        if self.plugin != "pgoutput" {
            return Err(Error::invalid(format!("the slot {name} uses `{}`, not pgoutput", self.plugin))
                .with_hint("use another slot"));
        }
        if self.is_active {
            return Err(
                Error::unavailable(format!("another client is reading the slot {name}")).with_code("locked")
            );
        }
        Ok(())
    }

    pub(super) fn missing_error(name: &str) -> Error {
        wal_lost(name, "the slot is gone")
    }
}

fn wal_lost(slot: &str, reason: &str) -> Error {
    Error::invalid(format!("{reason} ({slot}): changes since are lost")).with_code("wal_lost").with_hint(format!(
        "SELECT pg_drop_replication_slot('{slot}') if it is there, remove the state, and begin with all rows; a larger max_slot_wal_keep_size keeps more"
    ))
}

/// Converts an error from reading or advancing a slot, recognizing lost WAL.
pub(super) fn map_slot_error(error: tokio_postgres::Error, slot: &str) -> Error {
    let code = error.code().map(|code| code.code().to_owned());
    match code.as_deref() {
        // Object not in prerequisite state, undefined object, or undefined file (a removed WAL segment).
        Some("55000" | "42704" | "58P01") => {
            let message =
                error.as_db_error().map(|db_error| db_error.message().to_owned()).unwrap_or_default();
            wal_lost(slot, &message)
        }
        _ => error.into(),
    }
}
