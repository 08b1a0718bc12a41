//! Builds the SQL statements of a load into `PostgreSQL`.

use database::load::{Column, Target, ValueType, quote_identifier, quote_literal};

pub(super) const STAGING_TABLE: &str = "pg_temp.\"bareplane_staging\"";

#[derive(Debug)]
pub(crate) struct Statements {
    /// The quoted name of the target table.
    target: String,
    /// The unquoted name of the target table, as stored in the ledger.
    table_name: String,
    /// The quoted name of the ledger table.
    ledger: String,
    columns: Vec<Column>,
    /// The key columns of a merge; empty for an append.
    key_columns: Vec<String>,
    /// For each column of a merge, whether only some rows lack it, and whether all rows do.
    sometimes_missing: Vec<bool>,
    always_missing: Vec<bool>,
    is_partitioned: bool,
    /// The names of the staging table's extra columns: the input line number, the numbers of the columns that
    /// the row lacks, and the original row in case it is rejected for lacking them.
    line_column: String,
    missing_column: String,
    row_column: String,
}

impl Statements {
    pub(crate) fn new(target: &Target, ledger: &str, columns: Vec<Column>, key: &[String]) -> Self {
        let unused_name = |name: &str| {
            let mut name = name.to_owned();
            while target.columns.iter().any(|column| column.name == name) {
                name.insert(0, '_');
            }
            name
        };
        Self {
            target: format!("{}.{}", quote_identifier(&target.schema), quote_identifier(&target.table)),
            table_name: format!("{}.{}", target.schema, target.table),
            ledger: format!("{}.{}", quote_identifier(&target.schema), quote_identifier(ledger)),
            sometimes_missing: vec![false; columns.len()],
            always_missing: vec![false; columns.len()],
            columns,
            key_columns: key.to_vec(),
            is_partitioned: target.is_partitioned,
            line_column: unused_name("_line"),
            missing_column: unused_name("_lacks"),
            row_column: unused_name("_row"),
        }
    }

    /// Records which columns any row of a merge had or lacked. Columns that no row had are not written.
    pub(crate) fn set_column_presence(&mut self, ever_present: &[bool], ever_missing: &[bool]) {
        self.always_missing = ever_present.iter().map(|is_present| !is_present).collect();
        self.sometimes_missing = ever_present
            .iter()
            .zip(ever_missing)
            .map(|(is_present, is_missing)| *is_present && *is_missing)
            .collect();
    }

    /// Replaces the columns by the same ones with other types, and new ones at the end.
    pub(crate) fn set_columns(&mut self, columns: Vec<Column>) {
        self.sometimes_missing.resize(columns.len(), false);
        self.always_missing.resize(columns.len(), false);
        self.columns = columns;
    }

    pub(crate) fn alter_staging(action: &str) -> String {
        format!("ALTER TABLE {STAGING_TABLE} {action}")
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Takes the advisory lock that serializes loads into the table.
    pub(crate) fn lock_table(&self) -> String {
        advisory_lock(&format!("load {}", self.table_name))
    }

    /// Takes the advisory lock for creating the ledger. `IF NOT EXISTS` alone is not safe against concurrent
    /// creation.
    pub(crate) fn lock_ledger(&self) -> String {
        advisory_lock(&format!("ledger {}", self.ledger))
    }

    /// Selects the names of the ledger's columns. The result is empty if there is no ledger.
    pub(crate) fn select_ledger_columns(&self) -> String {
        format!(
            "SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid = pg_catalog.to_regclass({}) \
             AND attnum > 0 AND NOT attisdropped",
            quote_literal(&self.ledger)
        )
    }

    pub(crate) fn create_ledger(&self) -> String {
        let columns = LEDGER_COLUMNS.map(|(name, definition)| format!("{name} {definition}")).join(", ");
        format!("CREATE TABLE IF NOT EXISTS {} ({columns}, PRIMARY KEY (target, load_id))", self.ledger)
    }

    /// Adds the columns that a ledger of an earlier release lacks; `None` if it has them all.
    pub(crate) fn upgrade_ledger(&self, existing: &[String]) -> Option<String> {
        let missing_columns =
            LEDGER_COLUMNS.iter().filter(|(name, _)| !existing.iter().any(|column| column == name));
        let add_clauses: Vec<_> = missing_columns
            .map(|(name, definition)| format!("ADD COLUMN IF NOT EXISTS {name} {definition}"))
            .collect();
        if add_clauses.is_empty() {
            return None;
        }
        Some(format!("ALTER TABLE {} {}", self.ledger, add_clauses.join(", ")))
    }

    /// Selects a load from the ledger, which may not have the `version` column yet.
    pub(crate) fn select_ledger_entry(&self, load_id: &str) -> String {
        format!(
            "SELECT sha256, rows, inserted, updated, unchanged, superseded, rejected, \
             pg_catalog.to_jsonb(l) ->> 'version', source FROM {} l WHERE target = {} AND load_id = {}",
            self.ledger,
            quote_literal(&self.table_name),
            quote_literal(load_id)
        )
    }

    /// Inserts a load into the ledger. Names only the columns that every release has, so that two releases
    /// can load side by side; the others have defaults.
    pub(crate) fn insert_ledger_entry(&self, load: &streaming_records::Load) -> String {
        let streaming_records::Load { rows, inserted, updated, unchanged, superseded, rejected, .. } = load;
        let literals =
            [&self.table_name, &load.load_id, &load.source, &load.sha256].map(|text| quote_literal(text));
        format!(
            "INSERT INTO {} (target, load_id, source, sha256, rows, inserted, updated, unchanged, superseded, rejected) \
             VALUES ({}, {rows}, {inserted}, {updated}, {unchanged}, {superseded}, {rejected})",
            self.ledger,
            literals.join(", ")
        )
    }

    /// Creates the staging table, with the columns that are loaded.
    pub(crate) fn create_staging(&self) -> String {
        let extra_columns = if self.key_columns.is_empty() {
            String::new()
        } else {
            let [line, missing, row] = self.extra_columns();
            format!(", 0::bigint AS {line}, NULL::smallint[] AS {missing}, NULL::text AS {row}")
        };
        format!(
            "CREATE TEMP TABLE \"bareplane_staging\" ON COMMIT DROP AS SELECT {}{extra_columns} FROM {} WITH NO DATA",
            self.column_list(""),
            self.target
        )
    }

    /// Starts the COPY, into the staging table or directly into the target table.
    pub(crate) fn copy(&self, is_staged: bool) -> String {
        match (is_staged, self.key_columns.is_empty()) {
            (false, _) => format!("COPY {} ({}) FROM STDIN", self.target, self.column_list("")),
            (true, true) => format!("COPY {STAGING_TABLE} ({}) FROM STDIN", self.column_list("")),
            (true, false) => {
                format!(
                    "COPY {STAGING_TABLE} ({}, {}) FROM STDIN",
                    self.column_list(""),
                    self.extra_columns().join(", ")
                )
            }
        }
    }

    /// Inserts the staged rows into the target table.
    pub(crate) fn append(&self) -> String {
        let column_list = self.column_list("");
        format!(
            "INSERT INTO {} ({column_list}) {}SELECT {column_list} FROM {STAGING_TABLE}",
            self.target,
            self.overriding_clause()
        )
    }

    /// Returns the clause that lets an `INSERT` set identity columns, if one is loaded.
    fn overriding_clause(&self) -> &'static str {
        let has_identity = self.loaded_columns().any(|column| column.is_identity);
        if has_identity { "OVERRIDING SYSTEM VALUE " } else { "" }
    }

    /// Returns 1 if a row that lacks a column shares its key with another staged row, and otherwise 0. `None`
    /// if no column is missing from only some rows.
    pub(crate) fn count_partial_duplicates(&self) -> Option<String> {
        let [_, missing, _] = self.extra_columns();
        let keys = self.key_list();
        let query = || {
            format!(
                "SELECT count(*) FROM (SELECT FROM {STAGING_TABLE} GROUP BY {keys} \
                 HAVING count(*) > 1 AND bool_or({missing} IS NOT NULL) LIMIT 1) k"
            )
        };
        self.sometimes_missing.contains(&true).then(query)
    }

    /// Fills each missing column of a staged row from the latest earlier row with the same key that has it.
    pub(crate) fn fill_from_earlier_rows(&self) -> Vec<String> {
        let [line, missing, _] = self.extra_columns();
        let keys = self.key_list();
        let fill_column = |(name, number): (String, usize)| {
            format!(
                "UPDATE {STAGING_TABLE} s SET {name} = e.{name}, {missing} = array_remove(s.{missing}, {number}::smallint) \
                 FROM (SELECT {keys}, max({line}) AS {line} FROM {STAGING_TABLE} WHERE {missing} IS NULL OR {number} <> ALL ({missing}) \
                 GROUP BY {keys}) g JOIN {STAGING_TABLE} e ON e.{line} = g.{line} \
                 WHERE {} AND {number} = ANY (s.{missing}) AND s.{line} > g.{line}",
                self.join_condition("s", "g")
            )
        };
        self.partly_missing_columns().map(fill_column).collect()
    }

    /// Fills the columns that staged rows still lack from the target table, since a missing field is not
    /// null. Locks those target rows until the transaction ends.
    pub(crate) fn fill_from_target(&self) -> Option<String> {
        let [_, missing, _] = self.extra_columns();
        let set: Vec<_> = self
            .partly_missing_columns()
            .map(|(name, number)| {
                format!("{name} = CASE WHEN {number} = ANY (s.{missing}) THEN t.{name} ELSE s.{name} END")
            })
            .collect();

        let select_items: Vec<_> =
            self.partly_missing_columns().map(|(name, _)| format!(", t.{name}")).collect();
        let keys: Vec<_> =
            self.key_columns.iter().map(|name| format!("t.{}", quote_identifier(name))).collect();
        if !self.has_missing_columns() {
            return None;
        }

        Some(format!(
            "UPDATE {STAGING_TABLE} s SET {}{missing} = NULL FROM (SELECT {}{} FROM {} t JOIN {STAGING_TABLE} l ON {} \
                 WHERE l.{missing} IS NOT NULL FOR UPDATE OF t) t WHERE s.{missing} IS NOT NULL AND {}",
            set.iter().map(|set| format!("{set}, ")).collect::<String>(),
            keys.join(", "),
            select_items.concat(),
            self.target,
            self.join_condition("t", "l"),
            self.join_condition("s", "t")
        ))
    }

    /// Deletes the new staged rows that lack a `NOT NULL` column, and returns the line, column number and
    /// text of each.
    pub(crate) fn delete_incomplete_rows(&self) -> Option<String> {
        let [line, missing, row] = self.extra_columns();
        let required_columns = self.columns.iter().enumerate().filter(|(index, column)| {
            column.not_null
                && !(column.has_default && self.always_missing[*index])
                && (self.always_missing[*index] || self.sometimes_missing[*index])
        });
        let column_numbers: Vec<_> = required_columns.map(|(index, _)| (index + 1).to_string()).collect();
        let column_numbers = column_numbers.join(", ");
        if column_numbers.is_empty() {
            return None;
        }

        Some(format!(
            "WITH short AS (DELETE FROM {STAGING_TABLE} WHERE {missing} && ARRAY[{column_numbers}]::smallint[] RETURNING *) \
                 SELECT {line}, (SELECT min(n) FROM unnest({missing}) n WHERE n IN ({column_numbers})), {row} FROM short ORDER BY {line}"
        ))
    }

    /// Whether any row lacks any column.
    fn has_missing_columns(&self) -> bool {
        self.sometimes_missing.iter().chain(&self.always_missing).any(|is_missing| *is_missing)
    }

    /// Returns the quoted name and 1-based number of each column that only some rows lack.
    fn partly_missing_columns(&self) -> impl Iterator<Item = (String, usize)> {
        let columns = self.columns.iter().zip(&self.sometimes_missing).enumerate();
        columns
            .filter(|(_, (_, is_missing))| **is_missing)
            .map(|(index, (column, _))| (quote_identifier(&column.name), index + 1))
    }

    fn loaded_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .zip(&self.always_missing)
            .filter(|(_, is_absent)| !**is_absent)
            .map(|(column, _)| column)
    }

    /// Returns the quoted names of the staging table's extra columns.
    fn extra_columns(&self) -> [String; 3] {
        [&self.line_column, &self.missing_column, &self.row_column].map(|name| quote_identifier(name))
    }

    /// Counts the staged rows whose key exists in the target table. Needed only for a partitioned table,
    /// whose merge cannot report which rows were new.
    pub(crate) fn count_existing_keys(&self) -> Option<String> {
        let join_condition = self.join_condition("s", "t");
        let query = || {
            format!(
                "SELECT count(*) FROM {STAGING_TABLE} s WHERE EXISTS (SELECT FROM {} t WHERE {join_condition})",
                self.target
            )
        };
        self.is_partitioned.then(query)
    }

    /// Updates the statistics of the new staging table, so that the planner knows its size.
    pub(crate) fn analyze_staging() -> String {
        format!("ANALYZE {STAGING_TABLE}")
    }

    /// Deletes all staged rows but the last of each key. Each row is compared only with that last row,
    /// because a key may have many rows.
    pub(crate) fn delete_superseded(&self) -> String {
        let line = quote_identifier(&self.line_column);
        let keys = self.key_list();
        format!(
            "DELETE FROM {STAGING_TABLE} a USING (SELECT {keys}, max({line}) AS {line} FROM {STAGING_TABLE} GROUP BY {keys}) b \
             WHERE {} AND a.{line} < b.{line}",
            self.join_condition("a", "b")
        )
    }

    /// Upserts the staged rows, and returns the numbers of inserted and updated rows. For a partitioned
    /// table, the first number is their sum.
    pub(crate) fn merge(&self) -> String {
        // Key and identity columns are never updated.
        let updatable_columns = || {
            self.loaded_columns()
                .filter(|column| !self.key_columns.contains(&column.name) && !column.is_identity)
        };
        let action = if updatable_columns().next().is_none() {
            "DO NOTHING".to_owned()
        } else {
            let assignments = updatable_columns().map(|column| {
                let name = quote_identifier(&column.name);
                format!("{name} = excluded.{name}")
            });
            let row_expression = |alias: &str| {
                let values = updatable_columns()
                    .map(|column| comparable_expression(alias, column))
                    .collect::<Vec<_>>();
                format!("ROW({})", values.join(", "))
            };

            format!(
                "DO UPDATE SET {} WHERE {} IS DISTINCT FROM {}",
                assignments.collect::<Vec<_>>().join(", "),
                row_expression("t"),
                row_expression("excluded")
            )
        };

        let column_list: Vec<_> =
            self.loaded_columns().map(|column| quote_identifier(&column.name)).collect();
        let column_list = column_list.join(", ");
        let keys = self.key_list();

        // Up to version 15, a statement on a partitioned table cannot return `xmax`.
        let is_inserted = if self.is_partitioned { "true" } else { "t.xmax = 0" };
        format!(
            "WITH merged AS (INSERT INTO {} AS t ({column_list}) {}SELECT {column_list} FROM {STAGING_TABLE} ORDER BY {keys} ON CONFLICT ({keys}) {action} \
             RETURNING ({is_inserted}) AS fresh) SELECT count(*) FILTER (WHERE fresh), count(*) FILTER (WHERE NOT fresh) FROM merged",
            self.target,
            self.overriding_clause(),
        )
    }

    /// Updates the rows of `table` that differ from their staged row by deleting and inserting them, so that they can
    /// exchange the values of a unique index. The sort makes the server delete all before it inserts one.
    pub(crate) fn replace_rows(&self, table: &Target) -> String {
        let is_updated = |column: &Column| {
            !column.is_identity && self.loaded_columns().any(|loaded| loaded.name == column.name)
        };
        let columns = || table.columns.iter().filter(|column| !column.is_generated);
        let list = |item: &dyn Fn(&Column) -> Option<String>| {
            columns().filter_map(item).collect::<Vec<_>>().join(", ")
        };
        let row = |alias| {
            list(&|column| if is_updated(column) { Some(comparable_expression(alias, column)) } else { None })
        };

        format!(
            "WITH o AS (DELETE FROM {0} t USING {STAGING_TABLE} s WHERE {1} AND ROW({2}) IS DISTINCT FROM ROW({3}) RETURNING t.*) \
             INSERT INTO {0} ({4}) OVERRIDING SYSTEM VALUE SELECT {5} FROM o JOIN {STAGING_TABLE} s ON {6} ORDER BY pg_catalog.random()",
            self.target,
            self.join_condition("s", "t"),
            row("t"),
            row("s"),
            list(&|column| Some(quote_identifier(&column.name))),
            list(&|column| Some(format!(
                "{}.{}",
                if is_updated(column) { "s" } else { "o" },
                quote_identifier(&column.name)
            ))),
            self.join_condition("s", "o")
        )
    }

    /// Returns the condition that a staged row has the key of another row, staged or stored, with another `source_key`.
    /// `None` if the rows lack a column of that.
    pub(crate) fn has_collision(&self, source_key: &[String]) -> Option<String> {
        let is_loaded = |name: &String| self.loaded_columns().any(|column| column.name == *name);
        let names = || source_key.iter().map(|name| quote_identifier(name));
        let differs = names().map(|name| format!("s.{name} <> t.{name}")).collect::<Vec<_>>().join(" OR ");
        if !source_key.iter().all(is_loaded) {
            return None;
        }

        Some(format!(
            "EXISTS (SELECT FROM {STAGING_TABLE} GROUP BY {} HAVING count(DISTINCT ROW({})) > 1) \
                 OR EXISTS (SELECT FROM {STAGING_TABLE} s JOIN {} t ON {} WHERE {differs})",
            self.key_list(),
            names().collect::<Vec<_>>().join(", "),
            self.target,
            self.join_condition("s", "t")
        ))
    }

    /// Returns the condition that the table has a key that is not staged. Without a key, rows are compared in `names`.
    pub(crate) fn has_unstaged_rows(&self, names: &[String]) -> String {
        let (names, except) = if self.key_columns.is_empty() {
            (names, "EXCEPT ALL")
        } else {
            (&self.key_columns[..], "EXCEPT")
        };
        let columns = self.columns.iter().filter(|column| names.contains(&column.name));
        let values = columns.map(|column| comparable_expression("r", column)).collect::<Vec<_>>().join(", ");

        format!(
            "EXISTS (SELECT {values} FROM {} r {except} SELECT {values} FROM {STAGING_TABLE} r)",
            self.target
        )
    }

    /// Counts the staged rows whose key is not in the target table.
    pub(crate) fn count_missing_keys(&self) -> String {
        format!(
            "SELECT count(*) FROM {STAGING_TABLE} s WHERE NOT EXISTS (SELECT FROM {} t WHERE {})",
            self.target,
            self.join_condition("s", "t")
        )
    }

    /// Selects a row if the table has a unique index on exactly the key columns.
    pub(crate) fn select_unique_index(&self) -> String {
        let key_literals =
            self.key_columns.iter().map(|name| quote_literal(name)).collect::<Vec<_>>().join(", ");
        format!(
            "SELECT 1 FROM pg_catalog.pg_index i WHERE i.indrelid = {}::pg_catalog.regclass AND i.indisunique \
             AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL AND ARRAY(SELECT a.attname::text \
             FROM pg_catalog.pg_attribute a WHERE a.attrelid = i.indrelid \
             AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]) ORDER BY 1) = \
             ARRAY(SELECT unnest(ARRAY[{key_literals}]::text[]) ORDER BY 1)",
            quote_literal(&self.target)
        )
    }

    /// Returns the statements of a load in order, for the plan.
    pub(crate) fn plan(&self, is_staged: bool) -> Vec<String> {
        let mut statements = Vec::new();
        if is_staged {
            statements.push(self.create_staging());
        }

        statements.push(self.copy(is_staged));
        if !self.key_columns.is_empty() {
            statements.push(Self::analyze_staging());
            statements.extend(self.fill_from_earlier_rows());
            statements.push(self.delete_superseded());
            statements.extend(
                self.fill_from_target()
                    .into_iter()
                    .chain(self.delete_incomplete_rows())
                    .chain(self.count_existing_keys()),
            );
            statements.extend([self.merge(), self.count_missing_keys()]);
        } else if is_staged {
            statements.push(self.append());
        }

        statements
    }

    fn column_list(&self, prefix: &str) -> String {
        let names = self.columns.iter().map(|column| format!("{prefix}{}", quote_identifier(&column.name)));
        names.collect::<Vec<_>>().join(", ")
    }

    fn key_list(&self) -> String {
        self.key_columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
    }

    fn join_condition(&self, left: &str, right: &str) -> String {
        let equality = |name: &String| {
            let name = quote_identifier(name);
            format!("{left}.{name} = {right}.{name}")
        };
        self.key_columns.iter().map(equality).collect::<Vec<_>>().join(" AND ")
    }
}

/// The ledger's columns. Later releases add theirs at the end, with a default.
const LEDGER_COLUMNS: [(&str, &str); 12] = [
    ("target", "text NOT NULL"),
    ("load_id", "text NOT NULL"),
    ("source", "text NOT NULL"),
    ("sha256", "text NOT NULL"),
    ("rows", "bigint NOT NULL"),
    ("inserted", "bigint NOT NULL"),
    ("updated", "bigint NOT NULL"),
    ("unchanged", "bigint NOT NULL"),
    ("superseded", "bigint NOT NULL"),
    ("rejected", "bigint NOT NULL"),
    ("loaded_at", "timestamptz NOT NULL DEFAULT now()"),
    ("version", "integer NOT NULL DEFAULT 1"),
];

/// Waits for the advisory lock with this name, and holds it until the transaction ends.
fn advisory_lock(name: &str) -> String {
    let name = quote_literal(&format!("bareplane {name}"));
    format!("SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended({name}, 0))")
}

/// Returns an expression by which a column can be compared. Types that may lack an equality operator are
/// cast.
fn comparable_expression(alias: &str, column: &Column) -> String {
    let name = quote_identifier(&column.name);
    match column.value_type {
        ValueType::Json => format!("{alias}.{name}::jsonb"),
        ValueType::Other => format!("{alias}.{name}::text"),
        _ => format!("{alias}.{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, column_type: ValueType) -> Column {
        Column {
            name: name.into(),
            sql_type: String::new(),
            value_type: column_type,
            is_array: false,
            not_null: false,
            has_default: false,
            is_generated: false,
            is_identity: false,
        }
    }

    fn sql(names: &[&str], key: &[&str]) -> Statements {
        let columns: Vec<_> = names.iter().map(|name| column(name, ValueType::Text(None))).collect();
        let target = Target {
            schema: "s".into(),
            table: "t\"; EVIL".into(),
            columns: columns.clone(),
            is_partitioned: false,
        };
        let key: Vec<_> = key.iter().map(|&name| name.to_owned()).collect();
        Statements::new(&target, "loads", columns, &key)
    }

    #[test]
    fn quotes_hostile_identifiers_and_literals() {
        let hostile_name = "a\"); EVIL x; --";
        let sql = sql(&[hostile_name, "b'"], &[hostile_name]);
        for statement in sql.plan(true) {
            let unquoted_sql: String = statement.split('"').step_by(2).collect();
            assert!(!unquoted_sql.contains("EVIL"), "{statement}");
        }
        assert!(sql.select_ledger_entry("x' OR '1").contains("load_id = 'x'' OR ''1'"));
    }

    #[test]
    fn upgrade_adds_only_the_missing_ledger_columns() {
        let sql = sql(&["a"], &[]);
        let all_columns: Vec<_> = LEDGER_COLUMNS.iter().map(|(name, _)| (*name).to_owned()).collect();
        assert_eq!(sql.upgrade_ledger(&all_columns), None);
        assert_eq!(
            sql.upgrade_ledger(&all_columns[..11]).as_deref(),
            Some("ALTER TABLE \"s\".\"loads\" ADD COLUMN IF NOT EXISTS version integer NOT NULL DEFAULT 1")
        );
    }

    #[test]
    fn the_line_column_avoids_the_names_of_table_columns() {
        assert!(sql(&["_line", "__line"], &["_line"]).create_staging().contains("0::bigint AS \"___line\""));
    }

    #[test]
    fn merges_a_table_that_has_only_key_columns() {
        assert!(sql(&["a"], &["a"]).merge().contains("ON CONFLICT (\"a\") DO NOTHING"));
    }

    #[test]
    fn compares_each_row_only_with_the_last_of_its_key() {
        assert_eq!(
            sql(&["a", "b"], &["a"]).delete_superseded(),
            "DELETE FROM pg_temp.\"bareplane_staging\" a USING (SELECT \"a\", max(\"_line\") AS \"_line\" \
             FROM pg_temp.\"bareplane_staging\" GROUP BY \"a\") b WHERE a.\"a\" = b.\"a\" AND a.\"_line\" < b.\"_line\""
        );
    }

    #[test]
    fn casts_types_without_equality_for_comparison() {
        assert_eq!(comparable_expression("t", &column("j", ValueType::Json)), "t.\"j\"::jsonb");
        assert_eq!(comparable_expression("t", &column("p", ValueType::Other)), "t.\"p\"::text");
    }
}
