//! Chooses the source branch of the merge request.
//!
//! GitLab keeps the branch of a closed merge request, and that of a merged one unless it is configured to
//! delete it. Such a branch is left as it is, with any commits that users have added, and the next request
//! gets a new one: `NAME--2`, `NAME--3`.

use fault::FailureReason;

use crate::git::{Git, History};
use crate::merge_request::{MergeRequest, MergeRequestClient};

const NUMBER_SEPARATOR: &str = "--";

/// The commits that an edit starts from.
#[derive(Clone, Debug)]
pub(crate) struct StartPoint {
    pub(crate) branch: String,
    pub(crate) target_tip: String,
    /// The tip of the source branch, if it holds changes that still wait to be merged.
    pub(crate) unmerged_tip: Option<String>,
}

/// Fetches the target, and the newest source branch of this name.
pub(crate) fn choose_start_point(
    git: &Git,
    requests: &MergeRequestClient,
    name: &str,
    target: &str,
    history: History,
) -> Result<StartPoint, FailureReason> {
    let existing_branches = git.branches(&format!("{name}*"))?;
    let Some(number) = existing_branches.iter().filter_map(|branch| branch_number(name, branch)).max() else {
        return Ok(StartPoint {
            branch: name.to_owned(),
            target_tip: git.fetch(target, history)?,
            unmerged_tip: None,
        });
    };

    let branch = numbered_name(name, number);
    let target_tip = git.fetch(target, History::Full)?;
    let source_tip = match git.fetch(&branch, History::Full) {
        // The branch was merged and deleted after it was listed.
        Err(reason) if reason.code == "not_found" => target_tip.clone(),
        fetched => fetched?,
    };
    if git.contains(&target_tip, &source_tip) {
        return Ok(StartPoint { branch, target_tip, unmerged_tip: None });
    }

    // A request may be of an earlier branch of the same name, or completely merged.
    let has_unmerged_commits = |request: &MergeRequest| {
        request
            .sha
            .as_ref()
            .is_none_or(|sha| git.contains(&source_tip, sha) && !git.contains(&target_tip, sha))
    };

    let mut branch_requests = requests.list(&branch, Some(target))?;
    if branch_requests.iter().any(|request| request.is_open) {
        return Ok(StartPoint { branch, target_tip, unmerged_tip: Some(source_tip) });
    }
    if name != default_name(target) {
        branch_requests = requests.list(&branch, None)?;
    }

    Ok(match branch_requests.iter().find(|request| request.is_open || has_unmerged_commits(request)) {
        Some(request) => {
            cli::verbose(format!("{branch} belongs to {}, and is left as it is", request.web_url));
            StartPoint {
                branch: numbered_name(name, number.saturating_add(1)),
                target_tip,
                unmerged_tip: None,
            }
        }
        // A run was killed between its push and its request, or a person has prepared the branch.
        None => StartPoint { branch, target_tip, unmerged_tip: Some(source_tip) },
    })
}

pub(crate) fn default_name(target: &str) -> String {
    format!("chart-push-{target}")
}

fn numbered_name(name: &str, number: u32) -> String {
    if number == 1 { name.to_owned() } else { format!("{name}{NUMBER_SEPARATOR}{number}") }
}

/// Returns the number of a source branch of this name; the inverse of [`numbered_name`].
pub(crate) fn branch_number(name: &str, branch: &str) -> Option<u32> {
    let suffix = branch.strip_prefix(name)?;
    let number = if suffix.is_empty() { 1 } else { suffix.strip_prefix(NUMBER_SEPARATOR)?.parse().ok()? };
    if number == 0 || numbered_name(name, number) != branch {
        return None;
    }
    Some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_branches_of_other_targets_have_no_number() {
        assert_eq!(branch_number("bump", "bump"), Some(1));
        assert_eq!(branch_number("bump", "bump--12"), Some(12));
        for other in ["bump-2", "bump2", "bump--x", "bump--02", "bump--1", "bump--0", "a/bump"] {
            assert_eq!(branch_number("bump", other), None, "{other}");
        }
    }
}
