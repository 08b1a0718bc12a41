use serde_json::json;

use super::*;
use crate::{Patterns, parse_all};

fn messages(options: Options, text: &[u8]) -> Vec<String> {
    parse_all(options, text).0.iter().map(|event| event["message"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn pieces_are_joined_before_they_are_decoded() {
    let line = "Grüße 😀".as_bytes();
    for cut in 0..=line.len() {
        let piece = |tag: &str, bytes: &[u8]| {
            [format!("2026-01-31T12:00:00Z stdout {tag} ").as_bytes(), bytes, b"\n"].concat()
        };
        let text = [
            piece("P", &line[..cut]),
            b"2026-01-31T12:00:00Z stderr F other\n".to_vec(),
            piece("F", &line[cut..]),
        ];
        assert_eq!(messages(Options::default(), &text.concat()), ["Grüße 😀", "other"], "{cut}");
    }
}

#[test]
fn docker_lines_are_unwrapped_and_joined() {
    let docker = |text: &str| {
        format!("{{\"log\":{},\"stream\":\"stderr\",\"time\":\"2026-01-31T12:00:00.5Z\"}}\n", json!(text))
    };
    let text =
        ["{\"level\":\"error\",", "\"msg\":\"big\"}\n", "a.BException: no\r\n", "\tat a.B.c(B.java:1)\n"]
            .map(docker);
    let (events, _) = parse_all(Options::default(), text.concat().as_bytes());
    let common = json!({"@timestamp": "2026-01-31T12:00:00.5Z", "log.level": "error", "stream": "stderr"});

    assert_eq!(
        events.iter().map(|event| &event["message"]).collect::<Vec<_>>(),
        ["big", "a.BException: no\n\tat a.B.c(B.java:1)"]
    );
    assert!(
        events.iter().all(|event| common
            .as_object()
            .unwrap()
            .iter()
            .all(|(name, value)| event[name] == *value))
    );

    // A program's own JSON with a field `log` is not Docker's.
    assert_eq!(messages(Options::default(), b"{\"log\":\"a\",\"pid\":1}\n{\"log\":\"b\"}\n"), ["a", "b"]);
}

#[test]
fn a_rule_keeps_traces_whole_and_indented_matches_apart() {
    let with_rule =
        |rule| Options { rules: vec![Rule::new(rule, &Patterns::default()).unwrap()], ..Options::default() };
    let text = b"2026-01-31 12:00:00 ERROR no\na.BException: closed\n\tat a.B.c(B.java:1)\n2026-01-31 12:00:01 INFO next\n";
    assert_eq!(
        messages(with_rule("^%{TIMESTAMP_ISO8601:time} %{LOGLEVEL:level} %{GREEDYDATA:message}"), text),
        ["no\na.BException: closed\n\tat a.B.c(B.java:1)", "next"]
    );
    assert_eq!(messages(with_rule(r"^ *%{INT:count} %{WORD:message}"), b"  7 a\n 12 b\n"), ["a", "b"]);
}

#[test]
fn filters_drop_whole_events_and_count_them() {
    let options = Options {
        drop_patterns: vec![Regex::new("/healthz").unwrap()],
        min_level: Some(Level::Info),
        mask_patterns: vec![Regex::new(r"card=(\w+)").unwrap()],
        ..Options::default()
    };

    let text = b"DEBUG a\n  detail\nGET /healthz\n{\"level\":20}\nno level\n  card=s3cret\n{\"msg\":\"card=s3cret\"}\n";
    let (events, counts) = parse_all(options, text);
    assert_eq!(
        (&events[0]["message"], &events[1]["app"]),
        (&json!("no level\n  card=***"), &json!({"msg": "card=***"}))
    );
    assert_eq!((counts.lines, counts.events, counts.dropped_events, counts.joined_lines), (7, 2, 3, 2));
}

#[test]
fn counts_the_times_that_are_not_read() {
    let text = b"no time\n31.01.2026 12:00:00 a\n{\"time\":\"0001-01-01T00:00:00Z\"}\n2026-01-31 12:00:00 CST b\n2026-01-31 12:00:00 c\n";
    let (_, counts) = parse_all(Options::default(), text);
    assert_eq!(
        (counts.unread_times, counts.first_unread_time.as_deref()),
        (3, Some("31.01.2026 12:00:00 a"))
    );
}
