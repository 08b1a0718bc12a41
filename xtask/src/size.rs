//! Compares the sizes of the release binaries with their budgets.

use std::fs;

use crate::workspace::{Package, Workspace};
use crate::{Report, Result};

/// Returns the size budget of a stripped command in bytes, which depends on its heaviest dependency.
fn size_budget(tool: &Package) -> u64 {
    let depends_on = |name| tool.dependencies.iter().any(|used| used == name);
    let megabytes = match () {
        // The etcd client links gRPC and HTTP/2, in addition to the HTTP client for metrics.
        () if depends_on("etcd") => 5.5,
        () if depends_on("http-client") => 4.0,
        () if depends_on("probe") || depends_on("platform") => 2.0,
        () => 1.5,
    };
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few million")]
    let budget_bytes = (megabytes * 1e6) as u64;
    budget_bytes
}

/// Lists every command's size, and fails if one is over its budget.
pub(crate) fn check(workspace: &Workspace) -> Result<Report> {
    let mut report = Report { lines: Vec::new(), is_success: true };
    for tool in workspace.tools() {
        let binary = workspace.target_dir.join("release").join(&tool.name);
        let size_bytes = fs::metadata(&binary)
            .map_err(|error| format!("{}: {error}; `cargo build --release` builds it", binary.display()))?
            .len();
        let budget = size_budget(tool);
        let verdict = if size_bytes > budget { "over" } else { "ok" };
        report.is_success &= size_bytes <= budget;

        report.lines.push(format!(
            "{:16} {:6} kB of {:6} kB  {verdict}",
            tool.name,
            size_bytes / 1000,
            budget / 1000
        ));
    }

    Ok(report)
}
