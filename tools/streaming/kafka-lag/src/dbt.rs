//! Reports the last build of a pipeline's dbt project.

use capture_stream::DbtBuild;
use cli::Context;
use kafka::{Connection, TopicPartition};
use pipeline::Pipeline;
use records::Finding;

use crate::query;

pub(crate) fn findings(pipeline: &Pipeline, connection: &Connection) -> cli::Result<Vec<Finding>> {
    if pipeline.dbt.is_none() {
        return Ok(Vec::new());
    }

    let topic = pipeline.dbt_topic();
    match last_message(&topic, connection).context(format!("reading topic {topic}"))? {
        Some(message) => Ok(DbtBuild::parse(&message)?.findings(pipeline)),
        None => Ok(vec![DbtBuild::missing()]),
    }
}

fn last_message(topic: &str, connection: &Connection) -> kafka::Result<Option<Vec<u8>>> {
    let cluster = connection.cluster()?;
    if matches!(cluster.topic(topic), Err(kafka::Error::NoSuchTopic(_))) {
        return Ok(None);
    }

    let partition = TopicPartition::new(topic, 0);
    let partitions = std::slice::from_ref(&partition);
    let start = cluster.start_offsets(partitions)?[&partition];
    let end = cluster.end_offsets(partitions)?[&partition];
    if start == end {
        return Ok(None);
    }

    let mut value = None;
    query::scan(connection, &[(partition, end - 1)].into(), |_, message| {
        value = message.and_then(|message| message.value()).map(<[u8]>::to_vec);
        true
    })?;
    Ok(value)
}
