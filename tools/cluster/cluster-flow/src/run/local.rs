//! Runs commands, and saves files, on the operator's machine.

use std::path::Path;

use cli::{Context, Error};
use files::Attributes;
use records::Action;

use super::Run;
use crate::findings::change;
use crate::options::words;
use crate::outcome::{Outcome, Stop};
use crate::pipe::Stream;
use crate::reply::{Hosted, Reply};
use crate::system::Started;

/// Returns how to install a program that belongs to `area` if it is one of Bareplane's.
pub(crate) fn install_hint(name: &str, area: &str) -> String {
    if ["ssh", "tar", "gzip", "bash", "helm"].contains(&name) {
        format!("install {name} on this machine")
    } else {
        cluster_records::install_hint(area)
    }
}

impl Run {
    /// Returns the paths of these programs, or ends the run if one is not in the `PATH`.
    pub(crate) fn require_programs(&self, names: &[&str]) -> cli::Result<Vec<String>> {
        let mut paths = Vec::new();
        let mut absent = Vec::new();
        for name in names {
            match self.system.find(name) {
                Some(path) => paths.push(path.display().to_string()),
                None => absent.push(*name),
            }
        }

        let Some(first) = absent.first() else { return Ok(paths) };
        Err(Error::invalid("", format!("not in the PATH: {}", absent.join(" ")))
            .hint(install_hint(first, "cluster")))
    }

    /// Prints a command line with `-v`. It is never wrapped, so that it can be copied.
    pub(crate) fn trace(&self, line: impl FnOnce() -> String) {
        if self.options.verbose {
            self.system.print(Stream::Stderr, &format!("{}: running: {}", self.flow, line()));
        }
    }

    /// Starts a program without a trace.
    pub(crate) fn start_program(&self, words: &[String], stdin: Option<&str>) -> Outcome<Started> {
        self.require_programs(&[&words[0]])?;
        Ok(Started::Running(self.system.start(words, stdin)?))
    }

    /// Runs a program, whatever its status, and prints nothing.
    pub(crate) fn local_silently(&self, command: &[impl AsRef<str>], stdin: Option<&str>) -> Outcome<Reply> {
        let words = words(command);
        self.trace(|| self.work.command_line(&words));
        self.start_program(&words, stdin)?.wait()
    }

    /// Runs a program, whatever its status, and prints its messages.
    pub(crate) fn try_local(&mut self, command: &[impl AsRef<str>]) -> Outcome<Reply> {
        let reply = self.local_silently(command, None)?;
        let messages = reply.messages.replace(&self.work.verbatim_copy(), &self.document.path);
        self.report.messages(&messages.replace(&self.work.snapshot(), &self.document.path));
        Ok(reply)
    }

    /// Runs a program whose status 1 is an answer. A higher one ends the run.
    pub(crate) fn local(&mut self, command: &[impl AsRef<str>]) -> Outcome<Reply> {
        let reply = self.try_local(command)?;
        if reply.status > 1 { self.stop_with(&reply) } else { Ok(reply) }
    }

    /// Runs a program that must succeed, and returns its output.
    pub(crate) fn local_output(&mut self, command: &[impl AsRef<str>]) -> Outcome<String> {
        let reply = self.try_local(command)?;
        if reply.status == 0 { Ok(reply.text) } else { self.stop_with(&reply) }
    }

    /// Prints a failed command's records, and ends the run with its status.
    pub(crate) fn stop_with<T>(&mut self, reply: &Reply) -> Outcome<T> {
        self.report.lines(reply.text.lines());
        Err(Stop::Status(reply.status))
    }

    /// Replaces a private file of the user, and prints the change. Without content, the change is only planned.
    pub(crate) fn save_file(
        &mut self,
        host: Option<&str>,
        target: &str,
        path: &Path,
        content: Option<&[u8]>,
    ) -> Outcome {
        let action = if path.is_file() { Action::Update } else { Action::Create };
        let mut inner = change(target, &path.to_string_lossy(), action);
        if let Some(content) = content {
            files::replace(path, content, &Attributes::mode(0o600)).unavailable("saving a file")?;
            inner.after_sha256 = Some(files::sha256_hex(content));
        }
        self.findings.is_unresolved |= content.is_none();
        self.report.records(&[Hosted { host: host.map(str::to_owned), inner }]);
        Ok(())
    }
}
