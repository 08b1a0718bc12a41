//! Property test with arbitrary log content: every event is a valid JSON row, no line is lost, and batch
//! boundaries do not affect the output.

use log_lines::{LogParser, Options};
use monitoring_records::LogLines;
use proptest::prelude::*;

/// Generates lines that interact when adjacent, such as partial lines and stack traces, and random bytes.
fn arbitrary_line() -> impl Strategy<Value = Vec<u8>> {
    let time = prop_oneof![
        Just("2026-01-31T12:00:00.123456789Z"),
        Just("2026-01-31T12:00:00+01:00"),
        Just("2026-13-31T12:00:00Z")
    ];
    let message = prop_oneof![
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
        Just("E0131 12:00:00.1 1 a.go:1] m".to_owned()),
        Just("level=info msg=\"a\\\"é\"".to_owned()),
        Just("/a.js:1".to_owned()),
        Just("{\"log\":\"a\",\"stream\":\"stdout\",\"time\":\"\"}".to_owned()),
        "(2026-01-31 |Jan 31 |\\[|<3>)?(12:00:00| |é|\\]|\\[|ERROR|:|\"|-|1|=|\x1b\\[){0,12}",
        Just(String::new()),
        "\\PC{0,20}",
    ];

    let cri_prefix = prop_oneof![Just(""), Just(" stdout F "), Just(" stdout P "), Just(" stderr F ")];
    let formatted_line = (time, cri_prefix, message).prop_map(|(time, cri_prefix, message)| {
        if cri_prefix.is_empty() {
            message.into_bytes()
        } else {
            format!("{time}{cri_prefix}{message}").into_bytes()
        }
    });
    prop_oneof![9 => formatted_line, 1 => proptest::collection::vec(any::<u8>().prop_filter("a line", |byte| *byte != b'\n'), 0..30)]
}

fn new_parser() -> LogParser {
    LogParser::new(Options::default(), "2026-01-31T12:00:00Z")
}

/// Reads and writes regression seeds beside this file.
fn proptest_config() -> ProptestConfig {
    let seeds = proptest::test_runner::FileFailurePersistence::WithSource("proptest-regressions");
    ProptestConfig { failure_persistence: Some(Box::new(seeds)), ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(proptest_config())]

    #[test]
    fn output_is_complete_and_independent_of_batch_boundaries(lines in proptest::collection::vec(arbitrary_line(), 1..20), split_index in 0_usize..20) {
        let header = LogLines { path: "a".to_owned(), host: "h".to_owned(), id: "AAAAAAAA".to_owned(), ..LogLines::default() };
        let join_lines = |lines: &[Vec<u8>]| lines.iter().flat_map(|line| line.iter().chain(b"\n")).copied().collect::<Vec<_>>();
        let (mut unsplit_parser, mut rows) = (new_parser(), Vec::new());
        unsplit_parser.parse_batch(&header, &join_lines(&lines), &mut rows);
        unsplit_parser.flush(&mut rows);
        let counts = unsplit_parser.counts();
        prop_assert_eq!(counts.lines, lines.len() as u64);
        prop_assert_eq!(counts.lines, counts.events + counts.joined_lines);
        let expected = String::from_utf8(rows.clone()).unwrap();
        prop_assert_eq!(expected.lines().count() as u64, counts.events);
        for row in expected.lines() {
            let row: serde_json::Value = serde_json::from_str(row).unwrap();
            prop_assert!(row["_id"].is_string() && row["@timestamp"].is_string(), "{}", row);
        }

        // A second parser must finish the events that the first batch left pending.
        let (first_batch, second_batch) = lines.split_at(split_index.min(lines.len()));
        let (mut first_parser, mut second_parser, mut split_rows) = (new_parser(), new_parser(), Vec::new());
        first_parser.parse_batch(&header, &join_lines(first_batch), &mut split_rows);
        second_parser.restore(serde_json::from_slice(&serde_json::to_vec(&first_parser.pending()).unwrap()).unwrap());
        let offset = join_lines(first_batch).len() as u64;
        second_parser.parse_batch(&LogLines { offset, ..header }, &join_lines(second_batch), &mut split_rows);
        second_parser.flush(&mut split_rows);
        prop_assert_eq!(String::from_utf8(split_rows).unwrap(), expected);
    }
}
