//! Health check before and after a run: enough consecutive good responses, exactly one holder of the VIP, and
//! success of the lab's readiness command.

use std::net::IpAddr;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use connection::probe::Target;
use process::{ProcessExit, RunOptions, StopSignal};

use crate::holder::{Node, find_holders};

/// Number of consecutive good responses that a healthy service must give.
const MIN_GOOD_RESPONSES: u32 = 8;
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// The target, nodes and readiness command that decide whether the service is healthy.
#[derive(Debug)]
pub(crate) struct HealthCheck {
    pub(crate) target: Target,
    pub(crate) expected_statuses: Vec<u16>,
    pub(crate) request_timeout: Duration,
    pub(crate) vip: IpAddr,
    pub(crate) nodes: Vec<Node>,
    pub(crate) ready_command: Option<Vec<String>>,
}

/// Cancels the drill on a termination signal or at the `--timeout` deadline.
#[derive(Debug)]
pub(crate) struct Cancellation {
    pub(crate) stop: StopSignal,
    pub(crate) deadline: Instant,
}

impl Cancellation {
    /// Returns whether a signal has arrived or the deadline has passed.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.stop.is_requested() || Instant::now() >= self.deadline
    }

    /// Sleeps until `wake_at` or until the drill is cancelled. Returns whether it was cancelled.
    pub(crate) fn sleep_until(&self, wake_at: Instant) -> bool {
        self.stop.sleep(wake_at.min(self.deadline).saturating_duration_since(Instant::now()));
        self.is_cancelled()
    }
}

impl HealthCheck {
    /// Waits until the service is healthy. Returns the holders of the VIP, or `None` if no nodes are
    /// configured.
    ///
    /// # Errors
    /// Returns the last problem if `timeout` expires or `should_abort` returns true.
    pub(crate) fn wait_until_healthy(
        &self,
        timeout: Duration,
        should_abort: impl Fn() -> bool,
    ) -> Result<Option<Vec<String>>, String> {
        let deadline = Instant::now() + timeout;
        let mut good_responses = 0;
        loop {
            let reply = self.target.get(Instant::now() + self.request_timeout);
            let problem = if reply.is_success(&self.expected_statuses) {
                good_responses += 1;
                if good_responses < MIN_GOOD_RESPONSES {
                    format!("{good_responses} good answers in a row, not {MIN_GOOD_RESPONSES}")
                } else {
                    match self.check_holders_and_readiness() {
                        Ok(holders) => return Ok(holders),
                        Err(reason) => reason,
                    }
                }
            } else {
                good_responses = 0;
                let status = reply.status.map(|status| format!("status {status}"));
                let reason = reply.error.map(|failure| failure.cause.as_str().to_owned()).or(status);
                format!("the last answer was bad: {}", reason.unwrap_or_default())
            };
            if should_abort() || Instant::now() + PROBE_INTERVAL >= deadline {
                return Err(problem);
            }

            thread::sleep(PROBE_INTERVAL);
        }
    }

    /// Returns the current holders of the VIP, or `None` if there are no nodes or one cannot be queried.
    pub(crate) fn holders(&self) -> Option<Vec<String>> {
        if self.nodes.is_empty() { None } else { find_holders(&self.nodes, self.vip).ok() }
    }

    fn check_holders_and_readiness(&self) -> Result<Option<Vec<String>>, String> {
        let holder_names = if self.nodes.is_empty() {
            None
        } else {
            let holder_names = find_holders(&self.nodes, self.vip)
                .map_err(|node| format!("{node} does not report its addresses"))?;
            if holder_names.len() != 1 {
                return Err(format!("{} nodes hold {}, not one", holder_names.len(), self.vip));
            }
            Some(holder_names)
        };

        if let Some(ready) = &self.ready_command {
            run_command(ready).map_err(|reason| format!("not ready: {reason}"))?;
        }
        Ok(holder_names)
    }
}

/// Runs a lab command to completion.
///
/// # Errors
/// Fails unless the command exits with 0. The message has the command, its exit status and the last line of
/// its standard error.
pub(crate) fn run_command(argv: &[String]) -> Result<(), String> {
    let Some((program, args)) = argv.split_first() else { return Ok(()) };
    let output = process::run(Command::new(program).args(args), &RunOptions::with_timeout(COMMAND_TIMEOUT))
        .map_err(|error| error.to_string())?;
    let exit_reason = match output.exit {
        ProcessExit::Code(0) => return Ok(()),
        ProcessExit::Code(status) => format!("status {status}"),
        ProcessExit::Signal(number) => format!("signal {number}"),
        ProcessExit::TimedOut => format!("still running after {} s", COMMAND_TIMEOUT.as_secs()),
    };

    let stderr = String::from_utf8_lossy(&output.stderr);
    let last_line = stderr.lines().rfind(|line| !line.trim().is_empty());
    let last_line = last_line.map_or_default(|line| format!(": {}", line.trim()));
    Err(format!("`{}`: {exit_reason}{last_line}", argv.join(" ")))
}
