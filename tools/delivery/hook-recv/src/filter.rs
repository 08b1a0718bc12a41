//! The projects and refs whose events are built.

use gitlab_hook::{BuildAction, Webhook};
use glob::Pattern;

/// The `--allow-…` options.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Filter {
    /// Build only matching projects, such as 'shop/*'; may be repeated
    #[arg(long = "allow-project", value_name = "PATTERN")]
    projects: Vec<Pattern>,
    /// Build pushes of matching branches and tags, such as 'release/*'; may be repeated
    #[arg(long = "allow-ref", value_name = "PATTERN")]
    refs: Vec<Pattern>,
    /// Build merge requests whose target branch matches; may be repeated
    #[arg(long = "allow-merge-request", value_name = "PATTERN")]
    targets: Vec<Pattern>,
}

impl Filter {
    /// Marks an event as skipped unless the options allow it.
    pub(crate) fn apply(&self, hook: Webhook) -> Webhook {
        let skip_reason = match hook.action {
            BuildAction::Ignore(_) => return hook,
            _ if !self.projects.is_empty() && !matches_any(&self.projects, hook.project.as_deref()) => {
                "project"
            }
            _ if !self.allows_ref(&hook) => {
                if let Some((message, hint)) = self.explain_near_miss(&hook) {
                    cli::warn_with_hint(message, hint);
                }
                "ref"
            }
            _ => return hook,
        };
        Webhook { action: BuildAction::Ignore(skip_reason), ..hook }
    }

    /// Returns a message and a hint for a skipped tag or merge request that `--allow-ref` seems to name.
    fn explain_near_miss(&self, hook: &Webhook) -> Option<(String, String)> {
        let (kind, name, option) = match &hook.merge_request {
            Some(_) if !self.targets.is_empty() => return None,
            Some(_) => ("a merge request into", hook.target_branch.as_deref()?, "--allow-merge-request "),
            None => {
                ("the tag", hook.git_ref.as_deref()?.strip_prefix("refs/tags/")?, "--allow-ref refs/tags/")
            }
        };
        let pattern = self.refs.iter().find(|pattern| pattern.matches(name))?;

        let project = hook.project.as_deref().unwrap_or_default().escape_debug();
        Some((
            format!(
                "{project}: {kind} {} is not built: --allow-ref {pattern} does not cover it",
                name.escape_debug()
            ),
            format!("to build it, add {option}{pattern}; patterns that start with refs/ skip it silently"),
        ))
    }

    fn allows_ref(&self, hook: &Webhook) -> bool {
        if hook.merge_request.is_some() {
            return matches_any(&self.targets, hook.target_branch.as_deref());
        }
        if self.refs.is_empty() && self.targets.is_empty() {
            return true;
        }
        hook.git_ref
            .as_deref()
            .is_some_and(|full_ref| self.refs.iter().any(|pattern| matches_ref(pattern, full_ref)))
    }
}

fn matches_any(patterns: &[Pattern], name: Option<&str>) -> bool {
    name.is_some_and(|name| patterns.iter().any(|pattern| pattern.matches(name)))
}

fn matches_ref(pattern: &Pattern, full_ref: &str) -> bool {
    if pattern.as_str().starts_with("refs/") {
        return pattern.matches(full_ref);
    }
    // Protecting the branch `main` does not stop anyone from pushing a tag `main`.
    let has_wildcard = pattern.as_str().contains(['*', '?', '[']);
    let tag = if has_wildcard { full_ref.strip_prefix("refs/tags/") } else { None };
    full_ref.strip_prefix("refs/heads/").or(tag).is_some_and(|name| pattern.matches(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use serde_json::{Value, json};

    #[derive(Parser)]
    struct Args {
        #[command(flatten)]
        filter: Filter,
    }

    fn classify(options: &str, mut body: Value) -> BuildAction {
        body["project"] = json!({"path_with_namespace": "shop/api"});
        let args = Args::parse_from(["hook-recv"].into_iter().chain(options.split_whitespace()));
        args.filter.apply(Webhook::parse(body.to_string().as_bytes()).unwrap()).action
    }

    fn push(options: &str, reference: &str) -> BuildAction {
        classify(options, json!({"object_kind": "push", "ref": reference, "after": "a1"}))
    }

    const SKIPPED_REF: BuildAction = BuildAction::Ignore("ref");

    #[test]
    fn only_allowed_projects_and_branches_are_built() {
        let push_release = |options| push(options, "refs/heads/release/1.4");
        assert_eq!(push_release(""), BuildAction::Build);
        assert_eq!(
            push_release(
                "--allow-project blog/* --allow-project shop/* --allow-ref main --allow-ref release/*"
            ),
            BuildAction::Build
        );

        assert_eq!(
            push_release("--allow-project blog/* --allow-ref release/*"),
            BuildAction::Ignore("project")
        );
        assert_eq!(push_release("--allow-project shop/* --allow-ref main"), SKIPPED_REF);
    }

    #[test]
    fn merge_requests_and_pushes_have_separate_filters() {
        let attributes =
            json!({"iid": 3, "action": "open", "target_branch": "main", "last_commit": {"id": "a1"}});
        let open_merge_request = |options| {
            classify(options, json!({"object_kind": "merge_request", "object_attributes": attributes}))
        };
        for options in ["", "--allow-ref main", "--allow-ref *", "--allow-merge-request develop"] {
            assert_eq!(open_merge_request(options), SKIPPED_REF, "{options}");
        }

        for options in ["--allow-merge-request *", "--allow-ref main --allow-merge-request main"] {
            assert_eq!(open_merge_request(options), BuildAction::Build, "{options}");
        }
        assert_eq!(push("--allow-merge-request main", "refs/heads/main"), SKIPPED_REF);
    }

    #[test]
    fn a_skipped_tag_or_merge_request_of_an_allowed_name_is_explained() {
        let hint = |options: &str, body: &Value| {
            let args = Args::parse_from(["hook-recv"].into_iter().chain(options.split_whitespace()));
            let hook = Webhook::parse(body.to_string().as_bytes()).unwrap();
            args.filter.explain_near_miss(&hook).map_or_default(|(_, hint)| hint)
        };

        let project = json!({"path_with_namespace": "shop/api"});
        let tag =
            json!({"object_kind": "tag_push", "ref": "refs/tags/live", "after": "a1", "project": project});
        assert!(hint("--allow-ref live", &tag).contains("--allow-ref refs/tags/live"));

        let attributes =
            json!({"iid": 3, "action": "open", "target_branch": "live", "last_commit": {"id": "a1"}});
        let request =
            json!({"object_kind": "merge_request", "object_attributes": attributes, "project": project});
        assert!(hint("--allow-ref live", &request).contains("--allow-merge-request live"));
        for options in ["--allow-ref main", "--allow-ref refs/heads/live"] {
            assert_eq!([hint(options, &tag), hint(options, &request)], ["", ""], "{options}");
        }
    }

    #[test]
    fn a_branch_pattern_does_not_match_a_tag_of_the_same_name() {
        assert_eq!(push("--allow-ref main", "refs/tags/main"), SKIPPED_REF);
        assert_eq!(push("--allow-ref refs/heads/release/*", "refs/tags/release/1"), SKIPPED_REF);
        assert_eq!(push("--allow-ref refs/tags/v*", "refs/heads/refs/tags/v1"), SKIPPED_REF);
        assert_eq!(push("--allow-ref v*", "refs/tags/v1.4"), BuildAction::Build);
        assert_eq!(push("--allow-ref refs/tags/stable", "refs/tags/stable"), BuildAction::Build);
    }
}
