//! Evaluates rules against a system. Each submodule implements one kind of check.

mod accounts;
mod authentication;
mod files;
mod in_use;
mod kernel;
mod mounts;
mod packages;
mod readers;
mod release;
mod repositories;
mod services;
mod settings;
mod setuid;
mod sshd;

use cluster_records::{AuditFinding, Remedy};
use hardening::Files;
use records::{Finding, Status};

use crate::facts::Facts;
use crate::rules::{Check, Rule, ValueConstraint};

/// The fix of every finding that has a remedy.
pub(crate) const HARDEN: &str = "`os-harden apply`";

/// The result of a check at one location, such as a file or a line.
#[derive(Clone, Debug)]
pub(crate) struct Outcome {
    status: Status,
    file: Option<String>,
    line: Option<u32>,
    current_value: Option<String>,
    expected_value: Option<String>,
    /// Detail that is appended to the rule's own explanation.
    note: Option<String>,
    remedy: Option<Remedy>,
}

impl Outcome {
    fn new(status: Status) -> Self {
        Self {
            status,
            file: None,
            line: None,
            current_value: None,
            expected_value: None,
            note: None,
            remedy: None,
        }
    }

    fn pass_if(is_passing: bool) -> Self {
        Self::new(if is_passing { Status::Pass } else { Status::Fail })
    }

    /// The check could not be decided, for the given reason.
    fn unknown(reason: impl Into<String>) -> Self {
        Self { note: Some(reason.into()), ..Self::new(Status::Unknown) }
    }

    /// The rule does not apply to this system, for the given reason.
    fn not_applicable(reason: impl Into<String>) -> Self {
        Self { note: Some(reason.into()), ..Self::new(Status::NotApplicable) }
    }

    fn at(mut self, file: impl Into<String>, line: Option<u32>) -> Self {
        self.file = Some(file.into());
        self.line = line;
        self
    }

    fn with_current(mut self, current: impl Into<String>) -> Self {
        self.current_value = Some(current.into());
        self
    }

    fn with_expected(mut self, expected: impl Into<String>) -> Self {
        self.expected_value = Some(expected.into());
        self
    }

    fn with_note(mut self, note: impl Into<String>) -> Self {
        self.note = Some(note.into());
        self
    }

    /// Attaches the remedy if the check failed.
    fn with_remedy(mut self, remedy: impl Into<Option<Remedy>>) -> Self {
        self.remedy = if self.status == Status::Fail { remedy.into() } else { None };
        self
    }
}

/// Evaluates a rule. Returns one finding for each violation, or a single finding if there is none.
pub(crate) fn evaluate(rule: &Rule, target: &str, facts: &Facts) -> Vec<AuditFinding> {
    if rule.is_image_only && facts.system.is_running() {
        let outcome = Outcome::not_applicable("a running machine has its own");
        return vec![build_finding(rule, target, outcome)];
    }

    let (mut outcomes, access_error) = facts.system.track_access(|| {
        if rule.required_paths.is_empty() || rule.required_paths.iter().any(|path| facts.system.exists(path))
        {
            run_check(rule, facts).unwrap_or_else(|reason| vec![Outcome::unknown(reason)])
        } else {
            vec![Outcome::not_applicable(format!("no {}", rule.required_paths.join(" or ")))]
        }
    });

    // A violation may be in the part that could not be read.
    if let Some(reason) = access_error {
        outcomes.retain(|outcome| matches!(outcome.status, Status::Fail | Status::Warn));
        outcomes.push(Outcome::unknown(reason));
    }

    if let Some(reason) = in_use::dependency(&rule.check, facts) {
        mark_in_use(&mut outcomes, &reason, rule, facts);
    }

    let may_remediate = !rule.remediate_unless.iter().any(|path| facts.system.exists(path));
    // A record cannot carry a file name that is not UTF-8.
    let has_exact_path = |outcome: &Outcome| {
        outcome.file.as_ref().is_none_or(|file| !file.contains(char::REPLACEMENT_CHARACTER))
    };
    let outcomes = outcomes.into_iter().map(|outcome| {
        if may_remediate && has_exact_path(&outcome) { outcome } else { outcome.with_remedy(None) }
    });
    outcomes.map(|outcome| build_finding(rule, target, outcome)).collect()
}

/// Adjusts the outcomes of a rule that forbids a module or service which the host uses, for the given reason.
fn mark_in_use(outcomes: &mut [Outcome], reason: &str, rule: &Rule, facts: &Facts) {
    for outcome in outcomes {
        if outcome.status == Status::Fail {
            outcome.remedy = None;
            outcome.note = Some(format!("{}, so it is left alone: {reason}", AuditFinding::IN_USE));
        } else if let (Status::Pass, Check::Module { name, .. }) = (outcome.status, &rule.check)
            && kernel::is_blocked(name, facts)
        {
            // It is still loaded, so nothing fails before the next boot.
            let note = format!(
                "{}, but disabled: {reason}; allow it in /etc/modprobe.d before the next boot",
                AuditFinding::IN_USE
            );
            outcome.status = Status::Warn;
            outcome.note = Some(note);
        }
    }
}

fn run_check(rule: &Rule, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let wrap_in_vec = |outcome: Result<Outcome, String>| outcome.map(|outcome| vec![outcome]);
    match &rule.check {
        Check::File(access) => files::check_access(access, facts),
        Check::Content(content) => files::check_content(content, rule.is_image_only, facts),
        Check::Search(search) => files::search(search, facts),
        Check::Accounts(check) => accounts::check(*check, facts),
        Check::Sshd { keyword, value } => sshd::check(keyword, value, facts),
        Check::Sysctl { key, value } => wrap_in_vec(kernel::check_sysctl(key, value, facts)),
        Check::Mount { path, options } => wrap_in_vec(mounts::check(path, options, facts)),
        Check::Module { name, is_required } => wrap_in_vec(kernel::check_module(name, *is_required, facts)),
        Check::Service { units, state } => services::check(units, *state, facts),
        Check::Package { names, should_be_installed } => {
            wrap_in_vec(packages::check_installed(names, *should_be_installed, facts))
        }
        Check::Setting(setting) => settings::check(setting, facts),
        Check::ForbiddenWords(forbidden) => settings::check_forbidden_words(forbidden, facts),
        Check::Sources(check) => packages::check_sources(*check, facts),
        Check::Pam { module, forbidden_arguments } => {
            authentication::check_pam(module, forbidden_arguments, facts)
        }
        Check::Sudo(check) => authentication::check_sudo(*check, facts),
        Check::RpmSignatures => repositories::check_rpm_signatures(facts),
        Check::ApkRelease => repositories::check_apk_release(facts),
        Check::Release => wrap_in_vec(release::check(facts)),
    }
}

fn build_finding(rule: &Rule, target: &str, outcome: Outcome) -> AuditFinding {
    let status = if outcome.status == Status::Fail && rule.warn_only { Status::Warn } else { outcome.status };
    let is_violation = matches!(status, Status::Fail | Status::Warn);
    let remedy = if rule.remediate && status == Status::Fail { outcome.remedy } else { None };
    let fix = if remedy.is_some() { Some(HARDEN.to_owned()) } else { rule.fix.clone() };
    let explanation = match (&outcome.note, status) {
        (Some(note), Status::Unknown) => format!("could not be determined: {note}"),
        (Some(note), Status::NotApplicable) => note.clone(),
        (Some(note), _) => format!("{}; {note}", rule.rationale),
        (None, _) => rule.rationale.clone(),
    };

    AuditFinding {
        finding: Finding {
            tool: "os-audit".to_owned(),
            target: target.to_owned(),
            check: rule.id.clone(),
            status,
            severity: rule.severity,
            file: outcome.file,
            line: outcome.line,
            current: outcome.current_value,
            want: outcome.expected_value,
            why: explanation,
            fix: if is_violation { fix } else { None },
            reference: rule.reference.clone(),
        },
        standards: rule.standards.clone(),
        remedy,
    }
}

/// Checks the configured value, or the default if nothing sets it.
fn check_value(expected: &ValueConstraint, configured: Option<&str>, default: Option<&str>) -> Outcome {
    let outcome = match (configured, default) {
        (Some(value), _) => Outcome::pass_if(expected.accepts(value)).with_current(value),
        (None, Some(value)) => Outcome::pass_if(expected.accepts(value))
            .with_current(value)
            .with_note("not set: this is the default"),
        (None, None) => Outcome::pass_if(false).with_note("not set"),
    };
    outcome.with_expected(expected.describe())
}
