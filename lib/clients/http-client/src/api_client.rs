//! An HTTP client for one API, with timeouts, retries and failover.

use std::sync::Arc;
use std::time::{Duration, Instant};

use fault::{Context, Error, Result};
use fault::{Fault, FaultKind};
use process::{Retry, StopSignal};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Client, Options, Request, Response};

/// The largest JSON response body that is accepted.
const MAX_RESPONSE_BYTES: u64 = 64 << 20;
/// The initial and the maximum delay between retries.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// A client for one server's API, created by [`ServerArgs::client`](crate::ServerArgs::client).
#[derive(Clone, Debug)]
pub struct ApiClient {
    client: Client,
    stop: Arc<StopSignal>,
    /// The first server, for which requests are built.
    url: String,
    /// All servers, for messages.
    all_urls: String,
    request_timeout: Duration,
    max_attempts: u32,
    deadline: Instant,
}

/// The limits of an [`ApiClient`]'s requests.
#[derive(Clone, Copy, Debug)]
pub struct RequestLimits {
    /// The time for one attempt.
    pub timeout: Duration,
    /// The most attempts of one request.
    pub max_attempts: u32,
    /// The time by which all requests must have ended.
    pub deadline: Instant,
}

impl ApiClient {
    /// Creates a client that fails over between the servers of `options`.
    ///
    /// # Errors
    /// Fails if a certificate is invalid.
    pub fn new(options: &Options, limits: RequestLimits, stop: &Arc<StopSignal>) -> Result<Self> {
        let all_urls = options.servers.join(",");
        let client = Client::new(options).context(format!("asking {all_urls}"))?;

        Ok(Self {
            client: client.with_stop(stop),
            stop: Arc::clone(stop),
            url: options.servers.first().cloned().unwrap_or_default(),
            all_urls,
            request_timeout: limits.timeout,
            max_attempts: limits.max_attempts,
            deadline: limits.deadline,
        })
    }

    /// Sends a GET request and parses the JSON response. `path` starts with a slash.
    ///
    /// # Errors
    /// Fails if the request does; the error names the URL and the server's response.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.query(&Request::get(&self.url_of(path)))
    }

    /// Sends a read-only request, such as a search with a body, and parses the JSON response.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn query<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        self.send_with_retries(request, |response| response.error_for_status()?.json(MAX_RESPONSE_BYTES))
    }

    /// Like [`ApiClient::get`], but returns `None` for status 404.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let request = Request::get(&self.url_of(path));
        self.send_with_retries(&request, |response| match response.status() {
            404 => Ok(None),
            _ => response.error_for_status()?.json(MAX_RESPONSE_BYTES).map(Some),
        })
    }

    /// Creates or replaces the resource at `path` with a PUT request.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn put(&self, path: &str, content: &Value) -> Result<()> {
        let request = Request::new("PUT", &self.url_of(path)).header("content-type", "application/json");
        self.send(&request.body(content.to_string()))
    }

    /// Deletes the resource at `path`. Status 404 counts as success.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn delete(&self, path: &str) -> Result<()> {
        self.send_with_retries(&Request::new("DELETE", &self.url_of(path)), |response| {
            match response.status() {
                404 => Ok(()),
                _ => response.error_for_status().map(drop),
            }
        })
    }

    /// Sends an idempotent request, with retries, and discards the response body.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn send(&self, request: &Request) -> Result<()> {
        self.send_with_retries(request, |response| response.error_for_status().map(drop))
    }

    /// Sends a request that is not idempotent, without retries, and passes the response to `read`. It
    /// goes to another server only if it cannot have arrived.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn send_once<T>(
        &self,
        request: &Request,
        read: impl FnOnce(Response) -> crate::Result<T>,
    ) -> Result<T> {
        self.client.send(request, self.request_deadline()).and_then(read).context(self.error_context(request))
    }

    /// Sends a GET request for a long response, without retries. `--request-timeout` limits the time between
    /// two chunks, not the whole transfer.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn stream<T>(&self, path: &str, read: impl FnOnce(Response) -> crate::Result<T>) -> Result<T> {
        let request = Request::get(&self.url_of(path)).stall_timeout(self.request_timeout);
        self.client.send(&request, self.deadline).and_then(read).context(self.error_context(&request))
    }

    /// Returns a copy of the client whose deadline is no later than `deadline`.
    #[must_use]
    pub fn with_deadline(&self, deadline: Instant) -> Self {
        Self { deadline: deadline.min(self.deadline), ..self.clone() }
    }

    /// Returns the full URL of a path on this server.
    pub fn url_of(&self, path: &str) -> String {
        format!("{}{path}", self.url)
    }

    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + self.request_timeout)
    }

    /// Sends an idempotent request and passes the response to `read`. Retries transient errors with
    /// exponential backoff, or after the server's `Retry-After`.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn send_with_retries<T>(
        &self,
        request: &Request,
        read: impl FnMut(Response) -> crate::Result<T>,
    ) -> Result<T> {
        self.send_while(request, read, |_| true)
    }

    /// Sends a request that must not be processed twice, such as one that advances a cursor, and parses the JSON
    /// response. Retries only if the request did not arrive, or the server turned it away as overloaded.
    ///
    /// # Errors
    /// As [`ApiClient::get`].
    pub fn query_at_most_once<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        self.send_while(
            request,
            |response| response.error_for_status()?.json(MAX_RESPONSE_BYTES),
            |error| {
                !error.may_have_arrived() || matches!(error, crate::Error::Status { status: 429 | 503, .. })
            },
        )
    }

    /// Sends a request, and retries those transient errors that `can_repeat` accepts.
    fn send_while<T>(
        &self,
        request: &Request,
        mut read: impl FnMut(Response) -> crate::Result<T>,
        can_repeat: impl Fn(&crate::Error) -> bool,
    ) -> Result<T> {
        let retry = Retry::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1).stop(&*self.stop);
        let result = retry.max_attempts(self.max_attempts).deadline(self.deadline).run_if(
            |error: &crate::Error| error.kind() == FaultKind::Unavailable && can_repeat(error),
            || self.client.send(request, self.request_deadline()).and_then(&mut read),
        );
        result.context(self.error_context(request)).map_err(with_hint)
    }

    fn error_context(&self, request: &Request) -> String {
        format!("asking {}", request.url().replacen(&self.url, &self.all_urls, 1))
    }
}

/// Adds a hint to a rejected login.
fn with_hint(error: Error) -> Error {
    if error.http_status() == Some(401) {
        return error.hint("log in with --user and --password, or with --token");
    }
    error
}
