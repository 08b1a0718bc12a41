//! A blocking connection to a `MySQL` server.

use std::future::Future;
use std::time::Duration;

use connection::tls::{Explanation, Identity, explain, read_ca_file};
use mysql_async::prelude::Queryable;
use mysql_async::{
    BinlogStream, BinlogStreamRequest, ClientIdentity, Conn, DriverError, IoError, Opts, OptsBuilder,
    SslOpts, TlsError, Value,
};
use rustls_native_certs::load_native_certs;
use tokio::runtime::{Builder, Runtime};

use crate::tls::ParameterNames;
use crate::url::{Host, Server, TlsFiles, TlsMode};
use crate::{Error, Result, WaitPolicy, hosts};

const PARAMETER_NAMES: ParameterNames = ParameterNames {
    ca_file: "ssl-ca",
    identity: "ssl-cert=FILE&ssl-key=FILE",
    disable: "ssl-mode=DISABLED",
    require: "ssl-mode=REQUIRED",
    verify_ca: "ssl-mode=VERIFY_CA",
};

/// The host name to verify when any is accepted. `mysql_async` 0.37 skips a wrong name only if the error's text
/// contains `NotValidForName`, and current rustls puts only the expected name there. rustls checks the name last,
/// so no other failure has that text.
const UNCHECKED_HOST_NAME: &str = "NotValidForName.invalid";

/// The size limit of a binlog event. The server sends an event in one packet, regardless of its
/// `max_allowed_packet`.
const MAX_PACKET_BYTES: usize = 1 << 30;

/// Makes values independent of the server's configuration, and keeps the server from disconnecting a slow
/// reader.
const SESSION_SETTINGS: &str = "SET SESSION time_zone = '+00:00', sql_mode = '', net_write_timeout = 3600, \
    net_read_timeout = 3600, wait_timeout = 28800, lock_wait_timeout = 10, sql_select_limit = 18446744073709551615";

/// The interval at which an idle server sends heartbeat events.
const HEARTBEAT_NS: u64 = 100_000_000;
/// The value of `@mariadb_slave_capability` that declares support for `MariaDB`'s own event types.
const MARIADB_REPLICA_CAPABILITY: u32 = 4;

pub(crate) struct Connection {
    pub(crate) runtime: Runtime,
    pub(crate) conn: Option<Conn>,
    /// The options for the host and the TLS mode that were selected.
    opts: Opts,
    connect_timeout: Option<Duration>,
    /// A query that identifies the server, and the result that further connections must get.
    pinned_server: Option<(&'static str, String)>,
    wait_policy: WaitPolicy,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connection")
    }
}

impl Connection {
    /// Connects to the first host of the URL that responds.
    pub(crate) fn open(server: &Server, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Self> {
        let mut connection = Self {
            runtime: new_runtime()?,
            conn: None,
            opts: Opts::default(),
            connect_timeout: server.connect_timeout,
            pinned_server: None,
            wait_policy: wait_policy.clone(),
        };

        let conn = hosts::connect_to_any(server, |host| {
            hosts::negotiate_tls(server, host, |files| {
                let tls = files.map(|files| tls_options(server.tls.mode, files)).transpose()?;
                connection.opts = login_options(server, host, password).ssl_opts(tls).into();
                connection.connect()
            })
        })?;
        connection.conn = Some(conn);
        Ok(connection)
    }

    /// Opens a separate connection to the same server as `other`.
    pub(crate) fn open_like(other: &Self) -> Result<Self> {
        let mut connection = Self {
            runtime: new_runtime()?,
            conn: None,
            opts: other.opts.clone(),
            connect_timeout: other.connect_timeout,
            pinned_server: other.pinned_server.clone(),
            wait_policy: other.wait_policy.clone(),
        };
        connection.conn = Some(connection.connect()?);
        Ok(connection)
    }

    /// Opens an additional driver connection to the same server.
    pub(crate) fn connect(&self) -> Result<Conn> {
        let login = Conn::new(self.opts.clone());
        let login_result = self.wait_policy.wait_at_most(&self.runtime, self.connect_timeout, login)?;
        let mut conn = login_result.ok_or_else(hosts::timeout_error)??;
        if let Some((sql, expected)) = &self.pinned_server
            && self.wait(conn.query_first::<String, _>(*sql))??.as_ref() != Some(expected)
        {
            return Err(Error::unavailable("the host name now leads to another server").with_code("network"));
        }
        Ok(conn)
    }

    /// Starts a binlog stream on an additional connection. `more_settings` continues a `SET` statement.
    pub(super) fn open_binlog(
        &self,
        request: BinlogStreamRequest,
        more_settings: &str,
    ) -> Result<BinlogStream> {
        let mut conn = self.connect()?;
        let settings = format!(
            "SET @master_heartbeat_period = {HEARTBEAT_NS}, @source_heartbeat_period = {HEARTBEAT_NS}, \
             @mariadb_slave_capability = {MARIADB_REPLICA_CAPABILITY}{more_settings}"
        );
        Ok(self.wait(async move {
            conn.query_drop(settings).await?;
            conn.get_binlog_stream(request).await
        })??)
    }

    /// Returns the result of a query that identifies the server. Further connections must get the same: a
    /// balancer or a changed DNS record may lead them elsewhere.
    pub(super) fn pin_server(&mut self, sql: &'static str) -> Result<String> {
        let identity = self.query_value(sql)?.unwrap_or_default();
        self.pinned_server = Some((sql, identity.clone()));
        Ok(identity)
    }

    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.wait_policy.wait(&self.runtime, future)
    }

    /// Fails if the wait policy gives up.
    pub(crate) fn check_cancelled(&self) -> Result<()> {
        let reason = self.wait_policy.cancel_reason();
        if let Some(code) = reason {
            return Err(Error::unavailable("the database has not answered yet").with_code(code));
        }
        Ok(())
    }

    pub(crate) fn execute(&mut self, sql: &str) -> Result<()> {
        let conn = self.conn.as_mut().ok_or_else(in_use_error)?;
        Ok(self.wait_policy.wait(&self.runtime, conn.query_drop(sql))??)
    }

    /// Runs a query and returns its rows as the server sends them.
    pub(super) fn query_raw(&mut self, sql: &str) -> Result<Vec<mysql_async::Row>> {
        let conn = self.conn.as_mut().ok_or_else(in_use_error)?;
        Ok(self.wait_policy.wait(&self.runtime, conn.query(sql))??)
    }

    pub(super) fn query_column_names(&mut self, sql: &str) -> Result<Vec<String>> {
        let conn = self.conn.as_mut().ok_or_else(in_use_error)?;
        let query = async {
            let result = conn.query_iter(sql).await?;
            let names = result.columns_ref().iter().map(|column| column.name_str().into_owned()).collect();
            result.drop_result().await.map(|()| names)
        };
        Ok(self.wait_policy.wait(&self.runtime, query)??)
    }

    /// Runs a query and returns its rows as text, with `None` for NULL.
    pub(crate) fn query_rows(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
        let rows = self.query_raw(sql)?;
        let to_text = |value: Value| match value {
            Value::NULL => None,
            Value::Bytes(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            Value::Int(number) => Some(number.to_string()),
            Value::UInt(number) => Some(number.to_string()),
            other => Some(other.as_sql(true)),
        };
        Ok(rows.into_iter().map(|row| row.unwrap().into_iter().map(to_text).collect()).collect())
    }

    /// Runs a query and returns the first column of its first row.
    pub(crate) fn query_value(&mut self, sql: &str) -> Result<Option<String>> {
        Ok(self.query_rows(sql)?.into_iter().next().and_then(|row| row.into_iter().next().flatten()))
    }
}

fn new_runtime() -> Result<Runtime> {
    Builder::new_current_thread().enable_all().build().map_err(|error| Error::unavailable(error.to_string()))
}

fn login_options(server: &Server, host: &Host, password: Option<&str>) -> OptsBuilder {
    let mut opts = OptsBuilder::default()
        .user(Some(&server.user))
        .pass(password.or(server.password.as_deref()))
        .db_name(Some(&server.database).filter(|name| !name.is_empty()))
        .enable_cleartext_plugin(server.allows_cleartext_password)
        .prefer_socket(false)
        .tcp_nodelay(true)
        .tcp_keepalive(server.keepalive.map(|keepalive| keepalive.idle))
        .stmt_cache_size(0)
        .max_allowed_packet(Some(MAX_PACKET_BYTES))
        .setup(vec![SESSION_SETTINGS.to_owned(), "SET NAMES utf8mb4".to_owned()]);

    if let Some(name) = &server.application_name {
        opts = opts.connect_attribute("program_name", name);
    }
    if host.is_socket() {
        opts.socket(Some(&host.name))
    } else {
        opts.ip_or_hostname(&host.name).tcp_port(host.port)
    }
}

/// Builds the driver's TLS options; it accepts no rustls configuration.
fn tls_options(mode: TlsMode, files: &TlsFiles) -> Result<SslOpts> {
    let identity = files.identity.as_ref().map(|(certificate, key)| Identity::from_files(certificate, key));
    let identity = identity.transpose()?.map(Identity::into_pem);
    let options = SslOpts::default()
        .with_client_identity(identity.map(|pem| ClientIdentity::new(pem.clone().into(), pem.into())));
    let roots = match (&files.ca_file, mode) {
        (Some(path), _) => vec![read_ca_file(path)?.into()],
        (None, TlsMode::VerifyFull) => {
            load_native_certs().certs.iter().map(|der| der.to_vec().into()).collect()
        }
        (None, _) => return Ok(options.with_danger_accept_invalid_certs(true)),
    };

    let skips_name = mode != TlsMode::VerifyFull;
    Ok(options
        .with_root_certs(roots)
        .with_disable_built_in_roots(true)
        .with_danger_skip_domain_validation(skips_name)
        .with_danger_tls_hostname_override(skips_name.then_some(UNCHECKED_HOST_NAME)))
}

pub(crate) fn in_use_error() -> Error {
    Error::unavailable("the connection is in use")
}

#[expect(clippy::needless_pass_by_value, reason = "passed to `map_err`")]
pub(super) fn unreadable_event_error(error: std::io::Error) -> Error {
    Error::invalid(format!("cannot read an event of the log: {error}"))
}

pub(crate) fn quote_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(crate) fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Self {
        match error {
            mysql_async::Error::Server(server_error) => {
                let message = server_error.message;
                match server_error.code {
                    1045 => Self { is_wrong_password: true, ..Self::invalid(message).with_code("auth") },
                    // The server has require_secure_transport.
                    3159 => {
                        Self::invalid(message).with_code("tls").with_hint("use ?ssl-mode=VERIFY_IDENTITY")
                    }
                    // Other variants of "access denied".
                    1044 | 1142 | 1143 | 1227 | 1370 | 1698 => Self::invalid(message).with_code("auth"),
                    1146 => Self::invalid(message).with_code("no_such_table"),
                    1054 => Self::invalid(message).with_code("no_such_column"),
                    1236 => binlog_purged_error(&message),
                    // Transient: too many connections, shutdown, locks, exhausted resources, read-only mode,
                    // a killed query or connection, a table altered since the snapshot started, a node that is not
                    // ready or is offline.
                    1040 | 1053 | 1203 | 1205 | 1206 | 1213 | 1037 | 1038 | 1041 | 1290 | 3024 | 1317
                    | 1927 | 1412 | 1047 | 3032 => Self::unavailable(message),
                    _ => Self::invalid(message),
                }
            }
            mysql_async::Error::Io(IoError::Tls(TlsError::Tls(error))) => {
                PARAMETER_NAMES.handshake_error(Explanation::from(&error))
            }
            mysql_async::Error::Io(IoError::Tls(error)) => Self::invalid(error.to_string()).with_code("tls"),
            mysql_async::Error::Io(IoError::Io(error)) => match explain(&error) {
                Some(explanation) => PARAMETER_NAMES.handshake_error(explanation),
                None => Self::unavailable(error.to_string()).with_code("network"),
            },
            mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer) => {
                PARAMETER_NAMES.unsupported_error()
            }
            mysql_async::Error::Driver(DriverError::CleartextPluginDisabled) => {
                Self::invalid("the server asks for the password in clear text, as for a login by token")
                    .with_code("auth")
                    .with_hint("allow that with ?enable-cleartext-plugin=true, and verify the server")
            }
            mysql_async::Error::Driver(error @ DriverError::UnknownAuthPlugin { .. }) => {
                Self::invalid(error.to_string()).with_code("auth")
            }
            other => Self::unavailable(other.to_string()).with_code("network"),
        }
    }
}

pub(crate) fn binlog_purged_error(reason: &str) -> Error {
    Error::invalid(format!("{reason}: later changes are lost"))
        .with_code("binlog_purged")
        .with_hint("--resnapshot reads all rows again; a longer binlog_expire_logs_seconds (expire_logs_days) prevents this")
}
