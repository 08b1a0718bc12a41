//! Notices the changes of a table that the action of a foreign key may pass on to a followed one.
//!
//! `InnoDB` logs neither the rows that it then deletes or updates, nor their keys. Only another snapshot shows them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use fault::FaultKind;
use mysql_async::binlog::events::{Event, RowsEventData, TableMapEvent};

use super::names::Names;
use crate::Result;
use crate::capture::{Followed, Tables};
use crate::mysql::log::{BinlogReader, LoggedStatement};
use crate::mysql::statement::Statement;
use crate::mysql::{gaps, table, table_map};

/// See [`Bookmark::parents`](streaming_records::Bookmark::parents).
pub(super) type Parents = BTreeMap<String, BTreeSet<usize>>;

/// What a foreign key refers to.
#[derive(Debug, PartialEq, Eq)]
struct Reference<'a> {
    table: &'a str,
    /// The columns whose updates have an action.
    updated_columns: Vec<&'a str>,
}

/// Parses a foreign key of `SHOW CREATE TABLE`. `None` for a table of another database, or a name with a backtick.
fn parse_reference(definition: &str) -> Option<Reference<'_>> {
    let (_, target) = definition.split_once("`) REFERENCES `")?;
    let (table, rest) = target.split_once("` (`")?;
    let (columns, actions) = rest.rsplit_once("`)")?;
    if table.contains('`') || columns.contains("``") {
        return None;
    }

    let has_update_action =
        ["ON UPDATE CASCADE", "ON UPDATE SET"].iter().any(|action| actions.contains(action));
    let updated_columns =
        if has_update_action { columns.split('`').step_by(2).collect() } else { Vec::new() };
    Some(Reference { table, updated_columns })
}

/// Finds the tables whose changes may reach a table, also through others. `None` if some cannot be watched.
pub(super) fn find_parents(log: &mut BinlogReader, schema: &str, table: &str) -> Result<Option<Parents>> {
    match walk_foreign_keys(log, schema, table) {
        // The user may lack the right to see a parent.
        Err(error) if error.kind == FaultKind::Invalid => Ok(None),
        result => result,
    }
}

fn walk_foreign_keys(log: &mut BinlogReader, schema: &str, table: &str) -> Result<Option<Parents>> {
    let mut parents = Parents::new();
    let mut unvisited = vec![table.to_owned()];

    while let Some(child) = unvisited.pop() {
        let ddl = gaps::show_create_table(&mut log.connection, schema, &child)?;
        for definition in gaps::cascading_foreign_keys(&ddl) {
            let Some(reference) = parse_reference(definition) else { return Ok(None) };
            let name = log.logged_name(reference.table);
            if !parents.contains_key(&name) {
                unvisited.push(name.clone());
            }

            let positions = parents.entry(name).or_default();
            if reference.updated_columns.is_empty() {
                continue;
            }

            let catalog = table::query_columns(&mut log.connection, schema, reference.table)?;
            for wanted in reference.updated_columns {
                let position = catalog.iter().position(|column| column.name.eq_ignore_ascii_case(wanted));
                let Some(position) = position else { return Ok(None) };
                positions.insert(position);
            }
        }
    }

    Ok(Some(parents))
}

/// Whether a statement may have changed the rows, the columns or the foreign keys of a table's parent.
pub(super) fn changes_parent(
    statement: &LoggedStatement,
    [schema, name]: [&str; 2],
    table: &Followed,
) -> bool {
    table.bookmark.parents.keys().filter(|parent| *parent != name).any(|parent| {
        let target = statement.target(schema, parent);
        Statement::classify(statement.text, target) != Statement::Other
            || target.is_altered_by(statement.text)
            || statement.find_gap(target).is_some()
    })
}

/// The tables of the binlog, by the ID that their events have; `None` for one that is no parent.
#[derive(Default)]
pub(super) struct ParentEvents(HashMap<u64, Option<Parent>>);

struct Parent {
    name: String,
    /// `None` if its rows cannot be decoded.
    map: Option<TableMapEvent<'static>>,
    /// The followed tables that it may change.
    children: Vec<String>,
}

impl ParentEvents {
    /// Forgets all IDs, since they or the followed tables change.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn add(&mut self, event: &Event, map: &TableMapEvent, tables: &Tables, names: &Names) {
        self.0.entry(map.table_id()).or_insert_with(|| {
            let name = map.table_name().into_owned();
            let mut children = Vec::new();
            for (child, table) in tables {
                if table.bookmark.parents.contains_key(&name) && names.logged(child)[0] == map.database_name()
                {
                    children.push(child.clone());
                }
            }

            if children.is_empty() {
                return None;
            }
            Some(Parent { name, map: table_map::for_decoding(event, map).ok(), children })
        });
    }

    /// Marks the tables that these rows may have changed, among those that `is_wanted` accepts.
    pub(super) fn mark_children(
        &self,
        rows: &RowsEventData,
        tables: &mut Tables,
        is_wanted: impl Fn(&Followed) -> bool,
    ) {
        let Some(Some(parent)) = self.0.get(&rows.table_id()) else { return };
        for child in &parent.children {
            let Some(table) = tables.get_mut(child) else { continue };
            let Some(columns) = table.bookmark.parents.get(&parent.name) else { continue };
            if !table.bookmark.lacks_cascades && is_wanted(table) && parent.may_cascade(rows, columns) {
                table.bookmark.lacks_cascades = true;
            }
        }
    }
}

impl Parent {
    fn may_cascade(&self, rows: &RowsEventData, columns: &BTreeSet<usize>) -> bool {
        match rows {
            RowsEventData::WriteRowsEvent(_) | RowsEventData::WriteRowsEventV1(_) => return false,
            RowsEventData::DeleteRowsEvent(_) | RowsEventData::DeleteRowsEventV1(_) => return true,
            _ if columns.is_empty() => return false,
            _ => {}
        }

        let Some(map) = &self.map else { return true };
        rows.rows(map).any(|row| match row {
            // In a partial image, the positions mean other columns.
            Ok((Some(before), Some(after)))
                if before.len() == after.len() && before.len() as u64 == map.columns_count() =>
            {
                columns.iter().any(|position| before.as_ref(*position) != after.as_ref(*position))
            }
            _ => true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_table_and_the_columns_whose_updates_cascade() {
        let start = "CONSTRAINT `a` FOREIGN KEY (`x`, `y`) REFERENCES";
        for (rest, expected) in [
            ("`orders` (`id`, `shop`) ON DELETE CASCADE", Some(("orders", vec![]))),
            ("`a b` (`id`,`shop`) ON UPDATE SET NULL", Some(("a b", vec!["id", "shop"]))),
            ("`other`.`orders` (`id`, `shop`) ON DELETE CASCADE", None),
        ] {
            let expected = expected.map(|(table, updated_columns)| Reference { table, updated_columns });
            assert_eq!(parse_reference(&format!("{start} {rest}")), expected);
        }
    }
}
