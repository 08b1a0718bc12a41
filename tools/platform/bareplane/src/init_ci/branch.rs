//! Finds the branch whose commits are released.

use std::process::Command;
use std::time::Duration;

use process::RunOptions;

const TIMEOUT: Duration = Duration::from_secs(30);

fn git(args: &[&str]) -> Option<String> {
    let output = process::run(Command::new("git").args(args), &RunOptions::with_timeout(TIMEOUT)).ok()?;
    if !output.exit.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns the default branch of the remote `origin`. Without one, it guesses, with a warning.
pub(super) fn find_default() -> String {
    let head = git(&["symbolic-ref", "--quiet", "refs/remotes/origin/HEAD"]);
    if let Some(name) = head.as_ref().and_then(|head| head.strip_prefix("refs/remotes/origin/")) {
        return name.to_owned();
    }

    let exists =
        |name: &&str| git(&["rev-parse", "--verify", "--quiet", &format!("refs/heads/{name}")]).is_some();
    let usual = ["main", "master"].into_iter().find(exists).map(str::to_owned);
    let name = usual
        .or_else(|| git(&["symbolic-ref", "--quiet", "--short", "HEAD"]))
        .unwrap_or_else(|| "main".to_owned());
    cli::warn_with_hint(
        format!("Git does not know the default branch: releasing {name}"),
        "if it is another, change `branches` in the pipeline",
    );
    name
}
