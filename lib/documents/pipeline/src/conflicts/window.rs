//! The conflicts of a window with what its topics hold.

use super::Conflict;
use crate::expressions::{Aggregate, Function};
use crate::graph::{Graph, TopicKind};
use crate::model::{Engine, Windows};
use crate::row_change;
use crate::step::{Step, StepKind};

impl Graph<'_> {
    pub(super) fn window_conflicts(self, step: &Step, windows: &Windows) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for topic in windows.inputs() {
            conflicts.extend(self.window_input_conflict(step, windows, topic));
            conflicts.extend(self.unmarked_snapshots(step, topic, false));
            conflicts.extend(self.unordered_input(step, topic));
        }
        conflicts.extend(self.spread_duplicates(step, windows));
        conflicts
    }

    fn window_input_conflict(self, step: &Step, windows: &Windows, topic: &str) -> Option<Conflict> {
        let name = step.name;
        let writer = self.producer_names(topic);
        let (message, hint) = match self.kind(topic) {
            TopicKind::Snapshots if windows.counts_rows() => (
                format!("each run of {writer} writes all rows, and {name} would count them each time"),
                "give the source mode: incremental with a cursor on the key, or use a query over the table",
            ),
            TopicKind::Revisions => (
                format!("{name} would take each revision of a result of {writer} for a new row"),
                "give that step emit: final",
            ),
            TopicKind::Results => (
                format!("{name} would take each revision of a result of {writer} for a new row"),
                "use a query",
            ),
            TopicKind::Changes if windows.engine == Engine::Spark => {
                let field = windows.input_fields().into_iter().find(|field| !row_change::has_field(field))?;
                (
                    format!(
                        "{name} reads {field}, but the change records of {writer} have it inside the row"
                    ),
                    "use engine: native, or a query over a capture's table",
                )
            }
            _ => return None,
        };
        Some(Conflict::new(step, "from", message, hint))
    }

    /// Returns a conflict if several windows or queries write the topic. Each of them advances in event time at its own
    /// pace, but the reader has only one watermark for a partition.
    pub(super) fn unordered_input(self, step: &Step, topic: &str) -> Option<Conflict> {
        let is_timed = |writer: &&Step| matches!(writer.kind, StepKind::Windows(_) | StepKind::Query(_));
        if self.producers(topic).iter().filter(is_timed).count() < 2 {
            return None;
        }

        Some(Conflict::new(
            step,
            "from",
            format!(
                "several steps write {topic}, and {} would find the rows of the slower ones late",
                step.name
            ),
            "give each its own topic, and read them all",
        ))
    }

    fn spread_duplicates(self, step: &Step, windows: &Windows) -> Option<Conflict> {
        let dedupe = windows.dedupe.as_ref()?;
        if windows.engine == Engine::Spark {
            return None;
        }

        let spreads_duplicates = |name: &&String| {
            let topic = &self.pipeline.topics[self.origin(name)];
            let keeps_together =
                !topic.key.is_empty() && topic.key.iter().all(|field| dedupe.key.contains(field));
            topic.partitions > 1 && !keeps_together
        };
        let reason = match windows.from.iter().find(spreads_duplicates) {
            Some(topic) => format!("{topic} is not partitioned by {}", dedupe.key.join(", ")),
            None if windows.from.len() > 1 && windows.join.is_none() => "it reads several topics".to_owned(),
            None => return None,
        };

        Some(Conflict::new(
            step,
            "dedupe.key",
            format!("{} finds duplicates only within a partition, but {reason}", step.name),
            "read one topic whose `key` is a part of dedupe.key, or use engine: spark",
        ))
    }
}

impl Windows {
    /// Whether a repeated row changes the step's results.
    fn counts_rows(&self) -> bool {
        let ignores_duplicates = |aggregate: &Aggregate| {
            matches!(
                aggregate,
                Aggregate::Field(
                    Function::Min | Function::Max | Function::First | Function::Last | Function::Distinct,
                    _
                )
            )
        };
        self.dedupe.is_none() && !self.aggregates.values().all(ignores_duplicates)
    }

    /// Returns the fields that the step reads from its input topics, without those of the joined topic.
    fn input_fields(&self) -> Vec<&String> {
        let aggregated_fields = self.aggregates.values().filter_map(|aggregate| match aggregate {
            Aggregate::Count => None,
            Aggregate::Field(_, field) | Aggregate::Quantile { field, .. } => Some(field),
        });
        let is_not_joined = |field: &&String| {
            self.join.as_ref().is_none_or(|join| !field.trim_start_matches('/').starts_with(&join.topic))
        };
        std::iter::once(&self.time.field)
            .chain(self.by.iter().chain(aggregated_fields).filter(is_not_joined))
            .collect()
    }
}
