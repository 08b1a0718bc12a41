//! The topics that a pipeline has without declaring them: those for rejected rows, for late rows and for state.

use std::collections::BTreeMap;

use crate::graph::TopicKind;
use crate::model::{Engine, Pipeline, Sink, Topic, Windows};
use crate::step::StepKind;

/// Ten years. A sink that has missed a tombstone would keep a result that is gone, and could not tell.
const TOMBSTONE_RETENTION_MS: &str = "315360000000";
/// A late row gets further headers, and must fit all the same.
const LATE_MESSAGE_BYTES: &str = "4194304";

impl Pipeline {
    /// Returns the name of the dead-letter topic for rows that a step could not write to or read from
    /// `topic`.
    pub fn reject_topic(topic: &str) -> String {
        format!("{topic}.reject")
    }

    /// Returns the consumer group of a window step.
    pub fn consumer_group(&self, step: &Windows) -> String {
        format!("{}.{}", self.name, step.name)
    }

    /// Returns the consumer group of a sink that reads topics.
    pub fn sink_group(&self, sink: &Sink) -> String {
        format!("{}.{}", self.name, sink.name())
    }

    /// Returns the group in which a key-value sink shows its progress, while a file stores it.
    pub fn progress_group(&self, sink: &Sink) -> String {
        format!("{}.progress", self.sink_group(sink))
    }

    /// Returns the name of the topic that stores the state of a step's windows.
    pub fn state_topic(&self, step: &Windows) -> String {
        format!("{}.parts", self.consumer_group(step))
    }

    /// Returns the topic that keeps the rows which are too late for a step's windows.
    pub fn late_topic(&self, step: &Windows) -> String {
        step.time.late.clone().unwrap_or_else(|| format!("{}.late", self.consumer_group(step)))
    }

    /// Returns the declared and the implicit topics. A declaration overrides the settings of an implicit
    /// topic with the same name.
    pub fn all_topics(&self) -> BTreeMap<String, Topic> {
        let beside = |name: &str| {
            let replicas = self.topics.get(name).and_then(|topic| topic.replicas);
            Topic { partitions: 1, replicas, ..Topic::default() }
        };

        let mut topics = BTreeMap::new();
        for step in self.steps() {
            let rejecting = match step.kind {
                StepKind::Source(source) => vec![&source.to],
                _ => step.inputs,
            };
            for name in rejecting {
                topics.insert(Self::reject_topic(name), beside(name));
            }
        }

        for step in &self.windows {
            let config = [("max.message.bytes".to_owned(), LATE_MESSAGE_BYTES.to_owned())].into();
            topics.insert(self.late_topic(step), Topic { config, ..beside(&step.to) });
            if step.engine == Engine::Native {
                topics.insert(self.state_topic(step), self.state_topic_settings(step));
            }
        }
        if self.dbt.is_some() {
            topics.insert(self.dbt_topic(), Topic { partitions: 1, ..Topic::default() });
        }

        for (name, topic) in &self.topics {
            topics.insert(name.clone(), self.with_default_config(name, topic));
        }
        topics
    }

    /// Compacts a topic of results that replace each other, so that a later reader gets them all.
    fn with_default_config(&self, name: &str, topic: &Topic) -> Topic {
        let graph = self.graph();
        let has_keyed_results = matches!(graph.kind(name), TopicKind::Results | TopicKind::Revisions)
            && graph.origin(name) == name
            && graph.writers(name).len() == 1;

        let mut topic = topic.clone();
        if has_keyed_results && !topic.config.contains_key("cleanup.policy") {
            topic.config.insert("cleanup.policy".to_owned(), "compact".to_owned());
            topic.config.entry("delete.retention.ms".to_owned()).or_insert(TOMBSTONE_RETENTION_MS.to_owned());
        }
        topic
    }

    /// Returns the settings with which the step would create its state topic: the partitions and replicas of
    /// its first input, and unlimited retention.
    fn state_topic_settings(&self, step: &Windows) -> Topic {
        let input_topic = step.from.first().and_then(|name| self.topics.get(name));
        let config = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        Topic {
            partitions: input_topic.map_or(1, |topic| topic.partitions),
            replicas: input_topic.and_then(|topic| topic.replicas),
            config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..Topic::default()
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn implicit_topics_inherit_the_replication_factor() {
        let pipeline_yaml = "
version: 1
name: shop
databases: {A: {url: 'sqlite:a.db'}}
topics: {V: {partitions: 4, replicas: 3}, W: {partitions: 6}, J: {}, P: {}, P.reject: {partitions: 2}}
sources: [{name: a, from: A, table: t, mode: incremental, cursor: [id], to: V}]
windows:
  - {name: m, from: [V], join: {topic: J, on: [id], within: 1m}, to: P, time: {field: ts, watermark: 1m}, window: {tumbling: 1m},
     aggregates: {n: count}}
  - {name: n, engine: spark, from: [W], to: P.reject, time: {field: ts, watermark: 1m}, window: {tumbling: 1m}, aggregates: {n: count}}
";

        let pipeline = crate::parse(pipeline_yaml).unwrap();
        let topics = pipeline.all_topics();
        let summaries: Vec<_> = topics
            .iter()
            .map(|(name, topic)| format!("{name} {}/{}", topic.partitions, topic.replicas.unwrap_or(0)))
            .collect();
        assert_eq!(
            summaries.join(" "),
            "J 1/0 J.reject 1/0 P 1/0 P.reject 2/0 V 4/3 V.reject 1/3 W 6/0 W.reject 1/0 shop.m.late 1/0 shop.m.parts 4/3 shop.n.late 1/0"
        );
        assert_eq!(topics["shop.m.parts"].config["retention.ms"], "-1");
    }
}
