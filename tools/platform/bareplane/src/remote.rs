//! Runs a script on all hosts through ssh-fan, and builds the ssh commands that are shown to the user.

use std::io::Write;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use cli::{Context, Error, Input, Result};
use platform::Platform;
use process::RunOptions;
use records::HostEntry;
use serde::Deserialize;

use crate::catalog;

const MAX_HOST_OUTPUT_BYTES: usize = 32 << 20;
const MAX_OUTPUT_BYTES: usize = 1 << 30;
const MAX_PARALLEL_LOGINS: &str = "200";

/// The platform document, and the way to its hosts.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct RemoteArgs {
    #[arg(
        value_name = "PLATFORM",
        help = "The platform document [default: $BAREPLANE_PLATFORM, else platform.yaml]"
    )]
    file: Option<PathBuf>,
    /// The platform document, as other commands take it
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    platform: Option<PathBuf>,
    /// Connect by host name, with this ssh configuration
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// Log in as an ordinary user, and use sudo
    #[arg(long = "become")]
    uses_sudo: bool,
    /// Directory of Bareplane's commands on the hosts [default: the document's, else /usr/local/bin, then the PATH]
    #[arg(long, value_name = "DIR")]
    commands: Option<String>,
    /// `defaults.commands`, once the document is read.
    #[arg(skip)]
    default_commands: OnceLock<Option<String>>,
}

/// The fields of ssh-fan's result that are used here.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct HostResult {
    pub(crate) host: String,
    pub(crate) error: Option<String>,
    pub(crate) stdout: Option<String>,
    pub(crate) stderr: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) truncated: bool,
}

impl HostResult {
    /// Returns why the script did not run to its end.
    pub(crate) fn failure(&self) -> Option<String> {
        let error = self.error.as_deref().or(self.truncated.then_some("too much output"))?;
        let last_message = self.stderr.as_deref().and_then(|messages| messages.lines().next_back());
        Some(self.reason.as_deref().or(last_message).unwrap_or(error).to_owned())
    }
}

impl RemoteArgs {
    /// Returns the options of an operator who has `platform.yaml`, for hosts with their commands in this directory.
    pub(crate) fn for_hints(commands: &str) -> Self {
        Self { default_commands: Some(commands.to_owned()).into(), ..Self::default() }
    }

    pub(crate) fn path(&self) -> PathBuf {
        let path = self
            .file
            .clone()
            .or_else(|| self.platform.clone())
            .or_else(platform_options::path_from_environment);
        path.unwrap_or_else(|| "platform.yaml".into())
    }

    pub(crate) fn document(&self) -> Result<Platform> {
        let path = self.path();
        let mut platform = Input::File(path.clone()).parse_with_secrets(platform::parse)?;
        platform.resolve_paths(path.parent().unwrap_or(&path));
        self.default_commands.get_or_init(|| platform.defaults.commands.clone());
        Ok(platform)
    }

    fn chosen_commands_dir(&self) -> Option<&str> {
        self.commands.as_deref().or(self.default_commands.get().and_then(Option::as_deref))
    }

    pub(crate) fn commands_dir(&self) -> &str {
        self.chosen_commands_dir().unwrap_or("/usr/local/bin")
    }

    /// Runs a bash script on every host. Its arguments may have ssh-fan's placeholders.
    pub(crate) fn run_script(
        &self,
        platform: &Platform,
        script: &str,
        args: &[&str],
        timeout: Duration,
    ) -> Result<Vec<HostResult>> {
        let mut file = tempfile::NamedTempFile::new().context("creating a temporary file")?;
        file.write_all(script.as_bytes()).context("writing a temporary file")?;
        let mut command = catalog::command("ssh-fan")?;
        let limit = format!("{}ms", timeout.as_millis());
        command.args([
            "script",
            "-q",
            "--fast-kex",
            "--parallel",
            MAX_PARALLEL_LOGINS,
            "--timeout",
            &limit,
            "--host-timeout",
            &limit,
        ]);

        command.args(["--connect-timeout", &limit, "--limit-output", &MAX_HOST_OUTPUT_BYTES.to_string()]);
        command.args(self.connection_options()).arg(file.path()).args(args);
        let hosts = platform.host_entries().map(|host| serde_json::to_string(&host).map(|line| line + "\n"));
        let input =
            hosts.collect::<std::result::Result<String, _>>().invalid("printing the hosts")?.into_bytes();
        let options = RunOptions {
            input,
            max_output_bytes: MAX_OUTPUT_BYTES,
            ..RunOptions::with_timeout(timeout + Duration::from_secs(5))
        };

        let output = process::run(&mut command, &options).context("running ssh-fan")?;
        let results: Vec<HostResult> = output
            .stdout
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect();
        if results.len() != platform.hosts.len() {
            let messages = String::from_utf8_lossy(&output.stderr);
            return Err(Error::invalid(
                "running ssh-fan",
                messages.lines().next().unwrap_or("it left out hosts"),
            ));
        }

        Ok(results)
    }

    fn connection_options(&self) -> Vec<String> {
        let config =
            self.ssh_config.iter().flat_map(|file| ["--ssh-config".to_owned(), file.display().to_string()]);
        config.chain(self.uses_sudo.then(|| "--become".to_owned())).collect()
    }

    /// Returns the shell command that runs `command` on a host, as root.
    pub(crate) fn ssh_line(&self, host: &HostEntry, command: &str) -> String {
        let mut words = vec!["ssh".to_owned()];
        if let Some(file) = &self.ssh_config {
            words.extend(["-F".to_owned(), file.display().to_string(), host.name.clone()]);
        } else {
            words.extend(host.ssh.config.iter().flat_map(|file| ["-F".to_owned(), file.clone()]));
            if host.ssh.port != 22 {
                words.push(format!("-p{}", host.ssh.port));
            }
            words.extend(host.ssh.key.iter().flat_map(|key| ["-i".to_owned(), key.clone()]));
            let user = host.ssh.user.as_ref().map_or_default(|user| format!("{user}@"));
            words.push(format!(
                "{user}{}",
                host.ssh.host.clone().unwrap_or_else(|| ssh::client::address(host))
            ));
        }

        if self.uses_sudo || host.ssh.sudo {
            words.push("sudo".to_owned());
        }
        format!("{} {command}", shell_line(&words)).trim_end().to_owned()
    }

    /// Returns the shell command that runs a cluster flow with the same connection options.
    pub(crate) fn flow_line(&self, flow: &str) -> String {
        let commands =
            self.commands.iter().flat_map(|directory| ["--commands".to_owned(), directory.clone()]);
        let words: Vec<_> = self
            .connection_options()
            .into_iter()
            .chain(commands)
            .chain([self.path().display().to_string()])
            .collect();
        format!("{flow} {}", shell_line(&words))
    }

    /// Returns how a remote shell finds one of Bareplane's commands.
    pub(crate) fn remote_command(&self, name: &str) -> String {
        let path = self
            .chosen_commands_dir()
            .map_or_else(|| name.to_owned(), |directory| format!("{directory}/{name}"));
        // Both the local and the remote shell read it.
        values::quoting::shell_word(&values::quoting::shell_word(&path))
    }
}

pub(crate) fn shell_line<S: AsRef<str>>(words: &[S]) -> String {
    words.iter().map(|word| values::quoting::shell_word(word.as_ref())).collect::<Vec<_>>().join(" ")
}
