//! Finds the fields of keys and headers in a value. Those of a change record are inside its row.

use message::change::{self, Change, Op};
use ndjson::{FieldSelector, Value};
use schema_registry::{NEEDS_REGISTRY, is_framed};

use crate::InvalidMessage;

/// Looks up a list of field paths.
pub(crate) struct FieldFinder {
    selector: FieldSelector,
    /// Selects the same fields in the row of a change record.
    row_selector: FieldSelector,
    /// The slots of each path in `selector` and in `row_selector`.
    slots: Vec<(usize, usize)>,
    /// Whether a path begins like a field of the change envelope, so that it is also found outside the row.
    has_envelope_path: bool,
}

/// The values of the paths, in their order.
#[derive(Default)]
pub(crate) struct FoundFields<'a> {
    pub(crate) values: Vec<Value<'a>>,
    /// The value, if it is a change record.
    pub(crate) change: Option<Change<'a>>,
    /// The values before an update; empty for other records, and if the update has no old row.
    pub(crate) old_values: Vec<Value<'a>>,
    /// Whether a value is missing because a flattened change does not repeat it.
    pub(crate) has_placeholder: bool,
}

impl FieldFinder {
    /// Creates a finder for paths that have been validated.
    pub(crate) fn new<'a>(paths: impl IntoIterator<Item = &'a String>) -> Self {
        let mut selector = FieldSelector::new();
        let mut row_selector = FieldSelector::new();
        let mut slots = Vec::new();
        let mut has_envelope_path = false;
        for path in paths {
            let segments = ndjson::path_segments(path).unwrap_or_default();
            let segments: Vec<_> = segments.iter().map(String::as_str).collect();
            has_envelope_path |= segments
                .first()
                .is_some_and(|name| *name == "payload" || change::ENVELOPE_FIELDS.contains(name));

            // `after.id` also finds the ID of a deleted row.
            let in_row = match &segments[..] {
                ["payload", "after", rest @ ..] | ["after", rest @ ..] if !rest.is_empty() => rest,
                all => all,
            };
            let pointer: String = in_row
                .iter()
                .map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1")))
                .collect();
            slots.push((
                selector.select(path).unwrap_or_default(),
                row_selector.select(&pointer).unwrap_or_default(),
            ));
        }

        Self { selector, row_selector, slots, has_envelope_path }
    }

    /// Returns the fields of a value. A field in the row of a change record hides one of its envelope.
    pub(crate) fn find<'a>(&self, value: &'a [u8]) -> Result<FoundFields<'a>, InvalidMessage> {
        let mut selected = self.selector.empty_slots();
        self.selector.extract(value, &mut selected).map_err(|error| {
            InvalidMessage::field(
                "value",
                if is_framed(value) { NEEDS_REGISTRY.to_owned() } else { error.to_string() },
            )
        })?;

        let mut values: Vec<_> = self.slots.iter().map(|(slot, _)| selected[*slot]).collect();
        let may_be_change = self.has_envelope_path || values.contains(&Value::Missing);
        let Some(change) = may_be_change.then(|| change::read(value)).flatten() else {
            // It is no change record. The fields may still be inside Kafka Connect's wrapper.
            if let Some(row) = may_be_change.then(|| connect_payload(value)).flatten() {
                let missing = values
                    .iter_mut()
                    .zip(self.find_in_row(row))
                    .filter(|(value, _)| **value == Value::Missing);
                for (value, row_value) in missing {
                    *value = row_value;
                }
            }

            // A flattened change has a placeholder for a long value that it has not changed.
            let has_placeholder = values.iter().any(|value| change::is_unavailable(*value));
            for value in values.iter_mut().filter(|value| change::is_unavailable(**value)) {
                *value = Value::Missing;
            }
            return Ok(FoundFields { values, has_placeholder, ..FoundFields::default() });
        };

        let mut before = change.before.map_or_default(|row| self.find_in_row(row));
        // An update leaves out long values that it has not changed.
        overlay(&mut values, &before);
        overlay(&mut values, &change.after.map_or_default(|row| self.find_in_row(row)));

        let mut old_values = Vec::new();
        if change.op == Op::Update && !before.is_empty() {
            // Debezium also writes null for the columns of an old row that it does not know.
            let unknown_values =
                before.iter_mut().filter(|value| !change.is_native && **value == Value::Null);
            for value in unknown_values {
                *value = Value::Missing;
            }
            old_values.clone_from(&values);
            overlay(&mut old_values, &before);
        }

        Ok(FoundFields { values, change: Some(change), old_values, has_placeholder: false })
    }

    /// Returns the fields in the key of a tombstone, if that is an object as Debezium writes it.
    pub(crate) fn find_in_key<'a>(&self, key: &'a [u8]) -> Option<FoundFields<'a>> {
        let mut row = std::str::from_utf8(key).ok()?;
        ndjson::for_each_field(key, |name, value| match value {
            Value::Object(payload) if name.decode() == "payload" => row = payload,
            _ => {}
        })
        .ok()?;

        let mut selected = self.selector.empty_slots();
        self.selector.extract(key, &mut selected).ok()?;
        let mut values: Vec<_> = self.slots.iter().map(|(slot, _)| selected[*slot]).collect();
        overlay(&mut values, &self.find_in_row(row));
        Some(FoundFields { values, ..FoundFields::default() })
    }

    fn find_in_row<'a>(&self, row: &'a str) -> Vec<Value<'a>> {
        let mut selected = self.row_selector.empty_slots();
        // Cannot fail: the row was scanned as part of its record.
        let _ = self.row_selector.extract(row.as_bytes(), &mut selected);
        self.slots.iter().map(|(_, slot)| selected[*slot]).collect()
    }
}

/// Returns the row in Kafka Connect's `{schema, payload}`.
fn connect_payload(value: &[u8]) -> Option<&str> {
    let mut row = None;
    let mut has_schema = false;
    let mut field_count = 0;
    ndjson::for_each_field(value, |name, value| {
        field_count += 1;
        match (name.as_plain_str(), value) {
            (Some("payload"), Value::Object(payload)) => row = Some(payload),
            (Some("schema"), Value::Object(_) | Value::Null) => has_schema = true,
            _ => {}
        }
    })
    .ok()?;
    if has_schema && field_count == 2 { row } else { None }
}

/// Replaces values by those that a row has.
fn overlay<'a>(values: &mut [Value<'a>], row_values: &[Value<'a>]) {
    for (value, row_value) in values.iter_mut().zip(row_values) {
        if *row_value != Value::Missing && !change::is_unavailable(*row_value) {
            *value = *row_value;
        }
    }
}
