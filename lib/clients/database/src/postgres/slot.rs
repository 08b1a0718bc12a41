//! The replication slot, which makes the server retain WAL until it is confirmed.

use super::connection::{Connection, READ_COMMITTED, quote_identifier, quote_literal};
use super::{pgoutput, timeline};
use crate::{Error, Result};

/// The first `server_version_num` whose standbys can keep a copy of a slot.
const MIN_VERSION_FOR_FAILOVER: i32 = 170_000;

const TAKEOVER_ATTEMPTS: u32 = 50;
const TAKEOVER_PAUSE: std::time::Duration = std::time::Duration::from_millis(100);

pub(super) const RESTART_HINT: &str = "--resnapshot creates the slot anew and reads all rows again";

/// The slot, and the publication through which it is read.
pub(super) struct SlotNames {
    pub(super) slot: String,
    pub(super) publication: String,
}

/// A row of `pg_replication_slots`.
#[derive(Debug)]
pub(super) struct Slot {
    plugin: String,
    pub(super) is_active: bool,
    is_lost: bool,
    is_of_other_database: bool,
    pub(super) confirmed_lsn: u64,
    pub(super) retained_bytes: u64,
}

impl Slot {
    pub(super) fn find(connection: &Connection, name: &str) -> Result<Option<Self>> {
        let sql = "SELECT coalesce(plugin, ''), active, coalesce(wal_status = 'lost', false),
            coalesce(confirmed_flush_lsn, '0/0')::text,
            coalesce(pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn), 0)::int8,
            coalesce(database <> current_database(), false)
            FROM pg_catalog.pg_replication_slots WHERE slot_name = $1";
        let rows = connection.query_rows(sql, &[&name])?;

        Ok(rows.first().map(|row| Self {
            plugin: row.get(0),
            is_active: row.get(1),
            is_lost: row.get(2),
            is_of_other_database: row.get(5),
            confirmed_lsn: pgoutput::parse_lsn(row.get(3)).unwrap_or_default(),
            retained_bytes: u64::try_from(row.get::<_, i64>(4)).unwrap_or_default(),
        }))
    }

    /// Creates a slot, which survives a failover if the server can copy it to standbys. Returns its LSN.
    pub(super) fn create(connection: &Connection, name: &str) -> Result<Option<u64>> {
        let rows = connection.query_rows("SELECT current_setting('server_version_num')::int4", &[])?;
        let has_failover = rows.first().is_some_and(|row| row.get::<_, i32>(0) >= MIN_VERSION_FOR_FAILOVER);
        let failover = if has_failover { ", failover => true" } else { "" };
        let sql = format!(
            "SELECT lsn::text FROM pg_create_logical_replication_slot($1::name, 'pgoutput'{failover})"
        );
        Ok(connection.query_rows(&sql, &[&name])?.first().and_then(|row| pgoutput::parse_lsn(row.get(0))))
    }

    /// Confirms the changes up to an LSN of this timeline.
    pub(super) fn advance(
        connection: &Connection,
        name: &str,
        lsn: u64,
        timeline: Option<&str>,
    ) -> Result<()> {
        let sql = format!(
            "SELECT pg_replication_slot_advance({}, {}::pg_lsn)",
            quote_literal(name),
            quote_literal(&pgoutput::format_lsn(lsn))
        );
        connection.in_transaction(|| {
            timeline::check_unchanged(connection, timeline)?;
            let advance_result = connection.wait(connection.client.batch_execute(&sql))?;
            advance_result.map_err(|error| map_slot_error(error, name))
        })
    }

    /// Ends the stream of an earlier run of this user and application, which may be frozen or cut off.
    pub(super) fn take_over(connection: &Connection, name: &str) -> Result<()> {
        let sql = "SELECT pg_terminate_backend(pid) FROM pg_catalog.pg_replication_slots JOIN pg_catalog.pg_stat_activity ON pid = active_pid
            WHERE slot_name = $1 AND backend_type = 'walsender' AND usename = current_user AND application_name = current_setting('application_name')";
        for _ in 0..TAKEOVER_ATTEMPTS {
            if connection.query_rows(sql, &[&name])?.is_empty() {
                break;
            }
            std::thread::sleep(TAKEOVER_PAUSE);
        }
        Ok(())
    }

    /// Drops the slot, unless it is in use or cannot be this job's.
    pub(super) fn remove(&self, connection: &Connection, name: &str) -> Result<()> {
        self.check_available(name)?;
        connection.query_rows("SELECT pg_drop_replication_slot($1::name)::text", &[&name]).map(drop)
    }

    /// Fails if the slot has lost WAL, is another job's, or is in use.
    pub(super) fn check_usable(&self, name: &str) -> Result<()> {
        if self.is_lost {
            return Err(wal_lost(name, "the server has removed changes that the slot had not sent yet"));
        }
        self.check_available(name)
    }

    fn check_available(&self, name: &str) -> Result<()> {
        if self.is_of_other_database {
            return Err(Error::invalid(format!("the slot {name} belongs to another database"))
                .with_hint("use another slot"));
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

    pub(super) fn lost_in_failover_error(name: &str) -> Error {
        wal_lost(name, "the database has failed over, and the new primary has no copy of the slot").with_hint(
            "--resnapshot reads all rows again; from PostgreSQL 17, sync_replication_slots on the standby keeps a copy",
        )
    }
}

/// Returns the encoding in which to request the slot's values. `SQL_ASCII` stores any byte, and one that is not UTF-8
/// would fail the conversion of all tables.
pub(super) fn value_encoding(connection: &Connection) -> Result<&'static str> {
    let rows = connection.query_rows("SELECT WHERE current_setting('server_encoding') = 'SQL_ASCII'", &[])?;
    Ok(if rows.is_empty() { "UTF8" } else { "SQL_ASCII" })
}

/// Starts the transaction of a query of the slot.
pub(super) fn begin_peek(connection: &Connection) -> Result<()> {
    connection.begin(READ_COMMITTED)?;
    connection.query_text(&format!("SET LOCAL client_encoding = '{}'", value_encoding(connection)?)).map(drop)
}

/// Builds the query for the slot's pending messages, up to an LSN or about a number of them.
pub(super) fn peek_query(names: &SlotNames, end_lsn: Option<u64>, max_messages: Option<u32>) -> String {
    format!(
        "SELECT data FROM pg_logical_slot_peek_binary_changes({}, {}, {}, 'proto_version', '1', 'publication_names', {})",
        quote_literal(&names.slot),
        end_lsn.map_or("NULL".to_owned(), |lsn| quote_literal(&pgoutput::format_lsn(lsn))),
        max_messages.map_or("NULL".to_owned(), |count| count.to_string()),
        quote_literal(&quote_identifier(&names.publication)),
    )
}

/// Checks that the server can decode its WAL.
pub(super) fn check_server(connection: &Connection) -> Result<()> {
    let rows = connection.query_rows("SELECT current_setting('wal_level'), pg_is_in_recovery()", &[])?;
    if rows.iter().any(|row| row.get(1)) {
        return Err(Error::unavailable("changes are read from the primary, but the server is a standby")
            .with_hint("name the primary in the URL, or all hosts, as HOST1,HOST2"));
    }
    if rows.iter().any(|row| row.get::<_, &str>(0) != "logical") {
        return Err(Error::invalid("the server's log settings do not allow it: wal_level is not logical")
            .with_hint("ALTER SYSTEM SET wal_level = logical, then restart the server"));
    }
    Ok(())
}

fn wal_lost(slot: &str, reason: &str) -> Error {
    Error::invalid(format!("{reason} ({slot}): changes since are lost")).with_code("wal_lost").with_hint(
        format!(
            "{RESTART_HINT}; max_slot_wal_keep_size and idle_replication_slot_timeout limit what a slot keeps"
        ),
    )
}

/// Adds the slot's name and the remedy to an error of the stream that means lost WAL.
pub(super) fn explain_loss(error: Error, slot: &str) -> Error {
    if error.code == Some("wal_lost") { wal_lost(slot, &error.message) } else { error }
}

/// Converts an error from reading or advancing a slot, recognizing lost WAL.
pub(super) fn map_slot_error(error: tokio_postgres::Error, slot: &str) -> Error {
    let code = error.code().map(|code| code.code().to_owned());
    match code.as_deref() {
        // Object not in prerequisite state, undefined object, or undefined file (a removed WAL segment).
        Some("55000" | "42704" | "58P01") => {
            let message = error.as_db_error().map_or_default(|db_error| db_error.message().to_owned());
            wal_lost(slot, &message)
        }
        _ => error.into(),
    }
}
