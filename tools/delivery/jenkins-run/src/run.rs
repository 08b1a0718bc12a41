//! Starts or finds a build, and follows it to its result.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, Result, RunContext};
use delivery_records::{Build, BuildResult};
use fault::FaultKind;
use process::{InterruptibleWriter, StopSignal};

use crate::Args;
use crate::jenkins::{BuildRef, JenkinsClient, TriggerResponse};
use crate::job::{Job, job_url_path};
use crate::log::{LogFollower, LogStatus};

/// The time allowed for cancelling the build after a signal.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(8);

pub(crate) fn run(args: &Args, out: &mut Out) -> Result {
    let deadline = Instant::now() + *args.timeout;
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(Some(deadline)))
        .context("catching signals")?;
    let run_context = RunContext { deadline, stop: Arc::new(stop) };
    let jenkins = connect(args, &run_context)?;
    let idempotency_key = idempotency_parameter(args)?;
    let job = jenkins.job()?;
    job.validate(&args.job, &args.all_parameters())?;

    let mut log: Box<dyn Write> = match &args.out {
        Some(path) => Box::new(File::create(path).context(format!("writing {}", path.display()))?),
        None => Box::new(InterruptibleWriter::new(io::stderr())),
    };

    let (build_ref, attached) = start_or_attach(&jenkins, args, idempotency_key, &job)?;
    let queue_id = if let Some(BuildRef::Queued(id)) = build_ref { Some(id) } else { None };
    let number = if let Some(BuildRef::Started(number)) = build_ref { Some(number) } else { None };
    let job = args.job.clone();
    let mut build = Build { job, queue_id, number, url: None, attached, result: None, duration_ms: None };
    let Some(build_ref) = build_ref.filter(|_| args.follow) else {
        out.emit(&build)?;
        return Ok(Answer::Yes);
    };

    if args.out.is_none() {
        cli::Progress::stop();
    }

    let mut follow_result = follow(&jenkins, args, build_ref, &mut build, &mut *log);
    if follow_result.is_err() && run_context.stop.signal().is_some() && args.cancel_on_signal {
        follow_result = cancel(args, build_ref, &mut build);
    }

    out.emit(&build)?;
    follow_result
        .map(|()| Answer::from(build.result.is_some_and(|result| is_success(result, args.allow_unstable))))
}

fn connect<'a>(args: &Args, run_context: &'a RunContext) -> Result<JenkinsClient<'a>> {
    let client = args.server.client(run_context)?;
    Ok(JenkinsClient {
        client,
        stop: &run_context.stop,
        retry_timeout: *args.retry_timeout,
        job_path: job_url_path(&args.job),
    })
}

/// Returns the name and value of the parameter that `--idempotency-param` names.
fn idempotency_parameter(args: &Args) -> Result<Option<&(String, String)>> {
    let Some(name) = &args.idempotency_param else { return Ok(None) };
    let parameter = args.parameters.iter().find(|(candidate, _)| candidate == name);

    // With such a value, every later run would mistake the first build for its own.
    if let Some((_, value)) =
        parameter.filter(|(_, value)| value == "null" || !value.contains(char::is_alphanumeric))
    {
        let reason = format!("--idempotency-param {name}: `{value}` identifies no run: is a variable unset?");
        return Err(Error::invalid("reading arguments", reason));
    }

    parameter.map(Some).ok_or_else(|| {
        Error::invalid("reading arguments", format!("--idempotency-param {name}: no --param sets it"))
            .hint(format!("add --param {name}=TEXT, with a text that stays the same when this runs again"))
    })
}

fn is_success(result: BuildResult, allow_unstable: bool) -> bool {
    result == BuildResult::Success || result == BuildResult::Unstable && allow_unstable
}

/// The state of this run's request for a build.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestState {
    /// No request was sent, or the server has rejected each.
    NotAccepted,
    /// The response to a request was lost.
    Unconfirmed,
    /// The server has accepted a request without naming its queue item.
    Accepted,
}

impl RequestState {
    /// Returns the error for a run that has found no build within `--retry-timeout`.
    fn timeout_error(self, context: String) -> Error {
        let reason = match self {
            Self::NotAccepted => return Error::unavailable(context, "the server accepts no builds"),
            Self::Unconfirmed => "the server did not confirm the request, and lists no build for it",
            Self::Accepted => "the server accepted the request, but lists no build for it",
        };
        Error::unavailable(context, reason)
            .hint("the build may still start; run this again with the same parameters to find it")
    }
}

/// Triggers a build, or finds the one that `--idempotency-param` identifies. Returns its reference, which is
/// `None` if the server does not report it, and whether the build existed before.
fn start_or_attach(
    jenkins: &JenkinsClient,
    args: &Args,
    idempotency_key: Option<&(String, String)>,
    job: &Job,
) -> Result<(Option<BuildRef>, bool)> {
    let context = format!("starting {}", args.job);
    let parameters = args.all_parameters();
    let started_at = Instant::now();
    let mut crumb = Vec::new();
    // Whether this run has sent a build request, whatever the response. A build that is found afterwards is its own.
    let mut has_triggered = false;
    let mut state = RequestState::NotAccepted;
    let last_earlier_build = if idempotency_key.is_some() { jenkins.last_build_number()? } else { 0 };

    loop {
        // An earlier run's failed build is repeated, but this run's own is its result.
        let is_wanted = |build: &crate::jenkins::Build| {
            let is_own = has_triggered && build.number > last_earlier_build;
            is_own || build.result().is_none_or(|result| is_success(result, args.allow_unstable))
        };
        if let Some(idempotency_key) = idempotency_key
            && let Some(existing_build) = jenkins.find_existing(idempotency_key, is_wanted)?
        {
            if let Some(differing_name) = existing_build.differing_parameter(&parameters)
                && !has_triggered
            {
                let reason = format!(
                    "a build with {}={} exists, but has another {differing_name}",
                    idempotency_key.0, idempotency_key.1
                );
                return Err(Error::invalid(context, reason)
                    .hint(format!("give each run its own {}", idempotency_key.0)));
            }
            return Ok((Some(existing_build.build_ref), !has_triggered));
        }

        if state != RequestState::Accepted {
            let response = jenkins.trigger(&parameters, job, &crumb);
            has_triggered = true;
            match response {
                Ok(TriggerResponse::Queued(id)) => return Ok((Some(BuildRef::Queued(id)), false)),
                Ok(TriggerResponse::Accepted) if idempotency_key.is_some() => state = RequestState::Accepted,
                Ok(TriggerResponse::Accepted) if !args.follow => return Ok((None, false)),
                Ok(TriggerResponse::Accepted) => {
                    return Err(Error::invalid(
                        context,
                        "the server accepted it, but did not return its place in the queue",
                    )
                    .hint("use --idempotency-param with a parameter that identifies the build"));
                }
                Ok(TriggerResponse::Redirected(location)) => {
                    return Err(Error::invalid(
                        context,
                        format!("the server queued no build, and redirects to {location}"),
                    )
                    .hint("check the login, and whether a plugin blocks the job"));
                }
                Ok(TriggerResponse::Rejected(names)) => {
                    return Err(Error::invalid(
                        context,
                        format!("the server answered 500, as it does for an invalid value of {names}"),
                    )
                    .hint("the server's log has the reason"));
                }
                Ok(TriggerResponse::NeedsCrumb) => {
                    crumb = jenkins.crumb_headers()?;
                    continue;
                }
                Ok(TriggerResponse::Busy) => cli::verbose("the server accepts no builds now"),
                // The build may have started; the next lookup by the idempotency parameter finds it.
                Err(error) if error.kind() == FaultKind::Unavailable && idempotency_key.is_some() => {
                    cli::warn(error.to_string());
                    state = RequestState::Unconfirmed;
                }
                Err(error) if error.kind() == FaultKind::Unavailable => {
                    return Err(error.hint(
                        "the build may have started; with --idempotency-param it could be tried again safely",
                    ));
                }
                Err(error) => return Err(error),
            }
        }

        if started_at.elapsed() > *args.retry_timeout {
            return Err(state.timeout_error(context));
        }
        wait_for_next_poll(jenkins, args)?;
    }
}

/// Sleeps for the poll interval; fails on a signal or at the deadline.
fn wait_for_next_poll(jenkins: &JenkinsClient, args: &Args) -> Result<()> {
    if jenkins.stop.sleep(*args.every) {
        return Err(Error::unavailable(format!("following {}", args.job), jenkins.stop.reason()));
    }
    Ok(())
}

/// Follows a build to its end. `build` is updated along the way, so it is usable after an error too.
fn follow(
    jenkins: &JenkinsClient,
    args: &Args,
    build_ref: BuildRef,
    build: &mut Build,
    out: &mut dyn Write,
) -> Result<()> {
    let Some(number) = wait_for_start(jenkins, args, build_ref)? else {
        build.result = Some(BuildResult::Cancelled);
        return Ok(());
    };
    build.number = Some(number);
    stream_log(jenkins, args, number, out)?;

    loop {
        let state = jenkins.build(number)?;
        build.url.clone_from(&state.url);
        if let Some(result) = state.result() {
            build.result = Some(result);
            build.duration_ms = state.duration;
            return Ok(());
        }
        wait_for_next_poll(jenkins, args)?;
    }
}

/// Waits until the build starts, and returns its number; `None` if it was cancelled.
fn wait_for_start(jenkins: &JenkinsClient, args: &Args, build_ref: BuildRef) -> Result<Option<u64>> {
    let id = match build_ref {
        BuildRef::Started(number) => return Ok(Some(number)),
        BuildRef::Queued(id) => id,
    };
    let mut wait_reason = None;
    let mut missing_since = None::<Instant>;

    loop {
        match jenkins.queue_item(id)? {
            Some(item) if item.cancelled == Some(true) => return Ok(None),
            Some(item) => {
                if let Some(executable) = item.executable {
                    return Ok(Some(executable.number));
                }
                if item.why != wait_reason {
                    cli::verbose(format!(
                        "{} waits: {}",
                        args.job,
                        item.why.as_deref().unwrap_or("it is its turn")
                    ));
                    wait_reason = item.why;
                }
            }
            // The server drops an item some time after its build has started.
            None => match find_started_build(jenkins, args, id)? {
                Some(number) => return Ok(Some(number)),
                None if missing_since.get_or_insert_with(Instant::now).elapsed() > *args.retry_timeout => {
                    let reason =
                        format!("item {id} is no longer in the server's queue, and no build came from it");
                    return Err(Error::unavailable(format!("following {}", args.job), reason));
                }
                None => {}
            },
        }

        wait_for_next_poll(jenkins, args)?;
    }
}

/// Finds the build that came from a queue item: by its queue ID, or else by the parameter of
/// `--idempotency-param`.
fn find_started_build(jenkins: &JenkinsClient, args: &Args, id: u64) -> Result<Option<u64>> {
    if let Some(number) = jenkins.build_for_queue_item(id)? {
        return Ok(Some(number));
    }
    let Some(parameter) = idempotency_parameter(args)? else { return Ok(None) };
    let existing_build = jenkins.find_existing(parameter, |_| true)?;
    Ok(existing_build.and_then(|existing_build| {
        if let BuildRef::Started(number) = existing_build.build_ref { Some(number) } else { None }
    }))
}

/// A finished build may still write its last lines; the log counts as complete after this many polls without
/// output.
const MAX_IDLE_POLLS: u32 = 5;

/// Prints the log to its end.
fn stream_log(jenkins: &JenkinsClient, args: &Args, number: u64, out: &mut dyn Write) -> Result<()> {
    let mut log = LogFollower::default();
    let build_path = format!("{}/{number}", jenkins.job_path);
    let mut has_ended = false;
    let mut idle_polls = 0;

    loop {
        let previous_offset = log.offset();
        let status = jenkins.with_retries(|| {
            jenkins.client.stream(&log.next_path(&build_path), |response| log.consume(response, out))
        })?;
        let is_complete = status.context("writing the log")? == LogStatus::Complete;
        idle_polls = if log.offset() == previous_offset { idle_polls + 1 } else { 0 };
        if is_complete || has_ended && idle_polls >= MAX_IDLE_POLLS {
            return Ok(());
        }

        has_ended = has_ended || jenkins.build(number)?.result().is_some();
        if !has_ended || idle_polls > 0 {
            wait_for_next_poll(jenkins, args)?;
        }
    }
}

/// Cancels the build after a signal, and stores its result in `build`.
fn cancel(args: &Args, build_ref: BuildRef, build: &mut Build) -> Result<()> {
    let run_context = RunContext::with_timeout(CANCEL_TIMEOUT)?;
    let jenkins = connect(args, &run_context)?;
    let build_ref = build.number.map_or(build_ref, BuildRef::Started);
    jenkins.cancel(build_ref)?;

    let BuildRef::Started(number) = build_ref else {
        build.result = Some(BuildResult::Cancelled);
        return Ok(());
    };

    loop {
        let state = jenkins.build(number)?;
        if let Some(result) = state.result() {
            build.result = Some(result);
            build.url = state.url;
            build.duration_ms = state.duration;
            return Ok(());
        }
        if run_context.stop.sleep(Duration::from_millis(500)) || Instant::now() >= run_context.deadline {
            return Err(Error::unavailable(
                format!("ending {}", args.job),
                "it was asked to stop, but is still running",
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unstable_build_passes_only_with_allow_unstable() {
        assert!(is_success(BuildResult::Success, false) && is_success(BuildResult::Unstable, true));
        assert!(!is_success(BuildResult::Unstable, false) && !is_success(BuildResult::Aborted, true));
    }
}
