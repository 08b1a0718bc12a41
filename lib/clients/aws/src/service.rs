//! Signs and sends a single API call, and decodes the response.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http_client::{Client, percent_encode};
use process::StopSignal;
use serde_json::{Map, Value};
use url::Url;

use crate::api::{Api, Protocol};
use crate::error::ErrorHeaders;
use crate::{ApiError, Credentials, CredentialsProvider, EndpointVariant, UnsignedRequest, query_protocol};

/// The size limit of a response. A page of Athena has up to 1,000 rows.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;

/// The connection settings of a service.
#[derive(Clone, Debug)]
pub struct Options {
    /// The source of the credentials that sign requests.
    pub credentials: Arc<CredentialsProvider>,
    /// The AWS region, such as `eu-west-1`.
    pub region: String,
    /// Overrides the default AWS endpoint: `https://HOST[:PORT][/PATH]`.
    pub endpoint: Option<String>,
    /// The choice among the default endpoints.
    pub variant: EndpointVariant,
    /// The TLS and proxy settings.
    pub http: http_client::Options,
    /// The timeout of one call.
    pub request_timeout: Duration,
}

impl Options {
    /// Creates options for the default endpoint, with a timeout of 30 seconds.
    pub fn new(credentials: CredentialsProvider, region: &str) -> Self {
        Self {
            credentials: Arc::new(credentials),
            region: region.to_owned(),
            endpoint: None,
            variant: EndpointVariant::default(),
            http: http_client::Options::default(),
            request_timeout: Duration::from_secs(30),
        }
    }

    /// Returns the URL of a service, without a final slash.
    ///
    /// # Errors
    /// Fails if the endpoint or the region is invalid.
    pub fn endpoint_url(&self, api: Api) -> Result<String, String> {
        let Some(endpoint) = &self.endpoint else {
            if !self.region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
                return Err("expected a region such as eu-west-1".to_owned());
            }
            return Ok(api.default_endpoint(&self.region, self.variant));
        };

        let is_server =
            |url: &Url| ["http", "https"].contains(&url.scheme()) && !endpoint.contains(['@', '?', '#']);
        let url =
            Url::parse(endpoint).ok().filter(is_server).ok_or("a server must be https://HOST[:PORT]")?;

        // The signature covers the host as it is sent: in lower case, and without a default port.
        Ok(url.as_str().trim_end_matches('/').to_owned())
    }
}

/// A client for one AWS service.
#[derive(Clone, Debug)]
pub struct Service {
    api: Api,
    options: Options,
    client: Client,
    endpoint: String,
}

impl Service {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// Fails if the endpoint URL or the CA certificates are invalid.
    pub fn new(api: Api, options: Options) -> Result<Self, String> {
        let endpoint = options.endpoint_url(api)?;
        let client = Client::new(&options.http).map_err(|error| error.to_string())?;
        Ok(Self { api, options, client, endpoint })
    }

    /// Returns a client whose calls fail once shutdown is requested.
    #[must_use]
    pub fn with_stop(&self, stop: &Arc<StopSignal>) -> Self {
        Self { client: self.client.with_stop(stop), ..self.clone() }
    }

    /// Returns a client whose calls take at most `timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let mut service = self.clone();
        service.options.request_timeout = self.options.request_timeout.min(timeout);
        service
    }

    /// Calls an operation: `ListTables`, or `PUT /CreateImage` for a REST service. It is sent again only if
    /// the service rejects the credentials, after they were reloaded.
    ///
    /// `body` uses the field names of the wire format. In an XML response, numbers and booleans are strings.
    ///
    /// # Errors
    /// Fails if the service returns an error or does not respond, or the credentials cannot be renewed.
    pub fn call(&self, operation: &str, body: &Value) -> Result<Value, ApiError> {
        let request = EncodedRequest::new(&self.api.protocol, operation, body);
        let send = |credentials: &Credentials| self.send(&request, credentials);
        self.options.credentials.with_renewal(ApiError::rejects_credentials, send)?
    }

    /// Returns the connection settings.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the endpoint URL, such as `https://HOST`.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the field names of the pagination token: in a response, and in the next request.
    pub fn pagination_fields(&self) -> (&'static str, &'static str) {
        self.api.pagination_fields()
    }

    fn send(&self, call: &EncodedRequest, credentials: &Credentials) -> Result<Value, ApiError> {
        let headers: Vec<_> = call.headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let separator = if call.query.is_empty() { "" } else { "?" };
        let request = UnsignedRequest {
            service: self.api.signing_name,
            method: call.method,
            url: &format!("{}{}{separator}{}", self.endpoint, call.path, call.query),
            headers: &headers,
            body: call.body.clone().into(),
        };

        let request = request.sign(credentials, &self.options.region)?;
        let response = self.client.send(&request, Instant::now() + self.options.request_timeout)?;
        let status = response.status();
        let error_headers = ErrorHeaders::new(&response);
        let response_bytes = response.bytes(MAX_RESPONSE_BYTES)?;
        if !(200..300).contains(&status) {
            return Err(error_headers.into_error(&response_bytes, credentials.session_token().is_some()));
        }

        let body = match self.api.protocol {
            Protocol::Query { .. } => {
                query_protocol::decode_response(&String::from_utf8_lossy(&response_bytes))
            }
            _ if response_bytes.is_empty() => Some(Value::Null),
            _ => serde_json::from_slice(&response_bytes).ok(),
        };
        body.ok_or_else(|| ApiError::network("unexpected answer"))
    }
}

/// An HTTP request in a service's protocol, before signing.
struct EncodedRequest<'a> {
    method: &'a str,
    /// The percent-encoded path.
    path: String,
    /// The percent-encoded query string, with sorted parameters.
    query: String,
    headers: Vec<(&'static str, String)>,
    body: String,
}

impl<'a> EncodedRequest<'a> {
    fn new(protocol: &Protocol, operation: &'a str, body: &Value) -> Self {
        let post_request = |content_type: &str, body| {
            let headers = vec![("content-type", content_type.to_owned())];
            Self { method: "POST", path: "/".to_owned(), query: String::new(), headers, body }
        };

        match protocol {
            Protocol::Json { target_prefix, content_type } => {
                let mut call = post_request(content_type, body.to_string());
                call.headers.push(("x-amz-target", format!("{target_prefix}.{operation}")));
                call
            }
            Protocol::Query { version, list_infix } => {
                let form = query_protocol::encode_request(operation, version, list_infix, body);
                post_request("application/x-www-form-urlencoded; charset=utf-8", form)
            }
            Protocol::Rest => {
                let (method, path) = operation.split_once(' ').unwrap_or(("POST", operation));
                let path = path.to_owned();
                match (method, body) {
                    // GET and DELETE have no body, so their parameters go into the query string.
                    ("GET" | "DELETE", Value::Object(fields)) => {
                        let query = query_string(fields);
                        Self { method, path, query, headers: Vec::new(), body: String::new() }
                    }
                    _ => Self { method, path, ..post_request("application/json", body.to_string()) },
                }
            }
        }
    }
}

fn query_string(fields: &Map<String, Value>) -> String {
    let mut query_pairs = Vec::new();
    for (name, value) in fields {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        query_pairs.extend(values.iter().map(|value| {
            let value_text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            format!("{}={}", percent_encode(name, ""), percent_encode(&value_text, ""))
        }));
    }
    query_pairs.sort();
    query_pairs.join("&")
}
