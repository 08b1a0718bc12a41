//! From a plan to a service that was seen to work, or back.

use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Out};
use file_transaction::{Plan, RevertedChange};
use files::Attributes;
use process::StopSignal;

use crate::input::Set;
use crate::job::Job;
use crate::validate::{self, Daemon, Refusal};
use crate::{Apply, guard, input, rendered};

pub(crate) fn run(args: &Apply, stop: &StopSignal, out: &mut Out) -> cli::Result {
    let mut set = input::read(&args.what.input, args.what.node.as_deref())?;
    let tree = args.place.tree(&set.node)?;
    let mut job = Job::open(tree, &args.place, &args.service, stop, out)?;
    let recovered = job.recover()?;
    let refused = if args.what.force { Vec::new() } else { rendered::of_other_nodes(&job.tree, &set)? };
    if !refused.is_empty() {
        recovered.iter().try_for_each(|taken| job.tell(taken))?;
        return job.steps.out.emit_findings(refused);
    }
    let stale = rendered::stale(&job.tree, &mut set, args.what.prune)?;
    let plan = job.tree.plan(&set.files).context("comparing")?;
    if install(&mut job, args, &set, &plan, &recovered)? == Answer::No {
        return Ok(Answer::No);
    }
    job.pending.set(false);
    plan_apply::report_remaining(plan.changes().count(), &stale, job.steps.out)
}

fn install(job: &mut Job, args: &Apply, set: &Set, plan: &Plan, recovered: &[RevertedChange]) -> cli::Result {
    let all = set.files.iter().map(|file| file.path().to_owned());
    let outdated: Vec<PathBuf> =
        all.filter(|path| job.pending.is_set() || job.service.is_outdated(&job.tree, path)).collect();
    if job.pending.is_set() && !job.service.can_reload() {
        cli::warn_with_hint(
            "an earlier run restored files without a reload",
            "reload haproxy and keepalived",
        );
    }
    if plan.is_empty() && recovered.is_empty() && outdated.is_empty() {
        return Ok(Answer::Yes);
    }
    job.steps.done("lock")?;
    let mut paths: Vec<PathBuf> = plan.contents().map(|(path, _)| path.to_owned()).collect();
    paths.extend(outdated);
    for taken in recovered {
        job.tell(taken)?;
        paths.extend(taken.paths.iter().cloned());
        job.steps.done("recover")?;
    }
    if job.service.has_to_reload(&paths) {
        let reached = job.service.reach(&paths);
        if reached.is_err() {
            job.steps.failed("reach", "unreachable")?;
        }
        reached?;
        job.steps.done("reach")?;
    }
    if plan.is_empty() {
        // The files are right, but whoever died may have left the daemons with others.
        return job.serve(&paths).map(Answer::from);
    }
    check(job, plan)?;
    if job.stop.is_requested() {
        return Err(Error::unavailable("applying", "stopped by a signal; nothing was changed"));
    }
    let id = job.writer.begin(plan).context("writing the journal")?;
    match carry_out(job, args, id, plan, &paths) {
        Ok(true) => Ok(Answer::Yes),
        Ok(false) => job.roll_back(id),
        Err(error) => {
            let _ = job.roll_back(id);
            Err(error)
        }
    }
}

/// Lets each daemon look at its new file, in a private place.
fn check(job: &mut Job, plan: &Plan) -> cli::Result<()> {
    let scratch = job.writer.create_scratch_dir().context("staging")?;
    let mut staged = Vec::new();
    for (number, (path, content)) in plan.contents().enumerate() {
        if let (Some(daemon), Some(content)) = (Daemon::of(path), content) {
            let copy = scratch.join(format!("{number}-{}", daemon.file()));
            files::replace(&copy, content, &Attributes::mode(0o600)).context("staging")?;
            staged.push((daemon, path, copy));
        }
    }
    job.steps.done("stage")?;
    let mut wrong: Vec<String> = Vec::new();
    for (daemon, path, copy) in &staged {
        match validate::check(*daemon, copy) {
            Ok(()) => {}
            Err(Refusal::Mute(error)) => {
                let missing = error.source.kind() == std::io::ErrorKind::NotFound;
                let program = error.program.clone();
                let refused = Err(error).context("validating");
                return refused.map_err(|refused: Error| {
                    if missing {
                        refused.hint(format!(
                            "{program} checks the files before they are installed: install it first"
                        ))
                    } else {
                        refused
                    }
                });
            }
            Err(Refusal::Says(reasons)) => wrong.extend(reasons.iter().map(|why| named(why, copy, path))),
        }
    }
    let _ = std::fs::remove_dir_all(&scratch);
    if !wrong.is_empty() {
        job.steps.failed("validate", "validate")?;
        let lacks_ca = wrong.iter().any(|why| why.contains("ca-file"));
        let refused = Error::invalid_all("validating", wrong);
        return Err(if lacks_ca {
            refused.hint("copy the cluster's ca.crt there first; bareplane-recipes(7) has the first balancer")
        } else {
            refused
        });
    }
    job.steps.done("validate")?;
    job.steps.done("diff")
}

/// A daemon's reason, about the file's real name instead of its copy's.
fn named(why: &str, copy: &Path, path: &Path) -> String {
    let (copy, path) = (copy.display().to_string(), path.display().to_string());
    if why.contains(&copy) { why.replace(&copy, &path) } else { format!("{path}: {why}") }
}

/// Installs, reloads and verifies; false if the service does not work with it.
fn carry_out(job: &mut Job, args: &Apply, id: u64, plan: &Plan, paths: &[PathBuf]) -> cli::Result<bool> {
    if let Some(time) = args.confirm_within {
        guard::start(id, time, args, &job.writer)?;
        job.steps.done("guard")?;
    }
    let installed = job.writer.install(id, plan);
    if installed.is_err() {
        job.steps.failed("install", "install")?;
    }
    installed.context("installing")?;
    plan.changes().try_for_each(|change| job.steps.out.emit(change))?;
    job.steps.done("install")?;
    if !job.serve(paths)? {
        return Ok(false);
    }
    match args.confirm_within {
        Some(_) => job.writer.mark_unconfirmed(id),
        None => job.writer.commit(id, args.keep),
    }
    .context("closing the journal")?;
    Ok(true)
}
