//! Generates the man pages by running each command with `--generate man`.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::workspace::{Package, Workspace};
use crate::{Report, Result, generated, see_also};

/// The command that generates the page of a cluster flow, when it is started under that flow's name.
const FLOW_RUNNER: &str = "cluster-flow";

/// Writes `man/TOOL.1` for every command, or for one. The pages of the commands
/// in `BAREPLANE_SKIP` are left alone, unless one is requested by name.
pub(crate) fn write(workspace: &Workspace, only: Option<&str>, check: bool) -> Result<Report> {
    let skipped_names = std::env::var("BAREPLANE_SKIP").unwrap_or_default();
    let is_skipped = |name: &str| skipped_names.split_whitespace().any(|skipped| skipped == name);
    let mut pages = Vec::new();
    for tool in
        workspace.tools().filter(|tool| only.map_or(!is_skipped(&tool.name), |name| name == tool.name))
    {
        let mut names = vec![tool.name.clone()];
        if tool.name == FLOW_RUNNER {
            names.extend(cluster_flows(workspace)?);
        }
        for name in names {
            let page = generate(workspace, tool, &name)?;
            pages.push((format!("man/{name}.1"), page));
        }
    }

    if pages.is_empty()
        && let Some(name) = only
    {
        return Err(format!("no such command: {name}"));
    }

    let skipped_flows = if is_skipped(FLOW_RUNNER) { cluster_flows(workspace)? } else { Vec::new() };
    let is_left_alone = |name: &str| is_skipped(name) || skipped_flows.iter().any(|flow| flow == name);
    generated::sync_files(&workspace.root, &pages, check, |path| {
        let name = path.strip_circumfix("man/", ".1");
        only.is_none() && name.is_some_and(|name| !is_left_alone(name))
    })
}

/// Returns the flows of the area `cluster`, which are wrappers around [`FLOW_RUNNER`].
pub(crate) fn cluster_flows(workspace: &Workspace) -> Result<Vec<String>> {
    let list = fs::read_to_string(workspace.root.join("scripts/flows"));
    let list = list.map_err(|error| format!("reading scripts/flows: {error}"))?;

    let mut names = Vec::new();
    for line in list.lines().filter(|line| !line.starts_with('#')) {
        if let [name, "cluster", ..] = line.split(' ').collect::<Vec<_>>()[..] {
            names.push(name.to_owned());
        }
    }
    Ok(names)
}

/// Runs a command under this name, and returns the page that it prints.
fn generate(workspace: &Workspace, tool: &Package, name: &str) -> Result<String> {
    let binary = workspace.binary(&tool.name);
    let output = Command::new(&binary).arg0(name).args(["--generate", "man"]).output().map_err(|error| {
        let selection = if tool.is_default { "--bin" } else { "--package" };
        format!("running {}: {error}; `cargo build {selection} {}` builds it", binary.display(), tool.name)
    })?;

    if !output.status.success() {
        return Err(format!("{name} --generate man: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(see_also::replace_section(&String::from_utf8_lossy(&output.stdout), tool, workspace))
}
