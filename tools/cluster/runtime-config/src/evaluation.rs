//! Judges a machine's configuration as it is, and computes the fixed text of config.toml.

use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;
use platform::{Host, Role};
use records::{Finding, Status};

use crate::checks::{self, Edit, Outcome, TOOL};
use crate::config::{CONFIG_FILE, Config};
use crate::desired::DesiredConfig;
use crate::toml_text::{ParseError, TomlText};
use crate::{logins, managed_files};

/// The findings for a configuration, and its fixed text.
pub(crate) struct Evaluation {
    pub(crate) report: InspectionReport,
    /// The whole fixed file; unchanged if there is nothing to fix.
    pub(crate) config_text: TomlText,
    /// The reasons why the file cannot be edited.
    pub(crate) edit_errors: Vec<String>,
    /// The paths of the files that containerd reads when it starts.
    pub(crate) files: Vec<String>,
    /// The pause image that replaces the one in effect, if any.
    pub(crate) new_pause_image: Option<String>,
    /// The directory of the registries' hosts.toml files.
    pub(crate) registry_dir: String,
}

impl Evaluation {
    fn without_text(report: InspectionReport, edit_errors: Vec<String>) -> Self {
        let config_text = TomlText::parse("").expect("an empty text is valid TOML");
        Self {
            report,
            config_text,
            edit_errors,
            files: Vec::new(),
            new_pause_image: None,
            registry_dir: managed_files::DEFAULT_REGISTRY_DIR.to_owned(),
        }
    }
}

pub(crate) fn has_kubelet(host: &Host) -> bool {
    host.has_role(Role::ControlPlane) || host.has_role(Role::Worker)
}

/// Evaluates a machine's configuration and its imports, and plans the edit.
pub(crate) fn inspect(machine: &Machine, host: &Host, desired: &DesiredConfig) -> node::Result<Evaluation> {
    if !has_kubelet(host) {
        let mut report = InspectionReport::new(TOOL, &host.name);
        report.not_applicable("runtime", "no kubelet runs here");
        return Ok(Evaluation::without_text(report, Vec::new()));
    }

    let (current_text, current_logins) =
        machine.read_text(CONFIG_FILE)?.as_deref().map(logins::split).unzip();
    let mut evaluation = evaluate(current_text.as_deref(), machine, host, desired)?;
    if evaluation.edit_errors.is_empty() {
        let current_logins = current_logins.unwrap_or_default();
        let new_logins = check_logins(&mut evaluation, &current_logins, desired);
        let new_text = evaluation.config_text.as_str();
        if new_text != current_text.unwrap_or_default() || new_logins != current_logins {
            let text = logins::join(new_text, &new_logins);
            evaluation.report.desired_entries.push(if new_logins.is_empty() && current_logins.is_empty() {
                machine.with_content(CONFIG_FILE, text)
            } else {
                DesiredEntry::file(CONFIG_FILE, text, 0o600).secret()
            });
        }
    }

    managed_files::check_open_files(machine, desired, &mut evaluation.report)?;
    managed_files::check_proxy(machine, desired, &mut evaluation.report)?;
    managed_files::check_mirrors(machine, desired, &evaluation.registry_dir, &mut evaluation.report)?;
    evaluation.files.extend([managed_files::PROXY_FILE, managed_files::LIMITS_FILE].map(str::to_owned));
    Ok(evaluation)
}

/// Returns the block of logins that the file is to have.
fn check_logins(evaluation: &mut Evaluation, current: &str, desired: &DesiredConfig) -> String {
    const CHECK: &str = "registry-login";

    let Evaluation { report, config_text, .. } = evaluation;
    match logins::render(desired, config_text) {
        None => {
            report
                .warn(CHECK, "a password of cluster.registries was not given, so all logins stay as they are")
                .fix(managed_files::SECRETS_FIX);
        }
        Some(block) if TomlText::parse(logins::join(config_text.as_str(), &block)).is_err() => {
            report
                .fail(CHECK, "the file has its own login for a registry of cluster.registries, or an inline table for them")
                .file(CONFIG_FILE)
                .fix("remove it from the file, or the login from the platform document");
        }
        Some(block) if block != current => {
            report.fail_fixable(CHECK, "the logins differ from the platform document").file(CONFIG_FILE);
            return block;
        }
        Some(_) => {}
    }

    current.to_owned()
}

/// Evaluates a text as the machine's config.toml; `current` is `None` if the file does not exist.
pub(crate) fn evaluate(
    current: Option<&str>,
    machine: &Machine,
    host: &Host,
    desired: &DesiredConfig,
) -> node::Result<Evaluation> {
    let original = match parse(current.unwrap_or_default()) {
        Ok(text) => text,
        Err(ParseError { line, reason }) => {
            let mut report = InspectionReport::new(TOOL, &host.name);
            report
                .fail("toml", format!("containerd does not start with it: {reason}"))
                .file(CONFIG_FILE)
                .line(line);
            return Ok(Evaluation::without_text(report, vec![format!("line {line}: {reason}")]));
        }
    };

    let check = |text: &TomlText, has_file| -> node::Result<(Outcome, Vec<String>)> {
        let config = Config::load(machine, text.clone(), desired.release)?;
        let outcome = checks::run(&config, has_file, machine, &host.name, desired);
        Ok((outcome, config.files.into_iter().map(|file| file.path).collect()))
    };
    let (Outcome { report, mut edits, is_legacy, new_pause_image, registry_dir }, files) =
        check(&original, current.is_some())?;
    let mut evaluation = Evaluation {
        report,
        config_text: original.clone(),
        edit_errors: Vec::new(),
        files,
        new_pause_image,
        registry_dir,
    };

    if is_legacy && !edits.is_empty() {
        let reason = "configuration version 1 is read but not edited: run `containerd config migrate` first";
        evaluation.edit_errors.push(reason.to_owned());
        return Ok(evaluation);
    }

    // One edit at a time, because it may change which sections are in effect.
    let mut applied = Vec::new();
    let mut final_report = None;
    while let Some(edit) = edits.into_iter().find(|edit| !applied.contains(edit)) {
        if let Err(ParseError { line, reason }) = apply(&edit, &mut evaluation.config_text) {
            evaluation.edit_errors.push(format!("line {line}: cannot place the setting here: {reason}"));
        }
        applied.push(edit);
        let (outcome, _) = check(&evaluation.config_text, true)?;
        edits = outcome.edits;
        final_report = Some(outcome.report);
    }

    match final_report {
        // The file had only warnings, and the edits would add a failure, so they are dropped.
        Some(report) if failures(&evaluation.report).is_empty() && !failures(&report).is_empty() => {
            evaluation.config_text = original;
        }
        Some(report) => mark_fixable(&mut evaluation.report, &report),
        None => {}
    }
    Ok(evaluation)
}

fn parse(text: &str) -> Result<TomlText, ParseError> {
    // Invalid UTF-8 was replaced on reading, so writing the text back would lose those bytes.
    match (1..).zip(text.lines()).find(|(_, line)| line.contains('\u{fffd}')) {
        Some((line, _)) => Err(ParseError { line, reason: "not UTF-8".into() }),
        None => TomlText::parse(text),
    }
}

fn apply(edit: &Edit, text: &mut TomlText) -> Result<(), ParseError> {
    fn keys(path: &[String]) -> Vec<&str> {
        path.iter().map(String::as_str).collect()
    }

    match edit {
        Edit::SetVersion(version) if text.get(&["version"]).is_some() => {
            text.set(&["version"], &version.to_string())
        }
        Edit::SetVersion(version) => text.prepend_line(&format!("version = {version}")),
        Edit::Set(path, value) => text.set(&keys(path), value),
        Edit::Push(path, item) => text.push(&keys(path), item),
        Edit::Remove(path, item) => text.remove(&keys(path), item),
    }
}

fn failures(report: &InspectionReport) -> Vec<&Finding> {
    report
        .findings
        .iter()
        .map(|item| &item.finding)
        .filter(|finding| finding.status == Status::Fail)
        .collect()
}

/// Marks a failure as fixable exactly if the fixed text lacks it, and adds the failures that only the fixed
/// text shows: those of a section that had no effect before.
fn mark_fixable(report: &mut InspectionReport, final_report: &InspectionReport) {
    let is_same = |a: &Finding, b: &Finding| {
        (&a.check, &a.why, &a.file, &a.want) == (&b.check, &b.why, &b.file, &b.want)
    };
    let remaining = failures(final_report);
    for item in report.findings.iter_mut().filter(|item| item.finding.status == Status::Fail) {
        item.is_fixable = !remaining.iter().any(|finding| is_same(finding, &item.finding));
    }
    for finding in remaining {
        if !failures(report).into_iter().any(|known| is_same(known, finding)) {
            *report.fail(&finding.check, "") = finding.clone();
        }
    }
}

#[cfg(test)]
mod tests;
