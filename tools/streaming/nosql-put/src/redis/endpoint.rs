//! Parses Redis URLs. There is no standard beyond `redis://` and `rediss://`, so this also takes the forms of
//! redis-py, Lettuce and go-redis.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use percent_encoding::percent_decode_str;

const SYNTAX_HELP: &str = "a Redis server is redis[s]://[USER@]HOST[:PORT][,HOST…][/DATABASE], \
     redis[s]+sentinel://[USER@]HOST[:PORT][,HOST…]/MASTER[/DATABASE] or unix:PATH";

/// Options that tune other clients, without `_` and in lower case. So does every option with `timeout`, `pool`,
/// `retr` or `idle` in its name.
const TUNING_OPTIONS: [&str; 11] = [
    "abortconnect",
    "clientname",
    "decoderesponses",
    "encoding",
    "family",
    "healthcheckinterval",
    "maxconnections",
    "maxredirects",
    "protocol",
    "socketkeepalive",
    "sslcheckhostname",
];

/// Settings that are given beside the URL.
#[derive(Default)]
pub(crate) struct Overrides {
    pub(crate) password: Option<String>,
    pub(crate) sentinel_password: Option<String>,
    /// Whether the URL is a secret itself, and so may contain passwords.
    pub(crate) is_url_secret: bool,
    pub(crate) has_tls_options: bool,
}

/// The servers of a Redis deployment, and how to use them. It displays as its hosts.
#[derive(Default)]
pub(crate) struct Endpoint {
    /// The servers, the seed nodes of a cluster, or the Sentinels.
    pub(super) hosts: Vec<Address>,
    pub(super) sentinel: Option<Sentinel>,
    pub(super) credentials: Credentials,
    pub(super) database: u32,
    /// The number of replicas that must acknowledge a write; `None` for all that are in sync.
    pub(super) replicas: Option<u32>,
    /// `None` for a connection without TLS.
    pub(crate) tls: Option<UrlTls>,
    /// Messages for the user about options that have no effect.
    pub(crate) warnings: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UrlTls {
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) cert_file: Option<PathBuf>,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) is_insecure: bool,
}

#[derive(Default)]
pub(super) struct Credentials {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
}

/// The name under which Sentinels know the primary, and the login at the Sentinels.
#[derive(Default)]
pub(super) struct Sentinel {
    pub(super) master_name: String,
    pub(super) credentials: Credentials,
}

/// A TCP host and port, or the path of a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(values::Address),
    Unix(PathBuf),
}

/// The parts of a URL, before they are checked against each other.
#[derive(Default)]
struct Parts {
    endpoint: Endpoint,
    hosts: Vec<String>,
    sentinel: Sentinel,
    /// Whether the URL turns TLS on or off.
    is_tls: Option<bool>,
    tls: UrlTls,
}

impl Endpoint {
    /// Parses a URL. Errors never quote it, because it may contain a password.
    pub(crate) fn parse(url: &str, overrides: Overrides) -> Result<Self, String> {
        let (scheme, rest) = url.split_once(':').ok_or(SYNTAX_HELP)?;
        let scheme = scheme.to_lowercase().replace("valkey", "redis");
        let (family, variant) = scheme.split_once(['+', '-']).unwrap_or((&scheme, ""));
        let mut parts =
            Parts { is_tls: if family == "rediss" { Some(true) } else { None }, ..Parts::default() };
        match (family, variant) {
            ("unix", "") | ("redis", "unix" | "socket") => parts.read_socket(rest)?,
            ("redis" | "rediss", "" | "cluster" | "sentinel") => {
                parts.read_servers(rest.strip_prefix("//").ok_or(SYNTAX_HELP)?, variant == "sentinel")?;
            }
            _ => return Err(SYNTAX_HELP.to_owned()),
        }

        parts.finish(overrides)
    }

    /// Returns the first host of the URL that is a name.
    pub(super) fn host_name(&self) -> Option<&str> {
        self.hosts.iter().find_map(|address| match address {
            Address::Tcp(address) if address.host.parse::<IpAddr>().is_err() => Some(&*address.host),
            _ => None,
        })
    }
}

impl Parts {
    /// Reads `[//[USER@]]PATH[?OPTIONS]`.
    fn read_socket(&mut self, text: &str) -> Result<(), String> {
        let (text, query) = text.split_once('?').unwrap_or((text, ""));
        let path = match text.strip_prefix("//") {
            Some(rest) if rest.starts_with('/') => rest,
            Some(rest) if rest.contains("@/") => self.read_user_info(rest)?,
            Some(_) => &text[1..],
            None if text.starts_with('/') => text,
            None => return Err(SYNTAX_HELP.to_owned()),
        };
        self.endpoint.hosts.push(Address::Unix(path.into()));
        self.read_options(query)
    }

    /// Reads `[USER@]HOSTS[/MASTER][/DATABASE][?OPTIONS][#FRAGMENT]`.
    fn read_servers(&mut self, text: &str, is_sentinel: bool) -> Result<(), String> {
        let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (text, query) = text.split_once('?').unwrap_or((text, ""));
        let text = self.read_user_info(text)?;
        let (hosts, path) = text.split_once('/').unwrap_or((text, ""));
        self.hosts.extend(hosts.split(',').map(str::to_owned));
        self.read_options(query)?;

        match fragment {
            "" => {}
            name if is_sentinel => self.sentinel.master_name = decode(name)?,
            "insecure" => self.tls.is_insecure = true,
            _ => return Err(SYNTAX_HELP.to_owned()),
        }

        let mut segments = path.split('/').filter(|segment| !segment.is_empty());
        if is_sentinel && self.sentinel.master_name.is_empty() {
            self.sentinel.master_name =
                decode(segments.next().ok_or("the URL does not name Sentinel's master")?)?;
        }
        if let Some(database) = segments.next() {
            self.endpoint.database = database.parse().map_err(|_| SYNTAX_HELP)?;
        }

        if segments.next().is_some() {
            return Err(SYNTAX_HELP.to_owned());
        }
        Ok(())
    }

    /// Reads `[USER][:PASSWORD]@` if the text starts with it, and returns the rest.
    fn read_user_info<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        let Some((user_info, rest)) = text.rsplit_once('@') else { return Ok(text) };
        let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
        let non_empty = |text: &str| (!text.is_empty()).then(|| decode(text)).transpose();
        self.endpoint.credentials = Credentials { user: non_empty(user)?, password: non_empty(password)? };
        Ok(rest)
    }

    fn read_options(&mut self, query: &str) -> Result<(), String> {
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            // Without `=`, this may be the rest of a password that has an unescaped `?`.
            let (name, value) =
                pair.split_once('=').filter(|(name, _)| !name.contains('@')).ok_or(SYNTAX_HELP)?;
            self.read_option(name, decode(value)?).map_err(|reason| format!("{name:.32}: {reason}"))?;
        }
        Ok(())
    }

    fn read_option(&mut self, name: &str, value: String) -> Result<(), &'static str> {
        let number = || value.parse::<u32>().map_err(|_| "expected a number");
        let boolean = || match &*value.to_lowercase() {
            "true" | "1" | "yes" | "require" | "required" | "cert_required" | "full" => Ok(true),
            "false" | "0" | "no" | "disable" | "none" | "cert_none" => Ok(false),
            _ => Err("expected true or false"),
        };
        match &*name.to_lowercase().replace('_', "") {
            "db" | "database" => self.endpoint.database = number()?,
            "replicas" => self.endpoint.replicas = Some(number()?),
            "addr" => self.hosts.push(value),
            "user" | "username" => self.endpoint.credentials.user = Some(value),
            "pass" | "password" => self.endpoint.credentials.password = Some(value),
            "mastername" | "sentinelmasterid" => self.sentinel.master_name = value,
            "sentinelusername" => self.sentinel.credentials.user = Some(value),
            "sentinelpassword" => self.sentinel.credentials.password = Some(value),
            "tls" | "ssl" => {
                let is_tls = boolean()?;
                if self.is_tls.replace(is_tls) == Some(!is_tls) {
                    return Err("the URL turns TLS both on and off");
                }
            }
            "sslcacerts" => self.tls.ca_file = Some(value.into()),
            "sslcertfile" => self.tls.cert_file = Some(value.into()),
            "sslkeyfile" => self.tls.key_file = Some(value.into()),
            "sslcertreqs" | "verifypeer" => self.tls.is_insecure = !boolean()?,
            "skipverify" => self.tls.is_insecure = boolean()?,
            key if TUNING_OPTIONS.contains(&key)
                || ["timeout", "pool", "retr", "idle"].iter().any(|part| key.contains(part)) =>
            {
                self.endpoint.warnings.push(format!("{name:.32} in the URL is ignored"));
            }
            _ => return Err("no such option; see nosql-put(1)"),
        }

        Ok(())
    }

    fn finish(self, overrides: Overrides) -> Result<Endpoint, String> {
        let Self { mut endpoint, hosts, mut sentinel, is_tls, tls } = self;
        for (in_url, beside, option) in [
            (&mut endpoint.credentials.password, overrides.password, "--password"),
            (&mut sentinel.credentials.password, overrides.sentinel_password, "--sentinel-password"),
        ] {
            match (&in_url, beside) {
                (Some(_), _) if !overrides.is_url_secret => {
                    return Err(format!("no password in the URL; use {option} file:PATH or env:NAME"));
                }
                (Some(_), Some(_)) => {
                    return Err("a password is given twice: in the URL and beside it".to_owned());
                }
                (None, beside) => *in_url = beside,
                (Some(_), None) => {}
            }
        }

        if !sentinel.master_name.is_empty() {
            endpoint.sentinel = Some(sentinel);
        } else if sentinel.credentials.user.is_some() || sentinel.credentials.password.is_some() {
            return Err("a login for Sentinel is given, but the URL is not redis+sentinel://".to_owned());
        }

        let default_port = if endpoint.sentinel.is_some() { 26379 } else { 6379 };
        let mut is_local = true;
        for host in &hosts {
            let address = values::Address::with_default_port(host, default_port).map_err(|_| SYNTAX_HELP)?;
            is_local &= address.host == "localhost"
                || address.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
            endpoint.hosts.push(Address::Tcp(address));
        }

        let has_tls_options = overrides.has_tls_options || tls != UrlTls::default();
        match is_tls {
            _ if hosts.is_empty() && (has_tls_options || is_tls == Some(true)) => {
                return Err("a Unix socket has no TLS".to_owned());
            }
            Some(false) if has_tls_options => {
                return Err("TLS options are given, but the URL turns TLS off".to_owned());
            }
            Some(true) => endpoint.tls = Some(tls),
            None if has_tls_options => endpoint.tls = Some(tls),
            None if !is_local => {
                return Err(
                    "the connection to Redis is not encrypted: use rediss://, or allow it with ?tls=disable"
                        .to_owned(),
                );
            }
            _ => {}
        }

        Ok(endpoint)
    }
}

fn decode(text: &str) -> Result<String, String> {
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| "a URL must be UTF-8")?.into_owned())
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_secret(url: &str) -> Result<Endpoint, String> {
        Endpoint::parse(url, Overrides { is_url_secret: true, ..Overrides::default() })
    }

    /// Returns the hosts, the database, and whatever else is set.
    fn describe(url: &str) -> String {
        let endpoint = parse_secret(url).unwrap_or_else(|error| panic!("{url}: {error}"));
        let Credentials { user, password } = &endpoint.credentials;
        let words = [
            Some(format!("{endpoint}/{}", endpoint.database)),
            user.as_ref().map(|user| format!("user={user}")),
            password.as_ref().map(|password| format!("password={password}")),
            endpoint.sentinel.as_ref().map(|sentinel| format!("master={}", sentinel.master_name)),
            endpoint.tls.as_ref().map(|tls| if tls.is_insecure { "insecure" } else { "tls" }.to_owned()),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn reads_the_urls_of_services_and_other_clients() {
        for (url, expected) in [
            ("redis://localhost", "localhost:6379/0"),
            ("redis://me@[::1]:7/3", "[::1]:7/3 user=me"),
            ("redis://cache.lan:6379?tls=disable", "cache.lan:6379/0"),
            ("redis://cache.lan:6379/?tls=disable", "cache.lan:6379/0"),
            ("redis://cache.lan?ssl=True&db=2", "cache.lan:6379/2 tls"),
            ("rediss://default:p%40ss@cache.lan:25061", "cache.lan:25061/0 user=default password=p@ss tls"),
            (
                "rediss://:a+b/c=@cache.lan:6380/0?ssl_cert_reqs=required",
                "cache.lan:6380/0 password=a+b/c= tls",
            ),
            ("rediss://cache.lan?ssl_cert_reqs=CERT_NONE", "cache.lan:6379/0 insecure"),
            ("rediss://cache.lan/#insecure", "cache.lan:6379/0 insecure"),
            ("redis://cache.lan?ssl_ca_certs=/ca.pem", "cache.lan:6379/0 tls"),
            ("valkeys://a,b:7", "a:6379,b:7/0 tls"),
            ("rediss+cluster://a:1?addr=b:2&addr=c", "a:1,b:2,c:6379/0 tls"),
            ("rediss+sentinel://me@a,b:7/shop/2", "a:26379,b:7/2 user=me master=shop tls"),
            ("redis-sentinel://localhost/4#shop", "localhost:26379/4 master=shop"),
            ("redis-sentinel://localhost?sentinelMasterId=shop", "localhost:26379/0 master=shop"),
            ("redis://localhost:7/1?master_name=shop", "localhost:7/1 master=shop"),
            ("unix:/run/redis@a.sock", "/run/redis@a.sock/0"),
            ("unix:///run/redis.sock?db=3", "/run/redis.sock/3"),
            ("unix://run/redis.sock", "/run/redis.sock/0"),
            ("unix://me:pw@/run/redis.sock", "/run/redis.sock/0 user=me password=pw"),
            ("redis+unix:///run/redis.sock?user=me&pass=pw", "/run/redis.sock/0 user=me password=pw"),
        ] {
            assert_eq!(describe(url), expected, "{url}");
        }
    }

    #[test]
    fn names_the_options_of_other_clients() {
        let endpoint = parse_secret("redis://localhost?socket_timeout=5&family=0&replicas=1").unwrap();
        assert_eq!(
            endpoint.warnings,
            ["socket_timeout in the URL is ignored", "family in the URL is ignored"]
        );
        assert_eq!(endpoint.replicas, Some(1));
    }

    #[test]
    fn takes_a_password_only_from_a_secret() {
        for url in [
            "redis://me:pw@localhost",
            "redis://localhost?password=pw",
            "redis+sentinel://localhost/m?sentinel_password=pw",
        ] {
            assert!(parse_secret(url).is_ok(), "{url}");
            let error = Endpoint::parse(url, Overrides::default()).err().unwrap();
            assert!(error.starts_with("no password in the URL"), "{error}");
        }
    }

    #[test]
    fn refuses_bad_urls_without_quoting_them() {
        for bad in [
            "redis://me:word@cache.lan",
            "redis://localhost,cache.lan",
            "http://me:word@x",
            "redis://",
            "redis://localhost/x",
            "redis://localhost/1/2",
            "redis://localhost?replica=1",
            "redis://me:1?word@localhost",
            "redis://me:word#1@localhost",
            "rediss://localhost?tls=disable",
            "redis://localhost?tls=disable&ssl_ca_certs=/ca",
            "redis+sentinel://localhost",
            "unix:redis.sock",
            "unix:/redis.sock?ssl=true",
        ] {
            let error = parse_secret(bad).err().unwrap_or_else(|| panic!("{bad} is accepted"));
            assert!(!error.contains("word"), "{error}");
        }
    }
}
