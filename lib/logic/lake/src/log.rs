//! The commit log: numbered JSON entries, each created only if its number is still free.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use pipeline::Partition;
use serde::{Deserialize, Serialize};

use crate::identity::InputIdentity;
use crate::schema::Schema;
use crate::snapshot::{FileState, Snapshot, replaced_path};
use crate::store::{CreateOutcome, Store};
use crate::{Error, Result};

/// A store with data files and a commit log.
#[derive(Debug)]
pub struct Lake {
    pub(crate) store: Store,
    /// The latest log entry that this process has read or written.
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

/// A write-ahead record of the data files that a commit is about to publish, with their offsets and schema.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) files: Vec<String>,
    pub(crate) schema: Schema,
    #[serde(rename = "folders")]
    pub(crate) partition_levels: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) empty_columns: Vec<String>,
    /// The files of earlier attempts at the same offset. They are removed once that offset is committed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) superseded: Vec<String>,
}

impl Intent {
    /// Returns all files that may exist, of this attempt and of earlier ones.
    pub(crate) fn into_files(self) -> Vec<String> {
        [self.files, self.superseded].concat()
    }

    fn parse(content: &[u8]) -> std::result::Result<Self, String> {
        let intent: Self = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if intent.to <= intent.from {
            return Err(format!("its offsets end at {}, where they begin", intent.to));
        }
        // Recovery may delete the listed files, so they must be data files inside this lake.
        let is_unsafe = |file: &&String| {
            file.starts_with('_') || file.split('/').any(|component| matches!(component, "" | "." | ".."))
        };
        match intent.files.iter().chain(&intent.superseded).find(is_unsafe) {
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

    /// Returns the number of the latest entry that left a topic's files with different types for a column;
    /// `None` if compaction has rewritten them since.
    pub fn outdated_since(&self, topic: &str) -> Option<u64> {
        self.latest_commit.as_ref()?.outdated.get(topic).copied()
    }

    /// Returns the committed offsets of a partition, or `None` if it has none.
    pub fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets> {
        self.latest_commit.as_ref().and_then(|latest| latest.held.get(topic)?.get(partition))
    }

    /// Returns whether an entry that was added since the log was read has offsets of a partition.
    pub(crate) fn has_unread_offsets(&self, topic: &str, partition: &str) -> Result<bool> {
        let newest = self.store.latest_entry_number()?;
        Ok(newest > self.entry_count()
            && self.read_entry(newest)?.held.get(topic).is_some_and(|held| held.contains_key(partition)))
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
                return Ok(Some((
                    intent.schema.with_empty_columns(&intent.empty_columns),
                    intent.partition_levels,
                )));
            }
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
    pub(crate) fn last_intent(&self, topic: &str, partition: &str) -> Result<Option<Intent>> {
        let name = intent_path(&format!("{topic}-{partition}"));
        let Some(content) = self.store.read_file(&name)? else { return Ok(None) };
        check_version(&name, &content, FIRST_VERSION)?;
        Intent::parse(&content).map(Some).map_err(|reason| Error::Corrupt { name, reason })
    }

    /// Removes those of `files` that the log does not list. Their first offset must be committed already, so that
    /// no writer can commit them any more.
    pub(crate) fn remove_unlisted(&self, files: &[String]) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        let numbers: Vec<u64> = (1..=self.store.latest_entry_number()?).collect();
        let snapshot = Snapshot::new(&self.read_entries(&numbers)?);
        let mut unlisted = files.iter().filter(|name| snapshot.state(name) != Some(FileState::Live));
        unlisted.try_for_each(|name| self.store.remove(name))
    }

    /// Returns the files of all pending intents: they may exist, but no log entry lists them.
    pub(crate) fn pending_files(&self) -> Result<Vec<String>> {
        let mut files = Vec::new();
        for name in self.store.list_log("intent-")? {
            let writer_id = name.strip_prefix("intent-").and_then(|rest| rest.strip_suffix(".json"));
            let Some((topic, partition)) = writer_id.and_then(|writer_id| writer_id.rsplit_once('-')) else {
                continue;
            };
            files.extend(self.pending_intent(topic, partition)?.into_iter().flat_map(Intent::into_files));
        }
        Ok(files)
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
    pub(crate) fn commit(&mut self, request: &CommitRequest) -> Result<Commit> {
        loop {
            let committed_end = self
                .committed_offsets(&request.topic, &request.partition)
                .map_or(request.from, |committed_end| committed_end.to);
            if committed_end != request.from {
                return Err(Error::Fenced {
                    topic: request.topic.clone(),
                    partition: request.partition.clone(),
                    end_offset: committed_end,
                });
            }
            let next_commit = request.to_commit(self.latest_commit.as_ref())?;
            if self.append(&next_commit)? {
                return Ok(next_commit);
            }
        }
    }

    /// Appends an entry that adds no rows, after `edit` has adjusted it. Returns `false`, and appends nothing,
    /// if an entry for which `conflicts` is true comes first.
    pub(crate) fn commit_rewrite(
        &mut self,
        topic: &str,
        rewrite: &Rewrite,
        edit: impl Fn(&mut Commit),
        conflicts: impl Fn(&Commit) -> bool,
    ) -> Result<bool> {
        loop {
            let mut entry = Commit::following(self.latest_commit.as_ref(), topic);
            (entry.version, entry.generation) = (REWRITE_VERSION, entry.generation + 1);
            entry.rewrite = Some(rewrite.clone());
            edit(&mut entry);
            if self.append(&entry)? {
                return Ok(true);
            }
            if self.latest_commit.as_ref().is_some_and(&conflicts) {
                return Ok(false);
            }
        }
    }

    /// Creates a log entry, and returns whether its number was free. The entry with that number becomes the
    /// latest one.
    fn append(&mut self, entry: &Commit) -> Result<bool> {
        let name = entry_path(entry.number);
        let mut content = serde_json::to_vec(entry)
            .map_err(|error| Error::Corrupt { name: name.clone(), reason: error.to_string() })?;
        content.push(b'\n');
        let stored = match self.store.create(&name, &content)? {
            CreateOutcome::Created => entry.clone(),
            // The entry may be this writer's own, if the response to an earlier attempt was lost.
            CreateOutcome::AlreadyExists => self.read_entry(entry.number)?,
        };
        Ok(self.latest_commit.insert(stored) == entry)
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
    pub(crate) identity: InputIdentity,
    /// Whether some of the files have an earlier type for a column than `schema`.
    pub(crate) has_retyped_files: bool,
    pub(crate) rejected: u64,
    pub(crate) files: Vec<DataFile>,
    pub(crate) schema: Schema,
    pub(crate) partition_levels: Vec<String>,
}

impl CommitRequest {
    fn to_commit(&self, latest: Option<&Commit>) -> Result<Commit> {
        let topic = &self.topic;
        let mut commit = Commit {
            partition: self.partition.clone(),
            from: self.from,
            to: self.to,
            rejected: self.rejected,
            files: self.files.clone(),
            ..Commit::following(latest, topic)
        };
        if commit.folders.get(topic).is_some_and(|levels| *levels != self.partition_levels) {
            return Err(Error::SchemaConflict(topic.clone()));
        }
        // The writer of another partition may have widened the schema.
        let earlier_schema = commit.schema(topic).unwrap_or_else(|| self.schema.clone());
        let schema =
            earlier_schema.merged_with(&self.schema).ok_or_else(|| Error::SchemaConflict(topic.clone()))?;
        if self.has_retyped_files
            || earlier_schema.is_retyped_in(&schema)
            || self.schema.is_retyped_in(&schema)
        {
            commit.outdated.insert(topic.clone(), commit.number);
        }
        commit.empty_columns.insert(topic.clone(), schema.empty_columns());
        commit.empty_columns.retain(|_, names| !names.is_empty());
        commit.schemas.insert(topic.clone(), schema.with_empty_columns(&[]));
        commit.folders.insert(topic.clone(), self.partition_levels.clone());
        let partitions = commit.held.entry(topic.clone()).or_default();
        let offsets = CommittedOffsets {
            from: partitions.get(&self.partition).map_or(self.from, |committed| committed.from),
            to: self.to,
            last_sha256: self.last_sha256.clone(),
            batch: self.batch.clone(),
            identity: self.identity.clone(),
        };
        partitions.insert(self.partition.clone(), offsets);
        Ok(commit)
    }
}

impl Commit {
    /// Returns the entry after `latest` that changes nothing.
    fn following(latest: Option<&Self>, topic: &str) -> Self {
        let latest = latest.cloned().unwrap_or_default();
        Self {
            version: latest.version.max(FIRST_VERSION),
            number: latest.number + 1,
            time_ms: UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok()),
            topic: topic.to_owned(),
            held: latest.held,
            schemas: latest.schemas,
            folders: latest.folders,
            empty_columns: latest.empty_columns,
            outdated: latest.outdated,
            generation: latest.generation,
            ..Self::default()
        }
    }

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
