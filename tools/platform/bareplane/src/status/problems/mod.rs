//! Turns reports into the values of the template `Bareplane platform`: one alarm for each cause that lasts.
//!
//! Each run lists the IDs of all that is wrong, and sends a value for each alarm that is due. Zabbix opens a problem with
//! that value, and closes it when two lists in a row lack its ID although its area was checked. The IDs follow from the
//! findings alone, so any control plane can continue for another; it only counts the runs of new problems again.

mod groups;
mod problem;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::alarms::{Effects, Origin};
use serde_json::{Value, json};

use self::problem::Problem;
use super::operation::Operation;
use super::render::worst_first;
use super::report::Report;
use super::tracker::{Hold, Tracker};
use super::zabbix::{self, Notice, ProblemItems};

pub(super) const LIST_KEY: &str = "bareplane.open";
/// Zabbix cuts a text at 65,535 bytes. The open alarms come first, and then the worst problems.
const MAX_LISTED: usize = 4000;

/// The side that counts the runs for which a problem has lasted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Counter {
    Host,
    /// The host has no state of an earlier run, or cannot save one, and Zabbix may have the problems open already.
    Zabbix,
    /// The host may have been cut off during its checks, so this run raises nothing.
    Neither,
}

/// What decides, beside the findings, whether a person is called.
pub(super) struct Situation<'a> {
    pub(super) counter: Counter,
    pub(super) operation: &'a Operation,
    pub(super) is_working_time: bool,
}

/// Returns the number of runs that must see a problem, with the period in which Zabbix counts them.
fn period(runs: u8) -> (u8, &'static str) {
    match runs {
        ..=2 => (runs, "150s"),
        3 => (runs, "4m"),
        _ => (runs, "15m"),
    }
}

/// `stranded` are the workloads that a node has taken with it.
fn notice(problem: &Problem, stranded: &[&Problem]) -> Notice {
    let is_down_with_it =
        |workload: &&Problem| workload.is_stranded_on(problem) && workload.finding.is_failing();
    let down: Vec<_> = stranded.iter().copied().filter(is_down_with_it).collect();
    let impact = if down.is_empty() { String::new() } else { format!("{}: ", groups::impact(&down, true)) };

    Notice {
        id: problem.id(),
        title: impact + &problem.title(),
        text: problem.text() + &groups::listing(&down),
        area: problem.rule.area.unwrap_or(problem.area).to_owned(),
        check: problem.finding.check.clone(),
        object: problem.object(),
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

    // A workload's own finding may rank before that of its worst pod, which has the kind.
    // `id_at(false)` serves as the identity here, since it is the same for a warning and a failure.
    let mut kinds = BTreeMap::new();
    for problem in problems.iter().filter(|problem| !problem.is_count_of_pods()) {
        kinds.entry(problem.id_at(false)).or_insert_with(|| problem.kind.clone());
    }

    let mut identities = BTreeSet::new();
    problems.retain(|problem| identities.insert(problem.id_at(false)));
    for problem in &mut problems {
        if let Some(kind) = kinds.remove(&problem.id_at(false)) {
            problem.kind = kind;
        }
    }
    problems
}

/// The problems that are neither planned nor explained by another, by their part in an alarm.
#[derive(Default)]
struct Candidates<'a> {
    /// Those that raise an alarm once they have lasted.
    own: Vec<&'a Problem<'a>>,
    /// Those that may still be an ordinary start.
    young: Vec<&'a Problem<'a>>,
    /// The workloads that the alarm of their node names.
    stranded: Vec<&'a Problem<'a>>,
}

fn select<'a>(problems: &'a [Problem<'a>], operation: &Operation, tracker: &Tracker) -> Candidates<'a> {
    let may_explain =
        |problem: &&Problem| problem.rule.effects != Effects::Nothing || problem.namespace().is_none();
    let causes: Vec<_> = problems.iter().filter(may_explain).collect();

    let mut candidates = Candidates::default();
    for problem in problems {
        if causes.iter().any(|node| problem.is_stranded_on(node)) {
            candidates.stranded.push(problem);
            continue;
        }

        let is_explained =
            problem.is_planned(operation) || causes.iter().any(|cause| problem.is_effect_of(cause));
        let is_held_critical =
            problem.rule.is_recurring && !problem.is_urgent() && tracker.is_raised(&problem.id_at(true));
        if is_explained || is_held_critical {
            continue;
        }

        if problem.is_young() {
            candidates.young.push(problem);
        } else {
            candidates.own.push(problem);
        }
    }

    candidates
}

/// Records a sighting of each problem, with what must be read before it can end.
fn count(problems: &[&Problem], tracker: &mut Tracker) {
    for problem in problems {
        let entry = tracker.entry(&problem.id());
        entry.see();
        problem.rule.area.unwrap_or(problem.area).clone_into(&mut entry.area);
        entry.kubelet = match problem.origin() {
            Some(Origin::Kubelet(node)) => Some(node.to_owned()),
            _ => None,
        };
    }
}

/// Returns the alarms that are open or due.
fn raise(notices: Vec<Notice>, situation: &Situation, tracker: &mut Tracker) -> Vec<Notice> {
    let mut raised = Vec::new();
    for mut notice in notices {
        let entry = tracker.entry(&notice.id);
        entry.see();
        entry.area.clone_from(&notice.area);

        let has_lasted = match situation.counter {
            Counter::Host => entry.has_lasted(notice.delay.0),
            Counter::Zabbix => true,
            Counter::Neither => false,
        };
        let is_due = has_lasted && (notice.is_urgent || situation.is_working_time);
        if !is_due && !entry.is_raised {
            continue;
        }

        // This host has counted the runs, so Zabbix opens the problem with the first value.
        if situation.counter != Counter::Zabbix {
            entry.raise();
            notice.delay = period(1);
        }
        raised.push(notice);
    }

    raised
}

/// Returns the alarms that are due, and the IDs of all groups.
fn decide(problems: &[Problem], situation: &Situation, tracker: &mut Tracker) -> (Vec<Notice>, Vec<String>) {
    let Candidates { mut own, young, stranded } = select(problems, situation.operation, tracker);
    count(&own, tracker);

    let mut groups = groups::form(&mut own, &young, tracker);
    groups.extend(groups::form_overflow(&mut own, tracker));
    let group_ids = groups.iter().flat_map(|group| group.ids(tracker)).collect();

    let mut notices: Vec<_> = own.iter().map(|problem| notice(problem, &stranded)).collect();
    notices.extend(groups.iter().map(|group| group.notice(tracker)));
    (raise(notices, situation, tracker), group_ids)
}

/// Returns the IDs that a problem keeps open. A warning does not end by getting worse, nor a failure by looking like a new
/// start.
fn open_ids(problem: &Problem) -> Vec<String> {
    let is_still_urgent = problem.is_urgent()
        || problem.rule.is_recurring
        || problem.is_young() && problem.finding.is_failing();
    if is_still_urgent { vec![problem.id_at(true), problem.id_at(false)] } else { vec![problem.id_at(false)] }
}

fn unchecked_areas(reports: &[Report]) -> BTreeSet<&'static str> {
    let is_unchecked =
        |report: &&Report| report.findings.iter().any(|finding| finding.check.ends_with("-not-checked"));
    reports.iter().filter(is_unchecked).map(|report| report.area).collect()
}

/// Counts one run, and returns what it has to send.
pub(super) fn evaluate(reports: &[Report], situation: &Situation, tracker: &mut Tracker) -> Alarms {
    tracker.begin_run();
    let problems = collect(reports);
    let (notices, mut present) = decide(&problems, situation, tracker);
    present.extend(problems.iter().flat_map(open_ids));

    let unchecked_areas = unchecked_areas(reports);
    let silent_kubelets: BTreeSet<_> = problems.iter().filter_map(Problem::silent_kubelet).collect();
    let present_ids: BTreeSet<_> = present.iter().map(String::as_str).collect();
    tracker.end_run(Hold::SomeRuns, |id, entry| {
        let is_unread = unchecked_areas.contains(&*entry.area)
            || entry.kubelet.as_deref().is_some_and(|node| silent_kubelets.contains(node));
        present_ids.contains(id) || is_unread && entry.is_raised
    });

    let mut list: BTreeSet<_> = unchecked_areas.iter().map(|area| format!("unchecked={area}")).collect();
    let ids = tracker.raised().chain(present.iter().map(String::as_str));
    list.extend(ids.take(MAX_LISTED).map(str::to_owned));
    Alarms { notices, list }
}

/// What one run sends to a Zabbix host.
pub(super) struct Alarms {
    /// The alarms that are open or due.
    pub(super) notices: Vec<Notice>,
    /// The IDs of all that is wrong, and the areas that could not be checked.
    list: BTreeSet<String>,
}

impl Alarms {
    pub(super) fn is_listed(&self, id: &str) -> bool {
        self.list.contains(id)
    }

    /// Adds an alarm whose runs were counted earlier, unless this run has it too.
    pub(super) fn add(&mut self, notice: Notice) {
        if self.notices.iter().all(|own| own.id != notice.id) {
            self.list.insert(notice.id.clone());
            self.notices.push(Notice { delay: period(1), ..notice });
        }
    }

    /// Returns the discovery, the list and the alarms' values.
    pub(super) fn values(&self, host: &str) -> Vec<Value> {
        let items = ProblemItems::OF_PLATFORM;
        let list = zabbix::value(host, LIST_KEY, &json!(self.list).to_string());
        let values = self.notices.iter().map(|notice| items.value(host, &notice.id, &notice.text));
        [items.discovery(host, &self.notices), list].into_iter().chain(values).collect()
    }
}
