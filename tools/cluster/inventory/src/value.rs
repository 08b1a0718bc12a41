//! Converts the document to sorted JSON, and looks up values by path.

use cli::Context;
use platform::Platform;
use serde_json::{Map, Value};

/// Returns the document with all defaults filled in and keys sorted, so that equivalent documents give the
/// same bytes.
pub(crate) fn to_normalised_json(platform: &Platform) -> cli::Result<Value> {
    Ok(sort_keys(serde_json::to_value(platform).invalid("printing the document")?))
}

fn sort_keys(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.into_iter().map(|(key, value)| (key, sort_keys(value))).collect();
            fields.sort_by(|a, b| a.0.cmp(&b.0));
            Value::Object(Map::from_iter(fields))
        }
        Value::Array(items) => Value::Array(items.into_iter().map(sort_keys).collect()),
        other => other,
    }
}

/// Returns the value at a path such as `network.vips[0]` or `hosts[cp1].ip`; `None` if it is missing or null.
pub(crate) fn lookup(platform: &Platform, path: &str) -> cli::Result<Option<Value>> {
    let root = to_normalised_json(platform)?;
    let segments = path
        .split(['.', '['])
        .map(|segment| segment.trim_end_matches(']'))
        .filter(|segment| !segment.is_empty());
    let value_at_path = segments.into_iter().try_fold(&root, |value, segment| match value {
        Value::Array(items) => match segment.parse::<usize>() {
            Ok(index) => items.get(index),
            Err(_) => items.iter().find(|item| item["name"] == segment),
        },
        Value::Object(fields) if !fields.contains_key(segment) => {
            warn_of_typo(path, segment, fields);
            None
        }
        other => other.get(segment),
    });
    Ok(value_at_path.filter(|value| !value.is_null()).cloned())
}

/// Optional keys are absent too, so only a key that resembles another one is worth a warning.
fn warn_of_typo(path: &str, key: &str, fields: &Map<String, Value>) {
    if let Some(similar_key) = platform::closest(key, fields.keys().map(String::as_str)) {
        cli::warn_with_hint(format!("{path}: no such key"), format!("did you mean {similar_key}?"));
    }
}
