//! Bootstrap brokers and client settings.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::client::NativeClient;
use rdkafka::config::FromClientConfigAndContext;

use crate::diagnostics::Diagnostics;
use crate::login::{self, Environment, Login, Registration};
use crate::pool::ClientPool;
use crate::{Admin, Cluster, Error, Result, tls_files};

/// The bootstrap brokers, settings and timeout from which Kafka clients are created.
#[derive(Clone)]
pub struct Connection {
    brokers: String,
    settings: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
    timeout: Duration,
    login: Option<Login>,
    /// Returns whether shutdown has been requested.
    should_stop: Arc<dyn Fn() -> bool + Send + Sync>,
    on_delay: fn(&Error),
    client_pool: Option<Arc<ClientPool>>,
}

/// The request timeout once shutdown has been requested. A command then has ten seconds, in which it may need
/// to flush its messages and abort a transaction.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4);
const REPORTED_DELAY: Duration = Duration::from_secs(5);

/// The isolation level, which decides what a consumer sees of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Only committed messages; the end of a partition is its last stable offset.
    #[default]
    Committed,
    /// All messages; the end of a partition is its high watermark.
    Uncommitted,
}

/// Settings that users cannot override, because the commands' guarantees depend on them.
const RESERVED_SETTINGS: [&str; 13] = [
    "bootstrap.servers",
    "metadata.broker.list",
    "enable.auto.commit",
    "enable.auto.offset.store",
    "enable.idempotence",
    "enable.partition.eof",
    "auto.offset.reset",
    "group.id",
    "isolation.level",
    "message.max.bytes",
    "partitioner",
    "transactional.id",
    "acks",
];

/// Substrings that mark a setting name as secret.
const SECRET_NAME_PARTS: [&str; 5] =
    ["pass", "secret", "ssl.key.pem", "oauthbearer.config", "private.key.pem"];

impl Connection {
    /// Creates a connection to the given bootstrap brokers, each `HOST:PORT`.
    pub fn new(brokers: &[String]) -> Self {
        let settings = BTreeMap::new();
        let secrets = BTreeMap::new();
        let timeout = Duration::from_secs(30);
        let should_stop = Arc::new(|| process::requested_reason().is_some());

        Self {
            brokers: brokers.join(","),
            settings,
            secrets,
            timeout,
            login: None,
            should_stop,
            on_delay: |_| (),
            client_pool: None,
        }
    }

    /// Sets the timeout for one request.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Replaces the shutdown check, by default the process's stop request. Once it returns true, requests time out
    /// after at most 4 s.
    #[must_use]
    pub fn with_stop_check(mut self, should_stop: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        self.should_stop = Arc::new(should_stop);
        self
    }

    /// Sets a function that gets the cause, repeatedly, while the brokers have not responded for 5 s.
    #[must_use]
    pub fn on_delay(mut self, report: fn(&Error)) -> Self {
        self.on_delay = report;
        self
    }

    /// Keeps the client of a dropped [`Cluster`] or [`Consumer`](crate::Consumer) for the next one, also in clones of
    /// this connection. No consumer of it may join a group.
    #[must_use]
    pub fn with_client_pool(mut self) -> Self {
        self.client_pool = Some(Arc::default());
        self
    }

    /// Closes the clients that [`Self::with_client_pool`] has kept, so that the next request starts afresh.
    pub fn close_idle_clients(&self) {
        if let Some(pool) = &self.client_pool {
            pool.close_idle();
        }
    }

    pub(crate) fn client_pool(&self) -> Option<&ClientPool> {
        self.client_pool.as_deref()
    }

    /// Reports the cause of a wait that has become long.
    pub(crate) fn report_delay(&self, waited: Duration, cause: impl FnOnce() -> Error) {
        if waited >= REPORTED_DELAY {
            (self.on_delay)(&cause());
        }
    }

    /// Returns the current request timeout, which is shorter during shutdown.
    pub fn request_timeout(&self) -> Duration {
        if (self.should_stop)() { self.timeout.min(SHUTDOWN_TIMEOUT) } else { self.timeout }
    }

    /// Sets a librdkafka configuration property.
    ///
    /// # Errors
    /// Fails if the property is secret, is reserved for the commands, or does not exist.
    pub fn set(mut self, name: &str, value: &str) -> Result<Self> {
        if SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
            || name == login::PROXY && value.contains('@')
        {
            let message = format!("{name} is a secret: set it under `security`, as a file or a variable");
            return Err(Error::Invalid(message));
        }
        validate_setting(name, value)?;
        self.settings.insert(login::canonical_name(name).to_owned(), value.to_owned());
        Ok(self)
    }

    /// Like [`Connection::set`], but keeps a value that is already set.
    ///
    /// # Errors
    /// See [`Connection::set`].
    pub fn set_default(self, name: &str, value: &str) -> Result<Self> {
        if self.settings.contains_key(name) || self.secrets.contains_key(name) {
            return Ok(self);
        }
        self.set(name, value)
    }

    /// Sets the password for SASL.
    #[must_use]
    pub fn password(mut self, password: String) -> Self {
        self.secrets.insert("sasl.password".to_owned(), password);
        self
    }

    /// Adds secret settings from `name=value` lines; `#` starts a comment.
    ///
    /// # Errors
    /// See [`Connection::set`]. Error messages never contain a value.
    pub fn secrets(mut self, text: &str) -> Result<Self> {
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }

            let line_error = |message: &str| Error::Invalid(format!("line {}: {message}", number + 1));
            let (name, value) = line.split_once('=').ok_or_else(|| line_error("not name=value"))?;
            let name = name.trim();
            let value = value.trim();
            validate_setting(name, value).map_err(|error| match error {
                Error::Invalid(message) => line_error(&message),
                other => other,
            })?;
            self.secrets.insert(login::canonical_name(name).to_owned(), value.to_owned());
        }

        Ok(self)
    }

    /// Gets a token if `sasl.mechanism` is `OAUTHBEARER` or `AWS_MSK_IAM`. Call it after the last login setting.
    ///
    /// # Errors
    /// Fails if the login's settings are incomplete, or no token is issued within the timeout.
    pub fn log_in(mut self, environment: Environment) -> Result<Self> {
        let settings = self.settings.iter().chain(&self.secrets).map(|(name, value)| (&**name, &**value));
        self.login = login::log_in(&settings.collect(), &self.brokers, self.timeout, environment)?;
        Ok(self)
    }

    /// Creates a read-only client for topics, offsets and groups.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn cluster(&self) -> Result<Cluster> {
        Cluster::open(self, Isolation::Committed)
    }

    /// Like [`Connection::cluster`], but with end offsets as a `read_uncommitted` consumer sees them.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn cluster_uncommitted(&self) -> Result<Cluster> {
        Cluster::open(self, Isolation::Uncommitted)
    }

    /// Creates an admin client for changing topics.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn admin(&self) -> Result<Admin> {
        Admin::open(self)
    }

    pub(crate) fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config
            .set("bootstrap.servers", &self.brokers)
            .set("client.id", "bareplane")
            .set("client.software.name", "bareplane")
            .set("allow.auto.create.topics", "false")
            // A client also waits half of this before it connects to a second broker.
            .set("reconnect.backoff.ms", "20")
            // Reconnects to a restarted broker within a second.
            .set("reconnect.backoff.max.ms", "1000")
            .set_log_level(rdkafka::config::RDKafkaLogLevel::Info);

        for (name, value) in self.settings.iter().chain(&self.secrets) {
            if !login::is_login_setting(name) {
                config.set(name, value);
            }
        }
        if self.login.is_some() {
            config.set("sasl.mechanism", "OAUTHBEARER");
        }
        config
    }

    /// Creates a client, and keeps it supplied with tokens while the registration exists.
    pub(crate) fn create_client<C: FromClientConfigAndContext<Diagnostics> + Send + Sync + 'static>(
        &self,
        config: &ClientConfig,
        native_client: fn(&C) -> &NativeClient,
    ) -> Result<(Arc<C>, Option<Registration>)> {
        let client = tls_files::inline(config)?.create_with_context(Diagnostics::new(self.login.clone()));
        let client = Arc::new(client.map_err(|error| Error::from_rdkafka(&error, ""))?);
        let registration =
            self.login.as_ref().map(|login| login.register(&client, native_client)).transpose()?;
        Ok((client, registration))
    }
}

/// Validates a setting's name and value with librdkafka. The error never contains the value.
fn validate_setting(name: &str, value: &str) -> Result<()> {
    if RESERVED_SETTINGS.contains(&name) {
        return Err(Error::Invalid(format!("{name} cannot be set: the command controls it")));
    }
    if login::is_login_setting(login::canonical_name(name)) {
        return Ok(());
    }

    if ["sasl.oauthbearer.assertion.", "sasl.oauthbearer.metadata."]
        .iter()
        .any(|prefix| name.starts_with(prefix))
    {
        return Err(Error::Invalid(format!(
            "{name} is not supported: OIDC works with a client ID and secret"
        )));
    }

    match ClientConfig::new().set(name, value).create_native_config() {
        Ok(_) => Ok(()),
        Err(rdkafka::error::KafkaError::ClientConfig(kind, ..)) => {
            let is_unknown_setting = format!("{kind:?}").contains("UNKNOWN");
            // librdkafka's own message would quote the value.
            let message = if is_unknown_setting {
                format!("no setting named {name}")
            } else {
                format!("{name} does not accept this value")
            };
            Err(Error::Invalid(message))
        }
        Err(_) => Err(Error::Invalid(format!("{name} cannot be set"))),
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secret_names: Vec<_> = self.secrets.keys().collect();
        f.debug_struct("Connection")
            .field("brokers", &self.brokers)
            .field("settings", &self.settings)
            .field("secrets", &secret_names)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn connection() -> Connection {
        Connection::new(&["a:1".to_owned(), "b:2".to_owned()])
    }

    #[test]
    fn validates_setting_names_and_values() {
        assert!(connection().set("linger.ms", "7").is_ok());
        let error_for = |name: &str, value: &str| connection().set(name, value).unwrap_err().to_string();
        assert_eq!(error_for("linger.mss", "7"), "no setting named linger.mss");
        assert_eq!(error_for("linger.ms", "soon"), "linger.ms does not accept this value");
        assert!(error_for("sasl.password", "hunter2").starts_with("sasl.password is a secret: "));

        let passphrase = "sasl.oauthbearer.assertion.private.key.passphrase";
        assert!(error_for(passphrase, "hunter2").contains(" is a secret: "));
        for reserved in ["acks", "auto.offset.reset", "partitioner"] {
            assert_eq!(
                error_for(reserved, "1"),
                format!("{reserved} cannot be set: the command controls it")
            );
        }
    }

    #[test]
    fn shortens_the_timeout_during_shutdown() {
        let stop_requested = Arc::new(AtomicBool::new(false));
        let stop_flag = Arc::clone(&stop_requested);
        let connection = connection().with_stop_check(move || stop_flag.load(Ordering::SeqCst));
        assert_eq!(connection.request_timeout(), Duration::from_secs(30));
        stop_requested.store(true, Ordering::SeqCst);
        assert_eq!(connection.request_timeout(), SHUTDOWN_TIMEOUT);
        assert_eq!(connection.timeout(Duration::from_secs(1)).request_timeout(), Duration::from_secs(1));
    }

    #[test]
    fn keeps_secrets_out_of_messages() {
        let with_secrets =
            connection().secrets("# a comment\n\nsasl.username = me\nsasl.password=hunter2=\n").unwrap();
        assert!(!format!("{with_secrets:?}").contains("hunter2"));
        assert_eq!(with_secrets.config().get("sasl.password"), Some("hunter2="));
        let error = connection().secrets("\nsecurity.protocol=hunter2").unwrap_err();
        assert_eq!(error.to_string(), "line 2: security.protocol does not accept this value");
        assert_eq!(connection().secrets("hunter2").unwrap_err().to_string(), "line 1: not name=value");
    }
}
