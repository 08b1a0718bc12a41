//! The problems that a recipient gets: as the filter of an action, and as a test of one problem.

use std::collections::BTreeSet;

use platform::Notify;
use platform::alerting::Route;
use serde::Deserialize;
use serde_json::{Value, json};

/// Problems of the Linux template that every roll causes, or that `Bareplane platform` has too.
const IGNORED_PROBLEMS: [&str; 3] =
    ["has been restarted", "installed packages has been changed", "Active checks are not available"];

// The types and operators of conditions. Numbers are text, as Zabbix returns them.
pub(super) const HOST_GROUP: &str = "0";
const EVENT_NAME: &str = "3";
const SEVERITY: &str = "4";
const TAG_VALUE: &str = "26";
pub(super) const EQUALS: &str = "0";
pub(super) const DIFFERS: &str = "1";
const LACKS: &str = "3";
const AT_LEAST: &str = "5";
const AT_MOST: &str = "6";
/// Conditions of one type are alternatives.
const AND_OR: &str = "0";
pub(super) const AND: &str = "1";
pub(super) const OR: &str = "2";
pub(super) const FORMULA: &str = "3";

const WARNING: &str = "2";
const AVERAGE: &str = "3";
const HIGH: &str = "4";
const DISASTER: &str = "5";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Tag {
    #[serde(rename = "tag")]
    pub(super) name: String,
    pub(super) value: String,
}

/// The problems of one level, or of both.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Critical,
    Warning,
    Any,
}

impl Level {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Any => "",
        }
    }

    /// Returns the conditions on the severity. With `AND` all must hold, so a level is a range; otherwise they are
    /// alternatives, so it is a list.
    fn conditions(self, evaluation: &str) -> Vec<Value> {
        match self {
            Self::Any => vec![condition(SEVERITY, AT_LEAST, WARNING)],
            Self::Critical => vec![condition(SEVERITY, AT_LEAST, HIGH)],
            Self::Warning if evaluation == AND => {
                vec![condition(SEVERITY, AT_LEAST, WARNING), condition(SEVERITY, AT_MOST, AVERAGE)]
            }
            Self::Warning => vec![condition(SEVERITY, EQUALS, WARNING), condition(SEVERITY, EQUALS, AVERAGE)],
        }
    }

    fn has(self, severity: &str) -> bool {
        match severity {
            WARNING | AVERAGE => self != Self::Critical,
            HIGH | DISASTER => self != Self::Warning,
            _ => false,
        }
    }

    fn is_taken_by(self, route: &Route) -> bool {
        route.level.as_ref().is_none_or(|level| level == self.name())
    }
}

pub(super) fn condition(kind: &str, operator: &str, value: impl Into<Value>) -> Value {
    json!({"conditiontype": kind, "operator": operator, "value": value.into()})
}

pub(super) fn tag_condition(operator: &str, name: &str, value: &str) -> Value {
    json!({"conditiontype": TAG_VALUE, "operator": operator, "value2": name, "value": value})
}

fn tags(route: &Route) -> BTreeSet<Tag> {
    let tag = |name: &str, value: &String| Tag { name: name.to_owned(), value: value.clone() };
    let namespaces = route.namespaces.iter().map(|name| tag("namespace", name));
    namespaces.chain(route.areas.iter().map(|name| tag("area", name))).collect()
}

enum Selection {
    WithAnyOf(BTreeSet<Tag>),
    WithNoneOf(BTreeSet<Tag>),
}

pub(super) struct Filter {
    pub(super) level: Level,
    selection: Selection,
}

impl Filter {
    /// Returns a filter for each level of which a route, or else `notify` itself, gets problems.
    pub(super) fn for_recipient(notify: &Notify, route: Option<&Route>) -> Vec<Self> {
        let is_split = !notify.routes.is_empty() || notify.repeat.is_some();
        let levels = if is_split { &[Level::Critical, Level::Warning][..] } else { &[Level::Any] };

        let filter = |level: &Level| match route {
            Some(route) => Self::for_route(route, *level),
            None => Self::for_rest(&notify.routes, *level),
        };
        levels.iter().filter_map(filter).collect()
    }

    fn for_route(route: &Route, level: Level) -> Option<Self> {
        if !level.is_taken_by(route) {
            return None;
        }

        // A route without tags takes every problem of its level, which is the same as excluding no tags.
        let tags = tags(route);
        let selection =
            if tags.is_empty() { Selection::WithNoneOf(tags) } else { Selection::WithAnyOf(tags) };
        Some(Self { level, selection })
    }

    /// Returns the filter for what no route takes; `None` if one takes all.
    fn for_rest(routes: &[Route], level: Level) -> Option<Self> {
        let taken: Vec<_> = routes.iter().filter(|route| level.is_taken_by(route)).map(tags).collect();
        if taken.iter().any(BTreeSet::is_empty) {
            return None;
        }
        Some(Self { level, selection: Selection::WithNoneOf(taken.into_iter().flatten().collect()) })
    }

    pub(super) fn to_json(&self, host_group_id: Option<&str>) -> Value {
        let (evaluation, operator, tags) = match &self.selection {
            Selection::WithAnyOf(tags) => (AND_OR, EQUALS, tags),
            Selection::WithNoneOf(tags) => (AND, DIFFERS, tags),
        };

        let mut conditions: Vec<_> =
            tags.iter().map(|tag| tag_condition(operator, &tag.name, &tag.value)).collect();
        conditions.push(condition(HOST_GROUP, EQUALS, host_group_id));
        conditions.extend(self.level.conditions(evaluation));

        // Only a selection by exclusion could admit the ignored problems, since they have none of a route's tags.
        if evaluation == AND {
            conditions.extend(IGNORED_PROBLEMS.map(|name| condition(EVENT_NAME, LACKS, name)));
        }
        json!({"evaltype": evaluation, "conditions": conditions})
    }

    /// Whether an action with this filter runs for such a problem of the cluster's hosts.
    pub(super) fn admits(&self, name: &str, severity: &str, tags: &[Tag]) -> bool {
        let is_selected = match &self.selection {
            Selection::WithAnyOf(wanted) => tags.iter().any(|tag| wanted.contains(tag)),
            Selection::WithNoneOf(taken) => {
                let is_ignored = IGNORED_PROBLEMS.iter().any(|text| name.contains(text));
                !is_ignored && !tags.iter().any(|tag| taken.contains(tag))
            }
        };
        is_selected && self.level.has(severity)
    }
}
