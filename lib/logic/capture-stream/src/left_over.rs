//! Finds what the captures and sources that the document no longer has may have left in their databases.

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

/// Returns a finding for each state topic of the pipeline that has a slot, and no step.
///
/// # Errors
/// Fails if the brokers are unavailable.
pub fn find_left_over_slots(pipeline: &Pipeline, connection: &Connection) -> fault::Result<Vec<Finding>> {
    let context = "listing the topics";
    let topics = connection.cluster().context(context)?.topics().context(context)?;
    let prefix = format!("{}.", pipeline.name);

    let mut findings = Vec::new();
    for topic in topics {
        let Some(step) = topic.name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(".state")) else {
            continue;
        };
        let is_source = pipeline.sources.iter().any(|source| source.name == step);
        if is_source || pipeline.capture(step).is_some() || pipeline.topics.contains_key(&topic.name) {
            continue;
        }

        let former = Capture { name: step.to_owned(), ..Capture::default() };
        let state = Stream::new(pipeline, &former, connection.clone())?.read_state()?;
        let Some(slot) = slot_name(&state) else { continue };

        let current = format!("the document no longer has the step {step}, which has read the slot {slot}");
        let fix = format!(
            "give the step its name back; or SELECT pg_drop_replication_slot('{slot}'), and then delete the topic {}",
            topic.name
        );
        findings.push(Finding { fix: Some(fix), ..SLOT.finding(step, Status::Fail).with_current(current) });
    }
    Ok(findings)
}

/// The position in a slot names it as `SERVER/DATABASE/SLOT`. Only for a slot is the retained log measured.
fn slot_name(state: &State) -> Option<&str> {
    state.source.retained_bytes?;
    state.source.log.as_ref()?.file.as_ref()?.rsplit('/').next()
}
