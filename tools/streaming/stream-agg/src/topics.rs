//! Builds the Kafka settings from the arguments or from a step of the pipeline document.

use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{Connection, Partitioner};

use crate::side_output::{SideOutput, Topic};
use crate::{Args, AtEof};

/// The topics, consumer group and transaction settings of a run on Kafka.
pub(crate) struct Topics {
    pub(crate) from: Vec<String>,
    pub(crate) to: String,
    /// The document, with `--kafka`.
    pub(crate) document: Option<pipeline::Pipeline>,
    pub(crate) partitioner: Partitioner,
    /// The topic that keeps late rows.
    pub(crate) late: String,
    pub(crate) reject: Rejects,
    pub(crate) group: String,
    pub(crate) transactional_id: String,
    /// Whether the user has set the transactional ID, so that it stays the same after a restart.
    pub(crate) has_stable_id: bool,
    pub(crate) commit_every: Duration,
    /// The maximum number of messages in a transaction.
    pub(crate) commit_rows: u64,
    pub(crate) idle_timeout: Option<Duration>,
    pub(crate) deadline: Option<Instant>,
    /// Whether the run stops at the current end offsets.
    pub(crate) until_end: bool,
    /// Whether all windows are closed at those offsets.
    pub(crate) should_flush: bool,
}

/// What is known about the messages of an input topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Content {
    /// Whether marks delimit its snapshots. Those of several writers would interleave.
    pub(crate) has_marks: bool,
    /// Whether all its rows come from sources with `mode: snapshot`.
    pub(crate) has_only_snapshots: bool,
}

/// The destination of rejected rows.
pub(crate) enum Rejects {
    /// No destination: a bad row ends the run.
    None,
    /// One topic for the rejected rows of all inputs.
    Topic(String),
    /// The topic `NAME.reject` for each input topic `NAME`.
    PerInput,
}

impl Rejects {
    pub(crate) fn topic_for(&self, topic: &str) -> Option<String> {
        match self {
            Self::None => None,
            Self::Topic(name) => Some(name.clone()),
            Self::PerInput => Some(format!("{topic}.reject")),
        }
    }
}

impl Topics {
    pub(crate) fn content(&self, topic: &str) -> Content {
        let Some(graph) = self.document.as_ref().map(pipeline::Pipeline::graph) else {
            return Content { has_marks: true, has_only_snapshots: false };
        };
        Content {
            has_marks: graph.has_marks(topic) || graph.producers(topic).is_empty(),
            has_only_snapshots: graph.has_only_snapshots(topic),
        }
    }

    /// Returns the Kafka settings and the connection, or `None` if the run uses files.
    pub(crate) fn from_args(args: &Args) -> cli::Result<Option<(Self, Connection)>> {
        let usage_error = |reason: &str| Error::invalid("reading arguments", reason);
        let document = match (&args.pipeline, args.kafka) {
            (Some(file), true) => Some(pipeline_options::read(file)?),
            _ => None,
        };
        let step = document.iter().flat_map(|document| &document.windows);
        let step = step.into_iter().find(|step| Some(&step.name) == args.step.as_ref());
        let topic_name = |output: &Option<SideOutput>| match output {
            Some(SideOutput::Topic(name)) => Ok(Some(name.clone())),
            Some(SideOutput::File(path)) => Err(usage_error(&format!(
                "{} is a file; topics can only be combined with topics",
                path.display()
            ))),
            None => Ok(None),
        };

        let (from, to) = match step {
            Some(step) => (step.from.clone(), Some(step.to.clone())),
            None => (
                args.from.iter().map(|Topic(name)| name.clone()).collect(),
                args.to.as_ref().map(|Topic(name)| name.clone()),
            ),
        };
        let Some(to) = to.filter(|_: &String| !Vec::is_empty(&from)) else {
            let side_outputs = [&args.late, &args.reject];
            if side_outputs.iter().any(|output| matches!(output, Some(SideOutput::Topic(_)))) {
                return Err(usage_error("a topic for rejected rows needs --from and --to"));
            }
            if args.registry.is_given() || args.encoding.is_given() {
                return Err(usage_error("a schema registry is for topics: --from and --to, or --kafka"));
            }
            return Ok(None);
        };

        if args.row_input.is_given() {
            return Err(usage_error("the options for CSV and Parquet are for reading a file"));
        }

        let step_group =
            document.as_ref().zip(step).map(|(document, step)| format!("{}.{}", document.name, step.name));
        let group = args.group.clone().or(step_group).ok_or_else(|| usage_error("--from needs a --group"))?;
        let step_late_topic = document.as_ref().zip(step).map(|(document, step)| document.late_topic(step));
        let late = topic_name(&args.late)?.or(step_late_topic).unwrap_or_else(|| format!("{group}.late"));

        // The default ID is unique to this process. An ID that survives a restart needs `--txn-id`.
        let unique_id = || {
            format!(
                "{group}.{}.{}",
                std::process::id(),
                files::sha256_hex(format!("{:?}", std::time::SystemTime::now()).as_bytes())
                    .get(..8)
                    .unwrap_or_default()
            )
        };

        let connection =
            args.brokers.connection(document.as_ref().and_then(|document| document.kafka.as_ref()))?;
        let connection =
            connection.set_default("transaction.timeout.ms", "15000").context("reading arguments")?;
        let topics = Self {
            partitioner: (document.as_ref().and_then(|document| document.topics.get(&to)))
                .and_then(kafka_options::partitioner)
                .unwrap_or(Partitioner::Murmur2),
            late,
            reject: match topic_name(&args.reject)? {
                Some(name) => Rejects::Topic(name),
                None if args.kafka => Rejects::PerInput,
                None => Rejects::None,
            },
            has_stable_id: args.transactional_id.is_some(),
            transactional_id: args.transactional_id.clone().unwrap_or_else(unique_id),
            commit_every: *args.commit_every,
            commit_rows: args.commit_rows,
            idle_timeout: args
                .idle
                .map(|span| Duration::from_millis(span.ms))
                .or_else(|| step.and_then(|step| step.time.idle).map(|span| Duration::from_millis(span.ms))),
            deadline: args.brokers.deadline(),
            until_end: args.until.is_some(),
            should_flush: args.at_eof == Some(AtEof::Flush) && args.until.is_some(),
            from,
            to,
            group,
            document,
        };
        Ok(Some((topics, connection)))
    }
}
