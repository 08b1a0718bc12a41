//! Which partitions are read, and the topic of our own beside them.

use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{Cluster, Connection, NewTopic, TopicPartition};

use crate::job::Job;
use crate::topics::Topics;

/// The partitions that are read, those of the same number side by side.
pub(crate) fn read(cluster: &Cluster, job: &Job, topics: &Topics) -> cli::Result<Vec<TopicPartition>> {
    let meet = job.reading.joined.is_some();
    let mut known = Vec::new();
    for name in topics.from.iter().chain(&job.reading.joined) {
        known.push(cluster.wait_for_topic(name).context(format!("looking for topic {name}"))?);
    }
    let most = known.iter().map(|topic| topic.partitions.len()).max().unwrap_or_default();
    if meet && let Some(odd) = known.iter().find(|topic| topic.partitions.len() != most) {
        let why = format!("{} has {} partitions, another topic has {most}", odd.name, odd.partitions.len());
        return Err(
            Error::invalid("joining topics", why).hint("joined topics need the same number of partitions")
        );
    }
    let mut all = Vec::new();
    for number in 0..i32::try_from(most).unwrap_or(i32::MAX) {
        let here = known.iter().filter(|topic| topic.partitions.iter().any(|one| one.id == number));
        all.extend(here.map(|topic| TopicPartition::new(&topic.name, number)));
    }
    Ok(all)
}

/// The topic of parts, made if it is not there; how many partitions it has.
pub(crate) fn own_topic(
    connection: &Connection,
    cluster: &Cluster,
    name: &str,
    all: &[TopicPartition],
) -> cli::Result<i32> {
    // Brokers hear of a new topic, and of who leads it, one after the other.
    let count = |topic: &kafka::Topic| {
        let led = !topic.partitions.is_empty() && topic.partitions.iter().all(|one| one.leader.is_some());
        led.then(|| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
    };
    let missing = match cluster.topic(name) {
        Ok(_) => false,
        Err(kafka::Error::NoSuchTopic(_)) => true,
        Err(error) => return Err(error).context(format!("looking for topic {name}")),
    };
    if missing {
        make_own_topic(connection, cluster, name, all)?;
    }
    let until = Instant::now() + connection.request_timeout();
    loop {
        let found = cluster.topic(name);
        match found.as_ref().ok().and_then(count) {
            Some(count) => return Ok(count),
            None if Instant::now() < until => std::thread::sleep(Duration::from_millis(50)),
            None => {
                let error = found.err().unwrap_or(kafka::Error::NoLeader("it has no leader".to_owned()));
                return Err(error).context(format!("looking for topic {name}"));
            }
        }
    }
}

fn make_own_topic(
    connection: &Connection,
    cluster: &Cluster,
    name: &str,
    all: &[TopicPartition],
) -> cli::Result<()> {
    let model =
        cluster.wait_for_topic(&all[0].topic).context(format!("looking for topic {}", all[0].topic))?;
    let replicas = model.partitions.first().map_or(1, |partition| partition.replicas.len());
    let config = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: u32::try_from(model.partitions.len()).unwrap_or(u32::MAX),
        replicas: u16::try_from(replicas).unwrap_or(1),
        config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect(),
    };
    match connection.admin().context("asking the brokers")?.create(&topic) {
        Ok(()) | Err(kafka::Error::TopicExists(_)) => Ok(()),
        Err(error) => Err(error).context(format!("creating topic {name}")),
    }
}
