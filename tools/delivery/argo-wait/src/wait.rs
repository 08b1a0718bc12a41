//! The wait loops: fetch the applications until they are ready, have failed or time out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cli::{Answer, Error, Out, Result, RunContext};
use delivery_records::App;
use fault::FaultKind;

use crate::Args;
use crate::backend::{AppName, Backend, DEFAULT_NAMESPACE};
use crate::git_clone::GitClone;
use crate::tracker::Tracker;

/// The initial and the maximum delay between polls.
const POLL_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// The state that the waits for all applications share.
pub(crate) struct Waiter<'a> {
    args: &'a Args,
    backend: &'a Backend,
    /// The clone that finds commits equivalent to the requested ones.
    git_clone: Option<GitClone>,
    run_context: RunContext,
    /// The end of `--wait`, until which applications may be missing.
    missing_deadline: Instant,
    connection: Connection,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    Untried,
    Working,
    Interrupted,
}

impl<'a> Waiter<'a> {
    pub(crate) fn new(
        args: &'a Args,
        backend: &'a Backend,
        git_clone: Option<GitClone>,
        run_context: RunContext,
    ) -> Self {
        let missing_deadline = Instant::now() + *args.wait;
        Self { args, backend, git_clone, run_context, missing_deadline, connection: Connection::Untried }
    }

    /// Waits for one application. It is fetched before each watch, since one that is already ready sends no
    /// event (argo-cd#12211).
    pub(crate) fn wait_for_name(mut self, name: &AppName, out: &mut Out) -> Result {
        let target = name.namespace.iter().chain([&name.name]).cloned().collect::<Vec<_>>().join("/");
        let mut tracker = Tracker::new(self.args, self.backend, name.clone(), target);
        let mut short_watches = 0;
        while !self.should_stop() {
            let started_at = Instant::now();
            let mut wake_at = None;
            // `None` is an outage of the server, and `Some(None)` an application that does not exist.
            match self.tolerate_outage(self.backend.get(name))? {
                Some(Some(app)) if tracker.refresh_once(&app)? => continue,
                Some(Some(app)) => {
                    tracker.update(&app, self.git_clone.as_mut(), out)?;
                    let deadline = self.next_deadline(tracker.degraded_deadline());
                    let stream = if tracker.verdict.is_none() {
                        self.backend.watch(name, &app, deadline)
                    } else {
                        None
                    };
                    for app in stream.into_iter().flatten() {
                        tracker.update(&app, self.git_clone.as_mut(), out)?;
                        // The degraded timeout may expire before the watch ends.
                        if tracker.verdict.is_some()
                            || self.next_deadline(tracker.degraded_deadline()) < deadline
                            || self.should_stop()
                        {
                            break;
                        }
                    }

                    if let Some(verdict) = tracker.verdict {
                        return Ok(verdict);
                    }
                    wake_at = tracker.degraded_deadline();
                }
                Some(None) if Instant::now() >= self.missing_deadline => {
                    return report_not_found(
                        &tracker.target,
                        "no such application, or no permission to see it",
                        out,
                    );
                }
                Some(None) => wake_at = Some(self.missing_deadline),
                None => {}
            }

            // Back off while watches keep ending immediately.
            short_watches = if started_at.elapsed() < POLL_BACKOFF.1 { short_watches + 1 } else { 0 };
            self.pause(short_watches, wake_at);
        }

        let target = tracker.target.clone();
        self.report_timeout(&target, vec![&mut tracker], out)
    }

    /// Waits for all applications with these labels. It polls the list, which may grow and shrink.
    pub(crate) fn wait_for_selector(mut self, selector: &str, out: &mut Out) -> Result {
        let mut trackers = BTreeMap::new();
        let mut polls = 0;
        while !self.should_stop() {
            let listing = self.backend.list(selector, self.args.namespace.as_deref());
            let mut wake_at = None;
            if let Some(apps) = self.tolerate_outage(listing)? {
                let mut listed_names = BTreeSet::new();
                for app in &apps {
                    let namespace = &app.metadata.namespace;
                    let name = &app.metadata.name;
                    let app_name = AppName {
                        namespace: Some(namespace.clone()).filter(|name| !name.is_empty()),
                        name: name.clone(),
                    };
                    let own_namespace =
                        app.status.controller_namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE);
                    let target = if namespace.is_empty() || namespace == own_namespace {
                        name.clone()
                    } else {
                        format!("{namespace}/{name}")
                    };

                    listed_names.insert(app_name.clone());
                    let tracker = trackers
                        .entry(app_name.clone())
                        .or_insert_with(|| Tracker::new(self.args, self.backend, app_name, target));
                    if tracker.verdict.is_none() && !tracker.refresh_once(app)? {
                        tracker.update(app, self.git_clone.as_mut(), out)?;
                    }
                }

                trackers.retain(|name, tracker| {
                    let is_gone = !listed_names.contains(name) && tracker.verdict.is_none();
                    if is_gone {
                        cli::warn(format!(
                            "{}: it was deleted, or no longer has these labels",
                            tracker.target
                        ));
                    }
                    !is_gone
                });

                if trackers.len() < usize::from(self.args.min_apps) {
                    if Instant::now() >= self.missing_deadline {
                        let reason = format!(
                            "{} visible applications have these labels, --min-apps is {}",
                            trackers.len(),
                            self.args.min_apps
                        );
                        return report_not_found(selector, &reason, out);
                    }
                    wake_at = Some(self.missing_deadline);
                } else if trackers.values().all(|tracker| tracker.verdict.is_some()) {
                    return Ok(Answer::from(
                        trackers.values().all(|tracker| tracker.verdict == Some(Answer::Yes)),
                    ));
                }
            }

            polls += 1;
            self.pause(polls, wake_at);
        }

        let has_failure = trackers.values().any(|tracker| tracker.verdict == Some(Answer::No));
        let pending = trackers.values_mut().filter(|tracker| tracker.verdict.is_none()).collect();
        match self.report_timeout(selector, pending, out) {
            // Trying again would not undo the failure.
            Err(timeout) if has_failure => {
                cli::warn(timeout.to_string());
                Ok(Answer::No)
            }
            result => result,
        }
    }

    /// Returns `None` instead of an error if a server that has responded before is unavailable: it may be
    /// restarting.
    fn tolerate_outage<T>(&mut self, response: Result<T>) -> Result<Option<T>> {
        match response {
            Err(error)
                if self.connection != Connection::Untried && error.kind() == FaultKind::Unavailable =>
            {
                if self.connection == Connection::Working && !self.should_stop() {
                    cli::warn(error.to_string());
                }
                self.connection = Connection::Interrupted;
                Ok(None)
            }
            response => {
                self.connection = Connection::Working;
                response.map(Some)
            }
        }
    }

    /// Sleeps before the next poll, but not beyond `wake_at`.
    fn pause(&self, attempts: u32, wake_at: Option<Instant>) {
        let pause = process::backoff_delay(POLL_BACKOFF.0, POLL_BACKOFF.1, attempts.max(1));
        self.run_context
            .stop
            .sleep(pause.min(self.next_deadline(wake_at).saturating_duration_since(Instant::now())));
    }

    /// Returns `deadline` or the end of the whole run, whichever is earlier.
    fn next_deadline(&self, deadline: Option<Instant>) -> Instant {
        deadline.map_or(self.run_context.deadline, |end| end.min(self.run_context.deadline))
    }

    fn should_stop(&self) -> bool {
        self.run_context.stop.is_requested() || Instant::now() >= self.run_context.deadline
    }

    fn report_timeout(&self, subject: &str, pending: Vec<&mut Tracker>, out: &mut Out) -> Result {
        let context = format!("waiting for {subject}");
        if self.run_context.stop.is_requested() {
            return Err(Error::unavailable(context, self.run_context.stop.reason()));
        }

        let mut reasons = Vec::new();
        for tracker in pending {
            tracker.emit_timeout(out)?;
            let prefix =
                if tracker.target == subject { String::new() } else { format!("{}: ", tracker.target) };
            reasons.push(format!("{prefix}{}", tracker.pending_reason));
        }

        let reason = if reasons.is_empty() {
            "too few applications have these labels".to_owned()
        } else {
            reasons.join("; ")
        };
        Err(Error::unavailable(context, format!("time limit reached: {reason}")))
    }
}

fn report_not_found(target: &str, reason: &str, out: &mut Out) -> Result {
    cli::warn_with_hint(
        format!("{target}: {reason}"),
        "if an ApplicationSet or another application generates it, use --wait",
    );
    out.emit(&App { target: target.to_owned(), error: Some("not_found".to_owned()), ..App::default() })?;
    Ok(Answer::No)
}
