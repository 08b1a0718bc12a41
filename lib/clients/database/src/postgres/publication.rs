//! Checks which changes of a table a publication includes.

use serde_json::Value;

use super::connection::Connection;
use super::replica_identity::ReplicaIdentity;
use super::table::{Column, Table, possible_local_names};
use crate::gap::Gap;
use crate::{Error, Result};

/// The first `server_version_num` that can publish generated columns.
const MIN_VERSION_FOR_GENERATED_COLUMNS: i32 = 180_000;

/// A node of a partition tree: the table itself or one of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) oid: u32,
    /// The schema-qualified name.
    pub(crate) name: String,
    /// Whether the relation stores rows itself.
    pub(crate) is_leaf: bool,
    /// Whether changes to the relation are written to the WAL.
    is_logged: bool,
}

/// Returns the table and all its partitions, at any depth.
pub(crate) fn partition_tree(connection: &Connection, table: u32) -> Result<Vec<Partition>> {
    let sql = "SELECT c.oid, n.nspname || '.' || c.relname, coalesce(t.isleaf, true),
            c.relkind <> 'f' AND c.relpersistence = 'p'
        FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        LEFT JOIN pg_partition_tree($1::oid::regclass) t ON t.relid = c.oid
        WHERE c.oid = ANY ($1 || ARRAY(SELECT relid::oid FROM pg_partition_tree($1::oid::regclass))) ORDER BY c.oid";

    let from_row = |row: &tokio_postgres::Row| Partition {
        oid: row.get(0),
        name: row.get(1),
        is_leaf: row.get(2),
        is_logged: row.get(3),
    };
    Ok(connection.query_rows(sql, &[&table])?.iter().map(from_row).collect())
}

/// The parts of a table's changes that a publication omits.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) gaps: Vec<Gap>,
    /// The columns that change messages omit.
    pub(crate) unpublished_columns: Vec<String>,
    /// Whether REPLICA IDENTITY FULL is safe to advise.
    pub(crate) can_log_full_rows: bool,
}

/// A row of `pg_publication_tables`, as JSON.
struct PublishedTable(Value);

impl PublishedTable {
    fn name(&self) -> String {
        let string_field = |key: &str| self.0[key].as_str().unwrap_or_default();
        format!("{}.{}", string_field("schemaname"), string_field("tablename"))
    }

    fn has_column(&self, column: &str) -> bool {
        self.0["attnames"].as_array().is_none_or(|names| names.iter().any(|name| name == column))
    }
}

/// Checks that a publication includes the table, and returns the changes and columns that it omits.
pub(crate) fn check_coverage(
    connection: &Connection,
    publication: &str,
    table: &Table,
    columns: &[Column],
    partitions: &[Partition],
) -> Result<Coverage> {
    // Newer servers have more columns in `pg_publication`. Reading the row as JSON makes a missing column
    // null.
    let sql = "SELECT to_jsonb(p)::text, current_setting('server_version_num')::int4,
        to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL
        FROM pg_catalog.pg_publication p WHERE pubname = $1";
    let publication_error = |message: String| Error::invalid(message).with_code("no_publication");
    let table_name = &table.name;
    let rows = connection.query_rows(sql, &[&publication])?;
    let identity = ReplicaIdentity::query(connection, table.oid)?;
    let quoted_rows = connection.query_rows("SELECT quote_ident($1)", &[&publication])?;
    let quoted_name: String = quoted_rows.iter().map(|row| row.get::<_, &str>(0)).collect();
    let Some(row) = rows.first() else {
        return Err(publication_error(identity.explain(format!("no publication `{publication}`")))
            .with_hint(identity.hint(&format!("CREATE PUBLICATION {quoted_name} FOR TABLE {table_name}"))));
    };

    let settings: String = row.get(0);
    let version: i32 = row.get(1);
    let has_schemas: bool = row.get(2);
    let settings: Value = serde_json::from_str(&settings).unwrap_or_default();
    let listed_tables = published_tables(connection, publication, partitions)?;
    let is_listed = |partition: &Partition| listed_tables.iter().any(|entry| entry.name() == partition.name);
    let add_table_hint = identity.hint(&format!("ALTER PUBLICATION {quoted_name} ADD TABLE {table_name}"));
    let mut gaps = Vec::new();

    let ancestors = query_ancestors(connection, publication, table.oid, has_schemas)?;
    if listed_tables.is_empty() {
        if let Some(root) = ancestors.iter().find(|root| root.oid != table.oid && root.is_member) {
            let message = format!(
                "the publication {publication} sends changes of {table_name} as changes of {}",
                root.name
            );
            let hint = format!(
                "read {}, or ALTER PUBLICATION {quoted_name} SET (publish_via_partition_root = false)",
                root.name
            );
            return Err(publication_error(message).with_hint(hint));
        }

        return Err(publication_error(
            identity.explain(format!("the publication {publication} does not include {table_name}")),
        )
        .with_hint(add_table_hint));
    }

    let is_root_listed =
        partitions.iter().any(|partition| partition.oid == table.oid && is_listed(partition));
    let missing_partitions: Vec<_> = partitions
        .iter()
        .filter(|partition| !is_root_listed && partition.is_leaf && !is_listed(partition))
        .map(|partition| &*partition.name)
        .collect();
    if !missing_partitions.is_empty() {
        let message = format!(
            "the publication {publication} does not include all partitions of {table_name}: {} are missing",
            missing_partitions.join(", ")
        );
        return Err(publication_error(message).with_hint(add_table_hint));
    }

    if settings["puballtables"] != true && !ancestors.iter().any(|root| root.is_member) {
        let message = format!(
            "the publication {publication} includes the current partitions of {table_name}, but not future ones"
        );
        gaps.push(Gap::partial(message, &*add_table_hint));
    }

    gaps.extend(filter_gaps(publication, table_name, &settings, &listed_tables, &identity));
    let unlogged_partitions: Vec<_> = partitions
        .iter()
        .filter(|partition| partition.is_leaf && !partition.is_logged)
        .map(|partition| &*partition.name)
        .collect();
    if !unlogged_partitions.is_empty() {
        let message = format!(
            "changes of {} are not in the log: a foreign or an unlogged table",
            unlogged_partitions.join(", ")
        );
        gaps.push(Gap::partial(message, "ALTER TABLE … SET LOGGED; a foreign table is read where it is"));
    }

    let child_tables = inheriting_tables(connection, table.oid)?;
    if !child_tables.is_empty() {
        let message = format!(
            "{table_name} includes rows of tables that inherit from it, but their changes come under their own names: {child_tables}"
        );
        gaps.push(Gap::fatal(message, "read each of them separately, or make them partitions"));
    }

    let is_unpublished = |column: &&Column| {
        column.is_generated && version < MIN_VERSION_FOR_GENERATED_COLUMNS
            || listed_tables.iter().any(|entry| !entry.has_column(&column.name))
    };
    let unpublished_columns: Vec<_> =
        columns.iter().filter(is_unpublished).map(|column| column.name.clone()).collect();
    Ok(Coverage { gaps, unpublished_columns, can_log_full_rows: identity.can_be_full })
}

/// Fails if reading these columns, or all, would show rows or columns that the publication hides.
pub(super) fn check_not_restricted(
    connection: &Connection,
    publication: &str,
    table: &Table,
    columns: &[String],
) -> Result<()> {
    // Row filters and column lists exist from PostgreSQL 15.
    let sql = "SELECT to_jsonb(r) ->> 'prqual' IS NOT NULL, ARRAY(SELECT attname::text FROM pg_catalog.pg_attribute
            WHERE attrelid = prrelid AND attnum > 0 AND NOT attisdropped
                AND attnum::text <> ALL (regexp_split_to_array(to_jsonb(r) ->> 'prattrs', '[^0-9]+')))
        FROM pg_catalog.pg_publication_rel r JOIN pg_catalog.pg_publication p ON p.oid = prpubid AND pubname = $1
        WHERE prrelid = $2 OR prrelid IN (SELECT relid FROM pg_partition_tree($2::regclass) UNION SELECT relid FROM pg_partition_ancestors($2::regclass))";
    for row in connection.query_rows(sql, &[&publication, &table.oid])? {
        let mut hidden: Vec<String> = row.get(1);
        hidden.retain(|name| columns.is_empty() || columns.contains(name));
        let (what, hint) = if row.get(0) {
            (
                "rows".to_owned(),
                "exclude it from `tables`, and name a view with the same condition instead; or remove the row filter",
            )
        } else if hidden.is_empty() {
            continue;
        } else {
            (hidden.join(", "), "list the published `columns` in its `rules`")
        };
        let message = format!(
            "only snapshots could copy it, and they would show the {what} that the publication {publication} leaves out"
        );
        return Err(Error::invalid(message).with_hint(hint));
    }

    Ok(())
}

/// Finds the operations and rows that a publication leaves out.
fn filter_gaps(
    publication: &str,
    table: &str,
    settings: &Value,
    listed_tables: &[PublishedTable],
    identity: &ReplicaIdentity,
) -> Vec<Gap> {
    // Publishing more operations in this publication could stop updates of its other tables, or of filtered ones.
    let hint =
        identity.hint(&format!("CREATE PUBLICATION … FOR TABLE {table}, and name it by --publication"));
    let mut gaps = Vec::new();
    let operations = ["insert", "update", "delete", "truncate"];
    let omitted_operations: Vec<_> =
        operations.into_iter().filter(|op| settings[format!("pub{op}")] == false).collect();
    if !omitted_operations.is_empty() {
        let message = format!("the publication {publication} leaves out: {}", omitted_operations.join(", "));
        let gap = if omitted_operations == ["truncate"] { Gap::partial } else { Gap::fatal };
        gaps.push(gap(message, &hint));
    }

    if let Some(filter) = listed_tables.iter().find_map(|entry| entry.0["rowfilter"].as_str()) {
        let message = format!("the publication {publication} excludes rows of {table} that are not {filter}");
        gaps.push(Gap::fatal(message, hint));
    }

    let publishes_old_rows = settings["pubupdate"] == true || settings["pubdelete"] == true;
    if let Some(remedy) = identity.remedy()
        && publishes_old_rows
        && !identity.missing.is_empty()
    {
        let message = format!(
            "{} is published without a replica identity, so PostgreSQL refuses its updates and deletes",
            identity.missing.join(", ")
        );
        gaps.push(Gap::minor(message, remedy));
    }

    gaps
}

/// Returns those of `partitions` that the publication lists.
fn published_tables(
    connection: &Connection,
    publication: &str,
    partitions: &[Partition],
) -> Result<Vec<PublishedTable>> {
    let names: Vec<_> = partitions.iter().map(|part| &*part.name).collect();
    let local_names: Vec<_> = names.iter().copied().flat_map(possible_local_names).collect();
    let sql = "SELECT to_jsonb(t)::text FROM pg_catalog.pg_publication_tables t
        WHERE pubname = $1 AND t.tablename = ANY ($3::name[]) AND t.schemaname || '.' || t.tablename = ANY ($2)";
    let rows = connection.query_rows(sql, &[&publication, &names, &local_names])?;
    let from_row =
        |row: &tokio_postgres::Row| PublishedTable(serde_json::from_str(row.get(0)).unwrap_or_default());
    Ok(rows.iter().map(from_row).collect())
}

/// The table itself, or a table of which it is a partition.
struct Ancestor {
    oid: u32,
    name: String,
    /// Whether the publication names this table or its schema.
    is_member: bool,
}

fn query_ancestors(
    connection: &Connection,
    publication: &str,
    table: u32,
    has_schemas: bool,
) -> Result<Vec<Ancestor>> {
    let schema_condition = "OR EXISTS (SELECT FROM pg_catalog.pg_publication_namespace s WHERE s.pnpubid = p.oid AND s.pnnspid = n.oid)";
    let sql = format!(
        "SELECT c.oid, n.nspname || '.' || c.relname, p.puballtables
            OR EXISTS (SELECT FROM pg_catalog.pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid = c.oid) {}
        FROM pg_catalog.pg_publication p, pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE p.pubname = $1 AND c.oid = ANY ($2 || ARRAY(SELECT relid::oid FROM pg_partition_ancestors($2::oid::regclass)))",
        if has_schemas { schema_condition } else { "" }
    );
    let rows = connection.query_rows(&sql, &[&publication, &table])?;
    Ok(rows.iter().map(|row| Ancestor { oid: row.get(0), name: row.get(1), is_member: row.get(2) }).collect())
}

/// Returns the comma-separated names of the tables that inherit from an unpartitioned table.
fn inheriting_tables(connection: &Connection, table: u32) -> Result<String> {
    let sql =
        "SELECT coalesce(string_agg(i.inhrelid::regclass::text, ', '), '') FROM pg_catalog.pg_inherits i
        JOIN pg_catalog.pg_class c ON c.oid = i.inhparent WHERE c.oid = $1 AND c.relkind = 'r'";
    Ok(connection.query_rows(sql, &[&table])?.first().map_or_default(|row| row.get(0)))
}
