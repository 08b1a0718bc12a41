//! Deserializes successful responses into typed structs.

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::ApiError;

/// Deserializes the response to `operation`, or a part of it such as the items of all pages.
///
/// # Errors
/// Fails if a required field is missing or has another type. The error names the operation, and counts as
/// an unavailable service.
pub fn parse_response<T: DeserializeOwned>(
    operation: &str,
    response: impl Into<Value>,
) -> Result<T, ApiError> {
    serde_json::from_value(response.into()).map_err(|error| malformed_response_error(operation, &error))
}

/// Deserializes one required top-level field of the response to `operation`.
///
/// # Errors
/// As [`parse_response`].
pub fn parse_field<T: DeserializeOwned>(
    operation: &str,
    mut response: Value,
    field: &'static str,
) -> Result<T, ApiError> {
    match response.get_mut(field) {
        Some(value) => parse_response(operation, value.take()),
        None => Err(malformed_response_error(operation, &Error::missing_field(field))),
    }
}

/// Deserializes a list or an optional structure of an XML response, for `#[serde(deserialize_with)]`.
/// XML does not distinguish an empty list from an empty string, so an empty element yields the default.
///
/// # Errors
/// Fails if the element is neither empty nor a valid `T`.
pub fn empty_as_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) if text.trim().is_empty() => Ok(T::default()),
        value => serde_json::from_value(value).map_err(Error::custom),
    }
}

fn malformed_response_error(operation: &str, error: &serde_json::Error) -> ApiError {
    ApiError::network(format!("unexpected response to {operation}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::{Fault, FaultKind};
    use serde_json::json;

    #[test]
    fn a_missing_field_names_the_operation_and_counts_as_unavailable() {
        for response in [json!({}), json!(""), Value::Null] {
            let error = parse_field::<String>("GetThing", response, "Name").unwrap_err();
            assert_eq!(error.to_string(), "unexpected response to GetThing: missing field `Name`");
            assert_eq!(error.kind(), FaultKind::Unavailable);
        }
    }

    #[test]
    fn an_empty_xml_element_is_an_empty_list() {
        let parse = |value: Value| empty_as_default::<_, Vec<String>>(value).ok();
        assert_eq!(parse(json!("\n  ")), Some(Vec::new()));
        assert_eq!(parse(json!(["a"])), Some(vec!["a".to_owned()]));
        assert_eq!(parse(json!("a")), None);
    }
}
