//! Merge requests in GitLab's API (<https://docs.gitlab.com/api/merge_requests/>).

use http_client::percent_encode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::merge_request::{Filter, MergeRequest, State};

#[derive(Deserialize)]
pub(crate) struct Reply {
    web_url: String,
    source_branch: String,
    iid: u64,
    state: String,
    sha: Option<String>,
    source_project_id: Option<u64>,
    target_project_id: Option<u64>,
}

impl Reply {
    /// A fork may have a branch of the same name.
    pub(crate) fn is_of_fork(&self) -> bool {
        self.source_project_id != self.target_project_id
    }
}

impl From<Reply> for MergeRequest {
    fn from(reply: Reply) -> Self {
        Self {
            // A request is `locked` while it is being merged.
            is_open: matches!(reply.state.as_str(), "opened" | "locked"),
            head_ref: format!("refs/merge-requests/{}/head", reply.iid),
            web_url: reply.web_url,
            source_branch: reply.source_branch,
            sha: reply.sha,
        }
    }
}

pub(crate) fn url(api: &str, project: &str) -> String {
    format!("{api}/projects/{}/merge_requests", percent_encode(project, ""))
}

pub(crate) fn query(filter: Filter) -> String {
    let (state, order) = match filter.state {
        State::Any => ("all", ""),
        State::Open => ("opened", ""),
        State::Rejected => ("closed", "&order_by=updated_at&per_page=100"),
    };

    let branch = |key: &str, name: Option<&str>| {
        name.map_or_default(|name| format!("&{key}={}", percent_encode(name, "")))
    };
    format!(
        "state={state}{}{}{order}",
        branch("source_branch", filter.source),
        branch("target_branch", filter.target)
    )
}

pub(crate) fn new_request(source: &str, target: &str, title: &str, description: &str) -> Value {
    json!({
        "source_branch": source, "target_branch": target, "title": title,
        "description": description, "remove_source_branch": true,
    })
}
