//! Runs every command's recorded runs: the trycmd cases in `tools/*/*/tests/cmd/*.toml`.
//!
//! A recorded run holds arguments, input, output, messages and exit status. The runs are the commands'
//! specification. `TRYCMD=overwrite` rewrites them; review that diff as you would review code.

use std::path::{Path, PathBuf};

use crate::common::{self, aws_stub};

/// A requirement of a recorded run beyond the commands and a base system.
enum Requirement {
    Root,
    Program(&'static str),
}

/// Command, recorded run and requirement. A run whose requirement is not met is reported as skipped.
const REQUIREMENTS: &[(&str, &str, Requirement)] = &[
    ("chart-push", "unavailable-connection-refused", Requirement::Program("git")),
    // The journals of the `undo` runs record root as the files' owner.
    ("hosts-render", "undo", Requirement::Root),
    ("lb-apply", "validate-without-ca", Requirement::Program("haproxy")),
    ("os-harden", "apply", Requirement::Root),
    ("repo-setup", "undo", Requirement::Root),
    ("retry", "stops-a-command-that-left-its-group", Requirement::Program("perl")),
    ("runtime-config", "undo", Requirement::Root),
    ("ssh-fan", "refused", Requirement::Program("ssh")),
    ("ssh-fan", "resumed", Requirement::Program("ssh")),
    ("ssh-fan", "retried", Requirement::Program("ssh")),
    ("ssh-fan", "too-many-failed", Requirement::Program("ssh")),
];

pub(crate) const AWS_RESPONSES: &str = "tests/fixtures/answers.ndjson";

#[test]
fn recorded_runs_match() {
    cases(&common::root()).run();
}

/// Returns the recorded runs of a source tree, which may be that of an earlier release.
pub(crate) fn cases(root: &Path) -> trycmd::TestCases {
    let cases = trycmd::TestCases::new();
    for tool in common::tools() {
        cases.register_bin(tool.name.clone(), trycmd::schema::Bin::Path(common::binary(&tool.name)));
        let directory =
            root.join(tool.path.strip_prefix(common::root()).expect("the command is in the checkout"));
        cases.case(directory.join("tests/cmd/*.toml"));

        for (name, run, requirement) in REQUIREMENTS.iter().filter(|(name, ..)| *name == tool.name) {
            let reason = match requirement {
                Requirement::Root if !test_support::is_root() => "needs root".to_owned(),
                Requirement::Program(program) if !test_support::is_installed(program) => {
                    format!("not installed: {program}")
                }
                _ => continue,
            };
            test_support::skip(&format!("{name}/{run}: {reason}"));
            cases.skip(directory.join(format!("tests/cmd/{run}.toml")));
        }
    }

    let fixtures = root.join("tests/fixtures");
    cases.env("TZ", "UTC").env("FIXTURES", fixtures.display().to_string());

    // A name that does not resolve would go to the proxy of whoever runs the tests.
    for name in ["https_proxy", "http_proxy", "all_proxy"] {
        cases.env(name, "").env(name.to_uppercase(), "");
    }

    // Nor may a run find their cluster.
    cases.env("KUBECONFIG", "").env("KUBERNETES_SERVICE_HOST", "");
    cases.env("AWS_ENDPOINT_URL", aws_stub::serve(&root.join(AWS_RESPONSES)));
    cases.env("AWS_EC2_METADATA_DISABLED", "true");
    cases.env("AWS_CONFIG_FILE", "/dev/null").env("AWS_SHARED_CREDENTIALS_FILE", "/dev/null");
    cases
}

/// Commands that are covered by the end-to-end test of a whole workflow, instead of one named after them.
const COVERED_BY_WORKFLOW_TEST: &[(&str, &str)] = &[
    ("copy-diff", "streaming/capture.sh"),
    ("es-query", "logging/efk-ship.sh"),
    ("host-image", "../slow-oracles/bare-metal"),
    ("host-up", "../slow-oracles/bare-metal"),
    ("img-scan", "images/image-pipeline.sh"),
    ("zbx-send", "monitoring/zabbix.sh"),
    ("zbx-sync", "monitoring/zabbix.sh"),
];

/// A command that needs a server for statuses 0 and 1 may have an end-to-end test instead of those runs.
#[test]
fn every_command_has_runs_with_status_0_1_and_2() {
    let mut missing_runs = Vec::new();
    for tool in common::tools() {
        let statuses = recorded_statuses(&tool.path);
        for status in [0, 1, 2] {
            if !statuses.contains(&status) && (status == 2 || !has_e2e_test(&tool)) {
                missing_runs.push(format!("{}: no recorded run with status {status}", tool.name));
            }
        }
    }
    assert!(missing_runs.is_empty(), "\n{}", missing_runs.join("\n"));
}

/// Whether the command has an end-to-end test: a script in its area whose name starts with the command's, or
/// a workflow test.
fn has_e2e_test(tool: &common::Tool) -> bool {
    let e2e_dir = common::root().join("tests/e2e");
    let workflow = COVERED_BY_WORKFLOW_TEST.iter().find(|(name, _)| *name == tool.name);
    if let Some((_, script)) = workflow {
        return e2e_dir.join(script).exists();
    }
    let area = tool.path.parent().and_then(Path::file_name).unwrap_or_default();
    let names = std::fs::read_dir(e2e_dir.join(area)).into_iter().flatten().flatten();
    names
        .filter_map(|script| script.file_name().into_string().ok())
        .any(|script| script.strip_prefix(&tool.name).is_some_and(|rest| rest.starts_with(['-', '.'])))
}

/// Returns the exit statuses of a command's recorded runs.
fn recorded_statuses(tool: &Path) -> Vec<i32> {
    let cases = std::fs::read_dir(tool.join("tests/cmd")).into_iter().flatten().flatten();
    let tomls =
        cases.map(|case| case.path()).filter(|path: &PathBuf| path.extension().is_some_and(|e| e == "toml"));
    tomls
        .map(|path| {
            let case_toml = std::fs::read_to_string(&path).unwrap_or_default();
            let status = case_toml.lines().find_map(|line| line.strip_prefix("status.code = "));
            status.and_then(|code| code.trim().parse().ok()).unwrap_or(0)
        })
        .collect()
}
