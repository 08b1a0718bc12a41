//! Builds the validated job from the arguments or from a step of the pipeline document.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::Connection;
use pipeline::{Size, Span};
use streaming_records::SourceColumns;
use topic_messages::{Header, Partitioning};

use crate::Args;
use crate::codec::Codec;
use crate::format::LineFormat;

/// The source or destination of messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    /// Standard input or output.
    Pipe,
    /// The Kafka topic with this name.
    Topic(String),
}

impl Endpoint {
    /// Returns the document's definition of this topic.
    pub(crate) fn topic_in<'a>(
        &self,
        document: Option<&'a pipeline::Pipeline>,
    ) -> Option<&'a pipeline::Topic> {
        let Self::Topic(name) = self else { return None };
        document?.topics.get(name)
    }
}

impl std::fmt::Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Pipe => f.write_str("standard input"),
            Self::Topic(name) => write!(f, "topic {name}"),
        }
    }
}

/// The validated settings of a run.
pub(crate) struct Job {
    pub(crate) from: Endpoint,
    pub(crate) to: Endpoint,
    pub(crate) connection: Connection,
    pub(crate) format: LineFormat,
    pub(crate) row_input: row_options::RowInputArgs,
    /// Converts nothing until the registry is connected.
    pub(crate) codec: Codec,
    /// The primary key of the source table, if db-extract names it.
    pub(crate) source_key: Vec<String>,
    pub(crate) group: Option<String>,
    /// The group that only shows the progress of the state file.
    pub(crate) progress_group: Option<String>,
    pub(crate) has_state_file: bool,
    pub(crate) txn_id: Option<String>,
    pub(crate) key_paths: Vec<String>,
    pub(crate) key_text: Option<String>,
    /// `None` if the messages of the destination topic decide.
    pub(crate) partitioning: Option<Partitioning>,
    /// Whether `partitioning` is the one that the document names for the destination topic.
    pub(crate) is_partitioner_from_document: bool,
    pub(crate) headers: Vec<Header>,
    pub(crate) start: StartPosition,
    pub(crate) until: Option<Until>,
    pub(crate) commit_interval: CommitInterval,
    pub(crate) rate: Option<Rate>,
    pub(crate) stall_timeout: Option<Duration>,
    pub(crate) max_message_bytes: usize,
    pub(crate) reject: Option<RejectTarget>,
    pub(crate) metrics: cli::MetricsArgs,
    pub(crate) deadline: Option<Instant>,
}

impl Job {
    pub(crate) fn from_args(args: &Args, document: Option<&pipeline::Pipeline>) -> cli::Result<Self> {
        let context = "reading arguments";
        let Route { from, to, key_paths, format } = Route::from_args(args, document)?;
        if from == Endpoint::Pipe && to == Endpoint::Pipe {
            return Err(Error::invalid(context, "neither side is a topic")
                .hint("use --from topic:NAME or --to topic:NAME"));
        }

        check_conflicts(args, &from, &to, &key_paths)?;
        let mut field_selector = ndjson::FieldSelector::new();
        for path in &key_paths {
            field_selector.select(path).invalid(context)?;
        }

        let kafka = document.and_then(|document| document.kafka.as_ref());
        let mut connection = args.brokers.connection(kafka)?;
        if args.eos {
            // From a pipe, one transaction spans the whole input, so use the longest timeout that brokers
            // allow. From a topic, transactions are short, and the timeout bounds how long one left open by a
            // killed process blocks consumers.
            let timeout_ms = if from == Endpoint::Pipe { "900000" } else { "15000" };
            connection = connection.set_default("transaction.timeout.ms", timeout_ms).context(context)?;
        }

        let document_partitioner = to.topic_in(document).and_then(kafka_options::partitioner);
        Ok(Self {
            connection,
            from,
            to,
            format,
            row_input: args.row_input.clone(),
            codec: Codec::default(),
            source_key: source_key(&key_paths)?,
            group: args.group.clone(),
            progress_group: args.progress_group.clone(),
            has_state_file: args.state.is_some(),
            txn_id: args.txn_id.clone(),
            key_paths,
            key_text: args.key_text.clone(),
            partitioning: args.partitioner.or(document_partitioner.map(Partitioning::Key)),
            is_partitioner_from_document: args.partitioner.is_none() && document_partitioner.is_some(),
            headers: args.headers.clone(),
            start: args.from_offset,
            until: args.until,
            commit_interval: args.commit_every,
            rate: args.rate,
            stall_timeout: args.stall_timeout.map(Duration::from),
            max_message_bytes: usize::try_from(args.max_bytes.bytes).unwrap_or(usize::MAX),
            reject: args.reject.clone(),
            metrics: args.metrics.clone(),
            deadline: args.brokers.deadline(),
        })
    }
}

/// The source and the destination, with the settings that `--step` takes from the document as well.
struct Route {
    from: Endpoint,
    to: Endpoint,
    key_paths: Vec<String>,
    format: LineFormat,
}

impl Route {
    fn from_args(args: &Args, document: Option<&pipeline::Pipeline>) -> cli::Result<Self> {
        if let Some(document) = document
            && let Some(file) = &args.pipeline
            && let Some(step) = &args.step
        {
            return Self::from_step(document, file, step);
        }

        let format = if args.raw {
            LineFormat::Raw
        } else if args.kcat {
            LineFormat::Kcat
        } else {
            LineFormat::Envelope
        };
        Ok(Self { from: args.from.clone(), to: args.to.clone(), key_paths: args.keys.clone(), format })
    }

    /// Returns the route from standard input to the topic of a source in the document.
    fn from_step(document: &pipeline::Pipeline, file: &cli::Input, step: &str) -> cli::Result<Self> {
        let context = format!("reading {file}");
        let Some(source) = document.sources.iter().find(|source| source.name == step) else {
            let names: Vec<_> = document.sources.iter().map(|source| source.name.as_str()).collect();
            let reason = format!("no source named {step}; there are: {}", names.join(", "));
            return Err(Error::invalid(context, reason));
        };
        if source.engine == pipeline::SourceEngine::Nifi {
            let reason = format!("NiFi publishes {step}, so its rows would be repeated");
            return Err(Error::invalid(context, reason).hint("use nifi-flow run"));
        }

        Ok(Self {
            from: Endpoint::Pipe,
            to: Endpoint::Topic(source.to.clone()),
            key_paths: document.topics.get(&source.to).map_or_default(|topic| topic.key.clone()),
            format: LineFormat::Raw,
        })
    }
}

/// Rejects options that do not fit the source, the destination or each other.
fn check_conflicts(args: &Args, from: &Endpoint, to: &Endpoint, key_paths: &[String]) -> cli::Result<()> {
    let reads_topic = matches!(from, Endpoint::Topic(_));
    let writes_topic = matches!(to, Endpoint::Topic(_));

    let conflicts = [
        (!reads_topic && args.group.is_some(), "--group is for reading a topic"),
        (!reads_topic && args.state.is_some(), "--state is for reading a topic"),
        (
            args.group.is_some() && args.state.is_some() && !args.into.is_enabled(),
            "--state and --group both store the progress",
        ),
        (writes_topic && args.into.is_enabled(), "--into is for standard output"),
        (!reads_topic && args.until.is_some(), "--until is for reading a topic"),
        (!reads_topic && args.stall_timeout.is_some(), "--stall-timeout is for reading a topic"),
        (!writes_topic && args.eos, "--eos is for writing a topic"),
        (
            reads_topic && args.eos && args.group.is_none(),
            "--eos from a topic needs --group: offsets are part of the transaction",
        ),
        (reads_topic && args.kcat, "--kcat is for reading standard input"),
        (reads_topic && writes_topic && args.raw, "--raw is for standard input and output"),
        (!writes_topic && !key_paths.is_empty(), "--key is for writing a topic"),
        (!writes_topic && args.key_text.is_some(), "--key-text is for writing a topic"),
        (!writes_topic && !args.headers.is_empty(), "--header is for writing a topic"),
        (
            !writes_topic && matches!(args.reject, Some(RejectTarget::Topic(_))),
            "--reject topic:… is for writing a topic; a file holds them",
        ),
        (
            reads_topic && args.row_input.is_given(),
            "the options for CSV and Parquet are for reading standard input",
        ),
        (
            !writes_topic && args.encoding.is_given(),
            "--value-schema and --key-schema are for writing a topic",
        ),
        (from == to, "source and target are the same topic"),
        // librdkafka limits a message to 1000000000 bytes, including its framing.
        (args.max_bytes.bytes > 953 << 20, "--max-bytes: no message can be larger than 953MiB"),
    ];

    if let Some((_, reason)) = conflicts.iter().find(|(applies, _)| *applies) {
        return Err(Error::invalid("reading arguments", reason));
    }

    Ok(())
}

/// Returns the key of the source table, as db-extract declares it. Fails if `key_paths` is a key that it has lost.
fn source_key(key_paths: &[String]) -> cli::Result<Vec<String>> {
    let columns = match std::env::var(SourceColumns::VARIABLE) {
        Ok(text) => SourceColumns::parse(&text).unwrap_or_default(),
        Err(_) => SourceColumns::default(),
    };

    // With accepted gaps, a batch with an outdated key must pass, since a new snapshot may wait after it.
    topic_messages::check_source_key(&columns, key_paths, cli::accepts_gaps())?;
    Ok(columns.key)
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "-" => Ok(Self::Pipe),
            Some(("topic", name)) => parse_topic_name(name).map(Self::Topic),
            _ => Err(format!("`{text}` is neither topic:NAME nor -")),
        }
    }
}

/// Validates a topic name by Kafka's rules.
fn parse_topic_name(name: &str) -> Result<String, String> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || name.len() > 249 || !name.chars().all(is_legal) || name == "." || name == ".." {
        return Err(format!(
            "`{name}` is not a valid topic name: use letters, digits, dot, underscore, hyphen, at most 249"
        ));
    }
    Ok(name.to_owned())
}

/// The position at which reading starts if no offset is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartPosition {
    Earliest,
    Latest,
    /// The first message at or after this time, in milliseconds since the Unix epoch.
    Timestamp(i64),
}

impl FromStr for StartPosition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            _ => parse_timestamp(text)
                .map(Self::Timestamp)
                .ok_or_else(|| format!("`{text}` is not one of: earliest, latest, ts:2026-01-01T00:00:00Z")),
        }
    }
}

/// Parses `ts:TIME` into milliseconds since the Unix epoch.
fn parse_timestamp(text: &str) -> Option<i64> {
    let text = text.strip_prefix("ts:")?;
    let time_ms = match values::time::parse_micros(text) {
        Some(time_us) => time_us.div_euclid(1000),
        None => text.parse().ok()?,
    };
    if time_ms >= 0 { Some(time_ms) } else { None }
}

/// The condition that ends the run (`--until`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// The end offsets at the start of the run.
    End,
    /// This number of messages.
    Count(u64),
    /// The first message at or after this time (exclusive), in milliseconds since the Unix epoch.
    Timestamp(i64),
}

impl FromStr for Until {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "end" {
            return Ok(Self::End);
        }
        if let Some(time_ms) = parse_timestamp(text) {
            return Ok(Self::Timestamp(time_ms));
        }

        match text.parse() {
            Ok(count) => Ok(Self::Count(count)),
            Err(_) => {
                Err(format!("`{text}` is not one of: end, a number of messages, ts:2026-01-01T00:00:00Z"))
            }
        }
    }
}

/// The interval between commits, as a message count or a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitInterval {
    Messages(u64),
    Time(Duration),
}

impl FromStr for CommitInterval {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse::<u64>() {
            Ok(0) => Err("a limit of 0 messages makes no sense".to_owned()),
            Ok(count) => Ok(Self::Messages(count)),
            Err(_) => text.parse::<Span>().map(|span| Self::Time(span.into())),
        }
    }
}

/// A throughput limit (`--rate`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) per_second: u64,
    /// Whether the limit counts bytes rather than messages.
    pub(crate) counts_bytes: bool,
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_rate = || format!("`{text}` is not a rate such as 1000/s or 2MiB/s");
        let amount = text.strip_suffix("/s").ok_or_else(invalid_rate)?;

        let rate = if let Ok(per_second) = amount.parse() {
            Self { per_second, counts_bytes: false }
        } else {
            let size: Size = amount.parse().map_err(|_| invalid_rate())?;
            Self { per_second: size.bytes, counts_bytes: true }
        };
        if rate.per_second == 0 { Err(invalid_rate()) } else { Ok(rate) }
    }
}

/// The destination of rejected messages (`--reject`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RejectTarget {
    File(PathBuf),
    Topic(String),
}

impl FromStr for RejectTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.strip_prefix("topic:") {
            Some(name) => parse_topic_name(name).map(Self::Topic),
            None => Ok(Self::File(text.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use topic_messages::HeaderValue;

    use super::*;

    #[test]
    fn parses_a_topic_or_pipe_endpoint() {
        assert_eq!("-".parse(), Ok(Endpoint::Pipe));
        assert_eq!("topic:V.1".parse(), Ok(Endpoint::Topic("V.1".into())));
        for bad in ["V", "topic:", "topic:a b", "topic:..", "file:x"] {
            assert!(bad.parse::<Endpoint>().is_err(), "{bad}");
        }
    }

    #[test]
    fn parses_until_as_end_count_or_timestamp() {
        assert_eq!("end".parse(), Ok(Until::End));
        assert_eq!("12".parse(), Ok(Until::Count(12)));
        assert_eq!("ts:1970-01-01T00:00:01Z".parse(), Ok(Until::Timestamp(1000)));
        assert_eq!("ts:1000".parse(), Ok(Until::Timestamp(1000)));
        for bad in ["", "-1", "ts:", "ts:tomorrow", "soon"] {
            assert!(bad.parse::<Until>().is_err(), "{bad}");
        }
    }

    #[test]
    fn parses_a_rate_in_messages_or_bytes() {
        assert_eq!("1000/s".parse(), Ok(Rate { per_second: 1000, counts_bytes: false }));
        assert_eq!("2KiB/s".parse(), Ok(Rate { per_second: 2048, counts_bytes: true }));
        for bad in ["", "1000", "0/s", "x/s"] {
            assert!(bad.parse::<Rate>().is_err(), "{bad}");
        }
    }

    #[test]
    fn parses_a_header_as_text_or_field() {
        assert_eq!("a=b=c".parse(), Ok(Header { name: "a".into(), value: HeaderValue::Text("b=c".into()) }));
        assert_eq!(
            "a=/m/x".parse(),
            Ok(Header { name: "a".into(), value: HeaderValue::Field("/m/x".into()) })
        );
        assert!("a".parse::<Header>().is_err() && "=b".parse::<Header>().is_err());
    }
}
