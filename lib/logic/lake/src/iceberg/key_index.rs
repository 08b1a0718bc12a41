//! Finds the stored rows of keys, and their versions.
//!
//! A row's version is in a Parquet column whose field ID is in no schema, so that readers ignore it, and a rollback
//! takes it along. Another engine that rewrites the row drops it.

use std::sync::Arc;

use crate::iceberg_spec::{DataFile, Field, Literal, ManifestEntry, Type};
use foldhash::HashMap;

use super::change_set::Key;
use super::data_reader::DataReader;
use super::deletes::DeleteIndex;
use super::layout::{Layout, key_literal, with_page_index};
use super::row_ranges::RowRanges;
use super::{Result, Table};
use crate::cell::Cell;

/// The highest field ID that the specification does not reserve.
pub(super) const VERSION_ID: i32 = i32::MAX - 200;

/// Returns a layout that has the rows' versions as its last cell.
pub(super) fn with_versions(layout: &Layout) -> Result<Arc<Layout>> {
    let version = Field::new(VERSION_ID, "_bareplane_version", Type::String);
    let mut schema = layout.schema.clone();
    schema.fields.push(version.clone());

    let mut layout = Layout::new(schema, layout.spec.clone())?;
    // A lookup decodes a page of versions for each page of keys.
    layout.properties = with_page_index(&layout.properties, &version);
    Ok(Arc::new(layout))
}

/// Passes the version of each `wanted` row to `on_version`.
pub(super) fn read_versions(
    reader: &DataReader,
    wanted: &RowRanges,
    mut on_version: impl FnMut(u64, Option<&str>),
) -> Result<()> {
    reader.for_each_row(&[reader.column_with_id(VERSION_ID)], wanted, |position, cells| {
        on_version(position, if let Cell::Text(version) = &cells[0] { Some(version) } else { None });
        Ok(())
    })
}

/// A row in a data file.
pub(super) struct Match {
    pub(super) position: u64,
    pub(super) key: Key,
    pub(super) version: Option<String>,
}

/// The stored rows of the keys that were looked up in one version of the table.
#[derive(Default)]
pub(super) struct KeyIndex {
    /// The matches in each of its data files.
    pub(super) files: HashMap<String, Vec<Match>>,
    /// For each key, `None` if it has no row, and otherwise the row's version.
    #[expect(clippy::option_option, reason = "as documented")]
    pub(super) keys: HashMap<Key, Option<Option<String>>>,
}

impl KeyIndex {
    /// Looks up the keys that are new.
    pub(super) fn extend<'a>(
        &mut self,
        table: &Table,
        fields: &[Field],
        keys: impl Iterator<Item = &'a Key>,
    ) -> Result<()> {
        let search = KeySearch::new(table, fields, keys.filter(|key| !self.keys.contains_key(key)));
        if search.keys.is_empty() {
            return Ok(());
        }

        self.keys.extend(search.keys.values().map(|key| ((*key).clone(), None)));
        let files = table.live_files()?;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        for entry in &files.data {
            let matches = search.find(entry, &delete_index)?;
            self.keys.extend(matches.iter().map(|row| (row.key.clone(), Some(row.version.clone()))));
            self.files.entry(entry.file.file_path.clone()).or_default().extend(matches);
        }
        Ok(())
    }
}

/// A set of keys to be found in data files.
pub(super) struct KeySearch<'t, 'k> {
    table: &'t Table,
    fields: &'t [Field],
    keys: HashMap<&'k [Literal], &'k Key>,
    /// The values of the first key column, in ascending order.
    first_values: Vec<&'k Literal>,
}

impl<'t, 'k> KeySearch<'t, 'k> {
    pub(super) fn new(table: &'t Table, fields: &'t [Field], keys: impl Iterator<Item = &'k Key>) -> Self {
        let keys: Vec<_> = keys.collect();
        let mut first_values: Vec<_> = keys.iter().filter_map(|key| key.0.first()).collect();
        first_values.sort();
        Self { table, fields, keys: keys.into_iter().map(|key| (&*key.0, key)).collect(), first_values }
    }

    /// Returns a file's live rows that have one of the keys, in their order.
    pub(super) fn find<'a>(
        &self,
        entry: &'a ManifestEntry,
        delete_index: &DeleteIndex<'a>,
    ) -> Result<Vec<Match>> {
        if !self.may_be_in(&entry.file) {
            return Ok(Vec::new());
        }

        let reader = DataReader::open(self.table.io(), &entry.file)?;
        let columns = self.fields.iter().map(|field| reader.column(field, self.table.metadata()));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let is_excluded = |lower: &Literal, upper: &Literal| !self.has_key_between(Some(lower), Some(upper));
        let candidates = reader.candidate_rows(columns[0], is_excluded)?;
        let mut matches = Vec::new();
        let mut values = Vec::new();
        reader.for_each_row(&columns, &candidates, |position, cells| {
            values.clear();
            values.extend(cells.iter().map(key_literal));
            if let Some(&key) = self.keys.get(&values[..]) {
                matches.push(Match { position, key: key.clone(), version: None });
            }
            Ok(())
        })?;

        if !matches.is_empty() {
            let deleted = delete_index.positions(self.table.io(), entry)?;
            matches.retain(|row| deleted.binary_search(&row.position).is_err());
        }

        if reader.column_with_id(VERSION_ID).is_some() {
            let positions: Vec<_> = matches.iter().map(|row| row.position).collect();
            read_versions(&reader, &RowRanges::around(&positions), |position, version| {
                if let Ok(index) = positions.binary_search(&position) {
                    matches[index].version = version.map(str::to_owned);
                }
            })?;
        }

        Ok(matches)
    }

    /// Returns the values that the matching rows of the table have in other fields.
    pub(super) fn find_values(&self, fields: &[Field]) -> Result<Vec<(Match, Key)>> {
        let files = self.table.live_files()?;
        let mut found = Vec::new();
        let delete_index = DeleteIndex::new(&files.deletes)?;
        for entry in &files.data {
            let matches = self.find(entry, &delete_index)?;
            if matches.is_empty() {
                continue;
            }

            let positions: Vec<_> = matches.iter().map(|row| row.position).collect();
            let mut matches = matches.into_iter().peekable();
            let reader = DataReader::open(self.table.io(), &entry.file)?;
            let columns = fields.iter().map(|field| reader.column(field, self.table.metadata()));
            reader.for_each_row(
                &columns.collect::<Result<Vec<_>>>()?,
                &RowRanges::around(&positions),
                |position, cells| {
                    let row = matches.next_if(|row| row.position == position);
                    found.extend(row.map(|row| (row, Key(cells.iter().map(key_literal).collect()))));
                    Ok(())
                },
            )?;
        }

        Ok(found)
    }

    /// Whether a file's bounds on the first key column include one of the keys.
    fn may_be_in(&self, file: &DataFile) -> bool {
        let Some(field) = self.fields.first() else { return false };
        let [lower, upper] = [&file.lower_bounds, &file.upper_bounds]
            .map(|bounds| Literal::from_bytes(bounds.get(&field.id)?, &field.field_type));
        self.has_key_between(lower.as_ref(), upper.as_ref())
    }

    fn has_key_between(&self, lower: Option<&Literal>, upper: Option<&Literal>) -> bool {
        let values = &self.first_values;
        // Bounds say nothing about nulls and doubles, which are sorted last.
        if matches!(values.last(), Some(Literal::Bytes(_))) {
            return true;
        }

        let first_in_range = values.partition_point(|value| lower.is_some_and(|lower| *value < lower));
        values.get(first_in_range).is_some_and(|value| upper.is_none_or(|upper| *value <= upper))
    }
}
