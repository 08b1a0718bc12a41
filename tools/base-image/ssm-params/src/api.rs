//! The responses of Parameter Store.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A parameter without its value, as `DescribeParameters` returns it. Only its settings are serialized.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ParameterMetadata {
    #[serde(skip_serializing)]
    pub(crate) name: String,
    pub(crate) r#type: String,
    #[serde(skip_serializing)]
    pub(crate) version: u64,
    /// The time of the last change, in seconds since the Unix epoch; null if the server reports none.
    #[serde(default, skip_serializing)]
    pub(crate) last_modified_date: Value,
    description: Option<String>,
    allowed_pattern: Option<String>,
    key_id: Option<String>,
    tier: Option<String>,
    data_type: Option<String>,
}

/// A parameter with its value. It has no `Debug`, because the value may be a secret.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Parameter {
    pub(crate) name: String,
    pub(crate) r#type: String,
    pub(crate) value: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_parameter_without_a_value_is_an_error() {
        let response = json!({"Parameter": {"Name": "/a", "Type": "SecureString"}});
        let error = aws::parse_field::<Parameter>("GetParameter", &response, "Parameter").err().unwrap();
        assert_eq!(
            error.to_string(),
            "unexpected response to GetParameter: Parameter: missing field `Value`"
        );
    }

    #[test]
    fn only_the_type_is_a_required_setting() {
        let metadata = ParameterMetadata::deserialize(json!({"Name": "/a", "Type": "String", "Version": 1}));
        let mut settings = json!(metadata.unwrap()).as_object().cloned().unwrap();
        settings.retain(|_, value| !value.is_null());
        assert_eq!(json!(settings), json!({"Type": "String"}));
    }
}
