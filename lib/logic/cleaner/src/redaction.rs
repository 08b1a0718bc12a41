//! Removes hidden columns from the rejected rows that go to a topic, which has the same readers as the cleaned ones.

use std::collections::BTreeMap;

use pipeline::clean::Rule;
use records::Reject;
use serde_json::value::{RawValue, to_raw_value};
use streaming_records::SourceColumns;

use crate::column_trace::ColumnTrace;

type Object = BTreeMap<String, Box<RawValue>>;

/// Removes from a rejected plain row the fields of which the rules may hide anything.
pub fn redact_by_rules(reject: &mut Reject, rules: &[Rule]) {
    let row: Object =
        reject.row.as_ref().and_then(|row| serde_json::from_str(row.get()).ok()).unwrap_or_default();
    let columns = SourceColumns::new(row.into_keys().map(|name| (name, "json".to_owned(), None)));

    let safe_columns: Vec<_> =
        ColumnTrace::new(rules, &columns).safe_columns().into_iter().map(str::to_owned).collect();
    redact(reject, &safe_columns);
}

/// Removes all but these columns from a rejected row or change.
pub(crate) fn redact(reject: &mut Reject, columns: &[String]) {
    reject.row = reject.row.take().and_then(|record| redacted_record(&record, columns));
    reject.row_text = None;
    reject.row_b64 = None;
}

fn redacted_record(record: &RawValue, columns: &[String]) -> Option<Box<RawValue>> {
    if !message::change::is_change(record.get().as_bytes()) {
        return redacted_row(record, columns);
    }

    let mut change: Object = serde_json::from_str(record.get()).ok()?;
    for name in ["before", "after"] {
        if let Some(row) = change.get_mut(name)
            && row.get() != "null"
        {
            *row = redacted_row(row, columns)?;
        }
    }
    to_raw_value(&change).ok()
}

fn redacted_row(row: &RawValue, columns: &[String]) -> Option<Box<RawValue>> {
    let mut row: Object = serde_json::from_str(row.get()).ok()?;
    row.retain(|name, _| columns.contains(name));
    to_raw_value(&row).ok()
}
