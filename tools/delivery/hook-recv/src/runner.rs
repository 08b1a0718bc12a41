//! Runs the command of one event, in a process of its own: it goes on, and its end is kept, whatever
//! happens to the process that receives.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context};
use delivery_records::{HookEvent, HookState};
use process::{OutputSink, ProcessExit, ProcessSet, ProcessSpec, StopSignal};

use crate::Start;
use crate::spool::{Ended, Spool, Work, beside};

/// The pauses before other tries.
const PAUSES: (Duration, Duration) = (Duration::from_secs(10), Duration::from_mins(5));
/// A command that is asked to end has so long.
const GRACE: Duration = Duration::from_secs(8);

pub(crate) fn run(start: &Start, spool: &std::path::Path, id: u64) -> cli::Result {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let doing = format!("event {id}");
    let Some((slot, _held)) = slot(spool, start.parallel)? else { return Ok(Answer::No) };
    let mut spool = Spool::open(spool)?;
    cut_off(&mut spool, slot)?;
    let Some(Work { mut event, payload }) = spool.begin(id, slot).unavailable(&doing)? else {
        return Ok(Answer::No);
    };
    event.payload = Some(serde_json::from_slice(&payload).invalid(&doing)?);
    let ended = match end(job(start, &event)?, &stop) {
        Ok(end) => judge(end, event.tries, start.tries),
        Err(error) => {
            cli::warn(format!("{doing}: {}", cli::normalize_message(&error.to_string())));
            Ended {
                state: HookState::Failed,
                why: Some("no_command"),
                exit_status: None,
                pause: Duration::ZERO,
            }
        }
    };
    tell(&event, &ended);
    spool.end(id, &ended).unavailable(doing).map(|()| Answer::Yes)
}

/// Tells of commands that are said to run in a slot where nobody is.
pub(crate) fn cut_off(spool: &mut Spool, slot: u32) -> cli::Result<()> {
    for id in spool.cut_off(slot).unavailable("looking for interrupted commands")? {
        cli::warn_with_hint(
            format!("event {id}: its command was interrupted by a restart; it may have finished in part"),
            format!("start it again with `hook-recv replay {id}`"),
        );
    }
    Ok(())
}

/// A place among those that run at a time. It is ours for as long as we live.
fn slot(spool: &std::path::Path, parallel: u32) -> cli::Result<Option<(u32, files::Lock)>> {
    for slot in 1..=parallel {
        match files::Lock::acquire(&beside(spool, &format!("slot{slot}"))) {
            Ok(lock) => return Ok(Some((slot, lock))),
            Err(files::Error::Locked { .. }) => {}
            Err(error) => return Err(error).context("taking a slot"),
        }
    }
    Ok(None)
}

fn job(start: &Start, event: &HookEvent) -> cli::Result<ProcessSpec> {
    let doing = "starting the command";
    let mut input = serde_json::to_vec(event).invalid(doing)?;
    input.push(b'\n');
    // What it prints belongs to our messages: standard output is for records.
    let messages = || -> io::Result<OutputSink> {
        Ok(OutputSink::File(File::from(io::stderr().as_fd().try_clone_to_owned()?)))
    };
    let mut command = Command::new(&start.command[0]);
    command.args(&start.command[1..]);
    Ok(ProcessSpec {
        command,
        input: Arc::new(input),
        timeout: *start.timeout,
        stdout: messages().context(doing)?,
        stderr: messages().context(doing)?,
    })
}

/// How it ended; none if it was asked to, because we were.
fn end(job: ProcessSpec, stop: &StopSignal) -> Result<Option<ProcessExit>, process::Error> {
    let mut many = ProcessSet::default();
    many.start((), job)?;
    let mut ended = many.wait(stop, None);
    if ended.is_empty() {
        ended = many.terminate_all(GRACE);
    }
    Ok(ended.pop().and_then(|((), outcome)| outcome.exit))
}

/// What the end of a command means.
fn judge(end: Option<ProcessExit>, tries: u32, most: u32) -> Ended {
    let ended = |state, why, exit_status| Ended { state, why, exit_status, pause: Duration::ZERO };
    match end {
        None => ended(HookState::CutOff, Some("interrupted"), None),
        Some(ProcessExit::Code(0)) => ended(HookState::Done, None, Some(0)),
        Some(ProcessExit::Code(3)) if tries < most => Ended {
            pause: process::backoff_delay(PAUSES.0, PAUSES.1, tries),
            ..ended(HookState::Pending, Some("unavailable"), Some(3))
        },
        Some(ProcessExit::Code(status)) => ended(HookState::Failed, None, Some(status)),
        Some(ProcessExit::Signal(_)) => ended(HookState::Failed, Some("signal"), None),
        Some(ProcessExit::TimedOut) => ended(HookState::Failed, Some("timeout"), None),
    }
}

fn tell(event: &HookEvent, ended: &Ended) {
    let about = format!(
        "event {}, {} {}",
        event.id,
        event.project.as_deref().unwrap_or_default(),
        event.git_ref.as_deref().unwrap_or_default()
    );
    let how = match (ended.exit_status, ended.why) {
        (Some(status), _) => format!("the command answered {status}"),
        (None, Some("timeout")) => "the command took longer than --timeout and was stopped".to_owned(),
        (None, why) => format!("the command was stopped: {}", why.unwrap_or_default()),
    };
    match ended.state {
        HookState::Done => cli::verbose(format!("{about}: done")),
        HookState::Pending => cli::warn(format!("{about}: {how}; trying again")),
        _ => cli::warn_with_hint(
            format!("{about}: {how}"),
            format!("start it again with `hook-recv replay {}`", event.id),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_unavailable_is_tried_again_and_not_for_ever() {
        assert_eq!(judge(Some(ProcessExit::Code(3)), 1, 2).state, HookState::Pending);
        assert!(judge(Some(ProcessExit::Code(3)), 1, 2).pause >= PAUSES.0 / 2);
        for (end, tries) in [
            (ProcessExit::Code(3), 2),
            (ProcessExit::Code(1), 1),
            (ProcessExit::Code(2), 1),
            (ProcessExit::TimedOut, 1),
        ] {
            assert_eq!(judge(Some(end), tries, 2).state, HookState::Failed, "{end:?}");
        }
        assert_eq!(judge(None, 1, 2).state, HookState::CutOff);
    }
}
