//! Generates the man pages by running each command with `--generate man`.

use std::process::Command;

use crate::workspace::Workspace;
use crate::{Report, Result, generated, see_also};

/// Writes `man/TOOL.1` for every command, or for one. The pages of the commands
/// in `BAREPLANE_SKIP` are left alone, unless one is requested by name.
pub(crate) fn write(workspace: &Workspace, only: Option<&str>, check: bool) -> Result<Report> {
    let skipped_names = std::env::var("BAREPLANE_SKIP").unwrap_or_default();
    let is_skipped = |name: &str| skipped_names.split_whitespace().any(|skipped| skipped == name);
    let mut pages = Vec::new();
    for tool in
        workspace.tools().filter(|tool| only.map_or(!is_skipped(&tool.name), |name| name == tool.name))
    {
        let binary = workspace.binary(&tool.name);
        let output = Command::new(&binary).args(["--generate", "man"]).output().map_err(|error| {
            let selection = if tool.is_default { "--bin" } else { "--package" };
            format!(
                "running {}: {error}; `cargo build {selection} {}` builds it",
                binary.display(),
                tool.name
            )
        })?;

        if !output.status.success() {
            return Err(format!("{} --generate man: {}", tool.name, String::from_utf8_lossy(&output.stderr)));
        }

        let page = see_also::replace_section(&String::from_utf8_lossy(&output.stdout), tool, workspace);
        pages.push((format!("man/{}.1", tool.name), page));
    }

    if pages.is_empty()
        && let Some(name) = only
    {
        return Err(format!("no such command: {name}"));
    }

    generated::sync_files(&workspace.root, &pages, check, |path| {
        let name = path.strip_circumfix("man/", ".1");
        only.is_none() && name.is_some_and(|name| !is_skipped(name))
    })
}
