//! Snapshots of files and links, and change records with the diff between two states.

use std::borrow::Cow;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use files::Attributes;
use records::{Action, Change};
use serde::{Deserialize, Serialize};
use similar::TextDiff;

use crate::{Error, Result};

/// The maximum size of a file that is compared or backed up.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// The maximum size of a text that is compared line by line.
const MAX_DIFF_INPUT_BYTES: usize = 1 << 20;
/// The number of lines after which a diff is truncated.
const MAX_DIFF_LINES: usize = 1000;

/// The content, mode and owner of a file, or the target of a symbolic link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) content: Vec<u8>,
    pub(crate) mode: u32,
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) is_link: bool,
}

/// A [`Snapshot`] as the journal stores it, with a digest instead of the content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    pub(crate) sha256: String,
    pub(crate) mode: u32,
    pub(crate) owner: Option<(u32, u32)>,
    #[serde(default)]
    #[serde(rename = "link")]
    pub(crate) is_link: bool,
}

impl Snapshot {
    /// Reads the file or link at `path`; `None` if there is none.
    pub(crate) fn read(path: &Path) -> Result<Option<Self>> {
        let io_error = |source| files::Error::Io { path: path.to_owned(), source };
        match fs::symlink_metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(io_error(source).into()),
            Ok(metadata) if metadata.is_symlink() => {
                return Ok(Some(Self::link(&fs::read_link(path).map_err(io_error)?)));
            }
            Ok(metadata) if !metadata.is_file() => return Err(Error::NotAFile(path.to_owned())),
            Ok(_) => {}
        }

        let Attributes { mode, owner } = Attributes::from_path(path)?;
        Ok(Some(Self { content: files::read(path, MAX_FILE_BYTES)?, mode, owner, is_link: false }))
    }

    /// Creates the snapshot of a symbolic link, whose mode and owner have no meaning.
    pub(crate) fn link(target: &Path) -> Self {
        Self { content: target.as_os_str().as_bytes().to_vec(), mode: 0o777, owner: None, is_link: true }
    }

    pub(crate) fn attributes(&self) -> Attributes {
        Attributes { mode: self.mode, owner: self.owner }
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint {
            sha256: files::sha256_hex(&self.content),
            mode: self.mode,
            owner: self.owner,
            is_link: self.is_link,
        }
    }
}

impl Fingerprint {
    /// Whether a file with this fingerprint satisfies `desired`. Any owner does if `desired` has none.
    pub(crate) fn satisfies(&self, desired: &Self) -> bool {
        self.sha256 == desired.sha256
            && self.is_link == desired.is_link
            && self.mode == desired.mode
            && (desired.owner.is_none() || self.owner == desired.owner)
    }
}

/// Whether the current state satisfies the desired one; `None` means that the file is absent.
pub(crate) fn is_in_sync(current: Option<&Fingerprint>, desired: Option<&Fingerprint>) -> bool {
    match (current, desired) {
        (None, None) => true,
        (Some(current), Some(desired)) => current.satisfies(desired),
        _ => false,
    }
}

/// Builds the change record between two snapshots. The record of a secret file has no diff.
pub(crate) fn file_change(
    target: &str,
    path: &Path,
    before: Option<&Snapshot>,
    after: Option<&Snapshot>,
    is_secret: bool,
) -> Change {
    let action = match (before, after) {
        (None, _) => Action::Create,
        (Some(_), Some(_)) => Action::Update,
        (Some(_), None) => Action::Delete,
    };
    Change {
        target: target.to_owned(),
        path: Some(path.display().to_string()),
        action,
        before_sha256: before.map(|snapshot| snapshot.fingerprint().sha256),
        after_sha256: after.map(|snapshot| snapshot.fingerprint().sha256),
        diff: if is_secret { None } else { diff(path, before, after) },
    }
}

/// Builds a unified diff with git-style lines for mode and owner; `None` if either side is not text.
fn diff(path: &Path, before: Option<&Snapshot>, after: Option<&Snapshot>) -> Option<String> {
    let old_text = diffable_text(before)?;
    let new_text = diffable_text(after)?;
    let mut diff_text = String::new();
    if let (Some(before), Some(after)) = (before, after)
        && before.is_link == after.is_link
    {
        if before.mode != after.mode {
            diff_text += &format!("old mode {:04o}\nnew mode {:04o}\n", before.mode, after.mode);
        }
        if let (Some(old_owner), Some(new_owner)) = (before.owner, after.owner)
            && old_owner != new_owner
        {
            diff_text += &format!(
                "old owner {}:{}\nnew owner {}:{}\n",
                old_owner.0, old_owner.1, new_owner.0, new_owner.1
            );
        }
    }

    let label = |prefix, snapshot: Option<_>| match snapshot {
        Some(_) => format!("{prefix}{}", path.display()),
        None => "/dev/null".to_owned(),
    };
    diff_text += &truncate_diff(&unified_diff(&old_text, &new_text, &label("a", before), &label("b", after)));
    Some(diff_text)
}

fn unified_diff(old: &str, new: &str, old_label: &str, new_label: &str) -> String {
    TextDiff::from_lines(old, new).unified_diff().header(old_label, new_label).to_string()
}

fn diffable_text(snapshot: Option<&Snapshot>) -> Option<Cow<'_, str>> {
    let Some(snapshot) = snapshot else { return Some("".into()) };
    let utf8_content = if snapshot.content.len() > MAX_DIFF_INPUT_BYTES {
        None
    } else {
        str::from_utf8(&snapshot.content).ok()
    };
    if snapshot.is_link {
        utf8_content.map(|target| format!("-> {target}\n").into())
    } else {
        utf8_content.map(Cow::from)
    }
}

/// Builds the change record of a text file that is edited in place.
pub fn text_change(file: &str, before: &str, after: &str) -> Change {
    // Use git's path labels, so that `git apply -R` can revert the diff.
    let label = |prefix| format!("{prefix}/{}", file.trim_start_matches('/'));
    Change {
        target: file.to_owned(),
        path: Some(file.to_owned()),
        action: Action::Update,
        before_sha256: Some(files::sha256_hex(before.as_bytes())),
        after_sha256: Some(files::sha256_hex(after.as_bytes())),
        diff: Some(truncate_diff(&unified_diff(before, after, &label("a"), &label("b")))),
    }
}

/// Builds the change record of a named text that is not a file, such as a setting or a server's object.
pub fn setting_change(target: &str, name: &str, before: Option<&str>, after: Option<&str>) -> Change {
    let line = |value: Option<&str>| value.map_or_default(|value| format!("{value}\n"));
    let digest = |value: Option<&str>| value.map(|value| files::sha256_hex(value.as_bytes()));
    Change {
        target: target.to_owned(),
        path: if name.starts_with('/') { Some(name.to_owned()) } else { None },
        action: match (before, after) {
            (None, _) => Action::Create,
            (Some(_), Some(_)) => Action::Update,
            (Some(_), None) => Action::Delete,
        },
        before_sha256: digest(before),
        after_sha256: digest(after),
        diff: Some(truncate_diff(&unified_diff(&line(before), &line(after), name, name))),
    }
}

fn truncate_diff(text: &str) -> String {
    let line_count = text.lines().count();
    if line_count <= MAX_DIFF_LINES {
        return text.to_owned();
    }
    let leading_lines: String = text.split_inclusive('\n').take(MAX_DIFF_LINES).collect();
    format!("{leading_lines}... {} lines more\n", line_count - MAX_DIFF_LINES)
}

/// Returns the directories that must be created before `path` can be written, outermost first.
pub(crate) fn missing_directories(path: &Path) -> Vec<PathBuf> {
    let mut missing_dirs: Vec<PathBuf> =
        path.ancestors().skip(1).take_while(|dir| !dir.exists()).map(Path::to_owned).collect();
    missing_dirs.reverse();
    missing_dirs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(content: &str) -> Snapshot {
        Snapshot { content: content.into(), mode: 0o644, owner: Some((0, 0)), is_link: false }
    }

    #[test]
    fn diff_shows_removed_and_added_lines() {
        let change =
            file_change("lb1", Path::new("/f"), Some(&snapshot("a\nb\n")), Some(&snapshot("a\nc\n")), false);
        assert_eq!(change.action, Action::Update);
        assert_eq!(change.diff.as_deref(), Some("--- a/f\n+++ b/f\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n"));
    }

    #[test]
    fn secret_file_has_no_diff() {
        let change = file_change("lb1", Path::new("/f"), None, Some(&snapshot("hunter2")), true);
        assert_eq!((change.action, change.diff), (Action::Create, None));
    }

    #[test]
    fn diff_shows_a_mode_only_change() {
        let world_writable = Snapshot { mode: 0o666, ..snapshot("a\n") };
        let change =
            file_change("lb1", Path::new("/f"), Some(&world_writable), Some(&snapshot("a\n")), false);
        assert_eq!(change.diff.as_deref(), Some("old mode 0666\nnew mode 0644\n"));
    }

    #[test]
    fn diff_shows_the_link_target() {
        let change =
            file_change("cp1", Path::new("/u"), None, Some(&Snapshot::link(Path::new("/dev/null"))), false);
        assert_eq!(change.diff.as_deref(), Some("--- /dev/null\n+++ b/u\n@@ -0,0 +1 @@\n+-> /dev/null\n"));
    }

    #[test]
    fn setting_has_a_path_only_if_its_name_is_one() {
        let change = setting_change("cp1", "/proc/sys/net/ipv4/ip_forward", Some("0"), Some("1"));
        assert_eq!(change.path.as_deref(), Some("/proc/sys/net/ipv4/ip_forward"));
        assert!(change.diff.unwrap().ends_with("@@ -1 +1 @@\n-0\n+1\n"));
        let deletion = setting_change("cp1", "swap /dev/sda2", Some("priority -2"), None);
        assert_eq!((deletion.path, deletion.action), (None, Action::Delete));
    }

    #[test]
    fn binary_file_has_no_diff() {
        let binary_snapshot = Snapshot { content: vec![0xff, 0xfe], ..snapshot("") };
        assert_eq!(file_change("lb1", Path::new("/f"), None, Some(&binary_snapshot), false).diff, None);
    }

    #[test]
    fn truncates_a_long_diff_with_a_notice() {
        let long_text: String = (0..5000).map(|n| format!("{n}\n")).collect();
        let diff =
            file_change("lb1", Path::new("/f"), None, Some(&snapshot(&long_text)), false).diff.unwrap();
        assert_eq!(diff.lines().count(), MAX_DIFF_LINES + 1);
        assert!(diff.ends_with("... 4003 lines more\n"), "{}", &diff[diff.len() - 40..]);
    }
}
