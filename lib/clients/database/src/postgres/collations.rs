//! Finds the columns whose text PostgreSQL does not compare by its bytes.

use std::collections::BTreeMap;

use super::connection::Connection;
use super::table::find_table;
use crate::{Result, collation_sql};

pub(crate) fn collations(connection: &Connection, table: &str) -> Result<BTreeMap<String, String>> {
    let oid = find_table(connection, table)?.oid;
    let rows = connection.query_rows(&collation_sql::postgres("$1"), &[&oid])?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}
