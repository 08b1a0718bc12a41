//! Typed calls that read SSM documents, associations and their executions.

use aws::ApiError;
use aws_options::ServiceClient;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value, json};

/// An item of the response to `ListAssociations`.
#[derive(Debug, Deserialize)]
pub(crate) struct Association {
    #[serde(rename = "AssociationId")]
    pub(crate) id: String,
    #[serde(rename = "AssociationName")]
    pub(crate) name: Option<String>,
}

/// One version of an SSM document.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GetDocumentResult {
    pub(crate) content: String,
    #[serde(deserialize_with = "number_from_string")]
    pub(crate) document_version: u64,
    /// The creation time of the document version, in seconds since the Unix epoch; null if the server reports
    /// none.
    #[serde(default)]
    pub(crate) created_date: Value,
}

/// One run of an association.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AssociationExecution {
    pub(crate) association_id: String,
    pub(crate) execution_id: String,
    pub(crate) association_version: Option<String>,
    pub(crate) status: Option<String>,
    /// The time at which the execution was created, in seconds since the Unix epoch.
    pub(crate) created_time: Option<f64>,
}

/// The result of an execution on one instance.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AssociationExecutionTarget {
    pub(crate) resource_id: String,
    pub(crate) status: Option<String>,
    pub(crate) detailed_status: Option<String>,
}

fn number_from_string<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
}

pub(crate) fn list_associations(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<Vec<Association>, ApiError> {
    const OPERATION: &str = "ListAssociations";
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, request, "Associations")?)
}

/// Returns the `AssociationDescription` untyped, because an update has to repeat its settings.
pub(crate) fn describe_association(client: &mut ServiceClient, id: &str) -> Result<Value, ApiError> {
    const OPERATION: &str = "DescribeAssociation";
    let response = client.call(OPERATION, &json!({"AssociationId": id}))?;
    aws::parse_field::<Map<_, _>>(OPERATION, response, "AssociationDescription").map(Value::Object)
}

pub(crate) fn get_document(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<GetDocumentResult, ApiError> {
    const OPERATION: &str = "GetDocument";
    aws::parse_response(OPERATION, client.call(OPERATION, request)?)
}

pub(crate) fn describe_executions(
    client: &mut ServiceClient,
    request: &Value,
) -> Result<Vec<AssociationExecution>, ApiError> {
    const OPERATION: &str = "DescribeAssociationExecutions";
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, request, "AssociationExecutions")?)
}

pub(crate) fn describe_execution_targets(
    client: &mut ServiceClient,
    execution: &AssociationExecution,
) -> Result<Vec<AssociationExecutionTarget>, ApiError> {
    const OPERATION: &str = "DescribeAssociationExecutionTargets";
    let request = json!({"AssociationId": execution.association_id, "ExecutionId": execution.execution_id});
    aws::parse_response(OPERATION, client.call_paginated(OPERATION, &request, "AssociationExecutionTargets")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_requires_content_and_a_version_number() {
        let parse = |response: Value| aws::parse_response::<GetDocumentResult>("GetDocument", response);
        assert_eq!(parse(json!({"Content": "{}", "DocumentVersion": "12"})).unwrap().document_version, 12);
        let error = parse(json!({"DocumentVersion": "12"})).unwrap_err();
        assert_eq!(error.to_string(), "unexpected response to GetDocument: missing field `Content`");
        assert!(parse(json!({"Content": "{}"})).is_err());
    }
}
