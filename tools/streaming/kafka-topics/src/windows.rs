//! Names the window steps whose settings no longer fit their state or their earlier results.

use std::collections::BTreeMap;

use cli::Context;
use kafka::Cluster;
use pipeline::{Engine, Pipeline, Windows};
use records::{Finding, Rule, Severity, Status};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::engines::was_written;

const TOOL: &str = env!("CARGO_PKG_NAME");
const CHANGE_RULE: Rule = Rule::new(
    TOOL,
    "window-change",
    Severity::High,
    "the step cannot continue its open windows, and will fail",
)
.fix("give the step a new name and a new topic; apply --adopt records the change");
const MIX_RULE: Rule =
    Rule::new(TOOL, "window-change", Severity::High, "the topic has the results of another kind of window")
        .fix("give the step a new topic; apply --adopt records the change");

/// The recorded window steps, by name.
pub(crate) type Definitions = BTreeMap<String, Definition>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// The topic that the step writes.
    pub(crate) topic: String,
    /// The keys of the document on which its state depends.
    pub(crate) settings: BTreeMap<String, Value>,
}

impl Definition {
    fn new(step: &Windows) -> Self {
        let mut settings = vec![
            ("window", json!(step.window)),
            ("time.field", json!(step.time.field)),
            ("time.unit", json!(step.time.unit)),
            ("by", json!(step.by)),
            ("aggregates", json!(step.aggregates)),
            ("dedupe", json!(step.dedupe)),
            ("join", json!(step.join)),
        ];

        if step.engine == Engine::Native {
            settings.extend([
                ("from", json!(step.from)),
                ("time.watermark", json!(step.time.watermark)),
                ("time.lateness", json!(step.time.lateness)),
                ("emit", json!(step.emit)),
            ]);
        }

        Self {
            topic: step.to.clone(),
            settings: settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        }
    }

    /// Describes the settings that are different in `other`.
    pub(crate) fn differences(&self, other: &Self) -> String {
        let changed = self
            .settings
            .iter()
            .filter(|(key, value)| other.settings.get(*key).is_some_and(|other| other != *value));
        changed.map(|(key, value)| format!("{key}: {value}")).collect::<Vec<_>>().join(", ")
    }
}

pub(crate) fn definitions(pipeline: &Pipeline) -> Definitions {
    pipeline.windows.iter().map(|step| (step.name.clone(), Definition::new(step))).collect()
}

/// Returns the warnings, and the definitions to record. These keep each one that a warning is about.
pub(crate) fn compare(
    pipeline: &Pipeline,
    recorded: &Definitions,
    cluster: &Cluster,
) -> cli::Result<(Vec<Finding>, Definitions)> {
    let current = definitions(pipeline);
    let mut findings = Vec::new();
    let mut desired = current.clone();
    for step in &pipeline.windows {
        let new = &current[&step.name];
        for (name, old) in recorded {
            let is_predecessor = !current.contains_key(name) && old.topic == new.topic;
            let (rule, evidence) = match step.engine {
                Engine::Native if *name == step.name => (CHANGE_RULE, pipeline.state_topic(step)),
                Engine::Spark if *name == step.name => (CHANGE_RULE, old.topic.clone()),
                _ if is_predecessor => (MIX_RULE, old.topic.clone()),
                _ => continue,
            };

            let differences = old.differences(new);
            if !differences.is_empty()
                && was_written(cluster, &evidence).context(format!("reading topic {evidence}"))?
            {
                let mut finding = rule.finding(&step.name, Status::Warn);
                finding.current(differences).want(new.differences(old));
                findings.push(finding);
                desired.insert(name.clone(), old.clone());
            }
        }
    }

    Ok((findings, desired))
}
