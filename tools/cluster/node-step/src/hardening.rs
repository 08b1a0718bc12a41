//! Runs os-audit and os-harden with the rules that are safe on a working host.

use std::fs;

use cli::Context;
use cluster_records::AuditFinding;
use process::ProcessExit;
use records::{Change, Finding, Status};

use crate::rollback::{self, Undo};
use crate::step::{self, Result, Step, exists, pass_on_messages, text};

const JOURNALS: &str = "/var/lib/bareplane/undo/os-harden";
/// The fixes of the first two could reach an application's `hostPath` volume. The document decides the others.
const SKIPPED_RULES: [&str; 4] = ["world-writable", "sticky-missing", "swap-none", "firewall-on"];
/// These would switch unattended upgrades on, which change all hosts in the same hour, without a drain.
const UPDATE_RULES: [&str; 3] = ["upgrades-lists", "upgrades-on", "upgrades-periodic"];
/// CIS Kubernetes 1.12, check 4.1.9.
const EXTRA_RULES: &str = "version: 1
rules:
- {id: kubelet-config-private, why: only the kubelet reads it, file: {path: /var/lib/kubelet/config.yaml, mode: '0600'}}
";

pub(crate) fn run(step: &mut Step, args: &rollback::Args) -> Result {
    let _lock = step.lock()?;
    rollback::run(step)?;
    let Some(settings) = step.required_platform()?.hardening else { return Ok(()) };
    let findings = audit(step, settings.skip)?;
    if step.is_apply() {
        rollback::arm(step, args, &Undo::Hardening(next_journal()))?;
    }
    let output = step.run(&["os-harden", step.verb()], &findings)?;
    report_dependencies(step, &findings, !step::records::<Change>(&output.stdout).is_empty())?;
    step.pass_on(&output)
}

/// Names what is left alone when the host changes, and in every run a module that the next boot will lack.
fn report_dependencies(step: &mut Step, findings: &str, has_changes: bool) -> Result {
    let mut findings: Vec<Finding> = step::records(findings.as_bytes());
    findings.retain(|finding| {
        finding.why.contains(AuditFinding::IN_USE) && (has_changes || finding.status == Status::Warn)
    });
    for finding in findings {
        step.out.emit(&Finding { status: Status::Warn, ..finding })?;
    }
    if has_changes && exists("/usr/bin/unattended-upgrade") {
        cli::info("whether unattended upgrades run is left as it is");
    }

    Ok(())
}

fn audit(step: &Step, mut skipped: Vec<String>) -> Result<String> {
    // node-prep makes these settings, and only on nodes.
    let sysctls = node::REQUIRED_SYSCTLS.iter().map(|parameter| format!("node-{}", parameter.key));
    let modules = node::REQUIRED_MODULES.iter().map(|(name, _)| format!("node-module-{name}"));
    skipped.extend(sysctls.chain(modules).map(|rule| rule.replace(['/', '.', '_'], "-")));

    let rules =
        tempfile::NamedTempFile::new_in("/run").and_then(|file| fs::write(&file, EXTRA_RULES).map(|()| file));
    let rules = rules.context("writing the rules")?;
    let path = rules.path().to_string_lossy();
    let mut words = vec!["os-audit", "--profile", "kubernetes-node", "--rules", &path];
    words.extend(
        skipped
            .iter()
            .map(String::as_str)
            .chain(SKIPPED_RULES)
            .chain(UPDATE_RULES)
            .flat_map(|rule| ["--skip", rule]),
    );

    let output = step.run(&words, "")?;
    // os-harden names the findings that remain.
    if !matches!(output.exit, ProcessExit::Code(0 | 1)) {
        pass_on_messages(&output, 1)?;
    }
    Ok(text(&output.stdout))
}

fn next_journal() -> u64 {
    let entries = fs::read_dir(JOURNALS).into_iter().flatten().flatten();
    // os-harden first deletes a directory that lacks this file.
    let journals = entries.filter(|entry| entry.path().join("journal.json").exists());
    journals.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok()).max().unwrap_or(0) + 1
}

/// A refusal is only printed, since no retry would help.
pub(crate) fn undo(step: &Step, journal: u64) -> Result {
    if !exists(&format!("{JOURNALS}/{journal}")) {
        return Ok(());
    }
    pass_on_messages(&step.run(&["os-harden", "undo", &journal.to_string()], "")?, 2)
}
