//! The edit, made and pushed until the branch has it.

use std::io::Write;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Error, Out, RunContext};
use delivery_records::ChartPush;
use fault::{FailureReason, FaultKind};
use process::ProcessExit;

use crate::Args;
use crate::clone::Clone;
use crate::git::{Git, History};
use crate::loop_guard::{self, Fingerprint, MAX_REPEATS, Pipeline, Verdict};
use crate::merge_request::{MergeRequest, MergeRequests};
use crate::message;
use crate::said::Pushed;
use crate::server::Repository;
use crate::source_branch::{self, Start};

/// Between tries while the server does not answer: the first pause, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// How a try ended that needs no other.
enum Done {
    /// The branch has it.
    Pushed(Commit),
    /// It would be pushed.
    Planned(Commit),
    /// The branch has all of it already.
    Nothing,
    /// The command failed with this status.
    Failed(u8),
    /// The server or a guard refuses it.
    Refused { error: &'static str, why: String, hint: Option<&'static str> },
}

/// The staged result of the command.
struct Edit {
    base: String,
    files: Vec<String>,
    stdout: Vec<u8>,
}

/// Why a try has come to nothing.
enum Missed {
    /// Somebody else was faster.
    Race(String),
    Trouble(FailureReason),
}

impl From<FailureReason> for Missed {
    fn from(reason: FailureReason) -> Self {
        Self::Trouble(reason)
    }
}

/// One of ours.
#[derive(Clone, Debug)]
struct Commit {
    id: String,
    base: String,
    files: Vec<String>,
    message: String,
}

struct Push<'a> {
    args: &'a Args,
    git: Git<'a>,
    requests: Option<MergeRequests<'a>>,
    /// The branch that the arguments name for the edit.
    name: String,
    /// Where the last try started.
    start: Option<Start>,
    /// What was sent last: the server may have it, although its answer was lost.
    sent: Option<Commit>,
    /// What the command complained of last.
    complaints: Vec<u8>,
}

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    // Not by the arguments' parser, which would repeat a password.
    let repository: Repository = args.repo.parse().map_err(|why| Error::invalid("reading --repo", why))?;
    let look = RunContext::with_timeout(*args.timeout)?;
    let requests = match args.merge_request {
        Some(_) => Some(MergeRequests::of(&repository, &args.server, &look)?),
        None => None,
    };
    let name = match &args.merge_request {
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
    let clone = Clone::new()?;
    let git = Git { folder: clone.path(), address: repository.address(), server: &args.server, look: &look };
    let mut push = Push { args, git, requests, name, start: None, sent: None, complaints: Vec::new() };
    let (done, tries) = push.patiently();
    let _ = std::io::stderr().write_all(&push.complaints);
    push.tell(done, tries, out)
}

impl Push<'_> {
    /// Tries until it is done, or no other try would help; and how often that was.
    fn patiently(&mut self) -> (Result<Done, FailureReason>, u32) {
        let names = [&self.args.branch, &self.name];
        let checked = names.into_iter().try_for_each(|name| self.git.check_branch_name(name));
        if let Err(reason) = checked.and_then(|()| self.git.init()) {
            return (Err(reason), 0);
        }
        let RunContext { stop, deadline } = self.git.look;
        let (mut tries, mut lost) = (0, 0);
        loop {
            tries += 1;
            let began = Instant::now();
            let (reason, pause) = match self.once() {
                Ok(done) => return (Ok(done), tries),
                Err(Missed::Race(why)) => {
                    lost += 1;
                    let why = format!("other writers were faster {lost} times ({why})");
                    (FailureReason::unavailable("race_lost", why), after_race(began.elapsed(), lost))
                }
                Err(Missed::Trouble(reason)) => (reason, process::backoff_delay(PAUSES.0, PAUSES.1, tries)),
            };
            let is_last = tries == self.args.tries
                || reason.kind == FaultKind::Invalid
                || Instant::now() + pause >= *deadline;
            cli::verbose(format!("try {tries}: {}: {reason}", reason.code));
            if is_last || stop.sleep(pause) {
                return (Err(reason), tries);
            }
        }
    }

    /// The edit, made on what is there now, and pushed.
    fn once(&mut self) -> Result<Done, Missed> {
        let start = self.fetch()?;
        self.start = Some(start.clone());
        let tip = start.pending.as_ref().unwrap_or(&start.target);
        if let Some(sent) = self.sent.take().filter(|sent| self.git.contains(tip, &sent.id)) {
            return Ok(Done::Pushed(sent));
        }
        let Edit { base, files, stdout } = match self.edit_from(&start)? {
            Ok(edit) => edit,
            Err(done) => return Ok(done),
        };
        if files.is_empty() {
            return Ok(Done::Nothing);
        }
        let fingerprint = Fingerprint::new(&files, &self.args.command);
        let repeats = match self.loop_verdict(&start, &fingerprint)? {
            Verdict::Push { repeats } => repeats,
            Verdict::Repeat => {
                cli::warn(format!(
                    "this pipeline was started by a commit of chart-push and would repeat the same change: {}",
                    files.join(", ")
                ));
                return Ok(Done::Nothing);
            }
            Verdict::Runaway => {
                let why = format!(
                    "{MAX_REPEATS} pipelines in a row ran on a commit of chart-push and pushed again"
                );
                let hint = Some("start no pipeline for the commits of chart-push");
                return Ok(Done::Refused { error: "loop", why, hint });
            }
        };
        let message = self.args.message.fill(&files, &message::values(&stdout), self.args.skip_ci);
        let id = self.git.commit(&message, &fingerprint.trailers(repeats), self.args.sign)?;
        let commit = Commit { id, base, files, message };
        if self.args.plan {
            return Ok(Done::Planned(commit));
        }
        self.sent = Some(commit.clone());
        match self.git.push(&start.branch)? {
            Pushed::Taken => Ok(Done::Pushed(commit)),
            Pushed::Lost(why) => Err(Missed::Race(why)),
            Pushed::Refused(why) => Ok(Done::Refused { error: "refused", why, hint: None }),
        }
    }

    fn fetch(&self) -> Result<Start, FailureReason> {
        if let Some(requests) = &self.requests {
            return source_branch::choose(&self.git, requests, &self.name, &self.args.branch);
        }
        let target = self.git.fetch(&self.args.branch, History::Tip)?;
        Ok(Start { branch: self.name.clone(), target, pending: None })
    }

    /// The branch that the edit goes to.
    fn branch(&self) -> &str {
        self.start.as_ref().map_or(&self.name, |start| &start.branch)
    }

    /// Edits the target's current files, merged with the pending changes of the source branch.
    fn edit_from(&mut self, start: &Start) -> Result<Result<Edit, Done>, FailureReason> {
        let Some(pending) = &start.pending else {
            self.git.checkout(&start.target)?;
            return self.edit();
        };
        let message = format!("--message=Merge branch '{}' into {}", self.args.branch, start.branch);
        let sign = self.args.sign;
        let merge = |git: &Git, options: &[&str]| {
            git.checkout(pending)?;
            git.merge(&start.target, options, sign)
        };
        let conflicts = merge(&self.git, &[&message])?;
        if conflicts.is_empty() {
            return self.edit();
        }
        // A conflict loses nobody's change if the command gives the same files whichever side wins.
        let mut first_tree = None;
        for side in ["--strategy-option=ours", "--strategy-option=theirs"] {
            if !merge(&self.git, &[&message, side])?.is_empty() {
                break;
            }
            let edit = self.edit()?;
            let tree = Some(self.git.text(&["write-tree"])?);
            if edit.is_err() || tree == first_tree {
                return Ok(edit);
            }
            first_tree = tree;
        }
        let why = format!("it conflicts with {} in {}", self.args.branch, conflicts.join(", "));
        let hint = Some("resolve the conflict in the merge request, or close it");
        Ok(Err(Done::Refused { error: "conflict", why, hint }))
    }

    /// Runs the command in the clone, and stages its changes.
    fn edit(&mut self) -> Result<Result<Edit, Done>, FailureReason> {
        let base = self.git.head()?;
        Ok(match self.run_command()? {
            Ok(stdout) => Ok(Edit { files: self.git.stage(&base)?, base, stdout }),
            Err(status) => Err(Done::Failed(status)),
        })
    }

    /// Runs the command; what it printed, or the status it failed with.
    fn run_command(&mut self) -> Result<Result<Vec<u8>, u8>, FailureReason> {
        let [name, words @ ..] = self.args.command.as_slice() else { return Ok(Err(2)) };
        let mut program = self.git.program(name);
        program.args(words);
        let done = match self.git.run(program, b"") {
            Err(reason) if reason.code == "missing" => {
                self.complaints = format!("chart-push: starting {reason}\n").into_bytes();
                return Ok(Err(127));
            }
            done => done?,
        };
        self.complaints = done.stderr.into_bytes();
        let status = match done.exit {
            Some(ProcessExit::Code(0)) => return Ok(Ok(done.stdout.into_bytes())),
            Some(ProcessExit::Code(status)) => status,
            Some(ProcessExit::Signal(signal)) => 128 + signal,
            _ => 1,
        };
        Ok(Err(u8::try_from(status).unwrap_or(1)))
    }

    fn loop_verdict(&self, start: &Start, edit: &Fingerprint) -> Result<Verdict, FailureReason> {
        let pipeline = Pipeline::detect(|name| std::env::var(name).ok(), [&self.args.branch, &start.branch]);
        let is_tip = |commit: &String| *commit == start.target || start.pending.as_ref() == Some(commit);
        let Some(pipeline) = pipeline.filter(|pipeline| is_tip(&pipeline.commit)) else {
            return Ok(Verdict::Push { repeats: 0 });
        };
        let format = loop_guard::log_format();
        let log = self.git.text(&["log", "-1", "--no-show-signature", &format, &pipeline.commit])?;
        Ok(pipeline.verdict(&log, edit, self.args.skip_ci, SystemTime::now()))
    }

    /// Prints what has become of it, and answers.
    fn tell(&self, done: Result<Done, FailureReason>, tries: u32, out: &mut Out) -> cli::Result {
        let doing = format!("pushing to {} of {}", self.branch(), self.args.repo);
        let mut record = ChartPush {
            repository: self.args.repo.clone(),
            branch: self.branch().to_owned(),
            commit: None,
            tries,
            merge_request: None,
            error: None,
        };
        match done {
            Ok(Done::Pushed(commit)) => {
                let requests = self.requests.as_ref();
                let request =
                    requests.map(|all| all.ensure(self.branch(), &self.args.branch, &commit.message));
                self.changes(&commit, out)?;
                record.commit = Some(commit.id);
                // The commit is there, whatever becomes of the request.
                let failed = match request.transpose() {
                    Ok(page) => {
                        record.merge_request = page.map(|(page, _)| page);
                        None
                    }
                    Err(error) => Some(error),
                };
                out.emit(&record)?;
                failed.map_or(Ok(Answer::Yes), Err)
            }
            Ok(Done::Planned(commit)) => {
                self.changes(&commit, out)?;
                Ok(Answer::No)
            }
            Ok(Done::Nothing) => self.complete(record, out),
            Ok(Done::Failed(status)) => {
                cli::warn(format!("nothing pushed: {} answered {status}", self.args.command[0].display()));
                Ok(Answer::ChildStatus(status))
            }
            Ok(Done::Refused { error, why, hint }) => {
                let message = format!("{doing}: refused: {why}");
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
                let why = format!("{}: {reason}", reason.code);
                let error = match reason.kind {
                    FaultKind::Invalid => Error::invalid(doing, why),
                    FaultKind::Unavailable => Error::unavailable(doing, why),
                };
                Err(match reason.hint {
                    Some(hint) => error.hint(hint),
                    None => error,
                })
            }
        }
    }

    /// Opens the merge request that a run before us was killed over.
    fn complete(&self, record: ChartPush, out: &mut Out) -> cli::Result {
        let (Some(requests), Some(Start { branch, target, pending: Some(tip) })) =
            (&self.requests, &self.start)
        else {
            return Ok(Answer::Yes);
        };
        let failed = |reason: FailureReason| {
            Error::unavailable(format!("checking the merge request of {branch}"), reason)
        };
        if self.git.ask(&["diff", "--quiet", "HEAD", target]).is_ok() {
            return Ok(Answer::Yes);
        }
        if self.args.plan {
            let known = requests.list(branch, Some(&self.args.branch)).map_err(failed)?;
            let is_open = known.iter().any(MergeRequest::is_open);
            if !is_open {
                cli::warn(format!("{branch} has the edit; its merge request would be opened"));
            }
            return Ok(Answer::from(is_open));
        }
        let subject = ["log", "-1", "--no-show-signature", "--no-merges", "--format=%s", tip];
        let (page, is_new) =
            requests.ensure(branch, &self.args.branch, &self.git.text(&subject).map_err(failed)?)?;
        if is_new {
            out.emit(&ChartPush { commit: Some(tip.clone()), merge_request: Some(page), ..record })?;
        }
        Ok(Answer::Yes)
    }

    fn changes(&self, commit: &Commit, out: &mut Out) -> cli::Result<()> {
        for file in &commit.files {
            let change = self.git.change(&self.args.repo, [&commit.base, &commit.id], file);
            let told = |reason| Error::unavailable(format!("comparing {file}"), reason);
            out.emit(&change.map_err(told)?)?;
        }
        Ok(())
    }
}

/// How long to wait after a race was lost, where a try takes `cycle`: any part of two of them the first time,
/// and of sixteen from then on. Of those who push at the same time one always wins, and each who waits
/// leaves the others alone; by chance they come one after the other.
fn after_race(cycle: Duration, lost: u32) -> Duration {
    let most = cycle * if lost == 1 { 2 } else { 16 };
    process::backoff_delay(2 * most, 2 * most, 1).saturating_sub(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_loses_twice_meets_many_and_waits_longer() {
        let cycle = Duration::from_secs(1);
        let longest = |lost| (0..200).map(|_| after_race(cycle, lost)).max().unwrap();
        assert!(longest(1) <= 2 * cycle);
        assert!(longest(2) > 4 * cycle && longest(2) <= 16 * cycle);
    }
}
