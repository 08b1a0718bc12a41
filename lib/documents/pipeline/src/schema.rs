//! The JSON Schema of the document.

use schemars::{Schema, schema_for};

/// Generates the JSON Schema of `pipeline.yaml` from the model.
pub fn schema() -> Schema {
    schema_for!(crate::model::Pipeline)
}

/// Adds the key `state` of a source, which has no effect.
pub(crate) fn add_state(schema: &mut schemars::Schema) {
    if let Some(properties) = schema.get_mut("properties").and_then(serde_json::Value::as_object_mut) {
        let description = "Has no effect: the position of every source is in Kafka.";
        let state = serde_json::json!({"description": description, "enum": ["file", "kafka", null]});
        properties.insert("state".to_owned(), state);
    }
}
