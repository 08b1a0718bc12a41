//! Parses `mongodb://` connection strings.

use std::borrow::Cow;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// A parsed `mongodb://` URL: seed hosts, database, user and TLS settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionString {
    /// The seed hosts and their ports. Any host that responds lists the other members.
    pub hosts: Vec<(String, u16)>,
    /// The user to authenticate as; `None` skips authentication.
    pub user: Option<String>,
    /// The database in which commands run.
    pub database: String,
    /// The database in which the user is defined.
    pub auth_source: String,
    /// Whether to connect with TLS.
    pub tls: bool,
    /// The file of CA certificates to trust; `None` uses the system's trust store.
    pub ca_file: Option<PathBuf>,
}

const SYNTAX_HELP: &str = "a MongoDB database is mongodb://[USER@]HOST[:PORT][,HOST…]/DATABASE, with ?authSource=, tls= and tlsCAFile=";

impl FromStr for ConnectionString {
    type Err = String;

    /// Errors never quote the URL, because it may contain a password.
    fn from_str(url: &str) -> Result<Self, String> {
        if url.starts_with("mongodb+srv:") {
            return Err("mongodb+srv:// is not supported: use mongodb:// with its hosts".to_owned());
        }
        let rest = url.strip_prefix("mongodb://").ok_or(SYNTAX_HELP)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').ok_or(SYNTAX_HELP)?;
        let (user, host_list) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("no password in the URL; use --password file:PATH or env:NAME".to_owned());
            }
            Some((user, host_list)) => {
                (Some(percent_decode(user)?).filter(|user| !user.is_empty()), host_list)
            }
            None => (None, authority),
        };
        let hosts = host_list.split(',').map(parse_host).collect::<Option<Vec<_>>>().ok_or(SYNTAX_HELP)?;
        let database = percent_decode(database)?;
        if database.is_empty() || database.contains(['/', '\\', '.', ' ', '"', '$', '\0']) {
            return Err(SYNTAX_HELP.to_owned());
        }
        let (mut tls, mut ca_file, mut auth_source) = (None, None, None);
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match (name, value) {
                ("tls" | "ssl", "true") => tls = Some(true),
                ("tls" | "ssl", "false") => tls = Some(false),
                ("tlsCAFile", _) => ca_file = Some(PathBuf::from(percent_decode(value)?)),
                ("authSource", _) => auth_source = Some(percent_decode(value)?),
                // Accepted and ignored: writes always use the majority write concern and are safe to repeat.
                ("replicaSet" | "retryWrites" | "w" | "appName", _) => {}
                _ => return Err(format!("`{}`: {SYNTAX_HELP}", name.chars().take(32).collect::<String>())),
            }
        }
        let is_local = hosts.iter().all(|(host, _)| {
            host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
        });
        let tls = tls.unwrap_or(!is_local || ca_file.is_some());
        // Without `authSource`, users are looked up in the `admin` database.
        let auth_source = auth_source.unwrap_or_else(|| "admin".to_owned());
        Ok(Self { hosts, user, database, auth_source, tls, ca_file })
    }
}

/// Parses `HOST`, `HOST:PORT` or `[ADDRESS]:PORT`.
pub(crate) fn parse_host(text: &str) -> Option<(String, u16)> {
    let (host, port) = match text.strip_prefix('[').and_then(|inner| inner.split_once(']')) {
        Some((host, rest)) => (host, rest.strip_prefix(':')),
        None => text.split_once(':').map_or((text, None), |(host, port)| (host, Some(port))),
    };
    let port = port.map_or(Some(27017), |port| port.parse().ok().filter(|port| *port > 0))?;
    let is_host_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':');
    (!host.is_empty() && host.chars().all(is_host_char)).then(|| (host.to_owned(), port))
}

fn percent_decode(text: &str) -> Result<String, String> {
    let decoded_text = percent_encoding::percent_decode_str(text).decode_utf8();
    decoded_text.map(Cow::into_owned).map_err(|_| "a URL must be UTF-8".to_owned())
}

impl fmt::Display for ConnectionString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<_> = self.hosts.iter().map(|(host, port)| format!("{host}:{port}")).collect();
        f.write_str(&hosts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_urls_and_defaults_to_tls_for_remote_hosts() {
        let remote_target: ConnectionString =
            "mongodb://a%40b@m1.lan,[::1]:7/shop?replicaSet=rs&authSource=shop".parse().unwrap();
        assert_eq!(remote_target.hosts, [("m1.lan".into(), 27017), ("::1".into(), 7)]);
        assert_eq!(
            (remote_target.user.as_deref(), &*remote_target.auth_source, remote_target.tls),
            (Some("a@b"), "shop", true)
        );
        let local_target: ConnectionString = "mongodb://127.0.0.1/shop".parse().unwrap();
        assert_eq!((local_target.tls, local_target.user, &*local_target.auth_source), (false, None, "admin"));
        assert!("mongodb://localhost/shop?tlsCAFile=/ca".parse::<ConnectionString>().unwrap().tls);
        for bad in [
            "mongodb://me:hunter2@h/d",
            "mongodb://h",
            "mongodb://h/",
            "mongodb:///d",
            "mongodb+srv://h/d",
            "mongodb://h/d?tlsInsecure=true",
            "mongodb://h:0/d",
        ] {
            let error = bad.parse::<ConnectionString>().unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
