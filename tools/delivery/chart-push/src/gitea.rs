//! Pull requests in the API of Gitea, which its server describes at `/api/swagger`.

use http_client::percent_encode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::merge_request::{Filter, MergeRequest, State};

/// Returns the number of pages to read, the most recently updated requests first. The API cannot select by source
/// branch, and an open request must not be missed.
pub(crate) fn max_pages(filter: Filter) -> u32 {
    if filter.state == State::Open { 100 } else { 2 }
}

#[derive(Deserialize)]
pub(crate) struct Reply {
    html_url: String,
    number: u64,
    state: String,
    merged: bool,
    head: Branch,
    base: Branch,
}

#[derive(Deserialize)]
struct Branch {
    /// The branch's name. Unlike `ref`, it stays when the branch is deleted.
    label: String,
    sha: String,
    repo_id: i64,
}

impl Reply {
    pub(crate) fn matches(&self, filter: Filter) -> bool {
        self.head.repo_id == self.base.repo_id
            && filter.source.is_none_or(|source| source == self.head.label)
            && filter.target.is_none_or(|target| target == self.base.label)
            && !(filter.state == State::Rejected && self.merged)
    }
}

impl From<Reply> for MergeRequest {
    fn from(reply: Reply) -> Self {
        Self {
            is_open: reply.state == "open",
            head_ref: format!("refs/pull/{}/head", reply.number),
            web_url: reply.html_url,
            source_branch: reply.head.label,
            sha: Some(reply.head.sha).filter(|sha| !sha.is_empty()),
        }
    }
}

pub(crate) fn url(api: &str, project: &str) -> String {
    format!("{api}/repos/{}/pulls", percent_encode(project, "/"))
}

pub(crate) fn query(filter: Filter, page: u32) -> String {
    let state = match filter.state {
        State::Any => "all",
        State::Open => "open",
        State::Rejected => "closed",
    };
    format!("state={state}&sort=recentupdate&limit=50&page={page}")
}

pub(crate) fn new_request(source: &str, target: &str, title: &str, description: &str) -> Value {
    json!({"head": source, "base": target, "title": title, "body": description})
}
