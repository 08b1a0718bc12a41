//! The options of commands that ask a server over HTTP.
//!
//! A command flattens [`Server`] into its arguments and makes a [`Site`] of it:
//! one place that knows whom to trust, who we are, how long to wait and what
//! may be tried again.
//!
//! ```no_run
//! # fn look(server: &http_options::Server, look: &cli::RunContext) -> cli::Result<()> {
//! let site = server.site(look)?;
//! let health: serde_json::Value = site.get("/health")?;
//! # Ok(())
//! # }
//! ```

mod site;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use cli::{Context, Duration, Result, RunContext, read_secret};
use fault::SecretRef;
use http_client::{Client, Identity, Options, Token, Trust};

pub use http_client::{Request, percent_encode};
pub use site::Site;

/// A server, and how it is reached.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct Server {
    /// URL of the server, such as <https://host.lan:8443>
    #[arg(long, value_name = "URL")]
    pub url: Url,
    #[command(flatten)]
    access: Access,
}

/// How servers are reached, whichever they are, and how patiently.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct Access {
    #[command(flatten)]
    way: Way,
    /// Time limit for each request
    #[arg(long, visible_alias = "attempt", value_name = "TIME", default_value = "10s")]
    pub request_timeout: Duration,
    /// Number of attempts for each request
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub tries: u32,
}

/// Whom we trust, who we are, and which way we go. Only places of secrets stand here, never one itself.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct Way {
    /// Trust only the certificates in FILE, and those they signed [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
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
    /// Connect through this proxy
    #[arg(long, value_name = "URL")]
    proxy: Option<Url>,
}

/// A URL without a name or password in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url(String);

impl FromStr for Url {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Self, Self::Err> {
        cli::parse_server_url(text).map(Self)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// `NAME=TEXT`, where the text may be the place of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Header {
    name: String,
    value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Value {
    Text(String),
    Secret(SecretRef),
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        // What stands in the place of a value may be a secret: it is not repeated.
        let (name, value) = text.split_once('=').ok_or("use NAME=TEXT")?;
        let value = match value.parse() {
            Ok(place) => Value::Secret(place),
            Err(_) => Value::Text(value.to_owned()),
        };
        Ok(Self { name: name.to_owned(), value })
    }
}

impl Server {
    /// The text of a `--header`; none if it is not given, or comes from a variable or a file.
    pub fn plain_header(&self, name: &str) -> Option<&str> {
        self.access.way.headers.iter().rev().find_map(|header| match &header.value {
            Value::Text(text) if header.name.eq_ignore_ascii_case(name) => Some(text.as_str()),
            _ => None,
        })
    }

    /// The server, to be asked until the look has to be over.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn site(&self, look: &RunContext) -> Result<Site> {
        self.access.site(&self.url, look)
    }
}

impl Access {
    /// A server that is reached so, to be asked until the look has to be over.
    ///
    /// # Errors
    /// As [`Server::site`].
    pub fn site(&self, url: &Url, look: &RunContext) -> Result<Site> {
        let client = Client::new(&self.options()?).context(format!("asking {url}"))?.with_stop(&look.stop);
        Ok(Site {
            client,
            stop: Arc::clone(&look.stop),
            url: url.to_string(),
            attempt: self.request_timeout.into(),
            tries: self.tries,
            deadline: look.deadline,
        })
    }
}

impl std::ops::Deref for Access {
    type Target = Way;

    fn deref(&self) -> &Way {
        &self.way
    }
}

impl Way {
    /// The name and the password of `--user`; none without it.
    ///
    /// # Errors
    /// Fails if the password cannot be read.
    pub fn login(&self) -> Result<Option<(String, String)>> {
        let login = self.user.clone().zip(self.password.as_ref());
        login.map(|(user, place)| Ok((user, read_secret(place)?))).transpose()
    }

    /// The token of `--token`; none without it.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn token(&self) -> Result<Option<String>> {
        self.token.as_ref().map(read_secret).transpose()
    }

    /// What a client needs to know.
    ///
    /// # Errors
    /// Fails if a secret or a certificate cannot be read.
    pub fn options(&self) -> Result<Options> {
        let trust = match &self.ca_file {
            Some(path) => Trust::ca_file(path).context("reading the certificates of --ca-file")?,
            None => Trust::System,
        };
        let identity = match (&self.cert_file, &self.key_file) {
            (Some(certificate), Some(key)) => {
                Some(Identity::from_files(certificate, key).context("reading the client certificate")?)
            }
            _ => None,
        };
        let token = match &self.token {
            // Tokens are renewed in place: the file is read again for every request.
            Some(SecretRef::File(path)) => Some(Token::File(path.into())),
            Some(place) => Some(Token::Text(read_secret(place)?)),
            None => self.login()?.map(|(user, password)| Token::Login { user, password }),
        };
        let headers = self.headers.iter().map(|header| {
            let value = match &header.value {
                Value::Text(text) => text.clone(),
                Value::Secret(place) => read_secret(place)?,
            };
            Ok(http_client::Header { name: header.name.clone(), value })
        });
        Ok(Options {
            trust,
            identity,
            token,
            headers: headers.collect::<Result<_>>()?,
            proxy: self.proxy.as_ref().map(ToString::to_string),
            ..Options::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Args {
        #[command(flatten)]
        server: Server,
    }

    fn parsed(words: &[&str]) -> std::result::Result<Args, clap::Error> {
        Args::try_parse_from(["t", "--url", "https://a.lan"].iter().chain(words))
    }

    #[test]
    fn a_secret_is_read_from_its_place_and_never_shown() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        std::fs::write(&file, "hunter2\n").unwrap();
        let place = format!("file:{}", file.display());
        let args =
            parsed(&["--user", "u", "--password", &place, "--header", &format!("X-Key={place}")]).unwrap();
        let options = args.server.access.options().unwrap();
        assert_eq!(options.headers[0].value, "hunter2");
        assert!(!format!("{args:?} {options:?}").contains("hunter2"), "{args:?} {options:?}");
    }

    #[test]
    fn a_header_may_be_plain_text() {
        let args = parsed(&["--header", "X-Scope=team=a"]).unwrap();
        assert_eq!(args.server.access.options().unwrap().headers[0].value, "team=a");
    }
}
