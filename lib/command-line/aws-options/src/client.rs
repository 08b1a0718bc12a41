//! A client for one AWS service, with retries and credential refresh.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws::{Api, ApiError, CredentialChain, Options, Service};
use cli::{Context, Error, Result, RunContext};
use process::StopSignal;
use serde_json::Value;

use crate::{AwsArgs, non_empty_env, read_credentials_file};

/// The options for an account's services in one region. Credentials and region are found as the AWS CLI finds
/// them: in the environment, in ~/.aws, or from the role of a pod, container or instance.
#[derive(Clone, Debug, clap::Args)]
#[command(
    mut_arg("region", |arg| arg.help("AWS region [default: $AWS_REGION, ~/.aws/config, or that of the instance]")),
    mut_arg("credentials_file", |arg| arg.help(
        "Credentials file [default: credentials are found as by the AWS CLI]"
    ))
)]
pub struct AccountArgs {
    #[command(flatten)]
    aws: AwsArgs,
}

/// The initial and the maximum delay between retries.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// The timeout for STS. A firewall that drops requests to STS delays each apply by this time.
const STS_TIMEOUT: Duration = Duration::from_secs(5);

/// A client for one AWS service. It retries transient errors, with exponential backoff or after the delay
/// that the service requests, up to `--tries` attempts and until the deadline. It reloads expired credentials
/// once for each call.
#[derive(Debug)]
pub struct ServiceClient {
    account: AccountArgs,
    api: Api,
    options: Options,
    service: Service,
    stop: Arc<StopSignal>,
    deadline: Instant,
}

impl AccountArgs {
    /// Creates a client for a service, with the deadline and stop signal of `ctx`.
    ///
    /// # Errors
    /// Fails if no credentials or region are found, or a file cannot be read.
    pub fn client(&self, api: Api, ctx: &RunContext) -> Result<ServiceClient> {
        let (options, stop) = (self.options(api)?, Arc::clone(&ctx.stop));
        let service = Service::new(api, options.clone())
            .map_err(|reason| Error::invalid("reading arguments", reason))?;
        Ok(ServiceClient { account: self.clone(), api, options, service, stop, deadline: ctx.deadline })
    }

    fn endpoint(&self, api: Api) -> Option<String> {
        let endpoint = self
            .aws
            .endpoint
            .clone()
            .or_else(|| non_empty_env(&format!("AWS_ENDPOINT_URL_{}", api.env_suffix)));
        endpoint.or_else(|| non_empty_env("AWS_ENDPOINT_URL"))
    }

    fn options(&self, api: Api) -> Result<Options> {
        const ERROR_CONTEXT: &str = "looking for credentials";
        let trust = self.aws.trust()?;
        let credential_chain = CredentialChain { env: &non_empty_env, trust: trust.clone() };
        let credentials = match &self.aws.credentials_file {
            Some(path) => read_credentials_file(
                path,
                &non_empty_env("AWS_PROFILE").unwrap_or_else(|| "default".to_owned()),
            )?,
            None => credential_chain.credentials().context(ERROR_CONTEXT)?.ok_or_else(|| {
                Error::invalid(ERROR_CONTEXT, "none found").hint(
                    "AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or a role for this machine",
                )
            })?,
        };
        let region = match &self.aws.region {
            Some(region) => Some(region.clone()),
            None => credential_chain.region().context("looking for the region")?,
        };
        let region = region.ok_or_else(|| {
            Error::invalid("looking for the region", "no region given").hint("--region NAME, or AWS_REGION")
        })?;
        let (endpoint, request_timeout) = (self.endpoint(api), self.aws.request_timeout.into());
        Ok(Options { endpoint, trust, request_timeout, ..Options::new(credentials, &region) })
    }
}

impl ServiceClient {
    /// Returns the region, endpoint and credentials in use.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the endpoint in lower case; `None` if it belongs to AWS, as a VPC or FIPS endpoint does.
    pub fn custom_endpoint(&self) -> Option<String> {
        let url = self.options.endpoint.as_ref()?.trim_end_matches('/').to_ascii_lowercase();
        let default_port = if url.starts_with("https:") { ":443" } else { ":80" };
        let url = url.strip_suffix(default_port).unwrap_or(&url);
        let is_aws =
            [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"].iter().any(|suffix| url.ends_with(suffix));
        (!is_aws).then(|| url.to_owned())
    }

    /// Returns the ID of the credentials' account; `None` if STS does not respond, as in a VPC without an STS
    /// endpoint.
    pub fn account_id(&self) -> Option<String> {
        let endpoint = self.account.endpoint(aws::STS);
        // Credentials for another server are not sent to AWS.
        if endpoint.is_none() && self.custom_endpoint().is_some() {
            return None;
        }
        let request_timeout = self.options.request_timeout.min(STS_TIMEOUT);
        let sts =
            Service::new(aws::STS, Options { endpoint, request_timeout, ..self.options.clone() }).ok()?;
        for attempt_number in 1..=self.account.aws.tries {
            match sts.call("GetCallerIdentity", &Value::Null) {
                Ok(identity) => return identity["Account"].as_str().map(str::to_owned),
                Err(error)
                    if error.class == aws::ErrorClass::Throttled
                        && self.wait(process::backoff_delay(
                            RETRY_DELAYS.0,
                            RETRY_DELAYS.1,
                            attempt_number,
                        )) => {}
                Err(error) => {
                    cli::verbose(format!("asking STS for the account: {error}"));
                    break;
                }
            }
        }
        None
    }

    /// Calls an idempotent operation, with retries. See [`Service::call`] for the request format.
    ///
    /// # Errors
    /// Fails if the service returns an error, or does not respond in time.
    pub fn call(&mut self, operation: &str, body: &Value) -> std::result::Result<Value, ApiError> {
        self.call_with_retries(operation, body, |error| error.retry_reason().is_some())
    }

    /// Calls an operation that is not idempotent. Retries only after throttling, when the service has done
    /// nothing. After any other failure, the caller must check whether the operation took effect.
    ///
    /// # Errors
    /// As [`ServiceClient::call`].
    pub fn call_once(&mut self, operation: &str, body: &Value) -> std::result::Result<Value, ApiError> {
        self.call_with_retries(operation, body, |error| error.retry_reason() == Some("throttled"))
    }

    /// Calls a paginated operation, and returns the items of all pages; `list_field` names the list in each
    /// response.
    ///
    /// # Errors
    /// As [`ServiceClient::call`].
    pub fn call_paginated(
        &mut self,
        operation: &str,
        body: &Value,
        list_field: &str,
    ) -> std::result::Result<Vec<Value>, ApiError> {
        let (response_token, request_token) = self.service.pagination_fields();
        let (mut body, mut items) = (body.clone(), Vec::new());
        loop {
            let mut page = self.call(operation, &body)?;
            if let Value::Array(page_items) = page[list_field].take() {
                items.extend(page_items);
            }
            match page[response_token].take() {
                Value::String(next_token) if !next_token.is_empty() && body[request_token] != *next_token => {
                    body[request_token] = next_token.into();
                }
                _ => return Ok(items),
            }
        }
    }

    /// Sleeps for `delay`. Returns false if the deadline would pass first, or a stop is requested.
    pub fn wait(&self, delay: Duration) -> bool {
        delay < self.deadline.saturating_duration_since(Instant::now()) && !self.stop.sleep(delay)
    }

    fn call_with_retries(
        &mut self,
        operation: &str,
        body: &Value,
        should_retry: impl Fn(&ApiError) -> bool,
    ) -> std::result::Result<Value, ApiError> {
        let (mut attempts, mut has_refreshed) = (0, false);
        loop {
            let mut error = match self.service.call(operation, body) {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if error.is_expired()
                && !has_refreshed
                && let Ok(options) = self.account.options(self.api)
                && let Ok(service) = Service::new(self.api, options.clone())
            {
                (self.options, self.service, has_refreshed) = (options, service, true);
                continue;
            }
            attempts += 1;
            let delay = error
                .retry_after
                .unwrap_or_else(|| process::backoff_delay(RETRY_DELAYS.0, RETRY_DELAYS.1, attempts));
            if attempts >= self.account.aws.tries || !should_retry(&error) || !self.wait(delay) {
                if error.status == 0 {
                    error.message = format!("{}: {}", self.service.endpoint(), error.message);
                }
                return Err(error);
            }
        }
    }
}
