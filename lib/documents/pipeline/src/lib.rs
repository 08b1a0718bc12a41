//! Parses and validates `pipeline.yaml`, which describes how rows flow from databases through Kafka topics
//! and windowed aggregations into sinks.
//!
//! [`parse`] returns a [`Pipeline`] with every default filled in, or all [`Problem`]s at once. Its [`Graph`] tells what
//! each topic holds; a pair of writer and reader that cannot give right results is a problem. The format is described
//! in bareplane-pipeline(5).
//!
//! Cleaning rules have their own module, [`clean`], because commands also read them from their arguments.

mod capture;
mod check;
pub mod clean;
mod conflicts;
mod cron;
mod dbt;
mod decode;
mod defaults;
mod engines;
mod expressions;
mod field_path;
mod graph;
mod implicit_topics;
mod implied;
mod model;
mod page;
mod query;
mod row_change;
#[cfg(feature = "schema")]
mod schema;
mod secret_files;
mod sql;
mod step;
mod switches;
mod topic_step;
mod transform;
mod validators;
mod workload;
mod zone;

pub use capture::{Capture, CaptureMode, NewTables, TableRules, Verify};
pub use conflicts::Conflict;
pub use dbt::Dbt;
pub use engines::{Unsupported, is_nifi_identifier};
pub use expressions::{Aggregate, Function, Partition, PartitionSource, SecretRef};
pub use graph::{Graph, Storage, TopicKind};
pub use model::{
    Database, Dedupe, Emit, Engine, EventTime, Join, Kafka, KafkaLogin, Lake, LoadMode, Mode, Nosql,
    NosqlKind, OnEmpty, Partitioner, Pipeline, Registry, Roll, Schedule, Shape, Sink, Source, SourceEngine,
    TableFormat, TimeUnit, Topic, UnknownSink, ValueFormat, Warehouse, Watch, Windows,
};
pub use page::{Chart, ChartStyle, Page};
pub use query::{Lookup, Query, QueryEmit, QueryInput, QueryTime, Spark};
#[cfg(feature = "schema")]
pub use schema::schema;
pub use secret_files::map_url_files;
pub use step::{Step, StepKind};
pub use topic_step::TopicStep;
pub use transform::Transform;
pub use values::units::{Size, Span};
pub use workload::{Nifi, Pods, Workload};
pub use yaml::{MAX_BYTES, Problem};
pub use zone::{UnknownZone, Weekday, Zone};

const KIND: yaml::DocumentKind = yaml::DocumentKind {
    key: "kafka",
    file_name: "pipeline.yaml",
    examples: include_str!("../examples.txt"),
};

/// Parses and validates a pipeline document.
///
/// # Errors
/// Returns every problem, in document order.
pub fn parse(text: &str) -> Result<Pipeline, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = yaml::Problems::default();
    let mut pipeline = decode::decode_pipeline(&yaml::Field::root(&tree, &problems));
    if let Some(pipeline) = &mut pipeline {
        pipeline.add_implied();
        pipeline.edges = graph::Edges::new(pipeline);
        check::check(pipeline, &tree, &problems);
    }

    yaml::refuse_empty_protections(text, &tree, &switches::PROTECTIONS, &problems);

    if problems.is_empty()
        && let Some(pipeline) = pipeline
    {
        return Ok(pipeline);
    }
    Err(KIND.explain(&tree, problems.into_sorted()))
}

/// Parses a document that was valid when it was recorded. The rules across its fields may have become stricter since.
pub fn parse_recorded(text: &str) -> Option<Pipeline> {
    let tree = yaml::parse(text).ok()?;
    let problems = yaml::Problems::default();
    let mut pipeline = decode::decode_pipeline(&yaml::Field::root(&tree, &problems))?;
    pipeline.edges = graph::Edges::new(&pipeline);
    if problems.is_empty() { Some(pipeline) } else { None }
}

/// Parses an entry of `sinks` that was recorded.
pub fn parse_recorded_sink(text: &str) -> Option<Sink> {
    let tree = yaml::parse(text).ok()?;
    let problems = yaml::Problems::default();
    let sink = decode::decode_sink(&yaml::Field::root(&tree, &problems));
    if problems.is_empty() { Some(sink) } else { None }
}

/// Returns the line of a path in a document, such as `queries[0].sql`; `None` if the text is not YAML.
pub fn line_of(text: &str, path: &str) -> Option<u32> {
    Some(yaml::parse(text).ok()?.locate(path).0)
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as pipeline;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/pipeline.yaml"));

    /// Returns the problems of the example document after replacing one passage.
    fn problems_with(passage: &str, replacement: &str) -> Vec<String> {
        assert!(EXAMPLE.contains(passage), "the example holds {passage:?}");
        let problems = parse(&EXAMPLE.replacen(passage, replacement, 1)).err().unwrap_or_default();
        problems.iter().map(ToString::to_string).collect()
    }

    fn single_problem(passage: &str, replacement: &str) -> String {
        let problems = problems_with(passage, replacement);
        assert_eq!(problems.len(), 1, "{problems:#?}");
        problems[0].split_once(": ").unwrap().1.to_owned()
    }

    #[test]
    fn the_example_round_trips_through_its_normal_form() {
        let pipeline = parse(EXAMPLE).unwrap();
        assert_eq!(pipeline.topics.len(), 8);
        let normalized_json = serde_json::to_string_pretty(&pipeline).unwrap();
        assert_eq!(parse(&normalized_json).as_ref(), Ok(&pipeline), "{normalized_json}");
    }

    #[test]
    fn reports_an_unknown_name_with_the_defined_ones() {
        assert_eq!(
            single_problem("from: A, table", "from: D, table"),
            "sources[0].from: no database `D`; there are: A, B, C"
        );
        assert_eq!(
            single_problem("to: V", "to: T"),
            "sources[0].to: no topic `T`; there are: P, Q, R, S, V, W, X, Y"
        );

        assert!(
            single_problem("from: [V], to: P", "from: [U], to: P")
                .starts_with("windows[0].from[0]: no topic")
        );
        assert!(
            single_problem("from: [P, Q, R, S]", "from: [P, Q, R, T]")
                .starts_with("sinks[0].from[3]: no topic")
        );
    }

    #[test]
    fn rejects_duplicate_step_names() {
        assert_eq!(
            single_problem("name: b-orders", "name: a-orders"),
            "sources[1].name: sources[0] is also named a-orders"
        );
        assert_eq!(
            single_problem("name: lake", "name: v-minutes"),
            "sinks[0].name: windows[0] is also named v-minutes"
        );
    }

    #[test]
    fn rejects_direct_and_indirect_cycles() {
        assert_eq!(
            single_problem("from: [V], to: P", "from: [P], to: P"),
            "windows[0].to: P is also read by this step"
        );
        let cyclic_document = EXAMPLE.replacen("from: [V], to: P", "from: [Q], to: P", 1);
        let cyclic_document = cyclic_document.replacen("from: [W], to: Q", "from: [P], to: Q", 1);
        let problems = parse(&cyclic_document).unwrap_err();
        assert!(problems.iter().any(|p| p.message.contains("comes back to it")), "{problems:?}");
    }

    #[test]
    fn the_source_mode_decides_which_keys_are_required() {
        assert_eq!(
            single_problem("mode: incremental, cursor: [updated_at, id], ", "mode: incremental, "),
            "sources[0].cursor: missing: incremental reading needs a cursor"
        );
        assert!(
            single_problem("mode: incremental, cursor: [updated_at, id], ", "mode: cdc, ")
                .contains("SQLite has no")
        );
        assert!(
            single_problem("clicks, mode: incremental, ", "clicks, ").contains("only applies to incremental")
        );
    }

    #[test]
    fn rejects_inline_secrets_and_passwords_in_urls() {
        assert!(
            single_problem("url: \"sqlite:a.db\"", "url: \"postgres://u:p@db/a\"").contains("no password")
        );
        let jdbc_url = "url: \"jdbc:postgresql://db/a?user=u&password=p\"";
        assert!(single_problem("url: \"sqlite:a.db\"", jdbc_url).contains("no password"));
        assert!(single_problem("key: \"file:mask.key\"", "key: topsecret").contains("env:NAME or file:PATH"));
    }

    #[test]
    fn reports_invalid_cleaning_rules() {
        assert!(single_problem("{trim: [customer]}", "{trim: [customer], lower: [x]}").contains("one rule"));
        assert!(single_problem("{trim: [customer]}", "{trimm: [customer]}").contains("did you mean `trim`?"));
        assert!(single_problem("decimal(12,2)", "decimal(2,12)").contains("decimal"));
        assert!(
            single_problem("{range: {amount: \"0..100000\"}}", "{range: {amount: \"9..1\"}}")
                .contains("range")
        );
        assert!(
            single_problem("{one_of: {country: [DE, FR, IT, PL]}}", "{match: {country: \"[\"}}")
                .contains("match")
        );

        assert_eq!(
            single_problem("{trim: [customer]}", "{jq: \".a | nonsense\"}"),
            "sources[0].clean[2].jq: no filter nonsense"
        );
        assert!(single_problem("{trim: [customer]}", "{trim: [a..b]}").contains("has an empty name"));
        assert!(single_problem("{trim: [customer]}", "{trim: [a.b, /a/b]}").contains("occurs twice"));
        assert!(single_problem("{trim: [customer]}", "{rename: {a: b, a.c: d}}").contains("inside `a`"));
    }

    #[test]
    fn dedupe_needs_a_count_or_a_duration_with_a_time_field() {
        let rule = "{dedupe: {key: [order_id], last: 100000}}";
        assert!(
            single_problem(rule, "{dedupe: {key: [id]}}")
                .contains("last: N, or within: 10m with time: FIELD")
        );
        assert!(
            single_problem(rule, "{dedupe: {key: [id], within: 10m}}").contains("the field that says when")
        );
        assert!(single_problem(rule, "{dedupe: {key: [id], last: 5, time: ts}}").contains("needs `within`"));
        assert!(problems_with(rule, "{dedupe: {key: [id], within: 10m, time: meta.ts}}").is_empty());
    }

    #[test]
    fn rejects_invalid_and_duplicate_lake_partitions() {
        assert!(
            single_problem("[topic, dt=day(window_start)]", "[topic, dt=week(x)]")
                .contains("is not one of: topic")
        );
        assert!(single_problem("[topic, dt=day(window_start)]", "[topic, topic]").contains("twice"));
    }

    #[test]
    fn formats_need_their_own_settings() {
        let lake_problem = |settings: &str| {
            let sink =
                format!("\n  - {{kind: lake, name: l2, from: [P], url: \"file:x\", {settings}\nschedule:");
            single_problem("\nschedule:", &sink)
        };
        assert!(lake_problem("format: parquet}").contains("only Iceberg"));
        assert!(lake_problem("namespace: shop}").ends_with("needs a catalog"));
        assert!(
            single_problem("topics:\n", "topics:\n  A: {format: avro}\n").ends_with("needs kafka.registry")
        );
    }

    #[test]
    fn redshift_requires_s3_and_has_its_own_keys() {
        let sink_problems = |lake: &str, rest: &str| {
            let sinks = format!(
                "\n  - {{kind: lake, name: l2, from: [P], url: \"{lake}\"}}\n  - {{kind: warehouse, name: wh, from: l2, table: t, {rest}}}\n"
            );
            problems_with("\nschedule:", &format!("{sinks}schedule:")).join("; ")
        };
        assert_eq!(
            sink_problems("s3://b/p", "url: \"redshift://app@c/d\", role: default, version_field: rev"),
            ""
        );

        assert!(sink_problems("file:x", "url: \"redshift-serverless://w/d\"").contains("only loads from S3"));
        assert!(
            sink_problems("s3://b/p", "url: \"postgres://u@h/d\", role: default")
                .contains("only applies to Redshift")
        );
        assert!(sink_problems("s3://b/p", "url: \"sqlite:a.db\"").contains("redshift://"));
    }

    #[test]
    fn nifi_takes_every_source_of_the_example_but_refuses_what_would_lose_rows() {
        let in_nifi =
            |keys: &str| parse(&EXAMPLE.replace("mode: incremental", &format!("{keys}, mode: incremental")));
        let declared = EXAMPLE.replace("     never_edited: true,\n", "").replace(
            "mode: incremental",
            "engine: nifi, safe_because: one writer, never_edited: true, mode: incremental",
        );
        assert!(parse(&declared).is_ok());
        assert!(in_nifi("engine: nifi, safe_because: one writer").is_err());

        assert!(in_nifi("engine: nifi").is_err());
        assert!(
            single_problem("overlap: 5s", "engine: nifi").starts_with("sources[0].cursor: NiFi compares")
        );
        assert!(
            single_problem("every: 30s", "engine: nifi, columns: [ts]").starts_with("sources[1].columns")
        );
    }

    #[test]
    fn replicas_are_limited_by_partitions() {
        let problems = |step: &str| {
            problems_with("watch:", &format!("workloads: {{{step}: {{replicas: 4}}}}\nwatch:")).concat()
        };
        assert_eq!(problems("v-minutes"), "");
        assert!(problems("x-hours").contains("at most 2"));
        assert!(problems("a-orders").contains("reads no topic"));
        assert!(problems("other").contains("no step `other`"));
    }

    #[test]
    fn cron_names_and_presets_become_numbers() {
        for (text, numbers) in [
            ("@hourly", "0 * * * *"),
            ("@weekly", "0 0 * * 0"),
            ("30 6 * jan,OCT-DEC/2 MON-FRI", "30 6 * 1,10-12/2 1-5"),
            ("5/15 22-2 l * ?", "5/15 22-2 L * *"),
            ("0 0 * * sat-mon#1,L5 30", "0 0 * * 6#1,0#1,1#1,L5 30"),
            ("0 0 * * Fri-Sun", "0 0 * * 5-7"),
            ("0 0 * * SUN-TUE,sun", "0 0 * * 0-2,0"),
        ] {
            let pipeline = parse(&EXAMPLE.replacen("*/5 * * * *", text, 1)).unwrap();
            assert_eq!(pipeline.schedule.unwrap().cron.unwrap(), numbers);
        }
    }

    #[test]
    fn rejects_invalid_cron_expressions() {
        for bad in [
            "@reboot",
            "* * * MON *",
            "* * * * MON/TUE",
            "* * * *",
            "60 * * * *",
            "*/0 * * * *",
            "0 0 * * 1,5#2",
            "0 0 1,15W * *",
            "? * * * *",
            "a * * * *",
            "* * 0 * *",
        ] {
            assert!(single_problem("*/5 * * * *", bad).starts_with("schedule.cron: "), "{bad}");
        }
    }
}
