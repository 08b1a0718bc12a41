//! Holds the current credentials, and renews them before they expire or when a service rejects them.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use fault::FailureReason;

use crate::loader::{Loader, explain_missing_role};
use crate::source::Source;
use crate::{Credentials, SharedConfig};

/// The time before their expiry at which credentials are renewed. The instance metadata service has new ones
/// by then.
const RENEWAL_MARGIN: Duration = Duration::from_mins(5);
/// The time for which a failure is returned without asking the source again, so that threads share one wait.
const FAILURE_TTL: Duration = Duration::from_millis(250);
/// The interval at which credentials are reloaded that have expired by the local clock, which may be wrong.
const EXPIRED_RELOAD_INTERVAL: Duration = Duration::from_secs(10);

type Load = Box<dyn Fn() -> Result<Credentials, FailureReason> + Send + Sync>;

/// A thread-safe cache of the credentials of one source.
pub struct CredentialsProvider {
    load: Load,
    state: Mutex<CacheState>,
    is_instance_role: bool,
}

struct CacheState {
    credentials: Credentials,
    /// The time of the next load; `None` for credentials without an expiry.
    renew_at: Option<SystemTime>,
    /// The time and the error of the last load, if it failed.
    failure: Option<(SystemTime, FailureReason)>,
}

impl std::fmt::Debug for CredentialsProvider {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CredentialsProvider")
    }
}

impl CredentialsProvider {
    /// Finds credentials as the AWS CLI does. `region` chooses the endpoint of STS; `timeout` limits each
    /// lookup.
    ///
    /// # Errors
    /// Fails if no source is configured, or the configured one gives no credentials.
    pub fn discover(
        config: &SharedConfig,
        region: Option<&str>,
        http: &http_client::Options,
        timeout: Duration,
    ) -> Result<Self, FailureReason> {
        let source = Source::select(config)?;
        let region = region.unwrap_or("us-east-1").to_owned();
        let http = http.clone();
        let load =
            move |config: &SharedConfig| Loader::new(config, &http, timeout)?.credentials(source, &region);
        let is_instance_role = source == Source::Instance;
        let credentials = load(config)
            .map_err(|failure| if is_instance_role { explain_missing_role(failure) } else { failure })?;
        let config = config.clone();
        Ok(Self { is_instance_role, ..Self::new(credentials, Box::new(move || load(&config.reload()?))) })
    }

    /// Creates a provider of long-term keys.
    pub fn from_keys(access_key_id: &str, secret_access_key: &str) -> Self {
        let credentials = Credentials::new(access_key_id, secret_access_key, None, None, "keys");
        Self::new(credentials.clone(), Box::new(move || Ok(credentials.clone())))
    }

    /// Creates a provider that starts with `credentials`, and calls `load` for later ones.
    pub fn new(credentials: Credentials, load: Load) -> Self {
        let renew_at = renewal_time(&credentials, SystemTime::now());
        let state = Mutex::new(CacheState { credentials, renew_at, failure: None });
        Self { load, state, is_instance_role: false }
    }

    /// Whether the credentials are those of the EC2 instance's role.
    pub fn is_instance_role(&self) -> bool {
        self.is_instance_role
    }

    /// Returns the access key ID, unless the credentials are temporary.
    pub fn long_term_key_id(&self) -> Option<String> {
        let credentials = &self.state.lock().unwrap_or_else(PoisonError::into_inner).credentials;
        if credentials.session_token().is_some() {
            return None;
        }
        Some(credentials.access_key_id().to_owned())
    }

    /// Returns the credentials, after renewing them if they expire soon.
    ///
    /// # Errors
    /// Fails if they have expired and cannot be renewed.
    pub fn credentials(&self) -> Result<Credentials, FailureReason> {
        self.current(&SystemTime::now, None)
    }

    /// Like [`CredentialsProvider::credentials`], but reloads those without an expiry, which a file may replace.
    /// For callers that cannot see a rejection.
    ///
    /// # Errors
    /// Fails if they have expired and cannot be renewed.
    pub fn reloaded_credentials(&self) -> Result<Credentials, FailureReason> {
        let credentials = self.credentials()?;
        if credentials.expiry().is_some() {
            return Ok(credentials);
        }
        self.current(&SystemTime::now, Some(&credentials)).or(Ok(credentials))
    }

    /// Sends a request with the current credentials. If `is_rejection` finds that the service refused them,
    /// it is sent once more with reloaded ones.
    ///
    /// # Errors
    /// The outer error is that of the credentials' source, the inner one that of the request.
    pub fn with_renewal<T, E>(
        &self,
        is_rejection: impl Fn(&E) -> bool,
        mut request: impl FnMut(&Credentials) -> Result<T, E>,
    ) -> Result<Result<T, E>, FailureReason> {
        let credentials = self.credentials()?;
        Ok(match request(&credentials) {
            Err(error) if is_rejection(&error) => match self.current(&SystemTime::now, Some(&credentials)) {
                Ok(renewed) => request(&renewed),
                // Keys that cannot be read twice, as from a pipe, were still rejected by the service.
                Err(_) if credentials.expiry().is_none() => Err(error),
                Err(failure) => return Err(failure),
            },
            result => result,
        })
    }

    /// Returns the cached credentials, after loading new ones if their renewal is due or they are the `rejected` ones.
    /// If that load fails, the cached ones are still returned, unless they were rejected or have expired.
    fn current(
        &self,
        now: &dyn Fn() -> SystemTime,
        rejected: Option<&Credentials>,
    ) -> Result<Credentials, FailureReason> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_rejected = rejected == Some(&state.credentials);
        if !is_rejected && state.renew_at.is_none_or(|renew_at| now() < renew_at) {
            return Ok(state.credentials.clone());
        }

        let failure = match &state.failure {
            Some((failed_at, failure)) if now() < *failed_at + FAILURE_TTL => failure.clone(),
            _ => match (self.load)() {
                Ok(credentials) => {
                    let renew_at = renewal_time(&credentials, now());
                    *state = CacheState { credentials: credentials.clone(), renew_at, failure: None };
                    return Ok(credentials);
                }
                Err(failure) => {
                    let message = format!("renewing the credentials: {}", failure.message);
                    let failure = FailureReason { message, ..failure };
                    state.failure = Some((now(), failure.clone()));
                    failure
                }
            },
        };

        if is_rejected || state.credentials.expiry().is_some_and(|expiry| expiry <= now()) {
            return Err(failure);
        }

        state.renew_at = renewal_time(&state.credentials, now());
        Ok(state.credentials.clone())
    }
}

/// Returns the time of the next renewal: at the margin before the expiry, or halfway there if that is later.
fn renewal_time(credentials: &Credentials, now: SystemTime) -> Option<SystemTime> {
    let expiry = credentials.expiry()?;
    Some(match expiry.duration_since(now) {
        Ok(time_left) => expiry - RENEWAL_MARGIN.min(time_left / 2),
        Err(_) => now + EXPIRED_RELOAD_INTERVAL,
    })
}

/// Returns the region of the EC2 instance; `None` on any other machine.
///
/// # Errors
/// Fails if the settings of the metadata service are invalid.
pub fn instance_region(config: &SharedConfig, timeout: Duration) -> Result<Option<String>, FailureReason> {
    Loader::new(config, &http_client::Options::default(), timeout)?.instance_region()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::tests::load;

    /// Returns a provider whose first credentials last an hour, and the results of its next loads.
    fn provider(start: SystemTime) -> (CredentialsProvider, Arc<Mutex<Vec<&'static str>>>) {
        let session = move |key, hours| {
            Credentials::new(key, "s", Some("t".into()), Some(start + Duration::from_hours(hours)), "test")
        };
        let next_keys = Arc::new(Mutex::new(Vec::new()));
        let source = Arc::clone(&next_keys);
        let load = move || {
            let key = source.lock().unwrap().pop();
            key.map(|key| session(key, 2)).ok_or_else(|| FailureReason::unavailable("refused", "down"))
        };
        (CredentialsProvider::new(session("first", 1), Box::new(load)), next_keys)
    }

    fn key_at(provider: &CredentialsProvider, time: SystemTime) -> String {
        let result = provider.current(&|| time, None);
        result.map_or_else(|error| error.message, |credentials| credentials.access_key_id().to_owned())
    }

    #[test]
    fn renews_five_minutes_before_the_expiry() {
        let start = SystemTime::now();
        let (provider, next_keys) = provider(start);
        next_keys.lock().unwrap().push("second");
        assert_eq!(key_at(&provider, start + Duration::from_mins(54)), "first");
        assert_eq!(key_at(&provider, start + Duration::from_mins(56)), "second");
    }

    #[test]
    fn failed_renewal_is_an_error_only_after_the_expiry() {
        let start = SystemTime::now();
        let (provider, next_keys) = provider(start);
        assert_eq!(key_at(&provider, start + Duration::from_mins(56)), "first");
        assert_eq!(key_at(&provider, start + Duration::from_mins(61)), "renewing the credentials: down");
        next_keys.lock().unwrap().push("second");
        assert_eq!(key_at(&provider, start + Duration::from_mins(62)), "second");
    }

    #[test]
    fn rejected_credentials_are_reloaded_once() {
        let (provider, next_keys) = provider(SystemTime::now());
        next_keys.lock().unwrap().extend(["third", "second"]);
        let mut used_keys = Vec::new();
        let result = provider.with_renewal(
            |()| true,
            |credentials| {
                used_keys.push(credentials.access_key_id().to_owned());
                Err::<(), ()>(())
            },
        );
        assert_eq!(result, Ok(Err(())));
        assert_eq!(used_keys, ["first", "second"]);
    }

    #[test]
    fn profiles_yield_the_keys_that_the_cli_takes() {
        let process =
            r#"credential_process = echo '{"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "s"}'"#;
        let keys = |id: &str| format!("aws_access_key_id: {id}\naws_secret_access_key: s");

        for (settings, credentials, expected) in [
            (format!("{process}\n{}", keys("config")), String::new(), "process"),
            (process.to_owned(), keys("shared"), "shared"),
            (format!("sso_session = only-a-token\n{}", keys("config")), String::new(), "config"),
        ] {
            let settings = format!("[profile 'a b']\n{settings}");
            let credentials = format!("[a b]\n{credentials}");
            let config = load(&[("AWS_PROFILE", "a b")], &settings, &credentials);
            let http = http_client::Options::default();
            let provider =
                CredentialsProvider::discover(&config, None, &http, Duration::from_mins(1)).unwrap();
            assert_eq!(provider.long_term_key_id().unwrap(), expected);
        }
    }
}
