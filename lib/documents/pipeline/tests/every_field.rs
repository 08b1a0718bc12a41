//! Replaces each value of a normalized document with an invalid one, and checks that the error names that
//! value's path.

use serde_json::{Value, json};

const EXAMPLE: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/pipeline.yaml"));

/// A document with the features that the example does not use.
const OTHER_FEATURES: &str = r#"
version: 1
name: rest
databases:
  A: {url: "postgres://u@db:5432/a", password: env:A}
  B: {url: env:B}
kafka: {brokers: ["[fd00::1]:9092"], security: file:kafka.conf, config: {client.id: rest},
        registry: {url: "https://schemas:8081", user: u, password: env:R}}
topics: {V: {replicas: 3, schema: v.json}, W: {partitioner: murmur2, format: avro}, P: {}}
sources:
  - {name: a, from: A, table: t, columns: [a, b], mode: cdc, slot: s, publication: p, to: V}
  - {name: b, from: B, table: t, mode: cdc, server_id: 7, accept_gaps: true, to: W,
     clean: [{keep: [a]}, {drop: [b]}, {copy: {c: a}}, {format: {d: "{a} {{b}}"}}, {default: {e: true, f: -1, g: x}},
             {lower: [a]}, {upper: [a]}, {match: {a: "^x"}}, {discard: {a: [x, 1]}},
             {trim: [a.b, /c.d/e]}, {jq: ".a"}, {schema: s.json},
             {dedupe: {key: [a.b], within: 10m, time: ts}}]}
windows:
  - {name: j, from: [V], to: P, time: {field: ts, watermark: 0s, late: W}, window: {week: {timezone: Asia/Tokyo, begins: sunday}}, emit: both,
     aggregates: {n: count}, dedupe: {key: [id], within: 1m},
     join: {topic: W, on: [id], within: 5m}}
sinks:
  - {kind: lake, name: l, from: [P], url: "s3://b/p", roll: {size: 1GiB, age: 1h}}
  - {kind: lake, name: i, from: [V], url: "s3://b/i", format: iceberg, catalog: glue, namespace: n, key: [a], retain: 7d}
  - {kind: warehouse, name: w, from: l, url: env:W, password: file:p, table: t, key: [a], mode: merge}
  - {kind: warehouse, name: r, from: l, url: "redshift://u@c/d", table: t, role: default, version_field: a}
  - {kind: nosql, name: k, from: [P], store: redis, url: "redis://127.0.0.1", table: t, pk: a, sk: b}
nifi: {url: "https://nifi:8443", token_file: t, cert_file: c, ca_file: a, drivers: /d}
workloads: {j: {replicas: 1, millicores: 500, memory: 1GiB, storage: 1GiB}}
schedule: {every: 90m}
"#;

#[test]
fn reports_every_invalid_value_at_its_path() {
    let mut checked_count = 0;
    for text in [EXAMPLE, OTHER_FEATURES] {
        let pipeline = pipeline::parse(text).unwrap_or_else(|problems| panic!("{problems:#?}"));
        let normalized_document = serde_json::to_value(&pipeline).unwrap();
        assert_eq!(pipeline::parse(&normalized_document.to_string()).as_ref(), Ok(&pipeline));

        let mut scalars = Vec::new();
        collect_scalars(&normalized_document, String::new(), String::new(), &mut scalars);
        for (pointer, path) in scalars {
            let mut invalid_document = normalized_document.clone();
            *invalid_document.pointer_mut(&pointer).unwrap() = json!({"zzz": [1]});
            let problems = pipeline::parse(&invalid_document.to_string()).expect_err(&path);
            let is_reported = problems.iter().any(|problem| {
                let suffix = problem.path.strip_prefix(path.as_str());
                suffix.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            });
            assert!(is_reported, "{path}: {problems:#?}");
            checked_count += 1;
        }
    }

    assert!(checked_count > 200, "{checked_count}");
}

#[test]
fn reports_every_unknown_key() {
    let normalized_document = serde_json::to_value(pipeline::parse(EXAMPLE).unwrap()).unwrap();
    for pointer in [
        "",
        "/databases/A",
        "/kafka",
        "/topics/V",
        "/sources/0",
        "/windows/0",
        "/windows/0/time",
        "/sinks/0",
        "/sinks/0/roll",
        "/schedule",
        "/watch",
    ] {
        let mut invalid_document = normalized_document.clone();
        invalid_document.pointer_mut(pointer).unwrap()["zzz"] = json!(1);
        let problems = pipeline::parse(&invalid_document.to_string()).expect_err(pointer);
        assert!(problems[0].message.contains("unknown key"), "{pointer}: {problems:?}");
    }
}

/// Collects the JSON Pointer and the document path of every scalar.
fn collect_scalars(value: &Value, pointer: String, path: String, scalars: &mut Vec<(String, String)>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                let child_path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                collect_scalars(value, format!("{pointer}/{key}"), child_path, scalars);
            }
        }
        Value::Array(items) => {
            for (n, value) in items.iter().enumerate() {
                collect_scalars(value, format!("{pointer}/{n}"), format!("{path}[{n}]"), scalars);
            }
        }
        _ => scalars.push((pointer, path)),
    }
}
