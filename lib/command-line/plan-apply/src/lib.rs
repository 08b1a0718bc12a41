//! check, plan, apply and undo, as every command says them.
//!
//! A command that changes files flattens [`Place`] into its arguments, makes the
//! [`file_transaction::FileTree`] of it, and hands over what it wants there. One that changes what
//! a server keeps by name takes its verbs from [`Verb`] and says how one object is
//! read and written ([`Objects`]).

mod change_files;
pub mod objects;
mod place;
mod remaining;
mod verb;

pub use change_files::{apply, check, plan, plan_report, recover, undo};
pub use objects::{Journal, Objects, Refused, Target, Wanted, contains};
pub use place::{Keep, Place, Undo};
pub use remaining::{report_remaining, verify};
pub use verb::{Document, Verb};
