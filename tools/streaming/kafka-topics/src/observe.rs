//! Reads the current state of topics from the brokers, and their desired state from the document.

use std::collections::BTreeMap;

use cli::Context;
use kafka::{Admin, Cluster, ConfigOrigin, Connection};

use crate::plan::{PartitionerChange, TopicSpec, TopicState};

/// Describes the named topics. Topics that do not exist are omitted.
pub(crate) fn describe_topics<'a>(
    cluster: &Cluster,
    admin: &Admin,
    names: impl IntoIterator<Item = &'a String>,
) -> cli::Result<BTreeMap<String, TopicState>> {
    let mut topics = BTreeMap::new();
    for name in names {
        match describe_topic(cluster, admin, name) {
            // This includes a topic that was deleted while it was being described.
            Err(kafka::Error::NoSuchTopic(_)) => {}
            result => drop(topics.insert(name.clone(), result.context(format!("looking at topic {name}"))?)),
        }
    }
    Ok(topics)
}

fn describe_topic(cluster: &Cluster, admin: &Admin, name: &str) -> kafka::Result<TopicState> {
    // The ID comes first. Once librdkafka has been asked for a missing topic's metadata, it keeps asking for it.
    let mut state = TopicState { id: admin.topic_id(name)?, ..TopicState::default() };
    let topic = cluster.topic(name)?;
    state.spec.partitions = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);

    let min_replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
    state.spec.replicas = min_replicas.and_then(|count| u16::try_from(count).ok()).unwrap_or_default();
    for (name, setting) in admin.topic_config(name)? {
        let Some(value) = setting.value else { continue };
        if setting.source == ConfigOrigin::Topic {
            state.spec.config.insert(name.clone(), value.clone());
        }
        state.effective_config.insert(name, value);
    }

    let partitions = topic.topic_partitions();
    let start_offsets = cluster.start_offsets(&partitions)?;
    let end_offsets = cluster.end_offsets(&partitions)?;
    let message_counts =
        end_offsets.iter().map(|(partition, end)| end - start_offsets.get(partition).unwrap_or(end));
    state.message_count = message_counts.map(|count| u64::try_from(count).unwrap_or_default()).sum();
    Ok(state)
}

/// Compares the partitioner that the document names for each topic with the one that placed its newest
/// messages. Kafka itself does not record a partitioner.
pub(crate) fn find_partitioner_changes(
    connection: &Connection,
    pipeline: &pipeline::Pipeline,
    topics: &mut BTreeMap<String, TopicState>,
) -> cli::Result<()> {
    for (name, state) in topics.iter_mut().filter(|(_, state)| state.message_count > 0) {
        let Some(desired) = pipeline.topics.get(name).and_then(kafka_options::partitioner) else { continue };
        match connection.detect_partitioner(name) {
            // An administrator need not be allowed to read messages.
            Err(error @ kafka::Error::Auth(_)) => {
                cli::warn(format!("topic {name}: its partitioner is not checked: {error}"));
            }
            detected => {
                let current = detected
                    .context(format!("looking at topic {name}"))?
                    .filter(|current| *current != desired);
                state.partitioner_change = current.map(|current| PartitionerChange { current, desired });
            }
        }
    }

    Ok(())
}

/// Returns the document's topics, together with the implicit ones. An existing topic keeps the partitions and replicas
/// that the document does not set.
pub(crate) fn desired_topics(
    pipeline: &pipeline::Pipeline,
    current_topics: &BTreeMap<String, TopicState>,
    broker_count: usize,
) -> BTreeMap<String, TopicSpec> {
    let mut desired_topics = BTreeMap::new();
    for (name, topic) in pipeline.all_topics() {
        let replicas = topic.replicas.unwrap_or(kafka::default_replicas(broker_count));
        let mut spec = TopicSpec { partitions: topic.partitions, replicas, config: topic.config };

        let is_declared = pipeline.topics.contains_key(&name);
        if let Some(current) = current_topics.get(&name) {
            if !is_declared {
                spec.partitions = current.spec.partitions;
            }
            if !is_declared || topic.replicas.is_none() {
                spec.replicas = current.spec.replicas;
            }
        }
        desired_topics.insert(name, spec);
    }

    desired_topics
}
