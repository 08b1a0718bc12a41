//! Lists the input partitions, and creates the topics for partial aggregates and for late rows.

use std::time::Duration;

use cli::{Context, Error};
use kafka::{Cluster, Connection, NewTopic, TopicPartition};
use process::Retry;

use crate::job::Job;
use crate::sender::MAX_MESSAGE_BYTES;
use crate::topics::Topics;

/// Returns the partitions of all input topics, ordered by partition number.
pub(crate) fn list_inputs(cluster: &Cluster, job: &Job, topics: &Topics) -> cli::Result<Vec<TopicPartition>> {
    let is_join = job.parser.joined_topic.is_some();
    let mut input_topics = Vec::new();
    for name in topics.from.iter().chain(&job.parser.joined_topic) {
        input_topics.push(cluster.wait_for_topic(name).context(format!("looking for topic {name}"))?);
    }

    let max_count = input_topics.iter().map(|topic| topic.partitions.len()).max().unwrap_or_default();
    if is_join
        && let Some(smaller_topic) = input_topics.iter().find(|topic| topic.partitions.len() != max_count)
    {
        let reason = format!(
            "{} has {} partitions, another topic has {max_count}",
            smaller_topic.name,
            smaller_topic.partitions.len()
        );
        return Err(
            Error::invalid("joining topics", reason).hint("joined topics need the same number of partitions")
        );
    }

    let mut partitions = Vec::new();
    for number in 0..i32::try_from(max_count).unwrap_or(i32::MAX) {
        let with_partition = input_topics
            .iter()
            .filter(|topic| topic.partitions.iter().any(|partition| partition.id == number));
        partitions.extend(with_partition.map(|topic| TopicPartition::new(&topic.name, number)));
    }
    Ok(partitions)
}

/// Creates the `GROUP.parts` topic if it is missing, and returns its partition count.
pub(crate) fn ensure_parts_topic(
    connection: &Connection,
    cluster: &Cluster,
    topics: &Topics,
    name: &str,
    inputs: &[TopicPartition],
) -> cli::Result<i32> {
    let partition_count = inputs.iter().filter(|input| input.topic == inputs[0].topic).count();
    let config = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    let defaults = pipeline::Topic {
        partitions: u32::try_from(partition_count).unwrap_or(u32::MAX),
        config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..pipeline::Topic::default()
    };
    create_if_missing(connection, cluster, topics, name, defaults)?;

    // Metadata about a new topic and its leaders reaches the brokers one after the other.
    let ready_partition_count = |topic: &kafka::Topic| {
        let has_leaders = !topic.partitions.is_empty()
            && topic.partitions.iter().all(|partition| partition.leader.is_some());
        if has_leaders { Some(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)) } else { None }
    };

    let retry = Retry::new(Duration::from_millis(50), Duration::from_millis(100))
        .timeout(connection.request_timeout());
    let no_leader = || kafka::Error::NoLeader("it has no leader".to_owned());
    retry
        .run_if(|_| true, || ready_partition_count(&cluster.topic(name)?).ok_or_else(no_leader))
        .context(format!("looking for topic {name}"))
}

/// Creates the topic of late rows if it is missing.
pub(crate) fn ensure_late_topic(
    connection: &Connection,
    cluster: &Cluster,
    topics: &Topics,
) -> cli::Result<()> {
    let defaults = pipeline::Topic {
        partitions: 1,
        config: [("max.message.bytes".to_owned(), MAX_MESSAGE_BYTES.to_string())].into(),
        ..pipeline::Topic::default()
    };
    create_if_missing(connection, cluster, topics, &topics.late, defaults)
}

/// Creates a missing topic with the settings that the document has for it, or else with `defaults`.
fn create_if_missing(
    connection: &Connection,
    cluster: &Cluster,
    topics: &Topics,
    name: &str,
    defaults: pipeline::Topic,
) -> cli::Result<()> {
    match cluster.topic(name) {
        Err(kafka::Error::NoSuchTopic(_)) => {}
        result => return result.map(drop).context(format!("looking for topic {name}")),
    }

    let context = format!("creating topic {name}");
    let from_document = topics.document.as_ref().and_then(|document| document.all_topics().remove(name));
    let settings = from_document.unwrap_or(defaults);
    let broker_count = cluster.broker_count().context(&context)?;
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: settings.partitions,
        replicas: settings.replicas.unwrap_or(kafka::default_replicas(broker_count)),
        config: settings.config,
    };

    match connection.admin().context(&context)?.create_topic(&topic) {
        Ok(()) | Err(kafka::Error::TopicExists(_)) => Ok(()),
        Err(error) => Err(error).context(context),
    }
}
