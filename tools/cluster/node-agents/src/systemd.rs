//! Brings the running units into line with their files.
//!
//! Before a unit's files change, a marker in /run says that it must restart. The marker outlives an interrupted
//! run, but not a reboot, which restarts the unit anyway.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cli::{Answer, Context, Error, Out, Result};
use process::{RunOptions, RunOutput};
use records::host_files::ZABBIX_PSK;
use records::{Action, Change, Finding, Rule, Severity};

use crate::section::Kind;
use crate::sources::{SHIPPER_CA, SHIPPER_SECRET};
use crate::{TOOL, approver, backup, logging, monitoring, renewal, spread, volumes};

const MARKER_DIR: &str = "/run/bareplane-agents";
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_mins(2);
/// The time in which a service with an invalid configuration ends.
const STARTUP_TIME: Duration = Duration::from_secs(1);
const UNIT_RULE: Rule = Rule::new(TOOL, "agent-unit", Severity::High, "a unit does not run as its files say");

/// A unit that node-agents starts.
#[derive(Debug)]
pub(crate) struct Unit {
    kind: Kind,
    name: &'static str,
    /// The files that it reads when it starts. It is wanted if the first exists.
    files: &'static [&'static str],
    /// Whether a package or node-step brings it, so that it keeps running without our files.
    is_packaged: bool,
}

const fn unit(kind: Kind, name: &'static str, files: &'static [&'static str]) -> Unit {
    Unit { kind, name, files, is_packaged: false }
}

static UNITS: [Unit; 15] = [
    Unit {
        is_packaged: true,
        ..unit(
            Kind::Monitoring,
            "zabbix-agent.service",
            &[monitoring::AGENT_DROP_IN, monitoring::AGENT_CONFIG, ZABBIX_PSK],
        )
    },
    unit(Kind::Monitoring, "bareplane-checks.timer", &[monitoring::CHECKS_TIMER]),
    unit(Kind::Monitoring, "bareplane-hardware.timer", &[monitoring::HARDWARE_TIMER]),
    unit(
        Kind::Logging,
        "bareplane-logs-journal.service",
        &[logging::JOURNAL_SERVICE, SHIPPER_SECRET, SHIPPER_CA],
    ),
    unit(Kind::Logging, "bareplane-logs-pods.service", &[logging::PODS_SERVICE, SHIPPER_SECRET, SHIPPER_CA]),
    unit(Kind::Logging, "bareplane-logs-metadata.service", &[logging::METADATA_SERVICE]),
    unit(
        Kind::Logging,
        "bareplane-logs-audit.service",
        &[logging::AUDIT_SERVICE, SHIPPER_SECRET, SHIPPER_CA],
    ),
    unit(Kind::Logging, "bareplane-heartbeat.timer", &[logging::HEARTBEAT_TIMER]),
    Unit { is_packaged: true, ..unit(Kind::Backup, "bareplane-backup.timer", &[backup::DROP_IN]) },
    unit(Kind::Volumes, "bareplane-volumes.timer", &[volumes::TIMER]),
    unit(Kind::Volumes, "bareplane-volumes-missed.timer", &[volumes::MISSED_TIMER]),
    unit(Kind::Renewal, "bareplane-renewal.timer", &[renewal::TIMER]),
    unit(Kind::Approver, "bareplane-approver.service", &[approver::SERVICE, approver::DOCUMENT]),
    unit(Kind::Monitoring, "bareplane-zabbix.timer", &[monitoring::ZABBIX_TIMER]),
    unit(Kind::Spread, "bareplane-spread.timer", &[spread::TIMER]),
];

pub(crate) fn units_of(kinds: &[Kind]) -> impl Iterator<Item = &'static Unit> {
    UNITS.iter().filter(|unit| kinds.contains(&unit.kind))
}

impl Unit {
    fn marker(&self) -> PathBuf {
        Path::new(MARKER_DIR).join(self.name)
    }

    fn reads_any(&self, paths: &[String]) -> bool {
        paths.iter().any(|path| self.files.contains(&path.as_str()))
    }

    /// Returns systemd's state, such as `active`, `activating` or `failed`.
    fn state(&self) -> Result<String> {
        let output = systemctl(&["show", "--property=ActiveState", "--value", self.name])?;
        if !output.exit.success() {
            return Err(Error::unavailable("asking systemd", String::from_utf8_lossy(&output.stderr).trim()));
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

/// A start, restart or stop of a unit.
#[derive(Debug)]
pub(crate) struct Step {
    unit: &'static Unit,
    action: Action,
    state: String,
}

impl Step {
    pub(crate) fn change(&self, host: &str) -> Change {
        let path = Some(format!("/run/systemd/units/{}", self.unit.name));
        Change {
            target: host.to_owned(),
            path,
            action: self.action,
            before_sha256: None,
            after_sha256: None,
            diff: None,
        }
    }

    pub(crate) fn finding(&self, host: &str) -> Finding {
        let name = self.unit.name;
        let want = if self.action == Action::Delete { "stopped" } else { "started from its current files" };
        let mut finding = UNIT_RULE
            .pass_if(host, false)
            .with_current(format!("{name} is {}", self.state))
            .with_expected(want);
        finding.fix(format!("`journalctl -u {name}` says why; `node-agents apply` starts or stops it"));
        finding
    }
}

/// Returns what a unit needs: `Create` is a start, `Update` a restart, and `Delete` a stop.
fn decide(unit: &Unit, state: &str, is_wanted: bool, is_stale: bool) -> Option<Action> {
    let is_stopped = ["inactive", "failed"].contains(&state);
    match (is_wanted, unit.is_packaged) {
        (true, _) if is_stopped => Some(Action::Create),
        (true, _) if is_stale || state != "active" => Some(Action::Update),
        // A packaged unit keeps running, but must drop the settings that it had from the removed files.
        (false, true) if is_stale && !is_stopped => Some(Action::Update),
        (false, false) if !is_stopped => Some(Action::Delete),
        _ => None,
    }
}

/// Returns the steps that the units need once `changed_paths` are written, and `has_file` holds.
pub(crate) fn plan(
    units: &[&'static Unit],
    has_file: impl Fn(&str) -> bool,
    changed_paths: &[String],
) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    for &unit in units {
        let state = unit.state()?;
        let is_stale = unit.reads_any(changed_paths) || unit.marker().exists();
        steps.extend(decide(unit, &state, has_file(unit.files[0]), is_stale).map(|action| Step {
            unit,
            action,
            state,
        }));
    }

    Ok(steps)
}

/// Returns the content of the units' files; `None` for one that is missing.
pub(crate) fn read_files(units: &[&Unit]) -> Vec<(String, Option<Vec<u8>>)> {
    units.iter().flat_map(|unit| unit.files).map(|path| ((*path).to_owned(), fs::read(path).ok())).collect()
}

/// Marks the units that read one of these files for a restart.
pub(crate) fn mark_stale(units: &[&Unit], changed_paths: &[String]) -> Result<()> {
    for unit in units.iter().filter(|unit| unit.reads_any(changed_paths)) {
        fs::create_dir_all(MARKER_DIR)
            .and_then(|()| fs::write(unit.marker(), ""))
            .context(format!("writing {MARKER_DIR}"))?;
    }
    Ok(())
}

/// Starts, restarts and stops units as the files on disk say, and reports those that do not stay so.
pub(crate) fn apply(units: &[&'static Unit], host: &str, out: &mut Out) -> Result {
    if units.is_empty() {
        return Ok(Answer::Yes);
    }

    let exists = |path: &str| Path::new(path).exists();
    let steps = plan(units, exists, &[])?;
    let needs_reload =
        systemctl(&["show", "--property=NeedDaemonReload", "bareplane-*", "multi-user.target"])?;
    if !steps.is_empty() || String::from_utf8_lossy(&needs_reload.stdout).contains("=yes") {
        systemctl(&["daemon-reload"])?;
    }

    for step in &steps {
        let verb = if step.action == Action::Delete { "stop" } else { "restart" };
        let output = systemctl(&[verb, step.unit.name])?;
        if step.action == Action::Delete {
            // A timer whose file has gone fails at the reload, and would keep the host degraded.
            systemctl(&["reset-failed", step.unit.name])?;
        }
        if output.exit.success() {
            out.emit(&step.change(host))?;
        } else {
            cli::warn(String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or(step.unit.name));
        }
    }

    for marker in units.iter().map(|unit| unit.marker()).filter(|marker| marker.exists()) {
        fs::remove_file(marker).context(format!("writing {MARKER_DIR}"))?;
    }
    if steps.is_empty() {
        return Ok(Answer::Yes);
    }

    std::thread::sleep(STARTUP_TIME);
    let remaining: Vec<_> = plan(units, exists, &[])?.iter().map(|step| step.finding(host)).collect();
    plan_apply::report_remaining(steps.len().saturating_sub(remaining.len()), &remaining, out)
}

fn systemctl(args: &[&str]) -> Result<RunOutput> {
    process::run(Command::new("systemctl").args(args), &RunOptions::with_timeout(SYSTEMCTL_TIMEOUT))
        .context("asking systemd")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_that_keeps_restarting_is_not_in_line() {
        assert_eq!(decide(&UNITS[3], "activating", true, false), Some(Action::Update));
        assert_eq!(decide(&UNITS[3], "active", true, false), None);
        assert_eq!(decide(&UNITS[3], "activating", false, false), Some(Action::Delete));
    }

    #[test]
    fn packaged_agent_is_never_stopped() {
        assert_eq!(decide(&UNITS[0], "active", false, false), None);
        assert_eq!(decide(&UNITS[0], "active", false, true), Some(Action::Update));
        assert_eq!(decide(&UNITS[0], "inactive", false, true), None);
    }
}
