//! Crash tests: node-prep is killed at every system call that writes, and the next run must recover.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");
/// The system calls at which strace injects SIGKILL. strace counts each separately.
const WRITING_SYSCALLS: [&str; 10] =
    ["write", "fsync", "fchmod", "fchown", "rename", "symlink", "mkdir", "unlink", "rmdir", "flock"];

type TreeSnapshot = BTreeMap<PathBuf, Vec<u8>>;

#[test]
fn the_next_run_completes_a_killed_apply() {
    if !test_support::can_strace() {
        return;
    }

    let applied_snapshot = {
        let (tree, _) = create_tree();
        assert!(node_prep(tree.path(), "apply", None).success());
        snapshot(tree.path())
    };
    let kills = kill_at_every_syscall("apply", false, |tree, old, kill_point| {
        assert!(node_prep(tree, "apply", None).success(), "{kill_point}");
        assert_eq!(snapshot(tree), applied_snapshot, "{kill_point}");
        assert!(node_prep(tree, "undo", None).success(), "{kill_point}");
        assert_eq!(snapshot(tree), *old, "{kill_point}");
    });
    assert!(kills > 40, "only {kills} places to kill it were found");
}

#[test]
fn the_next_run_completes_a_killed_undo() {
    if !test_support::can_strace() {
        return;
    }
    let kills = kill_at_every_syscall("undo", true, |tree, old, kill_point| {
        // If the undo was killed before it started, this run performs it; otherwise this run finishes it.
        let _ = node_prep(tree, "undo", None);
        assert_eq!(snapshot(tree), *old, "{kill_point}");
    });
    assert!(kills > 20, "only {kills} places to kill it were found");
}

/// Kills a subcommand at the first, second, … call of each system call, until it survives. Runs `verify`
/// after each kill, and returns the number of kills.
fn kill_at_every_syscall(
    subcommand: &str,
    apply_first: bool,
    verify: impl Fn(&Path, &TreeSnapshot, &str),
) -> usize {
    let mut kills = 0;
    for call in WRITING_SYSCALLS {
        for number in 1.. {
            let (tree, initial_snapshot) = create_tree();
            if apply_first {
                assert!(node_prep(tree.path(), "apply", None).success());
            }
            if node_prep(tree.path(), subcommand, Some((call, number))).signal() != Some(9) {
                break;
            }
            verify(tree.path(), &initial_snapshot, &format!("{call} {number}"));
            kills += 1;
        }
    }

    kills
}

/// Creates an image tree with swap from several sources, and returns it with its snapshot.
fn create_tree() -> (tempfile::TempDir, TreeSnapshot) {
    let tree = tempfile::tempdir().expect("a temporary folder");
    let write = |path: &str, text: &str| {
        let path = tree.path().join(path);
        std::fs::create_dir_all(path.parent().expect("a file has a folder")).expect("a folder is made");
        std::fs::write(path, text).expect("a file is written");
    };
    write("platform.yaml", EXAMPLE_PLATFORM);
    write("etc/fstab", "/swap.img\tnone\tswap\tsw\t0\t0\r\n/dev/sda1 / ext4 defaults 0 1");

    write("etc/hostname", "debian\n");
    write("etc/systemd/system/data.swap", "[Swap]\nWhat=/data\n");
    write("lib/systemd/system/dev-sdb1.swap", "[Swap]\nWhat=/dev/sdb1\n");
    let initial_snapshot = snapshot(tree.path());
    (tree, initial_snapshot)
}

/// Runs a node-prep subcommand. With `kill`, strace kills it at the n-th call of that system call.
fn node_prep(tree: &Path, subcommand: &str, kill: Option<(&str, usize)>) -> ExitStatus {
    let mut command = match kill {
        Some((call, number)) => {
            let mut command = Command::new("strace");
            let trace = format!("trace={call}");
            let inject = format!("inject={call}:signal=KILL:when={number}");
            command.args(["-f", "-qqq", "-e", &trace, "-e", &inject, "-o", "/dev/null"]);
            command.arg(common::binary("node-prep"));
            command
        }
        None => Command::new(common::binary("node-prep")),
    };

    command.arg(subcommand).arg("--root").arg(tree).args(["--host", "w1"]);
    if subcommand != "undo" {
        command.args(["--only", "swap,hostname,sysctl"]).arg(tree.join("platform.yaml"));
    }
    command.output().expect("node-prep starts").status
}

/// Returns every file, symlink and directory outside `/var`, which holds the journals.
fn snapshot(root: &Path) -> TreeSnapshot {
    let mut entries = TreeSnapshot::new();
    let mut pending_dirs = vec![root.to_owned()];
    while let Some(directory) = pending_dirs.pop() {
        for entry in std::fs::read_dir(&directory).expect("a folder is read").flatten() {
            let path = entry.path();
            let relative_path = path.strip_prefix(root).expect("the path is below the root").to_owned();
            if path.is_symlink() {
                let target = std::fs::read_link(&path).expect("a link is read");
                entries.insert(relative_path, target.into_os_string().into_encoded_bytes());
            } else if path.is_file() {
                entries.insert(relative_path, std::fs::read(&path).expect("a file is read"));
            } else if relative_path != Path::new("var") {
                entries.insert(relative_path, Vec::new());
                pending_dirs.push(path);
            }
        }
    }

    entries
}
