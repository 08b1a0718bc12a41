//! The columns of the relations in the log. Each relation message has those of its own moment.

use std::collections::HashMap;

use streaming_records::SourceColumns;

use super::connection::Connection;
use super::pgoutput::{Relation, RelationColumn};
use super::row_writer::RowWriter;
use super::table::{self, Column};
use super::value::{JsonType, TypeCatalog};
use crate::{Result, column_types, is_same_key, json};

#[derive(Debug)]
pub(super) struct Relations {
    /// The names of the selected columns; empty for all.
    selection: Vec<String>,
    /// The table's columns when the run started. The log may describe older or newer ones.
    pub(super) catalog_columns: Vec<Column>,
    catalog_key: CatalogKey,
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
            catalog_key: CatalogKey::query(connection, table, &columns)?,
            types: connection.load_types(columns.iter().map(|column| column.oid))?,
            catalog_columns: columns,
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
        (
            signatures,
            column_types::describe(sink_columns, self.catalog_key.columns.as_deref().unwrap_or_default()),
        )
    }

    /// Applies a relation message. Returns whether the relation differs from the last one with its OID.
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
        let source_columns = column_types::describe(sink_columns, &[]);
        let columns = relation.columns.iter().map(|column| {
            if self.is_selected(&column.name) {
                let mut prefix = Vec::new();
                json::write_string(column.name.as_bytes(), &mut prefix);
                prefix.push(b':');
                Some((prefix, self.types.json_type(column.oid)))
            } else {
                None
            }
        });

        let columns: Vec<_> = columns.collect();
        let json_columns =
            (0..columns.len()).filter(|index| matches!(columns[*index], Some((_, JsonType::Json)))).collect();
        let mut writer =
            RowWriter { relation, columns, json_columns, signatures, source_columns, ..RowWriter::default() };
        self.catalog_key.apply_to(&mut writer);
        self.writers.insert(writer.relation.oid, writer);
        Ok(true)
    }

    /// Returns whether the table exists, and has no key.
    pub(super) fn lacks_key(&self) -> bool {
        self.catalog_key.columns.as_ref().is_some_and(Vec::is_empty)
    }

    /// Reads the key from the catalog again, since the log does not show it for every relation. Returns whether it
    /// has changed.
    pub(super) fn refresh_key(&mut self, connection: &Connection, table: u32) -> Result<bool> {
        let catalog_key = CatalogKey::query(connection, table, &table::query_columns(connection, table)?)?;
        if catalog_key == self.catalog_key {
            return Ok(false);
        }
        self.catalog_key = catalog_key;
        for writer in self.writers.values_mut() {
            self.catalog_key.apply_to(writer);
        }
        Ok(true)
    }

    /// Returns each column as `NAME TYPE`. The log has the OIDs of types, so the server is queried for the name of
    /// one that differs from the catalog's.
    fn signatures(&mut self, columns: &[&RelationColumn], connection: &Connection) -> Result<Vec<String>> {
        let mut signatures = Vec::new();
        for logged in columns {
            let is_same =
                |c: &&Column| c.name == logged.name && c.oid == logged.oid && c.modifier == logged.modifier;
            let sql_type = if let Some(column) = self.catalog_columns.iter().find(is_same) {
                column.sql_type.clone()
            } else {
                self.types.extend(connection.load_types(std::iter::once(logged.oid))?);
                let rows =
                    connection.query_rows("SELECT format_type($1, $2)", &[&logged.oid, &logged.modifier])?;
                rows.first().map_or_default(|row| row.get(0))
            };
            signatures.push(format!("{} {sql_type}", logged.name));
        }

        Ok(signatures)
    }
}

#[derive(Debug, PartialEq, Eq)]
struct CatalogKey {
    /// The replica identity, or else the primary key or another unique index. `None` if the table was dropped.
    columns: Option<Vec<String>>,
    /// The columns of the primary key, or else of another unique index.
    primary_columns: Vec<String>,
    is_deferrable: bool,
}

impl CatalogKey {
    fn query(connection: &Connection, table: u32, columns: &[Column]) -> Result<Self> {
        let key = table::unique_key(connection, table, columns, true)?;
        let sql = "SELECT ARRAY(SELECT attname::text FROM pg_catalog.pg_attribute
                WHERE attrelid = conrelid AND attnum = ANY (conkey))
            FROM pg_catalog.pg_constraint WHERE conrelid = $1 AND contype IN ('p', 'u') AND condeferrable";
        let deferrable_keys = connection.query_rows(sql, &[&table])?;
        Ok(Self {
            is_deferrable: deferrable_keys.iter().any(|row| is_same_key(&row.get::<_, Vec<String>>(0), &key)),
            primary_columns: table::unique_key(connection, table, columns, false)?,
            columns: if columns.is_empty() { None } else { Some(key) },
        })
    }

    /// Sets the key of a relation. That is its replica identity, unless the identity is FULL or has no columns: the
    /// log then shows no key, and the catalog's is used.
    fn apply_to(&self, writer: &mut RowWriter) {
        let Relation { columns, has_full_identity, .. } = &writer.relation;
        let identity = columns.iter().filter(|column| column.is_key && !has_full_identity);
        let identity: Vec<_> = identity.map(|column| column.name.clone()).collect();
        writer.has_other_identity = !identity.is_empty()
            && !self.primary_columns.is_empty()
            && !is_same_key(&identity, &self.primary_columns);

        // The catalog's key may have a column that was added or renamed later.
        let existed =
            |key: &&Vec<String>| key.iter().all(|name| columns.iter().any(|column| column.name == *name));
        let key = match self.columns.as_ref().filter(existed) {
            Some(key) if identity.is_empty() || is_same_key(key, &identity) => Some(key.clone()),
            _ if identity.is_empty() => None,
            _ => Some(identity),
        };

        writer.has_known_key = key.is_some();
        let is_selected = |name: &String| writer.source_columns.type_of(name).is_some();
        writer.source_columns.key = key.filter(|key| key.iter().all(is_selected)).unwrap_or_default();
        writer.has_deferred_key =
            self.is_deferrable && *has_full_identity && !writer.source_columns.key.is_empty();
    }
}
