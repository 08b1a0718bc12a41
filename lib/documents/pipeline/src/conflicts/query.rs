//! The conflicts of a query with what its topics hold.

use super::Conflict;
use crate::clean::Rule;
use crate::graph::{Graph, TopicKind};
use crate::model::{Mode, SourceEngine};
use crate::query::{Query, QueryInput};
use crate::step::{Step, StepKind};

impl Graph<'_> {
    pub(super) fn query_conflicts(self, step: &Step, query: &Query) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for (name, input) in &query.from {
            if input.columns.is_empty()
                && let Some((reason, hint)) = self.why_columns_are_unknown(input)
            {
                let key = format!("from.{name}.columns");
                conflicts.push(Conflict::new(step, &key, format!("missing: {reason}"), hint));
            } else if let Some((message, hint)) = self.query_input_problem(query, input) {
                conflicts.push(Conflict::new(step, &format!("from.{name}"), message, hint));
            } else if input.time.is_some() {
                conflicts.extend(self.unordered_input(step, &input.topic));
            }
        }

        conflicts
    }

    fn query_input_problem(self, query: &Query, input: &QueryInput) -> Option<(String, &'static str)> {
        let name = &query.name;
        let writer = self.producer_names(&input.topic);
        match self.kind(&input.topic) {
            // Only the messages of a capture have the key of the row that they change.
            TopicKind::Changes if self.is_table(input) && !self.is_captured(&input.topic) => Some((
                format!("{name} reads columns, but the change records of {writer} have them inside the row"),
                "a query applies changes if it reads the topic of a capture, whose `rules` can clean them",
            )),
            _ if self.is_table(input) => None,
            TopicKind::Snapshots => Some((
                format!("each run of {writer} writes all rows, and {name} would take them for new ones"),
                "read the source's topic as a table: leave out `columns` and `time`",
            )),
            TopicKind::Revisions => Some((
                format!("{name} would take each revision of a result of {writer} for a new row"),
                "give that step emit: final",
            )),
            _ => None,
        }
    }

    /// Returns why the messages of an input do not tell its columns, or which rows its table has, and the remedy.
    fn why_columns_are_unknown(self, input: &QueryInput) -> Option<(&'static str, &'static str)> {
        const LIST_THEM: &str = "list them, as in columns: id bigint, amount decimal(12,2)";

        let topic = &input.topic;
        let is_of_query = matches!(self.writers(topic)[..], [Step { kind: StepKind::Query(_), .. }]);
        if is_of_query || self.is_captured(topic) || self.kind(topic) == TopicKind::Results {
            return None;
        }

        let Some(source) = self.only_source(topic) else {
            return Some(("only a source, a captured table, and a query bring their columns", LIST_THEM));
        };

        let settings = &self.pipeline.topics[topic];
        let is_nifi = source.engine == SourceEngine::Nifi;
        if source.mode == Mode::Cdc {
            return Some((
                "a source's changes are not read as a table",
                "name the table in a capture, and read its topic",
            ));
        }

        if source.clean.iter().any(|rule| matches!(rule, Rule::Jq(_))) {
            return Some(("the columns after a rule `jq` are not known", LIST_THEM));
        }

        match self.kind(topic) {
            _ if input.time.is_some() => None,
            TopicKind::Snapshots if is_nifi && settings.partitions > 1 => Some((
                "NiFi marks the end of a snapshot only in one partition",
                "remove `partitions` from the topic",
            )),
            TopicKind::EditedRows if settings.key.is_empty() => Some((
                "an edited row replaces the earlier one only in a topic with a `key`",
                "give the topic the key of the table",
            )),
            _ => None,
        }
    }
}
