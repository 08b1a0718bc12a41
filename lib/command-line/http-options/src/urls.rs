//! The URL of a server, or those of several equivalent ones.

use std::fmt;
use std::str::FromStr;

/// A URL without a user name or password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url(String);

impl FromStr for Url {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        cli::parse_server_url(text.trim()).map(Self)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The option `--url`, with one server or several to fail over between.
#[derive(Clone, Debug, clap::Args)]
pub struct UrlArgs {
    /// URL of the server, such as <https://host.lan:8443>; with several, the next is used when one fails
    #[arg(long = "url", value_name = "URL", required = true, value_delimiter = ',')]
    urls: Vec<Url>,
}

impl UrlArgs {
    /// Returns the first URL. Requests are built for it, and states and journals know the server by it.
    pub fn first(&self) -> String {
        self.urls.first().map_or_default(Url::to_string)
    }

    /// Returns all URLs, for [`http_client::Options::servers`].
    pub fn all(&self) -> Vec<String> {
        self.urls.iter().map(Url::to_string).collect()
    }
}

/// Prints the URLs with commas between them.
impl fmt::Display for UrlArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.all().join(","))
    }
}
