//! Gives the parameters of a `MySQL` URL their meaning. Every driver spells them differently, so names are
//! compared in lower case and without `-` and `_`.

use std::path::PathBuf;
use std::time::Duration;

use super::syntax::{self, choose, parse_bool, parse_positive};
use super::{Host, Keepalive, ParsedUrl, Server, TlsFiles, TlsMode, Url};

/// The values of `ssl-mode`, as `MySQL`, libpq and `MariaDB` Connector/J name them.
const TLS_MODES: [(&str, TlsMode); 10] = [
    ("DISABLED", TlsMode::Disable),
    ("PREFERRED", TlsMode::Prefer),
    ("REQUIRED", TlsMode::Require),
    ("VERIFY_CA", TlsMode::VerifyCa),
    ("VERIFY_IDENTITY", TlsMode::VerifyFull),
    ("disable", TlsMode::Disable),
    ("prefer", TlsMode::Prefer),
    ("require", TlsMode::Require),
    ("trust", TlsMode::Require),
    ("verify_full", TlsMode::VerifyFull),
];

/// The values of `tls` in Go's driver, and of `ssl` in Node's.
const TLS_SWITCHES: [(&str, TlsMode); 8] = [
    ("true", TlsMode::VerifyFull),
    ("1", TlsMode::VerifyFull),
    ("false", TlsMode::Disable),
    ("0", TlsMode::Disable),
    ("skip-verify", TlsMode::Require),
    ("preferred", TlsMode::Prefer),
    (r#"{"rejectUnauthorized":true}"#, TlsMode::VerifyFull),
    (r#"{"rejectUnauthorized":false}"#, TlsMode::Require),
];

/// Parameters that ask for behaviour that every connection has.
const SATISFIED_PARAMETERS: [&str; 4] =
    ["useunicode", "allowpublickeyretrieval", "getserverpublickey", "interpolateparams"];

/// Parameters that tune other drivers and their pools.
const IGNORED_PARAMETERS: [&str; 24] = [
    "allowmultiqueries",
    "autoreconnect",
    "cacheprepstmts",
    "characterencoding",
    "charset",
    "collation",
    "compress",
    "connectionlimit",
    "connectiontimezone",
    "encoding",
    "failoverreadonly",
    "loc",
    "parsetime",
    "pool",
    "pooltimeout",
    "reconnect",
    "rewritebatchedstatements",
    "servertimezone",
    "sockettimeout",
    "timezone",
    "tinyint1isbit",
    "uselegacydatetimecode",
    "useserverprepstmts",
    "zerodatetimebehavior",
];

/// The parameters that decide the TLS mode together.
#[derive(Default)]
struct TlsParameters {
    /// The value of `ssl-mode`, which has priority over all others.
    mode: Option<TlsMode>,
    /// The mode that the parameters which require verification imply.
    verified_mode: Option<TlsMode>,
    /// The mode that a switch such as `useSSL` implies.
    switch_mode: Option<TlsMode>,
    /// The mode that the name of the CA parameter implies.
    ca_mode: Option<TlsMode>,
    ca_file: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    /// Whether the URL has Prisma's `sslaccept`. Its `sslcert` is the CA.
    is_prisma: bool,
}

pub(super) fn parse(text: &str, is_jdbc: bool, is_mariadb: bool) -> Result<ParsedUrl, String> {
    // JDBC names the use of several hosts before them: `jdbc:mariadb:sequential://`.
    let (policy, text) =
        text.split_once(':').filter(|_| !text.starts_with("//")).unwrap_or(("sequential", text));
    let policies =
        [("sequential", false), ("failover", false), ("replication", false), ("loadbalance", true)];
    let mut server = Server::new(String::new(), Vec::new(), String::new());
    server.is_load_balanced = choose("the word after the scheme", policy, &policies)?;

    let mut hosts = String::new();
    let mut ports = String::new();
    let mut socket = None;
    let mut tls = TlsParameters::default();
    let mut ignored = Vec::new();
    for (name, value) in syntax::split_url(text, is_jdbc && !is_mariadb)? {
        match &*name.to_ascii_lowercase().replace(['-', '_'], "") {
            "user" => server.user = value,
            "password" => server.password = Some(value),
            "dbname" | "database" => server.database = value,
            "host" => hosts = value,
            "port" => ports = value,
            "socket" | "unixsocket" | "socketpath" | "localsocket" => socket = Some(value),
            "applicationname" | "programname" => server.application_name = Some(value),
            "connecttimeout" => {
                let unit =
                    if name == "connectTimeout" { Duration::from_millis(1) } else { Duration::from_secs(1) };
                server.connect_timeout = parse_positive(&name, &value)?.map(|count| unit * count);
            }
            "tcpkeepalive" => server.keepalive = parse_bool(&name, &value)?.then(Keepalive::default),
            "enablecleartextplugin" | "allowcleartextpasswords" => {
                server.allows_cleartext_password = parse_bool(&name, &value)?;
            }
            "socketfactory" | "cloudsqlinstance" => {
                return Err(format!(
                    "{name} is not supported: for Cloud SQL, connect through the Cloud SQL Auth Proxy"
                ));
            }
            "characterencoding" | "charset" | "encoding" if value.to_ascii_lowercase().starts_with("utf") => {
            }
            key if SATISFIED_PARAMETERS.contains(&key) => {}
            key if IGNORED_PARAMETERS.contains(&key) => ignored.push(name),
            key => tls.set(key, &name, &value, is_jdbc && is_mariadb)?,
        }
    }

    // MySQL Shell puts paths in parentheses.
    let hosts = socket.map_or(hosts, |path| path.trim_matches(['(', ')']).to_owned());
    let names: Vec<_> = hosts.split(',').collect();
    if server.user.is_empty() || names.contains(&"") {
        return Err(syntax::URL_SYNTAX.into());
    }

    let ports = syntax::parse_ports(&ports, names.len(), 3306)?;
    let hosts = names.into_iter().zip(ports).map(|(name, port)| Host::new(name.to_owned(), port)).collect();
    // The default TLS mode depends on the hosts, which are known only now.
    let defaults = Server::new(String::new(), hosts, String::new());
    server.hosts = defaults.hosts;
    server.tls = defaults.tls;
    tls.apply(&mut server, &mut ignored)?;

    let unverified =
        super::unverified_warning(&server, "ssl-mode=VERIFY_IDENTITY, with ssl-ca=FILE for a private CA");
    let warnings = super::ignored_warning(&ignored).into_iter().chain(unverified).collect();
    Ok(ParsedUrl { has_password: server.password.is_some(), url: Url::Mysql(server), warnings })
}

impl TlsParameters {
    /// Sets the parameter `name`, whose normalized form is `key`.
    fn set(&mut self, key: &str, name: &str, value: &str, is_mariadb_jdbc: bool) -> Result<(), String> {
        let path = || Some(PathBuf::from(value.trim_matches(['(', ')'])));
        let mode_if_true =
            |mode| parse_bool(name, value).map(|is_true| if is_true { Some(mode) } else { None });
        match key {
            "sslmode" => self.mode = Some(choose(name, &value.replace('-', "_"), &TLS_MODES)?),
            "tls" | "ssl" => self.switch_mode = Some(choose(name, &value.replace(' ', ""), &TLS_SWITCHES)?),
            "usessl" => {
                let mode = if is_mariadb_jdbc { TlsMode::VerifyFull } else { TlsMode::Require };
                self.switch_mode = Some(mode_if_true(mode)?.unwrap_or(TlsMode::Disable));
            }
            "requiressl" => self.switch_mode = self.switch_mode.or(mode_if_true(TlsMode::Require)?),
            "trustservercertificate" => self.mode = self.mode.or(mode_if_true(TlsMode::Require)?),
            "verifyservercertificate" | "sslverifycert" => {
                self.verified_mode = self.verified_mode.or(mode_if_true(TlsMode::VerifyCa)?);
            }
            "sslverifyidentity" | "sslverifyservercert" => {
                self.verified_mode = mode_if_true(TlsMode::VerifyFull)?.or(self.verified_mode);
            }
            "sslaccept" => {
                let modes = [("strict", TlsMode::VerifyFull), ("accept_invalid_certs", TlsMode::Require)];
                self.switch_mode = Some(choose(name, value, &modes)?);
                self.is_prisma = true;
            }
            "sslca" => (self.ca_file, self.ca_mode) = (path(), Some(TlsMode::VerifyCa)),
            "sslrootcert" | "serversslcert" => {
                self.ca_file = if value == "system" { None } else { path() };
                self.ca_mode = Some(TlsMode::VerifyFull);
            }
            "sslcert" => self.certificate = path(),
            "sslkey" => self.key = path(),
            "tlsversion" | "tlsversions" | "enabledtlsprotocols" if value.contains("TLSv1.2") => {}
            "tlsversion" | "tlsversions" | "enabledtlsprotocols" | "sslcipher" | "sslcrl" | "sslcapath" => {
                return Err(format!(
                    "{name} is not supported: TLS is 1.2 or 1.3, with the CAs of ssl-ca=FILE"
                ));
            }
            _ => return Err(syntax::unknown_parameter(name, "ssl-mode, ssl-ca, ssl-cert, ssl-key, socket")),
        }

        Ok(())
    }

    fn apply(mut self, server: &mut Server, ignored: &mut Vec<String>) -> Result<(), String> {
        if self.is_prisma && self.key.is_none() {
            self.ca_file = self.ca_file.or(self.certificate.take());
        }

        let has_ca = self.ca_file.is_some();
        // Without a CA file, drivers verify against public CAs, which is only safe with the host name.
        let verified_mode = self.verified_mode.map(|mode| if has_ca { mode } else { TlsMode::VerifyFull });
        let is_disabled = self.switch_mode == Some(TlsMode::Disable);
        let implied_mode = verified_mode.filter(|_| !is_disabled).or(self.switch_mode).or(self.ca_mode);
        let tls = &mut server.tls;
        match self.mode.or(implied_mode) {
            Some(mode) => tls.set_mode(mode),
            None if self.certificate.is_some() && tls.mode == TlsMode::Allow => {
                tls.set_mode(TlsMode::Require);
            }
            None => {}
        }

        match tls.mode {
            TlsMode::VerifyCa if !has_ca => {
                return Err(
                    "ssl-mode=VERIFY_CA needs ssl-ca=FILE; VERIFY_IDENTITY can use the system's CAs".into()
                );
            }
            // Unlike libpq, the mysql client does not verify in these modes.
            TlsMode::Prefer | TlsMode::Require if has_ca => {
                self.ca_file = None;
                ignored.push("ssl-ca (it needs ssl-mode=VERIFY_CA)".into());
            }
            _ => {}
        }

        if self.key.is_some() && self.certificate.is_none() {
            return Err("ssl-key needs ssl-cert".into());
        }

        let identity = self.certificate.map(|path| (path.clone(), self.key.unwrap_or(path)));
        tls.files = TlsFiles { ca_file: self.ca_file, identity };
        Ok(())
    }
}
