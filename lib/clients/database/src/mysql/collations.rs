//! Finds the collations of a table's columns.

use std::collections::BTreeMap;

use super::connection::{Connection, quote_literal};
use super::table::resolve_name;
use crate::Result;
use crate::url::Server;

pub(crate) fn collations(
    connection: &mut Connection,
    server: &Server,
    table: &str,
) -> Result<BTreeMap<String, String>> {
    let (schema, name) = resolve_name(connection, server, table)?;
    // An enum and a set are sorted by their numbers.
    let sql = format!(
        "SELECT column_name, concat(IF(data_type IN ('enum', 'set'), 'mysql-enum ', 'mysql '), collation_name)
        FROM information_schema.columns WHERE table_schema = {} AND table_name = {} AND collation_name IS NOT NULL",
        quote_literal(&schema),
        quote_literal(&name)
    );

    let pair = |row: Vec<Option<String>>| Some((row.first()?.clone()?, row.get(1)?.clone()?));
    Ok(connection.query_rows(&sql)?.into_iter().filter_map(pair).collect())
}
