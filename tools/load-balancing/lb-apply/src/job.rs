//! Steps that `apply`, `undo` and the guard share: locking, recovery, reload and rollback.

use std::path::PathBuf;

use cli::{Answer, Context, Error, Out, StepReporter};
use file_transaction::{FileTree, RevertedChange, TreeWriter};
use process::{ShutdownInhibitor, StopSignal};

use crate::LocationArgs;
use crate::deadline::StepDeadline;
use crate::pending::PendingReload;
use crate::service::Service;

/// A locked file tree, with the service that uses it and the output for step records.
pub(crate) struct Job<'a> {
    pub(crate) tree: FileTree,
    pub(crate) writer: TreeWriter,
    pub(crate) service: &'a Service,
    pub(crate) stop: &'a StopSignal,
    pub(crate) steps: StepReporter<'a>,
    pub(crate) pending_reload: PendingReload,
    /// A signal must not cut a rollback short.
    pub(crate) _inhibitor: ShutdownInhibitor,
}

/// Acquires the tree's lock. Reports a failed `lock` step if another process holds it.
pub(crate) fn lock(
    tree: &FileTree,
    location: &LocationArgs,
    steps: &mut StepReporter,
) -> cli::Result<TreeWriter> {
    let open_result = location.open(tree);
    if let Err(file_transaction::Error::Files(files::Error::Locked { .. })) = &open_result {
        steps.failed("lock", "locked")?;
    }
    open_result.context("locking")
}

impl<'a> Job<'a> {
    /// Locks `tree` and creates the job.
    pub(crate) fn open(
        tree: FileTree,
        location: &LocationArgs,
        service: &'a Service,
        stop: &'a StopSignal,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let mut steps = StepReporter::new(out);
        let writer = lock(&tree, location, &mut steps)?;
        let pending_reload = PendingReload::new(&tree, location)?;

        Ok(Self {
            tree,
            writer,
            service,
            stop,
            steps,
            pending_reload,
            _inhibitor: ShutdownInhibitor::acquire(),
        })
    }

    /// Records that the daemons have to reload, before their files are restored.
    pub(crate) fn mark_reload_pending(&self) {
        if self.service.can_reload() {
            self.pending_reload.set(true);
        }
    }

    /// Rolls back the changes that an earlier run left unfinished.
    pub(crate) fn recover(&mut self) -> cli::Result<Vec<RevertedChange>> {
        if self.tree.unfinished_change_id().is_ok_and(|id| id.is_some()) {
            self.mark_reload_pending();
        }

        let recover_result = self.writer.recover();
        if recover_result.as_ref().is_ok_and(|rollbacks| !rollbacks.is_empty()) {
            self.mark_reload_pending();
        }
        if let Err(error @ file_transaction::Error::Unconfirmed(_)) = &recover_result {
            self.steps.failed("lock", "unconfirmed")?;
            let hint = "`lb-apply confirm` keeps it, `lb-apply undo` reverts it";
            return Err(Error::unavailable("locking", error).hint(hint));
        }
        recover_result.context("recovering")
    }

    /// Prints the changes of a rollback, and warns about files that were skipped because another program
    /// changed them.
    pub(crate) fn report_rollback(&mut self, rollback: &RevertedChange) -> cli::Result<()> {
        for path in &rollback.conflicts {
            cli::warn(format!("undoing {}: changed since by another program, left alone", path.display()));
        }
        for change in &rollback.changes {
            self.steps.out.emit(change)?;
        }
        Ok(())
    }

    /// Reloads the daemons that use `paths` and verifies the service. Reports a failed step and returns false
    /// if either fails.
    pub(crate) fn reload_and_verify(&mut self, paths: &[PathBuf]) -> cli::Result<bool> {
        if self.service.needs_reload(paths) {
            let mut deadline = StepDeadline::new(self.service.step_timeout(), self.stop);
            let errors = self.service.reload(&self.tree, paths, &mut deadline);
            if !self.report_step("reload", "reloading", &errors)? {
                return Ok(false);
            }
        }
        if self.service.can_verify() {
            let mut deadline = StepDeadline::new(self.service.step_timeout(), self.stop);
            let errors = self.service.verify(&mut deadline);
            return self.report_step("verify", "verifying", &errors);
        }

        Ok(true)
    }

    fn report_step(&mut self, step: &str, context: &str, errors: &[String]) -> cli::Result<bool> {
        for error in errors {
            cli::warn(format!("{context}: {error}"));
        }
        let report_result =
            if errors.is_empty() { self.steps.done(step) } else { self.steps.failed(step, step) };
        report_result.map(|()| errors.is_empty())
    }

    /// Restores the old files, reloads and verifies. Output comes last, so that a failing standard output
    /// cannot interrupt the rollback.
    pub(crate) fn roll_back(&mut self, id: u64) -> cli::Result {
        let was_pending = self.pending_reload.is_set();
        self.mark_reload_pending();
        let rollback = self.writer.roll_back(id);
        let mut errors = Vec::new();
        match &rollback {
            Err(error) => errors.push(error.to_string()),
            Ok(rollback) => {
                let mut deadline = StepDeadline::for_rollback(self.service.step_timeout(), self.stop);
                // Verify even if the reload fails: the old worker keeps running and may still serve.
                errors.extend(self.service.reload(&self.tree, &rollback.paths, &mut deadline));
                self.pending_reload.set(was_pending || !errors.is_empty());
                errors.extend(self.service.verify(&mut deadline));
            }
        }

        if let Ok(rollback) = &rollback {
            self.report_rollback(rollback)?;
        }
        for error in &errors {
            cli::warn(format!("rolling back: {error}"));
        }

        let is_restored = errors.is_empty() && rollback.is_ok_and(|rollback| rollback.conflicts.is_empty());
        self.steps.report(
            "rollback",
            is_restored,
            Some(if is_restored { "rolled-back" } else { "rollback-failed" }),
        )?;
        Ok(Answer::No)
    }
}
