//! Follows one application through its states, up to a verdict.

use std::time::Instant;

use cli::{Answer, Error, Out, Result};
use delivery_records::App;

use crate::Args;
use crate::application::{Application, OperationIdentity, OperationState};
use crate::backend::{AppName, Backend};
use crate::git_clone::{CommitRelation, GitClone};
use crate::progress::{Conditions, Progress, evaluate, is_same_revision};
use crate::sync::SyncRequest;

/// The state of the wait for one application.
pub(crate) struct Tracker<'a> {
    args: &'a Args,
    backend: &'a Backend,
    name: AppName,
    /// The application's name in records and messages.
    pub(crate) target: String,
    conditions: Conditions,
    needs_refresh: bool,
    sync: SyncState,
    degraded_since: Option<Instant>,
    last_record: Option<App>,
    /// The reason why the conditions do not hold yet, for the timeout message.
    pub(crate) pending_reason: String,
    pub(crate) verdict: Option<Answer>,
}

/// The progress of `--start-sync`.
enum SyncState {
    /// The sync is to be requested once the release has arrived.
    Due,
    /// The sync was requested. States that still show this earlier operation are outdated.
    Requested(Option<OperationIdentity>),
    /// Argo CD syncs on its own, or for another client.
    NotNeeded,
}

impl<'a> Tracker<'a> {
    pub(crate) fn new(args: &'a Args, backend: &'a Backend, name: AppName, target: String) -> Self {
        let mut conditions = args.conditions.clone().all_if_none_set();
        conditions.operation |= args.start_sync;
        Self {
            args,
            backend,
            name,
            target,
            conditions,
            needs_refresh: args.refresh || args.start_sync,
            sync: if args.start_sync { SyncState::Due } else { SyncState::NotNeeded },
            degraded_since: None,
            last_record: None,
            pending_reason: "it was not found".to_owned(),
            verdict: None,
        }
    }

    /// Requests the refresh if it is still due. Returns whether it did, which makes `app` outdated.
    pub(crate) fn refresh_once(&mut self, app: &Application) -> Result<bool> {
        if self.needs_refresh {
            self.backend.refresh(&self.name, app)?;
            "Argo CD has not read the repository yet".clone_into(&mut self.pending_reason);
        }
        Ok(std::mem::take(&mut self.needs_refresh))
    }

    /// Evaluates one state, prints its record, and sets the verdict once there is one.
    pub(crate) fn update(
        &mut self,
        app: &Application,
        git_clone: Option<&mut GitClone>,
        out: &mut Out,
    ) -> Result<()> {
        self.check_revisions(app)?;
        let replaced_commit = git_clone.and_then(|git_clone| self.compare_commits(app, git_clone));
        let progress = self.start_sync(app)?.unwrap_or_else(|| evaluate(app, &self.conditions));
        let mut record = app.to_record(&self.target);
        if !matches!(progress, Progress::Degraded(_)) {
            self.degraded_since = None;
        }

        let is_reached = progress == Progress::Reached;
        let (error, reason) = match (progress, replaced_commit) {
            (Progress::Pending(_), Some((requested, replacement))) => (
                Some("replaced"),
                format!("{requested} will never run: {replacement} has changed the files again"),
            ),
            (Progress::Pending(reason), None) => (None, reason),
            (Progress::Reached, _) => (None, String::new()),
            (Progress::Failed(reason), _) => (Some("failed"), reason),
            (Progress::Degraded(reason), _) => {
                let has_expired = self.degraded_since.get_or_insert_with(Instant::now).elapsed()
                    >= *self.args.fail_on_degraded;
                (has_expired.then_some("degraded"), format!("it is degraded: {reason}"))
            }
        };

        if let Some(error) = error {
            if let Backend::Cluster(client, run_context) = self.backend
                && error == "degraded"
                && record.bad_resources.is_empty()
            {
                record.bad_resources = crate::degraded::find(client, app, run_context.deadline);
            }

            cli::warn(format!(
                "{}: {}{}",
                self.target,
                reason.trim_end_matches(": "),
                describe_bad_resources(&record)
            ));
            record.error = Some(error.to_owned());
            self.verdict = Some(Answer::No);
        } else if is_reached {
            self.verdict = Some(Answer::Yes);
        }

        self.pending_reason = with_error_conditions(app, reason);
        self.emit_if_changed(record, out)
    }

    /// Rejects a revision that Argo CD can never report for this application.
    fn check_revisions(&self, app: &Application) -> Result<()> {
        let (reason, hint) = match self.conditions.first_non_commit() {
            Some(name) if app.has_only_git_sources() => (
                format!("{name} is not a commit, and Argo CD only reports commits"),
                format!("git rev-parse {name}"),
            ),
            Some(name) if app.reports_no_versions() && !name.contains(':') => (
                format!(
                    "{name} is not a digest, and Argo CD reports no tag for an OCI source with a version constraint"
                ),
                "use the digest, sha256:…, which the push prints".to_owned(),
            ),
            _ => return Ok(()),
        };
        Err(Error::invalid("reading arguments", reason).hint(hint))
    }

    /// Requests the sync when it is due. Returns the progress if it does not follow from the status, which
    /// may show an earlier attempt.
    fn start_sync(&mut self, app: &Application) -> Result<Option<Progress>> {
        let last_operation = app.status.operation_state.as_ref().map(OperationState::identity);
        let pending = |reason: &str| Ok(Some(Progress::Pending(reason.to_owned())));
        match &self.sync {
            SyncState::Requested(earlier) if *earlier == last_operation => {
                return pending("its sync has not started");
            }
            SyncState::Due if self.conditions.has_arrived(app) => {}
            _ => return Ok(None),
        }

        let is_synced = app.status.sync.status == "Synced";
        // No request is needed if a sync of this release is running, or has succeeded and is still in effect.
        let is_served = self.conditions.release_operation(app).is_some_and(|operation| {
            ["Running", "Terminating"].contains(&operation.phase.as_str())
                || operation.phase == "Succeeded" && (is_synced || app.is_syncing())
        });
        if is_served {
            self.sync = SyncState::NotNeeded;
            return Ok(None);
        }

        let request = SyncRequest::new(app, !self.conditions.revisions.is_empty(), self.args.prune);
        if app.operation.is_some() || !self.backend.sync(&self.name, &request)? {
            return pending("another sync is in progress");
        }

        self.sync = SyncState::Requested(last_operation);
        pending("its sync has not started")
    }

    /// Records which of the application's commits are equivalent to requested ones. If a requested commit was
    /// replaced, returns it with its replacement.
    fn compare_commits(&mut self, app: &Application, git_clone: &mut GitClone) -> Option<(String, String)> {
        let files = app.manifest_paths();
        let (current_revisions, last_synced) = if app.spec.source_hydrator.is_some() {
            (app.revision_aliases().into_iter().map(|(dry_commit, _)| dry_commit).collect(), Vec::new())
        } else {
            (
                app.status.sync.revisions(),
                app.status.operation_state.iter().flat_map(OperationState::revisions).collect(),
            )
        };

        let mut replaced_commit = None;
        for actual in current_revisions.iter().chain(&last_synced) {
            for requested in
                self.conditions.revisions.iter().filter(|requested| !is_same_revision(actual, requested))
            {
                match git_clone.relation(requested, actual, &files) {
                    CommitRelation::Equivalent => {
                        self.conditions.equivalent_commits.insert((requested.clone(), actual.clone()));
                    }
                    CommitRelation::Replaced if current_revisions.contains(actual) => {
                        replaced_commit = Some((requested.clone(), actual.clone()));
                    }
                    CommitRelation::Replaced | CommitRelation::Other => {}
                }
            }
        }

        replaced_commit
    }

    /// Returns the time at which the application has been degraded for too long, if it is degraded.
    pub(crate) fn degraded_deadline(&self) -> Option<Instant> {
        self.degraded_since.map(|since| since + *self.args.fail_on_degraded)
    }

    /// Prints the last state again, with the error `timeout`.
    pub(crate) fn emit_timeout(&mut self, out: &mut Out) -> Result<()> {
        let record =
            self.last_record.clone().unwrap_or_else(|| App { target: self.target.clone(), ..App::default() });
        self.emit_if_changed(App { error: Some("timeout".to_owned()), ..record }, out)
    }

    fn emit_if_changed(&mut self, record: App, out: &mut Out) -> Result<()> {
        if self.last_record.as_ref() != Some(&record) {
            out.emit(&record)?;
            out.flush()?;
            self.last_record = Some(record);
        }
        Ok(())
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
