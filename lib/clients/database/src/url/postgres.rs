//! Gives the parameters of a PostgreSQL URL their meaning ("Parameter Key Words" in libpq's manual).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::libpq_files::{self, DEFAULT_SOCKET_DIRECTORY};
use super::syntax::{self, Parameters, choose, parse_bool, parse_positive};
use super::{
    ChannelBinding, Environment, Host, Keepalive, ParsedUrl, Server, TargetSession, TlsFiles, TlsMode, Url,
};
use crate::Warning;

/// The settings that make values independent of the server's and the user's configuration.
pub(crate) const VALUE_FORMATS: [(&str, &str); 5] = [
    ("TimeZone", "UTC"),
    ("DateStyle", "ISO, YMD"),
    ("IntervalStyle", "postgres"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "3"),
];

/// The keywords that are honoured, each with its environment variable.
const KEYWORDS: [(&str, &str); 32] = [
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("service", "PGSERVICE"),
    ("options", "PGOPTIONS"),
    ("search_path", ""),
    ("application_name", "PGAPPNAME"),
    ("fallback_application_name", ""),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("keepalives", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("keepalives_count", ""),
    ("tcp_user_timeout", ""),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslsni", "PGSSLSNI"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("replication", ""),
];

/// The keywords that demand a check or a login that is not implemented, each with its variable and a way out.
const UNSUPPORTED_KEYWORDS: [(&str, &str, &str); 7] = [
    ("sslcrl", "PGSSLCRL", "revocation lists are not checked"),
    ("sslcrldir", "PGSSLCRLDIR", "revocation lists are not checked"),
    ("sslpassword", "", "decrypt the key with `openssl pkey`"),
    ("requirepeer", "PGREQUIREPEER", "protect the socket's directory instead"),
    ("require_auth", "PGREQUIREAUTH", "channel_binding=require accepts only SCRAM"),
    ("oauth_issuer", "", "give a token with --password"),
    ("socketFactory", "", "for Cloud SQL, connect through the Cloud SQL Auth Proxy"),
];

/// The keywords that even a complete URL takes from the environment. The others could send a job to another
/// server, or change its TLS mode, because of a variable that was set for psql.
const ALWAYS_FROM_ENVIRONMENT: [&str; 7] =
    ["password", "passfile", "application_name", "connect_timeout", "sslrootcert", "sslcert", "sslkey"];

/// Parameters that ask for behaviour that every connection has, or that only label the URL.
const SATISFIED_PARAMETERS: [&str; 6] =
    ["pgbouncer", "pool_mode", "supa", "prepareThreshold", "statement_cache_size", "uselibpqcompat"];

/// Parameters that tune other drivers and their pools.
const IGNORED_PARAMETERS: [&str; 23] = [
    "assumeMinServerVersion",
    "autosave",
    "binaryTransfer",
    "client_encoding",
    "connection_limit",
    "defaultRowFetchSize",
    "gssdelegation",
    "gsslib",
    "hostRecheckSeconds",
    "krbsrvname",
    "max_protocol_version",
    "pool",
    "pool_max_conns",
    "pool_timeout",
    "preferQueryMode",
    "readOnly",
    "reconnect",
    "reWriteBatchedInserts",
    "socketTimeout",
    "socket_timeout",
    "sslcompression",
    "stringtype",
    "timezone",
];

const TLS_MODES: [(&str, TlsMode); 6] = [
    ("disable", TlsMode::Disable),
    ("allow", TlsMode::Allow),
    ("prefer", TlsMode::Prefer),
    ("require", TlsMode::Require),
    ("verify-ca", TlsMode::VerifyCa),
    ("verify-full", TlsMode::VerifyFull),
];

const TARGET_SESSIONS: [(&str, TargetSession); 7] = [
    ("any", TargetSession::Any),
    ("read-write", TargetSession::ReadWrite),
    ("read-only", TargetSession::ReadOnly),
    ("primary", TargetSession::Primary),
    ("standby", TargetSession::Standby),
    ("prefer-standby", TargetSession::PreferStandby),
    ("prefer-primary", TargetSession::PreferPrimary),
];

/// The values of JDBC's `targetServerType`, which tells a primary by whether it accepts writes.
const JDBC_SERVER_TYPES: [(&str, &str); 8] = [
    ("any", "any"),
    ("primary", "read-write"),
    ("master", "read-write"),
    ("secondary", "read-only"),
    ("slave", "read-only"),
    ("preferSecondary", "prefer-standby"),
    ("preferSlave", "prefer-standby"),
    ("preferPrimary", "prefer-primary"),
];

/// Values by libpq's keyword.
#[derive(Clone, Default)]
struct Settings(BTreeMap<&'static str, String>);

/// Returns whether text starts like libpq's `keyword=value` form.
pub(super) fn starts_with_keyword(text: &str) -> bool {
    text.split_once('=').is_some_and(|(name, _)| KEYWORDS.iter().any(|(keyword, _)| *keyword == name.trim()))
}

pub(super) fn parse(
    parameters: Parameters,
    is_jdbc: bool,
    environment: &Environment,
) -> Result<ParsedUrl, String> {
    let mut ignored = Vec::new();
    let mut explicit = Settings::from_parameters(parameters, is_jdbc, &mut ignored)?;
    let has_password = explicit.get("password").is_some();
    // A complete URL takes only `ALWAYS_FROM_ENVIRONMENT` from the environment.
    let is_complete = ["user", "host", "dbname"].iter().all(|keyword| explicit.get(keyword).is_some());
    let variable = |name: &str| environment.variables.get(name).filter(|value| !value.is_empty());
    let default_service = if is_complete { None } else { variable("PGSERVICE").map(String::as_str) };
    if let Some(name) = explicit.get("service").or(default_service) {
        let service = libpq_files::read_service(name, environment)?;
        let mut merged = Settings::from_parameters(service, false, &mut ignored)?;
        merged.0.append(&mut explicit.0);
        explicit = merged;
    }

    let mut settings = explicit.clone();
    let mut unused_variables = Vec::new();
    for (keyword, name) in all_keywords().filter(|(keyword, _)| !explicit.0.contains_key(keyword)) {
        let Some(value) = variable(name) else { continue };
        if is_complete && !ALWAYS_FROM_ENVIRONMENT.contains(&keyword) {
            unused_variables.push((keyword, name, value));
        } else {
            settings.0.insert(keyword, value.clone());
        }
    }

    let build = |settings: &Settings| settings.to_server(is_complete.then_some(&explicit), environment);
    let mut server = build(&settings)?;
    let mut warnings: Vec<_> = super::ignored_warning(&ignored).into_iter().collect();
    // An unused variable gets a warning only if it would have changed the connection.
    for (keyword, name, value) in unused_variables {
        let mut with_variable = settings.clone();
        with_variable.0.insert(keyword, value.clone());
        if keyword == "service" || build(&with_variable).as_ref() != Ok(&server) {
            let message = format!("{name} is not used, because the URL names user, host and database");
            warnings.push(Warning::new(message, format!("put {keyword}=… into the URL, or unset {name}")));
        }
    }

    for (name, _) in VALUE_FORMATS.iter().filter(|(name, _)| server.option(name).is_some()) {
        let message = format!("{name} in options has no effect: values have one format on every server");
        warnings.push(Warning::new(message, "remove it from the URL"));
    }
    // With a CA file, `require` verifies the issuer, so it needs no warning.
    if server.tls.mode != TlsMode::Require || server.tls.files.ca_file.is_none() {
        warnings.extend(super::unverified_warning(
            &server,
            "sslmode=verify-full, with sslrootcert=FILE for a private CA",
        ));
    }

    let password_file = settings.path("passfile").or_else(|| existing_home_file(environment, ".pgpass"));
    if server.password.is_none()
        && let Some(path) = password_file
    {
        warnings.extend(libpq_files::apply_password_file(&path, &mut server).err());
    }
    Ok(ParsedUrl { url: Url::Postgres(server), has_password, warnings })
}

fn all_keywords() -> impl Iterator<Item = (&'static str, &'static str)> {
    KEYWORDS.into_iter().chain(UNSUPPORTED_KEYWORDS.map(|(keyword, variable, _)| (keyword, variable)))
}

fn existing_home_file(environment: &Environment, name: &str) -> Option<PathBuf> {
    environment.home.as_ref().map(|home| home.join(name)).filter(|path| path.exists())
}

impl Settings {
    /// Translates the parameters of JDBC and other drivers to libpq's keywords. A later value replaces an
    /// earlier one.
    fn from_parameters(
        parameters: Parameters,
        is_jdbc: bool,
        ignored: &mut Vec<String>,
    ) -> Result<Self, String> {
        let mut settings = Self::default();
        // An explicit `sslmode` has priority over the parameters that only imply one.
        let mut implied_mode = None;
        let mut factory_mode = None;
        for (name, value) in parameters {
            let (keyword, value) = match (&*name, &*value) {
                ("ssl" | "requiressl", _) => {
                    let enabled_mode = if is_jdbc { "verify-full" } else { "require" };
                    let is_enabled = matches!(&*value, "" | "require") || parse_bool(&name, &value)?;
                    implied_mode = Some(if is_enabled { enabled_mode } else { "prefer" });
                    continue;
                }
                ("sslfactory", "org.postgresql.ssl.NonValidatingFactory") => {
                    factory_mode = Some("require");
                    continue;
                }
                ("sslfactory", "org.postgresql.ssl.DefaultJavaSSLFactory") => {
                    settings.0.insert("sslrootcert", "system".into());
                    factory_mode = Some("verify-full");
                    continue;
                }
                ("sslmode", "no-verify") => ("sslmode", "require"),
                ("socket", path) => ("host", path),
                ("unix_sock", path) => {
                    let (directory, port) = path.rsplit_once("/.s.PGSQL.").unwrap_or((path, ""));
                    settings.0.insert("port", port.to_owned());
                    ("host", directory)
                }
                ("currentSchema" | "schema", value) => ("search_path", value),
                ("ApplicationName", value) => ("application_name", value),
                ("connectTimeout" | "loginTimeout", value) => ("connect_timeout", value),
                ("channelBinding", value) => ("channel_binding", value),
                ("sslNegotiation", value) => ("sslnegotiation", value),
                ("gssEncMode", value) => ("gssencmode", value),
                ("tcpKeepAlive", value) => ("keepalives", if parse_bool(&name, value)? { "1" } else { "0" }),
                ("loadBalanceHosts", value) => {
                    ("load_balance_hosts", if parse_bool(&name, value)? { "random" } else { "disable" })
                }
                ("targetServerType", value) => {
                    ("target_session_attrs", choose(&name, value, &JDBC_SERVER_TYPES)?)
                }
                ("client_encoding", "UTF8" | "utf8" | "UTF-8" | "utf-8") => continue,
                (name, _) if SATISFIED_PARAMETERS.contains(&name) => continue,
                (name, _) if IGNORED_PARAMETERS.contains(&name) => {
                    ignored.push(name.to_owned());
                    continue;
                }
                (name, value) => {
                    let common_names =
                        "sslmode, sslrootcert, sslcert, sslkey, host, options, target_session_attrs";
                    let keyword = all_keywords().find(|(keyword, _)| *keyword == name);
                    (keyword.ok_or_else(|| syntax::unknown_parameter(name, common_names))?.0, value)
                }
            };
            settings.0.insert(keyword, value.to_owned());
        }

        if let Some(mode) = factory_mode.or(implied_mode) {
            settings.0.entry("sslmode").or_insert(mode.to_owned());
        }
        Ok(settings)
    }

    /// Returns a value. As in libpq, an empty one selects the default.
    fn get(&self, keyword: &str) -> Option<&str> {
        self.0.get(keyword).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn text(&self, keyword: &str) -> Option<String> {
        self.get(keyword).map(str::to_owned)
    }

    fn path(&self, keyword: &str) -> Option<PathBuf> {
        self.get(keyword).map(PathBuf::from)
    }

    fn choice<T: Copy>(&self, keyword: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
        self.get(keyword).map(|value| choose(keyword, value, choices)).transpose()
    }

    fn positive(&self, keyword: &str) -> Result<Option<u32>, String> {
        self.get(keyword).map_or(Ok(None), |value| parse_positive(keyword, value))
    }

    fn seconds(&self, keyword: &str) -> Result<Option<Duration>, String> {
        Ok(self.positive(keyword)?.map(|seconds| Duration::from_secs(seconds.into())))
    }

    /// Builds the server. `complete_url` has the URL's own settings, if they name user, host and database.
    fn to_server(&self, complete_url: Option<&Self>, environment: &Environment) -> Result<Server, String> {
        self.check_supported()?;
        let user = self.text("user").or_else(|| environment.user.clone()).ok_or(syntax::URL_SYNTAX)?;
        let database = self.text("dbname").unwrap_or_else(|| user.clone());
        let mut server = Server::new(user, self.hosts()?, database);
        server.password = self.text("password");
        server.options = self.text("options");
        server.search_path = self.text("search_path");
        server.application_name =
            self.text("application_name").or_else(|| self.text("fallback_application_name"));

        server.target_session = self.choice("target_session_attrs", &TARGET_SESSIONS)?;
        server.is_load_balanced =
            self.choice("load_balance_hosts", &[("disable", false), ("random", true)])?.unwrap_or_default();
        if self.get("connect_timeout").is_some() {
            server.connect_timeout = self.seconds("connect_timeout")?;
        }

        server.tcp_user_timeout =
            self.positive("tcp_user_timeout")?.map(|ms| Duration::from_millis(ms.into()));
        let default = Keepalive::default();
        let keepalive = Keepalive {
            idle: self.seconds("keepalives_idle")?.unwrap_or(default.idle),
            interval: self.seconds("keepalives_interval")?.unwrap_or(default.interval),
            count: self.positive("keepalives_count")?.unwrap_or(default.count),
        };

        server.keepalive = if self.get("keepalives").is_none() || self.positive("keepalives")?.is_some() {
            Some(keepalive)
        } else {
            None
        };
        self.apply_tls(&mut server, complete_url, environment)?;
        Ok(server)
    }

    fn check_supported(&self) -> Result<(), String> {
        if let Some((keyword, _, hint)) =
            UNSUPPORTED_KEYWORDS.iter().find(|entry| self.get(entry.0).is_some())
        {
            return Err(format!("{keyword} is not supported: {hint}"));
        }
        if self.get("replication").is_some_and(|value| !["0", "false", "off", "no"].contains(&value)) {
            return Err("remove `replication` from the URL: pools do not pass replication connections on, so changes are read over an ordinary one".into());
        }

        // These calls only refuse the values that are not listed.
        self.choice("gssencmode", &[("disable", ()), ("allow", ()), ("prefer", ())])?;
        self.choice("ssl_max_protocol_version", &[("TLSv1.3", ())])?;
        Ok(())
    }

    fn hosts(&self) -> Result<Vec<Host>, String> {
        let list = |keyword: &str| -> Vec<&str> {
            self.get(keyword).map_or(Vec::new(), |text| text.split(',').collect())
        };
        let names = list("host");
        let addresses = list("hostaddr");
        if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
            return Err(format!("{} values of hostaddr do not match {} hosts", addresses.len(), names.len()));
        }

        let count = names.len().max(addresses.len()).max(1);
        let ports = syntax::parse_ports(self.get("port").unwrap_or_default(), count, 5432)?;
        let to_host = |(index, port): (usize, u16)| {
            let [name, address] =
                [&names, &addresses].map(|list| list.get(index).copied().filter(|text| !text.is_empty()));
            let name = name.or(address).unwrap_or(DEFAULT_SOCKET_DIRECTORY);
            let address = address
                .map(str::parse::<IpAddr>)
                .transpose()
                .map_err(|_| "hostaddr must be an IP address")?;
            Ok(Host { address, ..Host::new(name.to_owned(), port) })
        };
        ports.into_iter().enumerate().map(to_host).collect()
    }

    fn apply_tls(
        &self,
        server: &mut Server,
        complete_url: Option<&Self>,
        environment: &Environment,
    ) -> Result<(), String> {
        let bindings = [
            ("disable", ChannelBinding::Disable),
            ("prefer", ChannelBinding::Prefer),
            ("require", ChannelBinding::Require),
        ];
        let binding = self.choice("channel_binding", &bindings)?;
        // The settings that may imply a TLS mode. For a complete URL, those of the environment do not.
        let own = complete_url.unwrap_or(self);
        let tls = &mut server.tls;

        let needs_tls = binding == Some(ChannelBinding::Require) || own.get("sslcert").is_some();
        match self.choice("sslmode", &TLS_MODES)? {
            Some(mode) => tls.set_mode(mode),
            None if own.get("sslrootcert").is_some() => tls.set_mode(TlsMode::VerifyFull),
            None if needs_tls && tls.mode == TlsMode::Allow => tls.set_mode(TlsMode::Require),
            None => {}
        }

        let is_weak = !tls.is_default && !matches!(tls.mode, TlsMode::Disable | TlsMode::VerifyFull);
        if is_weak && self.get("sslrootcert") == Some("system") {
            return Err("sslrootcert=system needs sslmode=verify-full: public CAs sign for any host".into());
        }

        tls.files = self.tls_files(environment)?;
        if tls.mode == TlsMode::VerifyCa && tls.files.ca_file.is_none() {
            return Err(
                "sslmode=verify-ca needs sslrootcert=FILE; verify-full can use the system's CAs".into()
            );
        }
        if tls.mode == TlsMode::VerifyFull {
            let own_files = complete_url.and_then(|own| own.tls_files(&Environment::default()).ok());
            tls.fallback_files = own_files.filter(|files| *files != tls.files);
        }

        tls.is_direct =
            self.choice("sslnegotiation", &[("postgres", false), ("direct", true)])?.unwrap_or_default();
        if tls.is_direct && matches!(tls.mode, TlsMode::Disable | TlsMode::Allow | TlsMode::Prefer) {
            return Err("sslnegotiation=direct needs sslmode require, verify-ca or verify-full".into());
        }

        tls.sends_sni = self.choice("sslsni", &[("1", true), ("0", false)])?.unwrap_or(true);
        let versions = [("TLSv1", false), ("TLSv1.1", false), ("TLSv1.2", false), ("TLSv1.3", true)];
        tls.requires_tls13 = self.choice("ssl_min_protocol_version", &versions)?.unwrap_or_default();

        // Binding adds nothing to a verified certificate, and fails behind a proxy that ends TLS.
        let is_verified = tls.mode == TlsMode::VerifyFull;
        server.channel_binding =
            binding.unwrap_or(if is_verified { ChannelBinding::Disable } else { ChannelBinding::Prefer });
        Ok(())
    }

    fn tls_files(&self, environment: &Environment) -> Result<TlsFiles, String> {
        let file = |keyword: &str, default: &str| {
            self.path(keyword).or_else(|| existing_home_file(environment, &format!(".postgresql/{default}")))
        };
        let ca_file =
            if self.get("sslrootcert") == Some("system") { None } else { file("sslrootcert", "root.crt") };
        let sends_certificate =
            self.choice("sslcertmode", &[("allow", true), ("disable", false)])?.unwrap_or(true);
        let certificate = if sends_certificate { file("sslcert", "postgresql.crt") } else { None };

        // Without a key file, the key must be in the certificate's file.
        let identity =
            certificate.map(|path| (path.clone(), file("sslkey", "postgresql.key").unwrap_or(path)));
        Ok(TlsFiles { ca_file, identity })
    }
}
