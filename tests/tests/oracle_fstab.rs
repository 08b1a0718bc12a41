//! Tests node-prep's fstab editing with systemd-fstab-generator as the oracle.
//!
//! node-prep must find as many swap entries as the generator and disable all of them, and `undo` must restore
//! the file byte for byte.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");
const FSTAB_GENERATOR_PATHS: [&str; 2] = [
    "/usr/lib/systemd/system-generators/systemd-fstab-generator",
    "/lib/systemd/system-generators/systemd-fstab-generator",
];

/// A regular expression that generates realistic and malformed fstab lines.
const LINE_PATTERN: &str = "([ \t]{0,2}(#|#[ ]|/swap\\.img|/dev/sd[a-c][0-9]|UUID=[0-9a-f]{2}|LABEL=sw|PARTUUID=aa|/a\\\\040b|/a\\\\134c|/q\\\\141|nfs:/swap|none))?([ \t]{1,3}(none|swap|/|/mnt/swap|/var/\\\\040x)([ \t]{1,3}(swap|ext4|sw\\\\141p|SWAP|swap,x|nfs)([ \t]{1,3}(sw|defaults|noauto,nofail|pri=5|#x)([ \t]{1,2}[0-9]([ \t]{1,2}([0-9]|x))?)?)?)?)?[ \t]{0,2}(\n|\r\n|\n\n)";

#[test]
fn finds_as_many_swap_entries_as_systemd() {
    let Some(generator) = find_generator() else { return };
    let lines = proptest::collection::vec(LINE_PATTERN, 0..12);
    let fstabs = (lines, any::<bool>()).prop_map(|(lines, trim_newline)| {
        let fstab_text = lines.concat();
        if trim_newline { fstab_text.trim_end_matches(['\r', '\n']).to_owned() } else { fstab_text }
    });
    let mut runner = TestRunner::new(Config { cases: 100, failure_persistence: None, ..Config::default() });
    let outcome = runner.run(&fstabs, |fstab_text| {
        let tree = ImageTree::new(fstab_text.as_bytes());
        prop_assert_eq!(
            tree.reported_swap_count(),
            systemd_swap_count(&generator, &tree.fstab()),
            "in {:?}",
            fstab_text
        );
        prop_assert_eq!(tree.node_prep("apply").status.code(), Some(0));
        prop_assert_eq!(systemd_swap_count(&generator, &tree.fstab()), 0, "after apply of {:?}", fstab_text);
        prop_assert_eq!(tree.node_prep("undo").status.code(), Some(0));
        prop_assert_eq!(std::fs::read(tree.fstab()).expect("fstab exists"), fstab_text.as_bytes());
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
}

#[test]
fn undo_restores_every_corpus_fstab_byte_for_byte() {
    let Some(corpus) = test_support::corpus() else { return };
    let generator = find_generator();
    let tables = std::fs::read_dir(corpus.join("fstab")).expect("the corpus has fstabs");
    let mut checked_count = 0;
    for table in tables.flatten() {
        let bytes = std::fs::read(table.path()).expect("a table is read");
        let tree = ImageTree::new(&bytes);
        let name = table.file_name();
        if let Some(generator) = &generator {
            assert_eq!(
                tree.reported_swap_count(),
                systemd_swap_count(generator, &tree.fstab()),
                "{}",
                name.display()
            );
        }

        let files_before = tree.files();
        assert_eq!(tree.node_prep("apply").status.code(), Some(0), "{}", name.display());
        assert_eq!(tree.reported_swap_count(), 0, "{}", name.display());

        let count_unmarked = |bytes: &[u8]| {
            bytes.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"#node-prep")).count()
        };
        let edited_fstab = std::fs::read(tree.fstab()).expect("fstab exists");
        assert_eq!(
            count_unmarked(&bytes) - count_unmarked(&edited_fstab),
            count_marked_lines(&edited_fstab),
            "{}: only swap lines change",
            name.display()
        );
        assert_eq!(tree.node_prep("undo").status.code(), Some(0), "{}", name.display());
        assert_eq!(tree.files(), files_before, "{}", name.display());
        checked_count += 1;
    }

    assert!(checked_count > 5, "the corpus holds {checked_count} fstabs");
}

#[test]
fn a_second_apply_writes_nothing() {
    let tree = ImageTree::new(b"/swap.img\tnone\tswap\tsw\t0\t0\n");
    assert_eq!(tree.node_prep("apply").status.code(), Some(0));
    let metadata_before = tree.inodes_and_times();
    let second_apply = tree.node_prep("apply");
    assert_eq!((second_apply.status.code(), second_apply.stdout.as_slice()), (Some(0), &b""[..]));
    assert_eq!(tree.inodes_and_times(), metadata_before, "no inode and no time changed");
}

/// A temporary image tree with an fstab.
struct ImageTree(tempfile::TempDir);

impl ImageTree {
    fn new(fstab: &[u8]) -> Self {
        let tree = tempfile::tempdir().expect("a temporary folder");
        std::fs::create_dir(tree.path().join("etc")).expect("a folder is made");
        std::fs::write(tree.path().join("etc/fstab"), fstab).expect("a table is written");
        std::fs::write(tree.path().join("platform.yaml"), EXAMPLE_PLATFORM).expect("a document is written");
        Self(tree)
    }

    fn fstab(&self) -> PathBuf {
        self.0.path().join("etc/fstab")
    }

    fn node_prep(&self, subcommand: &str) -> Output {
        let mut command = Command::new(common::binary("node-prep"));
        command.arg(subcommand).arg("--root").arg(self.0.path()).args(["--host", "w1"]);
        if subcommand != "undo" {
            command.args(["--only", "swap"]).arg(self.0.path().join("platform.yaml"));
        }
        command.output().expect("node-prep runs")
    }

    /// Returns the number of swap entries that `check` reports.
    fn reported_swap_count(&self) -> usize {
        let records = String::from_utf8(self.node_prep("check").stdout).expect("records are UTF-8");
        records.lines().filter(|line| line.contains("\"check\":\"swap-fstab\"")).count()
    }

    /// Returns every file below `/etc`, with its content.
    fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let read_file = |path: &Path| std::fs::read(path).unwrap_or_default();
        list_recursively(&self.0.path().join("etc"))
            .into_iter()
            .map(|path| (path.clone(), read_file(&path)))
            .collect()
    }

    /// Returns the inode, mtime and ctime of every entry in the tree.
    fn inodes_and_times(&self) -> Vec<(PathBuf, u64, i64, i64)> {
        use std::os::unix::fs::MetadataExt;
        let stamp = |path: PathBuf| {
            let metadata = path.symlink_metadata().expect("the path exists");
            (path, metadata.ino(), metadata.mtime_nsec(), metadata.ctime_nsec())
        };
        list_recursively(self.0.path()).into_iter().map(stamp).collect()
    }
}

/// Lists a directory recursively, without following symlinks.
fn list_recursively(directory: &Path) -> Vec<PathBuf> {
    let mut paths = vec![directory.to_owned()];
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() && !path.is_symlink() {
            paths.extend(list_recursively(&path));
        } else {
            paths.push(path);
        }
    }

    paths.sort();
    paths
}

fn count_marked_lines(fstab: &[u8]) -> usize {
    fstab.split(|byte| *byte == b'\n').filter(|line| line.starts_with(b"#node-prep")).count()
}

/// Returns the generator's path if it is installed and logs the entries it finds, and reports a skip if not.
fn find_generator() -> Option<PathBuf> {
    let generator = FSTAB_GENERATOR_PATHS.iter().map(PathBuf::from).find(|path| path.exists());
    let usable_generator = generator.filter(|generator| {
        let probe = ImageTree::new(b"/dev/sda1 none swap sw 0 0\n");
        systemd_swap_count(generator, &probe.fstab()) == 1
    });
    if usable_generator.is_none() {
        test_support::skip("systemd-fstab-generator is missing, or does not say what it finds");
    }
    usable_generator
}

fn systemd_swap_count(generator: &Path, fstab: &Path) -> usize {
    let out = tempfile::tempdir().expect("a temporary folder");
    let output = Command::new(generator)
        .args([out.path(), out.path(), out.path()])
        .env("SYSTEMD_FSTAB", fstab)
        .env("SYSTEMD_LOG_LEVEL", "debug")
        .env("SYSTEMD_LOG_TARGET", "console")
        .output()
        .expect("the generator runs");
    String::from_utf8_lossy(&output.stderr).matches(" type=swap makefs=").count()
}
