//! The responses of Kibana and `OpenSearch` Dashboards. Saved objects are not among them: they stay JSON, since they
//! are compared whole and written back.

use serde::Deserialize;

/// The response of `/api/status`.
#[derive(Deserialize)]
pub(crate) struct Status {
    /// Absent if the login may see only the overall status.
    version: Option<Version>,
}

#[derive(Deserialize)]
struct Version {
    number: Option<String>,
}

impl Status {
    pub(crate) fn version(&self) -> Option<&str> {
        self.version.as_ref()?.number.as_deref()
    }
}

/// The identity of a saved object.
#[derive(Deserialize)]
pub(crate) struct ObjectId {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    id: String,
}

impl ObjectId {
    /// Returns `TYPE/ID`.
    pub(crate) fn name(&self) -> String {
        format!("{}/{}", self.kind, self.id)
    }
}

/// The last line of an export.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExportSummary {
    pub(crate) missing_references: Vec<ObjectId>,
}

/// The response to an export with the status 400.
#[derive(Deserialize)]
pub(crate) struct ExportFailure {
    pub(crate) message: Option<String>,
    attributes: Option<FailureAttributes>,
}

#[derive(Deserialize)]
struct FailureAttributes {
    #[serde(default)]
    objects: Vec<FailedObject>,
}

#[derive(Deserialize)]
struct FailedObject {
    error: Option<ObjectError>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObjectError {
    status_code: Option<u16>,
}

impl ExportFailure {
    /// Whether one of the requested objects does not exist.
    pub(crate) fn has_missing_object(&self) -> bool {
        let Some(attributes) = &self.attributes else { return false };
        let mut errors = attributes.objects.iter().filter_map(|object| object.error.as_ref());
        errors.any(|error| error.status_code == Some(404))
    }
}

/// The response to an import. The server omits an empty list.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImportReport {
    pub(crate) success: bool,
    #[serde(default)]
    pub(crate) success_results: Vec<ImportSuccess>,
    #[serde(default)]
    pub(crate) errors: Vec<ImportFailure>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImportSuccess {
    #[serde(flatten)]
    pub(crate) object: ObjectId,
    /// The ID under which the object was stored, if that is not its own.
    pub(crate) destination_id: Option<String>,
    /// Whether it has replaced an object.
    #[serde(default)]
    pub(crate) overwrite: bool,
}

#[derive(Deserialize)]
pub(crate) struct ImportFailure {
    #[serde(flatten)]
    pub(crate) object: ObjectId,
    pub(crate) error: ImportError,
}

/// The reason why an object was not imported. Its fields depend on its type.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ImportError {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) message: Option<String>,
    /// The references that are missing.
    pub(crate) references: Vec<ObjectId>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_import_report_needs_its_outcome_and_the_identity_of_each_object() {
        let is_valid = |report: serde_json::Value| ImportReport::deserialize(report).is_ok();
        assert!(is_valid(json!({"success": true})));
        assert!(!is_valid(json!({})));
        assert!(!is_valid(json!({"success": true, "successResults": [{"type": "search"}]})));
    }
}
