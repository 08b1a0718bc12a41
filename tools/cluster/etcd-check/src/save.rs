//! The `save` and `backup` subcommands: download a snapshot, verify it and store it atomically.

use std::cmp::Reverse;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, StepReporter};
use etcd::{Snapshot, SnapshotHasher};
use nix::sys::statvfs::fstatvfs;
use process::StopSignal;

use crate::cluster::BackupOrigin;
use crate::connect::Connector;
use crate::control_plane::ControlPlane;
use crate::survey::Survey;
use crate::{checks, verify};

/// Maximum time to wait for a snapshot chunk before checking for signals.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum Raft lag at which a member still counts as up to date when choosing the snapshot source.
const MAX_LAG_ENTRIES: u64 = 1_000;

/// Prints the findings that block a backup, and returns whether to proceed: if there are none, or with
/// `force`.
pub(crate) fn check_backup_allowed(survey: &Survey, force: bool, out: &mut cli::Out) -> cli::Result<bool> {
    let blockers: Vec<_> = checks::findings(survey, None).into_iter().filter(checks::blocks_backup).collect();
    for finding in &blockers {
        out.emit(finding)?;
    }
    if blockers.is_empty() {
        return Ok(true);
    }
    if force {
        cli::warn("the cluster is unhealthy: the backup may be out of date or corrupt");
        return Ok(true);
    }

    StepReporter::new(out).failed("save", "guard")?;
    Ok(false)
}

/// Streams a snapshot from the healthiest member, verifies it, and renames it to `target`. With a
/// `control_plane`, the file is an archive that has its files too.
pub(crate) fn save(
    connector: &Connector,
    survey: &Survey,
    target: &Path,
    control_plane: Option<&ControlPlane>,
    force: bool,
    deadline: Instant,
    out: &mut cli::Out,
) -> cli::Result {
    let start = Instant::now();
    let url = healthiest_endpoint(survey)
        .ok_or_else(|| Error::unavailable("taking a snapshot", "no member answers"))?;
    let context = || format!("taking a snapshot of {url}");
    let clients = connector.clients(&[url.to_owned()])?;
    let client = clients.first().ok_or_else(|| Error::invalid(context(), "no endpoint"))?;
    let mut snapshot = client.snapshot(deadline).context(context())?;

    // Catch signals only from here on. Until the member responds, there is no file to clean up.
    let stop_signal = StopSignal::on_signals().unavailable("catching signals")?;

    let writing = || format!("writing {}", target.display());
    if target.is_dir() || target.file_name().is_none() {
        return Err(Error::invalid(writing(), "is a directory"));
    }

    let staged_file =
        files::AtomicFile::create_in_series(target, &files::Attributes::mode(0o600)).context(writing())?;
    let start_archive =
        |node: &ControlPlane| archive::backup::Writer::start(staged_file.file(), &node.metadata, &node.files);
    let archive = control_plane.map(start_archive).transpose().context(writing())?;
    let mut hasher = SnapshotHasher::default();
    let mut has_checked_space = false;

    while let Some(chunk) = next_chunk(&mut snapshot, deadline, &stop_signal)
        .map_err(|reason| Error::unavailable(context(), reason))?
    {
        // Fail early instead of filling a disk that other services use.
        if !has_checked_space {
            let snapshot_bytes = chunk.bytes.len() as u64 + chunk.remaining_bytes;
            ensure_free_space(&staged_file, target, snapshot_bytes)?;
            has_checked_space = true;
        }
        hasher.update(&chunk.bytes);
        staged_file.file().write_all(&chunk.bytes).context(writing())?;
    }

    let digest = hasher.finish();
    let backup = if let Some((archive, node)) = archive.zip(control_plane) {
        node.ensure_unchanged(target)?;
        archive.finish(staged_file.file(), &digest.sha256).context(writing())?;
        verify::verify_open_file(target, staged_file.file())?
    } else {
        verify::check_database(target, staged_file.file(), &digest, start)
    };

    if let Some(reason) = &backup.error_text {
        return Err(Error::unavailable(context(), format!("the snapshot is incomplete: {reason}")));
    }
    if !force && is_of_another_cluster(target, staged_file.file()) {
        let reason =
            format!("{} is a backup of another cluster, or of this one before a restore", target.display());
        cli::warn_with_hint(reason, "choose another name, or replace it with --force");
        StepReporter::new(out).failed("save", "guard")?;
        return Ok(Answer::No);
    }

    staged_file.commit().context(writing())?;
    let elapsed_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    out.emit(&cluster_records::EtcdBackup { endpoint: Some(url.to_owned()), elapsed_ms, ..backup })?;
    Ok(Answer::Yes)
}

fn is_of_another_cluster(target: &Path, new_backup: &File) -> bool {
    let existing_backup = if target.is_file() { File::open(target).ok() } else { None };
    let origins = existing_backup.as_ref().and_then(BackupOrigin::read).zip(BackupOrigin::read(new_backup));
    origins.is_some_and(|(existing, new)| existing.is_same_cluster(&new) == Some(false))
}

/// Returns the next snapshot chunk, or an error message on a signal, timeout or stream error.
fn next_chunk(
    snapshot: &mut Snapshot,
    deadline: Instant,
    stop: &StopSignal,
) -> Result<Option<etcd::Chunk>, String> {
    loop {
        if stop.is_requested() {
            return Err("interrupted".to_owned());
        }
        let poll_deadline = deadline.min(Instant::now() + SIGNAL_POLL_INTERVAL);
        match snapshot.next_chunk(poll_deadline) {
            Err(etcd::Error::Timeout) if poll_deadline < deadline => {}
            result => return result.map_err(|error| error.to_string()),
        }
    }
}

fn ensure_free_space(staged: &files::AtomicFile, target: &Path, bytes: u64) -> cli::Result<()> {
    let context = || format!("writing {}", target.display());
    let disk = fstatvfs(staged.file()).unavailable(context())?;
    let free_bytes = disk.blocks_available().saturating_mul(disk.fragment_size());
    if free_bytes < bytes {
        let reason = format!(
            "the disk is full: {} MiB needed, {} MiB free",
            bytes.div_ceil(1 << 20),
            free_bytes >> 20
        );
        return Err(Error::unavailable(context(), reason));
    }

    Ok(())
}

/// Returns the URL of the best snapshot source. In order of priority, that member reaches consensus, is a
/// voter, is up to date, has no alarm, is a follower (so that writes are not slowed), and has the lowest
/// latency.
fn healthiest_endpoint(survey: &Survey) -> Option<&str> {
    let max_index =
        survey.responses().map(|(_, response)| response.status.raft_index).max().unwrap_or_default();
    let best_member = survey.responses().max_by_key(|(_, response)| {
        let status = &response.status;
        let own_alarms = response.alarms.iter().flatten().filter(|alarm| alarm.member_id == status.member_id);
        let speed = response.consensus.as_ref().ok().map(|latency| Reverse(*latency));
        let is_up_to_date = max_index.saturating_sub(status.raft_index) <= MAX_LAG_ENTRIES;
        let has_no_alarm = own_alarms.count() == 0;
        let is_follower = status.leader != Some(status.member_id);
        (response.consensus.is_ok(), !status.is_learner, is_up_to_date, has_no_alarm, is_follower, speed)
    });
    best_member?.0.endpoint.as_deref()
}
