//! The responses about SSM documents, associations and their executions.

use serde::{Deserialize, Deserializer, de};
use serde_json::Value;

/// An item of the response to `ListAssociations`.
#[derive(Debug, Deserialize)]
pub(crate) struct Association {
    #[serde(rename = "AssociationId")]
    pub(crate) id: String,
    #[serde(rename = "AssociationName")]
    pub(crate) name: Option<String>,
}

/// The fields of an `AssociationDescription` that `status` needs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AssociationDescription {
    pub(crate) association_version: String,
    #[serde(default)]
    pub(crate) apply_only_at_cron_interval: bool,
    #[serde(default)]
    pub(crate) targets: Vec<Target>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Target {
    pub(crate) key: String,
    pub(crate) values: Vec<String>,
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_document_requires_content_and_a_version_number() {
        let parse = |response: Value| aws::parse_response::<GetDocumentResult>("GetDocument", &response);
        assert_eq!(parse(json!({"Content": "{}", "DocumentVersion": "12"})).unwrap().document_version, 12);
        let error = parse(json!({"DocumentVersion": "12"})).unwrap_err();
        assert_eq!(error.to_string(), "unexpected response to GetDocument: missing field `Content`");
        assert!(parse(json!({"Content": "{}"})).is_err());
    }
}
