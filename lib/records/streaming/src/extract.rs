//! Records of table extraction and change data capture.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Bookmark;

/// The progress of a table's extraction, as stored in the state file of `db-extract`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "checkpoint")]
pub struct Checkpoint {
    /// A description of the extracted source. It never contains a password.
    pub of: String,
    /// The columns, each with its type.
    pub columns: Vec<String>,
    /// The columns that identify a row; empty if there are none, and absent if they are not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Vec<String>>,
    /// The keys that the table had earlier, or before a new snapshot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_keys: Vec<Vec<String>>,
    /// Number of rows emitted since this state was created.
    pub rows: u64,
    /// Number of bytes emitted, including line feeds. A consumer that appends the rows to a file truncates it
    /// to this length before resuming.
    pub bytes: u64,
    /// Whether a snapshot is complete.
    pub done: bool,
    /// The cursor and key values of the last row; null at the start.
    pub position: Option<Vec<Value>>,
    /// Emitted rows within the overlap window, each as the cursor's time in microseconds since 1970 and the
    /// hash of the line.
    #[serde(default)]
    pub seen: Vec<(i64, String)>,
    /// The log position for change data capture; otherwise null.
    #[serde(default)]
    pub log: Option<LogPosition>,
    /// The evidence by which the next run recognizes the table; absent for change capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<TableSample>,
    /// The value of the source's `resnapshot` in the pipeline document, when all rows were last read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resnapshot: Option<String>,
    /// The rows after the position that wait for open transactions; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<HeldRows>,
    /// The digest of all rows up to the position; absent unless edits of those rows are looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<RowDigest>,
    /// What change capture knows of the table at `log`; absent until the existing rows are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Map<String, Value>>"))]
    pub bookmark: Option<Bookmark>,
}

/// Rows that are held back, because a transaction that is still open could commit a row before them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HeldRows {
    /// The greatest values of the cursor's columns that were visible.
    pub until: Vec<Value>,
    /// The server on which they were seen.
    pub server: String,
    /// The time at which they were seen, in milliseconds since 1970.
    pub since_ms: u64,
    /// The transactions that were open then, and have not ended since.
    pub transactions: Vec<OpenTransaction>,
}

/// Work of another client that may still commit rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OpenTransaction {
    /// How far it has come.
    pub stage: TransactionStage,
    /// The ID of its process or connection; 0 if it has none.
    pub session: u64,
    /// What tells it from later work of the same session.
    pub id: String,
    /// A text for people.
    pub description: String,
}

/// The stages of a transaction, in each of which a server lists it under another ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum TransactionStage {
    /// A running statement, which may not have started its transaction yet.
    Statement,
    /// An open transaction.
    Open,
    /// A transaction that is prepared for a two-phase commit.
    Prepared,
}

/// A digest of rows that does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RowDigest {
    /// The number of rows.
    pub rows: u64,
    /// The sums of the first four 32-bit words of each row's SHA-256, modulo 2^32.
    pub sums: [u32; 4],
}

/// A table's identity and some of its rows up to the cursor. Each row is a short hash of each of its columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TableSample {
    /// The IDs of the table's storage. They change if it is created again, and also if it is only rebuilt.
    pub storage: String,
    /// The first rows, in the cursor's order.
    pub first: Vec<String>,
    /// The last rows, from the cursor backwards.
    pub last: Vec<String>,
}

/// A position in a database's change log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "LogPlace"))]
pub struct LogPosition {
    /// The LSN or `FILE:POSITION` up to which all changes were emitted; null while the initial snapshot is
    /// being read.
    pub at: Option<String>,
    /// The transactions that the initial snapshot already includes; null once the log is past them.
    pub saw: Option<String>,
    /// The log position at which the initial snapshot was read.
    pub saw_until: Option<String>,
    /// The server ID and creation time of the log file, which distinguish it from another file of the same
    /// name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The log to which `at` refers: a PostgreSQL timeline, or the UUID or ID of a `MySQL` or `MariaDB` server. A
    /// failover changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The time at which the PostgreSQL server had started. A restore changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_started_at: Option<String>,
    /// The transactions that were read, by which capture continues after a failover: their GTIDs, or in
    /// PostgreSQL the LSN and commit time of the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<String>,
    /// The names of the table and its partitions, with their IDs in the catalog.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tables: BTreeMap<String, String>,
    /// The catalog's version of each partition's attachment and storage, by a name for it. If a version changes, the
    /// partition was attached again or rewritten, so the log may lack some of its changes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, String>,
    /// Columns whose large values the log omits if an update does not change them, and about which a warning
    /// was already given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsent: Vec<String>,
    /// All columns of a `MySQL` or `MariaDB` table at this position, in order; absent if they are not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<Vec<LogColumn>>,
    /// The PostgreSQL publication through which changes were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publication: Option<PublicationVersion>,
}

/// A column of a `MySQL` or `MariaDB` table at a position of the binary log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogColumn {
    /// The column's name.
    pub name: String,
    /// The type in SQL syntax; null if a statement has changed it, and the new type is not known yet.
    #[serde(rename = "type")]
    pub sql_type: Option<String>,
    /// The encoding of a text column: `utf8`, `latin1`, `json` or `other`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
}

/// The catalog rows that put a table into a PostgreSQL publication. If they change, changes may be unpublished.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PublicationVersion {
    /// The system identifier of the cluster; null if the server does not reveal it.
    pub system: Option<String>,
    /// The publication's OID.
    pub oid: u32,
    /// The transaction that last changed its options, name or owner.
    pub xmin: String,
    /// The IDs of its entries that include the table.
    pub entries: Vec<String>,
}

/// A change to a row, from change data capture.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "row_change")]
pub struct RowChange {
    /// Whether the row was read in a snapshot, inserted, updated or deleted, or its table truncated.
    pub op: RowOp,
    /// The row before the change, as far as the log has it: often only the key, and only if the key changed;
    /// null if the log has nothing.
    pub before: Option<Value>,
    /// The row after the change; null if there is none.
    pub after: Option<Value>,
    /// The columns of `after` whose null is the JSON value `null`, and not SQL's NULL; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub json_nulls: Vec<String>,
    /// Columns that are missing from `after`, because they did not change and the log does not repeat values
    /// that are stored out of line.
    #[serde(default)]
    pub unchanged: Vec<String>,
    /// The database, table and log position that the change came from.
    pub src: ChangeSource,
}

/// The operation of a row change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RowOp {
    /// The row was read in the initial snapshot.
    #[serde(rename = "r")]
    Read,
    /// The row was inserted.
    #[serde(rename = "c")]
    Create,
    /// The row was updated.
    #[serde(rename = "u")]
    Update,
    /// The row was deleted.
    #[serde(rename = "d")]
    Delete,
    /// The table was truncated.
    #[serde(rename = "t")]
    Truncate,
}

/// The origin of a change. `lsn` and `seq` together identify a change: a duplicate has the same values in
/// both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangeSource {
    /// The name of the source database.
    pub db: String,
    /// The table's name, or the partition's if only one partition was truncated.
    pub table: String,
    /// The log position: the commit's LSN, or the change's `FILE:POSITION`. For snapshot rows, the position
    /// of the snapshot.
    pub lsn: String,
    /// The transaction's ID or GTID; null for snapshot rows, or if unknown.
    pub tx: Option<Value>,
    /// The change's number in its transaction, from 1; null for snapshot rows.
    pub seq: Option<u64>,
    /// The commit time; null for snapshot rows.
    pub ts: Option<String>,
    /// True if only the partition named in `table` was truncated; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partition: bool,
}
