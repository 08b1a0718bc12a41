//! Every command's recorded runs: `tools/*/*/tests/cmd/*.toml`.
//!
//! A recorded run is arguments and input, output, messages and status. The
//! runs are the commands' specification. `TRYCMD=overwrite` rewrites
//! them: read the diff as you would read code.

use std::path::{Path, PathBuf};

use crate::common::{self, answers};

/// What a recorded run needs besides the commands and a base system.
enum Need {
    Root,
    Program(&'static str),
}

/// Command, recorded run and its need. A run whose need is not met is reported as skipped.
const NEEDS: &[(&str, &str, Need)] = &[
    ("chart-push", "unavailable-connection-refused", Need::Program("git")),
    // The journals of the `undo` runs record root as the files' owner.
    ("hosts-render", "undo", Need::Root),
    ("lb-apply", "validate-without-ca", Need::Program("haproxy")),
    ("os-harden", "apply", Need::Root),
    ("repo-setup", "undo", Need::Root),
    ("retry", "stops-a-command-that-left-its-group", Need::Program("perl")),
    ("runtime-config", "undo", Need::Root),
    ("ssh-fan", "refused", Need::Program("ssh")),
    ("ssh-fan", "resumed", Need::Program("ssh")),
    ("ssh-fan", "retried", Need::Program("ssh")),
    ("ssh-fan", "too-many-failed", Need::Program("ssh")),
];

#[test]
fn recorded_runs_hold() {
    let root = common::root();
    let cases = trycmd::TestCases::new();
    for tool in common::tools() {
        cases.register_bin(tool.name.clone(), trycmd::schema::Bin::Path(common::binary(&tool.name)));
        cases.case(tool.path.join("tests/cmd/*.toml"));
        for (name, run, need) in NEEDS.iter().filter(|(name, ..)| *name == tool.name) {
            let reason = match need {
                Need::Root if !test_support::is_root() => "needs root".to_owned(),
                Need::Program(program) if !test_support::is_installed(program) => {
                    format!("not installed: {program}")
                }
                _ => continue,
            };
            test_support::skip(&format!("{name}/{run}: {reason}"));
            cases.skip(tool.path.join(format!("tests/cmd/{run}.toml")));
        }
    }
    let fixtures = root.join("tests/fixtures");
    cases.env("TZ", "UTC").env("FIXTURES", fixtures.display().to_string());
    cases.env("AWS_ENDPOINT_URL", answers::serve(&fixtures.join("answers.ndjson")));
    cases.run();
}

/// Commands whose answers are told by the story of a whole flow, not by one of their own.
const TOLD_BY_A_FLOW: &[(&str, &str)] = &[
    ("es-query", "logging/efk-ship.sh"),
    ("img-scan", "images/image-pipeline.sh"),
    ("zbx-send", "monitoring/zabbix.sh"),
    ("zbx-sync", "monitoring/zabbix.sh"),
];

/// A command that answers only with a server has a story of its own in place of recorded answers.
#[test]
fn every_command_has_a_yes_a_no_and_an_invalid() {
    let mut missing = Vec::new();
    for tool in common::tools() {
        let statuses = statuses(&tool.path);
        for wanted in [0, 1, 2] {
            if !statuses.contains(&wanted) && (wanted == 2 || !has_story(&tool)) {
                missing.push(format!("{}: no recorded run with status {wanted}", tool.name));
            }
        }
    }
    assert!(missing.is_empty(), "\n{}", missing.join("\n"));
}

/// Whether a story of its area is called after it, or after it and what happens.
fn has_story(tool: &common::Tool) -> bool {
    let stories = common::root().join("tests/e2e");
    let flow = TOLD_BY_A_FLOW.iter().find(|(name, _)| *name == tool.name);
    if let Some((_, story)) = flow {
        return stories.join(story).exists();
    }
    let area = tool.path.parent().and_then(Path::file_name).unwrap_or_default();
    let names = std::fs::read_dir(stories.join(area)).into_iter().flatten().flatten();
    names
        .filter_map(|story| story.file_name().into_string().ok())
        .any(|story| story.strip_prefix(&tool.name).is_some_and(|rest| rest.starts_with(['-', '.'])))
}

/// The statuses of a tool's recorded runs.
fn statuses(tool: &Path) -> Vec<i32> {
    let cases = std::fs::read_dir(tool.join("tests/cmd")).into_iter().flatten().flatten();
    let tomls =
        cases.map(|case| case.path()).filter(|path: &PathBuf| path.extension().is_some_and(|e| e == "toml"));
    tomls
        .map(|path| {
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            let status = text.lines().find_map(|line| line.strip_prefix("status.code = "));
            status.and_then(|code| code.trim().parse().ok()).unwrap_or(0)
        })
        .collect()
}
