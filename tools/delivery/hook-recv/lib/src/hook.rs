//! Parses webhook payloads and decides whether they trigger a build.

use serde::Deserialize;
use serde::de::IgnoredAny;

/// A parsed GitLab webhook payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// GitLab's name for the event, such as `push`, `tag_push` or `merge_request`.
    pub event: String,
    /// The project path including its namespace, if the payload has one.
    pub project: Option<String>,
    /// The Git ref to fetch, such as `refs/heads/main`.
    pub git_ref: Option<String>,
    /// The target branch of a merge request. The commit is not on that branch.
    pub target_branch: Option<String>,
    /// The SHA of the commit to build.
    pub sha: Option<String>,
    /// The SHA that the ref pointed to before the event, if any.
    pub previous_sha: Option<String>,
    /// The IID of the merge request, which is its number within the project.
    pub merge_request: Option<u64>,
    /// The user who caused the event.
    pub user: Option<String>,
    /// The effect of the event on builds.
    pub action: BuildAction,
}

/// The action that a CI system should take for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildAction {
    /// Build the new commit.
    Build,
    /// Do not build, for the given reason.
    Ignore(&'static str),
    /// Cancel pending builds, because the ref was deleted or the merge request was closed. Holds the reason.
    Cancel(&'static str),
}

#[derive(Deserialize)]
struct EventType {
    object_kind: Option<String>,
    /// System hooks send this field instead of `object_kind`.
    event_name: Option<String>,
}

/// The payload of an event that never triggers a build.
#[derive(Deserialize)]
struct OtherEvent {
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
struct PushEvent {
    #[serde(rename = "ref")]
    git_ref: String,
    before: Option<String>,
    after: String,
    /// The commit SHA. It differs from `after` for an annotated tag.
    checkout_sha: Option<String>,
    project: Option<Project>,
    user_username: Option<String>,
    user_name: Option<String>,
    /// Up to 20 of the newest commits, oldest first. Absent or empty for a new branch without commits of its
    /// own.
    commits: Option<Vec<Commit>>,
}

#[derive(Deserialize)]
struct MergeRequestEvent {
    project: Option<Project>,
    user: Option<User>,
    object_attributes: MergeRequestAttributes,
    changes: Option<Changes>,
}

#[derive(Deserialize)]
struct User {
    username: Option<String>,
}

#[derive(Deserialize)]
struct MergeRequestAttributes {
    iid: u64,
    action: Option<String>,
    state: Option<String>,
    /// The previous head commit. Present only if commits were added or removed.
    oldrev: Option<String>,
    target_branch: Option<String>,
    last_commit: Option<Commit>,
}

#[derive(Deserialize)]
struct Changes {
    target_branch: Option<IgnoredAny>,
}

impl Webhook {
    /// Parses the body of a webhook delivery.
    ///
    /// # Errors
    /// Returns a message if the body is not a GitLab webhook payload.
    pub fn parse(body: &[u8]) -> Result<Self, String> {
        let to_message = |error: serde_json::Error| error.to_string();
        let event_type: EventType = serde_json::from_slice(body).map_err(to_message)?;
        let event = event_type.object_kind.or(event_type.event_name).ok_or("it has no object_kind")?;

        match event.as_str() {
            "push" | "tag_push" => {
                serde_json::from_slice(body).map_err(to_message).map(|push| from_push(event, push))
            }
            "merge_request" => serde_json::from_slice(body)
                .map_err(to_message)
                .map(|request| from_merge_request(event, request)),
            _ => {
                let project = serde_json::from_slice(body)
                    .ok()
                    .and_then(|other: OtherEvent| project_path(other.project));
                Ok(Self { project, ..empty_webhook(event, BuildAction::Ignore("event")) })
            }
        }
    }
}

fn empty_webhook(event: String, action: BuildAction) -> Webhook {
    Webhook {
        event,
        project: None,
        git_ref: None,
        target_branch: None,
        sha: None,
        previous_sha: None,
        merge_request: None,
        user: None,
        action,
    }
}

fn from_push(event: String, push: PushEvent) -> Webhook {
    let sha = nonzero_sha(&push.after)
        .map(|after| push.checkout_sha.as_deref().and_then(nonzero_sha).unwrap_or(after));
    let commits = push.commits.unwrap_or_default();
    let head_commit = commits.iter().find(|commit| commit.id == sha).or(commits.last());

    // Release tools put `[skip ci]` in the version bump commit but expect its tag to be built.
    let is_tag = event == "tag_push";
    let action = match &sha {
        None => BuildAction::Cancel("deleted"),
        Some(_) if !is_tag && head_commit.is_some_and(has_skip_ci) => BuildAction::Ignore("skip_ci"),
        Some(_) => BuildAction::Build,
    };
    Webhook {
        project: project_path(push.project),
        previous_sha: push.before.as_deref().and_then(nonzero_sha),
        user: push.user_username.or(push.user_name),
        sha,
        git_ref: Some(push.git_ref),
        ..empty_webhook(event, action)
    }
}

fn from_merge_request(event: String, request: MergeRequestEvent) -> Webhook {
    let attributes = request.object_attributes;
    let has_code_changes =
        attributes.oldrev.is_some() || request.changes.is_some_and(|changes| changes.target_branch.is_some());
    let action = match attributes.action.as_deref() {
        Some("close" | "merge") => BuildAction::Cancel("closed"),
        _ if matches!(attributes.state.as_deref(), Some("closed" | "merged")) => {
            BuildAction::Cancel("closed")
        }
        // Changes to labels, the title or approvals leave the commits unchanged.
        Some("update") if !has_code_changes => BuildAction::Ignore("no_commit"),
        None | Some("open" | "reopen" | "update")
            if attributes.last_commit.as_ref().is_some_and(has_skip_ci) =>
        {
            BuildAction::Ignore("skip_ci")
        }
        None | Some("open" | "reopen" | "update") => BuildAction::Build,
        Some(_) => BuildAction::Ignore("no_commit"),
    };

    Webhook {
        project: project_path(request.project),
        git_ref: Some(format!("refs/merge-requests/{}/head", attributes.iid)),
        target_branch: attributes.target_branch,
        sha: attributes.last_commit.and_then(|commit| commit.id),
        previous_sha: attributes.oldrev,
        merge_request: Some(attributes.iid),
        user: request.user.and_then(|user| user.username),
        ..empty_webhook(event, action)
    }
}

fn project_path(project: Option<Project>) -> Option<String> {
    project?.path_with_namespace
}

/// Returns the SHA, or `None` for the all-zero SHA that means "no commit".
fn nonzero_sha(sha: &str) -> Option<String> {
    if sha.bytes().any(|byte| byte != b'0') { Some(sha.to_owned()) } else { None }
}

/// Whether the commit message contains one of GitLab's `[skip ci]` directives.
fn has_skip_ci(commit: &Commit) -> bool {
    let message = commit.message.as_deref().unwrap_or_default().to_ascii_lowercase();
    message.split('[').skip(1).filter_map(|rest| rest.split(']').next()).any(|directive| {
        matches!(directive, "skip ci" | "skip-ci" | "skip_ci" | "ci skip" | "ci-skip" | "ci_skip")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const ZERO_SHA: &str = "0000000000000000000000000000000000000000";

    fn parse(body: &Value) -> Webhook {
        Webhook::parse(body.to_string().as_bytes()).unwrap()
    }

    fn push(after: &str, message: &str) -> Value {
        json!({"object_kind": "push", "ref": "refs/heads/feature/a", "before": ZERO_SHA, "after": after,
            "checkout_sha": if after == ZERO_SHA { Value::Null } else { after.into() }, "user_username": "dev",
            "project": {"path_with_namespace": "shop/api"},
            "commits": [{"id": "a0", "message": "older [skip ci]"}, {"id": "a1", "message": message}]})
    }

    fn merge_request(action: &str, overrides: &Value) -> BuildAction {
        let mut body = json!({"object_kind": "merge_request", "project": {"path_with_namespace": "shop/api"},
            "user": {"username": "dev"}, "object_attributes": {"iid": 7, "action": action, "target_branch": "main",
            "last_commit": {"id": "a1", "message": "fix"}}});
        body["object_attributes"]
            .as_object_mut()
            .unwrap()
            .extend(overrides["object_attributes"].as_object().cloned().unwrap_or_default());
        body["changes"] = overrides["changes"].clone();
        parse(&body).action
    }

    #[test]
    fn builds_a_push_unless_skipped_or_deleted() {
        let hook = parse(&push("a1", "fix"));
        assert_eq!(
            (hook.git_ref.as_deref(), hook.sha.as_deref(), hook.previous_sha),
            (Some("refs/heads/feature/a"), Some("a1"), None)
        );
        assert_eq!((hook.action, hook.user.as_deref()), (BuildAction::Build, Some("dev")));
        assert_eq!(parse(&push("a1", "docs\n\n[CI-Skip]")).action, BuildAction::Ignore("skip_ci"));
        assert_eq!(parse(&push("a1", "[skip cinema]")).action, BuildAction::Build);
        assert_eq!(parse(&push(ZERO_SHA, "fix")).action, BuildAction::Cancel("deleted"));
    }

    /// See semantic-release#2270.
    #[test]
    fn builds_a_tag_despite_skip_ci() {
        let mut tag = push("a1", "chore: release 1.0 [skip ci]");
        assert_eq!(parse(&tag).action, BuildAction::Ignore("skip_ci"));
        tag["object_kind"] = json!("tag_push");
        assert_eq!(parse(&tag).action, BuildAction::Build);
    }

    #[test]
    fn accepts_a_push_with_null_commits() {
        let mut hook = push("a1", "fix");
        hook["commits"] = Value::Null;
        assert_eq!(parse(&hook).action, BuildAction::Build);
    }

    #[test]
    fn annotated_tag_resolves_to_its_commit() {
        let hook = parse(
            &json!({"object_kind": "tag_push", "ref": "refs/tags/v1.0", "before": ZERO_SHA, "after": "7a9",
            "checkout_sha": "c0ffee", "project": {"path_with_namespace": "shop/api"}, "commits": []}),
        );
        assert_eq!(
            (hook.sha.as_deref(), hook.git_ref.as_deref(), hook.action),
            (Some("c0ffee"), Some("refs/tags/v1.0"), BuildAction::Build)
        );
    }

    #[test]
    fn builds_a_merge_request_only_when_its_code_changes() {
        let no_overrides = Value::Null;
        assert_eq!(merge_request("open", &no_overrides), BuildAction::Build);
        assert_eq!(
            merge_request("update", &json!({"object_attributes": {"oldrev": "a0"}})),
            BuildAction::Build
        );
        assert_eq!(
            merge_request("update", &json!({"changes": {"labels": {}}})),
            BuildAction::Ignore("no_commit")
        );

        assert_eq!(merge_request("update", &json!({"changes": {"target_branch": {}}})), BuildAction::Build);
        assert_eq!(merge_request("approved", &no_overrides), BuildAction::Ignore("no_commit"));
        assert_eq!(merge_request("merge", &no_overrides), BuildAction::Cancel("closed"));
        let update_after_close = json!({"object_attributes": {"oldrev": "a0", "state": "closed"}});
        assert_eq!(merge_request("update", &update_after_close), BuildAction::Cancel("closed"));
    }

    #[test]
    fn deletion_ignores_checkout_sha() {
        let mut deletion = push(ZERO_SHA, "fix");
        deletion["checkout_sha"] = json!("a1");
        assert_eq!((parse(&deletion).action, parse(&deletion).sha), (BuildAction::Cancel("deleted"), None));
    }

    #[test]
    fn ignores_pipeline_job_and_deployment_events() {
        for kind in ["pipeline", "build", "deployment", "release"] {
            let hook = parse(&json!({"object_kind": kind, "ref": "main", "sha": "a1", "after": "a1"}));
            assert_eq!((hook.action, hook.git_ref, hook.sha), (BuildAction::Ignore("event"), None, None));
        }
    }

    #[test]
    fn ignores_other_events_and_rejects_invalid_payloads() {
        let hook = parse(
            &json!({"object_kind": "note", "project": {"path_with_namespace": "shop/api"}, "commits": 7}),
        );
        assert_eq!((hook.project.as_deref(), hook.action), (Some("shop/api"), BuildAction::Ignore("event")));
        for body in ["", "payload=%7B%7D", "[]", "{}", r#"{"object_kind": "push"}"#, "\u{feff}{}"] {
            assert!(Webhook::parse(body.as_bytes()).is_err(), "{body}");
        }
    }
}
