//! Turns reports into the values of the template `Bareplane platform`: one problem for each failure.
//!
//! The sender keeps no state. Each run lists the IDs of all that is wrong, and sends a value for each problem that may
//! call a person. Zabbix opens a problem when it has enough recent values, and closes it when two lists in a row lack
//! its ID although its area was checked. So any control plane can continue for another.

use std::collections::BTreeSet;

use records::{Finding, Severity, Status};
use serde_json::{Value, json};

use super::operation::Operation;
use super::render::{advice_and_command, description, is_critical, worst_first, zabbix_value};
use super::report::Report;

pub(super) const LIST_KEY: &str = "bareplane.open";
/// Zabbix cuts a text at 65,535 bytes. The worst problems come first.
const MAX_LISTED: usize = 2000;
const MAX_RAISED: usize = 200;
/// Failures that any node which is down brings along.
const NODE_EFFECTS: [&str; 2] = ["calico-ready", "coredns-ready"];
/// Warnings that outlast their cause by hours. The cause has its own problem.
const AFTERMATH: [&str; 3] = ["leader-changes", "loss", "backup"];

struct Problem<'a> {
    area: &'static str,
    finding: &'a Finding,
}

impl Problem<'_> {
    /// Returns an ID that stays the same while figures change.
    fn id(&self, level: &str) -> String {
        let Finding { check, target, file, .. } = self.finding;
        let identity = match (self.area, target.split('/').collect::<Vec<_>>().as_slice()) {
            // A workload and its pods are one problem, and so are the certificates of a host.
            ("rollouts", [namespace, name]) => format!("{namespace}/{check}/{name}"),
            ("rollouts", _) => target.clone(),
            ("certificates", _) => check.clone(),
            _ if check == "backup" => check.clone(),
            _ => format!("{check} {target} {}", file.as_deref().unwrap_or_default()),
        };
        format!("{:.12}", files::sha256_hex(format!("{} {identity} {level}", self.area).as_bytes()))
    }

    /// Returns the area that must have been checked for the problem to end. Leases are read with the workloads.
    fn source_area(&self) -> &'static str {
        if self.finding.check == "no-leader" { "rollouts" } else { self.area }
    }

    fn is_urgent(&self) -> bool {
        is_critical(self.finding) && !NODE_EFFECTS.contains(&self.finding.check.as_str())
    }

    fn level(&self) -> &'static str {
        if self.is_urgent() { "critical" } else { "warning" }
    }

    /// Returns how many runs must see it, and within which time.
    fn delay(&self) -> (u8, &'static str) {
        match self.finding.check.as_str() {
            // It has been retried for minutes.
            "backup" if self.is_urgent() => (1, "150s"),
            // Every host has one when the log server returns.
            "backlog" if self.is_urgent() => (3, "4m"),
            _ if self.is_urgent() => (2, "150s"),
            // Any restart of a component or outage of the API brings these along.
            "component" | "pod-network-not-checked" => (12, "15m"),
            _ if self.finding.status == Status::Unknown => (3, "4m"),
            _ => (12, "15m"),
        }
    }

    /// Returns the object and the cause. Zabbix would expand what is in braces.
    fn title(&self) -> String {
        let Finding { check, target, why, current, .. } = self.finding;
        let current = current.as_deref().unwrap_or(why);
        let title = match (self.area, check.as_str()) {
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
        };
        format!("{:.200}", title.replace('{', "(").replace('}', ")").replace(char::is_control, " "))
    }

    fn text(&self) -> String {
        let (Finding { check, target, .. }, (advice, command)) =
            (self.finding, advice_and_command(self.finding));
        let advice = if advice.is_empty() { String::new() } else { format!("fix: {advice}\n") };
        format!(
            "{}: {check} of {target}: {}\n{advice}next: {command}",
            self.level(),
            description(self.finding)
        )
    }

    fn is_about(&self, host: &str) -> bool {
        self.finding.target.rsplit(" on ").next() == Some(host)
    }

    fn is_effect_of(&self, cause: &Self) -> bool {
        let check = self.finding.check.as_str();
        let is_about_host = self.is_about(&cause.finding.target) || check == "quorum" && !self.is_urgent();
        match (cause.area, cause.finding.check.as_str()) {
            (_, cause_check) if cause_check == check => false,
            ("etcd", "quorum") => cause.is_urgent() && ["etcd", "nodes", "rollouts"].contains(&self.area),
            ("nodes", "node-ready") => is_about_host || NODE_EFFECTS.contains(&check),
            ("etcd", "unreachable") => is_about_host && !check.starts_with("node-"),
            ("nodes", "api-ready") => is_about_host && self.finding.status == Status::Unknown,
            ("nodes", "nodes-not-checked") => self.area == "rollouts",
            ("hosts", "disk") => cause.is_urgent() && check == "spool",
            _ => false,
        }
    }

    /// During an operation only the failures of other hosts, and those that users notice, call a person.
    fn is_planned(&self, operation: &Operation) -> bool {
        let Operation::Running(hosts) = operation else { return false };
        !self.is_urgent() || self.area == "rollouts" || hosts.iter().any(|host| self.is_about(host))
    }
}

/// Returns the discovery, the list and the problems' values for a Zabbix host.
pub(super) fn values(host: &str, reports: &[Report], operation: &Operation) -> Vec<Value> {
    let mut problems: Vec<_> = reports
        .iter()
        .flat_map(|report| {
            worst_first([report]).into_iter().map(|finding| Problem { area: report.area, finding })
        })
        .collect();
    problems.retain(|Problem { finding, .. }| {
        finding.severity != Severity::Info
            && (finding.is_failing() || !AFTERMATH.contains(&finding.check.as_str()))
    });
    problems.sort_by_key(|problem| !problem.is_urgent());
    problems.truncate(MAX_LISTED);
    let is_unchecked =
        |report: &&Report| report.findings.iter().any(|finding| finding.check.ends_with("-not-checked"));
    let mut list: BTreeSet<_> =
        reports.iter().filter(is_unchecked).map(|report| format!("unchecked={}", report.area)).collect();
    let (mut discovery, mut values) = (Vec::new(), Vec::new());
    for problem in &problems {
        let (id, (count, period)) = (problem.id(problem.level()), problem.delay());
        let is_new = list.insert(id.clone());
        // A warning does not end by getting worse.
        list.insert(problem.id("warning"));
        if is_new
            && values.len() < MAX_RAISED
            && !problem.is_planned(operation)
            && !problems.iter().any(|cause| problem.is_effect_of(cause))
        {
            discovery.push(json!({"{#ID}": id, "{#TITLE}": problem.title(), "{#AREA}": problem.source_area(), "{#CHECK}": problem.finding.check,
                "{#LEVEL}": problem.level(), "{#COUNT}": count, "{#PERIOD}": period}));
            values.push(zabbix_value(host, &format!("bareplane.problem[{id}]"), &problem.text()));
        }
    }
    let list = zabbix_value(host, LIST_KEY, &json!(list).to_string());
    [zabbix_value(host, "bareplane.problems", &json!(discovery).to_string()), list]
        .into_iter()
        .chain(values)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the titles that may call a person, and the list. Each failure is `AREA CHECK TARGET`.
    fn raise(failures: &[&'static str], operation: &Operation) -> (Vec<String>, Vec<String>) {
        let report = |failure: &&'static str| {
            let words: Vec<_> = failure.split(' ').collect();
            let mut report = Report::new(words[0]);
            report.add(Status::Fail, words[1], words[2], "it has {$SECRET}", "true");
            report
        };
        let values = values("h", &failures.iter().map(report).collect::<Vec<_>>(), operation);
        let [discovery, list] = [0, 1].map(|index| values[index]["value"].as_str().unwrap());
        let rows: Vec<Value> = serde_json::from_str(discovery).unwrap();
        assert_eq!(rows.len(), values.len() - 2);
        (
            rows.iter().map(|row| row["{#TITLE}"].as_str().unwrap().to_owned()).collect(),
            serde_json::from_str(list).unwrap(),
        )
    }

    #[test]
    fn a_dead_control_plane_is_one_problem_and_hides_no_other() {
        let failures = [
            "etcd unreachable cp2",
            "nodes node-ready cp2",
            "nodes api-ready cp2",
            "nodes calico-ready calico-node",
            "nodes node-ready w1",
        ];
        assert_eq!(raise(&failures, &Operation::None).0, ["cp2 is not ready", "w1 is not ready"]);
    }

    #[test]
    fn without_a_quorum_the_problems_of_workloads_stay_open() {
        let (titles, list) = raise(
            &["etcd unreachable cp2", "etcd quorum cluster", "rollouts rollouts-not-checked lab"],
            &Operation::None,
        );
        assert_eq!(titles, ["etcd has no quorum"]);
        assert!(list.contains(&"unchecked=rollouts".to_owned()));
        let finding = &Finding { check: "no-leader".into(), ..Finding::default() };
        assert!(list.contains(&format!("unchecked={}", Problem { area: "nodes", finding }.source_area())));
    }

    #[test]
    fn a_workload_and_its_pods_are_one_problem_without_macros() {
        let failures = ["rollouts crash-loop shop/deployment/api", "rollouts deployment shop/api"];
        assert_eq!(raise(&failures, &Operation::None).0, ["shop/deployment/api has ($SECRET)"]);
    }

    #[test]
    fn a_roll_excuses_its_own_host_and_closes_nothing() {
        let failures =
            ["nodes node-ready w1", "nodes node-ready w2", "rollouts deployment shop/db", "urls url shop"];
        let (titles, list) = raise(&failures, &Operation::Running(vec!["w1".to_owned()]));
        assert_eq!(titles, ["w2 is not ready", "shop has ($SECRET)"]);
        assert_eq!(list, raise(&failures, &Operation::None).1);
    }
}
