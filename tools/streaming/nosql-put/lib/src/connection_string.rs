//! Reads `mongodb://` and `mongodb+srv://` connection strings.
//!
//! The driver parses them, but fails on options that it does not know. The connection string specification
//! wants a warning instead, so this file selects the options first.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use mongodb::bson::{RawDocumentBuf, cstr};
use mongodb::options::{self, Acknowledgment, AuthMechanism, HostInfo, ServerAddress, Tls, TlsOptions};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// The options that decide where and how safely rows are written, in lower case. An invalid value is an error.
const STRICT_OPTIONS: [&str; 18] = [
    "authmechanism",
    "authmechanismproperties",
    "authsource",
    "directconnection",
    "journal",
    "loadbalanced",
    "replicaset",
    "srvmaxhosts",
    "srvservicename",
    "ssl",
    "tls",
    "tlsallowinvalidcertificates",
    "tlsallowinvalidhostnames",
    "tlscafile",
    "tlscertificatekeyfile",
    "tlsinsecure",
    "w",
    "wtimeoutms",
];

/// The other options that have an effect. An invalid value is ignored, as the specification says.
const TUNING_OPTIONS: [&str; 12] = [
    "appname",
    "connecttimeoutms",
    "enableoverloadretargeting",
    "heartbeatfrequencyms",
    "localthresholdms",
    "maxadaptiveretries",
    "maxidletimems",
    "retryreads",
    "retrywrites",
    "servermonitoringmode",
    "serverselectiontimeoutms",
    "sockettimeoutms",
];

/// Former names of options, which older drivers and hosted services still use.
const ALIASES: [(&str, &str); 5] = [
    ("j", "journal"),
    ("ssl_ca_certs", "tlscafile"),
    ("sslcafile", "tlscafile"),
    ("sslpemkeyfile", "tlscertificatekeyfile"),
    ("wtimeout", "wtimeoutms"),
];

/// The default of `socketTimeoutMS`.
const DEFAULT_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

const SYNTAX_HELP: &str = "a MongoDB database is mongodb://[USER@]HOST[:PORT][,HOST…]/DATABASE or mongodb+srv://[USER@]NAME/DATABASE";

/// Settings that are given beside the URL.
#[derive(Clone, Default)]
pub struct Overrides {
    /// The password of the URL's user.
    pub password: Option<String>,
    /// Whether the URL is a secret itself, and so may contain a password.
    pub is_url_secret: bool,
    /// The CA certificates to trust.
    pub ca_file: Option<PathBuf>,
    /// The client certificate, and its key unless there is a `key_file`.
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate.
    pub key_file: Option<PathBuf>,
    /// Whether to accept any server certificate.
    pub is_insecure: bool,
}

/// A connection string, merged with its [`Overrides`]. It displays as its hosts.
#[derive(Clone)]
pub struct ConnectionString {
    pub(crate) parsed: options::ConnectionString,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) response_timeout: Duration,
    /// Messages for the user about settings that have no effect or weaken TLS.
    pub warnings: Vec<String>,
}

impl ConnectionString {
    /// Parses a URL. Hosts on other machines get TLS unless it has `tls=false`.
    ///
    /// # Errors
    /// Fails if the URL is invalid or needs an unsupported feature. Errors never quote the URL, because it may
    /// contain a password.
    pub fn parse(url: &str, overrides: &Overrides) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").ok_or(SYNTAX_HELP)?;
        if !matches!(scheme, "mongodb" | "mongodb+srv") {
            return Err(SYNTAX_HELP.to_owned());
        }

        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let mut warnings = Vec::new();
        let rest = insert_password(rest, overrides, &mut warnings)?;
        let mut selected = select_options(query, &mut warnings)?;

        // The driver refuses these two, so they are applied here.
        let has_tls_insecure = selected.iter().any(|(name, _)| name == "tlsinsecure");
        let mut take = |key| selected.extract_if(.., |(name, _)| name == key).next().map(|(_, value)| value);
        let allows_any_name = take("tlsallowinvalidhostnames").map(str::parse::<bool>).transpose();
        let allows_any_name =
            allows_any_name.map_err(|_| "tlsAllowInvalidHostnames must be true or false")?;
        if has_tls_insecure && allows_any_name.is_some() {
            return Err("cannot set both tlsInsecure and tlsAllowInvalidHostnames".to_owned());
        }

        let response_timeout = match take("sockettimeoutms").and_then(|value| value.parse().ok()) {
            None => DEFAULT_RESPONSE_TIMEOUT,
            Some(0) => Duration::MAX,
            Some(milliseconds) => Duration::from_millis(milliseconds),
        };

        let query: Vec<_> = selected.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let parsed = options::ConnectionString::parse(format!("{scheme}://{rest}?{}", query.join("&")));
        let parsed = parsed.map_err(|error| crate::Error::from(&error).to_string())?;
        let mut target = Self { parsed, key_file: overrides.key_file.clone(), response_timeout, warnings };
        target.configure_tls(overrides, allows_any_name == Some(true))?;
        target.raise_write_concern();
        Ok(target)
    }

    /// Returns the database that the URL names.
    pub fn database(&self) -> Option<&str> {
        self.parsed.default_database.as_deref()
    }

    /// Returns the `writeConcern` document for write commands. It has `w: "majority"` unless the URL asks for
    /// a tag or for several members.
    pub fn write_concern(&self) -> RawDocumentBuf {
        let concern = self.parsed.write_concern.clone().unwrap_or_default();
        let mut document = RawDocumentBuf::new();
        match concern.w {
            Some(Acknowledgment::Nodes(count)) => document.append(cstr!("w"), i64::from(count)),
            Some(Acknowledgment::Custom(tag)) => document.append(cstr!("w"), tag),
            _ => document.append(cstr!("w"), "majority"),
        }
        if let Some(is_journaled) = concern.journal {
            document.append(cstr!("j"), is_journaled);
        }

        if let Some(timeout) = concern.w_timeout {
            document.append(cstr!("wtimeout"), i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX));
        }
        document
    }

    /// Whether connections use TLS.
    pub fn has_tls(&self) -> bool {
        matches!(self.parsed.tls, Some(Tls::Enabled(_)))
    }

    pub(crate) fn is_srv(&self) -> bool {
        matches!(self.parsed.host_info, HostInfo::DnsRecord(_))
    }

    /// Whether the URL has a SCRAM user, and does not name the database that defines it.
    pub(crate) fn has_default_auth_source(&self) -> bool {
        self.parsed.credential.as_ref().is_some_and(|credential| {
            credential.source.is_none()
                && matches!(
                    credential.mechanism,
                    None | Some(AuthMechanism::ScramSha1 | AuthMechanism::ScramSha256)
                )
        })
    }

    fn is_local(&self) -> bool {
        let HostInfo::HostIdentifiers(hosts) = &self.parsed.host_info else { return false };
        hosts.iter().all(|address| match address {
            ServerAddress::Tcp { host, .. } => {
                host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
            }
            _ => true,
        })
    }

    fn configure_tls(&mut self, overrides: &Overrides, allows_any_name: bool) -> Result<(), String> {
        let Overrides { ca_file, cert_file, key_file, is_insecure, .. } = overrides;
        let has_tls_overrides =
            ca_file.is_some() || cert_file.is_some() || key_file.is_some() || *is_insecure || allows_any_name;
        let mut tls = match self.parsed.tls.clone() {
            Some(Tls::Enabled(tls)) => tls,
            Some(Tls::Disabled) if has_tls_overrides => {
                return Err("TLS options are given, but the URL has tls=false".to_owned());
            }
            None if has_tls_overrides || !self.is_local() => TlsOptions::default(),
            _ => return Ok(()),
        };

        if allows_any_name {
            tls.allow_invalid_hostnames = Some(true);
        }
        if tls.allow_invalid_certificates == Some(true) || tls.allow_invalid_hostnames == Some(true) {
            self.warnings.push("the URL turns off checks of the server's certificate".to_owned());
        }

        tls.ca_file_path = ca_file.clone().or(tls.ca_file_path);
        tls.cert_key_file_path = cert_file.clone().or(tls.cert_key_file_path);
        if *is_insecure {
            tls.allow_invalid_certificates = Some(true);
        }

        self.parsed.tls = Some(Tls::Enabled(tls));
        Ok(())
    }

    /// Replaces a write concern under which a failover loses confirmed writes.
    fn raise_write_concern(&mut self) {
        if let Some(concern) = &mut self.parsed.write_concern
            && let Some(Acknowledgment::Nodes(count @ (0 | 1))) = concern.w
        {
            self.warnings.push(format!("w={count} is ignored: a failover could lose rows; using w=majority"));
            concern.w = None;
        }
    }
}

/// Adds the password to `[USER@]HOSTS/DATABASE`, because the driver validates the credentials while parsing.
fn insert_password(rest: &str, overrides: &Overrides, warnings: &mut Vec<String>) -> Result<String, String> {
    let (user_info, location) = rest.rsplit_once('@').unwrap_or(("", rest));
    match (user_info.contains(':'), &overrides.password) {
        (true, _) if !overrides.is_url_secret => {
            Err("no password in the URL; use --password file:PATH or env:NAME".to_owned())
        }
        (true, Some(_)) => Err("a password is given twice: in the URL and beside it".to_owned()),
        (false, Some(_)) if user_info.is_empty() => {
            warnings.push("the password is ignored: the URL has no user".to_owned());
            Ok(location.to_owned())
        }
        (false, Some(password)) => {
            // Without a password in it, an `@` in the name is not ambiguous.
            let user = user_info.replace('@', "%40");
            Ok(format!("{user}:{}@{location}", utf8_percent_encode(password, NON_ALPHANUMERIC)))
        }
        (_, None) => Ok(rest.to_owned()),
    }
}

/// Returns the supported options, with their names in lower case. The others become warnings.
fn select_options<'a>(query: &'a str, warnings: &mut Vec<String>) -> Result<Vec<(String, &'a str)>, String> {
    let mut selected: Vec<(String, &str)> = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (given_name, value) = pair.split_once('=').ok_or("an option of the URL is not NAME=VALUE")?;
        let name = given_name.to_lowercase();
        let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(&*name, |(_, name)| name);
        let given_name: String = given_name.chars().take(48).collect();
        let value =
            ["true", "false"].into_iter().find(|word| word.eq_ignore_ascii_case(value)).unwrap_or(value);

        match (name, value) {
            ("proxyhost" | "proxyport" | "proxyusername" | "proxypassword", _) => {
                return Err(format!("{given_name}: SOCKS5 proxies are not supported"));
            }
            ("tlscertificatekeyfilepassword", _) => {
                return Err("encrypted keys are not supported; decrypt it with `openssl pkey`".to_owned());
            }
            ("authmechanism", "GSSAPI" | "MONGODB-AWS" | "MONGODB-CR") => {
                return Err(format!("authMechanism={value} is not supported; use SCRAM or MONGODB-X509"));
            }
            // These ask for what is done anyway. Commands are sent one at a time, so any pool is large enough.
            ("readpreference", "primary") | ("authmechanism", "DEFAULT") | ("maxpoolsize", _) => {}
            _ if value.is_empty() && name != "authsource" => {
                warnings.push(format!("{given_name} in the URL is ignored: it has no value"));
            }
            _ if TUNING_OPTIONS.contains(&name) && !is_valid_option(name, value) => {
                warnings.push(format!("{given_name} in the URL is ignored: its value is invalid"));
            }
            _ if STRICT_OPTIONS.contains(&name) || TUNING_OPTIONS.contains(&name) => {
                if selected.extract_if(.., |(earlier, _)| earlier == name).count() > 0 {
                    warnings.push(format!("{given_name} is in the URL twice; using the last value"));
                }
                selected.push((name.to_owned(), value));
            }
            _ => warnings.push(format!("{given_name} in the URL is ignored")),
        }
    }

    Ok(selected)
}

fn is_valid_option(name: &str, value: &str) -> bool {
    if name == "sockettimeoutms" {
        return value.parse::<u64>().is_ok();
    }
    options::ConnectionString::parse(format!("mongodb://localhost/?{name}={value}")).is_ok()
}

impl fmt::Display for ConnectionString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.parsed.host_info {
            HostInfo::HostIdentifiers(hosts) => {
                f.write_str(&hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
            }
            HostInfo::DnsRecord(name) => f.write_str(name),
            _ => Ok(()),
        }
    }
}

impl fmt::Debug for ConnectionString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConnectionString({self})")
    }
}

#[cfg(test)]
mod tests {
    use mongodb::bson::rawdoc;

    use super::*;

    fn parse(url: &str) -> ConnectionString {
        ConnectionString::parse(url, &Overrides::default()).unwrap()
    }

    #[test]
    fn remote_hosts_default_to_tls() {
        for (url, has_tls) in [
            ("mongodb://127.0.0.1,[::1]:7,localhost/shop", false),
            ("mongodb://%2Frun%2Fmongodb.sock/shop", false),
            ("mongodb://localhost,m1.example/shop", true),
            ("mongodb://m1.example/shop?SSL=False", false),
            ("mongodb://localhost/shop?tlsCAFile=/ca", true),
            ("mongodb://localhost/shop?ssl_ca_certs=/ca", true),
            ("mongodb+srv://shop.example/shop", true),
        ] {
            assert_eq!(parse(url).has_tls(), has_tls, "{url}");
        }
    }

    #[test]
    fn names_the_options_that_have_no_effect() {
        let quiet =
            parse("mongodb+srv://c0.example/?retryWrites=true&w=majority&appName=c0&readPreference=primary");
        assert_eq!((quiet.database(), quiet.warnings.len()), (None, 0));
        let target =
            parse("mongodb://h/d?compressors=zstd&REPLICASET=a&replicaSet=b&journal=&tlsInsecure=true");
        assert_eq!(target.parsed.replica_set.as_deref(), Some("b"));
        let subjects: Vec<_> = target.warnings.iter().filter_map(|text| text.split(' ').next()).collect();
        assert_eq!(subjects, ["compressors", "replicaSet", "journal", "the"]);
    }

    #[test]
    fn an_invalid_value_is_ignored_only_if_it_cannot_affect_safety() {
        let target = parse("mongodb://h/d?connectTimeoutMS=5s&socketTimeoutMS=-1&maxIdleTimeMS=250");
        assert_eq!(target.warnings.len(), 2, "{:?}", target.warnings);
        assert_eq!(
            (target.parsed.connect_timeout, target.response_timeout),
            (None, DEFAULT_RESPONSE_TIMEOUT)
        );
        assert_eq!(target.parsed.max_idle_time, Some(Duration::from_millis(250)));
        for query in ["tls=yes", "journal=1", "directConnection=on", "w=-1"] {
            let url = format!("mongodb://h/d?{query}");
            assert!(ConnectionString::parse(&url, &Overrides::default()).is_err(), "{query}");
        }
    }

    #[test]
    fn takes_the_unescaped_characters_of_cosmos_db() {
        let url = "mongodb://acct:a2V5+w==@acct.example:10255/?ssl=true&retrywrites=false&appName=@acct@";
        let overrides = Overrides { is_url_secret: true, ..Overrides::default() };
        let target = ConnectionString::parse(url, &overrides).unwrap();
        assert_eq!((target.to_string(), target.warnings.len()), ("acct.example:10255".to_owned(), 0));
        assert_eq!(target.parsed.credential.unwrap().password.as_deref(), Some("a2V5+w=="));
    }

    #[test]
    fn writes_are_confirmed_by_more_than_the_primary() {
        let concern = |query: &str| parse(&format!("mongodb://h/d?{query}")).write_concern();
        for query in ["", "w=0", "w=1", "w=majority"] {
            assert_eq!(concern(query), rawdoc! { "w": "majority" }, "{query}");
        }
        assert_eq!(
            concern("w=3&journal=true&wtimeoutMS=50"),
            rawdoc! { "w": 3_i64, "j": true, "wtimeout": 50_i64 }
        );
        assert_eq!(concern("w=twoSites"), rawdoc! { "w": "twoSites" });
    }

    #[test]
    fn a_password_comes_from_a_secret_and_keeps_its_characters() {
        let login = |url, overrides| {
            let credential = ConnectionString::parse(url, &overrides).unwrap().parsed.credential.unwrap();
            (credential.username.unwrap(), credential.password.unwrap())
        };
        let beside = Overrides { password: Some("p@:/?%41é".into()), ..Overrides::default() };
        assert_eq!(
            login("mongodb://a@b@h/d?authMechanism=PLAIN", beside),
            ("a@b".into(), "p@:/?%41é".into())
        );
        let inside = Overrides { is_url_secret: true, ..Overrides::default() };
        assert_eq!(login("mongodb://a%40b:p%2F@h/d", inside), ("a@b".into(), "p/".into()));
    }

    #[test]
    fn errors_do_not_quote_the_password() {
        let secret = Overrides { is_url_secret: true, ..Overrides::default() };
        assert!(
            !ConnectionString::parse("mongodb://me:hunter2@h/d", &Overrides::default())
                .unwrap_err()
                .contains("hunter")
        );

        for bad in [
            "mongodb://me:hunter2/@h/d",
            "mongodb://me:hunter2?hunter2@h/d",
            "mongodb://me:hunter2?a=hunter2@h/d",
            "mongodb://me:hunter2%@h/d",
            "mongodb://me:hunter2@/d",
            "mongodb://me:hunter2@h:0/d",
            "mongodb://me:hunter2@h/d?tls=yes",
            "mongodb://h/d?proxyPassword=hunter2",
            "mongodb+srv://me:hunter2@h.example:1/d",
            "me:hunter2@h/d",
        ] {
            let error = ConnectionString::parse(bad, &secret).unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
