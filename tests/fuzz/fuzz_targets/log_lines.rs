//! Fuzzes log parsing with an arbitrary rule and arbitrary lines: each event is one JSON object.
#![no_main]

use log_lines::{LogParser, Options, Patterns, Rule};
use monitoring_records::LogLines;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let (rule, lines) = data.split_at(data.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1));
    let rule =
        std::str::from_utf8(rule).ok().and_then(|rule| Rule::new(rule.trim_end(), &Patterns::default()).ok());
    let mut parser = LogParser::new(
        Options { rules: rule.into_iter().collect(), ..Options::default() },
        "2026-01-31T12:00:00Z",
    );
    let mut rows = Vec::new();
    parser.parse_batch(&LogLines::default(), lines, &mut rows);
    parser.flush(&mut rows);
    for row in std::str::from_utf8(&rows).unwrap().lines() {
        assert!(serde_json::from_str::<serde_json::Value>(row).unwrap().is_object());
    }
});
