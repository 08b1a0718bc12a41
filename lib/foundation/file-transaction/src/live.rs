//! Settings of the running host, which are changed and reverted together with its files.

use std::fmt::Debug;
use std::path::PathBuf;

use fault::FaultKind;

/// Reads and writes settings of the running host: kernel parameters, swap areas, the hostname. The
/// implementation defines the names and values.
pub trait LiveSettings: Debug {
    /// Returns the current value; `None` if the setting is absent.
    ///
    /// # Errors
    /// Fails if the value cannot be determined.
    fn read(&self, name: &str) -> Result<Option<String>, SettingError>;

    /// Sets the value, or removes the setting if `value` is `None`.
    ///
    /// # Errors
    /// Fails if the host rejects the change.
    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError>;

    /// Notifies the services that read `files` that they have changed. Called before any setting is written.
    ///
    /// # Errors
    /// Fails if a service cannot be notified.
    fn reload(&self, files: &[PathBuf]) -> Result<(), SettingError>;
}

/// An error in reading or writing a live setting.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SettingError {
    /// Whether a retry could help.
    pub kind: FaultKind,
    /// The operation that failed, and the reason.
    pub message: String,
}

impl SettingError {
    /// Creates a retryable error.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self { kind: FaultKind::Unavailable, message: message.into() }
    }
}
