//! Reads and lists items, for change records.

use std::collections::HashMap;

use cli::Error;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use values::number;

use super::{DELETED_ATTRIBUTE, Dynamo, POSITION_ATTRIBUTE, VERSION_ATTRIBUTE};
use crate::item::{Key, RowKey};
use crate::store::{Found, ScanCursor};

/// The most keys that one `BatchGetItem` takes.
const MAX_KEYS_PER_REQUEST: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchGetItemOutput {
    responses: HashMap<String, Vec<Value>>,
    #[serde(default)]
    unprocessed_keys: HashMap<String, Keys>,
}

#[derive(Deserialize)]
struct Keys {
    #[serde(rename = "Keys")]
    keys: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScanOutput {
    items: Vec<Value>,
    last_evaluated_key: Option<Map<String, Value>>,
}

impl Dynamo {
    pub(super) fn read_items(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>> {
        let requested: Vec<_> = keys.iter().map(|key| self.encode_key(key)).collect();
        // The server refuses a key twice, and a number and a text may be the same key.
        let distinct: HashMap<_, _> =
            requested.iter().filter_map(|key| Some((self.decode_key(key)?, key))).collect();
        let mut pending: Vec<Value> = distinct.into_values().cloned().collect();
        let mut found = HashMap::new();
        while !pending.is_empty() {
            let keys = pending.split_off(pending.len().saturating_sub(MAX_KEYS_PER_REQUEST));
            let key_count = keys.len();
            let mut request = json!({"Keys": keys, "ConsistentRead": true});
            if !with_rows {
                self.project(&mut request, &[VERSION_ATTRIBUTE, POSITION_ATTRIBUTE, DELETED_ATTRIBUTE]);
            }

            let BatchGetItemOutput { responses, unprocessed_keys } =
                self.call_with_retries("BatchGetItem", &json!({"RequestItems": {&self.table: request}}))?;
            for item in responses.values().flatten() {
                found.insert(Some(self.required_key("BatchGetItem", item)?), decode_item(item, with_rows));
            }

            let unprocessed: Vec<_> = unprocessed_keys.into_values().flat_map(|table| table.keys).collect();
            pending.extend_from_slice(&unprocessed);
            if unprocessed.len() < key_count {
                self.backoff.reset();
            } else {
                self.backoff.wait(&self.context, "throttled", "no key was read", None)?;
            }
        }

        Ok(requested.iter().map(|key| found.get(&self.decode_key(key)).cloned()).collect())
    }

    /// Returns the next keys of rows that are not deleted.
    pub(super) fn scan_keys(&mut self, cursor: &mut ScanCursor) -> cli::Result<Option<Vec<RowKey>>> {
        if cursor.part > 0 {
            return Ok(None);
        }

        let mut request = json!({"TableName": self.table, "ConsistentRead": true});
        self.project(&mut request, &[DELETED_ATTRIBUTE]);
        if let Some(token) = &cursor.token {
            request["ExclusiveStartKey"] = serde_json::from_str(token).unwrap_or_default();
        }

        let ScanOutput { items, last_evaluated_key } = self.call_with_retries("Scan", &request)?;
        self.backoff.reset();
        cursor.advance(last_evaluated_key.map(|key| Value::Object(key).to_string()));
        let rows = items.iter().filter(|item| item.get(DELETED_ATTRIBUTE).is_none());
        rows.map(|item| self.required_key("Scan", item).map(Some)).collect()
    }

    fn required_key(&self, action: &str, item: &Value) -> cli::Result<RowKey> {
        let reason = || format!("unexpected response to {action}: an item lacks its key");
        self.decode_key(item).ok_or_else(|| Error::unavailable(&self.context, reason()))
    }

    /// Limits a request to the key and the named attributes.
    fn project(&self, request: &mut Value, names: &[&str]) {
        let key_names = std::iter::once(&self.partition_key).chain(&self.sort_key).map(|key| &*key.name);
        let names = key_names.chain(names.iter().copied()).enumerate();
        let names: Map<_, _> = names.map(|(index, name)| (format!("#a{index}"), json!(name))).collect();
        request["ProjectionExpression"] =
            json!(names.keys().map(String::as_str).collect::<Vec<_>>().join(","));
        request["ExpressionAttributeNames"] = Value::Object(names);
    }

    /// Returns the key attributes, without those that the table cannot have.
    fn encode_key(&self, key: &RowKey) -> Value {
        let parts = std::iter::once((&self.partition_key, &key.pk)).chain(self.sort_key.iter().zip(&key.sk));
        parts
            .filter_map(|(attribute, key)| Some((attribute.name.clone(), attribute.encode(key).ok()?)))
            .collect()
    }

    fn decode_key(&self, item: &Value) -> Option<RowKey> {
        let part = |name: &str| match (item[name]["S"].as_str(), item[name]["N"].as_str()) {
            (Some(text), _) => Some(Key::Text(text.to_owned())),
            (_, text) => Some(Key::Number(number::canonical(text?).into_owned())),
        };
        let sk = match &self.sort_key {
            Some(attribute) => Some(part(&attribute.name)?),
            None => None,
        };
        Some(RowKey { pk: part(&self.partition_key.name)?, sk })
    }
}

fn decode_item(item: &Value, with_row: bool) -> Found {
    Found {
        version: item[VERSION_ATTRIBUTE]["N"].as_str().and_then(|version| version.parse().ok()),
        position: item[POSITION_ATTRIBUTE]["S"].as_str().map(str::to_owned),
        is_deleted: item.get(DELETED_ATTRIBUTE).is_some(),
        row: if with_row { Some(decode_map(item)) } else { None },
    }
}

fn decode_map(attributes: &Value) -> String {
    let field = |(name, value): (&String, &Value)| format!("{}:{}", json!(name), decode_value(value));
    format!("{{{}}}", attributes.as_object().into_iter().flatten().map(field).collect::<Vec<_>>().join(","))
}

/// Converts an attribute value to JSON text, without losing digits.
fn decode_value(attribute: &Value) -> String {
    match attribute.as_object().and_then(|object| object.iter().next()).map(|(kind, value)| (&**kind, value))
    {
        Some(("N", Value::String(number))) => number.clone(),
        Some(("M", attributes)) => decode_map(attributes),
        Some(("L", Value::Array(items))) => {
            format!("[{}]", items.iter().map(decode_value).collect::<Vec<_>>().join(","))
        }
        Some(("NULL", _)) | None => "null".to_owned(),
        Some((_, value)) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_row_is_read_back_with_all_digits() {
        let row = r#"{"b":true,"l":[1,"é\n",null],"m":{"n":12345678901234567890.123456789}}"#;
        let attributes = super::super::encode_row(row.as_bytes(), &mut 0).unwrap();
        assert_eq!(decode_map(&Value::Object(attributes)), row);
    }
}
