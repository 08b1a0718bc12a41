//! Renews a connection's token on a thread, and hands it to all of the connection's clients.
//!
//! librdkafka's refresh callback runs only while a client is polled. An admin client is never polled, nor is a
//! producer that waits for input, and their next authentication would use an expired token.
//!
//! A *lapse* is a period in which renewals fail or the token has expired. A broker's rejection during a lapse, or soon
//! after one, is attributed to it rather than to wrong credentials.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use fault::FailureReason;
use process::Retry;
use rdkafka::client::NativeClient;

use crate::{Error, Result, native};

/// The initial and the maximum delay after a failed request.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
const FIRST_TOKEN_ATTEMPTS: u32 = 4;
/// The interval at which the wall clock is compared with the time of the next renewal.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time after a lapse for which it explains a broker's rejection. Clients report those with a delay.
const LAPSE_MEMORY: Duration = Duration::from_mins(5);

pub(crate) struct Token {
    pub(crate) value: String,
    pub(crate) expires_at: SystemTime,
}

type TokenResult = std::result::Result<Token, FailureReason>;
type SetToken = Box<dyn Fn(&Token, &[String]) -> Result<()> + Send>;

/// A token that is renewed for as long as a clone of this value exists.
#[derive(Clone)]
pub(crate) struct Login(Arc<Mutex<LoginState>>);

struct LoginState {
    token: Token,
    /// The keys and values of the SASL extensions, in turn.
    extensions: Vec<String>,
    clients: BTreeMap<u64, SetToken>,
    next_client_id: u64,
    /// The error of the last renewal, if it failed.
    failure: Option<FailureReason>,
    /// The end and the cause of the last period in which renewals failed.
    last_lapse: Option<(Instant, FailureReason)>,
}

/// Keeps a client supplied with tokens. It holds a reference to the client, and so must be dropped first.
pub(crate) struct Registration {
    login: Login,
    client_id: u64,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Login")
    }
}

impl Login {
    /// Gets the first token within `timeout`, and starts its renewal.
    pub(super) fn start(
        fetch: impl Fn() -> TokenResult + Send + 'static,
        extensions: Vec<String>,
        timeout: Duration,
    ) -> Result<Self> {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            let retry = Retry::new(RETRY_DELAYS.0, RETRY_DELAYS.1).max_attempts(FIRST_TOKEN_ATTEMPTS);
            let login = retry.timeout(timeout).run(&fetch).map(|token| {
                let clients = BTreeMap::new();
                let failure = None;
                let last_lapse = None;
                let state = LoginState { token, extensions, clients, next_client_id: 0, failure, last_lapse };
                Self(Arc::new(Mutex::new(state)))
            });
            let state = login.as_ref().map_or_default(|login| Arc::downgrade(&login.0));
            if sender.send(login).is_ok() {
                renew(&state, &fetch);
            }
        });

        let started_at = Instant::now();
        loop {
            let reason = match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(login) => return login.map_err(Error::Login),
                Err(RecvTimeoutError::Timeout) if started_at.elapsed() < timeout => {
                    process::requested_reason()
                }
                Err(_) => Some("no answer in time"),
            };
            if let Some(reason) = reason {
                return Err(Error::Login(FailureReason::unavailable(
                    "timeout",
                    format!("requesting a token: {reason}"),
                )));
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, LoginState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a client the current token, and each later one.
    pub(crate) fn register<C: Send + Sync + 'static>(
        &self,
        client: &Arc<C>,
        native_client: fn(&C) -> &NativeClient,
    ) -> Result<Registration> {
        let client = Arc::clone(client);
        let set_token = move |token: &Token, extensions: &[String]| {
            native::set_token(native_client(&client), &token.value, token.expires_at, extensions)
        };
        let mut state = self.state();

        // Without a valid token, the client waits for the next one.
        if let Err(error) = set_token(&state.token, &state.extensions)
            && SystemTime::now() < state.token.expires_at
        {
            return Err(error);
        }

        state.next_client_id += 1;
        let client_id = state.next_client_id;
        state.clients.insert(client_id, Box::new(set_token));
        Ok(Registration { login: self.clone(), client_id })
    }

    /// Returns the reason why the token is not renewed, or lately was not. It then explains a rejection.
    pub(crate) fn lapse(&self) -> Option<FailureReason> {
        let state = self.state();
        let recent_lapse =
            state.last_lapse.as_ref().filter(|(ended_at, _)| ended_at.elapsed() < LAPSE_MEMORY);
        let failure = state.current_lapse().or_else(|| state.failure.clone());
        failure.or_else(|| recent_lapse.map(|(_, failure)| failure.clone()))
    }

    /// Returns the reason why the token is expired at present.
    pub(crate) fn current_lapse(&self) -> Option<FailureReason> {
        self.state().current_lapse()
    }
}

impl LoginState {
    fn current_lapse(&self) -> Option<FailureReason> {
        if self.token.expires_at <= SystemTime::now() {
            Some(match &self.failure {
                Some(failure) => {
                    FailureReason { message: format!("the token has expired: {failure}"), ..failure.clone() }
                }
                None => FailureReason::unavailable(
                    "timeout",
                    "the token has expired, and no new one came in time",
                ),
            })
        } else {
            None
        }
    }

    fn replace_token(&mut self, token: Token) {
        if let Some(failure) = self.current_lapse().or_else(|| self.failure.take()) {
            self.last_lapse =
                Some((Instant::now(), FailureReason::unavailable(failure.code, failure.message)));
        }

        self.token = token;
        self.failure = None;
        for set_token in self.clients.values() {
            if let Err(error) = set_token(&self.token, &self.extensions) {
                self.failure = Some(FailureReason::invalid("garbled", error.to_string()));
            }
        }
    }

    /// Returns half of the token's remaining time, which leaves the other half for retries.
    fn renewal_delay(&self) -> Duration {
        self.token.expires_at.duration_since(SystemTime::now()).unwrap_or_default() / 2
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let client = self.login.state().clients.remove(&self.client_id);
        drop(client);
    }
}

/// Renews the token until the login is dropped. Even a refusal is retried: the old token may outlast it.
fn renew(state: &Weak<Mutex<LoginState>>, fetch: &dyn Fn() -> TokenResult) {
    let Some(first_delay) = state.upgrade().map(|state| Login(state).state().renewal_delay()) else { return };
    let mut renew_at = SystemTime::now() + first_delay;
    let mut retry = Retry::new(RETRY_DELAYS.0, RETRY_DELAYS.1);

    loop {
        thread::sleep(POLL_INTERVAL);
        let Some(login) = state.upgrade().map(Login) else { return };
        if SystemTime::now() < renew_at {
            continue;
        }

        let result = fetch();
        let mut state = login.state();
        let delay = match result {
            Ok(token) => {
                retry.reset();
                state.replace_token(token);
                state.renewal_delay()
            }
            Err(failure) => {
                state.failure = Some(failure);
                retry.next_delay(None).unwrap_or(RETRY_DELAYS.1)
            }
        };
        renew_at = SystemTime::now() + delay;
    }
}
