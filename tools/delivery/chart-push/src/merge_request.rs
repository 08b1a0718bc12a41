//! Lists and opens the merge requests of GitLab and the pull requests of Gitea.

use std::cell::Cell;

use cli::{Backoff, Context, Error, RunContext};
use fault::{FailureReason, Fault, FaultKind};
use http_client::{Client, Options, Request};
use serde::de::DeserializeOwned;

use crate::server::{GITEA_API_PATH, GITLAB_API_PATH, Repository, ServerArgs};
use crate::{gitea, gitlab};

const MAX_RESPONSE_BYTES: u64 = 16 << 20;
/// GitLab rejects a longer title.
const MAX_TITLE_CHARS: usize = 255;

pub(crate) struct MergeRequestClient<'a> {
    client: Client,
    api: String,
    project: String,
    /// `None` until a response has shown the kind of server.
    forge: Cell<Option<Forge>>,
    run_context: &'a RunContext,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Forge {
    GitLab,
    Gitea,
}

pub(crate) struct MergeRequest {
    pub(crate) web_url: String,
    pub(crate) source_branch: String,
    pub(crate) is_open: bool,
    /// The tip of the source branch; in GitLab it no longer follows the branch once the request has ended.
    pub(crate) sha: Option<String>,
    /// The ref at which the server keeps the request's commits for some time after it has ended.
    pub(crate) head_ref: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Any,
    Open,
    /// Closed without merging.
    Rejected,
}

/// The requests to list.
#[derive(Clone, Copy)]
pub(crate) struct Filter<'a> {
    pub(crate) state: State,
    pub(crate) source: Option<&'a str>,
    pub(crate) target: Option<&'a str>,
}

impl<'a> MergeRequestClient<'a> {
    pub(crate) fn new(
        repository: &Repository,
        server: &ServerArgs,
        run_context: &'a RunContext,
    ) -> cli::Result<Self> {
        let Some((api, project)) = repository.api_and_project(server.api.as_deref()) else {
            let reason = "a merge request needs GitLab or Gitea, not a folder";
            return Err(Error::invalid("reading arguments", reason).hint("give its address with --api"));
        };

        let options = server.tls.client_options(&server.proxy)?;
        let token = match &server.token {
            Some(source) => Some(http_options::bearer_token(source)?),
            None => None,
        };
        let client = Client::new(&Options { token, ..options }).context("asking the server's API")?;
        let forge = server
            .api
            .as_ref()
            .map(|api| if api.ends_with(GITEA_API_PATH) { Forge::Gitea } else { Forge::GitLab });

        Ok(Self {
            client: client.with_stop(&run_context.stop),
            api,
            project,
            forge: Cell::new(forge),
            run_context,
        })
    }

    /// Lists the newest requests for a branch, in any state.
    pub(crate) fn list(
        &self,
        source: &str,
        target: Option<&str>,
    ) -> Result<Vec<MergeRequest>, FailureReason> {
        self.query(Filter { state: State::Any, source: Some(source), target })
            .map_err(|error| self.failure_reason(&error))
    }

    /// Lists the most recently updated requests for a target that were closed without merging.
    pub(crate) fn list_closed(&self, target: &str) -> Result<Vec<MergeRequest>, FailureReason> {
        self.query(Filter { state: State::Rejected, source: None, target: Some(target) })
            .map_err(|error| self.failure_reason(&error))
    }

    fn url(&self, forge: Option<Forge>) -> String {
        match forge {
            Some(Forge::Gitea) => {
                let root = self.api.strip_suffix(GITLAB_API_PATH);
                gitea::url(
                    &root.map_or_else(|| self.api.clone(), |root| format!("{root}{GITEA_API_PATH}")),
                    &self.project,
                )
            }
            Some(Forge::GitLab) | None => gitlab::url(&self.api, &self.project),
        }
    }

    fn failure_reason(&self, error: &http_client::Error) -> FailureReason {
        let reason = FailureReason::new(
            error.code(),
            error.kind(),
            format!("asking {}: {error}", self.url(self.forge.get())),
        );
        match error.hint() {
            Some(hint) => reason.hint(hint),
            None => reason,
        }
    }

    fn send<T: DeserializeOwned>(&self, request: &Request) -> Result<T, http_client::Error> {
        self.client.send(request, self.run_context.deadline)?.error_for_status()?.json(MAX_RESPONSE_BYTES)
    }

    /// Lists the requests. While the kind of server is unknown, it tries GitLab's API and then Gitea's, and
    /// remembers which one worked. Gitea responds to GitLab's path with 405.
    fn query(&self, filter: Filter) -> Result<Vec<MergeRequest>, http_client::Error> {
        let is_not_found = |error: &http_client::Error| {
            matches!(error, http_client::Error::Status { status: 404 | 405, .. })
        };
        let (forge, requests) = match self.forge.get() {
            Some(Forge::GitLab) => return self.query_gitlab(filter),
            Some(Forge::Gitea) => return self.query_gitea(filter),
            None => match self.query_gitlab(filter) {
                Err(error) if is_not_found(&error) => match self.query_gitea(filter) {
                    Err(other) if is_not_found(&other) => return Err(error),
                    requests => (Forge::Gitea, requests?),
                },
                requests => (Forge::GitLab, requests?),
            },
        };
        self.forge.set(Some(forge));
        Ok(requests)
    }

    fn query_gitlab(&self, filter: Filter) -> Result<Vec<MergeRequest>, http_client::Error> {
        let url = format!("{}?{}", self.url(Some(Forge::GitLab)), gitlab::query(filter));
        let replies: Vec<gitlab::Reply> = self.send(&Request::get(&url))?;
        Ok(replies.into_iter().filter(|reply| !reply.is_of_fork()).map(Into::into).collect())
    }

    fn query_gitea(&self, filter: Filter) -> Result<Vec<MergeRequest>, http_client::Error> {
        let mut requests = Vec::new();
        for page in 1..=gitea::max_pages(filter) {
            let url = format!("{}?{}", self.url(Some(Forge::Gitea)), gitea::query(filter, page));
            let replies: Vec<gitea::Reply> = self.send(&Request::get(&url))?;
            if replies.is_empty() {
                break;
            }
            requests.extend(replies.into_iter().filter(|reply| reply.matches(filter)).map(Into::into));
        }
        Ok(requests)
    }

    /// Returns the open request from `source` to `target`, and whether this call has created it.
    fn find_or_create(
        &self,
        source: &str,
        target: &str,
        message: &str,
    ) -> Result<(MergeRequest, bool), http_client::Error> {
        let open_requests =
            self.query(Filter { state: State::Open, source: Some(source), target: Some(target) })?;
        if let Some(existing) = open_requests.into_iter().next() {
            return Ok((existing, false));
        }

        let (title, description) = title_and_description(message);
        let url = self.url(self.forge.get());
        let created = if self.forge.get() == Some(Forge::Gitea) {
            let body = gitea::new_request(source, target, &title, &description);
            self.send::<gitea::Reply>(&Request::post_json(&url, body.to_string()))?.into()
        } else {
            let body = gitlab::new_request(source, target, &title, &description);
            self.send::<gitlab::Reply>(&Request::post_json(&url, body.to_string()))?.into()
        };
        Ok((created, true))
    }

    /// Opens a merge request from `source` to `target` unless one is open. Returns its URL, and whether it
    /// was created.
    pub(crate) fn ensure_open(
        &self,
        source: &str,
        target: &str,
        message: &str,
    ) -> cli::Result<(String, bool)> {
        let mut backoff = Backoff::new(&self.run_context.stop);
        loop {
            let result = self.find_or_create(source, target, message);
            let context = format!("asking {}", self.url(self.forge.get()));
            match result {
                Ok((request, is_new)) => return Ok((request.web_url, is_new)),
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
