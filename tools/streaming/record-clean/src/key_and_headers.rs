//! Finds and cleans the column values that a Kafka message repeats in its key and headers.

use serde_json::Value;
use serde_json::value::RawValue;

use crate::connect_schema::SchemaRewriter;
use crate::nested_json;
use crate::row::{Field, JsonKind, Row, json_kind, quoted, unquote};

/// Headers in which Debezium puts the other key when an update changes the primary key.
const KEY_HEADERS: [&str; 2] = ["__debezium.oldkey", "__debezium.newkey"];

/// The minimum length of a value that is matched as a substring. A shorter one could match by chance.
const MIN_SUBSTRING_BYTES: usize = 4;

/// The key or one header of a Kafka message, with the columns that it repeats.
#[derive(Debug)]
pub(crate) struct MessagePart {
    /// The index of the header; `None` for the key.
    header_index: Option<usize>,
    original_text: String,
    content: PartContent,
}

#[derive(Debug)]
enum PartContent {
    /// A JSON object of columns, possibly wrapped in a `payload` field.
    Object { wrapper: Option<Row<'static>>, columns: Row<'static>, original: String },
    /// Text without column names, and the column values that occur in it.
    Values(Vec<Occurrence>),
}

/// A column value that occurs in a key or header.
#[derive(Debug)]
struct Occurrence {
    value: String,
    /// A row that holds only the column with this value.
    column: Row<'static>,
}

impl MessagePart {
    /// Returns the key and the headers of a message, each with the columns of `rows` that it repeats.
    pub(crate) fn find_all(message: &Row, rows: &[&Row]) -> Vec<Self> {
        let key = message.field("key").filter(|json| json_kind(json) == JsonKind::Text).and_then(unquote);
        let mut message_parts: Vec<_> =
            key.map(|key| Self::new(None, &key, true, rows)).into_iter().collect();
        for (index, header) in headers(message).iter().enumerate() {
            if let Some(value) = header[1].as_str() {
                let is_key = header[0].as_str().is_some_and(|name| KEY_HEADERS.contains(&name));
                message_parts.push(Self::new(Some(index), value, is_key, rows));
            }
        }
        message_parts
    }

    fn new(header_index: Option<usize>, text: &str, is_key: bool, rows: &[&Row]) -> Self {
        let content = if let Some(object) = Row::parse(text.as_bytes()).ok().filter(|_| is_key) {
            let is_wrapper = object.fields.iter().all(|field| matches!(&*field.name, "schema" | "payload"));
            let payload = object.field("payload").filter(|_| is_wrapper);
            let (wrapper, columns) = match payload.and_then(|json| Row::parse(json.as_bytes()).ok()) {
                Some(payload) => (Some(object.clone().into_owned()), payload.into_owned()),
                None => (None, object.clone().into_owned()),
            };
            PartContent::Object { wrapper, original: columns.json(), columns }
        } else {
            let occurrence = |(names, value): (Vec<String>, String)| {
                let value_text = self::unquote(&value)?.into_owned();
                let row = nested_json::nest(&names, &value);
                let column =
                    contains_value(text, &value_text).then(|| Row::parse(row.as_bytes()).ok())??.into_owned();
                Some(Occurrence { value: value_text, column })
            };
            PartContent::Values(
                rows.iter().flat_map(|row| scalar_leaves(row)).filter_map(occurrence).collect(),
            )
        };
        Self { header_index, original_text: text.to_owned(), content }
    }

    /// Returns the rows that the rules have to clean.
    pub(crate) fn rows(&mut self) -> Vec<&mut Row<'static>> {
        match &mut self.content {
            PartContent::Object { columns, .. } => vec![columns],
            PartContent::Values(occurrences) => {
                occurrences.iter_mut().map(|occurrence| &mut occurrence.column).collect()
            }
        }
    }

    /// Returns the Kafka Connect schema of a key that has one.
    pub(crate) fn schema(&self) -> Option<&str> {
        let PartContent::Object { wrapper: Some(wrapper), .. } = &self.content else { return None };
        wrapper.field("schema")
    }

    /// Makes the schema of a key follow the rules.
    pub(crate) fn rewrite_schema(&mut self, rewriter: &mut SchemaRewriter) {
        if let PartContent::Object { wrapper: Some(wrapper), .. } = &mut self.content {
            rewriter.rewrite(wrapper);
        }
    }

    /// Whether this is a key whose columns are identified only by their values.
    pub(crate) fn is_unnamed_key(&self) -> bool {
        self.header_index.is_none() && matches!(self.content, PartContent::Values(_))
    }

    /// Writes the cleaned columns into the message.
    pub(crate) fn write_back(self, message: &mut Row) {
        let cleaned_text = match self.content {
            PartContent::Object { columns, original, .. } if columns.json() == original => return,
            PartContent::Object { columns, .. } if columns.fields.is_empty() => None,
            PartContent::Object { wrapper: None, columns, .. } => Some(columns.json()),
            PartContent::Object { wrapper: Some(mut wrapper), columns, .. } => {
                wrapper.set_field("payload", columns.json());
                Some(wrapper.json())
            }
            PartContent::Values(occurrences) => replace_all(&self.original_text, &occurrences),
        };
        if cleaned_text.as_ref() == Some(&self.original_text) {
            return;
        }
        let Some(index) = self.header_index else {
            return message
                .set_field("key", cleaned_text.map_or_else(|| "null".to_owned(), |key| quoted(&key)));
        };
        let mut headers = headers(message);
        if let Some(value) = headers.get_mut(index).and_then(|header| header.get_mut(1)) {
            *value = cleaned_text.into();
        }
        message.set_field("headers", Value::from(headers).to_string());
    }
}

fn headers(message: &Row) -> Vec<Value> {
    message.field("headers").and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

/// Returns the strings and numbers of a row at any depth, as JSON, each with its path.
fn scalar_leaves(row: &Row) -> Vec<(Vec<String>, String)> {
    const MAX_DEPTH: usize = 16;
    fn collect_leaves(fields: &[Field], parents: &[String], leaves: &mut Vec<(Vec<String>, String)>) {
        for field in fields {
            let names = [parents, &[field.name.to_string()]].concat();
            match json_kind(&field.json) {
                JsonKind::Text | JsonKind::Number => leaves.push((names, field.json.to_string())),
                JsonKind::Nested if names.len() < MAX_DEPTH => {
                    if let Ok(inner) = Row::parse(field.json.as_bytes()) {
                        collect_leaves(&inner.fields, &names, leaves);
                    }
                }
                _ => {}
            }
        }
    }
    let mut leaves = Vec::new();
    collect_leaves(&row.fields, &[], &mut leaves);
    leaves
}

/// Splits a composite key, which kafka-relay writes as a JSON array.
fn composite_key_items(text: &str) -> Option<Vec<&str>> {
    let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
    Some(items.into_iter().map(RawValue::get).collect())
}

fn contains_value(haystack: &str, value: &str) -> bool {
    match composite_key_items(haystack) {
        _ if value.is_empty() => false,
        Some(items) => items.into_iter().any(|item| unquote(item).as_deref() == Some(value)),
        None => haystack == value || value.len() >= MIN_SUBSTRING_BYTES && haystack.contains(value),
    }
}

/// Replaces each value that the rules changed in all of its columns. Returns `None` if the entire text was a
/// dropped value.
fn replace_all(original: &str, occurrences: &[Occurrence]) -> Option<String> {
    let mut replaced_text = original.to_owned();
    // Longer values go first, because a shorter value may be a substring of a longer one.
    let mut values: Vec<_> = occurrences.iter().map(|occurrence| occurrence.value.as_str()).collect();
    values.sort_by_key(|value| (std::cmp::Reverse(value.len()), *value));
    values.dedup();
    for value in values {
        let columns = occurrences.iter().filter(|occurrence| occurrence.value == value);
        let cleaned_leaves: Vec<_> =
            columns.flat_map(|occurrence| scalar_leaves(&occurrence.column)).collect();
        if cleaned_leaves.iter().any(|(_, json)| unquote(json).as_deref() == Some(value)) {
            continue;
        }
        let json = cleaned_leaves.first().map(|(_, json)| json.as_str());
        replaced_text = if let Some(items) = composite_key_items(&replaced_text) {
            let is_value = |item: &str| unquote(item).as_deref() == Some(value);
            let items =
                items.into_iter().map(|item| if is_value(item) { json.unwrap_or("null") } else { item });
            format!("[{}]", items.collect::<Vec<_>>().join(","))
        } else if replaced_text == value {
            unquote(json?)?.into_owned()
        } else {
            replaced_text.replace(value, &json.and_then(unquote).unwrap_or_default())
        };
    }
    Some(replaced_text)
}
