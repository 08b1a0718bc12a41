//! Writes the rows of one topic partition to Parquet files and commits them.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use ndjson::ScanError;
use parquet::file::writer::SerializedFileWriter;
use values::time::TimestampParser;

use crate::cell::Cell;
use crate::columns::RowGroupBuffer;
use crate::error::io_error;
use crate::identity::{InputIdentity, RowIdentity};
use crate::log::{Commit, CommitRequest, Intent, Lake};
use crate::publish::FinishedFile;
use crate::table::Table;
use crate::widen::NumberRange;
use crate::{Result, retype};

/// Limits on the data that a [`PartitionWriter`] buffers before it must commit.
#[derive(Clone, Copy, Debug)]
pub struct WriterOptions {
    /// The total file size at which a commit is due, in bytes.
    pub max_commit_bytes: u64,
    /// The size of the rows buffered in memory at which a row group is written, in bytes.
    pub max_buffered_bytes: usize,
    /// The maximum number of partition directories in one commit.
    pub max_directories: usize,
    /// Whether commits store a hash of the last row, by which a line-based input is recognized on resume.
    pub should_hash_last_row: bool,
}

/// The number of open files at which a commit is due. A file is opened when its rows no longer all fit in
/// memory.
const MAX_OPEN_FILES: usize = 64;

/// A row group of this size is synced at once, while more rows arrive, so that the commit waits less for the disk.
const EARLY_SYNC_BYTES: usize = 4 << 20;

const MAX_HASHED_BYTES: usize = 4096;

/// Returns the hash of a row, by which an input is recognized on resume.
pub fn row_hash(line: &[u8]) -> String {
    files::sha256_hex(&line[..line.len().min(MAX_HASHED_BYTES)])
}

/// Tells the caller of [`PartitionWriter::push`] whether the row was buffered, and if not, what to do next.
#[derive(Debug)]
pub enum PushOutcome {
    /// The row was added.
    Accepted,
    /// The row is invalid. Call [`PartitionWriter::reject`] to skip it.
    Invalid(InvalidRow),
    /// The offset was already accepted or rejected.
    Duplicate,
    /// The row was not added, because the writer must commit first.
    Full,
}

/// The reason why a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidRow {
    /// The invalid field, or `None` if the problem concerns the whole row.
    pub field: Option<String>,
    /// The message that explains why the row was rejected, such as `no such column`.
    pub reason: String,
}

impl InvalidRow {
    pub(crate) fn for_field(name: &str, reason: impl Into<String>) -> Self {
        Self { field: Some(name.to_owned()), reason: reason.into() }
    }
}

impl From<ScanError> for InvalidRow {
    fn from(error: ScanError) -> Self {
        Self { field: None, reason: error.to_string() }
    }
}

/// Writes the rows of one topic partition to a lake, each offset exactly once.
#[derive(Debug)]
pub struct PartitionWriter {
    topic: String,
    partition: String,
    table: Arc<Table>,
    options: WriterOptions,
    spool_dir: PathBuf,
    _lock: files::Lock,
    /// Whether the lake has nothing of this partition yet, so that its range starts at the first row's
    /// offset.
    is_new_partition: bool,
    first_offset: u64,
    uncommitted_offset: u64,
    next_offset: u64,
    rejected_rows: u64,
    /// The intent of a commit that a crash interrupted. The commit is replayed with the same rows.
    pending_intent: Option<Intent>,
    /// Whether each commit goes behind the rows that the partition has by then.
    is_appending: bool,
    /// The name of the batch to which all rows belong.
    batch: Option<String>,
    /// The first `MAX_HASHED_BYTES` of the last row.
    last_row: Vec<u8>,
    /// The identity of the input, up to the last row.
    identity: InputIdentity,
    /// Whether a finished file has an earlier type for a column than `table`.
    has_retyped_files: bool,
    /// The files that are being written, by partition directory.
    open_files: BTreeMap<String, OpenFile>,
    /// The finished files of the current commit. They were closed because later rows have a wider schema.
    finished_files: Vec<FinishedFile>,
    /// The size of the rows that are not yet written.
    buffered_bytes: usize,
    written_bytes: u64,
    spilled_file_count: usize,
    background_write: Option<BackgroundWrite>,
    /// Scratch buffers that are reused for each row.
    cells: Vec<Cell<'static>>,
    directory: String,
    timestamps: TimestampParser,
}

/// A data file that still receives rows.
#[derive(Debug)]
struct OpenFile {
    /// The rows that are not yet written.
    buffer: RowGroupBuffer,
    /// The file on disk, or `None` while a background thread writes a row group to it.
    file: Option<SpoolFile>,
}

/// A spool file to which row groups are appended.
#[derive(Debug)]
struct SpoolFile {
    rows: u64,
    path: PathBuf,
    writer: Option<SerializedFileWriter<fs::File>>,
    /// The second buffer, which is swapped with the one that receives rows when a row group is written.
    spare_buffer: RowGroupBuffer,
}

/// A row group that a background thread writes while more rows arrive.
#[derive(Debug)]
struct BackgroundWrite {
    directory: String,
    /// The in-memory size of the row group's rows.
    rows_bytes: usize,
    thread: JoinHandle<(SpoolFile, Result<u64>)>,
}

impl PartitionWriter {
    /// Opens a writer that resumes after the partition's committed offsets, or starts at `start_offset` if
    /// there are none. A commit that a crash interrupted is replayed first, with the same rows.
    ///
    /// # Errors
    /// Fails if another process on this host writes the partition, or if the store cannot be written.
    pub fn open(
        lake: &Lake,
        topic: &str,
        partition: &str,
        start_offset: u64,
        table: Arc<Table>,
        options: WriterOptions,
    ) -> Result<Self> {
        let writer_id = format!("{topic}-{partition}");
        let (spool, lock) = lake.store.lock_spool(&writer_id)?;
        let mut pending_intent = lake.pending_intent(topic, partition)?;
        // Only the intent of a partition's first commit tells where it starts. One that follows another writer's
        // commits, which this run has not read, would make all earlier rows look out of order.
        if pending_intent.as_ref().is_some_and(|intent| intent.from > start_offset)
            && lake.committed_offsets(topic, partition).is_none()
            && lake.has_unread_offsets(topic, partition)?
        {
            pending_intent = None;
        }
        if let Some(committed) = lake.committed_offsets(topic, partition)
            && pending_intent.is_none()
            && let Some(intent) = lake.last_intent(topic, partition)?.filter(|last| last.from < committed.to)
        {
            lake.remove_unlisted(&intent.superseded)?;
        }
        let is_new_partition = pending_intent.is_none()
            && lake.committed_offsets(topic, partition).is_none()
            && !options.should_hash_last_row;
        let start_offset = pending_intent.as_ref().map_or(start_offset, |intent| intent.from);
        let (first_offset, uncommitted_offset) = lake
            .committed_offsets(topic, partition)
            .map_or((start_offset, start_offset), |committed| (committed.from, committed.to));
        let column_count = table.schema.columns().len();
        Ok(Self {
            topic: topic.to_owned(),
            partition: partition.to_owned(),
            table,
            options,
            is_new_partition,
            spool_dir: spool,
            _lock: lock,
            first_offset,
            uncommitted_offset,
            next_offset: uncommitted_offset,
            rejected_rows: 0,
            pending_intent,
            is_appending: false,
            batch: None,
            last_row: Vec::new(),
            identity: lake.committed_offsets(topic, partition).map_or_default(|held| held.identity.clone()),
            has_retyped_files: false,
            open_files: BTreeMap::new(),
            finished_files: Vec::new(),
            buffered_bytes: 0,
            written_bytes: 0,
            spilled_file_count: 0,
            background_write: None,
            cells: vec![Cell::Null; column_count],
            directory: String::new(),
            timestamps: TimestampParser::default(),
        })
    }

    /// Starts a batch: all following rows are committed together, once, under `name`. Files that a crash left
    /// of the batch are replaced with its current content.
    pub fn begin_batch(&mut self, name: &str) {
        let files = self.pending_intent.take().map_or_default(Intent::into_files);
        self.pending_intent =
            Some(Intent { from: self.uncommitted_offset, to: u64::MAX, files, ..Intent::default() });
        self.batch = Some(name.to_owned());
    }

    /// Starts to append: the first row has `offset`, but each commit goes behind the rows that the partition has by
    /// then. Files that a crash left are removed.
    pub fn begin_append(&mut self, offset: u64) {
        (self.is_appending, self.is_new_partition, self.pending_intent) = (true, false, None);
        (self.first_offset, self.uncommitted_offset, self.next_offset) = (offset, offset, offset);
    }

    /// Switches to a wider schema for the following rows. Earlier rows stay in files of their own.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn widen(&mut self, table: Arc<Table>) -> Result<()> {
        let (earlier, later) = (&self.table.schema, &table.schema);
        let is_retyped = earlier.is_retyped_in(later);
        if !earlier.is_stored_like(later) {
            self.finish_open_files()?;
        }
        self.has_retyped_files |= is_retyped && !self.finished_files.is_empty();
        self.cells = vec![Cell::Null; table.schema.columns().len()];
        self.table = table;
        Ok(())
    }

    /// Adds the uncommitted numbers of a column to `range`. Later rows go to new files.
    ///
    /// # Errors
    /// Fails if a file cannot be written or read.
    pub fn observe_numbers(&mut self, column: &str, range: &mut NumberRange) -> Result<()> {
        self.finish_open_files()?;
        self.finished_files.iter().try_for_each(|FinishedFile { path, .. }| {
            retype::observe_file(fs::File::open(path).map_err(io_error(path))?, column, range)
        })
    }

    /// Records the identity of the row at `offset`, after it was accepted or rejected.
    #[inline]
    pub fn identify(&mut self, offset: u64, row: RowIdentity) {
        if offset + 1 == self.next_offset {
            self.identity.observe(row, offset == self.first_offset);
        }
    }

    /// Records the line from which the last row was derived. A later run recognizes the input by that line.
    #[inline]
    pub fn set_last_line(&mut self, line: &[u8]) {
        if self.options.should_hash_last_row {
            self.last_row.clear();
            self.last_row.extend_from_slice(&line[..line.len().min(MAX_HASHED_BYTES)]);
        }
    }

    /// Returns the identity of the input, up to the last row.
    pub fn identity(&self) -> &InputIdentity {
        &self.identity
    }

    /// Records the ID of the Kafka topic from which the rows come.
    pub fn set_topic_id(&mut self, topic_id: &str) {
        self.identity.topic_id = Some(topic_id.to_owned());
    }

    fn finish_open_files(&mut self) -> Result<()> {
        self.join_background_write()?;
        for (directory, open_file) in std::mem::take(&mut self.open_files) {
            let (part_path, rows, bytes) = open_file.finish(&self.table)?;
            let path = self.spool_dir.join(format!("{}.done", self.finished_files.len()));
            fs::rename(&part_path, &path).map_err(io_error(&part_path))?;
            self.finished_files.push(FinishedFile { directory, path, rows, bytes });
        }
        (self.buffered_bytes, self.spilled_file_count) = (0, 0);
        Ok(())
    }

    /// Returns the offset of the next row.
    pub fn next_offset(&self) -> u64 {
        self.next_offset
    }

    /// Returns whether there is nothing to commit.
    pub fn is_empty(&self) -> bool {
        self.uncommitted_offset == self.next_offset
    }

    /// Returns whether an interrupted commit is being replayed. The replay must end at the same offset as the
    /// original.
    pub fn is_replaying(&self) -> bool {
        self.pending_intent.is_some()
    }

    /// Returns whether the earlier rows must be committed before the row at `offset` can be added.
    #[inline]
    pub fn must_commit_before(&self, offset: u64) -> bool {
        self.pending_intent.as_ref().is_some_and(|pending| offset >= pending.to)
    }

    /// Returns whether the files have reached their target size or number, so that a commit is due.
    #[inline]
    pub fn is_full(&self) -> bool {
        if self.is_replaying() {
            return false;
        }
        // Unwritten rows compress to about a quarter. The background thread's progress is ignored, so that
        // the same rows always produce the same files.
        let unwritten_bytes =
            self.buffered_bytes + self.background_write.as_ref().map_or(0, |write| write.rows_bytes);
        self.spilled_file_count >= MAX_OPEN_FILES
            || self.written_bytes + unwritten_bytes as u64 / 4 >= self.options.max_commit_bytes
    }

    /// Adds a row. Skipped offsets are treated as having no row.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn push(&mut self, offset: u64, line: &[u8]) -> Result<PushOutcome> {
        if offset < self.first_offset {
            let reason = format!(
                "offset {offset} comes after {}, but a partition's rows must be in order",
                self.first_offset
            );
            return Ok(PushOutcome::Invalid(InvalidRow { field: None, reason }));
        }
        if offset < self.next_offset {
            return Ok(PushOutcome::Duplicate);
        }
        if let Some(pending) = self.pending_intent.as_ref().filter(|pending| offset >= pending.to) {
            if self.uncommitted_offset == self.next_offset {
                // The source no longer has any row of the interrupted commit, so it is completed without
                // rows.
                self.next_offset = pending.to;
            }
            return Ok(PushOutcome::Full);
        }
        if line.is_empty() {
            return Ok(PushOutcome::Invalid(InvalidRow { field: None, reason: "no value".to_owned() }));
        }
        let mut cells: Vec<Cell> = std::mem::take(&mut self.cells);
        let parse_result = self
            .table
            .parse_row(line, &mut cells, &mut self.timestamps)
            .and_then(|()| self.table.partition_directory(&self.topic, &cells, &mut self.directory));
        let outcome = match parse_result {
            Ok(()) => self.buffer_row(offset, line, &cells),
            Err(invalid) => Ok(PushOutcome::Invalid(invalid)),
        };
        self.cells = cells.into_iter().map(|_| Cell::Null).collect();
        outcome
    }

    /// Counts a row as rejected and skips its offset.
    pub fn reject(&mut self, offset: u64, line: &[u8]) {
        self.rejected_rows += 1;
        self.advance_past(offset, line);
    }

    #[inline]
    fn advance_past(&mut self, offset: u64, line: &[u8]) {
        if self.is_new_partition {
            (self.is_new_partition, self.first_offset, self.uncommitted_offset) = (false, offset, offset);
        }
        self.next_offset = self.next_offset.max(offset + 1);
        self.set_last_line(line);
    }

    /// Buffers a row for the file of its partition directory.
    #[inline]
    fn buffer_row(&mut self, offset: u64, line: &[u8], cells: &[Cell]) -> Result<PushOutcome> {
        let open_file_count = self.open_files.len();
        let open_file = match self.open_files.get_mut(&self.directory) {
            Some(open_file) => open_file,
            None if open_file_count >= self.options.max_directories && self.pending_intent.is_none() => {
                return Ok(PushOutcome::Full);
            }
            None => self.open_files.entry(self.directory.clone()).or_insert(OpenFile {
                buffer: RowGroupBuffer::new(&self.table.parquet_schema),
                file: Some(SpoolFile {
                    rows: 0,
                    path: self.spool_dir.join(format!("{open_file_count}.part")),
                    writer: None,
                    spare_buffer: RowGroupBuffer::new(&self.table.parquet_schema),
                }),
            }),
        };
        let bytes_before = open_file.buffer.bytes;
        open_file.buffer.push(cells);
        self.buffered_bytes += open_file.buffer.bytes - bytes_before;
        self.advance_past(offset, line);
        if self.buffered_bytes > self.options.max_buffered_bytes {
            self.spill()?;
        }
        Ok(PushOutcome::Accepted)
    }

    /// Writes the largest buffer as a row group, in a background thread.
    fn spill(&mut self) -> Result<()> {
        self.join_background_write()?;
        let largest_file = self.open_files.iter_mut().max_by_key(|(_, open_file)| open_file.buffer.bytes);
        let Some((directory, open_file)) = largest_file else { return Ok(()) };
        let Some(mut file) = open_file.file.take() else { return Ok(()) };
        self.spilled_file_count += usize::from(file.rows == 0);
        let rows_bytes = open_file.buffer.bytes;
        std::mem::swap(&mut open_file.buffer, &mut file.spare_buffer);
        self.buffered_bytes -= rows_bytes;
        let table = Arc::clone(&self.table);
        let thread = thread::spawn(move || {
            let written_bytes = file.write_row_group(&table);
            (file, written_bytes)
        });
        self.background_write = Some(BackgroundWrite { directory: directory.clone(), rows_bytes, thread });
        Ok(())
    }

    /// Waits for the background thread to finish its row group.
    fn join_background_write(&mut self) -> Result<()> {
        let Some(write) = self.background_write.take() else { return Ok(()) };
        let (file, written_bytes) =
            write.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        if let Some(open_file) = self.open_files.get_mut(&write.directory) {
            open_file.file = Some(file);
        }
        self.written_bytes += written_bytes?;
        Ok(())
    }

    /// Commits all rows before `end_offset`. Returns `None` if there are none.
    ///
    /// # Errors
    /// Fails if the store fails or another writer has committed these offsets. The caller must then push the
    /// rows to a new writer, which starts where the lake ends.
    pub fn commit(&mut self, lake: &mut Lake, end_offset: u64) -> Result<Option<Commit>> {
        self.next_offset = self.next_offset.max(end_offset);
        if self.uncommitted_offset == self.next_offset {
            return Ok(None);
        }
        let commit = self.commit_rows(lake);
        if commit.is_err() {
            // The rows are no longer in any file, so a later commit must not claim their offsets.
            self.next_offset = self.uncommitted_offset;
        }
        commit.map(Some)
    }

    fn commit_rows(&mut self, lake: &mut Lake) -> Result<Commit> {
        self.finish_open_files()?;
        let finished = std::mem::take(&mut self.finished_files);
        let request = CommitRequest {
            topic: self.topic.clone(),
            partition: self.partition.clone(),
            from: self.uncommitted_offset,
            to: self.next_offset,
            last_sha256: self.options.should_hash_last_row.then(|| row_hash(&self.last_row)),
            batch: self.batch.clone(),
            identity: self.identity.clone(),
            has_retyped_files: std::mem::take(&mut self.has_retyped_files),
            rejected: self.rejected_rows,
            files: Vec::new(),
            schema: self.table.schema.clone(),
            partition_levels: self.table.partitioning.iter().map(ToString::to_string).collect(),
        };
        let commit = if self.is_appending {
            lake.append_files(&request, &finished)
        } else {
            let interrupted = self.pending_intent.take().unwrap_or_default().into_files();
            lake.commit_files(request, &finished, &interrupted)
        };
        for file in finished {
            let _ = fs::remove_file(file.path);
        }
        let commit = commit?;
        (self.uncommitted_offset, self.rejected_rows, self.buffered_bytes, self.written_bytes) =
            (self.next_offset, 0, 0, 0);
        Ok(commit)
    }
}

impl SpoolFile {
    /// Writes the spare buffer as a row group and returns the number of bytes added to the file.
    fn write_row_group(&mut self, table: &Table) -> Result<u64> {
        let mut writer = if let Some(writer) = self.writer.take() {
            writer
        } else {
            let file = fs::File::create(&self.path).map_err(io_error(&self.path))?;
            SerializedFileWriter::new(file, Arc::clone(&table.parquet_schema), Arc::clone(&table.properties))?
        };
        let size_before = writer.bytes_written();
        self.rows += self.spare_buffer.rows;
        self.spare_buffer.write(&mut writer)?;
        let size_after = writer.bytes_written();
        if size_after - size_before >= EARLY_SYNC_BYTES {
            writer.inner().sync_data().map_err(io_error(&self.path))?;
        }
        self.writer = Some(writer);
        Ok((size_after - size_before) as u64)
    }
}

impl OpenFile {
    /// Finishes the file and returns its path, row count and size in bytes.
    fn finish(self, table: &Table) -> Result<(PathBuf, u64, u64)> {
        let Some(mut file) = self.file else { return Ok((PathBuf::new(), 0, 0)) };
        if self.buffer.rows > 0 {
            file.spare_buffer = self.buffer;
            file.write_row_group(table)?;
        }
        let SpoolFile { rows, path, writer, .. } = file;
        let Some(writer) = writer else { return Ok((path, rows, 0)) };
        let file = writer.into_inner()?;
        file.sync_all().map_err(io_error(&path))?;
        let bytes = file.metadata().map_err(io_error(&path))?.len();
        Ok((path, rows, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Error, Schema, Store};

    const ROW: &[u8] = br#"{"a":1}"#;

    fn schema() -> Schema {
        serde_json::from_str(r#"{"a":"int"}"#).unwrap()
    }

    fn lake(directory: &tempfile::TempDir) -> Lake {
        let url = format!("file:{}", directory.path().display());
        Lake::open(Store::from_url(&url, None).unwrap()).unwrap()
    }

    fn open_writer(lake: &Lake) -> PartitionWriter {
        let table = Arc::new(Table::new(schema(), Vec::new()).unwrap());
        let options = WriterOptions {
            max_commit_bytes: 1 << 20,
            max_buffered_bytes: 1 << 20,
            max_directories: 64,
            should_hash_last_row: false,
        };
        PartitionWriter::open(lake, "P", "0", 0, table, options).unwrap()
    }

    #[test]
    fn replays_an_interrupted_commit_even_if_its_rows_are_gone() {
        let directory = tempfile::tempdir().unwrap();
        let mut lake = lake(&directory);
        let files = vec!["P-0-0-4.parquet".to_owned()];
        let intent = Intent { from: 0, to: 5, files, schema: schema(), ..Intent::default() };
        lake.write_intent("P-0", &intent).unwrap();
        let mut writer = open_writer(&lake);
        assert!(matches!(writer.push(7, ROW).unwrap(), PushOutcome::Full));
        let next_offset = writer.next_offset();
        let commit = writer.commit(&mut lake, next_offset).unwrap().unwrap();
        assert_eq!((commit.from, commit.to, commit.files), (0, 5, Vec::new()));
        assert!(matches!(writer.push(7, ROW).unwrap(), PushOutcome::Accepted));
    }

    fn stored_rows(directory: &tempfile::TempDir) -> Vec<String> {
        let lake = lake(directory);
        assert_eq!(lake.check().unwrap().inconsistencies, []);
        let (mut line, mut lines) = (Vec::new(), Vec::new());
        for file in &lake.topics().unwrap()[0].files {
            let mut rows = lake.open_rows("P", file).unwrap();
            while rows.read_row(&mut line).unwrap() {
                lines.push(String::from_utf8(line.clone()).unwrap());
            }
        }
        lines
    }

    fn commit_rows(lake: &mut Lake, rows: &[&str], is_appending: bool) -> Result<Option<Commit>> {
        let mut writer = open_writer(lake);
        if is_appending {
            writer.begin_append(0);
        }
        for (offset, row) in (0..).zip(rows) {
            assert!(matches!(writer.push(offset, row.as_bytes()).unwrap(), PushOutcome::Accepted));
        }
        writer.commit(lake, rows.len() as u64)
    }

    #[test]
    fn a_writer_with_an_old_view_of_the_log_leaves_committed_files_alone() {
        for late_rows in [&[r#"{"a":2}"#][..], &[r#"{"a":2}"#, r#"{"a":3}"#]] {
            let directory = tempfile::tempdir().unwrap();
            let (mut fenced, mut appending) = (lake(&directory), lake(&directory));
            commit_rows(&mut lake(&directory), &[r#"{"a":1}"#], false).unwrap();
            let mut writer = open_writer(&fenced);
            writer.push(0, late_rows[0].as_bytes()).unwrap();
            assert!(matches!(writer.commit(&mut fenced, 1), Err(Error::Fenced { .. })));
            drop(writer);
            assert_eq!(stored_rows(&directory), [r#"{"a":1}"#]);
            commit_rows(&mut appending, late_rows, true).unwrap();
            assert_eq!(stored_rows(&directory), [&[r#"{"a":1}"#], late_rows].concat());
        }
    }

    #[test]
    fn a_writer_that_is_two_commits_behind_is_fenced_and_rejects_no_row() {
        let directory = tempfile::tempdir().unwrap();
        let (mut behind, mut ahead) = (lake(&directory), lake(&directory));
        for offset in 0..2 {
            let mut writer = open_writer(&ahead);
            writer.push(offset, ROW).unwrap();
            writer.commit(&mut ahead, offset + 1).unwrap();
        }
        let mut writer = open_writer(&behind);
        assert!(matches!(writer.push(0, ROW).unwrap(), PushOutcome::Accepted));
        assert!(matches!(writer.commit(&mut behind, 1), Err(Error::Fenced { .. })));
        assert_eq!(stored_rows(&directory).len(), 2);
    }

    #[test]
    fn the_file_of_an_interrupted_commit_is_removed_and_not_overwritten() {
        for is_appending in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            commit_rows(&mut lake(&directory), &[r#"{"a":1}"#], false).unwrap();
            fs::remove_file(directory.path().join("_log/00000000000000000001.json")).unwrap();
            let commit = commit_rows(&mut lake(&directory), &[r#"{"a":2}"#], is_appending).unwrap().unwrap();
            assert_eq!(commit.files[0].file, "P-0-0-0.2.parquet");
            assert_eq!(stored_rows(&directory), [r#"{"a":2}"#]);
            // As after a kill between the commit and the removal.
            fs::write(directory.path().join("P-0-0-0.parquet"), "left over").unwrap();
            drop(open_writer(&lake(&directory)));
            assert_eq!(stored_rows(&directory), [r#"{"a":2}"#]);
        }
    }

    #[test]
    fn ignores_duplicates_and_rejects_offsets_before_the_first() {
        let directory = tempfile::tempdir().unwrap();
        let mut lake = lake(&directory);
        let mut writer = open_writer(&lake);
        let mut push = |offset| writer.push(offset, ROW).unwrap();
        assert!(matches!(
            (push(5), push(6), push(5)),
            (PushOutcome::Accepted, PushOutcome::Accepted, PushOutcome::Duplicate)
        ));
        assert!(matches!(push(4), PushOutcome::Invalid(_)));
        writer.reject(4, ROW);
        let commit = writer.commit(&mut lake, 7).unwrap().unwrap();
        assert_eq!((commit.from, commit.to, commit.files[0].rows), (5, 7, 2));
    }

    #[test]
    fn commits_rows_before_and_after_widening_together() {
        let directory = tempfile::tempdir().unwrap();
        let mut lake = lake(&directory);
        let mut writer = open_writer(&lake);
        assert!(matches!(writer.push(0, ROW).unwrap(), PushOutcome::Accepted));
        let wide_row = br#"{"a":1.5,"b":"x"}"#;
        assert!(matches!(writer.push(1, wide_row).unwrap(), PushOutcome::Invalid(_)));
        let wider_schema = schema().widened(wide_row, &[]).unwrap();
        writer.widen(Arc::new(Table::new(wider_schema, Vec::new()).unwrap())).unwrap();
        assert!(matches!(writer.push(1, wide_row).unwrap(), PushOutcome::Accepted));
        let commit = writer.commit(&mut lake, 2).unwrap().unwrap();
        let names: Vec<_> = commit.files.iter().map(|file| &*file.file).collect();
        assert_eq!(names, ["P-0-0-1.parquet", "P-0-0-1.2.parquet"]);
        let (mut line, mut lines) = (Vec::new(), Vec::new());
        for file in &commit.files {
            let mut rows = lake.open_rows("P", file).unwrap();
            while rows.read_row(&mut line).unwrap() {
                lines.push(String::from_utf8(line.clone()).unwrap());
            }
        }
        assert_eq!(lines, [r#"{"a":1}"#, r#"{"a":1.5,"b":"x"}"#]);
    }

    #[test]
    fn a_failed_commit_does_not_advance_the_offsets() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("P-0-0-0.parquet"), "somebody else's").unwrap();
        let mut lake = lake(&directory);
        let mut writer = open_writer(&lake);
        assert!(matches!(writer.push(0, ROW).unwrap(), PushOutcome::Accepted));
        assert!(matches!(writer.commit(&mut lake, 1), Err(Error::FileExists(_))));
        assert_eq!(writer.next_offset(), 0);
        let next_offset = writer.next_offset();
        assert_eq!(writer.commit(&mut lake, next_offset).unwrap(), None);
        assert!(lake.committed_offsets("P", "0").is_none());
        let intent_files = lake.pending_intent("P", "0").unwrap().unwrap().files;
        assert!(intent_files.is_empty(), "the other's file would be replaced");
    }
}
