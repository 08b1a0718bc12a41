//! The state of one run of a flow, and its findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input};
use files::{Attributes, Durability};
use platform::{Platform, Selector};
use records::{Action, Change, Finding, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::calico::Calico;
use crate::hosts::{Group, Host};
use crate::operations::Operations;
use crate::options::Options;
use crate::parts::Part;
use crate::reply::{HostFinding, Hosted};
use crate::settings::SettingsPlan;
use crate::sources::Sources;
use crate::upgrade::UpgradePlan;

/// The hosts' directory for documents.
pub(crate) const HOST_DIR: &str = "/run/bareplane";
pub(crate) const HOST_DOCUMENT: &str = "/run/bareplane/platform.yaml";

/// Why a flow does not continue.
#[derive(Debug)]
pub(crate) enum Stop {
    Error(Error),
    /// The flow ends with this status. Its reason has been printed.
    Status(u8),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

pub(crate) type Outcome<T = ()> = Result<T, Stop>;

#[derive(Debug)]
pub(crate) enum Line {
    Output(String),
    Message(String),
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Run {
    pub(crate) tool: String,
    pub(crate) options: Options,
    pub(crate) cluster: String,
    pub(crate) kubernetes: String,
    pub(crate) hosts: Vec<Host>,
    /// The members of the groups that decisions form.
    pub(crate) groups: BTreeMap<Group, BTreeSet<String>>,
    pub(crate) has_checked_hosts: bool,
    /// The CA certificate of the seed, in base64.
    pub(crate) seed_ca: Option<String>,
    pub(crate) selected_parts: BTreeSet<Part>,
    /// The optional parts whose section is in the document.
    pub(crate) sections: BTreeSet<Part>,
    /// The part that is running.
    pub(crate) part: Option<Part>,
    /// The status for what this machine lacks; 0 if it has everything.
    pub(crate) local_status: u8,
    pub(crate) lacks_local_commands: bool,
    /// Missing prerequisites. They forbid an apply; a plan continues.
    pub(crate) missing: Vec<HostFinding>,
    /// Differences between the cluster and the documents. A critical one forbids the run.
    pub(crate) differences: Vec<HostFinding>,
    reported: BTreeSet<String>,
    /// Whether a change is pending, or a finding remains.
    pub(crate) has_differences: bool,
    /// The name of a roll that an earlier run left unfinished.
    pub(crate) unfinished_roll: Option<String>,
    /// Whether that roll stopped because its step refused a node.
    pub(crate) has_refused_step: bool,
    pub(crate) closing_line: Option<String>,
    pub(crate) sources: Sources,
    pub(crate) calico: Calico,
    pub(crate) upgrade: UpgradePlan,
    pub(crate) settings: SettingsPlan,
    pub(crate) operations: Operations,
    #[serde(skip)]
    pub(crate) dir: PathBuf,
    #[serde(skip)]
    pub(crate) output: Vec<Line>,
}

impl Run {
    /// Validates the document and the options, and writes the script's constants into `variables`.
    pub(crate) fn start(options: Options, dir: &Path) -> cli::Result<Self> {
        for name in ["files", "addons", "variables"] {
            let mut builder = fs::DirBuilder::new();
            builder.recursive(true).mode(0o700).create(dir.join(name)).context("creating a directory")?;
        }
        let mut run = Self { tool: options.flow.clone(), options, dir: dir.to_owned(), ..Self::default() };
        let platform = run.read_document(run.options.file.clone())?;
        run.stage(&run.options.file, "platform.yaml")?;
        run.options.fill_in(&platform);
        for (name, values) in run.options.variables(&platform)? {
            let text: String = values.iter().map(|value| format!("{value}\0")).collect();
            run.write(&format!("variables/{name}"), text.as_bytes(), 0o600)?;
        }
        run.cluster.clone_from(&platform.cluster.name);
        run.kubernetes.clone_from(&platform.cluster.kubernetes);
        run.hosts = platform.host_entries().map(Host::new).collect();
        run.selected_parts = Part::parse_list(run.options.get("part"))?;
        run.sections = Part::sections(&platform);
        run.sources = Sources::new(&run, &platform);
        run.calico = Calico::new(&platform);
        run.set_group(Group::Poller, platform.bmc_poller().map(|host| &host.name));
        if platform.defaults.selinux == platform::Selinux::Permissive {
            run.set_group(Group::Permissive, platform.hosts.iter().map(|host| &host.name));
        }
        run.select_hosts()?;
        Ok(run)
    }

    fn select_hosts(&mut self) -> cli::Result<()> {
        let expression = self.options.get("select").unwrap_or("name=*");
        let selector: Selector =
            expression.parse().map_err(|reason| Error::invalid("reading --select", reason))?;
        for label in selector.labels() {
            if !self.hosts.iter().any(|host| host.entry.labels.contains_key(label)) {
                cli::warn(format!("no host has a label {label}"));
            }
        }
        let names = self.names_where(&[], |host| selector.matches(&host.entry));
        if names.is_empty() {
            return Err(Error::invalid("", format!("no host matches --select {expression}")));
        }
        self.set_group(Group::Selected, names);
        Ok(())
    }

    pub(crate) fn load(dir: &Path) -> cli::Result<Self> {
        let text = fs::read_to_string(dir.join("state.json")).context("reading the run's state")?;
        Ok(Self { dir: dir.to_owned(), ..serde_json::from_str(&text).invalid("reading the run's state")? })
    }

    pub(crate) fn store(&self) -> cli::Result<()> {
        self.write("state.json", &serde_json::to_vec(self).invalid("saving the run's state")?, 0o600)
    }

    pub(crate) fn write(&self, name: &str, content: &[u8], mode: u32) -> cli::Result<()> {
        files::replace_with(&self.dir.join(name), content, &Attributes::mode(mode), Durability::ProcessCrash)
            .context("writing the run's files")
    }

    /// Adds a copy of a file to those that all hosts get. They are not secret.
    pub(crate) fn stage(&self, path: &Path, name: &str) -> cli::Result<()> {
        let content = fs::read(path).context(format!("reading {}", path.display()))?;
        self.write(&format!("files/{name}"), &content, 0o644)
    }

    /// Parses the run's copy of the document, which an edit during the run does not change.
    pub(crate) fn document(&self) -> cli::Result<Platform> {
        self.read_document(self.dir.join("files/platform.yaml"))
    }

    fn read_document(&self, path: PathBuf) -> cli::Result<Platform> {
        let mut platform = Input::File(path).parse_document(platform::parse)?;
        platform.resolve_paths(&self.document_path("")?);
        Ok(platform)
    }

    /// Resolves a path of the document, which is relative to it.
    pub(crate) fn document_path(&self, path: &str) -> cli::Result<PathBuf> {
        let document = std::path::absolute(&self.options.file).context("locating the document")?;
        Ok(document.parent().unwrap_or(&document).join(path))
    }

    pub(crate) fn is_plan(&self) -> bool {
        self.options.is_plan
    }

    pub(crate) fn print(&mut self, line: &str) {
        self.output.push(Line::Output(format!("{line}\n")));
    }

    pub(crate) fn print_all<T: Serialize>(&mut self, records: &[Hosted<T>]) {
        records.iter().for_each(|record| self.print(&record.to_line()));
    }

    pub(crate) fn say(&mut self, message: impl Display) {
        self.output.push(Line::Message(format!("{}: {message}", self.tool)));
    }

    pub(crate) fn refuse<T>(&mut self, status: u8, message: impl Display) -> Outcome<T> {
        self.say(message);
        Err(Stop::Status(status))
    }

    pub(crate) fn finding(
        &self,
        host: &str,
        check: &str,
        why: impl Display,
        fix: impl Display,
    ) -> HostFinding {
        let inner = Finding {
            tool: self.tool.clone(),
            target: host.to_owned(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            why: why.to_string(),
            fix: Some(fix.to_string()),
            ..Finding::default()
        };
        Hosted { host: Some(host.to_owned()), inner }
    }

    pub(crate) fn add_missing(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        self.missing.push(self.finding(host, check, why, fix));
    }

    /// Adds a difference that forbids the run.
    pub(crate) fn forbid(&mut self, mut finding: HostFinding) {
        finding.severity = Severity::Critical;
        self.differences.push(finding);
    }

    /// Prints the warnings, and forbids the run for each failure.
    pub(crate) fn sort_findings(&mut self, findings: Vec<HostFinding>) {
        for finding in findings {
            match finding.status {
                Status::Warn => self.print(&finding.to_line()),
                Status::Fail => self.forbid(finding),
                _ => self.differences.push(finding),
            }
        }
    }

    /// Whether a difference is critical, or a node has another role.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.differences
            .iter()
            .any(|finding| finding.severity == Severity::Critical || finding.check == "stage")
    }

    /// Prints the differences that are new, and refuses the run if one forbids it.
    pub(crate) fn report_differences(&mut self) -> Outcome {
        let is_forbidden = self.is_forbidden();
        let mut differences = std::mem::take(&mut self.differences);
        self.has_differences |= !differences.is_empty();
        differences.retain(|finding| self.reported.insert(finding.to_line()));
        let key = |finding: &HostFinding| {
            (finding.host.clone(), finding.target.clone(), finding.check.clone(), finding.why.clone())
        };
        differences.sort_by_cached_key(key);
        differences.dedup_by_key(|finding| key(finding));
        self.print_all(&differences);
        if is_forbidden { self.refuse(1, "refused: see the findings") } else { Ok(()) }
    }

    /// Prints the missing prerequisites, and refuses an apply if there is one. A failed login ends a plan too.
    pub(crate) fn report_missing(&mut self) -> Outcome {
        let missing = std::mem::take(&mut self.missing);
        self.print_all(&missing);
        let failures = missing.iter().filter(|finding| finding.status == Status::Fail);
        let checks: BTreeSet<_> = failures.map(|finding| finding.check.as_str()).collect();
        if checks.is_empty() {
            return Ok(());
        }
        let has_any = |names: &[&str]| names.iter().any(|name| checks.contains(name));
        let has_no_login = has_any(&["unreachable", "host-key", "login"]);
        let list = checks.iter().copied().collect::<Vec<_>>().join(", ");
        if !self.is_plan() || has_no_login || has_any(&["root", "commands"]) {
            let status = if has_no_login || has_any(&["repository-unavailable", "download"]) { 3 } else { 1 };
            return self.refuse(status, format!("refused before any change; see the findings: {list}"));
        }
        self.has_differences = true;
        self.closing_line = Some(format!("this plan cannot be applied yet; see the findings: {list}"));
        Ok(())
    }

    /// Prints a change that no command can plan yet, since the cluster does not exist.
    pub(crate) fn plan_creation(&mut self, path: &str) {
        let seed = self.seed().map(|seed| seed.entry.name.clone());
        let inner = change(seed.as_deref().unwrap_or_default(), path, Action::Create);
        self.print_all(&[Hosted { host: seed, inner }]);
        self.has_differences = true;
    }

    /// Replaces a private file on this machine, and prints the change. A plan only prints it.
    pub(crate) fn save_file(
        &mut self,
        host: Option<&str>,
        target: &str,
        path: &Path,
        content: &[u8],
    ) -> Outcome {
        let action = if path.is_file() { Action::Update } else { Action::Create };
        let mut inner = change(target, &path.to_string_lossy(), action);
        if self.is_plan() {
            self.has_differences = true;
        } else {
            files::replace(path, content, &Attributes::mode(0o600)).unavailable("saving a file")?;
            inner.after_sha256 = Some(files::sha256_hex(content));
        }
        self.print_all(&[Hosted { host: host.map(str::to_owned), inner }]);
        Ok(())
    }

    /// Names the workers that were left out. The status is 3 if one was unavailable.
    pub(crate) fn end(&mut self) -> Outcome {
        let mut status = u8::from(self.has_differences);
        let mut findings = Vec::new();
        for (host, failure) in self.hosts.iter().filter_map(|host| Some((host, host.failure.as_ref()?))) {
            let fix = format!("repair it, and run {} again", self.tool);
            let mut finding =
                self.finding(host.name(), "left-out", "the run continued without this worker", fix);
            finding.current = Some(failure.reason.clone());
            findings.push(finding);
            status = status.max(failure.status);
        }
        self.print_all(&findings);
        if status == 0 { Ok(()) } else { Err(Stop::Status(status)) }
    }
}

pub(crate) fn change(target: &str, path: &str, action: Action) -> Change {
    let (target, path) = (target.to_owned(), Some(path.to_owned()));
    Change { target, path, action, before_sha256: None, after_sha256: None, diff: None }
}
