//! The topics as they are.

use std::collections::BTreeMap;

use cli::Context;
use kafka::{Admin, Cluster, ConfigOrigin};

use crate::plan::{Found, Shape};

/// Looks at these; those that are not there are not among what is found.
pub(crate) fn look<'a>(
    cluster: &Cluster,
    admin: &Admin,
    names: impl IntoIterator<Item = &'a String>,
) -> cli::Result<BTreeMap<String, Found>> {
    let mut all = BTreeMap::new();
    for name in names {
        match found(cluster, admin, name) {
            // Also one that was deleted while it was looked at.
            Err(kafka::Error::NoSuchTopic(_)) => {}
            found => drop(all.insert(name.clone(), found.context(format!("looking at topic {name}"))?)),
        }
    }
    Ok(all)
}

fn found(cluster: &Cluster, admin: &Admin, name: &str) -> kafka::Result<Found> {
    let topic = cluster.topic(name)?;
    let mut found = Found { id: admin.topic_id(name)?, ..Found::default() };
    found.shape.partitions = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
    let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
    found.shape.replicas = replicas.and_then(|count| u16::try_from(count).ok()).unwrap_or_default();
    for (name, setting) in admin.topic_config(name)? {
        let Some(value) = setting.value else { continue };
        if setting.source == ConfigOrigin::Topic {
            found.shape.config.insert(name.clone(), value.clone());
        }
        found.effective.insert(name, value);
    }
    let places = topic.topic_partitions();
    let (begins, ends) = (cluster.start_offsets(&places)?, cluster.end_offsets(&places)?);
    let counts = ends.iter().map(|(place, end)| end - begins.get(place).unwrap_or(end));
    found.messages = counts.map(|count| u64::try_from(count).unwrap_or_default()).sum();
    Ok(found)
}

/// The topics of the document, and those that go with them.
pub(crate) fn wanted(pipeline: &pipeline::Pipeline) -> BTreeMap<String, Shape> {
    let shape = |topic: pipeline::Topic| Shape {
        partitions: topic.partitions,
        replicas: topic.replicas,
        config: topic.config,
    };
    pipeline.all_topics().into_iter().map(|(name, topic)| (name, shape(topic))).collect()
}
