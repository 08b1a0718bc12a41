//! The URLs of `ClickHouse` and Redshift, which take libpq's parameters.

use super::syntax::{Parameters, unknown_parameter};
use super::{Environment, Host, ParsedUrl, Server, TlsMode, Url, postgres};

const CLICKHOUSE_PARAMETERS: [&str; 10] = [
    "user",
    "password",
    "host",
    "port",
    "dbname",
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "connect_timeout",
];

/// Parses the parameters without libpq's variables and files. A host without a port gets the one of `default_port`.
fn parse(
    parameters: Parameters,
    is_jdbc: bool,
    default_port: impl Fn(&Server) -> u16,
    to_url: fn(Server) -> Url,
) -> Result<ParsedUrl, String> {
    let has = |wanted: &str| {
        parameters.iter().any(|(name, value)| name == wanted && !value.trim_matches(',').is_empty())
    };
    let has_port = has("port");
    if !["user", "host", "dbname"].into_iter().all(has) {
        return Err("the URL needs USER@HOST/DATABASE".into());
    }

    let parsed = postgres::parse(parameters, is_jdbc, &Environment::default())?;
    let mut server = parsed.url.server().cloned().ok_or("the URL has no server")?;
    if server.hosts.iter().any(Host::is_socket) {
        return Err("this database has no socket: give host and port".into());
    }

    let port = default_port(&server);
    if !has_port {
        for host in &mut server.hosts {
            host.port = port;
        }
    }
    Ok(ParsedUrl { url: to_url(server), ..parsed })
}

pub(super) fn parse_clickhouse(parameters: Parameters) -> Result<ParsedUrl, String> {
    if let Some((name, _)) =
        parameters.iter().find(|(name, _)| !CLICKHOUSE_PARAMETERS.contains(&name.as_str()))
    {
        return Err(unknown_parameter(name, "sslmode and sslrootcert"));
    }
    parse(parameters, false, |server| if server.uses_https() { 8443 } else { 8123 }, Url::ClickHouse)
}

pub(super) fn parse_redshift(parameters: Parameters, is_jdbc: bool) -> Result<ParsedUrl, String> {
    parse(parameters, is_jdbc, |_| 5439, Url::Redshift)
}

impl Server {
    /// Whether an HTTP interface is reached through TLS. It cannot be negotiated.
    pub(crate) fn uses_https(&self) -> bool {
        !matches!(self.tls.mode, TlsMode::Disable | TlsMode::Allow)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_port_follows_the_system_and_tls() {
        for (text, expected) in [
            ("clickhouse://u@localhost/d", "clickhouse://u@localhost:8123/d"),
            ("clickhouse://u@a,b/d", "clickhouse://u@a:8443,b:8443/d"),
            ("clickhouse://u@a:80/d?sslmode=disable", "clickhouse://u@a:80/d"),
            ("jdbc:redshift://c/d?user=u", "redshift://u@c:5439/d"),
        ] {
            assert_eq!(text.parse::<Url>().unwrap().to_string(), expected);
        }

        assert!(
            "clickhouse://a/d".parse::<Url>().is_err()
                && "clickhouse://u@a/d?options=x".parse::<Url>().is_err()
        );
    }
}
