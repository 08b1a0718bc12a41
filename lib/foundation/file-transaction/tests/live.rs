//! Apply and undo of symbolic links and live settings together with files.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use file_transaction::{DesiredEntry, Error, FileTree, LiveSettings, SettingError};

/// A host whose settings are a map, and which logs the operations on it.
#[derive(Debug, Default)]
struct FakeHost {
    values: RefCell<BTreeMap<String, String>>,
    operations: RefCell<Vec<String>>,
    failing_setting: Cell<Option<&'static str>>,
    /// A setting whose writes succeed without effect.
    ignored_setting: Cell<Option<&'static str>>,
}

impl LiveSettings for FakeHost {
    fn read(&self, name: &str) -> Result<Option<String>, SettingError> {
        Ok(self.values.borrow().get(name).cloned())
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        if self.failing_setting.get() == Some(name) {
            return Err(SettingError::unavailable(format!("writing {name}: no")));
        }
        if self.ignored_setting.get() == Some(name) {
            return Ok(());
        }

        self.operations.borrow_mut().push(format!("{name}={}", value.unwrap_or("-")));
        let mut values = self.values.borrow_mut();
        match value {
            Some(value) => values.insert(name.into(), value.into()),
            None => values.remove(name),
        };
        Ok(())
    }

    fn reload(&self, files: &[PathBuf]) -> Result<(), SettingError> {
        self.operations.borrow_mut().push(format!("settle {}", files.len()));
        Ok(())
    }
}

fn setup() -> (tempfile::TempDir, Rc<FakeHost>, FileTree) {
    let dir = tempfile::tempdir().unwrap();
    let host = Rc::new(FakeHost::default());
    host.values.borrow_mut().extend([("forward".into(), "0".into()), ("swap /f".into(), "on".into())]);
    let live_settings: Rc<dyn LiveSettings> = Rc::<FakeHost>::clone(&host);
    let tree = FileTree::new(dir.path(), "test", "cp1").with_live_settings(live_settings);
    (dir, host, tree)
}

fn desired_entries() -> [DesiredEntry; 4] {
    [
        DesiredEntry::setting("forward", Some("1")),
        DesiredEntry::setting("swap /f", None),
        DesiredEntry::file("/etc/fstab", "#off\n", 0o644),
        DesiredEntry::link("/etc/systemd/system/swap.target", "/dev/null"),
    ]
}

fn apply(tree: &FileTree, desired: &[DesiredEntry]) -> file_transaction::Result<Option<u64>> {
    let mut writer = tree.open().unwrap();
    writer.recover().unwrap();
    writer.apply(&tree.plan(desired).unwrap(), 5)
}

#[test]
fn writes_files_then_reloads_then_writes_settings() {
    let (dir, host, tree) = setup();
    assert_eq!(tree.plan(&desired_entries()).unwrap().changes().count(), 4);
    apply(&tree, &desired_entries()).unwrap();
    assert_eq!(*host.operations.borrow(), ["settle 2", "forward=1", "swap /f=-"]);

    let mask_link = dir.path().join("etc/systemd/system/swap.target");
    assert_eq!(fs::read_link(&mask_link).unwrap(), Path::new("/dev/null"));
    assert!(tree.plan(&desired_entries()).unwrap().is_empty(), "the second plan is empty");

    host.operations.borrow_mut().clear();
    let reverted_change = tree.open().unwrap().undo(None).unwrap().unwrap();
    assert_eq!(reverted_change.changes.len(), 4);
    assert_eq!(*host.operations.borrow(), ["settle 2", "swap /f=on", "forward=0"]);
    assert!(!mask_link.is_symlink() && !dir.path().join("etc").exists());
}

#[test]
fn undo_restores_a_file_that_a_link_replaced() {
    let (dir, _, tree) = setup();
    let unit = dir.path().join("u");
    fs::write(&unit, "[Swap]\n").unwrap();
    apply(&tree, &[DesiredEntry::link("/u", "/dev/null")]).unwrap();
    assert!(unit.is_symlink());
    tree.open().unwrap().undo(None).unwrap();
    assert_eq!(fs::read_to_string(&unit).unwrap(), "[Swap]\n");
    assert!(!unit.is_symlink());
}

#[test]
fn undo_refuses_a_retargeted_link() {
    let (dir, _, tree) = setup();
    apply(&tree, &[DesiredEntry::link("/u", "/dev/null")]).unwrap();
    fs::remove_file(dir.path().join("u")).unwrap();
    symlink("/elsewhere", dir.path().join("u")).unwrap();
    assert!(matches!(tree.open().unwrap().undo(None), Err(Error::ChangedSince(_))));
}

#[test]
fn failed_setting_rolls_back_the_whole_change() {
    let (dir, host, tree) = setup();
    host.failing_setting.set(Some("swap /f"));
    let error = apply(&tree, &desired_entries()).unwrap_err();
    assert_eq!(error.to_string(), "writing swap /f: no");
    assert_eq!(host.values.borrow()["forward"], "0");
    assert!(!dir.path().join("etc").exists());
}

#[test]
fn recovery_rolls_back_partly_written_settings() {
    let (_dir, host, tree) = setup();
    let mut writer = tree.open().unwrap();
    let plan = tree.plan(&desired_entries()).unwrap();
    let id = writer.begin(&plan).unwrap();
    writer.install(id, &plan).unwrap();
    host.values.borrow_mut().insert("swap /f".into(), "on".into());
    drop(writer);

    let reverted_changes = tree.open().unwrap().recover().unwrap();
    assert_eq!(reverted_changes.len(), 1);
    assert_eq!(host.values.borrow()["forward"], "0");
    assert_eq!(host.values.borrow()["swap /f"], "on");
}

#[test]
fn undo_refuses_a_changed_setting_and_skips_a_removed_one() {
    let (_dir, host, tree) = setup();
    apply(&tree, &desired_entries()).unwrap();
    host.values.borrow_mut().insert("forward".into(), "2".into());
    assert!(matches!(tree.open().unwrap().undo(None), Err(Error::ChangedSince(_))));
    host.values.borrow_mut().remove("forward");
    let reverted_change = tree.open().unwrap().undo(None).unwrap().unwrap();
    assert_eq!(reverted_change.changes.len(), 3);
    assert!(!host.values.borrow().contains_key("forward"));
}

#[test]
fn undo_does_not_report_a_setting_that_it_could_not_restore() {
    let (_dir, host, tree) = setup();
    apply(&tree, &desired_entries()).unwrap();
    host.ignored_setting.set(Some("swap /f"));
    let reverted_change = tree.open().unwrap().undo(None).unwrap().unwrap();
    assert_eq!(reverted_change.changes.len(), 3);
}

#[test]
fn rejects_settings_on_an_image_tree() {
    let (dir, _, _) = setup();
    let tree = FileTree::new(dir.path(), "test", "cp1");
    assert!(matches!(tree.plan(&desired_entries()), Err(Error::NotRunning(_))));
}
