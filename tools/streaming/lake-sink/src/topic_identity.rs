//! Refuses a Kafka topic that is not the one whose offsets the lake holds.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::Error;
use kafka::{Connection, Consumer, Event, Isolation, TopicPartition};
use lake::MessageFingerprint;
use process::StopSignal;

use crate::iceberg::load::Loader;
use crate::row::recreated_error;
use crate::topics::map_kafka_error;

#[inline]
pub(crate) fn fingerprint(message: &kafka::Message) -> MessageFingerprint {
    let offset = u64::try_from(message.offset()).unwrap_or_default();
    MessageFingerprint::new(offset, message.time_ms(), message.key(), message.value())
}

/// Fails if the lake has rows of `topic` from a topic with another ID.
pub(crate) fn require_same_id(loader: &Loader, topic: &str, id: &str, context: &str) -> cli::Result<()> {
    match loader.held_topic_ids(topic).into_iter().find(|held_id| *held_id != id) {
        Some(held_id) => Err(recreated_error(
            context,
            &format!("{topic} has the ID {id}, but the lake has rows of {held_id}"),
        )),
        None => Ok(()),
    }
}

/// Reads the given offsets, at which the lake's last messages were, and fails if another message is there.
/// This recognizes a topic if the broker or the lake has no ID for it.
pub(crate) fn require_same_messages(
    loader: &Loader,
    connection: &Connection,
    mut offsets: BTreeMap<TopicPartition, i64>,
    timeout: Duration,
    stop: &StopSignal,
    context: &str,
) -> cli::Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }

    let consumer = Consumer::assigned(connection, None, Isolation::Committed, &offsets)
        .map_err(map_kafka_error(context))?;
    let started_at = Instant::now();
    while let Some(waiting) = offsets.keys().next() {
        if stop.is_requested() {
            return Err(Error::unavailable(context, stop.reason()));
        }
        if started_at.elapsed() > timeout {
            let reason = format!("nothing received from {waiting} for {} s", timeout.as_secs());
            return Err(Error::unavailable(
                context,
                format!("stalled: {}", consumer.explain(kafka::Error::Other(reason))),
            ));
        }

        let (partition, found) =
            match consumer.poll(Duration::from_millis(50)).map_err(map_kafka_error(context))? {
                Event::Message(message) => {
                    (TopicPartition::new(message.topic(), message.partition()), Some(fingerprint(&message)))
                }
                Event::PartitionEof(partition, _) => (partition, None),
                Event::Idle | Event::Assigned(_) | Event::Revoked(_) => continue,
            };

        if offsets.remove(&partition).is_none() {
            continue;
        }

        consumer.pause(&partition).map_err(map_kafka_error(context))?;
        // A later message proves nothing: log compaction may have removed the one that the lake has.
        if let Some(held) = loader.committed_offsets(&partition.topic, &partition.partition.to_string())
            && let Some(found) = found.filter(|found| found.offset < held.to)
            && held.identity.contradicts(&found)
        {
            let evidence =
                format!("{partition} has another message at offset {} than the lake", found.offset);
            return Err(recreated_error(context, &evidence));
        }
    }

    Ok(())
}
