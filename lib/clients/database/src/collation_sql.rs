//! The SQL that finds the columns of a table whose text the database does not compare by its bytes.
//!
//! Each query returns `column_name` and `compared_by`: an entry of
//! [`SourceColumns::collations`](streaming_records::SourceColumns::collations).

/// The locales that sort by code point.
const BINARY_LOCALES: &str = "'C','POSIX','C.UTF-8','C.utf8','ucs_basic','pg_c_utf8','PG_UNICODE_FAST'";

/// Returns the query for PostgreSQL. `table_oid` is an SQL expression.
pub fn postgres(table_oid: &str) -> String {
    // The names of the database's locale differ between releases, so its row is read as JSON.
    format!(
        "SELECT * FROM (SELECT attname::text AS column_name, CASE \
            WHEN locale IS NULL THEN CASE WHEN b.typtype = 'e' THEN 'postgres enum' END \
            WHEN b.typname = 'citext' THEN 'postgres-nondeterministic citext' \
            WHEN NOT collisdeterministic THEN 'postgres-nondeterministic ' || locale \
            WHEN b.typname = 'bpchar' THEN 'postgres-padded ' || locale \
            WHEN locale NOT IN ({BINARY_LOCALES}) THEN 'postgres ' || locale END AS compared_by \
        FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid \
        JOIN pg_catalog.pg_type b ON b.oid = CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.oid END \
        LEFT JOIN pg_catalog.pg_collation c ON c.oid = attcollation AND b.typcategory = 'S', \
        (SELECT to_jsonb(pg_database) AS d FROM pg_catalog.pg_database WHERE datname = current_database()) own, \
        LATERAL (SELECT CASE WHEN collname <> 'default' THEN collname::text \
            WHEN collname IS NOT NULL THEN coalesce(d ->> 'datlocale', d ->> 'daticulocale', d ->> 'datcollate') \
            END AS locale) locales \
        WHERE attrelid = {table_oid} AND attnum > 0 AND NOT attisdropped) all_columns \
        WHERE compared_by IS NOT NULL"
    )
}

/// Returns the query for `MySQL` and `MariaDB`. `schema` and `table` are SQL expressions.
pub fn mysql(schema: &str, table: &str) -> String {
    // An enum and a set are sorted by their numbers.
    format!(
        "SELECT column_name, \
            concat(IF(data_type IN ('enum', 'set'), 'mysql-enum ', 'mysql '), collation_name) AS compared_by \
        FROM information_schema.columns \
        WHERE table_schema = {schema} AND table_name = {table} AND collation_name IS NOT NULL"
    )
}
