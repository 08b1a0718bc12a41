//! Runs kubeadm. The configuration goes through a pipe, so no secret appears in an argument or an error.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use fault::{Fault, FaultKind};
use process::{OutputSink, ProcessExit, ProcessOutcome, ProcessSet, ProcessSpec, StopSignal};
use serde_json::Value;

use crate::NodeRoot;

/// Maximum output captured from each of stdout and stderr.
const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// Time that kubeadm has to exit after it is signalled.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(8);
/// Maximum number of kubeadm's error lines included in a failure.
const MAX_ERROR_LINES: usize = 12;
/// The part of a preflight check's name that stands for /etc/kubernetes.
const ETC_KUBERNETES_CHECK: &str = "Available--etc-kubernetes";
/// Prefix of the lines that report failed preflight checks.
const PREFLIGHT_ERROR_PREFIX: &str = "[ERROR ";
/// Start of the last line that kubeadm prints after an error that it handled.
const STACK_TRACE_HINT: &str = "To see the stack trace";
/// Prefix of errors from kubeadm's phases (app/cmd/phases/workflow/runner.go).
const PHASE_ERROR_PREFIX: &str = "error execution ";
const IGNORE_PREFLIGHT_FLAG: &str = "--ignore-preflight-errors=";

/// A kubeadm command line with its configuration and timeout.
#[derive(Clone)]
pub struct Invocation {
    /// Path of the kubeadm executable.
    pub program: PathBuf,
    /// Command-line arguments. They name /dev/stdin as the configuration file.
    pub args: Vec<String>,
    /// Configuration written to kubeadm's stdin, including its secrets.
    pub config: String,
    /// Strings to redact from error messages.
    pub secrets: Vec<String>,
    /// Time after which kubeadm is terminated.
    pub timeout: Duration,
}

/// The reason why a kubeadm run failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// kubeadm could not be started.
    #[error(transparent)]
    Spawn(#[from] process::Error),
    /// kubeadm's preflight checks failed. Holds one message for each failed check.
    #[error("{}", .0.join("; "))]
    Preflight(Vec<String>),
    /// kubeadm rejected its configuration or arguments.
    #[error("{}", .0.join("; "))]
    InvalidConfig(Vec<String>),
    /// kubeadm failed in another way, or was interrupted.
    #[error("{}", .0.join("; "))]
    Failed(Vec<String>),
    /// kubeadm exceeded its timeout and was terminated.
    #[error("not finished after {} s; its last output: {last_line}", timeout.as_secs())]
    TimedOut {
        /// The timeout that was exceeded.
        timeout: Duration,
        /// The last relevant line of kubeadm's output.
        last_line: String,
    },
}

impl RunError {
    /// Returns the lower-case error code used in records.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Spawn(_) => "not-started",
            Self::Preflight(_) => "preflight",
            Self::InvalidConfig(_) => "document",
            Self::Failed(_) => "failed",
            Self::TimedOut { .. } => "timeout",
        }
    }

    /// Returns whether the node is unchanged. kubeadm validates its configuration and runs its preflight
    /// checks before it changes anything.
    pub fn has_changed_nothing(&self) -> bool {
        matches!(self, Self::Spawn(_) | Self::Preflight(_) | Self::InvalidConfig(_))
    }
}

impl Fault for RunError {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Spawn(error) => error.kind(),
            Self::Preflight(_) | Self::InvalidConfig(_) => FaultKind::Invalid,
            Self::Failed(_) | Self::TimedOut { .. } => FaultKind::Unavailable,
        }
    }
}

impl Invocation {
    /// Returns the `--ignore-preflight-errors` flag that skips the checks which the leftovers of a killed run
    /// would fail. Returns `None` if `args` already ignore `all`, because kubeadm rejects that together with
    /// named checks.
    pub fn ignore_leftovers_flag(api_port: u16, args: &[String]) -> Option<String> {
        let files = ["bootstrap-kubelet.conf", "kubelet.conf", "pki-ca.crt"].map(str::to_owned);
        let manifests = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"]
            .map(|name| format!("manifests-{name}.yaml"));
        let files =
            files.into_iter().chain(manifests).map(|name| format!("File{ETC_KUBERNETES_CHECK}-{name}"));
        let directories =
            [format!("Dir{ETC_KUBERNETES_CHECK}-manifests"), "DirAvailable--var-lib-etcd".into()];
        // The ports of the API server, the kubelet, the controller manager, the scheduler, and etcd's two.
        let ports = [api_port, 10250, 10257, 10259, 2379, 2380].map(|port| format!("Port-{port}"));
        let checks = files.chain(directories).chain(ports).collect::<Vec<_>>().join(",");
        ignore_flag(&checks, args)
    }

    /// Returns the `--ignore-preflight-errors` flag that lets a worker join although it has the cluster's CA
    /// already; `None` as for [`Self::ignore_leftovers_flag`].
    pub fn ignore_ca_file_flag(args: &[String]) -> Option<String> {
        ignore_flag(&format!("File{ETC_KUBERNETES_CHECK}-pki-ca.crt"), args)
    }

    /// Returns the `--ignore-preflight-errors` flag for a data directory of etcd that is an empty file system of its
    /// own. kubeadm demands a directory without any entry.
    pub fn ignore_lost_and_found_flag(
        node: &NodeRoot,
        documents: &[Value],
        args: &[String],
    ) -> Option<String> {
        let directory = documents.iter().find_map(|document| document["etcd"]["local"]["dataDir"].as_str());
        let directory = directory.unwrap_or("/var/lib/etcd");
        if node.list_directory(directory).ok()? != ["lost+found"] {
            return None;
        }
        ignore_flag(&format!("DirAvailable-{}", directory.replace('/', "-")), args)
    }

    /// Returns the command line, for display.
    pub fn command_line(&self) -> String {
        std::iter::once("kubeadm").chain(self.args.iter().map(String::as_str)).collect::<Vec<_>>().join(" ")
    }

    /// Runs kubeadm to completion and returns its stdout. A termination signal is forwarded, so that kubeadm
    /// does not keep running after the caller has exited.
    ///
    /// # Errors
    /// Returns the reason for the failure, with secrets redacted.
    pub fn run(&self) -> Result<String, RunError> {
        self.run_with_env(&[]).map(|(stdout, _)| stdout)
    }

    /// Like [`Self::run`], with more environment variables. Returns stdout and stderr.
    ///
    /// # Errors
    /// Returns the reason for the failure, with secrets redacted.
    pub fn run_with_env(&self, variables: &[(String, String)]) -> Result<(String, String), RunError> {
        let program = self.program.display().to_string();
        let stop = StopSignal::on_signals().map_err(|source| process::Error { program, source })?;
        let mut command = Command::new(&self.program);
        command.args(&self.args).envs(variables.iter().cloned());

        let mut processes = ProcessSet::default();
        processes.start(
            (),
            ProcessSpec {
                command,
                input: Arc::new(self.config.clone().into_bytes()),
                timeout: self.timeout,
                stdout: OutputSink::Capture(MAX_OUTPUT_BYTES),
                stderr: OutputSink::Capture(MAX_OUTPUT_BYTES),
            },
            &stop,
        )?;

        let finished_process = processes.wait(&stop, None).pop();
        let Some(((), ProcessOutcome { exit: Some(process_exit), stdout, stderr, .. })) = finished_process
        else {
            processes.terminate_all(SHUTDOWN_GRACE_PERIOD);
            return Err(RunError::Failed(vec!["interrupted".into()]));
        };

        let stdout = stdout.into_bytes();
        let stderr = stderr.into_bytes();
        if process_exit.success() {
            return Ok((String::from_utf8_lossy(&stdout).into_owned(), self.redact(&stderr)));
        }
        Err(self.classify_failure(process_exit, &stdout, &stderr))
    }

    /// Classifies a failed run. kubeadm exits with 1 for every error (app/util/errors); older versions used 2
    /// for preflight checks and 3 for invalid configuration. So preflight errors are recognized by their
    /// text, and invalid configuration by an error that precedes every phase.
    fn classify_failure(&self, exit: ProcessExit, stdout: &[u8], stderr: &[u8]) -> RunError {
        let output = format!("{}\n{}", self.redact(stdout), self.redact(stderr));
        let lines = error_lines(&output);
        let has_preflight_errors = output.lines().any(|line| line.trim().starts_with(PREFLIGHT_ERROR_PREFIX));
        let has_phases = matches!(self.args.first().map(String::as_str), Some("init" | "join"));
        let failed_before_phases =
            has_phases && output.contains(STACK_TRACE_HINT) && !output.contains(PHASE_ERROR_PREFIX);

        match exit {
            ProcessExit::TimedOut => RunError::TimedOut {
                timeout: self.timeout,
                last_line: lines.last().cloned().unwrap_or_default(),
            },
            ProcessExit::Code(code) if has_preflight_errors || code == 2 => RunError::Preflight(lines),
            ProcessExit::Code(code) if failed_before_phases || code == 3 => RunError::InvalidConfig(lines),
            ProcessExit::Code(_) => RunError::Failed(lines),
            ProcessExit::Signal(signal) => RunError::Failed(vec![format!("ended by signal {signal}")]),
        }
    }

    fn redact(&self, text: &[u8]) -> String {
        let text = String::from_utf8_lossy(text).into_owned();
        self.secrets.iter().fold(text, |text, secret| text.replace(secret.as_str(), "****"))
    }
}

/// Removes `--skip-phases` from kubeadm's arguments, and returns the phases that it names.
pub fn take_skipped_phases(args: &mut Vec<String>) -> Vec<String> {
    let mut phases = Vec::new();
    let mut rest = std::mem::take(args).into_iter();
    while let Some(arg) = rest.next() {
        match arg.strip_prefix("--skip-phases=").map(str::to_owned) {
            Some(list) => phases.push(list),
            None if arg == "--skip-phases" => phases.extend(rest.next()),
            None => args.push(arg),
        }
    }
    phases.iter().flat_map(|list| list.split_terminator(',')).map(str::to_owned).collect()
}

fn ignore_flag(checks: &str, args: &[String]) -> Option<String> {
    let lists = args.iter().filter_map(|arg| arg.strip_prefix(IGNORE_PREFLIGHT_FLAG));
    let ignores_all = lists.flat_map(|list| list.split(',')).any(|check| check == "all");
    if ignores_all { None } else { Some(format!("{IGNORE_PREFLIGHT_FLAG}{checks}")) }
}

/// Extracts the error messages from kubeadm's output: failed preflight checks if there are any, else the
/// lines from the last `error` on, else the last line.
fn error_lines(output: &str) -> Vec<String> {
    let lines =
        output.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(STACK_TRACE_HINT));
    let lines: Vec<_> = lines.collect();
    let checks: Vec<_> = lines.iter().filter_map(|line| line.strip_prefix(PREFLIGHT_ERROR_PREFIX)).collect();
    if !checks.is_empty() {
        return checks.into_iter().take(MAX_ERROR_LINES).map(|line| line.replacen("]:", ":", 1)).collect();
    }

    let start =
        lines.iter().rposition(|line| line.starts_with("error")).unwrap_or(lines.len().saturating_sub(1));
    let messages: Vec<_> =
        lines[start..].iter().take(MAX_ERROR_LINES).map(|line| (*line).to_owned()).collect();
    if messages.is_empty() { vec!["no output".into()] } else { messages }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fake_kubeadm(script: &str) -> (tempfile::TempDir, Invocation) {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("kubeadm");

        // Another process writes the script. A descriptor of this one would be inherited by the forks of other
        // tests, and a file that is open for writing cannot be executed (ETXTBSY).
        let write_script = r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#;
        assert!(
            Command::new("sh")
                .args(["-c", write_script])
                .arg(&program)
                .arg(script)
                .status()
                .unwrap()
                .success()
        );

        let invocation = Invocation {
            program,
            args: vec!["init".into(), "--config".into(), "/dev/stdin".into()],
            config: "token: abcdef.0123456789abcdef\n".into(),
            secrets: vec!["0123456789abcdef".into()],
            timeout: Duration::from_secs(5),
        };
        (dir, invocation)
    }

    #[test]
    fn passes_the_config_through_stdin() {
        let (_dir, invocation) = fake_kubeadm("cat \"$3\"");
        assert_eq!(invocation.run().unwrap(), invocation.config);
        assert_eq!(invocation.command_line(), "kubeadm init --config /dev/stdin");
    }

    #[test]
    fn omits_the_ignore_flag_when_all_checks_are_ignored() {
        let args = |text: &str| [text.to_owned()];
        assert!(
            Invocation::ignore_leftovers_flag(6443, &args("--ignore-preflight-errors=Swap,all")).is_none()
        );
        let flag = Invocation::ignore_leftovers_flag(8443, &args("--ignore-preflight-errors=Swap")).unwrap();
        assert!(flag.starts_with("--ignore-preflight-errors=File") && flag.contains(",Port-8443,"), "{flag}");
    }

    #[test]
    fn accepts_a_disk_for_etcd_only_while_it_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeRoot::new(dir.path());
        let documents = [serde_json::json!({"etcd": {"local": {"dataDir": "/srv/etcd"}}})];
        let flag = || Invocation::ignore_lost_and_found_flag(&node, &documents, &[]);
        assert_eq!(flag(), None);
        std::fs::create_dir_all(node.path("/srv/etcd/lost+found")).unwrap();
        assert_eq!(flag().unwrap(), "--ignore-preflight-errors=DirAvailable--srv-etcd");
        std::fs::create_dir(node.path("/srv/etcd/member")).unwrap();
        assert_eq!(flag(), None);
    }

    #[test]
    fn takes_skipped_phases_in_both_forms() {
        let mut args = ["--skip-phases", "a,b", "-v=2", "--skip-phases=c"].map(str::to_owned).to_vec();
        assert_eq!(take_skipped_phases(&mut args), ["a", "b", "c"]);
        assert_eq!(args, ["-v=2"]);
    }

    #[test]
    fn reports_each_failed_preflight_check() {
        let (_dir, invocation) = fake_kubeadm(
            "cat >/dev/null; printf 'error: error execution phase preflight: [preflight] Some fatal errors occurred:\\n\\t[ERROR Port-6443]: Port 6443 is in use\\n\\t[ERROR Swap]: swap is on\\n[preflight] If you know what you are doing\\n' >&2; exit 1",
        );
        let RunError::Preflight(messages) = invocation.run().unwrap_err() else {
            panic!("expected a preflight failure")
        };
        assert_eq!(messages, ["Port-6443: Port 6443 is in use", "Swap: swap is on"]);
    }

    #[test]
    fn distinguishes_invalid_input_from_a_failed_phase() {
        let fail_with = |message: &str| {
            let (_dir, invocation) = fake_kubeadm(&format!(
                "cat >/dev/null; printf 'error: {message}\\nTo see the stack trace of this error execute with --v=5 or higher\\n' >&2; exit 1"
            ));
            invocation.run().unwrap_err()
        };
        let config_error = fail_with("unknown flag: --skip-phase");
        assert_eq!((config_error.code(), config_error.kind()), ("document", FaultKind::Invalid));

        assert!(
            config_error.has_changed_nothing()
                && config_error.to_string() == "error: unknown flag: --skip-phase"
        );
        let phase_error = fail_with("error execution phase wait-control-plane: context deadline exceeded");
        assert_eq!((phase_error.code(), phase_error.kind()), ("failed", FaultKind::Unavailable));
    }

    #[test]
    fn redacts_secrets_from_errors() {
        let (_dir, invocation) = fake_kubeadm("echo \"error: bad token $(cat \"$3\")\" >&2; exit 1");
        let message = invocation.run().unwrap_err().to_string();
        assert!(message.contains("abcdef.****") && !message.contains("0123456789abcdef"), "{message}");
    }

    #[test]
    fn terminates_kubeadm_at_the_timeout() {
        let (_dir, mut invocation) = fake_kubeadm("echo '[kubelet-check] Waiting'; exec sleep 60");
        invocation.timeout = Duration::from_millis(300);
        let error = invocation.run().unwrap_err();
        assert_eq!(error.code(), "timeout");
        assert!(error.to_string().contains("[kubelet-check] Waiting"), "{error}");
    }
}
