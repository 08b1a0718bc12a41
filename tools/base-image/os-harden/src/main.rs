//! Fixes what os-audit found.
//!
//! It reads the output of os-audit(1), and fixes only these findings, on this machine or in a folder. Where
//! possible, it adds its own files instead of editing others.
//!
//! To fix one finding in a folder, check the result, and revert it:
//!
//! ```console
//! $ mkdir -p tree/etc && printf 'ENCRYPT_METHOD MD5\n' > tree/etc/login.defs
//! $ os-audit --root tree --only login-hash > found || echo "status $?"
//! os-audit: login-hash: /etc/login.defs: old hash algorithms are quick to crack
//! os-audit: failed: 1 problem
//! status 1
//! $ os-harden apply --root tree < found
//! {"record":"change","target":"tree","path":"/etc/login.defs","action":"update",[..]
//! $ cat tree/etc/login.defs
//! ENCRYPT_METHOD YESCRYPT
//! $ os-audit --root tree --only login-hash | os-harden plan --root tree && echo nothing left to do
//! nothing left to do
//! $ os-harden undo --root tree
//! {"record":"change","target":"tree","path":"/etc/login.defs","action":"update",[..]
//! ```
//!
//! To harden this machine, or to create an Ansible playbook for others:
//!
//! ```sh
//! $ os-audit --profile kubernetes-node | os-harden apply
//! $ os-audit --profile kubernetes-node --skip sshd-passwords | os-harden plan --as ansible > harden.yaml
//! $ ansible-playbook -i nodes.ini harden.yaml
//! ```
//!
//! # What a fix does
//!
//! A fix only tightens. A value that passes its rule stays, a mode only loses bits, a umask only gains bits,
//! and a list of algorithms gains none. Fixes stay when a later audit skips their rule; `undo` reverts them.
//!
//! `apply` reads every fixed setting back, as os-audit does. A fix that does not take effect is printed as a
//! finding, with status 1. Findings that only you can fix do not change the status; they are named on standard
//! error, as in `46 fixed, 5 need you`. New mount options, disabled modules and the settings of systemd's
//! services take effect at the next boot.
//!
//! Findings are refused if they are of another tree, distribution or machine, or if a failing value has changed
//! to another failing value since the audit. Findings that pass by now are skipped.
//!
//! # Lockout protection
//!
//! os-harden evaluates SSH logins on the tree as it will be. If the changes close a way in and leave no
//! administrator, it makes none of them. Add a key first, or skip the rule with `os-audit --skip`. It considers:
//!
//! - the account: its shell, lock, and the expiry of account and password; `pam_access` and `pam_nologin`
//! - the daemon: `Match`, `AllowUsers` and the other lists, `AuthenticationMethods`, `PermitRootLogin`,
//!   `ForceCommand`, `ChrootDirectory`, accepted algorithms, revoked keys, host keys
//! - each key: its options, and whether the user can read its file and `StrictModes` accepts it
//! - root rights: a root shell through sudoers (with includes, aliases and negation), doas or su, and the
//!   password that these require
//! - users of a directory, such as LDAP, named in `/etc/nsswitch.conf`
//!
//! Files cannot prove that a certificate, an `AuthorizedKeysCommand` or a login from certain addresses works. If
//! only such logins remain, os-harden continues with a warning. It also names administrators who lose access
//! while others keep it. On a running machine, it tests the new SSH configuration before loading it; if the test
//! fails, it reverts everything.
//!
//! # Files
//!
//! `/etc/sysctl.d/99-zz-bareplane-hardening.conf`, `/etc/ssh/sshd_config.d/00-bareplane-hardening.conf`,
//! `/etc/modprobe.d/bareplane-hardening.conf`, `/etc/apt/apt.conf.d/99-zz-bareplane-hardening`, and
//! `99-zz-bareplane-hardening.conf` beside systemd's own files. Lines in other files that would override
//! these are commented out. `/dev/shm` gets an entry in `/etc/fstab` if it has none. The journals for `undo`
//! are in `/var/lib/bareplane/undo/os-harden`; remove them from an image before you publish it.
//!
//! # Ansible and shell
//!
//! `plan --as ansible` and `plan --as shell` print the fixes for other machines with the same image. Both need a
//! POSIX shell and awk there. They edit single lines of each machine's own files, keep its stricter values, and
//! print the paths that they change. Fixes for images only, such as an empty machine ID, are skipped on a
//! running machine. They keep no journal. The full lockout check runs on the audited system only; if it relied
//! on key files, the script stops on a machine that has none of them.
//!
//! # Exit status
//!
//! 0 all fixes are in effect, or printed as tasks; 1 changes pending, a fix had no effect, refused because
//! of a lockout, or `undo` refused because a file was changed since; 2 findings that are incomplete,
//! invalid, outdated or of another system; 3 another run is active, or a file could not be written: try again.

// `Findings` holds the remedies that os-audit printed. `fix::stage` applies them to a `StagedSystem` in
// memory, and `guard::check` tests that result for a lockout. The changes are then applied as a journaled
// transaction, or `render` prints them as a script or playbook.
mod access;
mod edit;
mod error;
mod findings;
mod fix;
mod guard;
mod render;
mod staged;
mod state;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::SystemTime;

use clap::{Parser, Subcommand, ValueEnum};
use cli::{Answer, Context, Input, Out, StepReporter};
use file_transaction::FileTree;
use nix::sys::stat::{Mode, umask};
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use records::{Change, Finding, Rule, Severity};

use crate::access::TreeSettings;
use crate::findings::{Findings, Fix};
use crate::staged::StagedSystem;

const TOOL: &str = "os-harden";
const INTERRUPTED_CHANGE: Rule = Rule::new(
    TOOL,
    "unfinished-change",
    Severity::High,
    "an interrupted change was rolled back, and these findings lack some of its fixes",
)
.fix("run os-audit and os-harden again");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would change
    Plan {
        #[command(flatten)]
        job: HardenArgs,
        /// Print the changes as tasks for other machines
        #[arg(long = "as", value_enum, value_name = "FORMAT")]
        form: Option<ExportFormat>,
    },
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: HardenArgs,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Revert an apply
    Undo(FileUndoArgs),
}

#[derive(clap::Args)]
struct HardenArgs {
    #[command(flatten)]
    place: RootArgs,
    /// Output of os-audit; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// An Ansible playbook.
    Ansible,
    /// A POSIX shell script.
    Shell,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Plan { job: options, form: format } => plan(options, *format, out),
        Command::Apply { job: options, keep: retention } => apply(options, retention.keep, out),
        Command::Undo(FileUndoArgs { root_args: target, id }) => {
            let name = target.host_name().unwrap_or_else(|_| target.root.display().to_string());
            plan_apply::undo(&open_tree(target, &name)?, *id, out)
        }
    }
}

fn plan(options: &HardenArgs, format: Option<ExportFormat>, out: &mut Out) -> cli::Result {
    let (findings, tree) = options.read()?;
    let original_system = StagedSystem::open(&options.place)?;
    if let Some(error) = fix::find_outdated(&original_system, &findings.fixes)? {
        return Err(error);
    }

    let staging = fix::stage(&original_system, &findings.fixes)?;
    let verdict = guard::check(&original_system, &staging.fixed_system, SystemTime::now());
    if !report_lockout(&verdict, out)? {
        return Ok(Answer::No);
    }

    let ineffective_findings = still_failing(&findings.fixes, &staging.fixed_system)?;
    let status = if let Some(format) = format {
        let script_text = match format {
            ExportFormat::Ansible => render::ansible(&original_system, &staging.fixes, &verdict.key_files),
            ExportFormat::Shell => render::shell(&original_system, &staging.fixes, &verdict.key_files),
        };
        out.write(script_text.as_bytes())?;
        Answer::Yes
    } else {
        let plan_status = plan_apply::plan(&tree, &staging.fixed_system.desired_state(), out)?;
        if out.emit_findings(&ineffective_findings)? == Answer::Yes { plan_status } else { Answer::No }
    };

    report_remaining(
        &format!("{} to fix", staging.fixes.len()),
        &[ineffective_findings, findings.manual_fixes].concat(),
    );
    Ok(status)
}

fn apply(options: &HardenArgs, journals_to_keep: usize, out: &mut Out) -> cli::Result {
    // New directories must be readable by services, and writable by root alone.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    let (findings, tree) = options.read()?;
    let rolled_back_changes = roll_back(&tree, out)?;
    let original_system = StagedSystem::open(&options.place)?;
    let interruption_finding = INTERRUPTED_CHANGE.pass_if(&findings.audit.target, false);
    if let Some(error) = fix::find_outdated(&original_system, &findings.fixes)? {
        return if rolled_back_changes.is_empty() {
            Err(error)
        } else {
            out.emit_findings([interruption_finding])
        };
    }

    let staging = fix::stage(&original_system, &findings.fixes)?;
    if !report_lockout(&guard::check(&original_system, &staging.fixed_system, SystemTime::now()), out)? {
        return Ok(Answer::No);
    }

    let desired_state = staging.fixed_system.desired_state();
    let file_plan = tree.plan(&desired_state).context("comparing")?;
    plan_apply::apply(&tree, &desired_state, journals_to_keep, out)?;

    // `original_system` has no staged changes and reads from disk, so it now shows the result of the apply.
    let mut failing_findings = still_failing(&findings.fixes, &original_system)?;
    let is_fixed = |fix: &&&Fix| !failing_findings.contains(&fix.ineffective_finding());
    let fixed_count = staging.fixes.iter().filter(is_fixed).count();

    // An audit of the half-changed tree has no findings for the changes that the rollback reverted.
    let is_reapplied = |old: &Change| {
        file_plan.changes().any(|new| new.path == old.path && new.after_sha256 == old.before_sha256)
    };
    if !rolled_back_changes.iter().all(is_reapplied) {
        failing_findings.push(interruption_finding);
    }

    let status = out.emit_findings(&failing_findings)?;
    report_remaining(&format!("{fixed_count} fixed"), &[failing_findings, findings.manual_fixes].concat());
    Ok(status)
}

/// Reverts the changes of an interrupted run, and returns them.
fn roll_back(tree: &FileTree, out: &mut Out) -> cli::Result<Vec<Change>> {
    let mut changes = Vec::new();
    if tree.has_journals().context("comparing")? {
        let mut writer = tree.open().context("taking the lock")?;
        for recovered_change in writer.recover().context("undoing an unfinished change")? {
            cli::warn(format!("change {} was left unfinished: undone", recovered_change.id));
            for path in &recovered_change.conflicts {
                cli::warn(format!("{} was changed by another program: left alone", path.display()));
            }
            changes.extend(recovered_change.changes);
        }
    }

    for change in &changes {
        out.emit(change)?;
    }
    Ok(changes)
}

/// Returns the findings whose fix is not in effect on a tree.
fn still_failing(fixes: &[Fix], tree: &StagedSystem) -> cli::Result<Vec<Finding>> {
    let mut failing_findings = Vec::new();
    for fix in fixes {
        if !state::passes(tree, &fix.remedy).context("reading the settings back")? {
            failing_findings.push(fix.ineffective_finding());
        }
    }
    Ok(failing_findings)
}

/// Prints the warnings of the lockout check, and returns whether the changes may be made.
fn report_lockout(verdict: &guard::Verdict, out: &mut Out) -> cli::Result<bool> {
    for warning in &verdict.warnings {
        cli::warn(format!("checking who can still log in: {warning}"));
    }
    let Some(advice) = verdict.blocking_advice else { return Ok(true) };
    cli::warn_with_hint(
        "checking who can still log in: nobody could, so nothing is changed",
        format!("{advice}, or leave the rule out with os-audit --skip"),
    );
    StepReporter::new(out).failed("log-in", "guard")?;
    Ok(false)
}

fn report_remaining(summary: &str, remaining: &[Finding]) {
    if !remaining.is_empty() {
        let checks: BTreeSet<_> = remaining.iter().map(|finding| finding.check.as_str()).collect();
        let need_verb = if remaining.len() == 1 { "needs" } else { "need" };
        cli::warn_with_hint(
            format!("{summary}, {} {need_verb} you: {}", remaining.len(), Vec::from_iter(checks).join(", ")),
            "os-audit shows the file and the fix of each",
        );
    }
}

impl HardenArgs {
    fn read(&self) -> cli::Result<(Findings, FileTree)> {
        let findings = Findings::read(&self.file)?;
        findings.check_origin(&self.place)?;
        let tree = open_tree(&self.place, &findings.audit.target)?;
        Ok((findings, tree))
    }
}

fn open_tree(target: &RootArgs, name: &str) -> cli::Result<FileTree> {
    let root: PathBuf = target.root.canonicalize().context(format!("opening {}", target.root.display()))?;
    Ok(target.tree(TOOL, name)?.with_live_settings(Rc::new(TreeSettings::new(root, target.is_live()))))
}
