//! Tests record-clean between two pipes: it flushes its output before it waits for more input, and reports
//! its counts when a signal ends it.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use crate::common;

fn spawn_record_clean(args: &[&str]) -> Child {
    let mut command = Command::new(common::binary("record-clean"));
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("a built command starts")
}

#[test]
fn flushes_rows_before_waiting_and_loses_none_on_a_signal() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let rejects = dir.path().join("bad.ndjson");
    let mut child = spawn_record_clean(&[
        "--rule",
        "require: [id]",
        "--reject",
        rejects.to_str().expect("the path is UTF-8"),
    ]);

    let mut stdin = child.stdin.take().expect("stdin is piped");
    let mut stdout = BufReader::new(child.stdout.take().expect("stdout is piped"));
    stdin.write_all(b"{\"x\":1}\n{\"id\":1}\n{\"id\":").expect("the input is written");

    let mut row = String::new();
    stdout.read_line(&mut row).expect("a row is read");
    assert_eq!(row, "{\"id\":1}\n");

    let reject_records = std::fs::read_to_string(&rejects).expect("the file exists");
    assert!(reject_records.contains("\"line\":1") && reject_records.ends_with('\n'), "{reject_records}");
    let kill_status =
        Command::new("sh").args(["-c", &format!("kill {}", child.id())]).status().expect("kill starts");
    assert!(kill_status.success());

    let status = child.wait().expect("record-clean exits");
    assert_eq!(status.code(), Some(3));
    let mut stderr = String::new();
    child.stderr.take().expect("stderr is piped").read_to_string(&mut stderr).expect("stderr is UTF-8");
    assert!(stderr.contains("2 in = 1 out + 0 filtered + 1 rejected"), "{stderr}");
    assert!(stderr.contains("interrupted by a signal"), "{stderr}");
}

#[test]
fn keeps_the_rejected_rows_of_earlier_runs() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let rejects = dir.path().join("bad.ndjson");
    let path = rejects.to_str().expect("the path is UTF-8");

    for rows in ["{\"day\":\"monday\"}\n", "{\"id\":1}\n", "{\"day\":\"friday\"}\n"] {
        let mut child = spawn_record_clean(&["--rule", "require: [id]", "--reject", path]);
        child.stdin.take().expect("stdin is piped").write_all(rows.as_bytes()).expect("the input is written");
        assert!(child.wait_with_output().expect("record-clean exits").status.success());
    }

    let reject_records = std::fs::read_to_string(&rejects).expect("the file exists");
    assert!(reject_records.contains("monday") && reject_records.contains("friday"), "{reject_records}");
}

#[test]
fn exits_quietly_when_stdout_is_closed() {
    let mut child = spawn_record_clean(&["--rule", "trim: [a]"]);
    drop(child.stdout.take());
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let rows = "{\"a\":\" x \"}\n".repeat(200_000);
    // record-clean may exit before it has read all input.
    let _ = stdin.write_all(rows.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().expect("record-clean exits");
    assert_eq!(output.status.code(), Some(0));
    assert!(!String::from_utf8_lossy(&output.stderr).contains("record-clean: writing"), "{output:?}");
}

#[test]
fn rejects_an_oversized_row_and_records_only_its_start() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let rejects = dir.path().join("bad.ndjson");
    let mut child = spawn_record_clean(&["--reject", rejects.to_str().expect("the path is UTF-8")]);
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let long_text = "x".repeat(10 << 20);
    for _ in 0..2 {
        stdin.write_all(long_text.as_bytes()).expect("the input is written");
    }

    stdin.write_all(format!("\n{{\"a\":\"{long_text}\"}}\n").as_bytes()).expect("the input is written");
    drop(stdin);
    let output = child.wait_with_output().expect("record-clean exits");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(0), (10 << 20) + 9));

    let reject_records = std::fs::read_to_string(&rejects).expect("the file exists");
    assert!(
        reject_records.contains("longer than 16 MiB") && reject_records.contains("\"row_bytes\":20971520")
    );
    assert!(reject_records.len() < 3000, "{}", reject_records.len());
}
