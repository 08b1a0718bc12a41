//! Tells what an edit of a query means, and asks its job to compute the results again.

use std::collections::BTreeMap;

use capture_stream::now_ms;
use cli::{Context, Error};
use kafka::{Cluster, CommittedOffset, Connection, Consumer, Isolation, TopicPartition};
use pipeline::{Pipeline, Query, Step};
use records::{Finding, Rule, Severity, Status};
use serde::Serialize;
use streaming_records::JobReport;

use crate::engines::was_written;
use crate::windows::{Definition, Definitions};

const CHANGE_RULE: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "query-change",
    Severity::High,
    "the query needs a rebuild: it cannot continue its state, and will fail",
);

fn definition(pipeline: &Pipeline, query: &Query) -> Definition {
    Definition { topic: query.to.clone(), settings: pipeline.query_definition(query) }
}

pub(crate) fn definitions(pipeline: &Pipeline) -> Definitions {
    pipeline.queries.iter().map(|query| (query.name.clone(), definition(pipeline, query))).collect()
}

/// Returns a finding for each edited query, and the definitions to record. A query that needs a rebuild keeps its old
/// definition there, so that its finding stays.
pub(crate) fn compare(
    pipeline: &Pipeline,
    recorded: &Definitions,
    cluster: &Cluster,
) -> cli::Result<(Vec<Finding>, Definitions)> {
    let mut findings = Vec::new();
    let mut desired = definitions(pipeline);
    for query in &pipeline.queries {
        let name = &query.name;
        let new = definition(pipeline, query);
        let Some(old) = recorded.get(name).filter(|old| **old != new) else { continue };
        if !was_written(cluster, &old.topic).context(format!("reading topic {}", old.topic))? {
            continue;
        }

        let mut finding = CHANGE_RULE.finding(name, Status::Pass);
        if pipeline.graph().reads_tables(query) {
            "the edit takes effect for all results".clone_into(&mut finding.why);
        } else if query.may_keep_state() {
            finding.status = Status::Warn;
            finding.fix =
                Some(format!("kafka-topics rebuild --step {name}; apply --adopt continues the old state"));
            desired.insert(name.clone(), old.clone());
        } else {
            "the edit takes effect for new rows".clone_into(&mut finding.why);
        }

        finding.current(old.differences(&new)).want(new.differences(old));
        findings.push(finding);
    }

    Ok((findings, desired))
}

/// Fails unless a rebuild gives whole results, and can put them in the place of the old ones.
pub(crate) fn check_rebuild(pipeline: &Pipeline, query: &Query, cluster: &Cluster) -> cli::Result<()> {
    let context = format!("rebuilding {}", query.name);
    if let Some(reason) = pipeline.why_results_are_not_replaceable(query)
        && was_written(cluster, &query.to).context(&context)?
    {
        return Err(Error::invalid(context, reason).hint("give it a new topic first"));
    }

    // An input needs all its messages unless it is a table whose rows come again: with the next snapshot, or because
    // the query that writes it repeats its results.
    let needs_all = |input: &&pipeline::QueryInput| {
        let graph = pipeline.graph();
        let comes_again =
            graph.has_marks(&input.topic) || graph.kind(&input.topic) == pipeline::TopicKind::Results;
        !(graph.is_table(input) && comes_again)
    };
    for topic in query.from.values().filter(needs_all).map(|input| &input.topic) {
        let partitions = cluster.topic(topic).context(&context)?.topic_partitions();
        if cluster.start_offsets(&partitions).context(&context)?.values().any(|start| *start > 0) {
            return Err(Error::invalid(context, format!("messages of {topic} have expired, so its results would be partial"))
                .hint("give it a new name and a new topic, which keeps the old results; or apply --adopt continues the old state"));
        }
    }

    Ok(())
}

/// What a job is asked to do.
#[derive(Serialize)]
#[serde(tag = "task", rename_all = "snake_case")]
pub(crate) enum Task {
    /// Compute all results again, from all input.
    Rebuild,
    /// Continue its state with the present definition.
    Adopt,
    /// Continue the checkpoint of its former name.
    Continue { checkpoint: String },
    /// Report once it has applied all input so far.
    CatchUp,
    /// Write all results again.
    Republish,
}

fn request_group(pipeline: &Pipeline, query: &Query) -> String {
    format!("{}.{}.rebuild", pipeline.name, query.name)
}

/// Leaves a request for the job with this definition, as the metadata of an offset. The job deletes that group. Returns
/// the request's ID.
pub(crate) fn request(
    pipeline: &Pipeline,
    query: &Query,
    connection: &Connection,
    task: &Task,
) -> cli::Result<u64> {
    let group = request_group(pipeline, query);
    let id = now_ms();
    let mut request = serde_json::json!(task);
    request["id"] = id.into();
    request["definition"] = pipeline_options::query_fingerprint(pipeline, query).into();

    let offsets =
        [(TopicPartition::new(&query.to, 0), CommittedOffset { offset: 0, metadata: request.to_string() })];
    Consumer::assigned(connection, Some(&group), Isolation::Committed, &BTreeMap::new())
        .and_then(|consumer| consumer.commit(&offsets.into()))
        .context(format!("writing to the group {group}"))?;
    Ok(id)
}

/// Whether a request for this definition of the query waits for its job.
pub(crate) fn has_request(pipeline: &Pipeline, query: &Query, cluster: &Cluster) -> cli::Result<bool> {
    let group = request_group(pipeline, query);
    let offsets = cluster
        .committed(&group, &[TopicPartition::new(&query.to, 0)])
        .context(format!("reading the group {group}"))?;
    let definition = pipeline_options::query_fingerprint(pipeline, query);
    Ok(offsets.values().any(|offset| offset.metadata.contains(&definition)))
}

/// Returns what the job of a Spark step has last told about itself.
pub(crate) fn report(pipeline: &Pipeline, step: &Step, cluster: &Cluster) -> cli::Result<JobReport> {
    Ok(capture_stream::spark_report(pipeline, step, cluster)?.job.unwrap_or_default())
}

/// Returns the URL of a Spark step's checkpoint, if its job or the document tells it.
pub(crate) fn checkpoint(pipeline: &Pipeline, step: &Step, cluster: &Cluster) -> cli::Result<Option<String>> {
    Ok(report(pipeline, step, cluster)?.checkpoint.or_else(|| pipeline.spark.checkpoint_of(step.name)))
}
