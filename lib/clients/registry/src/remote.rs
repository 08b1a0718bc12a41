//! Authenticated requests and manifest operations for one repository on one server.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::login::Login;
use http_client::{Client, Request, Response};
use oci::{Algorithm, Descriptor, Digest, Hasher, MAX_DOCUMENT_BYTES, media_type};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use url::Url;

use crate::challenge::Challenge;
use crate::client_pool::PooledClient;
use crate::error::with_context;
use crate::host::Host;
use crate::response::BufferedResponse;
use crate::token::Authorization;
use crate::{Error, Permission, Result};

/// The manifest media types for the `Accept` header.
const ACCEPTED_MANIFEST_TYPES: [&str; 4] =
    [media_type::INDEX, media_type::MANIFEST, media_type::DOCKER_INDEX, media_type::DOCKER_MANIFEST];
/// The maximum number of times that a request is retried with new credentials after a 401.
const MAX_AUTH_RETRIES: u32 = 2;
pub(crate) const MAX_REDIRECTS: usize = 5;
/// The page limit of a listing, above the length of any real one.
const MAX_PAGES: usize = 10_000;

/// A repository on one server: a registry or a mirror.
#[derive(Clone)]
pub(crate) struct Remote {
    pub(crate) host: Arc<Host>,
    /// The repository's path in the registry, such as `team/app`.
    pub(crate) name: String,
    permission: Permission,
    /// The registry that the server mirrors; `None` if it is the registry itself.
    mirrored_registry: Option<String>,
    max_attempts: u32,
    /// Other repositories of the same registry from which blobs can be mounted.
    pub(crate) mount_sources: Vec<String>,
    authorization: Arc<Mutex<Option<Authorization>>>,
}

impl fmt::Debug for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.host.endpoint.authority, self.name)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ApiCall<'a> {
    pub(crate) method: &'a str,
    pub(crate) url: Url,
    pub(crate) headers: Vec<(&'a str, String)>,
    pub(crate) body: Vec<u8>,
    /// The size limit of the response body.
    pub(crate) max_response_bytes: u64,
}

impl<'a> ApiCall<'a> {
    pub(crate) fn new(method: &'a str, url: Url) -> Self {
        Self { method, url, headers: Vec::new(), body: Vec::new(), max_response_bytes: MAX_DOCUMENT_BYTES }
    }

    pub(crate) fn header(mut self, name: &'a str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Describes the request for messages. Omits the query, which may contain a secret of the registry.
    pub(crate) fn describe(&self) -> String {
        let url = &self.url;
        format!("{} {}://{}{}", self.method, url.scheme(), url.authority(), url.path())
    }
}

impl Remote {
    pub(crate) fn new(
        host: Arc<Host>,
        name: &str,
        permission: Permission,
        mirrored_registry: Option<String>,
        max_attempts: u32,
    ) -> Self {
        Self {
            host,
            name: name.to_owned(),
            permission,
            mirrored_registry,
            max_attempts,
            mount_sources: Vec::new(),
            authorization: Arc::default(),
        }
    }

    /// Adds other repositories of this registry from which blobs can be mounted instead of uploaded.
    pub(crate) fn with_mount_sources(mut self, mount_sources: impl IntoIterator<Item = String>) -> Self {
        let own_name = self.name.clone();
        self.mount_sources.extend(mount_sources.into_iter().filter(|name| *name != own_name));
        self.mount_sources.dedup();
        self.authorization = Arc::default();
        self
    }

    /// Returns the API URL for a path below the repository.
    pub(crate) fn url(&self, path: &str) -> Result<Url> {
        let relative_path = format!("{}/{path}", self.name);
        let mut url = self
            .host
            .base_url
            .join(&relative_path)
            .map_err(|error| Error::InvalidResponse { context: relative_path, reason: error.to_string() })?;

        // A mirror of several registries tells them apart by this parameter, which containerd sends too.
        if let Some(registry) = &self.mirrored_registry {
            url.query_pairs_mut().append_pair("ns", registry);
        }
        Ok(url)
    }

    /// Returns the cached authorization or obtains a new one; `None` if there is no challenge, or no
    /// credentials for it.
    fn authorize(&self, challenge: Option<&Challenge>) -> Result<Option<Authorization>> {
        let mut cached_authorization = self.authorization.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(auth) = cached_authorization.as_ref().filter(|auth| !auth.is_expired()) {
            return Ok(Some(auth.clone()));
        }

        // A registry that allows an anonymous version check may still challenge a repository request later.
        let Some(challenge) = challenge else { return Ok(None) };
        let name = &self.host.endpoint.authority;
        let config = &self.host.config;
        let login = config
            .logins
            .lookup(name, &self.name, config.stall_timeout)
            .map_err(|source| Error::Login { registry: name.clone(), source })?;
        *cached_authorization = match (challenge, &login) {
            (_, Some(Login::Token(token))) => Some(Authorization::bearer(token)),
            (Challenge::Basic, Some(Login::Password { user, password })) => {
                Some(Authorization::basic(user, password))
            }
            (Challenge::Basic, _) => None,
            (Challenge::Bearer { realm, service, scope }, login) => {
                let scopes = self.scopes(scope.as_deref());
                Some(Authorization::request_token(
                    &self.host,
                    realm,
                    service.as_deref(),
                    &scopes,
                    login.as_ref(),
                )?)
            }
        };
        Ok(cached_authorization.clone())
    }

    /// Returns the scopes for a token: those that this client needs and those that the challenge names.
    fn scopes(&self, challenge_scope: Option<&str>) -> Vec<String> {
        let actions = if self.permission == Permission::Push { "pull,push" } else { "pull" };
        let mut scopes = vec![format!("repository:{}:{actions}", self.name)];
        scopes.extend(self.mount_sources.iter().map(|name| format!("repository:{name}:pull")));
        for scope in challenge_scope.into_iter().flat_map(str::split_whitespace) {
            if !scopes.iter().any(|existing| existing == scope) {
                scopes.push(scope.to_owned());
            }
        }
        scopes
    }

    /// Sends a request with authorization, which is renewed after a 401 up to [`MAX_AUTH_RETRIES`] times.
    pub(crate) fn send_authorized(
        &self,
        call: &ApiCall,
        deadline: Instant,
        send: &mut dyn FnMut(&Client, &Request) -> http_client::Result<Response>,
    ) -> Result<(PooledClient, Response)> {
        let request_error = with_context(&call.describe());
        let mut challenge = self.host.challenge.clone();
        let mut attempts = 0;

        loop {
            let mut request = Request::new(call.method, call.url.as_str()).body(call.body.clone());
            for (name, value) in &call.headers {
                request = request.header(name, value);
            }

            let is_same_origin = self.host.is_same_origin(&call.url);
            if is_same_origin {
                request = self.host.with_headers(request);
                if let Some(auth) = self.authorize(challenge.as_ref())? {
                    request = request.header("authorization", &auth.header);
                }
            }

            let client = self.host.clients.acquire().map_err(&request_error)?;
            let response = send(&client, &request.stall_timeout(self.host.config.stall_timeout))
                .map_err(&request_error)?;
            attempts += 1;

            let should_retry = response.status() == 401
                && is_same_origin
                && attempts <= MAX_AUTH_RETRIES
                && Instant::now() < deadline;
            let Some(new_challenge) =
                Challenge::select(response.headers("www-authenticate")).filter(|_| should_retry)
            else {
                return Ok((client, response));
            };
            challenge = Some(new_challenge);
            *self.authorization.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }

    /// Sends a short request, retrying transient errors.
    pub(crate) fn execute(&self, call: &ApiCall) -> Result<BufferedResponse> {
        self.host.config.retry().max_attempts(self.max_attempts).run(|| self.execute_once(call))
    }

    /// Sends a short request once. A retryable status is returned as an error.
    pub(crate) fn execute_once(&self, call: &ApiCall) -> Result<BufferedResponse> {
        let mut call = call.clone();
        for _ in 0..MAX_REDIRECTS {
            let deadline = self.host.request_deadline();
            let (_client, response) =
                self.send_authorized(&call, deadline, &mut |client, request| client.send(request, deadline))?;
            let request_error = with_context(&call.describe());
            let response = BufferedResponse::read_with_limit(response, call.max_response_bytes)
                .map_err(&request_error)?;

            // Follow redirects for reads: registry.k8s.io does not store manifests itself.
            if let (301..=303 | 307 | 308, Some(location), "GET" | "HEAD") =
                (response.status, &response.location, call.method)
            {
                call.url = self.host.resolve_location(&call.url, location)?;
                continue;
            }

            return match response.status {
                408 | 425 | 429 | 500.. => Err(request_error(response.into_error())),
                _ => Ok(response),
            };
        }

        Err(Error::InvalidResponse { context: call.describe(), reason: "it redirects too often".to_owned() })
    }

    /// Sends a short request that must succeed; `None` on 404.
    pub(crate) fn execute_optional(&self, call: &ApiCall) -> Result<Option<BufferedResponse>> {
        let response = self.execute(call)?;
        if response.status == 404 {
            return Ok(None);
        }
        response.error_for_status().map(Some).map_err(with_context(&call.describe()))
    }

    /// Fetches and verifies a manifest or index by tag or digest; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the registry does not respond, or the content does not match the expected digest.
    pub(crate) fn manifest(&self, version: &str) -> Result<Option<(Descriptor, Vec<u8>)>> {
        let call = ApiCall::new("GET", self.url(&format!("manifests/{version}"))?)
            .header("accept", ACCEPTED_MANIFEST_TYPES.join(", "));
        let Some(response) = self.execute_optional(&call)? else { return Ok(None) };
        let requested_digest = version.parse::<Digest>().ok();
        let mut hasher = Hasher::new(requested_digest.as_ref().map_or(Algorithm::Sha256, Digest::algorithm));
        hasher.update(&response.body);

        let actual_digest = hasher.finalize();
        // The registry chooses the algorithm of the header's digest; one of another algorithm cannot be
        // compared.
        let reported_digest = response
            .digest
            .filter(|reported_digest| reported_digest.algorithm() == actual_digest.algorithm());
        if let Some(expected) =
            requested_digest.or(reported_digest).filter(|expected| *expected != actual_digest)
        {
            return Err(Error::DigestMismatch { context: call.describe(), expected, found: actual_digest });
        }

        let content_type =
            DeclaredType::parse(&response.body).media_type.or(response.media_type).unwrap_or_default();
        let manifest = Descriptor::new(&content_type, actual_digest, response.body.len() as u64);

        // A web server at a wrong path responds to everything with a page.
        if self.mirrored_registry.is_some() && !manifest.is_manifest() && !manifest.is_index() {
            return Err(Error::InvalidResponse {
                context: call.describe(),
                reason: "its answer is not a manifest".to_owned(),
            });
        }
        Ok(Some((manifest, response.body)))
    }

    /// Resolves a tag or digest to the digest of its manifest; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the registry does not respond.
    pub(crate) fn digest(&self, version: &str) -> Result<Option<Digest>> {
        let call = ApiCall::new("HEAD", self.url(&format!("manifests/{version}"))?)
            .header("accept", ACCEPTED_MANIFEST_TYPES.join(", "));
        match self.execute_optional(&call)? {
            None => Ok(None),
            Some(BufferedResponse { digest: Some(digest), .. })
                if !version.contains(':') || version == digest.as_str() =>
            {
                Ok(Some(digest))
            }
            // The `Docker-Content-Digest` header is optional. If it contradicts the request, the content decides.
            Some(_) => Ok(self.manifest(version)?.map(|(manifest, _)| manifest.digest)),
        }
    }

    /// Uploads a manifest, whose blobs must already exist, under a tag or its digest.
    ///
    /// # Errors
    /// Fails if the registry rejects the manifest or reports a different digest.
    pub(crate) fn put_manifest(
        &self,
        manifest: &Descriptor,
        bytes: &[u8],
        version: &str,
    ) -> Result<BufferedResponse> {
        let url = self.url(&format!("manifests/{version}"))?;
        let mut call = ApiCall::new("PUT", url).header("content-type", manifest.media_type.clone());
        bytes.clone_into(&mut call.body);

        let response = self.execute(&call)?.error_for_status().map_err(with_context(&call.describe()))?;
        let reported_digest = response
            .digest
            .clone()
            .filter(|reported_digest| reported_digest.algorithm() == manifest.digest.algorithm());

        match reported_digest.filter(|reported_digest| *reported_digest != manifest.digest) {
            Some(found) => Err(Error::DigestMismatch {
                context: call.describe(),
                expected: manifest.digest.clone(),
                found,
            }),
            None => Ok(response),
        }
    }

    /// Passes each page of a listing to `on_page`, following `Link` headers (RFC 8288). Returns false if the
    /// first page does not exist.
    pub(crate) fn for_each_page<T: DeserializeOwned>(
        &self,
        first: ApiCall,
        mut on_page: impl FnMut(T),
    ) -> Result<bool> {
        let mut call = first;
        for page in 0..MAX_PAGES {
            let invalid_response_error =
                |reason: &str| Error::InvalidResponse { context: call.describe(), reason: reason.to_owned() };
            let Some(response) = self.execute_optional(&call)? else {
                return if page == 0 {
                    Ok(false)
                } else {
                    Err(invalid_response_error("its next page does not exist"))
                };
            };

            on_page(
                serde_json::from_slice(&response.body)
                    .map_err(|error| invalid_response_error(&error.to_string()))?,
            );

            let Some(next_url) = response.link.as_deref().and_then(next_page_url) else { return Ok(true) };
            let url = self.host.resolve_location(&call.url, next_url)?;
            if url == call.url || !self.host.is_same_origin(&url) {
                return Err(invalid_response_error("its next page has an invalid address"));
            }
            call.url = url;
        }

        Err(Error::InvalidResponse { context: format!("{self:?}"), reason: "its pages never end".to_owned() })
    }
}

/// The `mediaType` field of a manifest or index.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeclaredType {
    #[serde(default)]
    media_type: Option<String>,
}

impl DeclaredType {
    fn parse(document: &[u8]) -> Self {
        serde_json::from_slice(document).unwrap_or_default()
    }
}

/// Extracts the URL of the next page from a `Link` header: `</v2/…>; rel="next"`.
fn next_page_url(link: &str) -> Option<&str> {
    let (target, parameters) = link.trim().strip_prefix('<')?.split_once('>')?;
    if parameters.replace('"', "").contains("rel=next") { Some(target) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_next_page_link() {
        assert_eq!(
            next_page_url(r#"</v2/a/referrers/b?last=c&n=2>; rel="next""#),
            Some("/v2/a/referrers/b?last=c&n=2")
        );
        assert_eq!(next_page_url("<x>;rel=next"), Some("x"));
        assert_eq!(next_page_url(r#"<x>; rel="prev""#), None);
        assert_eq!(next_page_url("x"), None);
    }
}
