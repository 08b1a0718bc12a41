//! Reads the rows of a changelog.

use std::ops::Range;

use crate::iceberg_spec::Field;

use super::Changelog;
use super::diff::{FileRows, Selection};
use crate::ColumnType;
use crate::cell::Cell;
use crate::iceberg::data_reader::DataReader;
use crate::iceberg::row_ranges::RowRanges;
use crate::iceberg::{Result, corrupt, unsupported};
use crate::iceberg_fields::mapping::column_type;
use crate::iceberg_fields::primitive::write_json;

/// The values of one row.
#[derive(Debug, Default)]
pub struct RowValues {
    json: Vec<u8>,
    /// The place of each value in `json`; empty for a null.
    ranges: Vec<Range<usize>>,
}

impl RowValues {
    /// Returns the JSON text of each value. `None` is SQL's null, and the text `null` is that of a JSON column.
    pub fn values(&self) -> impl Iterator<Item = Option<&[u8]>> {
        self.ranges.iter().map(|range| if range.is_empty() { None } else { Some(&self.json[range.clone()]) })
    }

    /// Returns `None` if a value is out of range.
    fn fill(&mut self, fields: &[&Field], cells: &[Cell]) -> Option<()> {
        self.json.clear();
        self.ranges.clear();

        for (field, cell) in fields.iter().zip(cells) {
            let start = self.json.len();
            match cell {
                Cell::Null => {}
                Cell::Text(json) if column_type(field) == Some(ColumnType::Json) => {
                    self.json.extend_from_slice(json.as_bytes());
                }
                _ => write_json(cell, field, &mut self.json)?,
            }
            self.ranges.push(start..self.json.len());
        }

        Some(())
    }
}

impl Selection {
    fn contains(&self, position: u64) -> bool {
        match self {
            Self::Only(positions) => positions.binary_search(&position).is_ok(),
            Self::AllExcept(positions) => positions.binary_search(&position).is_err(),
        }
    }

    fn ranges(&self) -> RowRanges {
        match self {
            Self::Only(positions) => RowRanges::around(positions),
            Self::AllExcept(_) => RowRanges::all(),
        }
    }
}

impl Changelog<'_> {
    /// Passes each added row to `on_row`, oldest first. The inner error is the one with which that has stopped.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn for_each_added<E>(
        &self,
        on_row: impl FnMut(&RowValues) -> std::result::Result<(), E>,
    ) -> Result<std::result::Result<(), E>> {
        let fields: Vec<_> = self.schema.fields.iter().collect();
        self.read(&self.added, &fields, on_row)
    }

    /// Like [`Self::for_each_added`], for the keys of the removed rows. Their values are those of [`Self::key`].
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn for_each_removed_key<E>(
        &self,
        on_key: impl FnMut(&RowValues) -> std::result::Result<(), E>,
    ) -> Result<std::result::Result<(), E>> {
        self.read(&self.removed, &self.table.key_of(&self.schema), on_key)
    }

    fn read<E>(
        &self,
        files: &[FileRows],
        fields: &[&Field],
        mut on_row: impl FnMut(&RowValues) -> std::result::Result<(), E>,
    ) -> Result<std::result::Result<(), E>> {
        let mut row = RowValues::default();
        let mut caller_error = None;

        for FileRows { file, selection, .. } in files {
            let reader = DataReader::open(self.table.io(), file)?;
            let columns = fields.iter().map(|field| reader.column(field, self.table.metadata()));
            let columns = columns.collect::<Result<Vec<_>>>()?;

            let pass_row = |position, cells: &mut [Cell<'static>]| {
                if !selection.contains(position) {
                    return Ok(());
                }
                row.fill(fields, cells).ok_or_else(|| corrupt(&file.file_path, "a value is out of range"))?;

                // Only an error ends the reader early.
                on_row(&row).map_err(|error| {
                    caller_error = Some(error);
                    unsupported("stopped by the caller").into()
                })
            };

            let result = reader.for_each_row(&columns, &selection.ranges(), pass_row);

            if let Some(error) = caller_error {
                return Ok(Err(error));
            }
            result?;
        }

        Ok(Ok(()))
    }
}
