//! Finds the settings that NiFi and Spark cannot run.

use crate::clean::Rule;
use crate::model::{Emit, Engine, Mode, Partitioner, Pipeline, Source, SourceEngine, ValueFormat, Windows};

/// The path of a setting, and the reason why an engine cannot run it.
pub type Unsupported = (String, String);

/// Whether NiFi can read a table or column of this name. It derives an Avro schema from them (Avro specification,
/// Names).
pub fn is_nifi_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_numeric()) && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}

/// Returns the path and the reason of each limit that applies. A limit is given as whether it applies, path and reason.
pub(crate) fn applicable<const N: usize>(limits: [(bool, String, &str); N]) -> Vec<Unsupported> {
    limits.into_iter().filter(|limit| limit.0).map(|(_, path, reason)| (path, reason.to_owned())).collect()
}

impl Pipeline {
    /// Returns the sources with `engine: nifi`.
    pub fn nifi_sources(&self) -> impl Iterator<Item = &Source> {
        self.sources.iter().filter(|source| source.engine == SourceEngine::Nifi)
    }

    /// Returns the settings of a topic that keep NiFi from writing it.
    pub fn nifi_topic_limits(&self, name: &str) -> Vec<Unsupported> {
        let Some(topic) = self.topics.get(name) else { return Vec::new() };
        let path = |key: &str| format!("topics.{name}.{key}");
        let is_expression = |key: &String| key.contains("${") || key.contains("#{");

        applicable([
            (topic.format != ValueFormat::Json, path("format"), "NiFi's flow writes only JSON"),
            (
                topic.partitioner == Some(Partitioner::Crc32),
                path("partitioner"),
                "NiFi partitions by murmur2, as Java's clients do",
            ),
            (
                topic.key.len() > 1 || topic.key.iter().any(is_expression),
                path("key"),
                "in NiFi a key is one field, without `${` and `#{`",
            ),
        ])
    }

    /// Returns the settings with which NiFi would not publish the rows that the native engine does.
    pub(crate) fn nifi_limits(&self, index: usize, source: &Source) -> Vec<Unsupported> {
        let path = |key: &str| format!("sources[{index}].{key}");
        let topic_path = |key: &str| format!("topics.{}.{key}", source.to);
        let topic = self.topics.get(&source.to).cloned().unwrap_or_default();
        let is_shared =
            self.sources.iter().any(|other| other.to == source.to && other.engine != source.engine);
        let has_odd_name = |names: &[String]| !names.iter().all(|name| is_nifi_identifier(name));
        let names = "NiFi reads tables and columns whose names are letters, digits and `_`";
        let files = "a schema needs its absolute path on the NiFi machines";

        let has_rule = |test: fn(&Rule) -> bool| source.clean.iter().any(test);
        let limits = applicable([
            (self.kafka.is_none(), path("engine"), "NiFi needs the section kafka"),
            (source.mode == Mode::Cdc, path("mode"), "NiFi writes no change records; use engine: native"),
            (
                source.cursor.len() > 1 && source.overlap.ms == 0,
                path("cursor"),
                "NiFi compares only the first column, and would miss rows; add an overlap if it is a time",
            ),
            (!source.table.splitn(2, '.').all(is_nifi_identifier), path("table"), names),
            (has_odd_name(&source.columns), path("columns"), names),
            (has_odd_name(&source.cursor), path("cursor"), names),
            (
                !source.columns.is_empty()
                    && source.cursor.first().is_some_and(|first| !source.columns.contains(first)),
                path("columns"),
                "NiFi must read the cursor's first column; remove it with the rule drop",
            ),
            (
                has_rule(|rule| matches!(rule, Rule::Schema(file) if !file.starts_with('/'))),
                path("clean"),
                files,
            ),
            (
                has_rule(|rule| matches!(rule, Rule::Hash(hash) if hash.key.is_none())),
                path("clean"),
                "in NiFi, hash needs a key",
            ),
            (
                has_rule(|rule| rule.fields().iter().any(|field| !field.nested_names().is_empty())),
                path("clean"),
                "NiFi reads JSON columns as text, so a rule cannot name their fields; use engine: native",
            ),
            (topic.schema.is_some_and(|file| !file.starts_with('/')), topic_path("schema"), files),
            (
                topic.key.iter().any(|key| key.contains(['.', '/'])),
                topic_path("key"),
                "in NiFi a key is a top-level field",
            ),
            (
                is_shared && !topic.key.is_empty() && topic.partitioner.is_none(),
                topic_path("partitioner"),
                "both engines write this topic, so it needs murmur2",
            ),
        ]);
        [limits, self.nifi_topic_limits(&source.to)].concat()
    }

    /// Returns the settings that keep Spark from running a step.
    pub fn spark_limits(&self, step: &Windows) -> Vec<Unsupported> {
        let has_revisions = step.emit != Emit::Final && step.time.lateness.ms > 0;
        let limits = applicable([(
            has_revisions,
            format!("{}.emit", step.name),
            "the Spark job only sends final windows",
        )]);
        [limits, self.spark_topic_limits(step.inputs(), &step.to, "; use engine: native")].concat()
    }

    /// Returns the settings of topics that keep Spark from reading or writing them. Each reason ends with `advice`.
    pub(crate) fn spark_topic_limits<'a>(
        &self,
        from: impl Iterator<Item = &'a String>,
        to: &'a String,
        advice: &str,
    ) -> Vec<Unsupported> {
        let topics = from.chain([to]).filter_map(|name| self.topics.get_key_value(name));
        let limits = topics.flat_map(|(name, topic)| {
            applicable([
                (
                    topic.format != ValueFormat::Json,
                    format!("topics.{name}.format"),
                    "the Spark job reads and writes only JSON",
                ),
                (
                    name == to && topic.partitioner == Some(Partitioner::Crc32),
                    format!("topics.{name}.partitioner"),
                    "Spark partitions by murmur2",
                ),
            ])
        });
        limits.map(|(path, reason)| (path, reason + advice)).collect()
    }

    /// Returns the limits of all steps with `engine: spark`. They do not invalidate the document, since stream-agg can
    /// still run such a step.
    pub fn spark_errors(&self) -> Vec<String> {
        let steps = self.windows.iter().filter(|step| step.engine == Engine::Spark);
        steps
            .flat_map(|step| self.spark_limits(step))
            .map(|(path, reason)| format!("{path}: {reason}"))
            .collect()
    }
}
