//! Writes connection settings as URLs of the PostgreSQL and `MariaDB` JDBC drivers.

use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{ChannelBinding, Keepalive, Server, TargetSession, TlsMode};

const PATH_ESCAPES: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
const QUERY_ESCAPES: &AsciiSet = &PATH_ESCAPES.remove(b':');

/// The parameters of a URL, before they are encoded.
type Query = Vec<(&'static str, String)>;

/// Returns the hosts as `HOST:PORT,…`.
///
/// # Errors
/// Fails for settings that neither driver has.
fn host_list(server: &Server) -> Result<String, String> {
    if server.hosts.iter().any(crate::Host::is_socket) {
        return Err("a JDBC driver cannot use a socket: give host and port".into());
    }

    let has_probes = server.keepalive.is_some_and(|keepalive| keepalive != Keepalive::default());
    let unsupported = [
        ("hostaddr", server.hosts.iter().any(|host| host.address.is_some())),
        ("keepalives_idle, keepalives_interval or keepalives_count", has_probes),
        ("tcp_user_timeout", server.tcp_user_timeout.is_some()),
        ("sslsni", !server.tls.sends_sni),
        ("ssl_min_protocol_version", server.tls.requires_tls13),
    ];
    if let Some((name, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
        return Err(format!("a JDBC driver has no {name}: remove it from the URL"));
    }

    Ok(server.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
}

/// Returns the TLS mode. The default for this machine is no TLS.
pub fn tls_mode(server: &Server) -> TlsMode {
    if server.tls.is_default && server.tls.mode == TlsMode::Allow {
        TlsMode::Disable
    } else {
        server.tls.mode
    }
}

/// Returns the URL for the driver of PostgreSQL.
///
/// # Errors
/// Fails for settings that the driver lacks.
pub fn postgres_url(server: &Server) -> Result<String, String> {
    let mode = tls_mode(server);
    let files = &server.tls.files;
    let mode_name = match mode {
        TlsMode::Disable => "disable",
        TlsMode::Allow => "allow",
        TlsMode::Prefer => "prefer",
        TlsMode::Require if files.ca_file.is_none() => "require",
        TlsMode::Require | TlsMode::VerifyCa => "verify-ca",
        TlsMode::VerifyFull => "verify-full",
    };

    let mut query: Query = vec![("sslmode", mode_name.into())];
    match (&files.ca_file, mode) {
        (_, TlsMode::Disable) => {}
        (Some(path), _) => query.push(("sslrootcert", path_text(path))),
        (None, TlsMode::VerifyFull) if files.identity.is_some() => {
            return Err("with sslcert, the JDBC driver needs sslrootcert=FILE".into());
        }
        (None, TlsMode::VerifyFull) => {
            query.push(("sslfactory", "org.postgresql.ssl.DefaultJavaSSLFactory".into()));
        }
        (None, _) => {}
    }

    if let Some((certificate, key)) = &files.identity {
        query.extend([("sslcert", path_text(certificate)), ("sslkey", path_text(key))]);
    }

    let server_type = server.target_session.map(|target| match target {
        TargetSession::Any => "any",
        TargetSession::ReadWrite | TargetSession::Primary => "primary",
        TargetSession::ReadOnly | TargetSession::Standby => "secondary",
        TargetSession::PreferStandby => "preferSecondary",
        TargetSession::PreferPrimary => "preferPrimary",
    });
    let optional = [
        ("sslNegotiation", server.tls.is_direct.then(|| "direct".into())),
        ("channelBinding", (server.channel_binding == ChannelBinding::Require).then(|| "require".into())),
        ("targetServerType", server_type.map(str::to_owned)),
        ("loadBalanceHosts", server.is_load_balanced.then(|| "true".into())),
        ("connectTimeout", timeout_seconds(server).map(|seconds| seconds.to_string())),
        ("ApplicationName", server.application_name.clone()),
        ("options", server.options.clone()),
        ("currentSchema", server.search_path.clone()),
    ];
    query.extend(optional.into_iter().filter_map(|(name, value)| Some((name, value?))));
    format_url("postgresql", server, &query)
}

/// Returns the URL for the driver of `MariaDB`.
///
/// # Errors
/// Fails for settings that the driver lacks.
pub fn mariadb_url(server: &Server) -> Result<String, String> {
    if server.tls.files.identity.is_some() {
        return Err("the JDBC driver takes a client certificate only from a key store: remove ssl-cert, and give the connection pool in NiFi the property keyStore".into());
    }

    let mode = tls_mode(server);
    let mode_name = match mode {
        TlsMode::Disable => "disable",
        // The driver has no mode that falls back to plain text.
        TlsMode::Allow | TlsMode::Prefer | TlsMode::Require => "trust",
        TlsMode::VerifyCa => "verify-ca",
        TlsMode::VerifyFull => "verify-full",
    };

    let ca_file = if mode == TlsMode::Disable { None } else { server.tls.files.ca_file.as_deref() };
    let parameters = [
        ("sslMode", Some(mode_name.to_owned())),
        ("serverSslCert", ca_file.map(path_text)),
        ("connectTimeout", timeout_seconds(server).map(|seconds| (seconds * 1000).to_string())),
        ("connectionAttributes", server.application_name.as_ref().map(|name| format!("program_name:{name}"))),
    ];
    let query: Query = parameters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();

    let subprotocol = match (server.hosts.len(), server.is_load_balanced) {
        (1, _) => "mariadb",
        (_, false) => "mariadb:sequential",
        (_, true) => "mariadb:loadbalance",
    };
    format_url(subprotocol, server, &query)
}

/// Returns the connect timeout, rounded up, unless it is the default; 0 for no limit.
fn timeout_seconds(server: &Server) -> Option<u128> {
    let seconds = server.connect_timeout.map_or(0, |timeout| timeout.as_millis().div_ceil(1000));
    if server.connect_timeout == Some(Server::DEFAULT_CONNECT_TIMEOUT) {
        return None;
    }
    Some(seconds)
}

fn path_text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

fn format_url(subprotocol: &str, server: &Server, query: &Query) -> Result<String, String> {
    let query: Vec<_> = query
        .iter()
        .map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, QUERY_ESCAPES)))
        .collect();
    let hosts = host_list(server)?;
    let database = utf8_percent_encode(&server.database, PATH_ESCAPES);
    Ok(format!("jdbc:{subprotocol}://{hosts}/{database}?{}", query.join("&")))
}
