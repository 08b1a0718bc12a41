//! Deletes old backups.
//!
//! Files are verified from newest to oldest until enough valid backups are found; older ones are deleted,
//! valid or not. A backup is recognized by its content, never by its name. Only backups of the same cluster
//! as the newest valid one are pruned. A plain snapshot has no keys, so it never displaces the last archive.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cli::{Answer, Context, StepReporter};
use records::{Action, Change};

use crate::cluster::BackupOrigin;
use crate::verify;

/// The newest backup with this label is the way back from the last upgrade.
const WAY_BACK_PREFIX: &str = "before-upgrade-";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    /// Number of valid backups to keep; at least one.
    pub(crate) valid_count: usize,
    /// Backups up to this age are kept as well.
    pub(crate) max_age: Option<Duration>,
}

/// A backup file, valid or damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
struct BackupFile {
    path: PathBuf,
    modified_at: SystemTime,
    origin: BackupOrigin,
    /// Set once the file has been verified.
    sha256: Option<String>,
}

/// The backups to delete, oldest first, and whether any valid backup exists.
struct PrunePlan {
    to_delete: Vec<BackupFile>,
    has_valid_backup: bool,
}

pub(crate) fn plan(directory: &Path, retention: Retention, out: &mut cli::Out) -> cli::Result {
    let plan = build_plan(directory, retention, SystemTime::now())?;
    for file in &plan.to_delete {
        out.emit(&delete_record(file, directory))?;
    }
    report_outcome(&plan, plan.to_delete.is_empty(), out)
}

pub(crate) fn apply(directory: &Path, retention: Retention, out: &mut cli::Out) -> cli::Result {
    let plan = build_plan(directory, retention, SystemTime::now())?;
    for file in &plan.to_delete {
        // Skip a file that was modified after planning: it may hold a new backup.
        if fs::metadata(&file.path)
            .and_then(|current| current.modified())
            .is_ok_and(|current| current == file.modified_at)
        {
            files::remove(&file.path).context("removing a backup")?;
            out.emit(&delete_record(file, directory))?;
        }
    }

    report_outcome(&plan, true, out)
}

fn report_outcome(plan: &PrunePlan, nothing_to_do: bool, out: &mut cli::Out) -> cli::Result {
    if !plan.has_valid_backup {
        StepReporter::new(out).failed("prune", "guard")?;
        cli::warn_with_hint("no complete backup found: nothing removed", "take one: etcd-check save");
        return Ok(Answer::No);
    }
    Ok(Answer::from(nothing_to_do))
}

fn build_plan(directory: &Path, retention: Retention, now: SystemTime) -> cli::Result<PrunePlan> {
    let candidates = list_backups(directory)?;
    let mut cluster = BackupOrigin::default();
    let mut has_archive = false;
    let mut has_way_back = false;
    let mut valid_count = 0;
    let mut kept_revision = None;
    let mut foreign_count = 0;
    let mut expired_backups = Vec::new();

    for file in candidates {
        if cluster.is_same_cluster(&file.origin) == Some(false) {
            foreign_count += 1;
            continue;
        }

        let backup = verify::verify_file(&file.path)?;
        let revision = if backup.ok { backup.revision } else { None };
        let age = now.duration_since(file.modified_at).unwrap_or_default();
        let is_newest_archive = backup.ok && backup.files.is_some() && !has_archive;
        has_archive |= is_newest_archive;

        let name = file.path.file_name().unwrap_or_default().to_string_lossy();
        if backup.ok && name.starts_with(WAY_BACK_PREFIX) && !has_way_back {
            // This backup is kept, and does not count towards the retention.
            has_way_back = true;
            kept_revision = kept_revision.max(revision);
            cluster.complete_from(file.origin);
            continue;
        }

        let is_old = retention.max_age.is_none_or(|max_age| age > max_age);
        if valid_count >= retention.valid_count && is_old && !is_newest_archive {
            expired_backups.push((BackupFile { sha256: backup.sha256, ..file }, revision));
        } else if backup.ok {
            valid_count += 1;
            kept_revision = kept_revision.max(revision);
            cluster.complete_from(file.origin);
        } else if valid_count < retention.valid_count {
            cli::warn(format!("{}: damaged, not counted as a backup", file.path.display()));
        }
    }

    if foreign_count > 0 {
        let warning =
            format!("backups of another cluster are left alone: {foreign_count} in {}", directory.display());
        cli::warn_with_hint(warning, "give each cluster its own directory");
        expired_backups.retain(|(file, _)| cluster.is_same_cluster(&file.origin) == Some(true));
    }

    // Copying files or a clock change can reorder modification times, so always keep the latest revision.
    let latest_revision = expired_backups
        .iter()
        .map(|(_, revision)| *revision)
        .max()
        .filter(|latest_revision| *latest_revision > kept_revision);
    if let Some(index) = expired_backups.iter().position(|(_, revision)| Some(*revision) == latest_revision) {
        cli::warn(format!(
            "{}: kept, because it has the latest revision",
            expired_backups.remove(index).0.path.display()
        ));
    }

    Ok(PrunePlan {
        to_delete: expired_backups.into_iter().rev().map(|(file, _)| file).collect(),
        has_valid_backup: valid_count > 0 || has_way_back,
    })
}

/// Lists the backups in a directory, newest first.
fn list_backups(directory: &Path) -> cli::Result<Vec<BackupFile>> {
    let context = || format!("reading {}", directory.display());
    let mut backups = Vec::new();
    for entry in fs::read_dir(directory).context(context())? {
        let entry = entry.context(context())?;
        let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
        if is_hidden || !entry.file_type().context(context())?.is_file() {
            continue;
        }
        let file = fs::File::open(entry.path()).context(format!("reading {}", entry.path().display()))?;
        let Some(origin) = BackupOrigin::read(&file) else { continue };
        let modified_at = entry.metadata().and_then(|file| file.modified()).context(context())?;
        backups.push(BackupFile { path: entry.path(), modified_at, origin, sha256: None });
    }

    backups.sort_by(|a, b| (b.modified_at, &b.path).cmp(&(a.modified_at, &a.path)));
    Ok(backups)
}

fn delete_record(file: &BackupFile, directory: &Path) -> Change {
    Change {
        target: directory.display().to_string(),
        path: Some(file.path.display().to_string()),
        action: Action::Delete,
        before_sha256: file.sha256.clone(),
        after_sha256: None,
        diff: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verify::tests::archive;
    use etcd::bolt::{self, Origin};

    const SNAPSHOT: &[u8] =
        include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/etcd.db"));

    /// Creates a directory of files, each one day older than the previous one.
    fn directory(files: &[(&str, &[u8])]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (age, (name, content)) in files.iter().enumerate() {
            let path = dir.path().join(name);
            fs::write(&path, content).unwrap();
            let modified_at = now() - Duration::from_hours(24 * age as u64);
            fs::File::options().append(true).open(path).unwrap().set_modified(modified_at).unwrap();
        }
        dir
    }

    fn now() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_hours(500_000)
    }

    fn deletions(dir: &tempfile::TempDir, valid_count: usize, days: Option<u64>) -> (Vec<String>, bool) {
        let max_age = days.map(|days| Duration::from_hours(days * 24));
        let plan = build_plan(dir.path(), Retention { valid_count, max_age }, now()).unwrap();
        let names =
            plan.to_delete.iter().map(|file| file.path.file_name().unwrap().to_string_lossy().into_owned());
        (names.collect(), plan.has_valid_backup)
    }

    #[test]
    fn deletes_the_oldest_and_keeps_the_newest() {
        let dir = directory(&[("a", SNAPSHOT), ("b", SNAPSHOT), ("c", SNAPSHOT), ("d", SNAPSHOT)]);
        assert_eq!(deletions(&dir, 2, None).0, ["d", "c"]);
        assert_eq!(deletions(&dir, 4, None).0, [""; 0]);
    }

    #[test]
    fn plain_snapshots_never_displace_the_last_archive() {
        let own = archive("a");
        let dir = directory(&[("a", SNAPSHOT), ("b", SNAPSHOT), ("c", &own), ("d", &own)]);
        assert_eq!(deletions(&dir, 1, None).0, ["d", "b"]);
    }

    #[test]
    fn archives_of_a_rebuilt_cluster_with_the_same_member_ids_are_left_alone() {
        let own = archive("a");
        let other = archive("b");
        let dir = directory(&[
            ("a", &own),
            ("b", &other),
            ("c", &own[..20_000]),
            ("d", &other[..20_000]),
            ("e", &own),
        ]);
        assert_eq!(deletions(&dir, 1, None).0, ["e", "c"]);
    }

    #[test]
    fn damaged_backups_do_not_count_and_are_deleted_when_old() {
        let truncated_snapshot = &SNAPSHOT[..20_000];
        let dir = directory(&[
            ("a", truncated_snapshot),
            ("b", SNAPSHOT),
            ("c", truncated_snapshot),
            ("d", SNAPSHOT),
            ("e", truncated_snapshot),
        ]);
        assert_eq!(deletions(&dir, 2, None).0, ["e"]);
        assert_eq!(deletions(&dir, 1, None).0, ["e", "d", "c"]);
    }

    #[test]
    fn deletes_nothing_without_a_valid_backup() {
        let dir = directory(&[("a", &SNAPSHOT[..20_000]), ("b", &SNAPSHOT[..8192])]);
        assert_eq!(deletions(&dir, 1, None), (vec![], false));
    }

    #[test]
    fn keeps_recent_backups_beyond_the_count() {
        let dir = directory(&[("a", SNAPSHOT), ("b", SNAPSHOT), ("c", SNAPSHOT), ("d", SNAPSHOT)]);
        assert_eq!(deletions(&dir, 1, Some(2)).0, ["d"]);
    }

    #[test]
    fn ignores_files_that_are_not_backups() {
        let dir = directory(&[("a", SNAPSHOT), ("b", b"notes"), (".c", SNAPSHOT), ("etcd-2020.db", b"")]);
        fs::create_dir(dir.path().join("sub")).unwrap();
        std::os::unix::fs::symlink("a", dir.path().join("link")).unwrap();
        assert_eq!(deletions(&dir, 1, None), (vec![], true));
    }

    #[test]
    fn ignores_a_database_that_is_not_a_snapshot() {
        let dir = directory(&[("a", SNAPSHOT), ("db", &SNAPSHOT[..SNAPSHOT.len() - 32])]);
        assert_eq!(deletions(&dir, 1, None), (vec![], true));
    }

    #[test]
    fn reading_the_origin_never_panics_on_a_damaged_byte() {
        assert!(
            matches!(bolt::read_origin(SNAPSHOT, SNAPSHOT.len() as u64), Ok(Origin::Snapshot(members)) if !members.is_empty())
        );
        let mut damaged_snapshot = SNAPSHOT.to_vec();
        for offset in 0..damaged_snapshot.len() {
            damaged_snapshot[offset] ^= 0xff;
            let _ = bolt::read_origin(damaged_snapshot.as_slice(), SNAPSHOT.len() as u64);
            damaged_snapshot[offset] ^= 0xff;
        }
    }
}
