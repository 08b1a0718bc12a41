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

use std::time::{Duration, Instant};

pub use helper::Error;
pub use logins::{Login, Logins};

/// The settings for connecting to registries.
#[derive(Clone, Debug)]
pub struct RegistryConfig {
    /// The credentials for all registries.
    pub logins: Logins,
    /// The trusted certificate authorities as PEM; `None` uses the system's.
    pub ca_pem: Option<Vec<u8>>,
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
}
