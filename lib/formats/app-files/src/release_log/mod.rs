//! The release log: a text file that lists the releases of one environment, and the withdrawn ones.
//!
//! A [`Log`] is the parsed file, a list of [`Event`]s. It is the record of what is withdrawn. It does not tell what has
//! run, since a merge also brings the lines of other branches. A [`Timeline`] joins it with the [`Deployment`]s that the
//! caller has found.
//!
//! Each line is complete in itself and names no commit. So a merge, rebase or squash cannot change its meaning.

mod event;
mod log;
mod timeline;

pub use event::{Action, Event, Release};
pub use log::{Error, Log};
pub use timeline::{Deployment, Return, Timeline, Withdrawal};

/// The text that is added to the name of an environment's file to get the name of its log.
pub const SUFFIX: &str = ".releases";
