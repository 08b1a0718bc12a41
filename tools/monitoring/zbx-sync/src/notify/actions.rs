//! The actions that choose who gets a problem. Numbers are text, as Zabbix returns them.

use platform::Notify;
use platform::alerting::Route;
use serde_json::{Value, json};

/// Problems of the Linux template that every roll causes, or that `Bareplane platform` has too.
const IGNORED_PROBLEMS: [&str; 3] =
    ["has been restarted", "installed packages has been changed", "Active checks are not available"];

// The types and operators of conditions.
const HOST_GROUP: &str = "0";
const EVENT_NAME: &str = "3";
const SEVERITY: &str = "4";
const TAG_VALUE: &str = "26";
const EQUALS: &str = "0";
const DIFFERS: &str = "1";
const LACKS: &str = "3";
const AT_LEAST: &str = "5";
const AT_MOST: &str = "6";
/// Conditions of one type are alternatives.
const AND_OR: &str = "0";
const AND: &str = "1";

const WARNING: &str = "2";
const AVERAGE: &str = "3";
const HIGH: &str = "4";

/// The problems of one level, or of both.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Critical,
    Warning,
    Any,
}

impl Level {
    fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Any => "",
        }
    }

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

    fn is_taken_by(self, route: &Route) -> bool {
        route.level.as_ref().is_none_or(|level| level == self.name())
    }
}

fn condition(kind: &str, operator: &str, value: impl Into<Value>) -> Value {
    json!({"conditiontype": kind, "operator": operator, "value": value.into()})
}

fn tag_condition(operator: &str, (tag, value): (&str, &str)) -> Value {
    json!({"conditiontype": TAG_VALUE, "operator": operator, "value2": tag, "value": value})
}

fn tags(route: &Route) -> impl Iterator<Item = (&str, &str)> {
    let namespaces = route.namespaces.iter().map(|name| ("namespace", name.as_str()));
    namespaces.chain(route.areas.iter().map(|name| ("area", name.as_str())))
}

/// A message at these steps of an escalation. The last step 0 means for ever.
fn message(user_id: &Value, [first, last]: [&str; 2]) -> Value {
    json!({"operationtype": "0", "esc_step_from": first, "esc_step_to": last,
        "opmessage": {"default_msg": "1", "mediatypeid": "0"}, "opmessage_usr": [{"userid": user_id}]})
}

pub(super) struct Actions<'a> {
    pub(super) notify: &'a Notify,
    pub(super) host_group_id: &'a Value,
}

impl Actions<'_> {
    /// Returns the actions for the recipients of a route, or else of `notify` itself, by the ends of their names.
    pub(super) fn of(&self, route: Option<&Route>, user_id: &Value) -> Vec<(&'static str, Value)> {
        let Notify { routes, repeat, .. } = self.notify;
        let levels = if routes.is_empty() && repeat.is_none() {
            &[Level::Any][..]
        } else {
            &[Level::Critical, Level::Warning]
        };
        let action = |level: &Level| {
            let (evaluation, conditions): (_, Vec<_>) = match route {
                Some(route) if !level.is_taken_by(route) => return None,
                Some(route) if tags(route).next().is_some() => {
                    (AND_OR, tags(route).map(|tag| tag_condition(EQUALS, tag)).collect())
                }
                Some(_) => (AND, Vec::new()),
                None if routes
                    .iter()
                    .any(|route| level.is_taken_by(route) && tags(route).next().is_none()) =>
                {
                    return None;
                }
                None => {
                    let taken: std::collections::BTreeSet<_> =
                        routes.iter().filter(|route| level.is_taken_by(route)).flat_map(tags).collect();
                    (AND, taken.into_iter().map(|tag| tag_condition(DIFFERS, tag)).collect())
                }
            };
            Some((level.name(), self.action(*level, evaluation, conditions, user_id)))
        };
        levels.iter().filter_map(action).collect()
    }

    fn action(&self, level: Level, evaluation: &str, mut conditions: Vec<Value>, user_id: &Value) -> Value {
        conditions.push(condition(HOST_GROUP, EQUALS, self.host_group_id.clone()));
        conditions.extend(level.conditions(evaluation));
        // The Linux template's problems have none of a route's tags.
        conditions.extend(
            IGNORED_PROBLEMS
                .iter()
                .filter(|_| evaluation == AND)
                .map(|name| condition(EVENT_NAME, LACKS, *name)),
        );
        let tell_those_who_were_told = "11";
        let mut action = json!({
            "status": "0",
            "filter": {"evaltype": evaluation, "conditions": conditions},
            "operations": [message(user_id, ["1", "1"])],
            "recovery_operations": [{"operationtype": tell_those_who_were_told, "opmessage": {"default_msg": "1"}}],
        });
        if let Some(interval) = self
            .notify
            .repeat
            .as_deref()
            .and_then(values::parse_duration)
            .filter(|_| level == Level::Critical)
        {
            let (mut reminder, is_acknowledged) = (message(user_id, ["2", "0"]), "14");
            reminder["opconditions"] = json!([condition(is_acknowledged, EQUALS, "0")]);
            action["esc_period"] = interval.as_secs().to_string().into();
            action["operations"] = json!([message(user_id, ["1", "1"]), reminder]);
        }
        action
    }

    /// It goes on during a maintenance period, which would otherwise look like an outage.
    pub(super) fn heartbeat(&self, user_id: &Value) -> Value {
        let conditions = [
            condition(HOST_GROUP, EQUALS, self.host_group_id.clone()),
            tag_condition(EQUALS, ("check", "heartbeat")),
        ];
        json!({"status": "0", "esc_period": "60", "pause_suppressed": "0", "filter": {"evaltype": AND, "conditions": conditions},
            "operations": [message(user_id, ["1", "0"])]})
    }
}
