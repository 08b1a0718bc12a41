//! Serializes JSON values as readable, deterministic YAML.

use serde_json::Value;

/// Serializes one document. Maps keep their order. A string that YAML could read as another type is quoted as
/// in JSON.
pub(crate) fn to_yaml(value: &Value) -> String {
    let mut yaml_text = String::new();
    write_block(value, 0, &mut yaml_text);
    yaml_text
}

fn write_block(value: &Value, indent: usize, text: &mut String) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                write_indent(indent, text);
                text.push_str(&format_scalar(&Value::from(name.as_str())));
                text.push(':');
                write_value(value, indent, text);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                write_indent(indent, text);
                text.push('-');
                match item {
                    Value::Object(fields) if !fields.is_empty() => {
                        // The first field goes on the same line as the dash.
                        let mut item_yaml = String::new();
                        write_block(item, indent + 2, &mut item_yaml);
                        text.push(' ');
                        text.push_str(item_yaml.trim_start_matches(' '));
                    }
                    _ => write_value(item, indent, text),
                }
            }
        }
        _ => {
            write_indent(indent, text);
            text.push_str(&format_scalar(value));
            text.push('\n');
        }
    }
}

fn write_value(value: &Value, indent: usize, text: &mut String) {
    let is_nested = value.as_object().is_some_and(|fields| !fields.is_empty())
        || value.as_array().is_some_and(|items| !items.is_empty());
    if is_nested {
        text.push('\n');
        write_block(value, indent + 2, text);
    } else {
        text.push(' ');
        text.push_str(&format_scalar(value));
        text.push('\n');
    }
}

fn write_indent(indent: usize, text: &mut String) {
    text.extend(std::iter::repeat_n(' ', indent));
}

fn format_scalar(value: &Value) -> String {
    match value {
        Value::String(text) if is_plain(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Returns whether both YAML 1.1 and 1.2 read `text` as the same string without quotes.
fn is_plain(text: &str) -> bool {
    let lowercase = text.to_ascii_lowercase();
    let reserved_scalars = ["true", "false", "null", "yes", "no", "on", "off", "y", "n", "~"];
    let has_safe_start = text.chars().next().is_some_and(|c| c.is_ascii_alphabetic() || c == '/');
    let has_safe_characters = text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
        || (text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:".contains(c))
            && !text.contains("::")
            && !text.ends_with(':'));
    has_safe_start && has_safe_characters && !reserved_scalars.contains(&lowercase.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn writes_maps_and_lists_in_block_style() {
        let document =
            json!({"a": {"b": ["x", {"name": "a", "value": "1"}, []], "c": {}}, "d": null, "e": 5});
        let expected_yaml =
            "a:\n  b:\n    - x\n    - name: a\n      value: \"1\"\n    - []\n  c: {}\nd: null\ne: 5\n";
        assert_eq!(to_yaml(&document), expected_yaml);
    }

    #[test]
    fn quotes_ambiguous_strings() {
        for text in
            ["", "no", "Off", "1.36", "10.77.0.1", "fd00::1", "a: b", "#x", "a\nb", "it's", "-", "0x1f", "~"]
        {
            assert!(format_scalar(&json!(text)).starts_with('"'), "{text}");
        }
        for text in
            ["v1.36.3", "kubeadm.k8s.io/v1beta4", "unix:///run/c.sock", "/etc/kubernetes", "node-ip", "cp1"]
        {
            assert_eq!(format_scalar(&json!(text)), text);
        }
    }
}
