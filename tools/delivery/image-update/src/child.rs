//! Runs the other commands.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use process::{ProcessExit, RunOptions};
use serde::de::DeserializeOwned;

/// Longer than the time limits of the commands themselves.
const TIMEOUT: Duration = Duration::from_hours(2);
const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// The result of a command.
pub(crate) struct Output {
    pub(crate) status: u8,
    pub(crate) stdout: Vec<u8>,
    stderr: Vec<u8>,
}

pub(crate) fn run(command: &mut Command) -> cli::Result<Output> {
    let context = format!("running {}", command.get_program().display());
    let options = RunOptions { max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(TIMEOUT) };
    let output = process::run(command, &options).context(&context)?;

    match output.exit {
        ProcessExit::Code(code) => Ok(Output {
            status: u8::try_from(code).unwrap_or(1),
            stdout: output.stdout,
            stderr: output.stderr,
        }),
        ProcessExit::Signal(signal) => Err(Error::unavailable(context, format!("ended by signal {signal}"))),
        ProcessExit::TimedOut => Err(Error::unavailable(context, "timed out")),
    }
}

impl Output {
    /// Returns the records of one type.
    pub(crate) fn records<T: DeserializeOwned>(&self) -> Vec<T> {
        self.stdout
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect()
    }

    pub(crate) fn print_messages(&self) {
        cli::Progress::make_room();
        let _ = std::io::stderr().write_all(&self.stderr);
    }
}
