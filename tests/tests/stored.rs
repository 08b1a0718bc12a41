//! Compatibility tests: the commands resume from the state that earlier releases stored, in
//! `tests/fixtures/stored`.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use crate::common;

#[test]
fn commands_resume_from_every_stored_sample() {
    let samples = common::root().join("tests/fixtures/stored");
    if !test_support::has_programs(&["jq", "python3"]) {
        return;
    }

    let tools = common::all_tools();
    let mut passed_count = 0;
    for sample in fs::read_dir(&samples).expect("there are samples").flatten() {
        let name = sample.file_name().to_string_lossy().into_owned();
        if !sample.path().is_dir() {
            continue;
        }

        let script = fs::read_to_string(sample.path().join("goes-on")).expect("a sample has a script");
        // A sample with heavy servers names the end-to-end test that runs it.
        if common::uses_skipped_tool(&script) || script.contains("tests/e2e/") {
            continue;
        }

        common::build(
            tools.iter().map(|tool| tool.name.as_str()).filter(|name| common::mentions(&script, name)),
        );

        let dir = tempfile::tempdir().expect("a temporary folder");
        copy_tree(&sample.path(), &dir.path().join(&name));
        std::os::unix::fs::symlink(samples.join("kit.sh"), dir.path().join("kit.sh")).expect("a link");

        let search_path = env::join_paths(
            [common::bin_dir()].into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap_or_default())),
        );
        let output = Command::new("bash")
            .arg("goes-on")
            .current_dir(dir.path().join(&name))
            .env("PATH", search_path.expect("a path"))
            .output()
            .expect("bash runs");

        let stderr = String::from_utf8_lossy(&output.stderr);
        match output.status.code() {
            Some(0) => passed_count += 1,
            Some(77) => test_support::skip(&format!("{name}: {stderr}")),
            _ => panic!("{name}: {stderr}"),
        }
    }

    assert!(passed_count > 0, "no sample ran");
}

/// Copies files, directories and symlinks with their attributes.
fn copy_tree(from: &Path, to: &Path) {
    let copy_status = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copy_status.is_ok_and(|status| status.success()), "{} cannot be copied", from.display());
}
