//! Describes the tables that a pipeline has loaded, as dbt's sources.

use std::collections::BTreeSet;

use capture_stream::copy_name;
use cli::{Context, Error};
use database::load::{Session, quote_identifier, quote_literal};
use pipeline::{Pipeline, Warehouse};
use serde_json::{Value, json};

const CONTEXT: &str = "reading the warehouse";
/// The starts of a template. dbt would run one in a name.
const TEMPLATE_STARTS: [&str; 3] = ["{{", "{%", "{#"];

fn first_column(session: &Session, sql: &str) -> cli::Result<Vec<String>> {
    Ok(session.query(sql).context(CONTEXT)?.concat().into_iter().flatten().collect())
}

fn schema_of(warehouse: &Warehouse, session: &Session) -> cli::Result<String> {
    match (&warehouse.schema, warehouse.table.split_once('.')) {
        (_, Some((schema, _))) => Ok(schema.to_owned()),
        (Some(schema), None) => Ok(schema.clone()),
        (None, None) => Ok(crate::postgres::missing_table(session, "").context(CONTEXT)?.schema),
    }
}

/// Returns the schemas of the copies, in the order of their steps.
pub(super) fn schemas(pipeline: &Pipeline, session: &Session) -> cli::Result<Vec<String>> {
    let mut schemas = Vec::new();
    for warehouse in pipeline.dbt_warehouses() {
        let schema = schema_of(warehouse, session)?;
        if !schemas.contains(&schema) {
            schemas.push(schema);
        }
    }
    Ok(schemas)
}

pub(super) fn describe(pipeline: &Pipeline, session: &Session) -> cli::Result<Value> {
    let mut sources = Vec::new();
    for (index, name) in schemas(pipeline, session)?.iter().enumerate() {
        let tables = Schema { pipeline, session, name }.tables()?;
        if tables.is_empty() {
            continue;
        }

        let source_name =
            if index == 0 { pipeline.name.clone() } else { format!("{}_{name}", pipeline.name) };
        sources.push(json!({
            "name": source_name.replace('-', "_"),
            "schema": name,
            "quoting": {"schema": true, "identifier": true},
            "tables": tables,
        }));
    }

    if sources.is_empty() {
        return Err(
            Error::invalid(CONTEXT, "it has no table of this pipeline yet").hint("run the pipeline first")
        );
    }
    Ok(json!({"version": 2, "sources": sources}))
}

struct Schema<'a> {
    pipeline: &'a Pipeline,
    session: &'a Session,
    name: &'a str,
}

impl Schema<'_> {
    fn quoted(&self, table: &str) -> String {
        format!("{}.{}", quote_identifier(self.name), quote_identifier(table))
    }

    fn has_table(&self, table: &str) -> cli::Result<bool> {
        let sql = format!("SELECT pg_catalog.to_regclass({})", quote_literal(&self.quoted(table)));
        Ok(!first_column(self.session, &sql)?.is_empty())
    }

    /// Returns the copies of captures and queries. Only these have a freshness.
    fn followed_tables(&self) -> cli::Result<BTreeSet<String>> {
        if !self.has_table("bareplane_copies")? {
            return Ok(BTreeSet::new());
        }
        let ledger = self.quoted("bareplane_copies");
        let sql = format!(
            "SELECT name FROM {ledger} WHERE split_part(capture, '.', 1) = {}",
            quote_literal(&self.pipeline.name)
        );
        Ok(first_column(self.session, &sql)?.into_iter().collect())
    }

    fn tables(&self) -> cli::Result<Vec<Value>> {
        let followed = self.followed_tables()?;
        let mut names = followed.clone();
        for warehouse in self.pipeline.dbt_warehouses() {
            if schema_of(warehouse, self.session)? != self.name {
                continue;
            }
            if warehouse.table.is_empty() {
                names.extend(
                    self.pipeline.warehouse_topics(warehouse).into_iter().map(|topic| copy_name(topic)),
                );
            } else {
                names.insert(
                    warehouse.table.split_once('.').map_or(&*warehouse.table, |(_, name)| name).to_owned(),
                );
            }
        }

        let mut tables = Vec::new();
        for name in &names {
            if !self.has_table(name)? {
                continue;
            }

            let key = self.key(name)?;
            let mut table =
                json!({"name": name, "config": {"meta": {"key": key}}, "columns": self.columns(name, &key)?});
            if followed.contains(name) {
                let ledger = self.quoted("bareplane_copies");
                let query =
                    format!("SELECT max(fresh_at) FROM {ledger} WHERE name = {}", quote_literal(name));
                table["config"]["loaded_at_query"] = query.into();
                table["config"]["freshness"] =
                    json!({"error_after": {"count": self.max_age_minutes(), "period": "minute"}});
            }

            tables.push(table);
        }

        Ok(tables)
    }

    /// A table whose changes cannot be read is as old as its last snapshot, and a copy notes its freshness only now and then.
    fn max_age_minutes(&self) -> u64 {
        let snapshot_intervals = self.pipeline.captures.iter().map(|capture| capture.snapshot_interval().ms);
        self.pipeline
            .max_pause()
            .ms
            .saturating_add(snapshot_intervals.max().unwrap_or_default())
            .div_ceil(60_000)
            + 1
    }

    fn key(&self, table: &str) -> cli::Result<Vec<String>> {
        let sql = format!(
            "SELECT attname FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
             WHERE conrelid = pg_catalog.to_regclass({}) AND contype = 'p' ORDER BY array_position(conkey, attnum)",
            quote_literal(&self.quoted(table))
        );
        let key = first_column(self.session, &sql)?;
        Ok(if key.iter().any(|name| is_template(name)) { Vec::new() } else { key })
    }

    fn columns(&self, table: &str, key: &[String]) -> cli::Result<Vec<Value>> {
        let mut columns = Vec::new();
        for column in self.session.describe_table(&format!("{}.{table}", self.name)).context(CONTEXT)?.columns
        {
            if is_template(&column.name) {
                cli::warn(format!(
                    "{table}: {} is not listed, since dbt would take its name for a template",
                    column.name
                ));
                continue;
            }

            let mut entry = json!({"name": column.name, "data_type": column.sql_type, "quote": true});
            // dbt does not escape a quote in a name.
            if key.contains(&column.name) && !column.name.contains('"') {
                entry["data_tests"] =
                    if key.len() == 1 { json!(["not_null", "unique"]) } else { json!(["not_null"]) };
            }
            columns.push(entry);
        }

        Ok(columns)
    }
}

fn is_template(name: &str) -> bool {
    TEMPLATE_STARTS.iter().any(|start| name.contains(start))
}
