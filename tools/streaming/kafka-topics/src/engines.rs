//! Refuses to give a step another engine once it has written rows. No engine can read the position of another, so the
//! new one would write them all again.

use std::collections::BTreeMap;

use cli::Context;
use kafka::Cluster;
use pipeline::{Engine, Pipeline, SourceEngine};
use records::{Finding, Rule, Severity, Status};
use serde::{Deserialize, Serialize};

const TOOL: &str = env!("CARGO_PKG_NAME");
const CHANGE_RULE: Rule = Rule::new(
    TOOL,
    "engine-change",
    Severity::High,
    "the new engine would write the rows of the old one again",
)
.fix("give the step a new name and a new topic; apply --adopt accepts repeated rows");
const RECORD_RULE: Rule = Rule::new(
    TOOL,
    "engine-recorded",
    Severity::Low,
    "the step's engine is not recorded, so a change would go unnoticed",
)
.fix("kafka-topics apply");

const NATIVE: &str = "native";

/// What `apply` records about the steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Engines {
    /// The steps whose engine is not the native one, by name.
    steps: BTreeMap<String, StepEngine>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) windows: crate::windows::Definitions,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) queries: crate::windows::Definitions,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StepEngine {
    engine: String,
    /// The topic that the step writes.
    topic: String,
}

/// The differences between the recorded engines and those of the document.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) desired: Engines,
    pub(crate) refusals: Vec<Finding>,
    pub(crate) unrecorded: Vec<Finding>,
    pub(crate) edits: Vec<Finding>,
}

pub(crate) fn compare(pipeline: &Pipeline, recorded: &Engines, cluster: &Cluster) -> cli::Result<Comparison> {
    // For each step: its name, its engine, the topic that it writes, and a topic that has messages if the native engine
    // has run it.
    let sources = pipeline.sources.iter().map(|step| {
        (
            &step.name,
            if step.engine == SourceEngine::Nifi { "nifi" } else { NATIVE },
            &step.to,
            step.to.clone(),
        )
    });

    let windows = pipeline.windows.iter().map(|step| {
        (
            &step.name,
            if step.engine == Engine::Spark { "spark" } else { NATIVE },
            &step.to,
            pipeline.state_topic(step),
        )
    });

    let mut comparison = Comparison { desired: recorded.clone(), ..Comparison::default() };
    for (name, engine, topic, native_topic) in sources.chain(windows) {
        // A step without a record counts as native.
        let old = comparison
            .desired
            .steps
            .remove(name)
            // A source that NiFi runs is renamed to have it read again, so its record is also found by its topic.
            .or_else(|| recorded.steps.values().find(|old| engine == "nifi" && old.topic == *topic).cloned())
            .unwrap_or(StepEngine { engine: NATIVE.to_owned(), topic: native_topic });

        if engine != NATIVE {
            comparison
                .desired
                .steps
                .insert(name.clone(), StepEngine { engine: engine.to_owned(), topic: topic.clone() });
        }
        if old.engine == engine {
            continue;
        }

        if was_written(cluster, &old.topic).context(format!("reading topic {}", old.topic))? {
            let mut finding = CHANGE_RULE.pass_if(name, false);
            finding.current(format!("{}, with messages in {}", old.engine, old.topic)).want(engine);
            comparison.refusals.push(finding);
        } else {
            // Earlier releases ran Spark steps without a record.
            comparison
                .unrecorded
                .push(RECORD_RULE.finding(name, if engine == "spark" { Status::Warn } else { Status::Fail }));
        }
    }

    (comparison.edits, comparison.desired.windows) =
        crate::windows::compare(pipeline, &recorded.windows, cluster)?;
    let (edits, queries) = crate::queries::compare(pipeline, &recorded.queries, cluster)?;
    comparison.edits.extend(edits);
    comparison.desired.queries = queries;

    // A query cannot continue a window either, nor the reverse.
    let as_queries =
        pipeline.queries.iter().map(|step| (&step.name, &step.to, &recorded.windows, ["window", "query"]));
    let as_windows =
        pipeline.windows.iter().map(|step| (&step.name, &step.to, &recorded.queries, ["query", "window"]));
    for (name, topic, earlier, [old, new]) in as_queries.chain(as_windows) {
        if earlier.get(name).is_some_and(|step| step.topic == *topic)
            && was_written(cluster, topic).context(format!("reading topic {topic}"))?
        {
            let mut finding = CHANGE_RULE.pass_if(name, false);
            finding.current(format!("a {old}, with messages in {topic}")).want(format!("a {new}"));
            comparison.refusals.push(finding);
        }
    }

    Ok(comparison)
}

/// Whether a topic has ever had a message, even if it has expired since.
pub(crate) fn was_written(cluster: &Cluster, name: &str) -> kafka::Result<bool> {
    match cluster.topic(name) {
        Err(kafka::Error::NoSuchTopic(_)) => Ok(false),
        topic => Ok(cluster.end_offsets(&topic?.topic_partitions())?.values().any(|end| *end > 0)),
    }
}
