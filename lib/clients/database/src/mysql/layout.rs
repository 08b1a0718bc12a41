//! Selects the columns of binlog rows, and writes the rows as JSON.

use mysql_async::Value;
use mysql_async::binlog::row::BinlogRow;
use mysql_async::binlog::value::BinlogValue;

use super::definition::Definition;
use super::history::unknown_definition_error;
use super::value::{self, Charset, Column, ValueType};
use crate::{Error, Result, column_types, json};

/// The selected columns of a table, and their places in a binlog row.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The index in the row, the JSON key prefix and the column.
    fields: Vec<(usize, Vec<u8>, Column)>,
    /// The number of values in a complete row, including hidden ones.
    row_length: usize,
}

impl Layout {
    /// Writes the start of a change record, up to its `after`. Without rows, it is a truncate.
    pub(super) fn write_change(
        &self,
        [before, after]: [Option<&BinlogRow>; 2],
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let op = match (before, after) {
            (None, None) => b't',
            (None, Some(_)) => b'c',
            (Some(_), None) => b'd',
            (Some(_), Some(_)) => b'u',
        };
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);

        out.extend_from_slice(b"\",\"before\":");
        self.write_row(before, out)?;
        out.extend_from_slice(b",\"after\":");

        let json_nulls = self.write_row(after, out)?;
        json::write_json_nulls(json_nulls, out);
        Ok(())
    }

    /// Selects the columns named in `selection`, or all if it is empty. Fails if one cannot be decoded.
    pub(super) fn new(definition: &Definition, selection: &[String], row_length: usize) -> Result<Self> {
        let mut selected = Vec::new();
        for (index, (name, column)) in definition.0.iter().enumerate() {
            if !selection.is_empty() && !selection.iter().any(|selected| selected.eq_ignore_ascii_case(name))
            {
                continue;
            }

            let column = column.as_ref().ok_or_else(|| {
                unknown_definition_error(&format!("the column {name}"), "it was changed again afterwards")
            })?;
            if matches!(column.value_type, ValueType::Other(_) | ValueType::Text(Charset::Other)) {
                let message =
                    format!("{name} is {}, which the log stores in an unsupported form", column.sql_type);
                return Err(Error::invalid(message)
                    .with_hint("leave it out with --columns, or use --mode incremental"));
            }
            selected.push((index, column));
        }

        let prefixes = json::field_prefixes(selected.iter().map(|(_, column)| column.name.as_str()));
        let fields = selected
            .into_iter()
            .zip(prefixes)
            .map(|((index, column), prefix)| (index, prefix, column.clone()));
        Ok(Self { fields: fields.collect(), row_length })
    }

    pub(super) fn columns(&self) -> impl Iterator<Item = &Column> {
        self.fields.iter().map(|(_, _, column)| column)
    }

    /// Returns a key, or an empty one unless all its columns are selected.
    pub(super) fn selected_key(&self, key: &[String]) -> Vec<String> {
        column_types::describe(self.columns().map(Column::sink_column), key).key
    }

    /// Writes a row, and returns the columns whose null is JSON's.
    fn write_row(&self, row: Option<&BinlogRow>, out: &mut Vec<u8>) -> Result<Vec<&str>> {
        let mut json_nulls = Vec::new();
        let Some(row) = row else {
            out.extend_from_slice(b"null");
            return Ok(json_nulls);
        };

        let partial_row_error = || {
            Error::invalid("the log only has parts of rows").with_hint("SET GLOBAL binlog_row_image = 'FULL'")
        };
        if row.len() != self.row_length {
            return Err(partial_row_error());
        }

        for (index, prefix, column) in &self.fields {
            out.extend_from_slice(prefix);
            let value = row.as_ref(*index).ok_or_else(partial_row_error)?;
            let value_start = out.len();
            value::write_binlog_value(&column.value_type, value, out)?;
            if matches!(column.value_type, ValueType::Json)
                && !matches!(value, BinlogValue::Value(Value::NULL))
                && json::is_null(&out[value_start..])
            {
                json_nulls.push(column.name.as_str());
            }
        }

        out.extend_from_slice(if self.fields.is_empty() { b"{}" } else { b"}" });
        Ok(json_nulls)
    }
}
