//! Renamed options and document keys: the former name has the same effect as the current one.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common;

/// Name, former name, and one command (with its subcommand) for each definition of the option.
const RENAMED_OPTIONS: &[(&str, &str, &[&str])] = &[
    ("--ack-timeout", "--attempt", &["fluent-out"]),
    ("--cert-file", "--certificate", &["nifi-flow plan"]),
    ("--cloudtrail", "--used", &["iam-lint"]),
    ("--discovery-timeout", "--await-items", &["zbx-send"]),
    ("--idempotency-param", "--once", &["jenkins-run"]),
    ("--if-no-gate", "--none", &["sonar-gate"]),
    ("--interfaces", "--reach", &["zbx-sync plan"]),
    ("--key-file", "--key", &["nifi-flow plan"]),
    ("--lake", "--url", &["lake-sink"]),
    ("--max-deleted-bytes", "--hold", &["log-tail"]),
    ("--multiline-start", "--begins", &["log-parse"]),
    ("--parent-group", "--within", &["nifi-flow plan"]),
    ("--passthrough", "--pass", &["zbx-lld"]),
    ("--principal", "--by", &["iam-lint"]),
    ("--repos", "--with", &["repo-setup plan"]),
    (
        "--request-timeout",
        "--attempt",
        &["dag-watch", "efk-ship", "es-query", "ipmi-metrics", "lake-sink", "snmp-metrics"],
    ),
    ("--retry-timeout", "--patience", &["efk-ship", "fluent-out", "jenkins-run"]),
    ("--stall-timeout", "--stall", &["img-scan", "kafka-relay", "lake-sink"]),
    ("--start-over", "--again", &["node-replace plan"]),
    ("--stats-file", "--typed", &["lb-stats"]),
    ("--version-field", "--newer-by", &["nosql-put", "warehouse-load plan"]),
    ("--who-can", "--who", &["iam-lint"]),
];

/// A renamed key, and a run that reads it.
struct RenamedKey {
    name: &'static str,
    alias: &'static str,
    /// The command line; it reads the file `document.yaml`.
    command: &'static str,
    /// The document, with `KEY` where the entry goes.
    document: &'static str,
    valid_value: &'static str,
}

const AUDIT_COMMAND: &str = "os-audit --root . --rules document.yaml --only a --at 2026-01-01T00:00:00Z";
const AUDIT_RULES_DOCUMENT: &str =
    "{version: 1, rules: [{id: a, why: b, sysctl: {key: vm.swappiness, is: \"1\"}, KEY}]}";
const ASSOCIATION_DOCUMENT: &str = "{version: 1, name: base, targets: all, script: \"#!/bin/sh\", KEY}";

const RENAMED_KEYS: &[RenamedKey] = &[
    RenamedKey {
        name: "warn_only",
        alias: "advice",
        command: AUDIT_COMMAND,
        document: AUDIT_RULES_DOCUMENT,
        valid_value: "true",
    },
    RenamedKey {
        name: "remediate",
        alias: "mend",
        command: AUDIT_COMMAND,
        document: AUDIT_RULES_DOCUMENT,
        valid_value: "false",
    },
    RenamedKey {
        name: "remediate_unless",
        alias: "mend_unless",
        command: AUDIT_COMMAND,
        document: AUDIT_RULES_DOCUMENT,
        valid_value: "/etc",
    },
    RenamedKey {
        name: "max_concurrency",
        alias: "at_once",
        command: "ssm-associate render document.yaml",
        document: ASSOCIATION_DOCUMENT,
        valid_value: "10%",
    },
    RenamedKey {
        name: "max_errors",
        alias: "errors",
        command: "ssm-associate render document.yaml",
        document: ASSOCIATION_DOCUMENT,
        valid_value: "1",
    },
    RenamedKey {
        name: "incomplete_scan",
        alias: "unjudged",
        command: "scan-gate document.yaml scan",
        document: "{version: 1, KEY}",
        valid_value: "deny",
    },
    RenamedKey {
        name: "hysteresis",
        alias: "margin",
        command: "thresh document.yaml",
        document: "{version: 1, limits: [{above: {warning: 1}, KEY}]}",
        valid_value: "2",
    },
    RenamedKey {
        name: "enum_values",
        alias: "means",
        // The list of targets is empty, so the run ends after reading the profile.
        command: "snmp-metrics --profile document.yaml --targets-from /dev/null",
        document: "{version: 1, below: 1.3.6.1, groups: {a: {at: 1.3.6.1.9, metrics: {part_health: {oid: 1, KEY}}}}}",
        valid_value: "{1: ok}",
    },
    RenamedKey {
        name: "version_field",
        alias: "newer_by",
        command: "dag-render document.yaml",
        document: "{version: 1, name: p, kafka: {brokers: [\"kafka:9092\"]}, topics: {T: {}}, sinks: [\
            {kind: nosql, name: n, from: [T], store: redis, url: \"redis://cache\", table: t, pk: id, KEY}]}",
        valid_value: "rev",
    },
    RenamedKey {
        name: "version_field",
        alias: "newer_by",
        command: "dag-render document.yaml",
        document: "{version: 1, name: p, kafka: {brokers: [\"kafka:9092\"]}, topics: {T: {}}, sinks: [\
            {kind: lake, name: l, from: [T], url: \"s3://b/p\"}, \
            {kind: warehouse, name: w, from: l, url: \"redshift://u@c/d\", table: t, KEY}]}",
        valid_value: "rev",
    },
];

/// A scan with packages that could not be checked.
const INCOMPLETE_SCAN: &str = r#"{"record":"coverage","target":"old:1","digest":null,"sets":[],"unread":[],"findings":0,"error":"no_data"}
"#;

/// Returns a predicate for whether this test run covers the command of a command line.
fn selected_commands() -> impl Fn(&str) -> bool {
    let tools = common::tools();
    move |line| tools.iter().any(|tool| line.split(' ').next() == Some(&tool.name))
}

/// Runs a command line in a directory. Returns the status, and standard output followed by standard error.
fn run_command_line(directory: &Path, line: &str) -> (Option<i32>, String) {
    let mut argv = line.split(' ');
    let output = Command::new(common::binary(argv.next().expect("a command")))
        .args(argv)
        .current_dir(directory)
        .stdin(Stdio::null())
        .output()
        .expect("a built command starts");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Returns the selected rows of `RENAMED_OPTIONS`, one for each command.
fn selected_options() -> Vec<(&'static str, &'static str, &'static str)> {
    let is_selected = selected_commands();
    let rows = RENAMED_OPTIONS
        .iter()
        .flat_map(|&(name, alias, commands)| commands.iter().map(move |&command| (name, alias, command)));
    rows.filter(|(_, _, command)| is_selected(command)).collect()
}

#[test]
fn both_names_select_the_same_option() {
    let root = common::root();
    for (name, alias, command) in selected_options() {
        // The usage error names the option that the parser selected: a flag takes no value, others need one.
        let suffix = if ["--passthrough", "--start-over"].contains(&name) { "=x" } else { "" };
        let (status, message) = run_command_line(&root, &format!("{command} {alias}{suffix}"));
        assert!(status == Some(2) && message.contains(name), "{command} {alias}: {message}");
        assert_eq!(run_command_line(&root, &format!("{command} {name}{suffix}")), (status, message));
    }
}

#[test]
fn help_manual_and_completions_show_the_name_before_the_alias() {
    let root = common::root();
    for (name, alias, command) in selected_options() {
        let program = command.split(' ').next().expect("a command");
        let generate_commands = ["man", "bash", "zsh"].map(|kind| format!("{program} --generate {kind}"));
        for line in generate_commands.into_iter().chain([format!("{command} --help")]) {
            let help_text = run_command_line(&root, &line).1.replace("\\-", "-").replace("\\fB", "");
            let tokens = || help_text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
            let [name_at, alias_at] = [name, alias].map(|option| tokens().position(|word| word == option));
            assert!(name_at.is_some() && alias_at.is_some(), "{line}: {name} {alias}");
            // bash sorts its candidates itself.
            assert!(name_at < alias_at || line.ends_with("bash"), "{line}: {alias} comes first");
        }
    }
}

#[test]
fn a_key_works_under_either_name_but_not_under_both() {
    let is_selected = selected_commands();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path();
    fs::create_dir(directory.join("etc")).unwrap();
    fs::write(directory.join("etc/os-release"), "ID=debian\nVERSION_ID=12\n").unwrap();
    fs::write(directory.join("scan"), INCOMPLETE_SCAN).unwrap();
    for RenamedKey { name, alias, command, document, valid_value } in
        RENAMED_KEYS.iter().filter(|key| is_selected(key.command))
    {
        let run_with = |entries: String| {
            fs::write(directory.join("document.yaml"), document.replace("KEY", &entries)).unwrap();
            run_command_line(directory, command)
        };
        let expected = run_with(format!("{name}: {valid_value}"));
        assert!(!expected.1.contains("line 1 column"), "{name}: {expected:?}");
        assert_eq!(run_with(format!("{alias}: {valid_value}")), expected, "{alias}");

        for key in [name, alias] {
            let (status, message) = run_with(format!("{key}: [[]]"));
            assert!(
                status == Some(2) && message.contains(key) && !message.contains("unknown key"),
                "{key}: {message}"
            );
        }

        let (status, message) = run_with(format!("{name}: {valid_value}, {alias}: {valid_value}"));
        assert!(
            status == Some(2) && message.contains(&format!("{alias}: is an alias of `{name}`")),
            "{message}"
        );
    }
}
