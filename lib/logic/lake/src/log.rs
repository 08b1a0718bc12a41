//! The commit log of a Parquet lake: numbered JSON entries, each of which adds or rewrites files.

use std::collections::BTreeMap;

use pipeline::Partition;
use serde::{Deserialize, Serialize};

use crate::identity::InputIdentity;
use crate::schema::Schema;
use crate::snapshot::{FileState, Snapshot, replaced_path};
use crate::store::Store;
use crate::{Error, Result};

/// A store with data files and a commit log.
#[derive(Debug)]
pub struct Lake {
    pub(crate) store: Store,
    /// The latest log entry that this process has read.
    pub(crate) latest_commit: Option<Commit>,
}

/// An entry of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "record", rename = "commit")]
pub struct Commit {
    /// The format version: 1, or 2 from the lake's first rewrite on.
    pub version: u32,
    /// The entry's sequence number, starting at 1.
    pub number: u64,
    /// The topic of the committed rows.
    pub topic: String,
    /// The topic partition of the committed rows.
    pub partition: String,
    /// The offset of the first row.
    pub from: u64,
    /// The offset after the last row.
    pub to: u64,
    /// The number of rejected rows in the offset range.
    pub rejected: u64,
    /// The data files that the commit adds.
    pub files: Vec<DataFile>,
    /// The offset range that the lake has stored of each topic partition after this commit, by topic and
    /// partition.
    pub held: BTreeMap<String, BTreeMap<String, CommittedOffsets>>,
    /// The schema of each topic.
    pub schemas: BTreeMap<String, Schema>,
    /// The partition directories of each topic, outermost first.
    pub folders: BTreeMap<String, Vec<String>>,
    /// The time of the commit, in milliseconds since the Unix epoch. Earlier releases stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<i64>,
    /// The columns of each topic that have had no value yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub empty_columns: BTreeMap<String, Vec<String>>,
    /// The topics whose files have different types for a column, each with the latest entry that caused it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub outdated: BTreeMap<String, u64>,
    /// The number of rewrites up to this entry.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub generation: u64,
    /// The changes to earlier files. An entry with a rewrite adds no rows and has no partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewrite: Option<Rewrite>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The changes of compaction or expiry to a topic's files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewrite {
    /// The new files.
    pub merged: Vec<MergedFile>,
    /// The files whose rows leave the lake.
    pub expired: Vec<String>,
}

/// A file that has the rows of earlier files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergedFile {
    /// The new file.
    pub file: DataFile,
    /// The paths of the earlier files.
    pub replaces: Vec<String>,
    /// The time at which its newest row was committed, in milliseconds since the Unix epoch; null if unknown.
    pub committed_at_ms: Option<i64>,
}

/// A committed Parquet file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFile {
    /// The path relative to the lake's root.
    pub file: String,
    /// The number of rows in the Parquet file.
    pub rows: u64,
    /// The size of the Parquet file in bytes.
    pub bytes: u64,
}

/// The contiguous range of a partition's offsets that the lake holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedOffsets {
    /// The lowest offset of the partition that the lake has committed.
    pub from: u64,
    /// The offset after the last row.
    pub to: u64,
    /// The SHA-256 of the first 4096 bytes of the last line, if the input's offsets are line numbers;
    /// otherwise null.
    pub last_sha256: Option<String>,
    /// The name of the last committed batch, if the source delivers batches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// The evidence by which the input is recognized.
    #[serde(default, skip_serializing_if = "InputIdentity::is_unknown")]
    pub identity: InputIdentity,
    /// The number of rows that went to the reject topic since the last snapshot of the source.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub rejected: u64,
}

/// The version of intents, and of the entries of a lake whose files were never rewritten.
const FIRST_VERSION: u32 = 1;

/// The version of the first rewrite and all later entries. A reader of version 1 would count replaced files.
const REWRITE_VERSION: u32 = 2;

/// Returns the directory of a data file, without a trailing slash.
pub(crate) fn parent_directory(file: &str) -> &str {
    file.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Parses the sequence number from the file name of a log entry.
pub(crate) fn parse_entry_number(name: &str) -> Option<u64> {
    name.strip_suffix(".json").filter(|digits| digits.len() == 20)?.parse().ok()
}

fn entry_path(number: u64) -> String {
    format!("_log/{number:020}.json")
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

fn intent_path(writer_id: &str) -> String {
    format!("_log/intent-{writer_id}.json")
}

/// The write-ahead record of the data files that a commit was about to publish, with their offsets and schema.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Intent {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) files: Vec<String>,
    pub(crate) schema: Schema,
}

impl Intent {
    fn parse(content: &[u8]) -> std::result::Result<Self, String> {
        let intent: Self = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if intent.to <= intent.from {
            return Err(format!("its offsets end at {}, where they begin", intent.to));
        }

        // The listed files are read, so they must be data files inside this lake.
        let is_unsafe = |file: &&String| {
            file.starts_with('_') || file.split('/').any(|component| matches!(component, "" | "." | ".."))
        };
        match intent.files.iter().find(is_unsafe) {
            Some(file) => Err(format!("`{file}` is not a data file")),
            None => Ok(intent),
        }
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

impl Commit {
    /// Returns a topic's schema, with its empty columns.
    pub(crate) fn schema(&self, topic: &str) -> Option<Schema> {
        let empty_columns = self.empty_columns.get(topic).map_or(&[][..], Vec::as_slice);
        Some(self.schemas.get(topic)?.clone().with_empty_columns(empty_columns))
    }

    /// Returns the levels of a topic's partition directories.
    pub(crate) fn partitioning(&self, topic: &str) -> Result<Vec<Partition>> {
        let corrupt = |reason| Error::Corrupt { name: format!("the log's folders of {topic}"), reason };
        self.folders.get(topic).into_iter().flatten().map(|text| text.parse().map_err(corrupt)).collect()
    }

    /// Parses and validates the log entry with the given number.
    ///
    /// # Errors
    /// Returns a description of the problem.
    pub fn parse(content: &[u8], number: u64) -> std::result::Result<Self, String> {
        let commit: Self = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if !(FIRST_VERSION..=REWRITE_VERSION).contains(&commit.version) {
            return Err(format!("version {} is not supported", commit.version));
        }
        if commit.number != number {
            return Err(format!("says it is number {}", commit.number));
        }
        if commit.to < commit.from {
            return Err(format!("its offsets end at {}, before they begin at {}", commit.to, commit.from));
        }

        if commit.rewrite.is_some() && (commit.version < REWRITE_VERSION || !commit.files.is_empty()) {
            return Err("it is neither a commit of rows nor a rewrite".to_owned());
        }
        Ok(commit)
    }
}
