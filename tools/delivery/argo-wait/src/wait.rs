//! The wait loop: fetches and watches the application until it is ready, has failed or times out.

use std::time::{Duration, Instant};

use cli::{Answer, Error, Out, Result, RunContext};
use delivery_records::App;
use fault::FaultKind;

use crate::application::{Application, OperationState};
use crate::backend::{AppName, Backend};
use crate::git_clone::{CommitRelation, GitClone};
use crate::progress::{Conditions, Progress, evaluate, is_same_revision};

/// The initial and the maximum delay between polls.
const POLL_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// The state of the wait for one application.
pub(crate) struct Waiter<'a> {
    name: &'a AppName,
    /// The application's name in records and messages.
    target: String,
    conditions: Conditions,
    /// The clone that finds commits equivalent to the requested ones.
    git_clone: Option<GitClone>,
    /// The time for which the application may be degraded.
    degraded_timeout: Duration,
    run_context: RunContext,
    degraded_since: Option<Instant>,
    /// The record that was printed last.
    last_record: Option<App>,
    /// The reason why the conditions do not hold yet, for the timeout message.
    pending_reason: String,
}

impl<'a> Waiter<'a> {
    pub(crate) fn new(
        name: &'a AppName,
        conditions: Conditions,
        git_clone: Option<GitClone>,
        degraded_timeout: Duration,
        run_context: RunContext,
    ) -> Self {
        let target = name.namespace.iter().chain([&name.name]).cloned().collect::<Vec<_>>().join("/");
        let pending_reason = String::new();
        Self {
            name,
            target,
            conditions,
            git_clone,
            degraded_timeout,
            run_context,
            degraded_since: None,
            last_record: None,
            pending_reason,
        }
    }

    /// Fetches the application before each watch, since one that is already ready sends no event
    /// (argo-cd#12211).
    pub(crate) fn run(mut self, backend: &Backend, out: &mut Out) -> Result {
        let mut short_watches = 0;
        while !self.should_stop() {
            let started_at = Instant::now();
            match backend.get(self.name) {
                Ok(Some(app)) => {
                    if let Some(verdict) = self.watch(backend, &app, out)? {
                        return Ok(verdict);
                    }
                }
                Ok(None) => return self.report_not_found(out),
                // A server that has responded before may be restarting.
                Err(error) if self.last_record.is_some() && error.kind() == FaultKind::Unavailable => {
                    if short_watches == 0 && !self.should_stop() {
                        cli::warn(error.to_string());
                    }
                }
                Err(error) => return Err(error),
            }
            // Back off while watches keep ending immediately.
            short_watches = if started_at.elapsed() < POLL_BACKOFF.1 { short_watches + 1 } else { 0 };
            let pause = process::backoff_delay(POLL_BACKOFF.0, POLL_BACKOFF.1, short_watches.max(1));
            self.run_context
                .stop
                .sleep(pause.min(self.next_deadline().saturating_duration_since(Instant::now())));
        }
        self.report_timeout(out)
    }

    /// Evaluates the current state and then every change. Returns `None` if the application must be fetched
    /// again.
    fn watch(&mut self, backend: &Backend, app: &Application, out: &mut Out) -> Result<Option<Answer>> {
        if let Some(name) = self.conditions.first_non_commit().filter(|_| app.has_only_git_sources()) {
            let reason = format!("{name} is not a commit, and Argo CD only reports commits");
            return Err(Error::invalid("reading arguments", reason).hint(format!("git rev-parse {name}")));
        }
        if let Some(verdict) = self.handle_update(app, out)? {
            return Ok(Some(verdict));
        }
        let deadline = self.next_deadline();
        for app in backend.watch(self.name, app, deadline).into_iter().flatten() {
            let verdict = self.handle_update(&app, out)?;
            // The degraded timeout may expire before the watch ends.
            if verdict.is_some() || self.next_deadline() < deadline || self.should_stop() {
                return Ok(verdict);
            }
        }
        Ok(None)
    }

    /// Evaluates one state and prints its record; returns the verdict once there is one.
    fn handle_update(&mut self, app: &Application, out: &mut Out) -> Result<Option<Answer>> {
        let replaced_commit = self.compare_commits(app);
        let progress = evaluate(app, &self.conditions);
        let mut record = app.to_record(&self.target);
        let (verdict, reason) = match (progress, replaced_commit) {
            (Progress::Pending(_), Some((requested, replacement))) => {
                record.error = Some("replaced".to_owned());
                (
                    Some(Answer::No),
                    format!("{requested} will never run: {replacement} has changed the files again"),
                )
            }
            (Progress::Reached, _) => (Some(Answer::Yes), String::new()),
            (Progress::Failed(reason), _) => {
                record.error = Some("failed".to_owned());
                (Some(Answer::No), format!("its sync failed: {reason}"))
            }
            (Progress::Degraded(reason), _) => {
                let degraded_since = *self.degraded_since.get_or_insert_with(Instant::now);
                let has_expired = degraded_since.elapsed() >= self.degraded_timeout;
                record.error = has_expired.then(|| "degraded".to_owned());
                (has_expired.then_some(Answer::No), format!("it is degraded: {reason}"))
            }
            (Progress::Pending(reason), None) => {
                self.degraded_since = None;
                (None, reason)
            }
        };
        if verdict == Some(Answer::No) {
            cli::warn(format!(
                "{}: {}{}",
                self.target,
                reason.trim_end_matches(": "),
                describe_bad_resources(&record)
            ));
        }
        self.pending_reason = with_error_conditions(app, reason);
        self.emit_if_changed(record, out)?;
        Ok(verdict)
    }

    /// Records which of the application's commits are equivalent to requested ones. If a requested commit was
    /// replaced, returns it with its replacement.
    fn compare_commits(&mut self, app: &Application) -> Option<(String, String)> {
        let git_clone = self.git_clone.as_mut()?;
        let (files, current_revisions) = (app.manifest_paths(), app.status.sync.revisions());
        let last_synced = app.status.operation_state.iter().flat_map(OperationState::revisions);
        let mut replaced_commit = None;
        for actual in current_revisions.iter().cloned().chain(last_synced) {
            for requested in
                self.conditions.revisions.iter().filter(|requested| !is_same_revision(&actual, requested))
            {
                match git_clone.relation(requested, &actual, &files) {
                    CommitRelation::Equivalent => {
                        self.conditions.equivalent_commits.insert((requested.clone(), actual.clone()));
                    }
                    CommitRelation::Replaced if current_revisions.contains(&actual) => {
                        replaced_commit = Some((requested.clone(), actual.clone()));
                    }
                    CommitRelation::Replaced | CommitRelation::Other => {}
                }
            }
        }
        replaced_commit
    }

    fn emit_if_changed(&mut self, record: App, out: &mut Out) -> Result<()> {
        if self.last_record.as_ref() != Some(&record) {
            out.emit(&record)?;
            out.flush()?;
            self.last_record = Some(record);
        }
        Ok(())
    }

    /// Returns the end of the degraded timeout or of the whole run, whichever is earlier.
    fn next_deadline(&self) -> Instant {
        let degraded_deadline = self.degraded_since.map(|since| since + self.degraded_timeout);
        degraded_deadline.map_or(self.run_context.deadline, |end| end.min(self.run_context.deadline))
    }

    fn should_stop(&self) -> bool {
        self.run_context.stop.is_requested() || Instant::now() >= self.run_context.deadline
    }

    fn report_not_found(mut self, out: &mut Out) -> Result {
        let record =
            App { target: self.target.clone(), error: Some("not_found".to_owned()), ..App::default() };
        cli::warn(format!("{}: no such application, or no permission to see it", self.target));
        self.emit_if_changed(record, out)?;
        Ok(Answer::No)
    }

    fn report_timeout(mut self, out: &mut Out) -> Result {
        let context = format!("waiting for {}", self.target);
        if self.run_context.stop.is_requested() {
            return Err(Error::unavailable(context, self.run_context.stop.reason()));
        }
        if let Some(record) = self.last_record.clone() {
            self.emit_if_changed(App { error: Some("timeout".to_owned()), ..record }, out)?;
        }
        Err(Error::unavailable(context, format!("time limit reached: {}", self.pending_reason)))
    }
}

/// Formats the failed and degraded resources as a suffix for a message.
fn describe_bad_resources(record: &App) -> String {
    let names = record.bad_resources.iter().map(|resource| match resource.why.as_str() {
        "" => format!("{} {}", resource.kind, resource.name),
        reason => format!("{} {} ({reason})", resource.kind, resource.name),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!("; {names}") }
}

/// Appends the application's error conditions, such as an unreachable repository or invalid manifests.
fn with_error_conditions(app: &Application, reason: String) -> String {
    let errors = app.status.conditions.iter().flatten().filter(|condition| condition.kind.ends_with("Error"));
    errors.fold(reason, |reason, condition| format!("{reason}; {}: {}", condition.kind, condition.message))
}
