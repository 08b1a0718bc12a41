//! Builds the statements with which Redshift applies the staged rows of an Iceberg table.

use database::load::quote_identifier;
use lake::iceberg::ChangeColumn;
use lake::{ColumnType, Schema};

use super::stage::StagedFiles;
use crate::changes::assertion;
use crate::iceberg::{Guard, LedgerState, Scope, Step};
use crate::redshift::columns::{Column, ColumnMapping, lake_sql_type, map_columns};
use crate::redshift::sql::{
    CONVERTED_TABLE, LOAD_COLUMNS, RANK_COLUMN, ROW_COUNT_TEXT, STAGING_TABLE, Statements, Step as Check,
    column_list, literal,
};

/// The staged column with the number of a row, or 0 for a removed key.
const PLACE_COLUMN: &str = "\"bareplane_line\"";

/// The temporary table with the keys that were removed, and not added again.
const REMOVED_TABLE: &str = "\"bareplane_removed\"";

type Checked = Vec<(Check, String)>;

/// The columns of a load.
pub(super) struct Batch {
    /// The statements that create the table or add columns. They run before the load, and may be repeated.
    pub(super) definitions: Vec<String>,
    /// The table's columns after the load.
    pub(super) columns: Vec<Column>,
    /// The quoted name and the new type of each column whose type has changed in the lake.
    retyped: Vec<(String, String)>,
    mappings: Vec<ColumnMapping>,
}

/// Returns the column that is created for one of a lake, and its type in SQL.
fn new_column(column: &ChangeColumn) -> (Column, String) {
    let mut sql_type = lake_sql_type(column.data_type);
    let mut digits = None;
    let data_type = match column.data_type {
        ColumnType::Bool => "boolean",
        ColumnType::Int => "bigint",
        ColumnType::Double => "double precision",
        ColumnType::Decimal { precision, scale } => {
            digits = Some((precision, scale));
            "numeric"
        }
        ColumnType::Text | ColumnType::Json => "character varying",
        ColumnType::Date => "date",
        ColumnType::Timestamp if column.logical_type.is_some() => "timestamp without time zone",
        ColumnType::Timestamp => {
            "TIMESTAMPTZ".clone_into(&mut sql_type);
            "timestamp with time zone"
        }
    };

    let name = column.name.to_lowercase();
    (Column { name, data_type: data_type.to_owned(), digits, ..Column::default() }, sql_type)
}

fn has_same_type(left: &Column, right: &Column) -> bool {
    left.data_type == right.data_type && (left.data_type != "numeric" || left.digits == right.digits)
}

impl Batch {
    /// Fits the table's `existing` columns to those of a step. Returns all mismatches that are left.
    pub(super) fn new(
        sql: &Statements,
        step: &Step,
        existing: &[Column],
        is_fixed: bool,
    ) -> Result<Self, Vec<String>> {
        let mut columns = existing.to_vec();
        let mut added = Vec::new();
        let mut retyped = Vec::new();

        if !is_fixed {
            for column in &step.columns {
                let (wanted, sql_type) = new_column(column);
                let Some(found) = columns.iter_mut().find(|found| found.name.to_lowercase() == wanted.name)
                else {
                    added.push(format!("{} {sql_type}", quote_identifier(&wanted.name)));
                    columns.push(wanted);
                    continue;
                };

                // A type that the user has chosen stays.
                let former = step.former_column(column).map(|former| new_column(&former).0);
                if former.is_some_and(|former| has_same_type(&former, found))
                    && !has_same_type(&wanted, found)
                {
                    retyped.push((quote_identifier(&found.name), sql_type));
                    *found = Column { name: found.name.clone(), ..wanted };
                }
            }
        }

        let target = sql.quoted_target();
        let definitions = if existing.is_empty() {
            vec![format!("CREATE TABLE IF NOT EXISTS {target} ({})", added.join(", "))]
        } else {
            added.iter().map(|definition| format!("ALTER TABLE {target} ADD COLUMN {definition}")).collect()
        };

        let lake_column =
            |column: &ChangeColumn| lake::Column { name: column.name.clone(), data_type: column.data_type };
        let schema =
            Schema::new(step.columns.iter().map(lake_column).collect()).map_err(|reason| vec![reason])?;
        let mappings = map_columns(&schema, &columns)?;
        Ok(Self { definitions, columns, retyped, mappings })
    }

    /// Returns the statements of the load in order, each with its purpose.
    pub(super) fn statements(&self, sql: &Statements, step: &Step, files: &StagedFiles) -> Checked {
        let target = sql.quoted_target();
        let previous = literal(&step.previous.as_ref().map_or_default(ToString::to_string));
        let is_next = format!("{} = {previous}", LedgerState::last_name(&step.cursor.topic, literal));

        // The lock comes before the first read, so that a run that waits sees what the other one committed.
        let mut statements = vec![
            (Check::Other, format!("LOCK TABLE {}", sql.quoted_ledger())),
            (Check::NotLoaded, assertion(&is_next, ROW_COUNT_TEXT, &sql.own_loads())),
        ];
        statements.extend(self.staging(sql, files));

        let is_new_key = step.previous.is_none() || !step.changes.has_same_key();
        match step.scope {
            Scope::Changes if is_new_key && !step.key.is_empty() => statements.push(unique_table(sql)),
            Scope::Changes | Scope::All(Guard::None) => {}
            Scope::All(Guard::AtMost(rows)) => {
                statements.push((
                    Check::NoLostRows,
                    assertion(&format!("COUNT(*) <= {rows}"), ROW_COUNT_TEXT, &target),
                ));
            }
            Scope::All(Guard::Contained) => statements.push(self.contained(sql)),
        }

        statements.push((Check::Other, ledger_entry(sql, step, files)));

        if step.scope != Scope::Changes {
            statements.push((Check::Other, format!("DELETE FROM {target}")));
        }

        statements.extend(self.retyping(&target).map(|statement| (Check::Other, statement)));
        statements.extend(self.writing(sql, step));
        statements
    }

    /// Fills [`CONVERTED_TABLE`] with the last added row of each key, and [`REMOVED_TABLE`] with the other keys.
    fn staging(&self, sql: &Statements, files: &StagedFiles) -> Checked {
        let define =
            |mapping: &ColumnMapping| format!("{} {}", quote_identifier(&mapping.name), mapping.staging_type);
        let definitions = self.mappings.iter().map(define).collect::<Vec<_>>().join(", ");
        let create = format!("CREATE TEMP TABLE {STAGING_TABLE} ({definitions}, {PLACE_COLUMN} BIGINT)");

        let mut statements = vec![(Check::Other, create)];
        if files.rows > 0 {
            statements.push((Check::Copy, sql.copy(&files.manifest)));
            statements.extend(sql.check_staged_rows(files.rows, &self.mappings));
        }

        let convert = |mapping: &ColumnMapping| {
            let name = quote_identifier(&mapping.name);
            format!("{} AS {name}", mapping.conversion.as_ref().unwrap_or(&name))
        };
        let values = self.mappings.iter().map(convert).collect::<Vec<_>>().join(", ");
        if sql.key_columns.is_empty() {
            let create =
                format!("CREATE TEMP TABLE {CONVERTED_TABLE} AS SELECT {values} FROM {STAGING_TABLE}");
            statements.push((Check::Other, create));
            return statements;
        }

        let keys = sql.key_list();
        let by_version = sql
            .version_field
            .as_ref()
            .map_or_default(|name| format!("{} DESC NULLS LAST, ", quote_identifier(name)));
        let rank = format!(
            "ROW_NUMBER() OVER (PARTITION BY {keys} ORDER BY SIGN({PLACE_COLUMN}) DESC, {by_version}{PLACE_COLUMN} DESC)"
        );
        let last_rows = format!(
            "(SELECT {values}, {PLACE_COLUMN}, {rank} AS {RANK_COLUMN} FROM {STAGING_TABLE}) AS \"all\" WHERE {RANK_COLUMN} = 1"
        );

        let names = column_list(&self.mappings, "");
        for create in [
            format!(
                "CREATE TEMP TABLE {CONVERTED_TABLE} AS SELECT {names} FROM {last_rows} AND {PLACE_COLUMN} > 0"
            ),
            format!(
                "CREATE TEMP TABLE {REMOVED_TABLE} AS SELECT {keys} FROM {last_rows} AND {PLACE_COLUMN} = 0"
            ),
        ] {
            statements.push((Check::Other, create));
        }

        statements
    }

    /// Checks that the new rows include all of the table's. Values of the type SUPER cannot be compared.
    fn contained(&self, sql: &Statements) -> (Check, String) {
        let is_super = |name: &String| {
            self.columns.iter().any(|column| column.name == *name && column.data_type == "super")
        };
        let mut names: Vec<_> =
            self.mappings.iter().map(|mapping| &mapping.name).filter(|name| !is_super(name)).collect();
        if !sql.key_columns.is_empty() {
            names = sql.key_columns.iter().collect();
        }

        // The number among equal rows makes EXCEPT tell them apart.
        let names = names.into_iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ");
        let number = if sql.key_columns.is_empty() {
            format!("ROW_NUMBER() OVER (PARTITION BY {names})")
        } else {
            "1".to_owned()
        };
        let rows_of = |table: &str| format!("SELECT {names}, {number} AS {RANK_COLUMN} FROM {table}");
        let lost_rows =
            format!("({} EXCEPT {}) AS \"lost\"", rows_of(&sql.quoted_target()), rows_of(CONVERTED_TABLE));
        (Check::NoLostRows, assertion("COUNT(*) = 0", ROW_COUNT_TEXT, &lost_rows))
    }

    /// Redshift cannot change the type of a column, so a new one takes its place.
    fn retyping(&self, target: &str) -> impl Iterator<Item = String> {
        let temporary = "\"bareplane_new\"";
        self.retyped.iter().flat_map(move |(name, sql_type)| {
            [
                format!("ALTER TABLE {target} ADD COLUMN {temporary} {sql_type}"),
                format!(
                    "UPDATE {target} SET {temporary} = CAST(CAST({name} AS VARCHAR(65535)) AS {sql_type})"
                ),
                format!("ALTER TABLE {target} DROP COLUMN {name}"),
                format!("ALTER TABLE {target} RENAME COLUMN {temporary} TO {name}"),
            ]
        })
    }

    fn writing(&self, sql: &Statements, step: &Step) -> Checked {
        let target = sql.quoted_target();
        if step.scope != Scope::Changes || step.key.is_empty() {
            let names = column_list(&self.mappings, "");
            return vec![(
                Check::Other,
                format!("INSERT INTO {target} ({names}) SELECT {names} FROM {CONVERTED_TABLE}"),
            )];
        }

        let has_key = sql.join_condition(&quote_identifier(&sql.table), REMOVED_TABLE);
        vec![
            (Check::Other, format!("DELETE FROM {target} USING {REMOVED_TABLE} WHERE {has_key}")),
            (Check::Other, sql.merge(&self.mappings)),
            (Check::MergedCount, sql.check_merged_count()),
        ]
    }
}

/// Checks that earlier appends have left no key twice, and none null. Redshift enforces no constraint.
fn unique_table(sql: &Statements) -> (Check, String) {
    let keys = sql.key_list();
    let is_null = |name: &String| format!(" OR {} IS NULL", quote_identifier(name));
    let has_null: String = sql.key_columns.iter().map(is_null).collect();

    let table = sql.quoted_target();
    let invalid =
        format!("(SELECT {keys} FROM {table} GROUP BY {keys} HAVING COUNT(*) > 1{has_null}) AS \"twice\"");
    (Check::UniqueTable, assertion("COUNT(*) = 0", ROW_COUNT_TEXT, &invalid))
}

/// Inserts the load into the ledger. It must precede the writes, after which inserts and updates look the same.
fn ledger_entry(sql: &Statements, step: &Step, files: &StagedFiles) -> String {
    let target = sql.quoted_target();
    let count = |rows: &str| format!("(SELECT COUNT(*) AS n FROM {rows})");
    let with_key_in = |other: &str| {
        count(&format!(
            "{other} AS s WHERE EXISTS (SELECT 1 FROM {target} AS t WHERE {})",
            sql.join_condition("t", "s")
        ))
    };

    let none = "(SELECT 0 AS n)".to_owned();
    let (updated, deleted) = match step.scope {
        Scope::All(_) => (none, count(&target)),
        Scope::Changes if step.key.is_empty() => (none.clone(), none),
        Scope::Changes => (with_key_in(CONVERTED_TABLE), with_key_in(REMOVED_TABLE)),
    };

    let texts =
        [&sql.table_name(), &step.cursor.to_string(), &step.source, &files.sha256].map(|text| literal(text));
    let added = files.added_rows;

    // `w.n` rows are written, of which `u.n` update a row, and `d.n` are deleted. The counts follow `LOAD_COLUMNS`:
    // rows, inserted, updated, unchanged, superseded and rejected.
    format!(
        "INSERT INTO {} ({LOAD_COLUMNS}) SELECT {}, {added} + d.n, w.n - u.n, u.n, 0, {added} - w.n, 0, GETDATE() \
         FROM {} AS w, {updated} AS u, {deleted} AS d",
        sql.quoted_ledger(),
        texts.join(", "),
        count(CONVERTED_TABLE)
    )
}
