//! Verifies a configuration with containerd itself, for `--verify`.

use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use node::Machine;
use platform::Host;
use process::RunOptions;
use records::Status;

use crate::config::{CONFIG_FILE, imports};
use crate::desired::DesiredConfig;
use crate::evaluation::{self, Evaluation};
use crate::release;
use crate::toml_text::{TomlText, quoted};

/// Runs `containerd config dump` on the fixed text and evaluates the dump. Adds the outcome as a finding, and
/// returns whether containerd confirms the settings.
pub(crate) fn verify(
    evaluation: &mut Evaluation,
    machine: &Machine,
    is_live: bool,
    host: &Host,
    desired: &DesiredConfig,
) -> cli::Result<bool> {
    let installed_release = release::from_binary()?.ok_or_else(|| {
        Error::invalid("verifying", "no containerd here").hint("install it, or leave --verify out")
    })?;
    if !installed_release.is_same_minor(desired.release) {
        let reason = format!(
            "containerd here is {installed_release}, but the configuration is for {}",
            desired.release
        );
        return Err(Error::invalid("verifying", reason));
    }

    if !is_live && evaluation.config_text.get_strings(&["imports"]).is_some_and(|imports| !imports.is_empty())
    {
        return Err(Error::invalid(
            "verifying",
            "in an image tree, imported files are not where containerd looks",
        ));
    }

    let temp_dir = tempfile::tempdir().unavailable("verifying")?;
    let file = temp_dir.path().join("config.toml");

    // A relative import would be looked for next to the copy.
    let copy = with_imports(evaluation.config_text.clone(), |pattern| {
        Some(imports::absolute(CONFIG_FILE, pattern, installed_release))
    });
    std::fs::write(&file, copy.as_str()).unavailable("verifying")?;

    let mut command = Command::new("containerd");
    command.arg("-c").arg(&file).args(["config", "dump"]);
    let run_options = RunOptions::with_timeout(Duration::from_secs(20));
    let output = process::run(&mut command, &run_options).context("verifying")?;
    let report = &mut evaluation.report;
    if !output.exit.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        let message =
            message.lines().last().unwrap_or_default().trim_start_matches("containerd: ").to_owned();
        report.fail("verified", "containerd refuses it").file(CONFIG_FILE).current(message);
        return Ok(false);
    }

    let dump = String::from_utf8_lossy(&output.stdout);
    // The dump already contains the imported settings.
    let dump = TomlText::parse(dump.as_ref())
        .map_or(dump.to_string(), |text| with_imports(text, |_| None).as_str().to_owned());
    let dump_report = evaluation::evaluate(Some(&dump), machine, host, desired).context("verifying")?.report;
    let mismatches: Vec<_> = dump_report
        .findings
        .iter()
        .map(|item| &item.finding)
        .filter(|finding| finding.status == Status::Fail && finding.check != "release")
        .map(|finding| {
            let current = finding.current.as_deref().unwrap_or("missing");
            format!("{} is {current}", finding.check)
        })
        .collect();

    if mismatches.is_empty() {
        report.pass("verified", "containerd reads it as intended").file(CONFIG_FILE);
    } else {
        report
            .fail("verified", "containerd reads it differently")
            .file(CONFIG_FILE)
            .current(mismatches.join(", "));
    }
    Ok(mismatches.is_empty())
}

/// Replaces or removes each entry of `imports`.
fn with_imports(mut text: TomlText, map: impl Fn(&str) -> Option<String>) -> TomlText {
    if let Some(patterns) = text.get_strings(&["imports"]) {
        let items: Vec<_> = patterns.into_iter().filter_map(map).map(|pattern| quoted(&pattern)).collect();
        text.set(&["imports"], &format!("[{}]", items.join(", "))).expect("an array can replace an array");
    }
    text
}
