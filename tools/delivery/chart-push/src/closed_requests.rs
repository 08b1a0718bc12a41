//! Finds the closed merge request that has already proposed an edit.
//!
//! The edits themselves are compared: the command and the message may differ between runs, and the target
//! may have moved on. An edit is a set of changed lines, each identified by its text and its parent keys.

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use fault::{FailureReason, FaultKind};

use crate::git::{Git, History, without_release_logs};
use crate::merge_request::MergeRequest;

/// The hashes of a file's changed lines.
type Changes = HashSet<u64>;

/// Returns the request that has all changes between the commits of `edit`. Otherwise warns about requests that
/// have some of them, or that cannot be read.
pub(crate) fn find_rejection<'a>(
    git: &Git,
    requests: &'a [MergeRequest],
    target: &str,
    edit: [&str; 2],
) -> Result<Option<&'a MergeRequest>, FailureReason> {
    if requests.is_empty() {
        return Ok(None);
    }

    let edited_files = essential_changes(git, edit)?;
    let target_tip = git.fetch(target, History::Full)?;

    // Usually one fetch gets all commits. If it fails, `fetch_head` retries each.
    let commits: Vec<_> = requests.iter().filter_map(commit_id).collect();
    let has_commits = !commits.is_empty() && git.fetch_revisions(&commits).is_ok();
    let mut warnings = Vec::new();
    for request in requests {
        let head = match commit_id(request).filter(|_| has_commits) {
            Some(commit) => Some(commit.to_owned()),
            None => fetch_head(git, request)?,
        };
        let base = head.as_ref().and_then(|head| git.run_local_text(&["merge-base", &target_tip, head]).ok());
        let (Some(base), Some(head)) = (base, head) else {
            warnings.push(format!("not compared with the closed {}: its commits are gone", request.web_url));
            continue;
        };

        let proposed_files: HashSet<_> = git.changed_files(&[&base, &head])?.into_iter().collect();
        let mut repeated_files = Vec::new();
        let mut is_contained = true;
        for (file, changes) in &edited_files {
            let proposed = if proposed_files.contains(file) {
                file_changes(git, [&base, &head], file)
            } else {
                Changes::new()
            };
            is_contained &= !changes.is_empty() && changes.is_subset(&proposed);
            if !changes.is_disjoint(&proposed) {
                repeated_files.push(file.as_str());
            }
        }

        if is_contained {
            return Ok(Some(request));
        }
        if !repeated_files.is_empty() {
            warnings.push(format!(
                "{}: repeats a change of the closed {}",
                repeated_files.join(", "),
                request.web_url
            ));
        }
    }

    warnings.into_iter().for_each(cli::warn);
    Ok(None)
}

fn commit_id(request: &MergeRequest) -> Option<&str> {
    request.sha.as_deref().filter(|sha| !sha.is_empty() && sha.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Fetches the last commit of a request; returns `None` if the server no longer offers it.
fn fetch_head(git: &Git, request: &MergeRequest) -> Result<Option<String>, FailureReason> {
    let head_ref = request.head_ref.clone();
    let branch_ref = format!("refs/heads/{}", request.source_branch);
    for revision in commit_id(request).into_iter().chain([head_ref.as_str(), &branch_ref]) {
        match git.fetch_revisions(&[revision]) {
            // A later request may have reused the name of the branch.
            Ok(tip) => match commit_id(request) {
                Some(commit) => {
                    return Ok(if git.contains(&tip, commit) { Some(commit.to_owned()) } else { None });
                }
                None => return Ok(Some(tip)),
            },
            Err(reason) if reason.kind == FaultKind::Unavailable && Some(revision) != commit_id(request) => {
                return Err(reason);
            }
            Err(_) => {}
        }
    }

    Ok(None)
}

/// Returns the changes of each file. A raised chart version depends on the target, so it counts only if
/// nothing else has changed.
fn essential_changes(git: &Git, edit: [&str; 2]) -> Result<Vec<(String, Changes)>, FailureReason> {
    let mut all = Vec::new();
    let mut essential = Vec::new();
    for file in without_release_logs(&git.changed_files(&edit)?) {
        let [mut before, mut after] = edit.map(|commit| read_file(git, commit, &file));
        all.push((file.clone(), changed_lines(&before, &after)));
        if file.rsplit('/').next() == Some("Chart.yaml") {
            before = without_version(&before);
            after = without_version(&after);
            if before == after {
                continue;
            }
        }
        essential.push((file, changed_lines(&before, &after)));
    }

    Ok(if essential.is_empty() { all } else { essential })
}

fn without_version(chart: &[u8]) -> Vec<u8> {
    let lines = chart.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| !line.starts_with(b"version:")).flatten().copied().collect()
}

fn file_changes(git: &Git, commits: [&str; 2], file: &str) -> Changes {
    let [before, after] = commits.map(|commit| read_file(git, commit, file));
    changed_lines(&before, &after)
}

/// Returns a file's content; one that the commit lacks is empty.
fn read_file(git: &Git, commit: &str, file: &str) -> Vec<u8> {
    git.run_local(&["cat-file", "blob", &format!("{commit}:{file}")]).unwrap_or_default()
}

/// Returns the added lines, or the removed ones if none was added. Which value a new one replaces does not
/// matter.
fn changed_lines(before: &[u8], after: &[u8]) -> Changes {
    let before = line_hashes(before);
    let after = line_hashes(after);
    let added = &after - &before;
    // The hashes of removed lines are inverted, so that removing a line differs from adding it.
    if added.is_empty() { before.difference(&after).map(|hash| !hash).collect() } else { added }
}

/// Hashes each line together with the less indented lines that contain it, and its YAML document's number.
fn line_hashes(content: &[u8]) -> Changes {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut hashes = Changes::new();
    let mut parents = Vec::<(usize, u64)>::new();
    let mut document = 0;
    for line in content.split(|byte| *byte == b'\n') {
        let text = line.trim_ascii();
        if text.is_empty() {
            continue;
        }
        if text.starts_with(b"#") {
            hashes.insert(hasher.hash_one(text));
            continue;
        }

        document += u64::from(line.starts_with(b"---"));
        // A list may have the same indentation as its key, so an item counts as half a column deeper.
        let depth = 2 * (line.len() - line.trim_ascii_start().len()) + usize::from(text.starts_with(b"- "));
        while parents.last().is_some_and(|(parent_depth, _)| *parent_depth >= depth) {
            parents.pop();
        }

        let hash = hasher.hash_one((parents.last().map_or(document, |(_, hash)| *hash), text));
        parents.push((depth, hash));
        hashes.insert(hash);
    }

    hashes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(before: &str, after: &str) -> Changes {
        changed_lines(before.as_bytes(), after.as_bytes())
    }

    #[test]
    fn a_change_is_the_same_after_the_target_has_moved() {
        let first = changes("api:\n  tag: 1\n", "api:\n  tag: 3\n");
        assert_eq!(first.len(), 1);
        assert_eq!(
            first,
            changes("a: b\napi:\n# c\n  port: 2\n  tag: 2\n", "a: b\napi:\n# c\n  port: 2\n  tag: 3\n")
        );
    }

    #[test]
    fn the_same_value_in_another_place_is_another_change() {
        for layout in [
            "api:\n  tag: A\nweb:\n  tag: B\n",
            "images:\n- name: api\n  newTag: A\n- name: web\n  newTag: B\n",
            "api:\n- tag: A\nweb:\n- tag: B\n",
            "tag: A\n---\ntag: B\n",
        ] {
            let set = |name| changes(layout, &layout.replace(name, "2"));
            assert!(!set('A').is_empty() && set('A').is_disjoint(&set('B')), "{layout}");
        }
    }

    #[test]
    fn removing_a_line_differs_from_adding_it() {
        let removal = changes("a: 1\nb: 2\n", "a: 1\n");
        assert!(!removal.is_empty() && removal.is_disjoint(&changes("a: 1\n", "a: 1\nb: 2\n")));
    }
}
