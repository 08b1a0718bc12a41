//! Builds the statements that apply changes, in the SQL that PostgreSQL and Redshift share.
//!
//! The staging table has the columns `c0`, `c1`, … for those of the target table, `b0`, `b1`, … for the key of a
//! row to copy unchanged columns from, and the text columns `key`, `version`, `action` and `flags`.

use std::collections::BTreeSet;

use database::load::quote_identifier;

pub(crate) const STAGING_TABLE: &str = "\"bareplane_changes\"";

/// The values of `action`, in the staging table and in the table of versions.
pub(super) const UPSERT: char = 'u';
pub(super) const DELETE: char = 'd';

/// The characters of `flags`, one for each column: the row has it, lacks it, or copies it from its base row.
pub(super) const GIVEN: u8 = b'v';
pub(super) const MISSING: u8 = b'm';
pub(super) const COPIED: u8 = b'b';

/// The most sets of columns that get an `INSERT` of their own, in which a missing column has its default.
const MAX_INSERTS: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) sql: String,
    /// Set if the statement is an assertion.
    pub(crate) check: Option<Check>,
    /// The statement to run instead, if this one violates a unique index.
    pub(crate) fallback: Option<String>,
}

/// The condition of an assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// No other run has applied changes since this one read the state.
    SameState,
    /// The table has exactly the rows that were written.
    Counts,
}

impl From<String> for Statement {
    fn from(sql: String) -> Self {
        Self { sql, check: None, fallback: None }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TableColumn {
    pub(crate) name: String,
    pub(crate) is_identity: bool,
    pub(crate) notation: Notation,
}

/// The way in which a record writes the values of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notation {
    /// A number or a boolean.
    Bare,
    Timestamp,
    Text,
}

/// The unique indexes of a table besides that of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherIndexes {
    None,
    /// Rows may be deleted and inserted again, so that they can exchange their values.
    Replaceable,
    /// Deleting a row would affect the rows that refer to it.
    Referenced,
}

/// The target table and the table of versions.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    /// The prefix of error messages.
    pub(crate) context: String,
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) ledger: String,
    /// Empty while the table does not exist.
    pub(crate) columns: Vec<TableColumn>,
    pub(crate) key_columns: Vec<String>,
    /// The key that the source declares, if it declares its columns.
    pub(crate) source_key: Option<Vec<String>>,
    pub(crate) other_indexes: OtherIndexes,
    /// Whether a field also goes to a column whose name differs in case.
    pub(crate) ignores_case: bool,
    /// Formats a string literal.
    pub(crate) literal: fn(&str) -> String,
}

impl Layout {
    pub(crate) fn table_name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }

    /// Returns the unquoted name of the table of versions. It is in the schema of the target table.
    pub(crate) fn versions_name(&self) -> String {
        format!("{}_keys", self.ledger)
    }

    pub(crate) fn versions(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.versions_name()))
    }

    pub(crate) fn target(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.table))
    }

    fn find<'a>(&self, mut names: impl Iterator<Item = &'a String> + Clone, field: &str) -> Option<usize> {
        let ignoring_case = |name: &String| self.ignores_case && name.to_lowercase() == field.to_lowercase();
        names.clone().position(|name| name == field).or_else(|| names.position(ignoring_case))
    }

    pub(crate) fn column_index(&self, field: &str) -> Option<usize> {
        self.find(self.columns.iter().map(|column| &column.name), field)
    }

    pub(super) fn key_index(&self, field: &str) -> Option<usize> {
        self.find(self.key_columns.iter(), field)
    }

    /// Returns the name of each column of the staging table, and the index of the column whose type it has. Those
    /// without are text.
    pub(crate) fn staging_columns(&self) -> Vec<(String, Option<usize>)> {
        let values = (0..self.columns.len()).map(|index| (format!("c{index}"), Some(index)));
        let base_key = self.key_indices().enumerate().map(|(n, index)| (format!("b{n}"), Some(index)));
        let texts = ["key", "version", "action", "flags"].map(|name| (name.to_owned(), None));
        values.chain(base_key).chain(texts).collect()
    }

    pub(crate) fn key_indices(&self) -> impl Iterator<Item = usize> {
        self.key_columns.iter().filter_map(|name| self.column_index(name))
    }

    fn column(&self, index: usize) -> String {
        quote_identifier(&self.columns[index].name)
    }

    /// Returns the condition that a row of `table` has the key of a staged row.
    fn has_staged_key(&self, table: &str) -> String {
        let equality = |index| format!("{table}.{} = {STAGING_TABLE}.c{index}", self.column(index));
        self.key_indices().map(equality).collect::<Vec<_>>().join(" AND ")
    }

    /// Returns the condition that selects this table's rows in the table of versions.
    fn is_own(&self) -> String {
        format!("\"target\" = {}", (self.literal)(&self.table_name()))
    }

    /// Returns the condition that selects the row with the state, whose `key` is the table's name. In all other rows, a
    /// space and the row's key follow that name.
    fn is_state(&self) -> String {
        format!("\"key\" = {}", (self.literal)(&self.table_name()))
    }

    pub(super) fn select_state(&self) -> String {
        format!("SELECT \"version\" FROM {} WHERE {}", self.versions(), self.is_state())
    }

    pub(super) fn select_any_row(&self) -> String {
        format!("SELECT 1 FROM {} LIMIT 1", self.target())
    }

    pub(super) fn select_any_live_version(&self) -> String {
        format!(
            "SELECT 1 FROM {} WHERE {} AND \"action\" = '{UPSERT}' LIMIT 1",
            self.versions(),
            self.is_own()
        )
    }

    /// Selects key, version and existence of the staged keys that have a version or a row.
    pub(super) fn select_versions(&self) -> String {
        let has_row = format!("t.{} IS NOT NULL", quote_identifier(&self.key_columns[0]));
        format!(
            "SELECT {STAGING_TABLE}.\"key\", v.\"version\", CASE WHEN {has_row} THEN 1 ELSE 0 END FROM {STAGING_TABLE} \
             LEFT JOIN {} AS v ON v.\"key\" = {STAGING_TABLE}.\"key\" LEFT JOIN {} AS t ON {} \
             WHERE v.\"key\" IS NOT NULL OR {has_row}",
            self.versions(),
            self.target(),
            self.has_staged_key("t")
        )
    }

    /// Selects the rows that equal a staged one in the columns `indices`: its `key`, and their key columns as text.
    pub(super) fn select_keys(&self, indices: &[usize]) -> String {
        let value = |index| format!("CAST(t.{} AS VARCHAR)", self.column(index));
        let equality = |index: &usize| format!("t.{} = {STAGING_TABLE}.c{index}", self.column(*index));
        format!(
            "SELECT {STAGING_TABLE}.\"key\", {} FROM {STAGING_TABLE} JOIN {} AS t ON {}",
            self.key_indices().map(value).collect::<Vec<_>>().join(", "),
            self.target(),
            indices.iter().map(equality).collect::<Vec<_>>().join(" AND ")
        )
    }

    /// Selects key, version and action of the keys that follow `after`.
    pub(super) fn select_version_page(&self, after: &str, limit: usize) -> String {
        format!(
            "SELECT \"key\", \"version\", \"action\" FROM {} WHERE {} AND \"key\" > {} AND NOT {} ORDER BY \"key\" LIMIT {limit}",
            self.versions(),
            self.is_own(),
            (self.literal)(after),
            self.is_state()
        )
    }

    pub(super) fn check_state(&self, text: &str) -> Statement {
        let condition = format!("COALESCE(MAX(\"version\"), '') = {}", (self.literal)(text));
        let from = format!("{} WHERE {}", self.versions(), self.is_state());
        let sql = assertion(&condition, "CAST(COUNT(*) AS VARCHAR) || ' rows'", &from);
        Statement { check: Some(Check::SameState), ..sql.into() }
    }

    pub(super) fn write_state(&self, text: &str) -> [Statement; 2] {
        let versions = self.versions();
        let name = (self.literal)(&self.table_name());
        let text = (self.literal)(text);
        [
            format!("DELETE FROM {versions} WHERE {}", self.is_state()),
            format!("INSERT INTO {versions} ({VERSION_COLUMNS}) VALUES ({name}, {name}, {text}, 's')"),
        ]
        .map(Statement::from)
    }

    pub(super) fn delete_all_versions(&self) -> Statement {
        format!("DELETE FROM {} WHERE {}", self.versions(), self.is_own()).into()
    }

    /// Deletes all rows and versions; with `keeps_staged`, only those whose key is not staged.
    pub(super) fn truncate(&self, keeps_staged: bool) -> Vec<Statement> {
        let target = self.target();
        let mut versions = self.delete_all_versions();
        if self.columns.is_empty() {
            return vec![versions];
        }

        let mut rows = format!("DELETE FROM {target}");
        let mut remaining = format!("{target} AS t");
        if keeps_staged {
            let is_not_staged = |table: &str| {
                let is_staged =
                    format!("{STAGING_TABLE}.\"action\" = '{UPSERT}' AND {}", self.has_staged_key(table));
                format!(" WHERE NOT EXISTS (SELECT 1 FROM {STAGING_TABLE} WHERE {is_staged})")
            };
            rows += &is_not_staged(&quote_identifier(&self.table));
            remaining += &is_not_staged("t");
            versions.sql += &format!(
                " AND NOT EXISTS (SELECT 1 FROM {STAGING_TABLE} WHERE {STAGING_TABLE}.\"key\" = {}.\"key\")",
                quote_identifier(&self.versions_name())
            );
        }

        vec![rows.into(), versions, check_count(0, &remaining)]
    }

    /// Writes the staged rows and their versions. `flag_sets` are the distinct flags of the `upsert_count` rows that
    /// are not deleted.
    pub(super) fn write(&self, flag_sets: &BTreeSet<String>, upsert_count: usize) -> Vec<Statement> {
        let target = self.target();
        let table = quote_identifier(&self.table);
        let versions = self.versions();
        let has_action = |action| format!("{STAGING_TABLE}.\"action\" = '{action}'");
        let has_key = self.has_staged_key(&table);
        let mut statements: Vec<String> = self.copy_from_base(flag_sets).into_iter().collect();
        statements.push(format!(
            "DELETE FROM {target} USING {STAGING_TABLE} WHERE {} AND {has_key}",
            has_action(DELETE)
        ));

        let mut leading: Vec<_> = statements.drain(..).map(Statement::from).collect();
        let assignments = self.assignments(flag_sets);
        if !assignments.is_empty() {
            let condition = format!("{} AND {has_key}", has_action(UPSERT));
            let sql = format!("UPDATE {target} SET {assignments} FROM {STAGING_TABLE} WHERE {condition}");
            let fallback = if self.other_indexes == OtherIndexes::Replaceable {
                Some(self.replace_rows())
            } else {
                None
            };
            leading.push(Statement { sql, check: None, fallback });
        }

        if flag_sets.len() > MAX_INSERTS {
            statements.push(
                self.insert(&has_action(UPSERT), |index| any_has(flag_sets, index, |flag| flag != MISSING)),
            );
        } else {
            let insert = |flags: &String| {
                self.insert(&format!("\"flags\" = '{flags}'"), |index| flags.as_bytes()[index] != MISSING)
            };
            statements.extend(flag_sets.iter().map(insert));
        }

        statements.push(format!(
            "DELETE FROM {versions} USING {STAGING_TABLE} WHERE {}.\"key\" = {STAGING_TABLE}.\"key\"",
            quote_identifier(&self.versions_name())
        ));
        statements.push(format!(
            "INSERT INTO {versions} ({VERSION_COLUMNS}) SELECT {}, \"key\", \"version\", \"action\" FROM {STAGING_TABLE}",
            (self.literal)(&self.table_name())
        ));

        let staged_keys = format!(
            "{target} AS t WHERE EXISTS (SELECT 1 FROM {STAGING_TABLE} WHERE {})",
            self.has_staged_key("t")
        );
        let statements = statements.into_iter().map(Statement::from);
        leading.into_iter().chain(statements).chain([check_count(upsert_count, &staged_keys)]).collect()
    }

    /// Updates rows by deleting and inserting them, since `PostgreSQL` checks a unique index after each row. The
    /// sort makes it delete all before it inserts one. Foreign keys are checked at the end of the statement.
    fn replace_rows(&self) -> String {
        let value = |index: usize| {
            let old_value = format!("o.{}", self.column(index));
            if self.columns[index].is_identity {
                return old_value;
            }
            format!(
                "CASE WHEN {} THEN {old_value} ELSE {STAGING_TABLE}.c{index} END",
                has_flag(index, MISSING)
            )
        };

        let list =
            |item: &dyn Fn(usize) -> String| (0..self.columns.len()).map(item).collect::<Vec<_>>().join(", ");
        format!(
            "WITH o AS (DELETE FROM {0} AS t USING {STAGING_TABLE} WHERE {STAGING_TABLE}.\"action\" = '{UPSERT}' AND {1} \
             RETURNING t.*) INSERT INTO {0} ({2}) OVERRIDING SYSTEM VALUE SELECT {3} FROM o JOIN {STAGING_TABLE} ON {4} \
             ORDER BY pg_catalog.random()",
            self.target(),
            self.has_staged_key("t"),
            list(&|index| self.column(index)),
            list(&value),
            self.has_staged_key("o")
        )
    }

    pub(super) fn plan(&self) -> Vec<String> {
        if self.columns.is_empty() {
            return Vec::new();
        }
        let flags = char::from(GIVEN).to_string().repeat(self.columns.len());
        let writes =
            self.write(&BTreeSet::from([flags]), 0).into_iter().filter(|statement| statement.check.is_none());
        std::iter::once(self.select_versions()).chain(writes.map(|statement| statement.sql)).collect()
    }

    /// Fills in the columns that a key change takes along, before any row of the table changes.
    fn copy_from_base(&self, flag_sets: &BTreeSet<String>) -> Option<String> {
        let copied =
            (0..self.columns.len()).filter(|index| any_has(flag_sets, *index, |flag| flag == COPIED));
        let assignment = |index| {
            let is_copied = has_flag(index, COPIED);
            let name = self.column(index);
            format!("c{index} = CASE WHEN {is_copied} THEN t.{name} ELSE {STAGING_TABLE}.c{index} END")
        };
        let assignments = copied.map(assignment).collect::<Vec<_>>().join(", ");

        let equality = |(n, index)| format!("t.{} = {STAGING_TABLE}.b{n}", self.column(index));
        let is_base = self.key_indices().enumerate().map(equality).collect::<Vec<_>>().join(" AND ");
        if assignments.is_empty() {
            return None;
        }

        Some(format!("UPDATE {STAGING_TABLE} SET {assignments} FROM {} AS t WHERE {is_base}", self.target()))
    }

    fn assignments(&self, flag_sets: &BTreeSet<String>) -> String {
        let is_updated = |index: &usize| {
            !self.columns[*index].is_identity
                && !self.key_indices().any(|key| key == *index)
                && any_has(flag_sets, *index, |flag| flag != MISSING)
        };

        let assignment = |index| {
            let name = self.column(index);
            let value = format!("{STAGING_TABLE}.c{index}");
            if !any_has(flag_sets, index, |flag| flag == MISSING) {
                return format!("{name} = {value}");
            }
            let table = quote_identifier(&self.table);
            format!("{name} = CASE WHEN {} THEN {table}.{name} ELSE {value} END", has_flag(index, MISSING))
        };
        (0..self.columns.len()).filter(is_updated).map(assignment).collect::<Vec<_>>().join(", ")
    }

    fn insert(&self, condition: &str, is_given: impl Fn(usize) -> bool) -> String {
        let indices: Vec<_> = (0..self.columns.len()).filter(|index| is_given(*index)).collect();
        let list = |item: &dyn Fn(usize) -> String| {
            indices.iter().map(|index| item(*index)).collect::<Vec<_>>().join(", ")
        };
        let has_identity = indices.iter().any(|index| self.columns[*index].is_identity);

        format!(
            "INSERT INTO {0} ({1}) {2}SELECT {3} FROM {STAGING_TABLE} WHERE {condition} \
             AND NOT EXISTS (SELECT 1 FROM {0} AS t WHERE {4})",
            self.target(),
            list(&|index| self.column(index)),
            if has_identity { "OVERRIDING SYSTEM VALUE " } else { "" },
            list(&|index| format!("c{index}")),
            self.has_staged_key("t")
        )
    }
}

/// The columns of the table of versions.
const VERSION_COLUMNS: &str = "\"target\", \"key\", \"version\", \"action\"";

fn any_has(flag_sets: &BTreeSet<String>, index: usize, is_wanted: impl Fn(u8) -> bool) -> bool {
    flag_sets.iter().any(|flags| is_wanted(flags.as_bytes()[index]))
}

fn has_flag(index: usize, flag: u8) -> String {
    format!("SUBSTRING({STAGING_TABLE}.\"flags\", {}, 1) = '{}'", index + 1, char::from(flag))
}

fn check_count(count: usize, from: &str) -> Statement {
    let sql = assertion(&format!("COUNT(*) = {count}"), "CAST(COUNT(*) AS VARCHAR) || ' rows'", from);
    Statement { check: Some(Check::Counts), ..sql.into() }
}

/// Builds a statement that fails unless `condition` holds, with the value of `message` in its error.
pub(crate) fn assertion(condition: &str, message: &str, from: &str) -> String {
    format!("SELECT CAST(CASE WHEN {condition} THEN '0' ELSE {message} END AS INTEGER) FROM {from}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_hostile_names() {
        let name = "a\"); EVIL x; --".to_owned();
        let column =
            |name: &str| TableColumn { name: name.to_owned(), is_identity: false, notation: Notation::Text };
        let layout = Layout {
            context: String::new(),
            schema: name.clone(),
            table: name.clone(),
            ledger: name.clone(),
            columns: vec![column(&name), column(&name.repeat(2))],
            key_columns: vec![name],
            source_key: None,
            other_indexes: OtherIndexes::Replaceable,
            ignores_case: false,
            literal: |_| "NULL".to_owned(),
        };

        let flag_sets = BTreeSet::from(["vb".to_owned(), "vm".to_owned()]);
        let statements = [layout.write(&flag_sets, 2), layout.truncate(true)].concat();
        for sql in statements.into_iter().map(|statement| statement.sql).chain([
            layout.select_versions(),
            layout.select_keys(&[1]),
            layout.replace_rows(),
        ]) {
            assert!(!sql.split('"').step_by(2).collect::<String>().contains("EVIL"), "{sql}");
        }
    }
}
