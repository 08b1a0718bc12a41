//! Merge requests of GitLab (<https://docs.gitlab.com/api/merge_requests/>).

use cli::{Backoff, Context, Error, RunContext};
use fault::{FailureReason, Fault, FaultKind, SecretRef};
use http_client::{Client, Options, Request, Token, Trust, percent_encode};
use serde::Deserialize;
use serde_json::json;

use crate::server::{Repository, Server};

/// No answer is longer.
const LIMIT_BYTES: u64 = 16 << 20;

/// The merge requests of a project.
pub(crate) struct MergeRequests<'a> {
    client: Client,
    url: String,
    look: &'a RunContext,
}

/// One of them.
#[derive(Deserialize)]
pub(crate) struct MergeRequest {
    pub(crate) web_url: String,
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
}

impl<'a> MergeRequests<'a> {
    pub(crate) fn of(repository: &Repository, server: &Server, look: &'a RunContext) -> cli::Result<Self> {
        let Some((api, path)) = repository.project(server.api.as_deref()) else {
            let why = "a merge request needs GitLab, not a folder";
            return Err(Error::invalid("reading arguments", why).hint("give its address with --api"));
        };
        let trust = match &server.ca_file {
            Some(path) => Trust::ca_file(path).context("reading the certificates of --ca-file")?,
            None => Trust::System,
        };
        let token = match &server.token {
            Some(SecretRef::File(path)) => Some(Token::File(path.into())),
            Some(place) => Some(Token::Text(cli::read_secret(place)?)),
            None => None,
        };
        let client = Client::new(&Options { trust, token, ..Options::default() }).context("asking GitLab")?;
        let url = format!("{api}/projects/{}/merge_requests", percent_encode(&path, ""));
        Ok(Self { client: client.with_stop(&look.stop), url, look })
    }

    /// Lists the newest requests for a branch, in any state.
    pub(crate) fn list(
        &self,
        source: &str,
        target: Option<&str>,
    ) -> Result<Vec<MergeRequest>, FailureReason> {
        let listed = self.query("all", source, target);
        listed.map_err(|error| {
            FailureReason::new(error.code(), error.kind(), format!("asking {}: {error}", self.url))
        })
    }

    fn query(
        &self,
        state: &str,
        source: &str,
        target: Option<&str>,
    ) -> Result<Vec<MergeRequest>, http_client::Error> {
        let target =
            target.map(|name| format!("&target_branch={}", percent_encode(name, ""))).unwrap_or_default();
        let url = format!("{}?state={state}&source_branch={}{target}", self.url, percent_encode(source, ""));
        let response = self.client.send(&Request::get(&url), self.look.deadline)?;
        let mut requests: Vec<MergeRequest> = response.error_for_status()?.json(LIMIT_BYTES)?;
        // A fork may have a branch of the same name.
        requests.retain(|request| request.source_project_id == request.target_project_id);
        Ok(requests)
    }

    /// The page of the one that brings `source` to `target`, and whether it had to be opened.
    pub(crate) fn ensure(&self, source: &str, target: &str, message: &str) -> cli::Result<(String, bool)> {
        let doing = format!("asking {}", self.url);
        let (title, description) = message.split_once('\n').unwrap_or((message, ""));
        let wanted = json!({
            "source_branch": source, "target_branch": target, "title": title,
            "description": description.trim(), "remove_source_branch": true,
        });
        let open = Request::post_json(&self.url, wanted.to_string());
        let mut backoff = Backoff::new(&self.look.stop);
        loop {
            let done = match self.query("opened", source, Some(target)) {
                Ok(there) => match there.into_iter().next() {
                    Some(there) => return Ok((there.web_url, false)),
                    None => self
                        .client
                        .send(&open, self.look.deadline)
                        .and_then(|answer| answer.error_for_status()?.json::<MergeRequest>(LIMIT_BYTES)),
                },
                Err(error) => Err(error),
            };
            match done {
                Ok(opened) => return Ok((opened.web_url, true)),
                // Somebody else has opened one meanwhile: it is found now.
                Err(http_client::Error::Status { status: 409, text, .. }) => {
                    backoff.wait(&doing, "conflict", &text, None)?;
                }
                Err(error) if error.kind() == FaultKind::Unavailable => {
                    backoff.wait(&doing, error.code(), &error.to_string(), error.retry_after())?;
                }
                Err(error) => return Err(error).context(doing),
            }
        }
    }
}
