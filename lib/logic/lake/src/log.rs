//! The commit log: numbered JSON entries, each created only if its number is still free.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::schema::Schema;
use crate::store::{CreateOutcome, Store};
use crate::{Error, Result};

/// A store with data files and a commit log.
#[derive(Debug)]
pub struct Lake {
    pub(crate) store: Store,
    /// The latest log entry that this process has read or written.
    latest_commit: Option<Commit>,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "record", rename = "commit")]
pub struct Commit {
    /// The format version, which is 1.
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
}

const LOG_FORMAT_VERSION: u32 = 1;

/// Parses the sequence number from the file name of a log entry.
pub(crate) fn parse_entry_number(name: &str) -> Option<u64> {
    name.strip_suffix(".json").filter(|digits| digits.len() == 20)?.parse().ok()
}

fn entry_path(number: u64) -> String {
    format!("_log/{number:020}.json")
}

/// Rejects a file that was written by a newer release.
fn check_version(name: &str, content: &[u8]) -> Result<()> {
    let supported_version = LOG_FORMAT_VERSION.into();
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

/// A write-ahead record of the data files that a commit is about to publish, with their offsets and schema.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) files: Vec<String>,
    pub(crate) schema: Schema,
    #[serde(rename = "folders")]
    pub(crate) partition_levels: Vec<String>,
}

impl Intent {
    fn parse(content: &[u8]) -> std::result::Result<Self, String> {
        let intent: Self = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if intent.to <= intent.from {
            return Err(format!("its offsets end at {}, where they begin", intent.to));
        }
        // Recovery may delete the listed files, so they must be data files inside this lake.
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
        lake.latest_commit = match lake.store.latest_entry_number()? {
            0 => None,
            newest => Some(lake.read_entry(newest)?),
        };
        Ok(lake)
    }

    /// Opens a lake, skipping corrupt log entries so that [`Lake::check`] can report them.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn open_skipping_corrupt(store: Store) -> Result<Self> {
        let mut lake = Self { store, latest_commit: None };
        for number in lake.entry_numbers()?.into_iter().rev() {
            match lake.read_entry(number) {
                Ok(entry) => {
                    lake.latest_commit = Some(entry);
                    break;
                }
                Err(Error::Corrupt { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(lake)
    }

    /// Returns the numbers of all log entries, in ascending order.
    pub(crate) fn entry_numbers(&self) -> Result<Vec<u64>> {
        let mut numbers: Vec<u64> =
            self.store.list_log("0")?.iter().filter_map(|name| parse_entry_number(name)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Returns all log entries, oldest first.
    ///
    /// # Errors
    /// Yields an error for each entry that cannot be read or parsed.
    pub fn entries(&self) -> impl Iterator<Item = Result<Commit>> {
        let (numbers, list_error) = match self.entry_numbers() {
            Ok(numbers) => (numbers, None),
            Err(error) => (Vec::new(), Some(Err(error))),
        };
        list_error.into_iter().chain(numbers.into_iter().map(|number| self.read_entry(number)))
    }

    pub(crate) fn read_entry(&self, number: u64) -> Result<Commit> {
        let name = entry_path(number);
        let content = self.store.read_file(&name)?.unwrap_or_default();
        check_version(&name, &content)?;
        Commit::parse(&content, number).map_err(|reason| Error::Corrupt { name, reason })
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
            && let Some(schema) = latest.schemas.get(topic)
        {
            return Ok(Some((schema.clone(), latest.folders.get(topic).cloned().unwrap_or_default())));
        }
        // An interrupted commit has already fixed the layout.
        let prefix = format!("intent-{topic}-");
        for name in self.store.list_log(&prefix)? {
            let Some(partition_file_name) = name.strip_prefix(&prefix) else { continue };
            let Some(partition) = partition_file_name
                .strip_suffix(".json")
                .filter(|partition_file_name| !partition_file_name.contains('-'))
            else {
                continue;
            };
            if let Some(intent) = self.pending_intent(topic, partition)? {
                return Ok(Some((intent.schema, intent.partition_levels)));
            }
        }
        Ok(None)
    }

    /// Returns the intent of a commit that was interrupted between publishing its files and writing its log
    /// entry.
    pub(crate) fn pending_intent(&self, topic: &str, partition: &str) -> Result<Option<Intent>> {
        let name = intent_path(&format!("{topic}-{partition}"));
        let Some(content) = self.store.read_file(&name)? else { return Ok(None) };
        check_version(&name, &content)?;
        let intent = Intent::parse(&content).map_err(|reason| Error::Corrupt { name, reason })?;
        let end_offset =
            self.committed_offsets(topic, partition).map_or(intent.from, |committed| committed.to);
        Ok((intent.from == end_offset).then_some(intent))
    }

    /// Returns the files of all pending intents: they may exist, but no log entry lists them.
    pub(crate) fn pending_files(&self) -> Result<Vec<String>> {
        let mut files = Vec::new();
        for name in self.store.list_log("intent-")? {
            let writer_id = name.strip_prefix("intent-").and_then(|rest| rest.strip_suffix(".json"));
            let Some((topic, partition)) = writer_id.and_then(|writer_id| writer_id.rsplit_once('-')) else {
                continue;
            };
            files.extend(self.pending_intent(topic, partition)?.into_iter().flat_map(|intent| intent.files));
        }
        Ok(files)
    }

    /// Returns whether any log entry lists `file`.
    pub(crate) fn is_committed(&self, file: &str) -> Result<bool> {
        for entry in self.entries() {
            if entry?.files.iter().any(|listed| listed.file == file) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Records the files about to be published, so that the next run can recover from a crash.
    pub(crate) fn write_intent(&self, writer_id: &str, intent: &Intent) -> Result<()> {
        let content = serde_json::to_vec(intent)
            .map_err(|error| Error::Corrupt { name: intent_path(writer_id), reason: error.to_string() })?;
        self.store.replace(&intent_path(writer_id), &content)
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

    /// Appends a log entry, retrying if another writer takes its number first. The number and the offsets of
    /// other partitions come from the latest entry.
    pub(crate) fn commit(&mut self, mut request: CommitRequest) -> Result<Commit> {
        loop {
            // The writer of another partition may have widened the schema.
            if let Some(latest_schema) =
                self.latest_commit.as_ref().and_then(|latest| latest.schemas.get(&request.topic))
            {
                request.schema = latest_schema
                    .merged_with(&request.schema)
                    .ok_or_else(|| Error::SchemaConflict(request.topic.clone()))?;
            }
            let committed_end = self
                .committed_offsets(&request.topic, &request.partition)
                .map_or(request.from, |committed_end| committed_end.to);
            if committed_end != request.from {
                return Err(Error::Fenced {
                    topic: request.topic,
                    partition: request.partition,
                    end_offset: committed_end,
                });
            }
            let next_commit = request.to_commit(self.latest_commit.as_ref());
            let mut content = serde_json::to_vec(&next_commit).map_err(|error| Error::Corrupt {
                name: entry_path(next_commit.number),
                reason: error.to_string(),
            })?;
            content.push(b'\n');
            match self.store.create(&entry_path(next_commit.number), &content)? {
                CreateOutcome::Created => {
                    self.latest_commit = Some(next_commit.clone());
                    return Ok(next_commit);
                }
                CreateOutcome::AlreadyExists => {
                    let existing_commit = self.read_entry(next_commit.number)?;
                    // The entry may be this writer's own, if the response to an earlier attempt was lost.
                    if existing_commit == next_commit {
                        self.latest_commit = Some(next_commit.clone());
                        return Ok(next_commit);
                    }
                    self.latest_commit = Some(existing_commit);
                }
            }
        }
    }
}

/// The changes that a commit adds to the previous log entry.
#[derive(Clone, Debug)]
pub(crate) struct CommitRequest {
    pub(crate) topic: String,
    pub(crate) partition: String,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) last_sha256: Option<String>,
    pub(crate) batch: Option<String>,
    pub(crate) rejected: u64,
    pub(crate) files: Vec<DataFile>,
    pub(crate) schema: Schema,
    pub(crate) partition_levels: Vec<String>,
}

impl CommitRequest {
    fn to_commit(&self, latest: Option<&Commit>) -> Commit {
        let (mut committed_offsets, mut schemas, mut partition_levels) = match latest {
            Some(latest) => (latest.held.clone(), latest.schemas.clone(), latest.folders.clone()),
            None => Default::default(),
        };
        schemas.insert(self.topic.clone(), self.schema.clone());
        partition_levels.insert(self.topic.clone(), self.partition_levels.clone());
        let partitions = committed_offsets.entry(self.topic.clone()).or_default();
        let from = partitions.get(&self.partition).map_or(self.from, |committed| committed.from);
        let (last_sha256, batch) = (self.last_sha256.clone(), self.batch.clone());
        partitions.insert(self.partition.clone(), CommittedOffsets { from, to: self.to, last_sha256, batch });
        Commit {
            version: LOG_FORMAT_VERSION,
            number: latest.map_or(1, |latest| latest.number + 1),
            topic: self.topic.clone(),
            partition: self.partition.clone(),
            from: self.from,
            to: self.to,
            rejected: self.rejected,
            files: self.files.clone(),
            held: committed_offsets,
            schemas,
            folders: partition_levels,
        }
    }
}

impl Commit {
    /// Parses and validates the log entry with the given number.
    ///
    /// # Errors
    /// Returns a description of the problem.
    pub fn parse(content: &[u8], number: u64) -> std::result::Result<Self, String> {
        let commit: Self = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if commit.version != LOG_FORMAT_VERSION {
            return Err(format!("version {} is not supported", commit.version));
        }
        if commit.number != number {
            return Err(format!("says it is number {}", commit.number));
        }
        if commit.to < commit.from {
            return Err(format!("its offsets end at {}, before they begin at {}", commit.to, commit.from));
        }
        Ok(commit)
    }
}
