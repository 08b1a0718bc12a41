//! Generates the JSON Schemas of each command's input and output.
//!
//! `xtask/examples/schemas.rs` prints the schemas of all records and documents by name. A command's
//! Cargo.toml lists the names that it reads and writes.

use std::process::Command;

use serde_json::{Map, Value, json};

use crate::workspace::Workspace;
use crate::{Report, Result, generated};

/// The output of the example `schemas`.
struct Schemas {
    records: Map<String, Value>,
    documents: Map<String, Value>,
}

/// Writes `schemas/TOOL.in.json` and `schemas/TOOL.out.json` for every command, and one schema for each
/// document that users write.
pub(crate) fn write(workspace: &Workspace, check: bool) -> Result<Report> {
    let Schemas { records: mut schemas_by_name, documents } = generate_schemas(workspace)?;
    let mut files: Vec<_> = documents
        .iter()
        .map(|(name, schema)| (format!("schemas/{name}.json"), to_pretty_json(schema)))
        .collect();
    schemas_by_name.extend(documents);
    for tool in workspace.tools() {
        for (direction, names) in [("in", &tool.reads), ("out", &tool.writes)] {
            let schema = union_schema(&format!("{} {direction}", tool.name), names, &schemas_by_name)
                .map_err(|name| {
                    format!("{}: no record `{name}`; add it to xtask/examples/schemas.rs", tool.name)
                })?;
            files.push((format!("schemas/{}.{direction}.json", tool.name), to_pretty_json(&schema)));
        }
    }
    generated::sync_files(&workspace.root, &files, check, |_| true)
}

/// Builds and runs the example. Selecting the default members, not one package, gives the
/// third-party crates the features of the workspace build, so none is compiled again.
fn generate_schemas(workspace: &Workspace) -> Result<Schemas> {
    let mut cargo = Command::new(env!("CARGO"));
    // Inherited variables of this program's package would look like a change to build scripts, and cause
    // rebuilds.
    for (name, _) in std::env::vars()
        .filter(|(name, _)| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        cargo.env_remove(name);
    }
    let output = cargo
        .current_dir(&workspace.root)
        .args(["run", "--quiet", "--features", "xtask/schema", "--example", "schemas"])
        .output()
        .map_err(|error| format!("running cargo: {error}"))?;
    let mut printed_schemas: Value = serde_json::from_slice(&output.stdout).map_err(|error| {
        format!("generating schemas: {error}: {}", String::from_utf8_lossy(&output.stderr))
    })?;
    let mut take_schemas = |key: &str| {
        serde_json::from_value(printed_schemas[key].take())
            .map_err(|error| format!("generating schemas: {key}: {error}"))
    };
    Ok(Schemas { records: take_schemas("records")?, documents: take_schemas("documents")? })
}

/// Returns the schema of a line that is one of the named records. `text` stands for non-JSON text, `any` for
/// a user's own data. The error is an unknown name.
fn union_schema(
    title: &str,
    names: &[String],
    by_name: &Map<String, Value>,
) -> std::result::Result<Value, String> {
    let mut alternatives = Vec::new();
    for name in names {
        let mut schema = match name.as_str() {
            "text" => json!({"title": "text", "type": "string"}),
            "any" => json!({"title": "any"}),
            record => by_name.get(record).cloned().ok_or(record)?,
        };
        if let Some(fields) = schema.as_object_mut() {
            fields.remove("$schema");
        }
        alternatives.push(schema);
    }
    let draft_url = "https://json-schema.org/draft/2020-12/schema";
    Ok(match alternatives.len() {
        0 => json!({"$schema": draft_url, "title": title, "description": "nothing", "not": {}}),
        1 => {
            let mut schema = alternatives.remove(0);
            if let Some(fields) = schema.as_object_mut() {
                fields.insert("$schema".into(), draft_url.into());
            }
            schema
        }
        _ => {
            // `$ref`s are relative to the root of their schema, so each alternative needs its own `$id`.
            for (schema, name) in alternatives.iter_mut().zip(names) {
                if let Some(fields) = schema.as_object_mut() {
                    fields.insert("$id".into(), format!("urn:bareplane:{name}").into());
                }
            }
            // `any` also matches every record, so `oneOf` would reject them.
            let combinator = if names.iter().any(|name| name == "any") { "anyOf" } else { "oneOf" };
            json!({"$schema": draft_url, "title": title, combinator: alternatives})
        }
    })
}

fn to_pretty_json(value: &Value) -> String {
    format!("{value:#}\n")
}
