//! Files that lb-render wrote earlier. Their first line identifies them, so no journal is needed.

use std::path::Path;

use cli::Context;
use file_transaction::{DesiredEntry, FileTree};
use records::{Finding, Rule, Severity};

use crate::input::Set;

const HEADER: &str = "# Rendered by lb-render for ";
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Every render starts with this file, and ends with one of those.
const FIRST: &str = "/haproxy/haproxy.cfg";
const LAST: [&str; 2] =
    ["/systemd/system/keepalived.service.d/50-bareplane.conf", "/kubernetes/manifests/keepalived.yaml"];
/// The files that only some renders have.
const OPTIONAL: [&str; 5] = [
    "/systemd/system/bareplane-vipcheck.service",
    "/systemd/system/haproxy.service.d/50-bareplane.conf",
    "/kubernetes/manifests/haproxy.yaml",
    LAST[0],
    LAST[1],
];

const STALE: Rule = Rule::new(
    "lb-apply",
    "stale-file",
    Severity::High,
    "an earlier render had this file, and this one does not",
);
const OTHER_NODE: Rule =
    Rule::new("lb-apply", "other-node", Severity::High, "the file was rendered for another node")
        .fix("check --node; if the machine was renamed or cloned, add --force");

/// Returns the node in a file's header.
pub(crate) fn node_of(content: &str) -> Option<&str> {
    Some(content.lines().next()?.strip_prefix(HEADER)?.split_once(':')?.0)
}

fn installed_node(tree: &FileTree, path: &str) -> cli::Result<Option<String>> {
    let doing = format!("reading {path}");
    let place = tree.resolve(Path::new(path)).context(&doing)?;
    if !place.is_file() {
        return Ok(None);
    }
    let content = files::read(&place, MAX_FILE_BYTES).context(doing)?;
    Ok(node_of(&String::from_utf8_lossy(&content)).map(str::to_owned))
}

/// Returns a finding for each file that the set would take over from another node.
pub(crate) fn of_other_nodes(tree: &FileTree, set: &Set) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (path, node) in &set.rendered {
        if let Some(other) = installed_node(tree, path)?.filter(|other| other != node) {
            let mut finding = OTHER_NODE.pass_if(&set.node, false).with_current(other).with_expected(node);
            finding.file(path);
            findings.push(finding);
        }
    }
    Ok(findings)
}

/// Finds the files that a complete render no longer has. With `prune` it adds their removal to the
/// set; otherwise it returns a finding for each.
pub(crate) fn stale(tree: &FileTree, set: &mut Set, prune: bool) -> cli::Result<Vec<Finding>> {
    let etc = set.rendered.keys().find_map(|path| path.strip_suffix(FIRST));
    let is_complete = |etc: &&str| LAST.iter().any(|last| set.rendered.contains_key(&format!("{etc}{last}")));
    let Some(etc) = etc.filter(is_complete) else { return Ok(Vec::new()) };
    let mut findings = Vec::new();
    for path in OPTIONAL.map(|name| format!("{etc}{name}")) {
        let is_wanted = set.files.iter().any(|file| file.path() == Path::new(&path));
        if is_wanted || installed_node(tree, &path)?.is_none() {
            continue;
        }
        if prune {
            set.files.push(DesiredEntry::absent(path));
            continue;
        }
        let mut finding = STALE.pass_if(&set.node, false);
        finding.fix(
            match path.split("/systemd/system/").nth(1).and_then(|unit| unit.split_once(".service")) {
                Some((unit, _)) => format!("`systemctl disable --now {unit}`, then apply with --prune"),
                None => "apply with --prune".to_owned(),
            },
        );
        finding.file(path);
        findings.push(finding);
    }
    Ok(findings)
}
