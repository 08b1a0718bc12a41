//! Compares the number of third-party packages that each command compiles with its `max-packages`.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use crate::Result;
use crate::workspace::Workspace;

/// The most that a budget may exceed the count, so that a removed dependency cannot return unnoticed.
const MAX_SLACK: usize = 20;

/// Returns the violations. Packages are counted with the features that a workspace build gives them.
pub(crate) fn check(workspace: &Workspace) -> Result<Vec<String>> {
    let default_tree = cargo_tree(&[])?;
    let mut violations = Vec::new();
    for tool in workspace.tools() {
        let own_tree = if tool.is_default { None } else { Some(cargo_tree(&["--package", &tool.name])?) };
        let count = third_party_count(own_tree.as_ref().unwrap_or(&default_tree), &tool.name);
        let name = &tool.name;
        let suggested = (count + 3).next_multiple_of(5);

        if count > tool.max_packages {
            violations.push(format!(
                "{name}: compiles {count} third-party packages, over its budget; remove a dependency \
                 (`cargo tree --package {name}`), or set max-packages = {suggested}"
            ));
        } else if count + MAX_SLACK < tool.max_packages {
            violations.push(format!(
                "{name}: compiles only {count} third-party packages; set max-packages = {suggested}"
            ));
        }
    }

    Ok(violations)
}

/// Returns the dependency tree for amd64, so that the counts are the same on every machine.
fn cargo_tree(selection: &[&str]) -> Result<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--edges=normal,build",
            "--prefix=depth",
            "--format= {p}",
            "--target=x86_64-unknown-linux-gnu",
        ])
        .args(selection)
        .output()
        .map_err(|error| format!("running cargo tree: {error}"))?;
    if !output.status.success() {
        return Err(format!("running cargo tree: {}", String::from_utf8_lossy(&output.stderr)));
    }

    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Counts the packages without a local path that `name` depends on, directly or not. A line of `tree` is
/// `DEPTH NAME VERSION [(PATH)]`, and ends with `(*)` if the package's dependencies are listed elsewhere.
fn third_party_count(tree: &str, name: &str) -> usize {
    let mut dependencies: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut ancestors = Vec::<&str>::new();
    let mut pending = Vec::new();
    for (depth, package) in tree.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once(' ')) {
        ancestors.truncate(depth.parse().unwrap_or_default());
        match ancestors.last() {
            Some(parent) => dependencies.entry(parent).or_default().push(package),
            None if package.split(' ').next() == Some(name) => pending.push(package),
            None => {}
        }
        ancestors.push(package);
    }

    let mut reached = BTreeSet::new();
    while let Some(package) = pending.pop() {
        if reached.insert(package) {
            pending.extend(dependencies.get(package).into_iter().flatten());
        }
    }
    reached.iter().filter(|package| !package.contains(" (/")).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_version_once_and_follows_elided_subtrees() {
        let tree = "0 a v1 (/w/a)\n1 cli v1 (/w/cli)\n2 clap v4\n3 syn v2\n1 tokio v1\n\n\
                    0 ab v1 (/w/ab)\n1 cli v1 (/w/cli) (*)\n1 derive v1 (proc-macro)\n2 syn v1\n2 syn v2\n";
        assert_eq!(third_party_count(tree, "a"), ["clap", "syn 2", "tokio"].len());
        assert_eq!(third_party_count(tree, "ab"), ["clap", "syn 2", "derive", "syn 1"].len());
    }
}
