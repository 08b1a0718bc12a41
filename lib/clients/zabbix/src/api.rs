//! A client for the JSON-RPC API of Zabbix 6.0 and later.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http_client::{Client, Options, Request};
use process::{Retry, StopSignal};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Error, Result};

const MAX_RESPONSE_BYTES: u64 = 256 << 20;
/// The initial and the maximum delay between retries.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// The timeouts and retry limit of API calls.
#[derive(Clone, Debug)]
pub struct RetryPolicy {
    /// The timeout of one request.
    pub request_timeout: Duration,
    /// The maximum number of attempts per query.
    pub max_attempts: u32,
    /// The deadline for all calls.
    pub deadline: Instant,
    /// Signals that a stop was requested.
    pub stop: Arc<StopSignal>,
}

/// An API client for one server. If it logged in with a password, it logs out when it is dropped.
#[derive(Debug)]
pub struct Api {
    client: Client,
    url: String,
    retry_policy: RetryPolicy,
    version: (u32, u32),
    token: Token,
}

enum Token {
    None,
    Api(String),
    Session(String),
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

#[derive(Deserialize)]
struct RpcResponse {
    result: Option<Value>,
    error: Option<RpcError>,
}

#[derive(Deserialize)]
struct RpcError {
    #[serde(default)]
    message: String,
    #[serde(default)]
    data: String,
}

impl Api {
    /// Queries the version of the front end at `url`, and logs in with a user and password, or else with the
    /// token.
    ///
    /// # Errors
    /// Fails if both are missing, or if the server does not respond, is older than 6.0, or rejects the login.
    pub fn open(
        url: &str,
        options: Options,
        login: Option<(String, String)>,
        token: Option<String>,
        retry_policy: RetryPolicy,
    ) -> Result<Self> {
        if login.is_none() && token.is_none() {
            return Err(Error::NoLogin);
        }

        // The way to send the token differs between Zabbix versions, so the HTTP client must not add it.
        let client = Client::new(&Options { token: None, ..options })?.with_stop(&retry_policy.stop);
        let url = format!("{url}/api_jsonrpc.php");
        let mut api = Self { client, url, retry_policy, version: (0, 0), token: Token::None };
        let version: String = api.query("apiinfo.version", &json!({}))?;
        let mut numbers = version.split('.').map_while(|part| part.parse().ok());
        api.version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
        if api.version < (6, 0) {
            return Err(Error::Rejected(format!("Zabbix {version}: only 6.0 and later are supported")));
        }

        api.token = match login {
            None => token.map_or(Token::None, Token::Api),
            Some((user, password)) => {
                Token::Session(api.query("user.login", &json!({"username": user, "password": password}))?)
            }
        };
        Ok(api)
    }

    /// Returns the server's major and minor version.
    pub fn version(&self) -> (u32, u32) {
        self.version
    }

    /// Whether template groups are separate from host groups (6.2 and later).
    pub fn has_template_groups(&self) -> bool {
        self.version >= (6, 2)
    }

    /// Calls a method that is safe to repeat, and retries it after transient errors.
    ///
    /// # Errors
    /// Fails if the server does not respond or returns an error, or if the result is not a `T`.
    pub fn query<T: DeserializeOwned>(&self, method: &str, params: &Value) -> Result<T> {
        let RetryPolicy { request_timeout, max_attempts, deadline, stop } = &self.retry_policy;
        let result = Retry::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1)
            .stop(&**stop)
            .max_attempts(*max_attempts)
            .deadline(*deadline)
            .run(|| self.call(method, params, Instant::now() + *request_timeout))?;
        decode_result(method, &result)
    }

    /// Calls a method that changes the server. It is never retried and may run until the deadline, because
    /// linking a host to large templates is slow.
    ///
    /// # Errors
    /// As [`Api::query`].
    pub fn mutate<T: DeserializeOwned>(&self, method: &str, params: &Value) -> Result<T> {
        decode_result(method, &self.call(method, params, self.retry_policy.deadline)?)
    }

    fn call(&self, method: &str, params: &Value, deadline: Instant) -> Result<Value> {
        let mut body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let mut request = Request::new("POST", &self.url).header("content-type", "application/json-rpc");
        if let Token::Api(token) | Token::Session(token) = &self.token {
            // 6.0 does not accept the `Authorization` header, and 7.2 does not accept the `auth` member.
            if self.version >= (6, 4) {
                request = request.header("authorization", &format!("Bearer {token}"));
            } else {
                body["auth"] = token.clone().into();
            }
        }

        let deadline = deadline.min(self.retry_policy.deadline);
        let response = self.client.send(&request.body(body.to_string()), deadline)?.error_for_status()?;
        let response: RpcResponse = response.json(MAX_RESPONSE_BYTES)?;

        match (response.result, response.error) {
            (_, Some(RpcError { message, data })) => {
                Err(Error::Rejected(if data.is_empty() { message } else { data }))
            }
            (Some(result), None) => Ok(result),
            (None, None) => Err(Error::MalformedResponse("neither a result nor an error".to_owned())),
        }
    }
}

fn decode_result<T: DeserializeOwned>(method: &str, result: &Value) -> Result<T> {
    http_client::decode(result).map_err(|reason| Error::UnexpectedResult(method.to_owned(), reason))
}

impl Drop for Api {
    fn drop(&mut self) {
        if matches!(self.token, Token::Session(_)) {
            // A failed logout is harmless: the session expires eventually.
            let _ = self.call("user.logout", &json!([]), Instant::now() + self.retry_policy.request_timeout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::{Fault, FaultKind};

    #[test]
    fn a_mistyped_result_names_the_method_and_the_field_and_counts_as_unavailable() {
        let error = decode_result::<Vec<RpcError>>("item.get", &json!([{"data": 1}])).err().unwrap();
        assert!(error.to_string().starts_with("unexpected response to item.get: data: invalid type"));
        assert_eq!(error.kind(), FaultKind::Unavailable);
    }
}
