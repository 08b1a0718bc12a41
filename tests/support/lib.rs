//! Helpers for the tests of every crate.
//!
//! The test harness counts an early return as a pass. A test that lacks a program, a
//! privilege or the corpus therefore calls [`skip`] first. `scripts/test` collects those
//! lines and decides whether a skip fails the run.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::{env, thread};

/// Writes the line `SKIPPED: <test name>: <reason>` to standard error, once per test and reason.
///
/// Call it on the test's own thread, which has the test's name. It never fails.
pub fn skip(reason: &str) {
    static REPORTED_SKIPS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    // The leading newline ends the harness's unfinished line of progress.
    let line = format!("\nSKIPPED: {}: {reason}\n", test_name());
    if REPORTED_SKIPS.lock().unwrap_or_else(PoisonError::into_inner).insert(line.clone()) {
        // The harness captures `eprintln!`, but not a direct write.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Returns the directory in `BAREPLANE_CORPUS`, or reports a skip.
pub fn corpus() -> Option<PathBuf> {
    match env::var_os("BAREPLANE_CORPUS").map(PathBuf::from) {
        Some(directory) if directory.is_dir() => return Some(directory),
        Some(_) => skip("BAREPLANE_CORPUS is not a directory"),
        None => skip("BAREPLANE_CORPUS is not set"),
    }
    None
}

/// Returns whether a program is on the `PATH`.
pub fn is_installed(name: &str) -> bool {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|directory| directory.join(name).is_file())
}

/// Returns whether the effective user is root.
pub fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// Returns whether all programs are on the `PATH`, and reports a skip if not.
pub fn has_programs(names: &[&str]) -> bool {
    let missing_programs: Vec<_> = names.iter().copied().filter(|name| !is_installed(name)).collect();
    if !missing_programs.is_empty() {
        skip(&format!("not installed: {}", missing_programs.join(", ")));
    }
    missing_programs.is_empty()
}

/// Returns whether a probe command succeeds, and reports a skip with this reason if not.
pub fn can_run(program: &str, args: &[&str], reason: &str) -> bool {
    let is_success = Command::new(program).args(args).output().is_ok_and(|output| output.status.success());
    if !is_success {
        skip(reason);
    }
    is_success
}

/// Returns whether strace is installed and may trace, and reports a skip if not.
pub fn can_strace() -> bool {
    can_run("strace", &["-e", "trace=none", "true"], "strace is not installed or may not trace")
}

/// Runs the body of the current test in a process without other tests, for state that is
/// process-wide, such as signals.
///
/// # Panics
/// If the test fails in that process.
pub fn in_own_process(body: impl FnOnce()) {
    const ISOLATION_VARIABLE: &str = "BAREPLANE_ISOLATED_TEST";

    if env::var_os(ISOLATION_VARIABLE).is_some() {
        return body();
    }

    let output = Command::new(env::current_exe().expect("the test program has a path"))
        .args(["--exact", &test_name()])
        .env(ISOLATION_VARIABLE, "1")
        .stderr(std::process::Stdio::inherit())
        .output()
        .expect("the test program starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains(" 1 passed"), "{}: {report}", output.status);
}

/// Returns the current test's name, including its modules.
pub fn test_name() -> String {
    thread::current().name().unwrap_or("unnamed test").to_owned()
}
