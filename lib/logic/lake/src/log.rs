//! Reads the commit log of a Parquet lake: numbered JSON entries, each of which adds or rewrites files.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::log_entry::{Commit, CommittedOffsets, FIRST_VERSION, Intent, REWRITE_VERSION};
use crate::log_names::{entry_path, intent_path, parse_entry_number};
use crate::schema::Schema;
use crate::snapshot::{FileState, REPLACED_DIR, Snapshot, replaced_path};
use crate::store::Store;
use crate::{Error, Result};

/// A store with data files and a commit log.
#[derive(Debug)]
pub struct Lake {
    pub(crate) store: Store,
    /// The latest log entry that this process has read.
    pub(crate) latest_commit: Option<Commit>,
}

/// Returns the directory of a data file, without a trailing slash.
pub(crate) fn parent_directory(file: &str) -> &str {
    file.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Rejects a file that was written by a newer release.
fn check_version(name: &str, content: &[u8], max_version: u32) -> Result<()> {
    let supported_version = max_version.into();
    match files::unsupported_version(content, supported_version) {
        Some(version) => Err(files::Error::UnsupportedVersion {
            path: name.into(),
            version,
            max_version: supported_version,
        }
        .into()),
        None => Ok(()),
    }
}

impl Lake {
    /// Opens the lake in `store`. An empty store is an empty lake.
    ///
    /// # Errors
    /// Fails if the store cannot be read or the latest log entry is corrupt.
    pub fn open(store: Store) -> Result<Self> {
        let mut lake = Self { store, latest_commit: None };
        lake.refresh()?;
        Ok(lake)
    }

    /// Continues from the entries that other writers have added since the log was read.
    ///
    /// # Errors
    /// Fails if the store cannot be read or the latest log entry is corrupt.
    pub fn refresh(&mut self) -> Result<()> {
        let newest = self.store.latest_entry_number()?;
        if newest > self.entry_count() {
            self.latest_commit = Some(self.read_entry(newest)?);
        }
        Ok(())
    }

    /// Returns the numbers of all log entries, in ascending order.
    pub(crate) fn entry_numbers(&self) -> Result<Vec<u64>> {
        let mut numbers: Vec<u64> =
            self.store.list_log("0")?.iter().filter_map(|name| parse_entry_number(name)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Returns the entries that added rows, oldest first. A file that compaction has replaced is listed under
    /// the name of its copy, so each entry keeps its rows until that copy expires.
    ///
    /// # Errors
    /// Yields an error for each entry that cannot be read or parsed.
    pub fn entries(&self) -> impl Iterator<Item = Result<Commit>> {
        let snapshot = match self.generation() {
            0 => Ok(Snapshot::default()),
            _ => self.read_all_commits().map(|commits| Snapshot::new(&commits)),
        };
        let (snapshot, error) = match snapshot {
            Ok(snapshot) => (snapshot, None),
            Err(error) => (Snapshot::default(), Some(Err(error))),
        };
        let with_current_names = move |mut commit: Commit| {
            for file in &mut commit.files {
                if matches!(snapshot.state(&file.file), Some(FileState::Replaced { .. })) {
                    file.file = replaced_path(&file.file);
                }
            }
            commit
        };

        let entries =
            self.log_entries().filter(|entry| !entry.as_ref().is_ok_and(|commit| commit.rewrite.is_some()));
        error.into_iter().chain(entries.map(move |entry| entry.map(&with_current_names)))
    }

    /// Returns all log entries as they were written, oldest first.
    pub(crate) fn log_entries(&self) -> impl Iterator<Item = Result<Commit>> {
        let (numbers, list_error) = match self.entry_numbers() {
            Ok(numbers) => (numbers, None),
            Err(error) => (Vec::new(), Some(Err(error))),
        };
        list_error.into_iter().chain(numbers.into_iter().map(|number| self.read_entry(number)))
    }

    pub(crate) fn read_entry(&self, number: u64) -> Result<Commit> {
        let name = entry_path(number);
        let Some(content) = self.store.read_file(&name)? else {
            return Err(Error::Corrupt { name, reason: "it is missing".to_owned() });
        };
        check_version(&name, &content, REWRITE_VERSION)?;
        Commit::parse(&content, number).map_err(|reason| Error::Corrupt { name, reason })
    }

    /// Reads the whole log in order. Once files have been rewritten, a missing entry is an error, because
    /// without it rows could count twice.
    pub(crate) fn read_all_commits(&self) -> Result<Vec<Commit>> {
        let commits = self.read_entries(&self.entry_numbers()?)?;
        match commits.last() {
            Some(last) if last.generation > 0 && last.number != commits.len() as u64 => {
                self.read_entries(&(1..=last.number).collect::<Vec<_>>())
            }
            _ => Ok(commits),
        }
    }

    /// Reads entries in order, with concurrent requests if the store benefits from them.
    pub(crate) fn read_entries(&self, numbers: &[u64]) -> Result<Vec<Commit>> {
        let next_index = AtomicUsize::new(0);
        let worker = || {
            let mut entries = Vec::new();
            while let Some(number) = numbers.get(next_index.fetch_add(1, Ordering::Relaxed)) {
                entries.push(self.read_entry(*number)?);
            }
            Ok(entries)
        };

        let mut commits: Vec<Commit> = thread::scope(|scope| {
            let threads: Vec<_> =
                (1..self.store.read_concurrency().min(numbers.len())).map(|_| scope.spawn(worker)).collect();
            let mut worker_results: Vec<Result<Vec<Commit>>> = vec![worker()];
            worker_results.extend(threads.into_iter().filter_map(|thread| thread.join().ok()));
            worker_results.into_iter().collect::<Result<Vec<_>>>()
        })?
        .into_iter()
        .flatten()
        .collect();

        commits.sort_unstable_by_key(|commit| commit.number);
        if commits.len() < numbers.len() {
            let reason = format!("only {} of {} entries could be read", commits.len(), numbers.len());
            return Err(Error::Corrupt { name: "_log".to_owned(), reason });
        }
        Ok(commits)
    }

    /// Returns the state of a file according to the current log.
    pub(crate) fn file_state(&self, name: &str) -> Result<Option<FileState>> {
        Ok(Snapshot::new(&self.read_all_commits()?).state(name))
    }

    /// Reads a data file with `read`, or its copy if compaction has replaced it since the log was read.
    pub(crate) fn read_data_file<T>(&self, name: &str, read: impl Fn(&str) -> Result<T>) -> Result<T> {
        let error = match read(name) {
            Err(error) if error.is_missing_file() => error,
            result => return result,
        };
        if name.starts_with(&format!("{REPLACED_DIR}/")) {
            return Err(Error::Expired(name.to_owned()));
        }
        match read(&replaced_path(name)) {
            Err(error) if error.is_missing_file() => {}
            result => return result,
        }

        match self.file_state(name) {
            Ok(Some(FileState::Replaced { .. } | FileState::Expired)) => Err(Error::Expired(name.to_owned())),
            _ => Err(error),
        }
    }

    /// Returns the number of log entries.
    pub fn entry_count(&self) -> u64 {
        self.latest_commit.as_ref().map_or(0, |latest| latest.number)
    }

    /// Returns the number of rewrites so far.
    pub(crate) fn generation(&self) -> u64 {
        self.latest_commit.as_ref().map_or(0, |latest| latest.generation)
    }

    /// Returns the committed offsets of a partition, or `None` if it has none.
    pub fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets> {
        self.latest_commit.as_ref().and_then(|latest| latest.held.get(topic)?.get(partition))
    }

    /// Returns every topic and partition that has committed offsets.
    pub fn partitions(&self) -> impl Iterator<Item = (&str, &str, &CommittedOffsets)> {
        let topics = self.latest_commit.iter().flat_map(|latest| &latest.held);
        topics.flat_map(|(topic, offsets)| {
            offsets.iter().map(move |(partition, offsets)| (&**topic, &**partition, offsets))
        })
    }

    /// Returns whether the lake has a commit for `topic`.
    pub fn has_topic(&self, topic: &str) -> bool {
        self.latest_commit.as_ref().is_some_and(|latest| latest.schemas.contains_key(topic))
    }

    /// Returns a topic's schema and partition directories, or `None` if the lake has no rows of it.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub fn table_layout(&self, topic: &str) -> Result<Option<(Schema, Vec<String>)>> {
        if let Some(latest) = &self.latest_commit
            && let Some(schema) = latest.schema(topic)
        {
            return Ok(Some((schema, latest.folders.get(topic).cloned().unwrap_or_default())));
        }
        Ok(None)
    }

    /// Returns the intent of a commit that was interrupted between publishing its files and writing its log
    /// entry.
    pub(crate) fn pending_intent(&self, topic: &str, partition: &str) -> Result<Option<Intent>> {
        let committed_end = self.committed_offsets(topic, partition).map(|committed| committed.to);
        let intent = self.last_intent(topic, partition)?;
        Ok(intent.filter(|intent| committed_end.is_none_or(|end| intent.from == end)))
    }

    /// Returns the intent of a partition's last commit, finished or not.
    fn last_intent(&self, topic: &str, partition: &str) -> Result<Option<Intent>> {
        let name = intent_path(&format!("{topic}-{partition}"));
        let Some(content) = self.store.read_file(&name)? else { return Ok(None) };
        check_version(&name, &content, FIRST_VERSION)?;
        Intent::parse(&content).map(Some).map_err(|reason| Error::Corrupt { name, reason })
    }

    /// Writes a small metadata file for programs that read the lake. Its name must start with `_`, so that it
    /// is not taken for a data file.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write_metadata_file(&self, name: &str, content: &[u8]) -> Result<()> {
        debug_assert!(name.starts_with('_') && !name.starts_with("_log/"), "{name}");
        self.store.replace(name, content)
    }

    /// Lists the metadata files in `directory`, by their names relative to it.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn list_metadata_files(&self, directory: &str) -> Result<Vec<String>> {
        self.store.list_names(directory, "")
    }

    /// Removes a metadata file. A missing file is not an error.
    ///
    /// # Errors
    /// Fails if the file cannot be removed.
    pub fn remove_metadata_file(&self, name: &str) -> Result<()> {
        self.store.remove(name)
    }
}
