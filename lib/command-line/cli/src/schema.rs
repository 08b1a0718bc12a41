//! Composes the JSON Schema of a command's input or output from those of its records.

use serde_json::{Value, json};

/// The names and JSON Schemas of the records that a command reads or writes. `text` stands for text that is not
/// JSON, and `any` for a user's own data.
pub(crate) type Schemas = &'static [(&'static str, &'static str)];

const DRAFT: &str = "https://json-schema.org/draft/2020-12/schema";

pub(crate) fn union(title: &str, records: Schemas) -> serde_json::Result<Value> {
    let mut alternatives = Vec::new();
    for (name, text) in records {
        let mut schema: serde_json::Map<String, Value> = serde_json::from_str(text)?;
        schema.remove("$schema");
        if records.len() == 1 {
            schema.insert("$schema".into(), DRAFT.into());
            return Ok(schema.into());
        }
        // `$ref`s are relative to the root of their schema, so each alternative needs its own `$id`.
        schema.insert("$id".into(), format!("urn:bareplane:{name}").into());
        alternatives.push(schema);
    }

    // `any` also matches every record, so `oneOf` would reject them.
    let combinator = if records.iter().any(|(name, _)| *name == "any") { "anyOf" } else { "oneOf" };
    Ok(match records {
        [] => json!({"$schema": DRAFT, "title": title, "description": "nothing", "not": {}}),
        _ => json!({"$schema": DRAFT, "title": title, combinator: alternatives}),
    })
}
