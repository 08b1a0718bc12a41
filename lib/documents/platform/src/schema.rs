//! The JSON Schema of the document.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema, schema_for};

/// Generates the JSON Schema of `platform.yaml` from the model.
pub fn schema() -> Schema {
    schema_for!(crate::Platform)
}

/// Returns the schema of a map of flags, whose values may be written as any scalar.
pub(crate) fn flags(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"type": ["string", "number", "boolean"]}})
}

/// Returns the schema of a number of hosts: a count or a percentage.
pub(crate) fn count_or_percent(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": ["integer", "string", "null"], "minimum": 1, "pattern": "^[1-9][0-9]*%?$"})
}

/// The schema of a protection, or of the value `off`.
pub(crate) struct OrOff<T>(PhantomData<T>);

impl<T: JsonSchema> JsonSchema for OrOff<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("{}OrOff", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [generator.subschema_for::<T>(), {"const": "off"}]})
    }
}
