//! Finds the columns whose text PostgreSQL does not compare by its bytes.

use std::collections::BTreeMap;

use super::connection::Connection;
use super::table::find_table;
use crate::Result;

/// The locales that sort by code point.
const BINARY_LOCALES: [&str; 7] =
    ["C", "POSIX", "C.UTF-8", "C.utf8", "ucs_basic", "pg_c_utf8", "PG_UNICODE_FAST"];

/// The names of the database's locale differ between releases, so its row is read as JSON.
const QUERY: &str = "SELECT attname::text, b.typname::text, b.typtype = 'e', coalesce(collisdeterministic, true),
        CASE WHEN collname <> 'default' THEN collname::text
            WHEN collname IS NOT NULL THEN coalesce(d ->> 'datlocale', d ->> 'daticulocale', d ->> 'datcollate') END
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid
    JOIN pg_catalog.pg_type b ON b.oid = CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.oid END
    LEFT JOIN pg_catalog.pg_collation c ON c.oid = attcollation AND b.typcategory = 'S',
    (SELECT to_jsonb(pg_database) AS d FROM pg_catalog.pg_database WHERE datname = current_database()) current
    WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped";

pub(crate) fn collations(connection: &Connection, table: &str) -> Result<BTreeMap<String, String>> {
    let oid = find_table(connection, table)?.oid;

    let mut collations = BTreeMap::new();
    for row in connection.query_rows(QUERY, &[&oid])? {
        let type_name: &str = row.get(1);
        let is_enum: bool = row.get(2);
        let is_deterministic: bool = row.get(3);
        let collation = match row.get::<_, Option<&str>>(4) {
            None if is_enum => "postgres enum".to_owned(),
            None => continue,
            Some(_) if type_name == "citext" => "postgres-nondeterministic citext".to_owned(),
            Some(locale) if !is_deterministic => format!("postgres-nondeterministic {locale}"),
            Some(locale) if type_name == "bpchar" => format!("postgres-padded {locale}"),
            Some(locale) if BINARY_LOCALES.contains(&locale) => continue,
            Some(locale) => format!("postgres {locale}"),
        };
        collations.insert(row.get(0), collation);
    }

    Ok(collations)
}
