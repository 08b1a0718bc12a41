//! Chooses the partitioner of a topic, so that every writer puts a key into the same partition.

use kafka::{Connection, KeyPlacement, Partitioner};

/// Returns the partitioner for writing a topic: the declared one, or else that of its keyed messages, or else murmur2.
///
/// # Errors
/// Fails if the topic is missing, or the brokers do not respond.
pub fn choose_partitioner(
    connection: &Connection,
    topic: &str,
    declared: Option<Partitioner>,
) -> kafka::Result<Partitioner> {
    if let Some(partitioner) = declared {
        return Ok(partitioner);
    }

    let context = format!("writing topic {topic}");
    let hint = "name the topic's `partitioner` in the document, or use --partitioner";
    match connection.key_placement(topic) {
        Ok(KeyPlacement::By(partitioner)) => Ok(partitioner),
        Ok(KeyPlacement::Any) => Ok(Partitioner::Murmur2),
        Ok(KeyPlacement::Expired) => {
            fault::log::warn_with_hint(
                format!("{context}: its messages have expired, so murmur2 places the keys"),
                hint,
            );
            Ok(Partitioner::Murmur2)
        }
        // This writer cannot tell a new topic from one that it has filled by CRC32, in any of its runs.
        Err(kafka::Error::Auth(_)) => {
            fault::log::warn_with_hint(
                format!("{context}: it may not be read, so crc32 places the keys"),
                hint,
            );
            Ok(Partitioner::Consistent)
        }
        Err(error) => Err(error),
    }
}
