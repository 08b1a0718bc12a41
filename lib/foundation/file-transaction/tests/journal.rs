//! Plan, apply and undo on a real directory, step by step.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use file_transaction::{DesiredEntry, Error, FileTree};

struct Fixture {
    dir: tempfile::TempDir,
    tree: FileTree,
}

impl Fixture {
    /// Creates a tree with `/etc/a` ("old", mode 0640) and no `/etc/b`.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("etc")).unwrap();
        fs::write(dir.path().join("etc/a"), "old\n").unwrap();
        fs::set_permissions(dir.path().join("etc/a"), PermissionsExt::from_mode(0o640)).unwrap();
        let tree = FileTree::new(dir.path(), "test", "lb1");
        Self { dir, tree }
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn read_file(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap()
    }

    fn apply(&self, desired: &[DesiredEntry]) -> Option<u64> {
        let mut writer = self.tree.open().unwrap();
        assert!(writer.recover().unwrap().is_empty());
        writer.apply(&self.tree.plan(desired).unwrap(), 5).unwrap()
    }
}

fn desired_entries() -> Vec<DesiredEntry> {
    vec![DesiredEntry::file("/etc/a", "new\n", 0o600), DesiredEntry::file("/etc/deep/er/b", "b\n", 0o644)]
}

fn file_mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

#[test]
fn plan_writes_nothing() {
    let fixture = Fixture::new();
    assert_eq!(fixture.tree.plan(&desired_entries()).unwrap().changes().count(), 2);
    assert_eq!(fixture.read_file("etc/a"), "old\n");
    assert!(!fixture.path("var").exists());
}

#[test]
fn undo_restores_content_and_mode_and_removes_created_paths() {
    let fixture = Fixture::new();
    fixture.apply(&desired_entries());
    assert_eq!((fixture.read_file("etc/a").as_str(), file_mode(&fixture.path("etc/a"))), ("new\n", 0o600));
    assert_eq!(fixture.read_file("etc/deep/er/b"), "b\n");

    let reverted_change = fixture.tree.open().unwrap().undo(None).unwrap().unwrap();
    assert_eq!(
        (reverted_change.id, reverted_change.changes.len(), reverted_change.conflicts.len()),
        (1, 2, 0)
    );
    assert_eq!((fixture.read_file("etc/a").as_str(), file_mode(&fixture.path("etc/a"))), ("old\n", 0o640));
    assert!(!fixture.path("etc/deep").exists());
}

#[test]
fn second_apply_writes_nothing() {
    let fixture = Fixture::new();
    assert_eq!(fixture.apply(&desired_entries()), Some(1));
    let inode_and_times = |path: &str| {
        let metadata = fs::metadata(fixture.path(path)).unwrap();
        (metadata.ino(), metadata.mtime_nsec(), metadata.ctime_nsec())
    };
    let metadata_before = (
        inode_and_times("etc/a"),
        inode_and_times("etc/deep/er/b"),
        inode_and_times("var/lib/bareplane/undo/test"),
    );

    assert_eq!(fixture.apply(&desired_entries()), None);
    assert_eq!(
        (
            inode_and_times("etc/a"),
            inode_and_times("etc/deep/er/b"),
            inode_and_times("var/lib/bareplane/undo/test")
        ),
        metadata_before
    );
}

#[test]
fn undo_refuses_after_an_external_edit_and_changes_nothing() {
    let fixture = Fixture::new();
    fixture.apply(&desired_entries());
    fs::write(fixture.path("etc/a"), "by hand\n").unwrap();
    let error = fixture.tree.open().unwrap().undo(None).unwrap_err();
    assert!(matches!(&error, Error::ChangedSince(paths) if paths == &[PathBuf::from("/etc/a")]));
    assert_eq!(fixture.read_file("etc/deep/er/b"), "b\n");
    // A changed mode alone counts too.
    fs::write(fixture.path("etc/a"), "new\n").unwrap();
    fs::set_permissions(fixture.path("etc/a"), PermissionsExt::from_mode(0o644)).unwrap();
    assert!(matches!(fixture.tree.open().unwrap().undo(None), Err(Error::ChangedSince(_))));
}

#[test]
fn undo_restores_a_deleted_file() {
    let fixture = Fixture::new();
    fixture.apply(&[DesiredEntry::absent("/etc/a"), DesiredEntry::absent("/etc/never-was")]);
    assert!(!fixture.path("etc/a").exists());
    fixture.tree.open().unwrap().undo(Some(1)).unwrap();
    assert_eq!((fixture.read_file("etc/a").as_str(), file_mode(&fixture.path("etc/a"))), ("old\n", 0o640));
    assert!(fixture.tree.open().unwrap().undo(Some(1)).unwrap().is_none(), "already undone");
}

#[test]
fn repeated_undo_reverts_newest_first() {
    let fixture = Fixture::new();
    for content in ["1", "2", "3"] {
        fixture.apply(&[DesiredEntry::file("/etc/a", content, 0o600)]);
    }
    for content in ["2", "1", "old\n"] {
        fixture.tree.open().unwrap().undo(None).unwrap();
        assert_eq!(fixture.read_file("etc/a"), content);
    }
    assert!(matches!(fixture.tree.open().unwrap().undo(None), Err(Error::NothingToUndo)));
}

#[test]
fn prunes_old_journals_and_never_reuses_numbers() {
    let fixture = Fixture::new();
    for content in 0..9 {
        fixture.apply(&[DesiredEntry::file("/etc/a", content.to_string(), 0o600)]);
    }
    let mut remaining_ids: Vec<_> = fs::read_dir(fixture.path("var/lib/bareplane/undo/test"))
        .unwrap()
        .filter_map(|entry| entry.unwrap().file_name().to_str().unwrap().parse::<u64>().ok())
        .collect();
    remaining_ids.sort_unstable();
    assert_eq!(remaining_ids, [5, 6, 7, 8, 9]);
}

#[test]
fn does_not_overwrite_an_edit_made_after_planning() {
    let fixture = Fixture::new();
    let plan = fixture.tree.plan(&desired_entries()).unwrap();
    let mut writer = fixture.tree.open().unwrap();
    fs::write(fixture.path("etc/a"), "by hand\n").unwrap();
    let error = writer.apply(&plan, 5).unwrap_err();
    assert!(matches!(error, Error::ChangedSince(_)));
    assert_eq!(fault::Fault::kind(&error), fault::FaultKind::Unavailable, "a retry makes a new plan");
    assert_eq!(fixture.read_file("etc/a"), "by hand\n");
    assert!(!fixture.path("etc/deep").exists());
}

#[test]
fn rolls_back_an_unconfirmed_change_once_its_guard_is_dropped() {
    let fixture = Fixture::new();
    let plan = fixture.tree.plan(&desired_entries()).unwrap();
    let mut writer = fixture.tree.open().unwrap();
    let id = writer.begin(&plan).unwrap();
    let guard = fixture.tree.guard(id).unwrap();
    writer.install(id, &plan).unwrap();
    writer.mark_unconfirmed(id).unwrap();
    assert!(matches!(writer.recover(), Err(Error::Unconfirmed(1))));

    assert_eq!(writer.unconfirmed_change_id().unwrap(), Some(1));
    drop(guard);
    assert_eq!(writer.recover().unwrap()[0].changes.len(), 2);
    assert_eq!(fixture.read_file("etc/a"), "old\n");
}

#[test]
fn recovery_removes_temp_files_of_an_interrupted_recovery() {
    let fixture = Fixture::new();
    let plan = fixture.tree.plan(&desired_entries()).unwrap();
    let mut writer = fixture.tree.open().unwrap();
    let id = writer.begin(&plan).unwrap();
    writer.install(id, &plan).unwrap();

    // Attribute the change to another process, and make this process's recovery fail at a damaged backup.
    let journal = writer.journal_path(id).join("journal.json");
    let backup = writer.journal_path(id).join("0.before");
    let own_pid = std::process::id();
    let journal_json = fs::read_to_string(&journal).unwrap();
    fs::write(&journal, journal_json.replace(&format!("\"pid\": {own_pid}"), "\"pid\": 0")).unwrap();
    fs::write(&backup, "o").unwrap();
    assert!(matches!(writer.recover(), Err(Error::CorruptJournal { .. })));
    fs::write(&backup, "old\n").unwrap();

    fs::write(fixture.path(&format!("etc/.a.{own_pid}-0.tmp")), "ol").unwrap();
    writer.recover().unwrap();
    assert_eq!(fixture.read_file("etc/a"), "old\n");
    assert_eq!(fs::read_dir(fixture.path("etc")).unwrap().count(), 1, "a temporary file stays");
}

#[test]
fn allows_one_writer_at_a_time() {
    let fixture = Fixture::new();
    let writer = fixture.tree.open().unwrap();
    assert!(matches!(fixture.tree.open(), Err(Error::Files(files::Error::Locked { .. }))));
    drop(writer);
    fixture.tree.open().unwrap();
}

#[test]
fn rejects_directories_and_relative_or_duplicate_paths() {
    let fixture = Fixture::new();
    let plan_error = |desired: &[DesiredEntry]| fixture.tree.plan(desired).unwrap_err();
    assert!(matches!(plan_error(&[DesiredEntry::absent("/etc")]), Error::NotAFile(_)));
    assert!(matches!(plan_error(&[DesiredEntry::absent("etc/a")]), Error::RelativePath(_)));
    assert!(matches!(
        plan_error(&[DesiredEntry::absent("/etc/a"), DesiredEntry::absent("/etc/./a")]),
        Error::DuplicatePath(_)
    ));
}

#[test]
fn follows_a_symlink_inside_the_tree_and_preserves_it() {
    let fixture = Fixture::new();
    std::os::unix::fs::symlink("/etc/a", fixture.path("etc/link")).unwrap();
    fixture.apply(&[DesiredEntry::file("/etc/link", "new\n", 0o640)]);
    assert!(fs::symlink_metadata(fixture.path("etc/link")).unwrap().is_symlink());
    assert_eq!(fixture.read_file("etc/a"), "new\n");
}

#[test]
fn undo_rejects_a_corrupt_backup() {
    let fixture = Fixture::new();
    fixture.apply(&desired_entries());
    fs::write(fixture.path("var/lib/bareplane/undo/test/1/0.before"), "o").unwrap();
    assert!(matches!(fixture.tree.open().unwrap().undo(None), Err(Error::CorruptJournal { .. })));
    assert_eq!(
        (fixture.read_file("etc/a").as_str(), fixture.read_file("etc/deep/er/b").as_str()),
        ("new\n", "b\n")
    );
    assert!(fixture.tree.open().unwrap().recover().unwrap().is_empty(), "the undo never started");
}
