//! Validates a window step, and converts it into the configuration of a Spark job.

use std::collections::BTreeSet;

use cli::{Context, Error};
use pipeline::{Aggregate, Function, Pipeline, Shape, StepKind, Windows};
use serde_json::{Value, json};

use crate::{LateRule, TimeUnit};

/// A window step that the Spark job can run.
pub(crate) struct Step {
    /// The step as the document defines it.
    pub(crate) windows: Windows,
    pub(crate) unit: Option<TimeUnit>,
    pub(crate) key_names: Vec<String>,
    /// The job's configuration, rendered as its `STEP` variable.
    pub(crate) config: Value,
}

/// The fields that every output row has, besides keys and aggregates.
const RESERVED_FIELDS: [&str; 4] = ["window_start", "window_end", "rev", "final"];

impl Step {
    pub(crate) fn new(
        document: &Pipeline,
        step: &str,
        late_rule: LateRule,
        unit: Option<TimeUnit>,
        context: &str,
    ) -> cli::Result<Self> {
        let Some(windows) = document.windows.iter().find(|windows| windows.name == step) else {
            let step_names: Vec<_> = document
                .windows
                .iter()
                .map(|windows| windows.name.as_str())
                .chain(document.queries.iter().map(|query| &*query.name))
                .collect();
            let error = Error::invalid(context, format!("no window step named {step}"));
            return Err(error.hint(format!("there are: {}", step_names.join(", "))));
        };

        let keys = windows.by.iter().map(|path| Ok((last_segment(path, context)?, path.clone())));
        let keys = keys.collect::<cli::Result<Vec<_>>>()?;
        let mut errors = Vec::new();
        errors.extend(
            document.spark_limits(windows).into_iter().map(|(path, reason)| format!("{path}: {reason}")),
        );
        errors.extend(duplicate_fields(windows, &keys));
        if !errors.is_empty() {
            return Err(Error::invalid_all(context, errors));
        }

        let unit = unit.or(windows.time.unit.map(Into::into));
        let config = job_config(document, windows, &keys, late_rule, unit, context)?;
        Ok(Self {
            windows: windows.clone(),
            unit,
            key_names: keys.into_iter().map(|(name, _)| name).collect(),
            config,
        })
    }
}

/// Returns an error message for each output field whose name is taken.
fn duplicate_fields(windows: &Windows, keys: &[(String, String)]) -> Vec<String> {
    let name = &windows.name;
    let mut errors = Vec::new();
    let output_names = keys.iter().map(|(name, _)| name).chain(windows.aggregates.keys());
    let mut used_names: BTreeSet<&str> = RESERVED_FIELDS.into();
    for field in output_names {
        if !used_names.insert(field) {
            errors.push(format!("{name}: two output fields are named {field}"));
        }
    }
    errors
}

fn job_config(
    document: &Pipeline,
    windows: &Windows,
    keys: &[(String, String)],
    late_rule: LateRule,
    unit: Option<TimeUnit>,
    context: &str,
) -> cli::Result<Value> {
    let path_segments = |field: &str| ndjson::path_segments(field).invalid(context);
    // The distinct inputs of the aggregates: a field, and whether it must be a number.
    let mut inputs: Vec<(&str, bool)> = Vec::new();
    let mut input_index = |field, is_number| {
        inputs.iter().position(|existing| *existing == (field, is_number)).unwrap_or_else(|| {
            inputs.push((field, is_number));
            inputs.len() - 1
        })
    };

    let mut aggregates = Vec::new();
    for (name, aggregate) in &windows.aggregates {
        let (function, index, per_mille) = match aggregate {
            Aggregate::Count => ("count", None, None),
            Aggregate::Quantile { field, per_mille } => {
                ("quantile", Some(input_index(field, true)), Some(per_mille))
            }
            Aggregate::Field(function, field) => {
                let (function_name, is_number) = function_info(*function);
                (function_name, Some(input_index(field, is_number)), None)
            }
        };
        aggregates.push(json!({"name": name, "function": function, "input": index, "per_mille": per_mille}));
    }

    let inputs = inputs
        .iter()
        .map(|(field, is_number)| {
            Ok(json!({"field": field, "path": path_segments(field)?, "number": is_number}))
        })
        .collect::<cli::Result<Vec<_>>>()?;

    let keys = keys
        .iter()
        .map(|(name, field)| Ok(json!({"name": name, "field": field, "path": path_segments(field)?})))
        .collect::<cli::Result<Vec<_>>>()?;
    let partition_count = |topic: &String| document.topics.get(topic).map_or(1, |topic| topic.partitions);
    let topics: Vec<_> =
        windows.inputs().map(|topic| json!({"name": topic, "partitions": partition_count(topic)})).collect();
    let (size, every, gap) = match windows.window {
        Shape::Tumbling(size) => (Some(size), Some(size), None),
        Shape::Hop { size, every } => (Some(size), Some(every), None),
        Shape::Session(gap) => (None, None, Some(gap)),
        Shape::Day { .. } | Shape::Week { .. } => (None, None, None),
    };

    let calendar_days = match windows.window {
        Shape::Day { timezone } => Some(json!({"count": 1, "first": 0, "zone": timezone})),
        Shape::Week { timezone, begins: first_day } => {
            Some(json!({"count": 7, "first": first_day.days_from_epoch(), "zone": timezone}))
        }
        _ => None,
    };

    let to_micros = |span: pipeline::Span| span.ms.saturating_mul(1000);
    let graph = document.graph();
    let mut config = json!({
        "pipeline": document.name,
        "name": windows.name,
        "topics": topics,
        "to": windows.to,
        "late": document.late_topic(windows),
        "marked": windows.inputs().filter(|topic| graph.has_marks(topic)).collect::<Vec<_>>(),
        "snapshots": windows.inputs().filter(|topic| graph.has_only_snapshots(topic)).collect::<Vec<_>>(),
        "judge": late_rule.as_str(),
        "time": {"field": windows.time.field, "path": path_segments(&windows.time.field)?},
        "unit": unit.map(TimeUnit::as_str),
        "bound_us": to_micros(windows.time.watermark),
        "lateness_us": to_micros(windows.time.lateness),
        "idle_ms": windows.time.idle.map(|span| span.ms),
        "size_us": size.map(to_micros),
        "every_us": every.map(to_micros),
        "gap_us": gap.map(to_micros),
        "keys": keys,
        "inputs": inputs,
        "aggregates": aggregates,
    });

    add_options(document, windows, &mut config).invalid(context)?;
    // `days` is added only if it is set, so that other jobs render byte for byte as before.
    if let (Some(calendar_days), Some(config)) = (calendar_days, config.as_object_mut()) {
        config.insert("days".to_owned(), calendar_days);
    }
    Ok(config)
}

/// Adds the settings that only some steps have. The others keep the fingerprint of their checkpoints.
fn add_options(document: &Pipeline, windows: &Windows, config: &mut Value) -> Result<(), ndjson::PathError> {
    let paths = |fields: &[String]| {
        fields.iter().map(|field| ndjson::path_segments(field)).collect::<Result<Vec<_>, _>>()
    };
    if let Some(dedupe) = &windows.dedupe {
        config["dedupe"] = json!({"paths": paths(&dedupe.key)?, "within_us": dedupe.within.as_micros()});
    }

    if let Some(join) = &windows.join {
        config["join"] =
            json!({"topic": join.topic, "paths": paths(&join.on)?, "within_us": join.within.as_micros()});
        for list in ["keys", "inputs"] {
            for field in config[list].as_array_mut().into_iter().flatten() {
                if let Some(path) =
                    pipeline::Join::field_of(&join.topic, field["field"].as_str().unwrap_or_default())
                {
                    (field["path"], field["joined"]) = (json!(ndjson::path_segments(path)?), json!(true));
                }
            }
        }
    }

    let consumers = document.graph().consumers(&windows.to);
    if consumers.iter().any(|(step, _)| matches!(step.kind, StepKind::Windows(_))) {
        config["feeds_windows"] = true.into();
    }
    Ok(())
}

/// Returns a function's name in the job, and whether it needs numeric input.
fn function_info(function: Function) -> (&'static str, bool) {
    match function {
        Function::Sum => ("sum", true),
        Function::Min => ("min", true),
        Function::Max => ("max", true),
        Function::Avg => ("avg", true),
        Function::First => ("first", false),
        Function::Last => ("last", false),
        Function::Distinct => ("distinct", false),
    }
}

/// Returns the last segment of a field path: `country` for `meta.country` and for `/meta/country`.
fn last_segment(path: &str, context: &str) -> cli::Result<String> {
    Ok(ndjson::path_segments(path).invalid(context)?.pop().unwrap_or_else(|| path.to_owned()))
}
