//! Registry credentials in Docker's format, and connection settings.
//!
//! [`Logins`] reads Docker's `config.json` (Podman's `auth.json` has the same format), with its user names,
//! passwords and credential helpers. [`RegistryConfig`] holds all the user's settings for reaching
//! registries.
//!
//! ```
//! use std::time::Duration;
//! let config = br#"{"auths":{"registry.lan:5000":{"auth":"Y2k6czNjcmV0"}}}"#;
//! let logins = registry::login::Logins::parse(config)?;
//! let found = logins.lookup("registry.lan:5000", "team/app", Duration::from_secs(5))?;
//! assert!(matches!(found, Some(registry::login::Login::Password { user, .. }) if user == "ci"));
//! # Ok::<(), registry::login::Error>(())
//! ```

mod helper;
mod logins;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use process::Retry;

use crate::Mirror;

pub use helper::Error;
pub use logins::{Login, Logins};

/// The first and the longest backoff when the registry sends no `Retry-After`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The settings for connecting to registries.
#[derive(Clone, Debug)]
pub struct RegistryConfig {
    /// The credentials for all registries.
    pub logins: Logins,
    /// The TLS and proxy settings for all registries, without credentials.
    pub http: http_client::Options,
    /// The mirrors, in the order in which they are asked.
    pub mirrors: Vec<Mirror>,
    /// The `certs.d` directory with mirrors and certificates for each registry, if any.
    pub hosts_dir: Option<PathBuf>,
    /// Registries that use plain HTTP, such as `10.0.0.5:5000`. Those on localhost need not be listed.
    pub plain_http_hosts: Vec<String>,
    /// The deadline for all operations.
    pub deadline: Instant,
    /// The maximum time to wait for a response or for progress in a transfer.
    pub stall_timeout: Duration,
    /// The maximum number of attempts without progress.
    pub max_attempts: u32,
    /// The maximum requests per second across all registries; `None` means no limit.
    pub rate_limit: Option<u32>,
    /// Reports a problem that does not end the operation, such as a mirror that is down.
    pub warn: fn(&str),
}

impl RegistryConfig {
    pub(crate) fn retry(&self) -> Retry {
        Retry::new(INITIAL_BACKOFF, MAX_BACKOFF).max_attempts(self.max_attempts).deadline(self.deadline)
    }

    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        Self {
            logins: Logins::default(),
            http: http_client::Options::default(),
            mirrors: Vec::new(),
            hosts_dir: None,
            plain_http_hosts: Vec::new(),
            deadline: Instant::now() + Duration::from_mins(5),
            stall_timeout: Duration::from_mins(1),
            max_attempts: 4,
            rate_limit: None,
            warn: |_| {},
        }
    }
}
