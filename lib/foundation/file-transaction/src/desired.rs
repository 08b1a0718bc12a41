//! The desired state of files, links and settings.

use std::path::{Path, PathBuf};

use crate::compare::Snapshot;

/// The desired state of one file, symbolic link or setting of the running host.
#[derive(Clone, Debug)]
pub struct DesiredEntry {
    pub(crate) path: PathBuf,
    pub(crate) kind: EntryKind,
    pub(crate) is_secret: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum EntryKind {
    /// A file, or its absence. Symbolic links in the path are followed.
    File(Option<Snapshot>),
    /// A symbolic link at exactly this path.
    Link(Snapshot),
    /// The value of a setting, whose name is stored as the path.
    Setting(Option<String>),
}

impl DesiredEntry {
    /// Describes a file with this content and these permission bits. An existing file keeps its owner; a new
    /// one belongs to the user of this process.
    pub fn file(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>, mode: u32) -> Self {
        let snapshot = Snapshot { content: content.into(), mode, owner: None, is_link: false };
        Self { path: path.into(), kind: EntryKind::File(Some(snapshot)), is_secret: false }
    }

    /// Describes a symbolic link. A file or link that it replaces is backed up for undo.
    pub fn link(path: impl Into<PathBuf>, target: impl AsRef<Path>) -> Self {
        Self { path: path.into(), kind: EntryKind::Link(Snapshot::link(target.as_ref())), is_secret: false }
    }

    /// Describes a path at which no file should exist.
    pub fn absent(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), kind: EntryKind::File(None), is_secret: false }
    }

    /// Describes a setting of the running host, by its name in the tree's
    /// [`LiveSettings`](crate::LiveSettings). A value of `None` removes the setting.
    pub fn setting(name: impl Into<String>, value: Option<&str>) -> Self {
        let path = PathBuf::from(name.into());
        Self { path, kind: EntryKind::Setting(value.map(str::to_owned)), is_secret: false }
    }

    /// Sets the numeric user and group ID of a file.
    #[must_use]
    pub fn owned_by(mut self, owner: (u32, u32)) -> Self {
        if let EntryKind::File(Some(snapshot)) = &mut self.kind {
            snapshot.owner = Some(owner);
        }
        self
    }

    /// Returns the path, or the name of a setting.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Marks the content as secret, so that no diff of it is ever produced.
    #[must_use]
    pub fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }
}
