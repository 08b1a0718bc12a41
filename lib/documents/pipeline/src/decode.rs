//! Decodes the YAML tree into the model.
//!
//! An invalid field is recorded as a problem and replaced with an empty value, so that
//! [`check`](crate::check) can still validate the rest. Such a partial model never reaches a caller.

use std::collections::BTreeMap;

use values::units::Span;
use yaml::{Field, MappingReader};

use crate::expressions::{Aggregate, Partition};
use crate::graph::Edges;
use crate::model::{
    Database, Dedupe, Emit, Engine, EventTime, Join, Kafka, KafkaLogin, Lake, LoadMode, Mode, Nosql,
    NosqlKind, OnEmpty, Partitioner, Pipeline, Registry, Roll, Schedule, Shape, Sink, Source, SourceEngine,
    TableFormat, TimeUnit, Topic, ValueFormat, Warehouse, Watch, Windows,
};
use crate::zone::{Weekday, Zone};
use crate::{capture, clean, cron, dbt, defaults, page, query, transform, validators, workload};

const WEEKDAYS: [(&str, Weekday); 7] = [
    ("monday", Weekday::Monday),
    ("tuesday", Weekday::Tuesday),
    ("wednesday", Weekday::Wednesday),
    ("thursday", Weekday::Thursday),
    ("friday", Weekday::Friday),
    ("saturday", Weekday::Saturday),
    ("sunday", Weekday::Sunday),
];

const DATABASE_SCHEMES: [&str; 5] = ["sqlite", "postgres", "mysql", "clickhouse", "redshift"];
const WAREHOUSE_SCHEMES: [&str; 3] = ["postgres", "redshift", "redshift-serverless"];

/// Decodes the whole document. Returns `None` if it is not a mapping or is another kind of document.
pub(crate) fn decode_pipeline(root: &Field) -> Option<Pipeline> {
    let other_documents: [(&str, &[&str]); 2] = [
        ("a platform document, not a pipeline document", &["cluster", "hosts"]),
        ("a Kubernetes manifest, not a pipeline document", &["apiVersion", "kind"]),
    ];
    if root.reject_other_document(&other_documents) {
        return None;
    }

    let mut keys = root.mapping()?;
    let captures = keys.optional_or("captures", Vec::new(), |f| f.list(|f| Some(capture::decode(f))));
    let pipeline = Pipeline {
        version: keys.required("version", |f| f.integer(1..=1)).unwrap_or_default(),
        name: keys.required("name", validators::label).unwrap_or_default(),
        databases: keys.optional_or("databases", BTreeMap::new(), |f| {
            decode_named_entries(f, |name, f| Some((decode_database_name(name, f)?, decode_database(f)?)))
        }),
        kafka: keys.optional("kafka", decode_kafka),
        // A capture creates the topics of its tables.
        topics: if captures.is_empty() {
            keys.required("topics", decode_topics).unwrap_or_default()
        } else {
            keys.optional("topics", decode_topics).unwrap_or_default()
        },
        captures,
        sources: keys.optional_or("sources", Vec::new(), |f| f.list(|f| Some(decode_source(f)))),
        windows: keys.optional_or("windows", Vec::new(), |f| f.list(|f| Some(decode_window_step(f)))),
        transforms: keys.optional_or("transforms", Vec::new(), |f| f.list(|f| Some(transform::decode(f)))),
        queries: keys.optional_or("queries", Vec::new(), |f| f.list(|f| Some(query::decode(f)))),
        sinks: keys.optional_or("sinks", Vec::new(), |f| f.list(|f| Some(decode_sink(f)))),
        dbt: keys.optional("dbt", dbt::decode),
        schedule: keys.optional("schedule", decode_schedule),
        watch: keys.optional_or("watch", Watch::default(), decode_watch),
        page: keys.optional("page", page::decode),
        pods: keys.optional("pods", workload::decode_pods).unwrap_or_default(),
        nifi: keys.optional("nifi", workload::decode_nifi).unwrap_or_default(),
        spark: keys.optional("spark", query::decode_spark).unwrap_or_default(),
        workloads: keys.optional_or("workloads", BTreeMap::new(), |f| {
            decode_named_entries(f, |name, f| Some((name.to_owned(), workload::decode_workload(f)?)))
        }),
        edges: Edges::default(),
    };
    keys.finish();
    Some(pipeline)
}

fn decode_topics(field: &Field) -> Option<BTreeMap<String, Topic>> {
    decode_named_entries(field, |name, f| Some((decode_topic_name(name, f)?, decode_topic(f)?)))
}

/// Decodes a mapping with user-defined keys.
pub(crate) fn decode_named_entries<T>(
    field: &Field,
    read: impl Fn(&str, &Field) -> Option<(String, T)>,
) -> Option<BTreeMap<String, T>> {
    Some(field.entries()?.iter().filter_map(|(name, field)| read(name, field)).collect())
}

/// Validates a key of the `databases` mapping.
fn decode_database_name(name: &str, field: &Field) -> Option<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let is_valid = (1..=63).contains(&name.len()) && name.chars().all(is_allowed);
    if !is_valid {
        field.report("a name is 1 to 63 letters, digits, `-` and `_`");
        return None;
    }
    Some(name.to_owned())
}

fn decode_topic_name(name: &str, field: &Field) -> Option<String> {
    let is_valid = validators::is_topic_name(name);
    if !is_valid {
        field.report("a topic's name is 1 to 249 letters, digits, `.`, `_` and `-`");
        return None;
    }
    Some(name.to_owned())
}

fn decode_field_name(name: &str, field: &Field) -> Option<String> {
    let is_valid = validators::is_field_name(name);
    if !is_valid {
        field.report("a field's name is 1 to 256 bytes without control characters");
        return None;
    }
    Some(name.to_owned())
}

fn decode_database(field: &Field) -> Option<Database> {
    let mut keys = field.mapping()?;
    let driver = keys.optional("driver", decode_class_name);
    let schemes = if driver.is_some() { &["jdbc"][..] } else { &DATABASE_SCHEMES };
    let database = Database {
        url: keys.required("url", |f| validators::url(f, schemes)).unwrap_or_default(),
        password: keys.optional("password", Field::parse),
        user: keys.optional("user", validators::name),
        driver,
    };

    keys.finish();
    if database.user.is_some() && database.driver.is_none() {
        field.report("`user` needs `driver`; otherwise the URL has the user");
    }
    Some(database)
}

fn decode_class_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._".contains(c)) {
        field.report("expected a Java class, such as org.postgresql.Driver");
    }
    Some(name)
}

fn decode_kafka(field: &Field) -> Option<Kafka> {
    let mut keys = field.mapping()?;
    let kafka = Kafka {
        brokers: keys
            .optional("brokers", |f| validators::non_empty_list(f, validators::authority))
            .unwrap_or_default(),
        security: keys.optional("security", Field::parse),
        login: keys.optional("login", decode_kafka_login),
        config: keys.optional_or("config", BTreeMap::new(), decode_kafka_config),
        registry: keys.optional("registry", decode_registry),
    };

    keys.finish();
    if kafka.security.is_some() && kafka.login.is_some() {
        field.report("use only one of login and security");
    }
    Some(kafka)
}

fn decode_kafka_login(field: &Field) -> Option<KafkaLogin> {
    let mut keys = field.mapping()?;
    let user = keys.required("user", Field::text);
    let password = keys.required("password", Field::parse);
    let ca_file = keys.optional("ca_file", Field::text);
    keys.finish();
    Some(KafkaLogin::new(user?, password?, ca_file))
}

fn decode_registry(field: &Field) -> Option<Registry> {
    let mut keys = field.mapping()?;
    let registry = Registry {
        url: keys.required("url", |f| validators::url(f, &["https", "http"])).unwrap_or_default(),
        user: keys.optional("user", validators::name),
        password: keys.optional("password", Field::parse),
    };
    keys.finish();
    Some(registry)
}

pub(crate) fn decode_kafka_config(field: &Field) -> Option<BTreeMap<String, String>> {
    decode_named_entries(field, decode_kafka_setting)
}

fn decode_kafka_setting(name: &str, field: &Field) -> Option<(String, String)> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || !name.chars().all(is_allowed) {
        field.report("a setting's name is made of a-z, 0-9 and dots");
        return None;
    }

    // The document is shared, so it must not contain secrets.
    if ["password", "secret", "sasl.username", "private"].iter().any(|keyword| name.contains(keyword)) {
        field.report_with_hint(
            "secrets do not belong in this file",
            "use kafka.security with env:NAME or file:PATH",
        );
        return None;
    }
    Some((name.to_owned(), field.text()?))
}

fn decode_topic(field: &Field) -> Option<Topic> {
    let mut keys = field.mapping()?;
    let partitioner_choices = [("murmur2", Partitioner::Murmur2), ("crc32", Partitioner::Crc32)];
    let format_choices =
        [("json", ValueFormat::Json), ("avro", ValueFormat::Avro), ("protobuf", ValueFormat::Protobuf)];
    let topic = Topic {
        partitions: keys.optional_or("partitions", defaults::partitions(), |f| f.integer(1..=10_000)),
        replicas: keys.optional("replicas", |f| f.integer(1..=100)),
        key: keys.optional_or("key", Vec::new(), names_or_empty),
        partitioner: keys.optional("partitioner", |f| f.one_of(&partitioner_choices)),
        format: keys.optional_or("format", ValueFormat::default(), |f| f.one_of(&format_choices)),
        schema: keys.optional("schema", validators::file),
        config: keys.optional_or("config", BTreeMap::new(), decode_kafka_config),
    };
    keys.finish();
    Some(topic)
}

/// Decodes a source. Returns an empty one for an invalid entry, so that later sources keep their indexes.
fn decode_source(field: &Field) -> Source {
    let mut source = Source::default();
    let Some(mut keys) = field.mapping() else { return source };
    let mode_choices = [("snapshot", Mode::Snapshot), ("incremental", Mode::Incremental), ("cdc", Mode::Cdc)];
    let engine_choices = [("native", SourceEngine::Native), ("nifi", SourceEngine::Nifi)];

    source.name = keys.required("name", validators::label).unwrap_or_default();
    source.engine = keys.optional_or("engine", SourceEngine::default(), |f| f.one_of(&engine_choices));
    source.from = keys.required("from", validators::name).unwrap_or_default();
    // Stored documents have this key. It is accepted and ignored.
    keys.former("role");
    source.table = keys.required("table", validators::name).unwrap_or_default();
    source.columns = keys.optional_or("columns", Vec::new(), names_or_empty);

    source.mode = keys.optional_or("mode", Mode::default(), |f| f.one_of(&mode_choices));
    source.cursor = keys.optional_or("cursor", Vec::new(), names_or_empty);
    source.overlap = keys.optional_or("overlap", Span::default(), Field::parse);
    source.slot = keys.optional("slot", decode_slot_name);
    source.publication = keys.optional("publication", validators::name);
    source.server_id = keys.optional("server_id", |f| f.integer(1..=u32::MAX));

    source.accept_gaps = keys.optional_or("accept_gaps", false, Field::boolean);
    source.accept_schema = keys.optional_or("accept_schema", false, Field::boolean);
    source.resnapshot = keys.optional("resnapshot", Field::text);
    source.never_edited = keys.optional_or("never_edited", false, Field::boolean);
    source.never_deleted = keys.optional_or("never_deleted", false, Field::boolean);
    source.safe_because = keys.optional("safe_because", validators::name);

    // Stored documents have this key. The position of every source is in Kafka.
    keys.optional("state", |f| f.one_of(&[("file", ()), ("kafka", ())]));
    source.every = keys.optional("every", validators::positive_span);
    source.clean = keys.optional_or("clean", Vec::new(), |f| f.list(clean::decode::rule));
    source.to = keys.required("to", validators::topic).unwrap_or_default();
    keys.finish();
    source
}

/// Decodes a list of names that may be empty, as it is in the normal form.
pub(crate) fn names_or_empty(field: &Field) -> Option<Vec<String>> {
    match field.value() {
        yaml::Value::List(items) if items.is_empty() => Some(Vec::new()),
        _ => validators::names(field),
    }
}

/// Decodes a replication slot name by PostgreSQL's rules.
pub(crate) fn decode_slot_name(field: &Field) -> Option<String> {
    let slot_name = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let is_valid = (1..=63).contains(&slot_name.len()) && slot_name.chars().all(is_allowed);
    if !is_valid {
        field.report("a slot's name is 1 to 63 of a-z, 0-9 and `_`");
        return None;
    }
    Some(slot_name)
}

fn decode_window_step(field: &Field) -> Windows {
    let mut windows = Windows {
        name: String::new(),
        engine: Engine::default(),
        from: Vec::new(),
        to: String::new(),
        time: EventTime {
            field: String::new(),
            watermark: Span::default(),
            idle: None,
            lateness: Span::default(),
            late: None,
            unit: None,
        },
        window: Shape::Tumbling(Span::default()),
        by: Vec::new(),
        aggregates: BTreeMap::new(),
        emit: Emit::default(),
        dedupe: None,
        join: None,
        skip_changes: false,
    };

    let Some(mut keys) = field.mapping() else { return windows };
    let engine_choices = [("native", Engine::Native), ("spark", Engine::Spark)];
    let emit_choices = [("final", Emit::Final), ("update", Emit::Update), ("both", Emit::Both)];

    windows.name = keys.required("name", validators::label).unwrap_or_default();
    windows.engine = keys.optional_or("engine", Engine::default(), |f| f.one_of(&engine_choices));
    windows.from =
        keys.required("from", |f| validators::non_empty_list(f, validators::topic)).unwrap_or_default();
    windows.to = keys.required("to", validators::topic).unwrap_or_default();
    if let Some(time) = keys.required("time", decode_event_time) {
        windows.time = time;
    }

    if let Some(window) = keys.required("window", decode_window_shape) {
        windows.window = window;
    }

    windows.by = keys.optional_or("by", Vec::new(), names_or_empty);
    windows.aggregates = keys.required("aggregates", decode_aggregates).unwrap_or_default();
    windows.emit = keys.optional_or("emit", Emit::default(), |f| f.one_of(&emit_choices));
    windows.dedupe = keys.optional("dedupe", decode_dedupe);
    windows.skip_changes = keys.optional_or("skip_changes", false, Field::boolean);
    windows.join = keys.optional("join", decode_join);
    keys.finish();
    windows
}

fn decode_aggregates(field: &Field) -> Option<BTreeMap<String, Aggregate>> {
    let aggregates = decode_named_entries(field, |name, f| Some((decode_field_name(name, f)?, f.parse()?)))?;
    if matches!(field.value(), yaml::Value::Map(entries) if entries.is_empty()) {
        field.report_with_hint("at least one aggregate is required", "{n: count}");
    }
    Some(aggregates)
}

fn decode_event_time(field: &Field) -> Option<EventTime> {
    let mut keys = field.mapping()?;
    let time = EventTime {
        field: keys.required("field", validators::name).unwrap_or_default(),
        watermark: keys.required("watermark", Field::parse).unwrap_or_default(),
        idle: keys.optional("idle", validators::positive_span),
        lateness: keys.optional_or("lateness", Span::default(), Field::parse),
        late: keys.optional("late", validators::topic),
        unit: keys.optional("unit", decode_time_unit),
    };
    keys.finish();
    Some(time)
}

pub(crate) fn decode_time_unit(field: &Field) -> Option<TimeUnit> {
    field.one_of(&[("s", TimeUnit::S), ("ms", TimeUnit::Ms), ("us", TimeUnit::Us)])
}

fn decode_window_shape(field: &Field) -> Option<Shape> {
    let mut keys = field.mapping()?;
    let tumbling = keys.optional("tumbling", validators::positive_span).map(Shape::Tumbling);
    let session = keys.optional("session", validators::positive_span).map(Shape::Session);
    let hop = keys.optional("hop", decode_hopping_window);
    let day = keys.optional("day", decode_daily_window);
    let week = keys.optional("week", decode_weekly_window);
    keys.finish();

    let key_count = match field.value() {
        yaml::Value::Map(entries) => entries.len(),
        _ => 0,
    };
    if key_count != 1 {
        field.report_with_hint(
            "exactly one kind of window is required",
            "{tumbling: 1m}, {hop: {size: 10m, every: 1m}}, {session: 15m}, {day: {timezone: Europe/Berlin}} or {week: {}}",
        );
    }

    tumbling.or(session).or(hop).or(day).or(week)
}

fn decode_daily_window(field: &Field) -> Option<Shape> {
    let mut keys = field.mapping()?;
    let timezone = keys.optional_or("timezone", Zone::UTC, validators::timezone);
    keys.finish();
    Some(Shape::Day { timezone })
}

fn decode_weekly_window(field: &Field) -> Option<Shape> {
    let mut keys = field.mapping()?;
    let timezone = keys.optional_or("timezone", Zone::UTC, validators::timezone);
    let begins = keys.optional_or("begins", Weekday::default(), |f| f.one_of(&WEEKDAYS));
    keys.finish();
    Some(Shape::Week { timezone, begins })
}

fn decode_hopping_window(field: &Field) -> Option<Shape> {
    let mut keys = field.mapping()?;
    let size = keys.required("size", validators::positive_span);
    let every = keys.required("every", validators::positive_span);
    keys.finish();

    let size = size?;
    let every = every?;
    if every > size || size.ms / every.ms > 1000 {
        field.report(format!(
            "a window of {size} every {every}: rows would be in no window, or in more than a thousand"
        ));
        return None;
    }
    Some(Shape::Hop { size, every })
}

fn decode_dedupe(field: &Field) -> Option<Dedupe> {
    let mut keys = field.mapping()?;
    let dedupe = Dedupe {
        key: keys.required("key", validators::names).unwrap_or_default(),
        within: keys.required("within", validators::positive_span).unwrap_or_default(),
    };
    keys.finish();
    Some(dedupe)
}

fn decode_join(field: &Field) -> Option<Join> {
    let mut keys = field.mapping()?;
    let join = Join {
        topic: keys.required("topic", validators::topic).unwrap_or_default(),
        on: keys.required("on", validators::names).unwrap_or_default(),
        within: keys.required("within", validators::positive_span).unwrap_or_default(),
    };
    keys.finish();
    Some(join)
}

#[derive(Clone, Copy)]
enum SinkKind {
    Lake,
    Warehouse,
    Nosql,
}

/// Decodes a sink. Returns an empty lake for an invalid entry, so that later sinks keep their indexes.
pub(crate) fn decode_sink(field: &Field) -> Sink {
    let placeholder = || Sink::Lake(Lake::default());
    let Some(mut keys) = field.mapping() else { return placeholder() };
    let kind_choices =
        [("lake", SinkKind::Lake), ("warehouse", SinkKind::Warehouse), ("nosql", SinkKind::Nosql)];

    match keys.required("kind", |f| f.one_of(&kind_choices)) {
        Some(SinkKind::Lake) => Sink::Lake(decode_lake(keys)),
        Some(SinkKind::Warehouse) => Sink::Warehouse(decode_warehouse(keys)),
        Some(SinkKind::Nosql) => Sink::Nosql(decode_nosql(keys)),
        // Without a valid kind, the other keys cannot be validated.
        None => placeholder(),
    }
}

fn decode_lake(mut keys: MappingReader) -> Lake {
    let capture = keys.optional("capture", validators::label);
    let lake = Lake {
        name: keys.required("name", validators::label).unwrap_or_default(),
        from: keys.optional_or("from", Vec::new(), |f| validators::non_empty_list(f, validators::topic)),
        url: keys.required("url", |f| validators::url(f, &["s3", "file"])).unwrap_or_default(),
        partition: keys.optional_or("partition", Vec::new(), decode_partitions),
        roll: keys.optional_or("roll", Roll::default(), decode_roll),
        format: keys.optional_or("format", TableFormat::default(), decode_table_format),
        catalog: keys.optional("catalog", decode_catalog),
        namespace: keys.optional("namespace", validators::name),
        catalog_token: keys.optional("catalog_token", Field::parse),
        catalog_credential: keys.optional("catalog_credential", Field::parse),
        key: keys.optional_or("key", Vec::new(), names_or_empty),
        capture,
        reject: keys.optional_or("reject", false, Field::boolean),
        accept_gaps: keys.optional_or("accept_gaps", false, Field::boolean),
        retain: keys.optional("retain", validators::positive_span),
        expire_rows: keys.optional("expire_rows", validators::positive_span),
    };
    keys.finish();
    lake
}

fn decode_table_format(field: &Field) -> Option<TableFormat> {
    if field.text()? == "parquet" {
        field.report_with_hint(
            "only Iceberg tables are written",
            "remove this key, and rename `retain` to `expire_rows`; lake-sink then names the command that converts the lake",
        );
        return None;
    }
    field.one_of(&[("iceberg", TableFormat::Iceberg)])
}

fn decode_catalog(field: &Field) -> Option<String> {
    let name = field.text()?;
    if name == "glue" { Some(name) } else { validators::url(field, &["https", "http"]) }
}

fn decode_partitions(field: &Field) -> Option<Vec<Partition>> {
    let partitions: Vec<Partition> = field.list(Field::parse)?;
    for (n, partition) in partitions.iter().enumerate() {
        if partitions[..n].iter().any(|other| other.name == partition.name) {
            field.report(format!("`{}` occurs twice", partition.name));
        }
    }
    Some(partitions)
}

fn decode_roll(field: &Field) -> Option<Roll> {
    let mut keys = field.mapping()?;
    let roll = Roll {
        size: keys.optional_or("size", defaults::roll_size(), Field::parse),
        age: keys.optional_or("age", defaults::roll_age(), validators::positive_span),
    };
    keys.finish();
    Some(roll)
}

fn decode_warehouse(mut keys: MappingReader) -> Warehouse {
    let mode_choices = [("append", LoadMode::Append), ("merge", LoadMode::Merge)];
    let capture = keys.optional("capture", validators::label);
    let warehouse = Warehouse {
        name: keys.required("name", validators::label).unwrap_or_default(),
        from: keys.optional_or("from", String::new(), validators::label),
        results: keys
            .optional_or("results", Vec::new(), |f| validators::non_empty_list(f, validators::topic)),
        topic: keys.optional("topic", validators::topic),
        url: keys.required("url", |f| validators::url(f, &WAREHOUSE_SCHEMES)).unwrap_or_default(),
        password: keys.optional("password", Field::parse),
        role: keys.optional("role", validators::name),
        table: keys.optional_or("table", String::new(), validators::name),
        key: keys.optional_or("key", Vec::new(), names_or_empty),
        version_field: keys.optional_with_alias("version_field", "newer_by", validators::name),
        capture,
        schema: keys.optional("schema", validators::name),
        reject: keys.optional_or("reject", false, Field::boolean),
        on_empty: keys.optional("on_empty", |f| {
            f.one_of(&[("refill", OnEmpty::Refill), ("continue", OnEmpty::Continue)])
        }),
        mode: keys.optional("mode", |f| f.one_of(&mode_choices)),
    };
    keys.finish();
    warehouse
}

/// The URL schemes of the key-value stores.
const NOSQL_SCHEMES: [&str; 9] = [
    "http",
    "https",
    "mongodb",
    "mongodb+srv",
    "redis",
    "rediss",
    "redis+sentinel",
    "rediss+sentinel",
    "unix",
];

fn decode_nosql(mut keys: MappingReader) -> Nosql {
    let store_choices =
        [("dynamodb", NosqlKind::Dynamodb), ("mongo", NosqlKind::Mongo), ("redis", NosqlKind::Redis)];
    let nosql = Nosql {
        name: keys.required("name", validators::label).unwrap_or_default(),
        from: keys.required("from", |f| validators::non_empty_list(f, validators::topic)).unwrap_or_default(),
        store: keys.required("store", |f| f.one_of(&store_choices)).unwrap_or_default(),
        url: keys.optional("url", |f| validators::url(f, &NOSQL_SCHEMES)),
        table: keys.required("table", validators::name).unwrap_or_default(),
        pk: keys.required("pk", validators::name).unwrap_or_default(),
        reject: keys.optional_or("reject", false, Field::boolean),
        sk: keys.optional("sk", validators::name),
        version_field: keys.optional_with_alias("version_field", "newer_by", validators::name),
        password: keys.optional("password", Field::parse),
    };
    keys.finish();
    nosql
}

fn decode_schedule(field: &Field) -> Option<Schedule> {
    let mut keys = field.mapping()?;
    let schedule = Schedule {
        cron: keys.optional("cron", cron::decode),
        every: keys.optional("every", validators::positive_span),
        timezone: keys.optional_or("timezone", defaults::timezone(), |f| {
            validators::timezone(f).map(|zone| zone.to_string())
        }),
        catchup: keys.optional_or("catchup", false, Field::boolean),
        max_active: keys.optional_or("max_active", defaults::max_active(), |f| f.integer(1..=100)),
        retries: keys.optional_or("retries", defaults::retries(), |f| f.integer(0..=100)),
        delay: keys.optional_or("delay", defaults::delay(), validators::positive_span),
        backoff: keys.optional_or("backoff", defaults::backoff(), |f| f.integer(1..=10)),
        timeout: keys.optional_or("timeout", defaults::timeout(), validators::positive_span),
    };

    keys.finish();
    if schedule.cron.is_some() && schedule.every.is_some() {
        field.report("give either cron or every");
    }
    if schedule.cron.as_deref() == Some("@continuous") && schedule.max_active > 1 {
        field.report("@continuous needs max_active: 1");
    }
    Some(schedule)
}

fn decode_watch(field: &Field) -> Option<Watch> {
    let mut keys = field.mapping()?;
    let watch = Watch {
        lag_max: keys.optional("lag_max", |f| f.integer(0..=u64::from(u32::MAX))),
        lag_for: keys.optional_or("lag_for", defaults::lag_for(), Field::parse),
        age_max: keys.optional("age_max", validators::positive_span),
        slot_max: keys.optional("slot_max", Field::parse),
        lost_max: keys.optional_or("lost_max", 0, |f| f.integer(0..=u32::MAX)),
        freshness: keys.optional("freshness", validators::positive_span),
    };
    keys.finish();
    Some(watch)
}
