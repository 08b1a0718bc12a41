use std::collections::BTreeMap;

use crate::{Pipeline, Problem, Storage};

const SOURCE: &str = "sources: [{name: w, from: d, table: t, to: t";
const WINDOW: &str =
    "time: {field: at, watermark: 1m, lateness: 1m}, window: {tumbling: 1m}, aggregates: {n: count}";
const COLUMNS: &str = r#"{columns: "id int"}"#;
const TOPICS: &str = "a: {}, t: {key: [id]}, u: {key: [id]}, out: {key: [id]}";
const LAKE: &str = "sinks: [{kind: lake, name: r, from: [t], url: 'file:l'}]";

/// Parses a document of these parts. Steps of the same kind are joined into one list.
fn parse(topics: &str, parts: &[&str]) -> Result<Pipeline, Vec<Problem>> {
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for (key, steps) in parts.iter().flat_map(|part| part.lines()).filter_map(|line| line.split_once(": [")) {
        lists.entry(key).or_default().push(steps.strip_suffix(']').unwrap());
    }
    let steps: Vec<_> = lists.iter().map(|(key, steps)| format!("{key}: [{}]", steps.join(", "))).collect();
    crate::parse(&format!(
        "version: 1\nname: p\nkafka: {{}}\ndatabases: {{d: {{url: 'postgres://u@h/d'}}, c: {{url: 'clickhouse://u@h/d'}}}}\n\
         topics: {{{topics}}}\n{}",
        steps.join("\n")
    ))
}

/// Returns the path, the message and the hint of each problem.
fn problems(topics: &str, parts: &[&str]) -> String {
    let describe =
        |it: &Problem| format!("{}: {}; {}\n", it.path, it.message, it.hint.clone().unwrap_or_default());
    parse(topics, parts).err().unwrap_or_default().iter().map(describe).collect()
}

#[test]
fn each_pair_of_writer_and_reader_is_right_or_refused() {
    let readers = [
        format!("windows: [{{name: r, from: [t], to: out, {WINDOW}}}]"),
        format!("windows: [{{name: r, from: [t], to: out, engine: spark, {WINDOW}}}]"),
        format!("queries: [{{name: r, from: {{t: {COLUMNS}}}, to: out, emit: update, sql: 'SELECT id, count(*) n FROM t GROUP BY id'}}]"),
        LAKE.to_owned(),
        "sinks: [{kind: lake, name: l, from: [t], url: 'file:l'}, {kind: warehouse, name: r, from: l, url: 'postgres://u@h/w'}]".to_owned(),
        "sinks: [{kind: nosql, name: r, from: [t], store: redis, table: t, pk: id}]".to_owned(),
    ];

    let by_time = format!("{SOURCE}, mode: incremental, cursor: [at, id]");
    let nifi = format!("{SOURCE}, engine: nifi, mode: incremental, cursor: [id], safe_because: one writer");

    // `!` is a refusal, for each reader: directly, and behind a transform.
    let writers = [
        (format!("{SOURCE}, mode: incremental, cursor: [id]}}]"), "...... ......"),
        (format!("{by_time}}}]"), "!!!!!! !!!!!!"),
        (format!("{by_time}, never_edited: true}}]"), "...!!! ...!!!"),
        (format!("{by_time}, never_deleted: true}}]"), "!!!... !!!..."),
        (format!("{by_time}, never_edited: true, never_deleted: true}}]"), "...... ......"),
        (format!("{nifi}}}]"), "...!!! ...!!!"),
        (format!("{nifi}, never_edited: true, never_deleted: true}}]"), "...... ......"),
        (format!("{SOURCE}}}]"), "!!!... !!!..."),
        (format!("{SOURCE}, mode: cdc}}]"), ".!!... .!!..."),
        (format!("{SOURCE}, mode: cdc, clean: [{{jq: '.after // empty'}}]}}]"), "!!!!!! !!!!!!"),
        ("captures: [{name: w, from: d, tables: [t]}]".to_owned(), ".!.... .!!..."),
        (format!("windows: [{{name: w, from: [a], to: t, {WINDOW}}}]"), "...... ......"),
        (format!("windows: [{{name: w, from: [a], to: t, emit: update, {WINDOW}}}]"), "!!!... !!!..."),
        (format!("queries: [{{name: w, from: {{a: {COLUMNS}}}, to: t, sql: 'SELECT id FROM a'}}]"), "...... ......"),
        (format!("queries: [{{name: w, from: {{a: {COLUMNS}}}, to: t, emit: update, sql: 'SELECT id FROM a'}}]"), "!!!... !!!..."),
        ("captures: [{name: c, from: d, tables: [a]}]\nqueries: [{name: w, from: {a: {}}, to: t, sql: 'SELECT id FROM a'}]".to_owned(), "!!.... !!...."),
    ];

    let transform = "transforms: [{name: x, from: t, to: u, clean: [{trim: [note]}]}]";
    let mark = |parts: &[&str]| if parse(TOPICS, parts).is_ok() { '.' } else { '!' };

    for (writer, expected) in writers {
        let direct: String = readers.iter().map(|reader| mark(&[&writer, reader])).collect();
        let moved =
            readers.iter().map(|reader| reader.replace("[t]", "[u]").replace("{t: {", "{t: {topic: u, "));
        let indirect: String = moved.map(|reader| mark(&[&writer, transform, &reader])).collect();
        assert_eq!(format!("{direct} {indirect}"), expected, "{writer}");
    }
}

#[test]
fn a_store_follows_from_what_its_topic_holds() {
    let storage = |writer: &str| parse(TOPICS, &[writer]).unwrap().graph().storage("t");
    let by_key = |names: &[&str]| Storage::ByKey(names.iter().map(|name| (*name).to_owned()).collect());

    assert_eq!(storage(&format!("{SOURCE}}}]")), Storage::Replace);
    assert_eq!(storage(&format!("{SOURCE}, mode: incremental, cursor: [id]}}]")), Storage::Append);
    assert_eq!(storage(&format!("{SOURCE}, mode: cdc}}]")), by_key(&[]));

    assert_eq!(
        storage(&format!(
            "windows: [{{name: w, from: [a], to: u, by: [city], emit: both, {WINDOW}}}]\n\
             transforms: [{{name: x, from: u, to: t, clean: [{{rename: {{city: town}}}}]}}]"
        )),
        by_key(&["window_start", "town"])
    );
}

#[test]
fn a_cursor_that_cannot_see_open_transactions_needs_a_reason() {
    let outcome = |settings: &str| {
        let source =
            format!("sources: [{{name: w, table: t, to: t, mode: incremental, cursor: [at], {settings}}}]");
        problems(TOPICS, &[&source])
    };

    assert_eq!(outcome("from: d"), "");
    for settings in ["from: c", "from: d, engine: nifi"] {
        assert!(outcome(settings).contains("commits late"), "{settings}");
        assert_eq!(outcome(&format!("{settings}, overlap: 1h")), "");
        assert_eq!(outcome(&format!("{settings}, safe_because: one writer")), "");
    }
}

#[test]
fn a_store_needs_the_changes_of_a_row_in_one_partition() {
    let changes = format!("{SOURCE}, mode: cdc}}]");
    assert_eq!(problems("t: {partitions: 3, key: [id]}", &[&changes, LAKE]), "");
    assert!(problems("t: {partitions: 3}", &[&changes, LAKE]).starts_with("topics.t.key: "));

    let store = |settings: &str| {
        format!("sinks: [{{kind: nosql, name: r, from: [t], store: redis, table: t, {settings}}}]")
    };
    assert_eq!(problems("t: {partitions: 3, key: [id]}", &[&store("pk: id")]), "");
    assert_eq!(problems("t: {partitions: 3}", &[&store("pk: id, version_field: rev")]), "");
    assert!(problems("t: {partitions: 3}", &[&store("pk: id")]).starts_with("sinks[0].pk: "));
    assert!(problems("t: {partitions: 3, key: [city]}", &[&store("pk: id")]).starts_with("sinks[0].pk: "));
}

#[test]
fn two_tables_in_one_topic_cannot_be_replaced() {
    let sources = format!("{SOURCE}}}, {{name: v, from: d, table: v, to: t}}]");
    assert_eq!(problems(TOPICS, &[&sources]), "");
    assert!(problems(TOPICS, &[&sources, LAKE]).contains("several steps write t"));
}

#[test]
fn a_query_reads_a_source_as_a_table_or_is_told_how() {
    let outcome = |source: &str, topic: &str| {
        let query =
            "queries: [{name: r, from: {t: {}}, to: out, sql: 'SELECT id, sum(n) n FROM t GROUP BY id'}]";
        problems(&format!("t: {{{topic}}}, out: {{key: [id]}}"), &[&format!("{SOURCE}, {source}}}]"), query])
    };

    assert_eq!(outcome("engine: nifi", ""), "");
    assert_eq!(outcome("mode: snapshot", ""), "");
    assert_eq!(outcome("mode: incremental, cursor: [id]", "key: [id]"), "");

    for (source, topic, advice) in [
        ("engine: nifi, mode: incremental, cursor: [at], overlap: 1m", "key: [id]", "never_deleted"),
        ("mode: incremental, cursor: [at, id], never_deleted: true", "", "`key`"),
        ("mode: cdc", "", "capture"),
    ] {
        assert!(outcome(source, topic).contains(advice), "{source}");
    }
}

#[test]
fn layers_of_queries_are_each_visited_once() {
    let topics: Vec<_> = (0..=60).map(|layer| format!("t{layer}: {{key: [id]}}")).collect();
    let query = |layer: usize| {
        let input = format!("{{topic: t{layer}, columns: id int}}");
        format!(
            "queries: [{{name: q{layer}, from: {{a: {input}, b: {input}}}, to: t{}, sql: SELECT id FROM a}}]",
            layer + 1
        )
    };
    let queries: Vec<_> = (0..60).map(query).collect();

    let pipeline = parse(&topics.join(", "), &[&queries.join("\n")]).unwrap();
    assert_eq!(pipeline.graph().storage("t60"), Storage::Append);
}
