//! Validates rows against a JSON Schema.

use std::path::Path;

use fault::{Context, Error};
use files::text::ForeignFormat;
use jsonschema::{PatternOptions, Retrieve, Uri, ValidationError, Validator};
use pipeline::clean::FieldPath;
use serde_json::Value;

use crate::cast::abbreviate;
use crate::violation::Violation;

const MAX_SCHEMA_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Schema {
    validator: Validator,
    /// The top-level fields of a change record, such as `op` and `after`, that the schema describes; empty
    /// for a schema of plain rows.
    pub(crate) envelope_fields: Vec<FieldPath>,
}

impl Schema {
    pub(crate) fn read(file: &Path) -> fault::Result<Self> {
        let context = format!("reading the schema {}", file.display());
        let schema = read_json(file)?;

        // Patterns use a regex engine without backtracking, so no row can make them slow. `format` is
        // enforced, because a schema that specifies one intends it.
        let options = jsonschema::options()
            .with_pattern_options(PatternOptions::regex())
            .should_validate_formats(true)
            .with_retriever(NoExternalRefs);
        let is_described = |name: &&str| {
            let required_names = schema["required"].as_array();
            schema["properties"].get(name).is_some()
                || required_names.is_some_and(|names| names.iter().any(|required_name| required_name == name))
        };

        let described_names = ["op", "before", "after", "payload", "value"].into_iter().filter(is_described);
        let envelope_fields = described_names.filter_map(|name| name.parse().ok()).collect();
        options.build(&schema).map(|validator| Self { validator, envelope_fields }).map_err(|error| {
            let location = error.instance_path().to_string();
            let location = if location.is_empty() { String::new() } else { format!("{location}: ") };
            Error::invalid(context, format!("{location}{}", truncate_message(&error.to_string())))
        })
    }

    /// Validates a row. The error omits the value, because a later rule may hide it. The fields in `unknown`
    /// hold a placeholder and are not checked.
    pub(crate) fn validate(&self, row: &[u8], unknown: &[String]) -> Result<(), Violation> {
        let row: Value = serde_json::from_slice(row).map_err(|error| Violation::in_row(error.to_string()))?;
        let is_known = |error: &ValidationError| {
            let path = error.instance_path().to_string().parse::<FieldPath>();
            !path.is_ok_and(|path| unknown.iter().any(|name| name == path.top_level_name()))
        };
        let Some(error) = self.validator.iter_errors(&row).find(is_known) else { return Ok(()) };
        let path = error.instance_path().to_string();
        let violation = Violation::in_row(truncate_message(&error.masked().to_string()));

        let field = if path.is_empty() {
            None
        } else {
            Some(match path.parse::<FieldPath>() {
                Ok(path) => path.to_string(),
                Err(_) => abbreviate(&path).into_owned(),
            })
        };
        Err(Violation { field, ..violation })
    }
}

fn read_json(file: &Path) -> fault::Result<Value> {
    let context = format!("reading {}", file.display());
    let bytes = files::read(file, MAX_SCHEMA_BYTES).context(&context)?;
    let text = files::text::decode_text(&bytes).context(&context)?;
    if text.trim().is_empty() {
        return Err(Error::invalid(context, "it is empty"));
    }

    let result = serde_json::from_str(&text).invalid(&context);
    result.map_err(|error| match ForeignFormat::detect_text(&text) {
        Some(format) => error.hint(format.conversion_hint()),
        None => error,
    })
}

/// A retriever that rejects external references, so that a schema cannot access files or the network.
struct NoExternalRefs;

impl Retrieve for NoExternalRefs {
    fn retrieve(&self, _: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        Err("references must stay within the schema".into())
    }
}

fn truncate_message(text: &str) -> String {
    match text.char_indices().nth(200) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(text: &str) -> fault::Result<Schema> {
        let file = std::env::temp_dir().join(format!("schema-{}-{:p}", std::process::id(), text));
        std::fs::write(&file, text).unwrap();
        let schema = Schema::read(&file);
        std::fs::remove_file(file).unwrap();
        schema
    }

    fn validation_error(schema: &Schema, row: &str) -> String {
        let Violation { field, error, .. } = schema.validate(row.as_bytes(), &[]).unwrap_err();
        format!("{}: {error}", field.unwrap_or_default())
    }

    #[test]
    fn reports_the_invalid_field_without_its_value() {
        let schema = schema(
            r##"{"type": "object", "required": ["id"], "properties": {"id": {"type": "integer"},
                "meta": {"$ref": "#/$defs/meta"}, "at": {"format": "date-time"}, "w": {"pattern": "^a+$"}},
                "$defs": {"meta": {"properties": {"c": {"enum": ["DE"]}}, "additionalProperties": false}}}"##,
        )
        .unwrap();
        assert_eq!(
            schema.validate(br#"{"id":1,"meta":{"c":"DE"},"at":"2026-01-01T00:00:00Z","w":"a"}"#, &[]),
            Ok(())
        );

        assert_eq!(validation_error(&schema, "{}"), ": \"id\" is a required property");
        assert_eq!(validation_error(&schema, r#"{"id":"secret"}"#), "id: value is not of type \"integer\"");
        assert!(
            validation_error(&schema, r#"{"id":1,"meta":{"c":"secret"}}"#)
                .starts_with("meta.c: value is not one of")
        );
        assert!(!validation_error(&schema, r#"{"id":1,"meta":{"x":"secret"}}"#).contains("secret"));
        assert!(validation_error(&schema, r#"{"id":1,"at":"soon"}"#).starts_with("at: "));
        assert!(validation_error(&schema, r#"{"id":1e999}"#).contains("number out of range"));
    }

    #[test]
    fn rejects_external_references_and_invalid_schemas() {
        for reference in ["http://127.0.0.1:9/x.json", "file:///etc/passwd", "other.json", "#/$defs/none"] {
            let error = schema(&format!(r#"{{"$ref": "{reference}"}}"#)).unwrap_err();
            assert_eq!(error.status(), 2, "{reference}");
        }
        assert_eq!(schema(r#"{"type": "nonsense"}"#).unwrap_err().status(), 2);
        assert_eq!(schema("{").unwrap_err().status(), 2);
        assert_eq!(schema(r#"{"pattern": "(?=a)"}"#).unwrap_err().status(), 2);
    }
}
