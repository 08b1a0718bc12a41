//! The command-line options for connecting to NiFi.

use std::path::PathBuf;
use std::time::Instant;

use clap::Args as Group;
use cli::{Context, Error};
use http_client::Token;
use http_options::{ProxyArgs, TlsArgs, UrlArgs};
use nifi::Api;

/// The URL of NiFi, the credentials, and the parent process group.
#[derive(Group)]
pub(crate) struct ServerArgs {
    #[command(flatten)]
    url: UrlArgs,
    /// File with the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Log in as this user, instead of a token
    #[arg(long, value_name = "NAME", requires = "password")]
    user: Option<String>,
    /// Password of the user: a file or a variable
    #[arg(long, value_name = "file:PATH|env:NAME", requires = "user")]
    password: Option<pipeline::SecretRef>,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
    /// Parent process group of the flow [default: the root group]
    #[arg(long, value_name = "ID", value_parser = parse_group_id)]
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
    /// Returns the URL by which the journal knows the server.
    pub(crate) fn url(&self) -> String {
        self.url.first()
    }

    pub(crate) fn connect(&self) -> cli::Result<Api> {
        let deadline = Instant::now() + *self.timeout;
        let (Some(user), Some(password)) = (&self.user, &self.password) else {
            return self.client(self.token_file.as_deref().map(http_options::token_file), deadline);
        };

        let context = format!("logging in to {}", self.url);
        if !self.url().starts_with("https:") {
            return Err(Error::invalid(context, "NiFi takes a password only over HTTPS"));
        }

        let token =
            self.client(None, deadline)?.log_in(user, &cli::read_secret(password)?).context(context)?;
        self.client(Some(Token::Text(token)), deadline)
    }

    fn client(&self, token: Option<Token>, deadline: Instant) -> cli::Result<Api> {
        let options =
            http_client::Options { token, servers: self.url.all(), ..self.tls.client_options(&self.proxy)? };
        let client = http_client::Client::new(&options).context("using the certificates")?;
        Ok(Api::new(client, &self.url(), deadline))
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
