//! The rows inside a change record: taken out of their envelope, and put back.

use std::collections::HashSet;

use message::change::{self, Op};
use pipeline::clean::{FieldPath, Rule};

use crate::Wrong;
use crate::clean::Step;
use crate::expression;
use crate::repeats::Repeat;
use crate::row::{Row, quoted};

/// Debezium's placeholder for a long value that an update did not change. While the rules run, it also
/// stands for the columns in `unchanged` of a `row_change`.
pub(crate) const UNAVAILABLE: &str = "\"__debezium_unavailable_value\"";

/// Whether a value is that placeholder, as text, in an array, or as bytes.
pub(crate) fn is_unavailable(json: &str) -> bool {
    json.trim_start_matches('[').trim_end_matches(']') == UNAVAILABLE
        || json == "\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\""
}

/// Names of the envelope that columns rarely have.
const RESERVED: [&str; 6] = ["record", "op", "before", "after", "unchanged", "src"];

/// The kind of a change record, and where its envelope is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) op: Op,
    pub(crate) is_native: bool,
    /// `None` for a tombstone, a message without a value.
    path: Option<&'static [&'static str]>,
}

impl Shape {
    /// Recognises a change record or a tombstone.
    pub(crate) fn detect(record: &Row) -> Option<Self> {
        if !record.fields.iter().any(|field| matches!(&*field.name, "op" | "payload" | "value")) {
            return None;
        }
        if record.is_message() && record.field("value") == Some("null") {
            return Some(Self { op: Op::Delete, is_native: false, path: None });
        }
        let json = record.json();
        let change = change::read(json.as_bytes())?;
        Some(Self { op: change.op, is_native: change.is_native, path: Some(change.path) })
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.path.is_none()
    }
}

/// An opened change record.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) shape: Shape,
    /// The objects on the way to the envelope, and the envelope, unless the record itself is that.
    layers: Vec<Row<'static>>,
    pub(crate) before: Option<Row<'static>>,
    pub(crate) after: Option<Row<'static>>,
    pub(crate) repeats: Vec<Repeat>,
    /// Set if a row is there but cannot be read, as with Debezium for MongoDB, which sends text.
    pub(crate) unreadable: Option<Wrong>,
}

impl Change {
    /// Opens a record; `None` if a rule has taken its envelope apart.
    pub(crate) fn open(record: &Row, shape: Shape) -> Option<Self> {
        let mut layers: Vec<Row> = Vec::new();
        for name in shape.path.unwrap_or_default() {
            let layer = Row::parse(layers.last().unwrap_or(record).field(name)?.as_bytes()).ok()?.owned();
            layers.push(layer);
        }
        let envelope = layers.last().unwrap_or(record);
        let images = ["before", "after"].map(|name| envelope.field(name));
        if images == [None, None] && !shape.is_tombstone() && !matches!(shape.op, Op::Truncate | Op::Message)
        {
            return None;
        }
        let mut unreadable = None;
        let [before, mut after] = images.map(|json| {
            let row = Row::parse(json.filter(|json| *json != "null")?.as_bytes()).map(Row::owned);
            if row.is_err() {
                unreadable = Some(Wrong::row("before or after is not a JSON object with unique names"));
            }
            row.ok()
        });
        if let Some(after) = after.as_mut().filter(|_| shape.is_native) {
            let names =
                envelope.field("unchanged").and_then(|json| serde_json::from_str::<Vec<String>>(json).ok());
            names.iter().flatten().for_each(|name| after.put(name, UNAVAILABLE.to_owned()));
        }
        let rows: Vec<_> = after.iter().chain(&before).collect();
        let repeats = if record.is_message() { Repeat::find(record, &rows) } else { Vec::new() };
        Some(Self { shape, layers, before, after, repeats, unreadable })
    }

    /// Turns an update into the delete of its row.
    pub(crate) fn turn_into_delete(&mut self) {
        self.shape.op = Op::Delete;
        let after = self.after.take();
        self.before = self.before.take().or(after);
        self.before.iter_mut().for_each(|row| row.fields.retain(|field| !is_unavailable(&field.json)));
    }

    /// Puts the rows back into the record.
    pub(crate) fn store<'a>(mut self, record: &mut Row<'a>) {
        self.repeats.drain(..).for_each(|repeat| repeat.store(record));
        let Some(path) = self.shape.path else { return };
        let mut layers: Vec<Row<'a>> = std::mem::take(&mut self.layers);
        self.fill(layers.last_mut().unwrap_or(record));
        for name in path.iter().rev() {
            let json = layers.pop().map(|layer| layer.json()).unwrap_or_default();
            layers.last_mut().unwrap_or(record).put(name, json);
        }
    }

    fn fill(self, envelope: &mut Row) {
        if let Some(before) = self.before {
            envelope.put("before", before.json());
        }
        let Some(mut after) = self.after else {
            if self.shape.op == Op::Delete
                && envelope.field("after").is_some_and(|json| json.starts_with('{'))
            {
                envelope.put("op", quoted("d"));
                envelope.put("after", "null".to_owned());
                envelope.remove("unchanged");
            }
            return;
        };
        if self.shape.is_native {
            let unchanged = after.fields.extract_if(.., |field| field.json == UNAVAILABLE);
            let names: Vec<_> = unchanged.map(|field| quoted(&field.name)).collect();
            if !names.is_empty() || envelope.field("unchanged").is_some() {
                envelope.put("unchanged", format!("[{}]", names.join(",")));
            }
        }
        envelope.put("after", after.json());
    }
}

/// The columns that change records have had, to tell them from the fields of the envelope.
#[derive(Debug, Default)]
pub(crate) struct Columns {
    names: HashSet<String>,
    has_seen_complete_row: bool,
}

impl Columns {
    /// More than any table has.
    const MAX: usize = 1 << 16;

    pub(crate) fn learn(&mut self, change: &Change) {
        self.has_seen_complete_row |= change.after.is_some();
        for field in change.after.iter().chain(&change.before).flat_map(|row| &row.fields) {
            if !self.names.contains(&*field.name) && self.names.len() < Self::MAX {
                self.names.insert(field.name.to_string());
            }
        }
    }

    /// Whether a rule names the envelope, as in `after.card` or `op`, and not columns.
    pub(crate) fn is_for_envelope(&self, step: &Step, record: &Row, change: &Change) -> bool {
        let in_envelope = |path: &FieldPath| self.is_in_envelope(path, &step.rule, record, change);
        match step.rule {
            Rule::Keep(_) => step.paths.iter().all(in_envelope),
            _ => step.paths.iter().any(in_envelope),
        }
    }

    fn is_in_envelope(&self, path: &FieldPath, rule: &Rule, record: &Row, change: &Change) -> bool {
        let name = path.first();
        let mut rows = change.after.iter().chain(&change.before);
        if self.names.contains(name) || rows.any(|row| row.field(name).is_some()) {
            return false;
        }
        if record.field(name).is_none() {
            // Debezium's truncate has no rows, and few updates have `unchanged`.
            let is_outermost = change.shape.path.is_some_and(<[_]>::is_empty);
            return is_outermost && matches!(name, "before" | "after" | "unchanged");
        }
        if !path.rest().is_empty() {
            return self.has_seen_complete_row
                || path.names().any(|name| matches!(name, "before" | "after"))
                || change.shape.is_tombstone()
                || record.get(path).is_ok_and(|found| found.is_some());
        }
        match rule {
            Rule::Default(_) => false,
            Rule::Mask(_) | Rule::Hash(_) => {
                name == "key" || self.has_seen_complete_row && !RESERVED.contains(&name)
            }
            _ if self.has_seen_complete_row || RESERVED.contains(&name) => true,
            // Only deletes came so far, so the name may still be that of a column.
            Rule::Keep(_) => true,
            Rule::Drop(_) => !matches!(name, "payload" | "value"),
            Rule::Jq(text) => {
                matches!(name, "payload" | "value") && expression::begins_by_entering(text, name)
            }
            _ => false,
        }
    }
}
