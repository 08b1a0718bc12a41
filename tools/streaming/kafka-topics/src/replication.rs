//! Names the existing topics that have fewer replicas than a new one would get, each with the command that adds them.
//!
//! librdkafka cannot send `AlterPartitionReassignments`, so Kafka's own tool must do it.

use std::collections::BTreeMap;

use cli::Context;
use kafka::Cluster;
use pipeline::Pipeline;
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::plan::TopicState;

const LOW_REPLICAS: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "replicas-low",
    Severity::High,
    "its messages are on fewer brokers than those of a new topic",
);

/// Returns a warning for each such topic, unless the document declares its replicas.
pub(crate) fn findings(
    pipeline: &Pipeline,
    cluster: &Cluster,
    current_topics: &BTreeMap<String, TopicState>,
) -> cli::Result<Vec<Finding>> {
    let broker_ids = cluster.broker_ids().context("asking for the brokers")?;
    let mut findings = Vec::new();
    for (name, topic) in pipeline.all_topics() {
        let Some(current) = current_topics.get(&name) else { continue };
        let is_declared = pipeline.topics.contains_key(&name) && topic.replicas.is_some();
        let replicas = topic.replicas.unwrap_or(kafka::default_replicas(broker_ids.len()));
        if is_declared || current.spec.replicas >= replicas || usize::from(replicas) > broker_ids.len() {
            continue;
        }

        let layout = cluster.topic(&name).context(format!("looking at topic {name}"))?;
        let input = reassignment(&layout, &broker_ids, replicas.into());
        let mut finding = LOW_REPLICAS.finding(&name, Status::Warn);
        finding.fix(format!(
            "echo '{input}' >replicas.json && kafka-reassign-partitions.sh --bootstrap-server BROKER --reassignment-json-file replicas.json --execute --additional"
        ));
        findings.push(finding.with_current(current.spec.replicas).with_expected(replicas));
    }

    Ok(findings)
}

/// Returns the input of kafka-reassign-partitions.sh. Each partition keeps its replicas, and gains the brokers that
/// follow its preferred leader, so that the copies are spread as the leaders are.
fn reassignment(topic: &kafka::Topic, broker_ids: &[i32], replica_count: usize) -> Value {
    let mut partitions = Vec::new();
    for partition in &topic.partitions {
        let mut replicas = partition.replicas.clone();
        let leader_index = broker_ids.iter().position(|id| Some(id) == replicas.first()).unwrap_or_default();
        for id in broker_ids.iter().cycle().skip(leader_index).take(broker_ids.len()) {
            if replicas.len() < replica_count && !replicas.contains(id) {
                replicas.push(*id);
            }
        }
        partitions.push(json!({"topic": topic.name, "partition": partition.id, "replicas": replicas}));
    }

    json!({"version": 1, "partitions": partitions})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_keep_their_replicas_and_gain_the_next_brokers() {
        let partition =
            |id, replicas: &[i32]| kafka::Partition { id, leader: None, replicas: replicas.to_vec() };
        let topic = kafka::Topic {
            name: "V".to_owned(),
            partitions: vec![partition(0, &[7]), partition(1, &[2, 7])],
        };

        let input = reassignment(&topic, &[1, 2, 5, 7], 3);
        assert_eq!(input["partitions"][0], json!({"topic": "V", "partition": 0, "replicas": [7, 1, 2]}));
        assert_eq!(input["partitions"][1]["replicas"], json!([2, 7, 5]));
    }
}
