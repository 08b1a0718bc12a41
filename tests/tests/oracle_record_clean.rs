//! Differential test of record-clean: the same rules, written in Python with json, decimal, datetime, re and
//! hmac, must give the same results for the same rows.

use std::cell::Cell;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::common;

const NOW: &str = "2026-05-31T00:00:00Z";

const CLEANING_RULES: [&str; 22] = [
    "require: [id]",
    "rename: {usr: user, old: new, new: old}",
    "trim: [user]",
    "lower: [user]",
    "cast: {id: int, amount: 'decimal(10,2)', ok: bool, at: 'timestamp:rfc3339|%d.%m.%Y %H:%M|unix'}",
    "default: {country: de, old: 0}",
    "upper: [country]",
    "one_of: {country: [DE, FR]}",
    "range: {amount: '-5..1000.5'}",
    "match: {user: '^[a-zä]'}",
    // A short input may lack these two fields altogether.
    "mask: {/card: 4}",
    "hash: {fields: [/email]}",
    "discard: {kind: [test, 1]}",
    "purge: {at: 30d}",
    "dedupe: {key: [id], last: 5}",
    "[format: {label: '{user}/{id}'}, drop: [secret]]",
    "cast: {meta.n: int}",
    "rename: {meta.who: who, /meta/a.b: ab}",
    "default: {meta.c: none, meta.deep.er: 1}",
    "drop: [meta.secret, meta.deep.x]",
    "jq: 'select(.kind != \"x\") | .double = .id * 2'",
    "dedupe: {key: [country, meta.n], within: 2h, time: at}",
];

const HMAC_KEY: &str = "sixteen bytes and a few more";

/// The Python reference implementation. It reads the input, output and rejected rows, and exits with the
/// first difference from its own results.
const REFERENCE_SCRIPT: &str = r"
import sys, json, re, hmac, hashlib
from collections import deque
from datetime import datetime, timezone, timedelta
from decimal import Decimal
rows, out, bad = sys.argv[1:4]
class Reject(Exception): pass
class Number(Decimal):
    def __new__(cls, text):
        self = Decimal.__new__(cls, text); self.text = text; return self
def once(pairs):
    names = [name for name, _ in pairs]
    if len(set(names)) < len(names): raise ValueError('twice')
    return dict(pairs)
def no(word): raise ValueError(word)
def read(text):
    # Only numbers need to keep their original text.
    return json.loads(text, object_pairs_hook=once, parse_int=Number, parse_float=Number, parse_constant=no)
def plain(value): return value.text if isinstance(value, Number) else json.dumps(value) if not isinstance(value, str) else value
def number(value):
    text = value if isinstance(value, str) else value.text if isinstance(value, Number) else ''
    if not re.fullmatch(r'[-+]?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?', text): raise Reject('number')
    return Decimal(text)
def integer(value):
    n = number(value)
    if n != n.to_integral_value() or not -2**63 <= n < 2**63: raise Reject('whole')
    return Number(str(int(n)))
def decimal(value):
    n = number(value)
    if abs(n) >= 10**8 or n != n.quantize(Decimal('0.01')): raise Reject('decimal')
    n = n.quantize(Decimal('0.01'))
    return Number(str(n + 0 if n == 0 else n).replace('-0.00', '0.00') if n == 0 else str(n))
def boolean(value):
    if isinstance(value, bool): return value
    word = plain(value).lower()
    if word in ('true', 't', 'yes', 'y', 'on', '1', '1.0'): return True
    if word in ('false', 'f', 'no', 'n', 'off', '0', '0.0'): return False
    raise Reject('bool')
def time(value):
    if isinstance(value, str):
        for form in ('%Y-%m-%dT%H:%M:%S%z', '%Y-%m-%dT%H:%M:%S', '%d.%m.%Y %H:%M'):
            try: t = datetime.strptime(value, form); break
            except ValueError: t = None
        if t: return t if t.tzinfo else t.replace(tzinfo=timezone.utc)
    elif isinstance(value, bool): raise Reject('time')
    try: return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(seconds=int(number(value)))
    except OverflowError: raise Reject('time')
now = datetime(2026, 5, 31, tzinfo=timezone.utc)
seen, order, near, last_two = set(), deque(), {}, deque(maxlen=2)
def has(row, name): return row.get(name) is not None
def clean(row):
    if row.get('id') in (None, ''): raise Reject('require')
    names = {'usr': 'user', 'old': 'new', 'new': 'old'}
    renamed = [(names.get(name, name), value) for name, value in row.items()]
    if len({name for name, _ in renamed}) < len(renamed): raise Reject('rename')
    row = dict(renamed)
    if isinstance(row.get('user'), str): row['user'] = row['user'].strip().lower()
    for name, to in (('amount', decimal), ('at', time), ('id', integer), ('ok', boolean)):
        if has(row, name):
            if isinstance(row[name], (list, dict)): raise Reject('nested')
            row[name] = to(row[name])
    at = row.get('at')
    if at is not None: row['at'] = at.astimezone(timezone.utc).strftime('%Y-%m-%dT%H:%M:%SZ')
    for name, value in (('country', 'de'), ('old', Number('0'))):
        if not has(row, name): row[name] = value
    if isinstance(row['country'], str): row['country'] = row['country'].upper()
    if row['country'] not in ('DE', 'FR'): raise Reject('one_of')
    if has(row, 'amount') and not Decimal(-5) <= row['amount'] <= Decimal('1000.5'): raise Reject('range')
    if has(row, 'user') and not (isinstance(row['user'], str) and re.search('^[a-zä]', row['user'])): raise Reject('match')
    if has(row, 'card'):
        if isinstance(row['card'], (list, dict)): raise Reject('mask')
        text = plain(row['card']); end = text[-4:] if len(text) > 4 else ''
        row['card'] = '*' * (len(text) - len(end)) + end
    if has(row, 'email'):
        row['email'] = hmac.new(KEY.encode(), plain(row['email']).encode(), hashlib.sha256).hexdigest()
    kind = row.get('kind')
    if kind == 'test' or isinstance(kind, Number) and kind == 1: return None
    if at is not None and now - at > timedelta(days=30): return None
    if row['id'].text in seen: return None
    row['label'] = (row['user'] if has(row, 'user') else '') + '/' + row['id'].text
    row.pop('secret', None)
    meta = row.get('meta')
    if isinstance(meta, dict):
        if has(meta, 'n'):
            if isinstance(meta['n'], (list, dict)): raise Reject('nested')
            meta['n'] = integer(meta['n'])
        ab, who = meta.pop('a.b', no), meta.pop('who', no)
        for name, value in (('ab', ab), ('who', who)):
            if value is not no:
                if name in row: raise Reject('rename')
                row[name] = value
    elif meta is not None: raise Reject('default')
    else: meta = row['meta'] = {}
    if not has(meta, 'c'): meta['c'] = 'none'
    if not has(meta, 'deep'): meta['deep'] = {}
    if not isinstance(meta['deep'], dict): raise Reject('default')
    if not has(meta['deep'], 'er'): meta['deep']['er'] = Number('1')
    meta.pop('secret', None); meta['deep'].pop('x', None)
    if kind == 'x': return None
    row['double'] = Number(str(int(row['id']) * 2))
    if at is not None and has(meta, 'n'):
        key, span = (row['country'], meta['n'].text), timedelta(hours=2)
        if key in near and abs(at - near[key]) <= span: return None
        near[key] = max(at, near.get(key, at))
        last_two.append(at)
        for old in [old for old, time in near.items() if min(last_two) - time > span]: del near[old]
    seen.add(row['id'].text); order.append(row['id'].text)
    if len(order) > 5: seen.discard(order.popleft())
    return row
def shape(value):
    if isinstance(value, Number): return ['n', value.text]
    if isinstance(value, dict): return ['o'] + [[name, shape(value)] for name, value in value.items()]
    if isinstance(value, list): return ['l'] + [shape(value) for value in value]
    return value
lines = open(rows, 'rb').read().split(b'\n')
wanted, rejected = [], []
for n, line in enumerate(lines, 1):
    if not line.strip(): continue
    try:
        row = read(line.decode())
        if not isinstance(row, dict): raise ValueError('no object')
        row = clean(row)
        if row is not None: wanted.append(shape(row))
    except (ValueError, Reject): rejected.append(n)
got = [shape(read(line)) for line in open(out)]
aside = [json.loads(line) for line in open(bad)]
for n, (w, g) in enumerate(zip(wanted, got)):
    if w != g: sys.exit(f'row {n}: wanted {w}, got {g}')
if len(wanted) != len(got): sys.exit(f'wanted {len(wanted)} rows, got {len(got)}')
if rejected != [a['line'] for a in aside]: sys.exit(f'wanted {rejected} aside, got {aside}')
";

/// Generates a row in which each field has one of the listed values, or is absent.
fn row_strategy() -> impl Strategy<Value = String> {
    const FIELD_VALUES: [(&str, &[&str]); 13] = [
        (
            "usr",
            &[
                "\" Ada \"",
                "\"bob\"",
                "\"\\u00c4da\\n\"",
                "\"9x\"",
                "5",
                "null",
                "\"  \"",
                "[1]",
                "\"a\\\"\\\\b\"",
            ],
        ),
        (
            "amount",
            &[
                "12.5",
                "\"7.10\"",
                "1e2",
                "1000.50",
                "1000.51",
                "3.999",
                "-5",
                "\"-5.01\"",
                "true",
                "\"\"",
                "123456789.1",
                "-0.0",
                "0.10e1",
                "{}",
            ],
        ),
        ("ok", &["true", "\"Yes\"", "0", "1", "\"off\"", "\"ja\"", "2", "null", "1.0"]),
        (
            "at",
            &[
                "\"2026-05-30T12:00:00+02:00\"",
                "\"01.05.2026 00:00\"",
                "1780000000",
                "\"30.04.2026 23:59\"",
                "\"1780000001\"",
                "\"2026-05-20T01:02:03\"",
                "\"2026-02-30T00:00:00Z\"",
                "\"soon\"",
                "false",
            ],
        ),
        ("country", &["\"de\"", "\"FR\"", "null", "\"xx\"", "1"]),
        ("card", &["\"4111111111111111\"", "4111111111111111", "\"123\"", "\"\"", "\"12345é\"", "[4]"]),
        ("email", &["\"a@b.example\"", "\"\\u00e4@b\"", "12.50", "true"]),
        ("kind", &["\"live\"", "2", "\"x\"", "\"test\"", "1", "1.0"]),
        ("secret", &["\"s\"", "{\"a\":[1,2]}"]),
        ("old", &["1", "\"o\"", "null"]),
        (
            "meta",
            &[
                r#"{"n":1,"who":"ada","secret":[1,2]}"#,
                r#"{ "n" : "2" , "deep":{"x":1.10, "er":null} }"#,
                r#"{"c":"x","a.b":1.50,"deep":{"x":2,"y":{"x":3}}}"#,
                r#"{"n":1.5}"#,
                r#"{"n":3,"\u0063":"e","deep":{}}"#,
                "{}",
                "null",
                "7",
                r#"{"deep":[1]}"#,
                r#"{"n":{}}"#,
            ],
        ),
        ("who", &["null", "\"w\""]),
        ("new", &["2", "\"n\"", "{\"deep\": [1.10, null]}"]),
    ];

    let id = prop_oneof![
        20 => (1..40_u32).prop_map(|id| id.to_string()),
        1 => prop::sample::select(vec!["\"4\"", "5.0", "6e0", "1.5", "\"x\"", "null", "\"\"", "99999999999999999999"])
            .prop_map(str::to_owned),
    ];

    let field = |(name, values): (&'static str, &'static [&'static str])| {
        // Prefer the first values, which are valid, so that most rows reach the later rules.
        let value_strategy = prop_oneof![12 => 0..values.len().min(3), 1 => 0..values.len()];
        let value_strategy = value_strategy.prop_map(move |n| Some(format!("\"{name}\":{}", values[n])));
        prop_oneof![2 => value_strategy, 1 => Just(None)]
    };
    let field_strategies: Vec<_> = FIELD_VALUES.into_iter().map(field).collect();

    (prop::option::weighted(0.95, id), field_strategies).prop_map(|(id, field_strategies)| {
        let id = id.map(|id| format!("\"id\":{id}"));
        format!(
            "{{{}}}",
            id.into_iter().chain(field_strategies.into_iter().flatten()).collect::<Vec<_>>().join(",")
        )
    })
}

fn line_strategy() -> impl Strategy<Value = String> {
    let malformed_lines = prop::sample::select(vec![
        "",
        "  ",
        "[1]",
        "1",
        "null",
        "{",
        "{\"id\":1,\"id\":2}",
        "{\"id\":NaN}",
        "{\"id\":01}",
        "{\"id\":1} x",
        "{\"id\":1,}",
        "text",
    ]);
    prop_oneof![20 => row_strategy(), 1 => malformed_lines.prop_map(str::to_owned)]
}

#[test]
fn output_and_rejects_match_the_python_reference() {
    if !Command::new("python3").arg("-V").output().is_ok_and(|output| output.status.success()) {
        return test_support::skip("python3 is missing");
    }

    let lines = proptest::collection::vec(line_strategy(), 0..300);
    let mut runner = TestRunner::new(Config { cases: 30, failure_persistence: None, ..Config::default() });
    let output_rows = Cell::new(0);
    let outcome = runner.run(&lines, |lines| {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let path = |name: &str| dir.path().join(name);
        std::fs::write(path("rows"), lines.join("\n")).expect("the file is written");
        std::fs::write(path("key"), format!("{HMAC_KEY}\n")).expect("the file is written");

        let cleaned_rows = run_record_clean(&path("rows"), &path("key"), &path("bad"));
        output_rows.set(output_rows.get() + String::from_utf8_lossy(&cleaned_rows).lines().count());
        std::fs::write(path("out"), &cleaned_rows).expect("the file is written");

        let script =
            REFERENCE_SCRIPT.replacen("class Reject", &format!("KEY = '{HMAC_KEY}'\nclass Reject"), 1);
        let comparison = Command::new("python3")
            .args(["-c", &script])
            .args([path("rows"), path("out"), path("bad")])
            .output();
        let comparison = comparison.expect("python starts");
        prop_assert!(comparison.status.success(), "{}", String::from_utf8_lossy(&comparison.stderr));
        Ok(())
    });
    outcome.unwrap_or_else(|error| panic!("{error}"));

    // The comparison is meaningful only if enough rows pass all rules.
    assert!(output_rows.get() > 500, "{} rows came out", output_rows.get());
}

fn run_record_clean(rows: &Path, key: &Path, rejects: &Path) -> Vec<u8> {
    let mut command = Command::new(common::binary("record-clean"));
    command.args(CLEANING_RULES.iter().flat_map(|rule| ["--rule", rule])).args(["--now", NOW]);
    let child = command.arg("--key-file").arg(key).arg("--reject").arg(rejects);
    let mut child = child
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("a built command starts");

    let rows = std::fs::read(rows).expect("the file exists");
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let writer = std::thread::spawn(move || stdin.write_all(&rows));
    let output = child.wait_with_output().expect("record-clean exits");
    writer.join().expect("no panic").expect("all is read");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
