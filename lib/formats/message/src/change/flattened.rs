//! Recognizes the rows into which Debezium's `ExtractNewRecordState` flattens changes.
//!
//! With its defaults, only a placeholder tells a flattened change from a plain row, and a delete has no value.

use super::{ObjectFields, Op, is_unavailable, json_text};

/// The field that `delete.tombstone.handling.mode=rewrite` adds.
pub const DELETED_FIELD: &str = "__deleted";

/// The fields of the envelope, its `source` and its `transaction` that `add.fields` may add without naming where
/// they come from.
const ADDED_FIELDS: [&str; 22] = [
    "deleted",
    "op",
    "ts_ms",
    "ts_us",
    "ts_ns",
    "version",
    "connector",
    "name",
    "snapshot",
    "db",
    "sequence",
    "schema",
    "table",
    "txId",
    "lsn",
    "xmin",
    "server_id",
    "gtid",
    "file",
    "pos",
    "row",
    "thread",
];

/// Whether a field of a flattened change is about the change, and no column of the source.
pub fn is_metadata_field(name: &str) -> bool {
    name.strip_prefix("__").is_some_and(|name| {
        ADDED_FIELDS.contains(&name) || name.starts_with("source_") || name.starts_with("transaction_")
    })
}

/// Returns the operation of a flattened change, or `None` if nothing tells the row from a plain one. An update
/// counts as an insert unless the row has `__op`.
pub(super) fn parse_op(row: &ObjectFields) -> Option<Op> {
    match (json_text(row.get(DELETED_FIELD)).trim_matches('"'), row.get("__op").text().as_deref()) {
        ("true", _) | (_, Some("d")) => Some(Op::Delete),
        (_, Some("u")) => Some(Op::Update),
        ("false", _) | (_, Some("c" | "r")) => Some(Op::Insert),
        _ => {
            if row.0.iter().any(|(_, value)| is_unavailable(*value)) {
                Some(Op::Insert)
            } else {
                None
            }
        }
    }
}
