//! The options of commands that speak with Kafka.

use std::time::Instant;

use kafka::Connection;
use pipeline::{Kafka, SecretRef};

use cli::{Context, Duration, HostPort, Result, read_secret};

/// Where the brokers are. What is not given here is taken from the pipeline document, if there is one.
#[derive(Clone, Debug, clap::Args)]
pub struct Brokers {
    /// Brokers to connect to first
    #[arg(long = "brokers", value_name = "HOST:PORT", value_delimiter = ',')]
    first: Vec<HostPort>,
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

/// How long one question to the brokers may take.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(30);

impl Brokers {
    /// When the whole run has to be over.
    pub fn deadline(&self) -> Option<Instant> {
        self.timeout.map(|timeout| Instant::now() + *timeout)
    }

    /// The connection they describe; what was not given comes from the document.
    ///
    /// # Errors
    /// Fails if nobody names a broker, or a setting makes no sense.
    pub fn connection(&self, document: Option<&Kafka>) -> Result<Connection> {
        let given: Vec<_> = self.first.iter().map(ToString::to_string).collect();
        let brokers = match document {
            Some(document) if given.is_empty() => &document.brokers,
            _ => &given,
        };
        if brokers.is_empty() {
            let error = cli::Error::invalid("reading arguments", "no broker given");
            return Err(error.hint("use --brokers HOST:PORT, or kafka.brokers in the document"));
        }
        let mut connection =
            Connection::new(brokers).timeout(self.timeout.map_or(PATIENCE, |timeout| PATIENCE.min(*timeout)));
        for (name, value) in document.iter().flat_map(|document| &document.config) {
            connection = connection.set(name, value).context(format!("reading kafka.config.{name}"))?;
        }
        for text in &self.config {
            let doing = "reading --kafka-config";
            let (name, value) =
                text.split_once('=').ok_or_else(|| cli::Error::invalid(doing, "not NAME=VALUE"))?;
            connection = connection.set(name, value).context(doing)?;
        }
        match self.security.as_ref().or_else(|| document.and_then(|document| document.security.as_ref())) {
            Some(place) => {
                let text = read_secret(place)?;
                connection.secrets(&text).context(format!("reading the settings of {place}"))
            }
            None => Ok(connection),
        }
    }
}
