//! Builds the validated job from the arguments or from a step of the pipeline document.

use std::collections::HashSet;
use std::fmt::Display;
use std::str::FromStr;

use cli::{Context, Error};
use event_windows::{Plan, Windows};
use pipeline::{Aggregate, Span, UnknownZone, Weekday, Zone};
use values::time::MICROS_PER_DAY;

use crate::changes::{self, ChangeReader, OnChange};
use crate::fingerprint::{DisplayList, DisplayOption};
use crate::parse::{AggregateInput, FieldRef, RowParser};
use crate::{Args, Emit};

/// The validated settings of a run.
pub(crate) struct Job {
    pub(crate) plan: Plan,
    pub(crate) parser: RowParser,
    /// The fields that rows are expected to have, each with the option that refers to it.
    pub(crate) expected_fields: ndjson::FieldNameChecker,
    /// Whether updates, deletes and truncates are skipped instead of ending the run.
    pub(crate) skips_changes: bool,
    /// The output names of the keys, as JSON strings. `aggregate_names` holds those of the aggregates.
    pub(crate) key_names: Vec<String>,
    pub(crate) aggregate_names: Vec<String>,
    /// The time within which rows with the same dedupe key are duplicates; `None` without `--dedupe`.
    pub(crate) dedupe_within_us: Option<i64>,
    /// The maximum time between two joined rows; `None` without `--join`.
    pub(crate) join_within_us: Option<i64>,
    /// The number of partitions of each topic with `--envelope`; 0 if unknown.
    pub(crate) partition_count: i32,
    /// The options as text. A run resumes only from a checkpoint with the same fingerprint.
    pub(crate) fingerprint: String,
}

/// A key or aggregate with its name in the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutputField<T> {
    pub(crate) name: String,
    pub(crate) source: T,
}

/// The value of `--window`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WindowArg(Windows);

/// The field names that every output row has.
const RESERVED_FIELDS: [&str; 4] = ["window_start", "window_end", "rev", "final"];

impl Job {
    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        if args.at_eof == Some(crate::AtEof::Keep) && args.checkpoint.is_none() && args.until.is_none() {
            return Err(Error::invalid(
                "reading arguments",
                "--at-eof keep needs --checkpoint, or open windows are lost",
            ));
        }

        let spec = match (&args.pipeline, &args.step) {
            (Some(file), Some(step)) => JobSpec::from_step(file, step, args)?,
            _ => JobSpec::from_args(args)?,
        };
        spec.into_job(args)
    }
}

/// The settings that either the arguments or the pipeline document provide.
struct JobSpec {
    windows: Windows,
    time_field: String,
    time_unit: Option<crate::time::Unit>,
    keys: Vec<OutputField<String>>,
    aggregates: Vec<OutputField<Aggregate>>,
    watermark: Span,
    lateness: Span,
    emit: Emit,
    dedupe: Option<Dedupe>,
    join: Option<Join>,
    has_message_input: bool,
}

/// The value of `--dedupe`: `FIELD[+FIELD]:TIME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dedupe {
    pub(crate) key: Vec<String>,
    pub(crate) within: Span,
}

/// The value of `--join`: `TOPIC:FIELD[+FIELD]:TIME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Join {
    pub(crate) topic: String,
    pub(crate) on: Vec<String>,
    pub(crate) within: Span,
}

impl JobSpec {
    fn from_args(args: &Args) -> cli::Result<Self> {
        let missing_options_error =
            || Error::invalid("reading arguments", "--window, --time and --watermark are needed");
        let (Some(WindowArg(windows)), Some(time), Some(watermark)) =
            (args.window, args.time.clone(), args.watermark)
        else {
            return Err(missing_options_error());
        };

        Ok(Self {
            windows,
            time_field: time,
            time_unit: args.time_unit,
            keys: args.keys.clone(),
            aggregates: args.aggregates.iter().flat_map(|list| list.0.clone()).collect(),
            watermark,
            lateness: args.lateness,
            emit: args.emit,
            dedupe: args.dedupe.clone(),
            join: args.join.clone(),
            has_message_input: args.envelope,
        })
    }

    fn from_step(file: &cli::Input, step: &str, args: &Args) -> cli::Result<Self> {
        let pipeline = pipeline_options::read(file)?;
        let context = format!("reading {file}");
        let Some(window_step) = pipeline.windows.into_iter().find(|window_step| window_step.name == step)
        else {
            return Err(Error::invalid(context, format!("no window step named {step}")));
        };

        Ok(Self {
            windows: (&window_step.window).into(),
            time_field: window_step.time.field,
            time_unit: args.time_unit.or(window_step.time.unit.map(Into::into)),
            keys: window_step
                .by
                .into_iter()
                .map(|path| OutputField { name: pipeline::Windows::result_name(&path), source: path })
                .collect(),
            aggregates: window_step
                .aggregates
                .into_iter()
                .map(|(name, source)| OutputField { name, source })
                .collect(),
            watermark: window_step.time.watermark,
            lateness: window_step.time.lateness,
            emit: match window_step.emit {
                pipeline::Emit::Final => Emit::Final,
                pipeline::Emit::Update => Emit::Update,
                pipeline::Emit::Both => Emit::Both,
            },
            dedupe: window_step.dedupe.map(|dedupe| Dedupe { key: dedupe.key, within: dedupe.within }),
            join: window_step.join.map(|join| Join { topic: join.topic, on: join.on, within: join.within }),
            has_message_input: args.envelope,
        })
    }

    #[expect(clippy::too_many_lines, reason = "validates each option in turn")]
    fn into_job(self, args: &Args) -> cli::Result<Job> {
        let context = "reading arguments";
        let output_names = self.keys.iter().map(|key| &*key.name);
        let output_names = RESERVED_FIELDS
            .into_iter()
            .chain(output_names)
            .chain(self.aggregates.iter().map(|agg| &*agg.name));
        let mut seen_names = HashSet::new();

        for name in output_names {
            if !seen_names.insert(name) {
                return Err(Error::invalid(context, format!("two output fields are named {name}"))
                    .hint("rename one of them: NAME=…"));
            }
        }

        let plan = Plan {
            windows: self.windows,
            watermark_delay_us: self.watermark.as_micros(),
            lateness_us: self.lateness.as_micros(),
            emit: match self.emit {
                Emit::Final => event_windows::Emit::Final,
                Emit::Update => event_windows::Emit::Updates,
                Emit::Both => event_windows::Emit::Both,
            },
            aggregates: self.aggregates.iter().map(|agg| (&agg.source).into()).collect(),
        };

        plan.validate().invalid(context)?;
        if matches!(plan.windows, Windows::Tumbling { size_us } if size_us % (7 * MICROS_PER_DAY) == 0) {
            cli::warn_with_hint(
                "windows of seven days begin on Thursdays, like 1970",
                "--window week begins them on Mondays, week:Europe/Berlin,sunday on Sundays there",
            );
        }

        let uses_topics = !args.from.is_empty() || args.kafka;
        if self.join.is_some() && !self.has_message_input && !uses_topics {
            return Err(Error::invalid(context, "rows of two topics cannot be told apart")
                .hint("--envelope reads messages as kafka-relay writes them"));
        }

        let joined_topic = self.join.as_ref().map(|join| join.topic.clone());
        let mut registry = FieldRegistry {
            joined_topic: joined_topic.clone(),
            has_message_input: self.has_message_input,
            option: "time",
            ..FieldRegistry::default()
        };
        let time_fields = registry.register_on_side(0, &self.time_field)?;
        let time_fields = [time_fields, registry.register_on_side(1, &self.time_field)?];

        registry.option = "key";
        let key_fields = registry.register_all(self.keys.iter().map(|key| &key.source))?;
        registry.option = "agg";

        let mut inputs: Vec<AggregateInput> = Vec::new();
        for (agg, function) in self.aggregates.iter().zip(&plan.aggregates) {
            let aggregate_input = match &agg.source {
                Aggregate::Count => {
                    inputs.push(AggregateInput::Row);
                    continue;
                }
                Aggregate::Field(_, path) | Aggregate::Quantile { field: path, .. } => {
                    let field = registry.register(path)?;
                    if function.needs_numbers() {
                        AggregateInput::Number(field)
                    } else {
                        AggregateInput::Any(field)
                    }
                }
            };
            let earlier_index = inputs.iter().position(|other| *other == aggregate_input);
            inputs.push(earlier_index.map_or(aggregate_input, AggregateInput::SameAs));
        }

        registry.option = "dedupe";
        let dedupe_key = registry.register_all(self.dedupe.iter().flat_map(|dedupe| &dedupe.key))?;
        let join_keys = self.join.iter().flat_map(|join| &join.on);
        registry.option = "join";

        let join_keys = [
            join_keys.clone().map(|path| registry.register_on_side(0, path)).collect::<cli::Result<_>>()?,
            join_keys.map(|path| registry.register_on_side(1, path)).collect::<cli::Result<_>>()?,
        ];
        let changes = registry.change_reader()?;
        let envelope = if self.has_message_input {
            Some([registry.register_envelope("topic")?, registry.register_envelope("partition")?])
        } else {
            None
        };

        let aggregate_texts: Vec<_> =
            self.aggregates.iter().map(|agg| format!("{}={}", agg.name, agg.source)).collect();
        let unit = DisplayOption(self.time_unit.as_ref());
        let mut fingerprint =
            format!("{} {unit} {} {aggregate_texts:?}", self.time_field, DisplayList(&self.keys));
        if self.dedupe.is_some() || self.join.is_some() || self.has_message_input {
            let dedupe = DisplayOption(self.dedupe.as_ref());
            let join = DisplayOption(self.join.as_ref());
            fingerprint += &format!(" {dedupe} {join} {}", self.has_message_input);
        }

        Ok(Job {
            plan,
            parser: RowParser {
                field_selectors: registry.field_selectors,
                time_fields,
                unit: self.time_unit,
                key_fields,
                inputs,
                dedupe_key,
                join_keys,
                envelope,
                changes,
                joined_topic,
            },
            expected_fields: registry.expected_fields,
            skips_changes: args.on_change == OnChange::Skip,
            key_names: self.keys.iter().map(|key| json_string(&key.name)).collect(),
            aggregate_names: self.aggregates.iter().map(|agg| json_string(&agg.name)).collect(),
            dedupe_within_us: self.dedupe.map(|dedupe| dedupe.within.as_micros()),
            join_within_us: self.join.map(|join| join.within.as_micros()),
            partition_count: if args.envelope { args.partitions } else { 0 },
            fingerprint,
        })
    }
}

/// Registers the fields to extract from a row and from its join partner.
#[derive(Default)]
struct FieldRegistry {
    field_selectors: [ndjson::FieldSelector; 2],
    joined_topic: Option<String>,
    has_message_input: bool,
    /// The option that refers to the fields registered next.
    option: &'static str,
    expected_fields: ndjson::FieldNameChecker,
    /// The same fields, as they are selected in the row of a change record.
    row_selectors: [ndjson::FieldSelector; 2],
    /// Whether a field is a column, rather than a field of a change record itself.
    has_column: bool,
    /// Whether a field tells the kind of a flattened change.
    has_marker: bool,
}

impl FieldRegistry {
    /// Registers a field. If W is the joined topic, `W.amount` and `/W/amount` are fields of the joined row.
    fn register(&mut self, path: &str) -> cli::Result<FieldRef> {
        match self.joined_topic.as_ref().and_then(|topic| pipeline::Join::field_of(topic, path)) {
            Some(joined_path) => self.register_on_side(1, joined_path),
            None => self.register_on_side(0, path),
        }
    }

    fn register_all<'a>(&mut self, paths: impl Iterator<Item = &'a String>) -> cli::Result<Vec<FieldRef>> {
        paths.map(|path| self.register(path)).collect()
    }

    fn register_on_side(&mut self, side: usize, path: &str) -> cli::Result<FieldRef> {
        let full_path = self.path_in_line(path);
        let slot = self.field_selectors[side].select(&full_path).invalid("reading arguments")?;
        self.row_selectors[side].select(path).invalid("reading arguments")?;
        self.has_marker |= matches!(path, "__op" | "__deleted");
        self.has_column |= !changes::is_envelope_path(path);
        if side == 0 {
            self.expected_fields.add_field(self.option, &full_path).invalid("reading arguments")?;
        }
        Ok(FieldRef { side, slot, path: path.to_owned() })
    }

    fn path_in_line(&self, path: &str) -> String {
        match (self.has_message_input, path.starts_with('/')) {
            (false, _) => path.to_owned(),
            (true, true) => format!("/value{path}"),
            (true, false) => format!("value.{path}"),
        }
    }

    /// Returns the reader of change records, unless the job aggregates these records themselves. Must follow
    /// the registration of all fields of the row.
    fn change_reader(&mut self) -> cli::Result<Option<ChangeReader>> {
        if !self.has_column {
            return Ok(None);
        }

        let paths = ["op", "payload.op", "__op", "__deleted"].map(|path| self.path_in_line(path));
        let mut op_slots = [[0; 4]; 2];
        for (selector, slots) in self.field_selectors.iter_mut().zip(&mut op_slots) {
            for (path, slot) in paths.iter().zip(slots) {
                *slot = selector.select(path).invalid("reading arguments")?;
            }
        }

        Ok(Some(ChangeReader {
            row_selectors: self.row_selectors.clone(),
            op_slots,
            keeps_flattened: self.has_marker,
        }))
    }

    /// Registers a field of the Kafka message record itself, such as `topic`, outside its value.
    fn register_envelope(&mut self, path: &str) -> cli::Result<FieldRef> {
        let slot = self.field_selectors[0].select(path).invalid("reading arguments")?;
        Ok(FieldRef { side: 0, slot, path: path.to_owned() })
    }
}

/// Parses `A+B:TIME` into the fields and the time after the last colon.
fn fields_and_time(text: &str) -> Option<(Vec<String>, Span)> {
    let (fields, within) = text.rsplit_once(':')?;
    let field_paths: Vec<_> = fields.split('+').map(str::to_owned).collect();
    let are_valid = field_paths.iter().all(|path| ndjson::FieldSelector::new().select(path).is_ok());
    are_valid.then_some((field_paths, within.parse().ok()?))
}

impl FromStr for Dedupe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, within) = fields_and_time(text)
            .ok_or_else(|| format!("`{text}` is not FIELD:TIME, such as id:10m or shop+order:1h"))?;
        Ok(Self { key, within })
    }
}

impl FromStr for Join {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once(':').filter(|(topic, _)| !topic.is_empty());
        let parts = parts.and_then(|(topic, rest)| Some((topic, fields_and_time(rest)?)));
        let (topic, (on, within)) =
            parts.ok_or_else(|| format!("`{text}` is not TOPIC:FIELD:TIME, such as W:order_id:5m"))?;
        Ok(Self { topic: topic.to_owned(), on, within })
    }
}

fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Splits the optional `NAME=` prefix off an argument.
fn split_name(text: &str) -> (Option<&str>, &str) {
    match text.split_once('=') {
        Some((name, rest)) if !name.is_empty() => (Some(name), rest),
        _ => (None, text),
    }
}

impl FromStr for OutputField<String> {
    type Err = ndjson::PathError;

    fn from_str(text: &str) -> Result<Self, ndjson::PathError> {
        let (name, path) = split_name(text);
        ndjson::FieldSelector::new().select(path)?;
        Ok(Self {
            name: name.map_or_else(|| pipeline::Windows::result_name(path), str::to_owned),
            source: path.to_owned(),
        })
    }
}

/// The value of one `--agg`.
#[derive(Clone, Debug)]
pub(crate) struct AggregateList(Vec<OutputField<Aggregate>>);

impl FromStr for AggregateList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut items = text.split(',');
        let mut aggregates = Vec::new();
        while let Some(item) = items.next() {
            let fraction =
                if split_name(item).1.trim().starts_with("quantile(") { items.next() } else { None };
            aggregates.push(
                fraction.map_or_else(|| item.parse(), |fraction| format!("{item},{fraction}").parse())?,
            );
        }
        Ok(Self(aggregates))
    }
}

impl FromStr for OutputField<Aggregate> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_aggregate = || {
            format!(
                "`{text}` is not an aggregate such as count, sum:amount, sum(amount), n=count, p99:amount; there are: count, sum, min, max, avg, first, last, distinct, p50, p99, p999"
            )
        };

        let (name, aggregate_text) = split_name(text);
        let (function, expression) =
            match aggregate_text.split_once(':').filter(|(function, _)| !function.contains('(')) {
                Some((function, field)) => {
                    ndjson::FieldSelector::new().select(field).map_err(|error| error.to_string())?;
                    match function.strip_prefix('p').filter(|digits| digits.parse::<u16>().is_ok()) {
                        Some(digits) => (Some(function), format!("quantile({field},0.{digits})")),
                        None => (Some(function), format!("{function}({field})")),
                    }
                }
                None => (None, aggregate_text.trim().to_owned()),
            };

        let source = expression.parse().map_err(|_| invalid_aggregate())?;
        let default_name = match &source {
            Aggregate::Count => "count".to_owned(),
            Aggregate::Field(_, field) => {
                format!(
                    "{}_{}",
                    expression.split('(').next().unwrap_or_default(),
                    pipeline::Windows::result_name(field)
                )
            }
            Aggregate::Quantile { field, per_mille } => {
                let digits = format!("p{per_mille:03}");
                let short = digits.trim_suffix('0');
                format!("{}_{}", function.unwrap_or(short), pipeline::Windows::result_name(field))
            }
        };
        let name = name.map_or(default_name, str::to_owned);
        Ok(Self { name, source })
    }
}

impl FromStr for WindowArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_window = |detail: &dyn Display| {
            format!(
                "`{text}` is not a window such as tumbling:1m, hop:10m,1m, session:15m, day:Europe/Berlin, week{detail}"
            )
        };
        let parse_length_us = |text: &str| {
            text.parse::<Span>().map(Span::as_micros).map_err(|error| invalid_window(&format!(": {error}")))
        };

        let (kind, lengths) = text.split_once(':').unwrap_or((text, ""));
        if matches!(kind, "day" | "week") {
            let (zone, weekday) = lengths.split_once(',').unwrap_or((lengths, "monday"));
            let zone = match zone {
                "" => Zone::UTC,
                zone => zone.parse().map_err(|error: UnknownZone| format!("{error}: {}", error.hint))?,
            };

            return match (kind, lengths.contains(',')) {
                ("day", false) => Ok(Self(Windows::Days { count: 1, anchor_day: 0, zone })),
                ("week", _) => {
                    let anchor_day = weekday.parse::<Weekday>()?.days_from_epoch();
                    Ok(Self(Windows::Days { count: 7, anchor_day, zone }))
                }
                _ => Err(invalid_window(&"")),
            };
        }

        Ok(Self(match (kind, lengths.split_once(',')) {
            ("tumbling", None) => Windows::Tumbling { size_us: parse_length_us(lengths)? },
            ("session", None) => Windows::Session { gap_us: parse_length_us(lengths)? },
            ("hop", Some((size, every))) => {
                Windows::Hopping { size_us: parse_length_us(size)?, hop_us: parse_length_us(every)? }
            }
            _ => return Err(invalid_window(&"")),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aggregates_get_the_given_or_a_default_name() {
        let describe_aggregate = |text: &str| {
            text.parse::<OutputField<Aggregate>>().map(|agg| format!("{}: {}", agg.name, agg.source))
        };
        assert_eq!(describe_aggregate("count").as_deref(), Ok("count: count"));
        assert_eq!(describe_aggregate("n=count").as_deref(), Ok("n: count"));
        assert_eq!(describe_aggregate("sum:meta.amount").as_deref(), Ok("sum_amount: sum(meta.amount)"));
        assert_eq!(describe_aggregate("p999:a").as_deref(), Ok("p999_a: quantile(a,0.999)"));
        for bad in ["", "sum", "count:a", "total:a", "sum:", "sum:a..b", "p0:a", "p1000000:a", "=count"] {
            assert!(describe_aggregate(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn aggregates_can_be_written_as_in_a_pipeline() {
        let describe = |text: &str| {
            let list = text.parse::<AggregateList>().unwrap().0;
            list.iter().map(|agg| format!("{}: {}", agg.name, agg.source)).collect::<Vec<_>>()
        };
        assert_eq!(
            describe("sum(m.a),quantile(a, 0.5),top=quantile(a,0.999), count,quantile(b,0.99)"),
            describe("sum:m.a,p50:a,top=p999:a,count,p99:b")
        );

        assert!(
            "quantile(a".parse::<AggregateList>().is_err()
                && "quantile(a,sum:b".parse::<AggregateList>().is_err()
        );
    }

    #[test]
    fn parses_every_window_type() {
        let parse = |text: &str| text.parse::<WindowArg>().map(|WindowArg(windows)| windows);
        assert_eq!(parse("tumbling:1m"), Ok(Windows::Tumbling { size_us: 60_000_000 }));
        assert_eq!(parse("hop:10s,1s"), Ok(Windows::Hopping { size_us: 10_000_000, hop_us: 1_000_000 }));
        assert_eq!(parse("session:250ms"), Ok(Windows::Session { gap_us: 250_000 }));

        let zone = |name: &str| name.parse::<Zone>().unwrap();
        let days = |count, first, name| Ok(Windows::Days { count, anchor_day: first, zone: zone(name) });
        assert_eq!(parse("day:Europe/Berlin"), days(1, 0, "Europe/Berlin"));
        assert_eq!([parse("week"), parse("week:UTC,sunday")], [days(7, 4, "UTC"), days(7, 3, "UTC")]);
        assert!(parse("day:Berlin").unwrap_err().contains("Europe/Berlin"));

        for bad in
            ["", "tumbling", "tumbling:", "tumbling:1m,1m", "hop:1m", "sliding:1m", "tumbling:1 minuet"]
        {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn key_is_named_after_its_last_path_segment() {
        let output_name = |text: &str| text.parse::<OutputField<String>>().unwrap().name;
        assert_eq!(output_name("meta.country"), "country");
        assert_eq!(output_name("/meta/a~1b"), "a/b");
        assert_eq!(output_name("c=meta.country"), "c");
    }
}
