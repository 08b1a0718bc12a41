//! Requests to Kibana, or to `OpenSearch` Dashboards.
//!
//! The client uses the export and import APIs wherever possible, because the API for single objects is
//! deprecated. <https://www.elastic.co/docs/api/doc/kibana/operation/operation-post-saved-objects-import>

use cli::{Error, Result};
use http_options::{ApiClient, Request, percent_encode};
use serde_json::{Value, json};

use crate::object::{from_wire, str_field, to_wire};
use crate::response::{ExportFailure, ImportReport, Status};

const MAX_EXPORT_BYTES: u64 = 256 << 20;
/// A server can import the exports of older versions, but not those of newer ones.
const NEWER_EXPORT_HINT: &str = "export them from a server that is not newer than this one";

/// Client for the saved objects API of one space.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) api: ApiClient,
    pub(crate) space: Option<String>,
    /// The tenant of `OpenSearch` Dashboards that a header selects.
    pub(crate) tenant: Option<String>,
}

impl Client {
    fn request(&self, method: &str, path: &str) -> Request {
        let space_prefix = match &self.space {
            Some(space) => format!("/s/{}", percent_encode(space, "")),
            None => String::new(),
        };
        let url = self.api.url_of(&format!("{space_prefix}/api/{path}"));

        // Each server requires its own XSRF header, and ignores the other one.
        Request::new(method, &url).header("kbn-xsrf", "true").header("osd-xsrf", "true")
    }

    /// Fails if the objects were exported from a version newer than the server's. Call it before any import.
    pub(crate) fn check_version(&self, objects: &[Value]) -> Result<()> {
        let export_version = objects
            .iter()
            .map(|object| str_field(object, "coreMigrationVersion"))
            .max_by_key(|version| parse_version(version))
            .unwrap_or_default();
        if export_version.is_empty() {
            return Ok(());
        }

        let status: Status = self.api.query(&self.request("GET", "status"))?;
        let server_version = status.version().unwrap_or_default();
        if server_version.is_empty() || parse_version(export_version) <= parse_version(server_version) {
            return Ok(());
        }

        let reason =
            format!("the objects are from version {export_version}, but the server is {server_version}");
        Err(Error::invalid(format!("asking {}", self.api.url_of("")), reason).hint(NEWER_EXPORT_HINT))
    }

    /// Calls the export API. Returns `None` if a requested object does not exist.
    pub(crate) fn export(&self, query: &Value) -> Result<Option<Vec<Value>>> {
        let request =
            self.request("POST", "saved_objects/_export").header("content-type", "application/json");
        let request = request.body(query.to_string());
        let export_text = self.api.send_with_retries(&request, |response| {
            if response.status() != 400 {
                return response.error_for_status()?.text(MAX_EXPORT_BYTES).map(Some);
            }

            let failure: ExportFailure = response.json(MAX_EXPORT_BYTES)?;
            if failure.has_missing_object() {
                return Ok(None);
            }
            let text = failure.message.unwrap_or_default();
            Err(http_client::Error::Status { status: 400, retry_after: None, text })
        })?;
        let Some(export_text) = export_text else { return Ok(None) };

        let mut objects = Vec::new();
        for line in export_text.lines().filter(|line| !line.trim().is_empty()) {
            let Ok(object) = serde_json::from_str(line) else {
                return Err(Error::invalid(
                    format!("asking {}", request.url()),
                    "the answer is not an export",
                ));
            };
            objects.push(Value::Object(object));
        }
        Ok(Some(objects))
    }

    pub(crate) fn list_objects(&self, kind: &str) -> Result<Vec<Value>> {
        match self.export(&json!({"type": [kind], "excludeExportDetails": true})) {
            // The server has no such type.
            Err(error) if error.to_string().contains("non-exportable type") => Ok(Vec::new()),
            objects => Ok(objects?.unwrap_or_default()),
        }
    }

    /// Imports objects, overwriting existing ones, and returns the server's report.
    pub(crate) fn import(&self, objects: &[&Value]) -> Result<ImportReport> {
        let lines: String = objects.iter().map(|object| format!("{}\n", to_wire(object))).collect();
        let boundary = files::sha256_hex(lines.as_bytes());
        let body = format!(
            "--{boundary}\r\ncontent-disposition: form-data; name=\"file\"; filename=\"objects.ndjson\"\r\n\
             content-type: application/ndjson\r\n\r\n{lines}\r\n--{boundary}--\r\n"
        );

        let request = self
            .request("POST", "saved_objects/_import?overwrite=true")
            .header("content-type", &format!("multipart/form-data; boundary={boundary}"));
        self.api.query(&request.body(body)).map_err(add_version_hint)
    }

    pub(crate) fn find_object(&self, name: &str) -> Result<Option<Value>> {
        let (kind, id) = name.split_once('/').unwrap_or_default();
        let query = json!({"objects": [{"type": kind, "id": id}], "excludeExportDetails": true});
        let mut objects = self.export(&query)?.unwrap_or_default();
        Ok(objects.pop().map(from_wire))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<()> {
        let request = self.request("DELETE", &format!("saved_objects/{}", percent_encode(name, "/")));
        self.api.send_with_retries(&request, |response| match response.status() {
            404 => Ok(()),
            _ => response.error_for_status().map(drop),
        })
    }
}

/// Returns the leading numbers of a version, for comparison.
fn parse_version(version: &str) -> Vec<u32> {
    version.split('.').map_while(|component| component.parse().ok()).collect()
}

fn add_version_hint(error: Error) -> Error {
    if error.to_string().contains("more recent version of") {
        return error.hint(NEWER_EXPORT_HINT);
    }
    error
}
