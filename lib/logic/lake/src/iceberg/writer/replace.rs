//! Replaces all rows of a table, and its columns and key with them, in one commit.

use std::sync::Arc;

use crate::iceberg_spec::{Field, Type};

use super::{KeyFilter, TableWriter, cells_of};
use crate::iceberg::layout::Layout;
use crate::iceberg::properties::KEY_PROPERTY;
use crate::iceberg::{Result, TableDefinition, evolution};
use crate::iceberg_fields::logical_type::assign_ids;
use crate::iceberg_fields::mapping::column_type;

impl TableWriter {
    /// Starts to replace the rows by those of [`Self::push`] or [`Self::append`], in bounded memory. The columns that
    /// `definition` lacks stay, for the sake of their readers. Nothing may be pending.
    ///
    /// # Errors
    /// Fails if the definition is invalid.
    pub fn replace(&mut self, definition: &TableDefinition) -> Result<()> {
        let mut schema = self.layout.schema.clone();
        for field in &mut schema.fields {
            field.required = false;
        }

        for mut wanted in definition.initial_layout()?.0.fields {
            match schema.fields.iter_mut().find(|field| field.name == wanted.name) {
                Some(field) if has_same_type(field, &wanted) => field.required = wanted.required,
                existing => {
                    assign_ids(std::slice::from_mut(&mut wanted), true, &mut self.last_column_id);
                    match existing {
                        Some(field) => *field = wanted,
                        None => schema.fields.push(wanted),
                    }
                }
            }
        }

        schema.identifier_field_ids = evolution::key_field_ids(&schema, definition.key)?;

        // A column with a new type is another field, by which the table is not partitioned.
        let mut spec = self.layout.spec.clone();
        if spec.fields.iter().any(|field| schema.path_to(field.source_id).is_none()) {
            spec = evolution::exact_spec(self.table.metadata(), &schema, &[])?;
            self.changes_default_spec = true;
        }

        self.layout = Arc::new(Layout::new(schema, spec)?);
        self.key_cells = cells_of(&self.layout, &self.layout.schema.identifier_field_ids);
        self.remove_property(KEY_PROPERTY);
        self.replacement_keys = Some(KeyFilter::default());
        self.reset();
        self.set_partitioning(definition.partitioning)
    }

    /// Writes the appended rows to files, which frees their memory.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn finish_files(&mut self) -> Result<()> {
        self.staged.extend(self.appended.finish()?);
        Ok(())
    }
}

/// Compares types without the IDs of a list's elements.
fn has_same_type(left: &Field, right: &Field) -> bool {
    match (&left.field_type, &right.field_type) {
        (Type::List(_), Type::List(_)) => {
            has_same_type(&left.field_type.children()[0], &right.field_type.children()[0])
        }
        (left_type, right_type) => left_type == right_type && column_type(left) == column_type(right),
    }
}
