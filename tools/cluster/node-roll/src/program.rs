//! Runs the user's step and checks on a host.

use std::collections::HashMap;

use records::HostEntry;
use ssh::remote;

use crate::cluster::Cluster;
use crate::failure::{Failure, Kind, Result};
use crate::operation::{Operation, Reboot};
use crate::protocol::{Outcome, Request};

pub(crate) struct Programs<'a> {
    cluster: &'a Cluster<'a>,
    operation: &'a Operation,
    entries: HashMap<&'a str, &'a HostEntry>,
}

impl<'a> Programs<'a> {
    pub(crate) fn new(cluster: &'a Cluster<'a>, operation: &'a Operation, entries: &'a [HostEntry]) -> Self {
        Self {
            cluster,
            operation,
            entries: entries.iter().map(|entry| (entry.name.as_str(), entry)).collect(),
        }
    }

    pub(crate) fn check_placeholders(&self, host: &str) -> Result {
        self.step_args(host)?;
        let reboot_check = if let Reboot::If(line) = &self.operation.reboot { Some(line) } else { None };
        for line in self.operation.check.iter().chain(reboot_check) {
            self.shell_args(host, line).map(drop)?;
        }
        Ok(())
    }

    fn entry(&self, host: &str) -> Result<&HostEntry> {
        self.entries.get(host).copied().ok_or_else(|| invalid(format!("{host} is not in the document")))
    }

    fn step_args(&self, host: &str) -> Result<Vec<String>> {
        let entry = self.entry(host)?;
        self.operation
            .step
            .iter()
            .map(|arg| remote::expand_placeholders(arg, entry).map_err(invalid))
            .collect()
    }

    /// Fills in a command line. The values that can hold any text are quoted for the shell.
    fn shell_args(&self, host: &str, line: &str) -> Result<Vec<String>> {
        let entry = self.entry(host)?;
        let quoted = HostEntry {
            cluster: values::quoting::shell_word(&entry.cluster),
            os: entry.os.as_deref().map(values::quoting::shell_word),
            interface: entry.interface.as_deref().map(values::quoting::shell_word),
            ..entry.clone()
        };
        Ok(vec!["sh".into(), "-c".into(), remote::expand_placeholders(line, &quoted).map_err(invalid)?])
    }

    pub(crate) fn run_step(&self, host: &str) -> Result<Outcome> {
        self.run(host, self.step_args(host)?)
    }

    pub(crate) fn run_line(&self, host: &str, line: &str) -> Result<Outcome> {
        self.run(host, self.shell_args(host, line)?)
    }

    fn run(&self, host: &str, args: Vec<String>) -> Result<Outcome> {
        let Operation { stdin, commands_dir, timeouts, .. } = self.operation;
        let request = Request::Run {
            args,
            stdin: stdin.clone(),
            commands_dir: commands_dir.clone(),
            timeout: timeouts.step,
        };
        self.cluster.call(host, &request)
    }
}

fn invalid(reason: String) -> Failure {
    Failure::new(Kind::Invalid, "invalid", reason).within("filling in the command")
}

pub(crate) fn is_due(host: &str, outcome: &Outcome) -> Result<bool> {
    match outcome.status {
        Some(0) => Ok(false),
        Some(1) => Ok(true),
        _ => Err(program_failure(host, "the check", outcome)),
    }
}

/// Converts the status of a failed program. Those of bareplane(7) keep their meaning.
pub(crate) fn program_failure(host: &str, what: &str, outcome: &Outcome) -> Failure {
    let Some(status) = outcome.status else {
        return Failure::unavailable("timeout", format!("{host}: {what} reached --host-timeout"));
    };
    let kind = match status {
        2 | 126 | 127 => Kind::Invalid,
        3 | 128.. => Kind::Unavailable,
        _ => Kind::Refused,
    };
    Failure::new(kind, "host-failed", format!("{host}: {what} ended with status {status}"))
}
