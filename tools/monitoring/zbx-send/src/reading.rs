//! From a line of the input to a value of an item.

use std::time::{SystemTime, UNIX_EPOCH};

use monitoring_records::{Metric, Scrape};
use records::RowError;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use zabbix::{KeyTemplate, MetricItem, Template, Value};

/// What a line is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// A value to send.
    Value(Value),
    /// Of something that is absent or switched off.
    Away,
    /// An entry of a hardware log, for which Zabbix has no item.
    LogEntry,
    /// A record that is no value.
    Other,
}

/// What is looked at of every line.
#[derive(Deserialize)]
struct Row<'a> {
    record: Option<String>,
    host: Option<String>,
    key: Option<String>,
    #[serde(borrow, default, deserialize_with = "even_null")]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    clock: Option<&'a RawValue>,
    time: Option<String>,
    ns: Option<u32>,
    #[serde(borrow)]
    state: Option<&'a RawValue>,
}

/// A null is a value that could not be read; where nothing stands, the line is no value.
fn even_null<'de, D: Deserializer<'de>>(from: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}

fn bad(field: &str, why: impl Into<String>) -> RowError {
    RowError::field(field, "value", why)
}

/// Makes values of lines.
#[derive(Debug)]
pub(crate) struct Reading {
    key: KeyTemplate,
    host: Template,
    /// How many values there were: what has one clock is told apart by it.
    count: u32,
}

const SECOND: u32 = 1_000_000_000;
/// The reason of an item whose sensor says nothing.
const UNREADABLE: &str = "the machine has no value for it";

impl Reading {
    pub(crate) fn new(key: &KeyTemplate, host: &Template) -> Self {
        Self { key: key.clone(), host: host.clone(), count: 0 }
    }

    pub(crate) fn line(&mut self, line: &[u8]) -> Result<Read, RowError> {
        let row: Row =
            serde_json::from_slice(line).map_err(|error| RowError::whole_row(error.to_string()))?;
        let whole = |error: serde_json::Error| RowError::whole_row(error.to_string());
        match row.record.as_deref() {
            Some("metric") => self.metric(&serde_json::from_slice::<Metric>(line).map_err(whole)?),
            Some("scrape") => self
                .metric(&MetricItem::scrape_metric(&serde_json::from_slice::<Scrape>(line).map_err(whole)?)),
            None | Some("zabbix-value") => self.value(row).map(Read::Value),
            Some("hardware-event") => Ok(Read::LogEntry),
            Some(_) => Ok(Read::Other),
        }
    }

    fn metric(&mut self, metric: &Metric) -> Result<Read, RowError> {
        let part = MetricItem(metric);
        if part.is_inactive() {
            return Ok(Read::Away);
        }
        let key = self.key.render(|name| part.field(name)).map_err(|why| bad("labels", why))?;
        let (clock, ns) = self.moment(Some(&metric.time), None, None)?;
        let (value, state) = match metric.value {
            // What is very large or small is shorter, and as exact, with an exponent.
            Some(value) if value != 0.0 && !(1e-6..1e15).contains(&value.abs()) => (format!("{value:e}"), 0),
            Some(value) => (value.to_string(), 0),
            None => (UNREADABLE.to_owned(), 1),
        };
        Ok(Read::Value(Value {
            host: self.host.render(|name| part.field(name)),
            key,
            value,
            clock,
            ns,
            state,
        }))
    }

    fn value(&mut self, row: Row) -> Result<Value, RowError> {
        let missing = |field: &str| bad(field, "it is missing");
        let host = row.host.filter(|host| !host.is_empty()).ok_or_else(|| missing("host"))?;
        let key = row.key.filter(|key| !key.is_empty()).ok_or_else(|| missing("key"))?;
        let (clock, ns) = self.moment(row.time.as_deref(), row.clock.map(RawValue::get), row.ns)?;
        let state = match row.state.map(RawValue::get) {
            None | Some("0" | "null" | "\"0\"") => 0,
            Some("1" | "\"1\"") => 1,
            Some(_) => return Err(bad("state", "0 or 1, if the item is not supported")),
        };
        let (value, state) = match row.value.map(RawValue::get) {
            None => return Err(missing("value")),
            Some("null") => (UNREADABLE.to_owned(), 1),
            Some(text) => (plain(text), state),
        };
        Ok(Value { host, key, value, clock, ns, state })
    }

    /// When a value was measured: what says nothing is of now.
    fn moment(
        &mut self,
        time: Option<&str>,
        clock: Option<&str>,
        ns: Option<u32>,
    ) -> Result<(i64, u32), RowError> {
        self.count = (self.count + 1) % SECOND;
        if let Some(clock) = clock.map(plain).filter(|clock| clock != "null") {
            let clock = clock.parse().ok().filter(|clock| (0..=i64::from(i32::MAX)).contains(clock));
            let clock = clock.ok_or_else(|| bad("clock", "not a whole number of seconds since 1970"))?;
            return match ns.unwrap_or(self.count) {
                ns if ns < SECOND => Ok((clock, ns)),
                _ => Err(bad("ns", "more nanoseconds than a second has")),
            };
        }
        let time = match time {
            Some(text) => values::time::parse_system_time(text)
                .ok_or_else(|| bad("time", "not a time in RFC 3339 format"))?,
            None => SystemTime::now(),
        };
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        // To the millisecond as it was measured, then in the order of the input.
        let ns = since.subsec_millis() * 1_000_000 + self.count % 1_000_000;
        Ok((i64::try_from(since.as_secs()).unwrap_or_default(), ns))
    }
}

/// A text without its quotes; all else as it is written, with all digits.
fn plain(json: &str) -> String {
    if json.starts_with('"') { serde_json::from_str(json).unwrap_or_default() } else { json.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading() -> Reading {
        Reading::new(&"bareplane[{metric},{id}]".parse().unwrap(), &"{target}".parse().unwrap())
    }

    fn value(line: &str) -> Value {
        match reading().line(line.as_bytes()).unwrap() {
            Read::Value(value) => value,
            other => panic!("{other:?}"),
        }
    }

    const METRIC: &str = r#"{"record":"metric","name":"fan_rpm","target":"cp1","value":V,"unit":"rpm","labels":{"id":"Fan 1, left"},"time":"2026-01-01T00:00:00.250Z","state":"S"}"#;

    fn metric(value: &str, state: &str) -> String {
        METRIC.replace('V', value).replace('S', state)
    }

    #[test]
    fn a_metric_is_a_value_of_the_item_its_labels_name() {
        let value = value(&metric("4200", "enabled"));
        assert_eq!((&*value.host, &*value.key), ("cp1", r#"bareplane[fan_rpm,"Fan 1, left"]"#));
        assert_eq!(
            (&*value.value, value.clock, value.ns, value.state),
            ("4200", 1_767_225_600, 250_000_001, 0)
        );
    }

    #[test]
    fn what_cannot_be_read_is_not_supported_and_what_is_absent_is_not_sent() {
        assert_eq!(value(&metric("null", "enabled")).state, 1);
        assert_eq!(reading().line(metric("null", "absent").as_bytes()).unwrap(), Read::Away);
    }

    #[test]
    fn a_value_keeps_its_digits_and_its_text() {
        for (json, text) in [
            ("12345678901234567890.10", "12345678901234567890.10"),
            ("\"a\\n\"", "a\n"),
            ("[1, 2]", "[1, 2]"),
        ] {
            let line = format!(r#"{{"host":"h","key":"k","value":{json},"clock":"7","ns":3}}"#);
            let value = value(&line);
            assert_eq!((&*value.value, value.clock, value.ns), (text, 7, 3));
        }
    }

    #[test]
    fn values_of_one_second_keep_their_order() {
        let mut reading = reading();
        let mut ns = || match reading.line(br#"{"host":"h","key":"k","value":1,"clock":7}"#).unwrap() {
            Read::Value(value) => value.ns,
            other => panic!("{other:?}"),
        };
        assert!(ns() < ns());
    }

    #[test]
    fn what_is_no_value_is_told_by_its_field() {
        for (line, field) in [
            (r#"{"key":"k","value":1}"#, "host"),
            (r#"{"host":"h","value":1}"#, "key"),
            (r#"{"host":"h","key":"k","val":1}"#, "value"),
            (r#"{"host":"h","key":"k","value":1,"clock":1.5}"#, "clock"),
            (r#"{"host":"h","key":"k","value":1,"clock":1,"ns":1000000000}"#, "ns"),
            (r#"{"host":"h","key":"k","value":1,"state":2}"#, "state"),
            (r#"{"host":"h","key":"k","value":1,"time":"noon"}"#, "time"),
        ] {
            assert_eq!(reading().line(line.as_bytes()).unwrap_err().field.as_deref(), Some(field));
        }
    }
}
