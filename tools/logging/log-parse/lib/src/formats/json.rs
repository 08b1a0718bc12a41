//! Parses JSON log lines: extracts the message, level and time, and keeps the original object under `app`.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::LazyLock;

use ndjson::{FieldSelector, ShapeCache, Value};

use super::{Entry, Format};
use crate::row::{self, EventLevel};
use crate::time::{Clock, LineTime};
use crate::{Level, colour};

// The names that logging libraries and the systemd journal use. The first usable one wins.
const MESSAGE_NAMES: &[&str] = &[
    "message",
    "msg",
    "log",
    "event",
    "MESSAGE",
    "@m",
    "@mt",
    "RenderedMessage",
    "Message",
    "MessageTemplate",
    "@message",
    "short_message",
    "fields.message",
];
// Python and Monolog write a number of their own beside the name.
const LEVEL_NAMES: &[&str] = &[
    "levelname",
    "level_name",
    "level",
    "severity",
    "lvl",
    "/log.level",
    "log.level",
    "@l",
    "Level",
    "LogLevel",
    "@level",
    "loglevel",
    "log_level",
    "error_severity",
    "PRIORITY",
];
const TIME_NAMES: &[&str] = &[
    "@timestamp",
    "time",
    "timestamp",
    "ts",
    "asctime",
    "@t",
    "Timestamp",
    "datetime",
    "timeMillis",
    "instant",
    "t.$date",
    "__REALTIME_TIMESTAMP",
    "stageTimestamp",
];
/// Fields that imply a level: Serilog's time, the caller, verbosity and error of Kubernetes, `MongoDB`'s time and letter.
const HINT_NAMES: &[&str] = &["@t", "caller", "v", "err", "t.$date", "s"];
/// The number of different names above. `@t` and `t.$date` are in two lists.
const FIELD_COUNT: usize = MESSAGE_NAMES.len() + LEVEL_NAMES.len() + TIME_NAMES.len() + HINT_NAMES.len() - 2;
/// The deepest nesting that a `flattened` field of Elasticsearch takes by default.
const MAX_DEPTH: usize = 20;

#[derive(Debug)]
pub(crate) struct JsonParser {
    field_selector: FieldSelector,
    /// For each list of names, the indices of its fields in the extracted values.
    slots: [Vec<usize>; 4],
}

impl Default for JsonParser {
    fn default() -> Self {
        let mut field_selector = FieldSelector::new();
        let slots = [MESSAGE_NAMES, LEVEL_NAMES, TIME_NAMES, HINT_NAMES]
            .map(|names| names.iter().filter_map(|name| field_selector.select(name).ok()).collect());
        Self { field_selector, slots }
    }
}

impl JsonParser {
    pub(crate) fn shared() -> &'static Self {
        static PARSER: LazyLock<JsonParser> = LazyLock::new(JsonParser::default);
        &PARSER
    }

    /// Writes the fields of a line, unless it is not a JSON object. Its time is only read if there is a `clock`.
    #[inline]
    pub(crate) fn parse(
        &self,
        line: &str,
        shape_cache: &mut ShapeCache,
        clock: Option<&Clock>,
        out: &mut Vec<u8>,
    ) -> Option<Entry<'static>> {
        let mut values = [Value::Missing; FIELD_COUNT];
        let line = line.trim_end();
        let (length, scan_result) = self.field_selector.extract_first_line(line, shape_cache, &mut values);
        if scan_result.is_err() || length < line.len() {
            return None;
        }

        let [messages, levels, times, hints] = &self.slots;
        let message = messages.iter().find_map(|slot| match values[*slot] {
            Value::Text(text) => Some(text),
            _ => None,
        });
        match message {
            Some(text) if text.as_plain_str().is_some() => row::write_raw("message", text.quoted(), out),
            Some(text) => row::write_raw("message", &colour::remove_escaped(text.quoted()), out),
            None => {}
        }

        let level = match levels.iter().find_map(|slot| scalar(values[*slot])) {
            Some(value) => row::level_or_write(&value, out),
            None => implied_level(std::array::from_fn(|index| values[hints[index]])).into(),
        };
        if let EventLevel::Known(level) = level {
            row::write_level(level, out);
        }

        let time = clock.map_or(LineTime::Absent, |clock| {
            // The first readable time counts. If none is readable, the result is `Unreadable`; without any, `Absent`.
            let mut readings =
                times.iter().filter_map(|slot| time_text(values[*slot])).map(|text| clock.field(&text));
            let first = readings.next().unwrap_or_default();
            std::iter::once(first).chain(readings).find(|time| *time != LineTime::Unreadable).unwrap_or(first)
        });

        if !shape_cache.is_plain() && !is_storable(line, 1) {
            row::write_string("event.original", line, out);
        } else {
            row::write_raw("app", line, out);
        }
        Some(Entry { format: Format::Json, time, level, message: None })
    }
}

#[inline]
fn scalar(value: Value<'_>) -> Option<Cow<'_, str>> {
    match value {
        Value::Text(text) => Some(text.decode()),
        Value::Number(number) => Some(number.into()),
        _ => None,
    }
}

/// Returns a time as text. Log4j and Google's libraries write an object of seconds and nanoseconds.
fn time_text(value: Value<'_>) -> Option<Cow<'_, str>> {
    let Value::Object(object) = value else { return scalar(value) };
    let mut seconds = "";
    let mut nanos = "0";
    _ = ndjson::for_each_field(object.as_bytes(), |key, value| match (key.as_plain_str(), value) {
        (Some("epochSecond" | "seconds"), Value::Number(number)) => seconds = number,
        (Some("nanoOfSecond" | "nanos"), Value::Number(number)) => nanos = number,
        _ => {}
    });
    Some(format!("{seconds}.{nanos:0>9}").into())
}

/// Returns the level of a line that has no level field. The argument has the values of [`HINT_NAMES`], in that order.
fn implied_level(
    [serilog_time, caller, verbosity, error, mongodb_time, letter]: [Value; 6],
) -> Option<Level> {
    let has = |value: Value| value != Value::Missing;
    if has(serilog_time) {
        return Some(Level::Info);
    }

    match (verbosity, letter) {
        (_, Value::Text(letter)) if has(mongodb_time) => Level::from_letter(letter.decode().bytes().next()?),
        (Value::Number(_), _) if has(caller) => Some(Level::Info),
        _ => {
            if has(caller) && has(error) {
                Some(Level::Error)
            } else {
                None
            }
        }
    }
}

/// Whether a search server takes the object: it has no key twice, and is not nested too deeply.
fn is_storable(object: &str, depth: usize) -> bool {
    // Searching a short list is faster than hashing, so only the keys after the first 32 go into the set.
    let mut few_keys = Vec::with_capacity(16);
    let mut many_keys = HashSet::new();
    let mut is_fit = depth <= MAX_DEPTH;
    _ = ndjson::for_each_field(object.as_bytes(), |key, value| {
        let key = key.quoted();
        is_fit = is_fit && !few_keys.contains(&key) && is_storable_value(value, depth);
        if few_keys.len() < 32 {
            few_keys.push(key);
        } else {
            is_fit &= many_keys.insert(key);
        }
    });
    is_fit
}

fn is_storable_value(value: Value, depth: usize) -> bool {
    match value {
        Value::Object(object) => is_storable(object, depth + 1),
        Value::Array(array) if array.contains('{') => ndjson::array_items(array)
            .unwrap_or_default()
            .into_iter()
            .all(|item| is_storable_value(item, depth)),
        _ => true,
    }
}
