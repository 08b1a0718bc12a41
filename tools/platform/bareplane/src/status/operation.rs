//! Tells planned work from an operation that is stuck.

use std::time::Duration;

use records::Status;

use super::Survey;
use super::facts::OperationState;
use super::probes::Probe;
use super::report::{Report, coarse};

/// node-roll's longest default time limit is half an hour.
const MAX_TIME_WITHOUT_PROGRESS: Duration = Duration::from_mins(45);

pub(super) enum Operation {
    None,
    /// A flow or a roll is running, and has these hosts out of service.
    Running(Vec<String>),
    Stuck(String),
}

impl Operation {
    /// Workers have neither the locks nor the journal.
    pub(super) fn seen_by(survey: &Survey, host: &str) -> Self {
        let OperationState { is_locked, roll } =
            survey.probes.get(host, "operation").records("operation").pop().unwrap_or_default();
        let roll = roll.filter(|roll| !roll.is_finished);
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

/// Reports an operation that is stuck. Returns the words that end the area's summary while one is running.
pub(super) fn judge(survey: &Survey, report: &mut Report) -> String {
    let observer = survey.cluster_result("operation", Probe::has_result, report);
    match observer.map_or(Operation::None, |(host, _)| Operation::seen_by(survey, host)) {
        Operation::None => String::new(),
        Operation::Running(hosts) if hosts.is_empty() => "; an operation is running".to_owned(),
        Operation::Running(hosts) => format!("; a roll is running, at {}", crate::abridged(&hosts)),
        Operation::Stuck(why) => {
            let next = survey.args.remote.flow_line("node-roll status");
            report.add(Status::Fail, "stuck-operation", &survey.platform.cluster.name, why, &next);
            String::new()
        }
    }
}
