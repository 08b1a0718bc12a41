//! A finding as a possible alarm: its identity, its level, its texts and its causes.

use cluster_records::alarms::{Alarm, Delay, Effects, Origin};
use records::{Finding, Severity, Status};

use crate::status::components::KINDS;
use crate::status::operation::Operation;
use crate::status::render::{advice_and_command, description, is_critical};
use crate::status::zabbix::level;

/// Returns an ID in Zabbix.
pub(super) fn id(area: &str, identity: &str, is_urgent: bool) -> String {
    format!("{:.12}", files::sha256_hex(format!("{area} {identity} {}", level(is_urgent)).as_bytes()))
}

pub(super) struct Problem<'a> {
    pub(super) area: &'static str,
    pub(super) finding: &'a Finding,
    pub(super) rule: Alarm,
    /// What it is about: a host, a URL, or `NAMESPACE/KIND/NAME`.
    pub(super) object: String,
    /// What stays the same while figures change.
    identity: String,
}

impl<'a> Problem<'a> {
    pub(super) fn new(area: &'static str, finding: &'a Finding) -> Self {
        let Finding { check, target, file, .. } = finding;
        let (object, identity) = match (area, target.split('/').collect::<Vec<_>>().as_slice()) {
            // A workload and its pods are one problem, and so are the certificates of a host.
            ("rollouts", [namespace, name]) => {
                let identity = format!("{namespace}/{check}/{name}");
                (if KINDS.contains(&check.as_str()) { identity.clone() } else { target.clone() }, identity)
            }
            ("rollouts", _) => (target.clone(), target.clone()),
            ("certificates", _) => (target.clone(), check.clone()),
            _ if check == "backup" => (target.clone(), check.clone()),
            _ => (
                target.rsplit(" on ").next().unwrap_or_default().to_owned(),
                format!("{check} {target} {}", file.as_deref().unwrap_or_default()),
            ),
        };
        Self { area, finding, rule: Alarm::of(check), object, identity }
    }

    pub(super) fn id_at(&self, is_urgent: bool) -> String {
        id(self.area, &self.identity, is_urgent)
    }

    pub(super) fn id(&self) -> String {
        self.id_at(self.is_urgent())
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        match self.object.split('/').collect::<Vec<_>>()[..] {
            [namespace, _, _] if self.area == "rollouts" => Some(namespace),
            _ => None,
        }
    }

    pub(super) fn origin(&self) -> Option<Origin<'a>> {
        Origin::parse(self.finding.reference.as_ref()?)
    }

    /// Whether it may still be an ordinary start or rollout. It keeps an alarm open, but raises none.
    pub(super) fn is_young(&self) -> bool {
        self.finding.severity == Severity::Info
    }

    pub(super) fn is_urgent(&self) -> bool {
        is_critical(self.finding) && !self.rule.is_minor
    }

    /// Returns how many runs must see it; `None` if it raises no alarm.
    pub(super) fn runs(&self) -> Option<u8> {
        match self.rule.delay {
            Delay::OnlyFailures(_) if !self.finding.is_failing() => None,
            Delay::OnlyFailures(runs) | Delay::Failures(runs) if self.is_urgent() => Some(runs),
            Delay::Runs(runs) => Some(runs),
            _ if self.is_urgent() => Some(2),
            _ if self.finding.status == Status::Unknown => Some(3),
            _ => Some(12),
        }
    }

    /// Returns the object and the cause.
    pub(super) fn title(&self) -> String {
        let Finding { check, target, why, current, .. } = self.finding;
        let current = current.as_deref().unwrap_or(why);
        match (self.area, check.as_str()) {
            (_, "node-ready") => format!("{target} is not ready"),
            (_, "node-pressure") => format!("{target} has {current}"),
            (_, "node-cordoned") => format!("{target} is cordoned"),
            (_, "api-ready" | "vip-api") => format!("the API server at {target} is not ready: {current}"),
            ("etcd", "quorum") if self.is_urgent() => "etcd has no quorum".to_owned(),
            ("etcd", _) if self.finding.tool == "etcd-check" => {
                format!("etcd {target}: {}", description(self.finding))
            }
            _ if check.ends_with("-not-checked") => format!("{target}: {}: {why}", check.replace('-', " ")),
            _ => match description(self.finding).strip_prefix("it ") {
                Some(predicate) => format!("{target} {predicate}"),
                None => format!("{target}: {}", description(self.finding)),
            },
        }
    }

    pub(super) fn text(&self) -> String {
        let (Finding { check, target, .. }, (advice, command)) =
            (self.finding, advice_and_command(self.finding));
        let advice = if advice.is_empty() { String::new() } else { format!("fix: {advice}\n") };
        format!(
            "{}: {check} of {target}: {}\n{advice}next: {command}",
            level(self.is_urgent()),
            description(self.finding)
        )
    }

    pub(super) fn is_effect_of(&self, cause: &Self) -> bool {
        let (check, is_same_host) = (&self.finding.check, self.object == cause.finding.target);
        if *check == cause.finding.check || !cause.finding.is_failing() {
            return false;
        }
        // A lost quorum is no mere effect of the hosts that are down.
        let has_own_effects = self.is_urgent() && self.rule.effects != Effects::Nothing;
        self.rule.causes.contains(&cause.rule.check) && !has_own_effects
            || match cause.rule.effects {
                Effects::Nothing => false,
                Effects::Host => is_same_host,
                Effects::HostExceptNode => is_same_host && !check.starts_with("node-"),
                Effects::UnknownsOfHost => is_same_host && self.finding.status == Status::Unknown,
                Effects::Areas(areas) => {
                    areas.contains(&self.area)
                        && (cause.is_urgent() || cause.finding.status == Status::Unknown)
                }
            }
    }

    /// During an operation only the failures of other hosts, and those that users notice, call a person.
    pub(super) fn is_planned(&self, operation: &Operation) -> bool {
        let Operation::Running(hosts) = operation else { return false };
        !self.is_urgent() || self.area == "rollouts" || hosts.contains(&self.object)
    }
}
