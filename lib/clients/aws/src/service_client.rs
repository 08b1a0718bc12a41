//! A client for one AWS service, with retries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use process::{Retry, StopSignal};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{ApiError, ErrorClass, Options, Partition, Service};

type ApiResult<T> = std::result::Result<T, ApiError>;

/// The initial and the maximum delay between retries.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// The timeout for STS. A firewall that drops requests to STS delays each apply by this time.
const STS_TIMEOUT: Duration = Duration::from_secs(5);

/// A client for one AWS service. It retries transient errors, with exponential backoff or after the delay
/// that the service requests, up to `--tries` attempts and until the deadline.
pub struct ServiceClient {
    service: Service,
    sts_options: StsOptions,
    max_attempts: u32,
    stop: Arc<StopSignal>,
    deadline: Instant,
}

/// The source of the settings for STS, which are resolved only if the account is asked for.
pub type StsOptions = Box<dyn Fn() -> Option<Options> + Send + Sync>;

impl std::fmt::Debug for ServiceClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("ServiceClient").field("service", &self.service).finish_non_exhaustive()
    }
}

impl ServiceClient {
    /// Creates a client that sends a request at most `max_attempts` times, and none after the deadline or a stop.
    pub fn new(
        service: Service,
        sts_options: StsOptions,
        max_attempts: u32,
        stop: &Arc<StopSignal>,
        deadline: Instant,
    ) -> Self {
        Self { service, sts_options, max_attempts, stop: Arc::clone(stop), deadline }
    }

    /// Returns the region, endpoint and credentials in use.
    pub fn options(&self) -> &Options {
        self.service.options()
    }

    /// Returns the endpoint in lower case; `None` if it belongs to AWS, as a VPC or FIPS endpoint does.
    pub fn custom_endpoint(&self) -> Option<String> {
        let url = self.options().endpoint.as_ref()?.trim_end_matches('/').to_ascii_lowercase();
        let default_port = if url.starts_with("https:") { ":443" } else { ":80" };
        let url = url.trim_suffix(default_port);
        if Partition::is_aws_url(url) { None } else { Some(url.to_owned()) }
    }

    /// Returns the ID of the credentials' account; `None` if STS does not respond, as in a VPC without an STS
    /// endpoint.
    pub fn account_id(&self) -> Option<String> {
        let options = (self.sts_options)()?;
        // Credentials for another server are not sent to AWS.
        if options.endpoint.is_none() && self.custom_endpoint().is_some() {
            return None;
        }

        let sts = Service::new(crate::STS, options).ok()?.with_timeout(STS_TIMEOUT);
        let is_throttled = |error: &ApiError| error.class == ErrorClass::Throttled;
        let identity =
            self.request_retry().run_if(is_throttled, || sts.call("GetCallerIdentity", &Value::Null));
        let account =
            identity.and_then(|identity| crate::parse_field("GetCallerIdentity", &identity, "Account"));
        account.inspect_err(|error| fault::log::verbose(format!("asking STS for the account: {error}"))).ok()
    }

    /// Calls an idempotent operation, with retries. See [`Service::call`] for the request format.
    ///
    /// # Errors
    /// Fails if the service returns an error, or does not respond in time.
    pub fn call(&mut self, operation: &str, body: &Value) -> ApiResult<Value> {
        self.call_with_retries(operation, body, |error| error.retry_reason().is_some())
    }

    /// Like [`ServiceClient::call`], but returns one required field of the response.
    pub fn fetch<T: DeserializeOwned>(&mut self, operation: &str, body: &Value, field: &str) -> ApiResult<T> {
        crate::parse_field(operation, &self.call(operation, body)?, field)
    }

    /// Calls an operation that is not idempotent. Retries only after throttling, when the service has done
    /// nothing. After any other failure, the caller must check whether the operation took effect.
    ///
    /// # Errors
    /// As [`ServiceClient::call`].
    pub fn call_once(&mut self, operation: &str, body: &Value) -> ApiResult<Value> {
        self.call_with_retries(operation, body, |error| error.retry_reason() == Some("throttled"))
    }

    /// Calls a paginated operation, and returns the items of all pages; `list_field` names the list in each
    /// response.
    ///
    /// # Errors
    /// As [`ServiceClient::call`].
    pub fn call_paginated<T: DeserializeOwned>(
        &mut self,
        operation: &str,
        body: &Value,
        list_field: &str,
    ) -> ApiResult<Vec<T>> {
        let (response_token, request_token) = self.service.pagination_fields();
        let mut body = body.clone();
        let mut items = Vec::new();

        loop {
            let page = self.call(operation, &body)?;
            items.append(&mut crate::parse_optional_field(operation, &page, list_field)?);
            let next_token: String = crate::parse_optional_field(operation, &page, response_token)?;
            if next_token.is_empty() || body[request_token] == *next_token {
                return Ok(items);
            }
            body[request_token] = next_token.into();
        }
    }

    /// Sleeps for `delay`. Returns false if the deadline would pass first, or a stop is requested.
    pub fn wait(&self, delay: Duration) -> bool {
        delay < self.deadline.saturating_duration_since(Instant::now()) && !self.stop.sleep(delay)
    }

    /// Returns retries with these delays that end at the deadline or on a stop request.
    pub fn retry(&self, initial_delay: Duration, max_delay: Duration) -> Retry {
        Retry::new(initial_delay, max_delay).stop(Arc::clone(&self.stop)).deadline(self.deadline)
    }

    fn request_retry(&self) -> Retry {
        self.retry(RETRY_DELAYS.0, RETRY_DELAYS.1).max_attempts(self.max_attempts)
    }

    fn call_with_retries(
        &self,
        operation: &str,
        body: &Value,
        should_retry: impl Fn(&ApiError) -> bool,
    ) -> ApiResult<Value> {
        self.request_retry().run_if(should_retry, || self.service.call(operation, body)).map_err(
            |mut error| {
                if error.status == 0 {
                    error.message = format!("{}: {}", self.service.endpoint(), error.message);
                }
                error
            },
        )
    }
}
