//! Finds and runs the node's programs.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use node::SearchPath;
use process::{ProcessExit, RunOptions, RunOutput};

use crate::versions::{self, Version};

const QUERY_TIMEOUT: Duration = Duration::from_mins(1);
/// systemd gives a unit 90 s to stop and 90 s to start.
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_secs(200);

/// The directories in which programs are looked for. There are none for a tree, unless the user names one:
/// this machine's package manager must not run for another root directory.
pub(crate) struct Programs {
    pub(crate) search_path: SearchPath,
}

impl Programs {
    pub(crate) fn new(directory: Option<PathBuf>, is_live: bool) -> Self {
        let search_path = match directory {
            None if is_live => SearchPath::with_system_directories(std::env::var_os("PATH").as_deref()),
            directory => SearchPath(Vec::from_iter(directory)),
        };
        Self { search_path }
    }

    pub(crate) fn can_run(&self) -> bool {
        !self.search_path.0.is_empty()
    }

    pub(crate) fn find(&self, name: &str) -> Option<PathBuf> {
        self.search_path.find(name)
    }

    pub(crate) fn require(&self, name: &str) -> cli::Result<PathBuf> {
        self.find(name).ok_or_else(|| Error::invalid(format!("looking for {name}"), "it is not installed"))
    }

    /// Returns the path of another of Bareplane's commands; the one beside this command if there is one.
    pub(crate) fn sibling(&self, name: &str) -> cli::Result<PathBuf> {
        let beside = std::env::current_exe().map(|path| path.with_file_name(name));
        beside.ok().filter(|path| path.is_file()).map_or_else(|| self.require(name), Ok)
    }

    /// Runs a program that changes nothing, and returns its output; `None` if it is missing or fails.
    pub(crate) fn query(&self, name: &str, args: &[&str]) -> Option<String> {
        let mut command = query_command(&self.find(name)?, args);
        stdout_of_success(&process::run(&mut command, &RunOptions::with_timeout(QUERY_TIMEOUT)).ok()?)
    }

    pub(crate) fn systemctl(&self, args: &[&str]) -> cli::Result<()> {
        run_checked(
            Command::new(self.require("systemctl")?).args(args),
            &RunOptions::with_timeout(SYSTEMCTL_TIMEOUT),
        )
    }
}

fn query_command(program: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.env("LC_ALL", "C").args(args);
    command
}

fn stdout_of_success(output: &RunOutput) -> Option<String> {
    if !output.exit.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Asks the file `path`, which is the program `name`, for its version.
pub(crate) fn version_of(name: &str, path: &Path) -> Option<Version> {
    let args: &[&str] = match name {
        "kubeadm" => &["version", "-o", "short"],
        "kubectl" => &["version", "--client"],
        _ => &["--version"],
    };
    let output = node::version_query::run(&mut query_command(path, args), QUERY_TIMEOUT).ok()?;
    versions::find_in(&stdout_of_success(&output)?)
}

pub(crate) fn run(command: &mut Command, options: &RunOptions) -> cli::Result<RunOutput> {
    let context = describe(command);
    process::run(command, options).context(context)
}

pub(crate) fn run_checked(command: &mut Command, options: &RunOptions) -> cli::Result<()> {
    let output = run(command, options)?;
    if output.exit.success() {
        Ok(())
    } else {
        Err(Error::unavailable(describe(command), failure_reason(&output)))
    }
}

fn describe(command: &Command) -> String {
    let name = Path::new(command.get_program()).file_name().map(OsStr::to_string_lossy);
    format!("running {}", name.unwrap_or_default())
}

/// Returns the line of a failed program's messages that names the error.
pub(crate) fn failure_reason(output: &RunOutput) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let mut lines = stderr.lines().filter(|line| !line.trim().is_empty() && !line.starts_with("hint: "));
    let error_line = lines.clone().find(|line| line.starts_with("E:") || line.starts_with("Error"));
    match (output.exit, error_line.or_else(|| lines.next_back())) {
        (ProcessExit::TimedOut, _) => "the time limit is reached".to_owned(),
        (ProcessExit::Signal(signal), _) => format!("ended by signal {signal}"),
        (_, Some(line)) => line.to_owned(),
        (ProcessExit::Code(code), None) => format!("exit status {code}"),
    }
}
