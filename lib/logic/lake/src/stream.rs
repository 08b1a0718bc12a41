//! Rows of one partition, on their way into files.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use ndjson::{ScanError, Value};
use parquet::file::writer::SerializedFileWriter;

use crate::cell::Cell;
use crate::columns::Columns;
use crate::error::at;
use crate::log::{Addition, Commit, File, Intent, Lake};
use crate::store::Put;
use crate::table::Table;
use crate::{Error, Result};

/// What a stream holds before it must be committed.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Files of a commit, bytes.
    pub files_bytes: u64,
    /// Rows that are not written yet, bytes.
    pub rows_bytes: usize,
    /// Folders of a commit.
    pub folders: usize,
    /// Whether the lake keeps a hash of the last row: that of an input of lines, to be known again.
    pub keeps_last: bool,
}

/// Files that are open at a time: those whose rows did not all wait in memory.
const OPEN_FILES: usize = 64;

/// How much of a row goes into its hash.
const LAST_BYTES: usize = 4096;

/// The hash of a row, by which an input is known again.
pub fn hash(line: &[u8]) -> String {
    files::sha256_hex(&line[..line.len().min(LAST_BYTES)])
}

/// What became of a row.
#[derive(Debug)]
pub enum Taken {
    /// It is in.
    In,
    /// It does not fit; [`Stream::reject`] moves on past it.
    Bad(Bad),
    /// It was taken, or put aside, before.
    Again,
    /// It is not in: the stream must be committed first.
    Full,
}

/// Why a row does not fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bad {
    /// The field; `None` if it is the row as a whole.
    pub field: Option<String>,
    /// What is wrong.
    pub why: String,
}

impl Bad {
    fn field(name: &str, why: impl Into<String>) -> Self {
        Self { field: Some(name.to_owned()), why: why.into() }
    }
}

impl From<ScanError> for Bad {
    fn from(broken: ScanError) -> Self {
        Self { field: None, why: broken.to_string() }
    }
}

/// Rows of one partition of a topic.
#[derive(Debug)]
pub struct Stream {
    topic: String,
    partition: String,
    table: Arc<Table>,
    limits: Limits,
    spool: PathBuf,
    _lock: files::Lock,
    /// Whether the lake has nothing of it yet: it begins where the first row does.
    fresh: bool,
    /// The offset of the first row of all.
    first: u64,
    /// The offset of the first row that is not committed.
    from: u64,
    /// The offset of the next row.
    to: u64,
    rejected: u64,
    /// A commit that a crash broke off: it is made again, of the same rows.
    pending: Option<Intent>,
    /// The batch all rows are of.
    batch: Option<String>,
    /// The last row, as far as it is kept.
    last: Vec<u8>,
    open: BTreeMap<String, Open>,
    /// Files of this commit that are done: rows after them have wider columns.
    done: Vec<Done>,
    /// Rows that are not written yet, bytes.
    waiting: usize,
    written: u64,
    /// Files that are open.
    files: usize,
    busy: Option<Busy>,
    /// Room that is used again for each row.
    found: Vec<Value<'static>>,
    cells: Vec<Cell<'static>>,
    folder: String,
}

/// A file that is being put together.
#[derive(Debug)]
struct Open {
    /// Rows that are not written yet.
    columns: Columns,
    /// `None` while a thread of its own writes a row group.
    file: Option<Growing>,
}

/// A file that waits to be put.
#[derive(Debug)]
struct Done {
    folder: String,
    path: PathBuf,
    rows: u64,
    bytes: u64,
}

/// A file that has its first row groups.
#[derive(Debug)]
struct Growing {
    rows: u64,
    path: PathBuf,
    writer: Option<SerializedFileWriter<fs::File>>,
    /// Room that is used again for the next rows.
    spare: Columns,
}

/// A row group that is being written beside the rows that come.
#[derive(Debug)]
struct Busy {
    folder: String,
    /// Its rows, bytes.
    rows_bytes: usize,
    thread: JoinHandle<(Growing, Result<u64>)>,
}

impl Stream {
    /// Goes on where the lake's rows of this partition end, or begins at `from`.
    /// A commit that a crash broke off is made again first, from the same rows.
    ///
    /// # Errors
    /// Fails if somebody else is at it, or the place cannot be written.
    pub fn open(
        lake: &Lake,
        topic: &str,
        partition: &str,
        from: u64,
        table: Arc<Table>,
        limits: Limits,
    ) -> Result<Self> {
        let who = format!("{topic}-{partition}");
        let (spool, lock) = lake.store.spool(&who)?;
        let pending = lake.pending(topic, partition)?;
        let fresh = pending.is_none() && lake.held(topic, partition).is_none() && !limits.keeps_last;
        let from = pending.as_ref().map_or(from, |pending| pending.from);
        let (first, from) = lake.held(topic, partition).map_or((from, from), |held| (held.from, held.to));
        let columns = table.schema.columns().len();
        Ok(Self {
            topic: topic.to_owned(),
            partition: partition.to_owned(),
            table,
            limits,
            fresh,
            spool,
            _lock: lock,
            first,
            from,
            to: from,
            rejected: 0,
            pending,
            batch: None,
            last: Vec::new(),
            open: BTreeMap::new(),
            done: Vec::new(),
            waiting: 0,
            written: 0,
            files: 0,
            busy: None,
            found: vec![Value::Missing; columns],
            cells: vec![Cell::Null; columns],
            folder: String::new(),
        })
    }

    /// All rows from here on are of one batch: it is committed whole, once, under its name. What a
    /// crash has left of it is made again of what it holds now.
    pub fn begin_batch(&mut self, name: &str) {
        let files = self.pending.take().map(|pending| pending.files).unwrap_or_default();
        let (from, schema) = (self.from, self.table.schema.clone());
        self.pending = Some(Intent { from, to: u64::MAX, files, schema, folders: Vec::new() });
        self.batch = Some(name.to_owned());
    }

    /// Rows from here on have these columns: those before them stay in files of their own.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn widen(&mut self, table: Arc<Table>) -> Result<()> {
        self.close()?;
        let columns = table.schema.columns().len();
        (self.found, self.cells) = (vec![Value::Missing; columns], vec![Cell::Null; columns]);
        self.table = table;
        Ok(())
    }

    /// Ends the files that are open.
    fn close(&mut self) -> Result<()> {
        self.rest()?;
        for (folder, open) in std::mem::take(&mut self.open) {
            let (written, rows, bytes) = open.finish(&self.table)?;
            let path = self.spool.join(format!("{}.done", self.done.len()));
            fs::rename(&written, &path).map_err(at(&written))?;
            self.done.push(Done { folder, path, rows, bytes });
        }
        (self.waiting, self.files) = (0, 0);
        Ok(())
    }

    /// The offset of the next row.
    pub fn next(&self) -> u64 {
        self.to
    }

    /// Whether nothing waits to be committed.
    pub fn is_empty(&self) -> bool {
        self.from == self.to
    }

    /// Whether a commit that was broken off is being made again: it ends where it did.
    pub fn is_again(&self) -> bool {
        self.pending.is_some()
    }

    /// Whether the rows before `offset` must be committed before it is taken.
    #[inline]
    pub fn ends_before(&self, offset: u64) -> bool {
        self.pending.as_ref().is_some_and(|pending| offset >= pending.to)
    }

    /// Whether the files are as large as they should get.
    #[inline]
    pub fn is_full(&self) -> bool {
        if self.is_again() {
            return false;
        }
        // What is not written yet shrinks to about a quarter. How far the thread has come by now
        // does not count: the same rows make the same files.
        let rows = self.waiting + self.busy.as_ref().map_or(0, |busy| busy.rows_bytes);
        self.files >= OPEN_FILES || self.written + rows as u64 / 4 >= self.limits.files_bytes
    }

    /// Takes a row. Offsets that were passed over hold none.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn push(&mut self, offset: u64, line: &[u8]) -> Result<Taken> {
        if offset < self.first {
            let why = format!(
                "offset {offset} comes after {}, but a partition's rows must be in order",
                self.first
            );
            return Ok(Taken::Bad(Bad { field: None, why }));
        }
        if offset < self.to {
            return Ok(Taken::Again);
        }
        if let Some(pending) = self.pending.as_ref().filter(|pending| offset >= pending.to) {
            if self.from == self.to {
                // None of its rows is to be had any more: the commit is made without them.
                self.to = pending.to;
            }
            return Ok(Taken::Full);
        }
        if line.is_empty() {
            return Ok(Taken::Bad(Bad { field: None, why: "no value".to_owned() }));
        }
        let mut found: Vec<Value> =
            std::mem::take(&mut self.found).into_iter().map(|_| Value::Missing).collect();
        let mut cells: Vec<Cell> = std::mem::take(&mut self.cells).into_iter().map(|_| Cell::Null).collect();
        let fits = self
            .table
            .cells(line, &mut found, &mut cells)
            .and_then(|()| self.table.folder(&self.topic, &cells, &mut self.folder));
        let taken = match fits {
            Ok(()) => self.file(offset, line, &cells),
            Err(bad) => Ok(Taken::Bad(bad)),
        };
        self.found = ndjson::recycle_slots(found);
        self.cells = cells.into_iter().map(|_| Cell::Null).collect();
        taken
    }

    /// Moves on past a row that was put aside.
    pub fn reject(&mut self, offset: u64, line: &[u8]) {
        self.rejected += 1;
        self.pass(offset, line);
    }

    #[inline]
    fn pass(&mut self, offset: u64, line: &[u8]) {
        if self.fresh {
            (self.fresh, self.first, self.from) = (false, offset, offset);
        }
        self.to = self.to.max(offset + 1);
        if self.limits.keeps_last {
            self.last.clear();
            self.last.extend_from_slice(&line[..line.len().min(LAST_BYTES)]);
        }
    }

    /// Puts a row into the file of its folder.
    #[inline]
    fn file(&mut self, offset: u64, line: &[u8], cells: &[Cell]) -> Result<Taken> {
        let count = self.open.len();
        let open = match self.open.get_mut(&self.folder) {
            Some(open) => open,
            None if count >= self.limits.folders && self.pending.is_none() => return Ok(Taken::Full),
            None => self.open.entry(self.folder.clone()).or_insert(Open {
                columns: Columns::new(&self.table.schema),
                file: Some(Growing {
                    rows: 0,
                    path: self.spool.join(format!("{count}.part")),
                    writer: None,
                    spare: Columns::new(&self.table.schema),
                }),
            }),
        };
        let before = open.columns.bytes;
        open.columns.push(cells);
        self.waiting += open.columns.bytes - before;
        self.pass(offset, line);
        if self.waiting > self.limits.rows_bytes {
            self.spill()?;
        }
        Ok(Taken::In)
    }

    /// Writes the most that waits for one file, beside the rows that come.
    fn spill(&mut self) -> Result<()> {
        self.rest()?;
        let largest = self.open.iter_mut().max_by_key(|(_, open)| open.columns.bytes);
        let Some((folder, open)) = largest else { return Ok(()) };
        let Some(mut file) = open.file.take() else { return Ok(()) };
        self.files += usize::from(file.rows == 0);
        let rows_bytes = open.columns.bytes;
        std::mem::swap(&mut open.columns, &mut file.spare);
        self.waiting -= rows_bytes;
        let table = Arc::clone(&self.table);
        let thread = thread::spawn(move || {
            let written = file.write(&table);
            (file, written)
        });
        self.busy = Some(Busy { folder: folder.clone(), rows_bytes, thread });
        Ok(())
    }

    /// Waits for the row group that is being written.
    fn rest(&mut self) -> Result<()> {
        let Some(busy) = self.busy.take() else { return Ok(()) };
        let (file, written) = busy.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        if let Some(open) = self.open.get_mut(&busy.folder) {
            open.file = Some(file);
        }
        self.written += written?;
        Ok(())
    }

    /// Makes all rows up to `to` part of the lake; `None` if there are none.
    ///
    /// # Errors
    /// Fails if the place does, or if somebody else has committed these offsets. Its rows are then
    /// for another stream, which begins where the lake ends.
    pub fn commit(&mut self, lake: &mut Lake, to: u64) -> Result<Option<Commit>> {
        self.to = self.to.max(to);
        if self.from == self.to {
            return Ok(None);
        }
        let commit = self.commit_rows(lake);
        if commit.is_err() {
            // They are in no file any more: another commit must not say that the lake has them.
            self.to = self.from;
        }
        commit.map(Some)
    }

    fn commit_rows(&mut self, lake: &mut Lake) -> Result<Commit> {
        self.close()?;
        let (from, to) = (self.from, self.to);
        let mut files: Vec<File> = Vec::new();
        let mut spooled = Vec::new();
        for Done { folder, path, rows, bytes } in std::mem::take(&mut self.done) {
            let name = format!("{folder}{}-{}-{from}-{}", self.topic, self.partition, to - 1);
            // One folder has several where columns were widened.
            let same = files.iter().filter(|file: &&File| file.file.starts_with(&name)).count();
            let file =
                if same == 0 { format!("{name}.parquet") } else { format!("{name}.{}.parquet", same + 1) };
            files.push(File { file, rows, bytes });
            spooled.push(path);
        }
        let folders: Vec<_> = self.table.folders.iter().map(ToString::to_string).collect();
        let names: Vec<_> = files.iter().map(|file| file.file.clone()).collect();
        let pending = self.pending.take().map(|pending| pending.files).unwrap_or_default();
        // Made of other rows, since those were nowhere to be had any more.
        for left in pending.iter().filter(|left| !names.contains(left)) {
            lake.store.remove(left)?;
        }
        let who = format!("{}-{}", self.topic, self.partition);
        let schema = self.table.schema.clone();
        let mut intent = Intent { from, to, files: names, schema, folders: folders.clone() };
        if !files.is_empty() {
            lake.intend(&who, &intent)?;
        }
        let mut new = Vec::new();
        for (file, spooled) in files.iter().zip(&spooled) {
            match lake.store.publish(spooled, &file.file)? {
                Put::New => new.push(file.file.clone()),
                Put::There if lake.store.holds(&file.file, spooled)? => {
                    fs::remove_file(spooled).map_err(at(spooled))?;
                }
                Put::There if pending.contains(&file.file) => {
                    lake.store.remove(&file.file)?;
                    lake.store.publish(spooled, &file.file)?;
                }
                Put::There => {
                    // The next run must not take it for a file of ours that was left.
                    intent.files = new;
                    lake.intend(&who, &intent)?;
                    return Err(Error::Taken(file.file.clone()));
                }
            }
        }
        let commit = lake.commit(Addition {
            topic: self.topic.clone(),
            partition: self.partition.clone(),
            from,
            to,
            last_sha256: self.limits.keeps_last.then(|| hash(&self.last)),
            batch: self.batch.clone(),
            rejected: self.rejected,
            files,
            schema: self.table.schema.clone(),
            folders,
        });
        if let Err(Error::Fenced { .. }) = &commit {
            // Nobody will ever commit a file that begins where these do: what the log does not name
            // now is nobody's.
            for name in new {
                if !lake.names(&name)? {
                    lake.store.remove(&name)?;
                }
            }
        }
        let commit = commit?;
        (self.from, self.rejected, self.waiting, self.written) = (to, 0, 0, 0);
        Ok(commit)
    }
}

impl Growing {
    /// Writes the spare rows as a row group; how much longer the file is now.
    fn write(&mut self, table: &Table) -> Result<u64> {
        let mut writer = if let Some(writer) = self.writer.take() {
            writer
        } else {
            let file = fs::File::create(&self.path).map_err(at(&self.path))?;
            SerializedFileWriter::new(file, Arc::clone(&table.node), Arc::clone(&table.properties))?
        };
        let before = writer.bytes_written();
        self.rows += self.spare.rows;
        self.spare.write(&mut writer)?;
        let after = writer.bytes_written();
        self.writer = Some(writer);
        Ok((after - before) as u64)
    }
}

impl Open {
    /// Ends the file: where it is, its rows, its bytes.
    fn finish(self, table: &Table) -> Result<(PathBuf, u64, u64)> {
        let Some(mut file) = self.file else { return Ok((PathBuf::new(), 0, 0)) };
        if self.columns.rows > 0 {
            file.spare = self.columns;
            file.write(table)?;
        }
        let Growing { rows, path, writer, .. } = file;
        let Some(writer) = writer else { return Ok((path, rows, 0)) };
        let file = writer.into_inner()?;
        file.sync_all().map_err(at(&path))?;
        let bytes = file.metadata().map_err(at(&path))?.len();
        Ok((path, rows, bytes))
    }
}

impl Table {
    /// What a row holds, one cell a column.
    #[inline]
    pub(crate) fn cells<'a>(
        &self,
        line: &'a [u8],
        found: &mut [Value<'a>],
        cells: &mut [Cell<'a>],
    ) -> std::result::Result<(), Bad> {
        let columns = self.schema.columns();
        // Rows have their fields in one order, mostly.
        let mut next = 0;
        let mut unknown = None;
        ndjson::for_each_field(line, |name, value| {
            let plain;
            let name = if let Some(name) = name.as_plain_str() {
                name
            } else {
                plain = name.decode();
                &plain
            };
            let place = match columns.get(next) {
                Some(column) if column.name == name => Some(next),
                _ => self.schema.position(name),
            };
            match place {
                Some(place) => {
                    found[place] = value;
                    next = place + 1;
                }
                // What is missing is null, too.
                None if value == Value::Null => {}
                None => unknown = Some(name.to_owned()),
            }
        })?;
        if let Some(name) = unknown {
            return Err(Bad::field(&name, "no such column"));
        }
        for ((cell, value), column) in cells.iter_mut().zip(found).zip(columns) {
            *cell = Cell::of(*value, column.of).map_err(|why| Bad::field(&column.name, why))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Schema, Store};

    const ROW: &[u8] = br#"{"a":1}"#;

    fn schema() -> Schema {
        serde_json::from_str(r#"{"a":"int"}"#).unwrap()
    }

    fn lake(folder: &tempfile::TempDir) -> Lake {
        let url = format!("file:{}", folder.path().display());
        Lake::open(Store::of(&url, None).unwrap()).unwrap()
    }

    fn stream(lake: &Lake) -> Stream {
        let table = Arc::new(Table::new(schema(), Vec::new()).unwrap());
        let limits = Limits { files_bytes: 1 << 20, rows_bytes: 1 << 20, folders: 64, keeps_last: false };
        Stream::open(lake, "P", "0", 0, table, limits).unwrap()
    }

    #[test]
    fn a_commit_that_was_broken_off_ends_even_if_its_rows_are_gone() {
        let folder = tempfile::tempdir().unwrap();
        let mut lake = lake(&folder);
        let files = vec!["P-0-0-4.parquet".to_owned()];
        let left = Intent { from: 0, to: 5, files, schema: schema(), folders: Vec::new() };
        lake.intend("P-0", &left).unwrap();
        let mut stream = stream(&lake);
        assert!(matches!(stream.push(7, ROW).unwrap(), Taken::Full));
        let next = stream.next();
        let commit = stream.commit(&mut lake, next).unwrap().unwrap();
        assert_eq!((commit.from, commit.to, commit.files), (0, 5, Vec::new()));
        assert!(matches!(stream.push(7, ROW).unwrap(), Taken::In));
    }

    #[test]
    fn a_row_that_comes_again_is_in_once_and_one_from_before_the_first_is_bad() {
        let folder = tempfile::tempdir().unwrap();
        let mut lake = lake(&folder);
        let mut stream = stream(&lake);
        let mut taken = |offset| stream.push(offset, ROW).unwrap();
        assert!(matches!((taken(5), taken(6), taken(5)), (Taken::In, Taken::In, Taken::Again)));
        assert!(matches!(taken(4), Taken::Bad(_)));
        stream.reject(4, ROW);
        let commit = stream.commit(&mut lake, 7).unwrap().unwrap();
        assert_eq!((commit.from, commit.to, commit.files[0].rows), (5, 7, 2));
    }

    #[test]
    fn rows_before_and_after_wider_columns_are_one_commit() {
        let folder = tempfile::tempdir().unwrap();
        let mut lake = lake(&folder);
        let mut stream = stream(&lake);
        assert!(matches!(stream.push(0, ROW).unwrap(), Taken::In));
        let wide = br#"{"a":1.5,"b":"x"}"#;
        assert!(matches!(stream.push(1, wide).unwrap(), Taken::Bad(_)));
        let wider = schema().widened(wide, &[]).unwrap();
        stream.widen(Arc::new(Table::new(wider, Vec::new()).unwrap())).unwrap();
        assert!(matches!(stream.push(1, wide).unwrap(), Taken::In));
        let commit = stream.commit(&mut lake, 2).unwrap().unwrap();
        let names: Vec<_> = commit.files.iter().map(|file| &*file.file).collect();
        assert_eq!(names, ["P-0-0-1.parquet", "P-0-0-1.2.parquet"]);
        let (mut line, mut lines) = (Vec::new(), Vec::new());
        for file in &commit.files {
            let mut rows = lake.read("P", file).unwrap();
            while rows.next(&mut line).unwrap() {
                lines.push(String::from_utf8(line.clone()).unwrap());
            }
        }
        assert_eq!(lines, [r#"{"a":1}"#, r#"{"a":1.5,"b":"x"}"#]);
    }

    #[test]
    fn rows_of_a_commit_that_failed_are_never_said_to_be_there() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("P-0-0-0.parquet"), "somebody else's").unwrap();
        let mut lake = lake(&folder);
        let mut stream = stream(&lake);
        assert!(matches!(stream.push(0, ROW).unwrap(), Taken::In));
        assert!(matches!(stream.commit(&mut lake, 1), Err(Error::Taken(_))));
        assert_eq!(stream.next(), 0);
        let next = stream.next();
        assert_eq!(stream.commit(&mut lake, next).unwrap(), None);
        assert!(lake.held("P", "0").is_none());
        let ours = lake.pending("P", "0").unwrap().unwrap().files;
        assert!(ours.is_empty(), "the other's file would be replaced");
    }
}
