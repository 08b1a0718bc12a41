//! The steps and topics of a document as a graph: who writes and reads each topic, and what it holds.
//!
//! [`Edges`] is built once, when the document is parsed. Checks and commands read it through [`Graph`].

mod build;

use std::collections::BTreeMap;

use crate::model::{Pipeline, Source};
use crate::query::{Query, QueryInput};
use crate::step::{Step, StepId, StepKind};

/// The meaning of a topic's messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopicKind {
    /// Each is a row of its own.
    #[default]
    Events,
    /// Rows of a table. An edited one comes again, and a deleted one leaves no trace.
    EditedRows,
    /// All rows of a table, again and again.
    Snapshots,
    /// Results, each of which replaces the last one with its key.
    Revisions,
    /// Like `Revisions`, and with a tombstone for a result that is gone.
    Results,
    /// Change records.
    Changes,
}

/// The way in which a store takes the messages of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Storage {
    /// Each row is added.
    #[default]
    Append,
    /// Each snapshot replaces all rows.
    Replace,
    /// A row replaces the one with the same values in these columns. An empty list means that the messages
    /// name the key columns themselves.
    ByKey(Vec<String>),
}

/// What is known about one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Node {
    writers: Vec<StepId>,
    readers: Vec<StepId>,
    /// The topic whose order of rows this one has: itself, or the input of the transforms that lead to it.
    origin: String,
    /// The steps from which its rows come, without the transforms in between.
    producers: Vec<StepId>,
    kind: TopicKind,
    storage: Storage,
    /// Whether it has the rows of only one table, so that a snapshot in it stands for all its rows.
    has_marks: bool,
}

/// The topics of a document, with their steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Edges {
    nodes: BTreeMap<String, Node>,
    /// The steps that read their own output, directly or through other steps, and the steps downstream of those.
    blocked: Vec<StepId>,
}

/// A document's graph. A topic that it does not know holds the events of another program.
#[derive(Clone, Copy, Debug)]
pub struct Graph<'a> {
    pub(crate) pipeline: &'a Pipeline,
    edges: &'a Edges,
}

impl Pipeline {
    /// Returns the graph of its steps and topics.
    pub fn graph(&self) -> Graph<'_> {
        Graph { pipeline: self, edges: &self.edges }
    }
}

impl<'a> Graph<'a> {
    fn node(self, topic: &str) -> Option<&'a Node> {
        self.edges.nodes.get(topic)
    }

    fn steps(self, ids: &[StepId]) -> Vec<Step<'a>> {
        ids.iter().map(|id| self.pipeline.step_at(*id)).collect()
    }

    /// Returns what a topic holds.
    pub fn kind(self, topic: &str) -> TopicKind {
        self.node(topic).map_or_default(|node| node.kind)
    }

    /// Returns how a store takes a topic, unless the sink has a `key` of its own.
    pub fn storage(self, topic: &str) -> Storage {
        self.node(topic).map_or_default(|node| node.storage.clone())
    }

    /// Whether a topic has the rows of one table, so that a snapshot in it stands for all its rows.
    pub fn has_marks(self, topic: &str) -> bool {
        self.node(topic).is_some_and(|node| node.has_marks)
    }

    /// Returns the steps that name a topic as their output.
    pub fn writers(self, topic: &str) -> Vec<Step<'a>> {
        self.node(topic).map_or_default(|node| self.steps(&node.writers))
    }

    /// Returns the steps that name a topic as their input.
    pub fn readers(self, topic: &str) -> Vec<Step<'a>> {
        self.node(topic).map_or_default(|node| self.steps(&node.readers))
    }

    /// Returns the steps from which a topic's rows come, also through transforms. A capture is among them if it names
    /// the table.
    pub fn producers(self, topic: &str) -> Vec<Step<'a>> {
        self.node(topic).map_or_default(|node| self.steps(&node.producers))
    }

    /// Returns the steps that get a topic's rows, also through transforms, each with the topic that it reads.
    pub fn consumers(self, topic: &'a str) -> Vec<(Step<'a>, &'a str)> {
        let mut consumers = Vec::new();
        let mut topics = vec![topic];
        let mut next = 0;
        while let Some(topic) = topics.get(next).copied() {
            next += 1;
            for reader in self.readers(topic) {
                match reader.kind {
                    StepKind::Transform(transform) if topics.contains(&&*transform.to) => {}
                    StepKind::Transform(transform) => topics.push(&transform.to),
                    _ => consumers.push((reader, topic)),
                }
            }
        }

        consumers
    }

    /// Returns the topic whose order of rows this one has: itself, or the input of the transforms that lead to it.
    pub fn origin(self, topic: &'a str) -> &'a str {
        self.node(topic).map_or(topic, |node| &node.origin)
    }

    /// Whether a capture writes a topic itself.
    pub fn is_captured(self, topic: &str) -> bool {
        self.node(topic).is_some_and(Node::is_captured)
    }

    /// Returns the source of a topic that has no other writer.
    pub fn only_source(self, topic: &str) -> Option<&'a Source> {
        self.node(topic)?.only_source(self.pipeline)
    }

    /// Returns the source whose table an input is: a topic of its own, read without `columns` and `time`.
    pub fn table_source(self, input: &QueryInput) -> Option<&'a Source> {
        if input.is_described() { None } else { self.only_source(&input.topic) }
    }

    /// Whether all rows of a topic come from sources with `mode: snapshot`.
    pub fn has_only_snapshots(self, topic: &str) -> bool {
        let is_snapshot = |step: &Step| matches!(step.kind, StepKind::Source(source) if source.mode == crate::Mode::Snapshot);
        let producers = self.producers(topic);
        !producers.is_empty() && producers.iter().all(is_snapshot)
    }

    /// Whether a query reads an input as a table, whose rows change or vanish.
    pub fn is_table(self, input: &QueryInput) -> bool {
        self.node(&input.topic).is_some_and(|node| node.is_table(self.pipeline, input))
    }

    /// Whether a query runs on whole tables instead of streams.
    pub fn reads_tables(self, query: &Query) -> bool {
        query.from.values().any(|input| self.is_table(input))
    }

    /// Whether a query reads a topic.
    pub fn is_queried(self, topic: &str) -> bool {
        self.readers(topic).iter().any(|reader| matches!(reader.kind, StepKind::Query(_)))
    }

    /// Whether a query takes the columns of a topic from its messages.
    pub fn needs_column_headers(self, topic: &str) -> bool {
        self.readers(topic).iter().any(|reader| match reader.kind {
            StepKind::Query(query) => {
                query.from.values().any(|input| input.topic == topic && input.columns.is_empty())
            }
            _ => false,
        })
    }

    /// Whether every step that gets a topic's rows would replace them by a further snapshot, and not count them again.
    pub fn can_repeat_snapshot(self, topic: &'a str) -> bool {
        let replaces = |(reader, input_topic): &(Step, &str)| match reader.kind {
            StepKind::Sink(_) => self.has_marks(input_topic),
            StepKind::Query(query) => {
                query.from.values().all(|input| input.topic != *input_topic || self.is_table(input))
            }
            _ => false,
        };
        self.has_marks(topic) && self.consumers(topic).iter().all(replaces)
    }

    /// Returns the steps that can never run, since a cycle is before them.
    pub(crate) fn blocked_steps(self) -> Vec<Step<'a>> {
        self.steps(&self.edges.blocked)
    }
}

impl Node {
    fn is_captured(&self) -> bool {
        self.writers.is_empty() && matches!(self.producers[..], [StepId::Capture(_)])
    }

    fn only_source<'a>(&self, pipeline: &'a Pipeline) -> Option<&'a Source> {
        match self.writers[..] {
            [StepId::Source(index)] => Some(&pipeline.sources[index]),
            _ => None,
        }
    }

    fn is_table(&self, pipeline: &Pipeline, input: &QueryInput) -> bool {
        match self.kind {
            TopicKind::Changes => !input.reads_change_records(),
            TopicKind::Results => true,
            TopicKind::Revisions => !input.is_described(),
            TopicKind::Events | TopicKind::EditedRows | TopicKind::Snapshots => {
                !input.is_described() && self.only_source(pipeline).is_some()
            }
        }
    }
}
