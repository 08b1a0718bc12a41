//! Splits the key and the headers of a Kafka message into the column values that they repeat, and joins the cleaned ones.

use serde_json::Value;
use serde_json::value::RawValue;

use crate::connect_schema::SchemaRewriter;
use crate::json_text::{JsonKind, json_kind, quoted, unquote};
use crate::key_layout::{KeyLayout, Leaf, Slot, Source, find_sources};
use crate::repeated_value::RepeatedValue;
use crate::row::Row;

/// Headers in which Debezium puts the other key when an update changes the primary key.
pub(crate) const KEY_HEADERS: [&str; 2] = ["__debezium.oldkey", "__debezium.newkey"];
/// The start of the names of our own headers, which have positions and types but no values.
const OWN_HEADER_PREFIX: &str = "bareplane.";

/// The key or one header of a Kafka message.
#[derive(Debug)]
pub(crate) struct MessagePart {
    place: Place,
    pub(crate) original_text: String,
    /// The text that the message has now.
    written_text: Option<String>,
    shape: Shape,
    pub(crate) values: Vec<RepeatedValue>,
    /// True if neither a row nor the user has shown which columns it repeats.
    pub(crate) is_unknown: bool,
    is_removed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Key,
    Header(usize),
    /// The key columns of a change record that is in no message.
    Row,
}

#[derive(Debug)]
enum Shape {
    /// A JSON object of columns, possibly the `payload` of a wrapper.
    Object {
        wrapper: Option<Row<'static>>,
    },
    /// A JSON list, which kafka-relay writes for a composite key.
    List,
    Text,
    /// Bytes that cannot be edited, only removed.
    Binary,
}

/// Finds the parts of one message.
pub(crate) struct PartFinder<'a> {
    pub(crate) layout: &'a mut KeyLayout,
    pub(crate) rows: &'a [&'a Row<'a>],
    pub(crate) leaves: Vec<Leaf>,
    /// The path from the record that the rules see to its row.
    pub(crate) row_path: &'a [String],
}

impl PartFinder<'_> {
    /// Returns the key and the headers of a message.
    pub(crate) fn find_all(mut self, message: &Row) -> Vec<MessagePart> {
        let topic = message.field("topic").unwrap_or_default();
        let key_id = format!("{topic} key");
        let has_rows = !self.rows.is_empty();
        let text_key =
            message.field("key").filter(|json| json_kind(json) == JsonKind::Text).and_then(unquote);
        let key = text_key
            .map(|key| key.as_bytes().to_vec())
            .or_else(|| decode(&unquote(message.field("key_b64")?)?));
        let mut parts: Vec<_> =
            key.map(|key| self.split(Place::Key, &key_id, &key, None, has_rows)).into_iter().collect();

        if !has_rows {
            // The headers of a tombstone may repeat its key.
            let key_values = parts.iter().flat_map(|key| &key.values);
            self.leaves = key_values.flat_map(|value| value.leaves(self.row_path.len())).collect();
        }

        for (index, header) in headers(message).iter().enumerate() {
            let name = header[0].as_str().unwrap_or_default();
            let bytes = header[1].as_str().map(Vec::from).or_else(|| decode(header[1]["b64"].as_str()?));
            if name.starts_with(OWN_HEADER_PREFIX) {
                continue;
            }

            let Some(bytes) = bytes else { continue };
            parts.push(if KEY_HEADERS.contains(&name) {
                self.split(Place::Header(index), &key_id, &bytes, None, false)
            } else {
                self.split(
                    Place::Header(index),
                    &format!("{topic} header {name}"),
                    &bytes,
                    Some(name),
                    has_rows,
                )
            });
        }

        parts
    }

    /// Returns the declared key of the first row, if it has all of its columns. Without one, the whole row is its key.
    pub(crate) fn find_row_key(self) -> Option<MessagePart> {
        let value = |leaf: &Leaf| RepeatedValue::of_column([self.row_path, &leaf.names].concat(), &leaf.json);
        let find = |names: &Vec<String>| self.leaves.iter().find(|leaf| leaf.names == *names).map(value);
        let values: Vec<_> = match &self.layout.declared_key[..] {
            [] => self.leaves.iter().map(value).collect(),
            key => key.iter().map(find).collect::<Option<_>>()?,
        };
        let original_text = values.iter().map(|value| &*value.original).collect::<Vec<_>>().join(",");
        let shape = Shape::Object { wrapper: None };

        Some(MessagePart {
            place: Place::Row,
            original_text,
            written_text: None,
            shape,
            values,
            is_unknown: false,
            is_removed: false,
        })
    }

    /// Splits a key, or else the header `header`. `is_of_rows` tells whether the rows show what it repeats.
    fn split(
        &mut self,
        place: Place,
        id: &str,
        bytes: &[u8],
        header: Option<&str>,
        is_of_rows: bool,
    ) -> MessagePart {
        let (text, is_binary) = as_text(bytes);
        let declared = match header {
            None => self.layout.declared_key.clone(),
            Some(header) => {
                let is_named =
                    |names: &&Vec<String>| names.last().is_some_and(|name| name.eq_ignore_ascii_case(header));
                self.layout.hidden_columns.iter().find(is_named).cloned().into_iter().collect()
            }
        };

        let declared = |index: usize, count: usize| {
            if declared.len() == count { declared.get(index).map(Vec::as_slice) } else { None }
        };
        let mut values = Vec::new();
        let mut is_unknown = false;
        let shape = if let Some((wrapper, columns)) = parse_object(&text)
            && header.is_none()
        {
            values.extend(
                columns.fields.iter().map(|field| self.field_value(id, &field.name, &field.json, is_of_rows)),
            );
            Shape::Object { wrapper }
        } else if let Some(items) = parse_list(&text)
            && header.is_none()
        {
            for (index, item) in items.iter().enumerate() {
                let text = &unquote(item).unwrap_or_default();
                let slot = Slot {
                    id: format!("{id} {index}"),
                    text,
                    declared: declared(index, items.len()),
                    may_have_affixes: false,
                };
                let sources = self.sources(&slot, is_of_rows);
                is_unknown |= sources.is_none();
                values.push(self.value(item, &sources.unwrap_or_default()));
            }

            Shape::List
        } else {
            let slot =
                Slot { id: id.to_owned(), text: &text, declared: declared(0, 1), may_have_affixes: true };
            let mut sources = self.sources(&slot, is_of_rows);
            if header.is_some() && !is_of_rows {
                sources.get_or_insert_default().extend(find_sources(&slot, &self.leaves));
            }
            is_unknown = sources.is_none();
            values = self.values_in(&text, sources.unwrap_or_default());
            if is_binary { Shape::Binary } else { Shape::Text }
        };

        MessagePart {
            place,
            written_text: Some(text.clone()),
            original_text: text,
            shape,
            values,
            is_unknown,
            is_removed: false,
        }
    }

    fn sources(&mut self, slot: &Slot, is_of_rows: bool) -> Option<Vec<Source>> {
        if is_of_rows { Some(self.layout.learn(slot, &self.leaves)) } else { self.layout.recall(slot) }
    }

    /// A field of a key is the column of its name, unless the row has its value under another name.
    fn field_value(&mut self, id: &str, name: &str, json: &str, is_of_rows: bool) -> RepeatedValue {
        let text = &unquote(json).unwrap_or_default();
        let slot = Slot { id: format!("{id}.{name}"), text, declared: None, may_have_affixes: false };
        let sources = if self.rows.iter().any(|row| row.field(name).is_some()) {
            self.layout.remember(slot.id, Vec::new());
            Vec::new()
        } else {
            self.sources(&slot, is_of_rows).unwrap_or_default()
        };
        if sources.is_empty() {
            return RepeatedValue::of_column([self.row_path, &[name.to_owned()]].concat(), json);
        }

        self.value(json, &sources).with_field_name(name)
    }

    fn value(&self, json: &str, sources: &[Source]) -> RepeatedValue {
        RepeatedValue::new(json, sources.iter().map(|source| [self.row_path, &source.names].concat()))
    }

    /// Returns the values of the columns in a text, the longer ones first, since they may contain the shorter ones.
    fn values_in(&self, text: &str, mut sources: Vec<Source>) -> Vec<RepeatedValue> {
        sources
            .sort_by_key(|source| std::cmp::Reverse(source.value_in(text).map(|value| (value.len(), value))));
        let same_values = sources.chunk_by(|left, right| left.value_in(text) == right.value_in(text));
        let to_value = |sources: &[Source]| {
            let value = sources[0].value_in(text);
            let text = value.unwrap_or(text);
            let leaf = self
                .leaves
                .iter()
                .find(|leaf| leaf.names == sources[0].names && unquote(&leaf.json).as_deref() == Some(text));
            let is_integer = text.parse::<i64>().is_ok_and(|number| number.to_string() == text);
            let json = leaf.map_or_else(
                || if is_integer { text.to_owned() } else { quoted(text) },
                |leaf| leaf.json.clone(),
            );
            let mut repeated = self.value(&json, sources);
            repeated.is_guess = value.is_none();
            repeated
        };
        same_values.map(to_value).collect()
    }
}

impl MessagePart {
    /// Whether this is the key of the message, or of a row without one.
    pub(crate) fn is_key(&self) -> bool {
        matches!(self.place, Place::Key | Place::Row)
    }

    /// Whether this is a key that names its columns.
    pub(crate) fn has_names(&self) -> bool {
        matches!(self.shape, Shape::Object { .. })
    }

    /// Whether it has a value of which no column is known.
    pub(crate) fn is_opaque(&self) -> bool {
        !self.original_text.is_empty()
            && (self.values.is_empty() || self.values.iter().any(|value| !value.has_had_columns))
    }

    pub(crate) fn is_binary(&self) -> bool {
        matches!(self.shape, Shape::Binary)
    }

    pub(crate) fn is_in_message(&self) -> bool {
        self.place != Place::Row
    }

    /// Returns the Kafka Connect schema of a key that has one.
    pub(crate) fn schema(&self) -> Option<&str> {
        let Shape::Object { wrapper: Some(wrapper) } = &self.shape else { return None };
        wrapper.field("schema")
    }

    /// Makes the schema of a key follow the rules.
    pub(crate) fn rewrite_schema(&mut self, rewriter: &mut SchemaRewriter) {
        if let Shape::Object { wrapper: Some(wrapper) } = &mut self.shape {
            rewriter.rewrite(wrapper);
        }
    }

    /// Leaves nothing of the part.
    pub(crate) fn remove(&mut self) {
        self.is_removed = true;
    }

    /// Returns the text with the cleaned values; `None` if nothing is left of it.
    pub(crate) fn cleaned_text(&self) -> Option<String> {
        if self.is_removed {
            return None;
        } else if !self.values.iter().any(RepeatedValue::has_changed) {
            return Some(self.original_text.clone());
        }

        match &self.shape {
            Shape::Object { wrapper } => {
                let mut columns = Row::default();
                for (name, json) in self.values.iter().filter_map(RepeatedValue::cleaned) {
                    columns.set_field(name, json.to_owned());
                }
                if columns.fields.is_empty() {
                    return None;
                }
                let json = columns.json();
                let Some(mut wrapper) = wrapper.clone() else { return Some(json) };
                wrapper.set_field("payload", json);
                Some(wrapper.json())
            }
            Shape::List => {
                let items = self.values.iter().map(|value| value.cleaned().map_or("null", |(_, json)| json));
                Some(format!("[{}]", items.collect::<Vec<_>>().join(",")))
            }
            Shape::Text => {
                let mut changed = self.values.iter().filter(|value| value.has_changed());
                changed.try_fold(self.original_text.clone(), |text, value| {
                    let old = unquote(&value.original)?;
                    let new = value.cleaned().and_then(|(_, json)| unquote(json));
                    let is_lost = value.is_guess || new.is_none() && old == text;
                    if is_lost { None } else { Some(text.replace(&*old, &new.unwrap_or_default())) }
                })
            }
            Shape::Binary => None,
        }
    }

    /// Replaces the part in its message.
    pub(crate) fn write(&mut self, text: Option<String>, message: &mut Row) {
        if text == self.written_text {
            return;
        }

        self.written_text.clone_from(&text);
        match self.place {
            Place::Key => {
                message.remove("key_b64");
                message.set_field("key", Value::from(text).to_string());
            }
            Place::Header(index) => {
                let mut headers = headers(message);
                if let Some(value) = headers.get_mut(index).and_then(|header| header.get_mut(1)) {
                    *value = text.into();
                }
                message.set_field("headers", Value::from(headers).to_string());
            }
            Place::Row => {}
        }
    }
}

fn headers(message: &Row) -> Vec<Value> {
    message.field("headers").and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

fn decode(base64: &str) -> Option<Vec<u8>> {
    data_encoding::BASE64.decode(base64.as_bytes()).ok()
}

/// Returns the text in which values are searched, and whether the bytes are binary. Kafka's serializers write a
/// number as 4 or 8 bytes.
fn as_text(bytes: &[u8]) -> (String, bool) {
    let is_binary = bytes.iter().any(|byte| *byte < b'\t') || str::from_utf8(bytes).is_err();
    let number = bytes
        .try_into()
        .map(i64::from_be_bytes)
        .or_else(|_| bytes.try_into().map(i32::from_be_bytes).map(i64::from));
    match number {
        Ok(number) if is_binary => (number.to_string(), true),
        _ => (String::from_utf8_lossy(bytes).into_owned(), is_binary),
    }
}

/// Returns the wrapper of Kafka Connect, if there is one, and the columns.
fn parse_object(text: &str) -> Option<(Option<Row<'static>>, Row<'static>)> {
    let object = Row::parse(text.as_bytes()).ok()?.into_owned();
    let is_wrapper = object.fields.iter().all(|field| matches!(&*field.name, "schema" | "payload"));
    let payload =
        object.field("payload").and_then(|json| Row::parse(json.as_bytes()).ok()).map(Row::into_owned);
    Some(match payload {
        Some(payload) if is_wrapper => (Some(object), payload),
        _ => (None, object),
    })
}

fn parse_list(text: &str) -> Option<Vec<&str>> {
    let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
    Some(items.into_iter().map(RawValue::get).collect())
}
