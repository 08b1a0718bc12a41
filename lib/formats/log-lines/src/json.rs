//! Lines of JSON: what everybody looks for is lifted out, and all of it stays as it was.

use ndjson::{FieldSelector, ShapeCache, Value};
use values::time::TimestampParser;

use crate::{row, time};

/// What loggers, and last the journal of systemd, call the same thing; the first that is there is taken.
const NAMES: [&[&str]; 3] = [
    &["message", "msg", "log", "event", "MESSAGE"],
    &["level", "severity", "lvl", "/log.level", "log.level", "levelname", "PRIORITY"],
    &["@timestamp", "time", "timestamp", "ts", "asctime", "__REALTIME_TIMESTAMP"],
];

/// How many fields these are.
const FIELDS: usize = 18;

/// Reads lines of JSON.
#[derive(Debug)]
pub(crate) struct Json {
    fields: FieldSelector,
    /// Of each of [`NAMES`] where its fields are found.
    slots: [Vec<usize>; 3],
}

impl Default for Json {
    fn default() -> Self {
        let mut fields = FieldSelector::new();
        let slots = NAMES.map(|names| names.iter().filter_map(|name| fields.select(name).ok()).collect());
        Self { fields, slots }
    }
}

impl Json {
    /// Writes the fields of a line. False if it is no JSON object; its time too, if `times` are wanted,
    /// goes to `at`.
    pub(crate) fn read(
        &self,
        line: &str,
        habit: &mut ShapeCache,
        at: Option<(&mut TimestampParser, &mut Vec<u8>)>,
        to: &mut Vec<u8>,
    ) -> bool {
        let mut found = [Value::Missing; FIELDS];
        let line = line.trim_end();
        let (length, read) = self.fields.extract_first_line(line, habit, &mut found);
        if read.is_err() || length < line.len() {
            return false;
        }
        let first = |which: usize| {
            self.slots[which].iter().map(|slot| found[*slot]).find(|value| *value != Value::Missing)
        };
        if let Some(Value::Text(message)) = first(0) {
            row::raw("message", message.quoted(), to);
        }
        match first(1) {
            Some(Value::Text(level)) => row::raw("log.level", level.quoted(), to),
            Some(Value::Number(level)) => row::text("log.level", level, to),
            _ => {}
        }
        if let Some((clock, at)) = at {
            match first(2) {
                Some(Value::Text(text)) => {
                    let text = text.decode();
                    _ = time::utc(&text, clock, at) || time::since_1970(&text, at);
                }
                Some(Value::Number(number)) => _ = time::since_1970(number, at),
                _ => {}
            }
        }
        row::raw("app", line, to);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(line: &str) -> Option<(String, String)> {
        let (mut row, mut at) = (Vec::new(), Vec::new());
        let read = Json::default().read(
            line,
            &mut ShapeCache::default(),
            Some((&mut TimestampParser::default(), &mut at)),
            &mut row,
        );
        read.then(|| (String::from_utf8(at).unwrap(), String::from_utf8(row).unwrap()))
    }

    #[test]
    fn a_line_keeps_all_it_has() {
        for (line, time, row) in [
            (
                r#"{"level":"info","ts":1769860800.5,"msg":"a\nb"} "#,
                "2026-01-31T12:00:00.5Z",
                r#""message":"a\nb","log.level":"info","app":{"level":"info","ts":1769860800.5,"msg":"a\nb"},"#,
            ),
            (
                r#"{"level":30,"msg":{"a":1},"time":"2026-01-31T12:00:00+01:00"}"#,
                "2026-01-31T11:00:00Z",
                r#""log.level":"30","app":{"level":30,"msg":{"a":1},"time":"2026-01-31T12:00:00+01:00"},"#,
            ),
        ] {
            assert_eq!(told(line), Some((time.to_owned(), row.to_owned())));
        }
        let journal = r#"{"__REALTIME_TIMESTAMP":"1769860800250000","PRIORITY":"6","MESSAGE":"on"}"#;
        let (time, row) = told(journal).unwrap();
        assert_eq!(time, "2026-01-31T12:00:00.250000Z");
        assert!(row.starts_with(r#""message":"on","log.level":"6","app":{"#), "{row}");
        assert_eq!(told(r#"{"a":1} and more"#), None);
        assert_eq!(told(r#"{"a":"#), None);
    }
}
