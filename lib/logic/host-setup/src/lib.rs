//! What host-image, host-install and host-up share.
//!
//! A [`Site`] is a platform document with the directory of its images and installations. [`settings`] renders a host's own
//! files, and [`network`] refuses settings with which they would not work. [`Login`] reaches a host's live or installed system,
//! and [`membership`] refuses a host that the cluster still needs.

mod login;
pub mod membership;
pub mod network;
pub mod settings;
mod site;

pub use login::{Login, Reply, System};
pub use site::{Installation, Phase, Site};

use std::process::Command;
use std::time::Duration;

use fault::{Context, Error, Result};
use process::RunOptions;

/// Runs a program, and returns its output.
///
/// # Errors
/// Fails with the program's last lines unless its status is 0.
pub fn run(command: &mut Command, input: &[u8]) -> Result<Vec<u8>> {
    let context = format!("running {}", command.get_program().display());
    let options = RunOptions {
        input: input.into(),
        max_output_bytes: 64 << 20,
        ..RunOptions::with_timeout(Duration::from_hours(2))
    };
    let output = process::run(command, &options).context(&context)?;

    if output.exit.success() {
        Ok(output.stdout)
    } else {
        Err(Error::unavailable(context, last_lines(&output.stderr)))
    }
}

fn last_lines(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(4)..].join("; ")
}
