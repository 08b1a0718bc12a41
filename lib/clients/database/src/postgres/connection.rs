//! A blocking connection to a PostgreSQL server.

use std::error::Error as _;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use fault::FaultKind;
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls, Row};

use super::value::TypeCatalog;
use crate::url::{Server, Tls};
use crate::{Error, Result, WaitPolicy, tls};

/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes values independent of the server's and the user's configuration.
const SESSION_SETTINGS: &str =
    "SET TimeZone = 'UTC'; SET DateStyle = 'ISO, YMD'; SET IntervalStyle = 'postgres';
    SET bytea_output = 'hex'; SET extra_float_digits = 3; SET standard_conforming_strings = on;
    SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET lock_timeout = '10s'";

pub(crate) struct Connection {
    pub(crate) client: Client,
    runtime: Runtime,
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
        let mut config = Config::new();
        config.user(&server.user).dbname(&server.database).port(server.port).host(&server.host);
        config.application_name("bareplane").connect_timeout(CONNECT_TIMEOUT);
        if let Some(password) = password.or(server.password.as_deref()) {
            config.password(password);
        }
        let client = match &server.tls {
            Tls::Disable => {
                config.ssl_mode(SslMode::Disable);
                let (client, driver) = wait_policy.wait(&runtime, config.connect(NoTls))??;
                runtime.spawn(driver);
                client
            }
            Tls::Verify(ca_file) => {
                config.ssl_mode(SslMode::Require);
                let connector = tls::ConnectorFactory(Arc::new(tls::client_config(ca_file.as_deref())?));
                let (client, driver) = wait_policy.wait(&runtime, config.connect(connector))??;
                runtime.spawn(driver);
                client
            }
        };
        wait_policy.wait(&runtime, client.batch_execute(SESSION_SETTINGS))??;
        Ok(Self { client, runtime, wait_policy: wait_policy.clone() })
    }

    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.wait_policy.wait(&self.runtime, future)
    }

    pub(crate) fn execute(&self, sql: &str) -> Result<()> {
        Ok(self.wait(self.client.batch_execute(sql))??)
    }

    pub(crate) fn query_rows(
        &self,
        sql: &str,
        params: &[&(dyn tokio_postgres::types::ToSql + Sync)],
    ) -> Result<Vec<Row>> {
        Ok(self.wait(self.client.query(sql, params))??)
    }

    /// Loads the domain and array types from `pg_type`.
    pub(crate) fn load_types(&self) -> Result<TypeCatalog> {
        let sql = "SELECT oid, typtype::text, typbasetype, typelem FROM pg_catalog.pg_type
            WHERE typtype = 'd' OR typcategory = 'A' AND typdelim = ','";
        let mut types = TypeCatalog::default();
        for row in self.query_rows(sql, &[])? {
            let (oid, typtype, base, element): (u32, String, u32, u32) =
                (row.get(0), row.get(1), row.get(2), row.get(3));
            if typtype == "d" {
                types.base_types.insert(oid, base);
            } else {
                types.element_types.insert(oid, element);
            }
        }
        Ok(types)
    }
}

/// Quotes an SQL identifier.
pub fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes arbitrary text as an SQL string literal.
pub fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(db_error) = error.as_db_error() {
            let message = db_error.message().to_owned();
            let error = match db_error.code() {
                code if *code == SqlState::INVALID_PASSWORD
                    || *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION
                    || *code == SqlState::INSUFFICIENT_PRIVILEGE =>
                {
                    Self::invalid(message).with_code("auth")
                }
                code if *code == SqlState::UNDEFINED_TABLE => {
                    Self::invalid(message).with_code("no_such_table")
                }
                code if *code == SqlState::UNDEFINED_COLUMN => {
                    Self::invalid(message).with_code("no_such_column")
                }
                code => match code.code().get(..2) {
                    // Transient SQLSTATE classes: connection, rollback, resources, operator intervention,
                    // system error.
                    Some("08" | "40" | "53" | "57" | "58") => Self::unavailable(message),
                    _ if *code == SqlState::LOCK_NOT_AVAILABLE || *code == SqlState::OBJECT_IN_USE => {
                        Self::unavailable(message).with_code("locked")
                    }
                    _ => Self::invalid(message),
                },
            };
            let error = Self { context: db_error.where_().map(str::to_owned), ..error };
            return match db_error.hint() {
                Some(hint) => error.with_hint(hint),
                None => error,
            };
        }
        let mut message = error.to_string();
        let mut kind = FaultKind::Unavailable;
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            if !message.contains(&cause_text) {
                message = format!("{message}: {cause_text}");
            }
            if cause.is::<rustls::Error>() || cause.downcast_ref::<std::io::Error>().is_some_and(is_tls) {
                kind = FaultKind::Invalid;
            }
            source = cause.source();
        }
        match kind {
            FaultKind::Invalid => Self::invalid(message).with_code("tls"),
            FaultKind::Unavailable if message.contains("password missing") => {
                Self::invalid("the server asks for a password")
                    .with_code("auth")
                    .with_hint("--password file:PATH or env:NAME")
            }
            FaultKind::Unavailable if message.contains("server does not support TLS") => {
                Self::invalid(message)
                    .with_code("tls")
                    .with_hint("use ?sslmode=disable to connect without encryption")
            }
            FaultKind::Unavailable => Self::unavailable(message).with_code("network"),
        }
    }
}

fn is_tls(error: &std::io::Error) -> bool {
    matches!(error.get_ref(), Some(inner) if inner.is::<rustls::Error>())
}
