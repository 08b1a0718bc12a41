//! Fetches Redfish resources from a BMC over HTTP, with sessions and retries.
//!
//! A BMC allows only a few sessions, and leaked ones eventually lock out all users. A [`Bmc`] therefore
//! deletes its session when it is dropped, also after errors, unless the caller keeps it for the next scrape.

use std::fmt;
use std::net::Ipv6Addr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use http_client::{Client, Request, Response};
use process::{Retry, StopSignal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::resources::{Link, ServiceRoot};
use crate::source::Source;
use crate::tree::parse_body;

/// The service root and the session collection (DSP0266).
const ROOT_PATH: &str = "/redfish/v1/";
const SESSIONS_PATH: &str = "/redfish/v1/SessionService/Sessions";
const MAX_RESOURCE_BYTES: u64 = 32 << 20;
/// The number of requests for one resource: the first, and those that follow redirects.
const MAX_REQUESTS_PER_FETCH: usize = 3;
/// The initial and the maximum delay between retries.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
const LOGIN_HINT: &str = "--user NAME --password file:PATH";
/// How long after the deadline a login may still finish.
const LOGIN_GRACE_PERIOD: Duration = Duration::from_secs(3);
/// The timeout for deleting the session, which applies even after the deadline.
pub const LOGOUT_TIMEOUT: Duration = Duration::from_secs(3);

/// The way in which the client authenticates to a BMC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Auth {
    /// Uses a session, and falls back to basic authentication if the BMC has no session available.
    Auto,
    /// Uses a Redfish session token.
    Session,
    /// Sends the credentials with each request (HTTP basic authentication).
    Basic,
}

/// The settings for connecting to a BMC.
#[derive(Clone)]
pub struct ConnectOptions {
    /// The HTTP client, with its TLS settings but without credentials.
    pub client: Client,
    /// The user name and password; `None` sends unauthenticated requests.
    pub credentials: Option<(String, String)>,
    /// Selects between a session token and HTTP basic authentication.
    pub auth: Auth,
    /// The timeout of one request.
    pub request_timeout: Duration,
    /// The maximum number of attempts per request.
    pub max_attempts: u32,
    /// The deadline for all requests.
    pub deadline: Instant,
    /// Signals that a stop was requested.
    pub stop: Arc<StopSignal>,
}

/// Omits the credentials.
impl fmt::Debug for ConnectOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectOptions").field("auth", &self.auth).finish_non_exhaustive()
    }
}

/// A client for one BMC. It logs out when it is dropped.
pub struct Bmc<'a> {
    options: &'a ConnectOptions,
    stoppable_client: Client,
    url: String,
    session: Mutex<Session>,
    request_count: AtomicU64,
}

#[derive(Default)]
struct Session {
    token: Option<String>,
    /// The path of the session resource, which is deleted at logout.
    path: Option<String>,
    /// The path of the session collection, to which logins are posted.
    collection_path: Option<String>,
    /// Whether each request uses basic authentication instead of a token.
    is_basic: bool,
    /// Whether the session was renewed and no request has succeeded since. Prevents a login loop.
    was_just_renewed: bool,
    /// Whether the session is from an earlier scrape, and the BMC has not accepted its token since.
    is_unconfirmed: bool,
}

/// The response to [`Bmc::exchange`].
#[derive(Clone, Debug)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The version of the resource, if the BMC has sent one.
    pub etag: Option<String>,
    /// The path in the header `Location`, such as that of a task.
    pub location: Option<String>,
    /// The text of the body.
    pub body: String,
}

/// A session that outlives its [`Bmc`].
#[derive(Clone, Serialize, Deserialize)]
pub struct OpenSession {
    url: String,
    user: String,
    token: String,
    path: Option<String>,
    collection_path: Option<String>,
}

impl OpenSession {
    fn is_usable_for(&self, url: &str, options: &ConnectOptions) -> bool {
        let is_same_user = options.credentials.as_ref().is_some_and(|(user, _)| *user == self.user);
        options.auth != Auth::Basic && self.url == url && is_same_user
    }
}

impl From<OpenSession> for Session {
    fn from(session: OpenSession) -> Self {
        Self {
            token: Some(session.token),
            path: session.path,
            collection_path: session.collection_path,
            is_unconfirmed: true,
            ..Self::default()
        }
    }
}

/// Omits the token.
impl fmt::Debug for OpenSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenSession").field("url", &self.url).finish_non_exhaustive()
    }
}

impl fmt::Debug for Bmc<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bmc").field("url", &self.url).finish_non_exhaustive()
    }
}

impl<'a> Bmc<'a> {
    /// Creates a client without sending a request. It takes over `session` if that is for this address and user.
    pub fn new(address: &str, options: &'a ConnectOptions, session: Option<OpenSession>) -> Self {
        let url = base_url(address);
        let session = match session {
            Some(session) if session.is_usable_for(&url, options) => Session::from(session),
            _ => Session::default(),
        };

        Self {
            options,
            stoppable_client: options.client.with_stop(&options.stop),
            url,
            session: Mutex::new(session),
            request_count: AtomicU64::new(0),
        }
    }

    /// Connects, and logs in unless `session` is for this address and user. `address` is a host with an optional
    /// port, or a URL. The default scheme is HTTPS.
    ///
    /// # Errors
    /// Fails if the BMC does not respond, does not serve Redfish, or rejects the login.
    pub fn open(address: &str, options: &'a ConnectOptions, session: Option<OpenSession>) -> Result<Self> {
        let bmc = Self::new(address, options, session);
        if bmc.lock_session().token.is_some() {
            bmc.get(ROOT_PATH).map_err(explain_root_error)?;
            return Ok(bmc);
        }

        // The service root should need no login, and links to the session collection.
        let root = match bmc.get(ROOT_PATH) {
            Err(error) if options.credentials.is_some() && matches!(error.code, "auth" | "forbidden") => {
                bmc.log_in_without_root().map_err(explain_root_error)?;
                return Ok(bmc);
            }
            result => result.map_err(explain_root_error)?,
        };

        if options.credentials.is_none() {
            return Ok(bmc);
        }

        if options.auth == Auth::Basic {
            bmc.lock_session().is_basic = true;
        } else {
            let root = ServiceRoot::deserialize(root).unwrap_or_default();
            bmc.lock_session().collection_path = root.sessions_path();
            bmc.log_in_or_fall_back()?;
        }

        Ok(bmc)
    }

    /// Ends the client without a logout. Returns `None` if it has no session.
    pub fn into_session(self) -> Option<OpenSession> {
        let Session { token, path, collection_path, .. } = std::mem::take(&mut *self.lock_session());
        let (user, _) = self.options.credentials.clone()?;
        Some(OpenSession { url: self.url.clone(), user, token: token?, path, collection_path })
    }

    fn log_in_or_fall_back(&self) -> Result<()> {
        match self.log_in() {
            // The BMC has no session service or no free session, so use basic authentication.
            Err(error)
                if self.options.auth == Auth::Auto && matches!(error.code, "busy" | "absent" | "status") =>
            {
                self.lock_session().is_basic = true;
                Ok(())
            }
            result => result,
        }
    }

    fn log_out(&self) {
        let mut session = self.lock_session();
        let (Some(token), Some(path)) = (session.token.take(), session.path.take()) else { return };
        drop(session);

        let request = Request::new("DELETE", &format!("{}{path}", self.url)).header("x-auth-token", &token);
        // Use the client that ignores stop signals, so that the logout still happens after one.
        let _ = self.options.client.send(&request, Instant::now() + LOGOUT_TIMEOUT);
    }

    /// Logs in to a service that refuses even its root to anonymous clients, as some rack managers and reverse
    /// proxies do. Basic authentication comes first, since a proxy knows no sessions.
    fn log_in_without_root(&self) -> Result<()> {
        if self.options.auth != Auth::Session {
            self.lock_session().is_basic = true;
            match self.get(ROOT_PATH) {
                Err(error) if self.options.auth == Auth::Auto && error.code == "auth" => {}
                result => return result.map(drop),
            }
        }

        *self.lock_session() =
            Session { collection_path: Some(SESSIONS_PATH.to_owned()), ..Session::default() };
        match self.log_in() {
            // It has no sessions, so its refusal of the password stands.
            Err(error) if self.options.auth == Auth::Auto && error.is_not_found() => Err(bad_credentials()),
            Err(error) if error.is_not_found() => {
                Err(Error::new("protocol", FaultKind::Invalid, "it has no sessions").hint("use --auth basic"))
            }
            result => result,
        }
    }

    /// Returns the number of requests sent so far.
    pub fn request_count(&self) -> u64 {
        self.request_count.load(Ordering::Relaxed)
    }

    fn lock_session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a session and stores its token.
    fn log_in(&self) -> Result<()> {
        let Some(collection_path) = self.lock_session().collection_path.clone() else {
            return Err(Error::new("absent", FaultKind::Invalid, "it gives no address for sessions"));
        };

        let (user, password) =
            self.options.credentials.as_ref().expect("a session is only created with credentials");
        let login_body = json!({"UserName": user, "Password": password}).to_string();
        let response = self.with_retries(|| {
            let request = Request::post_json(&format!("{}{collection_path}", self.url), login_body.clone());
            let response = self.send_login(&request)?;
            match response.status() {
                400 | 401 | 403 => Err(explain_refused_login(response)),
                _ => error_for_status(response),
            }
        })?;

        let token = response.header("x-auth-token").map(str::to_owned);
        let path = created_session_path(response);
        let mut session = self.lock_session();
        session.path = path;
        session.token = token;

        if session.token.is_none() {
            return Err(Error::new("protocol", FaultKind::Invalid, "it started a session without a token"));
        }
        Ok(())
    }

    fn send(&self, request: &Request) -> Result<Response> {
        self.request_count.fetch_add(1, Ordering::Relaxed);
        let deadline = self.options.deadline.min(Instant::now() + self.options.request_timeout);
        self.stoppable_client.send(request, deadline).map_err(|error| self.transport_error(&error))
    }

    /// Sends a login. Once it is sent, neither a signal nor the deadline abandons it at once: without the
    /// response, the session that it opens could not be deleted.
    fn send_login(&self, request: &Request) -> Result<Response> {
        let now = Instant::now();
        if now >= self.options.deadline || self.options.stop.is_requested() {
            return self.send(request);
        }

        self.request_count.fetch_add(1, Ordering::Relaxed);
        let deadline = (self.options.deadline + LOGIN_GRACE_PERIOD).min(now + self.options.request_timeout);
        self.options.client.send(request, deadline).map_err(|error| self.transport_error(&error))
    }

    fn transport_error(&self, error: &http_client::Error) -> Error {
        // A timeout before the overall deadline skips only this resource.
        let is_past_deadline = Instant::now() >= self.options.deadline;
        let (code, message) = match error.code() {
            "timeout" if is_past_deadline => ("deadline", "no answer before --timeout".to_owned()),
            "eof" => ("truncated", "its answer is cut off".to_owned()),
            code => (code, error.to_string()),
        };
        Error { hint: error.hint(), ..Error::new(code, error.kind(), message) }
    }

    fn fetch(&self, path: &str) -> Result<Value> {
        let mut request = Request::get(&format!("{}{path}", self.url)).header("accept", "application/json");
        // Follow redirects, but only to paths on the same BMC.
        for _ in 0..MAX_REQUESTS_PER_FETCH {
            let response = self.send(&self.authenticated(request.clone()))?;
            if response.status() == 401 && self.options.credentials.is_none() {
                let error =
                    Error::new("auth", FaultKind::Invalid, "it requires a login, or rejects the token");
                return Err(error.hint(LOGIN_HINT));
            }
            if !(300..400).contains(&response.status()) {
                let body = error_for_status(response)?
                    .bytes(MAX_RESOURCE_BYTES)
                    .map_err(|error| self.transport_error(&error))?;
                return parse_body(&body);
            }

            let location = response
                .header("location")
                .map(location_path)
                .filter(|location| location.starts_with('/'))
                .unwrap_or_default();
            request = Request::get(&format!("{}{location}", self.url)).header("accept", "application/json");
        }

        Err(Error::new("protocol", FaultKind::Invalid, "it redirects too often"))
    }

    /// Sends one request, and returns its response whatever the status. The caller decides on a retry.
    ///
    /// # Errors
    /// Fails if there is no response.
    pub fn exchange(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        etag: Option<&str>,
    ) -> Result<Reply> {
        let mut request =
            Request::new(method, &format!("{}{path}", self.url)).header("accept", "application/json");
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body.to_string());
        }
        if let Some(etag) = etag {
            request = request.header("if-match", etag);
        }

        let response = self.send(&self.authenticated(request))?;
        let status = response.status();
        let etag = response.header("etag").map(str::to_owned);
        let location = response.header("location").map(|location| location_path(location).to_owned());
        Ok(Reply { status, etag, location, body: response.text(MAX_RESOURCE_BYTES).unwrap_or_default() })
    }

    /// Adds the session token or the basic authentication header to a request.
    fn authenticated(&self, request: Request) -> Request {
        let session = self.lock_session();
        match (&session.token, &self.options.credentials) {
            (Some(token), _) => request.header("x-auth-token", token),
            (None, Some((user, password))) if session.is_basic => {
                request.header("authorization", &http_client::basic_auth(user, password))
            }
            _ => request,
        }
    }

    /// Retries `operation` with backoff after transient errors.
    fn with_retries<T>(&self, operation: impl Fn() -> Result<T>) -> Result<T> {
        // A request that timed out would time out again. A refused connection is retried only after the
        // first request, when the BMC may be restarting.
        let is_retryable = |error: &Error| match error.code {
            "busy" | "reset" | "truncated" => true,
            "refused" => self.request_count() > 1,
            _ => false,
        };
        Retry::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1)
            .stop(&*self.options.stop)
            .max_attempts(self.options.max_attempts)
            .deadline(self.options.deadline)
            .run_if(is_retryable, operation)
    }
}

impl Source for Bmc<'_> {
    fn get(&self, path: &str) -> Result<Value> {
        let fetch_result = self.with_retries(|| self.fetch(path));
        let mut session = self.lock_session();
        let error_code = fetch_result.as_ref().err().map(|error| error.code);

        // Some BMCs respond to an unknown token with 403.
        let is_forbidden = error_code == Some("forbidden") && session.is_unconfirmed;
        let has_expired = (error_code == Some("auth") || is_forbidden) && session.token.is_some();
        if !has_expired || session.was_just_renewed {
            if fetch_result.is_ok() {
                session.was_just_renewed = false;
                // Anyone may read the service root, so only another resource confirms the token.
                if !ROOT_PATH.starts_with(path) {
                    session.is_unconfirmed = false;
                }
            }
            return fetch_result;
        }

        // The session has expired: log in again and repeat the request.
        session.was_just_renewed = true;
        session.is_unconfirmed = false;
        // After a 403 the session may still exist, so its token is kept for the logout.
        if !is_forbidden {
            session.token = None;
        }
        drop(session);

        self.log_out();
        self.log_in_or_fall_back()?;
        self.with_retries(|| self.fetch(path))
    }
}

impl Drop for Bmc<'_> {
    fn drop(&mut self) {
        self.log_out();
    }
}

/// Returns the path of the session that a login has created. Some BMCs have it only in the body.
fn created_session_path(response: Response) -> Option<String> {
    if let Some(location) = response.header("location") {
        return Some(location_path(location).to_owned());
    }

    let body = response.bytes(MAX_RESOURCE_BYTES).ok()?;
    // As in all other resources, the last of two properties with one name counts.
    let resource: Value = serde_json::from_slice(&body).ok()?;
    let session = Link::deserialize(resource).ok()?;
    session.path().map(str::to_owned)
}

fn bad_credentials() -> Error {
    Error::new("auth", FaultKind::Invalid, "wrong user or password").hint(LOGIN_HINT)
}

/// Some BMCs respond with 400 to a wrong password, and some when they have no free session.
fn explain_refused_login(response: Response) -> Error {
    let body = response.bytes(MAX_RESOURCE_BYTES).unwrap_or_default();
    if String::from_utf8_lossy(&body).contains("SessionLimitExceeded") {
        return Error::new("busy", FaultKind::Unavailable, "it has no free session");
    }
    bad_credentials()
}

fn explain_root_error(error: Error) -> Error {
    if error.is_not_found() {
        return Error::new("protocol", FaultKind::Invalid, "it has no Redfish (/redfish/v1/ answered 404)");
    }
    error
}

fn error_for_status(response: Response) -> Result<Response> {
    let status = response.status();
    let (code, kind) = match status {
        200..300 => return Ok(response),
        401 => return Err(bad_credentials()),
        403 => ("forbidden", FaultKind::Invalid),
        404 | 410 => ("absent", FaultKind::Invalid),
        429 | 503 => ("busy", FaultKind::Unavailable),
        500.. => ("status", FaultKind::Unavailable),
        _ => ("status", FaultKind::Invalid),
    };

    let message = match response.error_for_status() {
        Err(error) => error.to_string(),
        Ok(_) => format!("answered {status}"),
    };
    Err(Error::new(code, kind, message))
}

/// Returns the path of a `Location` header, without scheme and host.
fn location_path(location: &str) -> &str {
    let Some((_, rest)) = location.split_once("://") else { return location };
    rest.find('/').map_or("/", |start| &rest[start..])
}

/// Returns the URL of a BMC, without a final slash.
pub fn base_url(address: &str) -> String {
    let address = address.trim_end_matches('/');
    if address.contains("://") {
        return address.to_owned();
    }
    match address.parse::<Ipv6Addr>() {
        Ok(address) => format!("https://[{address}]"),
        Err(_) => format!("https://{address}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_a_host_or_a_url_as_address() {
        assert_eq!(base_url("10.0.0.1:8443"), "https://10.0.0.1:8443");
        assert_eq!(base_url("fd00::1"), "https://[fd00::1]");
        assert_eq!(base_url("http://127.0.0.1:8000/"), "http://127.0.0.1:8000");
    }

    #[test]
    fn strips_scheme_and_host_from_a_location() {
        assert_eq!(
            location_path("https://bmc.lan/redfish/v1/SessionService/Sessions/7"),
            "/redfish/v1/SessionService/Sessions/7"
        );
        assert_eq!(location_path("/a"), "/a");
        assert_eq!(location_path("https://bmc.lan"), "/");
    }
}
