//! Files that lb-render wrote earlier. Their first line identifies them, so no journal is needed.

use std::path::Path;

use cli::Context;
use file_transaction::{DesiredEntry, FileTree};
use records::{Finding, Rule, Severity};

use crate::input::FileSet;

const RENDER_HEADER_PREFIX: &str = "# Rendered by lb-render for ";
const MAX_FILE_BYTES: u64 = 16 << 20;

/// First file of every render. A complete render also has one of `LAST_FILES`.
const FIRST_FILE: &str = "/haproxy/haproxy.cfg";
const LAST_FILES: [&str; 2] =
    ["/systemd/system/keepalived.service.d/50-bareplane.conf", "/kubernetes/manifests/keepalived.yaml"];
/// A unit that only haproxy's drop-in starts, so that it can go without `--prune`.
const LISTENERS_UNIT: &str = "/systemd/system/bareplane-listeners.service";
/// The files that only some renders have.
const OPTIONAL_FILES: [&str; 6] = [
    LISTENERS_UNIT,
    "/systemd/system/bareplane-vipcheck.service",
    "/systemd/system/haproxy.service.d/50-bareplane.conf",
    "/kubernetes/manifests/haproxy.yaml",
    LAST_FILES[0],
    LAST_FILES[1],
];

const STALE_FILE_RULE: Rule = Rule::new(
    "lb-apply",
    "stale-file",
    Severity::High,
    "an earlier render had this file, and this one does not",
);
const OTHER_NODE_RULE: Rule =
    Rule::new("lb-apply", "other-node", Severity::High, "the file was rendered for another node").fix(
        "check the host's name; if the machine was renamed or cloned, run `lb-apply apply --force` there",
    );

/// Returns the node in a file's header.
pub(crate) fn header_node(content: &str) -> Option<&str> {
    Some(content.lines().next()?.strip_prefix(RENDER_HEADER_PREFIX)?.split_once(':')?.0)
}

fn installed_node(tree: &FileTree, path: &str) -> cli::Result<Option<String>> {
    let context = format!("reading {path}");
    let real_path = tree.resolve(Path::new(path)).context(&context)?;
    if !real_path.is_file() {
        return Ok(None);
    }
    let content = files::read(&real_path, MAX_FILE_BYTES).context(context)?;
    Ok(header_node(&String::from_utf8_lossy(&content)).map(str::to_owned))
}

/// Returns a finding for each file that the set would take over from another node.
pub(crate) fn other_node_findings(tree: &FileTree, file_set: &FileSet) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (path, node) in &file_set.rendered_for {
        if let Some(installed_for) = installed_node(tree, path)?.filter(|installed_for| installed_for != node)
        {
            let mut finding = OTHER_NODE_RULE
                .pass_if(&file_set.node, false)
                .with_current(installed_for)
                .with_expected(node);
            finding.file(path);
            findings.push(finding);
        }
    }

    Ok(findings)
}

/// Finds the files that a complete render no longer has. With `prune` it adds their removal to the
/// set; otherwise it returns a finding for each.
pub(crate) fn find_stale_files(
    tree: &FileTree,
    file_set: &mut FileSet,
    prune: bool,
) -> cli::Result<Vec<Finding>> {
    let etc_dir = file_set.rendered_for.keys().find_map(|path| path.strip_suffix(FIRST_FILE));
    let is_complete = |etc_dir: &&str| {
        LAST_FILES.iter().any(|last| file_set.rendered_for.contains_key(&format!("{etc_dir}{last}")))
    };
    let Some(etc_dir) = etc_dir.filter(is_complete) else { return Ok(Vec::new()) };
    let mut findings = Vec::new();
    for path in OPTIONAL_FILES.map(|name| format!("{etc_dir}{name}")) {
        let is_wanted = file_set.files.iter().any(|file| file.path() == Path::new(&path));
        if is_wanted || installed_node(tree, &path)?.is_none() {
            continue;
        }
        if prune || path.ends_with(LISTENERS_UNIT) {
            file_set.files.push(DesiredEntry::absent(path));
            continue;
        }

        let mut finding = STALE_FILE_RULE.pass_if(&file_set.node, false);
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
