//! Recognizes Debezium's flattened changes, and keeps the fields that mark them apart from their columns.

use message::change::{DELETED_FIELD, Op};

use crate::json_text::{is_unavailable, quoted};
use crate::row::{Field, Row};

const OP_FIELD: &str = "__op";

/// Whether a field tells the operation of a flattened change.
pub(crate) fn is_marker(name: &str) -> bool {
    name == DELETED_FIELD || name == OP_FIELD
}

/// Returns the operation of a flattened change and the path to its row, or `None` for any other record.
pub(crate) fn detect(record: &Row) -> Option<(Op, &'static [&'static str])> {
    let value = if record.is_message() { Some(nested_row(record, "value")?) } else { None };
    let outer = value.as_ref().unwrap_or(record);
    let is_wrapper = outer.fields.len() == 2 && outer.field("schema").is_some();
    let payload = if is_wrapper { nested_row(outer, "payload") } else { None };
    let path: &[&str] = match (&value, &payload) {
        (None, None) => &[],
        (None, Some(_)) => &["payload"],
        (Some(_), None) => &["value"],
        (Some(_), Some(_)) => &["value", "payload"],
    };
    Some((parse_op(payload.as_ref().unwrap_or(outer))?, path))
}

fn nested_row<'a>(row: &'a Row, name: &str) -> Option<Row<'a>> {
    // Both the markers and the placeholder, also in Base64, are found without parsing.
    Row::parse(row.field(name).filter(|json| json.contains("\"__") || json.contains("\"X19"))?.as_bytes())
        .ok()
}

/// Without `__op`, a row that is not deleted may be an update. A row with only a placeholder is from a stream whose
/// other rows look plain, and counts as they do.
fn parse_op(row: &Row) -> Option<Op> {
    let text = |name| row.field(name).map(|json| json.trim_matches('"'));
    match (text(DELETED_FIELD), text(OP_FIELD)) {
        (Some("true"), _) | (_, Some("d")) => Some(Op::Delete),
        (_, Some("c" | "r")) => Some(Op::Insert),
        (Some("false"), _) | (_, Some("u")) => Some(Op::Update),
        _ => {
            if row.fields.iter().any(|field| is_unavailable(&field.json)) {
                Some(Op::Insert)
            } else {
                None
            }
        }
    }
}

/// The markers of a flattened change, each with its position in the row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Markers(Vec<(usize, Field<'static>)>);

impl Markers {
    /// Splits a flattened change into its markers and its columns.
    pub(crate) fn split(row: &Row) -> (Self, Row<'static>) {
        let fields = row.clone().into_owned().fields.into_iter().enumerate();
        let (markers, columns): (Vec<_>, Vec<_>) = fields.partition(|(_, field)| is_marker(&field.name));
        (Self(markers), Row { fields: columns.into_iter().map(|(_, field)| field).collect() })
    }

    pub(crate) fn mark_deleted(&mut self) {
        for (_, field) in &mut self.0 {
            field.json = match (&*field.name, field.json.starts_with('"')) {
                (OP_FIELD, _) => quoted("d").into(),
                (_, true) => quoted("true").into(),
                (_, false) => "true".into(),
            };
        }
    }

    /// Puts the markers back among the columns.
    pub(crate) fn join(self, mut row: Row<'static>) -> Row<'static> {
        for (index, marker) in self.0 {
            row.remove(&marker.name);
            row.fields.insert(index.min(row.fields.len()), marker);
        }
        row
    }
}
