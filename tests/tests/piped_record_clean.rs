//! Tests record-clean between two pipes: it flushes its output before it waits for more input, and reports
//! its counts when a signal ends it.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use crate::common;

fn start(args: &[&str]) -> Child {
    let mut command = Command::new(common::binary("record-clean"));
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("a built command starts")
}

#[test]
fn flushes_rows_before_waiting_and_loses_none_on_a_signal() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let rejects = dir.path().join("bad.ndjson");
    let mut child =
        start(&["--rule", "require: [id]", "--reject", rejects.to_str().expect("the path is UTF-8")]);
    let mut input = child.stdin.take().expect("stdin is piped");
    let mut output = BufReader::new(child.stdout.take().expect("stdout is piped"));
    input.write_all(b"{\"x\":1}\n{\"id\":1}\n{\"id\":").expect("the input is written");
    let mut row = String::new();
    output.read_line(&mut row).expect("a row is read");
    assert_eq!(row, "{\"id\":1}\n");
    let rejected = std::fs::read_to_string(&rejects).expect("the file exists");
    assert!(rejected.contains("\"line\":1") && rejected.ends_with('\n'), "{rejected}");
    let kill =
        Command::new("sh").args(["-c", &format!("kill {}", child.id())]).status().expect("kill starts");
    assert!(kill.success());
    let status = child.wait().expect("record-clean exits");
    assert_eq!(status.code(), Some(3));
    let mut stderr = String::new();
    child.stderr.take().expect("stderr is piped").read_to_string(&mut stderr).expect("stderr is UTF-8");
    assert!(stderr.contains("2 in = 1 out + 0 filtered + 1 rejected"), "{stderr}");
    assert!(stderr.contains("interrupted by a signal"), "{stderr}");
}

#[test]
fn exits_quietly_when_stdout_is_closed() {
    let mut child = start(&["--rule", "trim: [a]"]);
    drop(child.stdout.take());
    let mut input = child.stdin.take().expect("stdin is piped");
    let rows = "{\"a\":\" x \"}\n".repeat(200_000);
    // record-clean may exit before it has read all input.
    let _ = input.write_all(rows.as_bytes());
    drop(input);
    let result = child.wait_with_output().expect("record-clean exits");
    assert_eq!(result.status.code(), Some(0));
    assert!(!String::from_utf8_lossy(&result.stderr).contains("record-clean: writing"), "{result:?}");
}

#[test]
fn rejects_an_oversized_row_and_records_only_its_start() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let rejects = dir.path().join("bad.ndjson");
    let mut child = start(&["--reject", rejects.to_str().expect("the path is UTF-8")]);
    let mut input = child.stdin.take().expect("stdin is piped");
    let long_text = "x".repeat(10 << 20);
    for _ in 0..2 {
        input.write_all(long_text.as_bytes()).expect("the input is written");
    }
    input.write_all(format!("\n{{\"a\":\"{long_text}\"}}\n").as_bytes()).expect("the input is written");
    drop(input);
    let result = child.wait_with_output().expect("record-clean exits");
    assert_eq!((result.status.code(), result.stdout.len()), (Some(0), (10 << 20) + 9));
    let rejected = std::fs::read_to_string(&rejects).expect("the file exists");
    assert!(rejected.contains("longer than 16 MiB") && rejected.contains("\"row_bytes\":20971520"));
    assert!(rejected.len() < 3000, "{}", rejected.len());
}
