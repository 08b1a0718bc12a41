//! The consumer groups of a document's steps.

use cli::Error;
use pipeline::{Pipeline, SourceEngine, Step, StepKind};

use crate::query::LagQuery;

/// A step that reads topics, with the groups in which it commits.
pub(crate) struct Reader<'a> {
    pub(crate) step: Step<'a>,
    /// The groups whose offsets show how far it has read.
    pub(crate) groups: Vec<String>,
    /// The group in whose metadata a sink may count its rejects. Its offsets mean nothing.
    pub(crate) rejects_group: Option<String>,
}

impl Reader<'_> {
    /// Whether the step has offsets after any run, so that a group without them has read nothing. A sink may keep its
    /// position elsewhere, and the Spark job of a window has none before its first rows.
    pub(crate) fn always_commits(&self) -> bool {
        match self.step.kind {
            StepKind::Transform(_) | StepKind::Query(_) => true,
            StepKind::Windows(_) => !self.step.is_spark(),
            StepKind::Source(_) | StepKind::Capture(_) | StepKind::Sink(_) => false,
        }
    }
}

/// Returns the steps that read topics and the sources of `NiFi`, or only the named one.
pub(crate) fn readers<'a>(pipeline: &'a Pipeline, only_step: Option<&str>) -> Vec<Reader<'a>> {
    let mut readers = Vec::new();
    for step in pipeline.steps().into_iter().filter(|step| only_step.is_none_or(|name| name == step.name)) {
        let group = format!("{}.{}", pipeline.name, step.name);
        let mut groups = Vec::new();
        let mut rejects_group = None;
        match step.kind {
            // It has no offsets, but its group names it in the rows that it rejects.
            StepKind::Source(source) if source.engine == SourceEngine::Nifi => groups.push(group),
            StepKind::Source(_) | StepKind::Capture(_) => continue,
            StepKind::Sink(sink) => {
                rejects_group = Some(format!("{group}.rejects"));
                let result_count = pipeline.copied_results(sink).len();
                if result_count == 0 || step.inputs.len() > result_count {
                    groups.push(group);
                }
                if result_count > 0 {
                    groups.push(pipeline.results_group(sink));
                }
            }
            _ if step.is_spark() => groups.push(format!("{group}.spark")),
            _ => groups.push(group),
        }

        readers.push(Reader { step, groups, rejects_group });
    }

    readers
}

/// Returns the query for the groups of a document's steps, or of one of them.
pub(crate) fn query(pipeline: &Pipeline, only_step: Option<&str>) -> cli::Result<LagQuery> {
    if let Some(name) = only_step
        && pipeline.step(name).is_none()
    {
        let names: Vec<_> = pipeline.steps().iter().map(|step| step.name.as_str()).collect();
        return Err(Error::invalid("reading the pipeline document", format!("no step named {name}"))
            .hint(format!("there are: {}", names.join(", "))));
    }

    let mut query = LagQuery { include_newest_age: true, ..LagQuery::default() };
    for reader in readers(pipeline, only_step) {
        if matches!(reader.step.kind, StepKind::Source(_)) {
            continue;
        }

        let inputs = || reader.step.inputs.iter().map(|topic| (*topic).clone());
        for group in &reader.groups {
            if reader.always_commits() {
                query.groups.push(group.clone());
                query.step_inputs.insert(group.clone(), inputs().collect());
            } else if only_step.is_some() {
                query.groups.push(group.clone());
                query.step_inputs.insert(group.clone(), Vec::new());
            } else {
                query.optional_groups.push(group.clone());
            }
        }

        query.reporting_groups.extend(reader.rejects_group.clone());

        if only_step.is_none() && matches!(reader.step.kind, StepKind::Windows(_) | StepKind::Sink(_)) {
            query.fresh_topics.extend(inputs().filter(|topic| !is_result(pipeline, topic)));
        }
    }

    Ok(query)
}

/// Whether a topic has the results or the late rows of a step, which may rightly pause.
fn is_result(pipeline: &Pipeline, topic: &str) -> bool {
    let graph = pipeline.graph();
    let computes = |step: &Step| matches!(step.kind, StepKind::Windows(_) | StepKind::Query(_));
    let origin = graph.origin(topic);
    let keeps_late_rows = |windows| pipeline.late_topic(windows) == origin;
    graph.producers(topic).iter().any(computes) || pipeline.windows.iter().any(keeps_late_rows)
}
