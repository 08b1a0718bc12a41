//! Notices a change of partitioner, which would put the new messages of a key into another partition than its
//! old ones.

use fault::Error;
use kafka::{Connection, Partitioner};

/// Compares the run's partitioner with the one that placed the topic's newest messages.
pub struct PartitionerCheck {
    connection: Connection,
    partitioner: Partitioner,
    /// Whether the document names the partitioner. Only then is a difference an error.
    is_from_document: bool,
}

impl PartitionerCheck {
    /// Creates the check. It is due before the first message with a key.
    pub fn new(connection: &Connection, partitioner: Partitioner, is_from_document: bool) -> Self {
        Self { connection: connection.clone(), partitioner, is_from_document }
    }

    /// Warns of a difference.
    ///
    /// # Errors
    /// Fails instead if the document names the partitioner.
    pub fn run(self, topic: &str, context: &str) -> fault::Result<()> {
        let Self { connection, partitioner, is_from_document } = self;
        // A writer need not be allowed to read the topic.
        let detected = connection.detect_partitioner(topic).unwrap_or_else(|error| {
            fault::log::verbose(format!("{context}: its partitioner is unknown: {error}"));
            None
        });
        let Some(detected) = detected.filter(|detected| *detected != partitioner) else { return Ok(()) };
        let reason = format!(
            "its messages are partitioned by {detected}; with {partitioner}, keys move to other partitions"
        );

        if is_from_document {
            return Err(Error::invalid(context, reason).hint(format!(
                "set topics.{topic}.partitioner to {detected}, or use a new topic; --partitioner {partitioner} writes anyway"
            )));
        }

        fault::log::warn_with_hint(
            format!("{context}: {reason}"),
            format!("--partitioner {detected} keeps the messages of each key in order"),
        );
        Ok(())
    }
}
