//! Stored documents may have the former name of a key. It has the same effect as the current one.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common;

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
