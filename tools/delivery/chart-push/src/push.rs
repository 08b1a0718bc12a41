//! The retry loop: applies the edit and pushes it until the branch has the commit.

use std::io::Write;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Error, Out, RunContext};
use delivery_records::ChartPush;
use fault::{FailureReason, FaultKind};
use process::{ProcessExit, Retry};

use crate::Args;
use crate::closed_requests;
use crate::git::{Git, History, without_release_logs};
use crate::git_output::PushResult;
use crate::loop_guard::{self, Fingerprint, LoopVerdict, MAX_REPEATS, Pipeline};
use crate::merge_request::MergeRequestClient;
use crate::message::{self, Template};
use crate::server::Repository;
use crate::source_branch::{self, StartPoint};
use crate::temp_clone::TempClone;
use crate::transport::GitTransport;

/// The initial and the maximum delay between attempts while the server is unavailable.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

// The exit statuses that a shell has for these cases.
const STATUS_USAGE: u8 = 2;
const STATUS_NOT_FOUND: u8 = 127;

/// The final outcome of an attempt, which needs no retry.
enum PushOutcome {
    /// The branch has the commit.
    Pushed(Commit),
    /// The commit would be pushed without `--plan`.
    Planned(Commit),
    Unchanged,
    /// The closed merge request at this URL has the edit.
    Closed(String),
    CommandFailed(u8),
    /// The server or a safety check rejected the edit.
    Rejected {
        error: &'static str,
        reason: String,
        hint: Option<&'static str>,
    },
}

/// The staged result of the command.
struct Edit {
    base_revision: String,
    files: Vec<String>,
    stdout: Vec<u8>,
}

enum AttemptError {
    /// Another writer pushed first.
    LostRace(String),
    Failed(FailureReason),
}

impl From<FailureReason> for AttemptError {
    fn from(reason: FailureReason) -> Self {
        Self::Failed(reason)
    }
}

#[derive(Clone, Debug)]
struct Commit {
    id: String,
    base_revision: String,
    files: Vec<String>,
    message: String,
}

struct Pusher<'a> {
    args: &'a Args,
    template: Template,
    git: Git<'a>,
    merge_requests: Option<MergeRequestClient<'a>>,
    /// The branch that the arguments name for the edit.
    branch_name: String,
    /// The starting point of the last attempt.
    start_point: Option<StartPoint>,
    /// The commit that was pushed last: the server may have it even though its response was lost.
    last_pushed: Option<Commit>,
    /// The standard error of the command's last run.
    command_stderr: Vec<u8>,
}

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    // Not parsed by clap, whose error message would repeat a password in the URL.
    let repository: Repository =
        args.repo.parse().map_err(|reason| Error::invalid("reading --repo", reason))?;
    let template = Template::new(&args.message, args.literal_message).map_err(|reason| {
        Error::invalid("reading --message", reason).hint("--literal-message takes the text as it is")
    })?;
    let run_context = RunContext::with_timeout(*args.timeout)?;
    let merge_requests = match args.merge_request {
        Some(_) => Some(MergeRequestClient::new(&repository, &args.server, &run_context)?),
        None => None,
    };

    let branch_name = match &args.merge_request {
        None => args.branch.clone(),
        Some(None) => source_branch::default_name(&args.branch),
        Some(Some(name)) if *name == args.branch => {
            return Err(Error::invalid(
                "reading --merge-request",
                "it must name another branch than --branch",
            ));
        }
        Some(Some(name)) => name.clone(),
    };

    let temp_clone = TempClone::new()?;
    let git = Git {
        dir: temp_clone.path(),
        remote_url: repository.remote_url(),
        server: &args.server,
        transport: GitTransport::new(&args.server, &repository.remote_url(), run_context.deadline)?,
        run_context: &run_context,
    };

    let mut pusher = Pusher {
        args,
        template,
        git,
        merge_requests,
        branch_name,
        start_point: None,
        last_pushed: None,
        command_stderr: Vec::new(),
    };
    let (outcome, tries) = pusher.run_with_retries();
    cli::Progress::make_room();
    let _ = std::io::stderr().write_all(&pusher.command_stderr);
    pusher.report(outcome, tries, out)
}

impl Pusher<'_> {
    /// Retries until there is a final outcome or retrying cannot help. Also returns the number of attempts.
    fn run_with_retries(&mut self) -> (Result<PushOutcome, FailureReason>, u32) {
        let branch_names = [&self.args.branch, &self.branch_name];
        let name_check = branch_names.into_iter().try_for_each(|name| self.git.check_branch_name(name));
        if let Err(reason) = name_check.and_then(|()| self.git.init()) {
            return (Err(reason), 0);
        }

        let RunContext { stop, deadline } = self.git.run_context;
        let retry = Retry::new(RETRY_BACKOFF.0, RETRY_BACKOFF.1).stop(&**stop);
        let mut retry = retry.max_attempts(self.args.tries).deadline(*deadline);
        let mut lost_races = 0;

        loop {
            let tries = retry.failures() + 1;
            let started_at = Instant::now();
            let (reason, pause) = match self.attempt() {
                Ok(outcome) => return (Ok(outcome), tries),
                Err(AttemptError::LostRace(message)) => {
                    lost_races += 1;
                    let message = format!("other writers were faster {lost_races} times ({message})");
                    (
                        FailureReason::unavailable("race_lost", message),
                        Some(race_backoff(started_at.elapsed(), lost_races)),
                    )
                }
                Err(AttemptError::Failed(reason)) => (self.git.transport.name_proxy(reason), None),
            };
            cli::verbose(format!("try {tries}: {}: {reason}", reason.code));
            if reason.kind == FaultKind::Invalid || retry.wait(pause).is_err() {
                return (Err(reason), tries);
            }
        }
    }

    /// Fetches the branch, applies the edit to its current state, and pushes the commit.
    fn attempt(&mut self) -> Result<PushOutcome, AttemptError> {
        let start_point = self.fetch()?;
        self.start_point = Some(start_point.clone());
        let tip = start_point.unmerged_tip.as_ref().unwrap_or(&start_point.target_tip);
        // The previous attempt may have succeeded, with only its response lost.
        if let Some(commit) = self.last_pushed.take().filter(|commit| self.git.contains(tip, &commit.id)) {
            return Ok(PushOutcome::Pushed(commit));
        }

        let Edit { base_revision, files, stdout } = match self.edit_from(&start_point)? {
            Ok(edit) => edit,
            Err(outcome) => return Ok(outcome),
        };
        if files.is_empty() {
            if self.args.command.iter().take(2).eq(&["helm-bump", "edit"]) {
                cli::warn_with_hint("nothing to push: `helm-bump edit` only prints", "use `helm-bump apply`");
            }
            return Ok(PushOutcome::Unchanged);
        }

        let edited_files = without_release_logs(&files);
        let fingerprint = Fingerprint::new(&edited_files, &self.args.command);
        let repeats = match self.loop_verdict(&start_point, &fingerprint)? {
            LoopVerdict::Push { repeats } => repeats,
            LoopVerdict::Repeat => {
                cli::warn(format!(
                    "this pipeline was started by a commit of chart-push and would repeat the same change: {}",
                    edited_files.join(", ")
                ));
                return Ok(PushOutcome::Unchanged);
            }
            LoopVerdict::Runaway => {
                let reason = format!(
                    "{MAX_REPEATS} pipelines in a row ran on a commit of chart-push and pushed again"
                );
                let hint = Some("start no pipeline for the commits of chart-push");
                return Ok(PushOutcome::Rejected { error: "loop", reason, hint });
            }
        };

        let message =
            self.template.render(&edited_files, &message::parse_chart_values(&stdout), self.args.skip_ci);
        let commit_id = self
            .git
            .commit(&message::with_trailers(&message, &fingerprint.trailers(repeats)), self.args.sign)?;
        let commit = Commit { id: commit_id, base_revision, files, message };
        if !self.args.allow_closed
            && let Some(requests) = &self.merge_requests
        {
            let mut closed = requests.list_closed(&self.args.branch)?;
            closed.retain(|request| {
                source_branch::branch_number(&self.branch_name, &request.source_branch).is_some()
            });
            let edit = [commit.base_revision.as_str(), &commit.id];
            if let Some(request) =
                closed_requests::find_rejection(&self.git, &closed, &self.args.branch, edit)?
            {
                return Ok(PushOutcome::Closed(request.web_url.clone()));
            }
        }

        if self.args.plan {
            return Ok(PushOutcome::Planned(commit));
        }

        self.last_pushed = Some(commit.clone());
        match self.git.push(&start_point.branch)? {
            PushResult::Accepted => Ok(PushOutcome::Pushed(commit)),
            PushResult::LostRace(reason) => Err(AttemptError::LostRace(reason)),
            PushResult::Rejected(reason) => {
                Ok(PushOutcome::Rejected { error: "refused", reason, hint: None })
            }
        }
    }

    fn fetch(&self) -> Result<StartPoint, FailureReason> {
        let history = if self.args.needs_history() { History::Full } else { History::Tip };
        if let Some(requests) = &self.merge_requests {
            return source_branch::choose_start_point(
                &self.git,
                requests,
                &self.branch_name,
                &self.args.branch,
                history,
            );
        }

        let target_tip = self.git.fetch(&self.args.branch, history)?;
        Ok(StartPoint { branch: self.branch_name.clone(), target_tip, unmerged_tip: None })
    }

    /// The branch that the edit goes to.
    fn branch(&self) -> &str {
        self.start_point.as_ref().map_or(&self.branch_name, |start| &start.branch)
    }

    /// Edits the target's current files, merged with the pending changes of the source branch.
    /// The inner error is an outcome that ends the run: a failed command, or a conflict.
    fn edit_from(&mut self, start: &StartPoint) -> Result<Result<Edit, PushOutcome>, FailureReason> {
        let Some(source_tip) = &start.unmerged_tip else {
            self.git.checkout(&start.target_tip)?;
            return self.edit();
        };

        let message = format!("--message=Merge branch '{}' into {}", self.args.branch, start.branch);
        let sign = self.args.sign;
        let merge = |git: &Git, options: &[&str]| {
            git.checkout(source_tip)?;
            git.merge(&start.target_tip, options, sign)
        };
        let conflicts = merge(&self.git, &[&message])?;
        if conflicts.is_empty() {
            return self.edit();
        }

        // A conflict loses no change if the command produces the same files whichever side wins.
        let mut first_tree = None;
        for side in ["--strategy-option=ours", "--strategy-option=theirs"] {
            if !merge(&self.git, &[&message, side])?.is_empty() {
                break;
            }
            let edit = self.edit()?;
            let tree = Some(self.git.staged_content()?);
            if edit.is_err() || tree == first_tree {
                return Ok(edit);
            }
            first_tree = tree;
        }

        let reason = format!("it conflicts with {} in {}", self.args.branch, conflicts.join(", "));
        let hint = Some("resolve the conflict in the merge request, or close it");
        Ok(Err(PushOutcome::Rejected { error: "conflict", reason, hint }))
    }

    /// Runs the command in the clone, and stages its changes.
    fn edit(&mut self) -> Result<Result<Edit, PushOutcome>, FailureReason> {
        let base_revision = self.git.head()?;
        Ok(match self.run_command()? {
            Ok(stdout) => Ok(Edit { files: self.git.stage(&base_revision)?, base_revision, stdout }),
            Err(status) => Err(PushOutcome::CommandFailed(status)),
        })
    }

    /// Runs the command; returns its standard output, or the status it failed with.
    fn run_command(&mut self) -> Result<Result<Vec<u8>, u8>, FailureReason> {
        let [name, args @ ..] = self.args.command.as_slice() else { return Ok(Err(STATUS_USAGE)) };
        let mut program = self.git.command(name);
        program.args(args);
        if self.args.plan {
            program.env("CHART_PUSH_PLAN", "1");
        }
        if let Some(start) = self.start_point.as_ref().filter(|start| start.unmerged_tip.is_some()) {
            program.env("CHART_PUSH_TARGET", &start.target_tip);
        }

        let output = match self.git.run(program, b"") {
            Err(reason) if reason.code == "missing" => {
                self.command_stderr = format!("chart-push: starting {reason}\n").into_bytes();
                return Ok(Err(STATUS_NOT_FOUND));
            }
            output => output?,
        };
        self.command_stderr = output.stderr.into_bytes();

        let status = match output.exit {
            Some(ProcessExit::Code(0)) => return Ok(Ok(output.stdout.into_bytes())),
            Some(ProcessExit::Code(status)) => status,
            Some(ProcessExit::Signal(signal)) => 128 + signal,
            _ => 1,
        };
        Ok(Err(u8::try_from(status).unwrap_or(1)))
    }

    fn loop_verdict(&self, start: &StartPoint, edit: &Fingerprint) -> Result<LoopVerdict, FailureReason> {
        let pipeline = Pipeline::detect(|name| std::env::var(name).ok(), [&self.args.branch, &start.branch]);
        let is_tip =
            |commit: &String| *commit == start.target_tip || start.unmerged_tip.as_ref() == Some(commit);
        let Some(pipeline) = pipeline.filter(|pipeline| is_tip(&pipeline.commit)) else {
            return Ok(LoopVerdict::Push { repeats: 0 });
        };
        let log_format = loop_guard::log_format();
        let log =
            self.git.run_local_text(&["log", "-1", "--no-show-signature", &log_format, &pipeline.commit])?;
        Ok(pipeline.verdict(&log, edit, self.args.skip_ci, SystemTime::now()))
    }

    /// Prints the records and messages for the outcome, and returns the exit status.
    fn report(&self, outcome: Result<PushOutcome, FailureReason>, tries: u32, out: &mut Out) -> cli::Result {
        let context = format!("pushing to {} of {}", self.branch(), self.args.repo);
        let mut record = ChartPush {
            repository: self.args.repo.clone(),
            branch: self.branch().to_owned(),
            commit: None,
            tries,
            merge_request: None,
            error: None,
        };

        match outcome {
            Ok(PushOutcome::Pushed(commit)) => {
                let requests = self.merge_requests.as_ref();
                let request = requests
                    .map(|client| client.ensure_open(self.branch(), &self.args.branch, &commit.message));
                self.emit_changes(&commit, out)?;
                record.commit = Some(commit.id);

                // The commit is pushed, so its record is printed even if the merge request failed.
                let request_error = match request.transpose() {
                    Ok(url) => {
                        record.merge_request = url.map(|(url, _)| url);
                        None
                    }
                    Err(error) => Some(error),
                };
                out.emit(&record)?;
                request_error.map_or(Ok(Answer::Yes), Err)
            }
            Ok(PushOutcome::Planned(commit)) => {
                self.emit_changes(&commit, out)?;
                Ok(Answer::No)
            }
            Ok(PushOutcome::Unchanged) => self.open_missing_merge_request(record, out),
            Ok(PushOutcome::Closed(url)) => {
                cli::warn_with_hint(
                    format!("nothing pushed: this edit was proposed in {url}, which was closed"),
                    "reopen that request, or use --allow-closed",
                );
                if !self.args.plan {
                    out.emit(&ChartPush {
                        merge_request: Some(url),
                        error: Some("closed".to_owned()),
                        ..record
                    })?;
                }
                Ok(Answer::No)
            }
            Ok(PushOutcome::CommandFailed(status)) => {
                cli::warn(format!("nothing pushed: {} answered {status}", self.args.command[0].display()));
                Ok(Answer::ChildStatus(status))
            }
            Ok(PushOutcome::Rejected { error, reason, hint }) => {
                let message = format!("{context}: refused: {reason}");
                match hint {
                    Some(hint) => cli::warn_with_hint(message, hint),
                    None => cli::warn(message),
                }
                if !self.args.plan {
                    record.error = Some(error.to_owned());
                    out.emit(&record)?;
                }
                Ok(Answer::No)
            }
            Err(reason) => {
                if !self.args.plan {
                    record.error = Some(reason.code.to_owned());
                    out.emit(&record)?;
                }

                let message = format!("{}: {reason}", reason.code);
                let error = match reason.kind {
                    FaultKind::Invalid => Error::invalid(context, message),
                    FaultKind::Unavailable => Error::unavailable(context, message),
                };
                Err(match reason.hint {
                    Some(hint) => error.hint(hint),
                    None => error,
                })
            }
        }
    }

    /// Opens the merge request if an earlier run was killed after its push.
    fn open_missing_merge_request(&self, record: ChartPush, out: &mut Out) -> cli::Result {
        let (Some(requests), Some(StartPoint { branch, target_tip, unmerged_tip: Some(tip) })) =
            (&self.merge_requests, &self.start_point)
        else {
            return Ok(Answer::Yes);
        };
        let to_error = |reason: FailureReason| {
            Error::unavailable(format!("checking the merge request of {branch}"), reason)
        };

        if self.git.run_local(&["diff", "--quiet", "HEAD", target_tip]).is_ok() {
            return Ok(Answer::Yes);
        }

        if self.args.plan {
            let existing_requests = requests.list(branch, Some(&self.args.branch)).map_err(to_error)?;
            let is_open = existing_requests.iter().any(|request| request.is_open);
            if !is_open {
                cli::warn(format!("{branch} has the edit; its merge request would be opened"));
            }
            return Ok(Answer::from(is_open));
        }

        let subject_args = ["log", "-1", "--no-show-signature", "--no-merges", "--format=%s", tip];
        let (url, is_new) = requests.ensure_open(
            branch,
            &self.args.branch,
            &self.git.run_local_text(&subject_args).map_err(to_error)?,
        )?;
        if is_new {
            out.emit(&ChartPush { commit: Some(tip.clone()), merge_request: Some(url), ..record })?;
        }
        Ok(Answer::Yes)
    }

    fn emit_changes(&self, commit: &Commit, out: &mut Out) -> cli::Result<()> {
        for file in &commit.files {
            let change = self.git.file_change(&self.args.repo, [&commit.base_revision, &commit.id], file);
            let to_error = |reason| Error::unavailable(format!("comparing {file}"), reason);
            out.emit(&change.map_err(to_error)?)?;
        }
        Ok(())
    }
}

/// Returns a random delay after a lost race: up to 2 times `attempt_time` after the first loss, and up to 16
/// times after later ones. One of the concurrent writers always wins, and the random delays spread out the
/// others.
fn race_backoff(attempt_time: Duration, lost_races: u32) -> Duration {
    let max_delay = attempt_time * if lost_races == 1 { 2 } else { 16 };
    // `backoff_delay` returns 50 to 100 % of its argument, so the difference is between zero and `max_delay`.
    process::backoff_delay(2 * max_delay, 2 * max_delay, 1).saturating_sub(max_delay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_after_the_second_lost_race() {
        let attempt_time = Duration::from_secs(1);
        let max_delay = |lost_races| (0..200).map(|_| race_backoff(attempt_time, lost_races)).max().unwrap();
        assert!(max_delay(1) <= 2 * attempt_time);
        assert!(max_delay(2) > 4 * attempt_time && max_delay(2) <= 16 * attempt_time);
    }
}
