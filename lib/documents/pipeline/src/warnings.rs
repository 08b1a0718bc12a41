//! Finds documents that are valid but would count rows more than once.

use std::collections::BTreeSet;

use crate::expressions::{Aggregate, Function};
use crate::graph::TopicKind;
use crate::model::{LoadMode, Mode, Pipeline, Sink, Windows};

/// A valid setting that will probably not give the intended result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The path of the setting in the document.
    pub path: String,
    /// A description of how the setting would distort the pipeline's results.
    pub message: String,
    /// A suggested change to the document that avoids the problem.
    pub hint: String,
    /// The names of the affected steps.
    pub steps: Vec<String>,
}

impl Pipeline {
    /// Warns about snapshot sources whose rows are counted downstream. Every run writes the whole table to
    /// the topic again, so each row is counted once per run. Also warns about the order and partitioning of inputs.
    pub fn warnings(&self) -> Vec<Warning> {
        let snapshots = self.sources.iter().enumerate().filter(|(_, source)| source.mode == Mode::Snapshot);
        snapshots
            .filter_map(|(n, source)| {
                let affected_steps = self.steps_counting_rows(&source.to);
                (!affected_steps.is_empty()).then(|| Warning {
                    path: format!("sources[{n}].mode"),
                    message: format!(
                        "every run reads all of {}, so {} will have its rows once for each run",
                        source.name,
                        affected_steps.join(" and ")
                    ),
                    hint: "mode: incremental with a cursor, or mode: cdc, reads each change once".to_owned(),
                    steps: affected_steps.iter().map(|&step| step.to_owned()).collect(),
                })
            })
            .chain(self.time_warnings())
            .chain(self.repeated_row_warnings())
            .chain(self.missed_delete_warnings())
            .chain(self.sinks.iter().filter_map(|sink| self.lost_delete_warning(sink)))
            .collect()
    }

    /// Warns about the queries that add up rows of which their topic has several versions.
    fn repeated_row_warnings(&self) -> impl Iterator<Item = Warning> {
        let queries = self.queries.iter().filter(|query| query.counts_rows());
        let inputs = queries.flat_map(|query| query.from.values().map(move |input| (query, input)));
        inputs.filter_map(|(query, input)| {
            let origin = self.topic_origin(&input.topic)?;
            let (repeated, hint) = match origin.kind {
                _ if input.columns.is_empty() && input.time.is_none() => return None,
                TopicKind::EditedRows => {
                    ("a row again after each edit", "if its rows are edited, leave out `columns` and `time`, or read the table from a capture")
                }
                TopicKind::Snapshots => ("all rows again in each run", "read the table from a capture"),
                // With a time, another warning says so.
                TopicKind::Revisions if input.time.is_none() => {
                    ("each revision of a result", "give that step emit: final")
                }
                _ => return None,
            };
            Some(Warning {
                path: origin.path,
                message: format!("{} writes {repeated}, and {} counts all of them", origin.step, query.name),
                hint: hint.to_owned(),
                steps: vec![query.name.clone()],
            })
        })
    }

    /// Warns about the queries over a table that a cursor reads, and whose rows are edited.
    fn missed_delete_warnings(&self) -> impl Iterator<Item = Warning> {
        let inputs =
            self.queries.iter().flat_map(|query| query.from.values().map(move |input| (query, input)));
        inputs.filter(|(_, input)| self.table_source(input).is_some()).filter_map(|(query, input)| {
            let origin =
                self.topic_origin(&input.topic).filter(|origin| origin.kind == TopicKind::EditedRows)?;
            Some(Warning {
                path: origin.path,
                message: format!(
                    "the cursor of {} misses deleted rows, so {} keeps them",
                    origin.step, query.name
                ),
                hint: "mark them in a column instead, or use a capture or NiFi's snapshots".to_owned(),
                steps: vec![query.name.clone()],
            })
        })
    }

    /// Warns about a sink that cannot replace and delete the results of a query over tables.
    fn lost_delete_warning(&self, sink: &Sink) -> Option<Warning> {
        let (topics, key) = match sink {
            Sink::Lake(lake) if lake.format == crate::TableFormat::Iceberg => (&lake.from[..], &lake.key[..]),
            Sink::Lake(lake) => (&lake.from[..], &[][..]),
            Sink::Warehouse(warehouse) => {
                let lake = self.sinks.iter().find(|sink| sink.name() == warehouse.from)?;
                (warehouse.topic.as_ref().map_or(lake.topics(), std::slice::from_ref), &[][..])
            }
            Sink::Nosql(_) => return None,
        };
        let copied = self.copied_results(sink);
        topics.iter().filter(|topic| !copied.contains(topic)).find_map(|topic| {
            let origin = self.topic_origin(topic).filter(|origin| origin.kind == TopicKind::Results)?;
            let wanted = &self.topics.get(self.origin_of(topic))?.key;
            (key != wanted).then(|| Warning {
                path: origin.path,
                message: format!(
                    "{} revises and deletes its results, but {} cannot apply that",
                    origin.step,
                    sink.name()
                ),
                hint: format!(
                    "store them in a lake with format: iceberg, behind a transform with key: [{}]; or in a key-value store",
                    wanted.join(", ")
                ),
                steps: vec![sink.name().to_owned()],
            })
        })
    }

    /// Returns the steps that count a topic's rows, directly or downstream of other steps.
    fn steps_counting_rows(&self, topic: &str) -> Vec<&str> {
        let (mut visited_topics, mut steps) = (BTreeSet::from([topic]), Vec::new());
        let mut pending_topics = vec![topic];
        while let Some(topic) = pending_topics.pop() {
            let outputs = self.transforms.iter().filter(|step| step.from == topic).map(|step| &*step.to);
            pending_topics.extend(outputs.filter(|output| visited_topics.insert(output)));
            for step in self.windows.iter().filter(|step| step.from.iter().any(|from| from == topic)) {
                if step.counts_rows() && !steps.contains(&&*step.name) {
                    steps.push(&step.name);
                }
                if visited_topics.insert(&step.to) && !step.counts_rows() {
                    pending_topics.push(&step.to);
                }
            }
        }
        let loads_topic = |lake: &str, selected: Option<&String>| {
            let lake = self.sinks.iter().find(|sink| sink.name() == lake);
            lake.is_some_and(|lake| {
                selected.or(lake.topics().first()).is_some_and(|name| self.origin_of(name) == topic)
            })
        };
        steps.extend(self.sinks.iter().filter_map(|sink| match sink {
            Sink::Warehouse(sink)
                if sink.mode == LoadMode::Append && loads_topic(&sink.from, sink.topic.as_ref()) =>
            {
                Some(&*sink.name)
            }
            _ => None,
        }));
        steps
    }
}

impl Windows {
    /// Whether a duplicate row changes the step's results.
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
}

#[cfg(test)]
mod tests {
    fn warnings(source: &str, window: &str) -> Vec<String> {
        let pipeline_yaml = format!(
            "version: 1\nname: p\ndatabases: {{d: {{url: \"sqlite:d.db\"}}}}\nkafka: {{brokers: [\"127.0.0.1:9092\"]}}\n\
             topics: {{V: {{}}, P: {{}}}}\nsources: [{{name: s, from: d, table: t, to: V{source}}}]\n\
             windows: [{{name: w, from: [V], to: P, time: {{field: at, watermark: 1m}}, window: {{tumbling: 1m}}{window}}}]\n"
        );
        let pipeline = crate::parse(&pipeline_yaml).unwrap_or_else(|problems| panic!("{problems:?}"));
        pipeline.warnings().into_iter().map(|warning| warning.message).collect()
    }

    #[test]
    fn warns_about_a_snapshot_source_only_if_its_rows_are_counted() {
        let (sum_aggregate, max_aggregate) = (", aggregates: {s: sum(x)}", ", aggregates: {m: max(x)}");
        assert_eq!(
            warnings("", sum_aggregate),
            ["every run reads all of s, so w will have its rows once for each run"]
        );
        assert!(warnings(", mode: incremental, cursor: [id]", sum_aggregate).is_empty());
        assert!(warnings("", max_aggregate).is_empty());
        assert!(warnings("", &format!("{sum_aggregate}, dedupe: {{key: [id], within: 1d}}")).is_empty());
    }
}
