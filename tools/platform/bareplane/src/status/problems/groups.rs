//! Lets one alarm stand for the problems of many workloads.
//!
//! A group has problems of one kind, so that it hides no other. A problem stays in its group until it ends. A group
//! takes single further problems only for a while, so that one that is never repaired hides no later failure.

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::alarms::Origin;

use super::problem::{self, Problem};
use super::{Notice, period};
use crate::plural;
use crate::status::tracker::Tracker;
use crate::status::zabbix::{level, plain_title};

/// The runs after its last growth for which a group takes any problem of its kind.
const OPEN_RUNS: u32 = 15;
const MAX_RAISED: usize = 50;
const MAX_NAMED: usize = 60;
/// A group raises a new alarm at 10, 100 and 1000 members.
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

/// All that the members of a group have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key<'a> {
    pub(super) cause: Cause<'a>,
    /// `None` for an overflow, for a registry, which is a kind already, and for a group that an earlier release has formed.
    pub(super) kind: Option<String>,
    pub(super) is_urgent: bool,
}

impl<'a> Key<'a> {
    fn for_new_member(problem: &Problem, cause: Cause<'a>) -> Self {
        let kind = if matches!(cause, Cause::Registry(_)) { None } else { Some(problem.kind.clone()) };
        Self { cause, kind, is_urgent: problem.is_urgent() }
    }

    fn id(&self) -> String {
        let name = match self.cause {
            Cause::Registry(host) => format!("registry {host}"),
            Cause::Unknown => "workloads".to_owned(),
            Cause::Namespace(name) => format!("namespace {name}"),
            Cause::Overflow => "others".to_owned(),
        };
        let kind = self.kind.as_ref().map_or_default(|kind| format!(" {kind}"));
        problem::id("group", &format!("{name}{kind}"), self.is_urgent)
    }
}

pub(super) struct Group<'a> {
    pub(super) key: Key<'a>,
    pub(super) members: Vec<&'a Problem<'a>>,
}

/// The possible causes of a problem, the most telling first.
fn causes<'a>(problem: &Problem<'a>) -> [Option<Cause<'a>>; 3] {
    let registry =
        if let Some(Origin::Registry(host)) = problem.origin() { Some(Cause::Registry(host)) } else { None };
    [registry, problem.namespace().map(|_| Cause::Unknown), problem.namespace().map(Cause::Namespace)]
}

/// Returns the group that a problem has joined in an earlier run. Its symptom may have changed since.
fn earlier_group<'a>(problem: &Problem<'a>, tracker: &mut Tracker) -> Option<Key<'a>> {
    let entry = tracker.entry(&problem.id());
    let id = entry.group.as_ref()?;

    let key = |cause| Key { cause, kind: entry.group_kind.clone(), is_urgent: problem.is_urgent() };
    causes(problem).into_iter().flatten().map(key).find(|key| key.id() == *id)
}

/// Counts the failures that are too young for an alarm, and would then join this group.
fn count_coming(key: &Key, young: &[&Problem]) -> usize {
    let is_coming = |problem: &&&Problem| {
        let has_cause = causes(problem).iter().flatten().any(|cause| *cause == key.cause);
        has_cause
            && problem.finding.is_failing()
            && key.kind.as_ref().is_none_or(|kind| *kind == problem.kind)
    };
    if key.is_urgent { young.iter().filter(is_coming).count() } else { 0 }
}

/// Takes the problems that belong to a group out of `problems`. The `young` ones count, since they are about to follow.
pub(super) fn form<'a>(
    problems: &mut Vec<&'a Problem<'a>>,
    young: &[&'a Problem<'a>],
    tracker: &mut Tracker,
) -> Vec<Group<'a>> {
    let mut groups: BTreeMap<Key, Vec<&Problem>> = BTreeMap::new();
    for problem in std::mem::take(problems) {
        match earlier_group(problem, tracker) {
            Some(key) => groups.entry(key).or_default().push(problem),
            None => problems.push(problem),
        }
    }

    // One round for each of the three `causes`, so that a problem joins the most telling group that it can.
    for rank in 0..3 {
        let mut candidates: BTreeMap<Key, Vec<&Problem>> = BTreeMap::new();
        for problem in problems.iter().filter(|problem| !tracker.is_raised(&problem.id())) {
            if let Some(cause) = causes(problem)[rank].take() {
                candidates.entry(Key::for_new_member(problem, cause)).or_default().push(problem);
            }
        }

        for (key, members) in candidates {
            let id = key.id();
            let is_open = groups.contains_key(&key) && tracker.entry(&id).stable_runs < OPEN_RUNS;
            if !is_open && members.len() + count_coming(&key, young) < key.cause.min_members() {
                continue;
            }

            tracker.entry(&id).stable_runs = 0;
            let member_ids: BTreeSet<_> = members.iter().map(|member| member.id()).collect();
            for member_id in &member_ids {
                let entry = tracker.entry(member_id);
                entry.group = Some(id.clone());
                entry.group_kind.clone_from(&key.kind);
            }

            problems.retain(|problem| !member_ids.contains(&problem.id()));
            groups.entry(key).or_default().extend(members);
        }
    }

    groups.into_iter().map(|(key, members)| Group { key, members }).collect()
}

/// Takes the problems beyond the limit of alarms out of `problems`. The first of each kind stays, whatever the limit.
pub(super) fn form_overflow<'a>(problems: &mut Vec<&'a Problem<'a>>, tracker: &Tracker) -> Vec<Group<'a>> {
    // The open ones keep their places, except that a failure goes before any warning.
    problems.sort_by_key(|problem| {
        (!problem.is_urgent(), problem.namespace().is_some() && !tracker.is_raised(&problem.id()))
    });

    let mut kinds = BTreeSet::new();
    let mut groups: BTreeMap<Key, Vec<&Problem>> = BTreeMap::new();
    for (position, problem) in std::mem::take(problems).into_iter().enumerate() {
        let is_urgent = problem.is_urgent();
        let is_first_of_kind = kinds.insert((&problem.kind, is_urgent));
        if position < MAX_RAISED || is_first_of_kind {
            problems.push(problem);
        } else {
            groups.entry(Key { cause: Cause::Overflow, kind: None, is_urgent }).or_default().push(problem);
        }
    }

    groups.into_iter().map(|(key, members)| Group { key, members }).collect()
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
        let first = self.key.id();
        let larger = (1..=MAX_POWER).map(|power| problem::id(&first, &power.to_string(), self.key.is_urgent));
        let mut ids: Vec<_> = std::iter::once(first.clone()).chain(larger).collect();
        let raised = ids.iter().rposition(|id| tracker.is_raised(id)).unwrap_or_default();
        ids.truncate(raised.max(self.members.len().max(1).ilog10() as usize) + 1);
        ids
    }

    pub(super) fn notice(&self, tracker: &Tracker) -> Notice {
        let namespaces: BTreeSet<_> = self.members.iter().filter_map(|member| member.namespace()).collect();
        let impact = impact(&self.members, self.key.is_urgent);
        let kind = self.key.kind.as_ref().map_or_default(|kind| format!(" ({kind})"));
        let (check, object, title) = match self.key.cause {
            Cause::Registry(host) => {
                ("registry", host, format!("{impact}: images cannot be pulled from {host}"))
            }
            Cause::Unknown => {
                ("workloads", "", format!("{impact}, in {}{kind}", plural(namespaces.len(), "namespace")))
            }
            Cause::Namespace(name) => ("workloads", name, format!("{impact} in the namespace {name}{kind}")),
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
                level(self.key.is_urgent),
                listing(&self.members)
            ),
            title,
            area: self.members.first().map_or("rollouts", |member| member.area).to_owned(),
            check: check.to_owned(),
            object: object.to_owned(),
            namespace: namespaces
                .first()
                .filter(|_| namespaces.len() == 1)
                .map_or_default(|name| (*name).to_owned()),
            is_urgent: self.key.is_urgent,
            delay: period(runs),
        }
    }
}
