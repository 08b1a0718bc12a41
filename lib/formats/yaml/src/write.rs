//! Writes JSON values as YAML in block style.

use serde_json::Value;

/// Formats one document. Mappings keep their order. `format_string` turns keys and strings into scalars, and
/// so decides which of them get quotes.
pub fn write(value: &Value, format_string: fn(&str) -> String) -> String {
    write_block(value, "", format_string)
}

/// Formats text so that it is read as that text, also inside brackets. Adds quotes only if they are needed.
pub fn flow_scalar(text: &str) -> String {
    let is_plain =
        crate::parse(&format!("[{text}]")).is_ok_and(|list| list.value.to_json() == Value::from([text]));
    if is_plain { text.to_owned() } else { Value::from(text).to_string() }
}

/// Formats a value as complete lines.
fn write_block(value: &Value, indent: &str, format_string: fn(&str) -> String) -> String {
    let nested = |value| write_block(value, &format!("{indent}  "), format_string);
    match value {
        Value::Object(fields) if is_block(value) => {
            let field = |(key, value): (&String, _)| {
                let separator = if is_block(value) { "\n" } else { " " };
                [indent, &format_string(key), ":", separator, &nested(value)].concat()
            };
            fields.iter().map(field).collect()
        }
        // An item starts on the line of its dash.
        Value::Array(items) if is_block(value) => {
            items.iter().map(|item| [indent, "- ", nested(item).trim_start()].concat()).collect()
        }
        Value::String(text) => format_string(text) + "\n",
        other => format!("{other}\n"),
    }
}

fn is_block(value: &Value) -> bool {
    value.as_object().is_some_and(|fields| !fields.is_empty())
        || value.as_array().is_some_and(|items| !items.is_empty())
}
