//! Deserializes JSON responses, with errors that name the field.

use serde::de::DeserializeOwned;
use serde_json::Value;

/// Deserializes a response, or a part of it.
///
/// # Errors
/// Fails if a required field is missing or has another type. The message starts with the enclosing fields.
pub fn decode<T: DeserializeOwned>(json: &Value) -> Result<T, String> {
    T::deserialize(json).map_err(|error| {
        // serde_json reports a position only in text. Indented text has one field on each line.
        let text = format!("{json:#}");
        let line_count = serde_json::from_str::<T>(&text).err().map_or(0, |error| error.line());
        let mut keys = Vec::new();
        for line in text.lines().take(line_count) {
            let content = line.trim_start();
            let is_end = content.starts_with(['}', ']']);
            keys.truncate((line.len() - content.len()) / 2 + usize::from(is_end));
            let key = content.strip_prefix('"').and_then(|rest| rest.split_once("\": "));
            keys.push(key.map(|(key, _)| key).filter(|key| !key.ends_with('\\')));
        }
        keys.iter().flatten().map(|key| format!("{key}: ")).chain([error.to_string()]).collect()
    })
}

/// Like [`decode`], for one required top-level field.
pub fn decode_field<T: DeserializeOwned>(json: &Value, field: &str) -> Result<T, String> {
    let value = json.get(field).ok_or_else(|| format!("missing field `{field}`"))?;
    decode(value).map_err(|reason| format!("{field}: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeMap;

    #[test]
    fn an_error_names_the_enclosing_fields() {
        let error =
            |json| decode_field::<BTreeMap<String, Vec<std::ops::Range<u8>>>>(&json, "a").unwrap_err();
        let range = json!({"start": 1, "end": 2});
        assert_eq!(error(json!({})), "missing field `a`");
        assert_eq!(
            error(json!({"a": {"b": [range], "c": [range, {"start": 1}]}})),
            "a: c: missing field `end`"
        );

        assert!(
            error(json!({"a": {"b": [{"start": 1, "end": -2}]}})).starts_with("a: b: end: invalid value")
        );
        assert!(error(json!({"a": {"b": [], "c": {"d": 1}}})).starts_with("a: c: invalid type"));
    }
}
