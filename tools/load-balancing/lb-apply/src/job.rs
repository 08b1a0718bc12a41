//! The work on one tree: what apply, undo and the guard share.

use std::path::PathBuf;

use cli::{Answer, Context, Error, Out, StepReporter};
use file_transaction::{FileTree, RevertedChange, TreeWriter};
use process::StopSignal;

use crate::Place;
use crate::patience::Patience;
use crate::pending::PendingReload;
use crate::service::Service;

/// The right to change a tree, and whom to tell.
pub(crate) struct Job<'a> {
    pub(crate) tree: FileTree,
    pub(crate) writer: TreeWriter,
    pub(crate) service: &'a Service,
    pub(crate) stop: &'a StopSignal,
    pub(crate) steps: StepReporter<'a>,
    pub(crate) pending: PendingReload,
}

/// Takes the lock, or says that somebody else has it.
pub(crate) fn lock(tree: &FileTree, place: &Place, steps: &mut StepReporter) -> cli::Result<TreeWriter> {
    let opened = place.open(tree);
    if let Err(file_transaction::Error::Files(files::Error::Locked { .. })) = &opened {
        steps.failed("lock", "locked")?;
    }
    opened.context("locking")
}

impl<'a> Job<'a> {
    /// Takes the lock.
    pub(crate) fn open(
        tree: FileTree,
        place: &Place,
        service: &'a Service,
        stop: &'a StopSignal,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let mut steps = StepReporter::new(out);
        let writer = lock(&tree, place, &mut steps)?;
        let pending = PendingReload::new(&tree, place)?;
        Ok(Self { tree, writer, service, stop, steps, pending })
    }

    /// Records that the daemons have to reload, before their files are restored.
    pub(crate) fn expect_reload(&self) {
        if self.service.can_reload() {
            self.pending.set(true);
        }
    }

    /// Takes back what an earlier run left unfinished.
    pub(crate) fn recover(&mut self) -> cli::Result<Vec<RevertedChange>> {
        if self.tree.unfinished().is_ok_and(|id| id.is_some()) {
            self.expect_reload();
        }
        let recovered = self.writer.recover();
        if recovered.as_ref().is_ok_and(|taken| !taken.is_empty()) {
            self.expect_reload();
        }
        if let Err(error @ file_transaction::Error::Unconfirmed(_)) = &recovered {
            self.steps.failed("lock", "unconfirmed")?;
            let hint = "`lb-apply confirm` keeps it, `lb-apply undo` reverts it";
            return Err(Error::unavailable("locking", error).hint(hint));
        }
        recovered.context("recovering")
    }

    /// Prints what was taken back.
    pub(crate) fn tell(&mut self, taken: &RevertedChange) -> cli::Result<()> {
        for path in &taken.conflicts {
            cli::warn(format!("undoing {}: changed since by another program, left alone", path.display()));
        }
        taken.changes.iter().try_for_each(|change| self.steps.out.emit(change))
    }

    /// Makes the daemons read their files again and asks whether the service
    /// works. A step that fails is told and answered with false.
    pub(crate) fn serve(&mut self, paths: &[PathBuf]) -> cli::Result<bool> {
        if self.service.has_to_reload(paths) {
            let mut patience = Patience::new(self.service.patience(), self.stop);
            let wrong = self.service.reload(&self.tree, paths, &mut patience);
            if !self.judge("reload", "reloading", &wrong)? {
                return Ok(false);
            }
        }
        if self.service.can_verify() {
            let mut patience = Patience::new(self.service.patience(), self.stop);
            let wrong = self.service.verify(&mut patience);
            return self.judge("verify", "verifying", &wrong);
        }
        Ok(true)
    }

    fn judge(&mut self, step: &str, doing: &str, wrong: &[String]) -> cli::Result<bool> {
        wrong.iter().for_each(|why| cli::warn(format!("{doing}: {why}")));
        let told = if wrong.is_empty() { self.steps.done(step) } else { self.steps.failed(step, step) };
        told.map(|()| wrong.is_empty())
    }

    /// Puts the old files back and sees that they serve. Everything is done
    /// first and told then: a full standard output must not stop it half-way.
    pub(crate) fn roll_back(&mut self, id: u64) -> cli::Result {
        let was_pending = self.pending.is_set();
        self.expect_reload();
        let taken = self.writer.roll_back(id);
        let mut wrong = Vec::new();
        match &taken {
            Err(error) => wrong.push(error.to_string()),
            Ok(taken) => {
                let mut patience = Patience::to_the_last(self.service.patience(), self.stop);
                // Two questions: a reload that fails leaves the old worker, which may serve well.
                wrong.extend(self.service.reload(&self.tree, &taken.paths, &mut patience));
                self.pending.set(was_pending || !wrong.is_empty());
                wrong.extend(self.service.verify(&mut patience));
            }
        }
        if let Ok(taken) = &taken {
            self.tell(taken)?;
        }
        wrong.iter().for_each(|why| cli::warn(format!("rolling back: {why}")));
        let back = wrong.is_empty() && taken.is_ok_and(|taken| taken.conflicts.is_empty());
        self.steps.report("rollback", back, Some(if back { "rolled-back" } else { "rollback-failed" }))?;
        Ok(Answer::No)
    }
}
