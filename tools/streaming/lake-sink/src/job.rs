//! Builds the validated job from the arguments or from a step of the pipeline document.

use std::fmt;
use std::str::FromStr;

use cli::{Context, Error};
use lake::Schema;
use lake_options::Location;
use message::change::PlainRowGuard;
use pipeline::{Kafka, Partition, PartitionSource, Pipeline, Roll, Sink, Span, TableFormat};
use streaming_records::SourceColumns;

use crate::Args;

/// The validated settings of a run.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) location: Location,
    /// The key columns of an Iceberg table.
    pub(crate) key: Vec<String>,
    /// Whether change records are stored as rows in an Iceberg table.
    pub(crate) keeps_changes: bool,
    pub(crate) partition_dirs: Vec<Partition>,
    pub(crate) roll: Roll,
    pub(crate) retain: Option<Span>,
    /// The topic of all rows; `None` if each message names its own.
    pub(crate) topic: Option<String>,
    pub(crate) topics: Vec<String>,
    pub(crate) kafka: Option<Kafka>,
    pub(crate) schema: Option<Schema>,
    /// The document and the step, if that copies a capture.
    pub(crate) capture: Option<(Pipeline, Sink)>,
    /// The document and the step, if that has the tables of queries.
    pub(crate) results: Option<(Pipeline, Sink)>,
    pub(crate) accepts_gaps: bool,
    /// The topics to which each run of their source writes its whole table.
    pub(crate) snapshot_topics: Vec<String>,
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

/// The value of `--table-format`.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum TableFormatArg {
    /// Parquet files in folders, with a commit log.
    Parquet,
    /// An Apache Iceberg table for each topic.
    Iceberg,
}

impl TableFormatArg {
    fn format(self) -> TableFormat {
        match self {
            Self::Parquet => TableFormat::Parquet,
            Self::Iceberg => TableFormat::Iceberg,
        }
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

impl Job {
    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        let (location, step, pipeline) =
            if let Some((file, step)) = args.pipeline.as_ref().zip(args.step.as_ref()) {
                let (location, step, pipeline) = lake_options::read_step(file, step)?;
                (location, step, Some(pipeline))
            } else {
                let mut location = args.catalog.location(args.url.clone());
                location.format = args.table_format.map(TableFormatArg::format);
                let step = pipeline::Lake {
                    partition: args.partitions.clone(),
                    key: args.key.clone(),
                    ..pipeline::Lake::default()
                };
                (location, step, None)
            };
        let roll = Roll {
            size: args.roll_bytes.unwrap_or(step.roll.size),
            age: args.roll_age.unwrap_or(step.roll.age),
        };
        let kafka = pipeline.as_ref().and_then(|pipeline| pipeline.kafka.clone());
        let whole_sink = Sink::Lake(pipeline::Lake { roll: roll.clone(), ..step.clone() });
        let sink = step.capture.is_some().then(|| whole_sink.clone());
        let results = pipeline
            .clone()
            .filter(|pipeline| !pipeline.copied_results(&whole_sink).is_empty())
            .zip(Some(whole_sink));
        let pipeline::Lake { partition: partition_dirs, retain, from: topics, key, accept_gaps, .. } = step;
        let topic_arg = args.topic.as_ref().map(|topic| topic.0.clone());
        let is_line_input =
            !args.check && !args.compact && !args.expire && matches!(args.input, RowSource::Input(_));
        if args.row_input.is_given() && (args.messages || !is_line_input) {
            return Err(Error::invalid(
                "reading arguments",
                "the options for CSV, Parquet and Avro need a file of rows",
            ));
        }
        if args.group.is_some() && !matches!(args.input, RowSource::Topics(_)) {
            return Err(Error::invalid("reading arguments", "--group is for reading topics"));
        }
        if args.input == RowSource::Topics(Vec::new()) && topics.is_empty() && sink.is_none() {
            return Err(Error::invalid("reading arguments", "--in topics needs a step of a pipeline"));
        }
        if let (RowSource::Topics(input_topics), Some(topic)) = (&args.input, &topic_arg)
            && !input_topics.is_empty()
            && !input_topics.contains(topic)
        {
            cli::warn(format!("--topic {topic} changes nothing: rows stay those of {}", args.input));
        }
        let topic = match (args.messages || !is_line_input, topic_arg, &*topics) {
            (true, _, _) => None,
            (false, Some(topic), _) => Some(topic),
            (false, None, [only]) => Some(only.clone()),
            (false, None, []) => Some("rows".to_owned()),
            (false, None, several) => {
                return Err(Error::invalid("reading arguments", "--topic is needed: the step has several")
                    .hint(format!("there are: {}", several.join(", "))));
            }
        };
        let has_only_snapshots =
            |topic: &&String| pipeline.as_ref().is_some_and(|pipeline| pipeline.has_only_snapshots(topic));
        let snapshot_topics = topics.iter().filter(has_only_snapshots).cloned().collect();
        let schema = args.row_schema.as_ref().map(load_schema).transpose()?;
        let retain = args.retain.or(retain);
        Ok(Self {
            location,
            key,
            keeps_changes: args.keep_changes,
            partition_dirs,
            roll,
            retain,
            topic,
            topics,
            kafka,
            capture: pipeline.zip(sink),
            results,
            accepts_gaps: accept_gaps || args.accept_gap,
            snapshot_topics,
            schema,
        })
    }
}

impl Job {
    /// Returns the fields that `--partition` and `--row-schema` name, to refuse change records that have them
    /// inside their row.
    pub(crate) fn plain_fields(&self) -> PlainRowGuard {
        let partition_fields =
            self.partition_dirs.iter().filter_map(|partition_dir| match &partition_dir.source {
                PartitionSource::Topic => None,
                PartitionSource::Field(field)
                | PartitionSource::Day(field)
                | PartitionSource::Hour(field) => Some(field),
            });
        let columns = self.schema.iter().flat_map(Schema::columns).map(|column| &column.name);
        partition_fields.chain(columns).map(String::as_str).collect()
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
