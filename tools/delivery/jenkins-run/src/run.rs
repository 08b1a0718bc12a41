//! From a job to what became of its build.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, Result, RunContext};
use delivery_records::{Build, BuildResult};
use fault::FaultKind;
use process::{InterruptibleWriter, StopSignal};

use crate::Args;
use crate::jenkins::{self, Asked, Jenkins, Job, Place};
use crate::log::{Came, Log};

/// The end of a build has so long when a signal came.
const GRACE: Duration = Duration::from_secs(8);

pub(crate) fn run(args: &Args, out: &mut Out) -> Result {
    let deadline = Instant::now() + *args.timeout;
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(Some(deadline)))
        .context("catching signals")?;
    let look = RunContext { deadline, stop: Arc::new(stop) };
    let jenkins = reach(args, &look)?;
    let once = once(args)?;
    let job = jenkins.job()?;
    check(args, &job)?;
    let mut log: Box<dyn Write> = match &args.out {
        Some(path) => Box::new(File::create(path).context(format!("writing {}", path.display()))?),
        None => Box::new(InterruptibleWriter::new(io::stderr())),
    };

    let (place, attached) = begin(&jenkins, args, once, !job.parameters().is_empty())?;
    let queue_id = if let Some(Place::Queue(id)) = place { Some(id) } else { None };
    let number = if let Some(Place::Build(number)) = place { Some(number) } else { None };
    let job = args.job.clone();
    let mut build = Build { job, queue_id, number, url: None, attached, result: None, duration_ms: None };
    let Some(place) = place.filter(|_| args.follow) else {
        out.emit(&build)?;
        return Ok(Answer::Yes);
    };
    let mut went = follow(&jenkins, args, place, &mut build, &mut *log);
    if went.is_err() && look.stop.signal().is_some() && args.cancel_on_signal {
        went = cancel(args, place, &mut build);
    }
    out.emit(&build)?;
    went.map(|()| Answer::from(build.result.is_some_and(|result| is_good(result, args.allow_unstable))))
}

fn reach<'a>(args: &Args, look: &'a RunContext) -> Result<Jenkins<'a>> {
    let site = args.server.site(look)?;
    Ok(Jenkins { site, stop: &look.stop, patience: *args.retry_timeout, path: jenkins::path(&args.job) })
}

/// The parameter that makes a build this one.
fn once(args: &Args) -> Result<Option<&(String, String)>> {
    let Some(name) = &args.idempotency_param else { return Ok(None) };
    let found = args.parameters.iter().find(|(given, _)| given == name);
    // Every later run would take the first build for its own.
    if let Some((_, value)) =
        found.filter(|(_, value)| value == "null" || !value.contains(char::is_alphanumeric))
    {
        let why = format!("--idempotency-param {name}: `{value}` identifies no run: is a variable unset?");
        return Err(Error::invalid("reading arguments", why));
    }
    found.map(Some).ok_or_else(|| {
        Error::invalid("reading arguments", format!("--idempotency-param {name}: no --param sets it"))
            .hint(format!("add --param {name}=TEXT, with a text that stays the same when this runs again"))
    })
}

fn check(args: &Args, job: &Job) -> Result<()> {
    let doing = format!("starting {}", args.job);
    if job.buildable == Some(false) {
        return Err(Error::invalid(doing, "the job is disabled, or a folder"));
    }
    let known = job.parameters();
    let given = args.all_parameters();
    let unknown = given.iter().filter(|(name, _)| !known.contains(name.as_str()));
    let unknown: Vec<_> = unknown.map(|(name, _)| format!("the job has no parameter {name}")).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let hint = if known.is_empty() {
        "it has none; a pipeline's own parameters exist after its first run".to_owned()
    } else {
        format!("it has {}", known.into_iter().collect::<Vec<_>>().join(", "))
    };
    Err(Error::invalid_all(doing, unknown).hint(hint))
}

fn is_good(result: BuildResult, allow_unstable: bool) -> bool {
    result == BuildResult::Success || result == BuildResult::Unstable && allow_unstable
}

/// Asks for a build, or finds the one that `--idempotency-param` stands for; and whether it was there before.
/// The place is none if the server does not tell it.
fn begin(
    jenkins: &Jenkins,
    args: &Args,
    once: Option<&(String, String)>,
    is_parameterized: bool,
) -> Result<(Option<Place>, bool)> {
    let doing = format!("starting {}", args.job);
    let parameters = args.all_parameters();
    let (since, mut crumb, mut has_asked, mut is_taken) = (Instant::now(), Vec::new(), false, false);
    loop {
        if let Some(once) = once
            && let Some(known) = jenkins.known(once, |result| is_good(result, args.allow_unstable))?
        {
            if let Some(other) = known.differing(&parameters).filter(|_| !has_asked) {
                let why = format!("a build with {}={} exists, but has another {other}", once.0, once.1);
                return Err(Error::invalid(doing, why).hint(format!("give each run its own {}", once.0)));
            }
            return Ok((Some(known.place), !has_asked));
        }
        if !is_taken {
            let asked = jenkins.ask(&parameters, is_parameterized, &crumb);
            has_asked = true;
            match asked {
                Ok(Asked::Queued(id)) => return Ok((Some(Place::Queue(id)), false)),
                Ok(Asked::Taken) if once.is_some() => is_taken = true,
                Ok(Asked::Taken) if !args.follow => return Ok((None, false)),
                Ok(Asked::Taken) => {
                    return Err(Error::invalid(
                        doing,
                        "the server accepted it, but did not return its place in the queue",
                    )
                    .hint("use --idempotency-param with a parameter that identifies the build"));
                }
                Ok(Asked::Crumb) => {
                    crumb = jenkins.crumb()?;
                    continue;
                }
                Ok(Asked::Busy) => cli::verbose("the server accepts no builds now"),
                // It may have begun: whoever looks will see.
                Err(error) if error.kind() == FaultKind::Unavailable && once.is_some() => {
                    cli::warn(error.to_string());
                }
                Err(error) if error.kind() == FaultKind::Unavailable => {
                    return Err(error.hint(
                        "the build may have started; with --idempotency-param it could be tried again safely",
                    ));
                }
                Err(error) => return Err(error),
            }
        }
        if since.elapsed() > *args.retry_timeout {
            return Err(Error::unavailable(doing, "the server accepts no builds"));
        }
        pause(jenkins, args)?;
    }
}

/// Until the next look.
fn pause(jenkins: &Jenkins, args: &Args) -> Result<()> {
    if jenkins.stop.sleep(*args.every) {
        return Err(Error::unavailable(format!("following {}", args.job), jenkins.stop.reason()));
    }
    Ok(())
}

/// Follows a build to its end. What is found out stands in the record, whatever happens.
fn follow(
    jenkins: &Jenkins,
    args: &Args,
    place: Place,
    build: &mut Build,
    out: &mut dyn Write,
) -> Result<()> {
    let Some(number) = leave_queue(jenkins, args, place)? else {
        build.result = Some(BuildResult::Cancelled);
        return Ok(());
    };
    build.number = Some(number);
    print(jenkins, args, number, out)?;
    loop {
        let now = jenkins.build(number)?;
        build.url.clone_from(&now.url);
        if let Some(result) = now.result() {
            (build.result, build.duration_ms) = (Some(result), now.duration);
            return Ok(());
        }
        pause(jenkins, args)?;
    }
}

/// The number of the build that begins; none if it was cancelled.
fn leave_queue(jenkins: &Jenkins, args: &Args, place: Place) -> Result<Option<u64>> {
    let id = match place {
        Place::Build(number) => return Ok(Some(number)),
        Place::Queue(id) => id,
    };
    let (mut why, mut lost) = (None, None::<Instant>);
    loop {
        match jenkins.item(id)? {
            Some(item) if item.cancelled == Some(true) => return Ok(None),
            Some(item) => {
                if let Some(begun) = item.executable {
                    return Ok(Some(begun.number));
                }
                if item.why != why {
                    cli::verbose(format!(
                        "{} waits: {}",
                        args.job,
                        item.why.as_deref().unwrap_or("it is its turn")
                    ));
                    why = item.why;
                }
            }
            // Forgotten, since it has begun.
            None => match begun(jenkins, args, id)? {
                Some(number) => return Ok(Some(number)),
                None if lost.get_or_insert_with(Instant::now).elapsed() > *args.retry_timeout => {
                    let why =
                        format!("item {id} is no longer in the server's queue, and no build came from it");
                    return Err(Error::unavailable(format!("following {}", args.job), why));
                }
                None => {}
            },
        }
        pause(jenkins, args)?;
    }
}

/// The build that had this place in the queue. Where builds do not say so, the parameter of
/// `--idempotency-param` does.
fn begun(jenkins: &Jenkins, args: &Args, id: u64) -> Result<Option<u64>> {
    if let Some(number) = jenkins.of_queue(id)? {
        return Ok(Some(number));
    }
    let Some(parameter) = once(args)? else { return Ok(None) };
    let known = jenkins.known(parameter, |_| true)?;
    Ok(known.and_then(|known| if let Place::Build(number) = known.place { Some(number) } else { None }))
}

/// A build that has ended still writes its last lines; after so many looks without any there are none.
const IDLE: u32 = 5;

/// Prints the log to its end.
fn print(jenkins: &Jenkins, args: &Args, number: u64, out: &mut dyn Write) -> Result<()> {
    let (mut log, place) = (Log::default(), format!("{}/{number}", jenkins.path));
    let (mut has_ended, mut idle) = (false, 0);
    loop {
        let before = log.start();
        let came =
            jenkins.patiently(|| jenkins.site.stream(&log.path(&place), |answer| log.take(answer, out)))?;
        let is_over = came.context("writing the log")? == Came::End;
        idle = if log.start() == before { idle + 1 } else { 0 };
        if is_over || has_ended && idle >= IDLE {
            return Ok(());
        }
        has_ended = has_ended || jenkins.build(number)?.result().is_some();
        if !has_ended || idle > 0 {
            pause(jenkins, args)?;
        }
    }
}

/// Ends the build, since a signal ended us, and tells how it ended.
fn cancel(args: &Args, place: Place, build: &mut Build) -> Result<()> {
    let look = RunContext::with_timeout(GRACE)?;
    let jenkins = reach(args, &look)?;
    let place = build.number.map_or(place, Place::Build);
    jenkins.cancel(place)?;
    let Place::Build(number) = place else {
        build.result = Some(BuildResult::Cancelled);
        return Ok(());
    };
    loop {
        let now = jenkins.build(number)?;
        if let Some(result) = now.result() {
            (build.result, build.url, build.duration_ms) = (Some(result), now.url, now.duration);
            return Ok(());
        }
        if look.stop.sleep(Duration::from_millis(500)) || Instant::now() >= look.deadline {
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
    fn an_unstable_build_is_good_enough_for_who_says_so() {
        assert!(is_good(BuildResult::Success, false) && is_good(BuildResult::Unstable, true));
        assert!(!is_good(BuildResult::Unstable, false) && !is_good(BuildResult::Aborted, true));
    }
}
