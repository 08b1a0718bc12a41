//! The states of a document's captures and sources, which know the tables and their topics.

use std::collections::{BTreeMap, BTreeSet};

use capture_stream::{State, Stream, TableState};
use kafka::Connection;
use pipeline::{Capture, Pipeline, Sink};

pub(crate) struct CapturedStep {
    pub(crate) capture: Capture,
    /// The name under which it first ran.
    pub(crate) first_name: String,
    pub(crate) state: State,
}

impl CapturedStep {
    /// Returns the tables that have a topic under the capture's present prefix.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (&String, &TableState)> {
        let prefix = self.capture.prefix.as_deref().unwrap_or_default();
        self.state.tables.iter().filter(move |(name, table)| {
            let hash = &files::sha256_hex(name.as_bytes())[..8];
            table.topic.strip_prefix(prefix).is_some_and(|rest| rest == *name || rest.ends_with(hash))
        })
    }

    pub(crate) fn topics(&self) -> BTreeSet<String> {
        self.tables().map(|(_, table)| table.topic.clone()).collect()
    }
}

/// The entries of `captures`, by name.
pub(crate) struct Captured(pub(crate) BTreeMap<String, CapturedStep>);

impl Captured {
    pub(crate) fn read(pipeline: &Pipeline, connection: &Connection) -> cli::Result<Self> {
        let mut steps = BTreeMap::new();
        for capture in &pipeline.captures {
            let stream = Stream::new(pipeline, capture, connection.clone())?;
            let step = CapturedStep {
                capture: capture.clone(),
                state: stream.read_state()?,
                first_name: stream.first_name,
            };
            steps.insert(capture.name.clone(), step);
        }

        Ok(Self(steps))
    }

    /// Returns the topics that the captures write, or have last written.
    pub(crate) fn live_topics(&self) -> BTreeSet<String> {
        let tables = self.0.values().flat_map(|step| step.state.tables.values());
        tables.filter(|table| !table.is_left_over).map(|table| table.topic.clone()).collect()
    }

    /// Returns the topics of which a sink has tables.
    pub(crate) fn copied_topics(&self, pipeline: &Pipeline, sink: &Sink) -> BTreeSet<String> {
        let capture = match sink {
            Sink::Warehouse(warehouse) => {
                pipeline.lake(&warehouse.from).and_then(|lake| lake.capture.as_deref())
            }
            _ => None,
        };
        match capture.or(sink.capture()) {
            Some(capture) => self.0.get(capture).map_or_default(CapturedStep::topics),
            None => {
                pipeline.step(sink.name()).map_or_default(|step| step.inputs.into_iter().cloned().collect())
            }
        }
    }
}
