//! Tests of the rules on the `json_nulls` of a change record.

use serde_json::{Value, json};

use super::rule_tests::apply_rules;

fn cleaned(rules: &str) -> Value {
    let change = json!({"record": "row_change", "op": "u", "before": null,
        "after": {"id": 1, "doc": null, "note": null}, "json_nulls": ["doc"], "src": {"table": "t", "seq": 1}});
    serde_json::from_str(&apply_rules(rules, &change.to_string())).unwrap()
}

#[test]
fn the_names_follow_the_columns() {
    for (rules, expected) in [
        ("trim: [note]", json!(["doc"])),
        ("keep: [id, doc]", json!(["doc"])),
        ("keep: [record, op, before, after, src]", json!(["doc"])),
        ("jq: '.id += 1'", json!(["doc"])),
        ("rename: {doc: body}", json!(["body"])),
        ("rename: {doc: note, note: doc}", json!(["note"])),
        ("copy: {body: doc}", json!(["doc", "body"])),
    ] {
        assert_eq!(cleaned(rules)["json_nulls"], expected, "{rules}");
    }
}

#[test]
fn a_column_that_is_removed_or_set_loses_its_name() {
    for rules in [
        "drop: [doc]",
        "keep: [id]",
        "copy: {doc: note}",
        "default: {doc: x}",
        "mask: {doc: 0}",
        "jq: '.doc = .note'",
        "discard: {id: [1]}",
    ] {
        assert_eq!(cleaned(rules).get("json_nulls"), None, "{rules}");
    }
}
