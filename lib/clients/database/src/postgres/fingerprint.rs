//! Finds the migrations that change a table's rows without a trace in the log.

use std::collections::{BTreeMap, HashMap};

use streaming_records::Fingerprint;

use crate::Result;
use crate::capture::FindingKind;
use crate::postgres::connection::Connection;

const PARTITION: &str = "the partition with OID ";
const REWRITTEN: &str = "a migration has rewritten its rows";

/// Returns rows of a table's OID, the name of a field of its [`Fingerprint`], and an entry for that field. The
/// parameters are the publication, the OIDs separated by commas, and [`PARTITION`].
///
/// Reads only the catalog's tables, so that it waits for no lock and shows the transaction's snapshot. A partition was
/// attached, rather than created, if its row type is from another transaction. A relation that no publication names can
/// be made unlogged for a while, which replaces its files as VACUUM FULL does.
const QUERY: &str = "WITH RECURSIVE tree(root, oid) AS (
        SELECT oid, oid FROM unnest(string_to_array($2, ',')::oid[]) oid
        UNION ALL SELECT root, inhrelid FROM tree JOIN pg_catalog.pg_inherits ON inhparent = oid
    ), parts AS (SELECT root, c.oid, relname, relnamespace, relfilenode, reltype, relreplident, relispartition, relpersistence
        FROM tree JOIN pg_catalog.pg_class c USING (oid)
    ), columns AS (SELECT root, oid, attnum, attname, atttypid, atthasmissing, attgenerated, a.xmin
        FROM tree JOIN pg_catalog.pg_attribute a ON attrelid = oid AND attnum > 0 AND NOT attisdropped)
    SELECT root, 'required', format('the table %s (%s/%s/%s)', relname, relnamespace, relreplident, relpersistence) FROM parts WHERE oid = root
    UNION ALL SELECT root, 'required', $3 || oid FROM parts WHERE oid <> root
    UNION ALL SELECT root, 'required', format('the column %s (%s)', attname, attnum) FROM columns WHERE oid = root
    UNION ALL SELECT root, 'required', format('the key (%s)', indkey)
        FROM parts JOIN pg_catalog.pg_index ON indrelid = oid AND oid = root AND (indisprimary OR indisreplident)
    UNION ALL SELECT root, 'required', 'the immediate check of the key'
        FROM parts JOIN pg_catalog.pg_index ON indrelid = oid AND oid = root AND indisprimary AND indimmediate
    UNION ALL SELECT root, 'required', format('the expression of the column %s', attname) FROM columns WHERE oid = root AND attgenerated <> ''
    UNION ALL SELECT root, 'required', format('the label %s (%s)', enumlabel, e.oid)
        FROM columns c JOIN pg_catalog.pg_type t ON t.oid = atttypid AND c.oid = root
        JOIN pg_catalog.pg_enum e ON enumtypid IN (t.oid, typelem, typbasetype)
    UNION ALL SELECT root, 'required', format('the publication (%s/%s/%s)', p.oid, p.xmin, r.oid)
        FROM parts c JOIN pg_catalog.pg_publication p ON pubname = $1 AND c.oid = root
        LEFT JOIN pg_catalog.pg_publication_rel r ON prpubid = p.oid AND prrelid = root
    UNION ALL SELECT root, 'fills', format('the column %s with a default', attname) FROM columns WHERE atthasmissing
    UNION ALL SELECT root, 'fills', $3 || c.oid
        FROM parts c JOIN pg_catalog.pg_inherits i ON inhrelid = c.oid AND c.oid <> root JOIN pg_catalog.pg_type t ON t.oid = reltype
        WHERE i.xmin::text <> t.xmin::text OR NOT relispartition OR relpersistence <> 'p'
    UNION ALL SELECT root, 'versions', format('the attachment of %s%s=%s', $3, oid, i.xmin)
        FROM parts JOIN pg_catalog.pg_inherits i ON inhrelid = oid AND oid <> root
    UNION ALL SELECT root, 'versions', format('the storage of the relation with OID %s=%s', oid, relfilenode) FROM parts c
        WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_publication_rel WHERE prrelid = c.oid)
    UNION ALL SELECT root, 'files', relfilenode::text FROM parts
    UNION ALL SELECT root, 'columns', sum(xmin::text::int8 * attnum)::text FROM columns WHERE oid = root GROUP BY root";

/// Publications of whole schemas exist from PostgreSQL 15. A table's dependency on its schema is rewritten when it moves.
const SCHEMA_ENTRIES: &str = "
    UNION ALL SELECT root, 'required', format('the publication of the schema (%s)', s.oid)
        FROM parts JOIN pg_catalog.pg_publication_namespace s ON pnnspid = relnamespace
        JOIN pg_catalog.pg_publication p ON p.oid = pnpubid AND pubname = $1
    UNION ALL SELECT root, 'versions', format('the schema of the relation with OID %s=%s', c.oid, d.xmin)
        FROM parts c JOIN pg_catalog.pg_publication_namespace s ON pnnspid = relnamespace
        JOIN pg_catalog.pg_publication p ON p.oid = pnpubid AND pubname = $1
        JOIN pg_catalog.pg_depend d ON classid = 'pg_catalog.pg_class'::regclass AND objid = c.oid
            AND refclassid = 'pg_catalog.pg_namespace'::regclass";

/// Returns the fingerprint of each of these tables that exists.
pub(super) fn query(
    connection: &Connection,
    publication: &str,
    tables: &[u32],
) -> Result<HashMap<u32, Fingerprint>> {
    let oids = tables.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    let rows = connection.in_transaction(|| {
        // The planner overestimates recursive queries, and would compile this one each time.
        let sql = "SELECT to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL, set_config('jit', 'off', true)";
        let has_schemas = connection.query_rows(sql, &[])?.iter().any(|row| row.get(0));
        connection.query_rows(&[QUERY, if has_schemas { SCHEMA_ENTRIES } else { "" }].concat(), &[&publication, &oids, &PARTITION])
    })?;

    let mut fingerprints = HashMap::<u32, Fingerprint>::new();
    for row in rows {
        let fingerprint = fingerprints.entry(row.get(0)).or_default();
        let fact = row.get::<_, String>(2);
        match row.get(1) {
            "required" => _ = fingerprint.required.insert(fact),
            "fills" => _ = fingerprint.fills.insert(fact),
            "versions" => fingerprint
                .versions
                .extend(fact.split_once('=').map(|(name, version)| (name.into(), version.into()))),
            "files" => _ = fingerprint.files.insert(fact),
            _ => fingerprint.columns = fact,
        }
    }

    Ok(fingerprints)
}

pub(super) fn partitions(fingerprint: &Fingerprint) -> impl Iterator<Item = u32> {
    fingerprint.required.iter().filter_map(|fact| fact.strip_prefix(PARTITION)?.parse().ok())
}

pub(super) fn add_partition(fingerprint: &mut Fingerprint, oid: u32) {
    fingerprint.required.insert(format!("{PARTITION}{oid}"));
}

/// Sets the partitions back to those of an earlier time.
pub(super) fn restore_partitions(fingerprint: &mut Fingerprint, earlier: Vec<u32>) {
    let later: Vec<_> = partitions(fingerprint).filter(|oid| !earlier.contains(oid)).collect();
    for oid in later {
        fingerprint.fills.remove(&format!("{PARTITION}{oid}"));
    }
    for oid in earlier {
        add_partition(fingerprint, oid);
    }
}

/// Sets the fingerprint back to a time before a column was added with a default.
pub(super) fn forget_default(fingerprint: &mut Fingerprint, column: &str) {
    fingerprint.fills.remove(&format!("the column {column} with a default"));
}

/// Describes why the rows may have changed outside the log, if they may have.
pub(super) fn find_unlogged_change(stored: &Fingerprint, current: &Fingerprint) -> Option<String> {
    let removed = stored
        .required
        .difference(&current.required)
        .last()
        .map(|fact| format!("{fact} was changed or removed"));

    let added = current.fills.difference(&stored.fills).next().map(|fact| format!("{fact} was added"));
    let replaced = replaced_versions(&stored.versions, &current.versions)
        .next()
        .map(|name| format!("{name} was replaced"));
    removed
        .or(added)
        .or(replaced)
        .or_else(|| if was_rewritten(stored, current) { Some(REWRITTEN.to_owned()) } else { None })
}

/// TRUNCATE and VACUUM FULL replace the files too, but leave the columns alone.
fn was_rewritten(stored: &Fingerprint, current: &Fingerprint) -> bool {
    !stored.files.is_subset(&current.files) && stored.columns != current.columns
}

/// Whether a partition has joined the table with rows of its own.
pub(super) fn has_attached(stored: &Fingerprint, current: &Fingerprint, partition: u32) -> bool {
    let fact = format!("{PARTITION}{partition}");
    current.fills.contains(&fact) && !stored.fills.contains(&fact)
}

/// Describes each way in which the selected columns may have changed outside the log. That leaves out the table's name
/// and key, which change no row, and the partitions that have joined or left.
pub(super) fn differences(
    stored: &Fingerprint,
    current: &Fingerprint,
    selection: &[String],
) -> Vec<(FindingKind, String)> {
    let is_of_selected_column = |fact: &str| {
        let column = fact.trim_prefix("the expression of ").strip_prefix("the column ");
        let is_named =
            |text: &str| selection.iter().any(|name| text == name || text.starts_with(&format!("{name} ")));
        column.is_some_and(|text| selection.is_empty() || is_named(text))
    };

    let mut differences = Vec::new();
    for fact in stored.required.difference(&current.required) {
        if fact.starts_with("the publication ") {
            let message = "the publication was changed or created again, or was without the table for a time: changes may be missing";
            differences.push((FindingKind::Gap, message.to_owned()));
        } else if is_of_selected_column(fact) || fact.starts_with("the label ") {
            differences.push((FindingKind::Migration, format!("{fact} was changed or removed")));
        }
    }

    for fact in current.fills.difference(&stored.fills).filter(|fact| is_of_selected_column(fact)) {
        differences.push((FindingKind::Migration, format!("{fact} was added")));
    }
    if was_rewritten(stored, current) {
        differences.push((FindingKind::Migration, REWRITTEN.to_owned()));
    }

    for name in replaced_versions(&stored.versions, &current.versions) {
        differences.push(if name.starts_with("the storage ") {
            let doubt = "unless that was a TRUNCATE or VACUUM FULL, changes may be missing";
            (FindingKind::Notice, format!("{name} was replaced: {doubt}"))
        } else {
            (FindingKind::Gap, format!("{name} was replaced: changes may be missing"))
        });
    }
    differences
}

/// Returns the things that have another version now, and so may have been outside the log in between.
fn replaced_versions<'a>(
    stored: &'a BTreeMap<String, String>,
    current: &'a BTreeMap<String, String>,
) -> impl Iterator<Item = &'a String> {
    let is_replaced =
        |(name, version): &(&String, &String)| current.get(*name).is_some_and(|now| now != *version);
    stored.iter().filter(is_replaced).map(|(name, _)| name)
}
