//! Tells planned work from an operation that is stuck.

use std::collections::BTreeMap;
use std::time::Duration;

use records::Status;
use serde::Deserialize;
use serde_json::Value;

use super::Survey;
use super::probes::Probe;
use super::report::{Report, coarse};

/// node-roll's longest default time limit is half an hour.
const MAX_TIME_WITHOUT_PROGRESS: Duration = Duration::from_mins(45);
/// The probe's line for a lock that is held.
const LOCK_LINE: &str = "running";

/// The fields of node-roll's journal that are used here.
#[derive(Deserialize)]
pub(super) struct Journal {
    name: String,
    is_finished: bool,
    active: BTreeMap<String, Value>,
}

impl Journal {
    /// Returns the journal of the last roll, if there was one.
    pub(super) fn read(probe: &Probe) -> Result<Option<Self>, String> {
        let text: String = probe.lines.iter().map(String::as_str).filter(|line| *line != LOCK_LINE).collect();
        if text.is_empty() {
            return Ok(None);
        }
        serde_json::from_str(&text)
            .map_err(|error| format!("the journal of node-roll cannot be read: {error}"))
    }
}

pub(super) enum Operation {
    None,
    /// A flow or a roll is running, and has these hosts out of service.
    Running(Vec<String>),
    Stuck(String),
}

impl Operation {
    /// Workers have neither the locks nor the journal.
    pub(super) fn seen_by(survey: &Survey, host: &str) -> Self {
        let probe = survey.probes.get(host, "operation");
        let is_locked = probe.lines.iter().any(|line| line == LOCK_LINE);
        let roll = Journal::read(probe).unwrap_or_default().filter(|journal| !journal.is_finished);
        let hosts: Vec<_> = roll.iter().flat_map(|roll| roll.active.keys().cloned()).collect();
        let place = if hosts.is_empty() { String::new() } else { format!(" at {}", crate::abridged(&hosts)) };
        let idle_time = survey.age(host, "progress").unwrap_or_default();
        match roll {
            None if !is_locked => Self::None,
            Some(roll) if !is_locked => Self::Stuck(format!("the roll `{}` has stopped{place}", roll.name)),
            _ if idle_time > MAX_TIME_WITHOUT_PROGRESS => {
                Self::Stuck(format!("an operation has been waiting{place} for {}", coarse(idle_time)))
            }
            _ => Self::Running(hosts),
        }
    }
}

pub(super) fn judge(survey: &Survey, report: &mut Report) {
    let observer = survey.cluster_result("operation", Probe::has_result, report);
    if let Some(Operation::Stuck(why)) = observer.map(|(host, _)| Operation::seen_by(survey, host)) {
        report.add(
            Status::Fail,
            "stuck-operation",
            &survey.platform.cluster.name,
            why,
            &survey.args.remote.flow_line("node-roll status"),
        );
    }
}
