//! The `export` subcommand: renders the live parameters as an input document.

use serde_json::Value;
use values::quoting::yaml_string;

use crate::parameter::{ADVANCED_TIER, MAX_STANDARD_BYTES, SECURE_STRING};
use crate::store::Store;

pub(crate) fn render_document(store: &Store) -> String {
    let mut document_yaml = String::from("version: 1\nparameters:");
    for (name, live) in store.parameters() {
        document_yaml += &format!("\n  {}: {}", yaml_key(name), render_parameter(live));
    }
    // Without parameters the output is not a valid document, but it serves as a skeleton.
    if document_yaml.ends_with(':') { document_yaml + " {}\n" } else { document_yaml + "\n" }
}

fn render_parameter(live: &Value) -> String {
    let field_text = |name: &str| live[name].as_str().unwrap_or_default();
    let parameter_value = field_text("Value");
    let content = match field_text("Type") {
        "StringList" => {
            let items: Vec<_> = parameter_value.split(',').map(yaml_string).collect();
            format!("[{}]", items.join(", "))
        }
        _ => yaml_string(parameter_value),
    };

    let mut settings = String::new();
    let setting_names =
        [("about", "Description"), ("pattern", "AllowedPattern"), ("key", "KeyId"), ("data", "DataType")];
    for (document_key, api_field) in setting_names {
        if !field_text(api_field).is_empty() {
            settings += &format!(", {document_key}: {}", yaml_string(field_text(api_field)));
        }
    }

    if field_text("Tier") == ADVANCED_TIER && parameter_value.len() <= MAX_STANDARD_BYTES {
        settings += ", tier: advanced";
    }
    match field_text("Type") {
        SECURE_STRING => format!("{{secret: kept{settings}}}"),
        _ if settings.is_empty() => content,
        _ => format!("{{value: {content}{settings}}}"),
    }
}

/// Renders a name as a YAML key, quoted if YAML could read it as something other than a string.
fn yaml_key(name: &str) -> String {
    let starts_with_letter = name.starts_with(|c: char| c.is_ascii_alphabetic());
    let keywords = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    if starts_with_letter && !keywords.contains(&&*name.to_ascii_lowercase()) {
        name.to_owned()
    } else {
        yaml_string(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;
    use crate::parameter::Parameter;
    use serde_json::json;

    #[test]
    fn exported_parameters_round_trip() {
        let objects = [
            json!({"Type": "String", "Value": "a: \"b\"\n#é"}),
            json!({"Type": "String", "Value": "x", "Description": "d", "AllowedPattern": "^x$"}),
            json!({"Type": "StringList", "Value": "a,,1"}),
            json!({"Type": "SecureString", "KeyId": "alias/k"}),
        ];
        let lines: Vec<_> = objects
            .iter()
            .zip(["1", "true", "x/y.z", "no"])
            .map(|(object, name)| format!("  {}: {}", yaml_key(name), render_parameter(object)))
            .collect();

        let document_yaml = format!("version: 1\nparameters:\n{}\n", lines.join("\n"));
        let parameters = document::parse(&document_yaml, &"/b".parse().unwrap()).unwrap();
        let names: Vec<_> = parameters.iter().map(|parameter| &*parameter.name).collect();
        assert_eq!(names, ["/b/1", "/b/true", "/b/x/y.z", "/b/no"]);
        assert_eq!(parameters.iter().map(Parameter::desired_object).collect::<Vec<_>>(), objects);
    }
}
