//! Command-line options and a retrying client for HTTP APIs.
//!
//! A command flattens [`ServerArgs`] into its arguments and creates an [`ApiClient`] from them. The client
//! applies the TLS settings, credentials and timeouts to every request, and retries idempotent requests after
//! transient errors. The options hold references to secrets, never the secrets themselves.
//!
//! A command with credentials of its own flattens only [`TlsArgs`] and [`ProxyArgs`].
//!
//! ```no_run
//! # fn poll(server: &http_options::ServerArgs, ctx: &cli::RunContext) -> cli::Result<()> {
//! let client = server.client(ctx)?;
//! let health: serde_json::Value = client.get("/health")?;
//! # Ok(())
//! # }
//! ```

mod proxy;
mod tls;
mod urls;

use std::path::Path;
use std::str::FromStr;

use cli::{Duration, Result, RunContext, read_secret};
use fault::SecretRef;
use http_client::{Options, Token};

pub use http_client::ApiClient;
pub use http_client::{Request, percent_encode};
pub use proxy::ProxyArgs;
pub use tls::TlsArgs;
pub use urls::{Url, UrlArgs};

/// The URL of a server, with the options for connecting to it.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct ServerArgs {
    /// The server, or several equivalent ones.
    #[command(flatten)]
    pub url: UrlArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Connection options without a URL: transport, request timeout and number of attempts.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct ConnectionArgs {
    #[command(flatten)]
    transport: TransportArgs,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "10s")]
    pub request_timeout: Duration,
    /// Number of attempts for each request
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub tries: u32,
}

/// TLS, authentication, header and proxy options. Secrets are given by reference to a variable or file.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct TransportArgs {
    /// The TLS options.
    #[command(flatten)]
    pub tls: TlsArgs,
    /// User name
    #[arg(long, value_name = "NAME", requires = "password")]
    user: Option<String>,
    /// Password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "user")]
    password: Option<SecretRef>,
    /// Token, from a variable or a file, instead of a user name and password
    #[arg(long, value_name = "env:NAME|file:PATH", conflicts_with = "user")]
    token: Option<SecretRef>,
    /// Extra header for every request; its value can come from a variable or a file
    #[arg(long = "header", value_name = "NAME=TEXT|env:NAME|file:PATH")]
    headers: Vec<Header>,
    /// The proxy option.
    #[command(flatten)]
    pub proxy: ProxyArgs,
}

/// A `--header NAME=TEXT` option. The text may be a reference to a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Header {
    name: String,
    value: HeaderValue,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum HeaderValue {
    Text(String),
    Secret(SecretRef),
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        // The error omits the input, which may contain a secret.
        let (name, value) = text.split_once('=').ok_or("use NAME=TEXT")?;
        let value = match value.parse() {
            Ok(reference) => HeaderValue::Secret(reference),
            Err(_) => HeaderValue::Text(value.to_owned()),
        };
        Ok(Self { name: name.to_owned(), value })
    }
}

impl ServerArgs {
    /// Returns the value of a `--header`, or `None` if it is not given or refers to a secret.
    pub fn plain_header(&self, name: &str) -> Option<&str> {
        self.connection.transport.headers.iter().rev().find_map(|header| match &header.value {
            HeaderValue::Text(text) if header.name.eq_ignore_ascii_case(name) => Some(text.as_str()),
            _ => None,
        })
    }

    /// Creates a client for this server that stops at the deadline of `ctx`.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn client(&self, ctx: &RunContext) -> Result<ApiClient> {
        self.connection.client_for_servers(self.url.all(), ctx)
    }

    /// Like [`ServerArgs::client`], but logs in as another user.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn client_as(&self, user: &str, password: &str, ctx: &RunContext) -> Result<ApiClient> {
        let token = Some(Token::Login { user: user.to_owned(), password: password.to_owned() });
        self.connection.client_with(
            &Options { servers: self.url.all(), token, ..self.connection.client_options()? },
            ctx,
        )
    }
}

impl ConnectionArgs {
    /// Creates a client that fails over between equivalent servers, and stops at the deadline of `ctx`.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn client_for_servers(&self, servers: Vec<String>, ctx: &RunContext) -> Result<ApiClient> {
        self.client_with(&Options { servers, ..self.client_options()? }, ctx)
    }

    /// Like [`ConnectionArgs::client_for_servers`], with changed [`TransportArgs::client_options`].
    ///
    /// # Errors
    /// Fails if a certificate is invalid.
    pub fn client_with(&self, options: &Options, ctx: &RunContext) -> Result<ApiClient> {
        let limits = http_client::RequestLimits {
            timeout: self.request_timeout.into(),
            max_attempts: self.tries,
            deadline: ctx.deadline,
        };
        ApiClient::new(options, limits, &ctx.stop)
    }
}

impl std::ops::Deref for ConnectionArgs {
    type Target = TransportArgs;

    fn deref(&self) -> &TransportArgs {
        &self.transport
    }
}

/// Returns the bearer token at a location.
///
/// # Errors
/// Fails if its variable is not set.
pub fn bearer_token(reference: &SecretRef) -> Result<Token> {
    match reference {
        SecretRef::File(path) => Ok(token_file(path.as_ref())),
        SecretRef::Env(_) => read_secret(reference).map(Token::Text),
    }
}

/// Returns the token of a file, and warns if that is empty. Token files are rotated in place, so the client reads
/// the file for every request, and reports there if it cannot.
pub fn token_file(path: &Path) -> Token {
    if path.is_file() {
        let _ = read_secret(&SecretRef::File(path.display().to_string()));
    }
    Token::File(path.to_owned())
}

impl TransportArgs {
    /// Returns the user name and password, or `None` without `--user`.
    ///
    /// # Errors
    /// Fails if the password cannot be read.
    pub fn login(&self) -> Result<Option<(String, String)>> {
        let login = self.user.clone().zip(self.password.as_ref());
        login.map(|(user, reference)| Ok((user, read_secret(reference)?))).transpose()
    }

    /// Returns the token, or `None` without `--token`.
    ///
    /// # Errors
    /// Fails if the token cannot be read.
    pub fn token(&self) -> Result<Option<String>> {
        self.token.as_ref().map(read_secret).transpose()
    }

    /// Builds the HTTP client's options, reading the secrets and certificates that they refer to.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn client_options(&self) -> Result<Options> {
        let options = self.tls.client_options(&self.proxy)?;
        let token = match &self.token {
            Some(reference) => Some(bearer_token(reference)?),
            None => self.login()?.map(|(user, password)| Token::Login { user, password }),
        };
        let headers = self.headers.iter().map(|header| {
            let header_value = match &header.value {
                HeaderValue::Text(text) => text.clone(),
                HeaderValue::Secret(reference) => read_secret(reference)?,
            };
            Ok(http_client::Header { name: header.name.clone(), value: header_value })
        });
        Ok(Options { token, headers: headers.collect::<Result<_>>()?, ..options })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Args {
        #[command(flatten)]
        server: ServerArgs,
    }

    fn parse(arguments: &[&str]) -> std::result::Result<Args, clap::Error> {
        Args::try_parse_from(["t", "--url", "https://a.lan"].iter().chain(arguments))
    }

    #[test]
    fn reads_a_secret_from_its_file_and_hides_it_in_debug_output() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("key");
        std::fs::write(&file, "hunter2\n").unwrap();
        let reference = format!("file:{}", file.display());
        let args =
            parse(&["--user", "u", "--password", &reference, "--header", &format!("X-Key={reference}")])
                .unwrap();
        let options = args.server.connection.client_options().unwrap();
        assert_eq!(options.headers[0].value, "hunter2");
        assert!(!format!("{args:?} {options:?}").contains("hunter2"), "{args:?} {options:?}");
    }

    #[test]
    fn a_header_may_be_plain_text() {
        let args = parse(&["--header", "X-Scope=team=a"]).unwrap();
        assert_eq!(args.server.connection.client_options().unwrap().headers[0].value, "team=a");
    }
}
