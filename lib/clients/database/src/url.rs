//! Parses and displays database URLs.

use std::borrow::Cow;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// The location of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Url {
    /// A file: `sqlite:PATH`.
    Sqlite(PathBuf),
    /// `postgres://USER@HOST:PORT/DATABASE`.
    Postgres(Server),
    /// `mysql://USER@HOST:PORT/DATABASE`.
    Mysql(Server),
}

/// The connection settings for a database server.
#[derive(Clone, PartialEq, Eq)]
pub struct Server {
    /// The name of the database user to log in as.
    pub user: String,
    /// The password, if the URL contains one.
    pub password: Option<String>,
    /// A host name, an IP address, or the path of a Unix socket (for PostgreSQL, the socket's directory).
    pub host: String,
    /// The server's TCP port; by default 5432 for PostgreSQL and 3306 for `MySQL`.
    pub port: u16,
    /// The name of the database to connect to.
    pub database: String,
    /// Whether the connection uses TLS, and the CAs that verify the server.
    pub tls: Tls,
}

/// The TLS mode of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tls {
    /// No TLS, because the connection is local or the URL has `sslmode=disable`.
    Disable,
    /// Verifies the server's certificate against the CAs in this PEM file, or against the system's CAs.
    Verify(Option<PathBuf>),
}

impl FromStr for Url {
    type Err = String;

    /// Errors never repeat the URL, because it may contain a password.
    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("sqlite", path)) if !path.is_empty() => Ok(Self::Sqlite(path.into())),
            Some(("postgres" | "postgresql", rest)) => parse_server(rest, 5432).map(Self::Postgres),
            Some(("mysql" | "mariadb", rest)) => parse_server(rest, 3306).map(Self::Mysql),
            _ => {
                Err("a database is sqlite:PATH, postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE"
                    .into())
            }
        }
    }
}

impl Url {
    /// Returns whether the URL contains a password.
    pub fn has_password(&self) -> bool {
        match self {
            Self::Sqlite(_) => false,
            Self::Postgres(server) | Self::Mysql(server) => server.password.is_some(),
        }
    }
}

fn parse_server(rest: &str, default_port: u16) -> Result<Server, String> {
    let syntax_error = || "a server is postgres://USER@HOST:PORT/DATABASE, with mysql:// likewise".to_owned();
    let rest = rest.strip_prefix("//").ok_or_else(syntax_error)?;
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = rest.split_once('/').ok_or_else(syntax_error)?;
    let (user_info, host_port) = authority.rsplit_once('@').ok_or_else(syntax_error)?;
    let (user, password) =
        user_info.split_once(':').map_or((user_info, None), |(user, password)| (user, Some(password)));
    let (host, port_text) = match host_port.strip_prefix('[').and_then(|inner| inner.split_once(']')) {
        Some((host, rest)) => (host, rest.strip_prefix(':')),
        None => host_port.split_once(':').map_or((host_port, None), |(host, port)| (host, Some(port))),
    };
    let port = port_text
        .map_or(Some(default_port), |text| text.parse().ok().filter(|port| *port > 0))
        .ok_or_else(syntax_error)?;
    let mut server = Server {
        user: percent_decode(user)?,
        password: password.map(percent_decode).transpose()?,
        host: percent_decode(host)?,
        port,
        database: percent_decode(database)?,
        tls: Tls::Disable,
    };
    let (mut ssl_mode, mut ca_file) = (None, None);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let value = percent_decode(value)?;
        match name {
            "host" | "socket" => server.host = value,
            "sslmode" => ssl_mode = Some(value),
            "sslrootcert" => ca_file = Some(PathBuf::from(value)),
            _ => return Err(format!("`{name}` is unknown; there are: host, sslmode, sslrootcert")),
        }
    }
    if server.user.is_empty() || server.host.is_empty() || server.database.is_empty() {
        return Err(syntax_error());
    }
    let is_local = server.host.starts_with('/')
        || server.host == "localhost"
        || server.host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
    server.tls = match ssl_mode.as_deref() {
        Some("disable") => Tls::Disable,
        None if is_local && ca_file.is_none() => Tls::Disable,
        None | Some("verify-full") => Tls::Verify(ca_file),
        Some(other) => {
            return Err(format!(
                "use sslmode verify-full or disable; {} does not verify the server",
                truncate_for_error(other)
            ));
        }
    };
    Ok(server)
}

fn truncate_for_error(text: &str) -> String {
    text.chars().take(32).collect()
}

/// Percent-decodes a URL component.
fn percent_decode(text: &str) -> Result<String, String> {
    let decoded_text = percent_encoding::percent_decode_str(text).decode_utf8();
    decoded_text.map(Cow::into_owned).map_err(|_| "a URL must be UTF-8".to_owned())
}

/// Displays the URL without its password.
impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, server) = match self {
            Self::Sqlite(path) => return write!(f, "sqlite:{}", path.display()),
            Self::Postgres(server) => ("postgres", server),
            Self::Mysql(server) => ("mysql", server),
        };
        let Server { user, host, port, database, .. } = server;
        if host.contains(':') {
            write!(f, "{scheme}://{user}@[{host}]:{port}/{database}")
        } else if host.starts_with('/') {
            write!(f, "{scheme}://{user}@localhost/{database}?host={host}")
        } else {
            write!(f, "{scheme}://{user}@{host}:{port}/{database}")
        }
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Url::Postgres(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(text: &str) -> Server {
        match text.parse().unwrap() {
            Url::Postgres(server) | Url::Mysql(server) => server,
            Url::Sqlite(_) => panic!("{text}"),
        }
    }

    #[test]
    fn parses_user_host_port_and_database() {
        let parsed_server = server("postgres://app@db.lan/shop");
        assert_eq!(
            (parsed_server.host.as_str(), parsed_server.port, parsed_server.database.as_str()),
            ("db.lan", 5432, "shop")
        );
        assert_eq!(server("mysql://app@[::1]:3307/shop").port, 3307);
        assert_eq!(server("postgres://a%40b:p%2Fw@h/d").password.as_deref(), Some("p/w"));
        assert_eq!(server("postgres://app@localhost/shop?host=/run/pg").host, "/run/pg");
        for bad in [
            "",
            "oracle://a@b/c",
            "postgres://b/c",
            "postgres://a@b",
            "postgres://a@b:0/c",
            "postgres://a@b/c?x=1",
            "postgres://a@b/%ff",
        ] {
            assert!(bad.parse::<Url>().is_err(), "{bad}");
        }
    }

    #[test]
    fn verifies_certificates_unless_the_host_is_local() {
        assert_eq!(server("postgres://a@db.lan/c").tls, Tls::Verify(None));
        assert_eq!(server("postgres://a@127.0.0.1/c").tls, Tls::Disable);
        assert_eq!(server("postgres://a@127.0.0.1/c?sslrootcert=ca").tls, Tls::Verify(Some("ca".into())));
        assert_eq!(server("postgres://a@db.lan/c?sslmode=disable").tls, Tls::Disable);
        assert!("postgres://a@db.lan/c?sslmode=require".parse::<Url>().is_err());
    }

    #[test]
    fn a_password_is_never_shown() {
        let url: Url = "postgres://app:hunter2@db/shop".parse().unwrap();
        assert!(!format!("{url} {url:?}").contains("hunter2"));
    }
}
