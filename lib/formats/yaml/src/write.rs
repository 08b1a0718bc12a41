//! Writes JSON values as YAML in block style.

use serde_json::Value;

/// Formats one document. Mappings keep their order. `format_string` turns keys and strings into scalars, and
/// so decides which of them get quotes.
pub fn write(value: &Value, format_string: fn(&str) -> String) -> String {
    write_block(value, "", format_string)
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
