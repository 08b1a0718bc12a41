//! The entries of a Parquet lake's commit log, each of which adds or rewrites files.

use std::collections::BTreeMap;

use pipeline::Partition;
use serde::{Deserialize, Serialize};

use crate::identity::InputIdentity;
use crate::schema::Schema;
use crate::{Error, Result};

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
pub(crate) const FIRST_VERSION: u32 = 1;

/// The version of the first rewrite and all later entries. A reader of version 1 would count replaced files.
pub(crate) const REWRITE_VERSION: u32 = 2;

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

/// The write-ahead record of the data files that a commit was about to publish, with their offsets and schema.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Intent {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) files: Vec<String>,
    pub(crate) schema: Schema,
}

impl Intent {
    pub(crate) fn parse(content: &[u8]) -> std::result::Result<Self, String> {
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
