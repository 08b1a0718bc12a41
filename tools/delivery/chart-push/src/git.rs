//! git as a child process.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::RunContext;
use fault::{FailureReason, Fault, SecretRef};
use process::{OutputSink, ProcessExit, ProcessOutcome, ProcessSet, ProcessSpec};

use crate::said::{self, Pushed};
use crate::server::Server;

/// So much of what a program prints is kept.
const OUTPUT_BYTES: usize = 16 << 20;
/// So long a program may take to end once it is asked to.
const GRACE: Duration = Duration::from_secs(5);

/// What would lead git to another repository than the clone: it is there if a hook has started us.
const ELSEWHERE: [&str; 8] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_PREFIX",
    "GIT_NAMESPACE",
];

/// Tells git who we are. The variable is git's alone.
const HELPER: &str = "credential.helper=!tell() { test \"$1\" = get && printf 'username=%s\\npassword=%s\\n' \"$CHART_PUSH_USER\" \"$CHART_PUSH_TOKEN\"; }; tell";

/// The commits to fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum History {
    /// The newest one, and all that lead to it from an earlier fetch.
    Tip,
    Full,
}

/// A clone, and the repository it is of.
pub(crate) struct Git<'a> {
    pub(crate) folder: PathBuf,
    pub(crate) address: String,
    pub(crate) server: &'a Server,
    pub(crate) look: &'a RunContext,
}

impl Git<'_> {
    /// An empty clone.
    pub(crate) fn init(&self) -> Result<(), FailureReason> {
        self.ask(&["init", "--quiet"]).map(drop)
    }

    /// Fails if Git accepts no branch of this name.
    pub(crate) fn check_branch_name(&self, branch: &str) -> Result<(), FailureReason> {
        match self.ask(&["check-ref-format", &format!("refs/heads/{branch}")]) {
            Err(reason) if reason.code == "git" => {
                Err(FailureReason::invalid("git", format!("`{branch}` is not a valid branch name")))
            }
            checked => checked.map(drop),
        }
    }

    /// Lists the branches of the repository that match a pattern.
    pub(crate) fn branches(&self, pattern: &str) -> Result<Vec<String>, FailureReason> {
        let listed =
            self.there(&["ls-remote", "--heads", "--", &self.address, &format!("refs/heads/{pattern}")])?;
        let names = listed.lines().filter_map(|line| line.split_once("\trefs/heads/"));
        Ok(names.map(|(_, name)| name.to_owned()).collect())
    }

    /// Fetches a branch, and returns its tip.
    pub(crate) fn fetch(&self, branch: &str, history: History) -> Result<String, FailureReason> {
        let reference = format!("refs/heads/{branch}");
        let depth: &[&str] = match history {
            // Unlike --unshallow, this also works in a complete clone.
            History::Full => &["--depth=2147483647"],
            History::Tip if self.head().is_ok() => &[],
            History::Tip => &["--depth=1"],
        };
        let words = [&["fetch", "--quiet", "--no-tags"], depth, &["--", &self.address, &reference]].concat();
        self.there(&words)?;
        self.text(&["rev-parse", "FETCH_HEAD"])
    }

    /// Makes the clone an exact copy of a commit.
    pub(crate) fn checkout(&self, commit: &str) -> Result<(), FailureReason> {
        self.ask(&["reset", "--hard", "--quiet", commit])?;
        self.ask(&["clean", "-ffdxq"]).map(drop)
    }

    /// Merges a commit into the clone, and returns the files that conflict.
    pub(crate) fn merge(
        &self,
        commit: &str,
        options: &[&str],
        sign: bool,
    ) -> Result<Vec<String>, FailureReason> {
        let words =
            [&["merge", "--quiet", "--ff", "--no-edit", "--no-verify-signatures"], options, &[commit]];
        let Err(reason) = self.authored(&words.concat(), sign, b"") else { return Ok(Vec::new()) };
        let conflicts = self.changed_files("--diff-filter=U")?;
        if conflicts.is_empty() { Err(reason) } else { Ok(conflicts) }
    }

    /// The commit the clone is at.
    pub(crate) fn head(&self) -> Result<String, FailureReason> {
        self.text(&["rev-parse", "HEAD"])
    }

    /// Whether a commit is in the history of `tip`.
    pub(crate) fn contains(&self, tip: &str, commit: &str) -> bool {
        self.ask(&["merge-base", "--is-ancestor", "--", commit, tip]).is_ok()
    }

    /// Stages all that differs from `base`, also if it was committed since; returns the names of the files.
    pub(crate) fn stage(&self, base: &str) -> Result<Vec<String>, FailureReason> {
        self.ask(&["reset", "--soft", base])?;
        self.ask(&["add", "--all"])?;
        self.changed_files("--cached")
    }

    fn changed_files(&self, option: &str) -> Result<Vec<String>, FailureReason> {
        let names = self.ask(&["diff", option, "--name-only", "--no-renames", "-z"])?;
        let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
        Ok(names.map(|name| String::from_utf8_lossy(name).into_owned()).collect())
    }

    /// Commits what is staged.
    pub(crate) fn commit(
        &self,
        message: &str,
        trailers: &[String],
        sign: bool,
    ) -> Result<String, FailureReason> {
        let mut words = vec!["interpret-trailers", "--if-exists=add"];
        words.extend(trailers.iter().flat_map(|trailer| ["--trailer", trailer]));
        let message = self.given(&words, format!("{message}\n").as_bytes())?;
        self.authored(&["commit", "--quiet", "--file=-"], sign, &message)?;
        self.head()
    }

    /// Runs a subcommand that creates a commit.
    fn authored(&self, words: &[&str], sign: bool, input: &[u8]) -> Result<(), FailureReason> {
        let mut words = words.to_vec();
        if sign {
            words.insert(1, "--gpg-sign");
        }
        // A machine that builds often has no name.
        let email = format!("user.email=chart-push@{}", cli::host_name(None).unwrap_or_default());
        if self.ask(&["var", "GIT_COMMITTER_IDENT"]).is_err() {
            words.splice(0..0, ["-c", "user.name=chart-push", "-c", &email]);
        }
        self.given(&words, input).map(drop)
    }

    /// Gives the repository the commit the clone is at.
    pub(crate) fn push(&self, branch: &str) -> Result<Pushed, FailureReason> {
        let target = format!("HEAD:refs/heads/{branch}");
        let done = self.run(self.remote(&["push", "--porcelain", "--", &self.address, &target])?, b"")?;
        let (success, stdout, stderr) =
            (done.exit == Some(ProcessExit::Code(0)), text(done.stdout), text(done.stderr));
        said::pushed(success, &stdout, &stderr)
    }

    /// Asks the clone; no if git does.
    pub(crate) fn ask(&self, words: &[&str]) -> Result<Vec<u8>, FailureReason> {
        self.given(words, b"")
    }

    /// The same, for one line.
    pub(crate) fn text(&self, words: &[&str]) -> Result<String, FailureReason> {
        Ok(String::from_utf8_lossy(&self.ask(words)?).trim().to_owned())
    }

    fn given(&self, words: &[&str], input: &[u8]) -> Result<Vec<u8>, FailureReason> {
        let done = self.run(self.git(words), input)?;
        match done.exit {
            Some(ProcessExit::Code(0)) => Ok(done.stdout.into_bytes()),
            _ => Err(FailureReason::invalid("git", said::trouble(&text(done.stderr)).message)),
        }
    }

    /// Asks the server.
    fn there(&self, words: &[&str]) -> Result<String, FailureReason> {
        let done = self.run(self.remote(words)?, b"")?;
        if done.exit == Some(ProcessExit::Code(0)) {
            Ok(text(done.stdout))
        } else {
            Err(said::trouble(&text(done.stderr)))
        }
    }

    fn git(&self, words: &[&str]) -> Command {
        let mut git = self.program("git");
        // Nothing runs on in the clone, and no line end changes on its way.
        git.args(["-c", "gc.auto=0", "-c", "maintenance.auto=false", "-c", "core.autocrlf=false"]);
        git.args(words).env("LC_ALL", "C").env("GIT_TERMINAL_PROMPT", "0");
        git
    }

    /// git, who knows who we are.
    fn remote(&self, words: &[&str]) -> Result<Command, FailureReason> {
        let Server { token, user, ca_file, .. } = self.server;
        let mut git = match token {
            // An empty one before it: no other helper is asked, or told.
            Some(place) => {
                let mut git = self.git(&[&["-c", "credential.helper=", "-c", HELPER], words].concat());
                git.env("CHART_PUSH_USER", user).env("CHART_PUSH_TOKEN", secret(place)?);
                git
            }
            None => self.git(words),
        };
        if let Some(path) = ca_file.as_ref().and_then(|path| path.canonicalize().ok()) {
            git.env("GIT_SSL_CAINFO", path);
        }
        // SSH asks nobody either, unless somebody has arranged for an answer.
        if std::env::var_os("SSH_ASKPASS").is_none() {
            git.env("SSH_ASKPASS", "false").env("SSH_ASKPASS_REQUIRE", "force");
        }
        Ok(git)
    }

    /// A program that runs in the clone.
    pub(crate) fn program(&self, name: impl AsRef<OsStr>) -> Command {
        let mut program = Command::new(name);
        program.current_dir(&self.folder);
        for name in ELSEWHERE {
            program.env_remove(name);
        }
        program
    }

    /// Runs it until it ends, a signal comes, or the time is over.
    pub(crate) fn run(&self, command: Command, input: &[u8]) -> Result<ProcessOutcome, FailureReason> {
        let name = command.get_program().to_string_lossy().into_owned();
        let mut running = ProcessSet::default();
        let job = ProcessSpec {
            command,
            input: Arc::new(input.to_vec()),
            timeout: self.look.deadline.saturating_duration_since(Instant::now()),
            stdout: OutputSink::Capture(OUTPUT_BYTES),
            stderr: OutputSink::Capture(OUTPUT_BYTES),
        };
        running.start((), job).map_err(|error| {
            FailureReason::new("missing", error.kind(), cli::normalize_message(&error.to_string()))
        })?;
        match running.wait(&self.look.stop, None).pop() {
            Some(((), done)) if done.exit != Some(ProcessExit::TimedOut) => Ok(done),
            Some(_) => Err(FailureReason::unavailable(
                "timeout",
                format!("{name} did not end within the time limit"),
            )),
            None => {
                running.terminate_all(GRACE);
                Err(FailureReason::unavailable("interrupted", self.look.stop.reason()))
            }
        }
    }
}

fn secret(place: &SecretRef) -> Result<String, FailureReason> {
    cli::read_secret(place).map_err(|error| FailureReason::new("secret", error.kind(), error.to_string()))
}

pub(crate) fn text(kept: process::CapturedOutput) -> String {
    String::from_utf8_lossy(&kept.into_bytes()).into_owned()
}
