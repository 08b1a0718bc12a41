//! Runs Git as a child process.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::RunContext;
use fault::{FailureReason, Fault, SecretRef};
use process::{OutputSink, ProcessExit, ProcessOutcome, ProcessSet, ProcessSpec};

use crate::git_output::{self, PushResult};
use crate::server::ServerArgs;
use crate::transport::GitTransport;

/// The amount of a child process's output that is kept.
const MAX_OUTPUT_BYTES: usize = 16 << 20;
/// The time a child process gets to exit after it is told to terminate.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// The variables that would point Git to another repository than the clone. They are set if a Git hook
/// started this command.
const REPOSITORY_VARIABLES: [&str; 8] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_PREFIX",
    "GIT_NAMESPACE",
];

/// A credential helper that reads the user and token from variables that are set only for Git.
const CREDENTIAL_HELPER: &str = "credential.helper=!tell() { test \"$1\" = get && printf 'username=%s\\npassword=%s\\n' \"$CHART_PUSH_USER\" \"$CHART_PUSH_TOKEN\"; }; tell";

/// The depth of history to fetch from a branch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum History {
    /// The newest commit, and all that lead to it from an earlier fetch.
    Tip,
    Full,
}

/// A local clone and its remote repository.
pub(crate) struct Git<'a> {
    pub(crate) dir: PathBuf,
    pub(crate) remote_url: String,
    pub(crate) server: &'a ServerArgs,
    pub(crate) transport: GitTransport,
    pub(crate) run_context: &'a RunContext,
}

impl Git<'_> {
    pub(crate) fn init(&self) -> Result<(), FailureReason> {
        self.run_local(&["init", "--quiet"])?;
        // Both sides of a merge may have appended to a release log. That is no conflict: keep the lines of both.
        let info = self.dir.join(".git/info");
        let attributes = format!("*{} merge=union\n", app_files::release_log::SUFFIX);
        std::fs::create_dir_all(&info)
            .and_then(|()| std::fs::write(info.join("attributes"), attributes))
            .map_err(|error| FailureReason::unavailable("git", format!("preparing the clone: {error}")))
    }

    /// Fails if Git accepts no branch of this name.
    pub(crate) fn check_branch_name(&self, branch: &str) -> Result<(), FailureReason> {
        match self.run_local(&["check-ref-format", &format!("refs/heads/{branch}")]) {
            Err(reason) if reason.code == "git" => {
                Err(FailureReason::invalid("git", format!("`{branch}` is not a valid branch name")))
            }
            checked => checked.map(drop),
        }
    }

    /// Lists the branches of the repository that match a pattern.
    pub(crate) fn branches(&self, pattern: &str) -> Result<Vec<String>, FailureReason> {
        let ls_remote_output = self.run_remote(&[
            "ls-remote",
            "--heads",
            "--",
            &self.remote_url,
            &format!("refs/heads/{pattern}"),
        ])?;
        let names = ls_remote_output.lines().filter_map(|line| line.split_once("\trefs/heads/"));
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
        let args =
            [&["fetch", "--quiet", "--no-tags"], depth, &["--", &self.remote_url, &reference]].concat();
        self.run_remote(&args)?;
        self.run_local_text(&["rev-parse", "FETCH_HEAD"])
    }

    /// Fetches commit IDs or full ref names with their history, and returns the commit of the first.
    pub(crate) fn fetch_revisions(&self, revisions: &[&str]) -> Result<String, FailureReason> {
        let options = ["fetch", "--quiet", "--no-tags", "--depth=2147483647", "--", &self.remote_url];
        self.run_remote(&[&options, revisions].concat())?;
        self.run_local_text(&["rev-parse", "FETCH_HEAD"])
    }

    /// Makes the clone an exact copy of a commit.
    pub(crate) fn checkout(&self, commit: &str) -> Result<(), FailureReason> {
        self.run_local(&["reset", "--hard", "--quiet", commit])?;
        self.run_local(&["clean", "-ffdxq"]).map(drop)
    }

    /// Merges a commit into the clone, and returns the files that conflict.
    pub(crate) fn merge(
        &self,
        commit: &str,
        options: &[&str],
        sign: bool,
    ) -> Result<Vec<String>, FailureReason> {
        let args = [&["merge", "--quiet", "--ff", "--no-edit", "--no-verify-signatures"], options, &[commit]];
        let Err(reason) = self.run_authoring(&args.concat(), sign, b"") else { return Ok(Vec::new()) };
        let conflicts = self.changed_files(&["--diff-filter=U"])?;
        if conflicts.is_empty() { Err(reason) } else { Ok(conflicts) }
    }

    pub(crate) fn head(&self) -> Result<String, FailureReason> {
        self.run_local_text(&["rev-parse", "HEAD"])
    }

    /// Whether a commit is in the history of `tip`.
    pub(crate) fn contains(&self, tip: &str, commit: &str) -> bool {
        self.run_local(&["merge-base", "--is-ancestor", "--", commit, tip]).is_ok()
    }

    /// Stages every difference from `base`, including commits made since; returns the names of the files.
    pub(crate) fn stage(&self, base: &str) -> Result<Vec<String>, FailureReason> {
        self.run_local(&["reset", "--soft", base])?;
        self.run_local(&["add", "--all"])?;
        self.changed_files(&["--cached"])
    }

    /// Returns a text that is equal for equal staged files, apart from release logs.
    pub(crate) fn staged_content(&self) -> Result<String, FailureReason> {
        self.run_local_text(&["ls-files", "--stage", "--", &format!(":!*{}", app_files::release_log::SUFFIX)])
    }

    /// Returns the names of the files that `git diff` shows with these arguments.
    pub(crate) fn changed_files(&self, args: &[&str]) -> Result<Vec<String>, FailureReason> {
        let names = self.run_local(&[&["diff", "--name-only", "--no-renames", "-z"], args].concat())?;
        let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
        Ok(names.map(|name| String::from_utf8_lossy(name).into_owned()).collect())
    }

    /// Commits the staged changes, and returns the commit hash.
    pub(crate) fn commit(&self, message: &str, sign: bool) -> Result<String, FailureReason> {
        // With `commit.cleanup=strip` in its configuration, Git would drop lines that start with `#`.
        self.run_authoring(
            &["commit", "--quiet", "--cleanup=whitespace", "--file=-"],
            sign,
            message.as_bytes(),
        )?;
        self.head()
    }

    /// Runs a subcommand that creates a commit.
    fn run_authoring(&self, args: &[&str], sign: bool, input: &[u8]) -> Result<(), FailureReason> {
        let mut args = args.to_vec();
        if sign {
            args.insert(1, "--gpg-sign");
        }
        // CI machines often have no Git identity.
        let email = format!("user.email=chart-push@{}", cli::host_name(None).unwrap_or_default());
        if self.run_local(&["var", "GIT_COMMITTER_IDENT"]).is_err() {
            args.splice(0..0, ["-c", "user.name=chart-push", "-c", &email]);
        }
        self.run_with_input(&args, input).map(drop)
    }

    pub(crate) fn push(&self, branch: &str) -> Result<PushResult, FailureReason> {
        let refspec = format!("HEAD:refs/heads/{branch}");
        let output =
            self.run(self.remote_command(&["push", "--porcelain", "--", &self.remote_url, &refspec])?, b"")?;
        let success = output.exit == Some(ProcessExit::Code(0));
        let stdout = output_text(output.stdout);
        let stderr = output_text(output.stderr);
        git_output::parse_push(success, &stdout, &stderr)
    }

    /// Runs a local Git command and returns its output; a non-zero exit status is an error.
    pub(crate) fn run_local(&self, args: &[&str]) -> Result<Vec<u8>, FailureReason> {
        self.run_with_input(args, b"")
    }

    /// Runs a local Git command and returns its output as trimmed text.
    pub(crate) fn run_local_text(&self, args: &[&str]) -> Result<String, FailureReason> {
        Ok(String::from_utf8_lossy(&self.run_local(args)?).trim().to_owned())
    }

    fn run_with_input(&self, args: &[&str], input: &[u8]) -> Result<Vec<u8>, FailureReason> {
        let output = self.run(self.local_command(args), input)?;
        match output.exit {
            Some(ProcessExit::Code(0)) => Ok(output.stdout.into_bytes()),
            _ => Err(FailureReason::invalid(
                "git",
                git_output::classify_error(&output_text(output.stderr)).message,
            )),
        }
    }

    /// Runs a Git command that contacts the remote, and returns its output.
    fn run_remote(&self, args: &[&str]) -> Result<String, FailureReason> {
        let output = self.run(self.remote_command(args)?, b"")?;
        if output.exit == Some(ProcessExit::Code(0)) {
            Ok(output_text(output.stdout))
        } else {
            Err(git_output::classify_error(&output_text(output.stderr)))
        }
    }

    fn local_command(&self, args: &[&str]) -> Command {
        let mut git = self.command("git");
        // Leave no background maintenance running in the clone, and do not convert line endings.
        git.args(["-c", "gc.auto=0", "-c", "maintenance.auto=false", "-c", "core.autocrlf=false"]);
        git.args(args).env("LC_ALL", "C").env("GIT_TERMINAL_PROMPT", "0");
        git
    }

    /// Builds a Git command with the credentials and the TLS and proxy settings for the remote.
    fn remote_command(&self, args: &[&str]) -> Result<Command, FailureReason> {
        let ServerArgs { token, user, .. } = self.server;
        let args = &[self.transport.options.as_slice(), args].concat()[..];
        let mut git = match token {
            // The empty value resets the list of helpers, so no other helper is queried or given the token.
            Some(token_source) => {
                let mut git = self
                    .local_command(&[&["-c", "credential.helper=", "-c", CREDENTIAL_HELPER], args].concat());
                git.env("CHART_PUSH_USER", user).env("CHART_PUSH_TOKEN", read_secret(token_source)?);
                git
            }
            None => self.local_command(args),
        };

        self.transport.apply(&mut git, &self.dir).map_err(|error| {
            FailureReason::unavailable("git", format!("saving the CA certificates: {error}"))
        })?;

        // Keep SSH from prompting too, unless the user has configured an askpass program.
        if std::env::var_os("SSH_ASKPASS").is_none() {
            git.env("SSH_ASKPASS", "false").env("SSH_ASKPASS_REQUIRE", "force");
        }
        Ok(git)
    }

    /// Builds a command that runs in the clone.
    pub(crate) fn command(&self, name: impl AsRef<OsStr>) -> Command {
        let mut program = Command::new(name);
        program.current_dir(&self.dir);
        for name in REPOSITORY_VARIABLES {
            program.env_remove(name);
        }
        program
    }

    /// Runs a command until it exits, a signal arrives or the deadline passes.
    pub(crate) fn run(&self, command: Command, input: &[u8]) -> Result<ProcessOutcome, FailureReason> {
        let program_name = command.get_program().to_string_lossy().into_owned();
        let mut processes = ProcessSet::default();
        let process_spec = ProcessSpec {
            command,
            input: Arc::new(input.to_vec()),
            timeout: self.run_context.deadline.saturating_duration_since(Instant::now()),
            stdout: OutputSink::Capture(MAX_OUTPUT_BYTES),
            stderr: OutputSink::Capture(MAX_OUTPUT_BYTES),
        };

        processes.start((), process_spec, &self.run_context.stop).map_err(|error| {
            FailureReason::new("missing", error.kind(), cli::normalize_message(&error.to_string()))
        })?;

        match processes.wait(&self.run_context.stop, None).pop() {
            Some(((), output)) if output.exit != Some(ProcessExit::TimedOut) => Ok(output),
            Some(_) => Err(FailureReason::unavailable(
                "timeout",
                format!("{program_name} did not end within the time limit"),
            )),
            None => {
                processes.terminate_all(SHUTDOWN_GRACE);
                Err(FailureReason::unavailable("interrupted", self.run_context.stop.reason()))
            }
        }
    }
}

/// Leaves out the release logs, unless nothing else has changed. They only describe the change, with its time.
pub(crate) fn without_release_logs(files: &[String]) -> Vec<String> {
    let others: Vec<_> =
        files.iter().filter(|file| !file.ends_with(app_files::release_log::SUFFIX)).cloned().collect();
    if others.is_empty() { files.to_vec() } else { others }
}

fn read_secret(source: &SecretRef) -> Result<String, FailureReason> {
    cli::read_secret(source).map_err(|error| FailureReason::new("secret", error.kind(), error.to_string()))
}

pub(crate) fn output_text(output: process::CapturedOutput) -> String {
    String::from_utf8_lossy(&output.into_bytes()).into_owned()
}
