//! Merges small files, and rewrites files whose columns differ from the topic's.
//!
//! The replaced files are copied to `_replaced` first. Then the new files are published, the log entry is
//! written, and the replaced files leave their directories. A reader that follows the log sees each row once
//! at every moment.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fault::{Fault, FaultKind};
use parquet::basic::{ConvertedType, Type as Physical};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::ColumnDescriptor;

use crate::cell::Cell;
use crate::columns::RowGroupBuffer;
use crate::error::io_error;
use crate::log::{DataFile, MergedFile, Rewrite, parent_directory};
use crate::maintenance::{COMPACTED_SUFFIX, Maintenance};
use crate::schema::ColumnType;
use crate::snapshot::{FileState, LoggedFile, replaced_path};
use crate::store::CreateOutcome;
use crate::{Error, Result, rows};

/// The size of the rows in memory at which a row group is written.
const ROW_GROUP_BYTES: usize = 32 << 20;

/// The number and the total size of new files at which they are committed.
const MAX_ENTRY_FILES: usize = 64;
const MAX_ENTRY_BYTES: u64 = 256 << 20;

/// The choice of files to merge.
#[derive(Clone, Copy, Debug)]
pub struct CompactionOptions {
    /// The total size of the files that are merged into one. Files of half this size or more are not merged.
    /// With 0, files are only rewritten one by one.
    pub target_bytes: u64,
    /// The retention in milliseconds, if any. Where rows expire by the time of their commit, only files from
    /// the same tenth of it are merged, because a file is kept as long as its newest row.
    pub retention_ms: Option<u64>,
}

/// Files of one directory that become one file.
#[derive(Default)]
struct Group {
    files: Vec<DataFile>,
    bytes: u64,
    committed_at_ms: Option<i64>,
    has_untimed_file: bool,
    has_outdated_file: bool,
}

impl Group {
    fn add(&mut self, live: &LoggedFile, is_outdated: bool) {
        self.files.push(live.file.clone());
        self.bytes += live.file.bytes;
        self.committed_at_ms = self.committed_at_ms.max(live.committed_at_ms);
        self.has_untimed_file |= live.committed_at_ms.is_none();
        self.has_outdated_file |= is_outdated;
    }
}

impl Maintenance<'_> {
    /// Compacts the topic. Returns early, with all finished files committed, once `should_stop` is true.
    ///
    /// # Errors
    /// Fails if the store fails or another run has changed the lake's files.
    pub fn compact(&mut self, options: CompactionOptions, should_stop: impl Fn() -> bool) -> Result<()> {
        self.refresh()?;
        let topic = self.topic;
        let outdated_since = self.lake.outdated_since(topic);
        let mut finished: Vec<(PathBuf, MergedFile)> = Vec::new();
        for (index, group) in self.plan(options)?.iter().enumerate() {
            if should_stop() {
                break;
            }
            let path = self.spool_dir.join(format!("{index}.part"));
            match self.merge(group, &path) {
                Ok(merged) => finished.push((path, merged)),
                Err(error) => self.skip(error)?,
            }
            let finished_bytes: u64 = finished.iter().map(|(_, merged)| merged.file.bytes).sum();
            if finished.len() >= MAX_ENTRY_FILES || finished_bytes >= MAX_ENTRY_BYTES {
                self.replace_files(std::mem::take(&mut finished))?;
            }
        }
        self.replace_files(finished)?;
        // The mark goes last, so that after a kill the next writer finishes the work.
        if outdated_since.is_some() && self.skipped.is_empty() && !should_stop() {
            self.commit(&Rewrite::default(), |entry| {
                if entry.outdated.get(topic).copied() == outdated_since {
                    entry.outdated.remove(topic);
                }
            })?;
        }
        Ok(())
    }

    /// Returns the number and the total size of the topic's files.
    pub fn size(&self) -> (usize, u64) {
        let files = self.snapshot.live_files(self.topic);
        files.fold((0, 0), |(count, bytes), live| (count + 1, bytes + live.file.bytes))
    }

    /// Notes the error of a damaged or missing file, and returns any other error.
    fn skip(&mut self, error: Error) -> Result<()> {
        if matches!(error, Error::Expired(_)) {
            return Err(Error::MaintenanceConflict);
        }
        if !error.is_missing_file() && !matches!(error, Error::Corrupt { .. }) {
            return Err(error);
        }
        self.skipped.push(error);
        Ok(())
    }

    fn plan(&mut self, options: CompactionOptions) -> Result<Vec<Group>> {
        let period_ms = options.retention_ms.filter(|_| self.time_level().is_none());
        let period_ms = period_ms.map(|retention| i64::try_from(retention / 10).unwrap_or(i64::MAX).max(1));
        let mut groups: BTreeMap<(&str, Option<i64>), Vec<Group>> = BTreeMap::new();
        let mut errors = Vec::new();
        for live in self.snapshot.live_files(self.topic) {
            let is_outdated = match self.is_outdated(&live.file) {
                Ok(is_outdated) => is_outdated,
                Err(error) if error.kind() == FaultKind::Unavailable => return Err(error),
                Err(error) => {
                    errors.push(error);
                    continue;
                }
            };
            if !is_outdated && live.file.bytes >= options.target_bytes / 2 {
                continue;
            }
            let period = live.committed_at_ms.zip(period_ms).map(|(time, period)| time / period);
            let groups = groups.entry((parent_directory(&live.file.file), period)).or_default();
            if groups.last().is_none_or(|last| last.bytes + live.file.bytes > options.target_bytes) {
                groups.push(Group::default());
            }
            if let Some(group) = groups.last_mut() {
                group.add(live, is_outdated);
            }
        }
        let groups = groups.into_values().flatten();
        let groups = groups.filter(|group| group.files.len() > 1 || group.has_outdated_file).collect();
        errors.into_iter().try_for_each(|error| self.skip(error))?;
        Ok(groups)
    }

    /// Returns whether a file lacks a column of the topic, or has it in another type.
    fn is_outdated(&self, file: &DataFile) -> Result<bool> {
        let Some(footer) = self.lake.read_footer(file)? else {
            return Err(Error::Corrupt { name: file.file.clone(), reason: "not a Parquet file".to_owned() });
        };
        let stored = footer.file_metadata().schema_descr().columns();
        let stored: BTreeMap<_, _> =
            stored.iter().map(|column| (column.name(), stored_type(column))).collect();
        Ok(!self.table.schema.columns().iter().all(|column| {
            stored.get(&*column.name).is_some_and(|stored| stored.is_stored_like(column.data_type))
        }))
    }

    /// Writes the rows of a group to the spool file `path`, and copies its files to `_replaced`. The result
    /// has no name yet.
    fn merge(&self, group: &Group, path: &Path) -> Result<MergedFile> {
        let output = fs::File::create_new(path).map_err(io_error(path))?;
        let (schema, properties) =
            (Arc::clone(&self.table.parquet_schema), Arc::clone(&self.table.properties));
        let mut writer = SerializedFileWriter::new(output, schema, properties)?;
        let mut buffer = RowGroupBuffer::new(&self.table.parquet_schema);
        for file in &group.files {
            let mut input = self.lake.open_data_file(file)?;
            let reader = input.try_clone().map_err(io_error(Path::new(&file.file)))?;
            self.copy_rows(file, reader, &mut buffer, &mut writer)?;
            self.keep_copy(file, &mut input)?;
        }
        if buffer.rows > 0 {
            buffer.write(&mut writer)?;
        }
        let output = writer.into_inner()?;
        let bytes = output.sync_all().and_then(|()| output.metadata()).map_err(io_error(path))?.len();
        let rows = group.files.iter().map(|file| file.rows).sum();
        Ok(MergedFile {
            file: DataFile { file: String::new(), rows, bytes },
            replaces: group.files.iter().map(|file| file.file.clone()).collect(),
            committed_at_ms: group.committed_at_ms.filter(|_| !group.has_untimed_file),
        })
    }

    /// Appends a file's rows to `buffer` in the topic's types, and writes each row group that fills.
    fn copy_rows(
        &self,
        file: &DataFile,
        input: fs::File,
        buffer: &mut RowGroupBuffer,
        writer: &mut SerializedFileWriter<fs::File>,
    ) -> Result<()> {
        let corrupt = |reason: String| Error::Corrupt { name: file.file.clone(), reason };
        let reader = SerializedFileReader::new(input).map_err(|error| corrupt(error.to_string()))?;
        let columns = self.table.schema.columns();
        let stored = reader.metadata().file_metadata().schema_descr().columns();
        let positions: Vec<_> =
            stored.iter().map(|column| self.table.schema.position(column.name())).collect();
        let mut row_count = 0;
        for row in reader.get_row_iter(None).map_err(|error| corrupt(error.to_string()))? {
            let row = row.map_err(|error| corrupt(error.to_string()))?;
            let mut cells = vec![Cell::Null; columns.len()];
            for ((name, field), position) in row.get_column_iter().zip(&positions) {
                let cell =
                    position.and_then(|index| Some((index, rows::to_cell(field, columns[index].data_type)?)));
                let (index, cell) = cell.ok_or_else(|| {
                    corrupt(format!("column {name} has another type than the lake's log says"))
                })?;
                cells[index] = cell;
            }
            buffer.push(&cells);
            row_count += 1;
            if buffer.bytes >= ROW_GROUP_BYTES {
                buffer.write(writer)?;
            }
        }
        if row_count == file.rows {
            Ok(())
        } else {
            Err(corrupt(format!("it has {row_count} rows, not {}", file.rows)))
        }
    }

    fn keep_copy(&self, file: &DataFile, input: &mut fs::File) -> Result<()> {
        let path = self.spool_dir.join("copy.part");
        let mut copy = fs::File::create_new(&path).map_err(io_error(&path))?;
        let copied = input.rewind().and_then(|()| io::copy(input, &mut copy));
        copied.and_then(|_| copy.sync_all()).map_err(io_error(&path))?;
        self.publish(&path, &replaced_path(&file.file))
    }

    /// Publishes a spool file. A file that already has the name has the same content.
    fn publish(&self, path: &Path, name: &str) -> Result<()> {
        match self.lake.store.publish(path, name)? {
            CreateOutcome::Created => Ok(()),
            CreateOutcome::AlreadyExists => fs::remove_file(path).map_err(io_error(path)),
        }
    }

    /// Publishes and commits merged files, and removes the files that they replace.
    fn replace_files(&mut self, mut finished: Vec<(PathBuf, MergedFile)>) -> Result<()> {
        if finished.is_empty() {
            return Ok(());
        }
        for (path, merged) in &mut finished {
            // Two groups may have equal rows, so the name depends on the replaced files too.
            let content = fs::File::open(&path).and_then(files::sha256_hex_reader).map_err(io_error(path))?;
            let hash = files::sha256_hex(format!("{content}{}", merged.replaces.join("\n")).as_bytes());
            let directory = merged.replaces.first().map_or("", |name| parent_directory(name));
            let separator = if directory.is_empty() { "" } else { "/" };
            let (topic, generation) = (self.topic, self.lake.generation() + 1);
            merged.file.file =
                format!("{directory}{separator}{topic}-{generation}-{}{COMPACTED_SUFFIX}", &hash[..16]);
        }
        finished.iter().try_for_each(|(path, merged)| self.publish(path, &merged.file.file))?;
        let rewrite =
            Rewrite { merged: finished.into_iter().map(|(_, merged)| merged).collect(), expired: Vec::new() };
        if let Err(error) = self.commit(&rewrite, |_| ()) {
            if matches!(error, Error::MaintenanceConflict) {
                self.refresh()?;
                let names = rewrite.merged.iter().map(|merged| &merged.file.file);
                for name in names.filter(|name| self.snapshot.state(name) != Some(FileState::Live)) {
                    self.lake.store.remove(name)?;
                }
            }
            return Err(error);
        }
        for merged in &rewrite.merged {
            self.report.written_files += 1;
            self.report.replaced_files += merged.replaces.len() as u64;
        }
        rewrite
            .merged
            .iter()
            .flat_map(|merged| &merged.replaces)
            .try_for_each(|name| self.lake.store.remove(name))
    }
}

/// Returns the type of a column in a Parquet file that this crate has written.
fn stored_type(column: &ColumnDescriptor) -> ColumnType {
    match (column.physical_type(), column.converted_type()) {
        (_, ConvertedType::DECIMAL) => ColumnType::Decimal {
            precision: u8::try_from(column.type_precision()).unwrap_or_default(),
            scale: u8::try_from(column.type_scale()).unwrap_or_default(),
        },
        (_, ConvertedType::TIMESTAMP_MICROS) => ColumnType::Timestamp,
        (_, ConvertedType::DATE) => ColumnType::Date,
        (Physical::BOOLEAN, _) => ColumnType::Bool,
        (Physical::DOUBLE, _) => ColumnType::Double,
        (Physical::INT64, _) => ColumnType::Int,
        _ => ColumnType::Text,
    }
}
