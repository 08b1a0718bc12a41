//! The connection settings that a URL describes.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use connection::Address;

/// The connection settings for a database server.
#[derive(Clone, PartialEq, Eq)]
pub struct Server {
    /// The name of the database user to log in as.
    pub user: String,
    /// The password from the URL or the environment.
    pub password: Option<String>,
    /// The hosts to try; at least one.
    pub hosts: Vec<Host>,
    /// Whether the hosts are tried in random order.
    pub is_load_balanced: bool,
    /// The name of the database to connect to. `MySQL` needs none.
    pub database: String,
    /// Whether the connection uses TLS, and how the server is verified.
    pub tls: Tls,
    /// The time limit for connecting and logging in, for each host; `None` for no limit.
    pub connect_timeout: Option<Duration>,
    /// The TCP keepalive probes; `None` to send none.
    pub keepalive: Option<Keepalive>,
    /// The time after which unacknowledged data closes the connection (PostgreSQL).
    pub tcp_user_timeout: Option<Duration>,
    /// The name that the server shows for the session.
    pub application_name: Option<String>,
    /// The command-line options of the session, such as `-c work_mem=64MB` (PostgreSQL).
    pub options: Option<String>,
    /// The schemas in which table names are looked up, instead of those of the session (PostgreSQL).
    pub search_path: Option<String>,
    /// The kind of host to use (PostgreSQL); `None` if the URL does not specify it.
    pub target_session: Option<TargetSession>,
    /// Whether the login is bound to the server's certificate (PostgreSQL).
    pub channel_binding: ChannelBinding,
    /// Whether the server may request the password itself, as logins by token do (`MySQL`).
    pub allows_cleartext_password: bool,
}

/// One of the hosts of a URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Host {
    /// A host name, an IP address, or the path of a Unix socket (for PostgreSQL, the socket's directory).
    pub name: String,
    /// The address to connect to, instead of resolving the name.
    pub address: Option<IpAddr>,
    /// The TCP port; by default 5432 for PostgreSQL and 3306 for `MySQL`.
    pub port: u16,
    /// The password that the password file has for this host.
    pub password: Option<String>,
}

/// The TLS settings of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent connection parameters")]
pub struct Tls {
    /// Whether TLS is used, and what is verified.
    pub mode: TlsMode,
    /// Whether the mode follows from the hosts, because no parameter specifies it.
    pub is_default: bool,
    /// The CAs and the client certificate.
    pub files: TlsFiles,
    /// The files that the URL itself names, if the environment added others. They are tried second, so that
    /// settings for another server cannot break this connection.
    pub fallback_files: Option<TlsFiles>,
    /// Whether the handshake starts without PostgreSQL's negotiation (`sslnegotiation=direct`).
    pub is_direct: bool,
    /// Whether the handshake names the host (PostgreSQL).
    pub sends_sni: bool,
    /// Whether TLS 1.2 is refused (PostgreSQL).
    pub requires_tls13: bool,
}

/// The PEM files of a TLS connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CAs that verify the server. Without them, [`TlsMode::VerifyFull`] uses the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate and its private key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// The values of libpq's `sslmode`. With a CA file, every mode that uses TLS verifies the issuer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Never uses TLS.
    Disable,
    /// Uses TLS only if the server refuses a connection without it.
    Allow,
    /// Uses TLS unless the server refuses it.
    Prefer,
    /// Always uses TLS.
    Require,
    /// Verifies the issuer of the server's certificate.
    VerifyCa,
    /// Verifies the issuer and the host name.
    VerifyFull,
}

/// The values of libpq's `target_session_attrs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetSession {
    /// The first host that responds.
    Any,
    /// A host that accepts writes.
    ReadWrite,
    /// A host that does not accept writes.
    ReadOnly,
    /// A host that is not in recovery.
    Primary,
    /// A host that is in recovery.
    Standby,
    /// A standby, otherwise any host.
    PreferStandby,
    /// The primary, otherwise any host. Only JDBC has this value.
    PreferPrimary,
}

/// The values of libpq's `channel_binding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelBinding {
    /// Never binds the login to the certificate.
    Disable,
    /// Binds it if the server offers that.
    Prefer,
    /// Refuses any other login.
    Require,
}

/// The TCP keepalive probes that detect a host which vanished without closing the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// The silence before the first probe.
    pub idle: Duration,
    /// The time between probes (PostgreSQL).
    pub interval: Duration,
    /// The number of unanswered probes that close the connection (PostgreSQL).
    pub count: u32,
}

impl Default for Keepalive {
    fn default() -> Self {
        Self { idle: Duration::from_mins(1), interval: Duration::from_secs(10), count: 6 }
    }
}

impl Server {
    /// The time limit for connecting, unless the URL has one.
    pub const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

    /// Creates the default settings: TLS is verified unless all hosts are on this machine.
    pub(super) fn new(user: String, hosts: Vec<Host>, database: String) -> Self {
        let tls = Tls {
            mode: if hosts.iter().all(Host::is_local) { TlsMode::Allow } else { TlsMode::VerifyFull },
            is_default: true,
            files: TlsFiles::default(),
            fallback_files: None,
            is_direct: false,
            sends_sni: true,
            requires_tls13: false,
        };

        Self {
            user,
            password: None,
            hosts,
            is_load_balanced: false,
            database,
            tls,
            connect_timeout: Some(Self::DEFAULT_CONNECT_TIMEOUT),
            keepalive: Some(Keepalive::default()),
            tcp_user_timeout: None,
            application_name: None,
            options: None,
            search_path: None,
            target_session: None,
            channel_binding: ChannelBinding::Disable,
            allows_cleartext_password: false,
        }
    }

    /// Returns the hosts in the order in which to try them.
    pub(crate) fn ordered_hosts(&self) -> Vec<&Host> {
        let mut hosts: Vec<_> = self.hosts.iter().collect();
        if self.is_load_balanced {
            hosts.sort_by_cached_key(|_| getrandom::u32().unwrap_or_default());
        }
        hosts
    }

    /// Returns the value that `options` gives to a server setting.
    pub(crate) fn option(&self, name: &str) -> Option<String> {
        let settings = super::syntax::split_options(self.options.as_deref()?);
        settings.into_iter().rfind(|(setting, _)| setting.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Returns the search path, which decides which table a name means.
    pub(super) fn schemas(&self) -> Option<String> {
        self.search_path.clone().or_else(|| self.option("search_path"))
    }
}

impl Tls {
    pub(super) fn set_mode(&mut self, mode: TlsMode) {
        self.mode = mode;
        self.is_default = false;
    }

    /// Returns the ways to connect to a host, in order. `None` is a connection without TLS.
    pub(crate) fn attempts(&self, host: &Host) -> Vec<Option<&TlsFiles>> {
        if host.is_socket() {
            return vec![None];
        }
        match self.mode {
            TlsMode::Disable => vec![None],
            TlsMode::Allow => vec![None, Some(&self.files)],
            TlsMode::Prefer => vec![Some(&self.files), None],
            _ => std::iter::once(&self.files).chain(&self.fallback_files).map(Some).collect(),
        }
    }
}

impl Host {
    pub(super) fn new(name: String, port: u16) -> Self {
        Self { name, address: None, port, password: None }
    }

    /// Returns whether the host is a Unix socket.
    pub fn is_socket(&self) -> bool {
        self.name.starts_with('/') && self.address.is_none()
    }

    /// Returns whether the connection stays on this machine.
    pub(super) fn is_local(&self) -> bool {
        let address = self.address.or_else(|| self.name.parse().ok());
        address.map_or(self.is_socket() || self.name == "localhost", |address| address.is_loopback())
    }

    /// Compares the parts that a displayed URL has.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && (self.port == other.port || self.is_socket())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_socket() {
            return f.write_str(&self.name);
        }
        write!(f, "{}", Address { host: self.name.clone(), port: self.port })
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
