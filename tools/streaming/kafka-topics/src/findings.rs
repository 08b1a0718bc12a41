//! Reports how each topic differs from the document.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use pipeline::{Pipeline, StepKind};
use records::{Finding, Rule, Severity, Status};

use crate::plan::{ClusterState, Plan, TopicSpec, TopicState, is_equivalent};

const TOOL: &str = env!("CARGO_PKG_NAME");
const APPLY: &str = "kafka-topics apply";
const MISSING: Rule = Rule::new(TOOL, "topic", Severity::High, "writers are refused").fix(APPLY);
const MISSING_FOR_DROPPED_ROWS: Rule =
    Rule::new(TOOL, "topic", Severity::Medium, "a step keeps its late or rejected rows there").fix(APPLY);
const PARTITIONS: Rule = Rule::new(TOOL, "partitions", Severity::High, "this many tasks can share the work");
const REPLICAS: Rule =
    Rule::new(TOOL, "replicas", Severity::High, "survives the loss of all but one of these brokers");
const PARTITIONER: Rule =
    Rule::new(TOOL, "partitioner", Severity::High, "keys would move to other partitions");
const SETTING: Rule = Rule::new(TOOL, "config", Severity::High, "the document says so");
const DEFAULT_SETTING: Rule = Rule::new(TOOL, "config", Severity::High, "a later reader needs all results");
const REMOVED_SETTING: Rule =
    Rule::new(TOOL, "config", Severity::High, "the document no longer says so").fix(APPLY);

/// Returns a finding for each check of each topic. A difference from a default only warns, since the pipeline runs
/// without it.
pub(crate) fn compare(
    pipeline: &Pipeline,
    desired: &BTreeMap<String, TopicSpec>,
    state: &ClusterState,
    plan: &Plan,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, spec) in desired {
        let Some(current) = state.topics.get(name) else {
            let finding = if can_start_without(pipeline, name) {
                MISSING_FOR_DROPPED_ROWS.finding(name, Status::Warn)
            } else {
                MISSING.finding(name, Status::Fail)
            };
            findings.push(finding.with_expected("there"));
            continue;
        };

        findings.extend(compare_layout(name, spec, current));
        findings.extend(compare_settings(pipeline, name, spec, current));
        for change in plan.changes.iter().filter(|change| change.topic == *name) {
            for (setting, _) in change.changed_settings().into_iter().filter(|(_, value)| value.is_none()) {
                let value = current.spec.config.get(&setting).map_or("", String::as_str);
                findings.push(
                    REMOVED_SETTING.finding(name, Status::Fail).with_current(format!("{setting}: {value}")),
                );
            }
        }
    }

    findings
}

/// Whether a topic is an implicit one for the late rows of a window, or for rows that only sinks reject.
fn can_start_without(pipeline: &Pipeline, topic: &str) -> bool {
    if pipeline.topics.contains_key(topic) {
        return false;
    }
    let Some(input) = topic.strip_suffix(".reject") else {
        return pipeline.windows.iter().any(|step| pipeline.late_topic(step) == topic);
    };

    let graph = pipeline.graph();
    let has_source = graph.writers(input).iter().any(|step| matches!(step.kind, StepKind::Source(_)));
    !has_source && graph.readers(input).iter().all(|step| matches!(step.kind, StepKind::Sink(_)))
}

fn compare_layout(name: &str, spec: &TopicSpec, current: &TopicState) -> Vec<Finding> {
    let partitions = match current.spec.partitions.cmp(&spec.partitions) {
        Ordering::Equal => PARTITIONS.finding(name, Status::Pass),
        Ordering::Less => {
            PARTITIONS.fix("kafka-topics apply --allow-partition-increase").finding(name, Status::Fail)
        }
        Ordering::Greater => PARTITIONS
            .fix("set the current number: Kafka cannot remove partitions")
            .finding(name, Status::Fail),
    };

    let replicas = if current.spec.replicas == spec.replicas {
        REPLICAS.finding(name, Status::Pass)
    } else {
        REPLICAS.fix("use kafka-reassign-partitions.sh").finding(name, Status::Fail)
    };
    let mut findings = vec![
        partitions.with_current(current.spec.partitions).with_expected(spec.partitions),
        replicas.with_current(current.spec.replicas).with_expected(spec.replicas),
    ];

    if let Some(change) = current.partitioner_change {
        let mut finding = PARTITIONER.finding(name, Status::Fail);
        finding.fix(change.fix());
        findings.push(finding.with_current(change.current).with_expected(change.desired));
    }
    findings
}

fn compare_settings(pipeline: &Pipeline, name: &str, spec: &TopicSpec, current: &TopicState) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (setting, value) in &spec.config {
        let current_value = current.effective_config.get(setting);
        let is_default = pipeline.topics.get(name).is_some_and(|topic| !topic.config.contains_key(setting));
        let mut finding = if is_equivalent(current_value, Some(value)) {
            SETTING.finding(name, Status::Pass)
        } else if is_default {
            DEFAULT_SETTING.fix(APPLY).finding(name, Status::Warn)
        } else {
            SETTING.fix(APPLY).finding(name, Status::Fail)
        };

        finding.current = current_value.map(|current_value| format!("{setting}: {current_value}"));
        findings.push(finding.with_expected(format!("{setting}: {value}")));
    }

    findings
}
