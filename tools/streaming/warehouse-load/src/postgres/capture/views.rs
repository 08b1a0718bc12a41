//! PostgreSQL gives no other type to a column that a view uses, so such views are dropped and created again.

use cli::Context;
use database::load::{Session, quote_identifier, quote_literal};

use super::CONTEXT;

/// Lists the views on some columns, and those on these views, each after all that it uses. It leaves out a view with
/// anything that [`DROP`] would lose; the change of the type then fails.
const DEPENDENTS: &str = "WITH RECURSIVE dependents(oid, depth) AS (
        SELECT ev_class, 1 FROM pg_catalog.pg_depend JOIN pg_catalog.pg_rewrite r ON r.oid = objid AND classid = r.tableoid
        JOIN pg_catalog.pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
        WHERE refobjid = to_regclass($TABLE) AND attname IN ($COLUMNS)
        UNION SELECT ev_class, depth + 1 FROM dependents d JOIN pg_catalog.pg_depend ON refobjid = d.oid
        JOIN pg_catalog.pg_rewrite r ON r.oid = objid AND classid = r.tableoid AND ev_class <> d.oid WHERE depth < 100
    )
    SELECT c.oid::regclass,
        format('CREATE VIEW %s %s AS %s', c.oid::regclass, 'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(c.oid)),
        concat(
            (SELECT string_agg(format('GRANT %s ON %s TO %s%s;', privilege_type, c.oid::regclass,
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), '')
                FROM aclexplode(relacl) WHERE grantee <> relowner),
            (SELECT string_agg(format('COMMENT ON %s %s%s IS %L;', CASE objsubid WHEN 0 THEN 'VIEW' ELSE 'COLUMN' END, c.oid::regclass,
                '.' || quote_ident(attname), description), '')
                FROM pg_catalog.pg_description LEFT JOIN pg_catalog.pg_attribute ON attrelid = objoid AND attnum = objsubid
                WHERE objoid = c.oid AND classoid = c.tableoid),
            format('ALTER VIEW %s OWNER TO %s', c.oid::regclass, relowner::regrole))
    FROM (SELECT oid, max(depth) AS depth FROM dependents GROUP BY oid) d JOIN pg_catalog.pg_class c USING (oid)
    WHERE relkind = 'v' AND NOT relhastriggers AND (SELECT count(*) FROM pg_catalog.pg_rewrite WHERE ev_class = c.oid) = 1
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND (attacl IS NOT NULL OR atthasdef))
    ORDER BY depth, c.oid";
/// Without CASCADE, so that nothing else goes.
const DROP: &str = "DROP VIEW";

/// Runs `work` without the views that use these columns. They keep their owners, grants, options and comments.
pub(in crate::postgres) fn without_views(
    session: &Session,
    table: &str,
    columns: &[&str],
    work: impl FnOnce() -> cli::Result<()>,
) -> cli::Result<()> {
    if columns.is_empty() {
        return work();
    }

    let columns: Vec<_> = columns.iter().map(|name| quote_literal(name)).collect();
    let (start, rest) = DEPENDENTS.split_once("$TABLE").unwrap_or_default();
    let sql = [start, &quote_literal(table), &rest.replace("$COLUMNS", &columns.join(", "))].concat();
    let views: Vec<Vec<String>> = session
        .query(&sql)
        .context(CONTEXT)?
        .into_iter()
        .map(|row| row.into_iter().flatten().collect())
        .collect();

    let run = |sql: &str, name: &str| {
        session
            .execute(sql)
            .context(format!("replacing the view {name}, which uses a column whose type changes"))
    };
    for view in views.iter().rev() {
        run(&format!("{DROP} {}", view[0]), &view[0]).map(drop)?;
    }

    work()?;
    for view in &views {
        let [name, create, restore] = &view[..] else { continue };
        run(create, name)?;

        // The default privileges may give more than the view had.
        let grantees = format!(
            "SELECT DISTINCT rolname FROM pg_catalog.pg_class, aclexplode(relacl) JOIN pg_catalog.pg_roles r ON r.oid = grantee
             WHERE pg_class.oid = {}::regclass AND grantee <> relowner",
            quote_literal(name)
        );
        let roles: String = session
            .query(&grantees)
            .context(CONTEXT)?
            .concat()
            .iter()
            .flatten()
            .map(|role| format!(", {}", quote_identifier(role)))
            .collect();
        run(&format!("REVOKE ALL ON {name} FROM PUBLIC{roles}; {restore}"), name)?;
    }

    Ok(())
}
