//! Writes the tuples of logical replication messages as JSON.

use streaming_records::SourceColumns;

use super::deferred_key::Row;
use super::pgoutput::{OldTuple, Relation, Tuple, Value};
use super::value::{self, JsonType};
use crate::json;

/// Writes the tuples of one relation as JSON objects.
#[derive(Debug, Default)]
pub(super) struct RowWriter {
    pub(super) relation: Relation,
    /// The JSON key prefix and value type of each column; `None` for a column that is not selected.
    pub(super) columns: Vec<Option<(Vec<u8>, JsonType)>>,
    /// The indexes of the selected columns that are JSON.
    pub(super) json_columns: Vec<usize>,
    /// The selected columns, each as `NAME TYPE`.
    pub(super) signatures: Vec<String>,
    pub(super) source_columns: SourceColumns,
    /// Whether the key in `source_columns` is that of the relation's moment, as far as the catalog can tell.
    pub(super) has_known_key: bool,
    /// Whether two rows may have the same key inside a transaction.
    pub(super) has_deferred_key: bool,
    /// Whether the replica identity is an index other than the primary key.
    pub(super) has_other_identity: bool,
}

impl RowWriter {
    /// Returns a row with its key. Unchanged TOAST values are taken from `before`.
    pub(super) fn keyed_row(&self, tuple: &Tuple, before: Option<&Tuple>) -> Row {
        let mut key = Vec::new();
        let mut json = Vec::new();
        self.write(tuple, false, before, &mut json);

        let mut json_nulls = Vec::new();
        self.write_json_nulls(tuple, before, &mut json_nulls);
        for (index, (value, column)) in tuple.iter().zip(&self.relation.columns).enumerate() {
            let old_value =
                if *value == Value::Unchanged { before.and_then(|before| before.get(index)) } else { None };
            if let Value::Text(text) = old_value.unwrap_or(value)
                && self.source_columns.key.contains(&column.name)
            {
                key.extend(text.iter().chain(&[0]));
            }
        }

        Row { key, json, json_nulls }
    }

    /// Writes the start of a change record, up to its `after`.
    pub(super) fn write_change(
        &self,
        op: u8,
        old: Option<&OldTuple>,
        new: Option<&Tuple>,
        out: &mut Vec<u8>,
    ) {
        let old_row = old.and_then(OldTuple::full);
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);
        out.extend_from_slice(b"\",\"before\":");

        match (old, new) {
            (Some(OldTuple::Key(tuple)), _) => self.write(tuple, true, None, out),
            (Some(OldTuple::Full(tuple)), _) => self.write(tuple, false, None, out),
            // The primary key may have changed, so a reader needs the columns that have not.
            (None, Some(tuple)) if op == b'u' && self.has_other_identity => {
                self.write(tuple, true, None, out);
            }
            (None, _) => out.extend_from_slice(b"null"),
        }

        out.extend_from_slice(b",\"after\":");
        match new {
            None => out.extend_from_slice(b"null"),
            Some(tuple) => {
                self.write(tuple, false, old_row, out);
                self.write_json_nulls(tuple, old_row, out);
            }
        }
    }

    fn write_json_nulls(&self, tuple: &Tuple, before: Option<&Tuple>, out: &mut Vec<u8>) {
        let is_null = |index: &&usize| {
            let value = match (tuple.get(**index), before) {
                (Some(Value::Unchanged), Some(before)) => before.get(**index),
                (value, _) => value,
            };
            matches!(value, Some(Value::Text(text)) if json::is_null(text))
        };
        let names = self.json_columns.iter().filter(is_null).map(|index| &self.relation.columns[*index].name);
        json::write_json_nulls(names, out);
    }

    /// Writes a row, or only its key columns. Unchanged TOAST values are taken from `before` if it has them.
    pub(super) fn write(&self, tuple: &Tuple, key_only: bool, before: Option<&Tuple>, out: &mut Vec<u8>) {
        out.push(b'{');
        let mut is_first = true;
        for (index, (value, column)) in tuple.iter().zip(&self.columns).enumerate() {
            let Some((prefix, json_type)) = column else { continue };
            if key_only && !self.relation.columns[index].is_key {
                continue;
            }

            let value = match (value, before.and_then(|before| before.get(index))) {
                (Value::Unchanged, Some(before)) => before,
                _ => value,
            };
            if *value == Value::Unchanged {
                continue;
            }
            if !is_first {
                out.push(b',');
            }

            is_first = false;
            out.extend_from_slice(prefix);
            match value {
                Value::Text(text) => value::write(json_type, text, out),
                _ => out.extend_from_slice(b"null"),
            }
        }

        out.push(b'}');
    }

    /// Writes the `unchanged` list of columns whose values the message omits. Returns those that are not yet
    /// in `reported`.
    pub(super) fn write_unchanged(
        &self,
        tuple: &Tuple,
        before: Option<&Tuple>,
        reported: &[String],
        out: &mut Vec<u8>,
    ) -> Vec<String> {
        let mut unreported_columns = Vec::new();
        let is_unknown =
            |index: usize| before.and_then(|before| before.get(index)).is_none_or(|v| *v == Value::Unchanged);
        let mut is_first = true;
        for (index, value) in tuple.iter().enumerate() {
            let is_selected = self.columns.get(index).is_some_and(Option::is_some);
            if *value == Value::Unchanged && is_selected && is_unknown(index) {
                out.extend_from_slice(if is_first { b",\"unchanged\":[" } else { b"," });
                is_first = false;
                let name = &self.relation.columns[index].name;
                json::write_string(name.as_bytes(), out);
                if !reported.contains(name) {
                    unreported_columns.push(name.clone());
                }
            }
        }

        if !is_first {
            out.push(b']');
        }
        unreported_columns
    }
}
