//! Reads and repairs a table that another engine has rolled back.

use super::{Result, Table, TableWriter};

impl Table {
    /// Returns the columns by which the current snapshot is read. A rollback keeps the table's schema, so a column
    /// whose type was changed in between has its values under its former field.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn readable_schema(&self) -> Result<crate::iceberg_spec::Schema> {
        let mut schema = self.metadata().schema().clone();
        for former in self.state()?.rollback.into_iter().flat_map(|rollback| rollback.replaced_fields) {
            if let Some(field) = schema.fields.iter_mut().find(|field| field.name == former.name) {
                *field = former;
            }
        }
        Ok(schema)
    }

    /// Completes a rollback: rewrites the files whose columns have got a new field ID since, and stores the state of
    /// the current snapshot in the properties. Returns the number of those files.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn complete_rollback(&mut self, target_bytes: u64) -> Result<u64> {
        let Some(rollback) = self.state()?.rollback else { return Ok(0) };
        if !rollback.replaced_fields.is_empty() {
            let rewritten_files =
                TableWriter::restore_columns(self.copy(), &rollback.replaced_fields, target_bytes)?;
            return self.refresh().map(|()| rewritten_files);
        }

        self.commit_updates(|table| {
            let state = table.state()?;
            let updates = state
                .rollback
                .as_ref()
                .map(|rollback| state.updates(table.metadata(), rollback.sequence_number));
            Ok(updates.unwrap_or_default())
        })?;
        Ok(0)
    }
}
