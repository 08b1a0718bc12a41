//! Reads and writes position delete files.

use std::cell::RefCell;
use std::collections::HashMap;

use crate::iceberg_spec::{Content, DataFile, Field, ManifestEntry, Type};

use super::data_reader::DataReader;
use super::data_writer::SpoolFile;
use super::layout::{Layout, PartitionKey, parquet_schema};
use super::row_ranges::RowRanges;
use super::{FileIo, Result, Table, corrupt, unsupported};
use crate::cell::Cell;
use crate::columns::RowGroupBuffer;

/// The reserved field IDs of a position delete's `file_path` and `pos`.
const PATH_ID: i32 = 2_147_483_546;
const POSITION_ID: i32 = 2_147_483_545;

/// The deleted positions of each data file, by its URI.
type PositionsByFile = HashMap<String, Vec<u64>>;

/// Finds the delete files that apply to a data file.
pub(super) struct DeleteIndex<'a> {
    by_data_file: HashMap<&'a str, Vec<&'a ManifestEntry>>,
    /// The files of other writers that delete from several data files.
    by_partition: HashMap<(i32, &'a PartitionKey), Vec<&'a ManifestEntry>>,
    /// The content of those files, which are read only once.
    shared_positions: RefCell<HashMap<&'a str, PositionsByFile>>,
}

/// Returns the data file to which all of a file's deletes belong, if there is one.
fn referenced_file(file: &DataFile) -> Option<&str> {
    let bound =
        file.lower_bounds.get(&PATH_ID).filter(|lower| file.upper_bounds.get(&PATH_ID) == Some(lower));
    file.referenced_data_file.as_deref().or_else(|| std::str::from_utf8(bound?).ok())
}

impl<'a> DeleteIndex<'a> {
    pub(super) fn new(deletes: &'a [ManifestEntry]) -> Result<Self> {
        let mut index = Self {
            by_data_file: HashMap::new(),
            by_partition: HashMap::new(),
            shared_positions: RefCell::default(),
        };
        for entry in deletes {
            let file = &entry.file;
            if file.content == Content::EqualityDeletes || file.file_format.eq_ignore_ascii_case("puffin") {
                let reason = "the table has equality deletes or deletion vectors, which are not supported";
                return Err(unsupported(reason).hint("compact it with the engine that wrote them").into());
            }
            match referenced_file(file) {
                Some(uri) => index.by_data_file.entry(uri).or_default().push(entry),
                None => index.by_partition.entry((file.spec_id, &file.partition)).or_default().push(entry),
            }
        }

        Ok(index)
    }

    pub(super) fn own_files(&self, data: &ManifestEntry) -> &[&'a ManifestEntry] {
        self.by_data_file.get(&*data.file.file_path).map_or(&[], Vec::as_slice)
    }

    fn shared_files(&self, data: &'a ManifestEntry) -> impl Iterator<Item = &'a ManifestEntry> {
        let candidates =
            self.by_partition.get(&(data.file.spec_id, &data.file.partition)).into_iter().flatten();
        candidates.copied().filter(|deletes| deletes.sequence_number >= data.sequence_number)
    }

    /// Returns the URIs of all delete files that may apply to a data file.
    pub(super) fn uris(&self, data: &'a ManifestEntry) -> impl Iterator<Item = &'a str> {
        self.own_files(data)
            .iter()
            .copied()
            .chain(self.shared_files(data))
            .map(|entry| &*entry.file.file_path)
    }

    /// Returns the positions of a data file's deleted rows, in ascending order.
    pub(super) fn positions(&self, io: &FileIo, data: &'a ManifestEntry) -> Result<Vec<u64>> {
        let uri = &data.file.file_path;
        let mut positions = Vec::new();
        for entry in self.own_files(data) {
            positions.extend(read_positions(io, &entry.file)?.remove(uri).unwrap_or_default());
        }

        let mut cache = self.shared_positions.borrow_mut();
        for ManifestEntry { file, .. } in self.shared_files(data) {
            if !cache.contains_key(&*file.file_path) {
                cache.insert(&file.file_path, read_positions(io, file)?);
            }
            positions.extend(cache[&*file.file_path].get(uri).into_iter().flatten());
        }

        positions.retain(|position| *position < data.file.record_count);
        positions.sort_unstable();
        positions.dedup();
        Ok(positions)
    }
}

fn read_positions(io: &FileIo, file: &DataFile) -> Result<PositionsByFile> {
    let reader = DataReader::open(io, file)?;
    let mut positions = PositionsByFile::new();
    reader.for_each_row(
        &[PATH_ID, POSITION_ID].map(|id| reader.column_with_id(id)),
        &RowRanges::all(),
        |_, row| {
            let [Cell::Text(uri), Cell::Int(position)] = row else {
                return Err(corrupt(&file.file_path, "not a position delete file"));
            };
            positions.entry(std::mem::take(uri).into_owned()).or_default().push(position.cast_unsigned());
            Ok(())
        },
    )?;
    Ok(positions)
}

/// Writes the delete file for the ascending `positions` of one data file.
pub(super) fn write_positions(
    table: &Table,
    layout: &Layout,
    data: &DataFile,
    positions: &[u64],
) -> Result<DataFile> {
    let fields = [Field::new(PATH_ID, "file_path", Type::String), Field::new(POSITION_ID, "pos", Type::Long)];
    let fields = fields.map(|field| Field { required: true, ..field });
    let schema = parquet_schema(&fields)?;
    let mut spool_file = SpoolFile::new(table.io(), &schema, &layout.columns.properties)?;
    let mut rows = RowGroupBuffer::new(&schema);
    for row_group in positions.chunks(1 << 17) {
        for position in row_group {
            rows.push(&[Cell::Text(data.file_path.as_str().into()), Cell::Int(position.cast_signed())]);
        }
        spool_file.write(&mut rows)?;
    }

    let uri = format!("{}deletes-{}", table.data_directory(), table.file_name());
    let mut file = spool_file.finish(table.io(), &uri, &fields)?;

    // Readers match by these bounds, which Parquet's statistics would truncate.
    file.lower_bounds.insert(PATH_ID, data.file_path.clone().into());
    file.upper_bounds.insert(PATH_ID, data.file_path.clone().into());
    Ok(DataFile {
        content: Content::PositionDeletes,
        spec_id: data.spec_id,
        partition: data.partition.clone(),
        referenced_data_file: Some(data.file_path.clone()),
        ..file
    })
}
