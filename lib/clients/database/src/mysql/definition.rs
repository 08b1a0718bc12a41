//! The columns of a table at one position of the binlog, and how statements change them.

use streaming_records::LogColumn;

use super::alter::{Alteration, ColumnEdit, Placement};
use super::value::{self, Charset, Column, ValueType};

/// A table's columns in order. A column that a statement added or changed has only a name, until its type is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Definition(pub(super) Vec<(String, Option<Column>)>);

/// Compares column names, which ignore case.
pub(super) fn is_same_name(left: &str, right: &str) -> bool {
    left.chars().flat_map(char::to_lowercase).eq(right.chars().flat_map(char::to_lowercase))
}

impl Definition {
    pub(super) fn new(columns: &[Column]) -> Self {
        Self(columns.iter().map(|column| (column.name.clone(), Some(column.clone()))).collect())
    }

    pub(super) fn from_stored(columns: &[LogColumn]) -> Self {
        let restore = |LogColumn { name, sql_type, encoding }: &LogColumn| {
            let column = sql_type.clone().map(|sql_type| {
                let value_type = match encoding.as_deref() {
                    Some("json") => ValueType::Json,
                    encoding => {
                        value::parse_type(&sql_type, Charset::from_name(encoding.unwrap_or_default()))
                    }
                };
                Column { name: name.clone(), sql_type, value_type, not_null: false }
            });
            (name.clone(), column)
        };
        Self(columns.iter().map(restore).collect())
    }

    pub(super) fn to_stored(&self) -> Vec<LogColumn> {
        let store = |(name, column): &(String, Option<Column>)| {
            let encoding = match column.as_ref().map(|column| &column.value_type) {
                Some(ValueType::Text(Charset::Utf8)) => Some("utf8"),
                Some(ValueType::Text(Charset::Latin1)) => Some("latin1"),
                Some(ValueType::Text(Charset::Other)) => Some("other"),
                Some(ValueType::Json) => Some("json"),
                _ => None,
            };
            let sql_type = column.as_ref().map(|column| column.sql_type.clone());
            LogColumn { name: name.clone(), sql_type, encoding: encoding.map(str::to_owned) }
        };
        self.0.iter().map(store).collect()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.0.iter().all(|(_, column)| column.is_some())
    }

    pub(super) fn known_columns(&self) -> impl Iterator<Item = &Column> {
        self.0.iter().filter_map(|(_, column)| column.as_ref())
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(candidate, _)| is_same_name(candidate, name))
    }

    /// Returns the definition after a statement, or `None` if that is not known.
    ///
    /// As in the server, drops and changes refer to the old names, all at once. Columns are then added and moved
    /// in the statement's order, by their new names.
    pub(super) fn altered(&self, alteration: &Alteration) -> Option<Self> {
        let Alteration::Columns(edits) = alteration else { return None };
        let mut entries: Vec<_> = self.0.iter().cloned().map(Some).collect();
        for edit in edits {
            match edit {
                ColumnEdit::Drop { name, if_exists: true } if self.index_of(name).is_none() => {}
                ColumnEdit::Drop { name, .. } => entries[self.index_of(name)?] = None,
                ColumnEdit::Change { old_name, name, keeps_type, .. } => {
                    let entry = entries[self.index_of(old_name)?].as_mut()?;
                    let column = entry.1.take().filter(|_| *keeps_type);
                    *entry = (name.clone(), column.map(|column| Column { name: name.clone(), ..column }));
                }
                ColumnEdit::Add { .. } | ColumnEdit::PrimaryKey => {}
            }
        }

        let mut altered = Self(entries.into_iter().flatten().collect());
        for edit in edits {
            let (entry, placement) = match edit {
                ColumnEdit::Add { name, placement, if_not_exists } => {
                    match (self.index_of(name), altered.index_of(name), if_not_exists) {
                        // The column exists before and after the drops and renames, so IF NOT EXISTS skips it.
                        (Some(_), Some(_), true) => continue,
                        // The name is taken, or it is unclear whether IF NOT EXISTS saw the column that is gone now.
                        (_, Some(_), _) | (Some(_), None, true) => return None,
                        _ => ((name.clone(), None), placement),
                    }
                }
                ColumnEdit::Change { name, placement: placement @ Some(_), .. } => {
                    (altered.0.remove(altered.index_of(name)?), placement)
                }
                _ => continue,
            };

            let index = match placement {
                None => altered.0.len(),
                Some(Placement::First) => 0,
                Some(Placement::After(name)) => altered.index_of(name)? + 1,
            };
            altered.0.insert(index, entry);
        }

        Some(altered)
    }

    /// Takes unknown types from the catalog, for the columns that the `later` statements have at most renamed.
    pub(super) fn complete(&mut self, later: &[&Alteration], catalog: &[Column]) {
        for (name, column) in self.0.iter_mut().filter(|(_, column)| column.is_none()) {
            let Some(last_name) = later.iter().try_fold(name.as_str(), |name, step| name_after(name, step))
            else {
                continue;
            };
            let Some(found) = catalog.iter().find(|column| is_same_name(&column.name, last_name)) else {
                continue;
            };
            *column = Some(Column { name: name.clone(), ..found.clone() });
        }
    }
}

/// Returns a column's name after a statement, or `None` if the statement may have dropped it or changed its type.
fn name_after<'a>(column: &'a str, alteration: &'a Alteration) -> Option<&'a str> {
    let Alteration::Columns(edits) = alteration else { return None };
    for edit in edits {
        match edit {
            ColumnEdit::Drop { name, .. } if is_same_name(name, column) => return None,
            ColumnEdit::Change { old_name, name, keeps_type, .. } if is_same_name(old_name, column) => {
                return if *keeps_type { Some(name) } else { None };
            }
            _ => {}
        }
    }

    Some(column)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mysql::statement::{Statement, TargetTable};

    fn columns(list: &str) -> Vec<Column> {
        let parse = |item: &str| {
            let (name, sql_type) = item.split_once(' ').unwrap();
            let value_type = value::parse_type(sql_type, Charset::Latin1);
            Column { name: name.into(), sql_type: sql_type.into(), value_type, not_null: false }
        };
        list.split("; ").map(parse).collect()
    }

    fn alteration(clauses: &str) -> Option<Alteration> {
        let target = TargetTable { schema: "shop", table: "t", default_schema: "shop", ignores_case: false };
        Statement::classify(&format!("ALTER TABLE t {clauses}"), target).alteration()
    }

    fn to_text(definition: &Definition) -> String {
        let describe = |(name, column): &(String, Option<Column>)| {
            format!("{name} {}", column.as_ref().map_or("?", |column| &column.sql_type))
        };
        definition.0.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn follows_names_and_order_through_statements() {
        let start = Definition::new(&columns("a int; b text; c date"));
        for (clauses, expected) in [
            (
                "ADD d decimal(8,2) DEFAULT (1, 2) COMMENT 'x, DROP a' AFTER a",
                Some("a int; d ?; b text; c date"),
            ),
            ("ADD COLUMN (d int, KEY (d), `key` int), DROP B;", Some("a int; c date; d ?; key ?")),
            ("NOWAIT MODIFY c datetime FIRST, ALGORITHM=COPY", Some("c ?; a int; b text")),
            ("RENAME COLUMN a TO b, RENAME COLUMN b TO a", Some("b int; a text; c date")),
            ("CHANGE a first int, ADD d int AFTER first", Some("first ?; d ?; b text; c date")),
            ("DROP a, ADD a bigint", Some("b text; c date; a ?")),
            ("ADD d int FIRST PARTITION BY HASH (a)", Some("d ?; a int; b text; c date")),
            ("ADD IF NOT EXISTS a int, DROP COLUMN IF EXISTS z", Some("a int; b text; c date")),
            ("DROP z", None),
            ("ADD a int", None),
            ("CONVERT TO CHARACTER SET utf8mb4", None),
            ("ADD d int, RENAME TO u", None),
        ] {
            let altered = start.altered(&alteration(clauses).unwrap());
            assert_eq!(altered.as_ref().map(to_text).as_deref(), expected, "{clauses}");
        }
    }

    #[test]
    fn indexes_defaults_and_options_do_not_alter_columns() {
        for clauses in [
            "ADD INDEX i (a, b), DROP KEY j, ADD CONSTRAINT f FOREIGN KEY (a) REFERENCES u (id)",
            "ALTER COLUMN a SET DEFAULT 1, ALTER b DROP DEFAULT",
            "ENGINE=InnoDB, DEFAULT CHARSET=latin1, RENAME INDEX i TO j",
        ] {
            assert_eq!(alteration(clauses), None, "{clauses}");
        }
    }

    #[test]
    fn a_type_comes_from_the_catalog_unless_it_changed_again() {
        let mut definition = Definition(["a", "b", "c", "d"].map(|name| (name.to_owned(), None)).into());
        let later = ["RENAME COLUMN a TO e, MODIFY b text", "DROP c, ADD c date, ADD a text"];
        let later = later.map(|clauses| alteration(clauses).unwrap());
        definition.complete(&later.each_ref(), &columns("e int; b text; d year; c date; a text"));
        assert_eq!(to_text(&definition), "a int; b ?; c ?; d year");
    }

    #[test]
    fn survives_the_state_file() {
        let mut definition =
            Definition::new(&columns("a enum('x','y'); b text; c binary(3); d time(2); e json"));
        definition.0.push(("f".into(), None));
        assert_eq!(Definition::from_stored(&definition.to_stored()), definition);
    }
}
