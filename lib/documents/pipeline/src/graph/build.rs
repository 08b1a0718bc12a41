//! Builds the graph. Each step is visited once, after all writers of its inputs.

use std::collections::BTreeMap;

use super::{Edges, Node, Storage, TopicKind};
use crate::clean::Rule;
use crate::model::{Emit, Mode, Pipeline, Source, SourceEngine, ValueFormat, Windows};
use crate::query::{Query, QueryEmit};
use crate::row_change;
use crate::step::{Step, StepId, StepKind};
use crate::transform::Transform;

/// What one step writes to its topic.
struct Output {
    kind: TopicKind,
    storage: Storage,
    has_marks: bool,
}

impl Output {
    fn events() -> Self {
        Self { kind: TopicKind::Events, storage: Storage::Append, has_marks: false }
    }

    fn results(kind: TopicKind, key: Vec<String>) -> Self {
        Self { kind, storage: Storage::ByKey(key), has_marks: false }
    }

    /// Returns the output after these cleaning rules. It changes only if they take the rows out of change records: the
    /// result is events if the rules also read the operation, and edited rows otherwise.
    fn after_rules(self, rules: &[Rule]) -> Self {
        if self.kind != TopicKind::Changes || !row_change::unnests(rules) {
            self
        } else if row_change::reads_operation(rules) {
            Self::events()
        } else {
            Self { kind: TopicKind::EditedRows, ..self }
        }
    }
}

impl TopicKind {
    /// Ranks the kinds by what they demand of a reader. A topic with several writers has the highest.
    fn demand(self) -> u8 {
        match self {
            Self::Events => 0,
            Self::EditedRows => 1,
            Self::Snapshots => 2,
            Self::Revisions => 3,
            Self::Results => 4,
            Self::Changes => 5,
        }
    }
}

impl Edges {
    pub(crate) fn new(pipeline: &Pipeline) -> Self {
        let steps = pipeline.steps();
        let mut edges = Self::default();
        for step in &steps {
            for topic in &step.inputs {
                let readers = &mut edges.node(topic).readers;
                if readers.last() != Some(&step.id) {
                    readers.push(step.id);
                }
            }
            if let Some(topic) = step.output {
                edges.node(topic).writers.push(step.id);
            }
        }

        for topic in pipeline.topics.keys() {
            edges.add_capture(pipeline, topic);
        }

        edges.visit_in_order(pipeline, &steps);
        edges
    }

    fn node(&mut self, topic: &str) -> &mut Node {
        let new_node = || Node { origin: topic.to_owned(), ..Node::default() };
        self.nodes.entry(topic.to_owned()).or_insert_with(new_node)
    }

    /// Makes a capture the producer of a topic, if no step writes the topic and the capture has its table.
    fn add_capture(&mut self, pipeline: &Pipeline, topic: &str) {
        let node = self.node(topic);
        if !node.writers.is_empty() {
            return;
        }

        if let Some(index) = pipeline.capture_index(topic) {
            node.producers.push(StepId::Capture(index));
            node.kind = TopicKind::Changes;
            node.storage = Storage::ByKey(Vec::new());
            node.has_marks = true;
        }
    }

    /// Adds the output of each step to its topic, in topological order. The steps that are never reached are blocked.
    fn visit_in_order(&mut self, pipeline: &Pipeline, steps: &[Step]) {
        // For each step, the number of writers of its inputs that have not been visited yet.
        let mut waiting: BTreeMap<StepId, usize> = steps.iter().map(|step| (step.id, 0)).collect();
        for node in self.nodes.values() {
            for reader in &node.readers {
                *waiting.entry(*reader).or_default() += node.writers.len();
            }
        }

        let mut ready: Vec<_> = waiting.extract_if(.., |_, count| *count == 0).map(|(id, _)| id).collect();
        while let Some(id) = ready.pop() {
            let step = pipeline.step_at(id);
            let Some(topic) = step.output else { continue };
            self.add_writer(pipeline, &step, topic);

            for reader in &self.nodes[topic].readers {
                let count = waiting.entry(*reader).or_default();
                *count -= 1;
                if *count == 0 {
                    waiting.remove(reader);
                    ready.push(*reader);
                }
            }
        }

        self.blocked = waiting.into_keys().collect();
    }

    fn add_writer(&mut self, pipeline: &Pipeline, step: &Step, topic: &str) {
        let mut producers = vec![step.id];
        let mut origin = topic.to_owned();
        let output = match step.kind {
            StepKind::Source(source) => source_output(pipeline, source),
            StepKind::Windows(windows) => window_output(windows),
            StepKind::Query(query) => self.query_output(pipeline, query),
            StepKind::Transform(transform) => {
                let input = &self.nodes[&transform.from];
                producers.clone_from(&input.producers);
                origin.clone_from(&input.origin);
                transform_output(input, transform)
            }
            StepKind::Capture(_) | StepKind::Sink(_) => return,
        };

        let node = self.node(topic);
        node.producers.append(&mut producers);
        node.producers.sort_unstable();
        node.producers.dedup();
        node.has_marks = output.has_marks && node.writers.len() == 1;
        if origin != topic {
            node.origin = origin;
        }

        if output.kind.demand() >= node.kind.demand() {
            node.kind = output.kind;
            node.storage = output.storage;
        }
    }

    fn query_output(&self, pipeline: &Pipeline, query: &Query) -> Output {
        let key = topic_key(pipeline, &query.to);
        if query.from.values().any(|input| self.nodes[&input.topic].is_table(pipeline, input)) {
            return Output::results(TopicKind::Results, key);
        }
        match query.emit {
            QueryEmit::Update => Output::results(TopicKind::Revisions, key),
            QueryEmit::Final => Output::events(),
        }
    }
}

fn topic_key(pipeline: &Pipeline, topic: &str) -> Vec<String> {
    pipeline.topics.get(topic).map_or_default(|topic| topic.key.clone())
}

fn source_output(pipeline: &Pipeline, source: &Source) -> Output {
    let topic_key = topic_key(pipeline, &source.to);
    let has_key_cursor = source.may_have_key_cursor() && (topic_key.is_empty() || topic_key == source.cursor);

    // A topic's `key` need not identify a row: it may only choose the partition. So the table's own key is preferred,
    // which db-capture names in its messages if they are JSON.
    let is_json = pipeline.topics.get(&source.to).is_none_or(|topic| topic.format == ValueFormat::Json);
    let names_key = source.engine == SourceEngine::Native && is_json;
    let by_key = Storage::ByKey(if names_key { Vec::new() } else { topic_key });

    let (kind, storage) = match source.mode {
        Mode::Snapshot => (TopicKind::Snapshots, Storage::Replace),
        Mode::Cdc => (TopicKind::Changes, by_key),
        Mode::Incremental if source.never_edited || has_key_cursor => (TopicKind::Events, Storage::Append),
        Mode::Incremental => (TopicKind::EditedRows, by_key),
    };
    Output { kind, storage, has_marks: true }.after_rules(&source.clean)
}

fn window_output(step: &Windows) -> Output {
    if step.emit != Emit::Final && step.time.lateness.ms > 0 {
        Output::results(TopicKind::Revisions, step.result_key())
    } else {
        Output::events()
    }
}

fn transform_output(input: &Node, step: &Transform) -> Output {
    let storage = match &input.storage {
        Storage::ByKey(key) => Storage::ByKey(key.iter().map(|name| renamed(name, &step.clean)).collect()),
        storage => storage.clone(),
    };
    Output { kind: input.kind, storage, has_marks: input.has_marks }.after_rules(&step.clean)
}

/// Returns the name that a column has after these rules.
fn renamed(column: &str, rules: &[Rule]) -> String {
    let mut name = column;
    for rule in rules {
        let Rule::Rename(pairs) = rule else { continue };
        let pair =
            pairs.iter().find(|(from, _)| from.nested_names().is_empty() && from.top_level_name() == name);
        if let Some((_, to)) = pair {
            name = to.top_level_name();
        }
    }
    name.to_owned()
}
