//! The states of captures and sources whose names the document no longer has.
//!
//! A capture is known by its `prefix`, and a source by its table and its topic. So a step with a new name continues
//! such a state. The others are left over.

use fault::Context;
use kafka::Connection;
use pipeline::{Capture, Pipeline};
use records::{Finding, Rule, Severity, Status};

use crate::{State, Stream};

const SLOT: Rule = Rule::new(
    "db-capture",
    "slot-left-over",
    Severity::High,
    "a slot that nothing reads keeps the database's log",
);

/// The state of a name that the document no longer has.
pub struct FormerStep {
    /// That name.
    pub name: String,
    /// Its state.
    pub state: State,
}

impl FormerStep {
    /// Returns its slot as `SERVER/DATABASE/SLOT`, if it has one. Only for a slot is the retained log measured.
    pub fn slot(&self) -> Option<&str> {
        self.state.source.retained_bytes?;
        self.state.source.log.as_ref()?.file.as_deref()
    }

    fn is_continued_by(&self, pipeline: &Pipeline, capture: &Capture) -> bool {
        let was_source = self.state.checkpoint.is_some();
        let Some(source) = pipeline.sources.iter().find(|source| source.name == capture.name) else {
            let prefix = capture.prefix.as_deref().unwrap_or_default();
            let mut tables = self.state.tables.iter();
            return !was_source
                && tables.any(|(name, table)| {
                    table.topic == format!("{prefix}{name}") && capture.may_include(name)
                });
        };

        let has_same_topic =
            self.state.tables.get(&source.table).is_some_and(|table| table.topic == source.to);
        was_source && has_same_topic && pipeline.graph().writers(&source.to).len() == 1
    }
}

impl Stream<'_> {
    /// Returns the name of the most recent state that this capture continues; `None` if it has a state topic of its
    /// own.
    pub(crate) fn find_former_name(&self) -> fault::Result<Option<String>> {
        let topic = self.state_topic();
        match self.cluster.topic(&topic) {
            Err(kafka::Error::NoSuchTopic(_)) => {}
            found => return found.map(|_| None).context(format!("reading topic {topic}")),
        }

        let mut steps = former_steps(self.pipeline, &self.connection)?;
        steps.retain(|step| step.is_continued_by(self.pipeline, self.capture));
        Ok(steps.into_iter().max_by_key(|step| step.state.source.heartbeat.at_ms).map(|step| step.name))
    }
}

fn former_steps(pipeline: &Pipeline, connection: &Connection) -> fault::Result<Vec<FormerStep>> {
    let context = "listing the topics";
    let topics = connection.cluster().context(context)?.topics().context(context)?;
    let prefix = format!("{}.", pipeline.name);

    let mut steps = Vec::new();
    for topic in topics {
        let Some(name) = topic.name.strip_circumfix(&prefix, ".state") else {
            continue;
        };
        let is_source = pipeline.sources.iter().any(|source| source.name == name);
        if is_source || pipeline.capture(name).is_some() || pipeline.topics.contains_key(&topic.name) {
            continue;
        }

        let former = Capture { name: name.to_owned(), ..Capture::default() };
        let state = Stream::by_own_name(pipeline, &former, connection.clone())?.read_state()?;

        // Another program's topic may have such a name.
        if state.source.heartbeat.at_ms > 0 || state.source.log.is_some() || !state.failures.is_empty() {
            steps.push(FormerStep { name: former.name, state });
        }
    }

    Ok(steps)
}

/// Returns the states that no step of the document continues.
///
/// # Errors
/// Fails if the brokers are unavailable.
pub fn left_over_steps(pipeline: &Pipeline, connection: &Connection) -> fault::Result<Vec<FormerStep>> {
    let mut steps = former_steps(pipeline, connection)?;
    for capture in pipeline.all_captures() {
        if steps.iter().any(|step| step.is_continued_by(pipeline, &capture)) {
            let stream = Stream::new(pipeline, &capture, connection.clone())?;
            steps.retain(|step| step.name != stream.first_name);
        }
    }
    Ok(steps)
}

/// Returns the command that removes a leftover. `document` is the pipeline's path.
pub fn remove_command(target: &str, document: &str) -> String {
    let [target, document] = [target, document].map(values::quoting::shell_word);
    format!("kafka-topics apply --pipeline {document} --remove {target}")
}

/// Returns a finding for each slot that no step of the document reads. `document` is the pipeline's path.
///
/// # Errors
/// Fails if the brokers are unavailable.
pub fn find_left_over_slots(
    pipeline: &Pipeline,
    connection: &Connection,
    document: &str,
) -> fault::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for step in left_over_steps(pipeline, connection)? {
        let Some(slot) = step.slot().and_then(|identity| identity.rsplit('/').next()) else { continue };

        let mut finding = SLOT.finding(&step.name, Status::Fail);
        finding.current(format!(
            "the document no longer has the step {}, which has read the slot {slot}",
            step.name
        ));
        finding.fix(format!("restore the step; or: {}", remove_command(&step.name, document)));
        findings.push(finding);
    }

    Ok(findings)
}
