//! Builds the SQL statements of a load into Redshift, which run in one transaction.
//!
//! The client cannot inspect results between the statements of a batch, so the checks are statements too. A
//! check is a cast that fails if its condition does not hold. That aborts the transaction, and the error
//! message contains the count that was found.

use database::load::quote_identifier;
use streaming_records::Load;

use super::columns::ColumnMapping;
use crate::changes::assertion;

/// The temporary table into which COPY writes.
pub(super) const STAGING_TABLE: &str = "\"bareplane_staging\"";

/// The temporary table of converted rows, with one row per key.
pub(super) const CONVERTED_TABLE: &str = "\"bareplane_rows\"";

/// The column that ranks a row among the rows with the same key.
pub(super) const RANK_COLUMN: &str = "\"bareplane_place\"";

/// The message of a check on a number of rows.
pub(super) const ROW_COUNT_TEXT: &str = "CAST(COUNT(*) AS VARCHAR) || ' rows'";

/// Debezium's placeholder for an unchanged value: as text, as JSON and in Base64.
const PLACEHOLDERS: &str = "'__debezium_unavailable_value', '\"__debezium_unavailable_value\"', \
    'X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=='";

/// The ledger's columns. Later releases add theirs at the end, with a default.
const LEDGER_COLUMNS: [(&str, &str); 12] = [
    ("target", "VARCHAR(512) NOT NULL"),
    ("load_id", "VARCHAR(1024) NOT NULL"),
    ("source", "VARCHAR(2048) NOT NULL"),
    ("sha256", "VARCHAR(64) NOT NULL"),
    ("rows", "BIGINT NOT NULL"),
    ("inserted", "BIGINT NOT NULL"),
    ("updated", "BIGINT NOT NULL"),
    ("unchanged", "BIGINT NOT NULL"),
    ("superseded", "BIGINT NOT NULL"),
    ("rejected", "BIGINT NOT NULL"),
    ("loaded_at", "TIMESTAMP NOT NULL"),
    (VERSION_COLUMN, "INTEGER DEFAULT 1 NOT NULL"),
];

/// The ledger's columns that every release has.
pub(super) const LOAD_COLUMNS: &str = "\"target\", \"load_id\", \"source\", \"sha256\", \"rows\", \"inserted\", \"updated\", \
    \"unchanged\", \"superseded\", \"rejected\", \"loaded_at\"";

/// The column with the format version of a ledger row. Ledgers of the first release lack it.
pub(crate) const VERSION_COLUMN: &str = "version";

/// The purpose of a statement, which determines how its failure is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Checks that the ledger does not have the load yet.
    NotLoaded,
    Copy,
    /// Checks that COPY loaded the expected number of rows.
    CopiedCount,
    /// Checks that no number would be rounded.
    NoRounding,
    /// Checks that no text is Debezium's placeholder, which shows that the rows are flattened changes.
    NoPlaceholders,
    NoNullKeys,
    /// Checks that no two rows have the same key, if there is no version column to choose between them.
    UniqueKeys,
    /// Checks that the target table has the expected number of rows with the loaded keys.
    MergedCount,
    /// Checks that replacing all rows loses none.
    NoLostRows,
    /// Checks that the rows of the target table have distinct keys.
    UniqueTable,
    Other,
}

#[derive(Debug)]
pub(crate) struct Statements {
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) ledger: String,
    pub(crate) has_version_column: bool,
    /// The key columns of a merge; empty for an append.
    pub(crate) key_columns: Vec<String>,
    /// The column that decides which of two rows is newer.
    pub(crate) version_field: Option<String>,
    pub(crate) role: String,
}

/// A load, as it will be recorded in the ledger.
#[derive(Debug)]
pub(crate) struct LedgerEntry<'a> {
    pub(crate) id: &'a str,
    pub(crate) source: &'a str,
    pub(crate) sha256: &'a str,
    pub(crate) rows: u64,
}

impl Statements {
    pub(super) fn quoted_target(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.table))
    }

    pub(super) fn quoted_ledger(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.ledger))
    }

    /// Returns the unquoted name of the target table, as stored in the ledger.
    pub(crate) fn table_name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }

    /// Returns the table's rows in the ledger, as they follow a `FROM`.
    pub(super) fn own_loads(&self) -> String {
        format!("{} WHERE \"target\" = {}", self.quoted_ledger(), literal(&self.table_name()))
    }

    /// Returns the expression for the format version of a row in the ledger.
    pub(super) fn version(&self) -> String {
        if self.has_version_column { quote_identifier(VERSION_COLUMN) } else { "1".to_owned() }
    }

    pub(super) fn create_schema(&self) -> String {
        format!("CREATE SCHEMA IF NOT EXISTS {}", quote_identifier(&self.schema))
    }

    /// Selects the columns of the target table and of the ledger.
    pub(crate) fn select_columns(&self) -> String {
        format!(
            "SELECT table_name, column_name, data_type, numeric_precision, numeric_scale, is_nullable, column_default \
             FROM svv_columns WHERE table_schema = {} AND table_name IN ({}, {}) ORDER BY ordinal_position",
            literal(&self.schema),
            literal(&self.table),
            literal(&self.ledger)
        )
    }

    /// Selects a row if the schema has a table of this name.
    pub(crate) fn select_table(&self, name: &str) -> String {
        let schema = literal(&self.schema);
        let name = literal(name);
        format!("SELECT 1 FROM svv_columns WHERE table_schema = {schema} AND table_name = {name} LIMIT 1")
    }

    /// Selects a row if the target table has one.
    pub(crate) fn select_any_row(&self) -> String {
        format!("SELECT 1 FROM {} LIMIT 1", self.quoted_target())
    }

    /// Selects the kinds of rows that the table of versions has for the target table.
    pub(crate) fn select_version_actions(&self, versions: &str) -> String {
        let schema = quote_identifier(&self.schema);
        let versions = quote_identifier(versions);
        format!(
            "SELECT DISTINCT \"action\" FROM {schema}.{versions} WHERE \"target\" = {}",
            literal(&self.table_name())
        )
    }

    /// Removes the table's loads from the ledger, unless another run has loaded rows meanwhile.
    pub(crate) fn forget_loads(&self) -> [String; 2] {
        let ledger = self.quoted_ledger();
        let name = literal(&self.table_name());
        let target = self.quoted_target();
        let delete =
            format!("DELETE FROM {ledger} WHERE \"target\" = {name} AND NOT EXISTS (SELECT 1 FROM {target})");
        [format!("LOCK TABLE {ledger}"), delete]
    }

    /// Records loads of change records that are applied, unless another run has recorded them.
    pub(crate) fn record_loads(&self, loads: &[Load]) -> Vec<String> {
        let ledger = self.quoted_ledger();
        let insert = |load: &Load| {
            let Load { rows, inserted, updated, unchanged, superseded, .. } = load;
            let [target, id, source, sha256] =
                [&load.target, &load.load_id, &load.source, &load.sha256].map(|text| literal(text));
            format!(
                "INSERT INTO {ledger} ({LOAD_COLUMNS}) SELECT {target}, {id}, {source}, {sha256}, {rows}, {inserted}, {updated}, \
                 {unchanged}, {superseded}, 0, GETDATE() FROM (SELECT COUNT(*) AS n FROM {ledger} \
                 WHERE \"target\" = {target} AND \"load_id\" = {id}) AS a WHERE a.n = 0"
            )
        };
        std::iter::once(format!("LOCK TABLE {ledger}")).chain(loads.iter().map(insert)).collect()
    }

    pub(crate) fn create_ledger(&self) -> String {
        let columns = LEDGER_COLUMNS
            .map(|(name, definition)| format!("{} {definition}", quote_identifier(name)))
            .join(", ");
        format!("CREATE TABLE IF NOT EXISTS {} ({columns})", self.quoted_ledger())
    }

    /// Adds the columns that a ledger of an earlier release lacks.
    pub(crate) fn upgrade_ledger(&self, existing: &[String]) -> Vec<String> {
        let missing_columns =
            LEDGER_COLUMNS.iter().filter(|(name, _)| !existing.iter().any(|column| column == name));
        let add_column = |(name, definition): &(&str, &str)| {
            format!("ALTER TABLE {} ADD COLUMN {} {definition}", self.quoted_ledger(), quote_identifier(name))
        };
        missing_columns.map(add_column).collect()
    }

    /// Selects the table's loads from the ledger: all of them, or only `id`.
    pub(crate) fn select_ledger_entries(&self, id: Option<&str>) -> String {
        let id_filter = id.map_or_default(|id| format!(" AND \"load_id\" = {}", literal(id)));
        let version = self.version();
        format!(
            "SELECT \"load_id\", \"sha256\", \"rows\", \"inserted\", \"updated\", \"superseded\", {version}, \"unchanged\" FROM {} \
             WHERE \"target\" = {}{id_filter}",
            self.quoted_ledger(),
            literal(&self.table_name())
        )
    }

    /// Returns the statements of a load in order, each with its purpose.
    pub(crate) fn load(
        &self,
        entry: &LedgerEntry,
        manifest: &str,
        columns: &[ColumnMapping],
    ) -> Vec<(Step, String)> {
        // The first statement that reads takes the snapshot. The lock comes before it, so that a run that
        // waits here sees what the previous run committed.
        let mut statements = vec![
            (Step::Other, format!("LOCK TABLE {}", self.quoted_ledger())),
            (Step::NotLoaded, self.check_not_loaded(entry)),
        ];
        if entry.rows == 0 {
            statements.push((Step::Other, self.insert_ledger_entry(entry)));
            return statements;
        }

        let staging_columns: Vec<_> = columns
            .iter()
            .map(|column| format!("{} {}", quote_identifier(&column.name), column.staging_type))
            .collect();
        statements.push((
            Step::Other,
            format!("CREATE TEMP TABLE {STAGING_TABLE} ({})", staging_columns.join(", ")),
        ));

        statements.push((Step::Copy, self.copy(manifest)));
        statements.extend(self.check_staged_rows(entry.rows, columns));
        let texts = columns.iter().filter(|column| column.staging_type.starts_with("VARCHAR"));
        let placeholders: Vec<_> =
            texts.map(|column| format!("{} IN ({PLACEHOLDERS})", quote_identifier(&column.name))).collect();
        if !self.key_columns.is_empty() && !placeholders.is_empty() {
            let from_clause = format!("{STAGING_TABLE} WHERE {}", placeholders.join(" OR "));
            statements.push((Step::NoPlaceholders, assertion("COUNT(*) = 0", ROW_COUNT_TEXT, &from_clause)));
        }

        if !self.key_columns.is_empty() && self.version_field.is_none() {
            let keys = self.key_list();
            let from_clause = format!(
                "(SELECT {keys} FROM {STAGING_TABLE} GROUP BY {keys} HAVING COUNT(*) > 1) AS \"twice\""
            );
            statements.push((Step::UniqueKeys, assertion("COUNT(*) = 0", ROW_COUNT_TEXT, &from_clause)));
        }

        statements.push((Step::Other, self.create_converted_table(columns)));
        statements.push((Step::Other, self.insert_ledger_entry(entry)));
        if self.key_columns.is_empty() {
            let column_names = column_list(columns, "");
            statements.push((
                Step::Other,
                format!(
                    "INSERT INTO {} ({column_names}) SELECT {column_names} FROM {CONVERTED_TABLE}",
                    self.quoted_target()
                ),
            ));
        } else {
            statements.push((Step::Other, self.merge(columns)));
            statements.push((Step::MergedCount, self.check_merged_count()));
        }

        statements
    }

    /// Checks that COPY has read `rows` rows, that none of their numbers would be rounded, and that no key is null.
    pub(super) fn check_staged_rows(&self, rows: u64, columns: &[ColumnMapping]) -> Vec<(Step, String)> {
        let is_rounded = |column: &ColumnMapping| {
            Some(format!("{} <> {}", quote_identifier(&column.name), column.round_trip.as_ref()?))
        };
        let is_null = |name: &String| format!("{} IS NULL", quote_identifier(name));
        let faults: [(Step, Vec<_>); 2] = [
            (Step::NoRounding, columns.iter().filter_map(is_rounded).collect()),
            (Step::NoNullKeys, self.key_columns.iter().map(is_null).collect()),
        ];

        let mut checks = vec![(
            Step::CopiedCount,
            assertion(&format!("COUNT(*) = {rows}"), ROW_COUNT_TEXT, STAGING_TABLE),
        )];
        for (step, conditions) in faults.into_iter().filter(|(_, conditions)| !conditions.is_empty()) {
            let bad_rows = format!("{STAGING_TABLE} WHERE {}", conditions.join(" OR "));
            checks.push((step, assertion("COUNT(*) = 0", ROW_COUNT_TEXT, &bad_rows)));
        }
        checks
    }

    /// Checks that the target table has one row for each converted one.
    pub(super) fn check_merged_count(&self) -> String {
        let matching_rows = format!(
            "{} AS t WHERE EXISTS (SELECT 1 FROM {CONVERTED_TABLE} AS s WHERE {})",
            self.quoted_target(),
            self.join_condition("t", "s")
        );
        let counts = format!(
            "(SELECT COUNT(*) AS n FROM {matching_rows}) AS a, (SELECT COUNT(*) AS n FROM {CONVERTED_TABLE}) AS b"
        );
        assertion("a.n = b.n", "CAST(a.n AS VARCHAR) || ' rows'", &counts)
    }

    fn check_not_loaded(&self, entry: &LedgerEntry) -> String {
        let from_clause = format!(
            "{} WHERE \"target\" = {} AND \"load_id\" = {}",
            self.quoted_ledger(),
            literal(&self.table_name()),
            literal(entry.id)
        );
        assertion("COUNT(*) = 0", "'loaded already'", &from_clause)
    }

    pub(crate) fn copy(&self, manifest: &str) -> String {
        let role = if self.role == "default" { "default".to_owned() } else { literal(&self.role) };
        format!("COPY {STAGING_TABLE} FROM {} IAM_ROLE {role} FORMAT AS PARQUET MANIFEST", literal(manifest))
    }

    /// Creates the table of converted rows. With a version column, it keeps only the newest row of each key.
    fn create_converted_table(&self, columns: &[ColumnMapping]) -> String {
        let select_item = |column: &ColumnMapping| {
            let name = quote_identifier(&column.name);
            match &column.conversion {
                Some(converted) => format!("{converted} AS {name}"),
                None => name,
            }
        };
        let select_list = columns.iter().map(select_item).collect::<Vec<_>>().join(", ");

        let Some(version_column) = self.version_field.as_ref().filter(|_| !self.key_columns.is_empty())
        else {
            return format!(
                "CREATE TEMP TABLE {CONVERTED_TABLE} AS SELECT {select_list} FROM {STAGING_TABLE}"
            );
        };

        format!(
            "CREATE TEMP TABLE {CONVERTED_TABLE} AS SELECT {} FROM (SELECT {select_list}, ROW_NUMBER() OVER (PARTITION BY {} \
             ORDER BY {} DESC NULLS LAST) AS {RANK_COLUMN} FROM {STAGING_TABLE}) AS \"all\" WHERE {RANK_COLUMN} = 1",
            column_list(columns, ""),
            self.key_list(),
            quote_identifier(version_column)
        )
    }

    /// Inserts the load into the ledger, naming only the columns that every release has. It must precede the
    /// merge, after which inserts and updates cannot be told apart.
    fn insert_ledger_entry(&self, entry: &LedgerEntry) -> String {
        let LedgerEntry { id, source, sha256, rows } = entry;
        let literals = [&*self.table_name(), id, source, sha256].map(literal).join(", ");
        // The counts are inserted, updated, unchanged and superseded. `a.n` is the number of converted rows, and `b.n`
        // that of those whose key exists.
        let (counts, from_clause) = if self.key_columns.is_empty() || *rows == 0 {
            (format!("{rows}, 0, 0, 0"), String::new())
        } else {
            let existing_rows =
                format!("{} AS t WHERE {}", self.quoted_target(), self.join_condition("t", "s"));
            let existing_rows =
                format!("{CONVERTED_TABLE} AS s WHERE EXISTS (SELECT 1 FROM {existing_rows})");
            let from_clause = format!(
                " FROM (SELECT COUNT(*) AS n FROM {CONVERTED_TABLE}) AS a, (SELECT COUNT(*) AS n FROM {existing_rows}) AS b"
            );
            (format!("a.n - b.n, b.n, 0, {rows} - a.n"), from_clause)
        };
        format!(
            "INSERT INTO {} ({LOAD_COLUMNS}) SELECT {literals}, {rows}, {counts}, 0, GETDATE(){from_clause}",
            self.quoted_ledger()
        )
    }

    /// Merges the converted rows into the target table. Redshift's `MERGE` requires both branches, and allows
    /// neither conditions in them nor an alias for the target.
    pub(super) fn merge(&self, columns: &[ColumnMapping]) -> String {
        let non_key_columns = columns.iter().filter(|column| !self.key_columns.contains(&column.name));
        let mut assignments: Vec<_> = non_key_columns.map(|column| quote_identifier(&column.name)).collect();
        if assignments.is_empty() {
            assignments.push(quote_identifier(&self.key_columns[0]));
        }

        let assignments =
            assignments.into_iter().map(|name| format!("{name} = s.{name}")).collect::<Vec<_>>().join(", ");
        format!(
            "MERGE INTO {} USING {CONVERTED_TABLE} AS s ON {} WHEN MATCHED THEN UPDATE SET {assignments} \
             WHEN NOT MATCHED THEN INSERT ({}) VALUES ({})",
            self.quoted_target(),
            self.join_condition(&quote_identifier(&self.table), "s"),
            column_list(columns, ""),
            column_list(columns, "s.")
        )
    }

    pub(super) fn key_list(&self) -> String {
        self.key_columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn join_condition(&self, left: &str, right: &str) -> String {
        let equality = |name: &String| format!("{left}.{0} = {right}.{0}", quote_identifier(name));
        self.key_columns.iter().map(equality).collect::<Vec<_>>().join(" AND ")
    }
}

/// Selects the first five errors of a failed COPY.
pub(crate) fn select_load_errors(query_id: i64) -> String {
    format!(
        "SELECT file_name, line_number, column_name, error_code, error_message FROM sys_load_error_detail \
         WHERE query_id = {query_id} ORDER BY start_time LIMIT 5"
    )
}

pub(super) fn column_list(columns: &[ColumnMapping], prefix: &str) -> String {
    columns
        .iter()
        .map(|column| format!("{prefix}{}", quote_identifier(&column.name)))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Extracts the row count from the error of a failed check. Returns `None` if Redshift does not quote the
/// text.
pub(crate) fn parse_row_count(message: &str) -> Option<u64> {
    let message_prefix = &message[..message.find(" rows")?];
    let digits_start =
        message_prefix.len() - message_prefix.bytes().rev().take_while(u8::is_ascii_digit).count();
    message_prefix[digits_start..].parse().ok()
}

/// Formats a SQL string literal. Unlike `PostgreSQL`, Redshift treats a backslash as an escape, so it is
/// written as `CHR(92)`.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''").replace('\\', "' || CHR(92) || '"))
}

#[cfg(test)]
mod tests {
    use super::Step::{CopiedCount, Copy, MergedCount, NoNullKeys, NotLoaded, Other, UniqueKeys};
    use super::*;

    fn columns() -> Vec<ColumnMapping> {
        let column = |name: &str, conversion: Option<&str>| ColumnMapping {
            name: name.into(),
            staging_type: "BIGINT".into(),
            conversion: conversion.map(str::to_owned),
            round_trip: None,
        };
        vec![column("id", None), column("a\"); EVIL; --", Some("X"))]
    }

    fn load(key: &[&str], version_field: Option<&str>, rows: u64) -> Vec<(Step, String)> {
        let sql = Statements {
            schema: "s".into(),
            table: "t\"; EVIL".into(),
            ledger: "loads".into(),
            has_version_column: true,
            key_columns: key.iter().map(|&name| name.to_owned()).collect(),
            version_field: version_field.map(str::to_owned),
            role: "default".into(),
        };
        sql.load(&LedgerEntry { id: "x' OR '1\\'", source: "l", sha256: "", rows }, "s3://b/m", &columns())
    }

    #[test]
    fn quotes_hostile_identifiers_and_literals() {
        for (_, statement) in load(&["id"], Some("a\"); EVIL; --"), 5) {
            let without_literals: String = statement.split('\'').step_by(2).collect();
            let unquoted_sql: String = without_literals.split('"').step_by(2).collect();
            assert!(!unquoted_sql.contains("EVIL"), "{statement}");
            assert!(!statement.contains('\\'), "{statement}");
        }
    }

    #[test]
    fn locks_and_checks_the_ledger_before_copying() {
        let steps: Vec<_> = load(&["id"], None, 5).into_iter().map(|(step, _)| step).collect();
        assert_eq!(
            steps,
            [
                Other,
                NotLoaded,
                Other,
                Copy,
                CopiedCount,
                NoNullKeys,
                UniqueKeys,
                Other,
                Other,
                Other,
                MergedCount
            ]
        );
        assert!(load(&[], None, 5)[0].1.starts_with("LOCK"));
        assert_eq!(load(&[], None, 0).len(), 3, "no rows, no file: COPY would fail");
    }

    #[test]
    fn parses_the_row_count_of_a_failed_check() {
        assert_eq!(parse_row_count(r#"invalid input syntax for type integer: "7500 rows""#), Some(7500));
        assert_eq!(
            parse_row_count("Invalid digit, Value ' ', Pos 4, Type: Integer context: 12 rows query: 7"),
            Some(12)
        );
        assert_eq!(parse_row_count("division by zero"), None);
        assert_eq!(parse_row_count("no rows"), None);
    }
}
