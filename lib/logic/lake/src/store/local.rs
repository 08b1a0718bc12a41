//! A store in a local directory.

use std::fs;
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::UNIX_EPOCH;

use aws::s3::CreateOutcome;

use crate::Result;
use crate::error::io_error;

/// The maximum size of a file that is read into memory, such as a log entry.
const MAX_READ_BYTES: u64 = 256 << 20;

#[derive(Debug)]
pub(super) struct LocalStore(pub(super) PathBuf);

impl LocalStore {
    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Copies a file to `name`, which must not exist. The copy is not atomic.
    pub(super) fn upload(&self, mut source: &fs::File, name: &str) -> Result<()> {
        let path = self.path(name);
        create_dir_durably(path.parent().unwrap_or(Path::new(".")))?;
        let mut file = fs::File::create_new(&path).map_err(io_error(&path))?;
        let copied = source.rewind().and_then(|()| std::io::copy(&mut source, &mut file));
        if let Err(error) = copied.and_then(|_| file.sync_all()) {
            let _ = fs::remove_file(&path);
            return Err(io_error(&path)(error));
        }
        Ok(files::sync_directory(&path)?)
    }

    pub(super) fn open(&self, name: &str) -> Result<fs::File> {
        let path = self.path(name);
        fs::File::open(&path).map_err(io_error(&path))
    }

    pub(super) fn file_size(&self, name: &str) -> Result<Option<u64>> {
        let path = self.path(name);
        match fs::metadata(&path) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error(&path)(error)),
        }
    }

    /// Creates a small file atomically, unless it exists.
    pub(super) fn create(&self, name: &str, content: &[u8]) -> Result<CreateOutcome> {
        let path = self.path(name);
        let directory = path.parent().unwrap_or(Path::new("."));
        create_dir_durably(directory)?;

        let temp_path = unique_temp_path(directory);
        let write_result = fs::File::create_new(&temp_path).and_then(|mut file| {
            file.write_all(content)?;
            file.sync_all()
        });
        let outcome = write_result.map_err(io_error(&temp_path)).and_then(|()| {
            match fs::hard_link(&temp_path, &path) {
                Ok(()) => Ok(CreateOutcome::Created),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(CreateOutcome::AlreadyExists),
                Err(error) => Err(io_error(&path)(error)),
            }
        });

        let _ = fs::remove_file(&temp_path);
        if matches!(outcome, Ok(CreateOutcome::Created)) {
            files::sync_directory(&path)?;
        }
        outcome
    }

    /// Writes a small file, replacing any existing one.
    pub(super) fn replace(&self, name: &str, content: &[u8]) -> Result<()> {
        let path = self.path(name);
        create_dir_durably(path.parent().unwrap_or(Path::new(".")))?;
        Ok(files::replace(&path, content, &files::Attributes::mode(0o644))?)
    }

    /// Reads a small file. Returns `None` if it does not exist.
    pub(super) fn read_file(&self, name: &str) -> Result<Option<Vec<u8>>> {
        match files::read(&self.path(name), MAX_READ_BYTES) {
            Ok(content) => Ok(Some(content)),
            Err(files::Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Removes a file. A missing file is not an error.
    pub(super) fn remove(&self, name: &str) -> Result<()> {
        match files::remove(&self.path(name)) {
            // The file's directory does not exist either.
            Err(files::Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(()),
            removed => Ok(removed?),
        }
    }

    pub(super) fn list_names(&self, directory: &str) -> Result<Vec<String>> {
        let path = self.path(directory);
        let entries = match fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(io_error(&path)(error)),
        };

        let mut names = Vec::new();
        for entry in entries {
            names.push(entry.map_err(io_error(&path))?.file_name().to_string_lossy().into_owned());
        }
        Ok(names)
    }

    /// Lists all files outside `_log`, with their sizes.
    pub(super) fn list_files(&self) -> Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        let mut pending_directories = vec![String::new()];
        while let Some(directory) = pending_directories.pop() {
            let path = self.path(&directory);
            let entries = match fs::read_dir(&path) {
                Ok(entries) => entries,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(io_error(&path)(error)),
            };
            for entry in entries {
                let entry = entry.map_err(io_error(&path))?;
                let name = format!("{directory}{}", entry.file_name().to_string_lossy());
                let metadata = entry.metadata().map_err(io_error(&path))?;
                if metadata.is_dir() && name != "_log" {
                    pending_directories.push(format!("{name}/"));
                } else if metadata.is_file() {
                    files.push((name, metadata.len()));
                }
            }
        }

        Ok(files)
    }

    pub(super) fn read_tail(&self, name: &str, offset: u64) -> Result<Vec<u8>> {
        let path = self.path(name);
        let mut tail = Vec::new();
        let mut file = fs::File::open(&path).map_err(io_error(&path))?;
        file.seek(SeekFrom::Start(offset))
            .and_then(|_| file.read_to_end(&mut tail))
            .map_err(io_error(&path))?;
        Ok(tail)
    }

    /// Reads a byte range of a file, or fewer bytes if the file ends earlier.
    pub(super) fn read_range(&self, name: &str, range: Range<u64>) -> Result<Vec<u8>> {
        let path = self.path(name);
        let length = range.end.saturating_sub(range.start);
        let mut range_bytes =
            Vec::with_capacity(usize::try_from(length.min(MAX_READ_BYTES)).unwrap_or_default());
        let mut file = fs::File::open(&path).map_err(io_error(&path))?;
        let seek_result = file.seek(SeekFrom::Start(range.start));
        seek_result.and_then(|_| file.take(length).read_to_end(&mut range_bytes)).map_err(io_error(&path))?;
        Ok(range_bytes)
    }
}

/// Returns a unique path for a temporary file. The process ID alone is not enough, because processes on other
/// hosts and in other containers may have the same one.
pub(super) fn unique_temp_path(directory: &Path) -> PathBuf {
    static TEMP_FILE_COUNTER: AtomicU32 = AtomicU32::new(0);
    let since_epoch = UNIX_EPOCH.elapsed().unwrap_or_default();
    let count = TEMP_FILE_COUNTER.fetch_add(1, Ordering::Relaxed);
    directory.join(format!(".{}-{}-{count}.tmp", std::process::id(), since_epoch.as_nanos()))
}

/// Creates a directory and its missing parents, and syncs each to disk.
fn create_dir_durably(directory: &Path) -> Result<()> {
    if directory.is_dir() || directory.as_os_str().is_empty() {
        return Ok(());
    }
    if let Some(parent) = directory.parent() {
        create_dir_durably(parent)?;
    }
    match fs::create_dir(directory) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(io_error(directory)(error)),
        _ => Ok(files::sync_directory(directory)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_read_stops_at_the_end_of_the_file() {
        let temp_dir = tempfile::tempdir().unwrap();
        fs::write(temp_dir.path().join("f"), "abc").unwrap();
        assert_eq!(LocalStore(temp_dir.path().to_owned()).read_range("f", 1..u64::MAX).unwrap(), b"bc");
    }

    #[test]
    fn exactly_one_concurrent_create_wins_with_a_complete_file() {
        let temp_dir = tempfile::tempdir().unwrap();
        let store = LocalStore(temp_dir.path().to_owned());
        for round in 0..50 {
            let name = format!("_log/{round}");
            let outcomes = std::thread::scope(|scope| {
                let threads = b"abcd".map(|byte| {
                    let store = &store;
                    let name = &name;
                    scope.spawn(move || (byte, store.create(name, &[byte; 1000]).unwrap()))
                });
                threads.map(|thread| thread.join().unwrap())
            });
            let winners: Vec<_> =
                outcomes.iter().filter(|(_, outcome)| *outcome == CreateOutcome::Created).collect();
            assert_eq!(winners.len(), 1, "{outcomes:?}");
            assert_eq!(store.read_file(&name).unwrap(), Some(vec![winners[0].0; 1000]));
        }
    }
}
