//! Tests of the rules on change records, Kafka messages and tombstones.
use serde_json::{Value, json};

use crate::step::tests::{apply_rules, clean_line, cleaner};

const IBAN: &str = "DE02120300000000202051";
const MASKED_IBAN: &str = "********************51";

fn row_change(op: &str, before: &Value, after: &Value) -> Value {
    json!({"record": "row_change", "op": op, "before": before, "after": after, "src": {"table": "t", "seq": 1}})
}

fn debezium(op: &str, before: &Value, after: &Value) -> Value {
    json!({"before": before, "after": after, "source": {"table": "t"}, "op": op, "ts_ms": 1})
}

fn message(key: &str, value: &Value) -> Value {
    json!({"record": "message", "topic": "V", "ts": "2020-01-01T00:00:00Z", "key": key, "headers": [], "value": value})
}

fn insert(row: &Value) -> Value {
    row_change("c", &Value::Null, row)
}

fn delete(row: &Value) -> Value {
    row_change("d", row, &Value::Null)
}

/// Returns the cleaned records. A filtered or rejected record becomes a string with the outcome.
fn clean_all(rules: &str, records: &[Value]) -> Vec<Value> {
    let mut cleaner = cleaner(rules);
    let results = records.iter().map(|record| clean_line(&mut cleaner, &record.to_string()));
    results.map(|result| serde_json::from_str(&result).unwrap_or(Value::String(result))).collect()
}

fn clean(rules: &str, record: &Value) -> Value {
    clean_all(rules, std::slice::from_ref(record)).remove(0)
}

fn is_unmatched(rules: &str, records: &[Value]) -> bool {
    let mut cleaner = cleaner(rules);
    records.iter().for_each(|record| drop(clean_line(&mut cleaner, &record.to_string())));
    cleaner.unmatched_mask().is_some()
}

#[test]
fn both_rows_are_cleaned_in_every_envelope() {
    let rules = "[rename: {konto: iban}, mask: {iban: 2}, drop: [name], cast: {id: int}]";
    let (raw_row, cleaned_row) =
        (json!({"id": "1", "konto": IBAN, "name": "Eva"}), json!({"id": 1, "iban": MASKED_IBAN}));
    let wrappers: [fn(&Value) -> Value; 5] = [
        |row| row_change("u", row, row),
        |row| debezium("u", row, row),
        |row| json!({"schema": {"type": "struct"}, "payload": debezium("u", row, row)}),
        |row| message("1", &row_change("u", row, row)),
        |row| message("1", &json!({"schema": null, "payload": debezium("u", row, row)})),
    ];
    for wrap in wrappers {
        assert_eq!(clean(rules, &wrap(&raw_row)), wrap(&cleaned_row));
    }
}

#[test]
fn no_rule_loses_a_delete_or_a_truncate_or_invents_a_column() {
    let placeholder_row = json!({"id": 1, "name": "", "n": 0, "at": null});
    for rule in [
        "require: [name]",
        "range: {id: '5..'}",
        "match: {name: x}",
        "one_of: {id: [2]}",
        "one_of: {source: [web]}",
        "cast: {name: int}",
        "default: {at: never}",
        "discard: {id: [1]}",
        "purge: {at: 1d}",
        "purge: {ts: 1d}",
        "drop: [value]",
        "jq: 'del(.value)'",
        "dedupe: {key: [id], last: 9}",
        "format: {label: '{other}'}",
        "jq: 'select(.n > 5)'",
        "jq: 'select(.id > 5) | .total = .price * .count'",
    ] {
        let records = [
            delete(&json!({"id": 1})),
            delete(&json!({"id": 1})),
            message("1", &debezium("d", &placeholder_row, &Value::Null)),
            debezium("d", &placeholder_row, &Value::Null),
            message(r#"{"id":1}"#, &Value::Null),
            row_change("t", &Value::Null, &Value::Null),
            json!({"source": {}, "op": "t"}),
        ];
        assert_eq!(clean_all(rule, &records), records, "{rule}");
    }
}

#[test]
fn an_update_that_leaves_a_filter_becomes_a_delete() {
    let row = |state: &str, iban: &str| json!({"id": 1, "state": state, "iban": iban});
    for filter in ["discard: {state: [test]}", "jq: 'select(.state != \"test\")'"] {
        let rules = format!("[{filter}, mask: {{iban: 2}}]");
        let (live_row, test_row) = (row("live", IBAN), row("test", IBAN));
        assert_eq!(clean(&rules, &insert(&test_row)), "filtered");
        assert_eq!(clean(&rules, &row_change("u", &test_row, &test_row)), "filtered");
        assert_eq!(clean(&rules, &row_change("u", &live_row, &test_row)), delete(&row("live", MASKED_IBAN)));
        assert_eq!(
            clean(&rules, &row_change("u", &Value::Null, &test_row)),
            delete(&row("test", MASKED_IBAN))
        );
        assert_eq!(
            clean(&rules, &row_change("u", &test_row, &live_row)),
            row_change("u", &row("test", MASKED_IBAN), &row("live", MASKED_IBAN))
        );
    }
}

#[test]
fn dedupe_removes_only_repeated_inserts() {
    let (a, b) = (json!({"id": 1}), json!({"id": 2}));
    let truncate = row_change("t", &Value::Null, &Value::Null);
    let update = row_change("u", &Value::Null, &a);
    let records = [
        insert(&a),
        insert(&b),
        update,
        insert(&a),
        delete(&a),
        insert(&a),
        insert(&b),
        truncate,
        insert(&b),
    ];
    let results = clean_all("dedupe: {key: [id], last: 9}", &records);
    let filtered_indices: Vec<_> = (0..results.len()).filter(|index| results[*index] == "filtered").collect();
    assert_eq!(filtered_indices, [3, 6]);
}

#[test]
fn an_unchanged_long_value_stays_unchanged() {
    let update = |after: Value, unchanged: &[&str]| {
        let mut change = row_change("u", &Value::Null, &after);
        change["unchanged"] = json!(unchanged);
        change
    };
    let raw_update = update(json!({"id": 1}), &["body"]);
    for (rule, unchanged) in [
        ("require: [body]", &["body"][..]),
        ("default: {body: x}", &["body"]),
        ("mask: {body: 0}", &["body"]),
        ("keep: [id, body.title]", &["body"]),
        ("jq: 'select(.body | test(\"x\"))'", &["body"]),
        ("rename: {body: text}", &["text"]),
        ("drop: [body]", &[]),
        ("keep: [id]", &[]),
        ("copy: {text: body}", &["body", "text"]),
        ("format: {text: '<{body}>'}", &["body", "text"]),
        ("jq: '{id, size: (.body | length)}'", &["size"]),
    ] {
        assert_eq!(clean(rule, &raw_update), update(json!({"id": 1}), unchanged), "{rule}");
    }
    assert!(
        clean("format: {text: '{id}{body}'}", &raw_update)
            .as_str()
            .unwrap()
            .contains("REPLICA IDENTITY FULL")
    );
    let placeholder = debezium("u", &Value::Null, &json!({"body": "__debezium_unavailable_value"}));
    assert_eq!(clean("[upper: [body], hash: {fields: [body]}]", &placeholder), placeholder);
}

#[test]
fn keys_and_headers_that_repeat_a_masked_column_are_masked() {
    let record = |key: &str, iban: &str| {
        let mut record = message(&key.replace('@', iban), &insert(&json!({"id": 1, "iban": iban})));
        record["headers"] = json!([["account", iban], ["trace", "abc"]]);
        record
    };
    for key in ["@", "1", r#"[1,"@"]"#, r#"{"iban":"@"}"#, r#"{"payload":{"iban":"@"}}"#, "Struct{iban=@}"] {
        for rule in ["mask: {iban: 2}", "mask: {value.after.iban: 2}"] {
            assert_eq!(clean(rule, &record(key, IBAN)), record(key, MASKED_IBAN), "{rule} {key}");
        }
    }
    assert_eq!(clean("drop: [iban]", &record("@", IBAN))["key"], Value::Null);
    let same_as_key = message("1", &insert(&json!({"flag": 1, "id": 1})));
    assert_eq!(clean("drop: [flag]", &same_as_key)["key"], "1");
}

#[test]
fn a_tombstone_gets_the_key_of_its_delete() {
    let records = |iban: &str| [message(iban, &delete(&json!({"iban": iban}))), message(iban, &Value::Null)];
    assert_eq!(clean_all("mask: {iban: 2}", &records(IBAN)), records(MASKED_IBAN));
    let named_key_tombstone = |iban: &str| message(&json!({"iban": iban}).to_string(), &Value::Null);
    assert_eq!(clean("mask: {iban: 2}", &named_key_tombstone(IBAN)), named_key_tombstone(MASKED_IBAN));
    assert!(clean("mask: {iban: 2}", &message(IBAN, &Value::Null)).as_str().unwrap().contains("tombstone"));
    let by_id = [message("1", &insert(&json!({"id": 1, "iban": null}))), message("2", &Value::Null)];
    assert_eq!(clean_all("mask: {iban: 2}", &by_id), by_id);
}

#[test]
fn rules_that_name_the_envelope_apply_to_it() {
    let (raw_row, masked_row) = (json!({"iban": IBAN}), json!({"iban": MASKED_IBAN}));
    let update = row_change("u", &raw_row, &raw_row);
    assert_eq!(clean("mask: {after.iban: 2}", &update), row_change("u", &masked_row, &masked_row));
    assert_eq!(
        clean("hash: {fields: [before.iban, after.iban]}", &update),
        clean("hash: {fields: [iban]}", &update)
    );
    assert_eq!(clean("[jq: '.after', mask: {iban: 2}]", &update), masked_row);
    assert_eq!(clean("[keep: [after], mask: {iban: 2}]", &update), json!({"after": masked_row}));
    assert_eq!(clean("discard: {op: [d]}", &delete(&raw_row)), "filtered");
    assert_eq!(clean("jq: '.value.after'", &message("k", &update)), raw_row);
    assert_eq!(clean_all("dedupe: {key: [src.seq], last: 9}", &[update.clone(), update])[1], "filtered");
}

#[test]
fn a_column_takes_precedence_over_an_envelope_field() {
    let record = |source: &str| debezium("c", &Value::Null, &json!({"source": source, "op": source}));
    assert_eq!(clean("upper: [source, op]", &record("web")), record("WEB"));
}

#[test]
fn a_mask_is_unmatched_if_rows_that_are_written_lack_its_field() {
    let row = json!({"id": 1, "name": "Eva", "konto": IBAN, "meta": null});
    for rule in ["mask: {iban: 2}", "hash: {fields: [iban]}", "[rename: {konto: k}, mask: {konto: 2}]"] {
        for record in [row.clone(), insert(&row), delete(&row), message("1", &row)] {
            assert!(is_unmatched(rule, std::slice::from_ref(&record)), "{rule} {record}");
        }
    }
    assert!(is_unmatched("mask: {iban: 2}", &[delete(&json!({"iban_no": IBAN}))]));
    assert!(is_unmatched("mask: {iban: 2}", &[delete(&json!({"id": 1, "konto": IBAN}))]));
    assert!(is_unmatched("mask: {after.iban: 2}", &[insert(&row)]));
    for (rule, records) in [
        ("mask: {/iban: 2}", vec![row.clone()]),
        ("mask: {meta.iban: 2}", vec![row.clone()]),
        ("mask: {iban: 2}", vec![row.clone(), json!({"iban": null})]),
        ("mask: {iban: 2}", vec![delete(&json!({"shop": "north", "id": 1, "line": 2}))]),
        ("mask: {iban: 2}", vec![delete(&json!({"id": 1, "at": "2026-01-01T00:00:00Z"}))]),
        ("mask: {before.iban: 2}", vec![insert(&row), delete(&json!({"id": 1}))]),
        ("[mask: {iban: 2}, discard: {id: [1]}]", vec![row]),
    ] {
        assert!(!is_unmatched(rule, &records), "{rule}");
    }
}

#[test]
fn a_value_that_a_mask_cannot_reach_is_rejected() {
    assert_eq!(apply_rules("mask: {iban: 2}", r#"{"IBAN":"1"}"#), "mask: iban: this row spells it IBAN");
    for row in [r#"{"a":[{"iban":"1"}]}"#, r#"{"a":"{\"iban\":\"1\"}"}"#] {
        assert_eq!(
            apply_rules("mask: {a.iban: 2}", row),
            "mask: a.iban: a is a list or a text, and rules cannot reach into it"
        );
    }
    let mongodb_change = debezium("c", &Value::Null, &json!(r#"{"iban":"1"}"#));
    assert!(clean("mask: {iban: 2}", &mongodb_change).as_str().unwrap().contains("not a JSON object"));
}

#[test]
fn errors_do_not_show_a_value_that_a_later_rule_hides() {
    for rule in ["cast: {konto: int}", "one_of: {konto: [x]}", "jq: '.konto + 1'"] {
        let rules = format!("[{rule}, rename: {{konto: iban}}, mask: {{iban: 2}}]");
        let error = clean(&rules, &json!({"konto": IBAN}));
        assert!(!error.as_str().unwrap().contains(IBAN), "{error}");
        assert!(clean(rule, &json!({"konto": IBAN})).as_str().unwrap().contains(IBAN), "{rule}");
    }
}
