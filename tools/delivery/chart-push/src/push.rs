//! The edit, made and pushed until the branch has it.

use std::io::Write;
use std::time::{Duration, Instant};

use cli::{Answer, Error, Look, Out};
use delivery_records::ChartPush;
use fault::{Kind, Reason};
use process::End;

use crate::Args;
use crate::clone::Clone;
use crate::git::Git;
use crate::merge_request::MergeRequests;
use crate::message;
use crate::said::Pushed;
use crate::server::Repository;

/// What marks our commits; behind it stands which files they changed.
const TRAILER: &str = "Chart-Push";
/// Where a pipeline learns which commit has started it: GitLab, Jenkins.
const STARTED_BY: [&str; 2] = ["CI_COMMIT_SHA", "GIT_COMMIT"];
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
    /// The server says no.
    Refused(String),
}

/// Why a try has come to nothing.
enum Missed {
    /// Somebody else was faster.
    Race(String),
    Trouble(Reason),
}

impl From<Reason> for Missed {
    fn from(reason: Reason) -> Self {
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
    /// The branch the edit goes to, and whether it is there already.
    branch: String,
    is_there: bool,
    /// What was sent last: the server may have it, although its answer was lost.
    sent: Option<Commit>,
    /// What the command complained of last.
    complaints: Vec<u8>,
}

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    // Not by the arguments' parser, which would repeat a password.
    let repository: Repository = args.repo.parse().map_err(|why| Error::invalid("reading --repo", why))?;
    let look = Look::within(*args.timeout)?;
    let requests = match args.merge_request {
        Some(_) => Some(MergeRequests::of(&repository, &args.server, &look)?),
        None => None,
    };
    let branch = match args.merge_request.as_deref() {
        None => args.branch.clone(),
        Some("") => format!("chart-push-{}", args.branch),
        Some(name) => name.to_owned(),
    };
    let clone = Clone::new()?;
    let git = Git { folder: clone.path(), address: repository.address(), server: &args.server, look: &look };
    let mut push = Push { args, git, branch, is_there: false, sent: None, complaints: Vec::new() };
    let (done, tries) = push.patiently();
    let _ = std::io::stderr().write_all(&push.complaints);
    push.tell(done, tries, requests.as_ref(), out)
}

impl Push<'_> {
    /// Tries until it is done, or no other try would help; and how often that was.
    fn patiently(&mut self) -> (Result<Done, Reason>, u32) {
        if let Err(reason) = self.git.init() {
            return (Err(reason), 0);
        }
        let Look { stop, deadline } = self.git.look;
        let (mut tries, mut lost) = (0, 0);
        loop {
            tries += 1;
            let began = Instant::now();
            let (reason, pause) = match self.once() {
                Ok(done) => return (Ok(done), tries),
                Err(Missed::Race(why)) => {
                    lost += 1;
                    let why = format!("other writers were faster {lost} times ({why})");
                    (Reason::unavailable("race_lost", why), after_race(began.elapsed(), lost))
                }
                Err(Missed::Trouble(reason)) => (reason, process::pause(PAUSES.0, PAUSES.1, tries)),
            };
            let is_last = tries == self.args.tries
                || reason.kind == Kind::Invalid
                || Instant::now() + pause >= *deadline;
            cli::note(format!("try {tries}: {}: {reason}", reason.word));
            if is_last || stop.sleep(pause) {
                return (Err(reason), tries);
            }
        }
    }

    /// The edit, made on what is there now, and pushed.
    fn once(&mut self) -> Result<Done, Missed> {
        let base = self.take()?;
        if let Some(sent) = self.sent.take().filter(|sent| self.git.has(&sent.id)) {
            return Ok(Done::Pushed(sent));
        }
        let printed = match self.edit()? {
            Ok(printed) => printed,
            Err(status) => return Ok(Done::Failed(status)),
        };
        let files = self.git.stage()?;
        if files.is_empty() {
            return Ok(Done::Nothing);
        }
        let mark = files::sha256_hex(files.join("\n").as_bytes())[..12].to_owned();
        if self.is_loop(&base, &mark)? {
            cli::warn(format!(
                "this pipeline was started by a commit of chart-push and would repeat the same change: {}",
                files.join(", ")
            ));
            return Ok(Done::Nothing);
        }
        let message = self.args.message.fill(&files, &message::values(&printed), self.args.skip_ci);
        let id = self.git.commit(&message, &format!("{TRAILER}: {mark}"), self.args.sign)?;
        let commit = Commit { id, base, files, message };
        if self.args.plan {
            return Ok(Done::Planned(commit));
        }
        self.sent = Some(commit.clone());
        match self.git.push(&self.branch)? {
            Pushed::Taken => Ok(Done::Pushed(commit)),
            Pushed::Lost(why) => Err(Missed::Race(why)),
            Pushed::Refused(why) => Ok(Done::Refused(why)),
        }
    }

    /// The newest state of the branch; of the one it will come from if it is new.
    fn take(&mut self) -> Result<String, Reason> {
        if self.args.merge_request.is_some() {
            match self.git.take(&self.branch) {
                Err(reason) if reason.word == "not_found" => self.is_there = false,
                taken => {
                    self.is_there = true;
                    return taken;
                }
            }
        }
        self.git.take(&self.args.branch)
    }

    /// Runs the command; what it printed, or the status it failed with.
    fn edit(&mut self) -> Result<Result<Vec<u8>, u8>, Reason> {
        let [name, words @ ..] = self.args.command.as_slice() else { return Ok(Err(2)) };
        let mut program = self.git.program(name);
        program.args(words);
        let done = match self.git.run(program, b"") {
            Err(reason) if reason.word == "missing" => {
                self.complaints = format!("chart-push: starting {reason}\n").into_bytes();
                return Ok(Err(127));
            }
            done => done?,
        };
        self.complaints = done.stderr.into_bytes();
        let status = match done.end {
            Some(End::Code(0)) => return Ok(Ok(done.stdout.into_bytes())),
            Some(End::Code(status)) => status,
            Some(End::Signal(signal)) => 128 + signal,
            _ => 1,
        };
        Ok(Err(u8::try_from(status).unwrap_or(1)))
    }

    /// Whether the pipeline we are in was started by a commit of ours that changed the same files.
    fn is_loop(&self, base: &str, mark: &str) -> Result<bool, Reason> {
        if !STARTED_BY.iter().any(|name| std::env::var(name).is_ok_and(|commit| commit == base)) {
            return Ok(false);
        }
        let trailer = format!("--format=%(trailers:key={TRAILER},valueonly)");
        Ok(self.git.text(&["log", "-1", &trailer, base])? == mark)
    }

    /// Prints what has become of it, and answers.
    fn tell(
        &self,
        done: Result<Done, Reason>,
        tries: u32,
        requests: Option<&MergeRequests>,
        out: &mut Out,
    ) -> cli::Result {
        let doing = format!("pushing to {} of {}", self.branch, self.args.repo);
        let mut record = ChartPush {
            repository: self.args.repo.clone(),
            branch: self.branch.clone(),
            commit: None,
            tries,
            merge_request: None,
            error: None,
        };
        match done {
            Ok(Done::Pushed(commit)) => {
                self.changes(&commit, out)?;
                record.commit = Some(commit.id);
                let request =
                    requests.map(|all| all.ensure(&self.branch, &self.args.branch, &commit.message));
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
            Ok(Done::Nothing) => {
                self.complete(record, requests, out)?;
                Ok(Answer::Yes)
            }
            Ok(Done::Failed(status)) => {
                cli::warn(format!("nothing pushed: {} answered {status}", self.args.command[0].display()));
                Ok(Answer::Passed(status))
            }
            Ok(Done::Refused(why)) => {
                cli::warn(format!("{doing}: refused: {why}"));
                record.error = Some("refused".to_owned());
                out.emit(&record)?;
                Ok(Answer::No)
            }
            Err(reason) => {
                if !self.args.plan {
                    record.error = Some(reason.word.to_owned());
                    out.emit(&record)?;
                }
                let why = format!("{}: {reason}", reason.word);
                let error = match reason.kind {
                    Kind::Invalid => Error::invalid(doing, why),
                    Kind::Unavailable => Error::unavailable(doing, why),
                };
                Err(match reason.hint {
                    Some(hint) => error.hint(hint),
                    None => error,
                })
            }
        }
    }

    /// Opens the merge request that a run before us was killed over.
    fn complete(
        &self,
        record: ChartPush,
        requests: Option<&MergeRequests>,
        out: &mut Out,
    ) -> cli::Result<()> {
        let Some(requests) = requests.filter(|_| self.is_there && !self.args.plan) else { return Ok(()) };
        let told = |reason: Reason| Error::unavailable(format!("looking at {}", self.args.branch), reason);
        if !self.git.differs(&self.args.branch).map_err(told)? {
            return Ok(());
        }
        let message = self.git.text(&["log", "-1", "--format=%s"]).map_err(told)?;
        let (page, is_new) = requests.ensure(&self.branch, &self.args.branch, &message)?;
        if is_new {
            out.emit(&ChartPush { commit: self.git.head().ok(), merge_request: Some(page), ..record })?;
        }
        Ok(())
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
    process::pause(2 * most, 2 * most, 1).saturating_sub(most)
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
