//! Finds the pairs of writer and reader that cannot give right results.

mod cursor;
mod query;
mod store;
#[cfg(test)]
mod tests;
mod window;

use crate::graph::Graph;
use crate::model::{Mode, SourceEngine};
use crate::step::{Step, StepKind};

/// A setting that would give wrong results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The path of the setting to change.
    pub path: String,
    /// What would be wrong.
    pub message: String,
    /// The way that works.
    pub hint: String,
}

impl Conflict {
    fn new(step: &Step, key: &str, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { path: format!("{}.{key}", step.path), message: message.into(), hint: hint.into() }
    }
}

impl Graph<'_> {
    /// Returns all conflicts that the document alone shows.
    pub(crate) fn conflicts(self) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for step in self.pipeline.steps() {
            conflicts.extend(match step.kind {
                StepKind::Source(source) => self.source_conflicts(&step, source),
                StepKind::Capture(_) => Vec::new(),
                StepKind::Transform(transform) => self.transform_conflicts(&step, transform),
                StepKind::Windows(windows) => self.window_conflicts(&step, windows),
                StepKind::Query(query) => self.query_conflicts(&step, query),
                StepKind::Sink(sink) => self.store_conflicts(&step, sink),
            });
        }

        conflicts
    }

    /// `NiFi` cannot send a mark to each of several partitions. A reader that `has_key` needs marks only for deletes.
    fn unmarked_snapshots(self, step: &Step, topic: &str, has_key: bool) -> Option<Conflict> {
        let origin = self.origin(topic);
        let source = self.only_source(origin)?;
        let is_unmarked = source.engine == SourceEngine::Nifi
            && source.mode == Mode::Snapshot
            && self.pipeline.topics[origin].partitions > 1;
        if !is_unmarked || source.never_deleted && has_key {
            return None;
        }

        Some(Conflict {
            path: format!("topics.{origin}.partitions"),
            message: format!(
                "{} needs the end of each snapshot, which NiFi marks only in a topic with one partition",
                step.name
            ),
            hint: "use a new topic with one partition, or a new source with `engine: native`".to_owned(),
        })
    }

    /// Returns the names of the steps from which a topic's rows come.
    fn producer_names(self, topic: &str) -> String {
        let names: Vec<_> = self.producers(topic).iter().map(|step| step.name.as_str()).collect();
        names.join(" and ")
    }
}
