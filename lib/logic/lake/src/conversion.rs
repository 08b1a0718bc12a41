//! The conversion of a Parquet lake's topic into an Iceberg table: what there is to copy, and how far that has come.
//!
//! The Parquet lake is never changed. The table's properties tell which of the two has the topic's rows.

use std::collections::BTreeMap;

use pipeline::Partition;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use crate::iceberg::properties::{CONVERTED, CONVERTING, Finished};

use crate::iceberg::{self, Table};
use crate::snapshot::Snapshot;
use crate::{CommittedOffsets, DataFile, Error, Lake, Result, Schema};

/// The table property with the [`EndOffsets`] up to which the Parquet lake is accounted for.
pub const CONVERTED_OFFSETS: &str = "bareplane.converted-offsets";

/// The offset after the last row of each input.
pub type EndOffsets = BTreeMap<String, u64>;

/// The progress of a conversion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished {
    /// The URL of the Parquet lake.
    pub lake: String,
    /// The topic that is converted.
    pub topic: String,
    /// The number of the log entry whose files are copied.
    pub commit: u64,
    /// The number of their rows that the table has.
    pub rows: u64,
}

/// The relation of a table to the topic in a Parquet lake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Only the Parquet lake has the rows.
    NotStarted,
    /// The table has some of them.
    Unfinished(Unfinished),
    /// The table has taken the topic's place.
    Done,
    /// The table took the topic's place at these offsets, but a writer has added rows to the Parquet lake since.
    Overtaken(EndOffsets),
}

/// A topic as of one entry of the log.
#[derive(Clone, Debug)]
pub struct Contents {
    /// The columns, some of which may have had no value.
    pub schema: Schema,
    /// The levels of its directories.
    pub partitioning: Vec<Partition>,
    /// The files in the order of their rows, each with the time of its commit in milliseconds, if that is known.
    pub files: Vec<(DataFile, Option<i64>)>,
    /// The offsets of its inputs.
    pub offsets: BTreeMap<String, CommittedOffsets>,
}

/// The rows of one input that follow those of the conversion.
#[derive(Clone, Debug)]
pub struct Addition {
    /// The partition or source.
    pub input: String,
    /// The offset of the first row.
    pub from: u64,
    /// The input's offsets after the last row.
    pub offsets: CommittedOffsets,
    /// The columns of the files.
    pub schema: Schema,
    /// The files with the rows.
    pub files: Vec<DataFile>,
}

impl CommittedOffsets {
    /// Whether these offsets of a Parquet lake are those of Kafka messages, and not line numbers.
    pub fn are_of_messages(&self) -> bool {
        self.last_sha256.is_none() && self.batch.is_none() && self.identity.lines.is_none()
    }
}

/// Returns where each input ends.
pub fn end_offsets(offsets: &BTreeMap<String, CommittedOffsets>) -> EndOffsets {
    offsets.iter().map(|(input, offsets)| (input.clone(), offsets.to)).collect()
}

fn property<T: DeserializeOwned>(table: &Table, name: &str) -> Result<Option<T>> {
    let Some(json) = table.metadata().properties.get(name) else { return Ok(None) };
    serde_json::from_str(json)
        .map_err(|error| Error::Corrupt { name: format!("the property {name}"), reason: error.to_string() })
}

impl Lake {
    /// Returns the offsets of a topic's inputs.
    pub fn topic_offsets(&self, topic: &str) -> BTreeMap<String, CommittedOffsets> {
        self.latest_commit.as_ref().and_then(|latest| latest.held.get(topic)).cloned().unwrap_or_default()
    }

    /// Returns the names of the topics that have a commit, sorted.
    pub fn topic_names(&self) -> Vec<String> {
        self.latest_commit.iter().flat_map(|latest| latest.schemas.keys().cloned()).collect()
    }

    /// Compares a topic of this lake with its table, if there is one.
    ///
    /// # Errors
    /// Fails if the table's properties are corrupt.
    pub fn progress(&self, topic: &str, table: Option<&Table>) -> iceberg::Result<Progress> {
        // Two topics may have the same table name.
        let Some(table) = table.filter(|table| table.topic().is_none_or(|owner| owner == topic)) else {
            return Ok(Progress::NotStarted);
        };
        if let Some(unfinished) = property(table, CONVERTING)? {
            return Ok(Progress::Unfinished(unfinished));
        }

        let ends = end_offsets(&self.topic_offsets(topic));
        if let Some(converted) = property::<EndOffsets>(table, CONVERTED_OFFSETS)? {
            return Ok(if converted == ends { Progress::Done } else { Progress::Overtaken(converted) });
        }

        // Release 0.3.0 has converted lakes without leaving a property.
        let held = end_offsets(&table.offsets()?);
        let is_held = ends.iter().all(|(input, end)| held.get(input).is_some_and(|held| held >= end));
        Ok(if is_held { Progress::Done } else { Progress::NotStarted })
    }

    /// Returns a topic as of the log entry `number`.
    ///
    /// # Errors
    /// Fails if an entry up to that one is missing or corrupt, or the topic has no commit among them.
    pub fn contents(&self, topic: &str, number: u64) -> Result<Contents> {
        let commits = self.read_entries(&(1..=number).collect::<Vec<_>>())?;
        let missing =
            || Error::Corrupt { name: "_log".to_owned(), reason: format!("it has no topic {topic}") };
        let last = commits.last().ok_or_else(missing)?;

        let snapshot = Snapshot::new(&commits);
        let mut files: Vec<_> = snapshot.live_files(topic).collect();
        files.sort_by_key(|logged| logged.first_index);

        Ok(Contents {
            schema: last.schema(topic).ok_or_else(missing)?,
            partitioning: last.partitioning(topic)?,
            files: files.into_iter().map(|logged| (logged.file.clone(), logged.committed_at_ms)).collect(),
            offsets: last.held.get(topic).cloned().unwrap_or_default(),
        })
    }

    /// Returns a topic's commits beyond these offsets, oldest first.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub fn commits_after(&self, topic: &str, ends: &EndOffsets) -> Result<Vec<Addition>> {
        let mut additions = Vec::new();
        for commit in self.entries() {
            let commit = commit?;
            if commit.topic != topic || ends.get(&commit.partition).is_some_and(|end| commit.to <= *end) {
                continue;
            }

            let offsets = commit.held.get(topic).and_then(|held| held.get(&commit.partition));
            let (Some(offsets), Some(schema)) = (offsets.cloned(), commit.schema(topic)) else {
                let name = format!("commit {}", commit.number);
                return Err(Error::Corrupt { name, reason: "it lacks its offsets or columns".to_owned() });
            };
            additions.push(Addition {
                input: commit.partition,
                from: commit.from,
                offsets,
                schema,
                files: commit.files,
            });
        }

        Ok(additions)
    }

    /// Returns a topic's commits of Kafka messages that have stored all their files, but not their log entry.
    ///
    /// Other inputs are left out. An intent has neither the checksum of its lines nor the number of its batch, so the
    /// rows would not be recognized when their source, which has seen no success, sends them again.
    ///
    /// # Errors
    /// Fails if an intent cannot be read.
    pub fn interrupted_commits(&self, topic: &str) -> Result<Vec<Addition>> {
        let mut additions = Vec::new();
        for (input, mut offsets) in self.topic_offsets(topic) {
            let Some(intent) = self.pending_intent(topic, &input)? else { continue };
            if !offsets.are_of_messages() || intent.files.is_empty() {
                continue;
            }
            let Some(files) = self.find_files(&intent.files)? else { continue };

            offsets.to = intent.to;
            offsets.identity.max_time_ms = None;
            additions.push(Addition { input, from: intent.from, offsets, schema: intent.schema, files });
        }

        Ok(additions)
    }

    /// Describes files that no log entry lists. Returns `None` unless all are complete.
    fn find_files(&self, names: &[String]) -> Result<Option<Vec<DataFile>>> {
        let mut files = Vec::new();
        for name in names {
            let Some(bytes) = self.store.file_size(name)? else { return Ok(None) };
            let file = DataFile { file: name.clone(), rows: 0, bytes };
            let Some(footer) = self.read_footer(&file)? else { return Ok(None) };
            files.push(DataFile { rows: footer.file_metadata().num_rows().cast_unsigned(), ..file });
        }
        Ok(Some(files))
    }
}
