//! The step that runs the platform document's `maintenance.check` on the operator's machine.

use std::process::Command;
use std::time::Duration;

use cli::Context;
use process::{ProcessExit, RunOptions};

use super::Turn;
use crate::failure::{CHECK_FAILED, Failure, Kind, Result};

/// The least time limit of one attempt, so that the last one can still tell its reason.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

impl Turn<'_> {
    /// Repeats the check until it passes.
    pub(super) fn run_site_check(&self) -> Result {
        let Some(check) = &self.cluster.platform.maintenance.check else { return Ok(()) };
        let timeout = Duration::from_secs(check.timeout_s.into());
        let deadline = self.cluster.transport.now() + timeout;
        let attempt = || {
            let mut command = Command::new("sh");
            command.args(["-c", &check.command]).env("BAREPLANE_HOST", self.name);
            command.current_dir(&self.operation.document_dir);

            let limit =
                deadline.saturating_duration_since(self.cluster.transport.now()).max(MIN_ATTEMPT_TIMEOUT);
            let output =
                process::run(&mut command, &RunOptions::with_timeout(limit)).context("running the check")?;
            let outcome = match output.exit {
                ProcessExit::Code(0) => return Ok(()),
                ProcessExit::Code(code) => format!("ends with status {code}"),
                ProcessExit::Signal(signal) => format!("ends by signal {signal}"),
                ProcessExit::TimedOut => "does not end".to_owned(),
            };

            let text = String::from_utf8_lossy(if output.stderr.is_empty() {
                &output.stdout
            } else {
                &output.stderr
            });
            let detail = text.trim_end().lines().last().map_or_default(|line| format!(": {line}"));
            let message = format!("after {}, maintenance.check {outcome}{detail}", self.name);
            Err(Failure::new(Kind::Refused, CHECK_FAILED, message)
                .or_hint("run again when it passes, or end the roll with `node-roll abort`"))
        };
        self.step("between-nodes", || self.cluster.wait_for(timeout, attempt))
    }
}
