//! The document.

use std::collections::BTreeMap;
use std::path::Path;

use cli::{Context, Error, Result};
use yaml::{Field, Problem, Problems, Value};

use crate::DOCUMENT_BYTES;
use crate::name::Prefix;
use crate::parameter::{ADVANCED, Content, Parameter, STANDARD_BYTES, fault};

/// Reads a document, or says all that is wrong with it.
pub(crate) fn parse(text: &str, prefix: &Prefix) -> std::result::Result<Vec<Parameter>, Vec<Problem>> {
    let tree = yaml::parse_with_limit(text, DOCUMENT_BYTES)?;
    let problems = Problems::default();
    let mut found = Vec::new();
    if let Some(mut keys) = Field::root(&tree, &problems).mapping() {
        keys.required("version", |field| field.integer(1..=1));
        let all = keys.required("parameters", Field::entries).unwrap_or_default();
        found.extend(all.iter().filter_map(|(name, field)| parameter(name, field, prefix)));
        if all.is_empty() {
            keys.get("parameters").inspect(|field| field.report("none found"));
        }
        keys.finish();
    }
    let wrong = problems.into_sorted();
    if wrong.is_empty() { Ok(found) } else { Err(wrong) }
}

fn parameter(name: &str, field: &Field, prefix: &Prefix) -> Option<Parameter> {
    let name = prefix.with(name).map_err(|why| field.report(why)).ok()?;
    let plain = |content| Parameter {
        name: name.clone(),
        content,
        about: None,
        pattern: None,
        key: None,
        data: None,
        tier: None,
    };
    if !matches!(field.value(), Value::Map(_)) {
        return content(field, None).map(plain);
    }
    let mut keys = field.mapping()?;
    let pattern = keys.optional("pattern", Field::text);
    let (value, secret) = (keys.get("value"), keys.get("secret"));
    let content = match (&value, &secret) {
        (Some(value), None) => content(value, pattern.as_deref()),
        (None, Some(secret)) => place(secret),
        _ => {
            field.report("it needs either a `value` or a `secret`");
            None
        }
    };
    let about = keys.optional("about", |field| short(field, 1024));
    let key = keys.optional("key", |field| short(field, 256));
    if key.is_some() && secret.is_none() {
        field.report("only a `secret` is encrypted by a `key`");
    }
    let data = keys.optional("data", |field| short(field, 128));
    let tier =
        keys.optional("tier", |field| field.one_of(&[("standard", "Standard"), ("advanced", ADVANCED)]));
    let bytes = match &content {
        Some(Content::Text(text)) => text.len(),
        Some(Content::List(items)) => items.join(",").len(),
        _ => 0,
    };
    if tier == Some("Standard") && bytes > STANDARD_BYTES {
        field.report(format!("it has {bytes} bytes; the standard tier allows {STANDARD_BYTES}"));
    }
    keys.finish();
    Some(Parameter { about, pattern, key, data, tier, ..plain(content?) })
}

/// A text, a number or a list.
fn content(field: &Field, pattern: Option<&str>) -> Option<Content> {
    let content = match field.value() {
        Value::List(_) => Content::List(field.list(|item| {
            let text = scalar(item)?;
            if text.contains(',') {
                item.report_with_hint(
                    "a list item cannot contain a comma: it would become two items",
                    "write one text",
                );
            }
            Some(text)
        })?),
        _ => Content::Text(scalar(field)?),
    };
    let value = match &content {
        Content::List(items) => items.join(","),
        Content::Text(text) => text.clone(),
        Content::Secret(_) | Content::Kept => return Some(content),
    };
    if let Some(why) = fault(&value, pattern) {
        field.report(why);
    }
    Some(content)
}

/// Parameters are texts, whatever they look like.
fn scalar(field: &Field) -> Option<String> {
    match field.value() {
        Value::Text(text) | Value::Number(text) => Some(text.clone()),
        Value::Boolean(yes) => Some(yes.to_string()),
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

fn place(field: &Field) -> Option<Content> {
    match field.value() {
        Value::Text(word) if word == "kept" => Some(Content::Kept),
        _ => field.parse::<fault::SecretRef>().map(Content::Secret),
    }
}

fn short(field: &Field, most: usize) -> Option<String> {
    let text = field.text()?;
    if text.chars().count() > most {
        field.report(format!("it has more than {most} characters"));
    }
    Some(text)
}

/// A secret and where it is. It stays in memory.
pub(crate) struct Secret {
    pub(crate) place: String,
    pub(crate) value: String,
}

/// The secrets of a document, each by its parameter's name.
pub(crate) fn secrets(wanted: &[Parameter]) -> Result<BTreeMap<String, Secret>> {
    let mut secrets = BTreeMap::new();
    for parameter in wanted {
        let Content::Secret(place) = &parameter.content else { continue };
        let value = value_at(place)?;
        if let Some(why) = fault(&value, parameter.pattern.as_deref()) {
            return Err(Error::invalid(format!("reading the secret {place} for {}", parameter.name), why));
        }
        secrets.insert(parameter.name.clone(), Secret { place: place.to_string(), value });
    }
    Ok(secrets)
}

fn value_at(place: &fault::SecretRef) -> Result<String> {
    let fault::SecretRef::File(path) = place else { return cli::read_secret(place) };
    let doing = format!("reading the secret {place}");
    let bytes = files::read(Path::new(path), DOCUMENT_BYTES).context(&doing)?;
    let text = String::from_utf8(bytes).map_err(|_| Error::invalid(&doing, "not text"))?;
    Ok(stored(&text).to_owned())
}

/// One line is stored without its end. Several stay as they are: a private key needs its last line end.
fn stored(text: &str) -> &str {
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

    fn parsed(parameters: &str) -> std::result::Result<Vec<Parameter>, String> {
        let text = format!("version: 1\nparameters:\n{parameters}");
        let found = parse(&text, &"/base".parse().unwrap());
        found.map_err(|wrong| wrong.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn what_a_parameter_is_shows_in_how_it_is_written() {
        let found = parsed("  a: 0644\n  b: [x, 2]\n  c: {secret: env:C}\n  d: {secret: kept}\n").unwrap();
        let objects: Vec<_> = found.iter().map(Parameter::object).collect();
        assert_eq!(
            objects,
            [
                json!({"Type": "String", "Value": "0644"}),
                json!({"Type": "StringList", "Value": "x,2"}),
                json!({"Type": "SecureString", "Secret": "env:C"}),
                json!({"Type": "SecureString"}),
            ]
        );
    }

    #[test]
    fn what_amazon_would_refuse_is_told_with_its_line() {
        for (parameter, why) in [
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
            let wrong = parsed(&format!("  ok: 1\n  {parameter}\n")).unwrap_err();
            assert!(wrong.starts_with("line 4") && wrong.contains(why), "{parameter}: {wrong}");
            assert!(!wrong.contains("hunter2"));
        }
        assert!(parsed(&format!("  a: {}\n", "x".repeat(8193))).unwrap_err().contains("8193 bytes"));
        assert!(parsed(&format!("  a: {{value: {}, tier: standard}}\n", "x".repeat(4097))).is_err());
        assert!(parsed("  {}\n").unwrap_err().contains("none found"));
    }

    // segmentio/chamber#226
    #[test]
    fn a_file_of_several_lines_keeps_its_last_line_end() {
        assert_eq!(["word\n", "word\r\n", "word", "a\nb\n"].map(stored), ["word", "word", "word", "a\nb\n"]);
    }
}
