//! Requests to Kibana, or to `OpenSearch` Dashboards.
//!
//! Only export and import are asked where they will do: the interface to single objects will go away.
//! <https://www.elastic.co/docs/api/doc/kibana/operation/operation-post-saved-objects-import>

use cli::{Error, Result};
use http_options::{Request, Site, percent_encode};
use serde_json::{Value, json};

use crate::object::{list, packed, text, unpacked};

/// No export is longer.
const EXPORT_BYTES: u64 = 256 << 20;
/// Servers read what older ones have exported, and not the other way round.
const NEWER: &str = "export them from a server that is not newer than this one";

/// A server, in one of its spaces.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) site: Site,
    pub(crate) space: Option<String>,
    /// The tenant of `OpenSearch` Dashboards that a header selects.
    pub(crate) tenant: Option<String>,
}

impl Client {
    fn request(&self, method: &str, path: &str) -> Request {
        let space = self.space.as_ref().map(|space| format!("/s/{}", percent_encode(space, "")));
        let url = self.site.at(&format!("{}/api/{path}", space.unwrap_or_default()));
        // Each of the two wants to see its own, and does not mind the other's.
        Request::new(method, &url).header("kbn-xsrf", "true").header("osd-xsrf", "true")
    }

    /// Refuses what a newer server has exported, before anything is sent.
    pub(crate) fn is_new_enough(&self, objects: &[Value]) -> Result<()> {
        let numbers =
            |version: &str| version.split('.').map_while(|it| it.parse::<u32>().ok()).collect::<Vec<_>>();
        let made = objects.iter().map(|it| text(it, "coreMigrationVersion")).max_by_key(|it| numbers(it));
        let Some(made) = made.filter(|it| !it.is_empty()) else { return Ok(()) };
        let status: Value = self.site.ask(&self.request("GET", "status"))?;
        let here = text(&status["version"], "number");
        if numbers(made) <= numbers(here) || here.is_empty() {
            return Ok(());
        }
        let why = format!("the objects are from version {made}, but the server is {here}");
        Err(Error::invalid(format!("asking {}", self.site.at("")), why).hint(NEWER))
    }

    /// What an export brings; none if an object that was asked for is not there.
    pub(crate) fn export(&self, question: &Value) -> Result<Option<Vec<Value>>> {
        let request =
            self.request("POST", "saved_objects/_export").header("content-type", "application/json");
        let request = request.body(question.to_string());
        let text = self.site.patiently(&request, |answer| {
            if answer.status() != 400 {
                return answer.error_for_status()?.text(EXPORT_BYTES).map(Some);
            }
            let told: Value = answer.json(EXPORT_BYTES)?;
            let is_missing = list(&told["attributes"]["objects"]).any(|it| it["error"]["statusCode"] == 404);
            let text = text(&told, "message").to_owned();
            if is_missing {
                Ok(None)
            } else {
                Err(http_client::Error::Status { status: 400, retry_after: None, text })
            }
        })?;
        let Some(text) = text else { return Ok(None) };
        let lines = text.lines().filter(|line| !line.trim().is_empty()).map(serde_json::from_str::<Value>);
        let objects = lines.map(|line| match line {
            Ok(object) if object.is_object() => Ok(object),
            _ => Err(Error::invalid(format!("asking {}", request.url()), "the answer is not an export")),
        });
        objects.collect::<Result<_>>().map(Some)
    }

    /// Lists all objects of a type in the space.
    pub(crate) fn list(&self, kind: &str) -> Result<Vec<Value>> {
        match self.export(&json!({"type": [kind], "excludeExportDetails": true})) {
            // The server has no such type.
            Err(error) if error.to_string().contains("non-exportable type") => Ok(Vec::new()),
            objects => Ok(objects?.unwrap_or_default()),
        }
    }

    /// Imports objects over those that exist, and returns the server's report.
    pub(crate) fn import(&self, objects: &[&Value]) -> Result<Value> {
        let lines: String = objects.iter().map(|object| format!("{}\n", packed(object))).collect();
        let border = files::sha256_hex(lines.as_bytes());
        let body = format!(
            "--{border}\r\ncontent-disposition: form-data; name=\"file\"; filename=\"objects.ndjson\"\r\n\
             content-type: application/ndjson\r\n\r\n{lines}\r\n--{border}--\r\n"
        );
        let request = self
            .request("POST", "saved_objects/_import?overwrite=true")
            .header("content-type", &format!("multipart/form-data; boundary={border}"));
        self.site.ask(&request.body(body)).map_err(hinted)
    }

    pub(crate) fn find(&self, name: &str) -> Result<Option<Value>> {
        let (kind, id) = name.split_once('/').unwrap_or_default();
        let question = json!({"objects": [{"type": kind, "id": id}], "excludeExportDetails": true});
        Ok(self.export(&question)?.and_then(|mut found| found.pop()).map(unpacked))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<()> {
        let request = self.request("DELETE", &format!("saved_objects/{}", percent_encode(name, "/")));
        self.site.patiently(&request, |answer| match answer.status() {
            404 => Ok(()),
            _ => answer.error_for_status().map(drop),
        })
    }
}

fn hinted(error: Error) -> Error {
    if error.to_string().contains("more recent version of") {
        return error.hint(NEWER);
    }
    error
}
