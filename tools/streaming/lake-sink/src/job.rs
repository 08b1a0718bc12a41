//! Builds the validated job from the arguments or from a step of the pipeline document.

use std::fmt;
use std::str::FromStr;

use cli::{Context, Error};
use lake::Schema;
use lake_options::Location;
use pipeline::{Kafka, Partition, PartitionSource, Pipeline, Roll, Sink, Span, Storage, TopicKind};
use streaming_records::SourceColumns;

use crate::Args;

/// The validated settings of a run.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) location: Location,
    /// The key columns that the user has given.
    key: Vec<String>,
    /// Whether change records are stored as rows.
    pub(crate) keeps_changes: bool,
    pub(crate) partition_dirs: Vec<Partition>,
    pub(crate) roll: Roll,
    pub(crate) retain: Option<Span>,
    pub(crate) expire_rows: Option<Span>,
    /// The topic of all rows; `None` if each message names its own.
    pub(crate) topic: Option<String>,
    pub(crate) topics: Vec<String>,
    pub(crate) kafka: Option<Kafka>,
    pub(crate) schema: Option<Schema>,
    /// The document and the step, if the run has them.
    pub(crate) step: Option<(Pipeline, Sink)>,
    pub(crate) accepts_gaps: bool,
}

/// How a table takes the messages of its topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicPlan {
    /// The key columns; empty if the table or the messages decide, or there are none.
    pub(crate) key: Vec<String>,
    pub(crate) kind: TopicKind,
    /// Whether rows replace each other, even if `key` is empty.
    pub(crate) is_keyed: bool,
    /// Whether a snapshot in the topic replaces the table.
    pub(crate) has_marks: bool,
    /// Whether the topic has nothing but snapshots.
    pub(crate) has_only_snapshots: bool,
}

impl TopicPlan {
    /// Whether null is a value of the key, as it is in the groups of a window or a query.
    pub(crate) fn has_null_keys(&self) -> bool {
        matches!(self.kind, TopicKind::Revisions | TopicKind::Results)
    }
}

/// The source of rows (`--in`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RowSource {
    /// A file, or standard input.
    Input(cli::Input),
    /// Kafka topics; an empty list means all topics of the step.
    Topics(Vec<String>),
    /// The URL of a Parquet lake that is converted to Iceberg.
    Lake(String),
}

/// Parses `--table-format`, which has one value.
pub(crate) fn parse_table_format(text: &str) -> Result<(), String> {
    match text {
        "iceberg" => Ok(()),
        "parquet" => Err("only Iceberg tables are written: leave out this option, and convert an existing lake with lake-sink --in lake:URL".to_owned()),
        _ => Err("expected iceberg".to_owned()),
    }
}

impl FromStr for RowSource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(url) = text.strip_prefix("lake:") {
            return Ok(Self::Lake(url.to_owned()));
        }

        let Some(topics) = text.strip_prefix("topic:") else {
            return Ok(match text {
                "topics" => Self::Topics(Vec::new()),
                _ => Self::Input(text.parse().unwrap_or(cli::Input::Stdin)),
            });
        };
        match topics.split(',').find(|topic| !is_valid_topic_name(topic)) {
            Some(invalid) => Err(format!("`{invalid}` is not a valid topic name")),
            None => Ok(Self::Topics(topics.split(',').map(str::to_owned).collect())),
        }
    }
}

impl fmt::Display for RowSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input(input) => input.fmt(f),
            Self::Lake(url) => write!(f, "the lake {url}"),
            Self::Topics(topics) if topics.is_empty() => f.write_str("the topics of the step"),
            Self::Topics(topics) => write!(f, "topic {}", topics.join(", ")),
        }
    }
}

/// Whether the text is a valid topic name that is also safe in a file name.
pub(crate) fn is_valid_topic_name(text: &str) -> bool {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    (1..=200).contains(&text.len()) && text.chars().all(is_legal) && !text.starts_with('.')
}

/// A validated topic name, which becomes part of file names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Topic(pub(crate) String);

impl FromStr for Topic {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        is_valid_topic_name(text)
            .then(|| Self(text.to_owned()))
            .ok_or_else(|| "a name is 1 to 200 letters, digits, `.`, `_` and `-`, no `.` first".to_owned())
    }
}

/// The name of one of a topic's inputs. It has no hyphen, because in file names a hyphen ends the topic name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source(pub(crate) String);

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_');
        let is_valid =
            (1..=200).contains(&text.len()) && text.chars().all(is_legal) && !text.starts_with('.');
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or_else(|| "a name is 1 to 200 letters, digits, `.` and `_`, no `.` first".to_owned())
    }
}

/// Returns the lake and the settings of the step, which the options stand for without a document.
fn read_settings(args: &Args) -> cli::Result<(Location, pipeline::Lake, Option<Pipeline>)> {
    if let Some((file, step)) = args.pipeline.as_ref().zip(args.step.as_ref()) {
        if !args.key.is_empty() && !matches!(args.input, RowSource::Lake(_)) {
            return Err(Error::invalid("reading arguments", "--key cannot be used with --pipeline")
                .hint("give the step a `key`"));
        }
        let (location, step, pipeline) = lake_options::read_step(file, step)?;
        return Ok((location, step, Some(pipeline)));
    }

    let mut location = args.catalog.location(args.url.clone());
    if location.url.is_none() && !location.has_catalog() {
        let RowSource::Lake(url) = &args.input else {
            return Err(Error::invalid("reading arguments", "no lake given")
                .hint("--lake URL, or --pipeline FILE --step NAME"));
        };
        location.url = Some(url.clone());
    }

    let step = pipeline::Lake { partition: args.partitions.clone(), ..pipeline::Lake::default() };
    Ok((location, step, None))
}

fn check_input(args: &Args, step: &pipeline::Lake) -> cli::Result<()> {
    let invalid = |reason| Err(Error::invalid("reading arguments", reason));
    if args.row_input.is_given() && (args.messages || !args.reads_lines()) {
        return invalid("the options for CSV, Parquet and Avro need a file of rows");
    }
    if args.group.is_some() && !matches!(args.input, RowSource::Topics(_)) {
        return invalid("--group is for reading topics");
    }
    if args.input == RowSource::Topics(Vec::new()) && step.from.is_empty() && step.capture.is_none() {
        return invalid("--in topics needs a step of a pipeline");
    }

    if let (RowSource::Topics(input_topics), Some(Topic(topic))) = (&args.input, &args.topic)
        && !input_topics.is_empty()
        && !input_topics.contains(topic)
    {
        cli::warn(format!("--topic {topic} changes nothing: rows stay those of {}", args.input));
    }
    Ok(())
}

/// Returns the topic of all rows, if the input does not name it.
fn topic_of_lines(args: &Args, step: &pipeline::Lake) -> cli::Result<Option<String>> {
    if args.messages || !args.reads_lines() {
        return Ok(None);
    }

    match (&args.topic, &step.from[..]) {
        (Some(Topic(topic)), _) | (None, [topic]) => Ok(Some(topic.clone())),
        (None, []) => Ok(Some("rows".to_owned())),
        (None, several) => {
            Err(Error::invalid("reading arguments", "--topic is needed: the step has several")
                .hint(format!("there are: {}", several.join(", "))))
        }
    }
}

impl Job {
    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        let (location, mut step, pipeline) = read_settings(args)?;
        check_input(args, &step)?;
        step.roll = Roll {
            size: args.roll_bytes.unwrap_or(step.roll.size),
            age: args.roll_age.unwrap_or(step.roll.age),
        };

        Ok(Self {
            location,
            key: if args.key.is_empty() { step.key.clone() } else { args.key.clone() },
            keeps_changes: args.keep_changes,
            partition_dirs: step.partition.clone(),
            roll: step.roll.clone(),
            retain: args.retain.or(step.retain),
            expire_rows: args.expire_rows.or(step.expire_rows),
            topic: topic_of_lines(args, &step)?,
            topics: step.from.clone(),
            kafka: pipeline.as_ref().and_then(|pipeline| pipeline.kafka.clone()),
            schema: args.row_schema.as_ref().map(load_schema).transpose()?,
            accepts_gaps: step.accept_gaps || args.accept_gap,
            step: pipeline.map(|pipeline| (pipeline, Sink::Lake(step))),
        })
    }

    /// Whether the step copies a capture.
    pub(crate) fn has_capture(&self) -> bool {
        self.step.as_ref().is_some_and(|(_, sink)| sink.capture().is_some())
    }

    /// Derives from the document how a topic is stored. A key that the user gives wins.
    pub(crate) fn plan(&self, topic: &str) -> TopicPlan {
        let mut plan =
            TopicPlan { key: self.key.clone(), is_keyed: !self.key.is_empty(), ..TopicPlan::default() };
        let Some((pipeline, _)) = &self.step else { return plan };
        if self.keeps_changes {
            return plan;
        }

        let graph = pipeline.graph();
        plan.kind = graph.kind(topic);
        plan.has_marks = graph.has_marks(topic);
        match graph.storage(topic) {
            Storage::Append => {}
            Storage::Replace => plan.has_only_snapshots = true,
            Storage::ByKey(_) if plan.is_keyed => {}
            Storage::ByKey(key) => {
                plan.key = key;
                plan.is_keyed = true;
            }
        }

        plan
    }

    /// Returns the fields that `--partition` refers to, to warn about those that never occur. With
    /// `in_messages`, they are inside each message's value.
    pub(crate) fn expected_fields(&self, in_messages: bool) -> ndjson::FieldNameChecker {
        let mut name_checker = ndjson::FieldNameChecker::new();
        for partition_dir in &self.partition_dirs {
            let (PartitionSource::Field(field) | PartitionSource::Day(field) | PartitionSource::Hour(field)) =
                &partition_dir.source
            else {
                continue;
            };

            // A partition field is always a top-level field, so escape any path characters in its name.
            let path = format!("/{}", field.replace('~', "~0").replace('/', "~1"));
            let path = if field.contains(['.', '/', '~']) { &path } else { field };
            let _ = if in_messages {
                name_checker.add_nested_field("--partition", "value", path)
            } else {
                name_checker.add_field("--partition", path)
            };
        }

        name_checker
    }
}

/// Returns the columns that the command which runs lake-sink declares, as `db-extract --into` does.
pub(crate) fn declared_columns() -> cli::Result<SourceColumns> {
    match std::env::var(SourceColumns::VARIABLE).ok().filter(|text| !text.is_empty()) {
        Some(text) => SourceColumns::parse(&text).invalid(format!("reading {}", SourceColumns::VARIABLE)),
        None => Ok(SourceColumns::default()),
    }
}

fn load_schema(file: &cli::Input) -> cli::Result<Schema> {
    file.parse_json(1 << 20, |text| serde_json::from_slice(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_name_must_be_safe_in_a_file_name() {
        for bad in ["", ".x", "a/b", "a b", "é", &"x".repeat(201)] {
            assert!(bad.parse::<Topic>().is_err(), "{bad}");
        }
        assert_eq!("a.B_c-1".parse(), Ok(Topic("a.B_c-1".to_owned())));
    }
}
