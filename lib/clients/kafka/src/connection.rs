//! The brokers, and the settings of the client.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rdkafka::ClientConfig;

use crate::{Admin, Cluster, Error, Result};

/// Where the brokers are, and how one speaks with them.
#[derive(Clone)]
pub struct Connection {
    brokers: String,
    settings: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
    timeout: Duration,
    /// Whether somebody has asked for the end.
    ended: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// How long brokers are waited for once somebody has asked for the end: a command has ten seconds
/// then, and may have to send what it has and to break a transaction off.
const SOON: Duration = Duration::from_secs(4);

/// What of transactions a reader sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Only what was committed; the end of a partition is its last stable offset.
    #[default]
    Committed,
    /// Everything; the end of a partition is its high watermark.
    Uncommitted,
}

/// What would take from us what the commands promise.
const OURS: [&str; 13] = [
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

/// Parts of the names of settings that hold secrets.
const SECRET: [&str; 5] = ["pass", "secret", "ssl.key.pem", "oauthbearer.config", "private.key.pem"];

impl Connection {
    /// Brokers, each `HOST:PORT`.
    pub fn new(brokers: &[String]) -> Self {
        let (settings, secrets) = (BTreeMap::new(), BTreeMap::new());
        let (timeout, ended) = (Duration::from_secs(30), Arc::new(|| false));
        Self { brokers: brokers.join(","), settings, secrets, timeout, ended }
    }

    /// How long one question may take.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Once this says yes, no question may take longer than 4 s.
    #[must_use]
    pub fn until(mut self, ended: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        self.ended = Arc::new(ended);
        self
    }

    /// How long one question may take now.
    pub fn patience(&self) -> Duration {
        if (self.ended)() { self.timeout.min(SOON) } else { self.timeout }
    }

    /// A setting of librdkafka's.
    ///
    /// # Errors
    /// Fails if it is secret, or one the commands decide themselves, or there is none of that name.
    pub fn set(mut self, name: &str, value: &str) -> Result<Self> {
        if SECRET.iter().any(|part| name.contains(part)) {
            let why = format!("{name} is a secret: set it under `security`, as a file or a variable");
            return Err(Error::Invalid(why));
        }
        check(name, value)?;
        self.settings.insert(name.to_owned(), value.to_owned());
        Ok(self)
    }

    /// The same, unless it is set already.
    ///
    /// # Errors
    /// As [`Connection::set`].
    pub fn or_set(self, name: &str, value: &str) -> Result<Self> {
        if self.settings.contains_key(name) || self.secrets.contains_key(name) {
            return Ok(self);
        }
        self.set(name, value)
    }

    /// Settings that are secret: `name=value` lines; `#` begins a comment.
    ///
    /// # Errors
    /// As [`Connection::set`]; messages never hold a value.
    pub fn secrets(mut self, text: &str) -> Result<Self> {
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let wrong = |why: &str| Error::Invalid(format!("line {}: {why}", number + 1));
            let (name, value) = line.split_once('=').ok_or_else(|| wrong("not name=value"))?;
            let (name, value) = (name.trim(), value.trim());
            check(name, value).map_err(|error| match error {
                Error::Invalid(why) => wrong(&why),
                other => other,
            })?;
            self.secrets.insert(name.to_owned(), value.to_owned());
        }
        Ok(self)
    }

    /// What there is: topics, offsets, groups.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
    pub fn cluster(&self) -> Result<Cluster> {
        Cluster::open(self, Isolation::Committed)
    }

    /// The same with the ends as readers of uncommitted messages see them.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
    pub fn cluster_uncommitted(&self) -> Result<Cluster> {
        Cluster::open(self, Isolation::Uncommitted)
    }

    /// Who changes topics.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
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
            // Half of it passes before a client connects to a second broker, too.
            .set("reconnect.backoff.ms", "20")
            // A broker that was killed is back within a second.
            .set("reconnect.backoff.max.ms", "1000")
            .set_log_level(rdkafka::config::RDKafkaLogLevel::Info);
        for (name, value) in self.settings.iter().chain(&self.secrets) {
            config.set(name, value);
        }
        config
    }
}

/// Names are right, values of the right kind: librdkafka says so itself, without the value.
fn check(name: &str, value: &str) -> Result<()> {
    if OURS.contains(&name) {
        return Err(Error::Invalid(format!("{name} cannot be set: the command controls it")));
    }
    match ClientConfig::new().set(name, value).create_native_config() {
        Ok(_) => Ok(()),
        Err(rdkafka::error::KafkaError::ClientConfig(kind, ..)) => {
            let unknown = format!("{kind:?}").contains("UNKNOWN");
            // What librdkafka says of a wrong value quotes it.
            let why = if unknown {
                format!("no setting named {name}")
            } else {
                format!("{name} does not accept this value")
            };
            Err(Error::Invalid(why))
        }
        Err(_) => Err(Error::Invalid(format!("{name} cannot be set"))),
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secrets: Vec<_> = self.secrets.keys().collect();
        f.debug_struct("Connection")
            .field("brokers", &self.brokers)
            .field("settings", &self.settings)
            .field("secrets", &secrets)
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
    fn a_setting_has_a_name_and_a_value_librdkafka_knows() {
        assert!(connection().set("linger.ms", "7").is_ok());
        let told = |name: &str, value: &str| connection().set(name, value).unwrap_err().to_string();
        assert_eq!(told("linger.mss", "7"), "no setting named linger.mss");
        assert_eq!(told("linger.ms", "soon"), "linger.ms does not accept this value");
        assert!(told("sasl.password", "hunter2").starts_with("sasl.password is a secret: "));
        let passphrase = "sasl.oauthbearer.assertion.private.key.passphrase";
        assert!(told(passphrase, "hunter2").contains(" is a secret: "));
        for ours in ["acks", "auto.offset.reset", "partitioner"] {
            assert_eq!(told(ours, "1"), format!("{ours} cannot be set: the command controls it"));
        }
    }

    #[test]
    fn who_is_asked_to_end_waits_a_few_seconds_at_most() {
        let asked = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&asked);
        let connection = connection().until(move || ended.load(Ordering::SeqCst));
        assert_eq!(connection.patience(), Duration::from_secs(30));
        asked.store(true, Ordering::SeqCst);
        assert_eq!(connection.patience(), SOON);
        assert_eq!(connection.timeout(Duration::from_secs(1)).patience(), Duration::from_secs(1));
    }

    #[test]
    fn a_secret_is_in_no_message() {
        let secret =
            connection().secrets("# a comment\n\nsasl.username = me\nsasl.password=hunter2=\n").unwrap();
        assert!(!format!("{secret:?}").contains("hunter2"));
        assert_eq!(secret.config().get("sasl.password"), Some("hunter2="));
        let wrong = connection().secrets("\nsecurity.protocol=hunter2").unwrap_err();
        assert_eq!(wrong.to_string(), "line 2: security.protocol does not accept this value");
        assert_eq!(connection().secrets("hunter2").unwrap_err().to_string(), "line 1: not name=value");
    }
}
