//! Signs and sends a single API call, and decodes the response.

use std::time::{Duration, Instant, SystemTime};

use http_client::{Client, Request, Trust, percent_encode};
use serde_json::{Map, Value};

use crate::api::{Api, Protocol};
use crate::{ApiError, Credentials, SignableRequest, query_protocol};

const MAX_RESPONSE_BYTES: u64 = 64 << 20;

/// The connection settings of a [`Service`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The credentials that sign requests.
    pub credentials: Credentials,
    /// The AWS region, such as `eu-west-1`.
    pub region: String,
    /// Overrides the default AWS endpoint: `https://HOST:PORT`.
    pub endpoint: Option<String>,
    /// The CA certificates to trust.
    pub trust: Trust,
    /// The timeout of one call.
    pub request_timeout: Duration,
}

impl Options {
    /// Creates options for the default endpoint, with a timeout of 30 seconds.
    pub fn new(credentials: Credentials, region: &str) -> Self {
        let (region, trust) = (region.to_owned(), Trust::default());
        Self { credentials, region, endpoint: None, trust, request_timeout: Duration::from_secs(30) }
    }
}

/// A client for one AWS service.
#[derive(Debug)]
pub struct Service {
    api: Api,
    options: Options,
    client: Client,
    endpoint: String,
    host: String,
}

impl Service {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// Fails if the endpoint URL or the CA certificates are invalid.
    pub fn new(api: Api, options: Options) -> Result<Self, String> {
        let endpoint = options.endpoint.clone().unwrap_or_else(|| api.default_endpoint(&options.region));
        let endpoint = endpoint.trim_end_matches('/').to_owned();
        let host = endpoint.strip_prefix("https://").or_else(|| endpoint.strip_prefix("http://"));
        let host = host.filter(|host| !host.is_empty() && !host.contains(['/', '@', '?', '#']));
        let host = host.ok_or("a server must be https://HOST[:PORT]")?.to_owned();
        let http_options =
            http_client::Options { trust: options.trust.clone(), ..http_client::Options::default() };
        let client = Client::new(&http_options).map_err(|error| error.to_string())?;
        Ok(Self { api, options, client, endpoint, host })
    }

    /// Calls an operation without retries: `ListTables`, or `PUT /CreateImage` for a REST service.
    ///
    /// `body` uses the field names of the wire format. In an XML response, numbers and booleans are strings.
    ///
    /// # Errors
    /// Fails if the service returns an error or does not respond.
    pub fn call(&self, operation: &str, body: &Value) -> Result<Value, ApiError> {
        self.send(&EncodedRequest::new(&self.api.protocol, operation, body), Some(&self.options.credentials))
    }

    /// Calls an operation without a signature, for a caller that has no credentials yet.
    ///
    /// # Errors
    /// As [`Service::call`].
    pub(crate) fn call_unsigned(&self, operation: &str, body: &Value) -> Result<Value, ApiError> {
        self.send(&EncodedRequest::new(&self.api.protocol, operation, body), None)
    }

    /// Returns the endpoint URL, such as `https://HOST`.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the field names of the pagination token: in a response, and in the next request.
    pub fn pagination_fields(&self) -> (&'static str, &'static str) {
        self.api.pagination_fields()
    }

    fn send(&self, call: &EncodedRequest, credentials: Option<&Credentials>) -> Result<Value, ApiError> {
        let protocol_headers: Vec<_> = call.headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let signable_request = SignableRequest {
            service: self.api.signing_name,
            method: call.method,
            host: &self.host,
            // Every service except S3 signs the path percent-encoded twice.
            path: &percent_encode(&call.path, "/"),
            query: &call.query,
            body: call.body.as_bytes(),
            headers: &protocol_headers,
        };
        let region = self.api.signing_region(&self.options.region);
        let auth_headers =
            credentials.map(|credentials| signable_request.sign(credentials, region, SystemTime::now()));
        let auth_headers = auth_headers.iter().flatten().map(|(name, value)| (*name, &**value));
        let query = if call.query.is_empty() { String::new() } else { format!("?{}", call.query) };
        let mut request = Request::new(call.method, &format!("{}{}{query}", self.endpoint, call.path));
        for (name, value) in protocol_headers.iter().copied().chain(auth_headers) {
            request = request.header(name, value);
        }
        let deadline = Instant::now() + self.options.request_timeout;
        let response = self.client.send(&request.body(call.body.clone()), deadline)?;
        let (status, retry_after, date) = (response.status(), response.retry_after(), response.date());
        let error_type = response.header("x-amzn-errortype").map(str::to_owned);
        let response_bytes = response.bytes(MAX_RESPONSE_BYTES)?;
        if (200..300).contains(&status) {
            let body = match self.api.protocol {
                Protocol::Query { .. } => {
                    query_protocol::decode_response(&String::from_utf8_lossy(&response_bytes))
                }
                _ if response_bytes.is_empty() => Some(Value::Null),
                _ => serde_json::from_slice(&response_bytes).ok(),
            };
            return body.ok_or_else(|| ApiError::network("unexpected answer"));
        }
        let mut body = serde_json::from_slice(&response_bytes)
            .ok()
            .or_else(|| query_protocol::decode_error(&String::from_utf8_lossy(&response_bytes)))
            .unwrap_or_default();
        if let (Some(error_type), Value::Object(fields)) = (error_type, &mut body) {
            fields.entry("__type").or_insert_with(|| error_type.split(':').next().unwrap_or_default().into());
        }
        Err(ApiError::from_response(status, body, retry_after).detect_clock_skew(date, SystemTime::now()))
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
