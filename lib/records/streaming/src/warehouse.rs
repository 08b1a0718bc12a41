//! Records of loads into a data warehouse.

use serde::{Deserialize, Serialize};

/// A completed load, from this run or an earlier one.
///
/// `rows` = `inserted` + `updated` + `deleted` + `unchanged` + `superseded` + `rejected`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "load")]
pub struct Load {
    /// The target table, with its schema.
    pub target: String,
    /// The load's ID, unique among the loads into this table.
    pub load_id: String,
    /// The source of the rows.
    pub source: String,
    /// SHA-256 of the input, in hex.
    pub sha256: String,
    /// Whether the load was already done. If so, this run changed nothing, and the counts are those of the
    /// earlier run.
    pub already: bool,
    /// Number of rows read.
    pub rows: u64,
    /// Number of new rows.
    pub inserted: u64,
    /// Number of rows that replaced an existing row with the same key.
    pub updated: u64,
    /// Number of change records that deleted a row or truncated the table; left out if 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub deleted: u64,
    /// Number of rows that already existed with the same values, or of changes that were applied before.
    pub unchanged: u64,
    /// Number of rows that a later row of this load with the same key replaced, or of changes that are older than
    /// their key.
    pub superseded: u64,
    /// Number of rejected rows.
    pub rejected: u64,
    /// Input fields that were omitted because the database computes them.
    #[serde(default)]
    pub computed: Vec<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// A load that would be performed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "load-plan")]
pub struct LoadPlan {
    /// The target table, with its schema.
    pub target: String,
    /// The load's ID, unique among the loads into this table.
    pub load_id: String,
    /// The source of the rows.
    pub source: String,
    /// Number of rows in the input.
    pub rows: u64,
    /// Number of rows that would be rejected.
    pub rejected: u64,
    /// The SQL statements that would run, in one transaction.
    pub sql: Vec<String>,
}
