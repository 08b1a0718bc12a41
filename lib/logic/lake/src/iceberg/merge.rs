//! Applies a change set and changed column types to the stored files.

use std::collections::HashMap;
use std::sync::Arc;

use crate::iceberg_spec::{DataFile, Field, ManifestEntry};
use fault::FailureReason;

use super::change_set::{ChangeSet, Key};
use super::commit::Transaction;
use super::convert::{convert, observe_number};
use super::data_reader::DataReader;
use super::data_writer::DataWriter;
use super::deletes::{DeleteIndex, write_positions};
use super::key_index::{KeyIndex, KeySearch, Match, VERSION_ID, read_versions};
use super::layout::Layout;
use super::row_ranges::RowRanges;
use super::table::LiveFiles;
use super::{Error, Result, Table, unsupported};
use crate::cell::Cell;
use crate::iceberg_fields::mapping::column_type;
use crate::{ColumnType, NumberRange};

/// Reads stored rows as rows of a layout.
pub(super) struct Projection<'a> {
    pub(super) table: &'a Table,
    pub(super) layout: &'a Arc<Layout>,
    /// The stored field of each cell whose column has got a new field ID.
    pub(super) replaced: &'a HashMap<usize, Field>,
}

impl Projection<'_> {
    /// Passes those of the `candidates` whose position `is_wanted` to `on_row`.
    fn read(
        &self,
        reader: &DataReader,
        candidates: &RowRanges,
        is_wanted: impl Fn(u64) -> bool,
        mut on_row: impl FnMut(u64, &[Cell<'static>]) -> Result<()>,
    ) -> Result<()> {
        let metadata = self.table.metadata();
        let columns = self.layout.fields.iter().map(|field| reader.column(field, metadata));
        let mut columns = columns.collect::<Result<Vec<_>>>()?;
        let mut replaced = Vec::new();
        for (index, stored) in self.replaced {
            // After a rollback, another engine may have written the new field already.
            if columns[*index].is_none() {
                columns[*index] = reader.column(stored, metadata)?;
                replaced.push((index, stored));
            }
        }

        reader.for_each_row(&columns, candidates, |position, cells| {
            if !is_wanted(position) {
                return Ok(());
            }
            for &(index, stored) in &replaced {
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
        let reader = DataReader::open(self.table.io(), file)?;
        let field = self.replaced.get(&index).unwrap_or(&self.layout.fields[index]);
        let stored_type = column_type(field).unwrap_or(ColumnType::Json);

        reader.for_each_row(&[reader.column(field, self.table.metadata())?], &RowRanges::all(), |_, cells| {
            observe_number(&cells[0], stored_type, range);
            Ok(())
        })
    }

    /// Copies a file's rows, except for the `deleted` positions.
    pub(super) fn copy(&self, file: &DataFile, deleted: &[u64], output: &mut DataWriter) -> Result<()> {
        self.layout.check_rewritable()?;
        let reader = DataReader::open(self.table.io(), file)?;
        let is_live = |position: u64| deleted.binary_search(&position).is_err();
        self.read(&reader, &RowRanges::all(), is_live, |_, cells| push_complete(self.layout, cells, output))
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

#[derive(Default)]
pub(super) struct Merged {
    pub(super) transaction: Transaction,
    /// The number of stored rows that were deleted or replaced.
    pub(super) deleted_rows: u64,
    pub(super) rewritten_files: u64,
}

/// Merges changes into the table's current snapshot.
pub(super) struct Merge<'a> {
    pub(super) projection: Projection<'a>,
    pub(super) changes: &'a ChangeSet,
    pub(super) key_fields: &'a [Field],
    /// The rows of the changed keys in an earlier or the same version of the table.
    pub(super) index: &'a KeyIndex,
    pub(super) target_bytes: u64,
}

/// The stored rows from which new ones take columns; `None` until they are read.
type BaseRows<'a> = HashMap<&'a Key, Option<Vec<Cell<'static>>>>;

fn conflict() -> Error {
    FailureReason::unavailable("conflict", "another writer has changed the same rows").into()
}

impl Merge<'_> {
    pub(super) fn run(&self) -> Result<Merged> {
        let Projection { table, layout, replaced } = self.projection;
        let mut merged = Merged::default();
        if self.changes.is_empty() && replaced.is_empty() {
            return Ok(merged);
        }

        let rows = self
            .changes
            .keys
            .iter()
            .filter_map(|(key, state)| Some((key, state.row.as_ref()?, &state.version)));
        let mut rows: Vec<_> = rows.collect();

        // Sorted files have narrow key ranges, by which later merges skip them.
        rows.sort_unstable_by_key(|(key, _, _)| *key);
        let mut base_rows =
            rows.iter().filter_map(|(_, row, _)| Some((&row.inherited.as_ref()?.1, None))).collect();
        let mut output = DataWriter::new(table, layout, self.target_bytes);
        let files = table.live_files()?;
        if self.changes.is_reset {
            let uris = files.data.iter().chain(&files.deletes).map(|entry| entry.file.file_path.clone());
            merged.transaction.removed.extend(uris);
            let row_count =
                |entries: &[ManifestEntry]| entries.iter().map(|entry| entry.file.record_count).sum::<u64>();
            merged.deleted_rows = row_count(&files.data).saturating_sub(row_count(&files.deletes));
        } else {
            self.delete_rows(&files, &mut base_rows, &mut output, &mut merged)?;
        }

        let has_versions = layout.fields.last().is_some_and(|field| field.id == VERSION_ID);
        for (_, row, version) in rows {
            let mut cells: Vec<_> = row.cells.iter().map(borrowed).collect();
            cells.resize(layout.fields.len(), Cell::Null);
            if let Some((indices, base_key)) = &row.inherited {
                let base = base_rows[base_key].as_ref().ok_or_else(conflict)?;
                for index in indices {
                    cells[*index] = borrowed(&base[*index]);
                }
            }

            if let Some((cell, version)) = cells.last_mut().zip(version.as_deref())
                && has_versions
            {
                *cell = Cell::Text(version.into());
            }
            push_complete(layout, &cells, &mut output)?;
        }

        merged.transaction.added.extend(output.finish()?);
        Ok(merged)
    }

    /// Deletes the stored rows that were changed or truncated, and rewrites those with a replaced column.
    fn delete_rows(
        &self,
        files: &LiveFiles,
        base_rows: &mut BaseRows,
        output: &mut DataWriter,
        merged: &mut Merged,
    ) -> Result<()> {
        let Projection { table, layout, .. } = self.projection;
        let Transaction { added, removed, .. } = &mut merged.transaction;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        let is_new = |entry: &ManifestEntry| !self.index.files.contains_key(&entry.file.file_path);
        let has_new_files = files.data.iter().any(is_new);
        let search =
            KeySearch::new(table, self.key_fields, self.index.keys.keys().take_while(|_| has_new_files));

        for entry in &files.data {
            let file = &entry.file;
            let new_matches = if is_new(entry) { search.find(entry, &delete_index)? } else { Vec::new() };
            let was_seen = |row: &Match| self.index.keys[&row.key].as_ref() == Some(&row.version);
            if !new_matches.iter().all(|row| row.version.is_none() || was_seen(row)) {
                return Err(conflict());
            }

            let matches = self.index.files.get(&file.file_path).unwrap_or(&new_matches);
            let must_rewrite = self.projection.must_rewrite(file)?;
            if !must_rewrite && matches.is_empty() && self.changes.truncates.is_empty() {
                continue;
            }

            let mut deleted = delete_index.positions(table.io(), entry)?;
            let live: Vec<_> =
                matches.iter().filter(|row| deleted.binary_search(&row.position).is_err()).collect();
            self.read_base_rows(file, &live, base_rows)?;

            let former_count = deleted.len();
            deleted.extend(
                live.iter().filter(|row| self.changes.keys.contains_key(&row.key)).map(|row| row.position),
            );
            deleted.extend(self.truncated_rows(file)?);
            deleted.sort_unstable();
            deleted.dedup();
            if !must_rewrite && deleted.len() == former_count {
                continue;
            }

            merged.deleted_rows += (deleted.len() - former_count) as u64;
            // The new delete file repeats the old positions, so that a data file has only one.
            removed
                .extend(delete_index.own_files(entry).iter().map(|deletes| deletes.file.file_path.clone()));

            let has_rows_left = (deleted.len() as u64) < file.record_count;
            if has_rows_left && !must_rewrite {
                added.push(write_positions(table, layout, file, &deleted)?);
                continue;
            }

            if has_rows_left {
                if self.key_fields.is_empty() {
                    // Its rows keep their age, by which they may expire.
                    let mut own_output = DataWriter::new(table, layout, self.target_bytes);
                    own_output.commit_times = Some(table.commit_times(entry));
                    self.projection.copy(file, &deleted, &mut own_output)?;
                    added.extend(own_output.finish()?);
                } else {
                    self.projection.copy(file, &deleted, output)?;
                }
                merged.rewritten_files += 1;
            }

            removed.insert(file.file_path.clone());
        }

        if files.data.iter().all(|entry| removed.contains(&entry.file.file_path)) {
            removed.extend(files.deletes.iter().map(|entry| entry.file.file_path.clone()));
        }
        Ok(())
    }

    /// Returns the positions of a file's rows that a truncate removes.
    fn truncated_rows(&self, file: &DataFile) -> Result<Vec<u64>> {
        let mut positions = Vec::new();
        if !self.changes.truncates.is_empty() {
            read_versions(
                &DataReader::open(self.projection.table.io(), file)?,
                &RowRanges::all(),
                |position, version| {
                    if self.changes.is_truncated(version) {
                        positions.push(position);
                    }
                },
            )?;
        }

        Ok(positions)
    }

    fn read_base_rows(&self, file: &DataFile, rows: &[&Match], base_rows: &mut BaseRows) -> Result<()> {
        let mut rows: Vec<_> = rows.iter().filter(|row| base_rows.contains_key(&row.key)).collect();
        if rows.is_empty() {
            return Ok(());
        }

        rows.sort_unstable_by_key(|row| row.position);
        let positions: Vec<_> = rows.iter().map(|row| row.position).collect();
        let reader = DataReader::open(self.projection.table.io(), file)?;
        let is_wanted = |position| positions.binary_search(&position).is_ok();
        let mut rows = rows.into_iter();

        self.projection.read(&reader, &RowRanges::around(&positions), is_wanted, |_, cells| {
            if let Some(base) = rows.next().and_then(|row| base_rows.get_mut(&row.key)) {
                *base = Some(cells.to_vec());
            }
            Ok(())
        })
    }
}

fn borrowed<'a>(cell: &'a Cell) -> Cell<'a> {
    match cell {
        Cell::Text(text) => Cell::Text((**text).into()),
        other => other.clone(),
    }
}
