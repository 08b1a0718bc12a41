//! Command-line options for AWS and AWS-compatible services.
//!
//! A command that stores rows in a service flattens [`AwsArgs`] and sends its requests itself. A command that
//! manages an account's resources flattens [`AccountArgs`] and calls a [`ServiceClient`], which retries
//! transient errors:
//!
//! ```no_run
//! # fn example(account: &aws_options::AccountArgs, ctx: &cli::RunContext) -> Result<(), Box<dyn std::error::Error>> {
//! let mut ssm = account.client(aws::SSM, ctx)?;
//! let documents = ssm.call_paginated("ListDocuments", &serde_json::json!({}), "DocumentIdentifiers")?;
//! # Ok(())
//! # }
//! ```

mod client;

use std::env;
use std::path::{Path, PathBuf};

use aws::Credentials;
use http_client::Trust;

use cli::{Context, Duration, Error, Result};
pub use client::{AccountArgs, ServiceClient};

/// The maximum size of a credentials file, far above any real one.
const MAX_CREDENTIALS_BYTES: u64 = 1 << 20;

/// The options for connecting to an AWS service.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "AWS options")]
pub struct AwsArgs {
    /// URL of an AWS-compatible server [default: $`AWS_ENDPOINT_URL`, or AWS]
    #[arg(long, alias = "endpoint-url", value_name = "URL")]
    endpoint: Option<String>,
    /// AWS region [default: $`AWS_REGION`, or us-east-1]
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Credentials file [default: $`AWS_ACCESS_KEY_ID`, or ~/.aws/credentials]
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
    /// Trust only the CA certificates in FILE [default: $`AWS_CA_BUNDLE`, or the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Time limit for one request
    #[arg(long, visible_alias = "attempt", value_name = "TIME", default_value = "30s")]
    request_timeout: Duration,
    /// Number of tries for each request
    #[arg(long, value_name = "N", default_value = "8")]
    tries: u32,
}

/// The resolved connection settings of an AWS service.
#[derive(Clone, Debug)]
pub struct AwsConnection {
    /// The credentials that sign requests.
    pub credentials: Credentials,
    /// The AWS region that requests are signed for, such as `us-east-1`.
    pub region: String,
    /// The URL of a custom endpoint; `None` for the default endpoint of AWS.
    pub endpoint: Option<String>,
    /// The trusted CA certificates.
    pub trust: Trust,
    /// The timeout for one request.
    pub request_timeout: std::time::Duration,
    /// The maximum number of attempts for each request.
    pub max_attempts: u32,
}

impl AwsArgs {
    /// Resolves the connection settings from the options and the environment. `service` is the suffix of
    /// `AWS_ENDPOINT_URL_…`, such as `S3`.
    ///
    /// # Errors
    /// Fails if no credentials are found, or a file cannot be read.
    pub fn connection(&self, service: &str) -> Result<AwsConnection> {
        let region = self
            .region
            .clone()
            .or_else(|| non_empty_env("AWS_REGION"))
            .or_else(|| non_empty_env("AWS_DEFAULT_REGION"));
        let endpoint =
            self.endpoint.clone().or_else(|| non_empty_env(&format!("AWS_ENDPOINT_URL_{service}")));
        let trust = self.trust()?;
        Ok(AwsConnection {
            credentials: self.credentials(non_empty_env)?,
            region: region.unwrap_or_else(|| "us-east-1".to_owned()),
            endpoint: endpoint.or_else(|| non_empty_env("AWS_ENDPOINT_URL")),
            trust,
            request_timeout: self.request_timeout.into(),
            max_attempts: self.tries,
        })
    }

    fn trust(&self) -> Result<Trust> {
        match self.ca_file.clone().or_else(|| non_empty_env("AWS_CA_BUNDLE").map(PathBuf::from)) {
            Some(path) => Trust::ca_file(&path).context("reading the certificates of --ca-file"),
            None => Ok(Trust::System),
        }
    }

    /// Loads the credentials from `--credentials-file`, the environment, or the shared credentials file, in
    /// that order.
    fn credentials(&self, env_var: impl Fn(&str) -> Option<String>) -> Result<Credentials> {
        let profile = env_var("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
        if let Some(path) = &self.credentials_file {
            return read_credentials_file(path, &profile);
        }
        if let (Some(key_id), Some(secret)) = (env_var("AWS_ACCESS_KEY_ID"), env_var("AWS_SECRET_ACCESS_KEY"))
        {
            return Ok(Credentials {
                access_key_id: key_id,
                secret_access_key: secret,
                session_token: env_var("AWS_SESSION_TOKEN"),
            });
        }
        let shared_file = env_var("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        let shared_file =
            shared_file.or_else(|| env_var("HOME").map(|home| Path::new(&home).join(".aws/credentials")));
        match shared_file.filter(|path| path.exists()) {
            Some(path) => read_credentials_file(&path, &profile),
            None => Err(Error::invalid("looking for credentials", "none found").hint(
                "--credentials-file FILE, AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials",
            )),
        }
    }
}

/// Returns the value of an environment variable, unless it is unset or empty.
fn non_empty_env(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn read_credentials_file(path: &Path, profile: &str) -> Result<Credentials> {
    let context = format!("reading {}", path.display());
    let credentials_bytes = files::read(path, MAX_CREDENTIALS_BYTES).context(&context)?;
    Credentials::parse(&String::from_utf8_lossy(&credentials_bytes), profile)
        .ok_or_else(|| Error::invalid(context, format!("no key and secret of [{profile}] in it")))
}
