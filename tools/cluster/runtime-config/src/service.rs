//! containerd as a service: it reads its configuration when it starts.

use std::process::Command;
use std::time::{Duration, SystemTime};

use cli::{Answer, Context, Out, StepReporter};
use nix::time::{ClockId, clock_gettime};
use process::RunOptions;

pub(crate) const OUTDATED: &str = "containerd runs with the old configuration";

/// Returns why these files are not in effect. A containerd that is stopped reads them when it starts.
pub(crate) fn problem(files: &[String]) -> Option<&'static str> {
    match property("SubState")?.trim() {
        "dead" => return None,
        "failed" | "auto-restart" => return Some("containerd fails to start"),
        _ => {}
    }
    let changed_at = files.iter().filter_map(|file| std::fs::metadata(file).ok()?.modified().ok()).max()?;
    started_before(changed_at, || property("ExecMainStartTimestampMonotonic")).then_some(OUTDATED)
}

pub(crate) fn is_running() -> bool {
    property("SubState").is_some_and(|state| state.trim() == "running")
}

fn started_before(changed: SystemTime, ask: impl FnOnce() -> Option<String>) -> bool {
    let Some(said) = ask() else { return false };
    // Both clocks at one moment: a busy machine takes longer to answer than
    // containerd took to start after the change.
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC).map(Duration::from).unwrap_or_default();
    let age = SystemTime::now().duration_since(changed);
    runs_for(&said, now).is_some_and(|time| age.is_ok_and(|age| time > age))
}

/// Reads a property of containerd's unit from systemd.
fn property(name: &str) -> Option<String> {
    let mut command = Command::new("systemctl");
    command.args(["show", &format!("--property={name}"), "--value", "containerd"]);
    let done = process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(10))).ok()?;
    Some(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// How long a service has run, by the microseconds systemd says; `None` if it never started.
fn runs_for(started: &str, now: Duration) -> Option<Duration> {
    let started = started.trim().parse::<u64>().ok().filter(|us| *us > 0)?;
    now.checked_sub(Duration::from_micros(started))
}

pub(crate) fn restart(out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    let mut command = Command::new("systemctl");
    command.args(["restart", "containerd"]);
    let done = process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(90)))
        .context("restarting containerd")?;
    if done.exit.success() {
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
    fn a_service_runs_since_it_was_started_if_it_ever_was() {
        let now = Duration::from_secs(100);
        assert_eq!(runs_for("40000000\n", now), Some(Duration::from_mins(1)));
        for never in ["0\n", "", "\n"] {
            assert_eq!(runs_for(never, now), None, "{never:?}");
        }
    }

    #[test]
    fn a_slow_answer_makes_no_service_older_than_its_configuration() {
        let boot = || clock_gettime(ClockId::CLOCK_MONOTONIC).map(Duration::from).unwrap();
        let started = |at: Duration| Some(at.as_micros().to_string());
        let (changed, at) = (SystemTime::now(), boot());
        let slowly = |at| {
            std::thread::sleep(Duration::from_millis(300));
            started(at)
        };
        assert!(!started_before(changed, || slowly(at + Duration::from_millis(100))));
        assert!(started_before(changed, || slowly(at.saturating_sub(Duration::from_millis(100)))));
        assert!(!started_before(changed, || None));
    }
}
