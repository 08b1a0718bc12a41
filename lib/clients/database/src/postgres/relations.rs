//! The columns of the relations in the log. Each relation message has those of its own moment.

use std::collections::HashMap;

use streaming_records::SourceColumns;

use super::connection::Connection;
use super::pgoutput::{Relation, RelationColumn};
use super::row_writer::RowWriter;
use super::table::{self, Column};
use super::value::TypeCatalog;
use crate::{Result, column_types, json};

#[derive(Debug)]
pub(super) struct Relations {
    /// The names of the selected columns; empty for all.
    selection: Vec<String>,
    /// The table's columns when the run started. The log may describe older or newer ones.
    pub(super) catalog_columns: Vec<Column>,
    catalog_key: Vec<String>,
    pub(super) types: TypeCatalog,
    pub(super) writers: HashMap<u32, RowWriter>,
}

impl Relations {
    pub(super) fn new(
        connection: &Connection,
        table: u32,
        columns: Vec<Column>,
        selection: &[String],
    ) -> Result<Self> {
        Ok(Self {
            selection: selection.to_vec(),
            catalog_key: table::unique_key(connection, table, &columns, true)?,
            catalog_columns: columns,
            types: connection.load_types()?,
            writers: HashMap::new(),
        })
    }

    fn is_selected(&self, name: &String) -> bool {
        self.selection.is_empty() || self.selection.contains(name)
    }

    /// Describes the catalog's selected columns, each as `NAME TYPE` and for a sink.
    pub(super) fn describe_catalog(&self, unpublished: &[String]) -> (Vec<String>, SourceColumns) {
        let is_included =
            |column: &&Column| self.is_selected(&column.name) && !unpublished.contains(&column.name);
        let columns = self.catalog_columns.iter().filter(is_included);
        let signatures =
            columns.clone().map(|column| format!("{} {}", column.name, column.sql_type)).collect();
        let sink_columns =
            columns.map(|column| (&column.name, Some(self.types.sink_type(column.oid, column.modifier))));
        (signatures, column_types::describe(sink_columns, &self.catalog_key))
    }

    /// Applies a relation message. Returns whether the relation differs from the last one with its OID.
    /// `connection` is busy with the log, so catalog queries open another.
    pub(super) fn apply(&mut self, relation: Relation, connection: &Connection) -> Result<bool> {
        if self.writers.get(&relation.oid).is_some_and(|writer| writer.relation == relation) {
            return Ok(false);
        }
        let selected: Vec<_> =
            relation.columns.iter().filter(|column| self.is_selected(&column.name)).collect();
        let signatures = self.signatures(&selected, connection)?;
        let sink_columns = selected
            .iter()
            .map(|column| (&column.name, Some(self.types.sink_type(column.oid, column.modifier))));
        let source_columns = column_types::describe(sink_columns, &self.key(&relation));
        let columns = relation.columns.iter().map(|column| {
            self.is_selected(&column.name).then(|| {
                let mut prefix = Vec::new();
                json::write_string(column.name.as_bytes(), &mut prefix);
                prefix.push(b':');
                (prefix, self.types.json_type(column.oid))
            })
        });
        let columns = columns.collect();
        self.writers.insert(relation.oid, RowWriter { relation, columns, signatures, source_columns });
        Ok(true)
    }

    /// Returns the columns of the replica identity. If it has all columns or none, the catalog's key applies.
    fn key(&self, relation: &Relation) -> Vec<String> {
        let identity: Vec<_> = relation
            .columns
            .iter()
            .filter(|column| column.is_key)
            .map(|column| column.name.clone())
            .collect();
        let is_catalog_key = identity.len() == self.catalog_key.len()
            && identity.iter().all(|name| self.catalog_key.contains(name));
        if is_catalog_key || identity.is_empty() || identity.len() == relation.columns.len() {
            self.catalog_key.clone()
        } else {
            identity
        }
    }

    /// Returns each column as `NAME TYPE`. The log has the OIDs of types, so the server is queried for the name of
    /// one that differs from the catalog's.
    fn signatures(&mut self, columns: &[&RelationColumn], connection: &Connection) -> Result<Vec<String>> {
        let (mut side_connection, mut signatures) = (None, Vec::new());
        for logged in columns {
            let is_same =
                |c: &&Column| c.name == logged.name && c.oid == logged.oid && c.modifier == logged.modifier;
            let sql_type = if let Some(column) = self.catalog_columns.iter().find(is_same) {
                column.sql_type.clone()
            } else {
                let side_connection = match &side_connection {
                    Some(open) => open,
                    None => side_connection.insert(connection.open_another()?),
                };
                self.types.extend(side_connection.load_types()?);
                let rows = side_connection
                    .query_rows("SELECT format_type($1, $2)", &[&logged.oid, &logged.modifier])?;
                rows.first().map(|row| row.get(0)).unwrap_or_default()
            };
            signatures.push(format!("{} {sql_type}", logged.name));
        }
        Ok(signatures)
    }
}
