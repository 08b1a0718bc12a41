//! The entries of the state topic, and their reader.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use fault::FaultKind;
use fault::{Context, Error};
use kafka::{Consumer, Event, Isolation, TopicPartition};
use serde::{Deserialize, Serialize};
use streaming_records::{Checkpoint, LogPosition};

use crate::{Comparison, Position, Stream, TableState, VerifierState};

/// The version of the entries, and of a copy's state.
pub(crate) const FORMAT_VERSION: u32 = 1;

/// The start of the key of each kind of entry. Other messages are ignored.
const KINDS: [&str; 11] = [
    "waiting",
    "source",
    "table",
    "sink",
    "request",
    "failure",
    "verifier",
    "comparison",
    "checkpoint",
    "overlap",
    "keys",
];

/// Returns the time in milliseconds since 1970.
pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok()).unwrap_or_default()
}

/// The last sign of progress of a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Its time, in milliseconds since 1970.
    pub at_ms: u64,
    /// Whether it was the end of a scheduled run.
    pub is_finished: bool,
}

/// Something that a person should know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// What is wrong.
    pub message: String,
    /// What to do; `None` if a new snapshot is all that it takes.
    pub fix: Option<String>,
    /// Since when it has lasted, if it may pass by itself.
    pub transient_since_ms: Option<u64>,
}

impl Problem {
    /// Describes a problem that lasts until a person acts.
    pub fn new(message: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { message: message.into(), fix: Some(fix.into()), transient_since_ms: None }
    }

    /// Converts it to the error of the operation `context`.
    pub fn to_error(&self, context: &str) -> Error {
        Error::invalid(context, &self.message).hint(self.fix.clone().unwrap_or_default())
    }

    /// Describes an error, which may continue an `earlier` problem.
    pub fn from_error(error: &Error, earlier: Option<&Self>) -> Self {
        let since = earlier.and_then(|problem| problem.transient_since_ms).unwrap_or_else(now_ms);
        Self {
            message: error.to_string(),
            fix: Some(error.hint_text().unwrap_or("remove the cause; the step retries by itself").to_owned()),
            transient_since_ms: if error.kind() == FaultKind::Unavailable { Some(since) } else { None },
        }
    }
}

/// The progress of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceState {
    /// Its last sign of progress.
    pub heartbeat: Heartbeat,
    /// Its position in the database's log.
    pub log: Option<LogPosition>,
    /// The size of the log that its slot retains.
    pub retained_bytes: Option<u64>,
    /// The time since which its server gets no changes, and the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standstill: Option<(u64, String)>,
    /// The position of each topic's last message.
    pub positions: BTreeMap<String, Position>,
    /// The tables that the document hides in whole or in part, by which it recognizes them under another name.
    pub hidden: Vec<HiddenTable>,
}

/// A table that is excluded, or whose rules hide something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenTable {
    /// The exclusion with its `!`, or the name in `rules`.
    pub entry: String,
    /// The name that the table had when the entry matched it.
    pub name: String,
    /// A hash of the relation's ID.
    pub id: String,
}

/// The new columns of a table that wait for a person's approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitingColumns {
    /// Their names.
    pub names: Vec<String>,
    /// The ID of the last request before they were found. Only a later one approves them.
    pub request: u64,
}

/// The progress of a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SinkState {
    /// Its last sign of progress.
    pub heartbeat: Heartbeat,
    /// Its copies, by topic.
    pub copies: BTreeMap<String, CopyStatus>,
}

/// What a sink reports about a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyStatus {
    /// The ID of the snapshot that it has; 0 if there is none.
    pub snapshot: u64,
    /// The ID of a snapshot of which, or after which, messages are missing. This asks the source for another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<u64>,
    /// The reason why it is stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The number of rows that were rejected since that snapshot started.
    pub rejected: u64,
    /// The offset after the last message that it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
}

/// A message of the state topic. It replaces the earlier ones of its kind and name.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// The progress of the source.
    Source(Box<SourceState>),
    /// A table, by its name; `None` forgets it.
    Table(String, Option<Box<TableState>>),
    /// The progress of a sink, by its name.
    Sink(String, SinkState),
    /// A person's request for the snapshot of a table, with its ID.
    Request(String, u64),
    /// The error that has ended a step, with its time.
    Failure(String, u64, Problem),
    /// The progress of the step that compares the copies.
    Verifier(VerifierState),
    /// The comparison of a copy, by its sink and table; `None` forgets it.
    Comparison(String, String, Option<Box<Comparison>>),
    /// The position of an entry of `sources`, without the rows of its overlap, and the number of their parts.
    Checkpoint(Box<Checkpoint>, usize),
    /// A part of those rows, by its number; an empty one is removed.
    Overlap(usize, Vec<(i64, String)>),
    /// A part of the keys that a `dedupe` rule has seen, by its name; an empty one is removed.
    Keys(String, String),
    /// The columns of a table that wait for approval; `None` if there are none.
    Waiting(String, Option<WaitingColumns>),
}

/// A value with the version of its format.
#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    version: u32,
    value: T,
}

pub(crate) fn encode(value: &impl Serialize) -> fault::Result<String> {
    serde_json::to_string(&Versioned { version: FORMAT_VERSION, value }).invalid("writing the state")
}

pub(crate) fn decode<T: serde::de::DeserializeOwned>(json: &[u8], context: &str) -> fault::Result<T> {
    let Versioned { version, value: serde::de::IgnoredAny } =
        serde_json::from_slice(json).invalid(context)?;
    if version > FORMAT_VERSION {
        return Err(Error::invalid(context, format!("written by a newer release (version {version})"))
            .hint("use the newer release"));
    }
    serde_json::from_slice(json).map(|Versioned { value, .. }| value).invalid(context)
}

impl Entry {
    pub(crate) fn key(&self) -> String {
        match self {
            Self::Source(_) => "source/".to_owned(),
            Self::Table(name, _) => format!("table/{name}"),
            Self::Sink(name, _) => format!("sink/{name}"),
            Self::Request(name, _) => format!("request/{name}"),
            Self::Failure(name, ..) => format!("failure/{name}"),
            Self::Verifier(_) => "verifier/".to_owned(),
            Self::Comparison(sink, table, _) => format!("comparison/{sink}/{table}"),
            Self::Checkpoint(..) => "checkpoint/".to_owned(),
            Self::Overlap(number, _) => format!("overlap/{number}"),
            Self::Keys(name, _) => format!("keys/{name}"),
            Self::Waiting(name, _) => format!("waiting/{name}"),
        }
    }

    pub(crate) fn is_removal(&self) -> bool {
        match self {
            Self::Table(_, None) | Self::Comparison(.., None) | Self::Waiting(_, None) => true,
            Self::Overlap(_, rows) => rows.is_empty(),
            Self::Keys(_, text) => text.is_empty(),
            _ => false,
        }
    }
}

/// The latest entries of the state topic.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The progress of the source.
    pub source: SourceState,
    /// The tables, by name.
    pub tables: BTreeMap<String, TableState>,
    /// The sinks, by name.
    pub sinks: BTreeMap<String, SinkState>,
    /// The ID of the last request for each table.
    pub requests: BTreeMap<String, u64>,
    /// The time and the error of each step's last failure.
    pub failures: BTreeMap<String, (u64, Problem)>,
    /// The progress of the step that compares the copies.
    pub verifier: VerifierState,
    /// The comparisons, by sink and table.
    pub comparisons: BTreeMap<(String, String), Comparison>,
    /// The position of an entry of `sources`, and the number of the parts of its overlap.
    pub checkpoint: Option<(Checkpoint, usize)>,
    /// Those parts, by their numbers.
    pub overlap: BTreeMap<usize, Vec<(i64, String)>>,
    /// The parts of the keys of `dedupe`, by their names.
    pub keys: BTreeMap<String, String>,
    /// The columns that wait for approval, by table.
    pub waiting: BTreeMap<String, WaitingColumns>,
}

impl State {
    /// Returns the error that has ended the last run of the source `step`, unless a retry may end it.
    pub fn lasting_failure(&self, step: &str) -> Option<&Problem> {
        let (failed_at_ms, problem) = self.failures.get(step)?;
        let is_current = *failed_at_ms >= self.source.heartbeat.at_ms;
        if !is_current || problem.transient_since_ms.is_some() {
            return None;
        }
        Some(problem)
    }

    /// Takes an entry in place of the earlier one of its kind and name.
    pub fn insert(&mut self, entry: Entry) {
        match entry {
            Entry::Source(source) => self.source = *source,
            Entry::Table(name, Some(table)) => _ = self.tables.insert(name, *table),
            Entry::Table(name, None) => _ = self.tables.remove(&name),
            Entry::Sink(name, sink) => _ = self.sinks.insert(name, sink),
            Entry::Request(name, id) => _ = self.requests.insert(name, id),
            Entry::Failure(name, at_ms, problem) => _ = self.failures.insert(name, (at_ms, problem)),
            Entry::Verifier(verifier) => self.verifier = verifier,
            Entry::Comparison(sink, table, Some(comparison)) => {
                _ = self.comparisons.insert((sink, table), *comparison);
            }
            Entry::Comparison(sink, table, None) => _ = self.comparisons.remove(&(sink, table)),
            Entry::Checkpoint(checkpoint, parts) => self.checkpoint = Some((*checkpoint, parts)),
            Entry::Overlap(number, rows) => _ = self.overlap.insert(number, rows),
            Entry::Keys(name, text) => _ = self.keys.insert(name, text),
            Entry::Waiting(name, Some(columns)) => _ = self.waiting.insert(name, columns),
            Entry::Waiting(name, None) => _ = self.waiting.remove(&name),
        }
    }

    fn apply(&mut self, key: &str, value: Option<&[u8]>, context: &str) -> fault::Result<()> {
        match (key.split_once('/'), value) {
            (Some(("table", name)), None) => _ = self.tables.remove(name),
            (Some(("comparison", name)), None) => {
                self.comparisons.retain(|(sink, table), _| format!("{sink}/{table}") != name);
            }
            (Some(("overlap", number)), None) => self.overlap.retain(|part, _| part.to_string() != number),
            (Some(("keys", name)), None) => _ = self.keys.remove(name),
            (Some(("waiting", name)), None) => _ = self.waiting.remove(name),
            (Some((kind, _)), Some(json)) if KINDS.contains(&kind) => self.insert(decode(json, context)?),
            _ => {}
        }

        Ok(())
    }
}

/// Follows the state topic.
pub struct StateReader {
    consumer: Consumer,
    context: String,
    /// The state as of the last read.
    pub state: State,
}

impl StateReader {
    /// Reads all that is committed. Returns `None` if there is no state topic yet.
    ///
    /// # Errors
    /// Fails if the brokers are unavailable, or an entry cannot be read.
    pub fn open(stream: &Stream) -> fault::Result<Option<Self>> {
        let partitions = [TopicPartition::new(&stream.state_topic(), 0)];
        let context = format!("reading topic {}", partitions[0].topic);
        match stream.cluster.wait_for_topic(&partitions[0].topic) {
            Err(kafka::Error::NoSuchTopic(_)) => return Ok(None),
            result => result.context(&context)?,
        };

        let start = stream.cluster.start_offsets(&partitions).context(&context)?;
        let end = stream.cluster.settled_end_offsets(&partitions).context(&context)?;
        let consumer =
            Consumer::assigned(&stream.connection, None, Isolation::Committed, &start).context(&context)?;
        let mut reader = Self { consumer, context, state: State::default() };
        reader.read_until(
            if start == end { 0 } else { end[&partitions[0]] },
            stream.connection.request_timeout(),
        )?;
        Ok(Some(reader))
    }

    /// Takes the entries that have arrived.
    ///
    /// # Errors
    /// Fails if the topic was deleted, or an entry cannot be read.
    pub fn refresh(&mut self) -> fault::Result<()> {
        self.read_until(0, Duration::ZERO)
    }

    /// Reads at least up to the offset `end`, and then what else has arrived. Fails if no message comes for `timeout`
    /// before that offset.
    fn read_until(&mut self, end: i64, timeout: Duration) -> fault::Result<()> {
        let mut latest = BTreeMap::new();
        let mut next_offset = 0;
        let mut received_at = Instant::now();
        loop {
            let wait = Duration::from_millis(if next_offset < end { 50 } else { 0 });
            match self.consumer.poll(wait).context(&self.context)? {
                Event::Message(message) => {
                    next_offset = message.offset() + 1;
                    received_at = Instant::now();
                    latest.insert(
                        message.key().unwrap_or_default().to_vec(),
                        message.value().map(<[u8]>::to_vec),
                    );
                }
                Event::PartitionEof(_, offset) => next_offset = offset,
                _ if next_offset >= end => break,
                _ if received_at.elapsed() > timeout => {
                    return Err(self.consumer.explain(kafka::Error::Timeout)).context(&self.context);
                }
                _ => {}
            }
        }

        for (key, value) in &latest {
            self.state.apply(&String::from_utf8_lossy(key), value.as_deref(), &self.context)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_newer_entry_and_ignores_a_foreign_one() {
        let mut state = State::default();
        state
            .apply("request/t", Some(br#"{"version":1,"value":{"request":["t",7]},"later":0}"#), "")
            .unwrap();
        state.apply("", Some(b"just a test"), "").unwrap();
        let error = state.apply("request/t", Some(br#"{"version":2,"value":8}"#), "").unwrap_err();
        assert!(error.to_string().contains("newer release"));
        assert_eq!(state.requests["t"], 7);
    }
}
