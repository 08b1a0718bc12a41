//! Extracts the `before` and `after` rows from the envelope of a change record (the Debezium or `row_change`
//! object that holds them and `op`), and writes them back.

use message::change::{self, Op};

use crate::connect_schema::SchemaRewriter;
use crate::flattened::{self, Markers};
use crate::json_nulls::JsonNulls;
use crate::json_text::{UNAVAILABLE_VALUE, is_unavailable, quoted};
use crate::row::Row;
use crate::violation::Violation;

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

    /// Whether the record itself is the envelope, and not a wrapper around it.
    pub(crate) fn is_outermost(self) -> bool {
        self.envelope_path.is_some_and(<[_]>::is_empty)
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
