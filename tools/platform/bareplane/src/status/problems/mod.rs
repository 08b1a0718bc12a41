//! Turns reports into the values of the template `Bareplane platform`: one alarm for each cause that lasts.
//!
//! Each run lists the IDs of all that is wrong, and sends a value for each alarm that is due. Zabbix opens a problem with
//! that value, and closes it when two lists in a row lack its ID although its area was checked. The IDs follow from the
//! findings alone, so any control plane can continue for another; it only counts the runs of new problems again.

mod groups;
mod problem;
#[cfg(test)]
mod tests;
mod tracker;

use std::collections::BTreeSet;

use cluster_records::alarms::{COMPONENT, Effects, NODE_READY, Origin};
use serde_json::{Value, json};

use self::groups::{Cause, Group};
use self::problem::Problem;
pub(super) use self::tracker::Tracker;
use super::operation::Operation;
use super::render::worst_first;
use super::report::Report;
use super::zabbix::{self, Notice, ProblemItems};

pub(super) const LIST_KEY: &str = "bareplane.open";
/// Zabbix cuts a text at 65,535 bytes. The open alarms come first, and then the worst problems.
const MAX_LISTED: usize = 4000;
const MAX_RAISED: usize = 50;

/// What decides, beside the findings, whether a person is called.
pub(super) struct Situation<'a> {
    pub(super) operation: &'a Operation,
    pub(super) is_working_time: bool,
}

fn period(runs: u8) -> (u8, &'static str) {
    match runs {
        ..=2 => (runs, "150s"),
        3 => (runs, "4m"),
        _ => (runs, "15m"),
    }
}

/// `stranded` are the workloads that a node has taken with it.
fn notice(problem: &Problem, stranded: &[&Problem]) -> Notice {
    let is_own = |workload: &&&Problem| {
        problem.rule == NODE_READY && workload.origin() == Some(Origin::DeadNode(&problem.object))
    };
    let down: Vec<_> =
        stranded.iter().filter(is_own).copied().filter(|workload| workload.finding.is_failing()).collect();
    let impact = if down.is_empty() { String::new() } else { format!("{}: ", groups::impact(&down, true)) };
    Notice {
        id: problem.id(),
        title: impact + &problem.title(),
        text: problem.text() + &groups::listing(&down),
        area: problem.rule.area.unwrap_or(problem.area),
        check: problem.finding.check.clone(),
        object: problem.object.clone(),
        namespace: problem.namespace().unwrap_or_default().to_owned(),
        is_urgent: problem.is_urgent(),
        delay: period(problem.runs().unwrap_or(1)),
    }
}

/// Returns one problem for each identity: the sites first, and then the worst.
fn collect(reports: &[Report]) -> Vec<Problem<'_>> {
    let findings = reports.iter().flat_map(|report| {
        let notes =
            report.notes.iter().filter(|note| cluster_records::alarms::Alarm::of(&note.check).is_recurring);
        worst_first([report]).into_iter().chain(notes).map(|finding| Problem::new(report.area, finding))
    });
    let mut problems: Vec<_> = findings
        .filter(|problem| problem.runs().is_some() && (!problem.is_young() || problem.namespace().is_some()))
        .collect();
    problems.sort_by_key(|problem| {
        (problem.is_young(), !problem.is_urgent(), problem.area != "urls", problem.namespace().is_some())
    });
    let mut identities = BTreeSet::new();
    problems.retain(|problem| identities.insert(problem.id_at(false)));
    problems
}

/// Returns the alarms that are due, and the IDs of the groups that are not yet.
fn decide(problems: &[Problem], situation: &Situation, tracker: &mut Tracker) -> (Vec<Notice>, Vec<String>) {
    let causes: Vec<_> = problems
        .iter()
        .filter(|problem| problem.rule.effects != Effects::Nothing || problem.namespace().is_none())
        .collect();
    let is_stranded = |problem: &&Problem| {
        causes
            .iter()
            .any(|node| node.rule == NODE_READY && problem.origin() == Some(Origin::DeadNode(&node.object)))
    };
    let (stranded, others): (Vec<_>, Vec<_>) = problems.iter().partition(is_stranded);
    let is_explained = |problem: &Problem| {
        problem.is_planned(situation.operation) || causes.iter().any(|cause| problem.is_effect_of(cause))
    };
    let is_held_critical = |problem: &Problem| {
        problem.rule.is_recurring && !problem.is_urgent() && tracker.is_raised(&problem.id_at(true))
    };
    let (young, mut single): (Vec<_>, Vec<_>) = others
        .into_iter()
        .filter(|problem| !is_explained(problem) && !is_held_critical(problem))
        .partition(|problem| problem.is_young());
    single.iter().for_each(|problem| {
        let entry = tracker.entry(&problem.id());
        entry.see();
        problem.rule.area.unwrap_or(problem.area).clone_into(&mut entry.area);
        entry.kubelet =
            if let Some(Origin::Kubelet(node)) = problem.origin() { Some(node.to_owned()) } else { None };
    });
    let mut groups = groups::form(&mut single, &young, tracker);
    // The open ones keep their places, except that a failure goes before any warning.
    single.sort_by_key(|problem| {
        (!problem.is_urgent(), problem.namespace().is_some() && !tracker.is_raised(&problem.id()))
    });
    let overflow = single.split_off(single.len().min(MAX_RAISED));
    for is_urgent in [true, false] {
        let members: Vec<_> =
            overflow.iter().filter(|problem| problem.is_urgent() == is_urgent).copied().collect();
        groups.extend((!members.is_empty()).then_some(Group { cause: Cause::Overflow, is_urgent, members }));
    }
    let of_groups: Vec<_> = groups.iter().map(|group| group.notice(tracker)).collect();
    let group_ids = groups.iter().flat_map(|group| group.ids(tracker)).collect();
    let mut notices: Vec<_> =
        single.iter().map(|problem| notice(problem, &stranded)).chain(of_groups).collect();
    let is_kept = tracker.is_kept;
    notices.retain_mut(|notice| {
        let entry = tracker.entry(&notice.id);
        entry.see();
        notice.area.clone_into(&mut entry.area);
        let is_due = entry.is_raised
            || (!is_kept || entry.has_lasted(notice.delay.0))
                && (notice.is_urgent || situation.is_working_time);
        if is_due && is_kept {
            entry.raise();
            notice.delay = period(1);
        }
        is_due
    });
    (notices, group_ids)
}

/// Returns the discovery, the list and the alarms' values for a Zabbix host.
pub(super) fn values(
    host: &str,
    reports: &[Report],
    situation: &Situation,
    tracker: &mut Tracker,
) -> Vec<Value> {
    tracker.begin_run();
    let problems = collect(reports);
    let (notices, mut present) = decide(&problems, situation, tracker);
    for problem in &problems {
        // A warning does not end by getting worse, nor a failure by looking like a new start.
        let is_still_urgent = problem.is_urgent()
            || problem.rule.is_recurring
            || problem.is_young() && problem.finding.is_failing();
        present
            .extend(is_still_urgent.then(|| problem.id_at(true)).into_iter().chain([problem.id_at(false)]));
    }
    let is_unchecked =
        |report: &&Report| report.findings.iter().any(|finding| finding.check.ends_with("-not-checked"));
    let unchecked_areas: BTreeSet<_> =
        reports.iter().filter(is_unchecked).map(|report| report.area).collect();
    let is_silent = |problem: &&Problem| {
        problem.rule == NODE_READY
            || problem.rule == COMPONENT && problem.finding.target.starts_with("kubelet ")
    };
    let silent_kubelets: BTreeSet<_> =
        problems.iter().filter(is_silent).map(|problem| &problem.object).collect();
    let is_present: BTreeSet<_> = present.iter().collect();
    tracker.entries.retain(|id, entry| {
        let is_unread = unchecked_areas.contains(&*entry.area)
            || entry.kubelet.as_ref().is_some_and(|node| silent_kubelets.contains(node));
        is_present.contains(id) || is_unread && entry.is_raised || entry.miss()
    });
    let mut list: BTreeSet<_> = unchecked_areas.iter().map(|area| format!("unchecked={area}")).collect();
    let open = tracker.entries.iter().filter(|(_, entry)| entry.is_raised).map(|(id, _)| id);
    list.extend(open.chain(&present).take(MAX_LISTED).cloned());
    let items = ProblemItems::OF_PLATFORM;
    let values = notices.iter().map(|notice| items.value(host, &notice.id, &notice.text));
    [items.discovery(host, &notices), zabbix::value(host, LIST_KEY, &json!(list).to_string())]
        .into_iter()
        .chain(values)
        .collect()
}
