//! Command-line options for AWS and AWS-compatible services.
//!
//! A command that stores rows in a service flattens [`AwsArgs`] and sends its requests itself. A command that
//! manages an account's resources flattens [`AccountArgs`] and calls a [`aws::ServiceClient`], which retries
//! transient errors:
//!
//! ```no_run
//! # fn example(account: &aws_options::AccountArgs, ctx: &cli::RunContext) -> Result<(), Box<dyn std::error::Error>> {
//! let mut ssm = account.client(aws::SSM, ctx)?;
//! let content: String = ssm.fetch("GetDocument", &serde_json::json!({"Name": "base"}), "Content")?;
//! # Ok(())
//! # }
//! ```

mod account;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use aws::{Api, CredentialsProvider, Options, SharedConfig};
use cli::{Context, Duration, Error, Result};
use http_client::Trust;
use http_options::{ProxyArgs, TlsArgs};

pub use account::{AccountArgs, AdoptArgs};

/// The options for connecting to an AWS service. Whatever they omit is found as by the AWS CLI.
#[derive(Clone, Debug, clap::Args)]
#[command(
    next_help_heading = "AWS options",
    mut_arg("ca_file", |arg| arg.help(
        "Trust only the certificates in FILE [default: $AWS_CA_BUNDLE, the profile's ca_bundle, or the system's CAs]"
    ))
)]
pub struct AwsArgs {
    /// URL of an AWS-compatible server [default: $`AWS_ENDPOINT_URL`, the profile's, or AWS]
    #[arg(long, alias = "endpoint-url", value_name = "URL")]
    endpoint: Option<String>,
    /// AWS region [default: $`AWS_REGION`, the profile's, that of the instance's role, or us-east-1]
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Credentials file [default: credentials are found as by the AWS CLI]
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
    /// Time limit for one request
    #[arg(long, value_name = "TIME", default_value = "30s")]
    request_timeout: Duration,
    /// Number of tries for each request
    #[arg(long, value_name = "N", default_value = "8")]
    tries: u32,
    /// The TLS options, which a command may also apply to its other servers.
    #[command(flatten)]
    pub tls: TlsArgs,
    /// The proxy option.
    #[command(flatten)]
    pub proxy: ProxyArgs,
    /// The result of the first lookup, so that all of a command's clients share one session.
    #[arg(skip)]
    session: OnceLock<Arc<Session>>,
}

/// The settings and the credentials that all services share.
#[derive(Debug)]
struct Session {
    config: SharedConfig,
    /// The options of a service at its default endpoint.
    options: Options,
}

/// The rule for a command that is given no region.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DefaultRegion {
    /// That of the instance if its role is used, else us-east-1, which AWS-compatible servers expect.
    Assumed,
    /// That of the instance; an error on any other machine.
    Required,
}

/// The resolved connection settings of an AWS service.
#[derive(Clone, Debug)]
pub struct AwsConnection {
    /// The credentials, region, endpoint and transport.
    pub options: Options,
    /// The maximum number of attempts for each request.
    pub max_attempts: u32,
}

impl AwsArgs {
    /// Resolves the connection settings of a service from the options, the environment and `~/.aws`.
    ///
    /// # Errors
    /// Fails if no credentials are found, or a file cannot be read.
    pub fn connection(&self, api: Api) -> Result<AwsConnection> {
        Ok(AwsConnection { options: self.options(api, DefaultRegion::Assumed)?, max_attempts: self.tries })
    }

    /// Returns the time limit for one request.
    pub fn request_timeout(&self) -> std::time::Duration {
        self.request_timeout.into()
    }

    /// Returns the maximum number of attempts for each request.
    pub fn max_attempts(&self) -> u32 {
        self.tries
    }

    /// Like [`Self::connection`], with the credentials and the region that another service has handed out.
    ///
    /// # Errors
    /// Fails if the AWS settings are invalid.
    pub fn delegated_connection(
        &self,
        api: Api,
        credentials: &Arc<CredentialsProvider>,
        region: Option<&str>,
    ) -> Result<AwsConnection> {
        let mut options =
            self.options_in(&self.open_session(DefaultRegion::Assumed, Some(credentials))?, api)?;
        options.region = self.region.as_deref().or(region).map_or(options.region, str::to_owned);
        Ok(AwsConnection { options, max_attempts: self.tries })
    }

    fn options(&self, api: Api, default_region: DefaultRegion) -> Result<Options> {
        let session = if let Some(session) = self.session.get() {
            session
        } else {
            let session = Arc::new(self.open_session(default_region, None)?);
            self.session.get_or_init(|| session)
        };
        self.options_in(session, api)
    }

    fn options_in(&self, session: &Session, api: Api) -> Result<Options> {
        let endpoint = match &self.endpoint {
            Some(endpoint) => Some(endpoint.as_str()),
            None => session.config.endpoint(api).context("looking for the endpoint")?,
        };
        Ok(Options { endpoint: endpoint.map(str::to_owned), ..session.options.clone() })
    }

    fn open_session(
        &self,
        default_region: DefaultRegion,
        credentials: Option<&Arc<CredentialsProvider>>,
    ) -> Result<Session> {
        const REGION_CONTEXT: &str = "looking for the region";

        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let config = SharedConfig::load(variables, self.credentials_file.as_deref())
            .context("reading the AWS settings")?;
        let http = self.http_options(&config)?;
        let request_timeout = self.request_timeout.into();
        let mut region = match &self.region {
            Some(region) => Some(region.clone()),
            None => config.region().context(REGION_CONTEXT)?.map(str::to_owned),
        };
        let discover = || {
            CredentialsProvider::discover(&config, region.as_deref(), &http, request_timeout).map(Arc::new)
        };
        let credentials =
            credentials.cloned().map_or_else(discover, Ok).context("looking for credentials")?;
        let is_required = default_region == DefaultRegion::Required || credentials.is_instance_role();
        if region.is_none() && is_required {
            region = aws::instance_region(&config, request_timeout).context(REGION_CONTEXT)?;
        }

        let region = match region {
            Some(region) => region,
            None if is_required => {
                return Err(
                    Error::invalid(REGION_CONTEXT, "no region given").hint("--region NAME, or AWS_REGION")
                );
            }
            None => "us-east-1".to_owned(),
        };
        let variant = config.endpoint_variant();
        let options = Options { credentials, region, endpoint: None, variant, http, request_timeout };
        Ok(Session { config, options })
    }

    fn http_options(&self, config: &SharedConfig) -> Result<http_client::Options> {
        let mut options = self.tls.client_options(&self.proxy)?;
        if let Some(path) = config.ca_bundle()
            && !self.tls.has_trust()
        {
            options.trust =
                Trust::ca_file(&path).context("reading AWS_CA_BUNDLE or the profile's ca_bundle")?;
        }
        Ok(options)
    }
}
