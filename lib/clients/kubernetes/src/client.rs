//! Requests to the API server: reads, writes, pagination, and retries.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use http_client::{Request, Response, percent_encode};
use kube_client::core::{ListMeta, Status};
use process::{Retry, StopSignal};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::transport::Transport;
use crate::{Config, Error, Result, Version, WatchStream};

/// The size limit for a response, far above any single object or list page.
const MAX_BODY_BYTES: u64 = 64 << 20;
/// The size limit for an error response or a list of health checks.
const MAX_STATUS_BYTES: u64 = 256 << 10;
/// The number of objects requested per list page.
const PAGE_SIZE: usize = 500;
/// Ends a list that never finishes. Far above what any cluster needs.
const MAX_PAGES: usize = 1000;
/// The number of attempts for a throttled request, or a read whose connection is lost.
const MAX_ATTEMPTS: u32 = 4;
/// A request is not retried if the server's `Retry-After` is longer than this.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(5);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A client for one API server. It reuses connections between calls.
#[derive(Clone, Debug)]
pub struct Client {
    http: Transport,
    server: String,
    max_attempts: u32,
}

/// The response of a health endpoint such as `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// Whether the endpoint reported success (status 200).
    pub ok: bool,
    /// The HTTP status.
    pub status: u16,
    /// The names of checks that passed.
    pub passed_checks: Vec<String>,
    /// The names of checks that failed.
    pub failed_checks: Vec<String>,
}

impl Health {
    /// Parses `?verbose` output, which has one line per check: `[+]NAME ok` or `[-]NAME failed: …`.
    pub(crate) fn parse(status: u16, text: &str) -> Self {
        let check_names = |prefix: &str| {
            let lines = text.lines().filter_map(|line| line.trim().strip_prefix(prefix));
            lines.filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
        };
        Self {
            ok: status == 200,
            status,
            passed_checks: check_names("[+]"),
            failed_checks: check_names("[-]"),
        }
    }
}

impl Client {
    /// Creates a client for the server of a kubeconfig.
    ///
    /// # Errors
    /// Fails if the certificates or the key cannot be used.
    pub fn new(config: &Config) -> Result<Self> {
        let http = Transport::new(config)?;
        Ok(Self { http, server: config.url.clone(), max_attempts: MAX_ATTEMPTS })
    }

    /// Returns a client whose calls are aborted when a stop is requested.
    #[must_use]
    pub fn stopped_by(&self, stop: &Arc<StopSignal>) -> Self {
        Self { http: self.http.with_stop(stop), ..self.clone() }
    }

    /// Returns a client that reports a throttled request or a lost connection instead of retrying.
    #[must_use]
    pub fn without_retries(self) -> Self {
        Self { max_attempts: 1, ..self }
    }

    /// Sleeps until the deadline, and meanwhile drops the kept connections that the server closes.
    pub fn idle_until(&self, deadline: Instant) {
        self.http.idle_until(deadline);
    }

    /// Returns the base URL of the requests.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Gets one object. Like client-go, it retries if the connection is lost, as when an API server restarts.
    ///
    /// # Errors
    /// Fails if the object does not exist, or the server returns an error or does not respond by the
    /// deadline.
    pub fn get<T: DeserializeOwned>(&self, path: &str, deadline: Instant) -> Result<T> {
        let mut retry =
            Retry::new(RECONNECT_DELAY, MAX_RETRY_AFTER).max_attempts(self.max_attempts).deadline(deadline);
        loop {
            let response = self.send(&self.request("GET", path), deadline, true);
            match response.and_then(|response| Ok(response.json(MAX_BODY_BYTES)?)) {
                Err(Error::Http(http_client::Error::Connection { .. })) if retry.wait(None).is_ok() => {}
                result => return result,
            }
        }
    }

    /// Gets a page of metrics in the Prometheus text format.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn metrics(&self, path: &str, deadline: Instant) -> Result<String> {
        Ok(self
            .send(&Request::get(&format!("{}{path}", self.server)), deadline, true)?
            .text(MAX_BODY_BYTES)?)
    }

    /// Lists objects across all pages. `query` may be empty or hold selectors, such as
    /// `fieldSelector=spec.nodeName%3Dcp1`.
    ///
    /// # Errors
    /// Fails if the server returns an error or the list is not complete by the deadline.
    pub fn list<T: DeserializeOwned>(&self, path: &str, query: &str, deadline: Instant) -> Result<Vec<T>> {
        let mut objects = Vec::new();
        self.for_each(path, query, deadline, |object| objects.push(object)).map(|()| objects)
    }

    /// Passes on each object of a list, and keeps only one page of them in memory. `query` is as for [`Client::list`].
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn for_each<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &str,
        deadline: Instant,
        mut on_object: impl FnMut(T),
    ) -> Result<()> {
        let mut continue_token = String::new();
        for _ in 0..MAX_PAGES {
            let continue_param = if continue_token.is_empty() {
                String::new()
            } else {
                format!("&continue={}", percent_encode(&continue_token, ""))
            };

            let selectors = if query.is_empty() { String::new() } else { format!("&{query}") };
            let page: ListPage<T> =
                self.get(&format!("{path}?limit={PAGE_SIZE}{selectors}{continue_param}"), deadline)?;
            page.items.into_iter().flatten().for_each(&mut on_object);
            continue_token = page.metadata.continue_.unwrap_or_default();
            if continue_token.is_empty() {
                return Ok(());
            }
        }

        Err(http_client::Error::InvalidBody("a list without end".to_owned()).into())
    }

    /// Watches a list for changes after the resource version `version`. `query` is as for [`Client::list`].
    ///
    /// # Errors
    /// As [`Client::get`]. An expired resource version fails either here or as the first event.
    pub fn watch<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &str,
        version: &str,
        deadline: Instant,
    ) -> Result<WatchStream<T>> {
        let path = format!("{path}?watch=1&resourceVersion={}&{query}", percent_encode(version, ""));
        Ok(WatchStream::new(self.send(&self.request("GET", &path), deadline, true)?))
    }

    /// Returns the server's version.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn version(&self, deadline: Instant) -> Result<Version> {
        self.get("/version", deadline)
    }

    /// Returns the server's time to the second, or `None` if the response has no `Date` header.
    ///
    /// # Errors
    /// Fails if the server does not respond by the deadline.
    pub fn server_time(&self, deadline: Instant) -> Result<Option<SystemTime>> {
        Ok(self.http.send(&self.request("GET", "/version"), deadline)?.date())
    }

    /// Queries a health endpoint such as `/readyz`. An unhealthy server is a result, not an error.
    ///
    /// # Errors
    /// Fails if the server denies the request or does not respond by the deadline.
    pub fn health(&self, path: &str, deadline: Instant) -> Result<Health> {
        let response = self.http.send(&self.request("GET", &format!("{path}?verbose")), deadline)?;
        let status = response.status();
        if status != 200 && status != 500 {
            return Err(api_error(response));
        }
        Ok(Health::parse(status, &response.text(MAX_STATUS_BYTES)?))
    }

    /// Applies a JSON merge patch (RFC 7396) to an object.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn patch<T: DeserializeOwned>(&self, path: &str, patch: &Value, deadline: Instant) -> Result<T> {
        let request = self.request("PATCH", path).header("content-type", "application/merge-patch+json");
        Ok(self.send(&request.body(patch.to_string()), deadline, true)?.json(MAX_BODY_BYTES)?)
    }

    /// Creates an object. The server responds with 409 if the name is taken.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn create(&self, path: &str, object: &Value, deadline: Instant) -> Result<()> {
        self.post(path, object, deadline).map(drop)
    }

    /// Creates an object, and returns it as the server has stored it, after defaults and admission webhooks.
    ///
    /// # Errors
    /// As [`Client::create`].
    pub fn create_returning(&self, path: &str, object: &Value, deadline: Instant) -> Result<Value> {
        Ok(self.post(path, object, deadline)?.json(MAX_BODY_BYTES)?)
    }

    fn post(&self, path: &str, object: &Value, deadline: Instant) -> Result<Response> {
        let request = self.request("POST", path).header("content-type", "application/json");
        self.send(&request.body(object.to_string()), deadline, true)
    }

    /// Evicts a pod. If a disruption budget forbids that at the moment, the error's code is `budget`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn evict(&self, pod: &crate::Pod, grace_period_secs: Option<u32>, deadline: Instant) -> Result<()> {
        let body = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.metadata.name, "namespace": pod.metadata.namespace},
            "deleteOptions": delete_options(&pod.metadata.uid, grace_period_secs),
        });
        let path = format!("{}/eviction", pod.path());
        let request = self.request("POST", &path).header("content-type", "application/json");
        // A 429 is not retried here: the caller decides when to try the eviction again.
        self.send(&request.body(body.to_string()), deadline, false).map(drop)
    }

    /// Deletes the object only if it has this UID, so that a replacement with the same name is safe.
    ///
    /// # Errors
    /// As [`Client::get`]; 409 if the object has another UID.
    pub fn delete(
        &self,
        path: &str,
        uid: &str,
        grace_period_secs: Option<u32>,
        deadline: Instant,
    ) -> Result<()> {
        let request = self.request("DELETE", path).header("content-type", "application/json");
        self.send(&request.body(delete_options(uid, grace_period_secs).to_string()), deadline, true).map(drop)
    }

    fn request(&self, method: &str, path: &str) -> Request {
        Request::new(method, &format!("{}{path}", self.server)).header("accept", "application/json")
    }

    /// Sends a request and returns a successful response. A 429 is safe to retry, because the server has not
    /// processed the request. With `retries_throttled` it is retried here, if the server names a short delay.
    fn send(&self, request: &Request, deadline: Instant, retries_throttled: bool) -> Result<Response> {
        let mut retry =
            Retry::new(Duration::ZERO, MAX_RETRY_AFTER).max_attempts(self.max_attempts).deadline(deadline);
        loop {
            let response = self.http.send(request, deadline)?;
            if (200..300).contains(&response.status()) {
                return Ok(response);
            }
            match api_error(response) {
                Error::Api { status: 429, retry_after: Some(wait), is_blocked_by_budget: false, .. }
                    if retries_throttled
                        && wait <= MAX_RETRY_AFTER
                        && retry.wait(Some(wait + jitter(wait))).is_ok() => {}
                error => return Err(error),
            }
        }
    }
}

/// Returns a random delay of up to a quarter of `wait`, so that throttled clients do not all retry at once.
fn jitter(wait: Duration) -> Duration {
    let random_permille = getrandom::u32().unwrap_or_default() % 1_000;
    wait / 4 * random_permille / 1_000
}

fn delete_options(uid: &str, grace_period_secs: Option<u32>) -> Value {
    let mut options = json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": uid}});
    if let Some(seconds) = grace_period_secs {
        options["gracePeriodSeconds"] = seconds.into();
    }
    options
}

/// Converts an error response to an [`Error`] that carries the server's reason and message.
fn api_error(response: Response) -> Error {
    let status = response.status();
    let retry_after = response.retry_after();
    let body = response.bytes(MAX_STATUS_BYTES).unwrap_or_default();
    let api_status: Status = serde_json::from_slice(&body).unwrap_or_default();
    let message = if api_status.message.is_empty() {
        String::from_utf8_lossy(&body).chars().take(200).collect()
    } else {
        api_status.message
    };

    // Only the cause names the budget.
    let mut causes = api_status.details.iter().flat_map(|details| &details.causes);
    let budget_cause = causes.find(|cause| cause.reason == "DisruptionBudget");
    let message = format!("{message} {}", budget_cause.map_or("", |cause| &cause.message));
    let message: String = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let message = message.chars().filter(|c| !c.is_control()).take(1000).collect();
    let is_blocked_by_budget = budget_cause.is_some();
    let retry_seconds = api_status.details.map(|details| details.retry_after_seconds).filter(|&n| n > 0);

    Error::Api {
        status,
        reason: api_status.reason,
        message,
        is_blocked_by_budget,
        retry_after: retry_after.or(retry_seconds.map(|seconds| Duration::from_secs(seconds.into()))),
    }
}

#[derive(Deserialize)]
struct ListPage<T> {
    #[serde(default)]
    metadata: ListMeta,
    /// The Go server sometimes writes null for an empty list.
    #[serde(deserialize_with = "Option::deserialize", bound = "T: Deserialize<'de>")]
    items: Option<Vec<T>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_passed_and_failed_health_checks() {
        let readyz_output =
            "[+]ping ok\n[-]etcd failed: reason withheld\n[+]etcd-readiness ok\nreadyz check failed\n";
        let health = Health::parse(500, readyz_output);
        assert!(!health.ok);
        assert_eq!(health.failed_checks, ["etcd"]);
        assert_eq!(health.passed_checks, ["ping", "etcd-readiness"]);
    }

    #[test]
    fn list_items_may_be_null_but_not_missing() {
        let parse = serde_json::from_str::<ListPage<crate::Node>>;
        assert!(parse(r#"{"metadata": {}, "items": null}"#).is_ok_and(|page| page.items.is_none()));
        assert!(parse("{}").is_err());
    }

    #[test]
    fn delete_options_have_a_uid_precondition() {
        let options = delete_options("17", Some(0));
        assert_eq!(options["preconditions"]["uid"], "17");
        assert_eq!(options["gracePeriodSeconds"], 0);
        assert!(super::delete_options("17", None).get("gracePeriodSeconds").is_none());
    }
}
