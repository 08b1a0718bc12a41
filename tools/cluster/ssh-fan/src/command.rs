//! The `run` and `script` operations: one command for all hosts, with each host's placeholders filled in.

use std::path::Path;
use std::sync::Arc;

use cli::{Error, Input, Out};
use cluster_records::{SshError, SshResult};
use records::HostEntry;
use serde_json::Value;
use ssh::remote;

use crate::scheduler::Operation;
use crate::session::Task;

/// Size limit for the command's standard input or script.
const MAX_INPUT_BYTES: u64 = 256 << 20;

/// A command to run on each host.
#[derive(Debug)]
pub(crate) struct RemoteCommand {
    args: Vec<String>,
    /// Whether `args` form a shell command line, which is neither quoted nor expanded.
    is_raw: bool,
    stdin_bytes: Arc<Vec<u8>>,
    forwards_records: bool,
}

impl RemoteCommand {
    /// Creates a command from its arguments, and reads its standard input from `input`.
    pub(crate) fn new(
        args: &[String],
        is_raw: bool,
        input: Option<&Input>,
        forwards_records: bool,
    ) -> cli::Result<Self> {
        let input = input.map_or_else(|| Ok(Vec::new()), |input| input.read(MAX_INPUT_BYTES))?;
        Ok(Self { args: args.to_vec(), is_raw, stdin_bytes: Arc::new(input), forwards_records })
    }

    /// Creates a command that pipes a script to the interpreter in its shebang line.
    pub(crate) fn script(file: &Input, arguments: &[String], forwards_records: bool) -> cli::Result<Self> {
        let script = file.read(MAX_INPUT_BYTES)?;
        let first_line = script.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let mut command_line = interpreter_args(&String::from_utf8_lossy(first_line)).ok_or_else(|| {
            Error::invalid(
                format!("reading {file}"),
                "the interpreter cannot read a script from standard input",
            )
        })?;
        command_line.extend(arguments.iter().cloned());
        Ok(Self { args: command_line, is_raw: false, stdin_bytes: Arc::new(script), forwards_records })
    }

    /// Checks that every host has a value for each placeholder.
    pub(crate) fn check_placeholders(&self, hosts: &[HostEntry]) -> cli::Result<()> {
        let errors: Vec<_> = hosts.iter().filter_map(|host| self.command_line(host).err()).collect();
        if errors.is_empty() { Ok(()) } else { Err(Error::invalid_all("filling in the command", errors)) }
    }

    fn command_line(&self, host: &HostEntry) -> Result<String, String> {
        if self.is_raw {
            return Ok(self.args.join(" "));
        }
        let quoted_args = self
            .args
            .iter()
            .map(|arg| remote::expand_placeholders(arg, host).map(|arg| values::quoting::shell_word(&arg)));
        Ok(quoted_args.collect::<Result<Vec<_>, _>>()?.join(" "))
    }
}

impl Operation for RemoteCommand {
    fn first_task(&mut self, host: &HostEntry) -> Task {
        // Cannot fail: `check_placeholders` has validated every host.
        Task {
            command: self.command_line(host).unwrap_or_default(),
            stdin_bytes: Arc::clone(&self.stdin_bytes),
        }
    }

    fn next_task(&mut self, _host: &HostEntry, result: &mut SshResult) -> Option<Task> {
        if self.forwards_records && result.truncated {
            result.error = Some(SshError::Output);
            result.reason = Some("output longer than --limit-output".into());
        }
        None
    }

    fn is_negative_answer(&self, result: &SshResult) -> bool {
        self.forwards_records
            && result.error == Some(SshError::HostFailed)
            && result.rc == Some(1)
            && explains_negative_answer(result.stdout.as_deref().unwrap_or_default())
    }

    fn emit_result(&mut self, result: &SshResult, out: &mut Out) -> cli::Result<()> {
        if !self.forwards_records {
            return out.emit(result);
        }
        for line in result.stdout.as_deref().unwrap_or_default().lines() {
            match tag_with_host(line, &result.host) {
                Some(record) => out.emit(&record)?,
                None => cli::warn(format!("{}: {line}", result.host)),
            }
        }

        for line in result.stderr.as_deref().unwrap_or_default().lines() {
            cli::warn(format!("{}: {line}", result.host));
        }
        out.emit(&SshResult { stdout: None, stderr: None, ..result.clone() })
    }
}

/// Returns whether the output has records, and no failed step among them. Without records, status 1 may be
/// the shell's or sudo's.
fn explains_negative_answer(stdout: &str) -> bool {
    let is_failed_step = |line: &str| {
        line.contains(r#""step""#)
            && serde_json::from_str::<Value>(line)
                .is_ok_and(|record| record["record"] == "step" && record["ok"] == false)
    };
    stdout.lines().any(|line| tag_with_host(line, "").is_some()) && !stdout.lines().any(is_failed_step)
}

/// Parses a line as a record and inserts `host` as its second field; `None` if the line is not a record.
fn tag_with_host(line: &str, host: &str) -> Option<Value> {
    let Ok(Value::Object(fields)) = serde_json::from_str(line) else { return None };
    let kind = fields.get("record")?.clone();
    let mut tagged_record = serde_json::Map::new();
    tagged_record.insert("record".into(), kind);
    tagged_record.insert("host".into(), host.into());
    for (name, value) in fields {
        tagged_record.entry(name).or_insert(value);
    }
    Some(Value::Object(tagged_record))
}

/// Returns the arguments that make the shebang's interpreter read a script from standard input; `None` if it
/// is unsupported.
fn interpreter_args(first_line: &str) -> Option<Vec<String>> {
    let Some(line) = first_line.strip_prefix("#!") else {
        return Some(vec!["sh".into(), "-s".into(), "--".into()]);
    };
    let mut args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let interpreter = args
        .iter()
        .map(|arg| Path::new(arg).file_name().unwrap_or_default().to_string_lossy())
        .find(|arg| arg != "env" && !arg.starts_with('-'))?;

    match interpreter.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "sh" | "bash" | "dash" | "ksh" | "zsh" => args.extend(["-s".into(), "--".into()]),
        "python" | "perl" | "ruby" => args.push("-".into()),
        _ => return None,
    }
    Some(args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_the_interpreter_from_the_shebang() {
        let command = |line| interpreter_args(line).unwrap_or_default().join(" ");
        assert_eq!(command("echo hi"), "sh -s --");
        assert_eq!(command("#!/bin/bash -eu"), "/bin/bash -eu -s --");
        assert_eq!(command("#!/usr/bin/env python3.11"), "/usr/bin/env python3.11 -");
        assert_eq!(interpreter_args("#!/usr/bin/awk -f"), None);
    }

    #[test]
    fn a_negative_answer_has_records_and_no_failed_step() {
        let change = r#"{"record":"change","path":"/etc/hosts"}"#;
        let step = |ok| format!("{change}\n{{\"record\":\"step\",\"step\":\"join\",\"ok\":{ok}}}");
        assert!(explains_negative_answer(&format!("a banner\n{change}")));
        assert!(explains_negative_answer(&step(true)));
        assert!(!explains_negative_answer(&step(false)));
        assert!(!explains_negative_answer("a banner"));
        assert!(!explains_negative_answer(""));
    }

    #[test]
    fn adds_the_host_as_second_field_of_a_record() {
        let tagged_record = tag_with_host(r#"{"record":"change","target":"a"}"#, "cp1").unwrap();
        assert_eq!(tagged_record.to_string(), r#"{"record":"change","host":"cp1","target":"a"}"#);
        assert_eq!(super::tag_with_host("[1]", "cp1"), None);
        assert_eq!(super::tag_with_host("hello", "cp1"), None);
    }
}
