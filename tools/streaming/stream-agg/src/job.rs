//! Builds the validated job from the arguments or from a step of the pipeline document.

mod fields;
mod options;

use std::collections::HashSet;

use cli::{Context, Error};
use event_windows::{Plan, Windows};
use pipeline::{Aggregate, Span};
use values::time::MICROS_PER_DAY;

use self::fields::FieldRegistry;
pub(crate) use self::options::{AggregateList, Dedupe, Join, OutputField, WindowArg};
use crate::changes::OnChange;
use crate::fingerprint::{DisplayList, DisplayOption};
use crate::parse::{AggregateInput, RowParser};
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

impl JobSpec {
    fn from_args(args: &Args) -> cli::Result<Self> {
        let (Some(WindowArg(windows)), Some(time), Some(watermark)) =
            (args.window, &args.time, args.watermark)
        else {
            return Err(Error::invalid("reading arguments", "--window, --time and --watermark are needed"));
        };

        Ok(Self {
            windows,
            time_field: time.clone(),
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

    fn into_job(self, args: &Args) -> cli::Result<Job> {
        self.require_unique_names()?;
        let plan = self.plan()?;

        let uses_topics = !args.from.is_empty() || args.kafka;
        if self.join.is_some() && !self.has_message_input && !uses_topics {
            return Err(Error::invalid("reading arguments", "rows of two topics cannot be told apart")
                .hint("--envelope reads messages as kafka-relay writes them"));
        }

        let (parser, expected_fields) = self.parser(&plan)?;
        let fingerprint = self.fingerprint();
        Ok(Job {
            plan,
            parser,
            expected_fields,
            skips_changes: args.on_change == OnChange::Skip,
            key_names: self.keys.iter().map(|key| json_string(&key.name)).collect(),
            aggregate_names: self.aggregates.iter().map(|agg| json_string(&agg.name)).collect(),
            dedupe_within_us: self.dedupe.map(|dedupe| dedupe.within.as_micros()),
            join_within_us: self.join.map(|join| join.within.as_micros()),
            partition_count: if args.envelope { args.partitions } else { 0 },
            fingerprint,
        })
    }

    fn require_unique_names(&self) -> cli::Result<()> {
        let key_names = self.keys.iter().map(|key| &*key.name);
        let aggregate_names = self.aggregates.iter().map(|agg| &*agg.name);

        let mut seen_names = HashSet::from(RESERVED_FIELDS);
        for name in key_names.chain(aggregate_names) {
            let is_new = seen_names.insert(name);
            if !is_new {
                return Err(Error::invalid(
                    "reading arguments",
                    format!("two output fields are named {name}"),
                )
                .hint("rename one of them: NAME=…"));
            }
        }
        Ok(())
    }

    /// Returns the validated plan of the window engine.
    fn plan(&self) -> cli::Result<Plan> {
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
        plan.validate().invalid("reading arguments")?;

        if let Windows::Tumbling { size_us } = plan.windows
            && size_us % (7 * MICROS_PER_DAY) == 0
        {
            cli::warn_with_hint(
                "windows of seven days begin on Thursdays, like 1970",
                "--window week begins them on Mondays, week:Europe/Berlin,sunday on Sundays there",
            );
        }
        Ok(plan)
    }

    /// Returns the parser of the fields that the options name, and the checker that notices a misspelt one.
    fn parser(&self, plan: &Plan) -> cli::Result<(RowParser, ndjson::FieldNameChecker)> {
        let joined_topic = self.join.as_ref().map(|join| join.topic.clone());
        let mut registry = FieldRegistry::new(joined_topic.clone(), self.has_message_input);

        let time_fields = [
            registry.register_on_side("time", 0, &self.time_field)?,
            registry.register_on_side("time", 1, &self.time_field)?,
        ];
        let key_fields = registry.register_all("key", self.keys.iter().map(|key| &key.source))?;
        let inputs = register_aggregates(&mut registry, &self.aggregates, plan)?;
        let dedupe_key =
            registry.register_all("dedupe", self.dedupe.iter().flat_map(|dedupe| &dedupe.key))?;

        let mut join_keys = [Vec::new(), Vec::new()];
        for (side, fields) in join_keys.iter_mut().enumerate() {
            for path in self.join.iter().flat_map(|join| &join.on) {
                fields.push(registry.register_on_side("join", side, path)?);
            }
        }

        let changes = registry.change_reader()?;
        let envelope = if self.has_message_input {
            Some([registry.register_envelope("topic")?, registry.register_envelope("partition")?])
        } else {
            None
        };

        let parser = RowParser {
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
        };
        Ok((parser, registry.expected_fields))
    }

    /// Returns the options as text. Checkpoints and groups store it, so the same options must keep their text.
    fn fingerprint(&self) -> String {
        let unit = DisplayOption(self.time_unit.as_ref());
        let keys = DisplayList(&self.keys);
        let aggregates: Vec<_> =
            self.aggregates.iter().map(|agg| format!("{}={}", agg.name, agg.source)).collect();
        let mut fingerprint = format!("{} {unit} {keys} {aggregates:?}", self.time_field);

        if self.dedupe.is_some() || self.join.is_some() || self.has_message_input {
            let dedupe = DisplayOption(self.dedupe.as_ref());
            let join = DisplayOption(self.join.as_ref());
            fingerprint += &format!(" {dedupe} {join} {}", self.has_message_input);
        }
        fingerprint
    }
}

/// Returns the input of each aggregate. Aggregates with the same input share it.
fn register_aggregates(
    registry: &mut FieldRegistry,
    aggregates: &[OutputField<Aggregate>],
    plan: &Plan,
) -> cli::Result<Vec<AggregateInput>> {
    let mut inputs = Vec::new();
    for (aggregate, function) in aggregates.iter().zip(&plan.aggregates) {
        let path = match &aggregate.source {
            Aggregate::Count => {
                inputs.push(AggregateInput::Row);
                continue;
            }
            Aggregate::Field(_, path) | Aggregate::Quantile { field: path, .. } => path,
        };

        let field = registry.register("agg", path)?;
        let input =
            if function.needs_numbers() { AggregateInput::Number(field) } else { AggregateInput::Any(field) };
        match inputs.iter().position(|other| *other == input) {
            Some(earlier_index) => inputs.push(AggregateInput::SameAs(earlier_index)),
            None => inputs.push(input),
        }
    }

    Ok(inputs)
}

fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
