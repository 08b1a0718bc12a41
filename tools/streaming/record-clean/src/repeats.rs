//! Columns that the key and the headers of a message repeat.

use serde_json::Value;
use serde_json::value::RawValue;

use crate::nested;
use crate::row::{Field, Kind, Row, kind, quoted, text};

/// Headers in which Debezium puts the other key when an update changes the primary key.
const KEY_HEADERS: [&str; 2] = ["__debezium.oldkey", "__debezium.newkey"];

/// A shorter value may be a part of a longer text by chance.
const MIN_SUBSTRING_BYTES: usize = 4;

/// The key or a header of a message.
#[derive(Debug)]
pub(crate) struct Repeat {
    /// The index of the header; `None` for the key.
    header: Option<usize>,
    text: String,
    form: Form,
}

#[derive(Debug)]
enum Form {
    /// Columns by name, perhaps as the `payload` of a wrapper.
    Object { wrapper: Option<Row<'static>>, columns: Row<'static>, original: String },
    /// Values without names, each with the columns that have it.
    Values(Vec<Occurrence>),
}

#[derive(Debug)]
struct Occurrence {
    value: String,
    /// A row with that one column.
    column: Row<'static>,
}

impl Repeat {
    /// Finds the columns of these rows in a message.
    pub(crate) fn find(message: &Row, rows: &[&Row]) -> Vec<Self> {
        let key = message.field("key").filter(|json| kind(json) == Kind::Text).and_then(text);
        let mut found: Vec<_> = key.map(|key| Self::new(None, &key, true, rows)).into_iter().collect();
        for (index, header) in headers(message).iter().enumerate() {
            if let Some(value) = header[1].as_str() {
                let is_key = header[0].as_str().is_some_and(|name| KEY_HEADERS.contains(&name));
                found.push(Self::new(Some(index), value, is_key, rows));
            }
        }
        found
    }

    fn new(header: Option<usize>, text: &str, is_key: bool, rows: &[&Row]) -> Self {
        let form = if let Some(object) = Row::parse(text.as_bytes()).ok().filter(|_| is_key) {
            let is_wrapper = object.fields.iter().all(|field| matches!(&*field.name, "schema" | "payload"));
            let payload = object.field("payload").filter(|_| is_wrapper);
            let (wrapper, columns) = match payload.and_then(|json| Row::parse(json.as_bytes()).ok()) {
                Some(payload) => (Some(object.clone().owned()), payload.owned()),
                None => (None, object.clone().owned()),
            };
            Form::Object { wrapper, original: columns.json(), columns }
        } else {
            let occurrence = |(names, value): (Vec<String>, String)| {
                let plain = self::text(&value)?.into_owned();
                let row = nested::made(&names, &value);
                let column = contains(text, &plain).then(|| Row::parse(row.as_bytes()).ok())??.owned();
                Some(Occurrence { value: plain, column })
            };
            Form::Values(rows.iter().flat_map(|row| leaves(row)).filter_map(occurrence).collect())
        };
        Self { header, text: text.to_owned(), form }
    }

    /// Returns the rows that the rules have to clean.
    pub(crate) fn rows(&mut self) -> Vec<&mut Row<'static>> {
        match &mut self.form {
            Form::Object { columns, .. } => vec![columns],
            Form::Values(found) => found.iter_mut().map(|occurrence| &mut occurrence.column).collect(),
        }
    }

    /// Whether it is a key whose columns are known only by their values.
    pub(crate) fn is_unnamed_key(&self) -> bool {
        self.header.is_none() && matches!(self.form, Form::Values(_))
    }

    /// Writes the cleaned columns into the message.
    pub(crate) fn store(self, message: &mut Row) {
        let cleaned = match self.form {
            Form::Object { columns, original, .. } if columns.json() == original => return,
            Form::Object { columns, .. } if columns.fields.is_empty() => None,
            Form::Object { wrapper: None, columns, .. } => Some(columns.json()),
            Form::Object { wrapper: Some(mut wrapper), columns, .. } => {
                wrapper.put("payload", columns.json());
                Some(wrapper.json())
            }
            Form::Values(found) => replace_all(&self.text, &found),
        };
        if cleaned.as_ref() == Some(&self.text) {
            return;
        }
        let Some(index) = self.header else {
            return message.put("key", cleaned.map_or_else(|| "null".to_owned(), |key| quoted(&key)));
        };
        let mut headers = headers(message);
        if let Some(value) = headers.get_mut(index).and_then(|header| header.get_mut(1)) {
            *value = cleaned.into();
        }
        message.put("headers", Value::from(headers).to_string());
    }
}

fn headers(message: &Row) -> Vec<Value> {
    message.field("headers").and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

/// Returns the texts and numbers of a row at any depth, as JSON, each with the names that lead to it.
fn leaves(row: &Row) -> Vec<(Vec<String>, String)> {
    const MAX_DEPTH: usize = 16;
    fn collect(fields: &[Field], above: &[String], found: &mut Vec<(Vec<String>, String)>) {
        for field in fields {
            let names = [above, &[field.name.to_string()]].concat();
            match kind(&field.json) {
                Kind::Text | Kind::Number => found.push((names, field.json.to_string())),
                Kind::Nested if names.len() < MAX_DEPTH => {
                    if let Ok(inner) = Row::parse(field.json.as_bytes()) {
                        collect(&inner.fields, &names, found);
                    }
                }
                _ => {}
            }
        }
    }
    let mut found = Vec::new();
    collect(&row.fields, &[], &mut found);
    found
}

/// The parts of a key that kafka-relay made of several fields.
fn items(text: &str) -> Option<Vec<&str>> {
    let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
    Some(items.into_iter().map(RawValue::get).collect())
}

fn contains(whole: &str, value: &str) -> bool {
    match items(whole) {
        _ if value.is_empty() => false,
        Some(items) => items.into_iter().any(|item| text(item).as_deref() == Some(value)),
        None => whole == value || value.len() >= MIN_SUBSTRING_BYTES && whole.contains(value),
    }
}

/// Replaces each value that no column has kept; `None` if the text was a value that is dropped.
fn replace_all(whole: &str, found: &[Occurrence]) -> Option<String> {
    let mut whole = whole.to_owned();
    // A shorter value may be a part of a longer one.
    let mut values: Vec<_> = found.iter().map(|occurrence| occurrence.value.as_str()).collect();
    values.sort_by_key(|value| (std::cmp::Reverse(value.len()), *value));
    values.dedup();
    for value in values {
        let columns = found.iter().filter(|occurrence| occurrence.value == value);
        let cleaned: Vec<_> = columns.flat_map(|occurrence| leaves(&occurrence.column)).collect();
        if cleaned.iter().any(|(_, json)| text(json).as_deref() == Some(value)) {
            continue;
        }
        let json = cleaned.first().map(|(_, json)| json.as_str());
        whole = if let Some(items) = items(&whole) {
            let is_value = |item: &str| text(item).as_deref() == Some(value);
            let items =
                items.into_iter().map(|item| if is_value(item) { json.unwrap_or("null") } else { item });
            format!("[{}]", items.collect::<Vec<_>>().join(","))
        } else if whole == value {
            text(json?)?.into_owned()
        } else {
            whole.replace(value, &json.and_then(text).unwrap_or_default())
        };
    }
    Some(whole)
}
