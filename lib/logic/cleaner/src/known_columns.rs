//! Decides whether a rule names the columns of a table, or the fields of the change record around them.

use std::collections::HashSet;

use message::change;
use pipeline::clean::{FieldPath, Rule};

use crate::change::Change;
use crate::row::Row;
use crate::step::Step;
use crate::{expression, flattened};

/// Top-level field names of a Debezium or `row_change` envelope that table columns rarely have.
pub(crate) const ENVELOPE_FIELDS: [&str; 7] =
    ["record", "op", "before", "after", "unchanged", "json_nulls", "src"];

/// The column names seen in change records so far, which distinguish columns from the change record's own
/// fields, such as `op`.
#[derive(Debug, Default)]
pub(crate) struct KnownColumns {
    names: HashSet<String>,
    has_seen_complete_row: bool,
}

impl KnownColumns {
    /// The maximum number of names that are remembered. No table has this many columns.
    const MAX_NAMES: usize = 1 << 16;

    pub(crate) fn record_names(&mut self, change: &Change) {
        self.has_seen_complete_row |= change.after.is_some();
        for field in change.after.iter().chain(&change.before).flat_map(|row| &row.fields) {
            if !self.names.contains(&*field.name) && self.names.len() < Self::MAX_NAMES {
                self.names.insert(field.name.to_string());
            }
        }
    }

    /// Whether a rule names fields of the change record itself, as in `after.card` or `op`, and not table
    /// columns.
    pub(crate) fn is_for_envelope(&self, step: &Step, record: &Row, change: &Change) -> bool {
        let in_envelope = |path: &FieldPath| self.is_in_envelope(path, &step.rule, record, change);
        match step.rule {
            Rule::Keep(_) => step.paths.iter().all(in_envelope),
            _ => step.paths.iter().any(in_envelope),
        }
    }

    fn is_in_envelope(&self, path: &FieldPath, rule: &Rule, record: &Row, change: &Change) -> bool {
        let name = path.top_level_name();
        let is_position = matches!(rule, Rule::Dedupe(_)) && change::is_metadata_field(name);
        if change.format.is_flattened && (flattened::is_marker(name) || is_position) {
            return record.field(name).is_some();
        }

        let mut rows = change.after.iter().chain(&change.before);
        if self.names.contains(name) || rows.any(|row| row.field(name).is_some()) {
            return false;
        }
        if record.field(name).is_none() {
            // Debezium's truncate has no rows, and few updates have `unchanged`.
            return change.format.is_outermost()
                && !change.format.is_flattened
                && matches!(name, "before" | "after" | "unchanged" | "json_nulls");
        }

        if !path.nested_names().is_empty() {
            return self.has_seen_complete_row
                || path.names().any(|name| matches!(name, "before" | "after"))
                || change.format.is_tombstone()
                || record.get(path).is_ok_and(|found| found.is_some());
        }

        match rule {
            Rule::Default(_) => false,
            Rule::Mask(_) | Rule::Hash(_) => {
                name == "key" || self.has_seen_complete_row && !ENVELOPE_FIELDS.contains(&name)
            }
            _ if self.has_seen_complete_row || ENVELOPE_FIELDS.contains(&name) => true,
            // Only deletes have been seen so far, so the name may still belong to a column.
            Rule::Keep(_) => true,
            Rule::Drop(_) => !matches!(name, "payload" | "value"),
            Rule::Jq(text) => {
                matches!(name, "payload" | "value") && expression::starts_with_field(text, name)
            }
            _ => false,
        }
    }
}
