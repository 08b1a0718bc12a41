//! Holds rules against a system.

mod accounts;
mod files;
mod kernel;
mod packages;
mod release;
mod services;
mod settings;
mod sshd;

use base_image_records::{AuditFinding, Remedy};
use hardening::Files;
use records::{Finding, Status};

use crate::facts::Facts;
use crate::rules::{Expected, Rule, Test};

/// What a look at one place found.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    status: Status,
    file: Option<String>,
    line: Option<u32>,
    current: Option<String>,
    want: Option<String>,
    /// What the rule does not say itself.
    note: Option<String>,
    remedy: Option<Remedy>,
}

impl Found {
    fn new(status: Status) -> Self {
        Self { status, file: None, line: None, current: None, want: None, note: None, remedy: None }
    }

    fn holds(yes: bool) -> Self {
        Self::new(if yes { Status::Pass } else { Status::Fail })
    }

    /// Nobody could tell, and why.
    fn unknown(why: impl Into<String>) -> Self {
        Self { note: Some(why.into()), ..Self::new(Status::Unknown) }
    }

    /// The rule means nothing here, and why.
    fn not_applicable(why: impl Into<String>) -> Self {
        Self { note: Some(why.into()), ..Self::new(Status::NotApplicable) }
    }

    fn at(mut self, file: impl Into<String>, line: Option<u32>) -> Self {
        (self.file, self.line) = (Some(file.into()), line);
        self
    }

    fn is(mut self, current: impl Into<String>) -> Self {
        self.current = Some(current.into());
        self
    }

    fn should_be(mut self, want: impl Into<String>) -> Self {
        self.want = Some(want.into());
        self
    }

    fn note(mut self, note: impl Into<String>) -> Self {
        self.note = Some(note.into());
        self
    }

    /// What mends it, if it is broken.
    fn mended_by(mut self, remedy: impl Into<Option<Remedy>>) -> Self {
        self.remedy = remedy.into().filter(|_| self.status == Status::Fail);
        self
    }
}

/// What a rule finds: one finding for each place where it is broken, or one in all.
pub(crate) fn judge(rule: &Rule, target: &str, facts: &Facts) -> Vec<AuditFinding> {
    if rule.images && facts.system.is_running() {
        let found = Found::not_applicable("a running machine has its own");
        return vec![finding(rule, target, found)];
    }
    let needed = rule.needs.is_empty() || rule.needs.iter().any(|path| facts.system.exists(path));
    let found = if needed {
        look(rule, facts).unwrap_or_else(|why| vec![Found::unknown(why)])
    } else {
        vec![Found::not_applicable(format!("no {}", rule.needs.join(" or ")))]
    };
    let may_mend = !rule.remediate_unless.iter().any(|path| facts.system.exists(path));
    // A record cannot carry a file name that is not UTF-8.
    let has_exact_path =
        |found: &Found| found.file.as_ref().is_none_or(|file| !file.contains(char::REPLACEMENT_CHARACTER));
    let found = found
        .into_iter()
        .map(|found| if may_mend && has_exact_path(&found) { found } else { found.mended_by(None) });
    found.map(|found| finding(rule, target, found)).collect()
}

fn look(rule: &Rule, facts: &Facts) -> Result<Vec<Found>, String> {
    let one = |found: Result<Found, String>| found.map(|found| vec![found]);
    match &rule.test {
        Test::File(access) => files::access(access, facts),
        Test::Content(content) => files::content(content, rule.images, facts),
        Test::Search(search) => files::search(search, facts),
        Test::Accounts(what) => accounts::look(*what, facts),
        Test::Sshd { keyword, value } => sshd::look(keyword, value, facts),
        Test::Sysctl { key, value } => one(kernel::parameter(key, value, facts)),
        Test::Mount { path, options } => one(kernel::mount(path, options, facts)),
        Test::Module { name, wanted } => one(kernel::module(name, *wanted, facts)),
        Test::Service { units, switch } => services::look(units, *switch, facts),
        Test::Package { names, there } => one(packages::installed(names, *there, facts)),
        Test::Setting(setting) => one(settings::look(setting, facts)),
        Test::Words(words) => settings::words(words, facts),
        Test::Sources(what) => packages::sources(*what, facts),
        Test::Release => one(release::look(facts)),
    }
}

fn finding(rule: &Rule, target: &str, found: Found) -> AuditFinding {
    let status = if found.status == Status::Fail && rule.warn_only { Status::Warn } else { found.status };
    let is_broken = matches!(status, Status::Fail | Status::Warn);
    let remedy = found.remedy.filter(|_| rule.remediate && status == Status::Fail);
    let fix = if remedy.is_some() { Some("`os-harden apply`".to_owned()) } else { rule.fix.clone() };
    let why = match (&found.note, status) {
        (Some(note), Status::Unknown) => format!("could not be determined: {note}"),
        (Some(note), Status::NotApplicable) => note.clone(),
        (Some(note), _) => format!("{}; {note}", rule.why),
        (None, _) => rule.why.clone(),
    };
    AuditFinding {
        finding: Finding {
            tool: "os-audit".to_owned(),
            target: target.to_owned(),
            check: rule.id.clone(),
            status,
            severity: rule.severity,
            file: found.file,
            line: found.line,
            current: found.current,
            want: found.want,
            why,
            fix: fix.filter(|_| is_broken),
            reference: rule.reference.clone(),
        },
        standards: rule.standards.clone(),
        remedy,
    }
}

/// A value somebody set, or one that holds where nobody did.
fn value(expected: &Expected, set: Option<&str>, default: Option<&str>) -> Found {
    let found = match (set, default) {
        (Some(value), _) => Found::holds(expected.holds(value)).is(value),
        (None, Some(value)) => {
            Found::holds(expected.holds(value)).is(value).note("not set: this is the default")
        }
        (None, None) => Found::holds(false).note("not set"),
    };
    found.should_be(expected.words())
}
