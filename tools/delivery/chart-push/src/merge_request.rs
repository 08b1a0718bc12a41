//! Merge requests of GitLab (<https://docs.gitlab.com/api/merge_requests/>).

use cli::{Backoff, Context, Error, RunContext};
use fault::{FailureReason, Fault, FaultKind};
use http_client::{Client, Options, Request, percent_encode};
use serde::Deserialize;
use serde_json::json;

use crate::server::{Repository, ServerArgs};

const MAX_RESPONSE_BYTES: u64 = 16 << 20;
/// GitLab rejects a longer title.
const MAX_TITLE_CHARS: usize = 255;

pub(crate) struct MergeRequestClient<'a> {
    client: Client,
    url: String,
    run_context: &'a RunContext,
}

/// A merge request, as GitLab's API returns it.
#[derive(Deserialize)]
pub(crate) struct MergeRequest {
    pub(crate) web_url: String,
    pub(crate) source_branch: String,
    iid: u64,
    state: String,
    /// The tip of the source branch; it no longer follows the branch once the request has ended.
    pub(crate) sha: Option<String>,
    source_project_id: Option<u64>,
    target_project_id: Option<u64>,
}

impl MergeRequest {
    /// A request is `locked` while it is being merged.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state.as_str(), "opened" | "locked")
    }

    /// Returns the ref at which GitLab keeps the request's commits for some time after it has ended.
    pub(crate) fn head_ref(&self) -> String {
        format!("refs/merge-requests/{}/head", self.iid)
    }
}

impl<'a> MergeRequestClient<'a> {
    pub(crate) fn new(
        repository: &Repository,
        server: &ServerArgs,
        run_context: &'a RunContext,
    ) -> cli::Result<Self> {
        let Some((api, path)) = repository.gitlab_project(server.api.as_deref()) else {
            let reason = "a merge request needs GitLab, not a folder";
            return Err(Error::invalid("reading arguments", reason).hint("give its address with --api"));
        };
        let options = server.tls.client_options(&server.proxy)?;
        let token = match &server.token {
            Some(source) => Some(http_options::bearer_token(source)?),
            None => None,
        };
        let client = Client::new(&Options { token, ..options }).context("asking GitLab")?;
        let url = format!("{api}/projects/{}/merge_requests", percent_encode(&path, ""));
        Ok(Self { client: client.with_stop(&run_context.stop), url, run_context })
    }

    /// Lists the newest requests for a branch, in any state.
    pub(crate) fn list(
        &self,
        source: &str,
        target: Option<&str>,
    ) -> Result<Vec<MergeRequest>, FailureReason> {
        self.query(&branch_filter("all", source, target)).map_err(|error| self.failure_reason(&error))
    }

    /// Lists the most recently updated requests for a target that were closed without merging.
    pub(crate) fn list_closed(&self, target: &str) -> Result<Vec<MergeRequest>, FailureReason> {
        let filter = format!(
            "state=closed&target_branch={}&order_by=updated_at&per_page=100",
            percent_encode(target, "")
        );
        self.query(&filter).map_err(|error| self.failure_reason(&error))
    }

    fn failure_reason(&self, error: &http_client::Error) -> FailureReason {
        let reason = FailureReason::new(error.code(), error.kind(), format!("asking {}: {error}", self.url));
        match error.hint() {
            Some(hint) => reason.hint(hint),
            None => reason,
        }
    }

    fn query(&self, filter: &str) -> Result<Vec<MergeRequest>, http_client::Error> {
        let url = format!("{}?{filter}", self.url);
        let response = self.client.send(&Request::get(&url), self.run_context.deadline)?;
        let mut requests: Vec<MergeRequest> = response.error_for_status()?.json(MAX_RESPONSE_BYTES)?;
        // A fork may have a branch of the same name.
        requests.retain(|request| request.source_project_id == request.target_project_id);
        Ok(requests)
    }

    /// Opens a merge request from `source` to `target` unless one is open. Returns its URL, and whether it
    /// was created.
    pub(crate) fn ensure_open(
        &self,
        source: &str,
        target: &str,
        message: &str,
    ) -> cli::Result<(String, bool)> {
        let context = format!("asking {}", self.url);
        let (title, description) = title_and_description(message);
        let body = json!({
            "source_branch": source, "target_branch": target, "title": title,
            "description": description, "remove_source_branch": true,
        });
        let create_request = Request::post_json(&self.url, body.to_string());
        let mut backoff = Backoff::new(&self.run_context.stop);
        loop {
            let create_result =
                match self.query(&branch_filter("opened", source, Some(target))) {
                    Ok(open_requests) => match open_requests.into_iter().next() {
                        Some(existing) => return Ok((existing.web_url, false)),
                        None => self.client.send(&create_request, self.run_context.deadline).and_then(
                            |response| response.error_for_status()?.json::<MergeRequest>(MAX_RESPONSE_BYTES),
                        ),
                    },
                    Err(error) => Err(error),
                };
            match create_result {
                Ok(opened) => return Ok((opened.web_url, true)),
                // Another writer has just opened the request; the next query finds it.
                Err(http_client::Error::Status { status: 409, text, .. }) => {
                    backoff.wait(&context, "conflict", &text, None)?;
                }
                Err(error) if error.kind() == FaultKind::Unavailable => {
                    backoff.wait(&context, error.code(), &error.to_string(), error.retry_after())?;
                }
                Err(error) => return Err(error).context(context),
            }
        }
    }
}

fn branch_filter(state: &str, source: &str, target: Option<&str>) -> String {
    let target_param =
        target.map(|name| format!("&target_branch={}", percent_encode(name, ""))).unwrap_or_default();
    format!("state={state}&source_branch={}{target_param}", percent_encode(source, ""))
}

/// Splits a commit message for a merge request. A subject that is too long is repeated in the description.
fn title_and_description(message: &str) -> (String, String) {
    let (subject, body) = message.split_once('\n').unwrap_or((message, ""));
    let (title, body) = if subject.chars().count() > MAX_TITLE_CHARS {
        (subject.chars().take(MAX_TITLE_CHARS - 1).chain(['…']).collect(), message)
    } else {
        (subject.trim_end().to_owned(), body)
    };
    // GitLab executes a line such as `/merge` as a quick action. Markdown shows `\/` as a slash.
    let escape = |line: &str| if line.starts_with('/') { format!("\\{line}") } else { line.to_owned() };
    (title, body.replace('\r', "").trim().lines().map(escape).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_has_no_quick_actions() {
        let (title, description) = title_and_description("api 2\r\n\r\n /approve\nsee a/b\n\r/merge");
        assert_eq!((&*title, &*description), ("api 2", "\\/approve\nsee a/b\n\\/merge"));
    }

    #[test]
    fn a_long_subject_is_cut_and_repeated_in_the_description() {
        let subject = "ü".repeat(300);
        let (title, description) = title_and_description(&subject);
        assert_eq!((title.chars().count(), description), (255, subject));
    }
}
