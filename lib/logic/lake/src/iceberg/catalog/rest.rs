//! The Iceberg REST catalog. The server checks a commit's requirements, and writes the metadata file.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use fault::{FailureReason, Fault};
use http_client::{Client, Request, percent_encode};
use iceberg_spec::{TableMetadata, Update};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::{Backend, MAX_METADATA_BYTES, Version};
use crate::iceberg::{Error, Result, corrupt, unsupported};

/// The connection settings of a REST catalog.
pub struct RestOptions {
    /// The URL without `/v1`. Its query may set `warehouse`, `scope` and `oauth2-server-uri`.
    pub url: String,
    /// The login; `None` if the catalog needs none.
    pub login: Option<RestLogin>,
    /// The TLS and proxy settings.
    pub http: http_client::Options,
    /// The time limit for one request.
    pub request_timeout: Duration,
    /// The retry policy for requests that change nothing.
    pub retry: process::Retry,
}

/// A login to a REST catalog.
pub enum RestLogin {
    /// A bearer token.
    Token(String),
    /// `CLIENT_ID:SECRET`, which the OAuth client credentials grant exchanges for tokens.
    ClientCredentials(String),
}

pub(super) struct Rest {
    options: RestOptions,
    client: Client,
    /// The query parameters of the catalog's URL.
    settings: BTreeMap<String, String>,
    /// `URL/v1`, followed by the server's prefix once that is known.
    base_url: String,
    token_url: String,
    namespace: Vec<String>,
    access_token: Mutex<Option<String>>,
}

impl Rest {
    pub(super) fn connect(options: RestOptions, namespace: &str) -> Result<Self> {
        let (url, query) = options.url.split_once('?').unwrap_or((&options.url, ""));
        let pairs = query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let settings: BTreeMap<_, _> = pairs
            .map(|(name, value)| {
                (name.to_owned(), percent_decode_str(value).decode_utf8_lossy().into_owned())
            })
            .collect();
        if let Some(name) =
            settings.keys().find(|name| !["warehouse", "scope", "oauth2-server-uri"].contains(&name.as_str()))
        {
            let reason = format!("the catalog's URL has the unknown parameter {name}");
            return Err(unsupported(reason).hint("there are: warehouse, scope, oauth2-server-uri").into());
        }
        let base_url = format!("{}/v1", url.trim_end_matches('/').trim_end_matches("/v1"));
        let mut rest = Self {
            client: Client::new(&options.http).map_err(|error| request_failure(&base_url, &error))?,
            token_url: settings
                .get("oauth2-server-uri")
                .cloned()
                .unwrap_or(format!("{base_url}/oauth/tokens")),
            namespace: namespace.split('.').map(str::to_owned).collect(),
            access_token: Mutex::default(),
            base_url,
            settings,
            options,
        };
        let warehouse =
            rest.settings.get("warehouse").map(|name| format!("?warehouse={}", percent_encode(name, "")));
        let Some(config) = rest.get(&format!("config{}", warehouse.unwrap_or_default()))? else {
            return Err(unsupported(format!("{}/config: no such catalog or warehouse", rest.base_url)).into());
        };
        let prefix = config["overrides"]["prefix"].as_str().or(config["defaults"]["prefix"].as_str());
        if let Some(prefix) = prefix.filter(|prefix| !prefix.is_empty()) {
            rest.base_url = format!("{}/{}", rest.base_url, prefix.trim_matches('/'));
        }
        Ok(rest)
    }

    fn tables_path(&self) -> String {
        format!("namespaces/{}/tables", percent_encode(&self.namespace.join("\x1f"), ""))
    }

    fn table_path(&self, name: &str) -> String {
        format!("{}/{}", self.tables_path(), percent_encode(name, ""))
    }

    /// Fetches a resource, with retries. Returns `None` if it does not exist.
    fn get(&self, path: &str) -> Result<Option<Value>> {
        let url = format!("{}/{path}", self.base_url);
        self.options.retry.clone().run(|| self.send(&Request::get(&url), 404))
    }

    /// Posts a request once. Returns `None` for a conflict.
    fn post(&self, path: &str, body: &Value) -> Result<Option<Value>> {
        self.send(&Request::post_json(&format!("{}/{path}", self.base_url), body.to_string()), 409)
    }

    /// Sends a request with the login. Returns `None` if the response has `expected_status`.
    fn send(&self, request: &Request, expected_status: u16) -> Result<Option<Value>> {
        let mut response = self.exchange(&self.authorized(request, false)?);
        let is_expired = matches!(response, Err(http_client::Error::Status { status: 401 | 419, .. }));
        if is_expired && matches!(self.options.login, Some(RestLogin::ClientCredentials(_))) {
            response = self.exchange(&self.authorized(request, true)?);
        }
        match response {
            Ok(body) => Ok(Some(body)),
            Err(http_client::Error::Status { status, .. }) if status == expected_status => Ok(None),
            Err(error) => Err(request_failure(request.url(), &error)),
        }
    }

    fn exchange(&self, request: &Request) -> http_client::Result<Value> {
        let response = self.client.send(request, Instant::now() + self.options.request_timeout)?;
        let (status, retry_after) = (response.status(), response.retry_after());
        if (200..300).contains(&status) {
            return response.json(MAX_METADATA_BYTES);
        }
        let body: Value = response.json(1 << 20).unwrap_or_default();
        let message = body["error"]["message"].as_str().or(body["error"].as_str()).unwrap_or_default();
        let text = message.chars().filter(|c| !c.is_control()).take(500).collect();
        Err(http_client::Error::Status { status, retry_after, text })
    }

    fn authorized(&self, request: &Request, must_renew: bool) -> Result<Request> {
        let token = match &self.options.login {
            None => return Ok(request.clone()),
            Some(RestLogin::Token(token)) => token.clone(),
            Some(RestLogin::ClientCredentials(credentials)) => {
                let mut cached = self.access_token.lock().unwrap_or_else(PoisonError::into_inner);
                match cached.as_ref().filter(|_| !must_renew) {
                    Some(token) => token.clone(),
                    None => cached.insert(self.request_token(credentials)?).clone(),
                }
            }
        };
        Ok(request.clone().header("authorization", &format!("Bearer {token}")))
    }

    fn request_token(&self, credentials: &str) -> Result<String> {
        let (client_id, secret) = credentials
            .split_once(':')
            .ok_or_else(|| unsupported("the catalog's credential is not CLIENT_ID:SECRET"))?;
        let scope = self.settings.get("scope").map_or("catalog", String::as_str);
        let [client_id, secret, scope] = [client_id, secret, scope].map(|value| percent_encode(value, ""));
        let request = Request::new("POST", &self.token_url)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!(
                "grant_type=client_credentials&client_id={client_id}&client_secret={secret}&scope={scope}"
            ));
        let response = self.exchange(&request).map_err(|error| request_failure(&self.token_url, &error))?;
        let token = response["access_token"].as_str().map(str::to_owned);
        token.ok_or_else(|| corrupt(&self.token_url, "the response has no access_token"))
    }
}

fn request_failure(url: &str, error: &http_client::Error) -> Error {
    let failure = FailureReason::new("catalog", error.kind(), format!("{url}: {error}"));
    let hint = match error {
        http_client::Error::Status { status: 401 | 403, .. } => {
            Some("check --catalog-token or --catalog-credential".to_owned())
        }
        _ => error.hint(),
    };
    Error::Failed(FailureReason { hint, ..failure })
}

fn parse_version(name: &str, mut response: Value) -> Result<Version> {
    let metadata = TableMetadata::from_json(response["metadata"].take())
        .map_err(|error| corrupt(&format!("the catalog's metadata of {name}"), error))?;
    let metadata_location = response["metadata-location"].as_str().unwrap_or_default().to_owned();
    Ok(Version { metadata, metadata_location, token: Value::Null })
}

impl Backend for Rest {
    fn list(&self) -> Result<Vec<String>> {
        let (mut query, mut names) = (String::new(), Vec::new());
        while let Some(page) = self.get(&format!("{}{query}", self.tables_path()))? {
            let identifiers = page["identifiers"].as_array().into_iter().flatten();
            names.extend(identifiers.filter_map(|table| table["name"].as_str()).map(str::to_owned));
            let token = page["next-page-token"].as_str().filter(|token| !token.is_empty());
            match token.map(|token| format!("?pageToken={}", percent_encode(token, ""))) {
                Some(next_query) if next_query != query => query = next_query,
                _ => break,
            }
        }
        Ok(names)
    }

    fn load(&self, name: &str) -> Result<Option<Version>> {
        self.get(&self.table_path(name))?.map(|response| parse_version(name, response)).transpose()
    }

    fn manages_metadata(&self) -> bool {
        true
    }

    fn create(&self, name: &str, metadata: &TableMetadata) -> Result<()> {
        let mut request = json!({
            "name": name, "schema": metadata.schema(), "partition-spec": metadata.default_spec(),
            "properties": metadata.properties,
        });
        request["properties"]["format-version"] = "2".into();
        if !metadata.location.is_empty() {
            request["location"] = metadata.location.clone().into();
        }
        let tables_path = self.tables_path();
        let has_namespace = self.get(tables_path.trim_end_matches("/tables"))?.is_some();
        // Both requests can be repeated: the second one is a conflict.
        self.options.retry.clone().run(|| {
            if !has_namespace {
                self.post("namespaces", &json!({"namespace": self.namespace, "properties": {}}))?;
            }
            self.post(&tables_path, &request).map(drop)
        })
    }

    fn commit(&self, name: &str, base: &Version, updates: &[Update]) -> Result<Option<Version>> {
        let request = json!({
            "identifier": {"namespace": self.namespace, "name": name},
            "requirements": base.metadata.requirements(),
            "updates": updates,
        });
        self.post(&self.table_path(name), &request)?.map(|response| parse_version(name, response)).transpose()
    }
}
