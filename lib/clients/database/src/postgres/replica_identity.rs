//! Keeps advice about publications from stopping the application.
//!
//! PostgreSQL refuses every UPDATE and DELETE of a published table that has no replica identity, or whose identity
//! has a column that the publication leaves out. From version 18, that includes generated columns.

use super::connection::Connection;
use crate::Result;

/// The replica identity of a table, its partitions and its child tables.
#[derive(Debug)]
pub(super) struct ReplicaIdentity {
    /// The quoted names of the tables that have none.
    pub(super) missing: Vec<String>,
    /// Whether the identity has a generated column that the server requires to be published.
    has_generated_column: bool,
    /// Whether updates would still work with REPLICA IDENTITY FULL.
    pub(super) can_be_full: bool,
}

impl ReplicaIdentity {
    pub(super) fn query(connection: &Connection, table: u32) -> Result<Self> {
        let sql = "WITH RECURSIVE tree(oid) AS (
                SELECT $1::oid UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN tree ON inhparent = tree.oid)
            SELECT format('%I.%I', n.nspname, c.relname),
                c.relkind = 'r' AND c.relreplident <> 'f' AND i.indexrelid IS NULL,
                coalesce(c.relreplident = 'f' AND g.numbers IS NOT NULL OR g.numbers && i.indkey::int2[], false),
                g.numbers IS NULL AND NOT EXISTS (SELECT FROM pg_catalog.pg_publication_rel r
                    WHERE r.prrelid = c.oid AND to_jsonb(r) ->> 'prattrs' IS NOT NULL)
            FROM tree JOIN pg_catalog.pg_class c ON c.oid = tree.oid
            JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
            LEFT JOIN pg_catalog.pg_index i ON i.indrelid = c.oid AND i.indisvalid AND i.indimmediate
                AND (c.relreplident = 'd' AND i.indisprimary OR c.relreplident = 'i' AND i.indisreplident),
            LATERAL (SELECT array_agg(attnum) FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attgenerated <> ''
                AND NOT attisdropped AND current_setting('server_version_num')::int4 >= 180000) g(numbers)
            ORDER BY 1";

        let rows = connection.query_rows(sql, &[&table])?;
        Ok(Self {
            missing: rows.iter().filter(|row| row.get(1)).map(|row| row.get(0)).collect(),
            has_generated_column: rows.iter().any(|row| row.get(2)),
            can_be_full: rows.iter().all(|row| row.get(3)),
        })
    }

    /// Returns what must be done before the table can be published, if anything.
    pub(super) fn remedy(&self) -> Option<String> {
        if self.has_generated_column || !self.missing.is_empty() && !self.can_be_full {
            return Some("make a primary key without generated columns the replica identity".to_owned());
        }
        let statements: Vec<_> =
            self.missing.iter().map(|table| format!("ALTER TABLE {table} REPLICA IDENTITY FULL")).collect();
        if statements.is_empty() { None } else { Some(statements.join("; ")) }
    }

    /// Returns the hint for a statement that publishes the table.
    pub(super) fn hint(&self, statement: &str) -> String {
        self.remedy().map_or(statement.to_owned(), |remedy| format!("{remedy}; {statement}"))
    }

    /// Adds to an error message why that hint has two steps.
    pub(super) fn explain(&self, message: String) -> String {
        match self.remedy() {
            None => message,
            Some(_) => format!(
                "{message}; the table first needs a usable replica identity, or UPDATE and DELETE fail once it is published"
            ),
        }
    }
}
