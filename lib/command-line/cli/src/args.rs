//! Value types for command-line arguments.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::time::{Duration as StdDuration, SystemTime};

use crate::Error;

/// The help heading of the options that all commands share.
pub(crate) const COMMON_OPTIONS_HEADING: &str = "Common options";

/// The output format of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// One JSON object per line
    #[default]
    Json,
    /// A table for people; scripts must not parse it
    Text,
}

/// Validates a server's URL and strips trailing slashes. Errors never echo the URL, which may contain a
/// password.
///
/// # Errors
/// Fails if the text is not an HTTP or HTTPS URL, or contains credentials.
pub fn parse_server_url(text: &str) -> Result<String, &'static str> {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    match host {
        Some(host) if host.contains('@') => {
            Err("the URL contains a user or a password: use the options for them")
        }
        Some(host) if !host.is_empty() => Ok(text.trim_end_matches('/').to_owned()),
        _ => Err("not a URL such as https://host.lan:8443"),
    }
}

/// Validates the value of `--url` with [`parse_server_url`].
///
/// # Errors
/// As [`parse_server_url`], but as an invalid-usage error that names the option.
pub fn parse_url_option(text: &str) -> crate::Result<String> {
    parse_server_url(text).map_err(|reason| Error::invalid("reading --url", reason))
}

/// A duration argument such as `90s` or `2h 30m`. It is capped at five thousand years, so that adding it to
/// the current time gives a date that can still be formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Duration(StdDuration);

/// The cap on a duration argument: five thousand years.
const MAX_DURATION: StdDuration = StdDuration::from_hours(24 * 365 * 5000);

impl FromStr for Duration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let duration = values::parse_duration(text).map(|duration| Self(duration.min(MAX_DURATION)));
        duration.ok_or_else(|| format!("`{text}` is not a duration such as 90s or 2h 30m"))
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", values::format_duration(self.0))
    }
}

impl Deref for Duration {
    type Target = StdDuration;

    fn deref(&self) -> &StdDuration {
        &self.0
    }
}

impl From<StdDuration> for Duration {
    fn from(duration: StdDuration) -> Self {
        Self(duration)
    }
}

impl From<Duration> for StdDuration {
    fn from(duration: Duration) -> Self {
        duration.0
    }
}

/// A time argument: `2026-01-31T12:00:00Z`, or any other time format that bareplane(7) lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(SystemTime);

impl FromStr for Timestamp {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = values::time::parse_system_time(text).map(Self);
        time.ok_or_else(|| format!("`{text}` is not a time such as 2026-01-31T12:00:00Z"))
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        Self(time)
    }
}

impl From<Timestamp> for SystemTime {
    fn from(time: Timestamp) -> Self {
        time.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_duration_can_be_added_to_the_current_time() {
        let parse = |text: &str| text.parse::<Duration>().unwrap();
        for huge_duration in ["9000y", "19000y"] {
            assert!(std::time::Instant::now().checked_add(*parse(huge_duration)).is_some());
            let end = std::time::SystemTime::now() + *parse(huge_duration);
            assert!(crate::rfc3339(end).to_string().ends_with('Z'), "{huge_duration}");
        }
        assert_eq!(parse("1h 30m").to_string(), "1h 30m");
    }

    #[test]
    fn url_rejects_credentials_and_strips_the_trailing_slash() {
        assert_eq!(parse_url_option("https://a.lan/x/").unwrap(), "https://a.lan/x");
        let message = parse_url_option("https://u:hunter2@a.lan").unwrap_err().to_string();
        assert!(message.contains("use the options") && !message.contains("hunter2"), "{message}");
        assert!(parse_url_option("airflow.lan").is_err() && parse_url_option("https://").is_err());
    }
}
