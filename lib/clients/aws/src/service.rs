//! One call.

use std::time::{Duration, Instant, SystemTime};

use http_client::{Client, Request, Trust, percent_encode};
use serde_json::{Map, Value};

use crate::api::{Api, Protocol};
use crate::{Credentials, Refusal, Signing, form};

/// The longest answer.
const ANSWER_BYTES: u64 = 64 << 20;

/// How a service is reached.
#[derive(Clone, Debug)]
pub struct Options {
    /// Who asks.
    pub credentials: Credentials,
    /// The region.
    pub region: String,
    /// The server, if it is not Amazon's: `https://HOST:PORT`.
    pub endpoint: Option<String>,
    /// Whose certificates are believed.
    pub trust: Trust,
    /// How long one call may take.
    pub attempt: Duration,
}

impl Options {
    /// Amazon's own server, 30 seconds a call.
    pub fn new(credentials: Credentials, region: &str) -> Self {
        let (region, trust) = (region.to_owned(), Trust::default());
        Self { credentials, region, endpoint: None, trust, attempt: Duration::from_secs(30) }
    }
}

/// A service.
#[derive(Debug)]
pub struct Service {
    api: Api,
    options: Options,
    client: Client,
    server: String,
    host: String,
}

impl Service {
    /// One that is reached so.
    ///
    /// # Errors
    /// Tells what is wrong with the server's name or the certificates.
    pub fn new(api: Api, options: Options) -> Result<Self, String> {
        let server = options.endpoint.clone().unwrap_or_else(|| api.server(&options.region));
        let server = server.trim_end_matches('/').to_owned();
        let host = server.strip_prefix("https://").or_else(|| server.strip_prefix("http://"));
        let host = host.filter(|host| !host.is_empty() && !host.contains(['/', '@', '?', '#']));
        let host = host.ok_or("a server must be https://HOST[:PORT]")?.to_owned();
        let trusting =
            http_client::Options { trust: options.trust.clone(), ..http_client::Options::default() };
        let client = Client::new(&trusting).map_err(|error| error.to_string())?;
        Ok(Self { api, options, client, server, host })
    }

    /// Calls an operation once: `ListTables`, or `PUT /CreateImage` where services have paths. Names in
    /// `body` are those on the wire. An answer in XML has texts in the place of numbers and booleans.
    ///
    /// # Errors
    /// Fails if the answer is no, or none.
    pub fn call(&self, operation: &str, body: &Value) -> Result<Value, Refusal> {
        self.send(&Call::new(&self.api.protocol, operation, body), Some(&self.options.credentials))
    }

    /// The same without a signature, for who has yet to become somebody.
    ///
    /// # Errors
    /// As [`Service::call`].
    pub(crate) fn call_as_nobody(&self, operation: &str, body: &Value) -> Result<Value, Refusal> {
        self.send(&Call::new(&self.api.protocol, operation, body), None)
    }

    /// Where it is: `https://HOST`.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Where a page names the next one, and where the next call does.
    pub fn page(&self) -> (&'static str, &'static str) {
        self.api.page()
    }

    fn send(&self, call: &Call, credentials: Option<&Credentials>) -> Result<Value, Refusal> {
        let special: Vec<_> = call.headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let signing = Signing {
            service: self.api.name,
            method: call.method,
            host: &self.host,
            // All but S3 have it encoded twice.
            path: &percent_encode(&call.path, "/"),
            query: &call.query,
            body: call.body.as_bytes(),
            headers: &special,
        };
        let region = self.api.signed(&self.options.region);
        let signed = credentials.map(|credentials| signing.headers(credentials, region, SystemTime::now()));
        let signed = signed.iter().flatten().map(|(name, value)| (*name, &**value));
        let query = if call.query.is_empty() { String::new() } else { format!("?{}", call.query) };
        let mut request = Request::new(call.method, &format!("{}{}{query}", self.server, call.path));
        for (name, value) in special.iter().copied().chain(signed) {
            request = request.header(name, value);
        }
        let until = Instant::now() + self.options.attempt;
        let answer = self.client.send(&request.body(call.body.clone()), until)?;
        let (status, asked, date) = (answer.status(), answer.retry_after(), answer.date());
        let kind = answer.header("x-amzn-errortype").map(str::to_owned);
        let answer = answer.bytes(ANSWER_BYTES)?;
        if (200..300).contains(&status) {
            let answer = match self.api.protocol {
                Protocol::Query { .. } => form::read(&String::from_utf8_lossy(&answer)),
                _ if answer.is_empty() => Some(Value::Null),
                _ => serde_json::from_slice(&answer).ok(),
            };
            return answer.ok_or_else(|| Refusal::network("unexpected answer"));
        }
        let mut answer = serde_json::from_slice(&answer)
            .ok()
            .or_else(|| form::refusal(&String::from_utf8_lossy(&answer)))
            .unwrap_or_default();
        if let (Some(kind), Value::Object(answer)) = (kind, &mut answer) {
            answer.entry("__type").or_insert_with(|| kind.split(':').next().unwrap_or_default().into());
        }
        Err(Refusal::of(status, answer, asked).by_the_clock(date, SystemTime::now()))
    }
}

/// What is sent.
struct Call<'a> {
    method: &'a str,
    /// Encoded.
    path: String,
    /// Encoded and in order.
    query: String,
    headers: Vec<(&'static str, String)>,
    body: String,
}

impl<'a> Call<'a> {
    fn new(protocol: &Protocol, operation: &'a str, body: &Value) -> Self {
        let post = |content: &str, body| {
            let headers = vec![("content-type", content.to_owned())];
            Self { method: "POST", path: "/".to_owned(), query: String::new(), headers, body }
        };
        match protocol {
            Protocol::Json { target, content } => {
                let mut call = post(content, body.to_string());
                call.headers.push(("x-amz-target", format!("{target}.{operation}")));
                call
            }
            Protocol::Query { version, member } => {
                let form = form::write(operation, version, member, body);
                post("application/x-www-form-urlencoded; charset=utf-8", form)
            }
            Protocol::Rest => {
                let (method, path) = operation.split_once(' ').unwrap_or(("POST", operation));
                let path = path.to_owned();
                match (method, body) {
                    // These have no body: what is asked stands in the address.
                    ("GET" | "DELETE", Value::Object(fields)) => {
                        let query = address(fields);
                        Self { method, path, query, headers: Vec::new(), body: String::new() }
                    }
                    _ => Self { method, path, ..post("application/json", body.to_string()) },
                }
            }
        }
    }
}

fn address(fields: &Map<String, Value>) -> String {
    let mut parts = Vec::new();
    for (name, value) in fields {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        parts.extend(values.iter().map(|value| {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            format!("{}={}", percent_encode(name, ""), percent_encode(&text, ""))
        }));
    }
    parts.sort();
    parts.join("&")
}
