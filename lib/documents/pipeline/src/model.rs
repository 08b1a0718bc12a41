//! The typed model of a pipeline document, with defaults filled in.

mod sinks;

use std::collections::BTreeMap;

use serde::Serialize;
use values::units::{Size, Span};

pub use self::sinks::{
    Lake, LoadMode, Nosql, NosqlKind, OnEmpty, Roll, Sink, TableFormat, UnknownSink, Warehouse,
};
use crate::capture::Capture;
use crate::clean::Rule;
use crate::dbt::Dbt;
use crate::defaults;
use crate::expressions::{Aggregate, SecretRef};
use crate::graph::Edges;
use crate::page::Page;
use crate::query::{Query, Spark};
use crate::transform::Transform;
use crate::workload::{Nifi, Pods, Workload};
use crate::zone::{Weekday, Zone};

const HOUR_MS: u64 = 3_600_000;

/// A data pipeline from databases through topics and windowed aggregations to sinks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// The version of this format: 1.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 1)))]
    pub version: u32,
    /// The pipeline's name: an RFC 1123 label.
    pub name: String,
    /// The source databases, by name.
    #[serde(default)]
    pub databases: BTreeMap<String, Database>,
    /// The Kafka connection; null if the steps are connected by pipes on one host.
    pub kafka: Option<Kafka>,
    /// The topics, by name.
    #[serde(default)]
    pub topics: BTreeMap<String, Topic>,
    /// The steps that publish many tables of a database.
    #[serde(default, skip_serializing_if = "is_default")]
    pub captures: Vec<Capture>,
    /// The steps that read a table, clean its rows and write them to a topic.
    #[serde(default)]
    pub sources: Vec<Source>,
    /// The steps that aggregate topics in time windows.
    #[serde(default)]
    pub windows: Vec<Windows>,
    /// The steps that clean the rows of a topic.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transforms: Vec<Transform>,
    /// The steps that run SQL over topics.
    #[serde(default, skip_serializing_if = "is_default")]
    pub queries: Vec<Query>,
    /// The steps that store the rows of topics.
    #[serde(default)]
    pub sinks: Vec<Sink>,
    /// The dbt project that is built after the copies; absent for none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dbt: Option<Dbt>,
    /// The schedule of runs; null if the pipeline runs continuously.
    pub schedule: Option<Schedule>,
    /// The alert thresholds for consumer lag and freshness.
    #[serde(default)]
    pub watch: Watch,
    /// The page with the pipeline's health and charts; absent for none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub page: Option<Page>,
    /// The server for the sources with `engine: nifi`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub nifi: Nifi,
    /// The settings of the steps that Spark runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spark: Spark,
    /// The sizes of steps on Kubernetes, by step name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub workloads: BTreeMap<String, Workload>,
    /// The settings of all pods on Kubernetes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pods: Pods,
    /// The graph of the steps and topics.
    #[serde(skip)]
    pub(crate) edges: Edges,
}

impl Pipeline {
    /// Returns the longest time that may pass between two scheduled runs.
    pub fn max_pause(&self) -> Span {
        let interval = self.schedule.as_ref().and_then(|schedule| schedule.every);
        let two_runs = interval.map(|interval| Span::from_millis(interval.ms.saturating_mul(2)));
        self.watch.freshness.or(two_runs).unwrap_or(Span::from_millis(25 * HOUR_MS))
    }
}

/// A source database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Database {
    /// `sqlite:PATH`, `postgres://USER@HOST:PORT/NAME`, `mysql://…`, `clickhouse://…`, `redshift://…`, or a reference to such a URL:
    /// `env:NAME`, `file:PATH`.
    pub url: String,
    /// The source of the password: `env:NAME` or `file:PATH`; null if none is needed.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<SecretRef>,
    /// The class of the JDBC driver with which NiFi opens `url` as it is; absent for the usual one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub driver: Option<String>,
    /// The user for that driver; absent if `url` has it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<String>,
}

/// The connection settings for Kafka.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Kafka {
    /// The bootstrap brokers, each as `HOST:PORT`; absent for those of the platform document.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub brokers: Vec<String>,
    /// The source of the client's secret settings, as `key=value` lines; null if there are none.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub security: Option<SecretRef>,
    /// The login with SCRAM-SHA-512 over TLS; absent for that of `security`, or of the platform document's brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<KafkaLogin>,
    /// Additional client settings, by librdkafka's property names.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// The schema registry; absent if all topics hold plain JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<Registry>,
}

impl Kafka {
    /// Whether both the brokers and the login are left to the platform document.
    pub fn takes_platform_login(&self) -> bool {
        self.brokers.is_empty() && !self.has_login()
    }

    /// Whether a client without a login needs TLS: by `config`, or else unless all brokers are on its own machine.
    pub fn needs_tls(&self) -> bool {
        match self.config.get("security.protocol") {
            Some(protocol) => protocol.to_ascii_lowercase().ends_with("ssl"),
            None => !self.brokers.iter().all(|broker| values::Address::is_local(broker)),
        }
    }

    /// Whether the document has a login, in either form.
    pub fn has_login(&self) -> bool {
        self.security.is_some() || self.login.is_some()
    }
}

/// A login to Kafka with SCRAM-SHA-512 over TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KafkaLogin {
    /// The user name.
    pub user: String,
    /// The source of the password.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub password: SecretRef,
    /// The file of the brokers' CA certificates; absent for the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
}

impl KafkaLogin {
    /// Creates a login.
    pub fn new(user: String, password: SecretRef, ca_file: Option<String>) -> Self {
        Self { user, password, ca_file }
    }

    /// Returns its settings but the password, by librdkafka's names.
    pub fn settings(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let settings = [
            ("security.protocol", "SASL_SSL"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            ("sasl.username", &self.user),
        ];
        settings.into_iter().chain(self.ca_file.as_deref().map(|path| ("ssl.ca.location", path)))
    }
}

/// A Confluent-compatible schema registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Registry {
    /// `https://HOST:PORT`, or a reference to such a URL: `env:NAME`, `file:PATH`.
    pub url: String,
    /// The user name for basic authentication; null if none is needed.
    pub user: Option<String>,
    /// The source of the password: `env:NAME` or `file:PATH`; null if none is needed.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<SecretRef>,
}

/// A Kafka topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Topic {
    /// The number of partitions.
    #[serde(default = "crate::defaults::partitions")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10000)))]
    pub partitions: u32,
    /// The replication factor: the number of brokers that store each partition. Null for 3, or the number of brokers
    /// if that is lower.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub replicas: Option<u16>,
    /// The fields that determine a row's partition; if empty, any partition may be used.
    #[serde(default)]
    pub key: Vec<String>,
    /// The hash that maps a key to its partition; absent for that of its messages, or else `murmur2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitioner: Option<Partitioner>,
    /// The serialization of the values.
    #[serde(default, skip_serializing_if = "is_default")]
    pub format: ValueFormat,
    /// The file with the schema of every row: a JSON Schema, or an Avro or Protobuf schema if `format` says
    /// so. Null if there is none.
    pub schema: Option<String>,
    /// Additional topic settings, by Kafka's property names.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}

/// The hash that maps a message's key to its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Partitioner {
    /// The default of Java's clients, Kafka Connect and Debezium.
    Murmur2,
    /// The default of librdkafka.
    Crc32,
}

/// The serialization of a topic's values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ValueFormat {
    /// Plain JSON.
    #[default]
    Json,
    /// Avro, with its schema in the registry.
    Avro,
    /// Protobuf, with its schema in the registry.
    Protobuf,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A step that reads a table, cleans its rows and writes them to a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(transform = crate::schema::add_state))]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of the document")]
pub struct Source {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The engine that runs the step.
    #[serde(default, skip_serializing_if = "is_default")]
    pub engine: SourceEngine,
    /// The name of the database to read.
    pub from: String,
    /// The table, with its schema where it has one.
    pub table: String,
    /// The columns to read; empty for all.
    #[serde(default)]
    pub columns: Vec<String>,
    /// The extraction mode.
    #[serde(default)]
    pub mode: Mode,
    /// The cursor columns of incremental reading, most significant first.
    #[serde(default)]
    pub cursor: Vec<String>,
    /// The period before the last row read that incremental reading covers again.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub overlap: Span,
    /// The replication slot of change capture (`PostgreSQL`).
    pub slot: Option<String>,
    /// The publication of change capture (`PostgreSQL`).
    pub publication: Option<String>,
    /// The replica server ID that change capture uses (`MySQL`).
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub server_id: Option<u32>,
    /// Whether change capture continues even if changes are missing from the database's log.
    #[serde(default)]
    pub accept_gaps: bool,
    /// The interval at which a service reads the table; null for the default. Airflow follows `schedule`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub every: Option<Span>,
    /// The cleaning rules, applied to each row in order.
    #[serde(default)]
    pub clean: Vec<Rule>,
    /// The output topic.
    pub to: String,
    /// Whether the step continues after a change of the columns or the key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accept_schema: bool,
    /// Any text; whenever it changes, all rows are read again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub resnapshot: Option<String>,
    /// Whether the table's rows are never edited, so that each is an event.
    #[serde(default, skip_serializing_if = "is_default")]
    pub never_edited: bool,
    /// Whether the table's rows are never deleted, or its copies are to keep them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub never_deleted: bool,
    /// The reason why rows commit in the order of the cursor, for a database that cannot show open transactions.
    #[serde(default, skip_serializing_if = "is_default")]
    pub safe_because: Option<String>,
}

impl Source {
    /// Returns the interval at which a service reads the table.
    pub fn poll_interval(&self) -> Span {
        let default_ms = if self.mode == Mode::Snapshot { 24 * HOUR_MS } else { 10_000 };
        self.every.unwrap_or(Span::from_millis(default_ms))
    }

    /// Whether the document says why the cursor passes no row that commits late.
    pub fn is_cursor_declared_safe(&self) -> bool {
        self.safe_because.is_some() || self.overlap.ms > 0
    }

    /// Whether the cursor may be the table's key, which no edit changes. Only a time has an overlap.
    pub fn may_have_key_cursor(&self) -> bool {
        self.cursor.len() == 1 && self.overlap.ms == 0
    }
}

/// The engine that runs a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum SourceEngine {
    /// Bareplane's own commands.
    #[default]
    Native,
    /// A flow that nifi-flow generates.
    Nifi,
}

/// The extraction mode of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// Reads the whole table on every run.
    #[default]
    Snapshot,
    /// Reads the rows after the last cursor position.
    Incremental,
    /// Captures every change from the database's log.
    Cdc,
}

/// A step that aggregates topics in time windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Windows {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The engine that runs the step.
    #[serde(default)]
    pub engine: Engine,
    /// The input topics.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub from: Vec<String>,
    /// The output topic.
    pub to: String,
    /// The event time field and the handling of late rows.
    pub time: EventTime,
    /// The type and size of the windows.
    pub window: Shape,
    /// The fields to group by; if empty, all rows form one group.
    #[serde(default)]
    pub by: Vec<String>,
    /// The aggregates of each group. Maps an output name to count, sum(FIELD), min, max, avg, first, last,
    /// distinct(FIELD) or quantile(FIELD,0.99).
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, String>"))]
    pub aggregates: BTreeMap<String, Aggregate>,
    /// The point at which results are emitted.
    #[serde(default)]
    pub emit: Emit,
    /// The deduplication of input rows; null to count every row.
    pub dedupe: Option<Dedupe>,
    /// A join with another topic; null for none.
    pub join: Option<Join>,
    /// Whether updates, deletes and truncates among change records are skipped; otherwise they end the step.
    #[serde(default, skip_serializing_if = "is_default")]
    pub skip_changes: bool,
}

/// The engine that runs a window step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// The stream-agg command.
    #[default]
    Native,
    /// A Spark job that spark-render generates.
    Spark,
}

/// The event time field of rows, and the handling of late rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EventTime {
    /// The field that holds the event time.
    pub field: String,
    /// The watermark delay: how far a row may lag behind the newest one and still be on time.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub watermark: Span,
    /// The time without rows after which a partition stops holding back the watermark; null for never.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub idle: Option<Span>,
    /// The allowed lateness: how long after its end a window still accepts rows and is emitted again.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub lateness: Span,
    /// The topic for rows that arrive too late; null for `PIPELINE.STEP.late`.
    pub late: Option<String>,
    /// The unit of a time that is a number; absent for text.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unit: Option<TimeUnit>,
}

/// The unit of a time that is counted from 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TimeUnit {
    /// Seconds.
    S,
    /// Milliseconds.
    Ms,
    /// Microseconds.
    Us,
}

/// The type of window. Exactly one must be given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Shape {
    /// Consecutive, non-overlapping windows of this length.
    Tumbling(#[cfg_attr(feature = "schema", schemars(with = "String"))] Span),
    /// Hopping windows of a fixed length that start at a fixed interval.
    Hop {
        /// The length of a window.
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        size: Span,
        /// The interval between the starts of two windows.
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        every: Span,
    },
    /// Calendar days, from midnight to midnight.
    Day {
        /// The time zone that defines midnight.
        #[serde(default)]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        timezone: Zone,
    },
    /// Calendar weeks, from midnight to midnight.
    Week {
        /// The time zone that defines midnight.
        #[serde(default)]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        timezone: Zone,
        /// The first day of the week.
        #[serde(default)]
        begins: Weekday,
    },
    /// Session windows, which end after a gap of this length without rows.
    Session(#[cfg_attr(feature = "schema", schemars(with = "String"))] Span),
}

/// The point at which a window's results are emitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Emit {
    /// Once, when the window closes.
    #[default]
    Final,
    /// At the end of the window, and again with each row within its lateness.
    Update,
    /// As with `update`, and once more when the window closes.
    Both,
}

/// The deduplication of a window step's input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dedupe {
    /// The fields that identify duplicate rows.
    pub key: Vec<String>,
    /// The maximum time between two rows that count as duplicates.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub within: Span,
}

/// A join of a window step's input with another topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The topic to join.
    pub topic: String,
    /// The fields that must be equal in both rows.
    pub on: Vec<String>,
    /// The maximum time between two joined rows.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub within: Span,
}

/// The schedule and retry policy of pipeline runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// A cron expression or a preset of Airflow; null for none.
    pub cron: Option<String>,
    /// The interval between runs, instead of `cron`. Without both, runs must be triggered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub every: Option<Span>,
    /// The time zone of `cron`.
    #[serde(default = "crate::defaults::timezone")]
    pub timezone: String,
    /// Whether missed runs are executed later.
    #[serde(default)]
    pub catchup: bool,
    /// The maximum number of concurrent runs.
    #[serde(default = "crate::defaults::max_active")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub max_active: u32,
    /// The number of retries for a step that exits with status 3.
    #[serde(default = "crate::defaults::retries")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 100)))]
    pub retries: u32,
    /// The delay before the first retry.
    #[serde(default = "crate::defaults::delay")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub delay: Span,
    /// The factor by which the delay grows with each retry.
    #[serde(default = "crate::defaults::backoff")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10)))]
    pub backoff: u32,
    /// The timeout of one step.
    #[serde(default = "crate::defaults::timeout")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub timeout: Span,
}

impl Default for Schedule {
    fn default() -> Self {
        Self {
            cron: None,
            every: None,
            timezone: defaults::timezone(),
            catchup: false,
            max_active: defaults::max_active(),
            retries: defaults::retries(),
            delay: defaults::delay(),
            backoff: defaults::backoff(),
            timeout: defaults::timeout(),
        }
    }
}

/// The alert thresholds for consumer lag and freshness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Watch {
    /// The maximum lag of a consumer group, in records; null for no limit.
    pub lag_max: Option<u64>,
    /// The time for which the lag may exceed `lag_max`.
    #[serde(default = "crate::defaults::lag_for")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub lag_for: Span,
    /// The maximum age of a topic's newest record; null for no limit.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub freshness: Option<Span>,
    /// The maximum time for which a record may wait for a consumer group; absent for no limit.
    #[serde(default, skip_serializing_if = "is_default")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub age_max: Option<Span>,
    /// The maximum size of the log that a capture's slot retains; absent for 10 GiB.
    #[serde(default, skip_serializing_if = "is_default")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub slot_max: Option<Size>,
    /// The number of rows that a step may find late or reject.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost_max: u32,
}

impl Default for Watch {
    fn default() -> Self {
        Self {
            lag_max: None,
            lag_for: defaults::lag_for(),
            freshness: None,
            age_max: None,
            slot_max: None,
            lost_max: 0,
        }
    }
}
