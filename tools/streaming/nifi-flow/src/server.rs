//! The command-line options for connecting to NiFi.

use std::path::PathBuf;
use std::time::Instant;

use clap::Args as Group;
use cli::{Context, Error};
use http_client::{Identity, Token, Trust};
use nifi::Api;

/// The URL of NiFi, the credentials, and the parent process group.
#[derive(Group)]
pub(crate) struct ServerArgs {
    /// URL of NiFi, with scheme and port
    #[arg(long, value_name = "URL")]
    url: String,
    /// File with the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Client certificate
    #[arg(long, visible_alias = "cert-file", value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, visible_alias = "key-file", value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// Trust only the CA certificates in FILE [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Parent process group of the flow [default: the root group]
    #[arg(long, visible_alias = "within", value_name = "ID", value_parser = parse_group_id)]
    pub(crate) parent_group: Option<String>,
    /// Time limit
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: cli::Duration,
}

fn parse_group_id(text: &str) -> Result<String, &'static str> {
    let is_id = text.len() == 36 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    if is_id { Ok(text.to_owned()) } else { Err("not an identifier of NiFi, 36 digits and hyphens") }
}

impl ServerArgs {
    pub(crate) fn url(&self) -> cli::Result<String> {
        Ok(cli::parse_url_option(&self.url)?.trim_end_matches('/').to_owned())
    }

    pub(crate) fn connect(&self) -> cli::Result<Api> {
        let url = self.url()?;
        let trust =
            self.ca_file.as_deref().map(Trust::ca_file).transpose().context("reading certificates")?;
        let identity = match (&self.certificate, &self.key) {
            (Some(certificate), Some(key)) => {
                Some(Identity::from_files(certificate, key).context("reading the client certificate")?)
            }
            _ => None,
        };
        let options = http_client::Options {
            trust: trust.unwrap_or_default(),
            identity,
            token: self.token_file.clone().map(Token::File),
            ..http_client::Options::default()
        };
        let client = http_client::Client::new(&options).context("using the certificates")?;
        Ok(Api::new(client, &url, Instant::now() + *self.timeout))
    }

    /// Returns an API client and the ID of the process group with this name.
    pub(crate) fn connect_to_group(&self, name: &str) -> cli::Result<(Api, String)> {
        let api = self.connect()?;
        let (_, group) = api.find_group(self.parent_group.as_deref(), name).context(self.error_context())?;
        let missing_group_error = || {
            Error::invalid(self.error_context(), format!("it has no group {name}"))
                .hint("nifi-flow apply creates it")
        };
        Ok((api, group.ok_or_else(missing_group_error)?))
    }

    pub(crate) fn error_context(&self) -> String {
        format!("asking {}", self.url)
    }
}
