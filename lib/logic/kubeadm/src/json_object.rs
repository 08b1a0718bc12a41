//! Builds the sections of kubeadm's configuration that have optional fields.

use serde_json::{Map, Value};

/// Builds a JSON object from the fields that are `Some`, in order.
pub(crate) fn json_object<const N: usize>(fields: [(&str, Option<Value>); N]) -> Value {
    let mut object = Map::new();
    for (name, value) in fields {
        if let Some(value) = value {
            object.insert(name.to_owned(), value);
        }
    }
    Value::Object(object)
}
