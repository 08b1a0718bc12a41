//! Parses JSON log lines: extracts the message, level and timestamp, and keeps the original object under
//! `app`.

use ndjson::{FieldSelector, ShapeCache, Value};
use values::time::TimestampParser;

use crate::row::{self, write_level};
use crate::time;

/// The field names that logging libraries and, last, the systemd journal use for the message, level and
/// timestamp. The first one present wins.
const FIELD_ALIASES: [&[&str]; 3] = [
    &["message", "msg", "log", "event", "MESSAGE"],
    &["level", "severity", "lvl", "/log.level", "log.level", "levelname", "PRIORITY"],
    &["@timestamp", "time", "timestamp", "ts", "asctime", "__REALTIME_TIMESTAMP"],
];

/// The total number of names in [`FIELD_ALIASES`].
const FIELD_COUNT: usize = 18;

/// A parser for JSON log lines.
#[derive(Debug)]
pub(crate) struct JsonParser {
    field_selector: FieldSelector,
    /// For each group in [`FIELD_ALIASES`], the indices of its fields in the extracted values.
    slots: [Vec<usize>; 3],
}

impl Default for JsonParser {
    fn default() -> Self {
        let mut field_selector = FieldSelector::new();
        let slots = FIELD_ALIASES
            .map(|names| names.iter().filter_map(|name| field_selector.select(name).ok()).collect());
        Self { field_selector, slots }
    }
}

impl JsonParser {
    /// Writes the fields of a line, or returns false if it is not a JSON object. If `time_output` is given,
    /// writes the line's timestamp there.
    pub(crate) fn parse(
        &self,
        line: &str,
        shape_cache: &mut ShapeCache,
        time_output: Option<(&mut TimestampParser, &mut Vec<u8>)>,
        out: &mut Vec<u8>,
    ) -> bool {
        let mut field_values = [Value::Missing; FIELD_COUNT];
        let line = line.trim_end();
        let (length, scan_result) =
            self.field_selector.extract_first_line(line, shape_cache, &mut field_values);
        if scan_result.is_err() || length < line.len() {
            return false;
        }
        let first_present = |group: usize| {
            self.slots[group].iter().map(|slot| field_values[*slot]).find(|value| *value != Value::Missing)
        };
        if let Some(Value::Text(message)) = first_present(0) {
            row::write_raw("message", message.quoted(), out);
        }
        match first_present(1) {
            Some(Value::Text(text)) => write_level(&text.decode(), out),
            Some(Value::Number(number)) => write_level(number, out),
            _ => {}
        }
        if let Some((timestamp_parser, time_buffer)) = time_output {
            match first_present(2) {
                Some(Value::Text(text)) => {
                    let time_text = text.decode();
                    _ = time::write_utc(&time_text, timestamp_parser, time_buffer)
                        || time::write_from_unix(&time_text, time_buffer);
                }
                Some(Value::Number(number)) => _ = time::write_from_unix(number, time_buffer),
                _ => {}
            }
        }
        row::write_raw("app", line, out);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_time_and_row(line: &str) -> Option<(String, String)> {
        let (mut row, mut time) = (Vec::new(), Vec::new());
        let is_json = JsonParser::default().parse(
            line,
            &mut ShapeCache::default(),
            Some((&mut TimestampParser::default(), &mut time)),
            &mut row,
        );
        is_json.then(|| (String::from_utf8(time).unwrap(), String::from_utf8(row).unwrap()))
    }

    #[test]
    fn extracts_common_fields_and_keeps_the_original() {
        for (line, time, row) in [
            (
                r#"{"level":"info","ts":1769860800.5,"msg":"a\nb"} "#,
                "2026-01-31T12:00:00.5Z",
                r#""message":"a\nb","log.level":"info","app":{"level":"info","ts":1769860800.5,"msg":"a\nb"},"#,
            ),
            (
                r#"{"level":30,"msg":{"a":1},"time":"2026-01-31T12:00:00+01:00"}"#,
                "2026-01-31T11:00:00Z",
                r#""log.level":"info","app":{"level":30,"msg":{"a":1},"time":"2026-01-31T12:00:00+01:00"},"#,
            ),
        ] {
            assert_eq!(parse_time_and_row(line), Some((time.to_owned(), row.to_owned())));
        }
        let journal = r#"{"__REALTIME_TIMESTAMP":"1769860800250000","PRIORITY":"6","MESSAGE":"on"}"#;
        let (time, row) = parse_time_and_row(journal).unwrap();
        assert_eq!(time, "2026-01-31T12:00:00.250000Z");
        assert!(row.starts_with(r#""message":"on","log.level":"info","app":{"#), "{row}");
        assert_eq!(parse_time_and_row(r#"{"a":1} and more"#), None);
        assert_eq!(parse_time_and_row(r#"{"a":"#), None);
    }
}
