//! Makes nested JSON readable: lists of objects become tables of their own, the rest becomes plain text.

use serde_json::Value;

/// Returns the objects of a non-empty list that has nothing else, each as a line of JSON.
pub(crate) fn object_list(json: &str) -> Option<Vec<String>> {
    let items: Vec<Box<serde_json::value::RawValue>> = serde_json::from_str(json).ok()?;
    let is_object_list = !items.is_empty() && items.iter().all(|item| item.get().starts_with('{'));
    if !is_object_list {
        return None;
    }
    Some(items.iter().map(|item| item.get().to_owned()).collect())
}

/// Returns an array or object as text without JSON's punctuation; empty if it holds no value.
pub(crate) fn plain_text(json: &str) -> String {
    serde_json::from_str(json)
        .map_or_else(|_| "(nested too deeply)".to_owned(), |value| describe(&value, false))
}

fn describe(value: &Value, is_nested: bool) -> String {
    let parts: Vec<_> = match value {
        Value::Null => return String::new(),
        Value::Bool(flag) => return if *flag { "yes" } else { "no" }.to_owned(),
        Value::Number(number) => return number.to_string(),
        Value::String(text) => return text.clone(),
        Value::Array(items) => {
            items.iter().map(|item| describe(item, true)).filter(|text| !text.is_empty()).collect()
        }
        Value::Object(fields) => {
            let texts = fields.iter().map(|(name, value)| (name, describe(value, true)));
            texts.filter(|(_, text)| !text.is_empty()).map(|(name, text)| format!("{name}: {text}")).collect()
        }
    };
    if is_nested && parts.len() > 1 { format!("({})", parts.join(", ")) } else { parts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_lose_their_punctuation() {
        assert_eq!(plain_text(r#"{"a":[1,"x"],"b":null,"c":{"d":true},"e":[]}"#), "a: (1, x), c: d: yes");
        assert_eq!(plain_text("[]"), "");
    }
}
