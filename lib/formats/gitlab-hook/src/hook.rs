//! What happened, and whether there is anything to build.

use serde::Deserialize;
use serde::de::IgnoredAny;

/// What a delivery tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hook {
    /// What GitLab calls the event, such as `push`, `tag_push` or `merge_request`.
    pub event: String,
    /// The project, with its groups; `None` if it names none.
    pub project: Option<String>,
    /// What Git can fetch there, such as `refs/heads/main`.
    pub place: Option<String>,
    /// The target branch of a merge request. The commit is not on that branch.
    pub target_branch: Option<String>,
    /// The commit.
    pub sha: Option<String>,
    /// The commit that was there before; `None` if there was none.
    pub before: Option<String>,
    /// The merge request's number in its project.
    pub merge_request: Option<u64>,
    /// Who did it.
    pub user: Option<String>,
    /// What it means for who builds.
    pub news: News,
}

/// What an event means for who builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// There is something to build.
    Commit,
    /// There is nothing new; the word says why.
    Nothing(&'static str),
    /// The place is gone: what waits to be built there need not be.
    Gone(&'static str),
}

#[derive(Deserialize)]
struct Head {
    object_kind: Option<String>,
    /// What system hooks have in its place.
    event_name: Option<String>,
}

/// Of events that nobody builds.
#[derive(Deserialize)]
struct Other {
    project: Option<Project>,
}

#[derive(Deserialize)]
struct Project {
    path_with_namespace: Option<String>,
}

#[derive(Deserialize)]
struct Commit {
    id: Option<String>,
    message: Option<String>,
}

#[derive(Deserialize)]
struct Push {
    #[serde(rename = "ref")]
    place: String,
    before: Option<String>,
    after: String,
    /// The commit itself, where `after` is an annotated tag.
    checkout_sha: Option<String>,
    project: Option<Project>,
    user_username: Option<String>,
    user_name: Option<String>,
    /// The newest twenty at most, oldest first; none where a branch began without a commit of its own.
    commits: Option<Vec<Commit>>,
}

#[derive(Deserialize)]
struct MergeRequest {
    project: Option<Project>,
    user: Option<User>,
    object_attributes: Attributes,
    changes: Option<Changes>,
}

#[derive(Deserialize)]
struct User {
    username: Option<String>,
}

#[derive(Deserialize)]
struct Attributes {
    iid: u64,
    action: Option<String>,
    state: Option<String>,
    /// There only if commits came or went.
    oldrev: Option<String>,
    target_branch: Option<String>,
    last_commit: Option<Commit>,
}

#[derive(Deserialize)]
struct Changes {
    target_branch: Option<IgnoredAny>,
}

impl Hook {
    /// Reads the body of a delivery.
    ///
    /// # Errors
    /// Says why it is none.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let wrong = |error: serde_json::Error| error.to_string();
        let head: Head = serde_json::from_slice(body).map_err(wrong)?;
        let event = head.object_kind.or(head.event_name).ok_or("it has no object_kind")?;
        match event.as_str() {
            "push" | "tag_push" => {
                serde_json::from_slice(body).map_err(wrong).map(|push| of_push(event, push))
            }
            "merge_request" => {
                serde_json::from_slice(body).map_err(wrong).map(|request| of_merge_request(event, request))
            }
            _ => {
                let project = serde_json::from_slice(body).ok().and_then(|other: Other| path(other.project));
                Ok(Self { project, ..nothing(event, News::Nothing("event")) })
            }
        }
    }
}

fn nothing(event: String, news: News) -> Hook {
    Hook {
        event,
        project: None,
        place: None,
        target_branch: None,
        sha: None,
        before: None,
        merge_request: None,
        user: None,
        news,
    }
}

fn of_push(event: String, push: Push) -> Hook {
    let sha = there(&push.after).map(|after| push.checkout_sha.as_deref().and_then(there).unwrap_or(after));
    let commits = push.commits.unwrap_or_default();
    let head = commits.iter().find(|commit| commit.id == sha).or(commits.last());
    // Who releases marks the commit with the new version so, and wants its tag to be built.
    let is_tag = event == "tag_push";
    let news = match &sha {
        None => News::Gone("deleted"),
        Some(_) if !is_tag && head.is_some_and(is_skipped) => News::Nothing("skip_ci"),
        Some(_) => News::Commit,
    };
    Hook {
        project: path(push.project),
        before: push.before.as_deref().and_then(there),
        user: push.user_username.or(push.user_name),
        sha,
        place: Some(push.place),
        ..nothing(event, news)
    }
}

fn of_merge_request(event: String, request: MergeRequest) -> Hook {
    let about = request.object_attributes;
    let has_moved =
        about.oldrev.is_some() || request.changes.is_some_and(|changes| changes.target_branch.is_some());
    let news = match about.action.as_deref() {
        Some("close" | "merge") => News::Gone("closed"),
        _ if matches!(about.state.as_deref(), Some("closed" | "merged")) => News::Gone("closed"),
        // A label, a title, an approval: the same commits as before.
        Some("update") if !has_moved => News::Nothing("no_commit"),
        None | Some("open" | "reopen" | "update") if about.last_commit.as_ref().is_some_and(is_skipped) => {
            News::Nothing("skip_ci")
        }
        None | Some("open" | "reopen" | "update") => News::Commit,
        Some(_) => News::Nothing("no_commit"),
    };
    Hook {
        project: path(request.project),
        place: Some(format!("refs/merge-requests/{}/head", about.iid)),
        target_branch: about.target_branch,
        sha: about.last_commit.and_then(|commit| commit.id),
        before: about.oldrev,
        merge_request: Some(about.iid),
        user: request.user.and_then(|user| user.username),
        ..nothing(event, news)
    }
}

fn path(project: Option<Project>) -> Option<String> {
    project?.path_with_namespace
}

/// A commit, unless it is written as none: by zeros.
fn there(sha: &str) -> Option<String> {
    sha.bytes().any(|byte| byte != b'0').then(|| sha.to_owned())
}

/// Whether its message asks for no build, in the words that GitLab itself knows.
fn is_skipped(commit: &Commit) -> bool {
    let message = commit.message.as_deref().unwrap_or_default().to_ascii_lowercase();
    message
        .split('[')
        .skip(1)
        .filter_map(|rest| rest.split(']').next())
        .any(|words| matches!(words, "skip ci" | "skip-ci" | "skip_ci" | "ci skip" | "ci-skip" | "ci_skip"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const ZEROS: &str = "0000000000000000000000000000000000000000";

    fn read(body: &Value) -> Hook {
        Hook::read(body.to_string().as_bytes()).unwrap()
    }

    fn push(after: &str, message: &str) -> Value {
        json!({"object_kind": "push", "ref": "refs/heads/feature/a", "before": ZEROS, "after": after,
            "checkout_sha": if after == ZEROS { Value::Null } else { after.into() }, "user_username": "dev",
            "project": {"path_with_namespace": "shop/api"},
            "commits": [{"id": "a0", "message": "older [skip ci]"}, {"id": "a1", "message": message}]})
    }

    fn merge_request(action: &str, more: &Value) -> News {
        let mut body = json!({"object_kind": "merge_request", "project": {"path_with_namespace": "shop/api"},
            "user": {"username": "dev"}, "object_attributes": {"iid": 7, "action": action, "target_branch": "main",
            "last_commit": {"id": "a1", "message": "fix"}}});
        body["object_attributes"]
            .as_object_mut()
            .unwrap()
            .extend(more["object_attributes"].as_object().cloned().unwrap_or_default());
        body["changes"] = more["changes"].clone();
        read(&body).news
    }

    #[test]
    fn a_push_is_built_unless_its_newest_commit_says_no_or_the_branch_is_gone() {
        let hook = read(&push("a1", "fix"));
        assert_eq!(
            (hook.place.as_deref(), hook.sha.as_deref(), hook.before),
            (Some("refs/heads/feature/a"), Some("a1"), None)
        );
        assert_eq!((hook.news, hook.user.as_deref()), (News::Commit, Some("dev")));
        assert_eq!(read(&push("a1", "docs\n\n[CI-Skip]")).news, News::Nothing("skip_ci"));
        assert_eq!(read(&push("a1", "[skip cinema]")).news, News::Commit);
        assert_eq!(read(&push(ZEROS, "fix")).news, News::Gone("deleted"));
    }

    /// semantic-release#2270
    #[test]
    fn a_tag_is_built_whatever_its_commit_says() {
        let mut tag = push("a1", "chore: release 1.0 [skip ci]");
        assert_eq!(read(&tag).news, News::Nothing("skip_ci"));
        tag["object_kind"] = json!("tag_push");
        assert_eq!(read(&tag).news, News::Commit);
    }

    #[test]
    fn a_push_may_tell_of_no_commits() {
        let mut hook = push("a1", "fix");
        hook["commits"] = Value::Null;
        assert_eq!(read(&hook).news, News::Commit);
    }

    #[test]
    fn an_annotated_tag_is_built_by_its_commit() {
        let hook = read(
            &json!({"object_kind": "tag_push", "ref": "refs/tags/v1.0", "before": ZEROS, "after": "7a9",
            "checkout_sha": "c0ffee", "project": {"path_with_namespace": "shop/api"}, "commits": []}),
        );
        assert_eq!(
            (hook.sha.as_deref(), hook.place.as_deref(), hook.news),
            (Some("c0ffee"), Some("refs/tags/v1.0"), News::Commit)
        );
    }

    #[test]
    fn of_a_merge_request_only_commits_are_news() {
        let none = Value::Null;
        assert_eq!(merge_request("open", &none), News::Commit);
        assert_eq!(merge_request("update", &json!({"object_attributes": {"oldrev": "a0"}})), News::Commit);
        assert_eq!(merge_request("update", &json!({"changes": {"labels": {}}})), News::Nothing("no_commit"));
        assert_eq!(merge_request("update", &json!({"changes": {"target_branch": {}}})), News::Commit);
        assert_eq!(merge_request("approved", &none), News::Nothing("no_commit"));
        assert_eq!(merge_request("merge", &none), News::Gone("closed"));
        let after_the_end = json!({"object_attributes": {"oldrev": "a0", "state": "closed"}});
        assert_eq!(merge_request("update", &after_the_end), News::Gone("closed"));
    }

    #[test]
    fn a_deletion_is_no_commit_whatever_else_the_event_names() {
        let mut deletion = push(ZEROS, "fix");
        deletion["checkout_sha"] = json!("a1");
        assert_eq!((read(&deletion).news, read(&deletion).sha), (News::Gone("deleted"), None));
    }

    #[test]
    fn pipelines_jobs_and_deployments_name_a_ref_without_being_a_push() {
        for kind in ["pipeline", "build", "deployment", "release"] {
            let hook = read(&json!({"object_kind": kind, "ref": "main", "sha": "a1", "after": "a1"}));
            assert_eq!((hook.news, hook.place, hook.sha), (News::Nothing("event"), None, None));
        }
    }

    #[test]
    fn other_events_are_told_apart_from_what_is_none() {
        let hook = read(
            &json!({"object_kind": "note", "project": {"path_with_namespace": "shop/api"}, "commits": 7}),
        );
        assert_eq!((hook.project.as_deref(), hook.news), (Some("shop/api"), News::Nothing("event")));
        for body in ["", "payload=%7B%7D", "[]", "{}", r#"{"object_kind": "push"}"#, "\u{feff}{}"] {
            assert!(Hook::read(body.as_bytes()).is_err(), "{body}");
        }
    }
}
