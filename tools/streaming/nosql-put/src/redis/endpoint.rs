//! Parses the URL of a Redis server.

use std::fmt;

/// The address of a Redis server, with the credentials and the database to use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(super) address: Address,
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) database: u32,
}

/// A TCP host and port, or the path of a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(String, u16),
    Unix(String),
}

impl Endpoint {
    /// Parses `redis://[USER@]HOST[:PORT][/DATABASE]` or `unix:PATH`.
    pub(crate) fn parse(url: &str, password: Option<String>) -> Result<Self, String> {
        let syntax_error =
            || "a Redis server is redis://[USER@]HOST[:PORT][/DATABASE] or unix:PATH".to_owned();
        if let Some(path) = url.strip_prefix("unix:").filter(|path| path.starts_with('/')) {
            return Ok(Self { address: Address::Unix(path.to_owned()), user: None, password, database: 0 });
        }
        let after_scheme = url.strip_prefix("redis://").ok_or_else(syntax_error)?;
        let (authority, path_and_query) = after_scheme.split_once('/').unwrap_or((after_scheme, ""));
        let (database, query) = path_and_query.split_once('?').unwrap_or((path_and_query, ""));
        let (user, host_port) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("no password in the URL; use --password file:PATH or env:NAME".to_owned());
            }
            Some((user, host_port)) => (Some(user.to_owned()).filter(|user| !user.is_empty()), host_port),
            None => (None, authority),
        };
        let (host, port) = match host_port.strip_prefix('[').and_then(|inner| inner.split_once(']')) {
            Some((host, after_host)) => (host, after_host.strip_prefix(':')),
            None => host_port.split_once(':').map_or((host_port, None), |(host, port)| (host, Some(port))),
        };
        let port = port.map_or(Ok(6379), str::parse).map_err(|_| syntax_error())?;
        let database = if database.is_empty() { 0 } else { database.parse().map_err(|_| syntax_error())? };
        if host.is_empty() {
            return Err(syntax_error());
        }
        let is_loopback = host == "localhost"
            || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
        match query {
            "tls=disable" => {}
            "" if is_loopback => {}
            "" => {
                return Err(
                    "the connection to Redis is not encrypted: use a tunnel on this machine, or allow it with ?tls=disable"
                        .to_owned(),
                );
            }
            _ => return Err(syntax_error()),
        }
        Ok(Self { address: Address::Tcp(host.to_owned(), port), user, password, database })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(host, port) => write!(f, "{host}:{port}"),
            Self::Unix(path) => f.write_str(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_urls_and_rejects_a_password_in_them() {
        let parse = |url: &str| Endpoint::parse(url, None);
        assert_eq!(parse("redis://localhost").unwrap().address, Address::Tcp("localhost".into(), 6379));
        let endpoint = parse("redis://me@[::1]:7/3").unwrap();
        assert_eq!(
            (endpoint.address, endpoint.user.as_deref(), endpoint.database),
            (Address::Tcp("::1".into(), 7), Some("me"), 3)
        );
        assert_eq!(parse("unix:/run/redis.sock").unwrap().address, Address::Unix("/run/redis.sock".into()));
        assert!(parse("redis://cache.lan:6379?tls=disable").is_err(), "no database, no query");
        assert!(parse("redis://cache.lan:6379/?tls=disable").is_ok());
        for bad in
            ["redis://me:word@localhost", "redis://cache.lan", "http://x", "redis://", "redis://localhost/x"]
        {
            let error = parse(bad).unwrap_err();
            assert!(!error.contains("word@"), "{error}");
        }
    }
}
