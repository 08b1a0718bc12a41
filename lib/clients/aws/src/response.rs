//! Deserializes successful responses into typed structs.

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::ApiError;

type Result<T> = std::result::Result<T, ApiError>;

/// Deserializes the response to `operation`.
///
/// # Errors
/// Fails if a required field is missing or has another type. The error names the operation and the field, and
/// counts as an unavailable service.
pub fn parse_response<T: DeserializeOwned>(operation: &str, response: &Value) -> Result<T> {
    http_client::decode(response).map_err(|reason| malformed_response_error(operation, &reason))
}

/// Like [`parse_response`], for one required top-level field.
pub fn parse_field<T: DeserializeOwned>(operation: &str, response: &Value, field: &str) -> Result<T> {
    http_client::decode_field(response, field).map_err(|reason| malformed_response_error(operation, &reason))
}

/// Like [`parse_field`], for a field that a service omits if it is empty.
pub fn parse_optional_field<T>(operation: &str, response: &Value, field: &str) -> Result<T>
where
    T: DeserializeOwned + Default,
{
    let is_omitted = response.is_object() && response[field].is_null();
    if is_omitted { Ok(T::default()) } else { parse_field(operation, response, field) }
}

fn malformed_response_error(operation: &str, reason: &str) -> ApiError {
    ApiError::network(format!("unexpected response to {operation}: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::{Fault, FaultKind};
    use serde_json::json;

    #[test]
    fn a_missing_field_names_the_operation_and_counts_as_unavailable() {
        for response in [json!({}), json!(""), Value::Null] {
            let error = parse_field::<String>("GetThing", &response, "Name").unwrap_err();
            assert_eq!(error.to_string(), "unexpected response to GetThing: missing field `Name`");
            assert_eq!(error.kind(), FaultKind::Unavailable);
        }
    }

    #[test]
    fn an_omitted_list_is_empty_but_a_mistyped_one_is_an_error() {
        let parse = |response| parse_optional_field::<Vec<u8>>("List", &response, "a").ok();
        assert_eq!([json!({}), json!({"a": [7]})].map(parse), [Some(vec![]), Some(vec![7])]);
        assert_eq!([Value::Null, json!({"a": {}})].map(parse), [None, None]);
    }
}
