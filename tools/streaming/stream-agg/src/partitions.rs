//! Lists the input partitions, and creates the `GROUP.parts` topic for partial aggregates.

use std::time::Duration;

use cli::{Context, Error};
use kafka::{Cluster, Connection, NewTopic, TopicPartition};
use process::Retry;

use crate::job::Job;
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
    name: &str,
    inputs: &[TopicPartition],
) -> cli::Result<i32> {
    // Metadata about a new topic and its leaders reaches the brokers one after the other.
    let ready_partition_count = |topic: &kafka::Topic| {
        let has_leaders = !topic.partitions.is_empty()
            && topic.partitions.iter().all(|partition| partition.leader.is_some());
        has_leaders.then(|| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
    };
    let is_missing = match cluster.topic(name) {
        Ok(_) => false,
        Err(kafka::Error::NoSuchTopic(_)) => true,
        Err(error) => return Err(error).context(format!("looking for topic {name}")),
    };
    if is_missing {
        create_parts_topic(connection, cluster, name, inputs)?;
    }
    let retry = Retry::new(Duration::from_millis(50), Duration::from_millis(100))
        .timeout(connection.request_timeout());
    let no_leader = || kafka::Error::NoLeader("it has no leader".to_owned());
    retry
        .run_if(|_| true, || ready_partition_count(&cluster.topic(name)?).ok_or_else(no_leader))
        .context(format!("looking for topic {name}"))
}

fn create_parts_topic(
    connection: &Connection,
    cluster: &Cluster,
    name: &str,
    inputs: &[TopicPartition],
) -> cli::Result<()> {
    let template =
        cluster.wait_for_topic(&inputs[0].topic).context(format!("looking for topic {}", inputs[0].topic))?;
    let replicas = template.partitions.first().map_or(1, |partition| partition.replicas.len());
    let config = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: u32::try_from(template.partitions.len()).unwrap_or(u32::MAX),
        replicas: u16::try_from(replicas).unwrap_or(1),
        config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect(),
    };
    match connection.admin().context("asking the brokers")?.create_topic(&topic) {
        Ok(()) | Err(kafka::Error::TopicExists(_)) => Ok(()),
        Err(error) => Err(error).context(format!("creating topic {name}")),
    }
}
