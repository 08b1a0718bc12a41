//! Parses a JSON row into the cells of a table.

use ndjson::{ScanError, Value};
use values::time::TimestampParser;

use crate::cell::Cell;
use crate::table::Table;

/// The reason why a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidRow {
    /// The invalid field, or `None` if the problem concerns the whole row.
    pub field: Option<String>,
    /// The message that explains why the row was rejected, such as `no such column`.
    pub reason: String,
}

impl InvalidRow {
    fn for_field(name: &str, reason: impl Into<String>) -> Self {
        Self { field: Some(name.to_owned()), reason: reason.into() }
    }
}

impl From<ScanError> for InvalidRow {
    fn from(error: ScanError) -> Self {
        Self { field: None, reason: error.to_string() }
    }
}

impl Table {
    /// Parses a JSON row into one cell for each column.
    #[inline]
    pub(crate) fn parse_row<'a>(
        &self,
        line: &'a [u8],
        cells: &mut [Cell<'a>],
        timestamps: &mut TimestampParser,
    ) -> Result<(), InvalidRow> {
        let columns = self.schema.columns();
        let is_parsed = self.key_order.visit_values(line, |index, value| {
            cells[index].set_common(value, columns[index].data_type, timestamps)
                || Cell::from_json(value, columns[index].data_type).map(|cell| cells[index] = cell).is_ok()
        });
        if !is_parsed {
            self.parse_any_order(line, cells)?;
        }

        // The first value of an empty column decides its type, so the schema must change first.
        let filled_column = self.schema.empty_indices().iter().find(|index| cells[**index] != Cell::Null);
        if let Some(index) = filled_column {
            return Err(InvalidRow::for_field(&columns[*index].name, "no type yet"));
        }
        Ok(())
    }

    #[inline(never)]
    fn parse_any_order<'a>(&self, line: &'a [u8], cells: &mut [Cell<'a>]) -> Result<(), InvalidRow> {
        let columns = self.schema.columns();
        let mut values = vec![Value::Missing; columns.len()];

        // Most fields follow the previous one's column.
        let mut next_column = 0;
        let mut unknown_field = None;
        ndjson::for_each_field(line, |name, value| {
            let name = name.decode();
            let index = match columns.get(next_column) {
                Some(column) if column.name == name => Some(next_column),
                _ => self.schema.position(&name),
            };
            match index {
                Some(index) => (values[index], next_column) = (value, index + 1),
                // An unknown field that is null is the same as a missing one.
                None if value == Value::Null => {}
                None => unknown_field = Some(name.into_owned()),
            }
        })?;

        if let Some(name) = unknown_field {
            return Err(InvalidRow::for_field(&name, "no such column"));
        }
        for ((cell, value), column) in cells.iter_mut().zip(values).zip(columns) {
            *cell = Cell::from_json(value, column.data_type)
                .map_err(|reason| InvalidRow::for_field(&column.name, reason))?;
        }
        Ok(())
    }
}
