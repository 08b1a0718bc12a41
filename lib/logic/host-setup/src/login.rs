//! Runs scripts as root on a host. Its live system and its installed one have different keys, so neither passes for the other.

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use fault::{Context, Error, Result};
use platform::Host;
use process::{ProcessExit, RunOptions};
use ssh::remote::Sudo;
use values::quoting::shell_word;

use crate::Site;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// The exit status with which ssh reports its own failure, as opposed to the script's.
const SSH_FAILED: i32 = 255;

/// One of the two systems of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    /// The image, running in memory.
    Live,
    /// The system on the disks. Its host key is checked as the user's own configuration of ssh specifies.
    Installed,
}

/// The result of a script.
#[derive(Clone, Debug)]
pub enum Reply {
    /// It has succeeded, and printed this.
    Output(String),
    /// It has failed with these messages.
    Failed(String),
    /// The login has failed for this reason.
    Unreachable(String),
}

/// The ssh and sudo settings with which scripts run on one [`System`] of a host.
pub struct Login {
    host: String,
    arguments: Vec<OsString>,
    sudo: Sudo,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("host", &self.host).finish_non_exhaustive()
    }
}

impl Login {
    /// The name of every live system in its `known_hosts`.
    pub const LIVE_ALIAS: &str = "bareplane-live";

    /// Prepares logins with the settings of the document.
    ///
    /// # Errors
    /// Fails if the password for sudo cannot be read.
    pub fn new(site: &Site, host: &Host, system: System) -> Result<Self> {
        let context = format!("reading the login of {}", host.name);
        let entry = site.platform.host_entry(host);

        // A shared connection could lead to the other system.
        let mut options = vec!["ControlPath=none".to_owned()];
        if system == System::Live {
            let known_hosts = site.path(host, "known_hosts").display().to_string().replace('%', "%%");
            options.extend([
                format!("UserKnownHostsFile=\"{known_hosts}\""),
                "GlobalKnownHostsFile=/dev/null".to_owned(),
                format!("HostKeyAlias={}", Self::LIVE_ALIAS),
            ]);
        }

        // Any reader of the image can pass for the live system, so that gets no secret. Its sudo asks for none.
        let password_source = if system == System::Live { None } else { host.ssh.sudo_password.as_ref() };
        let password = password_source
            .map(|source| {
                files::secret::read_secret(
                    &source.parse().map_err(|reason: String| Error::invalid(&context, reason))?,
                )
            })
            .transpose()?;

        let sudo = Sudo::new(&entry, host.ssh.user.as_ref().is_some_and(|user| user != "root"), password)
            .map_err(|reason| Error::invalid(context, reason))?;
        let arguments = [
            ssh::client::batch_args(CONNECT_TIMEOUT, false, options),
            ssh::client::destination_args(&entry, None),
        ]
        .concat();
        Ok(Self { host: host.name.clone(), arguments, sudo })
    }

    /// Runs a script of sh with these arguments.
    ///
    /// # Errors
    /// Fails if ssh cannot be started, or a signal has come.
    pub fn run(&self, script: &str, arguments: &[&str], timeout: Duration) -> Result<Reply> {
        let words: Vec<_> =
            ["sh", "-c", script, "sh"].iter().chain(arguments).map(|word| shell_word(word)).collect();
        let mut command = Command::new("ssh");
        command.args(&self.arguments).arg(self.sudo.command(&words.join(" ")));

        let output = process::run(
            &mut command,
            &RunOptions { input: self.sudo.input(), ..RunOptions::with_timeout(timeout) },
        )
        .context("running ssh")?;

        if let Some(reason) = process::requested_reason() {
            return Err(Error::unavailable(format!("asking {}", self.host), reason));
        }

        Ok(match output.exit {
            ProcessExit::Code(0) => Reply::Output(String::from_utf8_lossy(&output.stdout).into_owned()),
            ProcessExit::Code(status) if status != SSH_FAILED => {
                Reply::Failed(crate::last_lines(&output.stderr))
            }
            ProcessExit::TimedOut => Reply::Unreachable("no response in time".to_owned()),
            _ => Reply::Unreachable(
                String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or("ssh has failed").to_owned(),
            ),
        })
    }

    /// Returns the output of a short script; `None` if the login fails.
    ///
    /// # Errors
    /// Fails if the script does.
    pub fn ask(&self, script: &str) -> Result<Option<String>> {
        match self.run(script, &[], Duration::from_mins(5))? {
            Reply::Output(text) => Ok(Some(text)),
            Reply::Failed(reason) => Err(Error::unavailable(format!("asking {}", self.host), reason)),
            Reply::Unreachable(reason) => {
                fault::log::verbose(format!("{}: {reason}", self.host));
                Ok(None)
            }
        }
    }

    /// Makes this the host's only key in the user's `known_hosts`, under the name that ssh looks up.
    ///
    /// # Errors
    /// Fails if that file cannot be changed.
    pub fn trust(&self, key: &str) -> Result<()> {
        let settings =
            String::from_utf8_lossy(&crate::run(Command::new("ssh").arg("-G").args(&self.arguments), b"")?)
                .into_owned();
        let setting =
            |name: &str| settings.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let name = match (
            setting("hostkeyalias"),
            setting("hostname").unwrap_or_default(),
            setting("port").unwrap_or("22"),
        ) {
            (Some(name), ..) | (None, name, "22") => name.to_owned(),
            (None, name, port) => format!("[{name}]:{port}"),
        };

        let path = PathBuf::from(
            setting("userknownhostsfile").and_then(|files| files.split(' ').next()).unwrap_or_default(),
        );
        let context = format!("writing {}", path.display());
        std::fs::create_dir_all(path.parent().unwrap_or(&path)).context(&context)?;

        // ssh-keygen replaces the file, and other hosts are installed at the same time.
        let _lock = files::Lock::acquire_blocking(&path.with_extension("lock")).context(&context)?;
        if path.exists() {
            crate::run(Command::new("ssh-keygen").args(["-R", &name, "-f"]).arg(&path), b"")?;
        }

        let mut file = std::fs::File::options().create(true).append(true).open(&path).context(&context)?;
        writeln!(file, "{name} {key}").context(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_live_system_does_not_get_the_password_for_sudo() {
        let directory = tempfile::tempdir().unwrap();
        let password_file = directory.path().join("password");
        std::fs::write(&password_file, "hunter2\n").unwrap();

        let platform =
            platform::parse(include_str!("../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let mut host = platform.host("w1").unwrap().clone();
        host.ssh.user = Some("ops".to_owned());
        host.ssh.sudo_password = Some(format!("file:{}", password_file.display()));
        let site = Site::new(platform, &directory.path().join("platform.yaml")).unwrap();

        let sudo_of = |system| Login::new(&site, &host, system).unwrap().sudo;
        assert!(sudo_of(System::Live) == Sudo::NoPassword);
        assert!(sudo_of(System::Installed) == Sudo::Password("hunter2".to_owned()));
    }
}
