//! The release log: a text file that lists the releases of one environment, and the withdrawn ones.
//!
//! A [`Log`] is the parsed file, a list of [`Event`]s. A [`Timeline`] replays the events of one image, and tells which
//! releases stand and which are withdrawn. It also takes the changes that were made without the log, such as a
//! `git revert`, and turns them into events.
//!
//! Each line is complete in itself and names no commit. So a merge, rebase or squash cannot change its meaning.

mod event;
mod log;
mod timeline;

pub use event::{Action, Event, Release};
pub use log::{Error, Log};
pub use timeline::{Deployment, Timeline, Withdrawal};

/// The text that is added to the name of an environment's file to get the name of its log.
pub const SUFFIX: &str = ".releases";
