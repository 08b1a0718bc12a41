//! Runs the checks, and holds their output.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::thread;
use std::time::Duration;

use cli::{Context, Result};
use cluster_records::ProbeResult;
use platform::{BmcKind, Platform};
use process::{ProcessExit, RunOptions, RunOutput};
use serde::Serialize;
use serde::de::DeserializeOwned;
use values::quoting::shell_word;

use super::facts::Unit;
use super::host::{Caller, Prober, Settings};
use super::line::{Line, is_scrape};
use super::{StatusArgs, output};
use crate::catalog;
use crate::remote::HostResult;

const SCRIPT: &str = include_str!("../../templates/probe.sh");
/// The time that is kept for ending the checks and printing.
const CLOSING_TIME: Duration = Duration::from_millis(300);
/// The number of control planes that check the whole cluster, so that any one may be down.
const OBSERVER_COUNT: usize = 2;
pub(super) const MAX_OUTPUT_BYTES: usize = 64 << 20;
pub(super) const MACHINE_LIMITS: &str = "version: 1\nlimits:\n- from: machine\n";
/// The age of the oldest heartbeat, reading or accepted value that counts as current.
pub(super) const MAX_AGE: Duration = Duration::from_mins(5);

/// The directory in which the timer keeps recent counters.
pub(super) const RATES_DIR: &str = "/run/bareplane-monitor";

/// The output of one check.
#[derive(Clone, Debug, Default)]
pub(super) struct Probe {
    /// Standard output and standard error.
    pub(super) lines: Vec<Line>,
    /// The exit status; `None` if it had not ended by the deadline.
    pub(super) status: Option<i32>,
    /// The reason why the output is not the complete result, although the check has ended.
    pub(super) defect: Option<String>,
}

impl From<RunOutput> for Probe {
    fn from(output: RunOutput) -> Self {
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        Self {
            lines: stdout.lines().chain(stderr.lines()).map(Line::parse).collect(),
            status: if let ProcessExit::Code(status) = output.exit { Some(status) } else { None },
            defect: if output.is_truncated { Some("too much output".to_owned()) } else { None },
        }
    }
}

impl From<ProbeResult> for Probe {
    fn from(result: ProbeResult) -> Self {
        let mut lines: Vec<_> = result.records.into_iter().map(Line::Record).collect();
        lines.extend(result.messages.iter().map(|message| Line::parse(message)));
        Self { lines, status: result.status, defect: None }
    }
}

impl Probe {
    pub(super) fn passed(lines: Vec<Line>) -> Self {
        Self { lines, status: Some(0), defect: None }
    }

    pub(super) fn of_records(records: impl IntoIterator<Item = impl Serialize>) -> Self {
        Self::passed(records.into_iter().map(|record| Line::Record(serde_json::json!(record))).collect())
    }

    pub(super) fn failed(message: String) -> Self {
        Self { lines: vec![Line::Text(message)], status: Some(2), defect: None }
    }

    /// Takes status 1 of a program of the system for an error, and not for a verdict.
    pub(super) fn as_failure(&self) -> Self {
        Self { status: self.status.map(|status| status.max(2)), ..self.clone() }
    }

    /// Returns the output of the check with this name, and notes its defect.
    pub(super) fn validated(self, name: &str) -> Self {
        let defect = if self.status.is_some() { output::defect(name, &self) } else { None };
        Self { defect: self.defect.or(defect), ..self }
    }

    /// Returns the records of one type. One that cannot be read is a `defect`.
    pub(super) fn records<T: DeserializeOwned>(&self, kind: &str) -> Vec<T> {
        self.lines.iter().filter_map(|line| line.record_of(kind)).collect()
    }

    /// Returns the lines that are neither records nor hints.
    pub(super) fn text_lines(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.lines.iter().filter_map(Line::as_text)
    }

    pub(super) fn last_message(&self) -> Option<&str> {
        self.text_lines().next_back()
    }

    /// Whether the check came to a result, good or bad.
    pub(super) fn has_result(&self) -> bool {
        matches!(self.status, Some(0 | 1))
    }

    /// Whether the check ended without an error, and all its output can be read.
    pub(super) fn is_complete(&self) -> bool {
        self.has_result() && self.defect.is_none()
    }

    /// Whether the host lacks the command.
    pub(super) fn is_not_installed(&self) -> bool {
        self.status == Some(127)
    }

    /// Returns why the check has no result, or no complete one.
    pub(super) fn shortfall(&self) -> Option<String> {
        if self.has_result() { self.defect.clone() } else { Some(self.problem()) }
    }

    /// Returns why the check has no result.
    pub(super) fn problem(&self) -> String {
        let Some(status) = self.status else { return "no result within the time limit".to_owned() };
        match self.last_message() {
            Some(message) => message.to_owned(),
            None => format!("the check ended with status {status}"),
        }
    }

    pub(super) fn unit(&self, id: &str) -> Option<Unit> {
        self.records::<Unit>("unit").into_iter().find(|unit| unit.id == id)
    }
}

/// The reason why a host ran no check.
#[derive(Clone, Debug)]
pub(super) enum HostFailure {
    NoCommands,
    NotRoot,
    Timeout,
    /// The login has failed, for the reason that ssh gives.
    Ssh(String),
    NoBash,
}

impl HostFailure {
    /// Returns `None` if the host has run its checks.
    fn find(result: &HostResult, probes: &BTreeMap<String, Probe>) -> Option<Self> {
        // The script reports the login first, and the commands only if they are missing.
        let Some(login) = probes.get("login") else {
            if result.error.as_deref() == Some("timeout") {
                return Some(Self::Timeout);
            }
            return Some(result.failure().map_or(Self::NoBash, Self::Ssh));
        };

        if probes.contains_key("commands") {
            return Some(Self::NoCommands);
        }
        if login.status != Some(0) {
            return Some(Self::NotRoot);
        }
        None
    }

    /// Whether it is about the network, so that no other login would work either.
    pub(super) fn is_silence(&self) -> bool {
        match self {
            Self::Timeout => true,
            Self::Ssh(reason) => {
                let reason = reason.to_lowercase();
                ["timed out", "time limit", "no route", "unreachable"]
                    .iter()
                    .any(|words| reason.contains(words))
            }
            Self::NoCommands | Self::NotRoot | Self::NoBash => false,
        }
    }
}

impl fmt::Display for HostFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoCommands => "Bareplane's commands are missing, or of an earlier release",
            Self::NotRoot => "the login is not root; add --become",
            Self::Timeout => "no response within the time limit",
            Self::Ssh(reason) => reason,
            Self::NoBash => "it does not run bash",
        })
    }
}

/// The checks of one host.
#[derive(Clone, Debug, Default)]
pub(super) struct HostProbes {
    pub(super) failure: Option<HostFailure>,
    probes: BTreeMap<String, Probe>,
}

impl From<&HostResult> for HostProbes {
    fn from(result: &HostResult) -> Self {
        let mut probes = BTreeMap::new();
        for line in result.stdout.as_deref().unwrap_or_default().lines() {
            // A record that cannot be read leaves its check without a result.
            let Ok(record) = serde_json::from_str::<ProbeResult>(line) else { continue };
            let name = record.check.clone();
            let probe = Probe::from(record).validated(&name);
            probes.insert(name, probe);
        }

        Self { failure: HostFailure::find(result, &probes), probes }
    }
}

/// The output of all checks.
#[derive(Debug, Default)]
pub(super) struct Probes {
    pub(super) hosts: BTreeMap<String, HostProbes>,
    /// The checks on this machine, with the name of their area.
    pub(super) local: Vec<(&'static str, Probe)>,
}

static MISSING: Probe = Probe { lines: Vec::new(), status: None, defect: None };

impl Probes {
    pub(super) fn run(args: &StatusArgs, platform: &Platform, timeout: Duration) -> Result<Self> {
        let limit = timeout.saturating_sub(CLOSING_TIME).max(timeout / 2);
        let settings =
            Settings::new(platform, Caller::Status, args.remote.commands_dir(), [limit, limit * 2 / 3])?;
        let script = format!(
            "#!/bin/bash\nCOMMANDS={} SETTINGS={}\n{SCRIPT}",
            shell_word(&settings.commands),
            shell_word(&serde_json::json!(settings).to_string())
        );

        let commands = local_commands(args, platform, limit * 4 / 5);
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for (area, argv) in commands {
                threads.push(scope.spawn(move || (area, run_local(area, argv, limit))));
            }

            let results = args.remote.run_script(platform, &script, &["{name}"], limit)?;
            let hosts = results.iter().map(|result| (result.host.clone(), result.into())).collect();

            let mut local = Vec::new();
            for thread in threads {
                local.push(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            Ok(Self { hosts, local })
        })
    }

    /// Runs the checks of this host alone.
    pub(super) fn run_here(prober: &Prober) -> Self {
        let probes = prober.run().map(|(name, probe)| (name.to_owned(), probe.validated(name))).collect();
        Self {
            hosts: [(prober.host.clone(), HostProbes { failure: None, probes })].into(),
            local: Vec::new(),
        }
    }

    /// Returns a check of a host; an unfinished one if it printed nothing.
    pub(super) fn get(&self, host: &str, name: &str) -> &Probe {
        self.hosts.get(host).and_then(|host| host.probes.get(name)).unwrap_or(&MISSING)
    }

    pub(super) fn is_reached(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|host| host.failure.is_none())
    }

    pub(super) fn local<'a>(&'a self, area: &'a str) -> impl Iterator<Item = &'a Probe> {
        self.local.iter().filter(move |(own_area, _)| *own_area == area).map(|(_, probe)| probe)
    }
}

/// Returns the names of the control planes that check the whole cluster.
pub(super) fn observers(platform: &Platform) -> Vec<&str> {
    platform.control_planes().take(OBSERVER_COUNT).map(|host| host.name.as_str()).collect()
}

/// Whether `status` reads the BMCs itself, since no host polls them.
pub(super) fn reads_bmcs(platform: &Platform) -> bool {
    let mut bmcs = platform.hosts.iter().filter_map(|host| host.bmc.as_ref());
    platform.monitoring.is_none()
        && bmcs.any(|bmc| bmc.password.is_some() || platform.logins.contains_key("bmc"))
}

pub(super) fn local_commands(
    args: &StatusArgs,
    platform: &Platform,
    timeout: Duration,
) -> Vec<(&'static str, Vec<OsString>)> {
    let command = |words: &[&str]| -> Vec<OsString> {
        let common = [
            "--timeout".into(),
            format!("{}ms", timeout.as_millis()).into(),
            "--platform".into(),
            args.remote.path().into(),
        ];
        words.iter().map(Into::into).chain(common).collect()
    };

    let mut commands = Vec::new();
    if platform.logging.is_some() {
        let index = platform.log_stream("journal");
        let since = format!("{}s", MAX_AGE.as_secs());
        let query = "process.name:\"bareplane-heartbeat\"";
        commands.push((
            "logs",
            command(&[
                "es-query", "--index", &index, "--since", &since, "--limit", "100000", "--tries", "1", query,
            ]),
        ));
    }

    if platform.monitoring.is_some() {
        commands.push(("monitoring", command(&["zbx-sync", "notify", "check", "--tries", "1"])));
    }
    for pipeline in &args.pipeline {
        commands.push((
            "kafka",
            [command(&["kafka-lag", "--for", "0s"]), vec!["--pipeline".into(), pipeline.into()]].concat(),
        ));
    }

    if args.pipeline.is_empty() && !platform.endpoints.kafka.is_empty() {
        commands.push(("kafka", command(&["kafka-lag", "--all"])));
    }
    for (kind, name) in [(BmcKind::Redfish, "redfish-metrics"), (BmcKind::Ipmi, "ipmi-metrics")] {
        if reads_bmcs(platform)
            && platform.hosts.iter().any(|host| host.bmc.as_ref().is_some_and(|bmc| bmc.kind == kind))
        {
            commands.push(("hardware", command(&[name])));
        }
    }

    commands
}

fn run_local(area: &str, argv: Vec<OsString>, timeout: Duration) -> Probe {
    let output = match run_command(argv, Vec::new(), timeout) {
        Ok(output) => output,
        Err(error) => return not_run(&error).validated(area),
    };
    let metrics = if area == "hardware" { without_scrapes(&output.stdout) } else { String::new() };

    let mut probe = Probe::from(output);
    if probe.status.is_some() && !metrics.is_empty() {
        let verdict = judge_readings(&metrics).validated("limits");
        probe.defect = probe.defect.or(verdict.shortfall());
        probe.lines.extend(verdict.lines);
    }
    probe.validated(area)
}

/// Returns a collector's records as input for thresh. The status reports failed scrapes itself.
fn without_scrapes(stdout: &[u8]) -> String {
    let text = String::from_utf8_lossy(stdout);
    let readings = text.lines().filter(|line| line.starts_with('{') && !is_scrape(line));
    readings.map(|line| format!("{line}\n")).collect()
}

/// Checks metrics against the limits that their machines report.
fn judge_readings(metrics: &str) -> Probe {
    let limits = match write_limits() {
        Ok(limits) => limits,
        Err(error) => return Probe::failed(format!("writing a temporary file: {error}")),
    };

    let argv = vec!["thresh".into(), "-q".into(), "--findings-only".into(), limits.path().into()];
    match run_command(argv, metrics.into(), CLOSING_TIME * 10) {
        Ok(output) => output.into(),
        Err(error) => not_run(&error),
    }
}

fn write_limits() -> std::io::Result<tempfile::NamedTempFile> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, MACHINE_LIMITS)?;
    Ok(file)
}

fn run_command(mut argv: Vec<OsString>, input: Vec<u8>, timeout: Duration) -> Result<RunOutput> {
    let name = argv.remove(0);
    let mut command = catalog::command(&name.to_string_lossy())?;
    let options =
        RunOptions { input, max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(timeout) };
    process::run(command.args(argv), &options).context("running a check")
}

/// Returns the output of a check that could not be started.
fn not_run(error: &cli::Error) -> Probe {
    let hint = error.hint_text().map_or_default(|hint| format!("; {hint}"));
    Probe::failed(format!("{error}{hint}"))
}
