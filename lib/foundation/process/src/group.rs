//! Starts programs in process groups of their own. `clippy.toml` allows that nowhere else.
//!
//! Such a program gets no signal from the terminal or from a kill of this process's group. This process must
//! therefore catch termination signals before the spawn: one that ended it in between would orphan the program.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use crate::StopSignal;

/// Starts a program in its own process group, which the caller ends after a stop request. The [`StopSignal`]
/// is the proof that signals are already caught.
///
/// # Errors
/// Fails if the program cannot be started.
pub fn spawn_group(command: &mut Command, _stop: &StopSignal) -> io::Result<Child> {
    spawn_detached(command)
}

/// Starts a program in its own process group, where it outlives this process unless the caller ends it.
///
/// # Errors
/// Fails if the program cannot be started.
#[expect(clippy::disallowed_methods, reason = "the one place that creates process groups")]
pub fn spawn_detached(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}
