//! Tests of the rules on the keys, headers and tombstones of messages, in a pipe and in a transform.

use serde_json::{Value, json};

use super::Cleaner;
use super::rule_tests::{clean_line, cleaner};
use crate::row::Row;
use crate::step::Verdict;

const EMAIL: &str = "kim@example.net";
const KEYS: [&str; 7] = [
    "%",
    r#"[3,"%"]"#,
    r#"{"email":"%"}"#,
    r#"{"login":"%"}"#,
    r#"{"payload":{"email":"%"}}"#,
    "user:%:eu",
    "Struct{id=3,email=%}",
];

/// Returns the cleaned message, or else a string with the outcome.
type Way = fn(&mut Cleaner, &Value) -> Value;

fn pipe(cleaner: &mut Cleaner, message: &Value) -> Value {
    let result = clean_line(cleaner, &message.to_string());
    serde_json::from_str(&result).unwrap_or(Value::String(result))
}

fn transform(cleaner: &mut Cleaner, message: &Value) -> Value {
    let mut outer = message.clone();
    let value = message["value"].to_string();
    outer["value"] = Value::Null;

    let outer = outer.to_string();
    let mut outer = Row::parse(outer.as_bytes()).unwrap();
    let mut value = Row::parse(value.as_bytes()).ok();
    match cleaner.clean_message(&mut outer, value.as_mut()) {
        Ok(Verdict::Passed) => outer.set_field("value", value.map_or("null".to_owned(), |row| row.json())),
        Ok(Verdict::Filtered) => return "filtered".into(),
        Err(violation) => return violation.error.into(),
    }
    serde_json::from_str(&outer.json()).unwrap()
}

const WAYS: [Way; 2] = [pipe, transform];

fn message(key: &str, value: &Value) -> Value {
    json!({"record": "message", "key": key, "headers": [], "value": value})
}

fn row(email: &str) -> Value {
    json!({"id": 3, "email": email, "city": "Oslo"})
}

fn insert(row: &Value) -> Value {
    json!({"op": "c", "before": null, "after": row})
}

/// The forms in which a value has its row.
const VALUES: [fn(&Value) -> Value; 4] = [
    Value::clone,
    insert,
    |row| json!({"schema": null, "payload": insert(row)}),
    |row| json!({"id": row["id"], "email": row["email"], "city": row["city"], "__op": "c"}),
];

fn run(way: Way, rules: &str, messages: &[Value]) -> Vec<Value> {
    let mut cleaner = cleaner(rules);
    messages.iter().map(|message| way(&mut cleaner, message)).collect()
}

/// Two rows, and then the tombstone of the first. Each repeats the address in its key and in a header.
fn rows_and_tombstone(key: &str, value: fn(&Value) -> Value) -> [Value; 3] {
    let other = "lee@example.com";
    [(EMAIL, value(&row(EMAIL))), (other, value(&row(other))), (EMAIL, Value::Null)].map(|(email, value)| {
        let mut message = message(&key.replace('%', email), &value);
        message["headers"] = json!([["reply-to", format!("<{email}>")], ["trace", "a1"]]);
        message
    })
}

fn for_each_form(test: impl Fn(Way, &[Value; 3])) {
    for way in WAYS {
        for key in KEYS {
            for value in VALUES {
                test(way, &rows_and_tombstone(key, value));
            }
        }
    }
}

#[test]
fn a_tombstone_gets_the_key_of_its_row_and_neither_shows_the_value() {
    for rules in [
        "hash: {fields: [email]}",
        "[rename: {email: contact}, hash: {fields: [contact]}]",
        "[upper: [email], trim: [email], cast: {email: text}, hash: {fields: [email]}, keep: [id, email]]",
        "[jq: '.email |= ascii_upcase', hash: {fields: [email]}]",
    ] {
        for_each_form(|way, messages| {
            let cleaned = run(way, rules, messages);
            let text = json!(cleaned).to_string().to_lowercase();
            assert!(cleaned.iter().all(Value::is_object) && !text.contains("@example"), "{rules} {text}");
            assert!(
                cleaned[0]["key"] == cleaned[2]["key"] && cleaned[0]["key"] != cleaned[1]["key"],
                "{rules} {text}"
            );
            assert_eq!(cleaned[2]["headers"][1], json!(["trace", "a1"]));
        });
    }
}

#[test]
fn a_removed_column_leaves_the_key_and_its_tombstone_is_rejected() {
    for rules in [
        "drop: [email]",
        "keep: [id, city]",
        "[jq: 'del(.email)', drop: [note]]",
        "[rename: {email: e}, drop: [e]]",
    ] {
        for_each_form(|way, messages| {
            let cleaned = run(way, rules, messages);
            let text = json!(cleaned).to_string();
            assert!(cleaned[0].is_object() && !text.contains("@example"), "{rules} {text}");
            assert!(cleaned[2].as_str().is_some_and(|error| error.contains("use `hash`")), "{rules} {text}");
        });
    }
}

#[test]
fn rules_for_other_columns_change_no_key_and_lose_no_tombstone() {
    for rule in [
        "require: [city]",
        "keep: [id, email]",
        "drop: [city]",
        "rename: {city: town}",
        "copy: {town: city}",
        "format: {label: '{email} {city}'}",
        "cast: {city: text}",
        "default: {zone: eu}",
        "trim: [city]",
        "lower: [city]",
        "upper: [city]",
        "range: {id: '0..9'}",
        "match: {city: O}",
        "one_of: {city: [Oslo]}",
        "mask: {city: 1}",
        "hash: {fields: [city]}",
        "discard: {city: [Rome]}",
        "purge: {at: 1d}",
        "dedupe: {key: [email], last: 9}",
        "jq: '{id, email, size: (.city | explode | length), parts: (.city | split(\"s\") | .[1] | explode)}'",
    ] {
        for_each_form(|way, messages| {
            let cleaned = run(way, &format!("[drop: [note], {rule}]"), messages);
            for (cleaned, message) in cleaned.iter().zip(messages) {
                assert_eq!(
                    [&cleaned["key"], &cleaned["headers"]],
                    [&message["key"], &message["headers"]],
                    "{rule} {cleaned}"
                );
            }
        });
    }
}

#[test]
fn rules_that_name_the_path_to_the_row_reach_the_key() {
    let cases: [(Way, usize, &str); 5] = [
        (pipe, 0, "[rename: {value.email: value.e}, hash: {fields: [value.e]}]"),
        (pipe, 1, "hash: {fields: [value.before.email, value.after.email]}"),
        (transform, 1, "hash: {fields: [after.email]}"),
        (transform, 1, "[jq: '.after // empty', hash: {fields: [email]}]"),
        (transform, 2, "hash: {fields: [payload.after.email]}"),
    ];

    let hash = pipe(&mut cleaner("hash: {fields: [email]}"), &row(EMAIL))["email"].clone();
    for (way, form, rules) in cases {
        let cleaned = run(way, rules, &rows_and_tombstone("%", VALUES[form]));
        assert_eq!([&cleaned[0]["key"], &cleaned[2]["key"]], [&hash, &hash], "{rules}");
    }
}

#[test]
fn a_tombstone_before_any_row_needs_the_names_of_its_key() {
    for way in WAYS {
        for rules in ["hash: {fields: [email]}", "drop: [email]"] {
            let rejected = way(&mut cleaner(rules), &message(EMAIL, &Value::Null));
            assert!(rejected.as_str().unwrap().contains("--key"), "{rejected}");
        }
        assert_eq!(way(&mut cleaner("drop: [email]"), &message("A-17", &Value::Null))["key"], "A-17");
        let mut cleaner = cleaner("hash: {fields: [email]}");
        cleaner.declare_key(&["email".parse().unwrap()]);
        let key = way(&mut cleaner, &message(EMAIL, &Value::Null))["key"].clone();
        assert_eq!(key, way(&mut cleaner, &message(EMAIL, &row(EMAIL)))["value"]["email"]);
    }
}

#[test]
fn a_masked_key_never_leads_to_another_row() {
    let named_key = json!({"email": EMAIL}).to_string();
    for way in WAYS {
        // An earlier run may have written joe@example.net, which has the same mask.
        let plain =
            run(way, "mask: {email: 3}", &[message(EMAIL, &row(EMAIL)), message(EMAIL, &Value::Null)]);
        assert!(plain[0]["value"]["email"] == "************net" && plain[0]["key"].is_null(), "{}", plain[0]);
        assert!(plain[1].as_str().unwrap().contains("use `hash`"));

        let changes = run(way, "mask: {email: 3}", &[message(&named_key, &insert(&row(EMAIL)))]);
        assert!(changes[0].as_str().unwrap().contains("use `hash`"));
    }

    for_each_form(|way, messages| {
        let text = json!(run(way, "mask: {email: 3}", messages)).to_string();
        assert!(!text.contains("@example"), "{text}");
    });
}

#[test]
fn the_key_of_the_source_guards_changes_outside_of_messages() {
    let delete = |before: Value| json!({"record": "row_change", "op": "d", "before": before, "after": null});
    let key_only = delete(json!({"email": EMAIL}));
    for (rules, last, is_rejected) in [
        ("drop: [email]", &key_only, true),
        ("drop: [email]", &delete(row(EMAIL)), false),
        ("[copy: {k: email}, hash: {fields: [k]}, drop: [email]]", &key_only, false),
    ] {
        let mut cleaner = cleaner(rules);
        cleaner.declare_key(&["email".parse().unwrap()]);
        assert!(pipe(&mut cleaner, &insert(&row(EMAIL))).is_object());
        assert_eq!(pipe(&mut cleaner, last).is_string(), is_rejected, "{rules} {last}");
    }

    assert!(pipe(&mut cleaner("drop: [email]"), &key_only).is_string());

    for change in [insert(&row(EMAIL)), key_only] {
        let mut cleaner = cleaner("mask: {email: 3}");
        cleaner.declare_key(&["email".parse().unwrap()]);
        assert!(pipe(&mut cleaner, &change).is_string(), "{change}");
    }
}

#[test]
fn a_binary_key_or_header_with_a_hidden_value_is_removed() {
    let encode = |bytes: &[u8]| data_encoding::BASE64.encode(bytes);
    let avro = encode(&[b"\0\0\0\0\xff\x1e", EMAIL.as_bytes()].concat());
    for (key, rules, is_kept) in [
        (&avro, "hash: {fields: [email]}", false),
        (&avro, "[upper: [email], drop: [city]]", true),
        (&encode(&3_i64.to_be_bytes()), "drop: [id]", false),
    ] {
        let message = json!({"record": "message", "key_b64": key, "headers": [["k", {"b64": key}]], "value": row(EMAIL)});
        for way in WAYS {
            let cleaned = way(&mut cleaner(rules), &message).to_string();
            assert_eq!(cleaned.matches(key).count(), if is_kept { 2 } else { 0 }, "{rules} {cleaned}");
        }
    }
}

#[test]
fn a_header_with_the_name_of_a_hidden_column_is_cleaned_if_the_row_lacks_it() {
    let mut delete = message("3", &json!({"op": "d", "before": {"id": 3}, "after": null}));
    delete["headers"] = json!([["Email", EMAIL]]);
    assert_eq!(pipe(&mut cleaner("drop: [email]"), &delete)["headers"], json!([["Email", null]]));
}

#[test]
fn another_column_with_the_value_of_the_key_does_not_keep_it_plain() {
    let cleaned = pipe(&mut cleaner("hash: {fields: [id]}"), &message("1", &json!({"count": 1, "id": 1})));
    assert_eq!(cleaned["key"], cleaned["value"]["id"]);
}

#[test]
fn a_row_that_spells_a_dropped_field_in_another_case_is_rejected() {
    assert_eq!(
        pipe(&mut cleaner("drop: [email]"), &json!({"EMAIL": EMAIL})),
        "drop: email: this row spells it EMAIL"
    );
}
