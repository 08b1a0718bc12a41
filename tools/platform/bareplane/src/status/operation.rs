//! Tells planned work from an operation that is stuck.

use std::collections::BTreeMap;
use std::time::Duration;

use records::Status;
use serde::Deserialize;
use serde_json::Value;

use super::Survey;
use super::report::{Report, coarse};

/// node-roll's longest default time limit is half an hour.
const MAX_TIME_WITHOUT_PROGRESS: Duration = Duration::from_mins(45);

/// The fields of node-roll's journal that are used here.
#[derive(Deserialize)]
struct Journal {
    name: String,
    is_finished: bool,
    active: BTreeMap<String, Value>,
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
        let lines = survey.probes.get(host, "operation").lines.iter().map(String::as_str);
        let (locks, journal): (Vec<_>, Vec<_>) = lines.partition(|line| *line == "running");
        let roll =
            serde_json::from_str::<Journal>(&journal.concat()).ok().filter(|journal| !journal.is_finished);
        let hosts: Vec<_> = roll.iter().flat_map(|roll| roll.active.keys().cloned()).collect();
        let place = if hosts.is_empty() { String::new() } else { format!(" at {}", crate::abridged(&hosts)) };
        let idle_time = survey.age(host, "progress").unwrap_or_default();
        match roll {
            None if locks.is_empty() => Self::None,
            Some(roll) if locks.is_empty() => {
                Self::Stuck(format!("the roll `{}` has stopped{place}", roll.name))
            }
            _ if idle_time > MAX_TIME_WITHOUT_PROGRESS => {
                Self::Stuck(format!("an operation has been waiting{place} for {}", coarse(idle_time)))
            }
            _ => Self::Running(hosts),
        }
    }
}

pub(super) fn judge(survey: &Survey, report: &mut Report) {
    let observer = survey.observations("operation").into_iter().find(|(_, probe)| probe.has_result());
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
