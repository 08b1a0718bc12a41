//! A finding as a possible alarm: its identity, its level, its texts and its causes.

use cluster_records::alarms::{Alarm, BACKUP, COMPONENT, Delay, Effects, NODE_READY, Origin};
use cluster_records::subject::{Component, ObjectRef, Subject, WORKLOAD_KINDS};
use records::{Finding, Severity, Status};

use crate::status::operation::Operation;
use crate::status::render::{advice_and_command, description, is_critical};
use crate::status::zabbix::level;

/// Returns an ID in Zabbix.
pub(super) fn id(area: &str, identity: &str, is_urgent: bool) -> String {
    format!("{:.12}", files::sha256_hex(format!("{area} {identity} {}", level(is_urgent)).as_bytes()))
}

/// The areas whose findings may be about the cluster's objects and components. All others have only names.
const CLUSTER_AREAS: [&str; 4] = ["rollouts", "nodes", "etcd", "balancers"];

pub(super) struct Problem<'a> {
    pub(super) area: &'static str,
    pub(super) finding: &'a Finding,
    pub(super) rule: Alarm,
    pub(super) subject: Subject<'a>,
    /// The check that has found it, with its cause if that is known. Only problems of one kind share an alarm.
    pub(super) kind: String,
    /// What stays the same while figures change.
    identity: String,
}

fn origin(finding: &Finding) -> Option<Origin<'_>> {
    Origin::parse(finding.reference.as_ref()?)
}

fn kind(finding: &Finding) -> String {
    let check = &finding.check;
    match origin(finding) {
        Some(Origin::DeadNode(cause) | Origin::Registry(cause) | Origin::Reason(cause)) => {
            format!("{check}, {cause}")
        }
        Some(Origin::Kubelet(_)) | None => check.clone(),
    }
}

/// The IDs of open problems follow from these texts, so they must not change.
fn identity(area: &str, subject: Subject, finding: &Finding) -> String {
    let check = &finding.check;
    match (area, subject) {
        ("rollouts", Subject::Object(ObjectRef { namespace: None, kind, name })) => {
            format!("{kind}/{check}/{name}")
        }
        // A workload and its pods are one problem, and so are the certificates of a host.
        ("rollouts", _) => subject.to_string(),
        ("certificates", _) => check.clone(),
        _ if check == BACKUP.check => check.clone(),
        _ => format!("{check} {subject} {}", finding.file.as_deref().unwrap_or_default()),
    }
}

impl<'a> Problem<'a> {
    pub(super) fn new(area: &'static str, finding: &'a Finding) -> Self {
        let subject = if CLUSTER_AREAS.contains(&area) {
            Subject::decode(&finding.check, &finding.target)
        } else {
            Subject::Named(&finding.target)
        };
        let identity = identity(area, subject, finding);
        Self { area, finding, rule: Alarm::of(&finding.check), subject, kind: kind(finding), identity }
    }

    /// Returns the value of its tag `object`: a host, a URL, or `NAMESPACE/KIND/NAME`.
    pub(super) fn object(&self) -> String {
        self.subject.host().map_or_else(|| self.subject.to_string(), str::to_owned)
    }

    /// Whether it only counts a workload's pods. The finding of its worst pod, if there is one, says what is wrong.
    pub(super) fn is_count_of_pods(&self) -> bool {
        WORKLOAD_KINDS.contains(&self.finding.check.as_str())
    }

    pub(super) fn id_at(&self, is_urgent: bool) -> String {
        id(self.area, &self.identity, is_urgent)
    }

    pub(super) fn id(&self) -> String {
        self.id_at(self.is_urgent())
    }

    pub(super) fn namespace(&self) -> Option<&'a str> {
        if self.area == "rollouts" { self.subject.namespace() } else { None }
    }

    pub(super) fn origin(&self) -> Option<Origin<'a>> {
        origin(self.finding)
    }

    /// Whether this workload's pods are on the node of that problem, which is not ready.
    pub(super) fn is_stranded_on(&self, node: &Self) -> bool {
        node.rule == NODE_READY
            && node.subject.host().is_some_and(|host| self.origin() == Some(Origin::DeadNode(host)))
    }

    /// Returns the node whose kubelet gives no metrics, if that is the problem.
    pub(super) fn silent_kubelet(&self) -> Option<&'a str> {
        match self.subject {
            Subject::Named(node) if self.rule == NODE_READY => Some(node),
            Subject::Component { component: Component::Kubelet, host } if self.rule == COMPONENT => {
                Some(host)
            }
            _ => None,
        }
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
        let Finding { check, target, .. } = self.finding;
        let (advice, command) = advice_and_command(self.finding);
        let advice = if advice.is_empty() { String::new() } else { format!("fix: {advice}\n") };
        format!(
            "{}: {check} of {target}: {}\n{advice}next: {command}",
            level(self.is_urgent()),
            description(self.finding)
        )
    }

    pub(super) fn is_effect_of(&self, cause: &Self) -> bool {
        let check = &self.finding.check;
        let is_same_host = self.subject.host().map(Subject::Named) == Some(cause.subject);
        if *check == cause.finding.check || !cause.finding.is_failing() {
            return false;
        }

        // A lost quorum is no mere effect of the hosts that are down.
        let has_own_effects = self.is_urgent() && self.rule.effects != Effects::Nothing;
        if self.rule.causes.contains(&cause.rule.check) && !has_own_effects {
            return true;
        }

        match cause.rule.effects {
            Effects::Nothing => false,
            Effects::Host => is_same_host,
            Effects::HostExceptNode => is_same_host && !check.starts_with("node-"),
            Effects::UnknownsOfHost => is_same_host && self.finding.status == Status::Unknown,
            Effects::Areas(areas) => {
                areas.contains(&self.area) && (cause.is_urgent() || cause.finding.status == Status::Unknown)
            }
        }
    }

    /// During an operation only the failures of other hosts, and those that users notice, call a person.
    pub(super) fn is_planned(&self, operation: &Operation) -> bool {
        let Operation::Running(hosts) = operation else { return false };
        !self.is_urgent() || self.area == "rollouts" || hosts.contains(&self.object())
    }
}
