//! The steps that run a SQL query on Spark, and the settings of all Spark steps.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde::Serialize;
use serde_json::{Value, json};
use values::units::Span;
use yaml::Field;

use crate::decode::{decode_named_entries, decode_time_unit};
use crate::engines::Unsupported;
use crate::model::{Lake, Pipeline, TimeUnit};
use crate::{sql, validators};

/// A step that runs a SQL query over topics, in Spark Structured Streaming.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Query {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The input topics, by their table names in the query; absent for the tables that `sql` names.
    #[serde(default)]
    pub from: BTreeMap<String, QueryInput>,
    /// The tables of lakes and databases, by their names in the query.
    #[serde(default)]
    pub lookups: BTreeMap<String, Lookup>,
    /// One `SELECT` statement of Spark SQL.
    pub sql: String,
    /// The point at which results are written.
    #[serde(default)]
    pub emit: QueryEmit,
    /// The output topic; absent if it has the step's name.
    #[serde(default)]
    pub to: String,
    /// The columns that identify a result; absent for the `key` of the topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key: Vec<String>,
}

/// A topic as a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueryInput {
    /// The topic; absent if it has the table's name.
    #[serde(default)]
    pub topic: String,
    /// The columns and their Spark types, such as `id bigint, amount decimal(12,2)`; empty for those that the messages name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub columns: String,
    /// The event time; null if the query needs none.
    pub time: Option<QueryTime>,
}

/// The event time of a query's input.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueryTime {
    /// A column of the type `timestamp`.
    pub field: String,
    /// How far a row may lag behind the newest one and still be on time.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub watermark: Span,
    /// The unit of a time that is a number; null for text.
    pub unit: Option<TimeUnit>,
}

/// A table that a query reads again for each batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Lookup {
    /// The name of a database; null for a lake.
    pub database: Option<String>,
    /// The name of a lake with Iceberg tables; null for a database.
    pub lake: Option<String>,
    /// The table's name there.
    pub table: String,
}

/// The point at which a query's results are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum QueryEmit {
    /// Once, when a row can no longer change: Spark's append mode.
    #[default]
    Final,
    /// After each batch that changes a row: Spark's update mode.
    Update,
}

/// The settings of all steps that Spark runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Spark {
    /// The version of Spark; null for 4.2.0.
    pub version: Option<String>,
    /// Whether Spark's installation or image has all jars, so that none is downloaded.
    #[serde(default)]
    pub offline: bool,
    /// Whether a job serves Spark's web interface, which has no login.
    #[serde(default, skip_serializing_if = "crate::model::is_default")]
    pub ui: bool,
    /// The directory of the checkpoints, such as `s3a://lake/checkpoints`; absent for the state of each step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoints: Option<String>,
    /// Whether Airflow keeps each job running, instead of starting it in each run.
    #[serde(default, skip_serializing_if = "crate::model::is_default")]
    pub continuous: bool,
}

static CHANGE_RECORD_COLUMN: LazyLock<Regex> =
    LazyLock::new(|| regex(r"^\s*`?(record|op|before|after|unchanged|src)`?[\s:]"));
static ROW_COLUMN: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)\b(before|after)`?[\s:]+(struct|map|variant|string)"));
static COUNTING_FUNCTION: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)\b(sum|try_sum|count|count_if|avg|mean) \("));
static STATEFUL_WORD: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)\b(group by|distinct|limit)\b|\b(min|max) \("));

#[expect(clippy::expect_used, reason = "the patterns are constants")]
pub(crate) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

impl QueryInput {
    /// Whether the document gives its columns or its time, as it does for a stream of events.
    pub(crate) fn is_described(&self) -> bool {
        !self.columns.is_empty() || self.time.is_some()
    }

    /// Whether its columns are the fields of change records, rather than those of their rows.
    pub fn reads_change_records(&self) -> bool {
        ROW_COLUMN.is_match(&self.columns)
            || !self.columns.is_empty()
                && self.columns.split(',').all(|column| CHANGE_RECORD_COLUMN.is_match(column))
    }
}

impl Query {
    /// Returns the SQL without its comments and its layout.
    fn normalized_sql(&self) -> String {
        sql::tokens(&self.sql).join(" ")
    }

    fn counts_rows(&self) -> bool {
        COUNTING_FUNCTION.is_match(&self.normalized_sql())
    }

    /// Whether its text suggests that a result depends on several rows of a stream. Only Spark's plan tells for certain.
    pub fn may_keep_state(&self) -> bool {
        self.from.len() > 1 || self.counts_rows() || STATEFUL_WORD.is_match(&self.normalized_sql())
    }
}

impl Spark {
    /// Returns the version of Spark.
    pub fn version(&self) -> &str {
        self.version.as_deref().unwrap_or("4.2.0")
    }

    /// Returns the name of Apache's image of that version.
    pub fn image(&self) -> String {
        format!("apache/spark:{}-python3", self.version())
    }

    /// Returns the checkpoint of a step, if the document names their directory.
    pub fn checkpoint_of(&self, step: &str) -> Option<String> {
        self.checkpoints.as_ref().map(|url| format!("{}/{step}", url.trim_end_matches('/')))
    }

    /// Validates a version.
    ///
    /// # Errors
    /// Fails unless it is a release of Spark 4.
    pub fn parse_version(text: &str) -> Result<String, String> {
        let parts: Vec<_> = text.split('.').collect();
        let is_number =
            |part: &&str| (1..=4).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
        let is_valid = parts.len() == 3 && parts.iter().all(is_number) && parts[0] == "4";
        if is_valid { Ok(text.to_owned()) } else { Err(format!("`{text}` is not a version such as 4.2.0")) }
    }
}

pub(crate) fn decode_spark(field: &Field) -> Option<Spark> {
    let mut keys = field.mapping()?;
    let spark = Spark {
        version: keys.optional("version", |f| {
            Spark::parse_version(&f.text()?).map_err(|reason| f.report(reason)).ok()
        }),
        offline: keys.optional_or("offline", false, Field::boolean),
        ui: keys.optional_or("ui", false, Field::boolean),
        checkpoints: keys.optional("checkpoints", |f| {
            let url = f.text()?;
            if !url.contains(":/") || url.starts_with("s3:") {
                f.report("expected a URL of Hadoop, such as s3a://lake/checkpoints");
            }
            Some(url)
        }),
        continuous: keys.optional_or("continuous", false, Field::boolean),
    };
    keys.finish();
    Some(spark)
}

pub(crate) fn decode(field: &Field) -> Query {
    let Some(mut keys) = field.mapping() else { return Query::default() };
    let emit_choices = [("final", QueryEmit::Final), ("update", QueryEmit::Update)];
    let name = keys.required("name", validators::label).unwrap_or_default();
    let from = keys.optional("from", |f| decode_tables(f, decode_input));
    let lookups = keys.optional_or("lookups", BTreeMap::new(), |f| decode_tables(f, |_, f| decode_lookup(f)));
    let sql = keys.required("sql", Field::text).unwrap_or_default();
    let query = Query {
        name,
        from: from.unwrap_or_else(|| named_inputs(&sql, &lookups)),
        lookups,
        sql,
        emit: keys.optional_or("emit", QueryEmit::default(), |f| f.one_of(&emit_choices)),
        to: keys.optional_or("to", String::new(), validators::topic),
        key: keys.optional_or("key", Vec::new(), validators::names),
    };
    keys.finish();
    query
}

/// Returns an input for each table that the SQL names, from the topic of that name.
fn named_inputs(sql: &str, lookups: &BTreeMap<String, Lookup>) -> BTreeMap<String, QueryInput> {
    let mut inputs = BTreeMap::new();
    for name in sql::table_names(sql) {
        if !lookups.keys().any(|lookup| lookup.eq_ignore_ascii_case(&name)) {
            inputs.insert(name.clone(), QueryInput { topic: name, ..QueryInput::default() });
        }
    }
    inputs
}

fn decode_tables<T>(
    field: &Field,
    decode: impl Fn(&str, &Field) -> Option<T>,
) -> Option<BTreeMap<String, T>> {
    decode_named_entries(field, |name, f| {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            f.report_with_hint(
                "a table's name in a query has letters, digits and `_`",
                "`topic` or `table` gives the real name",
            );
        }
        Some((name.to_owned(), decode(name, f)?))
    })
}

fn decode_input(name: &str, field: &Field) -> Option<QueryInput> {
    let mut keys = field.mapping()?;
    let input = QueryInput {
        topic: keys.optional_or("topic", name.to_owned(), validators::topic),
        columns: keys.optional_or("columns", String::new(), Field::text),
        time: keys.optional("time", decode_time),
    };
    keys.finish();
    Some(input)
}

fn decode_time(field: &Field) -> Option<QueryTime> {
    let mut keys = field.mapping()?;
    let time = QueryTime {
        field: keys.required("field", validators::name).unwrap_or_default(),
        watermark: keys.required("watermark", Field::parse).unwrap_or_default(),
        unit: keys.optional("unit", decode_time_unit),
    };
    keys.finish();
    Some(time)
}

fn decode_lookup(field: &Field) -> Option<Lookup> {
    let mut keys = field.mapping()?;
    let lookup = Lookup {
        database: keys.optional("database", validators::name),
        lake: keys.optional("lake", validators::label),
        table: keys.required("table", validators::name).unwrap_or_default(),
    };

    keys.finish();
    if lookup.database.is_some() == lookup.lake.is_some() {
        field.report("give either database or lake");
    }
    Some(lookup)
}

impl Pipeline {
    /// Whether Spark runs the step of this name.
    pub fn is_spark_step(&self, name: &str) -> bool {
        self.step(name).is_some_and(|step| step.is_spark())
    }

    /// Returns the lake of a lookup, if it names one.
    pub fn lake_of(&self, lookup: &Lookup) -> Option<&Lake> {
        self.lake(lookup.lake.as_ref()?)
    }

    /// Returns the keys on which a query's state and results depend. Their hash is stored, so the form must not change.
    pub fn query_definition(&self, query: &Query) -> BTreeMap<String, Value> {
        let input = |input: &QueryInput| {
            json!([input.topic, input.time.as_ref().map(|time| (&time.field, time.unit))])
        };
        let settings = [
            ("sql", json!(query.normalized_sql())),
            ("from", query.from.iter().map(|(name, it)| json!([name, input(it)])).collect()),
            (
                "lookups",
                query
                    .lookups
                    .iter()
                    .map(|(name, it)| json!([name, it.database, it.lake, it.table]))
                    .collect(),
            ),
            ("emit", json!(query.emit)),
            ("to", json!([query.to, self.topics.get(&query.to).map(|topic| &topic.key)])),
        ];
        settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// Returns why a query cannot replace its results in their topic, as a rebuild and a query over tables do.
    pub fn why_results_are_not_replaceable(&self, query: &Query) -> Option<String> {
        if self.graph().writers(&query.to).len() > 1 {
            return Some(format!("other steps also write {}", query.to));
        }
        let has_key = self.topics.get(&query.to).is_some_and(|topic| !topic.key.is_empty());
        if has_key {
            return None;
        }
        Some(format!("{} has no `key` by which a result is replaced or deleted", query.to))
    }

    pub(crate) fn query_problems(&self, index: usize, query: &Query) -> Vec<Unsupported> {
        let mut problems =
            self.spark_topic_limits(query.from.values().map(|input| &input.topic), &query.to, "");
        let mut report =
            |key: &str, reason: &str| problems.push((format!("queries[{index}].{key}"), reason.to_owned()));
        if query.from.is_empty() {
            report("from", "a query needs at least one topic, here or after SELECT … FROM in its `sql`");
        }
        if !query.key.is_empty() && self.topics.get(&query.to).is_some_and(|topic| topic.key != query.key) {
            report("key", "its topic has another `key`; leave one out");
        }

        if query.emit == QueryEmit::Update
            && self.topics.get(&query.to).is_some_and(|topic| topic.key.is_empty())
        {
            report(
                "to",
                "with emit: update, the topic needs the `key` by which a result replaces an earlier one",
            );
        }

        for (name, lookup) in &query.lookups {
            let key = format!("lookups.{name}");
            if query.from.keys().any(|input| input.eq_ignore_ascii_case(name)) {
                report(&key, "`from` also has a table of this name");
            }

            match &lookup.database {
                Some(database) if !self.databases.contains_key(database) => {
                    report(&key, &format!("no database `{database}`"));
                }
                None if self.lake_of(lookup).is_none() => {
                    report(&key, "no lake has this name");
                }
                _ => {}
            }
        }

        problems
    }
}
