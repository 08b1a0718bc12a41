//! The topics that a pipeline has without declaring them: reject topics and state topics.

use std::collections::BTreeMap;

use crate::model::{Engine, Pipeline, Sink, Topic, Windows};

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

    /// Returns the name of the topic that stores the state of a step's windows.
    pub fn state_topic(&self, step: &Windows) -> String {
        format!("{}.parts", self.consumer_group(step))
    }

    /// Returns the declared and the implicit topics. A declaration overrides the settings of an implicit
    /// topic with the same name.
    pub fn all_topics(&self) -> BTreeMap<String, Topic> {
        let mut topics = BTreeMap::new();
        let reject_settings = |name: &str| {
            let replicas = self.topics.get(name).map_or(1, |topic| topic.replicas);
            Topic { partitions: 1, replicas, ..Topic::default() }
        };
        for source in &self.sources {
            topics.insert(Self::reject_topic(&source.to), reject_settings(&source.to));
        }
        for name in self.topic_steps().into_iter().flat_map(|step| step.from) {
            topics.insert(Self::reject_topic(name), reject_settings(name));
        }
        for step in self.windows.iter().filter(|step| step.engine == Engine::Native) {
            topics.insert(self.state_topic(step), self.state_topic_settings(step));
        }
        topics.extend(self.topics.iter().map(|(name, topic)| (name.clone(), topic.clone())));
        topics
    }

    /// Returns the settings with which the step would create its state topic: the partitions and replicas of
    /// its first input, and unlimited retention.
    fn state_topic_settings(&self, step: &Windows) -> Topic {
        let input_topic = step.from.first().and_then(|name| self.topics.get(name));
        let config = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        Topic {
            partitions: input_topic.map_or(1, |topic| topic.partitions),
            replicas: input_topic.map_or(1, |topic| topic.replicas),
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
sources: [{name: a, from: A, table: t, to: V}]
windows:
  - {name: m, from: [V], join: {topic: J, on: [id], within: 1m}, to: P, time: {field: ts, watermark: 1m}, window: {tumbling: 1m},
     aggregates: {n: count}}
  - {name: n, engine: spark, from: [W], to: P.reject, time: {field: ts, watermark: 1m}, window: {tumbling: 1m}, aggregates: {n: count}}
";
        let pipeline = crate::parse(pipeline_yaml).unwrap();
        let topics = pipeline.all_topics();
        let summaries: Vec<_> = topics
            .iter()
            .map(|(name, topic)| format!("{name} {}/{}", topic.partitions, topic.replicas))
            .collect();
        assert_eq!(
            summaries.join(" "),
            "J 1/1 J.reject 1/1 P 1/1 P.reject 2/1 V 4/3 V.reject 1/3 W 6/1 W.reject 1/1 shop.m.parts 4/3"
        );
        assert_eq!(topics["shop.m.parts"].config["retention.ms"], "-1");
    }
}
