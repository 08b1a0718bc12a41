//! Finds what the document no longer names: slots, topics, checkpoints and copies.

mod removal;

use std::collections::BTreeSet;

use capture_stream::{FormerStep, copy_name, remove_command};
use cli::Context;
use kafka::{Cluster, Connection};
use pipeline::{Pipeline, Sink};
use records::{Finding, Rule, Severity, Status};

pub(crate) use self::removal::Remover;
use crate::applied::{Applied, Remains, parse_sink};
use crate::captured::Captured;
use crate::{edits, queries};

const LEFT_OVER: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "left-over",
    Severity::Medium,
    "no longer in the document, so no delete reaches it",
);

/// Something that `--remove` takes by its target.
pub(crate) enum LeftOver {
    /// A table that its capture no longer selects.
    Table {
        capture: String,
        name: String,
        topic: String,
    },
    /// A capture or a source.
    Step(Box<FormerStep>),
    Recorded(Remains),
}

impl LeftOver {
    pub(crate) fn target(&self) -> String {
        match self {
            Self::Table { capture, name, .. } => format!("{capture}/{name}"),
            Self::Step(step) => step.name.clone(),
            Self::Recorded(Remains::Copies { sink, .. }) => {
                sink["name"].as_str().unwrap_or_default().to_owned()
            }
            Self::Recorded(Remains::Topics { step, .. } | Remains::Checkpoint { step, .. }) => step.clone(),
            Self::Recorded(Remains::Database { .. }) => String::new(),
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Table { topic, .. } => format!("the topic {topic} and its copies"),
            Self::Step(step) => {
                let slot = step.slot().and_then(|identity| identity.rsplit('/').next());
                let topics: Vec<_> = step.state.source.positions.keys().map(String::as_str).collect();
                // Only a source has a checkpoint. Its topic is a declared one, which is not removed with it.
                let topics = if step.state.checkpoint.is_some() {
                    String::new()
                } else {
                    format!("; the topics {}", topics.join(", "))
                };
                format!("its state{}{topics}", slot.map_or_default(|slot| format!("; the slot {slot}")))
            }
            Self::Recorded(Remains::Copies { topics, .. }) => {
                let tables: Vec<_> = topics.iter().map(|topic| copy_name(topic)).collect();
                format!("its copies of {}", tables.join(", "))
            }
            Self::Recorded(Remains::Topics { topics, .. }) => format!("the topics {}", topics.join(", ")),
            Self::Recorded(Remains::Checkpoint { url, .. }) => {
                format!("its checkpoint{}", url.as_ref().map_or_default(|url| format!(" {url}")))
            }
            Self::Recorded(Remains::Database { .. }) => String::new(),
        }
    }

    /// `document` is the pipeline's path.
    pub(crate) fn to_finding(&self, document: &str) -> Finding {
        let target = self.target();
        let mut finding = LEFT_OVER.finding(&target, Status::Warn);
        finding.current(self.describe()).fix(remove_command(&target, document));
        finding
    }
}

/// Returns all leftovers. `remains` are those that only the record knows.
pub(crate) fn find(
    pipeline: &Pipeline,
    captured: &Captured,
    remains: &[Remains],
    connection: &Connection,
    cluster: &Cluster,
) -> cli::Result<Vec<LeftOver>> {
    let mut left_overs = Vec::new();
    for (capture, step) in &captured.0 {
        for (name, table) in step.tables() {
            let is_selected = step.capture.may_include(name);
            // `may_include` misses an exclusion that spells the name differently, but the capture then marks the table.
            // It removes the mark only when it runs, so a table that the document names again is not left over.
            let is_left_over = !is_selected || table.is_left_over && !step.capture.tables.contains(name);
            if is_left_over && !matches!(cluster.topic(&table.topic), Err(kafka::Error::NoSuchTopic(_))) {
                left_overs.push(LeftOver::Table {
                    capture: capture.clone(),
                    name: name.clone(),
                    topic: table.topic.clone(),
                });
            }
        }
    }

    let steps = capture_stream::left_over_steps(pipeline, connection)?;
    left_overs.extend(steps.into_iter().map(|step| LeftOver::Step(Box::new(step))));
    let named = remains.iter().filter(|it| !matches!(it, Remains::Database { .. }));
    left_overs.extend(named.cloned().map(LeftOver::Recorded));
    Ok(left_overs)
}

/// Returns what earlier documents have left behind, once `pipeline` follows the applied one.
pub(crate) fn remains(
    pipeline: &Pipeline,
    captured: &Captured,
    applied: &Applied,
    connection: &Connection,
    cluster: &Cluster,
) -> cli::Result<Vec<Remains>> {
    let mut all = applied.remains.clone();
    if let Some(old) = applied.pipeline()? {
        all.extend(names_of(&old, pipeline, captured, connection, cluster)?);
    }

    let mut remains = Vec::new();
    for mut candidate in all {
        if keep_unused(&mut candidate, pipeline, captured)? && !remains.contains(&candidate) {
            remains.push(candidate);
        }
    }
    Ok(remains)
}

/// Returns what the `old` document names, and the new one may not.
fn names_of(
    old: &Pipeline,
    new: &Pipeline,
    captured: &Captured,
    connection: &Connection,
    cluster: &Cluster,
) -> cli::Result<Vec<Remains>> {
    let read_again;
    let old_captured = if old.captures == new.captures {
        captured
    } else {
        read_again = Captured::read(old, connection)?;
        &read_again
    };

    let mut names = Vec::new();
    for sink in &old.sinks {
        let topics = old_captured.copied_topics(old, sink).into_iter().collect();
        names.push(Remains::Copies {
            sink: serde_json::to_value(sink).invalid("recording the pipeline")?,
            topics,
        });
    }

    for (name, step) in &old_captured.0 {
        if new.capture(name).is_some_and(|capture| capture.prefix != step.capture.prefix) {
            names.push(Remains::Topics { step: name.clone(), topics: step.topics().into_iter().collect() });
        }
    }

    let renamed = edits::renamed_queries(old, new);
    for step in old.steps().iter().filter(|step| step.is_spark() && !new.is_spark_step(step.name)) {
        if !renamed.iter().any(|(before, _)| before.name == *step.name) {
            let url = queries::checkpoint(old, step, cluster)?;
            names.push(Remains::Checkpoint { step: step.name.clone(), url });
        }
    }
    for capture in old.all_captures().iter().filter(|capture| new.step(&capture.name).is_none()) {
        let Some(database) = old.databases.get(&capture.from) else { continue };
        let password = database.password.as_ref().map(ToString::to_string);
        names.push(Remains::Database { url: database.url.clone(), password });
    }

    Ok(names)
}

/// Takes out what the document still uses. Returns whether anything is left.
fn keep_unused(remains: &mut Remains, pipeline: &Pipeline, captured: &Captured) -> cli::Result<bool> {
    match remains {
        Remains::Copies { sink, topics } => {
            let former = parse_sink(sink)?;
            for current in pipeline.sinks.iter().filter(|current| has_same_place(current, &former)) {
                let copied = captured.copied_topics(pipeline, current);
                // A sink with a single table uses that table, whichever topics it reads now.
                topics.retain(|topic| !copied.contains(topic) && !has_one_table(current));
            }
            Ok(!topics.is_empty())
        }
        Remains::Topics { topics, .. } => {
            let used: BTreeSet<_> =
                captured.0.values().flat_map(crate::captured::CapturedStep::topics).collect();
            topics.retain(|topic| !used.contains(topic) && !pipeline.topics.contains_key(topic));
            Ok(!topics.is_empty())
        }
        Remains::Checkpoint { step, .. } => Ok(!pipeline.is_spark_step(step)),
        Remains::Database { url, .. } => Ok(pipeline.databases.values().all(|database| database.url != *url)),
    }
}

fn has_one_table(sink: &Sink) -> bool {
    match sink {
        Sink::Lake(_) => false,
        Sink::Warehouse(warehouse) => !warehouse.table.is_empty(),
        Sink::Nosql(_) => true,
    }
}

fn has_same_place(left: &Sink, right: &Sink) -> bool {
    match (left, right) {
        (Sink::Lake(left), Sink::Lake(right)) => left.has_place_of(right),
        (Sink::Warehouse(left), Sink::Warehouse(right)) => {
            left.url == right.url && left.schema == right.schema && left.table == right.table
        }
        (Sink::Nosql(left), Sink::Nosql(right)) => {
            left.store == right.store && left.url == right.url && left.table == right.table
        }
        _ => false,
    }
}
