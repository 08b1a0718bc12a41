//! Database URLs, in the forms that libpq, the `MySQL` clients, JDBC drivers and hosted services use.
//!
//! A parameter is honoured, named in a warning, or refused. Errors never repeat the URL, because it may
//! contain a password.

mod analytical;
mod libpq_files;
mod mysql;
mod postgres;
mod server;
mod syntax;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

pub(crate) use postgres::VALUE_FORMATS;
pub use server::{ChannelBinding, Host, Keepalive, Server, TargetSession, Tls, TlsFiles, TlsMode};

use crate::Warning;

/// The location of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Url {
    /// A file: `sqlite:PATH`.
    Sqlite(PathBuf),
    /// `postgres://USER@HOST:PORT/DATABASE`.
    Postgres(Server),
    /// `mysql://USER@HOST:PORT/DATABASE`.
    Mysql(Server),
    /// `clickhouse://USER@HOST:PORT/DATABASE`, the HTTP interface.
    ClickHouse(Server),
    /// `redshift://USER@HOST:PORT/DATABASE`, the cluster's or workgroup's endpoint.
    Redshift(Server),
}

/// The sources from which libpq completes a PostgreSQL URL. The default has none.
#[derive(Clone, Default)]
pub struct Environment {
    /// The variables whose names begin with `PG`.
    pub variables: BTreeMap<String, String>,
    /// The directory with `.pgpass`, `.pg_service.conf` and `.postgresql`.
    pub home: Option<PathBuf>,
    /// The name of the system user, which is the default database user.
    pub user: Option<String>,
}

/// A URL, with the facts about its text that the user should know.
#[derive(Clone, Debug)]
pub struct ParsedUrl {
    /// The database and its connection settings.
    pub url: Url,
    /// Whether the text itself contains a password.
    pub has_password: bool,
    /// The settings that have no effect, or that leave the server unverified.
    pub warnings: Vec<Warning>,
}

impl Url {
    /// Parses a URL, or libpq's `keyword=value` form.
    ///
    /// # Errors
    /// Fails if the text is malformed, or has a parameter that is unknown or cannot be honoured.
    pub fn parse(text: &str, environment: &Environment) -> Result<ParsedUrl, String> {
        let (is_jdbc, text) = text.strip_prefix("jdbc:").map_or((false, text), |text| (true, text));
        let (scheme, rest) = text.split_once(':').unwrap_or_default();

        // SQLAlchemy appends its driver: `postgresql+psycopg2`. With `+srv`, the host is a DNS SRV name.
        let system =
            scheme.split_once('+').filter(|(_, driver)| *driver != "srv").map_or(scheme, |pair| pair.0);
        match system {
            "sqlite" if scheme == system && !rest.is_empty() => {
                Ok(ParsedUrl { url: Self::Sqlite(rest.into()), has_password: false, warnings: Vec::new() })
            }
            "postgres" | "postgresql" if is_jdbc && !rest.starts_with("//") => {
                let rest = format!("//localhost/{}", rest.trim_start_matches('/'));
                postgres::parse(syntax::split_url(&rest, true)?, true, environment)
            }
            "postgres" | "postgresql" => {
                postgres::parse(syntax::split_url(rest, is_jdbc)?, is_jdbc, environment)
            }
            "mysql" | "mysql2" | "mariadb" => mysql::parse(rest, is_jdbc, system == "mariadb"),
            "clickhouse" => analytical::parse_clickhouse(syntax::split_url(rest, is_jdbc)?),
            "redshift" => analytical::parse_redshift(syntax::split_url(rest, is_jdbc)?, is_jdbc),
            _ if !is_jdbc && postgres::starts_with_keyword(text) => {
                postgres::parse(syntax::split_keywords(text)?, false, environment)
            }
            _ => {
                Err("a database is sqlite:PATH, postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE; clickhouse:// and redshift:// likewise"
                    .into())
            }
        }
    }

    /// Returns the settings of the server, unless the database is a file.
    pub fn server(&self) -> Option<&Server> {
        match self {
            Self::Sqlite(_) => None,
            Self::Postgres(server)
            | Self::Mysql(server)
            | Self::ClickHouse(server)
            | Self::Redshift(server) => Some(server),
        }
    }

    /// Returns the name of the database system.
    pub fn system(&self) -> &'static str {
        match self {
            Self::Sqlite(_) => "SQLite",
            Self::Postgres(_) => "PostgreSQL",
            Self::Mysql(_) => "MySQL",
            Self::ClickHouse(_) => "ClickHouse",
            Self::Redshift(_) => "Redshift",
        }
    }

    /// Returns whether both URLs name the same database for the same user, on at least one common host.
    pub fn is_same_database(&self, other: &Self) -> bool {
        match self.server().zip(other.server()) {
            Some((a, b)) if self.system() == other.system() => {
                let is_common = |host: &Host| b.hosts.iter().any(|other| host.is_same(other));
                (&a.user, &a.database, a.schemas()) == (&b.user, &b.database, b.schemas())
                    && a.hosts.iter().any(is_common)
            }
            _ => self == other,
        }
    }
}

impl FromStr for Url {
    type Err = String;

    /// Parses a URL without an environment, and drops its warnings.
    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, &Environment::default()).map(|parsed| parsed.url)
    }
}

/// Displays the parts that identify the data, without the password. State files store this text.
impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, server) = match self {
            Self::Sqlite(path) => return write!(f, "sqlite:{}", path.display()),
            Self::Postgres(server) => ("postgres", server),
            Self::Mysql(server) => ("mysql", server),
            Self::ClickHouse(server) => ("clickhouse", server),
            Self::Redshift(server) => ("redshift", server),
        };
        let Server { user, hosts, database, .. } = server;
        let separator = match &hosts[..] {
            [host] if host.is_socket() => {
                write!(f, "{scheme}://{user}@localhost/{database}?host={}", host.name)?;
                '&'
            }
            _ => {
                let hosts: Vec<_> = hosts.iter().map(|host| host.to_string().replace('/', "%2F")).collect();
                write!(f, "{scheme}://{user}@{}/{database}", hosts.join(","))?;
                '?'
            }
        };
        if let Some(schemas) = server.schemas() {
            write!(f, "{separator}search_path={schemas}")?;
        }

        Ok(())
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Url::Postgres(self.clone()))
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.variables.keys()).finish()
    }
}

/// Returns the warning for parameters that tune other drivers.
fn ignored_warning(names: &[String]) -> Option<Warning> {
    let message = format!("these parameters of the URL have no effect here: {}", names.join(", "));
    if names.is_empty() {
        return None;
    }
    Some(Warning::new(message, "remove them from the URL"))
}

/// Returns the warning for a connection to another machine that accepts any certificate. `parameters` are
/// those that turn verification on.
fn unverified_warning(server: &Server, parameters: &str) -> Option<Warning> {
    let is_verified = match server.tls.mode {
        TlsMode::Disable | TlsMode::VerifyCa | TlsMode::VerifyFull => true,
        TlsMode::Allow | TlsMode::Prefer | TlsMode::Require => {
            server.channel_binding == ChannelBinding::Require
        }
    };
    if is_verified || server.hosts.iter().all(Host::is_local) {
        return None;
    }

    Some(Warning::new("with this TLS mode, the database server is not verified", format!("use {parameters}")))
}
