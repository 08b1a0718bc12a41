//! Tests of each rule on plain rows, and the helpers of the other tests.

use ring::hmac;

use super::Cleaner;
use crate::row::Row;
use crate::step::Verdict;
use crate::violation::Violation;

const NOW: &str = "2026-06-01T00:00:00";

pub(super) fn cleaner(rules: &str) -> Cleaner {
    let rules = pipeline::clean::parse(rules).unwrap_or_else(|problems| panic!("{problems:?}"));
    let load_key = |_: &pipeline::clean::Hash| Ok(hmac::Key::new(hmac::HMAC_SHA256, b"key"));
    let mut cleaner = Cleaner::compile(&rules, load_key).unwrap();
    cleaner.set_now(NOW.parse().unwrap());
    cleaner
}

/// Cleans a line. Returns the resulting row, `filtered`, or the reason for its rejection.
pub(super) fn clean_line(cleaner: &mut Cleaner, line: &str) -> String {
    let mut row = Row::parse(line.as_bytes()).unwrap();
    match cleaner.clean(&mut row) {
        Ok(Verdict::Passed) => {
            let mut out = Vec::new();
            row.write(&mut out);
            String::from_utf8(out).unwrap().trim_end().to_owned()
        }
        Ok(Verdict::Filtered) => "filtered".to_owned(),
        Err(Violation { field, error, rule }) => {
            format!("{}: {}: {error}", rule.unwrap_or_default(), field.unwrap_or_default())
        }
    }
}

pub(super) fn apply_rules(rules: &str, line: &str) -> String {
    clean_line(&mut cleaner(rules), line)
}

#[test]
fn requires_keeps_drops_and_renames_fields() {
    assert_eq!(apply_rules("require: [a]", r#"{"b":1}"#), "require: a: missing");
    assert_eq!(apply_rules("require: [a]", r#"{"a":null}"#), "require: a: null");
    assert_eq!(apply_rules("require: [a]", r#"{"a":""}"#), "require: a: empty");
    assert_eq!(apply_rules("require: [a]", r#"{"a":0}"#), r#"{"a":0}"#);
    assert_eq!(apply_rules("keep: [c, a]", r#"{"a":1,"b":2,"c":3}"#), r#"{"a":1,"c":3}"#);
    assert_eq!(apply_rules("drop: [b]", r#"{"a":1,"b":2}"#), r#"{"a":1}"#);
    assert_eq!(apply_rules("rename: {a: b, b: a}", r#"{"a":1,"b":2}"#), r#"{"b":1,"a":2}"#);
    assert_eq!(
        apply_rules("rename: {a: b}", r#"{"a":1,"b":2}"#),
        "rename: b: another field has this name already"
    );
    assert_eq!(apply_rules("rename: {x: b}", r#"{"b":2}"#), r#"{"b":2}"#);
}

#[test]
fn copies_formats_and_defaults_fields() {
    assert_eq!(apply_rules("copy: {b: a, a: b}", r#"{"a":1.0,"b":[2]}"#), r#"{"a":[2],"b":1.0}"#);
    assert_eq!(apply_rules("copy: {b: x}", r#"{"a":1}"#), r#"{"a":1}"#);
    let format_rule = r#"format: {n: "{first} {{{last}}}"}"#;
    assert_eq!(
        apply_rules(format_rule, r#"{"first":"A\"","last":null}"#),
        r#"{"first":"A\"","last":null,"n":"A\" {}"}"#
    );
    assert_eq!(apply_rules("default: {a: x, b: 1}", r#"{"a":null}"#), r#"{"a":"x","b":1}"#);
}

#[test]
fn trims_and_changes_the_case_of_strings_only() {
    assert_eq!(apply_rules("trim: [a, b]", r#"{"a":" x\t","b":1}"#), r#"{"a":"x","b":1}"#);
    assert_eq!(apply_rules("[lower: [a], upper: [b]]", r#"{"a":"ÄB","b":"ß"}"#), r#"{"a":"äb","b":"SS"}"#);
    assert_eq!(apply_rules("trim: [a]", r#"{"a":"\ud800"}"#), "trim: a: an invalid escape in its text");
}

#[test]
fn checks_compare_exactly() {
    let range = "range: {a: \"0..10.5\"}";
    assert_eq!(apply_rules(range, r#"{"a":10.500}"#), r#"{"a":10.500}"#);
    assert_eq!(
        apply_rules(range, r#"{"a":10.5000000000000000000001}"#),
        "range: a: 10.5000000000000000000001 is not in 0..10.5"
    );
    assert_eq!(apply_rules(range, r#"{"a":"5"}"#), "range: a: text is not a number");
    assert_eq!(apply_rules("match: {a: '^[a-z]+$'}", r#"{"a":"a1"}"#), "match: a: does not match ^[a-z]+$");

    let one_of = "one_of: {a: [x, 1, true]}";
    for valid in [r#"{"a":"x"}"#, r#"{"a":1.0}"#, r#"{"a":true}"#, r#"{"b":"y"}"#, r#"{"a":null}"#] {
        assert_eq!(apply_rules(one_of, valid), valid);
    }
    for invalid in [r#"{"a":"1"}"#, r#"{"a":2}"#, r#"{"a":false}"#, r#"{"a":["x"]}"#] {
        assert!(apply_rules(one_of, invalid).starts_with("one_of: a: "), "{invalid}");
    }
}

#[test]
fn masks_and_hashes_values() {
    assert_eq!(apply_rules("mask: {a: 4}", r#"{"a":"1234567é"}"#), r#"{"a":"****567é"}"#);
    assert_eq!(apply_rules("mask: {a: 4}", r#"{"a":"123"}"#), r#"{"a":"***"}"#);
    assert_eq!(apply_rules("mask: {a: 2}", r#"{"a":12345}"#), r#"{"a":"***45"}"#);
    // The test vector from Wikipedia's article on HMAC.
    let hashed_row =
        apply_rules("hash: {fields: [a]}", r#"{"a":"The quick brown fox jumps over the lazy dog"}"#);
    assert!(
        hashed_row.contains("f7bc83f430538424b13298e6aa6fb143ef4d59a14946175997479dbc2d1a3cd8"),
        "{hashed_row}"
    );
}

#[test]
fn filters_rows_by_value_and_by_age() {
    assert_eq!(apply_rules("discard: {a: [test]}", r#"{"a":"test"}"#), "filtered");
    assert_eq!(apply_rules("discard: {a: [test]}", r#"{"a":"live"}"#), r#"{"a":"live"}"#);
    assert_eq!(apply_rules("purge: {t: 31d}", r#"{"t":"2026-04-30T23:59:59Z"}"#), "filtered");
    assert_eq!(
        apply_rules("purge: {t: 31d}", r#"{"t":"2026-05-01T00:00:00Z"}"#),
        r#"{"t":"2026-05-01T00:00:00Z"}"#
    );
    assert_eq!(apply_rules("purge: {t: 31d}", r#"{"t":"old"}"#), "purge: t: not a time in RFC 3339 format");
}

#[test]
fn dedupe_filters_recent_keys_but_ignores_rejected_rows() {
    let mut cleaner = cleaner("[dedupe: {key: [id], last: 2}, cast: {n: int}]");
    let mut clean = |line: &str| clean_line(&mut cleaner, line);
    assert!(clean(r#"{"id":"\u0061","n":"x"}"#).starts_with("cast"));
    assert_eq!(clean(r#"{"id":"a"}"#), r#"{"id":"a"}"#);
    assert_eq!(clean(r#"{"id":"\u0061"}"#), "filtered");
    assert_eq!(clean(r#"{"id":"b"}"#), r#"{"id":"b"}"#);
    assert_eq!(clean(r#"{"id":"c"}"#), r#"{"id":"c"}"#);
    assert_eq!(clean(r#"{"id":"a"}"#), r#"{"id":"a"}"#);
    assert_eq!(clean(r#"{"id":7}"#), r#"{"id":7}"#);
    assert_eq!(clean(r#"{"id":7.0}"#), "filtered");
}

#[test]
fn rows_with_an_incomplete_key_are_not_duplicates() {
    let mut cleaner = cleaner("dedupe: {key: [shop, voucher], last: 9}");
    for row in [r#"{"shop":"N","n":1}"#, r#"{"shop":"N","voucher":null,"n":1}"#, r#"{"n":1}"#] {
        assert_eq!([row; 2].map(|row| clean_line(&mut cleaner, row)), [row; 2]);
    }
    let complete_row = r#"{"shop":"N","voucher":"v"}"#;
    assert_eq!([complete_row; 2].map(|row| clean_line(&mut cleaner, row)), [complete_row, "filtered"]);
}

#[test]
fn every_rule_supports_nested_fields() {
    let row = r#"{"id":1,"m":{"a":" X ","b":{"c":"1234567"},"t":"2026-04-01T00:00:00Z"}}"#;
    let assert_nested = |rule: &str, expected: &str| {
        let cleaned_row = apply_rules(rule, row);
        assert_eq!(cleaned_row, format!(r#"{{"id":1,"m":{expected}}}"#), "{rule}");
    };
    assert_eq!(apply_rules("require: [m.b.c, /m/a]", row), row);
    assert_eq!(apply_rules("require: [m.x.y]", row), "require: m.x.y: missing");
    assert_eq!(apply_rules("keep: [m.b.c]", row), r#"{"m":{"b":{"c":"1234567"}}}"#);

    assert_eq!(apply_rules("keep: [m.b, m, id.x]", row), row.replacen("\"id\":1,", "", 1));
    assert_nested("drop: [m.b, m.t, m.x]", r#"{"a":" X "}"#);
    assert_nested("trim: [m.a]", r#"{"a":"X","b":{"c":"1234567"},"t":"2026-04-01T00:00:00Z"}"#);
    assert_nested("[keep: [id, m.b], cast: {m.b.c: int}]", r#"{"b":{"c":1234567}}"#);
    assert_nested("[keep: [id, m.b], mask: {m.b.c: 2}]", r#"{"b":{"c":"*****67"}}"#);
    assert_nested(
        "[keep: [id, m.b], default: {m.b.c: x, m.b.d: 1, m.e.f: true}]",
        r#"{"b":{"c":"1234567","d":1},"e":{"f":true}}"#,
    );

    assert_nested("[keep: [id, m.b], copy: {m.c: m.b.c}]", r#"{"b":{"c":"1234567"},"c":"1234567"}"#);
    assert_nested("[keep: [id, m.b], rename: {m.b.c: m.b.d}]", r#"{"b":{"d":"1234567"}}"#);
    assert_eq!(
        apply_rules("[keep: [id, m.b], rename: {m.b.c: c, id: /m/b/id}]", row),
        r#"{"m":{"b":{"id":1}},"c":"1234567"}"#
    );
    assert_eq!(apply_rules("rename: {id: m.a}", row), "rename: m.a: another field has this name already");
    assert_eq!(
        apply_rules("[format: {x.y: '{m.a}|{m.b.c}'}, keep: [x]]", row),
        r#"{"x":{"y":" X |1234567"}}"#
    );

    assert_eq!(apply_rules("range: {m.b.c: '0..'}", row), "range: m.b.c: text is not a number");
    assert_eq!(apply_rules("discard: {m.b.c: ['1234567']}", row), "filtered");
    assert_eq!(apply_rules("purge: {m.t: 31d}", row), "filtered");
    assert_eq!(apply_rules("default: {id.x: 1}", row), "default: id.x: its parent is not an object");
    assert_eq!(
        apply_rules("mask: {m.a: 0}", r#"{"m":{"a":"1","a":"2"}}"#),
        "mask: m.a: a name in its path occurs twice"
    );

    assert_eq!(
        apply_rules("[hash: {fields: [m.b.c]}, rename: {m.b.c: h}, keep: [h]]", row),
        apply_rules("hash: {fields: [h]}", r#"{"h":"1234567"}"#)
    );
    assert_eq!(
        apply_rules("trim: [/a.b, a.b]", r#"{"a.b":" x ","a":{"b":" y "}}"#),
        r#"{"a.b":"x","a":{"b":"y"}}"#
    );
}

#[test]
fn jq_transforms_or_filters_a_row() {
    assert_eq!(apply_rules("jq: '.n += 1 | del(.x)'", r#"{"n":1,"x":0,"d":1.50}"#), r#"{"n":2,"d":1.50}"#);
    assert_eq!(apply_rules("jq: 'select(.n > 1)'", r#"{"n":1}"#), "filtered");
    assert_eq!(apply_rules("[jq: '{a: .b}', require: [a]]", r#"{"b":"é"}"#), r#"{"a":"é"}"#);
    assert_eq!(
        apply_rules("jq: '.n'", r#"{"n":1}"#),
        "jq: : not a JSON object: invalid type: integer `1`, expected a JSON object at byte 1"
    );

    assert_eq!(apply_rules("jq: '., .'", r#"{"n":1}"#), "jq: : it returns more than one value");
    assert_eq!(apply_rules("jq: '.n + 1'", r#"{"n":"x"}"#), "jq: : cannot calculate \"x\" + 1");
    assert_eq!(apply_rules("jq: '{a: nan}'", r#"{"n":1}"#), "jq: : expected value at byte 6");
    assert_eq!(
        apply_rules("jq: '[limit(3; repeat(1))] | last(repeat(.))'", "{}"),
        "jq: : takes more than 100000 steps"
    );
}

#[test]
fn dedupe_filters_a_key_repeated_within_the_time_window() {
    let mut cleaner = cleaner("dedupe: {key: [m.id], within: 10m, time: m.at}");
    let mut is_filtered = |id: u32, time: &str| {
        let out = clean_line(&mut cleaner, &format!(r#"{{"m":{{"id":{id},"at":{time}}}}}"#));
        out == "filtered"
    };
    assert!(!is_filtered(1, "\"2026-01-01T00:00:00Z\""));
    assert!(!is_filtered(2, "\"2026-01-01T00:00:00Z\""));
    assert!(is_filtered(1, "\"2026-01-01T01:10:00+01:00\""));

    assert!(!is_filtered(1, "\"2026-01-01T00:10:00.001Z\""));
    assert!(!is_filtered(1, "null") && !is_filtered(1, "null"));
    assert!(!cleaner.has_dedupe_overflowed());
    assert!(clean_line(&mut cleaner, r#"{"m":{"id":1,"at":"x"}}"#).starts_with("dedupe: m.at: not a time"));
}

#[test]
fn rejects_an_invalid_time_format_at_startup() {
    let rules = pipeline::clean::parse("cast: {a: 'timestamp:dd.mm.yyyy'}").unwrap();
    let load_key = |_: &pipeline::clean::Hash| unreachable!();
    assert_eq!(Cleaner::compile(&rules, load_key).unwrap_err().status(), 2);
}
