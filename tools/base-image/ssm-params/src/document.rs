//! Parses and validates the input document, and loads the secrets that it refers to.

use std::collections::BTreeMap;

use cli::{Error, Input, Result};
use yaml::{Field, Problem, Problems, Value};

use crate::MAX_DOCUMENT_BYTES;
use crate::name::Prefix;
use crate::parameter::{ADVANCED_TIER, Content, MAX_STANDARD_BYTES, Parameter, value_error};

/// Parses the input document, or returns all its problems.
pub(crate) fn parse(text: &str, prefix: &Prefix) -> std::result::Result<Vec<Parameter>, Vec<Problem>> {
    let tree = yaml::parse_with_limit(text, MAX_DOCUMENT_BYTES)?;
    let problems = Problems::default();
    let mut parameters = Vec::new();
    if let Some(mut keys) = Field::root(&tree, &problems).mapping() {
        keys.required("version", |field| field.integer(1..=1));
        let entries = keys.required("parameters", Field::entries).unwrap_or_default();
        parameters.extend(entries.iter().filter_map(|(name, field)| parse_parameter(name, field, prefix)));
        if entries.is_empty() {
            keys.get("parameters").inspect(|field| field.report("none found"));
        }
        keys.finish();
    }

    let errors = problems.into_sorted();
    if errors.is_empty() { Ok(parameters) } else { Err(errors) }
}

fn parse_parameter(name: &str, field: &Field, prefix: &Prefix) -> Option<Parameter> {
    let name = prefix.join(name).map_err(|reason| field.report(reason)).ok()?;
    let with_content = |content| Parameter {
        name: name.clone(),
        content,
        description: None,
        pattern: None,
        kms_key: None,
        data_type: None,
        tier: None,
    };

    if !matches!(field.value(), Value::Map(_)) {
        return parse_content(field, None).map(with_content);
    }

    let mut keys = field.mapping()?;
    let pattern = keys.optional("pattern", Field::text);
    let value_field = keys.get("value");
    let secret_field = keys.get("secret");
    let content = match (&value_field, &secret_field) {
        (Some(value_field), None) => parse_content(value_field, pattern.as_deref()),
        (None, Some(secret_field)) => parse_secret_source(secret_field),
        _ => {
            field.report("it needs either a `value` or a `secret`");
            None
        }
    };

    let description = keys.optional("about", |field| parse_limited_text(field, 1024));
    let kms_key = keys.optional("key", |field| parse_limited_text(field, 256));
    if kms_key.is_some() && secret_field.is_none() {
        field.report("only a `secret` is encrypted by a `key`");
    }

    let data_type = keys.optional("data", |field| parse_limited_text(field, 128));
    let tier =
        keys.optional("tier", |field| field.one_of(&[("standard", "Standard"), ("advanced", ADVANCED_TIER)]));
    let value_bytes = match &content {
        Some(Content::Text(text)) => text.len(),
        Some(Content::List(items)) => items.join(",").len(),
        _ => 0,
    };

    if tier == Some("Standard") && value_bytes > MAX_STANDARD_BYTES {
        field.report(format!("it has {value_bytes} bytes; the standard tier allows {MAX_STANDARD_BYTES}"));
    }

    keys.finish();
    Some(Parameter { description, pattern, kms_key, data_type, tier, ..with_content(content?) })
}

/// Parses a string, number or list, and validates it against `pattern`.
fn parse_content(field: &Field, pattern: Option<&str>) -> Option<Content> {
    let content = match field.value() {
        Value::List(_) => Content::List(field.list(|item| {
            let item_text = scalar_string(item)?;
            if item_text.contains(',') {
                item.report_with_hint(
                    "a list item cannot contain a comma: it would become two items",
                    "write one text",
                );
            }
            Some(item_text)
        })?),
        _ => Content::Text(scalar_string(field)?),
    };

    let stored_value = match &content {
        Content::List(items) => items.join(","),
        Content::Text(item_text) => item_text.clone(),
        Content::Secret(_) | Content::UnmanagedSecret => return Some(content),
    };
    if let Some(reason) = value_error(&stored_value, pattern) {
        field.report(reason);
    }
    Some(content)
}

/// Reads a value as a string, even if YAML types it as a number or boolean.
fn scalar_string(field: &Field) -> Option<String> {
    match field.value() {
        Value::Text(_) | Value::Number(_) | Value::Boolean(_) => field.scalar_text(),
        Value::Null => {
            field.report("a parameter cannot be empty");
            None
        }
        other => {
            field.report(format!(
                "{} stands here; a parameter is a text or a list of texts",
                other.type_name()
            ));
            None
        }
    }
}

fn parse_secret_source(field: &Field) -> Option<Content> {
    match field.value() {
        Value::Text(text) if text == "kept" => Some(Content::UnmanagedSecret),
        _ => field.parse::<fault::SecretRef>().map(Content::Secret),
    }
}

fn parse_limited_text(field: &Field, max_chars: usize) -> Option<String> {
    let text = field.text()?;
    if text.chars().count() > max_chars {
        field.report(format!("it has more than {max_chars} characters"));
    }
    Some(text)
}

/// The value of a secret and its source, such as `env:NAME`. The value is only held in memory.
pub(crate) struct Secret {
    pub(crate) source: String,
    pub(crate) value: String,
}

pub(crate) fn load_secrets(parameters: &[Parameter], document: &Input) -> Result<BTreeMap<String, Secret>> {
    let mut secrets = BTreeMap::new();
    for parameter in parameters {
        let Content::Secret(source) = &parameter.content else { continue };
        let mut located = source.clone();
        document.locate_secrets(&mut located);
        let secret_value = read_secret(&located)?;
        if let Some(reason) = value_error(&secret_value, parameter.pattern.as_deref()) {
            return Err(Error::invalid(
                format!("reading the secret {source} for {}", parameter.name),
                reason,
            ));
        }
        secrets.insert(parameter.name.clone(), Secret { source: source.to_string(), value: secret_value });
    }

    Ok(secrets)
}

fn read_secret(source: &fault::SecretRef) -> Result<String> {
    match source {
        fault::SecretRef::File(_) => Ok(trim_single_line(&cli::read_secret_text(source)?).to_owned()),
        fault::SecretRef::Env(_) => cli::read_required_secret(source),
    }
}

/// Strips the line ending from a single line. Multi-line text is unchanged, because a private key needs its
/// final newline.
fn trim_single_line(text: &str) -> &str {
    let mut lines = text.lines();
    match (lines.next(), lines.next()) {
        (Some(line), None) => line,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parse_with(parameters: &str) -> std::result::Result<Vec<Parameter>, String> {
        let document_yaml = format!("version: 1\nparameters:\n{parameters}");
        let parse_result = parse(&document_yaml, &"/base".parse().unwrap());
        parse_result
            .map_err(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn infers_the_parameter_type_from_the_yaml_value() {
        let parameters =
            parse_with("  a: 0644\n  b: [x, 2, True]\n  c: {secret: env:C}\n  d: {secret: kept}\n").unwrap();
        let objects: Vec<_> = parameters.iter().map(Parameter::desired_object).collect();

        assert_eq!(
            objects,
            [
                json!({"Type": "String", "Value": "0644"}),
                json!({"Type": "StringList", "Value": "x,2,True"}),
                json!({"Type": "SecureString", "Secret": "env:C"}),
                json!({"Type": "SecureString"}),
            ]
        );
    }

    #[test]
    fn reports_invalid_parameters_with_their_line() {
        for (parameter, expected) in [
            ("a: ''", "cannot be empty"),
            ("a: 'x {{ssm:/b}}'", "cannot refer"),
            ("a: {value: x, pattern: '^[0-9]+$'}", "its own pattern"),
            ("a: ['x,y']", "comma"),
            ("a: {secret: hunter2}", "env:NAME"),
            ("a: {value: x, secret: env:X}", "either"),
            ("a: {value: x, key: alias/k}", "only a `secret`"),
            ("a b: x", "letters"),
            ("a:", "cannot be empty"),
        ] {
            let message = parse_with(&format!("  ok: 1\n  {parameter}\n")).unwrap_err();
            assert!(message.starts_with("line 4") && message.contains(expected), "{parameter}: {message}");
            assert!(!message.contains("hunter2"));
        }

        assert!(parse_with(&format!("  a: {}\n", "x".repeat(8193))).unwrap_err().contains("8193 bytes"));
        assert!(parse_with(&format!("  a: {{value: {}, tier: standard}}\n", "x".repeat(4097))).is_err());
        assert!(parse_with("  {}\n").unwrap_err().contains("none found"));
    }

    // segmentio/chamber#226
    #[test]
    fn a_multi_line_secret_keeps_its_final_newline() {
        assert_eq!(
            ["word\n", "word\r\n", "word", "a\nb\n"].map(trim_single_line),
            ["word", "word", "word", "a\nb\n"]
        );
    }

    #[test]
    fn a_byte_order_mark_is_not_part_of_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "\u{feff}word\r\n").unwrap();
        let source = format!("file:{}", file.path().display()).parse().unwrap();
        assert_eq!(read_secret(&source).unwrap(), "word");
    }
}
