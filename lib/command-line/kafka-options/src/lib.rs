//! Command-line options for connecting to Kafka. [`BrokerArgs`] combines them with the pipeline document into
//! a client configuration.
//!
//! [`schemas`] has the options for a schema registry, [`rejects`] writes the bad rows of a sink, and [`progress`] shows
//! how far a sink has come.

#[cfg(not(minimal_build))]
pub mod progress;
#[cfg(not(minimal_build))]
pub mod rejects;
pub mod schemas;

use std::path::Path;
use std::time::Instant;

#[cfg(not(minimal_build))]
use kafka::{Connection, Environment, Partitioner};
use pipeline::{Kafka, SecretRef};
use platform_options::PlatformArgs;

use cli::{Context, Duration, HostPort, Result, read_secret};

/// The Kafka connection options. Anything not given here is taken from the pipeline document, and the brokers
/// last from the platform document.
#[derive(Clone, Debug, clap::Args)]
pub struct BrokerArgs {
    /// Brokers to connect to first
    #[arg(long = "brokers", value_name = "HOST:PORT", value_delimiter = ',')]
    first: Vec<HostPort>,
    #[command(flatten)]
    platform: PlatformArgs,
    /// Secret client settings, lines of NAME=VALUE: a file or a variable
    #[arg(long, value_name = "file:PATH|env:NAME")]
    security: Option<SecretRef>,
    /// Client setting, by its librdkafka name; may be repeated
    #[arg(long = "kafka-config", value_name = "NAME=VALUE")]
    config: Vec<String>,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME")]
    timeout: Option<Duration>,
}

/// Returns the partitioner that the document names for a topic.
#[cfg(not(minimal_build))]
pub fn partitioner(topic: &pipeline::Topic) -> Option<Partitioner> {
    topic.partitioner.map(|partitioner| match partitioner {
        pipeline::Partitioner::Murmur2 => Partitioner::Murmur2,
        pipeline::Partitioner::Crc32 => Partitioner::Consistent,
    })
}

/// Returns the directory to which the paths in a pipeline document are relative.
pub fn document_directory(document: Option<&cli::Input>) -> &Path {
    match document {
        Some(cli::Input::File(path)) => path.parent().unwrap_or(Path::new("")),
        _ => Path::new(""),
    }
}

const REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

impl BrokerArgs {
    /// Returns the options of a command that takes its brokers only from documents.
    pub fn from_documents(platform: PlatformArgs) -> Self {
        Self { first: Vec::new(), platform, security: None, config: Vec::new(), timeout: None }
    }

    /// Returns the deadline of the whole run, counted from this call; `None` without `--timeout`.
    pub fn deadline(&self) -> Option<Instant> {
        self.timeout.map(|timeout| Instant::now() + *timeout)
    }

    /// A document's login goes only to that document's brokers.
    #[cfg(not(minimal_build))]
    fn login(&self, document: Option<&Kafka>) -> Result<Option<pipeline::KafkaLogin>> {
        if self.security.is_some() || !self.first.is_empty() {
            return Ok(None);
        }
        match document {
            Some(document) if !document.takes_platform_login() => Ok(document.login.clone()),
            _ => self.platform.kafka_login(pipeline::KafkaLogin::new),
        }
    }

    /// Builds the connection settings from the options, falling back to the pipeline document, and gets the
    /// login's token if it has one.
    ///
    /// # Errors
    /// Fails if no broker is given, a setting is invalid, or no token is issued.
    #[cfg(not(minimal_build))]
    pub fn connection(&self, document: Option<&Kafka>) -> Result<Connection> {
        let option_brokers: Vec<_> = self.first.iter().map(ToString::to_string).collect();
        let brokers = match document {
            Some(document) if option_brokers.is_empty() => &document.brokers,
            _ => &option_brokers,
        };
        let brokers = self.platform.kafka_brokers(brokers)?;
        let mut connection = Connection::new(&brokers)
            .on_delay(warn_of_delay)
            .timeout(self.timeout.map_or(REQUEST_TIMEOUT, |timeout| REQUEST_TIMEOUT.min(*timeout)));

        if let Some(login) = self.login(document)? {
            let context = "reading the login to Kafka";
            for (name, value) in login.settings() {
                connection = connection.set(name, value).context(context)?;
            }
            connection = connection.password(read_secret(&login.password)?);
        }
        for (name, value) in document.iter().flat_map(|document| &document.config) {
            connection = connection.set(name, value).context(format!("reading kafka.config.{name}"))?;
        }

        for setting in &self.config {
            let context = "reading --kafka-config";
            let (name, value) =
                setting.split_once('=').ok_or_else(|| cli::Error::invalid(context, "not NAME=VALUE"))?;
            connection = connection.set(name, value).context(context)?;
        }
        if let Some(reference) = self.security.as_ref().or_else(|| document?.security.as_ref()) {
            let secret_settings = read_secret(reference)?;
            connection = connection
                .secrets(&secret_settings)
                .context(format!("reading the settings of {reference}"))?;
        }

        if !brokers.iter().all(|broker| HostPort::is_local(broker)) {
            connection = connection.set_default("security.protocol", "ssl").context("connecting to Kafka")?;
        }

        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let proxy = http_options::ProxyArgs::default().proxy()?;
        connection
            .log_in(Environment { variables: variables.collect(), proxy })
            .context("logging in to Kafka")
    }
}

/// Says once why the command is silent.
#[cfg(not(minimal_build))]
fn warn_of_delay(cause: &kafka::Error) {
    static WARNING: std::sync::Once = std::sync::Once::new();
    WARNING.call_once(|| cli::warn(format!("waiting for the brokers: {cause}")));
}
