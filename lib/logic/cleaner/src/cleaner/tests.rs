//! Tests of the rules on change records, Kafka messages and tombstones.
use message::change::{Decoder, Event};
use serde_json::{Value, json};

use super::rule_tests::{apply_rules, clean_line, cleaner};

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
    for record in records {
        drop(clean_line(&mut cleaner, &record.to_string()));
    }
    cleaner.unmatched_mask().is_some()
}

#[test]
fn both_rows_are_cleaned_in_every_envelope() {
    let rules = "[rename: {konto: iban}, mask: {iban: 2}, drop: [name], cast: {id: int}]";
    let raw_row = json!({"id": "1", "konto": IBAN, "name": "Eva"});
    let cleaned_row = json!({"id": 1, "iban": MASKED_IBAN});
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
fn a_flattened_change_keeps_its_markers_and_placeholders() {
    let unchanged = "__debezium_unavailable_value";
    let rules = "[require: [name], mask: {iban: 2}, upper: [note], keep: [id, iban, note]]";
    let wrappers: [fn(&Value) -> Value; 3] =
        [Value::clone, |row| json!({"schema": {"type": "struct"}, "payload": row}), |row| message("1", row)];
    for wrap in wrappers {
        let update = json!({"id": 1, "name": "Eva", "iban": IBAN, "note": unchanged, "__deleted": "false"});
        let cleaned = json!({"id": 1, "iban": MASKED_IBAN, "note": unchanged, "__deleted": "false"});
        assert_eq!(clean(rules, &wrap(&update)), wrap(&cleaned));
        let delete = json!({"id": 1, "name": null, "iban": null, "__op": "d"});
        assert_eq!(clean(rules, &wrap(&delete)), wrap(&json!({"id": 1, "iban": null, "__op": "d"})));
    }

    let unmarked = json!({"id": 1, "note": unchanged});
    assert_eq!(clean("hash: {fields: [note]}", &unmarked), unmarked);
    let wrapped = message("1", &json!({"id": 1, "note": unchanged, "__deleted": "false"}));
    assert_eq!(clean("hash: {fields: [value.note]}", &wrapped), wrapped);
    assert_eq!(clean("keep: [record, value.id]", &wrapped)["value"], json!({"id": 1, "__deleted": "false"}));
}

#[test]
fn filters_do_not_leave_a_flattened_row_behind() {
    let row = |kind: &str, op: &str, deleted: &str| json!({"id": 1, "kind": kind, "__op": op, "__deleted": deleted});
    let changes = [
        row("web", "c", "false"),
        row("shop", "u", "false"),
        row("shop", "d", "true"),
        row("web", "c", "false"),
    ];
    assert_eq!(clean_all("dedupe: {key: [id], last: 9}", &changes), changes);

    assert_eq!(clean("discard: {kind: [shop]}", &changes[1]), changes[2]);
    assert_eq!(clean("discard: {kind: [shop]}", &changes[2]), changes[2]);
    assert_eq!(clean("jq: '{id}'", &changes[2]), json!({"id": 1, "__op": "d", "__deleted": "true"}));
    assert!(clean("discard: {__deleted: ['true']}", &changes[2]).is_string());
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
        let live_row = row("live", IBAN);
        let test_row = row("test", IBAN);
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
    let a = json!({"id": 1});
    let b = json!({"id": 2});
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
    for key in ["@", "1", r#"[1,"@"]"#, "Struct{iban=@}"] {
        for rule in ["mask: {iban: 2}", "mask: {value.after.iban: 2}"] {
            assert_eq!(clean(rule, &record(key, IBAN)), record(key, MASKED_IBAN), "{rule} {key}");
        }
    }

    // A key with names identifies the row of its change.
    for key in [r#"{"iban":"@"}"#, r#"{"payload":{"iban":"@"}}"#] {
        let rejected = clean("mask: {iban: 2}", &record(key, IBAN));
        assert!(rejected.as_str().unwrap().contains("use `hash`"), "{key}");
        assert_eq!(clean("lower: [iban]", &record(key, IBAN)), record(key, &IBAN.to_lowercase()), "{key}");
    }

    assert_eq!(clean("drop: [iban]", &record("@", IBAN))["key"], Value::Null);
    let same_as_key = message("1", &insert(&json!({"flag": 1, "id": 1})));
    assert_eq!(clean("drop: [flag]", &same_as_key)["key"], "1");
}

#[test]
fn a_tombstone_gets_the_key_of_its_delete() {
    let records = |iban: &str| [message(iban, &delete(&json!({"iban": iban}))), message(iban, &Value::Null)];
    let lowered = IBAN.to_lowercase();
    assert_eq!(clean_all("lower: [iban]", &records(IBAN)), records(&lowered));
    assert!(clean_all("mask: {iban: 2}", &records(IBAN)).iter().all(Value::is_string));

    let named_key_tombstone = |iban: &str| message(&json!({"iban": iban}).to_string(), &Value::Null);
    assert_eq!(clean("lower: [iban]", &named_key_tombstone(IBAN)), named_key_tombstone(&lowered));
    assert!(clean("mask: {iban: 2}", &named_key_tombstone(IBAN)).is_string());
    assert!(clean("mask: {iban: 2}", &message(IBAN, &Value::Null)).as_str().unwrap().contains("tombstone"));
    let by_id = [message("1", &insert(&json!({"id": 1, "iban": null}))), message("2", &Value::Null)];
    assert_eq!(clean_all("mask: {iban: 2}", &by_id), by_id);
}

#[test]
fn rules_that_name_the_envelope_apply_to_it() {
    let raw_row = json!({"iban": IBAN});
    let masked_row = json!({"iban": MASKED_IBAN});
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
fn a_rule_that_is_to_hide_a_column_or_a_row_must_find_its_column() {
    let row = json!({"id": 1, "password": "tulip", "meta": {}});
    for rule in ["drop: [passwd]", "drop: [after.passwd]", "discard: {state: [private]}", "purge: {born: 9d}"]
    {
        assert!(is_unmatched(rule, &[insert(&row)]), "{rule}");
    }
    for rule in ["drop: [/passwd]", "drop: [meta.agent]", "drop: [unchanged]", "drop: [before.passwd]"] {
        assert!(!is_unmatched(rule, &[insert(&row)]), "{rule}");
    }

    let key_only = delete(&json!({"shop": "north", "sku": "a-b"}));
    assert!(!is_unmatched("drop: [password]", &[key_only]));
    assert!(!is_unmatched("[copy: {spare: note}, drop: [spare]]", &[insert(&json!({"note": null}))]));

    // Any other JSON object may have optional fields.
    assert!(!is_unmatched("drop: [passwd]", &[row]));
    assert!(is_unmatched("drop: [card]", &[json!({"card_number": "x"})]));
}

#[test]
fn an_optional_field_may_be_missing_unless_the_rows_have_a_lookalike() {
    for (rule, row, is_wrong) in [
        ("mask: {phone: 3}", json!({"id": 1, "email": "eva@example.org", "via": "phone"}), false),
        ("mask: {phone: 3, phone_work: 3}", json!({"phone_work": "+49 30 1234567"}), false),
        ("mask: {phone: 3}", json!({"phone_no": "n/a"}), true),
        ("mask: {phone: 3}", json!({"mobile": "+49 170 1234567"}), true),
        ("mask: {phone: 3}", json!({"customer": {"phone": "1"}}), true),
        ("mask: {email: 0}", json!({"contact": "eva@example.org"}), true),
    ] {
        assert_eq!(is_unmatched(rule, &[json!({"id": 0}), row.clone()]), is_wrong, "{rule} {row}");
    }
}

#[test]
fn the_columns_of_the_source_tell_an_optional_field_from_a_wrong_one() {
    let columns =
        streaming_records::SourceColumns::parse(r#"{"columns":{"id":"int","meta":"json"}}"#).unwrap();
    let row = json!({"id": 1, "meta": {}});

    for (rule, is_wrong) in [("mask: {meta.phone: 3}", false), ("mask: {phone: 3}", true)] {
        for record in [row.clone(), insert(&row)] {
            let mut cleaner = cleaner(rule);
            cleaner.set_source_columns(&columns);
            clean_line(&mut cleaner, &record.to_string());
            assert_eq!(cleaner.unmatched_mask().is_some(), is_wrong, "{rule} {record}");
        }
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

/// 12.55 as Debezium writes a decimal of scale 2: the unscaled 1255 is 0x04e7.
const ENCODED_AMOUNT: &str = "BOc=";

fn decimal_column(name: &str) -> Value {
    json!({"field": name, "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}})
}

fn with_schema(op: &str, before: &Value, after: &Value) -> Value {
    let variable =
        json!({"field": "rate", "type": "struct", "name": "io.debezium.data.VariableScaleDecimal"});
    let columns = json!([{"field": "id", "type": "int32"}, decimal_column("amount"), variable]);
    let images = ["before", "after"].map(|name| json!({"field": name, "type": "struct", "fields": columns}));
    json!({"schema": {"type": "struct", "fields": images}, "payload": debezium(op, before, after)})
}

fn encoded_insert() -> Value {
    let row = json!({"id": 7, "amount": ENCODED_AMOUNT, "rate": {"scale": 0, "value": ENCODED_AMOUNT}});
    with_schema("c", &Value::Null, &row)
}

/// Returns the value and the type of a column as a sink reads them.
fn read_by_sink(record: &Value, column: &str) -> (Value, String) {
    let line = record.to_string();
    let mut decoder = Decoder::default();
    let Ok(Some(Event::Row(change))) = decoder.decode(line.as_bytes()) else { panic!("{line}") };
    let row: Value = serde_json::from_str(&change.after.unwrap()).unwrap();
    let (_, type_word) = decoder.column_types().iter().find(|(name, _)| name == column).unwrap();
    (row[column].clone(), type_word.clone())
}

#[test]
fn checks_read_an_encoded_decimal_as_a_number_and_leave_it_encoded() {
    let record = encoded_insert();
    for rule in [
        "range: {amount: '12.5..12.6', rate: '1000..2000'}",
        "one_of: {rate: [1255]}",
        "jq: 'select(.amount < 100 and .rate < 2000)'",
        "lower: [amount]",
        "cast: {amount: decimal}",
    ] {
        assert_eq!(clean(&format!("[{rule}]"), &record), record, "{rule}");
    }

    for rules in ["[discard: {rate: [1255]}]", "[rename: {amount: sum}, jq: 'select(.sum > 100)']"] {
        assert_eq!(clean(rules, &record), clean("[discard: {id: [7]}]", &record), "{rules}");
    }
}

#[test]
fn a_sink_reads_a_changed_column_by_its_new_type() {
    for (rule, column, value, type_word) in [
        ("mask: {amount: 2}", "amount", json!("***55"), "string"),
        ("mask: {id: 0}", "id", json!("*"), "string"),
        ("mask: {payload.after.amount: 0}", "amount", json!("****"), "string"),
        ("cast: {amount: text}", "amount", json!("12.55"), "string"),
        ("cast: {rate: int}", "rate", json!(1255), "int"),
        ("cast: {amount: 'decimal(6,2)'}", "amount", json!(12.55), "decimal(6,2)"),
        ("format: {label: '{amount} EUR'}", "label", json!("12.55 EUR"), "string"),
        ("jq: '.amount = .amount * 2'", "amount", json!(25.1), "decimal"),
        ("jq: '.rate = 2'", "rate", json!(2), "decimal"),
    ] {
        let cleaned = clean(&format!("[{rule}]"), &encoded_insert());
        assert_eq!(read_by_sink(&cleaned, column), (value, type_word.to_owned()), "{rule}");
    }
}

#[test]
fn a_field_that_is_added_to_the_envelope_is_no_column() {
    let record = encoded_insert();
    for rule in ["format: {label: '{payload.after.id}'}", "copy: {label: payload.after.id}"] {
        let cleaned = clean(&format!("[{rule}]"), &record);
        assert!(cleaned.get("label").is_some() && cleaned["schema"] == record["schema"], "{cleaned}");
    }
}

#[test]
fn text_in_a_decimal_column_is_rejected_since_it_may_look_like_base64() {
    let outcome = clean(r#"[jq: '.amount = "high"']"#, &encoded_insert());
    assert!(outcome.as_str().is_some_and(|outcome| outcome.contains("cast the column to text")), "{outcome}");
}

#[test]
fn a_hashed_decimal_key_is_the_same_text_in_the_row_and_in_its_tombstone() {
    let key =
        json!({"schema": {"fields": [decimal_column("amount")]}, "payload": {"amount": ENCODED_AMOUNT}});
    let records = [encoded_insert(), Value::Null].map(|value| message(&key.to_string(), &value));
    let cleaned = clean_all("[hash: {fields: [amount]}]", &records);
    let (hash, type_word) = read_by_sink(&cleaned[0], "amount");
    assert_eq!((hash.as_str().map(str::len), &*type_word), (Some(64), "string"));
    let tombstone = cleaned[1].to_string();
    let expected = Event::Tombstone { key: json!({"amount": hash}).to_string() };
    assert_eq!(Decoder::default().decode(tombstone.as_bytes()), Ok(Some(expected)));
}
