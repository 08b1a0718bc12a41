//! Changes a set of files in one transaction that can be undone.
//!
//! [`FileTree::plan`] compares the [`DesiredEntry`] list with the current files and writes nothing.
//! [`FileTree::open`] takes the tree's lock and returns a [`TreeWriter`], which writes a journal before it
//! changes any file. A journal is a directory `N/` with a backup of each file and `journal.json`, which holds
//! its [`JournalState`]:
//!
//! ```text
//! (no journal.json)   nothing was changed yet; safe to delete
//! prepared            files may be old or new, each one complete
//! unconfirmed         all are new, and await confirmation
//! done                all are new, `undo` reverts them
//! undoing             files may be new or old, each one complete
//! undone rolled-back  all are old
//! ```
//!
//! One rule recovers from every crash: [`TreeWriter::recover`] rolls back each change that is prepared,
//! undoing, or unconfirmed without a guard, and the caller then starts over. Journals are numbered rather
//! than dated, so a clock step cannot reorder them.
//!
//! ```
//! use file_transaction::{FileTree, DesiredEntry};
//! # let dir = tempfile::tempdir().unwrap();
//! let tree = FileTree::new(dir.path(), "hosts-render", "cp1");
//! let desired = [DesiredEntry::file("/etc/hosts", "10.0.0.11 cp1\n", 0o644)];
//! assert_eq!(tree.plan(&desired).unwrap().changes().count(), 1);
//!
//! let mut writer = tree.open().unwrap();
//! writer.recover().unwrap();
//! writer.apply(&tree.plan(&desired).unwrap(), 5).unwrap();
//! assert!(tree.plan(&desired).unwrap().is_empty());
//!
//! writer.undo(None).unwrap();
//! assert!(!dir.path().join("etc/hosts").exists());
//! ```
//!
//! On a running host ([`FileTree::with_live_settings`]) a transaction can also change settings such as a
//! kernel parameter or a swap area ([`DesiredEntry::setting`]), through the [`LiveSettings`] trait. Settings
//! are written after the files, and are journalled and reverted with them.
//!
//! A command that inspects a host before changing it collects its findings, and the desired entries that fix
//! them, in an [`InspectionReport`].
//!
//! Undo restores content, mode and owner. It does not restore timestamps, hard links or extended attributes,
//! because files are replaced rather than rewritten.
//!
//! [`objects`] gives the same guarantees for what a server stores by name.

mod compare;
mod desired;
mod host;
mod journal;
mod live;
mod node_lock;
pub mod objects;
mod plan;
mod report;
mod undo;
mod writer;

pub use compare::{setting_change, text_change};
pub use desired::DesiredEntry;
pub use journal::JournalState;
pub use live::{LiveSettings, SettingError};
pub use node_lock::NodeLock;
pub use plan::{FileTree, Plan};
pub use report::{InspectionReport, ReportedFinding};
pub use undo::RevertedChange;
pub use writer::TreeWriter;

use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// An error in comparing, changing or reverting files.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read, written or locked.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// A desired path is not absolute.
    #[error("{}: not an absolute path", .0.display())]
    RelativePath(PathBuf),
    /// Two desired entries resolve to the same path.
    #[error("{}: listed twice", .0.display())]
    DuplicatePath(PathBuf),
    /// The path exists and is not a regular file.
    #[error("{}: not a regular file", .0.display())]
    NotAFile(PathBuf),
    /// Another program has changed these files since they were planned or journalled.
    #[error("changed since by another program: {}", join_paths(.0))]
    ChangedSince(Vec<PathBuf>),
    /// The journal was written on another host, whose name this holds.
    #[error("the journal was written on another host, {0}")]
    OtherHost(String),
    /// There is no journal of this number.
    #[error("no journal {0}")]
    NoJournal(u64),
    /// No journal is left that could be undone.
    #[error("nothing to undo")]
    NothingToUndo,
    /// A journal cannot be parsed, or a backup does not match its checksum.
    #[error("{}: {reason}", path.display())]
    CorruptJournal {
        /// The path of the damaged file.
        path: PathBuf,
        /// The description of the damage.
        reason: String,
    },
    /// A live setting was requested for a tree that is not a running host.
    #[error("{0}: only a running machine has this setting, not an image tree")]
    NotRunning(String),
    /// A live setting could not be read or written.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// An earlier change, whose journal number this holds, awaits confirmation.
    #[error("change {0} is waiting for confirmation")]
    Unconfirmed(u64),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Files(error) => error.kind(),
            // A retry makes a new plan from the current files.
            Self::Unconfirmed(_) | Self::ChangedSince(_) => FaultKind::Unavailable,
            Self::Setting(error) => error.kind,
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        if let Self::Files(error) = self { error.hint() } else { None }
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

fn join_paths(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as file_transaction;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
