//! The REST API of a schema registry.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fault::{FailureReason, Fault, FaultKind};
use http_client::{Client, Options, Request, percent_encode};
use process::{Retry, StopSignal};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::protobuf;

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const MAX_RESPONSE_BYTES: u64 = 16 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of schemas that one schema may need, and the maximum length of a chain of them.
pub(crate) const MAX_REFERENCES: usize = 200;

/// The error codes for a subject, a version and a schema that do not exist.
const NOT_FOUND_CODES: [u32; 3] = [40401, 40402, 40403];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum SchemaType {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// A schema as the registry sends and receives it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaText {
    pub(crate) schema: String,
    /// Absent for Avro, as registries before Confluent Platform 5.5 require.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) schema_type: Option<SchemaType>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) references: Option<Vec<Reference>>,
}

/// The use of one schema by another.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Reference {
    /// The name of the Avro type, or the path of the Protobuf import.
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i64,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Version {
    pub(crate) id: u32,
    #[serde(rename = "version")]
    pub(crate) number: i64,
    #[serde(flatten)]
    pub(crate) text: SchemaText,
}

#[derive(Deserialize)]
struct Registration {
    id: u32,
}

#[derive(Default, Deserialize)]
struct ErrorBody {
    error_code: u32,
    #[serde(default)]
    message: String,
}

#[derive(Debug)]
pub(crate) enum Codec {
    Avro(typed_json::avro::Schema),
    Protobuf(protobuf::Schema),
    Json,
}

impl Codec {
    /// Compiles a schema. `references` has the name and the text of each one that it needs, each before its users.
    pub(crate) fn compile(
        schema_type: SchemaType,
        text: &str,
        references: &[(String, String)],
    ) -> Result<Self, String> {
        let references = references.iter().map(|(name, text)| (name.as_str(), text.as_str()));
        match schema_type {
            SchemaType::Avro => {
                let texts: Vec<&str> = references.map(|(_, text)| text).collect();
                typed_json::avro::Schema::parse(text, &texts)
                    .map(Self::Avro)
                    .map_err(|error| error.to_string())
            }
            SchemaType::Protobuf => protobuf::Schema::parse(text, &references.collect::<Vec<_>>())
                .map(Self::Protobuf)
                .map_err(|error| error.to_string()),
            SchemaType::Json => Ok(Self::Json),
        }
    }
}

/// A client of a registry. It retries a request after transient errors, until its timeout.
#[derive(Clone, Debug)]
pub struct Registry {
    client: Client,
    /// The first server, for which requests are built.
    url: String,
    timeout: Duration,
    stop: Arc<StopSignal>,
}

impl Registry {
    /// Creates a client for the servers in `options`. It sends no request yet.
    ///
    /// # Errors
    /// Fails if a certificate or a key is invalid.
    pub fn new(options: &Options, timeout: Duration, stop: &Arc<StopSignal>) -> http_client::Result<Self> {
        let url = options.servers.first().cloned().unwrap_or_default();
        Ok(Self { client: Client::new(options)?.with_stop(stop), url, timeout, stop: Arc::clone(stop) })
    }

    /// Returns the schema with this ID, or `None` if the registry says that it has none.
    pub(crate) fn schema_by_id(&self, id: u32) -> Result<Option<SchemaText>, FailureReason> {
        self.find(&format!("/schemas/ids/{id}"), None)
    }

    pub(crate) fn latest(&self, subject: &str) -> Result<Option<Version>, FailureReason> {
        self.find(&format!("/subjects/{}/versions/latest", percent_encode(subject, "")), None)
    }

    pub(crate) fn look_up(&self, subject: &str, text: &SchemaText) -> Result<Option<Version>, FailureReason> {
        self.find(&format!("/subjects/{}", percent_encode(subject, "")), Some(text))
    }

    /// Adds a schema to a subject, unless it has it, and returns its ID.
    pub(crate) fn register(&self, subject: &str, text: &SchemaText) -> Result<u32, FailureReason> {
        let registration =
            self.find(&format!("/subjects/{}/versions", percent_encode(subject, "")), Some(text))?;
        let absent = || {
            FailureReason::invalid("absent", format!("the registry lacks a schema that {subject} refers to"))
        };
        registration.map(|Registration { id }| id).ok_or_else(absent)
    }

    pub(crate) fn compile(&self, id: u32, text: &SchemaText) -> Result<Codec, FailureReason> {
        let schema_type = text.schema_type.unwrap_or_default();
        let mut references = Vec::new();
        if schema_type != SchemaType::Json {
            self.fetch_references(text, &mut HashSet::new(), &mut references)?;
        }
        Codec::compile(schema_type, &text.schema, &references).map_err(|reason| {
            FailureReason::invalid("schema", format!("schema {id} of {}: {reason}", self.url))
        })
    }

    fn fetch_references(
        &self,
        text: &SchemaText,
        seen: &mut HashSet<Reference>,
        references: &mut Vec<(String, String)>,
    ) -> Result<(), FailureReason> {
        for reference @ Reference { name, subject, version } in text.references.iter().flatten() {
            if !seen.insert(reference.clone()) {
                continue;
            }
            if seen.len() > MAX_REFERENCES {
                return Err(FailureReason::invalid(
                    "schema",
                    format!("a schema has more than {MAX_REFERENCES} references"),
                ));
            }

            // Old messages need their schemas even after a soft deletion.
            let path = format!("/subjects/{}/versions/{version}?deleted=true", percent_encode(subject, ""));
            let referenced: SchemaText = self.find(&path, None)?.ok_or_else(|| {
                FailureReason::invalid(
                    "absent",
                    format!("a schema needs version {version} of {subject}, which {} lacks", self.url),
                )
            })?;
            self.fetch_references(&referenced, seen, references)?;
            references.push((name.clone(), referenced.schema));
        }

        Ok(())
    }

    /// Sends a GET request, or a POST request with `body`. Both are idempotent.
    fn find<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&SchemaText>,
    ) -> Result<Option<T>, FailureReason> {
        let url = format!("{}{path}", self.url);
        let request = match body {
            None => Request::get(&url),
            Some(body) => Request::new("POST", &url)
                .header("content-type", CONTENT_TYPE)
                .body(serde_json::to_vec(body).unwrap_or_default()),
        };
        let request = request.header("accept", &format!("{CONTENT_TYPE}, application/json"));

        let retry = Retry::new(Duration::from_millis(200), Duration::from_secs(5))
            .stop(&*self.stop)
            .timeout(self.timeout);

        // The outer error is a failed request, which may be retried. The inner one is the status and body with which
        // the registry reports that something is not found (404), incompatible (409) or invalid (422).
        let result = retry.run(|| {
            let response = self.client.send(&request, Instant::now() + REQUEST_TIMEOUT.min(self.timeout))?;
            let status = response.status();
            if !matches!(status, 404 | 409 | 422) {
                return response.error_for_status()?.json(MAX_RESPONSE_BYTES).map(Ok);
            }
            // A proxy or another server also answers 404, and says nothing about the schema.
            let body: ErrorBody =
                serde_json::from_slice(&response.bytes(MAX_RESPONSE_BYTES)?).unwrap_or_default();
            Ok(Err((status, body)))
        });

        let failure = |code, kind, cause: &dyn std::fmt::Display| {
            FailureReason::new(code, kind, format!("asking {url}: {cause}"))
        };

        match result {
            Ok(Ok(found)) => Ok(Some(found)),
            Ok(Err((404, body))) if NOT_FOUND_CODES.contains(&body.error_code) => Ok(None),
            Ok(Err((404, _))) => Err(failure(
                "status",
                FaultKind::Invalid,
                &"it answered 404, but not as a schema registry does",
            )
            .hint("check the URL; that of Apicurio ends with /apis/ccompat/v6 or v7")),
            Ok(Err((status, body))) => {
                let message: String =
                    body.message.chars().take(600).map(|c| if c.is_control() { ' ' } else { c }).collect();
                let problem = if status == 409 {
                    "the schema is not compatible with the subject"
                } else {
                    "the schema is refused"
                };
                Err(failure("refused", FaultKind::Invalid, &format!("{problem}: {message}")))
            }
            Err(error @ http_client::Error::Status { status: 401 | 403, .. }) => {
                Err(failure("auth", FaultKind::Invalid, &error)
                    .hint("log in with --registry-user and --registry-password, or with --registry-token"))
            }
            Err(error @ http_client::Error::Tls { code: "certificate", .. }) => {
                Err(failure(error.code(), error.kind(), &error)
                    .hint("name the registry's CA with --registry-ca-file"))
            }
            Err(error) => {
                Err(FailureReason { hint: error.hint(), ..failure(error.code(), error.kind(), &error) })
            }
        }
    }
}
