//! Files of a lake.

use serde::{Deserialize, Serialize};

/// A file that became part of a lake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lake-file")]
pub struct LakeFile {
    /// Its name below the lake.
    pub file: String,
    /// How many rows it has.
    pub rows: u64,
    /// How large it is.
    pub bytes: u64,
    /// The topic its rows are of.
    pub topic: String,
    /// The partition of the topic, or the name of the input.
    pub partition: String,
    /// The offset of the first row of its commit.
    pub first_offset: u64,
    /// The offset of the last one.
    pub last_offset: u64,
    /// The number of its commit.
    pub commit: u64,
}

/// A table of a lake: a topic, as it is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lake-table")]
pub struct LakeTable {
    /// Its name in SQL: the topic's, with dots and hyphens as underscores.
    pub table: String,
    /// The topic.
    pub topic: String,
    /// How many rows it has.
    pub rows: u64,
    /// How many files they are in.
    pub files: u64,
    /// How large these are.
    pub bytes: u64,
    /// The latest time in the first column of times, as far as the last commit of each partition
    /// has it; null if there is none.
    pub newest: Option<String>,
    /// The columns of its files.
    pub columns: Vec<LakeColumn>,
    /// The folders that are columns as well, outermost first; they hold texts.
    pub partitions: Vec<String>,
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LakeColumn {
    /// Its name.
    pub name: String,
    /// bool, int, double, decimal(P,S), string, timestamp, date or json.
    #[serde(rename = "type")]
    pub of: String,
}
