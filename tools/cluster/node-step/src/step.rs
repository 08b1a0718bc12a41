//! What all steps share: running programs, reporting changes and findings, and the node's lock.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, io};

use cli::{Answer, Context, Error, Input, Out};
use node::SearchPath;
use plan_apply::NodeLock;
use platform::Platform;
use process::{ProcessExit, Retry, RunOptions, RunOutput};
use records::host_files::HISTORY;
use records::{Action, Change, Finding, Rule, Severity, Status};

use crate::{Args, Mode};

pub(crate) const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
pub(crate) const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
pub(crate) const CA_CERTIFICATE: &str = "/etc/kubernetes/pki/ca.crt";
/// A step has no time limit; this only keeps deadlines finite.
pub(crate) const MAX_DURATION: Duration = Duration::from_hours(365 * 24);
/// The flow in whose name findings and history are written.
const FLOW: &str = "cluster-up";
const MAX_DOCUMENT_BYTES: u64 = 16 << 20;
const LOCK_TIMEOUT: Duration = Duration::from_mins(5);
/// The API is briefly unavailable while control planes join.
const API_TIMEOUT: Duration = Duration::from_mins(1);
/// The number of a failed program's last lines that are shown.
const SHOWN_LINES: usize = 20;

/// The reason for which a step ends early.
pub(crate) enum Stop {
    /// The step is refused, with status 1.
    Refused(Box<Finding>),
    /// The step ends with this status; the reason has been printed.
    Status(u8),
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Finding> for Stop {
    fn from(finding: Finding) -> Self {
        Self::Refused(Box::new(finding))
    }
}

pub(crate) type Result<T = ()> = std::result::Result<T, Stop>;

/// A running step.
pub(crate) struct Step<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) mode: Mode,
    /// The run's directory.
    pub(crate) dir: String,
    /// The text of the platform document, if there is one.
    document: Option<String>,
    /// This host's name in the document.
    pub(crate) host: String,
    /// The target of the records.
    pub(crate) target: String,
    pub(crate) search_path: SearchPath,
    /// The directory of Bareplane's commands.
    pub(crate) commands: PathBuf,
    pub(crate) environment: Vec<(&'static str, String)>,
    /// Whether `bareplane history` lists the changes.
    pub(crate) keeps_history: bool,
    pub(crate) has_changes: bool,
}

impl<'a> Step<'a> {
    pub(crate) fn new(args: &Args, out: &'a mut Out) -> cli::Result<Self> {
        let mut search_path = SearchPath::with_system_directories(env::var_os("PATH").as_deref());
        // Unlike the executable's path, the name of the call is not resolved to the target of a link.
        let called_as = PathBuf::from(env::args_os().next().unwrap_or_default());
        let called_as = if called_as.is_absolute() { Ok(called_as) } else { env::current_exe() };
        let commands = called_as.context("finding this command")?.parent().map_or_default(Path::to_owned);
        if !search_path.0.contains(&commands) {
            search_path.0.insert(0, commands.clone());
        }

        let path = format!("{}/platform.yaml", args.dir);
        let input = args
            .document
            .clone()
            .or_else(|| if exists(&path) { Some(Input::File(path.into())) } else { None });

        Ok(Self {
            out,
            dir: args.dir.trim_end_matches('/').to_owned(),
            document: input.map(|input| input.read_text(MAX_DOCUMENT_BYTES)).transpose()?,
            host: cli::host_name(args.host.as_deref())?,
            mode: Mode::Plan,
            target: cli::host_name(None)?,
            search_path,
            commands,
            environment: vec![("KUBECONFIG", ADMIN_CONF.to_owned())],
            keeps_history: false,
            has_changes: false,
        })
    }

    pub(crate) fn finish(self, result: Result) -> cli::Result {
        match result {
            Ok(()) => Ok(Answer::from(self.is_apply() || !self.has_changes)),
            Err(Stop::Refused(finding)) => self.out.emit(&finding).map(|()| Answer::No),
            Err(Stop::Status(status)) => Ok(Answer::ChildStatus(status)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    pub(crate) fn is_apply(&self) -> bool {
        self.mode == Mode::Apply
    }

    /// Returns the subcommand that another of Bareplane's commands gets.
    pub(crate) fn verb(&self) -> &'static str {
        if self.is_apply() { "apply" } else { "plan" }
    }

    /// Returns the text of the platform document, for another command's standard input.
    pub(crate) fn document(&self) -> cli::Result<&str> {
        let missing = || {
            Error::invalid(format!("reading {}/platform.yaml", self.dir), "no such file")
                .hint("give the platform document with --document")
        };
        self.document.as_deref().ok_or_else(missing)
    }

    pub(crate) fn required_platform(&self) -> cli::Result<Platform> {
        platform::parse(self.document()?)
            .map_err(|problems| Error::invalid_all("reading the platform document", problems))
    }

    /// Returns the platform document, if there is one.
    pub(crate) fn platform(&self) -> cli::Result<Option<Platform>> {
        self.document.as_ref().map(|_| self.required_platform()).transpose()
    }

    /// Takes the node's lock, unless this is a plan.
    pub(crate) fn lock(&self) -> Result<Option<NodeLock>> {
        Ok(self
            .is_apply()
            .then(|| NodeLock::acquire(Path::new("/"), Instant::now() + LOCK_TIMEOUT))
            .transpose()?)
    }

    /// Makes a change unless this is a plan, and prints it.
    pub(crate) fn change(
        &mut self,
        path: &str,
        action: Action,
        make: impl FnOnce(&Self) -> Result,
    ) -> Result {
        if self.is_apply() {
            make(self)?;
        }
        self.report_change(path, action, None)
    }

    pub(crate) fn report_change(&mut self, path: &str, action: Action, diff: Option<String>) -> Result {
        self.has_changes = true;
        if self.is_apply()
            && self.keeps_history
            && let Err(error) = append_history(path, action)
        {
            cli::warn(format!("writing {HISTORY}: {error}"));
        }

        let target = self.target.clone();
        let path = Some(path.to_owned());
        self.out.emit(&Change { target, path, action, before_sha256: None, after_sha256: None, diff })?;
        Ok(self.out.flush()?)
    }

    /// Creates a failed finding of high severity.
    pub(crate) fn finding(&self, check: &'static str, why: &str, fix: &str) -> Finding {
        let finding = Rule::new(FLOW, check, Severity::High, "").finding(&self.target, Status::Fail);
        Finding { why: why.to_owned(), fix: Some(fix.to_owned()), ..finding }
    }

    pub(crate) fn has(&self, program: &str) -> bool {
        self.search_path.find(program).is_some()
    }

    fn command(&self, words: &[&str]) -> cli::Result<Command> {
        let context = describe(words);
        if let Some(reason) = process::requested_reason() {
            return Err(Error::unavailable(context, reason));
        }

        let program = self.search_path.find(words[0]);
        let mut command =
            Command::new(program.ok_or_else(|| Error::unavailable(&context, "it is not installed"))?);
        command.args(&words[1..]).envs(self.environment.clone());
        command.env("PATH", env::join_paths(&self.search_path.0).invalid(&context)?);
        Ok(command)
    }

    /// Runs the program `words[0]`, whatever its exit status.
    pub(crate) fn run(&self, words: &[&str], input: &str) -> cli::Result<RunOutput> {
        let options = RunOptions {
            input: input.into(),
            max_output_bytes: 256 << 20,
            ..RunOptions::with_timeout(MAX_DURATION)
        };
        process::run(&mut self.command(words)?, &options).unavailable(describe(words))
    }

    /// Returns the output of a program that prints its version; `None` if it is missing or fails.
    pub(crate) fn read_version(&self, words: &[&str]) -> Option<String> {
        let output = node::version_query::run(&mut self.command(words).ok()?, MAX_DURATION).ok()?;
        if output.exit.success() { Some(text(&output.stdout)) } else { None }
    }

    /// Runs a program that must succeed with this standard input, and returns its output.
    pub(crate) fn feed(&self, words: &[&str], input: &str) -> cli::Result<String> {
        let output = self.run(words, input)?;
        if output.exit.success() { Ok(text(&output.stdout)) } else { Err(failure(words, &output)) }
    }

    /// As [`Self::feed`], without input.
    pub(crate) fn read(&self, words: &[&str]) -> cli::Result<String> {
        self.feed(words, "")
    }

    /// As [`Self::read`], but discards the output.
    pub(crate) fn call(&self, words: &[&str]) -> Result {
        Ok(self.read(words).map(drop)?)
    }

    pub(crate) fn succeeds(&self, words: &[&str]) -> bool {
        self.read(words).is_ok()
    }

    /// Returns whether `systemctl QUERY UNIT` says yes.
    pub(crate) fn unit(&self, query: &str, unit: &str) -> bool {
        self.succeeds(&["systemctl", "-q", query, unit])
    }

    /// Prints the records and messages of another of Bareplane's commands, and ends with its status if it failed.
    pub(crate) fn pass_on(&mut self, output: &RunOutput) -> Result {
        self.out.write(&output.stdout)?;
        pass_on_messages(output, 0)
    }
}

/// Prints the messages of another of Bareplane's commands, and ends with its status if that is above `max_status`.
pub(crate) fn pass_on_messages(output: &RunOutput, max_status: i32) -> Result {
    io::stderr().write_all(&output.stderr).ok();
    match output.exit {
        ProcessExit::Code(status) if status <= max_status => Ok(()),
        ProcessExit::Code(status) => Err(Stop::Status(u8::try_from(status).unwrap_or(3))),
        exit => Err(Error::unavailable("running a command", format!("{exit:?}")).into()),
    }
}

/// Repeats a request to the API until it succeeds, for a minute.
pub(crate) fn with_retries<T>(request: impl FnMut() -> cli::Result<T>) -> cli::Result<T> {
    Retry::new(Duration::from_secs(1), Duration::from_secs(10)).timeout(API_TIMEOUT).run(request)
}

pub(crate) fn failure(words: &[&str], output: &RunOutput) -> Error {
    let messages = text(if output.stderr.is_empty() { &output.stdout } else { &output.stderr });
    let reason = last_lines(&messages, SHOWN_LINES);
    Error::unavailable(describe(words), if reason.is_empty() { format!("{:?}", output.exit) } else { reason })
}

fn describe(words: &[&str]) -> String {
    format!("running {}", words[0])
}

pub(crate) fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..].join("; ")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn exists(path: &str) -> bool {
    Path::new(path).exists()
}

/// Returns a file's text; an empty one if it cannot be read.
pub(crate) fn read_file(path: &str) -> String {
    text(&fs::read(path).unwrap_or_default())
}

/// Returns the records of one type among the lines of a command's output.
pub(crate) fn records<T: serde::de::DeserializeOwned>(output: &[u8]) -> Vec<T> {
    output.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

fn append_history(path: &str, action: Action) -> io::Result<()> {
    let action = serde_json::to_value(action)?;
    let change = format!("{} {path}", action.as_str().unwrap_or_default());
    let time = cli::rfc3339(SystemTime::now()).to_string();
    let entry = serde_json::json!({"time": time, "tool": FLOW, "changes": [change]});
    Path::new(HISTORY).parent().map(fs::create_dir_all).transpose()?;
    fs::OpenOptions::new().create(true).append(true).open(HISTORY)?.write_all(format!("{entry}\n").as_bytes())
}
