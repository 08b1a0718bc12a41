//! Posts JSON for the watchdog and the heartbeat, through the document's proxy.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use cli::{Context, Result};
use http_client::{Client, Options, Proxy, Request, Response, Token, Trust};
use percent_encoding::percent_decode_str;
use platform::Platform;
use url::Url;
use values::Address;

pub(super) struct Endpoint {
    client: Client,
    url: Url,
    proxy: Proxy,
    timeout: Duration,
}

impl Endpoint {
    /// The URL may be a secret, so no error has it. The CA file is used if it exists.
    pub(super) fn new(platform: &Platform, url: &str, ca_file: &str, timeout: Duration) -> Result<Self> {
        let context = "reading the URL";
        let mut url = Url::parse(url.trim()).invalid(context)?;
        let proxy = match platform.proxy_for(url.host_str().unwrap_or_default()) {
            Some(proxy) => Proxy::Forced(proxy.parse().invalid("reading network.proxy")?),
            None if platform.network.proxy.is_some() => Proxy::Direct,
            None => Proxy::from_variables(|name| std::env::var(name).ok()),
        };

        let trust = match std::fs::read(ca_file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Trust::System,
            content => Trust::SystemAndCa(content.context(format!("reading {ca_file}"))?),
        };

        let token = take_login(&mut url);
        let client = Client::new(&Options { trust, token, proxy: proxy.clone(), ..Options::default() })
            .context(context)?;
        Ok(Self { client, url, proxy, timeout })
    }

    /// Returns the server to which a request connects: the URL's own, or a proxy.
    pub(super) fn first_hop(&self) -> Result<Address> {
        let host = self.url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let server = Address { host, port: self.url.port_or_known_default().unwrap_or_default() };

        let proxy = self.proxy.route(self.url.scheme(), &server, Instant::now() + self.timeout);
        Ok(proxy.context("choosing a proxy")?.map_or(server, |proxy| proxy.address().clone()))
    }

    pub(super) fn post(&self, json: String, token: Option<&str>) -> http_client::Result<Response> {
        let mut request = Request::post_json(self.url.as_str(), json);
        if let Some(token) = token {
            request = request.header("Authorization", &format!("Bearer {token}"));
        }
        self.client.send(&request, Instant::now() + self.timeout)
    }
}

/// Removes the user and the password from a URL.
fn take_login(url: &mut Url) -> Option<Token> {
    if url.username().is_empty() {
        return None;
    }
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let login =
        Token::Login { user: decode(url.username()), password: decode(url.password().unwrap_or_default()) };

    _ = url.set_username("");
    _ = url.set_password(None);
    Some(login)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_no_secret_of_the_url() {
        let platform =
            platform::parse(include_str!("../../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let url = "http://ann:secret-1@127.0.0.1:1/hooks/secret-2?key=secret-3";
        let endpoint = Endpoint::new(&platform, url, "/nonexistent", Duration::from_secs(20)).unwrap();
        let error = endpoint.post("{}".to_owned(), None).unwrap_err().to_string();
        assert!(error.contains("refused") && !error.contains("secret"), "{error}");
    }
}
