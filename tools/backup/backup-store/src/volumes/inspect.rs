//! Lists the backups of all nodes, and restores a sample of them to prove that they can be used.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::process::Stdio;
use std::thread;

use cli::{Context, Error, Out, Result};
use cluster_records::volumes::VolumeBackup;
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};

use super::child::Abort;
use super::restic::{Access, Restic};

const READ_RULE: Rule =
    Rule::new(crate::TOOL, "volume-repository", Severity::High, "the backups of this node cannot be read");
const TEST_RULE: Rule =
    Rule::new(crate::TOOL, "volume-test", Severity::High, "the claim's newest backup can be restored");
/// Each restic takes a core for half a second, to derive its key.
const PARALLEL_LISTS: usize = 8;
const SAMPLE_SIZE: usize = 3;

/// The backups of all repositories that could be read, oldest first, and a finding for each of the others.
struct Listing {
    backups: Vec<VolumeBackup>,
    findings: Vec<Finding>,
}

pub(crate) fn unreadable(repository: &str, error: &Error) -> Finding {
    READ_RULE.finding(repository, Status::Fail).with_current(error.to_string())
}

fn read_listing(repositories: &[Restic], stop: &StopSignal) -> Listing {
    let mut listing = Listing { backups: Vec::new(), findings: Vec::new() };
    for batch in repositories.chunks(PARALLEL_LISTS) {
        let results: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> =
                batch.iter().map(|restic| scope.spawn(|| restic.snapshots(&super::abort_on(stop)))).collect();
            threads.into_iter().map(thread::ScopedJoinHandle::join).collect()
        });

        for (restic, result) in batch.iter().zip(results) {
            let name = restic.repository();
            match result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                Ok(snapshots) => {
                    listing.backups.extend(snapshots.iter().filter_map(|snapshot| snapshot.to_backup(name)));
                }
                Err(error) => listing.findings.push(unreadable(name, &error)),
            }
        }
    }

    listing.backups.sort_by(|one, other| one.created_at.cmp(&other.created_at));
    listing
}

fn open(keys: Vec<Access>) -> Result<Vec<Restic>> {
    keys.into_iter().map(Restic::as_reader).collect()
}

pub(crate) fn list(keys: Vec<Access>, out: &mut Out) -> cli::Result {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let listing = read_listing(&open(keys)?, &stop);

    for backup in &listing.backups {
        out.emit(backup)?;
    }
    out.emit_findings(listing.findings)
}

/// Each run draws other claims, so that regular tests cover them all in time.
pub(crate) fn test(keys: Vec<Access>, scratch: &Path, out: &mut Out) -> cli::Result {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let repositories = open(keys)?;
    let Listing { backups, mut findings } = read_listing(&repositories, &stop);

    let newest: BTreeMap<_, _> = backups.iter().map(|backup| (&backup.claim, backup)).collect();
    let mut sample: Vec<_> = newest.into_values().collect();
    let shuffle = RandomState::new();
    sample.sort_by_key(|backup| shuffle.hash_one(&backup.claim));

    for backup in sample.into_iter().take(SAMPLE_SIZE) {
        let Some(restic) = repositories.iter().find(|restic| restic.repository() == backup.repository) else {
            continue;
        };
        let (status, text) = match test_one(restic, backup, scratch, &super::abort_on(&stop)) {
            Err(error) => (Status::Fail, error.to_string()),
            Ok(_) if !backup.is_consistent => {
                (Status::Fail, "its files changed while they were read".to_owned())
            }
            Ok(method) => {
                (Status::Pass, format!("{method} {} bytes of {}", backup.size_bytes, backup.created_at))
            }
        };
        findings.push(TEST_RULE.finding(&backup.claim, status).with_current(text));
    }

    out.emit_findings(findings)
}

/// A backup that would take much of the disk, which etcd may share, is read and checked without being written.
fn test_one(restic: &Restic, backup: &VolumeBackup, scratch: &Path, abort: Abort) -> Result<&'static str> {
    let context = format!("writing to {}", scratch.display());
    let directory = tempfile::tempdir_in(scratch).context(&context)?;
    let disk =
        nix::sys::statvfs::statvfs(directory.path()).map_err(std::io::Error::from).context(&context)?;

    if backup.size_bytes > disk.blocks_available() * disk.fragment_size() / 4 {
        return restic.dump(&backup.snapshot, "/", Stdio::null())?.finish(abort).map(|_| "read");
    }
    restic.restore(&backup.snapshot, directory.path(), abort).map(|()| "restored")
}
