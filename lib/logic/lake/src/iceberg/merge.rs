//! Applies a change set and changed column types to the stored files.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use iceberg_spec::{DataFile, Field, Literal, ManifestEntry};

use super::change_set::{ChangeSet, Key};
use super::commit::Transaction;
use super::convert::{convert, observe_number};
use super::data_reader::DataReader;
use super::data_writer::DataWriter;
use super::deletes::{DeleteIndex, write_positions};
use super::layout::{Layout, column_type, literal};
use super::{Result, Table, unsupported};
use crate::cell::Cell;
use crate::{ColumnType, NumberRange};

/// Reads stored rows as rows of a layout.
pub(super) struct Projection<'a> {
    pub(super) table: &'a Table,
    pub(super) layout: &'a Arc<Layout>,
    /// The stored field of each cell whose column has got a new field ID.
    pub(super) replaced: &'a HashMap<usize, Field>,
}

impl Projection<'_> {
    /// Passes the rows whose position `is_wanted` to `on_row`.
    fn read(
        &self,
        reader: &DataReader,
        is_group_wanted: impl Fn(std::ops::Range<u64>) -> bool,
        is_wanted: impl Fn(u64) -> bool,
        mut on_row: impl FnMut(u64, &[Cell<'static>]) -> Result<()>,
    ) -> Result<()> {
        let fields = self
            .layout
            .fields
            .iter()
            .enumerate()
            .map(|(index, field)| self.replaced.get(&index).unwrap_or(field));
        let columns =
            fields.map(|field| reader.column(field, self.table.metadata())).collect::<Result<Vec<_>>>()?;
        reader.for_each_row(&columns, is_group_wanted, |position, cells| {
            if !is_wanted(position) {
                return Ok(());
            }
            for (index, stored) in self.replaced {
                let to = self.layout.column_type(*index);
                convert(&mut cells[*index], &stored.name, column_type(stored).unwrap_or(to), to)?;
            }
            on_row(position, cells)
        })
    }

    /// Adds the numbers that a file has in the cell `index` to `range`.
    pub(super) fn observe_numbers(
        &self,
        file: &DataFile,
        index: usize,
        range: &mut NumberRange,
    ) -> Result<()> {
        let (reader, field) = (
            DataReader::open(self.table.io(), file)?,
            self.replaced.get(&index).unwrap_or(&self.layout.fields[index]),
        );
        let stored_type = column_type(field).unwrap_or(ColumnType::Json);
        reader.for_each_row(
            &[reader.column(field, self.table.metadata())?],
            |_| true,
            |_, cells| {
                observe_number(&cells[0], stored_type, range);
                Ok(())
            },
        )
    }

    /// Copies a file's rows, except for the `deleted` positions.
    pub(super) fn copy(&self, file: &DataFile, deleted: &[u64], output: &mut DataWriter) -> Result<()> {
        self.layout.check_rewritable()?;
        let reader = DataReader::open(self.table.io(), file)?;
        let is_live = |position: u64| deleted.binary_search(&position).is_err();
        self.read(&reader, |_| true, is_live, |_, cells| push_complete(self.layout, cells, output))
    }

    /// Whether a file has values of a replaced column.
    fn must_rewrite(&self, file: &DataFile) -> Result<bool> {
        let may_have_values =
            |field: &&Field| file.null_value_counts.get(&field.id) != Some(&file.record_count.cast_signed());
        let mut reader = None;
        for field in self.replaced.values().filter(may_have_values) {
            let opened = reader.take().map_or_else(|| DataReader::open(self.table.io(), file), Ok)?;
            if reader.insert(opened).column(field, self.table.metadata())?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Writes a row that was not validated as input.
fn push_complete(layout: &Layout, cells: &[Cell], output: &mut DataWriter) -> Result<()> {
    match layout.fields.iter().zip(cells).find(|(field, cell)| field.required && **cell == Cell::Null) {
        Some((field, _)) => {
            Err(unsupported(format!("a row has no value for the required column {}", field.name)).into())
        }
        None => output.push(cells),
    }
}

/// The result of a merge.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) transaction: Transaction,
    /// The number of stored rows that were deleted or replaced.
    pub(super) deleted_rows: u64,
    /// The number of updates whose unchanged values are in no stored row.
    pub(super) incomplete_rows: u64,
    pub(super) rewritten_files: u64,
}

/// Merges changes into the table's current snapshot.
pub(super) struct Merge<'a> {
    pub(super) projection: Projection<'a>,
    pub(super) changes: &'a ChangeSet,
    pub(super) key_cells: &'a [usize],
    pub(super) target_bytes: u64,
}

impl Merge<'_> {
    pub(super) fn run(&self) -> Result<Merged> {
        let Projection { table, layout, replaced } = self.projection;
        let mut merged = Merged::default();
        if self.changes.rows.is_empty() && !self.changes.is_truncated && replaced.is_empty() {
            return Ok(merged);
        }
        let mut rows: Vec<_> = self.changes.rows.iter().collect();
        // Sorted files have narrow key ranges, by which later merges skip them.
        rows.sort_unstable_by_key(|(key, _)| *key);
        let new_rows = || {
            let live = rows.iter().filter(|(_, state)| !state.is_deleted);
            live.filter_map(|(key, state)| Some((*key, state.row.as_ref()?)))
        };
        let base_keys = new_rows().filter_map(|(key, row)| Some([&row.inherited.as_ref()?.1, key]));
        let mut base_rows: HashMap<&Key, Option<Vec<Cell>>> =
            base_keys.flatten().map(|key| (key, None)).collect();
        let mut first_key_values: Vec<_> =
            rows.iter().map(|(key, _)| *key).chain(base_rows.keys().copied()).map(|key| &key[0]).collect();
        first_key_values.sort();
        let (mut output, files) = (DataWriter::new(table, layout, self.target_bytes), table.live_files()?);
        let Transaction { added, removed, .. } = &mut merged.transaction;
        if self.changes.is_truncated {
            removed.extend(files.data.iter().chain(&files.deletes).map(|entry| entry.file.file_path.clone()));
            let row_count =
                |entries: &[ManifestEntry]| entries.iter().map(|entry| entry.file.record_count).sum::<u64>();
            merged.deleted_rows = row_count(&files.data).saturating_sub(row_count(&files.deletes));
        } else {
            let delete_index = DeleteIndex::new(&files.deletes)?;
            for entry in &files.data {
                let (file, must_rewrite) = (&entry.file, self.projection.must_rewrite(&entry.file)?);
                let may_match = self.may_contain(file, &first_key_values);
                if !must_rewrite && !may_match {
                    continue;
                }
                let mut deleted = delete_index.positions(table.io(), entry)?;
                let matches = if may_match {
                    self.find_changed_rows(file, &deleted, &mut base_rows)?
                } else {
                    Vec::new()
                };
                if !must_rewrite && matches.is_empty() {
                    continue;
                }
                merged.deleted_rows += matches.len() as u64;
                deleted.extend(matches);
                deleted.sort_unstable();
                // The new delete file repeats the old positions, so that a data file has only one.
                removed.extend(
                    delete_index.own_files(entry).iter().map(|deletes| deletes.file.file_path.clone()),
                );
                if must_rewrite {
                    self.projection.copy(file, &deleted, &mut output)?;
                    merged.rewritten_files += 1;
                } else if (deleted.len() as u64) < file.record_count {
                    added.push(write_positions(table, layout, file, &deleted)?);
                    continue;
                }
                removed.insert(file.file_path.clone());
            }
        }
        for (key, row) in new_rows() {
            let mut cells: Vec<_> = row.cells.iter().map(borrowed).collect();
            cells.resize(layout.fields.len(), Cell::Null);
            if let Some((indices, base_key)) = &row.inherited {
                // After a repeated key change, the values are under the new key.
                match base_rows[base_key].as_ref().or(base_rows[key].as_ref()) {
                    Some(base) => indices.iter().for_each(|index| cells[*index] = borrowed(&base[*index])),
                    None => merged.incomplete_rows += 1,
                }
            }
            push_complete(layout, &cells, &mut output)?;
        }
        added.extend(output.finish()?);
        Ok(merged)
    }

    /// Whether a file's bounds on the first key column include one of the ascending `values`.
    fn may_contain(&self, file: &DataFile, values: &[&Literal]) -> bool {
        let Some(field) = self.key_cells.first().map(|index| &self.projection.layout.fields[*index]) else {
            return false;
        };
        let [lower, upper] = [&file.lower_bounds, &file.upper_bounds]
            .map(|bounds| Literal::from_bytes(bounds.get(&field.id)?, &field.field_type));
        let first_in_range =
            values.partition_point(|value| lower.as_ref().is_some_and(|lower| *value < lower));
        values.get(first_in_range).is_some_and(|value| upper.as_ref().is_none_or(|upper| *value <= upper))
    }

    /// Returns the positions of a file's live rows whose key has changed, and loads those in `base_rows`.
    fn find_changed_rows(
        &self,
        file: &DataFile,
        deleted: &[u64],
        base_rows: &mut HashMap<&Key, Option<Vec<Cell<'static>>>>,
    ) -> Result<Vec<u64>> {
        let Projection { table, layout, .. } = self.projection;
        let reader = DataReader::open(table.io(), file)?;
        let columns =
            self.key_cells.iter().map(|index| reader.column(&layout.fields[*index], table.metadata()));
        let (mut positions, mut base_keys, mut key) = (Vec::new(), HashMap::new(), Key::new());
        reader.for_each_row(
            &columns.collect::<Result<Vec<_>>>()?,
            |_| true,
            |position, cells| {
                key.clear();
                key.extend(cells.iter().filter_map(literal));
                let (is_changed, is_base) =
                    (self.changes.rows.contains_key(&key), base_rows.contains_key(&key));
                if (is_changed || is_base) && deleted.binary_search(&position).is_err() {
                    positions.extend(is_changed.then_some(position));
                    base_keys.extend(is_base.then(|| (position, key.clone())));
                }
                Ok(())
            },
        )?;
        if !base_keys.is_empty() {
            let base_positions: HashSet<_> = base_keys.keys().copied().collect();
            let has_base =
                |group: std::ops::Range<u64>| base_positions.iter().any(|position| group.contains(position));
            self.projection.read(
                &reader,
                has_base,
                |position| base_positions.contains(&position),
                |position, cells| {
                    if let Some(base) = base_rows.get_mut(&base_keys[&position]) {
                        *base = Some(cells.to_vec());
                    }
                    Ok(())
                },
            )?;
        }
        Ok(positions)
    }
}

fn borrowed<'a>(cell: &'a Cell) -> Cell<'a> {
    match cell {
        Cell::Text(text) => Cell::Text((**text).into()),
        other => other.clone(),
    }
}
