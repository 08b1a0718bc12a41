//! Runs the command of one event in a separate process, so that the command continues and its result is
//! stored even if the receiving process exits.
//!
//! A runner locks one of `--parallel` slots, which are lock files, and claims its event with the slot's number. It
//! holds the lock until the result is stored. So an event that is recorded as running in a free slot was interrupted.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context};
use delivery_records::{HookEvent, HookState};
use process::{OutputSink, ProcessExit, ProcessSet, ProcessSpec, StopSignal};

use crate::CommandArgs;
use crate::spool::{ClaimedEvent, CommandResult, Spool, sidecar_path};

/// The initial and the maximum delay before a retry.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(10), Duration::from_mins(5));
/// The time a command gets to exit after it is told to terminate.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(8);

pub(crate) fn run(args: &CommandArgs, spool: &std::path::Path, id: u64) -> cli::Result {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let context = format!("event {id}");
    let Some((slot, _lock)) = acquire_slot(spool, args.parallel)? else { return Ok(Answer::No) };
    let mut spool = Spool::open(spool)?;
    report_interrupted(&mut spool, slot)?;

    let Some(ClaimedEvent { mut event, payload }) = spool.claim(id, slot).unavailable(&context)? else {
        return Ok(Answer::No);
    };
    event.payload = Some(serde_json::from_slice(&payload).invalid(&context)?);

    let command_result = match run_job(build_job(args, &event)?, &stop) {
        Ok(end) => classify_exit(end, event.tries, args.tries),
        Err(error) => {
            cli::warn(format!("{context}: {}", cli::normalize_message(&error.to_string())));
            CommandResult {
                state: HookState::Failed,
                reason: Some("no_command"),
                exit_status: None,
                retry_delay: Duration::ZERO,
            }
        }
    };
    log_result(&event, &command_result);
    spool.finish(id, &command_result).unavailable(context).map(|()| Answer::Yes)
}

/// Marks the events that are recorded as running in an abandoned slot as interrupted, and warns about each.
pub(crate) fn report_interrupted(spool: &mut Spool, slot: u32) -> cli::Result<()> {
    for id in spool.mark_interrupted(slot).unavailable("looking for interrupted commands")? {
        cli::warn_with_hint(
            format!("event {id}: its command was interrupted by a restart; it may have finished in part"),
            format!("start it again with `hook-recv replay {id}`"),
        );
    }
    Ok(())
}

/// Locks one of the `parallel` concurrency slots, until the lock is dropped or the process exits. Returns
/// `None` if all are in use.
fn acquire_slot(spool: &std::path::Path, parallel: u32) -> cli::Result<Option<(u32, files::Lock)>> {
    for slot in 1..=parallel {
        match files::Lock::acquire(&sidecar_path(spool, &format!("slot{slot}"))) {
            Ok(lock) => return Ok(Some((slot, lock))),
            Err(files::Error::Locked { .. }) => {}
            Err(error) => return Err(error).context("taking a slot"),
        }
    }
    Ok(None)
}

fn build_job(args: &CommandArgs, event: &HookEvent) -> cli::Result<ProcessSpec> {
    let context = "starting the command";
    let mut event_json = serde_json::to_vec(event).invalid(context)?;
    event_json.push(b'\n');

    // The command's output goes to standard error, since standard output is for records.
    let stderr_sink = || -> io::Result<OutputSink> {
        Ok(OutputSink::File(File::from(io::stderr().as_fd().try_clone_to_owned()?)))
    };
    let mut command = Command::new(&args.command[0]);
    command.args(&args.command[1..]);

    Ok(ProcessSpec {
        command,
        input: Arc::new(event_json),
        timeout: *args.timeout,
        stdout: stderr_sink().context(context)?,
        stderr: stderr_sink().context(context)?,
    })
}

/// Runs the job to its end; returns `None` if it was terminated because this process got a signal.
fn run_job(job: ProcessSpec, stop: &StopSignal) -> Result<Option<ProcessExit>, process::Error> {
    let mut jobs = ProcessSet::default();
    jobs.start((), job, stop)?;
    let mut finished_jobs = jobs.wait(stop, None);
    if finished_jobs.is_empty() {
        finished_jobs = jobs.terminate_all(SHUTDOWN_GRACE);
    }
    Ok(finished_jobs.pop().and_then(|((), outcome)| outcome.exit))
}

/// Maps the way a command ended to the event's new state.
fn classify_exit(end: Option<ProcessExit>, tries: u32, max_tries: u32) -> CommandResult {
    let new_result = |state, reason, exit_status| CommandResult {
        state,
        reason,
        exit_status,
        retry_delay: Duration::ZERO,
    };
    match end {
        None => new_result(HookState::CutOff, Some("interrupted"), None),
        Some(ProcessExit::Code(0)) => new_result(HookState::Done, None, Some(0)),
        Some(ProcessExit::Code(3)) if tries < max_tries => CommandResult {
            retry_delay: process::backoff_delay(RETRY_BACKOFF.0, RETRY_BACKOFF.1, tries),
            ..new_result(HookState::Pending, Some("unavailable"), Some(3))
        },
        Some(ProcessExit::Code(status)) => new_result(HookState::Failed, None, Some(status)),
        Some(ProcessExit::Signal(_)) => new_result(HookState::Failed, Some("signal"), None),
        Some(ProcessExit::TimedOut) => new_result(HookState::Failed, Some("timeout"), None),
    }
}

fn log_result(event: &HookEvent, result: &CommandResult) {
    let subject = format!(
        "event {}, {} {}",
        event.id,
        event.project.as_deref().unwrap_or_default(),
        event.git_ref.as_deref().unwrap_or_default()
    );

    let detail = match (result.exit_status, result.reason) {
        (Some(status), _) => format!("the command answered {status}"),
        (None, Some("timeout")) => "the command took longer than --timeout and was stopped".to_owned(),
        (None, reason) => format!("the command was stopped: {}", reason.unwrap_or_default()),
    };
    match result.state {
        HookState::Done => cli::verbose(format!("{subject}: done")),
        HookState::Pending => cli::warn(format!("{subject}: {detail}; trying again")),
        _ => cli::warn_with_hint(
            format!("{subject}: {detail}"),
            format!("start it again with `hook-recv replay {}`", event.id),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_only_exit_status_3_up_to_the_limit() {
        assert_eq!(classify_exit(Some(ProcessExit::Code(3)), 1, 2).state, HookState::Pending);
        assert!(classify_exit(Some(ProcessExit::Code(3)), 1, 2).retry_delay >= RETRY_BACKOFF.0 / 2);
        for (end, tries) in [
            (ProcessExit::Code(3), 2),
            (ProcessExit::Code(1), 1),
            (ProcessExit::Code(2), 1),
            (ProcessExit::TimedOut, 1),
        ] {
            assert_eq!(classify_exit(Some(end), tries, 2).state, HookState::Failed, "{end:?}");
        }

        assert_eq!(classify_exit(None, 1, 2).state, HookState::CutOff);
    }
}
