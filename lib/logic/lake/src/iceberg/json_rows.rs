//! Reads the current rows of a table as JSON.

use super::data_reader::DataReader;
use super::primitive::write_json;
use super::{Result, Table, column_type, corrupt};
use crate::ColumnType;
use crate::cell::Cell;

impl Table {
    /// Passes each row to `on_row`, as a JSON object.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn for_each_row(&self, mut on_row: impl FnMut(&[u8])) -> Result<()> {
        let (fields, mut row) = (self.readable_schema()?.fields, Vec::new());
        for scan in self.scan()? {
            let reader = DataReader::open(self.io(), &scan.file)?;
            let columns = fields
                .iter()
                .map(|field| reader.column(field, self.metadata()))
                .collect::<Result<Vec<_>>>()?;
            let write_row = |position, cells: &mut [Cell<'static>]| {
                if scan.deleted_rows.binary_search(&position).is_ok() {
                    return Ok(());
                }
                row.clear();
                for (field, cell) in fields.iter().zip(&*cells) {
                    row.push(if row.is_empty() { b'{' } else { b',' });
                    ndjson::quote(&field.name, &mut row);
                    row.push(b':');
                    match cell {
                        Cell::Text(json) if column_type(field) == Some(ColumnType::Json) => {
                            row.extend_from_slice(json.as_bytes());
                        }
                        _ => write_json(cell, field, &mut row)
                            .ok_or_else(|| corrupt(&scan.file.file_path, "a value is out of range"))?,
                    }
                }
                row.push(b'}');
                on_row(&row);
                Ok(())
            };
            reader.for_each_row(&columns, |_| true, write_row)?;
        }
        Ok(())
    }
}
