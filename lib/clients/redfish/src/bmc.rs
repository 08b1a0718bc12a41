//! A management controller that is asked over HTTP.
//!
//! A session that is left open counts against the few a controller has, until
//! nobody can log in. So every session ends with the [`Bmc`] that began it,
//! whatever else went wrong.

use std::fmt;
use std::net::Ipv6Addr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use http_client::{Client, Request, Response};
use process::StopSignal;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::field::path;
use crate::source::Source;
use crate::tree::parse;

/// No resource is longer.
const LIMIT_BYTES: u64 = 32 << 20;
/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// How long a controller may take to end a session, whatever the deadline was.
const FAREWELL: Duration = Duration::from_secs(3);

/// How we say who we are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Auth {
    /// By a session, or with each request where the machine has no sessions left.
    Auto,
    /// By a session.
    Session,
    /// With each request.
    Basic,
}

/// What all controllers of one run are asked with.
#[derive(Clone, Debug)]
pub struct Access {
    /// Whom it trusts, and what else it says of itself; it carries no login.
    pub client: Client,
    /// The name and the password; none asks without.
    pub login: Option<(String, String)>,
    /// How they are told.
    pub auth: Auth,
    /// How long one answer may take.
    pub attempt: Duration,
    /// How often a question is tried.
    pub tries: u32,
    /// When everything has to be over.
    pub deadline: Instant,
    /// Tells that the end was asked for.
    pub stop: Arc<StopSignal>,
}

/// A controller, and our session there.
pub struct Bmc<'a> {
    access: &'a Access,
    asking: Client,
    url: String,
    session: Mutex<Session>,
    requests: AtomicU64,
}

#[derive(Default)]
struct Session {
    token: Option<String>,
    /// What is deleted in the end.
    path: Option<String>,
    /// Where sessions are made.
    place: Option<String>,
    /// Whether each request says who we are.
    is_basic: bool,
    /// Whether it was begun anew and has served nothing since: then it is not begun again.
    is_fresh: bool,
}

impl fmt::Debug for Bmc<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bmc").field("url", &self.url).finish_non_exhaustive()
    }
}

impl<'a> Bmc<'a> {
    /// Logs in at an address: a host, perhaps with a port, or a URL. Without a scheme it is https.
    ///
    /// # Errors
    /// Fails if it does not answer, is no Redfish, or refuses the login.
    pub fn open(address: &str, access: &'a Access) -> Result<Self> {
        let bmc = Self {
            access,
            asking: access.client.with_stop(&access.stop),
            url: url(address),
            session: Mutex::default(),
            requests: AtomicU64::new(0),
        };
        // Whoever asks for the root needs no login, and hears where sessions are made.
        let root = bmc.get("/redfish/v1/").map_err(|error| match error.code {
            "absent" => {
                Error::new("protocol", FaultKind::Invalid, "it has no Redfish (/redfish/v1/ answered 404)")
            }
            _ => error,
        })?;
        if access.login.is_none() {
            return Ok(bmc);
        }
        if access.auth == Auth::Basic {
            bmc.state().is_basic = true;
        } else {
            let place = path(&root["Links"]["Sessions"]).or_else(|| path(&root["links"]["Sessions"]));
            let below = path(&root["SessionService"]).map(|service| format!("{service}/Sessions"));
            bmc.state().place = place.map(str::to_owned).or(below);
            let begun = bmc.begin();
            match begun {
                // No sessions, or none left: what a session would ask goes without.
                Err(error)
                    if access.auth == Auth::Auto && matches!(error.code, "busy" | "absent" | "status") =>
                {
                    bmc.state().is_basic = true;
                }
                other => other?,
            }
        }
        Ok(bmc)
    }

    /// Questions asked so far.
    pub fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    fn state(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a session.
    fn begin(&self) -> Result<()> {
        let Some(place) = self.state().place.clone() else {
            return Err(Error::new("absent", FaultKind::Invalid, "it gives no address for sessions"));
        };
        let (user, password) = self.access.login.as_ref().expect("only who has a login begins a session");
        let login = json!({"UserName": user, "Password": password}).to_string();
        let answer = self.patiently(|| {
            let request = Request::post_json(&format!("{}{place}", self.url), login.clone());
            let answer = self.send(&request)?;
            match answer.status() {
                // Some say that the request was wrong where the password was.
                400 | 401 | 403 => Err(refused()),
                _ => judged(answer),
            }
        })?;
        let token = answer.header("x-auth-token").map(str::to_owned);
        let at = answer.header("location").map(|location| local(location).to_owned());
        let mut session = self.state();
        session.path = at.or_else(|| {
            let body: Value = serde_json::from_slice(&answer.bytes(LIMIT_BYTES).ok()?).ok()?;
            path(&body).map(str::to_owned)
        });
        session.token = token;
        if session.token.is_none() {
            return Err(Error::new("protocol", FaultKind::Invalid, "it started a session without a token"));
        }
        Ok(())
    }

    fn send(&self, request: &Request) -> Result<Response> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let until = self.access.deadline.min(Instant::now() + self.access.attempt);
        self.asking.send(request, until).map_err(|error| self.failed(&error))
    }

    fn failed(&self, error: &http_client::Error) -> Error {
        // One resource that hangs is missed, and the others are asked.
        let is_over = Instant::now() >= self.access.deadline;
        let (word, why) = match error.code() {
            "timeout" if is_over => ("deadline", "no answer before --timeout".to_owned()),
            "eof" => ("truncated", "its answer is cut off".to_owned()),
            word => (word, error.to_string()),
        };
        let hint = match word {
            "certificate" => Some("give the CA of its certificate with --ca-file".to_owned()),
            _ => error.hint(),
        };
        Error { hint, ..Error::new(word, error.kind(), why) }
    }

    fn ask(&self, path: &str) -> Result<Value> {
        let mut request = Request::get(&format!("{}{path}", self.url)).header("accept", "application/json");
        // A machine that moves a resource says where to.
        for _ in 0..3 {
            let answer = self.send(&self.introduced(request.clone()))?;
            if !(300..400).contains(&answer.status()) {
                let body = judged(answer)?.bytes(LIMIT_BYTES).map_err(|error| self.failed(&error))?;
                return parse(&body);
            }
            let to =
                answer.header("location").map(local).filter(|to| to.starts_with('/')).unwrap_or_default();
            request = Request::get(&format!("{}{to}", self.url)).header("accept", "application/json");
        }
        Err(Error::new("protocol", FaultKind::Invalid, "it redirects too often"))
    }

    /// The request with who we are.
    fn introduced(&self, request: Request) -> Request {
        let session = self.state();
        match (&session.token, &self.access.login) {
            (Some(token), _) => request.header("x-auth-token", token),
            (None, Some((user, password))) if session.is_basic => {
                request.header("authorization", &http_client::basic_auth(user, password))
            }
            _ => request,
        }
    }

    /// Tries again what may go better.
    fn patiently<T>(&self, ask: impl Fn() -> Result<T>) -> Result<T> {
        let mut tried = 0;
        loop {
            let error = match ask() {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            tried += 1;
            // Who hangs once hangs again; who is gone may be back, but not for everybody's patience.
            let again = match error.code {
                "busy" | "reset" | "truncated" => true,
                "refused" => self.requests() > 1,
                _ => false,
            };
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, tried);
            let late = pause >= self.access.deadline.saturating_duration_since(Instant::now());
            if !again || tried >= self.access.tries || late || self.access.stop.sleep(pause) {
                return Err(error);
            }
        }
    }
}

impl Source for Bmc<'_> {
    fn get(&self, path: &str) -> Result<Value> {
        let answer = self.patiently(|| self.ask(path));
        let mut session = self.state();
        let ended = answer.as_ref().is_err_and(|error| error.code == "auth") && session.token.is_some();
        if !ended || session.is_fresh {
            session.is_fresh &= answer.is_err();
            return answer;
        }
        // The session ended before we did.
        session.token = None;
        session.is_fresh = true;
        drop(session);
        self.begin()?;
        self.patiently(|| self.ask(path))
    }
}

impl Drop for Bmc<'_> {
    fn drop(&mut self) {
        let session = std::mem::take(&mut *self.state());
        let (Some(token), Some(path)) = (session.token, session.path) else { return };
        let request = Request::new("DELETE", &format!("{}{path}", self.url)).header("x-auth-token", &token);
        // Not by the client that a signal stops.
        let _ = self.access.client.send(&request, Instant::now() + FAREWELL);
    }
}

fn refused() -> Error {
    Error::new("auth", FaultKind::Invalid, "wrong user or password").hint("--user NAME --password file:PATH")
}

fn judged(answer: Response) -> Result<Response> {
    let status = answer.status();
    let error = match status {
        200..300 => return Ok(answer),
        401 => return Err(refused()),
        403 => ("forbidden", FaultKind::Invalid),
        404 | 410 => ("absent", FaultKind::Invalid),
        429 | 503 => ("busy", FaultKind::Unavailable),
        500.. => ("status", FaultKind::Unavailable),
        _ => ("status", FaultKind::Invalid),
    };
    let why = answer
        .error_for_status()
        .err()
        .map_or_else(|| format!("answered {status}"), |error| error.to_string());
    Err(Error::new(error.0, error.1, why))
}

/// What a location says within the machine.
fn local(location: &str) -> &str {
    let Some((_, rest)) = location.split_once("://") else { return location };
    rest.find('/').map_or("/", |at| &rest[at..])
}

fn url(address: &str) -> String {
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
    fn an_address_is_a_host_or_a_url() {
        assert_eq!(url("10.0.0.1:8443"), "https://10.0.0.1:8443");
        assert_eq!(url("fd00::1"), "https://[fd00::1]");
        assert_eq!(url("http://127.0.0.1:8000/"), "http://127.0.0.1:8000");
    }

    #[test]
    fn a_location_stays_within_the_machine() {
        assert_eq!(
            local("https://bmc.lan/redfish/v1/SessionService/Sessions/7"),
            "/redfish/v1/SessionService/Sessions/7"
        );
        assert_eq!(local("/a"), "/a");
        assert_eq!(local("https://bmc.lan"), "/");
    }
}
