//! Checks and writes a change of releases. Every verb that changes a file goes through [`Change`].

use std::path::PathBuf;
use std::time::SystemTime;

use app_files::release_log::{Action, Release};
use cli::{Answer, Context, Out};
use oci::Reference;

use crate::file::{self, EditedFile};
use crate::history::History;
use crate::log_file::{self, LogFile};
use crate::rendering::image_name;

pub(crate) fn now() -> String {
    cli::rfc3339(SystemTime::now()).to_string()
}

/// The new lines of the release logs, until they are written together with the files.
#[derive(Default)]
pub(crate) struct Change {
    /// Each log, by the name of its environment's file.
    logs: Vec<(String, LogFile)>,
    _lock: files::EditLock,
}

impl Change {
    /// Waits until no other run is changing a file in the directories of these. Read them only afterwards.
    pub(crate) fn begin(paths: &[PathBuf]) -> cli::Result<Self> {
        let lock = files::EditLock::acquire(paths).context("locking the files")?;
        Ok(Self { logs: Vec::new(), _lock: lock })
    }

    /// Records that the file gets this release, and withdraws the later ones if it is an earlier one. Returns false,
    /// with a message, if the release is withdrawn.
    pub(crate) fn deploy(
        &mut self,
        file: &EditedFile,
        image: &Reference,
        history: &mut History,
        action: Action,
        release: &Release,
    ) -> cli::Result<bool> {
        if is_refused(file, image, history, release) {
            return Ok(false);
        }

        if let Some(running) = history.running().cloned()
            && !history.timeline.mentions(&running)
        {
            history.timeline.record(Action::Found, &running, None);
        }

        // Its commit may reach the remote together with this one, and would then look as if it had run.
        let is_running =
            |proposed: &Release| history.running().is_some_and(|running| running.is_same(proposed));
        if let Some(proposed) = history.in_file.clone().filter(|proposed| !is_running(proposed)) {
            history.timeline.record(Action::Superseded, &proposed, Some(&now()));
        }
        for name in history.timeline.left_by(release) {
            history.timeline.record(Action::Withdrawn, &name, Some(&now()));
        }

        history.timeline.record(action, release, Some(&now()));
        self.record(file, history)?;
        Ok(true)
    }

    /// Adds to the file's log the events that it lacks.
    pub(crate) fn record(&mut self, file: &EditedFile, history: &History) -> cli::Result<()> {
        let events = history.timeline.new_events();
        if events.is_empty() || !log_file::can_have_log(file) {
            return Ok(());
        }

        if !self.logs.iter().any(|(name, _)| *name == file.name) {
            self.logs.push((file.name.clone(), LogFile::read(file)?));
        }
        for (_, log_file) in self.logs.iter_mut().filter(|(name, _)| *name == file.name) {
            log_file.log.append(events);
        }
        Ok(())
    }

    pub(crate) fn report(&self, files: &[EditedFile], out: &mut Out) -> cli::Result<()> {
        for file in files.iter().filter(|file| file.is_changed()) {
            file.report(out)?;
        }
        for (_, log) in &self.logs {
            log.report(out)?;
        }
        Ok(())
    }

    /// Writes all files or none. The logs are put in place first, so that a killed run loses no withdrawal.
    pub(crate) fn write(self, files: &[EditedFile], is_bump: bool, out: &mut Out) -> cli::Result {
        let logs = self.logs.iter().map(|(_, log)| log.stage()).collect::<cli::Result<_>>()?;
        file::write_all(logs, files, is_bump)?;
        self.report(files, out)?;
        Ok(Answer::Yes)
    }
}

/// Whether a release is withdrawn; a message then names the way to allow it.
pub(crate) fn is_refused(file: &EditedFile, image: &Reference, history: &History, release: &Release) -> bool {
    let Some(withdrawal) = history.timeline.withdrawal_of(release) else { return false };
    let name = withdrawal.name.reference(&image_name(image));
    cli::warn_with_hint(
        format!("{}: {name} is withdrawn, and is not released", file.name),
        format!("to allow it again: helm-bump allow --image {name} {}", file.name),
    );
    true
}
