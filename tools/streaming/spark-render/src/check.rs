//! `--check-run`: computes a sample with the Spark job and with the `event-windows` crate, and compares the
//! results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cli::{Context, Error};
use event_windows::{Engine, Input, Plan};
use ndjson::{FieldSelector, Value};
use pipeline::{Aggregate, Windows};
use records::Difference;
use serde::Deserialize;

use crate::TimeUnit;
use crate::step::Step;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SampleResults {
    /// The remaining fields of each output row, by its window and keys.
    rows: BTreeMap<String, Vec<(String, String)>>,
    late_lines: BTreeSet<u64>,
    /// The line numbers of invalid rows.
    rejected_lines: BTreeSet<u64>,
}

/// A line that the Spark job prints in sample mode.
#[derive(Deserialize)]
struct JobOutputLine {
    kind: String,
    line: Option<u64>,
    row: Option<String>,
}

/// The size limit of a row; the job has the same limit.
const MAX_LINE_BYTES: usize = 1 << 20;

/// Reads what the job has printed for the sample.
pub(crate) fn spark_results(step: &Step, output: &[u8]) -> cli::Result<SampleResults> {
    let context = "reading the job's output";
    let mut results = SampleResults::default();
    for line in output.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let record: JobOutputLine = serde_json::from_slice(line).invalid(context)?;
        match (record.kind.as_str(), record.line, record.row) {
            ("late", Some(line), _) => drop(results.late_lines.insert(line)),
            ("reject", Some(line), _) => drop(results.rejected_lines.insert(line)),
            (_, _, Some(row)) => results.insert_row(step, &row).invalid(context)?,
            _ => return Err(Error::invalid(context, "its output is not an answer")),
        }
    }

    Ok(results)
}

impl SampleResults {
    fn insert_row(&mut self, step: &Step, row: &str) -> Result<(), ndjson::ScanError> {
        let mut row_fields = Vec::new();
        ndjson::for_each_field(row.as_bytes(), |name, value| {
            row_fields.push((name.decode().into_owned(), to_json(&value)));
        })?;

        // A row starts with its identity: the window's start and end, and the keys.
        let value_fields = row_fields.split_off((2 + step.key_names.len()).min(row_fields.len()));
        let identity_fields: Vec<_> = row_fields
            .iter()
            .map(|(name, value)| format!("{}:{value}", values::quoting::yaml_string(name)))
            .collect();
        self.rows.insert(format!("{{{}}}", identity_fields.join(",")), value_fields);
        Ok(())
    }
}

fn to_json(value: &Value) -> String {
    match value {
        Value::Missing | Value::Null => "null".to_owned(),
        Value::Bool(flag) => flag.to_string(),
        Value::Number(text) | Value::Array(text) | Value::Object(text) => (*text).to_owned(),
        Value::Text(text) => serde_json::Value::from(text.decode()).to_string(),
    }
}

/// Runs the sample through the `event-windows` crate, which is stream-agg's engine.
pub(crate) fn run_native(step: &Step, sample: &Path) -> cli::Result<SampleResults> {
    let context = format!("reading {}", sample.display());
    if step.windows.join.is_some() {
        return Err(Error::invalid(context, "the sample of a window has one topic, so it cannot be joined"));
    }

    let mut dedupe = step
        .windows
        .dedupe
        .as_ref()
        .map(|dedupe| event_windows::Deduplicator::new(dedupe.within.as_micros()));

    let now_us = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
    let horizon_us = i64::try_from(now_us).unwrap_or_default() + values::time::MICROS_PER_DAY;
    let mut reader = RowReader::new(&step.windows, step.unit).invalid(&context)?;
    let mut engine = Engine::new(plan(&step.windows)).invalid(&context)?;
    let mut results = SampleResults::default();
    let mut rows = Vec::new();
    let content = files::read(sample, crate::local_run::MAX_SAMPLE_BYTES).context(&context)?;

    for (number, line) in (1..).zip(content.split(|byte| *byte == b'\n')) {
        if line.trim_ascii().is_empty() {
            continue;
        }

        let parsed_row = if line.len() > MAX_LINE_BYTES { None } else { reader.parse_row(line) };
        let Some((time_us, key, values)) = parsed_row else {
            results.rejected_lines.insert(number);
            continue;
        };
        let inputs: Vec<_> = values.iter().map(OwnedInput::as_input).collect();
        let emit = &mut |emit: &event_windows::Row| rows.push(format_row(step, emit));

        if engine.is_late(0, time_us) {
            results.late_lines.insert(number);
        } else if dedupe
            .as_mut()
            .is_none_or(|seen| reader.dedupe_key(line).is_none_or(|key| seen.insert(key.as_bytes(), time_us)))
        {
            engine.add(0, time_us, key.as_bytes(), inputs.into_iter(), emit);
        }

        if time_us <= horizon_us {
            engine.observe_time(0, time_us, emit);
        }
    }

    engine.finish(&mut |emit| rows.push(format_row(step, emit)));
    rows.iter().try_for_each(|emit| results.insert_row(step, emit)).invalid(context)?;
    Ok(results)
}

/// Formats an output row as stream-agg writes it.
fn format_row(step: &Step, row: &event_windows::Row) -> String {
    let mut row_json = String::from("{\"window_start\":\"");
    values::time::write_rfc3339(row.start_us, &mut row_json);
    row_json.push_str("\",\"window_end\":\"");
    values::time::write_rfc3339(row.end_us, &mut row_json);
    row_json.push('"');

    let joined_keys = String::from_utf8_lossy(row.key);
    let keys = step.key_names.iter().zip(joined_keys.split(KEY_SEPARATOR).map(str::to_owned));
    let aggregate_names = step.windows.aggregates.keys();
    for (name, value) in keys.chain(aggregate_names.zip(row.values())) {
        row_json += &format!(",{}:{value}", serde_json::Value::from(name.as_str()));
    }
    row_json + ",\"rev\":0,\"final\":true}"
}

fn plan(windows: &Windows) -> Plan {
    Plan {
        windows: (&windows.window).into(),
        watermark_delay_us: windows.time.watermark.as_micros(),
        lateness_us: windows.time.lateness.as_micros(),
        emit: event_windows::Emit::Final,
        aggregates: windows.aggregates.values().map(Into::into).collect(),
    }
}

const KEY_SEPARATOR: char = '\u{1e}';

/// Extracts the event time, the keys and the aggregate inputs from a line.
struct RowReader {
    field_selector: FieldSelector,
    unit: Option<TimeUnit>,
    time_slot: usize,
    key_slots: Vec<usize>,
    dedupe_slots: Vec<usize>,
    /// The field slot of each aggregate's input, and whether it must be a number; `None` for `count`.
    value_slots: Vec<Option<(usize, bool)>>,
}

/// An owned aggregate input, which does not borrow from its line.
enum OwnedInput {
    Missing,
    Present,
    Number(event_windows::Decimal),
    Json(String),
}

impl OwnedInput {
    fn as_input(&self) -> Input<'_> {
        match self {
            Self::Missing => Input::Nothing,
            Self::Present => Input::Present,
            Self::Number(number) => Input::Number(*number),
            Self::Json(text) => Input::Json(text),
        }
    }
}

impl RowReader {
    fn new(windows: &Windows, unit: Option<TimeUnit>) -> Result<Self, ndjson::PathError> {
        let mut field_selector = FieldSelector::new();
        let time_slot = field_selector.select(&windows.time.field)?;
        let key_slots =
            windows.by.iter().map(|path| field_selector.select(path)).collect::<Result<_, _>>()?;
        let dedupe_slots = windows
            .dedupe
            .iter()
            .flat_map(|dedupe| &dedupe.key)
            .map(|path| field_selector.select(path))
            .collect::<Result<_, _>>()?;

        let mut value_slot = |aggregate: &Aggregate| match aggregate {
            Aggregate::Count => Ok(None),
            Aggregate::Quantile { field, .. } | Aggregate::Field(_, field) => Ok(Some((
                field_selector.select(field)?,
                event_windows::Aggregate::from(aggregate).needs_numbers(),
            ))),
        };
        let value_slots = windows.aggregates.values().map(&mut value_slot).collect::<Result<_, _>>()?;
        Ok(Self { field_selector, unit, time_slot, key_slots, dedupe_slots, value_slots })
    }

    /// Returns `None` if a field of the key is null.
    fn dedupe_key(&self, line: &[u8]) -> Option<String> {
        let mut slots = self.field_selector.empty_slots();
        self.field_selector.extract(line, &mut slots).ok()?;
        let texts = self.dedupe_slots.iter().map(|slot| match &slots[*slot] {
            Value::Missing | Value::Null => None,
            Value::Number(text) => Some(values::number::canonical(text).into_owned()),
            value => Some(to_json(value)),
        });
        Some(texts.collect::<Option<Vec<_>>>()?.join("\n"))
    }

    /// Returns the event time, key and aggregate inputs of a line; `None` if it is not a valid row.
    fn parse_row(&mut self, line: &[u8]) -> Option<(i64, String, Vec<OwnedInput>)> {
        let mut slots = self.field_selector.empty_slots();
        self.field_selector.extract(line, &mut slots).ok()?;
        let time_us = match (&slots[self.time_slot], self.unit) {
            (Value::Text(text), _) => values::time::parse_micros(&text.decode()),
            (Value::Number(text), Some(unit)) => {
                let number: event_windows::Decimal = text.parse().ok()?;
                number.mul_truncated(unit.micros()).and_then(|us| i64::try_from(us).ok())
            }
            _ => None,
        };

        let time_us = time_us.filter(|us| (0..MAX_TIME_US).contains(us))?;
        let key_text = |slot: &usize| match &slots[*slot] {
            Value::Array(_) | Value::Object(_) => None,
            Value::Number(text) => Some(values::number::canonical(text).into_owned()),
            value => Some(to_json(value)),
        };
        let keys = self.key_slots.iter().map(key_text).collect::<Option<Vec<_>>>()?;
        let parse_input = |value_slot: &Option<(usize, bool)>| {
            let Some((slot, is_number)) = value_slot else { return Some(OwnedInput::Present) };
            match (&slots[*slot], is_number) {
                (Value::Missing | Value::Null, _) => Some(OwnedInput::Missing),
                (Value::Number(text), true) => text.parse().ok().map(OwnedInput::Number),
                // Some producers write numbers as strings, to preserve their precision.
                (Value::Text(text), true) => text.decode().parse().ok().map(OwnedInput::Number),
                (_, true) => None,
                (value, false) => Some(OwnedInput::Json(to_json(value))),
            }
        };
        let aggregate_inputs = self.value_slots.iter().map(parse_input).collect::<Option<_>>()?;
        Some((time_us, keys.join(&KEY_SEPARATOR.to_string()), aggregate_inputs))
    }
}

/// The exclusive upper bound of event times: 2200-01-01, in microseconds since 1970.
const MAX_TIME_US: i64 = 84_006 * values::time::MICROS_PER_DAY;

/// Returns the differences between two results: `before` is stream-agg's value, `after` is Spark's.
pub(crate) fn differences(step: &Step, native: &SampleResults, spark: &SampleResults) -> Vec<Difference> {
    let topic = &step.windows.to;
    let mut differences = Vec::new();
    let mut report = |path: String, before: Option<String>, after: Option<String>| {
        differences.push(Difference { path, before, after });
    };
    let format_fields = |fields: &Vec<(String, String)>| {
        fields.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
    };

    let identities: BTreeSet<_> = native.rows.keys().chain(spark.rows.keys()).collect();
    for identity in identities {
        match (native.rows.get(identity), spark.rows.get(identity)) {
            (Some(native), Some(spark)) => {
                for ((name, before), (_, after)) in native.iter().zip(spark) {
                    if before != after {
                        report(
                            format!("{topic}{identity}.{name}"),
                            Some(before.clone()),
                            Some(after.clone()),
                        );
                    }
                }
            }
            (native, spark) => {
                report(format!("{topic}{identity}"), native.map(format_fields), spark.map(format_fields));
            }
        }
    }

    for (label, native, spark) in [
        ("late", &native.late_lines, &spark.late_lines),
        ("rejected", &native.rejected_lines, &spark.rejected_lines),
    ] {
        for line in native.symmetric_difference(spark) {
            let label_if_in =
                |lines: &BTreeSet<u64>| if lines.contains(line) { Some(label.to_owned()) } else { None };
            report(format!("line {line}"), label_if_in(native), label_if_in(spark));
        }
    }

    differences
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LateRule;

    const DOCUMENT: &str = "
version: 1
name: shop
topics: {V: {}, P: {}}
windows:
  - {name: w, from: [V], to: P, time: {field: ts, watermark: 5s}, window: {tumbling: 1m}, by: [c],
     aggregates: {n: count, sum: sum(a), d: distinct(a)}}
";

    fn step() -> Step {
        let document = pipeline::parse(DOCUMENT).unwrap();
        Step::new(&document, "w", LateRule::Row, None, "reading it").unwrap()
    }

    fn results_of(step: &Step, rows: &[&str]) -> SampleResults {
        let mut results = SampleResults::default();
        for row in rows {
            results.insert_row(step, row).unwrap();
        }
        results
    }

    #[test]
    fn computes_a_sample_like_stream_agg() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let rows = "{\"ts\":\"2026-01-01T00:00:00Z\",\"c\":\"DE\",\"a\":0.1}\n\n{\"ts\":\"2026-01-01T00:01:30Z\",\"a\":2}\n\
                    {\"ts\":\"2026-01-01T00:00:01Z\"}\nbroken\n{\"ts\":\"2026-01-01T00:01:31Z\",\"a\":\"x\"}";
        std::fs::write(file.path(), rows).unwrap();

        let step = step();
        let actual = run_native(&step, file.path()).unwrap();
        let row = |minute, c, sum, d| {
            format!(
                "{{\"window_start\":\"2026-01-01T00:0{minute}:00Z\",\"window_end\":\"2026-01-01T00:0{}:00Z\",\"c\":{c},\"d\":{d},\"n\":1,\"sum\":{sum},\"rev\":0,\"final\":true}}",
                minute + 1
            )
        };
        let mut expected = results_of(&step, &[&row(0, "\"DE\"", "0.1", 1), &row(1, "null", "2", 1)]);
        expected.late_lines = [4].into();
        expected.rejected_lines = [5, 6].into();
        assert_eq!(actual, expected);
    }

    #[test]
    fn reports_differences_by_row_field_and_line() {
        let step = step();
        let row_prefix = "{\"window_start\":\"s\",\"window_end\":\"e\",\"c\"";
        let native = results_of(
            &step,
            &[&format!("{row_prefix}:1,\"d\":300,\"n\":2,\"sum\":3}}"), &format!("{row_prefix}:2,\"n\":1}}")],
        );
        let mut spark = results_of(&step, &[&format!("{row_prefix}:1,\"d\":310,\"n\":2,\"sum\":3.0}}")]);
        spark.late_lines.insert(7);

        let reported_differences = differences(&step, &native, &spark);
        let reported_differences: Vec<_> = reported_differences
            .iter()
            .map(|d| (d.path.as_str(), d.before.as_deref(), d.after.as_deref()))
            .collect();
        let row = |c| format!("P{{\"window_start\":\"s\",\"window_end\":\"e\",\"c\":{c}}}");
        assert_eq!(
            reported_differences,
            [
                (&*format!("{}.d", row(1)), Some("300"), Some("310")),
                (&*format!("{}.sum", row(1)), Some("3"), Some("3.0")),
                (&*row(2), Some("n=1"), None),
                ("line 7", None, Some("late"))
            ]
        );
        assert_eq!(differences(&step, &native, &native), []);
    }
}
