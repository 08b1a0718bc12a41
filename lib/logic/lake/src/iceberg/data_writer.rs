//! Writes rows to Parquet files, one or more for each partition, and describes them for a manifest.

use std::collections::HashMap;
use std::fs::File;
use std::io::BufWriter;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use crate::iceberg_spec::{DataFile, Field, Literal, Type};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::properties::WriterProperties;
use parquet::file::statistics::Statistics;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type as Node;

use super::file_name::{CommitTimes, Owner};
use super::layout::{Layout, PartitionKey};
use super::{FileIo, Result, Table};
use crate::cell::Cell;
use crate::columns::RowGroupBuffer;

/// The size of the rows in memory at which the largest partition writes a row group.
const MAX_BUFFERED_BYTES: usize = 32 << 20;
const MAX_OPEN_FILES: usize = 64;
/// The maximum number of partitions with rows in memory.
const MAX_PARTITIONS: usize = 1024;
/// The size of a write to a file. The `parquet` crate alone writes 8 KiB at a time.
const WRITE_BYTES: usize = 128 << 10;

pub(super) struct SpoolFile {
    writer: SerializedFileWriter<BufWriter<File>>,
}

impl SpoolFile {
    pub(super) fn new(io: &FileIo, schema: &Arc<Node>, properties: &Arc<WriterProperties>) -> Result<Self> {
        let file = BufWriter::with_capacity(WRITE_BYTES, io.temp_file()?);
        Ok(Self { writer: SerializedFileWriter::new(file, Arc::clone(schema), Arc::clone(properties))? })
    }

    pub(super) fn write(&mut self, rows: &mut RowGroupBuffer) -> Result<()> {
        if rows.rows > 0 {
            rows.write(&mut self.writer)?;
        }
        Ok(())
    }

    /// Stores the file at `uri`, to which the extension is added. The result lacks its partition.
    pub(super) fn finish(&mut self, io: &FileIo, uri: &str, fields: &[Field]) -> Result<DataFile> {
        let footer = self.writer.finish()?;
        let mut file = DataFile {
            file_path: format!("{uri}.parquet"),
            file_format: "PARQUET".to_owned(),
            record_count: footer.file_metadata().num_rows().cast_unsigned(),
            file_size_in_bytes: self.writer.bytes_written() as u64,
            ..DataFile::default()
        };
        add_metrics(&mut file, &footer, fields);
        io.upload(self.writer.inner().get_ref(), &file.file_path)?;
        Ok(file)
    }
}

/// Routes rows to the files of their partitions.
pub(super) struct DataWriter {
    io: Arc<FileIo>,
    data_directory: String,
    owner: Owner,
    /// When the rows were first committed; `None` for new ones.
    pub(super) commit_times: Option<CommitTimes>,
    layout: Arc<Layout>,
    target_bytes: u64,
    partitions: Vec<OpenPartition>,
    index_by_key: HashMap<PartitionKey, usize>,
    /// The partition of the previous row, and the key of the current one.
    last_index: usize,
    key: PartitionKey,
    buffered_bytes: usize,
    written_bytes: u64,
    /// The thread that encodes a row group while more rows arrive, and the index of its partition.
    background_write: Option<(usize, JoinHandle<Result<RowGroupBuffer>>)>,
    /// The buffer of the last background write, whose memory the next one reuses.
    spare_buffer: Option<RowGroupBuffer>,
    finished: Vec<DataFile>,
}

struct OpenPartition {
    key: PartitionKey,
    buffer: RowGroupBuffer,
    file: Option<Arc<Mutex<SpoolFile>>>,
    written_bytes: u64,
}

fn lock(file: &Mutex<SpoolFile>) -> MutexGuard<'_, SpoolFile> {
    file.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DataWriter {
    /// Creates a writer that starts a new file whenever one reaches `target_bytes`.
    pub(super) fn new(table: &Table, layout: &Arc<Layout>, target_bytes: u64) -> Self {
        Self {
            io: Arc::clone(table.io()),
            data_directory: table.data_directory(),
            owner: table.owner(),
            commit_times: None,
            layout: Arc::clone(layout),
            target_bytes,
            partitions: Vec::new(),
            index_by_key: HashMap::new(),
            last_index: 0,
            key: Vec::new(),
            buffered_bytes: 0,
            written_bytes: 0,
            background_write: None,
            spare_buffer: None,
            finished: Vec::new(),
        }
    }

    /// Estimates the size of all files. Rows in memory compress to about a quarter.
    #[inline]
    pub(super) fn estimated_bytes(&self) -> u64 {
        self.written_bytes + self.buffered_bytes as u64 / 4
    }

    #[inline]
    pub(super) fn push(&mut self, cells: &[Cell]) -> Result<()> {
        self.layout.partition_key(cells, &mut self.key);
        if self.partitions.get(self.last_index).is_none_or(|partition| partition.key != self.key) {
            self.last_index = self.partition_index()?;
        }
        let buffer = &mut self.partitions[self.last_index].buffer;
        let bytes_before = buffer.bytes;
        self.layout.push_row(cells, buffer)?;
        self.buffered_bytes += buffer.bytes - bytes_before;
        if self.buffered_bytes > MAX_BUFFERED_BYTES { self.spill() } else { Ok(()) }
    }

    fn partition_index(&mut self) -> Result<usize> {
        if let Some(index) = self.index_by_key.get(&self.key) {
            return Ok(*index);
        }
        if self.partitions.len() >= MAX_PARTITIONS {
            self.finish_partitions()?;
        }
        let buffer = RowGroupBuffer::new(&self.layout.parquet_schema);
        self.index_by_key.insert(self.key.clone(), self.partitions.len());
        self.partitions.push(OpenPartition { key: self.key.clone(), buffer, file: None, written_bytes: 0 });
        Ok(self.partitions.len() - 1)
    }

    /// Writes the largest buffer as a row group, in a background thread.
    fn spill(&mut self) -> Result<()> {
        self.join_background_write()?;
        let largest = self.partitions.iter().enumerate().max_by_key(|(_, partition)| partition.buffer.bytes);
        let Some((index, partition)) = largest.filter(|(_, partition)| partition.buffer.rows > 0) else {
            return Ok(());
        };
        let open_files = self.partitions.iter().filter(|partition| partition.file.is_some()).count();
        if partition.file.is_none() && open_files >= MAX_OPEN_FILES {
            return self.finish_partition(index);
        }

        let file = self.spool_file(index)?;
        let spare =
            self.spare_buffer.take().unwrap_or_else(|| RowGroupBuffer::new(&self.layout.parquet_schema));
        let mut rows = std::mem::replace(&mut self.partitions[index].buffer, spare);
        self.buffered_bytes -= rows.bytes;
        self.background_write =
            Some((index, thread::spawn(move || lock(&file).write(&mut rows).map(|()| rows))));
        Ok(())
    }

    fn spool_file(&mut self, index: usize) -> Result<Arc<Mutex<SpoolFile>>> {
        let slot = &mut self.partitions[index].file;
        if let Some(file) = slot {
            return Ok(Arc::clone(file));
        }
        let file = SpoolFile::new(&self.io, &self.layout.parquet_schema, &self.layout.properties)?;
        Ok(Arc::clone(slot.insert(Arc::new(Mutex::new(file)))))
    }

    fn join_background_write(&mut self) -> Result<()> {
        let Some((index, thread)) = self.background_write.take() else { return Ok(()) };
        let mut buffer = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        if self.partitions.len() > 1 {
            // The buffer may go to a partition that gets no more rows.
            buffer.shrink_texts();
        }

        // With many partitions, each would end up with a buffer of the largest size.
        self.spare_buffer = if self.partitions.len() <= 4 { Some(buffer) } else { None };
        let partition = &mut self.partitions[index];
        let file_bytes = partition.file.as_deref().map_or(0, |file| lock(file).writer.bytes_written() as u64);
        self.written_bytes += file_bytes - std::mem::replace(&mut partition.written_bytes, file_bytes);
        if file_bytes >= self.target_bytes { self.finish_partition(index) } else { Ok(()) }
    }

    fn finish_partition(&mut self, index: usize) -> Result<()> {
        if self.partitions[index].buffer.rows == 0 && self.partitions[index].file.is_none() {
            return Ok(());
        }

        let spool_file = self.spool_file(index)?;
        let partition = &mut self.partitions[index];
        let mut rows =
            std::mem::replace(&mut partition.buffer, RowGroupBuffer::new(&self.layout.parquet_schema));
        self.buffered_bytes -= rows.bytes;
        partition.file = None;

        let directory = self.layout.partition_directory(&partition.key);
        let prefix = self.commit_times.map_or_default(CommitTimes::prefix);
        let uri = format!("{}{directory}{prefix}{}", self.data_directory, self.owner.file_name());
        let mut spool_file = lock(&spool_file);
        spool_file.write(&mut rows)?;

        let file = spool_file.finish(&self.io, &uri, &self.layout.fields)?;
        self.written_bytes += file.file_size_in_bytes - std::mem::take(&mut partition.written_bytes);
        self.finished.push(DataFile {
            spec_id: self.layout.spec.spec_id,
            partition: partition.key.clone(),
            ..file
        });
        Ok(())
    }

    fn finish_partitions(&mut self) -> Result<()> {
        self.join_background_write()?;
        for index in 0..self.partitions.len() {
            self.finish_partition(index)?;
        }
        self.partitions.clear();
        self.index_by_key.clear();
        Ok(())
    }

    /// Stores all files and returns them. The writer is then empty.
    pub(super) fn finish(&mut self) -> Result<Vec<DataFile>> {
        self.finish_partitions()?;
        self.written_bytes = 0;
        Ok(std::mem::take(&mut self.finished))
    }
}

/// Removes the files that were never handed to the caller.
impl Drop for DataWriter {
    fn drop(&mut self) {
        discard(&self.io, &self.finished);
    }
}

/// Removes files that no commit has named. What cannot be removed is left for `expire`.
pub(super) fn discard(io: &FileIo, files: &[DataFile]) {
    let _ = files.iter().try_for_each(|file| io.remove(&file.file_path));
}

/// Copies the footer's statistics, by which readers skip files.
fn add_metrics(file: &mut DataFile, footer: &ParquetMetaData, fields: &[Field]) {
    let groups = footer.row_groups();
    file.split_offsets = groups.iter().map(|group| group.column(0).byte_range().0.cast_signed()).collect();
    let columns = footer.file_metadata().schema_descr().columns();

    for (index, (field, column)) in primitive_fields(fields).into_iter().zip(columns).enumerate() {
        let chunks = || groups.iter().map(|group| group.column(index));
        file.column_sizes.insert(
            field.id,
            chunks().map(parquet::file::metadata::ColumnChunkMetaData::compressed_size).sum(),
        );

        // Inside a list or a map, Parquet counts an empty one as a null, and no filter uses the bounds.
        if column.max_rep_level() > 0 {
            continue;
        }

        file.value_counts.insert(field.id, file.record_count.cast_signed());
        let null_counts = chunks().map(|chunk| chunk.statistics()?.null_count_opt());
        if let Some(nulls) = null_counts.sum::<Option<u64>>() {
            file.null_value_counts.insert(field.id, nulls.cast_signed());
        }

        let with_values = chunks().filter(|chunk| {
            chunk.statistics().and_then(Statistics::null_count_opt)
                != Some(chunk.num_values().cast_unsigned())
        });
        let ranges: Option<Vec<_>> =
            with_values.map(|chunk| value_range(chunk.statistics()?, &field.field_type)).collect();
        let (minima, maxima): (Vec<_>, Vec<_>) = ranges.unwrap_or_default().into_iter().unzip();
        file.lower_bounds
            .extend(minima.iter().min().map(|value| (field.id, value.to_bytes(&field.field_type))));
        file.upper_bounds
            .extend(maxima.iter().max().map(|value| (field.id, value.to_bytes(&field.field_type))));
    }
}

/// Returns the fields of a file's columns, in their order.
fn primitive_fields(fields: &[Field]) -> Vec<&Field> {
    let mut primitives = Vec::new();
    for field in fields {
        if field.field_type.is_nested() {
            primitives.extend(primitive_fields(field.field_type.children()));
        } else {
            primitives.push(field);
        }
    }
    primitives
}

/// Returns the bounds of a column chunk. Floating-point columns get none, since NaN has no place in the order.
pub(super) fn value_range(statistics: &Statistics, field_type: &Type) -> Option<(Literal, Literal)> {
    let parse = |bytes: &[u8]| match (statistics, field_type) {
        (Statistics::Int32(_) | Statistics::Int64(_), Type::Decimal { .. }) => {
            match Literal::from_bytes(bytes, &Type::Long)? {
                Literal::Long(unscaled) => Some(Literal::Decimal(unscaled.into())),
                _ => None,
            }
        }
        (_, Type::Time) => Literal::from_bytes(bytes, &Type::Long),
        (_, Type::Fixed(_) | Type::Binary) => Some(Literal::Bytes(bytes.to_vec())),
        _ => Literal::from_bytes(bytes, field_type),
    };
    parse(statistics.min_bytes_opt()?).zip(parse(statistics.max_bytes_opt()?))
}
