//! Extracts the `before` and `after` rows from the envelope of a change record (the Debezium or `row_change`
//! object that holds them and `op`), and writes them back.

use std::collections::HashSet;

use message::change::{self, Op};
use pipeline::clean::{FieldPath, Rule};

use crate::Violation;
use crate::connect_schema::SchemaRewriter;
use crate::expression;
use crate::flattened::{self, Markers};
use crate::json_nulls::JsonNulls;
use crate::row::{Row, quoted};
use crate::step::Step;

/// Debezium's placeholder for a long value that an update did not change. While the rules run, it also
/// stands for the columns in `unchanged` of a `row_change`.
pub(crate) const UNAVAILABLE_VALUE: &str = "\"__debezium_unavailable_value\"";

/// Whether a value is Debezium's [`UNAVAILABLE_VALUE`] placeholder, as a string, in an array, or as Base64
/// bytes.
pub(crate) fn is_unavailable(json: &str) -> bool {
    json.trim_start_matches('[').trim_end_matches(']') == UNAVAILABLE_VALUE
        || json == "\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\""
}

/// Returns the column in `after.card`, `value.after.card` or `payload.after.card`.
pub(crate) fn column_in(image: &str, path: &FieldPath) -> Option<FieldPath> {
    let depth = path.names().position(|name| !matches!(name, "value" | "payload"))?;
    path.skip(depth + 1).filter(|_| path.names().nth(depth) == Some(image))
}

/// Top-level field names of a Debezium or `row_change` envelope that table columns rarely have.
const ENVELOPE_FIELDS: [&str; 7] = ["record", "op", "before", "after", "unchanged", "json_nulls", "src"];

/// The operation and format of a change record, and the location of its Debezium or `row_change` envelope.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangeFormat {
    pub(crate) op: Op,
    /// True for a `row_change` of db-extract, false for Debezium's format.
    pub(crate) is_native: bool,
    /// True for a row that Debezium has taken out of its envelope. `envelope_path` then leads to the row.
    pub(crate) is_flattened: bool,
    /// The field names that lead to the object with `op`, `before` and `after`; `None` for a tombstone, a
    /// message without a value.
    envelope_path: Option<&'static [&'static str]>,
}

impl ChangeFormat {
    /// Recognises a change record or a tombstone.
    pub(crate) fn detect(record: &Row) -> Option<Self> {
        Self::detect_envelope(record).or_else(|| {
            let (op, path) = flattened::detect(record)?;
            Some(Self { op, is_native: false, is_flattened: true, envelope_path: Some(path) })
        })
    }

    fn detect_envelope(record: &Row) -> Option<Self> {
        if !record.fields.iter().any(|field| matches!(&*field.name, "op" | "payload" | "value")) {
            return None;
        }
        if record.is_tombstone() {
            return Some(Self { op: Op::Delete, is_native: false, is_flattened: false, envelope_path: None });
        }

        let json = record.json();
        let change = change::read(json.as_bytes())?;
        Some(Self {
            op: change.op,
            is_native: change.is_native,
            is_flattened: false,
            envelope_path: Some(change.path),
        })
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.envelope_path.is_none()
    }
}

/// A change record whose `before` and `after` rows have been parsed out of its Debezium or `row_change`
/// envelope.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) format: ChangeFormat,
    /// The nested objects from the record down to the one with `op`, `before` and `after`. Empty if the
    /// record itself has these fields.
    layers: Vec<Row<'static>>,
    pub(crate) before: Option<Row<'static>>,
    pub(crate) after: Option<Row<'static>>,
    pub(crate) markers: Markers,
    pub(crate) json_nulls: JsonNulls,
    /// Set if `before` or `after` is present but is not an object. Debezium for `MongoDB` sends them as
    /// strings.
    pub(crate) parse_error: Option<Violation>,
}

impl Change {
    /// Parses the `before` and `after` rows of a change record. Returns `None` if an earlier rule has removed
    /// them.
    pub(crate) fn unwrap_envelope(record: &Row, format: ChangeFormat) -> Option<Self> {
        let mut layers: Vec<Row> = Vec::new();
        for name in format.envelope_path.unwrap_or_default() {
            let layer =
                Row::parse(layers.last().unwrap_or(record).field(name)?.as_bytes()).ok()?.into_owned();
            layers.push(layer);
        }

        let envelope = layers.last().unwrap_or(record);
        if format.is_flattened {
            let (markers, row) = Markers::split(envelope);
            let (before, after) = if format.op == Op::Delete { (Some(row), None) } else { (None, Some(row)) };
            let json_nulls = JsonNulls::default();
            return Some(Self { format, layers, before, after, markers, json_nulls, parse_error: None });
        }

        let row_images = ["before", "after"].map(|name| envelope.field(name));
        if row_images == [None, None]
            && !format.is_tombstone()
            && !matches!(format.op, Op::Truncate | Op::Message)
        {
            return None;
        }

        let mut parse_error = None;
        let [before, mut after] = row_images.map(|json| {
            let row = Row::parse(json.filter(|json| *json != "null")?.as_bytes()).map(Row::into_owned);
            if row.is_err() {
                parse_error =
                    Some(Violation::in_row("before or after is not a JSON object with unique names"));
            }
            row.ok()
        });

        if format.is_native
            && let Some(after) = after.as_mut()
        {
            let unchanged_columns =
                envelope.field("unchanged").and_then(|json| serde_json::from_str::<Vec<String>>(json).ok());
            for name in unchanged_columns.iter().flatten() {
                after.set_field(name, UNAVAILABLE_VALUE.to_owned());
            }
        }

        let json_nulls = if format.is_native { JsonNulls::read(envelope) } else { JsonNulls::default() };
        Some(Self { format, layers, before, after, markers: Markers::default(), json_nulls, parse_error })
    }

    /// Returns the `schema` next to the envelope.
    pub(crate) fn schema<'a>(&'a self, record: &'a Row) -> Option<&'a str> {
        match self.format.envelope_path {
            Some(["payload"]) => record.field("schema"),
            Some([_, "payload"]) => self.layers[0].field("schema"),
            _ => None,
        }
    }

    /// Rewrites the `schema` next to the envelope.
    pub(crate) fn rewrite_schema(&mut self, record: &mut Row, rewriter: &mut SchemaRewriter) {
        match self.format.envelope_path {
            Some(["payload"]) => rewriter.rewrite(record),
            Some([_, "payload"]) => rewriter.rewrite(&mut self.layers[0]),
            _ => {}
        }
    }

    /// Returns `after` and `before`.
    pub(crate) fn rows(&mut self) -> impl Iterator<Item = &mut Row<'static>> {
        self.after.iter_mut().chain(&mut self.before)
    }

    /// Returns the path from the record to the new row.
    pub(crate) fn row_path(&self) -> Vec<String> {
        let envelope = self.format.envelope_path.unwrap_or_default().iter().copied();
        envelope.chain((!self.format.is_flattened).then_some("after")).map(str::to_owned).collect()
    }

    pub(crate) fn turn_into_delete(&mut self) {
        self.format.op = Op::Delete;
        self.markers.mark_deleted();
        let after = self.after.take();
        self.before = self.before.take().or(after);
        if let Some(row) = &mut self.before {
            row.fields.retain(|field| !is_unavailable(&field.json));
        }
    }

    /// Writes the `before` and `after` rows back into the change record.
    pub(crate) fn write_back<'a>(mut self, record: &mut Row<'a>) {
        let Some(path) = self.format.envelope_path else { return };
        let mut layers: Vec<Row<'a>> = std::mem::take(&mut self.layers);
        self.fill_envelope(layers.last_mut().unwrap_or(record));
        for name in path.iter().rev() {
            let json = layers.pop().map_or_default(|layer| layer.json());
            layers.last_mut().unwrap_or(record).set_field(name, json);
        }
    }

    fn fill_envelope(self, envelope: &mut Row) {
        if self.format.is_flattened {
            *envelope = self.markers.join(self.after.or(self.before).unwrap_or_default());
            return;
        }
        if self.format.is_native {
            self.json_nulls.write(self.after.as_ref(), envelope);
        }
        if let Some(before) = self.before {
            envelope.set_field("before", before.json());
        }

        let Some(mut after) = self.after else {
            if self.format.op == Op::Delete
                && envelope.field("after").is_some_and(|json| json.starts_with('{'))
            {
                envelope.set_field("op", quoted("d"));
                envelope.set_field("after", "null".to_owned());
                envelope.remove("unchanged");
            }
            return;
        };

        if self.format.is_native {
            let unchanged_fields = after.fields.extract_if(.., |field| field.json == UNAVAILABLE_VALUE);
            let unchanged_names: Vec<_> = unchanged_fields.map(|field| quoted(&field.name)).collect();
            if !unchanged_names.is_empty() || envelope.field("unchanged").is_some() {
                envelope.set_field("unchanged", format!("[{}]", unchanged_names.join(",")));
            }
        }
        envelope.set_field("after", after.json());
    }
}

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
            let is_outermost = change.format.envelope_path.is_some_and(<[_]>::is_empty);
            return is_outermost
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
