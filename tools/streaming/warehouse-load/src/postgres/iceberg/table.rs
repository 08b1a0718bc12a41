//! Gives a table the columns and the key of an Iceberg table.

use capture_stream::warehouse_column;
use database::load::{Column, ValueType, quote_identifier, quote_literal};
use lake::iceberg::ChangeColumn;

use crate::iceberg::Step;
use crate::postgres::capture::views::without_views;
use crate::postgres::columns::{ColumnChange, Extent, source_column};
use crate::postgres::loader::{Loader, with_db_context};

fn table_column(column: &ChangeColumn) -> Column {
    source_column(&warehouse_column(&column.name), &column.data_type.to_string(), column.logical_type)
}

impl Loader<'_> {
    /// Creates the table, or adds columns and changes their types. Without `should_apply`, only the statements are noted.
    pub(super) fn fit_columns(&mut self, step: &Step, should_apply: bool) -> cli::Result<()> {
        if self.follower.extent == Extent::Nothing {
            return Ok(());
        }

        let mut added = Vec::new();
        let mut retyped = Vec::new();
        for column in &step.columns {
            let wanted = table_column(column);
            let Some(existing) = self.target.columns.iter().find(|existing| existing.name == wanted.name)
            else {
                added.push(ColumnChange::Add(wanted));
                continue;
            };

            // A type that the user has chosen stays, and is widened when a value needs it.
            let former = step.former_column(column).map(|former| table_column(&former));
            if former.is_some_and(|former| former.value_type == existing.value_type && !existing.is_array) {
                retyped.push(wanted);
            }
        }

        if should_apply && self.target.columns.is_empty() {
            self.create_schema()?;
        }
        if !added.is_empty() {
            let session = if should_apply { Some(&self.session) } else { None };
            self.follower.alter(session, &mut self.target, &self.key_columns, &added)?;
        }
        for column in retyped {
            self.retype(column, should_apply)?;
        }

        Ok(())
    }

    /// `IF NOT EXISTS` would need the privilege to create schemas.
    fn create_schema(&self) -> cli::Result<()> {
        let schema = quote_identifier(&self.target.schema);
        if self.holds(&format!("pg_catalog.to_regnamespace({}) IS NULL", quote_literal(&schema)))? {
            self.execute("creating the schema", &format!("CREATE SCHEMA {schema}"))?;
        }
        Ok(())
    }

    /// Converts the stored values as the lake does: to JSON, or by way of their text.
    fn retype(&mut self, column: Column, should_apply: bool) -> cli::Result<()> {
        let table = self.quoted_table();
        let name = quote_identifier(&column.name);
        let sql_type = &column.sql_type;
        let value = match column.value_type {
            ValueType::Json => format!("pg_catalog.to_jsonb({name})"),
            _ => format!("(pg_catalog.to_jsonb({name}) #>> '{{}}')::{sql_type}"),
        };
        let statement = format!("ALTER TABLE {table} ALTER COLUMN {name} TYPE {sql_type} USING {value}");

        if should_apply {
            let alter = || self.execute(&format!("schema_changed: {statement}"), &statement).map(drop);
            without_views(&self.session, &table, &[&column.name], alter)?;
        }

        self.follower.statements.push(statement);
        crate::postgres::columns::apply_changes(&mut self.target.columns, &[ColumnChange::Retype(column)]);
        Ok(())
    }

    /// Removes the primary key that the lake's table had, and adds a unique index on the step's key.
    pub(super) fn fit_key(&mut self, step: &Step, context: &str) -> cli::Result<()> {
        if self.follower.extent == Extent::Nothing {
            return self.check_key();
        }

        let former_key: Vec<_> =
            step.changes.former_key().iter().map(|name| warehouse_column(name)).collect();
        if !former_key.is_empty() && !database::is_same_key(&former_key, &self.key_columns) {
            self.drop_primary_key(&former_key, context)?;
        }

        let has_columns = self.key_columns.iter().all(|name| self.has_column(name));
        if self.key_columns.is_empty() || !has_columns || self.has_unique_index()? {
            return self.check_key();
        }

        let table = self.quoted_table();
        let names: Vec<_> = self.key_columns.iter().map(|name| quote_identifier(name)).collect();
        let key_list = names.join(", ");
        let has_null = names.join(" IS NULL OR ") + " IS NULL";
        if self.holds(&format!(
            "EXISTS (SELECT FROM {table} GROUP BY {key_list} HAVING count(*) > 1 OR {has_null})"
        ))? {
            return Err(step.lacks_unique_key(context, &self.table_name()));
        }

        let constraint = if self.primary_key(context)?.is_some() { "UNIQUE" } else { "PRIMARY KEY" };
        let statement = format!("ALTER TABLE {table} ADD {constraint} ({key_list})");
        self.execute(context, &statement).map_err(|error| {
            error.hint(format!("as the table's owner: CREATE UNIQUE INDEX ON {table} ({key_list})"))
        })?;
        self.follower.statements.push(statement);
        Ok(())
    }

    /// Returns the name and the columns of the primary key.
    fn primary_key(&self, context: &str) -> cli::Result<Option<(String, Vec<String>)>> {
        let query = format!(
            "SELECT conname, attname FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_attribute ON attrelid = conrelid \
             AND attnum = ANY (conkey) WHERE conrelid = {}::regclass AND contype = 'p'",
            quote_literal(&self.quoted_table())
        );
        let rows = with_db_context(context, self.session.query(&query))?;

        let columns = rows.iter().filter_map(|row| row[1].clone()).collect();
        Ok(rows.first().and_then(|row| row[0].clone()).map(|name| (name, columns)))
    }

    /// Removes the primary key, if it has these columns.
    fn drop_primary_key(&mut self, key: &[String], context: &str) -> cli::Result<()> {
        let Some((name, columns)) = self.primary_key(context)? else { return Ok(()) };
        if !database::is_same_key(&columns, key) {
            return Ok(());
        }

        let mut statement =
            format!("ALTER TABLE {} DROP CONSTRAINT {}", self.quoted_table(), quote_identifier(&name));
        for column in self.target.columns.iter_mut().filter(|column| key.contains(&column.name)) {
            statement += &format!(", ALTER COLUMN {} DROP NOT NULL", quote_identifier(&column.name));
            column.not_null = false;
        }

        self.execute(context, &statement)?;
        self.follower.statements.push(statement);
        Ok(())
    }
}
