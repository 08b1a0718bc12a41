//! A blocking connection to a `MySQL` server.

use std::future::Future;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, IoError, Opts, OptsBuilder, SslOpts, Value};
use rustls_native_certs::load_native_certs;
use tokio::runtime::{Builder, Runtime};

use crate::url::{Server, Tls};
use crate::{Error, Result, WaitPolicy};

/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit of a binlog event. The server sends an event in one packet, regardless of its
/// `max_allowed_packet`.
const MAX_PACKET_BYTES: usize = 1 << 30;

/// Makes values independent of the server's configuration, and keeps the server from disconnecting a slow
/// reader.
const SESSION_SETTINGS: &str = "SET SESSION time_zone = '+00:00', sql_mode = '', net_write_timeout = 3600, \
    net_read_timeout = 3600, wait_timeout = 28800, lock_wait_timeout = 10";

pub(crate) struct Connection {
    pub(crate) runtime: Runtime,
    pub(crate) conn: Option<Conn>,
    opts: Opts,
    wait_policy: WaitPolicy,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connection")
    }
}

impl Connection {
    pub(crate) fn open(server: &Server, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Error::unavailable(error.to_string()))?;
        let mut opts = OptsBuilder::default()
            .user(Some(&server.user))
            .pass(password.or(server.password.as_deref()))
            .db_name(Some(&server.database))
            .prefer_socket(false)
            .tcp_nodelay(true)
            .stmt_cache_size(0)
            .max_allowed_packet(Some(MAX_PACKET_BYTES))
            .setup(vec![SESSION_SETTINGS.to_owned(), "SET NAMES utf8mb4".to_owned()]);
        opts = if server.host.starts_with('/') {
            opts.socket(Some(&server.host)).prefer_socket(true)
        } else {
            opts.ip_or_hostname(&server.host).tcp_port(server.port)
        };
        if let Tls::Verify(ca_file) = &server.tls {
            let roots = match ca_file {
                Some(path) => vec![path.clone().into()],
                None => load_native_certs().certs.iter().map(|c| c.to_vec().into()).collect(),
            };
            opts = opts.ssl_opts(SslOpts::default().with_root_certs(roots).with_disable_built_in_roots(true));
        }
        let mut connection =
            Self { runtime, conn: None, opts: opts.into(), wait_policy: wait_policy.clone() };
        connection.conn = Some(connection.connect()?);
        Ok(connection)
    }

    /// Opens a separate connection with the same options as `other`.
    pub(crate) fn open_like(other: &Self) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Error::unavailable(error.to_string()))?;
        let mut connection =
            Self { runtime, conn: None, opts: other.opts.clone(), wait_policy: other.wait_policy.clone() };
        connection.conn = Some(connection.connect()?);
        Ok(connection)
    }

    /// Opens an additional driver connection to the same server.
    pub(crate) fn connect(&self) -> Result<Conn> {
        let connect_result =
            self.wait(async { tokio::time::timeout(CONNECT_TIMEOUT, Conn::new(self.opts.clone())).await })?;
        match connect_result {
            Ok(conn) => Ok(conn?),
            Err(_) => Err(Error::unavailable("the server does not answer").with_code("network")),
        }
    }

    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.wait_policy.wait(&self.runtime, future)
    }

    /// Fails if the wait policy gives up.
    pub(crate) fn check_cancelled(&self) -> Result<()> {
        let reason = self.wait_policy.cancel_reason();
        reason.map_or(Ok(()), |code| {
            Err(Error::unavailable("the database has not answered yet").with_code(code))
        })
    }

    pub(crate) fn execute(&mut self, sql: &str) -> Result<()> {
        let conn = self.conn.as_mut().ok_or_else(in_use_error)?;
        Ok(self.wait_policy.wait(&self.runtime, conn.query_drop(sql))??)
    }

    /// Runs a query and returns its rows as text, with `None` for NULL.
    pub(crate) fn query_rows(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
        let conn = self.conn.as_mut().ok_or_else(in_use_error)?;
        let rows: Vec<mysql_async::Row> = self.wait_policy.wait(&self.runtime, conn.query(sql))??;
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

pub(crate) fn in_use_error() -> Error {
    Error::unavailable("the connection is in use")
}

/// Quotes an SQL identifier.
pub(crate) fn quote_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes an SQL string literal.
pub(crate) fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Self {
        match error {
            mysql_async::Error::Server(server_error) => {
                let message = server_error.message;
                match server_error.code {
                    // Variants of "access denied".
                    1044 | 1045 | 1142 | 1143 | 1227 | 1370 | 1698 => {
                        Self::invalid(message).with_code("auth")
                    }
                    1146 => Self::invalid(message).with_code("no_such_table"),
                    1054 => Self::invalid(message).with_code("no_such_column"),
                    1236 => binlog_purged_error(&message),
                    // Transient: too many connections, shutdown, locks, exhausted resources, read-only mode.
                    1040 | 1053 | 1203 | 1205 | 1206 | 1213 | 1037 | 1038 | 1041 | 1290 | 3024 => {
                        Self::unavailable(message)
                    }
                    _ => Self::invalid(message),
                }
            }
            mysql_async::Error::Io(IoError::Tls(error)) => Self::invalid(error.to_string()).with_code("tls"),
            mysql_async::Error::Io(IoError::Io(error)) => match error.get_ref() {
                Some(inner) if inner.is::<rustls::Error>() => {
                    Self::invalid(error.to_string()).with_code("tls")
                }
                _ => Self::unavailable(error.to_string()).with_code("network"),
            },
            mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer) => {
                Self::invalid("the server does not support TLS")
                    .with_code("tls")
                    .with_hint("use ?sslmode=disable to connect without encryption")
            }
            other => Self::unavailable(other.to_string()).with_code("network"),
        }
    }
}

pub(crate) fn binlog_purged_error(reason: &str) -> Error {
    Error::invalid(format!("{reason}: later changes are lost"))
        .with_code("binlog_purged")
        .with_hint("remove the state to start over with all rows; a longer binlog_expire_logs_seconds (expire_logs_days) prevents this")
}
