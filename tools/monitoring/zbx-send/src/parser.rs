//! Converts input lines to Zabbix item values.

use std::time::{SystemTime, UNIX_EPOCH};

use monitoring_records::{Health, Metric, PART_HEALTH, Scrape};
use records::RowError;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use zabbix::{KeyTemplate, MetricItem, Template, Value, split_fields};

use crate::sensor_health::SensorHealths;

/// Result of parsing one input line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParsedLine {
    Value(Value),
    /// A metric of a part that is absent or switched off.
    Absent,
    /// An entry of a hardware log, for which Zabbix has no item.
    LogEntry,
    /// A record of another type, which is skipped.
    Other,
}

/// The fields that are parsed from every line.
#[derive(Deserialize)]
struct Row<'a> {
    record: Option<String>,
    host: Option<String>,
    key: Option<String>,
    #[serde(borrow, default, deserialize_with = "deserialize_keeping_null")]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    clock: Option<&'a RawValue>,
    time: Option<String>,
    ns: Option<u32>,
    #[serde(borrow)]
    state: Option<&'a RawValue>,
}

/// Keeps an explicit null, which means an unreadable value, distinct from a missing field.
fn deserialize_keeping_null<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn invalid_field(field: &str, reason: impl Into<String>) -> RowError {
    RowError::field(field, "value", reason)
}

/// Converts lines to values, using the `--key` and `--host` patterns for metrics.
///
/// It also derives a `part_health` value from each sensor that has a health. These are held back until their scrape
/// is finished, since several readings may share an item. The caller collects them with `take_finished_healths` after
/// each line, and calls `finish_scrape` first if it cannot wait for more input.
#[derive(Debug)]
pub(crate) struct ValueParser {
    key_template: KeyTemplate,
    host_template: Template,
    /// Running number of the value. It goes into the nanoseconds, to order values with the same timestamp.
    sequence: u32,
    /// The target and time of the latest metric, and the sensor healths of that scrape.
    current_scrape: (String, String),
    healths: SensorHealths,
    /// The sensor healths of earlier scrapes.
    finished_healths: Vec<Value>,
}

const NANOS_PER_SECOND: u32 = 1_000_000_000;
/// The `state` of a usable value, and of one that makes its item "not supported".
const STATE_NORMAL: u8 = 0;
const STATE_NOT_SUPPORTED: u8 = 1;
/// "Not supported" reason for an item whose sensor could not be read.
const UNREADABLE_REASON: &str = "the machine has no value for it";

impl ValueParser {
    pub(crate) fn new(key: &KeyTemplate, host: &Template) -> Self {
        Self {
            key_template: key.clone(),
            host_template: host.clone(),
            sequence: 0,
            current_scrape: Default::default(),
            healths: SensorHealths::default(),
            finished_healths: Vec::new(),
        }
    }

    /// Ends the current scrape, whose sensor healths then count as finished.
    pub(crate) fn finish_scrape(&mut self) {
        self.finished_healths.extend(std::mem::take(&mut self.healths).into_values());
    }

    pub(crate) fn take_finished_healths(&mut self) -> Vec<Value> {
        std::mem::take(&mut self.finished_healths)
    }

    /// Parses a line of `zabbix_sender` that has `time_fields` fields between its key and its value.
    pub(crate) fn parse_sender_line(
        &mut self,
        line: &[u8],
        time_fields: usize,
    ) -> Result<ParsedLine, RowError> {
        let line = std::str::from_utf8(line).map_err(|_| RowError::whole_row("not UTF-8"))?;
        let layout = ["HOST KEY VALUE", "HOST KEY CLOCK VALUE", "HOST KEY CLOCK NS VALUE"][time_fields];
        let fields = split_fields(line, 3 + time_fields);
        let Some([host, key, time @ .., value]) = fields.as_deref() else {
            return Err(RowError::whole_row(format!("expected {layout}")));
        };

        let host = match host.as_str() {
            "-" => self.host_template.render(|_| String::new()),
            name => name.to_owned(),
        };
        if host.is_empty() {
            return Err(invalid_field("host", "`-` needs --host NAME"));
        }

        let ns = time
            .get(1)
            .map(|ns| ns.parse().map_err(|_| invalid_field("ns", "not a whole number")))
            .transpose()?;
        let (clock, ns) = self.timestamp(None, time.first().map(String::as_str), ns)?;

        Ok(ParsedLine::Value(Value {
            host,
            key: key.clone(),
            value: value.clone(),
            clock,
            ns,
            ..Value::default()
        }))
    }

    pub(crate) fn parse_line(&mut self, line: &[u8]) -> Result<ParsedLine, RowError> {
        let row: Row =
            serde_json::from_slice(line).map_err(|error| RowError::whole_row(error.to_string()))?;
        let invalid_line = |error: serde_json::Error| RowError::whole_row(error.to_string());

        match row.record.as_deref() {
            Some("metric") => {
                self.convert_metric(&serde_json::from_slice::<Metric>(line).map_err(invalid_line)?)
            }
            Some("scrape") => {
                self.finish_scrape();
                let scrape = serde_json::from_slice::<Scrape>(line).map_err(invalid_line)?;
                if !scrape.was_asked() {
                    return Ok(ParsedLine::Other);
                }
                self.metric_value(&MetricItem::scrape_metric(&scrape)).map(ParsedLine::Value)
            }
            None | Some("zabbix-value") => self.convert_value(row).map(ParsedLine::Value),
            Some("hardware-event") => Ok(ParsedLine::LogEntry),
            Some(_) => Ok(ParsedLine::Other),
        }
    }

    fn convert_metric(&mut self, metric: &Metric) -> Result<ParsedLine, RowError> {
        let metric_item = MetricItem(metric);
        if metric_item.is_inactive() {
            return Ok(ParsedLine::Absent);
        }
        if (&self.current_scrape.0, &self.current_scrape.1) != (&metric.target, &metric.time) {
            self.finish_scrape();
            self.current_scrape = (metric.target.clone(), metric.time.clone());
        }

        let value = self.metric_value(metric)?;
        if metric.name == PART_HEALTH {
            self.healths.add_rated(&value);
        } else if let Some(health) = metric_item.sensor_health()
            && let Ok(health_value) = self.metric_value(&health)
            // A `--key` without `{metric}` has no item for the health.
            && health_value.key != value.key
        {
            self.healths
                .add_derived(Value { is_optional: health.verdict() == Some(Health::Ok), ..health_value });
        }

        Ok(ParsedLine::Value(value))
    }

    fn metric_value(&mut self, metric: &Metric) -> Result<Value, RowError> {
        let metric_item = MetricItem(metric);
        let key = self
            .key_template
            .render(|name| metric_item.field(name))
            .map_err(|reason| invalid_field("labels", reason))?;
        let (clock, ns) = self.timestamp(Some(&metric.time), None, None)?;
        let (value, state) = match metric.value {
            // Exponent notation is shorter, and as exact, for very large and very small values.
            Some(value) if value != 0.0 && !(1e-6..1e15).contains(&value.abs()) => {
                (format!("{value:e}"), STATE_NORMAL)
            }
            Some(value) => (value.to_string(), STATE_NORMAL),
            None => (UNREADABLE_REASON.to_owned(), STATE_NOT_SUPPORTED),
        };

        Ok(Value {
            host: self.host_template.render(|name| metric_item.field(name)),
            key,
            value,
            clock,
            ns,
            state,
            is_optional: false,
        })
    }

    fn convert_value(&mut self, row: Row) -> Result<Value, RowError> {
        let missing_field = |field: &str| invalid_field(field, "it is missing");
        let host = row.host.filter(|host| !host.is_empty()).ok_or_else(|| missing_field("host"))?;
        let key = row.key.filter(|key| !key.is_empty()).ok_or_else(|| missing_field("key"))?;
        let (clock, ns) = self.timestamp(row.time.as_deref(), row.clock.map(RawValue::get), row.ns)?;
        let state = match row.state.map(RawValue::get) {
            None | Some("0" | "null" | "\"0\"") => STATE_NORMAL,
            Some("1" | "\"1\"") => STATE_NOT_SUPPORTED,
            Some(_) => return Err(invalid_field("state", "0 or 1, if the item is not supported")),
        };

        let (value, state) = match row.value.map(RawValue::get) {
            None => return Err(missing_field("value")),
            Some("null") => (UNREADABLE_REASON.to_owned(), STATE_NOT_SUPPORTED),
            Some(text) => (unquote(text), state),
        };
        Ok(Value { host, key, value, clock, ns, state, is_optional: false })
    }

    /// Returns a value's timestamp in seconds and nanoseconds: from `clock`, else `time`, else the current
    /// time.
    fn timestamp(
        &mut self,
        time: Option<&str>,
        clock: Option<&str>,
        ns: Option<u32>,
    ) -> Result<(i64, u32), RowError> {
        self.sequence = (self.sequence + 1) % NANOS_PER_SECOND;
        if let Some(clock) = clock.map(unquote).filter(|clock| clock != "null") {
            let clock = clock.parse().ok().filter(|clock| (0..=i64::from(i32::MAX)).contains(clock));
            let clock =
                clock.ok_or_else(|| invalid_field("clock", "not a whole number of seconds since 1970"))?;
            return match ns.unwrap_or(self.sequence) {
                ns if ns < NANOS_PER_SECOND => Ok((clock, ns)),
                _ => Err(invalid_field("ns", "more nanoseconds than a second has")),
            };
        }

        let time = match time {
            Some(text) => values::time::parse_system_time(text)
                .ok_or_else(|| invalid_field("time", "not a time in RFC 3339 format"))?,
            None => SystemTime::now(),
        };
        let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();

        // Keep the measured milliseconds, and use the digits below them for the input order.
        let ns = since_epoch.subsec_millis() * 1_000_000 + self.sequence % 1_000_000;
        Ok((i64::try_from(since_epoch.as_secs()).unwrap_or_default(), ns))
    }
}

/// Unquotes a JSON string. Returns other JSON unchanged, so that numbers keep all their digits.
fn unquote(json: &str) -> String {
    if json.starts_with('"') { serde_json::from_str(json).unwrap_or_default() } else { json.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parser() -> ValueParser {
        ValueParser::new(&"bareplane[{metric},{id}]".parse().unwrap(), &"{target}".parse().unwrap())
    }

    fn value(line: &str) -> Value {
        match parser().parse_line(line.as_bytes()).unwrap() {
            ParsedLine::Value(value) => value,
            other => panic!("{other:?}"),
        }
    }

    const METRIC_TEMPLATE: &str = r#"{"record":"metric","name":"fan_rpm","target":"cp1","value":V,"unit":"rpm","labels":{"id":"Fan 1, left"},"time":"2026-01-01T00:00:00.250Z","state":"S"}"#;

    fn metric(value: &str, state: &str) -> String {
        METRIC_TEMPLATE.replace('V', value).replace('S', state)
    }

    #[test]
    fn converts_a_metric_to_a_value_with_its_item_key() {
        let value = value(&metric("4200", "enabled"));
        assert_eq!((&*value.host, &*value.key), ("cp1", r#"bareplane[fan_rpm,"Fan 1, left"]"#));
        assert_eq!(
            (&*value.value, value.clock, value.ns, value.state),
            ("4200", 1_767_225_600, 250_000_001, 0)
        );
    }

    #[test]
    fn unreadable_metric_is_unsupported_and_absent_part_is_skipped() {
        assert_eq!(value(&metric("null", "enabled")).state, 1);
        assert_eq!(parser().parse_line(metric("null", "absent").as_bytes()).unwrap(), ParsedLine::Absent);
    }

    #[test]
    fn a_part_gets_the_worst_health_of_its_sensors_unless_it_has_its_own() {
        let mut parser = parser();
        for (name, id, health) in [
            ("voltage_volts", "psu", "ok"),
            ("power_watts", "psu", "critical"),
            ("current_amperes", "psu", "ok"),
            ("fan_speed_rpm", "fan", "ok"),
            ("temperature_celsius", "disk", "ok"),
            ("part_health", "disk", "warning"),
        ] {
            let line = serde_json::json!({"record": "metric", "name": name, "target": "cp1", "value": 1, "unit": null,
                "labels": {"id": id}, "time": "2026-01-01T00:00:00Z", "health": health});
            parser.parse_line(line.to_string().as_bytes()).unwrap();
        }

        parser.finish_scrape();
        let healths = parser.take_finished_healths();
        let healths: Vec<_> =
            healths.iter().map(|value| (&*value.key, &*value.value, value.is_optional)).collect();
        assert_eq!(
            healths,
            [("bareplane[part_health,fan]", "0", true), ("bareplane[part_health,psu]", "2", false)]
        );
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
        let mut parser = parser();
        let mut ns = || match parser.parse_line(br#"{"host":"h","key":"k","value":1,"clock":7}"#).unwrap() {
            ParsedLine::Value(value) => value.ns,
            other => panic!("{other:?}"),
        };
        assert!(ns() < ns());
    }

    #[test]
    fn error_names_the_invalid_field() {
        for (line, field) in [
            (r#"{"key":"k","value":1}"#, "host"),
            (r#"{"host":"h","value":1}"#, "key"),
            (r#"{"host":"h","key":"k","val":1}"#, "value"),
            (r#"{"host":"h","key":"k","value":1,"clock":1.5}"#, "clock"),
            (r#"{"host":"h","key":"k","value":1,"clock":1,"ns":1000000000}"#, "ns"),
            (r#"{"host":"h","key":"k","value":1,"state":2}"#, "state"),
            (r#"{"host":"h","key":"k","value":1,"time":"noon"}"#, "time"),
        ] {
            assert_eq!(parser().parse_line(line.as_bytes()).unwrap_err().field.as_deref(), Some(field));
        }
    }
}
