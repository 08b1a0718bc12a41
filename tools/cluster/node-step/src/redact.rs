//! Keeps an add-on's secrets out of diffs and error messages.

use serde_json::Value;

const MASK: &str = "***";
/// Shorter values, such as a number of replicas, are shown.
const MIN_SECRET_BYTES: usize = 4;

/// Reduces the condensed diff of a chart to its objects and keys, since a template may have encoded a value.
pub(crate) fn diff(diff: &str) -> String {
    diff.lines().map(|line| diff_line(line) + "\n").collect()
}

fn diff_line(line: &str) -> String {
    let content = line.trim_start_matches(['+', '-', ' ']);
    let is_key = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    let value = if line.starts_with("+++ ") || line.starts_with("@@ ") {
        ""
    } else {
        match content.split_once(':') {
            Some((key, value)) if is_key(key) && (value.is_empty() || value.starts_with(' ')) => {
                value.trim_start()
            }
            _ => content,
        }
    };
    if value.len() < MIN_SECRET_BYTES || matches!(value, "true" | "false" | "null") {
        return line.to_owned();
    }

    format!("{}{MASK}", &line[..line.len() - value.len()])
}

/// Masks these values in a message of Helm or kubectl, and any value that the API server quotes.
pub(crate) fn message(message: &str, values: &Value) -> String {
    let mut secrets = Vec::new();
    collect_spellings(values, &mut secrets);
    secrets.retain(|secret| secret.len() >= MIN_SECRET_BYTES);
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));

    let mut message = secrets.iter().fold(message.to_owned(), |text, secret| text.replace(secret, MASK));
    // A type error ends with the value, and the error of a patch has the whole object.
    for introduction in [", got &", "Invalid value: \"{", "Invalid value: \"map["] {
        if let Some(start) = message.find(introduction) {
            message.replace_range(start + introduction.len().., MASK);
        }
    }
    message
}

fn collect_spellings(value: &Value, spellings: &mut Vec<String>) {
    match value {
        Value::Object(entries) => entries.values().for_each(|value| collect_spellings(value, spellings)),
        Value::Array(items) => items.iter().for_each(|item| collect_spellings(item, spellings)),
        Value::String(text) => {
            let quoted = value.to_string();
            spellings.push(quoted[1..quoted.len() - 1].to_owned());
            spellings.extend(text.lines().map(|line| line.trim().to_owned()));
        }
        Value::Number(number) => spellings.push(number.to_string()),
        Value::Bool(_) | Value::Null => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diff_keeps_keys_and_small_numbers() {
        let before = "+++ v1.ConfigMap.a.b\n@@ -1 +1 @@\n data:\n-  url: pg://a:tulip@b\n+  - --pin=tulip\n     ann:tulip\n+  replicas: 2\n";
        let after =
            "+++ v1.ConfigMap.a.b\n@@ -1 +1 @@\n data:\n-  url: ***\n+  - --***\n     ***\n+  replicas: 2\n";
        assert_eq!(diff(before), after);
    }

    #[test]
    fn a_message_loses_values_also_where_they_are_escaped_or_overlap() {
        let values = json!({"a": ["rose", "rosemary"], "b": {"c": "x\"yz", "d": 482_913}, "e": 2});
        assert_eq!(message(r#"2 bad: rosemary, "x\"yz", 482913"#, &values), r#"2 bad: ***, "***", ***"#);
    }
}
