//! The connection to a REST catalog: its configuration, the login, and requests.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use fault::{FailureReason, Fault};
use http_client::{Client, Request, percent_encode};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::credentials::Settings;
use crate::iceberg::catalog::backend::MAX_METADATA_BYTES;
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

pub(super) struct Session {
    pub(super) options: RestOptions,
    client: Client,
    /// The server's defaults, the query parameters of the catalog's URL, and the server's overrides.
    pub(super) settings: Settings,
    /// `URL/v1`, followed by the server's prefix once that is known.
    base_url: String,
    token_url: String,
    access_token: Mutex<Option<String>>,
}

fn api_url(url: &str) -> String {
    format!("{}/v1", url.trim_end_matches('/').trim_end_matches("/v1"))
}

impl Session {
    pub(super) fn connect(options: RestOptions) -> Result<Self> {
        let (url, query) = options.url.split_once('?').unwrap_or((&options.url, ""));
        let pairs = query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let settings: Settings = pairs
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

        let base_url = api_url(url);
        let mut rest = Self {
            client: Client::new(&options.http).map_err(|error| request_failure(&base_url, &error))?,
            token_url: settings
                .get("oauth2-server-uri")
                .cloned()
                .unwrap_or(format!("{base_url}/oauth/tokens")),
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
        rest.configure(&config)?;
        Ok(rest)
    }

    /// Applies the response of `/config`. The client's secret stays with the token server that the user has named.
    fn configure(&mut self, config: &Value) -> Result<()> {
        let layer = |name: &str| {
            let entries = config[name].as_object().into_iter().flatten();
            entries
                .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
                .collect::<Settings>()
        };
        let overrides = layer("overrides");

        if let Some(uri) = overrides.get("uri").filter(|uri| !uri.is_empty()) {
            let is_plain = |url: &str| url.starts_with("http://");
            if !(uri.starts_with("https://") || is_plain(uri) && is_plain(&self.base_url)) {
                return Err(
                    unsupported(format!("the catalog refers to {uri}, which is not an HTTPS URL")).into()
                );
            }
            self.base_url = api_url(uri);
        }

        self.settings = layer("defaults")
            .into_iter()
            .chain(std::mem::take(&mut self.settings))
            .chain(overrides)
            .collect();
        if let Some(prefix) = self.settings.get("prefix").filter(|prefix| !prefix.is_empty()) {
            self.base_url = format!("{}/{}", self.base_url, prefix.trim_matches('/'));
        }
        Ok(())
    }

    /// Fetches a resource, with retries. Returns `None` if it does not exist.
    pub(super) fn get(&self, path: &str) -> Result<Option<Value>> {
        self.get_with(path, &[])
    }

    pub(super) fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> Result<Option<Value>> {
        let request = Request::get(&format!("{}/{path}", self.base_url));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        self.options.retry.clone().run(|| self.send(&request, None, 404))
    }

    /// Posts a request once, with the token of its table if there is one. Returns `None` for a conflict.
    pub(super) fn post(&self, path: &str, body: &Value, token: Option<&str>) -> Result<Option<Value>> {
        self.send(&Request::post_json(&format!("{}/{path}", self.base_url), body.to_string()), token, 409)
    }

    pub(super) fn delete(&self, path: &str) -> Result<()> {
        let request = Request::new("DELETE", &format!("{}/{path}", self.base_url));
        self.options.retry.clone().run(|| self.send(&request, None, 404)).map(drop)
    }

    /// Sends a request with `token`, or else the login. Returns `None` if the response has `expected_status`.
    fn send(&self, request: &Request, token: Option<&str>, expected_status: u16) -> Result<Option<Value>> {
        let headers =
            self.settings.iter().filter_map(|(key, value)| Some((key.strip_prefix("header.")?, value)));
        let request = headers.fold(request.clone(), |request, (name, value)| request.header(name, value));
        let mut response = self.exchange(&match token {
            Some(token) => with_token(&request, token),
            None => self.authorized(&request, false)?,
        });
        let is_expired = matches!(response, Err(http_client::Error::Status { status: 401 | 419, .. }));
        if is_expired && matches!(self.options.login, Some(RestLogin::ClientCredentials(_))) {
            response = self.exchange(&self.authorized(&request, true)?);
        }

        match response {
            Ok(body) => Ok(Some(body)),
            Err(http_client::Error::Status { status, .. }) if status == expected_status => Ok(None),
            Err(error) => Err(request_failure(request.url(), &error)),
        }
    }

    fn exchange(&self, request: &Request) -> http_client::Result<Value> {
        let response = self.client.send(request, Instant::now() + self.options.request_timeout)?;
        let status = response.status();
        let retry_after = response.retry_after();
        if status == 204 {
            return Ok(Value::Null);
        }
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
            None => {
                return Ok(self
                    .settings
                    .get("token")
                    .map_or_else(|| request.clone(), |token| with_token(request, token)));
            }
            Some(RestLogin::Token(token)) => token.clone(),
            Some(RestLogin::ClientCredentials(credentials)) => {
                let mut cached = self.access_token.lock().unwrap_or_else(PoisonError::into_inner);
                match cached.as_ref().filter(|_| !must_renew) {
                    Some(token) => token.clone(),
                    None => cached.insert(self.request_token(credentials)?).clone(),
                }
            }
        };
        Ok(with_token(request, &token))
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

fn with_token(request: &Request, token: &str) -> Request {
    request.clone().header("authorization", &format!("Bearer {token}"))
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
