//! Finds the collations of a table's columns.

use std::collections::BTreeMap;

use super::connection::{Connection, quote_literal};
use super::table::resolve_name;
use crate::url::Server;
use crate::{Result, collation_sql};

pub(crate) fn collations(
    connection: &mut Connection,
    server: &Server,
    table: &str,
) -> Result<BTreeMap<String, String>> {
    let (schema, name) = resolve_name(connection, server, table)?;
    let sql = collation_sql::mysql(&quote_literal(&schema), &quote_literal(&name));

    let pair = |row: Vec<Option<String>>| Some((row.first()?.clone()?, row.get(1)?.clone()?));
    Ok(connection.query_rows(&sql)?.into_iter().filter_map(pair).collect())
}
