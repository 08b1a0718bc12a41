//! Generates the JSON Schemas of the records and documents.
//!
//! `xtask/examples/schemas.rs` prints the schemas of all records and documents by name. A command's
//! Cargo.toml lists the names that it reads and writes, and `cli` composes its `--schema` from them.

use std::process::Command;

use serde_json::{Map, Value};

use crate::workspace::Workspace;
use crate::{Report, Result, generated};

/// The output of the example `schemas`.
struct Schemas {
    records: Map<String, Value>,
    documents: Map<String, Value>,
}

/// Writes `schemas/records/NAME.json` for every record, and one schema for each document that users write.
pub(crate) fn write(workspace: &Workspace, check: bool) -> Result<Report> {
    let Schemas { records, documents } = generate_schemas(workspace)?;
    let mut files = Vec::new();
    for (directory, schemas) in [("schemas/records", records), ("schemas", documents)] {
        files.extend(
            schemas
                .iter()
                .map(|(name, schema)| (format!("{directory}/{name}.json"), format!("{schema:#}\n"))),
        );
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
