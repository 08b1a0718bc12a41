//! Adds findings to a run, and refuses the run for them.

use std::collections::BTreeSet;
use std::fmt::Display;

use cli::Error;
use records::{Action, Finding, Severity, Status};
use serde::Serialize;

use super::Run;
use crate::findings::change;
use crate::outcome::{Outcome, Stop};
use crate::reply::{HostFinding, Hosted};

impl Run {
    pub(crate) fn finding(
        &self,
        host: &str,
        check: &str,
        why: impl Display,
        fix: impl Display,
    ) -> HostFinding {
        let inner = Finding {
            tool: self.flow.clone(),
            target: host.to_owned(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            why: why.to_string(),
            fix: Some(fix.to_string()),
            ..Finding::default()
        };
        Hosted::on(host, inner)
    }

    pub(crate) fn add_missing(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        self.findings.missing.push(self.finding(host, check, why, fix));
    }

    /// Refuses an apply for a danger, unless `--accept` or the document has its name. Then it is a warning.
    pub(crate) fn add_danger(&mut self, name: &str, mut finding: HostFinding) {
        if self.platform().accepts(name) {
            finding.status = Status::Warn;
            finding.severity = Severity::Medium;
            self.report.records(&[finding]);
            return;
        }

        let advice = finding.fix.take().map_or_default(|fix| fix + "; ");
        finding.fix = Some(format!(
            "{advice}to go on all the same, add `--accept {}`",
            values::quoting::shell_word(name)
        ));
        finding.status = Status::Fail;
        self.findings.missing.push(finding);
    }

    /// Prints a finding that neither stops the run nor changes its status.
    pub(crate) fn warn(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        let mut finding = self.finding(host, check, why, fix);
        finding.status = Status::Warn;
        finding.severity = Severity::Medium;
        self.report.records(&[finding]);
    }

    /// Prints that a check has no result. The run continues, and will end with status 1.
    pub(crate) fn report_unchecked(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        let mut finding = self.finding(host, check, why, fix);
        finding.status = Status::Unknown;
        self.report_unresolved(&[finding]);
    }

    /// Names a command, file or secret that the operator's machine lacks. The preflight continues.
    pub(crate) fn add_local_problem(&mut self, message: impl Display) {
        self.report.message(message);
        self.findings.add_local_status(2);
    }

    /// Returns the value, or prints the error and its hint as a local problem.
    pub(crate) fn or_local_problem<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        if let Err(error) = &result {
            self.report.error(error);
            self.findings.add_local_status(2);
        }
        result.ok()
    }

    /// Prints the warnings, and forbids the run for each failure.
    pub(crate) fn forbid_failures(&mut self, findings: Vec<HostFinding>) {
        for finding in findings {
            match finding.status {
                Status::Warn => self.report.records(&[finding]),
                Status::Fail => self.findings.forbid(finding),
                _ => self.findings.differences.push(finding),
            }
        }
    }

    /// Prints pending changes or findings. If there are any, the run will end with status 1.
    pub(crate) fn report_unresolved<T: Serialize>(&mut self, records: &[Hosted<T>]) {
        self.findings.is_unresolved |= !records.is_empty();
        self.report.records(records);
    }

    /// Prints the differences that are new, and refuses the run if one forbids it.
    pub(crate) fn report_differences(&mut self) -> Outcome {
        let is_forbidden = self.findings.is_forbidden();
        let mut differences = std::mem::take(&mut self.findings.differences);
        differences.retain(|finding| self.findings.reported.insert(finding.to_line()));
        differences.sort_by_cached_key(sort_key);
        differences.dedup_by_key(|finding| sort_key(finding));

        self.report_unresolved(&differences);
        if is_forbidden { self.refuse(1, "refused: see the findings") } else { Ok(()) }
    }

    /// Prints the missing prerequisites, and refuses an apply if there is one. A failed login ends a plan too.
    pub(crate) fn report_missing(&mut self) -> Outcome {
        let missing = std::mem::take(&mut self.findings.missing);
        self.report.records(&missing);
        self.findings.is_unresolved |= missing.iter().any(|finding| finding.status == Status::Unknown);

        let failures = missing.iter().filter(|finding| finding.status == Status::Fail);
        let checks: BTreeSet<_> = failures.map(|finding| finding.check.as_str()).collect();
        if checks.is_empty() {
            return Ok(());
        }

        let has_any = |names: &[&str]| names.iter().any(|name| checks.contains(name));
        let has_no_login = has_any(&["unreachable", "host-key", "login"]);
        let cannot_run_commands = has_no_login || has_any(&["root", "commands"]);
        let may_be_transient = has_no_login || has_any(&["repository-unavailable", "download"]);
        let list = checks.iter().copied().collect::<Vec<_>>().join(", ");
        if !self.is_plan() || cannot_run_commands {
            let status = if may_be_transient { 3 } else { 1 };
            return self.refuse(status, format!("refused before any change; see the findings: {list}"));
        }

        self.findings.is_unresolved = true;
        self.report.closing_line = Some(format!("this plan cannot be applied yet; see the findings: {list}"));
        Ok(())
    }

    /// Prints all findings so far, and ends the run if they forbid it.
    pub(crate) fn finish_preflight(&mut self) -> Outcome {
        if self.findings.has_local_failure() {
            return Err(Stop::Status(self.findings.local_status));
        }
        self.report_differences()?;
        self.report_missing()
    }

    /// Prints a change that no command can plan yet, since the cluster does not exist.
    pub(crate) fn plan_creation(&mut self, path: &str) {
        for seed in self.seed().iter() {
            let inner = change(seed.name(), path, Action::Create);
            self.report_unresolved(&[Hosted::on(seed.name(), inner)]);
        }
    }
}

fn sort_key(finding: &HostFinding) -> (Option<String>, [String; 3]) {
    (finding.host.clone(), [finding.target.clone(), finding.check.clone(), finding.why.clone()])
}
