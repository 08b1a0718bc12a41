//! Gives a column that has only nulls the type of its first value.
//!
//! Its declared type may be wrong, since a step between the source and the lake may cast or mask the values.

use crate::iceberg_spec::DataFile;

use super::TableWriter;
use crate::SourceTypes;
use crate::cell::{Cell, fits};
use crate::iceberg::Result;

impl TableWriter {
    /// Returns the columns that a row's values do not fit, unless they are known to have other values.
    pub fn retypable_columns(&self, row: &[u8]) -> Vec<String> {
        let mut names = Vec::new();
        // The columns of another engine's table are as its owner wants them.
        if self.table.topic().is_none() {
            return names;
        }

        // An invalid row is reported when it is written.
        let _ = ndjson::for_each_field(row, |name, value| {
            let name = name.decode();
            let is_misfit = self
                .schema()
                .position(&name)
                .is_some_and(|index| !fits(value, self.layout.column_type(index)));
            if is_misfit && !self.filled_columns.contains(&*name) {
                names.push(name.into_owned());
            }
        });
        names
    }

    /// Changes the types of those columns that have no value. Returns whether it did.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn retype_empty_columns(&mut self, row: &[u8], source: &SourceTypes) -> Result<bool> {
        let mut empty_columns = Vec::new();
        for name in self.retypable_columns(row) {
            if self.has_values(&name)? {
                self.filled_columns.insert(name);
            } else {
                empty_columns.push(name);
            }
        }

        if empty_columns.is_empty() {
            return Ok(false);
        }

        let schema = self.schema().clone().with_empty_columns(&empty_columns);
        let widening = schema.widening(row, &[], &self.with_declared_decimals(source));
        if let Some(widening) = widening.filter(|widening| widening.schema.columns() != schema.columns())
            && self.widen_with(&widening.schema, source, row)?.is_ok()
        {
            return Ok(true);
        }

        // Each look at a column finishes the open files, so it is not repeated.
        self.filled_columns.extend(empty_columns);
        Ok(false)
    }

    fn has_values(&mut self, name: &str) -> Result<bool> {
        let Some(index) = self.schema().position(name) else { return Ok(false) };
        let mut pending_rows = self.changes.keys.values().filter_map(|state| state.row.as_ref());
        if pending_rows.any(|row| row.cells.get(index).is_some_and(|cell| *cell != Cell::Null)) {
            return Ok(true);
        }

        let id = self.layout.fields[index].id;
        let has_values =
            |file: &DataFile| file.null_value_counts.get(&id) != Some(&file.record_count.cast_signed());
        if !self.changes.is_reset && self.table.live_files()?.data.iter().any(|entry| has_values(&entry.file))
        {
            return Ok(true);
        }

        self.finish_files()?;
        Ok(self.staged.iter().any(has_values))
    }
}
