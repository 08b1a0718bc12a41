//! Whatever stands in a log: each event is a row of JSON, no line is lost, and it does not matter where a
//! batch ends.

use log_lines::{Events, Rules};
use logging_records::LogLines;
use proptest::prelude::*;

/// Lines that mean something beside each other.
fn line() -> impl Strategy<Value = Vec<u8>> {
    let time = prop_oneof![
        Just("2026-01-31T12:00:00.123456789Z"),
        Just("2026-01-31T12:00:00+01:00"),
        Just("2026-13-31T12:00:00Z")
    ];
    let text = prop_oneof![
        Just("{\"level\":\"info\",\"msg\":\"a\\\"b\"}".to_owned()),
        Just("{\"a\":".to_owned()),
        Just("\tat a.B.c(B.java:1)".to_owned()),
        Just("java.io.IOException: no".to_owned()),
        Just("panic: no".to_owned()),
        Just("main.main()".to_owned()),
        Just("Traceback (most recent call last):".to_owned()),
        Just("10.0.0.7 - - [31/Jan/2026:12:00:00 +0100] \"GET / HTTP/1.1\" 200 612".to_owned()),
        Just("<34>1 2026-01-31T12:00:00Z h a 1 - - m".to_owned()),
        Just("Jan 31 12:00:00 h a[1]: m".to_owned()),
        Just(String::new()),
        "\\PC{0,20}",
    ];
    let head = prop_oneof![Just(""), Just(" stdout F "), Just(" stdout P "), Just(" stderr F ")];
    let written = (time, head, text).prop_map(|(time, head, text)| {
        if head.is_empty() { text.into_bytes() } else { format!("{time}{head}{text}").into_bytes() }
    });
    prop_oneof![9 => written, 1 => proptest::collection::vec(any::<u8>().prop_filter("a line", |byte| *byte != b'\n'), 0..30)]
}

fn events() -> Events {
    Events::new(Rules::default(), "2026-01-31T12:00:00Z")
}

/// Reads and writes regression seeds beside this file.
fn config() -> ProptestConfig {
    let seeds = proptest::test_runner::FileFailurePersistence::WithSource("proptest-regressions");
    ProptestConfig { failure_persistence: Some(Box::new(seeds)), ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_line_is_in_a_row_wherever_batches_end(lines in proptest::collection::vec(line(), 1..20), cut in 0_usize..20) {
        let head = LogLines { path: "a".to_owned(), host: "h".to_owned(), id: "AAAAAAAA".to_owned(), ..LogLines::default() };
        let text = |lines: &[Vec<u8>]| lines.iter().flat_map(|line| line.iter().chain(b"\n")).copied().collect::<Vec<_>>();
        let (mut whole, mut rows) = (events(), Vec::new());
        whole.lines(&head, &text(&lines), &mut rows);
        whole.end(&mut rows);
        let counts = whole.counts();
        prop_assert_eq!(counts.lines, lines.len() as u64);
        prop_assert_eq!(counts.lines, counts.events() + counts.joined);
        let told = String::from_utf8(rows.clone()).unwrap();
        prop_assert_eq!(told.lines().count() as u64, counts.events());
        for row in told.lines() {
            let row: serde_json::Value = serde_json::from_str(row).unwrap();
            prop_assert!(row["_id"].is_string() && row["@timestamp"].is_string(), "{}", row);
        }

        // What a batch begins the next one ends.
        let (first, second) = lines.split_at(cut.min(lines.len()));
        let (mut one, mut other, mut parts) = (events(), events(), Vec::new());
        one.lines(&head, &text(first), &mut parts);
        other.go_on(serde_json::from_slice(&serde_json::to_vec(&one.open()).unwrap()).unwrap());
        let offset = text(first).len() as u64;
        other.lines(&LogLines { offset, ..head }, &text(second), &mut parts);
        other.end(&mut parts);
        prop_assert_eq!(String::from_utf8(parts).unwrap(), told);
    }
}
