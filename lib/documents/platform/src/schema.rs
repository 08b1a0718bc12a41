//! The JSON Schema of the document.

use schemars::{Schema, schema_for};

/// Generates the JSON Schema of `platform.yaml` from the model.
pub fn schema() -> Schema {
    schema_for!(crate::Platform)
}
