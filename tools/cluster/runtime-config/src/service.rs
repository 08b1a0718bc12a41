//! Checks and restarts containerd's systemd unit. containerd reads its configuration only at startup.

use std::process::Command;
use std::time::{Duration, SystemTime};

use cli::{Answer, Context, Out, StepReporter};
use nix::time::{ClockId, clock_gettime};
use process::RunOptions;

use crate::desired::{DesiredConfig, PROXY_MARKER};

pub(crate) const OUTDATED_MESSAGE: &str = "containerd runs with the old configuration";

/// Returns the reason why these files are not in effect, if any. A stopped containerd is fine: it reads them
/// when it starts.
pub(crate) fn restart_reason(files: &[String], desired: &DesiredConfig) -> Option<&'static str> {
    match read_unit_property("SubState")?.trim() {
        "dead" => return None,
        "failed" | "auto-restart" => return Some("containerd fails to start"),
        _ => {}
    }

    // Not every package restarts the service when it is upgraded.
    let process = read_unit_property("MainPID").map_or_default(|pid| format!("/proc/{}", pid.trim()));
    let program = std::fs::read_link(format!("{process}/exe")).ok();
    if program.as_ref().is_some_and(|path| path.to_string_lossy().ends_with(" (deleted)")) {
        return Some("containerd still runs the program of its previous package");
    }
    if program.is_some()
        && std::fs::read(format!("{process}/environ"))
            .is_ok_and(|environment| !has_proxy(&environment, desired))
    {
        return Some("containerd runs with another proxy than the platform document has");
    }

    let changed_at = files.iter().filter_map(|file| std::fs::metadata(file).ok()?.modified().ok()).max()?;
    if !started_before(changed_at, || read_unit_property("ExecMainStartTimestampMonotonic")) {
        return None;
    }
    Some(OUTDATED_MESSAGE)
}

/// Returns whether a process's environment has the desired proxy, and none that has left the document.
fn has_proxy(environment: &[u8], desired: &DesiredConfig) -> bool {
    let environment = String::from_utf8_lossy(environment);
    let has = |name: &str, value: &str| {
        environment.split('\0').any(|item| item.split_once('=') == Some((name, value)))
    };
    match &desired.proxy_variables[..] {
        [] => !has(PROXY_MARKER, "1"),
        variables => variables.iter().all(|(name, value)| has(name, value)),
    }
}

/// Returns whether systemd reports that containerd is stopped or fails to start.
pub(crate) fn is_down() -> bool {
    read_unit_property("SubState")
        .is_none_or(|state| matches!(state.trim(), "dead" | "failed" | "auto-restart"))
}

pub(crate) fn is_running() -> bool {
    read_unit_property("SubState").is_some_and(|state| state.trim() == "running")
}

fn started_before(changed_at: SystemTime, query_start_time: impl FnOnce() -> Option<String>) -> bool {
    let Some(start_time) = query_start_time() else { return false };
    // Read both clocks together, after the query: on a busy machine the query can take longer than the time
    // between the change and the restart.
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC).map_or_default(Duration::from);
    let change_age = SystemTime::now().duration_since(changed_at);
    uptime(&start_time, now)
        .is_some_and(|running_for| change_age.is_ok_and(|change_age| running_for > change_age))
}

/// Reads a property of containerd's unit from systemd.
fn read_unit_property(name: &str) -> Option<String> {
    let mut command = Command::new("systemctl");
    command.args(["show", &format!("--property={name}"), "--value", "containerd"]);
    let output = process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(10))).ok()?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a service's uptime from its monotonic start time in microseconds; `None` if it never started.
fn uptime(started: &str, now: Duration) -> Option<Duration> {
    let start_micros = started.trim().parse::<u64>().ok().filter(|us| *us > 0)?;
    now.checked_sub(Duration::from_micros(start_micros))
}

pub(crate) fn restart(has_changed_unit: bool, out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    if read_unit_property("NeedDaemonReload").is_some_and(|answer| answer.trim() == "yes") || has_changed_unit
    {
        let options = RunOptions::with_timeout(Duration::from_secs(90));
        process::run(Command::new("systemctl").arg("daemon-reload"), &options)
            .context("reloading systemd")?;
    }

    let mut command = Command::new("systemctl");
    command.args(["restart", "containerd"]);
    let output = process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(90)))
        .context("restarting containerd")?;
    if output.exit.success() {
        steps.done("restart")?;
        return Ok(Answer::Yes);
    }

    cli::warn_with_hint("containerd did not restart", "`journalctl -u containerd`, or `runtime-config undo`");
    steps.failed("restart", "failed")?;
    Ok(Answer::No)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_uptime_unless_the_service_never_started() {
        let now = Duration::from_secs(100);
        assert_eq!(uptime("40000000\n", now), Some(Duration::from_mins(1)));
        for unstarted in ["0\n", "", "\n"] {
            assert_eq!(uptime(unstarted, now), None, "{unstarted:?}");
        }
    }

    #[test]
    fn a_slow_query_does_not_make_the_service_look_outdated() {
        let monotonic_now = || clock_gettime(ClockId::CLOCK_MONOTONIC).map(Duration::from).unwrap();
        let format_micros = |time: Duration| Some(time.as_micros().to_string());
        let changed_at = SystemTime::now();
        let monotonic_start = monotonic_now();
        let slow_query = |time| {
            std::thread::sleep(Duration::from_millis(300));
            format_micros(time)
        };
        assert!(!started_before(changed_at, || slow_query(monotonic_start + Duration::from_millis(100))));

        assert!(started_before(changed_at, || slow_query(
            monotonic_start.saturating_sub(Duration::from_millis(100))
        )));
        assert!(!started_before(changed_at, || None));
    }
}
