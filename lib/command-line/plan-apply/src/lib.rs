//! The `check`, `plan`, `apply` and `undo` subcommands, shared so that all commands behave alike.
//!
//! A command that changes files flattens [`RootArgs`] into its arguments, builds a
//! [`file_transaction::FileTree`] from it, and passes the desired entries to [`plan`] or [`apply`].
//!
//! A command that changes named objects on a server takes its subcommands from [`ObjectCommand`] and
//! implements [`ObjectServer`] to read and write one object.
//!
//! In both cases `check` and `plan` write nothing, and `apply` writes a journal for `undo` before its first
//! change.

mod change_files;
pub mod objects;
mod remaining;
mod root_args;
mod subcommand;

pub use change_files::{apply, check, plan, plan_report, recover, undo};
pub use file_transaction::NodeLock;
pub use file_transaction::objects::{
    DesiredObject, ObjectServer, RefusedChange, ServerIdentity, is_superset,
};
pub use objects::JournalArgs;
pub use remaining::{report_remaining, verify};
pub use root_args::{FileUndoArgs, KeepArgs, RootArgs};
pub use subcommand::{DocumentArg, ObjectCommand};
