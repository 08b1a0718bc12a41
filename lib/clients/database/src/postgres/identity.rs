//! Finds the table of a state by its OID, whatever has happened to its name.

use streaming_records::LogPosition;

use super::connection::Connection;
use super::table::{self, Table};
use crate::changes::CdcOptions;
use crate::{Error, Result, Warning};

/// The table whose changes are read.
#[derive(Debug)]
pub(super) struct IdentifiedTable {
    pub(super) table: Table,
    pub(super) warning: Option<Warning>,
    /// If the table was dropped, the error to report after the changes that still wait in the slot.
    pub(super) dropped_error: Option<Error>,
}

/// Finds the table. If its name now belongs to another table and schema changes are accepted, `cdc` is reset to
/// start with a snapshot: that table's first rows may not be in the log.
pub(super) fn identify_table(
    connection: &Connection,
    name: &str,
    cdc: &mut CdcOptions,
) -> Result<IdentifiedTable> {
    let stored_tables = cdc.resume_from.as_ref().map_or_default(|position| position.tables.clone());
    let table = match table::find_table(connection, name) {
        Err(error) if error.code == Some("no_such_table") => {
            let has_name =
                |stored: &str| stored == name || stored.split_once('.').is_some_and(|(_, rest)| rest == name);
            let stored = stored_tables.iter().find(|(_, stored)| has_name(stored));
            let Some(oid) = stored.and_then(|(oid, _)| oid.parse().ok()) else { return Err(error) };
            return find_by_oid(connection, Table { oid, name: name.to_owned() }, &cdc.slot);
        }
        table => table?,
    };
    let mut warning = None;
    if !stored_tables.is_empty() && !stored_tables.contains_key(&table.oid.to_string()) {
        let message = format!("{} is another table than the state's, of the same name", table.name);
        if !cdc.accept_schema {
            return Err(Error::invalid(message)
                .with_code("schema_changed")
                .with_hint("--resnapshot reads all its rows"));
        }
        cdc.resume_from = Some(LogPosition::default());
        warning = Some(Warning::new(message, "a record `t` and all its rows follow"));
    }
    Ok(IdentifiedTable { table, warning, dropped_error: None })
}

/// Looks for a table that no longer has its name.
fn find_by_oid(connection: &Connection, former: Table, slot: &str) -> Result<IdentifiedTable> {
    let Some(table) = table::find_table_by_oid(connection, former.oid)? else {
        let error = Error::invalid(format!("{} was dropped", former.name))
            .with_code("no_such_table")
            .with_hint(format!("if it does not come back, SELECT pg_drop_replication_slot('{slot}')"));
        return Ok(IdentifiedTable { table: former, warning: None, dropped_error: Some(error) });
    };
    let message = format!("{} was renamed to {}, whose changes follow", former.name, table.name);
    let warning = Warning::new(message, "to use the new name, start over with another state and slot");
    Ok(IdentifiedTable { table, warning: Some(warning), dropped_error: None })
}
