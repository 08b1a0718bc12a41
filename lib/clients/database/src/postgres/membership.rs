//! Detects that a table was not published all the time since the position of a checkpoint without a bookmark.
//!
//! The server publishes a change by the catalog of the change's own moment, and the log does not show what it left
//! out. But the catalog rows that publish a table get new IDs when the table returns or its row filter changes.

use streaming_records::PublicationVersion;

use super::connection::Connection;
use crate::Result;

/// Queries the version of a publication with respect to a table; `None` if there is no such publication.
pub(super) fn query(
    connection: &Connection,
    publication: &str,
    table: u32,
) -> Result<Option<PublicationVersion>> {
    let sql = "SELECT to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL";
    let has_schemas = connection.query_rows(sql, &[])?.iter().any(|row| row.get(0));

    // A table's dependency on its schema is rewritten when it moves.
    let schema_entries = "UNION SELECT format('schema %s/%s/%s', s.oid, d.objid, d.xmin)
        FROM pg_catalog.pg_publication_namespace s JOIN pg_catalog.pg_depend d ON d.refobjid = s.pnnspid
        WHERE s.pnpubid = p.oid AND d.objid IN (TABLE related)
            AND d.classid = 'pg_catalog.pg_class'::regclass AND d.refclassid = 'pg_catalog.pg_namespace'::regclass";
    let sql = format!(
        "WITH related AS (SELECT $2::oid UNION SELECT relid::oid FROM pg_partition_ancestors($2::oid::regclass)
            UNION SELECT relid::oid FROM pg_partition_tree($2::oid::regclass))
        SELECT p.oid, p.xmin::text, ARRAY(SELECT 'all tables' WHERE p.puballtables
            UNION SELECT 'table ' || r.oid FROM pg_catalog.pg_publication_rel r
            WHERE r.prpubid = p.oid AND r.prrelid IN (TABLE related) {} ORDER BY 1)
        FROM pg_catalog.pg_publication p WHERE p.pubname = $1",
        if has_schemas { schema_entries } else { "" }
    );

    let system = connection.system_identifier()?;
    let rows = connection.query_rows(&sql, &[&publication, &table])?;
    Ok(rows.first().map(|row| PublicationVersion {
        system,
        oid: row.get(0),
        xmin: row.get(1),
        entries: row.get(2),
    }))
}

/// Whether changes between two versions may not have been published.
pub(super) fn has_break(stored: &PublicationVersion, current: &PublicationVersion) -> bool {
    let is_other_cluster =
        stored.system.as_ref().zip(current.system.as_ref()).is_some_and(|(old, new)| old != new);
    let has_same_entry = stored.entries.iter().any(|entry| current.entries.contains(entry));
    is_other_cluster || stored.oid != current.oid || stored.xmin != current.xmin || !has_same_entry
}
