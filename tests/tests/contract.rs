//! Tests that every command follows the contract in `man/bareplane.7`.

use std::fs::{File, OpenOptions};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::common;

fn run_command(name: &str, args: &[&str]) -> Output {
    Command::new(common::binary(name))
        .args(args)
        .stdin(Stdio::null())
        .output()
        .expect("a built command starts")
}

/// Runs a check on every command, and panics with a list of all that fail it.
fn check_every_command(check: impl Fn(&common::Tool) -> Result<(), String>) {
    let failures: Vec<_> = common::tools()
        .iter()
        .filter_map(|tool| check(tool).err().map(|reason| format!("{}: {reason}", tool.name)))
        .collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

fn ensure(condition: bool, message: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(message.into()) }
}

#[test]
fn a_usage_error_exits_2_with_one_line_and_a_hint() {
    check_every_command(|tool| {
        let output = run_command(&tool.name, &["--no-such-option-anywhere"]);
        let messages = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<_> = messages.lines().collect();
        ensure(output.status.code() == Some(2), "status is not 2")?;
        ensure(output.stdout.is_empty(), "something on standard output")?;
        ensure(lines.len() == 2, "not one message and one hint")?;
        ensure(
            lines[0].starts_with(&format!("{}: reading arguments: ", tool.name)),
            "the message has another form",
        )?;
        ensure(lines[1].starts_with("hint: "), "no hint")
    });
}

#[test]
fn messages_are_json_on_request() {
    check_every_command(|tool| {
        let output = run_command(&tool.name, &["--log", "json", "--no-such-option-anywhere"]);
        let message: serde_json::Value =
            serde_json::from_slice(&output.stderr).map_err(|error| error.to_string())?;
        ensure(message["tool"] == tool.name.as_str() && message["level"] == "error", "fields are missing")
    });
}

#[test]
fn help_shows_examples_and_statuses_and_both_schemas_exist() {
    check_every_command(|tool| {
        let help = run_command(&tool.name, &["--help"]);
        let help_text = String::from_utf8_lossy(&help.stdout);
        ensure(
            help.status.success() && help_text.contains("Exit status:"),
            "--help does not tell the statuses",
        )?;
        ensure(help_text.contains("Examples:\n  $ "), "--help shows no example")?;

        for direction in ["in", "out"] {
            let schema = run_command(&tool.name, &["--schema", direction]);
            let schema: serde_json::Value =
                serde_json::from_slice(&schema.stdout).map_err(|e| e.to_string())?;
            ensure(schema.is_object(), "the schema is not an object")?;
        }
        Ok(())
    });
}

/// Returns the words that invoke a command and each of its subcommands, with their `--help`.
fn invocations(name: &str, verbs: &[String]) -> Vec<(Vec<String>, String)> {
    let args: Vec<_> = verbs.iter().map(String::as_str).chain(["--help"]).collect();
    let help = String::from_utf8_lossy(&run_command(name, &args).stdout).into_owned();
    let listed = help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    let subcommands = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let nested = subcommands.filter(|verb| !["", "help"].contains(verb));
    let nested: Vec<_> =
        nested.flat_map(|verb| invocations(name, &[verbs, &[verb.to_owned()]].concat())).collect();
    [vec![(verbs.to_vec(), help)], nested].concat()
}

fn is_narrow(text: &str) -> bool {
    text.lines().all(|line| line.chars().count() <= 80)
}

#[test]
fn short_help_fits_one_screen() {
    check_every_command(|tool| {
        invocations(&tool.name, &[]).iter().try_for_each(|(verbs, _)| {
            let args: Vec<_> = verbs.iter().map(String::as_str).chain(["-h"]).collect();
            let help = String::from_utf8_lossy(&run_command(&tool.name, &args).stdout).into_owned();
            ensure(help.contains("Usage: ") && help.lines().count() < 24 && is_narrow(&help), &help)
        })
    });
}

#[test]
fn help_of_flows_fits_80_columns() {
    for flow in common::flows() {
        let output = common::flow_command(&flow).arg("--help").output().unwrap();
        let help = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && help.contains(&flow) && is_narrow(&help), "{flow}");
    }
}

#[test]
fn a_file_is_accepted_as_operand_and_by_option() {
    check_every_command(|tool| {
        for (verbs, help) in invocations(&tool.name, &[]) {
            let has_operand =
                help.lines().any(|line| ["  [FILE]", "  <FILE>"].iter().any(|start| line.starts_with(start)));
            let option = ["--in", "--pipeline", "--platform"]
                .into_iter()
                .find(|name| help.contains(&format!("  {name} <")));
            ensure(!has_operand || option.is_some(), &format!("{verbs:?} has no option for its operand"))?;

            for form in option.filter(|_| has_operand).into_iter().flat_map(|name| [vec![name], vec![]]) {
                // The parser reads from left to right, and `--help` ends it before anything runs.
                let args: Vec<_> =
                    verbs.iter().map(String::as_str).chain(form).chain(["Cargo.toml", "--help"]).collect();
                let message = String::from_utf8_lossy(&run_command(&tool.name, &args).stderr).into_owned();
                ensure(!message.contains("unexpected argument"), &format!("{args:?}: {message}"))?;
            }
        }

        Ok(())
    });
}

#[test]
fn completions_and_man_page_are_generated() {
    check_every_command(|tool| {
        for kind in ["man", "bash", "zsh", "fish"] {
            let output = run_command(&tool.name, &["--generate", kind]);
            ensure(output.status.success() && output.stdout.len() > 200, kind)?;
        }
        Ok(())
    });
}

#[test]
fn a_closed_stdout_pipe_is_not_a_failure() {
    check_every_command(|tool| {
        let mut child = Command::new(common::binary(&tool.name))
            .arg("--help")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| error.to_string())?;
        drop(child.stdout.take());
        let output = child.wait_with_output().map_err(|error| error.to_string())?;
        ensure(output.status.code() == Some(0), "the status changed")?;
        ensure(output.stderr.is_empty(), "standard error is not empty")
    });
}

#[test]
fn a_full_disk_is_reported_as_retryable() {
    check_every_command(|tool| {
        let dev_full = OpenOptions::new().write(true).open("/dev/full").map_err(|error| error.to_string())?;
        let output = Command::new(common::binary(&tool.name))
            .arg("--version")
            .stdout(dev_full)
            .stderr(Stdio::piped())
            .output()
            .map_err(|error| error.to_string())?;
        let message = String::from_utf8_lossy(&output.stderr);

        ensure(output.status.code() == Some(3), "status is not 3")?;
        ensure(
            message.contains("writing standard output: No space left"),
            "the message does not name the full disk",
        )
    });
}

#[test]
fn exit_status_survives_a_closed_stdout_pipe() {
    let output = Command::new("bash")
        .args(["-c", "set -o pipefail; \"$1\" -- sh -c 'seq 100000; exit 1' | head -1", "bash"])
        .arg(common::binary("retry"))
        .output()
        .expect("bash starts");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_eq!(output.stdout, b"1\n");
    assert!(output.stderr.is_empty());
}

#[test]
fn retry_forwards_a_signal_and_passes_on_the_exit_status() {
    let started_at = Instant::now();
    let mut child = Command::new(common::binary("retry"))
        .args(["--", "sleep", "600"])
        .stdout(File::create("/dev/null").expect("the null device"))
        .spawn()
        .expect("retry starts");

    // retry has installed its signal handlers by the time its child runs.
    let children_path = format!("/proc/{0}/task/{0}/children", child.id());
    let has_no_child = || std::fs::read_to_string(&children_path).is_ok_and(|running| running.is_empty());
    while has_no_child() && started_at.elapsed() < Duration::from_mins(1) {
        std::thread::sleep(Duration::from_millis(10));
    }

    let kill_status =
        Command::new("sh").args(["-c", &format!("kill {}", child.id())]).status().expect("kill starts");
    assert!(kill_status.success());
    let status = child.wait().expect("retry ends");
    assert_eq!((status.code(), status.signal()), (Some(143), None));
}
