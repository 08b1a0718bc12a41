//! Records of the results of SSH commands.

use serde::{Deserialize, Serialize};

/// The result of a command, script or copy on one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "ssh-result")]
pub struct SshResult {
    /// The name of the host that the command, script or copy was run on.
    pub host: String,
    /// The reason for failure; null on success.
    pub error: Option<SshError>,
    /// The command's exit status in the remote shell; null if the command did not exit on its own.
    pub rc: Option<i32>,
    /// The signal that ended the command, inferred from the shell's status 128 + N; null if there was none.
    pub signal: Option<i32>,
    /// Whether the timeout expired.
    pub timed_out: bool,
    /// Whether no session was established, so that the command never ran.
    pub unreachable: bool,
    /// Total duration of all attempts, in milliseconds.
    pub elapsed_ms: u64,
    /// Number of attempts; 0 if the host was skipped.
    pub tries: u32,
    /// Whether `copy` wrote anything on the host; null for commands, or if unknown.
    pub changed: Option<bool>,
    /// The command's stdout; null if it is not UTF-8, was written elsewhere, or the command never ran.
    pub stdout: Option<String>,
    /// The command's stdout in base64 if it is not UTF-8; otherwise null.
    pub stdout_base64: Option<String>,
    /// The command's stderr, with invalid UTF-8 replaced; null if the command never ran.
    pub stderr: Option<String>,
    /// Whether the middle of the output was omitted.
    pub truncated: bool,
    /// The error message of ssh itself; null if there was none.
    pub reason: Option<String>,
    /// The host's cluster; missing in the results of early releases.
    #[serde(default)]
    pub cluster: Option<String>,
}

/// The reason why a host failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum SshError {
    /// The connection was refused.
    Refused,
    /// The host does not respond, has no route, or its name does not resolve.
    Unreachable,
    /// The host key is unknown or has changed.
    HostKey,
    /// Authentication failed.
    Auth,
    /// The host closed the connection before the session started.
    HungUp,
    /// The connection was lost during the session, so the command's effect is unknown.
    Dropped,
    /// The timeout expired and ssh was terminated. The command may still be running.
    Timeout,
    /// The command failed; `rc` has its exit status.
    HostFailed,
    /// The command's output could not be saved in full as requested.
    Output,
    /// ssh could not be started, or failed in an unrecognized way.
    Ssh,
    /// The host was not tried, because too many hosts had failed or the run was stopped.
    Skipped,
}
