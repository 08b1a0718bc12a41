//! The steps that store rows.

use serde::Serialize;
use values::units::{Size, Span};

use super::{Pipeline, is_default};
use crate::defaults;
use crate::engines::Unsupported;
use crate::expressions::{Partition, SecretRef};
use crate::graph::TopicKind;
use crate::step::StepKind;

/// A step that stores the rows of topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Sink {
    /// Iceberg tables in a data lake.
    Lake(Lake),
    /// A table of an analytical database.
    Warehouse(Warehouse),
    /// A key-value or document store.
    Nosql(Nosql),
}

/// A sink that keeps an Apache Iceberg table for each topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Lake {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The input topics; absent for all captures and the results of all queries.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    #[serde(default, skip_serializing_if = "is_default")]
    pub from: Vec<String>,
    /// `s3://BUCKET/PREFIX`, `file:PATH`, or a reference to such a URL: `env:NAME`, `file:PATH`.
    pub url: String,
    /// The partition directories, outermost first: `topic`, `FIELD`, `NAME=FIELD`, `NAME=day(FIELD)` or
    /// `NAME=hour(FIELD)`.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub partition: Vec<Partition>,
    /// The limits at which a file is closed and a new one started.
    #[serde(default)]
    pub roll: Roll,
    /// The table format.
    #[serde(default, skip_serializing_if = "is_default")]
    pub format: TableFormat,
    /// The Iceberg catalog: `glue`, or the URL of a REST catalog. Absent for tables that are found by their
    /// location.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catalog: Option<String>,
    /// The namespace of the tables in the catalog; absent for `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The source of a REST catalog's bearer token: `env:NAME` or `file:PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub catalog_token: Option<SecretRef>,
    /// The source of a REST catalog's OAuth client, as `ID:SECRET`: `env:NAME` or `file:PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub catalog_credential: Option<SecretRef>,
    /// The columns by which a row replaces an earlier one; empty for those that follow from the topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(extend("default" = [])))]
    pub key: Vec<String>,
    /// The age beyond which `lake-sink --expire` removes the earlier snapshots of a table. No row is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub retain: Option<Span>,
    /// The age beyond which `lake-sink --expire` removes appended rows; absent to keep them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub expire_rows: Option<Span>,
    /// The capture whose tables are copied, instead of `from`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub capture: Option<String>,
    /// Has no effect: bad rows are always kept.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reject: bool,
    /// Whether the step continues although messages were deleted before it read them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accept_gaps: bool,
}

/// The table format of a lake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TableFormat {
    /// Apache Iceberg tables.
    #[default]
    Iceberg,
}

/// The rolling policy of lake files. A file is closed when it reaches either limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Roll {
    /// The maximum size of a file.
    #[serde(default = "crate::defaults::roll_size")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub size: Size,
    /// The maximum time for which a file stays open.
    #[serde(default = "crate::defaults::roll_age")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub age: Span,
}

impl Default for Roll {
    fn default() -> Self {
        Self { size: defaults::roll_size(), age: defaults::roll_age() }
    }
}

/// A sink that loads the rows of a lake or a capture into an analytical database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Warehouse {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The lake whose tables are loaded; absent for all captures and the results of all queries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub from: String,
    /// The topics of queries that are loaded, instead of `from`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub results: Vec<String>,
    /// The lake's topic to load; may be null if the lake has only one.
    pub topic: Option<String>,
    /// The database: `postgres://…` as in `databases`, `redshift://[USER@]CLUSTER/DATABASE`,
    /// `redshift-serverless://WORKGROUP/DATABASE`, or a reference to such a URL.
    pub url: String,
    /// The source of the password: `env:NAME` or `file:PATH`; null if none is needed.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<SecretRef>,
    /// The IAM role with which Redshift reads the lake: an ARN, or `default`. Null means the default role,
    /// and is required for other databases.
    pub role: Option<String>,
    /// The target table; absent for one with the name of each topic.
    #[serde(default, skip_serializing_if = "is_default")]
    pub table: String,
    /// The key columns that identify a row; empty for those of the lake's table.
    #[serde(default)]
    pub key: Vec<String>,
    /// The column that decides which of two rows in one commit is newer, for Redshift, which does not
    /// preserve row order. Null if no key occurs twice in a commit.
    pub version_field: Option<String>,
    /// The handling of rows that already exist in the table. It follows from the topic, and must agree with that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mode: Option<LoadMode>,
    /// The capture whose tables are copied, instead of `from`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub capture: Option<String>,
    /// The schema of the tables, without `table`; absent for the user's current one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub schema: Option<String>,
    /// Has no effect: bad rows are always kept.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reject: bool,
    /// What `mode: append` does if the table was emptied; absent to refuse.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_empty: Option<OnEmpty>,
}

/// The handling of rows that already exist in a warehouse table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LoadMode {
    /// Inserts all rows without checking for existing ones.
    #[default]
    Append,
    /// Replaces existing rows that have the same key.
    Merge,
}

/// The handling of a warehouse table that has lost the rows which were appended to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OnEmpty {
    /// Loads the whole lake again.
    Refill,
    /// Loads only the commits that are new.
    Continue,
}

/// A sink that writes to a key-value or document store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Nosql {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The input topics.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub from: Vec<String>,
    /// The type of store.
    pub store: NosqlKind,
    /// The store's URL; null for the cloud provider's default endpoint.
    pub url: Option<String>,
    /// The table or collection.
    pub table: String,
    /// The field that is the partition key.
    pub pk: String,
    /// The field that is the sort key; null if there is none.
    pub sk: Option<String>,
    /// The field that decides which of two rows is newer; null to decide by their offsets.
    pub version_field: Option<String>,
    /// The source of the password: `env:NAME` or `file:PATH`; null if none is needed.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<SecretRef>,
    /// Has no effect: bad rows are always kept.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reject: bool,
}

/// A type of key-value or document store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NosqlKind {
    /// An Amazon `DynamoDB` table.
    #[default]
    Dynamodb,
    /// A `MongoDB` collection.
    Mongo,
    /// A Redis key-value store.
    Redis,
}

impl Lake {
    /// Whether both keep their tables in the same place.
    pub fn has_place_of(&self, other: &Self) -> bool {
        self.url == other.url && self.catalog == other.catalog && self.namespace == other.namespace
    }
}

impl Warehouse {
    /// Whether its URL shows that it is Redshift.
    pub fn is_redshift(&self) -> bool {
        crate::validators::canonical_scheme(&self.url).starts_with("redshift")
    }
}

impl Sink {
    /// Returns the step's name.
    pub fn name(&self) -> &str {
        match self {
            Self::Lake(lake) => &lake.name,
            Self::Warehouse(warehouse) => &warehouse.name,
            Self::Nosql(nosql) => &nosql.name,
        }
    }

    /// Returns the sink's input topics; empty for a warehouse, which reads a lake.
    pub fn topics(&self) -> &[String] {
        match self {
            Self::Lake(lake) => &lake.from,
            Self::Nosql(nosql) => &nosql.from,
            Self::Warehouse(_) => &[],
        }
    }
}

/// The error for a name that no sink of the requested kind has.
#[derive(Debug, thiserror::Error)]
#[error("no {kind} `{name}`; there are: {available_names}")]
pub struct UnknownSink {
    kind: &'static str,
    name: String,
    available_names: String,
}

impl Pipeline {
    /// Finds a lake by its name.
    pub fn lake(&self, name: &str) -> Option<&Lake> {
        self.sinks.iter().find_map(|sink| match sink {
            Sink::Lake(lake) if lake.name == name => Some(lake),
            _ => None,
        })
    }

    /// Returns the topics whose tables a warehouse gets, apart from those of a capture.
    pub fn warehouse_topics<'a>(&'a self, warehouse: &'a Warehouse) -> Vec<&'a String> {
        let topics = self.lake(&warehouse.from).map_or(&warehouse.results, |lake| &lake.from).iter();
        topics.filter(|topic| warehouse.topic.as_ref().is_none_or(|selected| selected == *topic)).collect()
    }

    /// Returns the topics of queries whose tables a sink creates from the topic itself, and replaces when their columns
    /// change.
    pub fn copied_results<'a>(&'a self, sink: &'a Sink) -> Vec<&'a String> {
        let graph = self.graph();
        let is_of_query =
            |topic: &str| graph.writers(topic).iter().any(|step| matches!(step.kind, StepKind::Query(_)));

        match sink {
            Sink::Lake(lake) => {
                let is_table =
                    |topic: &&String| is_of_query(topic) && graph.kind(topic) == TopicKind::Results;
                lake.from.iter().filter(is_table).collect()
            }
            Sink::Warehouse(warehouse) if !warehouse.is_redshift() => {
                self.warehouse_topics(warehouse).into_iter().filter(|topic| is_of_query(topic)).collect()
            }
            Sink::Warehouse(_) | Sink::Nosql(_) => Vec::new(),
        }
    }

    /// Returns the topics of queries that copy-diff can compare with a sink's tables: those that have all current
    /// results.
    pub fn compared_results<'a>(&'a self, sink: &'a Sink) -> Vec<&'a String> {
        let mut topics = match sink {
            Sink::Nosql(store) if store.from.len() == 1 => store.from.iter().collect(),
            _ => self.copied_results(sink),
        };
        let graph = self.graph();
        topics.retain(|topic| graph.kind(topic) == TopicKind::Results && graph.origin(topic) == *topic);
        if let Sink::Nosql(store) = sink {
            let is_in_store_key = |name: &String| *name == store.pk || Some(name) == store.sk.as_ref();
            topics.retain(|topic| self.topics[*topic].key.iter().all(is_in_store_key));
        }

        topics
    }

    /// Returns the consumer group that shows a sink's lag in its copied results.
    pub fn results_group(&self, sink: &Sink) -> String {
        format!("{}.results", self.sink_group(sink))
    }

    /// Reports the warehouses that cannot take the rows of their lake.
    pub(crate) fn warehouse_problems(&self) -> Vec<Unsupported> {
        let mut problems = Vec::new();
        for (index, sink) in self.sinks.iter().enumerate() {
            let Sink::Warehouse(warehouse) = sink else { continue };
            if !warehouse.results.is_empty() && (!warehouse.from.is_empty() || !warehouse.table.is_empty()) {
                problems.push((
                    format!("sinks[{index}].results"),
                    "does not go with `from` or `table`".to_owned(),
                ));
            } else if self.copied_results(sink).len() < warehouse.results.len() {
                let reason = "only PostgreSQL loads topics, and only those of queries; name a lake in `from`";
                problems.push((format!("sinks[{index}].results"), reason.to_owned()));
            }

            if let Some(lake) = self.lake(&warehouse.from)
                && let Some(capture) = &lake.capture
                && !warehouse.is_redshift()
            {
                let reason = format!("{} copies a capture; use `capture: {capture}` instead", lake.name);
                problems.push((format!("sinks[{index}].from"), reason));
            }

            let has_other_key = |topic: &&String| self.topics[*topic].key != warehouse.key;
            if !warehouse.key.is_empty() && self.copied_results(sink).iter().any(has_other_key) {
                let reason = "the table has the `key` of its topic; leave this one out".to_owned();
                problems.push((format!("sinks[{index}].key"), reason));
            }
        }

        problems
    }

    /// Finds a sink by name. `select` returns a sink's settings if it is of the requested kind.
    ///
    /// # Errors
    /// Fails if there is no such sink, and lists the sinks of that kind.
    pub fn sink<'a, T>(
        &'a self,
        name: &str,
        kind: &'static str,
        select: impl Fn(&'a Sink) -> Option<&'a T>,
    ) -> Result<&'a T, UnknownSink> {
        let candidates = || self.sinks.iter().filter_map(|sink| Some((sink.name(), select(sink)?)));
        if let Some((_, settings)) = candidates().find(|(sink_name, _)| *sink_name == name) {
            return Ok(settings);
        }

        let available_names = candidates().map(|(sink_name, _)| sink_name).collect::<Vec<_>>().join(", ");
        let available_names = if available_names.is_empty() { "none".to_owned() } else { available_names };
        Err(UnknownSink { kind, name: name.to_owned(), available_names })
    }
}
