//! Typed calls that read from Parameter Store.

use aws::ApiError;
use aws_options::ServiceClient;
use serde::Deserialize;
use serde_json::Value;

/// A parameter without its value, as `DescribeParameters` returns it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ParameterMetadata {
    pub(crate) name: String,
    pub(crate) r#type: String,
    pub(crate) version: u64,
    /// The time of the last change, in seconds since the Unix epoch; null if the server reports none.
    #[serde(default)]
    pub(crate) last_modified_date: Value,
    description: Option<String>,
    allowed_pattern: Option<String>,
    key_id: Option<String>,
    tier: Option<String>,
    data_type: Option<String>,
}

impl ParameterMetadata {
    /// Returns the settings that the server has sent, with their field names in the API.
    pub(crate) fn settings(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let setting_fields = [
            ("Type", Some(&self.r#type)),
            ("Description", self.description.as_ref()),
            ("AllowedPattern", self.allowed_pattern.as_ref()),
            ("KeyId", self.key_id.as_ref()),
            ("Tier", self.tier.as_ref()),
            ("DataType", self.data_type.as_ref()),
        ];
        setting_fields.into_iter().filter_map(|(field, value)| Some((field, value?.as_str())))
    }
}

/// A parameter with its value. It has no `Debug`, because the value may be a secret.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Parameter {
    pub(crate) name: String,
    pub(crate) r#type: String,
    pub(crate) value: String,
}

pub(crate) fn describe_parameters(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<Vec<ParameterMetadata>, ApiError> {
    const OPERATION: &str = "DescribeParameters";
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, request, "Parameters")?)
}

pub(crate) fn get_parameters_by_path(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<Vec<Parameter>, ApiError> {
    const OPERATION: &str = "GetParametersByPath";
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, request, "Parameters")?)
}

pub(crate) fn get_parameters(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<Vec<Parameter>, ApiError> {
    const OPERATION: &str = "GetParameters";
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, request, "Parameters")?)
}

pub(crate) fn get_parameter(client: &mut ServiceClient, request: &Value) -> Result<Parameter, ApiError> {
    const OPERATION: &str = "GetParameter";
    aws::parse_field(OPERATION, client.call(OPERATION, request)?, "Parameter")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_parameter_without_a_value_is_an_error() {
        let response = json!({"Parameter": {"Name": "/a", "Type": "SecureString"}});
        let error = aws::parse_field::<Parameter>("GetParameter", response, "Parameter").err().unwrap();
        assert_eq!(error.to_string(), "unexpected response to GetParameter: missing field `Value`");
    }

    #[test]
    fn only_the_type_is_a_required_setting() {
        let metadata = ParameterMetadata::deserialize(json!({"Name": "/a", "Type": "String", "Version": 1}));
        assert_eq!(metadata.unwrap().settings().collect::<Vec<_>>(), [("Type", "String")]);
    }
}
