//! Builds the ssh process for a host, and converts its outcome to a result record.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use cluster_records::{SshError, SshResult};
use data_encoding::BASE64;
use process::{CapturedOutput, OutputSink, ProcessExit, ProcessOutcome, ProcessSpec};
use records::HostEntry;
use ssh::remote::{self, Sudo};
use ssh::{classify, client};

use crate::options::ConnectionArgs;

/// Settings shared by all ssh sessions of a run.
pub(crate) struct SessionConfig<'a> {
    pub(crate) connection: &'a ConnectionArgs,
    /// The way to become root, by the host's index.
    pub(crate) sudo: Vec<Sudo>,
    /// The last input with a password before it. Hosts share it, since it may be large.
    pub(crate) last_input: RefCell<Arc<Vec<u8>>>,
    /// A private directory for ssh's own log files.
    pub(crate) log_dir: &'a Path,
    /// Maximum number of bytes captured from each output stream.
    pub(crate) max_output_bytes: usize,
}

/// A command to run on a host, with its input.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    /// The shell command line.
    pub(crate) command: String,
    /// The command's standard input.
    pub(crate) stdin_bytes: Arc<Vec<u8>>,
}

impl SessionConfig<'_> {
    /// Builds the ssh process that runs `task` on a host for at most `timeout`.
    pub(crate) fn process_spec(
        &self,
        host_index: usize,
        host: &HostEntry,
        task: &Task,
        timeout: Duration,
    ) -> io::Result<ProcessSpec> {
        let mut command = Command::new(&self.connection.ssh);
        command.args(self.connection.ssh_args());
        command.arg("-E").arg(self.log_path(host_index));

        let _ = fs::remove_file(self.log_path(host_index));
        let destination = client::destination_args(host, self.connection.ssh_config.as_deref());
        if self.connection.fast_kex {
            command.args(crate::kex::fast_kex_args(&self.connection.ssh, &destination));
        }

        command.args(destination);
        let remote_timeout_secs = timeout.as_secs().saturating_add(2);
        command.arg(remote::wrap_command(&task.command, &self.sudo[host_index], remote_timeout_secs));

        let sink = |extension: &str| match &self.connection.output_dir {
            Some(directory) => {
                File::create(directory.join(format!(".{}.{extension}.part", host.name))).map(OutputSink::File)
            }
            None => Ok(OutputSink::Capture(self.max_output_bytes)),
        };
        Ok(ProcessSpec {
            command,
            input: self.input(&self.sudo[host_index].input(), task),
            timeout,
            stdout: sink("out")?,
            stderr: sink("err")?,
        })
    }

    fn input(&self, prefix: &[u8], task: &Task) -> Arc<Vec<u8>> {
        if prefix.is_empty() {
            return Arc::clone(&task.stdin_bytes);
        }
        let mut last = self.last_input.borrow_mut();
        if last.strip_prefix(prefix) != Some(task.stdin_bytes.as_slice()) {
            *last = Arc::new([prefix, task.stdin_bytes.as_slice()].concat());
        }
        Arc::clone(&last)
    }

    /// Converts the outcome of an ssh process to a result record.
    pub(crate) fn build_result(
        &self,
        host_index: usize,
        host: &HostEntry,
        outcome: ProcessOutcome,
    ) -> SshResult {
        let log = fs::read_to_string(self.log_path(host_index)).unwrap_or_default();
        let rc = match outcome.exit {
            Some(ProcessExit::Code(code)) => Some(code),
            _ => None,
        };
        let error = if outcome.write_error.is_some() {
            Some(SshError::Output)
        } else {
            match outcome.exit {
                None => Some(SshError::Skipped),
                Some(ProcessExit::TimedOut) => Some(SshError::Timeout),
                Some(ProcessExit::Signal(_)) => Some(SshError::Ssh),
                Some(ProcessExit::Code(255)) if classify::is_connection_dropped(&outcome.stderr) => {
                    Some(SshError::Dropped)
                }
                Some(ProcessExit::Code(255)) => {
                    Some(classify::parse_failure(&log).unwrap_or(SshError::HostFailed))
                }
                Some(ProcessExit::Code(0)) => None,
                Some(ProcessExit::Code(_)) => Some(SshError::HostFailed),
            }
        };

        let has_run = error.is_none_or(|error| !classify::is_connect_failure(error));
        // If ssh logged an error, status 255 is ssh's and not the command's.
        let rc = if matches!(error, None | Some(SshError::HostFailed)) { rc } else { None };
        let truncated = outcome.stdout.omitted_bytes + outcome.stderr.omitted_bytes > 0;
        let (stdout, stdout_base64) = text_or_base64(outcome.stdout);
        let includes_output = has_run && self.connection.output_dir.is_none();

        SshResult {
            host: host.name.clone(),
            error,
            rc,
            // A shell reports the end by signal N as status 128 + N.
            signal: rc.filter(|rc| (129..=192).contains(rc)).map(|rc| rc - 128),
            timed_out: error == Some(SshError::Timeout),
            unreachable: !has_run,
            elapsed_ms: u64::try_from(outcome.elapsed.as_millis()).unwrap_or(u64::MAX),
            tries: 1,
            changed: None,
            stdout: if includes_output { stdout } else { None },
            stdout_base64: if includes_output { stdout_base64 } else { None },
            stderr: if includes_output {
                Some(String::from_utf8_lossy(&outcome.stderr.into_bytes()).into_owned())
            } else {
                None
            },
            truncated,
            reason: summarize_log(&log, error)
                .or_else(|| outcome.write_error.map(|failure| failure.to_string())),
            cluster: Some(host.cluster.clone()),
        }
    }

    fn log_path(&self, host_index: usize) -> PathBuf {
        self.log_dir.join(host_index.to_string())
    }
}

/// Returns the output as `(text, None)` if it is UTF-8, otherwise as `(None, base64)`.
fn text_or_base64(captured: CapturedOutput) -> (Option<String>, Option<String>) {
    match String::from_utf8(captured.into_bytes()) {
        Ok(text) => (Some(text), None),
        Err(binary) => (None, Some(BASE64.encode(binary.as_bytes()))),
    }
}

/// Condenses ssh's log to one line; `None` if the session itself did not fail.
fn summarize_log(log: &str, error: Option<SshError>) -> Option<String> {
    let lines = log.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('@'));
    // Of ssh's long host key warning, keep only the lines that name the key and the conflicting entry.
    let host_key_patterns = ["Offending", "key is known", "verification failed"];
    let lines: Vec<_> = lines
        .filter(|line| {
            error != Some(SshError::HostKey) || host_key_patterns.iter().any(|pattern| line.contains(pattern))
        })
        .collect();
    let is_relevant = !lines.is_empty() && !matches!(error, None | Some(SshError::HostFailed));
    if is_relevant { Some(lines.join("; ")) } else { None }
}

/// Builds the result record of a host that was never tried.
pub(crate) fn skipped_result(host: &HostEntry) -> SshResult {
    SshResult {
        host: host.name.clone(),
        error: Some(SshError::Skipped),
        rc: None,
        signal: None,
        timed_out: false,
        unreachable: false,
        elapsed_ms: 0,
        tries: 0,
        changed: None,
        stdout: None,
        stdout_base64: None,
        stderr: None,
        truncated: false,
        reason: None,
        cluster: Some(host.cluster.clone()),
    }
}
