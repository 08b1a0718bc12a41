//! A minimal URL parser for health checks.

use std::net::{IpAddr, SocketAddr};

use crate::Address;

use crate::probe::Error;

/// The components of `http[s]://HOST[:PORT][/PATH]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) tls: bool,
    pub(crate) address: Address,
    /// Host and port as written, for the Host header.
    pub(crate) authority: String,
    pub(crate) path: String,
}

impl Url {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let invalid_url_error = |reason| Error::Url { url: text.to_owned(), reason };
        if text.bytes().any(|byte| byte <= b' ' || byte >= 0x7f) {
            return Err(invalid_url_error("contains blanks or characters that must be percent-encoded"));
        }

        let (tls, rest) = match text.split_once("://") {
            Some(("https", rest)) => (true, rest),
            Some(("http", rest)) => (false, rest),
            _ => return Err(invalid_url_error("does not begin with https:// or http://")),
        };
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(invalid_url_error("contains a user name: secrets do not belong in arguments"));
        }

        let (host, port) =
            Address::split(authority).map_err(|_| invalid_url_error("has no usable host and port"))?;
        let address = Address { host: host.to_owned(), port: port.unwrap_or(if tls { 443 } else { 80 }) };
        let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
        Ok(Self { tls, address, authority: authority.to_owned(), path })
    }
}

/// Returns `url` with its host replaced by `address`.
///
/// # Errors
/// Fails if `url` is invalid.
pub fn url_with_address(url: &str, address: IpAddr) -> Result<String, Error> {
    let Url { tls, address: Address { port, .. }, path, .. } = Url::parse(url)?;
    let scheme = if tls { "https" } else { "http" };
    Ok(format!("{scheme}://{}{path}", SocketAddr::new(address, port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (bool, String, u16, String) {
        let url = Url::parse(text).unwrap();
        (url.tls, url.address.host, url.address.port, url.path)
    }

    #[test]
    fn parses_common_urls() {
        assert_eq!(
            parts("https://127.0.0.1:6443/readyz"),
            (true, "127.0.0.1".into(), 6443, "/readyz".into())
        );
        assert_eq!(parts("https://[fd00::100]/a?b=c"), (true, "fd00::100".into(), 443, "/a?b=c".into()));
        assert_eq!(parts("http://lb?x#frag"), (false, "lb".into(), 80, "/?x".into()));
    }

    #[test]
    fn replaces_the_host_with_an_address() {
        let rewritten_url =
            url_with_address("https://localhost/readyz?a", "fd00::100".parse().unwrap()).unwrap();
        assert_eq!(rewritten_url, "https://[fd00::100]:443/readyz?a");
    }

    #[test]
    fn rejects_invalid_urls_and_header_injection() {
        for text in [
            "",
            "lb:6443",
            "ftp://lb/",
            "https://",
            "https://:1/",
            "https://a:0/",
            "https://a:99999/",
            "https://[::1/",
            "https://[zz]/",
            "https://[::1]x/",
            "https://u:p@lb/",
            "https://lb/a b",
            "https://lb/\r\nX: y",
            "https://lb/é",
        ] {
            assert!(Url::parse(text).is_err(), "{text}");
        }
    }
}
