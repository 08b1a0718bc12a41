//! Identifies the host of a journal, so that a copy of the journal is not undone on another host.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::journal::Journal;
use crate::{Error, FileTree, Result};

const MAX_IDENTITY_FILE_BYTES: u64 = 4096;

/// The machine ID and hostname of a host. An image tree may have neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostIdentity {
    machine_id: Option<String>,
    hostname: Option<String>,
}

impl HostIdentity {
    pub(crate) fn read(tree: &FileTree) -> Self {
        let first_line = |path: &str| {
            let content = files::read(&tree.resolve(Path::new(path)).ok()?, MAX_IDENTITY_FILE_BYTES).ok()?;
            let file_text = String::from_utf8_lossy(&content);
            file_text
                .lines()
                .map(str::trim)
                .find(|line| !line.is_empty() && !line.starts_with('#'))
                .map(str::to_owned)
        };

        // systemd writes this word into an image that has not booted yet (machine-id(5)).
        let machine_id = first_line("/etc/machine-id").filter(|id| id != "uninitialized");
        Self { machine_id, hostname: first_line("/etc/hostname") }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Fails with [`Error::OtherHost`] unless the journal was written on this tree's host.
pub(crate) fn verify_same_host(journal: &Journal, tree: &FileTree) -> Result<()> {
    let journal_host = &journal.host;
    let current_host = HostIdentity::read(tree);
    let is_same_host = if tree.is_target_explicit {
        is_same_name(&tree.target, &journal.target)
    } else if let (Some(journal_host), Some(current_host)) =
        (&journal_host.machine_id, &current_host.machine_id)
    {
        journal_host == current_host
    } else if let (Some(journal_host), Some(current_host)) = (&journal_host.hostname, &current_host.hostname)
    {
        // The change itself may have renamed the host.
        is_same_name(journal_host, current_host) || is_same_name(&journal.target, current_host)
    } else {
        true
    };
    if is_same_host { Ok(()) } else { Err(Error::OtherHost(journal.target.clone())) }
}

/// Whether two hostnames name the same host. A short name matches its fully qualified form.
fn is_same_name(a: &str, b: &str) -> bool {
    let is_short_for = |short: &str, full: &str| {
        full.split_once('.').is_some_and(|(label, _)| label.eq_ignore_ascii_case(short))
    };
    a.eq_ignore_ascii_case(b) || is_short_for(a, b) || is_short_for(b, a)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::DesiredEntry;

    /// Applies as cp1 on a host with the files `before`, and tries to undo with the files `after`.
    fn undo(before: &[(&str, &str)], after: &[(&str, &str)], explicit_host: Option<&str>) -> bool {
        let root = tempfile::tempdir().unwrap();
        let etc = root.path().join("etc");
        let write_etc_files = |files: &[(&str, &str)]| {
            for (name, text) in files {
                fs::write(etc.join(name), text).unwrap();
            }
        };

        fs::create_dir(&etc).unwrap();
        write_etc_files(before);
        let tree = FileTree::new(root.path(), "t", "cp1");
        tree.open().unwrap().apply(&tree.plan(&[DesiredEntry::file("/f", "a", 0o644)]).unwrap(), 5).unwrap();
        write_etc_files(after);

        let tree = explicit_host.map_or(tree, |host| FileTree::new(root.path(), "t", host).explicit_target());
        let undo_result = tree.open().unwrap().undo(None);
        assert!(matches!(undo_result, Ok(Some(_)) | Err(Error::OtherHost(_))), "{undo_result:?}");
        assert_eq!(root.path().join("f").exists(), undo_result.is_err());
        undo_result.is_ok()
    }

    #[test]
    fn compares_machine_ids_if_both_have_one() {
        let host_files = [("machine-id", "aa\n"), ("hostname", "cp1\n")];
        assert!(undo(&host_files, &[("hostname", "renamed\n")], None));
        assert!(!undo(&host_files, &[("machine-id", "bb\n")], None));
    }

    #[test]
    fn compares_hostnames_in_an_image() {
        let image_files = [("machine-id", "uninitialized\n"), ("hostname", "debian\n")];
        assert!(undo(&image_files, &[("machine-id", "aa\n")], None));
        assert!(undo(&image_files, &[("hostname", "CP1.example.org\n")], None));
        assert!(!undo(&image_files, &[("hostname", "cp2\n")], None));
    }

    #[test]
    fn explicit_host_must_match_the_journal() {
        assert!(undo(&[("machine-id", "aa\n")], &[("machine-id", "bb\n")], Some("cp1")));
        assert!(!undo(&[], &[], Some("cp2")));
    }
}
