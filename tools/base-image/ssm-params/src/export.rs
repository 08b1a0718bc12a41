//! The document of what is there.

use quoting::yaml_string;
use serde_json::Value;

use crate::parameter::{ADVANCED, SECURE, STANDARD_BYTES};
use crate::store::Store;

pub(crate) fn document(store: &Store) -> String {
    let mut text = String::from("version: 1\nparameters:");
    for (name, there) in store.tree() {
        text += &format!("\n  {}: {}", key(name), written(there));
    }
    // What has no parameters is no document yet, but the form is there to be filled in.
    if text.ends_with(':') { text + " {}\n" } else { text + "\n" }
}

fn written(there: &Value) -> String {
    let said = |name: &str| there[name].as_str().unwrap_or_default();
    let value = said("Value");
    let content = match said("Type") {
        "StringList" => {
            let items: Vec<_> = value.split(',').map(yaml_string).collect();
            format!("[{}]", items.join(", "))
        }
        _ => yaml_string(value),
    };
    let mut more = String::new();
    let more_of =
        [("about", "Description"), ("pattern", "AllowedPattern"), ("key", "KeyId"), ("data", "DataType")];
    for (ours, theirs) in more_of {
        if !said(theirs).is_empty() {
            more += &format!(", {ours}: {}", yaml_string(said(theirs)));
        }
    }
    if said("Tier") == ADVANCED && value.len() <= STANDARD_BYTES {
        more += ", tier: advanced";
    }
    match said("Type") {
        SECURE => format!("{{secret: kept{more}}}"),
        _ if more.is_empty() => content,
        _ => format!("{{value: {content}{more}}}"),
    }
}

/// A name that reads as a text without quotes, unless it looks like something else.
fn key(name: &str) -> String {
    let is_word = name.starts_with(|c: char| c.is_ascii_alphabetic());
    let other = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    if is_word && !other.contains(&&*name.to_ascii_lowercase()) { name.to_owned() } else { yaml_string(name) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;
    use crate::parameter::Parameter;
    use serde_json::json;

    #[test]
    fn what_is_exported_reads_as_what_was_there() {
        let objects = [
            json!({"Type": "String", "Value": "a: \"b\"\n#é"}),
            json!({"Type": "String", "Value": "x", "Description": "d", "AllowedPattern": "^x$"}),
            json!({"Type": "StringList", "Value": "a,,1"}),
            json!({"Type": "SecureString", "KeyId": "alias/k"}),
        ];
        let lines: Vec<_> = objects
            .iter()
            .zip(["1", "true", "x/y.z", "no"])
            .map(|(it, name)| format!("  {}: {}", key(name), written(it)))
            .collect();
        let text = format!("version: 1\nparameters:\n{}\n", lines.join("\n"));
        let found = document::parse(&text, &"/b".parse().unwrap()).unwrap();
        let names: Vec<_> = found.iter().map(|it| &*it.name).collect();
        assert_eq!(names, ["/b/1", "/b/true", "/b/x/y.z", "/b/no"]);
        assert_eq!(found.iter().map(Parameter::object).collect::<Vec<_>>(), objects);
    }
}
