//! Serializes JSON values as readable, deterministic YAML.

use serde_json::Value;

/// Serializes values as a multi-document YAML file.
pub fn to_yaml_documents(values: &[Value]) -> String {
    values.iter().map(to_yaml).collect::<Vec<_>>().join("---\n")
}

/// Serializes one document. Maps keep their order. A string that YAML could read as another type is quoted as
/// in JSON.
pub(crate) fn to_yaml(value: &Value) -> String {
    yaml::write(value, format_string)
}

fn format_string(text: &str) -> String {
    if is_plain(text) { text.to_owned() } else { Value::from(text).to_string() }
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
            assert!(format_string(text).starts_with('"'), "{text}");
        }
        for text in
            ["v1.36.3", "kubeadm.k8s.io/v1beta4", "unix:///run/c.sock", "/etc/kubernetes", "node-ip", "cp1"]
        {
            assert_eq!(format_string(text), text);
        }
    }
}
