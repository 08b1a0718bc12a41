//! Lets one alarm stand for the problems of many workloads.
//!
//! A problem stays in its group until it ends. A group takes single further problems only for a while, so that one that is
//! never repaired hides no later failure.

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::alarms::Origin;

use super::problem::{self, Problem};
use super::tracker::Tracker;
use super::{Notice, period};
use crate::plural;
use crate::status::zabbix::{level, plain_title};

/// The runs after its last growth for which a group takes any problem of its kind.
const OPEN_RUNS: u32 = 15;
const MAX_NAMED: usize = 60;
const MAX_POWER: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause<'a> {
    Registry(&'a str),
    /// So many at once have one cause, although it is not known.
    Unknown,
    Namespace(&'a str),
    /// They are beyond the limit of alarms.
    Overflow,
}

impl Cause<'_> {
    fn min_members(&self) -> usize {
        match self {
            Self::Registry(_) => 3,
            Self::Unknown => 21,
            Self::Namespace(_) => 4,
            Self::Overflow => 1,
        }
    }
}

pub(super) struct Group<'a> {
    pub(super) cause: Cause<'a>,
    pub(super) is_urgent: bool,
    pub(super) members: Vec<&'a Problem<'a>>,
}

fn group_id(cause: &Cause, is_urgent: bool) -> String {
    let name = match cause {
        Cause::Registry(host) => format!("registry {host}"),
        Cause::Unknown => "workloads".to_owned(),
        Cause::Namespace(name) => format!("namespace {name}"),
        Cause::Overflow => "others".to_owned(),
    };
    problem::id("group", &name, is_urgent)
}

/// The possible causes of a problem, the most telling first.
fn causes<'a>(problem: &'a Problem) -> [Option<Cause<'a>>; 3] {
    let registry =
        if let Some(Origin::Registry(host)) = problem.origin() { Some(Cause::Registry(host)) } else { None };
    [registry, problem.namespace().map(|_| Cause::Unknown), problem.namespace().map(Cause::Namespace)]
}

/// Takes the problems that belong to a group out of `problems`. The `young` ones count, since they are about to follow.
pub(super) fn form<'a>(
    problems: &mut Vec<&'a Problem<'a>>,
    young: &[&'a Problem<'a>],
    tracker: &mut Tracker,
) -> Vec<Group<'a>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    problems.retain(|problem| {
        let own = tracker.entry(&problem.id()).group.clone();
        // Its symptom may have changed since, and with it its causes.
        let cause = causes(problem)
            .into_iter()
            .flatten()
            .find(|cause| Some(group_id(cause, problem.is_urgent())) == own);
        cause.map(|cause| groups.entry((cause, problem.is_urgent())).or_default().push(*problem)).is_none()
    });
    for rank in 0..3 {
        let mut candidates: BTreeMap<_, Vec<&Problem>> = BTreeMap::new();
        for problem in problems.iter().filter(|problem| !tracker.is_raised(&problem.id())) {
            if let Some(cause) = causes(problem)[rank].take() {
                candidates.entry((cause, problem.is_urgent())).or_default().push(problem);
            }
        }
        for ((cause, is_urgent), members) in candidates {
            let (id, key) = (group_id(&cause, is_urgent), (cause.clone(), is_urgent));
            let is_coming = |problem: &&&Problem| {
                is_urgent && problem.finding.is_failing() && causes(problem)[rank].as_ref() == Some(&cause)
            };
            let is_open = groups.contains_key(&key) && tracker.entry(&id).stable_runs < OPEN_RUNS;
            if is_open || members.len() + young.iter().filter(is_coming).count() >= cause.min_members() {
                tracker.entry(&id).stable_runs = 0;
                let ids: BTreeSet<_> = members.iter().map(|member| member.id()).collect();
                ids.iter().for_each(|member| tracker.entry(member).group = Some(id.clone()));
                problems.retain(|problem| !ids.contains(&problem.id()));
                groups.entry(key).or_default().extend(members);
            }
        }
    }
    groups.into_iter().map(|((cause, is_urgent), members)| Group { cause, is_urgent, members }).collect()
}

/// Returns how many workloads are affected, and how.
pub(super) fn impact(members: &[&Problem], is_urgent: bool) -> String {
    let verb = if members.len() == 1 { "is" } else { "are" };
    format!("{} {verb} {}", plural(members.len(), "workload"), if is_urgent { "down" } else { "in trouble" })
}

/// Returns a line for each problem, up to a limit.
pub(super) fn listing(members: &[&Problem]) -> String {
    let lines: String = members
        .iter()
        .take(MAX_NAMED)
        .flat_map(|member| ["\n- ".to_owned(), plain_title(&member.title())])
        .collect();
    let rest = members.len().saturating_sub(MAX_NAMED);
    if rest == 0 { lines } else { format!("{lines}\n- and {rest} more") }
}

impl Group<'_> {
    /// Returns an ID for each power of ten that its size has reached, since a group that grows tenfold is news. The last
    /// is that of its alarm, also while it shrinks.
    pub(super) fn ids(&self, tracker: &Tracker) -> Vec<String> {
        let first = group_id(&self.cause, self.is_urgent);
        let larger = (1..=MAX_POWER).map(|power| problem::id(&first, &power.to_string(), self.is_urgent));
        let mut ids: Vec<_> = std::iter::once(first.clone()).chain(larger).collect();
        let raised = ids.iter().rposition(|id| tracker.is_raised(id)).unwrap_or_default();
        ids.truncate(raised.max(self.members.len().max(1).ilog10() as usize) + 1);
        ids
    }

    pub(super) fn notice(&self, tracker: &Tracker) -> Notice {
        let namespaces: BTreeSet<_> = self.members.iter().filter_map(|member| member.namespace()).collect();
        let impact = impact(&self.members, self.is_urgent);
        let (check, object, title) = match self.cause {
            Cause::Registry(host) => {
                ("registry", host, format!("{impact}: images cannot be pulled from {host}"))
            }
            Cause::Unknown => {
                ("workloads", "", format!("{impact}, in {}", plural(namespaces.len(), "namespace")))
            }
            Cause::Namespace(name) => ("workloads", name, format!("{impact} in the namespace {name}")),
            Cause::Overflow => (
                "more-problems",
                "",
                format!("{} beyond the limit of alarms", plural(self.members.len(), "more problem")),
            ),
        };
        let runs = self.members.iter().filter_map(|member| member.runs()).min().unwrap_or(1);
        Notice {
            id: self.ids(tracker).pop().unwrap_or_default(),
            text: format!(
                "{}: {check}: {title}{}\nnext: bareplane status platform.yaml",
                level(self.is_urgent),
                listing(&self.members)
            ),
            title,
            area: self.members.first().map_or("rollouts", |member| member.area),
            check: check.to_owned(),
            object: object.to_owned(),
            namespace: namespaces
                .first()
                .filter(|_| namespaces.len() == 1)
                .map_or_default(|name| (*name).to_owned()),
            is_urgent: self.is_urgent,
            delay: period(runs),
        }
    }
}
