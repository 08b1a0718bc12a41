//! Backs up the claims of one pod, between its commands.

use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use cluster_records::volumes::{Content, Outcome};
use process::{ShutdownInhibitor, StopSignal};

use super::child::Abort;
use super::fingerprint::Fingerprint;
use super::hooks::{Exec, Hooks};
use super::location::Location;
use super::restic::{Restic, Summary};
use super::snapshots::{self, Ownership, Snapshot};
use super::state::State;
use super::work::{PodWork, Source};
use crate::claims::api::Api;
use crate::claims::objects::Pod;

/// The interval at which a backup of a mounted volume checks whether its pod is being deleted.
const POD_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct PodBackup<'a> {
    pub(crate) api: &'a Api,
    pub(crate) restic: &'a Restic,
    pub(crate) stop: &'a StopSignal,
    /// The repository's snapshots, oldest first. Each new backup is added.
    pub(crate) snapshots: &'a mut Vec<Snapshot>,
}

/// The result for one claim.
pub(crate) struct ClaimResult {
    pub(crate) outcome: Outcome,
    pub(crate) is_saved: bool,
}

impl ClaimResult {
    pub(crate) fn failed(error: &Error) -> Self {
        Self { outcome: Outcome::Failed(error.to_string()), is_saved: false }
    }
}

/// A snapshot that lacks its last tags.
struct Unfinished {
    summary: Summary,
    tags: Vec<String>,
    content: Content,
}

/// The snapshots of a pod's claims, and a file of any of them that has changed meanwhile.
struct Reading {
    snapshots: Vec<Result<Unfinished>>,
    changed_file: Option<String>,
}

impl PodBackup<'_> {
    /// Returns a result for each of the work's sources.
    pub(crate) fn run(&mut self, work: &PodWork, state: &mut State) -> Vec<ClaimResult> {
        // A signal must not end this process between the pod's two commands.
        let _inhibitor = ShutdownInhibitor::acquire();
        let reading = self.read(work, state);
        let after = run_owed_hook(state);

        let reading = match reading {
            Ok(reading) => reading,
            Err(error) => return work.sources.iter().map(|_| ClaimResult::failed(&error)).collect(),
        };
        let mut results = Vec::new();
        for snapshot in reading.snapshots {
            let outcome =
                snapshot.and_then(|snapshot| self.complete(snapshot, reading.changed_file.as_deref()));
            results.push(match (outcome, &after) {
                (Err(error), _) => ClaimResult::failed(&error),
                (Ok(_), Err(error)) => ClaimResult { is_saved: true, ..ClaimResult::failed(error) },
                (Ok(outcome), Ok(())) => ClaimResult { outcome, is_saved: true },
            });
        }

        results
    }

    /// Runs the pod's command before the backup, saves each source, and checks whether files have changed meanwhile.
    /// The command after the backup is first stored in `state`; the caller runs it, also if this fails.
    fn read(&self, work: &PodWork, state: &mut State) -> Result<Reading> {
        let pod = &work.pod;
        let hooks = Hooks::read(pod)
            .map_err(|reason| Error::invalid(format!("pod {}", pod.metadata.name), reason))?;
        let exec = |words: &Vec<String>| Exec::new(pod, &hooks.container, words);

        let checked_at = Cell::new(Instant::now());
        let has_mount = work.sources.iter().any(|source| matches!(source.location, Some(Location::Mount(_))));
        let abort = || {
            if self.stop.is_requested() {
                return Some(self.stop.reason().to_owned());
            }
            if has_mount && checked_at.get().elapsed() > POD_CHECK_INTERVAL {
                checked_at.set(Instant::now());
                return self.reason_to_leave(pod);
            }
            None
        };

        state.owed_hook = hooks.after.as_ref().map(exec).transpose()?;
        if state.owed_hook.is_some() {
            state.save()?;
        }
        if let Some(words) = &hooks.before {
            exec(words)?.run_hook("the command before the backup", &abort)?;
        }

        let command_of = |source: &Source| match &hooks.backup {
            Some((words, volume)) if *volume == source.volume => Some(words),
            _ => None,
        };
        let mut watched = Vec::new();
        for source in work.sources.iter().filter(|source| command_of(source).is_none()) {
            if let Some(location) = &source.location {
                watched.push(Watched::begin(location.path())?);
            }
        }

        let mut snapshots = Vec::new();
        for source in &work.sources {
            let command = command_of(source).map(exec).transpose();
            snapshots.push(command.and_then(|command| self.save(source, command, &abort)));
        }

        let mut changed_file = None;
        for directory in watched {
            changed_file = changed_file.or(directory.changed_file()?);
        }
        Ok(Reading { snapshots, changed_file })
    }

    /// Returns a reason to abort the backup if the pod has ended. The kubelet cannot unmount a volume that is being
    /// read, so the pod could not start on another node.
    fn reason_to_leave(&self, pod: &Pod) -> Option<String> {
        let current: Option<Pod> = self.api.find(&pod.path()).ok()?;
        let stays =
            current.is_some_and(|current| current.metadata.uid == pod.metadata.uid && current.is_active());
        if stays { None } else { Some(format!("the pod {} has ended", pod.metadata.name)) }
    }

    fn save(&self, source: &Source, command: Option<Exec>, abort: Abort) -> Result<Unfinished> {
        if source.claim.is_block_device() {
            return Err(Error::invalid("", "a raw block device has no files to back up"));
        }

        let location =
            source.location.as_ref().ok_or_else(|| Error::unavailable("", "its volume is not mounted"))?;
        let directory = location.path();

        let metadata = directory.metadata().context(format!("reading {}", directory.display()))?;
        let root = Ownership { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() & 0o7777 };
        let content = if command.is_some() { Content::Output } else { Content::Files };
        let tags = snapshots::first_tags(&source.claim, content, root);

        let summary = if let Some(command) = command {
            self.restic.back_up_output(command.command(), &tags, abort)?
        } else {
            let parent = self.snapshots.iter().rfind(|snapshot| snapshot.is_parent_for(&source.claim));
            self.restic.back_up_files(directory, &tags, parent.map(|parent| parent.id.as_str()), abort)?
        };
        if content == Content::Output && summary.size_bytes == 0 {
            return Err(Error::invalid("the backup command", "it has written nothing"));
        }
        Ok(Unfinished { summary, tags, content })
    }

    /// Decides the outcome of a snapshot, and adds the tags that make it restorable.
    fn complete(&mut self, snapshot: Unfinished, changed_file: Option<&str>) -> Result<Outcome> {
        let outcome = match (snapshot.content, changed_file, snapshot.summary.omission) {
            (Content::Files, Some(path), _) => Outcome::Changed(path.to_owned()),
            // restic has left out a file although none has changed or vanished, so it could not read that file.
            (_, _, Some(error)) => return Err(error),
            _ => Outcome::Saved,
        };

        let last_tags = snapshots::last_tags(outcome == Outcome::Saved, snapshot.summary.size_bytes);
        self.restic.add_tags(&snapshot.summary.snapshot_id, &last_tags, &super::abort_on(self.stop))?;
        self.snapshots.push(Snapshot::just_saved([snapshot.tags, last_tags].concat()));
        Ok(outcome)
    }
}

/// Runs the command after a backup, which is also owed after a failure or a kill. It gets one try.
pub(crate) fn run_owed_hook(state: &mut State) -> Result<()> {
    let Some(hook) = state.owed_hook.take() else { return Ok(()) };
    let result =
        if hook.has_container() { hook.run_hook("the command after the backup", &|| None) } else { Ok(()) };
    state.save()?;
    result
}

/// A directory that is being read.
struct Watched<'a> {
    path: &'a Path,
    before: Fingerprint,
    /// While it is open, the volume cannot be unmounted and leave an empty directory to restic.
    _handle: File,
}

impl<'a> Watched<'a> {
    fn begin(path: &'a Path) -> Result<Self> {
        let context = format!("reading {}", path.display());
        let handle = File::open(path).context(&context)?;
        Ok(Self { path, before: Fingerprint::start(path).context(&context)?, _handle: handle })
    }

    fn changed_file(self) -> Result<Option<String>> {
        let after = Fingerprint::read(self.path).context(format!("reading {}", self.path.display()))?;
        Ok(after.change_since(&self.before).map(|path| path.display().to_string()))
    }
}
