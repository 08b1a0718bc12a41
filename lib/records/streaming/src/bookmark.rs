//! What the capture of many tables stores about each of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{LogPosition, SourceColumns};

/// What is needed to go on reading a table's changes from a shared log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bookmark {
    /// The selected columns and the key, at the log's position.
    pub columns: SourceColumns,
    /// The transactions that the table's snapshot includes, until the log is past them, and a `MySQL` table's definition.
    pub snapshot: LogPosition,
    /// The OID of a PostgreSQL table.
    pub oid: u32,
    /// Its columns that the log lacks.
    pub unpublished: Vec<String>,
    /// Its entries in the catalog.
    pub fingerprint: Fingerprint,
    /// The `MySQL` tables whose deletes may change this one by foreign keys, each with the positions of the columns whose
    /// updates may. The log does not have those changes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parents: BTreeMap<String, BTreeSet<usize>>,
    /// Whether such a delete or update has happened since the snapshot, so that another one is needed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_cascades: bool,
}

/// The entries of PostgreSQL's catalog that reveal changes of rows which are not in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fingerprint {
    /// The facts on which the rows depend, such as a column or a partition.
    pub required: BTreeSet<String>,
    /// The facts that come with values of their own, such as a new column's default or an attached partition.
    pub fills: BTreeSet<String>,
    /// The files of the table, which a rewrite replaces.
    pub files: BTreeSet<String>,
    /// The versions of things that were outside the log for a while if they change, such as a partition's attachment.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, String>,
    /// A hash that changes with any column's definition.
    pub columns: String,
}
