//! A service that is asked, and asked again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws::{Api, ApiError, CredentialChain, Options, Service};
use cli::{Context, Error, Result, RunContext};
use process::StopSignal;
use serde_json::Value;

use crate::{Aws, of_file, set};

/// An account's services in a region. Who we are, and where, is found as Amazon's own tools do: the
/// environment, ~/.aws, the role of a pod, a container or an instance.
#[derive(Clone, Debug, clap::Args)]
#[command(
    mut_arg("region", |arg| arg.help("AWS region [default: $AWS_REGION, ~/.aws/config, or that of the instance]")),
    mut_arg("credentials_file", |arg| arg.help(
        "Credentials file [default: credentials are found as by the AWS CLI]"
    ))
)]
pub struct Account {
    #[command(flatten)]
    aws: Aws,
}

/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// A firewall that drops requests to STS delays each apply by this time.
const STS_TIMEOUT: Duration = Duration::from_secs(5);

/// One service. What may go better is tried again, with growing pauses or as the service asks, up to
/// `--tries` times and the end of the look; credentials that ran out are looked for again, once.
#[derive(Debug)]
pub struct Site {
    account: Account,
    api: Api,
    options: Options,
    service: Service,
    stop: Arc<StopSignal>,
    deadline: Instant,
}

impl Account {
    /// A service, to be asked until the look has to be over.
    ///
    /// # Errors
    /// Fails if nobody says who we are or which region is meant, or a file cannot be read.
    pub fn site(&self, api: Api, look: &RunContext) -> Result<Site> {
        let (options, stop) = (self.options(api)?, Arc::clone(&look.stop));
        let service =
            Service::new(api, options.clone()).map_err(|why| Error::invalid("reading arguments", why))?;
        Ok(Site { account: self.clone(), api, options, service, stop, deadline: look.deadline })
    }

    fn endpoint(&self, api: Api) -> Option<String> {
        let endpoint =
            self.aws.endpoint.clone().or_else(|| set(&format!("AWS_ENDPOINT_URL_{}", api.env_suffix)));
        endpoint.or_else(|| set("AWS_ENDPOINT_URL"))
    }

    fn options(&self, api: Api) -> Result<Options> {
        const LOOKING: &str = "looking for credentials";
        let trust = self.aws.trust()?;
        let finder = CredentialChain { env: &set, trust: trust.clone() };
        let credentials = match &self.aws.credentials_file {
            Some(path) => of_file(path, &set("AWS_PROFILE").unwrap_or_else(|| "default".to_owned()))?,
            None => finder.credentials().context(LOOKING)?.ok_or_else(|| {
                Error::invalid(LOOKING, "none found").hint(
                    "AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or a role for this machine",
                )
            })?,
        };
        let region = match &self.aws.region {
            Some(region) => Some(region.clone()),
            None => finder.region().context("looking for the region")?,
        };
        let region = region.ok_or_else(|| {
            Error::invalid("looking for the region", "no region given").hint("--region NAME, or AWS_REGION")
        })?;
        let (endpoint, attempt) = (self.endpoint(api), self.aws.request_timeout.into());
        Ok(Options { endpoint, trust, request_timeout: attempt, ..Options::new(credentials, &region) })
    }
}

impl Site {
    /// The region, endpoint and credentials in use.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// The endpoint, in lower case; `None` if it is one of AWS, such as a VPC or FIPS endpoint.
    pub fn custom_endpoint(&self) -> Option<String> {
        let url = self.options.endpoint.as_ref()?.trim_end_matches('/').to_ascii_lowercase();
        let default_port = if url.starts_with("https:") { ":443" } else { ":80" };
        let url = url.strip_suffix(default_port).unwrap_or(&url);
        let is_aws = [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"].iter().any(|end| url.ends_with(end));
        (!is_aws).then(|| url.to_owned())
    }

    /// The ID of the credentials' account; `None` if STS does not answer, as in a VPC without an endpoint.
    pub fn account_id(&self) -> Option<String> {
        let endpoint = self.account.endpoint(aws::STS);
        // Credentials for another server are not sent to AWS.
        if endpoint.is_none() && self.custom_endpoint().is_some() {
            return None;
        }
        let attempt = self.options.request_timeout.min(STS_TIMEOUT);
        let sts =
            Service::new(aws::STS, Options { endpoint, request_timeout: attempt, ..self.options.clone() })
                .ok()?;
        for tried in 1..=self.account.aws.tries {
            match sts.call("GetCallerIdentity", &Value::Null) {
                Ok(identity) => return identity["Account"].as_str().map(str::to_owned),
                Err(refusal)
                    if refusal.class == aws::ErrorClass::Throttled
                        && self.wait(process::backoff_delay(PAUSES.0, PAUSES.1, tried)) => {}
                Err(refusal) => {
                    cli::verbose(format!("asking STS for the account: {refusal}"));
                    break;
                }
            }
        }
        None
    }

    /// Calls an operation that may be called twice ([`Service::call`] says how).
    ///
    /// # Errors
    /// Fails if the answer is no, or none came in time.
    pub fn call(&mut self, operation: &str, body: &Value) -> std::result::Result<Value, ApiError> {
        self.patiently(operation, body, |refusal| refusal.retry_reason().is_some())
    }

    /// Calls one that must not be done twice: it is tried again only where the service says that it did
    /// nothing. After any other failure, look whether it was done.
    ///
    /// # Errors
    /// As [`Site::call`].
    pub fn call_once(&mut self, operation: &str, body: &Value) -> std::result::Result<Value, ApiError> {
        self.patiently(operation, body, |refusal| refusal.retry_reason() == Some("throttled"))
    }

    /// All pages of a list; `list` is its name in the answer.
    ///
    /// # Errors
    /// As [`Site::call`].
    pub fn pages(
        &mut self,
        operation: &str,
        body: &Value,
        list: &str,
    ) -> std::result::Result<Vec<Value>, ApiError> {
        let (theirs, ours) = self.service.pagination_fields();
        let (mut body, mut all) = (body.clone(), Vec::new());
        loop {
            let mut page = self.call(operation, &body)?;
            if let Value::Array(some) = page[list].take() {
                all.extend(some);
            }
            match page[theirs].take() {
                Value::String(next) if !next.is_empty() && body[ours] != *next => body[ours] = next.into(),
                _ => return Ok(all),
            }
        }
    }

    /// Waits, unless the end of the look or of the run comes first: then it says no.
    pub fn wait(&self, pause: Duration) -> bool {
        pause < self.deadline.saturating_duration_since(Instant::now()) && !self.stop.sleep(pause)
    }

    fn patiently(
        &mut self,
        operation: &str,
        body: &Value,
        may_again: impl Fn(&ApiError) -> bool,
    ) -> std::result::Result<Value, ApiError> {
        let (mut tried, mut renewed) = (0, false);
        loop {
            let mut refusal = match self.service.call(operation, body) {
                Ok(answer) => return Ok(answer),
                Err(refusal) => refusal,
            };
            if refusal.is_expired()
                && !renewed
                && let Ok(options) = self.account.options(self.api)
                && let Ok(service) = Service::new(self.api, options.clone())
            {
                (self.options, self.service, renewed) = (options, service, true);
                continue;
            }
            tried += 1;
            let pause =
                refusal.retry_after.unwrap_or_else(|| process::backoff_delay(PAUSES.0, PAUSES.1, tried));
            if tried >= self.account.aws.tries || !may_again(&refusal) || !self.wait(pause) {
                if refusal.status == 0 {
                    refusal.message = format!("{}: {}", self.service.endpoint(), refusal.message);
                }
                return Err(refusal);
            }
        }
    }
}
