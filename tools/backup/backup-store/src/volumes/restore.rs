//! Writes a backup into the volume that the restore's pod has mounted on this node.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use cli::{Answer, Context, Error, Out, Result};
use cluster_records::volumes::{Content, VolumeBackup};
use files::Lock;
use process::StopSignal;
use records::{Rule, Severity, Status};

use super::child::{Abort, Running};
use super::hooks::{Exec, Hooks};
use super::location::Location;
use super::restic::{Access, OUTPUT_FILE, Restic};
use super::snapshots::Ownership;
use super::state;
use super::swap::{self, Swap};
use crate::claims::api::{Api, KUBELET_CONF};
use crate::claims::helper_pod::STAGING;
use crate::claims::mount::Restore;
use crate::claims::objects::Pod;

const RULE: Rule = Rule::new(
    crate::TOOL,
    "volume-restore",
    Severity::High,
    "the backup was not restored; the volume is as it was",
);

/// Answers no if the restore has failed before it has touched the volume's files.
pub(crate) fn run(restore: &Restore, keys: Vec<Access>, out: &mut Out) -> cli::Result {
    let backup = &restore.record.backup;
    let access = keys.into_iter().find(|access| access.repository == backup.repository);
    let access = access
        .ok_or_else(|| Error::invalid("reading the keys", format!("none opens {}", backup.repository)))?;
    let restic = Restic::as_reader(access)?;

    // The step of an interrupted run may still be writing.
    let lock_path = state::lock_path(&restore.target.derived_name("restore"))?;
    let lock = Lock::acquire_blocking(&lock_path).context("locking the volume")?;
    lock.share_with_children().context("locking the volume")?;

    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let api = Api::connect(KUBELET_CONF, &stop)?;
    let pod: Pod = api.get(&restore.pod_path())?;
    let root = locate(&api, restore, &pod)?;
    let staging = pod.metadata.annotations.get(STAGING).filter(|name| !name.contains(['/', '.']));
    let staging = staging.ok_or_else(|| Error::invalid("reading the pod", format!("it lacks {STAGING}")))?;

    let context = format!("replacing the files in {}", root.display());
    let swap = Swap::new(&root);
    swap.recover(staging).context(&context)?;

    let stager = Stager { restic: &restic, backup, pod: &pod, root: &root, abort: &super::abort_on(&stop) };
    match swap.staging_dir(staging).context(&context).and_then(|directory| stager.fill(directory)) {
        Ok(content) => swap.commit(&content).context(&context).map(|()| Answer::Yes),
        Err(error) => {
            swap.discard().context(&context)?;
            out.emit_findings([RULE
                .finding(&restore.record.claim, Status::Fail)
                .with_current(error.to_string())])
        }
    }
}

fn locate(api: &Api, restore: &Restore, pod: &Pod) -> Result<PathBuf> {
    let claim = restore.mounted_claim();
    let location = match api.volume_of(&api.get(&claim.path())?)? {
        Some(volume) => Location::find(pod, &volume)?,
        None => None,
    };
    let location =
        location.ok_or_else(|| Error::unavailable(format!("restoring {claim}"), "it is not mounted here"))?;
    Ok(location.path().to_owned())
}

struct Stager<'a> {
    restic: &'a Restic,
    backup: &'a VolumeBackup,
    pod: &'a Pod,
    root: &'a Path,
    abort: Abort<'a>,
}

impl Stager<'_> {
    /// Returns the directory that has the verified content.
    fn fill(&self, staging: PathBuf) -> Result<PathBuf> {
        if self.backup.content == Content::Files {
            self.restic.restore(&self.backup.snapshot, &staging, self.abort)?;
            return only_directory(&staging);
        }

        let snapshots = self.restic.snapshots(self.abort)?;
        let snapshot = snapshots.iter().find(|snapshot| snapshot.id == self.backup.snapshot);
        let ownership = snapshot.and_then(super::snapshots::Snapshot::root);
        let ownership =
            ownership.ok_or_else(|| Error::unavailable("reading the backup", "it has been deleted"))?;
        prepare_directories(&staging, self.root, ownership).context("preparing the volume")?;

        let hooks = Hooks::read(self.pod).map_err(|reason| Error::invalid("reading the pod", reason))?;
        match &hooks.restore {
            Some(words) => self.feed(&Exec::new(self.pod, &hooks.container, words)?, &staging)?,
            None => self.restic.restore(&self.backup.snapshot, &staging, self.abort)?,
        }
        Ok(staging)
    }

    fn feed(&self, exec: &Exec, staging: &Path) -> Result<()> {
        let (reader, writer) = std::io::pipe().context("creating a pipe")?;
        let dump = self.restic.dump(&self.backup.snapshot, OUTPUT_FILE, writer)?;
        let mut command = exec.command();
        command.stdin(reader).stdout(Stdio::null());

        let loaded = Running::start(command, "the restore command")?.finish(self.abort);

        // Either failure causes the other, so both are told.
        match (loaded, dump.finish(self.abort)) {
            (Err(own), Err(of_restic)) => Err(Error::invalid_all("", [own, of_restic])),
            (Err(error), _) | (_, Err(error)) => Err(error),
            _ if !has_file(staging).context("reading the volume")? => {
                Err(Error::invalid("the restore command", "it has written no file into the volume"))
            }
            _ => Ok(()),
        }
    }
}

fn only_directory(staging: &Path) -> Result<PathBuf> {
    let entries = fs::read_dir(staging).context("reading the restored files")?;
    match &entries.flatten().map(|entry| entry.path()).collect::<Vec<_>>()[..] {
        [path] if swap::is_directory(path) => Ok(path.clone()),
        _ => Err(Error::invalid("reading the restored files", "the snapshot is not that of one volume")),
    }
}

/// Gives the directories that the kubelet has made for a container's mounts the owners of those that they replace.
fn prepare_directories(staging: &Path, former: &Path, ownership: Ownership) -> std::io::Result<()> {
    swap::set_ownership(staging, ownership)?;
    for entry in fs::read_dir(staging)? {
        let entry = entry?;
        if !swap::is_directory(&entry.path()) {
            continue;
        }

        let counterpart = former.join(entry.file_name());
        let own = match counterpart.symlink_metadata() {
            Ok(metadata) if metadata.is_dir() => {
                Ownership { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() }
            }
            _ => ownership,
        };
        prepare_directories(&entry.path(), &counterpart, own)?;
    }

    Ok(())
}

fn has_file(directory: &Path) -> std::io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_type()?.is_dir() || has_file(&entry.path())? {
            return Ok(true);
        }
    }
    Ok(false)
}
