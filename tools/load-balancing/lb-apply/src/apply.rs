//! `lb-apply apply`: validates, installs, reloads and verifies, and rolls back on failure.

use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Out};
use file_transaction::{Plan, RevertedChange};
use files::Attributes;
use process::StopSignal;

use crate::input::FileSet;
use crate::job::Job;
use crate::validate::{self, Daemon, ValidationError};
use crate::{ApplyArgs, guard, input, rendered};

pub(crate) fn run(args: &ApplyArgs, stop: &StopSignal, out: &mut Out) -> cli::Result {
    let mut file_set = input::read_file_set(&args.input.input, args.input.node.as_deref())?;
    let tree = args.location.tree(&file_set.node)?;
    let mut job = Job::open(tree, &args.location, &args.service, stop, out)?;
    let recovered_changes = job.recover()?;
    let other_node_findings =
        if args.input.force { Vec::new() } else { rendered::other_node_findings(&job.tree, &file_set)? };
    if !other_node_findings.is_empty() {
        for rollback in &recovered_changes {
            job.report_rollback(rollback)?;
        }
        return job.steps.out.emit_findings(other_node_findings);
    }

    let stale_findings = rendered::find_stale_files(&job.tree, &mut file_set, args.input.prune)?;
    file_set.files.extend(args.input.settings(&args.location));
    let plan = job.tree.plan(&file_set.files).context("comparing")?;
    if install(&mut job, args, &file_set, &plan, &recovered_changes)? == Answer::No {
        return Ok(Answer::No);
    }

    job.pending_reload.set(false);
    plan_apply::report_remaining(plan.changes().count(), &stale_findings, job.steps.out)
}

/// Runs all steps from `lock` to `verify`, and rolls a failed change back. If no file changes, it still reloads the
/// daemons that may run an older configuration.
fn install(
    job: &mut Job,
    args: &ApplyArgs,
    file_set: &FileSet,
    plan: &Plan,
    recovered: &[RevertedChange],
) -> cli::Result {
    let all_paths = file_set.files.iter().map(|file| file.path().to_owned());
    let outdated_paths: Vec<PathBuf> = all_paths
        .filter(|path| job.pending_reload.is_set() || job.service.is_outdated(&job.tree, path))
        .collect();

    if job.pending_reload.is_set() && !job.service.can_reload() {
        cli::warn_with_hint(
            "an earlier run restored files without a reload",
            "reload haproxy and keepalived",
        );
    }
    if plan.is_empty() && recovered.is_empty() && outdated_paths.is_empty() {
        return Ok(Answer::Yes);
    }

    job.steps.done("lock")?;
    let mut paths: Vec<PathBuf> = plan.contents().map(|(path, _)| path.to_owned()).collect();
    paths.extend(outdated_paths);
    for rollback in recovered {
        job.report_rollback(rollback)?;
        paths.extend(rollback.paths.iter().cloned());
        job.steps.done("recover")?;
    }

    if job.service.needs_reload(&paths) {
        let reachability = job.service.check_reachable(&paths);
        if reachability.is_err() {
            job.steps.failed("reach", "unreachable")?;
        }
        reachability?;
        job.steps.done("reach")?;
    }

    if plan.is_empty() {
        // The files are current, but an interrupted run may have left the daemons with an older
        // configuration.
        return job.reload_and_verify(&paths).map(Answer::from);
    }

    stage_and_validate(job, plan)?;
    if job.stop.is_requested() {
        return Err(Error::unavailable("applying", "stopped by a signal; nothing was changed"));
    }

    let id = job.writer.begin(plan).context("writing the journal")?;
    match install_and_verify(job, args, id, plan, &paths) {
        Ok(true) => Ok(Answer::Yes),
        Ok(false) => job.roll_back(id),
        Err(error) => {
            let _ = job.roll_back(id);
            Err(error)
        }
    }
}

/// Copies each new configuration to a private directory and has its daemon validate it.
fn stage_and_validate(job: &mut Job, plan: &Plan) -> cli::Result<()> {
    let scratch_dir = job.writer.create_scratch_dir().context("staging")?;
    let mut staged_configs = Vec::new();
    for (number, (path, content)) in plan.contents().enumerate() {
        if let (Some(daemon), Some(content)) = (Daemon::for_config(path), content) {
            let staged_path = scratch_dir.join(format!("{number}-{}", daemon.config_file_name()));
            let content = match daemon {
                Daemon::Keepalived => validate::with_track_files_in(&scratch_dir, content),
                Daemon::Haproxy => content.to_vec(),
            };
            files::replace(&staged_path, &content, &Attributes::mode(0o600)).context("staging")?;
            staged_configs.push((daemon, path, staged_path));
        }
    }

    job.steps.done("stage")?;
    let mut errors: Vec<String> = Vec::new();
    for (daemon, path, staged_path) in &staged_configs {
        match validate::validate_config(*daemon, staged_path) {
            Ok(()) => {}
            Err(ValidationError::CannotRun(error)) => {
                let is_not_installed = error.source.kind() == std::io::ErrorKind::NotFound;
                let program = error.program.clone();
                let result = Err(error).context("validating");
                return result.map_err(|error: Error| {
                    if is_not_installed {
                        error.hint(format!(
                            "{program} checks the files before they are installed: install it first"
                        ))
                    } else {
                        error
                    }
                });
            }
            Err(ValidationError::Rejected(reasons)) => {
                errors.extend(reasons.iter().map(|reason| with_real_path(reason, staged_path, path)));
            }
        }
    }

    let _ = std::fs::remove_dir_all(&scratch_dir);
    if !errors.is_empty() {
        job.steps.failed("validate", "validate")?;
        let lacks_ca = errors.iter().any(|reason| reason.contains("ca-file"));
        let error = Error::invalid_all("validating", errors);
        return Err(if lacks_ca {
            error.hint("copy the cluster's ca.crt there first; bareplane-recipes(7) has the first balancer")
        } else {
            error
        });
    }

    job.steps.done("validate")?;
    job.steps.done("diff")
}

/// Makes a validation message refer to the file's real path instead of the staged copy.
fn with_real_path(message: &str, copy: &Path, path: &Path) -> String {
    let copy = copy.display().to_string();
    let path = path.display().to_string();
    if message.contains(&copy) { message.replace(&copy, &path) } else { format!("{path}: {message}") }
}

/// Installs the files, reloads and verifies. Returns false if the reload or the verification fails.
fn install_and_verify(
    job: &mut Job,
    args: &ApplyArgs,
    id: u64,
    plan: &Plan,
    paths: &[PathBuf],
) -> cli::Result<bool> {
    if let Some(timeout) = args.confirm_within {
        guard::start(id, timeout, args, &job.writer)?;
        job.steps.done("guard")?;
    }

    let install_result = job.writer.install(id, plan);
    if install_result.is_err() {
        job.steps.failed("install", "install")?;
    }

    install_result.context("installing")?;
    for change in plan.changes() {
        job.steps.out.emit(change)?;
    }

    job.steps.done("install")?;
    if !job.reload_and_verify(paths)? {
        return Ok(false);
    }

    match args.confirm_within {
        Some(_) => job.writer.mark_unconfirmed(id),
        None => job.writer.commit(id, args.keep),
    }
    .context("closing the journal")?;
    Ok(true)
}
