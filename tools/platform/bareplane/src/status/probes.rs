//! Runs the checks, and holds their output.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;
use std::thread;
use std::time::Duration;

use cli::{Context, Result};
use platform::{BmcKind, Host, Platform, Role};
use process::{ProcessExit, RunOptions};
use quoting::shell_word;
use serde::de::DeserializeOwned;

use super::{StatusArgs, output};
use crate::catalog;
use crate::remote::{HostResult, shell_line};

pub(super) const SCRIPT: &str = include_str!("../../templates/probes.sh");
/// The time that is kept for ending the checks and printing.
const CLOSING_TIME: Duration = Duration::from_millis(300);
/// The number of control planes that check the whole cluster, so that any one may be down.
const OBSERVER_COUNT: usize = 2;
const MAX_OUTPUT_BYTES: usize = 64 << 20;
const MACHINE_LIMITS: &str = "version: 1\nlimits:\n- from: machine\n";
/// The age of the oldest heartbeat, reading or accepted value that counts as current.
pub(super) const MAX_AGE: Duration = Duration::from_mins(5);

/// The directory in which the timer keeps recent counters.
pub(super) const RATES_DIR: &str = "/run/bareplane-monitor";

/// The caller of the hosts' script.
#[derive(Clone, Copy)]
pub(super) enum Mode<'a> {
    Status,
    /// The timer of a host, which may be the one that reports for the cluster.
    Timer {
        host: &'a Host,
        is_reporter: bool,
    },
}

/// The output of one check.
#[derive(Clone, Debug, Default)]
pub(super) struct Probe {
    /// Standard output and standard error.
    pub(super) lines: Vec<String>,
    /// The exit status; `None` if it had not ended by the deadline.
    pub(super) status: Option<i32>,
    /// The reason why the output is not the complete result, although the check has ended.
    pub(super) defect: Option<String>,
}

impl Probe {
    /// Returns the output of the check with this name, and notes its defect.
    pub(super) fn validated(self, name: &str) -> Self {
        let defect = if self.status.is_some() { output::defect(name, &self) } else { None };
        Self { defect: self.defect.or(defect), ..self }
    }

    /// Returns the records of one type. One that cannot be read is a `defect`.
    pub(super) fn records<T: DeserializeOwned>(&self, kind: &str) -> Vec<T> {
        let prefix = format!("{{\"record\":\"{kind}\"");
        self.lines
            .iter()
            .filter(|line| line.starts_with(&prefix))
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    /// Whether the check came to a result, good or bad.
    pub(super) fn has_result(&self) -> bool {
        matches!(self.status, Some(0 | 1))
    }

    /// Whether the check ended without an error, and all its output can be read.
    pub(super) fn is_complete(&self) -> bool {
        self.has_result() && self.defect.is_none()
    }

    /// Whether the host lacks the command, or has one of a release without this check.
    pub(super) fn is_unsupported(&self) -> bool {
        self.status == Some(127) || self.status == Some(2) && self.problem().contains("reading arguments")
    }

    /// Returns why the check has no result, or no complete one.
    pub(super) fn shortfall(&self) -> Option<String> {
        if self.has_result() { self.defect.clone() } else { Some(self.problem()) }
    }

    /// Returns why the check has no result.
    pub(super) fn problem(&self) -> String {
        let message = self.lines.iter().rfind(|line| !line.starts_with('{') && !line.starts_with("hint: "));
        match (self.status, message) {
            (None, _) => "no result within the time limit".to_owned(),
            (Some(127), Some(message)) => message
                .split_once(": line ")
                .and_then(|(_, rest)| rest.split_once(": "))
                .map_or(&**message, |(_, rest)| rest)
                .to_owned(),
            (Some(_), Some(message)) => message.clone(),
            (Some(status), None) => format!("the check ended with status {status}"),
        }
    }

    /// Returns the words after `key`, on the line that starts with it.
    pub(super) fn words(&self, key: &str) -> Vec<&str> {
        let mut lines = self.lines.iter().map(|line| line.split_whitespace().collect::<Vec<_>>());
        lines.find(|words| words.first() == Some(&key)).map(|words| words[1..].to_vec()).unwrap_or_default()
    }
}

/// The checks of one host.
#[derive(Clone, Debug, Default)]
pub(super) struct HostProbes {
    /// The reason why the host ran no check.
    pub(super) failure: Option<String>,
    probes: BTreeMap<String, Probe>,
}

impl From<&HostResult> for HostProbes {
    fn from(result: &HostResult) -> Self {
        let mut probes: BTreeMap<String, Probe> = BTreeMap::new();
        let mut unfinished_lines: BTreeMap<&str, String> = BTreeMap::new();
        for (name, line) in
            result.stdout.iter().flat_map(|output| output.lines()).filter_map(|line| line.split_once('\t'))
        {
            if let Some(name) = name.strip_suffix('+') {
                unfinished_lines.entry(name).or_default().push_str(line);
                continue;
            }
            let line = unfinished_lines.remove(name).unwrap_or_default() + line;
            let probe = probes.entry(name.to_owned()).or_default();
            match line.strip_prefix("exit ").and_then(|status| status.parse().ok()) {
                Some(status) => probe.status = Some(status),
                None => probe.lines.push(line),
            }
        }
        let failure = match probes.get("login") {
            Some(login) if login.lines == ["0"] => None,
            Some(_) => Some("the login is not root; add --become".to_owned()),
            None if result.error.as_deref() == Some("timeout") => {
                Some("no response within the time limit".to_owned())
            }
            None => Some(result.failure().unwrap_or_else(|| "it does not run bash".to_owned())),
        };
        let validate = |(name, probe): (String, Probe)| (name.clone(), probe.validated(&name));
        Self { failure, probes: probes.into_iter().map(validate).collect() }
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
        let script = script(args, platform, Mode::Status, limit * 2 / 3)?;
        let commands = local_commands(args, platform, limit * 4 / 5);
        thread::scope(|scope| {
            let start = |(area, argv)| scope.spawn(move || (area, run_local(area, argv, limit)));
            let threads: Vec<_> = commands.into_iter().map(start).collect();
            let results = args.remote.run_script(platform, &script, &["{name}", "{roles}"], limit)?;
            Ok(Self {
                hosts: results.iter().map(|result| (result.host.clone(), result.into())).collect(),
                local: threads
                    .into_iter()
                    .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                    .collect(),
            })
        })
    }

    /// Runs the checks of this host alone.
    pub(super) fn run_here(
        args: &StatusArgs,
        platform: &Platform,
        host: &Host,
        is_reporter: bool,
        timeout: Duration,
    ) -> Result<Self> {
        let input = script(args, platform, Mode::Timer { host, is_reporter }, timeout / 3)?.into_bytes();
        let roles: Vec<_> = host.roles.iter().map(|role| role.name()).collect();
        let options =
            RunOptions { input, max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(timeout) };
        let output = process::run(Command::new("bash").args(["-s", &host.name, &roles.join(",")]), &options)
            .context("running the checks")?;
        let result = HostResult {
            stdout: Some(String::from_utf8_lossy(&output.stdout).into_owned()),
            ..HostResult::default()
        };
        Ok(Self { hosts: [(host.name.clone(), (&result).into())].into(), local: Vec::new() })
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

/// Returns the hosts' script with its variables. `check_timeout` lets a check report a dead peer in time.
fn script(args: &StatusArgs, platform: &Platform, mode: Mode, check_timeout: Duration) -> Result<String> {
    let mut reduced = platform.without_addons();
    // An off-site store is not valid without its login.
    (reduced.cluster.backup, reduced.cluster.certificate_renewal) = (None, None);
    let mut document = serde_json::to_value(reduced).invalid("printing the document")?;
    if let Some(sections) = document.as_object_mut() {
        sections.retain(|name, _| {
            ["version", "cluster", "network", "load_balancing", "hosts"].contains(&name.as_str())
        });
    }
    let calico = if platform.cluster.cni.is_some() { ",calico" } else { "" };
    // Only the operator has a login with which to search the logs.
    let (mode, observers, log_servers) = match mode {
        Mode::Status => ("status", observers(platform), &[][..]),
        Mode::Timer { host, is_reporter } => (
            if is_reporter { "reporter" } else { "standby" },
            host.has_role(Role::ControlPlane).then_some(host.name.as_str()).into_iter().collect(),
            platform.logging.as_ref().map_or(&[][..], |_| &platform.endpoints.elasticsearch),
        ),
    };
    let variables = [
        ("MODE", mode),
        ("RATES_DIR", RATES_DIR),
        ("COMMANDS", args.remote.commands_dir()),
        ("DOCUMENT", &document.to_string()),
        ("CHECK_TIMEOUT", &format!("{}ms", check_timeout.as_millis())),
        ("CONNECT_SECONDS", &format!("{:.1}", (check_timeout.as_secs_f32() * 0.6).clamp(0.1, 5.0))),
        ("NODE_CHECKS", &format!("nodes,versions,addresses,vip,api,coredns,time{calico}")),
        ("SOCKET", platform.load_balancing.as_ref().map_or("", |balancing| &balancing.stats_socket)),
        (
            "BACKUP_DIR",
            platform.cluster.backup.as_ref().map_or("/var/backups/bareplane", |backup| &backup.dir),
        ),
        ("POLLER", platform.bmc_poller().map_or("", |host| &host.name)),
    ];
    let variables: String =
        variables.iter().map(|(name, value)| format!("{name}={}\n", shell_word(value))).collect();
    let vips: Vec<_> = platform.network.vips.iter().map(ToString::to_string).collect();
    Ok(format!(
        "#!/bin/bash\n{variables}VIPS=({})\nOBSERVERS=({})\nURLS=({})\nLOG_SERVERS=({})\nTLS_ENDPOINTS=({})\n{SCRIPT}",
        shell_line(&vips),
        shell_line(&observers),
        shell_line(platform.monitoring.as_ref().map_or(&[][..], |monitoring| &monitoring.urls)),
        shell_line(log_servers),
        shell_line(&platform.tls_endpoints())
    ))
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
        let (index, since) = (platform.log_stream("journal"), format!("{}s", MAX_AGE.as_secs()));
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
    let mut probe = run_command(argv, Vec::new(), timeout);
    if area == "hardware" && probe.status.is_some() {
        // The status reports failed scrapes itself.
        let is_reading = |line: &&String| line.starts_with('{') && !line.starts_with(r#"{"record":"scrape""#);
        let metrics: String = probe.lines.iter().filter(is_reading).map(|line| format!("{line}\n")).collect();
        if !metrics.is_empty() {
            let verdict = judge_readings(&metrics).validated("limits");
            probe.defect = probe.defect.or(verdict.shortfall());
            probe.lines.extend(verdict.lines);
        }
    }
    probe.validated(area)
}

/// Checks metrics against the limits that their machines report.
fn judge_readings(metrics: &str) -> Probe {
    let file =
        tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, MACHINE_LIMITS).map(|()| file));
    let limits = match file {
        Ok(limits) => limits,
        Err(error) => return failed_start(format!("writing a temporary file: {error}")),
    };
    run_command(
        vec!["thresh".into(), "-q".into(), "--findings-only".into(), limits.path().into()],
        metrics.into(),
        CLOSING_TIME * 10,
    )
}

fn run_command(mut argv: Vec<OsString>, input: Vec<u8>, timeout: Duration) -> Probe {
    let options =
        RunOptions { input, max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(timeout) };
    let name = argv.remove(0);
    let output = catalog::command(&name.to_string_lossy())
        .and_then(|mut command| process::run(command.args(argv), &options).context("running a check"));
    match output {
        Ok(output) => {
            let text =
                [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            let status = if let ProcessExit::Code(status) = output.exit { Some(status) } else { None };
            let lines = text.iter().flat_map(|text| text.lines()).map(str::to_owned).collect();
            Probe { lines, status, defect: output.is_truncated.then(|| "too much output".to_owned()) }
        }
        Err(error) => {
            let hint = error.hint_text().map(|hint| format!("; {hint}")).unwrap_or_default();
            failed_start(format!("{error}{hint}"))
        }
    }
}

fn failed_start(message: String) -> Probe {
    Probe { lines: vec![message], status: Some(2), defect: None }
}
