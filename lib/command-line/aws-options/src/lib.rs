//! The options of commands that speak with Amazon's services, or what speaks like them.
//!
//! Who keeps rows there flattens [`Aws`] and does the asking itself. Who looks after an account's
//! things flattens [`Account`] and asks a [`Site`], which is patient:
//!
//! ```no_run
//! # fn look(account: &aws_options::Account, look: &cli::RunContext) -> Result<(), Box<dyn std::error::Error>> {
//! let mut ssm = account.site(aws::SSM, look)?;
//! let all = ssm.pages("ListDocuments", &serde_json::json!({}), "DocumentIdentifiers")?;
//! # Ok(())
//! # }
//! ```

mod site;

use std::env;
use std::path::{Path, PathBuf};

use aws::Credentials;
use http_client::Trust;

use cli::{Context, Duration, Error, Result};
pub use site::{Account, Site};

/// Far above any file of credentials.
const FILE_BYTES: u64 = 1 << 20;

/// How one of Amazon's services is reached.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "AWS options")]
pub struct Aws {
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

/// What a service wants of us.
#[derive(Clone, Debug)]
pub struct Access {
    /// Who we are.
    pub credentials: Credentials,
    /// The region.
    pub region: String,
    /// The server, if it is not Amazon's.
    pub endpoint: Option<String>,
    /// Whose certificates are believed.
    pub trust: Trust,
    /// How long a request may take.
    pub attempt: std::time::Duration,
    /// How often a request is tried.
    pub tries: u32,
}

impl Aws {
    /// How a service is reached; `name` is what its variables end with, such as `S3`.
    ///
    /// # Errors
    /// Fails if there are no credentials, or a file cannot be read.
    pub fn access(&self, name: &str) -> Result<Access> {
        let region = self.region.clone().or_else(|| set("AWS_REGION")).or_else(|| set("AWS_DEFAULT_REGION"));
        let endpoint = self.endpoint.clone().or_else(|| set(&format!("AWS_ENDPOINT_URL_{name}")));
        let trust = self.trust()?;
        Ok(Access {
            credentials: self.credentials(set)?,
            region: region.unwrap_or_else(|| "us-east-1".to_owned()),
            endpoint: endpoint.or_else(|| set("AWS_ENDPOINT_URL")),
            trust,
            attempt: self.request_timeout.into(),
            tries: self.tries,
        })
    }

    fn trust(&self) -> Result<Trust> {
        match self.ca_file.clone().or_else(|| set("AWS_CA_BUNDLE").map(PathBuf::from)) {
            Some(path) => Trust::ca_file(&path).context("reading the certificates of --ca-file"),
            None => Ok(Trust::System),
        }
    }

    /// Those of `--credentials-file`, of the environment, or of the file the AWS tools share.
    fn credentials(&self, set: impl Fn(&str) -> Option<String>) -> Result<Credentials> {
        let profile = set("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
        if let Some(path) = &self.credentials_file {
            return of_file(path, &profile);
        }
        if let (Some(key_id), Some(secret)) = (set("AWS_ACCESS_KEY_ID"), set("AWS_SECRET_ACCESS_KEY")) {
            return Ok(Credentials {
                access_key_id: key_id,
                secret_access_key: secret,
                session_token: set("AWS_SESSION_TOKEN"),
            });
        }
        let shared = set("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        let shared = shared.or_else(|| set("HOME").map(|home| Path::new(&home).join(".aws/credentials")));
        match shared.filter(|path| path.exists()) {
            Some(path) => of_file(&path, &profile),
            None => Err(Error::invalid("looking for credentials", "none found").hint(
                "--credentials-file FILE, AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials",
            )),
        }
    }
}

/// A variable that says something.
fn set(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn of_file(path: &Path, profile: &str) -> Result<Credentials> {
    let doing = format!("reading {}", path.display());
    let text = files::read(path, FILE_BYTES).context(&doing)?;
    Credentials::parse(&String::from_utf8_lossy(&text), profile)
        .ok_or_else(|| Error::invalid(doing, format!("no key and secret of [{profile}] in it")))
}
