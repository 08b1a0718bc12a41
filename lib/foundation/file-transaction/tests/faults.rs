//! Fault injection: a kill at every writing system call, and full disks.
//!
//! A child process (this test binary, running one test) applies a plan under strace, which sends SIGKILL at
//! the N-th call of each kind. For every N, each file must be either old or new, and the next run must
//! recover.
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus};

use file_transaction::{DesiredEntry, FileTree};

const TRACED_SYSCALLS: &str = "openat,write,fsync,fchmod,fchown,rename,mkdir,unlink,unlinkat,rmdir,flock";

fn tree(root: &Path) -> FileTree {
    FileTree::new(root, "test", "lb1")
}

fn desired_entries() -> [DesiredEntry; 3] {
    [
        DesiredEntry::file("/etc/a", "new a\n".repeat(2000), 0o600),
        DesiredEntry::file("/etc/deep/b", "new b\n", 0o644),
        DesiredEntry::absent("/etc/c"),
    ]
}

/// Returns every file below `etc` with its mode and content.
fn read_files(root: &Path) -> BTreeMap<OsString, (u32, String)> {
    let mut files = BTreeMap::new();
    for directory in ["etc", "etc/deep"] {
        for entry in fs::read_dir(root.join(directory)).into_iter().flatten() {
            let path = entry.unwrap().path();
            if path.is_file() {
                let mode = fs::metadata(&path).unwrap().mode() & 0o7777;
                let name = path.strip_prefix(root).unwrap().as_os_str().to_owned();
                files.insert(name, (mode, fs::read_to_string(&path).unwrap()));
            }
        }
    }

    files
}

fn create_old_tree(root: &Path) -> BTreeMap<OsString, (u32, String)> {
    fs::create_dir(root.join("etc")).unwrap();
    for name in ["a", "c"] {
        fs::write(root.join("etc").join(name), format!("old {name}\n").repeat(2000)).unwrap();
        fs::set_permissions(root.join("etc").join(name), PermissionsExt::from_mode(0o640)).unwrap();
    }
    read_files(root)
}

fn apply(root: &Path) -> file_transaction::Result<()> {
    let mut writer = tree(root).open()?;
    writer.recover()?;
    writer.apply(&tree(root).plan(&desired_entries())?, 5).map(drop)
}

/// Asserts that an interrupted run left every file complete, and that the next run recovers.
fn assert_recovers(root: &Path, old_files: &BTreeMap<OsString, (u32, String)>, scenario: &str) {
    let new_files = {
        let fresh_dir = tempfile::tempdir().unwrap();
        create_old_tree(fresh_dir.path());
        apply(fresh_dir.path()).unwrap();
        read_files(fresh_dir.path())
    };
    for (name, state) in read_files(root) {
        let is_temporary = name.to_string_lossy().ends_with(".tmp");
        let is_complete = old_files.get(&name) == Some(&state) || new_files.get(&name) == Some(&state);
        assert!(is_complete || is_temporary, "{scenario}: {} is neither old nor new", name.display());
    }

    let mut writer = tree(root).open().unwrap();
    for reverted in writer.recover().unwrap() {
        assert!(reverted.conflicts.is_empty(), "{scenario}: {reverted:?}");
    }

    let recovered_files = read_files(root);
    assert!(
        recovered_files == *old_files || recovered_files == new_files,
        "{scenario}: partly applied after recovery: {:?}",
        recovered_files.keys()
    );
    drop(writer);
    apply(root).unwrap();
    assert!(read_files(root) == new_files, "{scenario}: not applied by the next run");
    tree(root).open().unwrap().undo(None).unwrap();
    assert!(read_files(root) == *old_files, "{scenario}: not undone");
}

/// Runs on a temporary tree, or, as the child to be killed, on the tree in `CHANGE_VICTIM_ROOT`.
#[test]
fn apply_writes_every_file() {
    let victim_root = std::env::var_os("CHANGE_VICTIM_ROOT");
    let temp_dir = if victim_root.is_none() { Some(tempfile::tempdir().unwrap()) } else { None };
    let root = temp_dir.as_ref().map_or_else(|| Path::new(victim_root.as_ref().unwrap()), |dir| dir.path());
    if temp_dir.is_some() {
        create_old_tree(root);
    }
    apply(root).unwrap();
    assert_eq!(fs::read_to_string(root.join("etc/deep/b")).unwrap(), "new b\n");
    assert!(!root.join("etc/c").exists());
}

fn strace(root: &Path, options: &[&str]) -> ExitStatus {
    Command::new("strace")
        .args(["-f", "-qq", "-o"])
        .arg(root.join("trace"))
        .args(["-e", &format!("trace={TRACED_SYSCALLS}")])
        .args(options)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "integration::faults::apply_writes_every_file", "--test-threads=1", "--quiet"])
        .env("CHANGE_VICTIM_ROOT", root)
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .status()
        .unwrap()
}

#[test]
fn recovers_from_a_kill_at_any_system_call() {
    if !test_support::can_strace() {
        return;
    }

    let baseline_dir = tempfile::tempdir().unwrap();
    create_old_tree(baseline_dir.path());
    assert!(strace(baseline_dir.path(), &[]).success());

    let trace = fs::read_to_string(baseline_dir.path().join("trace")).unwrap();
    let mut kills = 0;
    for call in TRACED_SYSCALLS.split(',') {
        // Lines read `PID call(arguments) = result`; counters are per call and thread.
        let calls =
            trace.lines().filter(|line| line.split(' ').any(|word| word.starts_with(&format!("{call}("))));
        for number in 1..=calls.count() {
            let dir = tempfile::tempdir().unwrap();
            let old_files = create_old_tree(dir.path());
            let inject_option = format!("inject={call}:signal=KILL:when={number}");
            if strace(dir.path(), &["-e", &inject_option]).signal() == Some(9) {
                kills += 1;
            }
            assert_recovers(dir.path(), &old_files, &format!("{call} {number}"));
        }
    }

    assert!(kills > 40, "only {kills} runs were killed");
}

#[test]
fn recovers_from_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mount_output =
        Command::new("mount").args(["-t", "tmpfs", "-o", "size=160k", "tmpfs"]).arg(dir.path()).output();
    if !mount_output.is_ok_and(|output| output.status.success()) {
        return test_support::skip("mounting a small tmpfs needs root");
    }

    let mut failed_runs = 0;
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        for free_pages in 0..20 {
            let root = dir.path().join(free_pages.to_string());
            fs::create_dir(&root).unwrap();
            let old_files = create_old_tree(&root);
            let filler = dir.path().join("filler");
            fill_disk(&filler, free_pages);

            let apply_result = apply(&root);
            if let Err(error) = &apply_result {
                use fault::{Fault, FaultKind};
                assert_eq!(error.kind(), FaultKind::Unavailable, "{error}");
                failed_runs += 1;
            }

            fs::remove_file(&filler).unwrap();
            assert_recovers(&root, &old_files, &format!("{free_pages} free pages"));
            fs::remove_dir_all(&root).unwrap();
        }
    }));

    assert!(Command::new("umount").arg(dir.path()).status().unwrap().success());
    outcome.unwrap();
    assert!((5..20).contains(&failed_runs), "{failed_runs} of 20 found the disk full");
}

/// Fills the file system except for `free_pages` pages of 4 KiB.
fn fill_disk(filler: &Path, free_pages: u64) {
    use std::io::Write;
    let mut file = fs::File::create(filler).unwrap();
    while file.write_all(&[0; 4096]).is_ok() {}
    let total_pages = file.metadata().unwrap().len() / 4096;
    file.set_len(total_pages.saturating_sub(free_pages) * 4096).unwrap();
}
