//! Types arguments become at the edge.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::time::{Duration as Span, SystemTime};

use crate::Error;

/// The heading of the options all commands share.
pub(crate) const COMMON: &str = "Common options";

/// How records are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// One JSON object per line
    #[default]
    Json,
    /// A table for people; scripts must not parse it
    Text,
}

/// A server's URL, without a slash at its end. No error repeats it: a password may stand in it.
///
/// # Errors
/// Fails if it is none, or says who we are there.
pub fn server_url(text: &str) -> Result<String, &'static str> {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    match host {
        Some(host) if host.contains('@') => {
            Err("the URL contains a user or a password: use the options for them")
        }
        Some(host) if !host.is_empty() => Ok(text.trim_end_matches('/').to_owned()),
        _ => Err("not a URL such as https://host.lan:8443"),
    }
}

/// The same as the value of `--url`.
///
/// # Errors
/// As [`server_url`].
pub fn url(text: &str) -> crate::Result<String> {
    server_url(text).map_err(|why| Error::invalid("reading --url", why))
}

/// A host and a port: `10.0.0.11:6443`, `[2001:db8::1]:6443`, `cp1.lan:6443`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HostPort {
    /// A name or an address, without brackets.
    pub host: String,
    /// The port, never 0.
    pub port: u16,
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not HOST:PORT, such as 10.0.0.11:6443 or [2001:db8::1]:6443");
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
        if host.is_empty() || (bare.is_none() && host.contains([':', '[', ']'])) {
            return Err(wrong());
        }
        match port.parse() {
            Ok(port) if port > 0 => Ok(Self { host: bare.unwrap_or(host).to_owned(), port }),
            _ => Err(wrong()),
        }
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A length of time as people write it: `90s`, `2h 30m`. It ends: what is
/// longer than five thousand years is that long. Counted from now, that is
/// a date that can be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Duration(Span);

/// Five thousand years.
const FOR_EVER: Span = Span::from_hours(24 * 365 * 5000);

impl FromStr for Duration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = values::parse_duration(text).map(|time| Self(time.min(FOR_EVER)));
        time.ok_or_else(|| format!("`{text}` is not a duration such as 90s or 2h 30m"))
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", humantime::format_duration(self.0))
    }
}

impl Deref for Duration {
    type Target = Span;

    fn deref(&self) -> &Span {
        &self.0
    }
}

impl From<Span> for Duration {
    fn from(time: Span) -> Self {
        Self(time)
    }
}

impl From<Duration> for Span {
    fn from(time: Duration) -> Self {
        time.0
    }
}

/// A moment: `2026-01-31T12:00:00Z`, or what else bareplane(7) calls a time.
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
    fn a_time_longer_than_any_can_be_counted_from_now() {
        let time = |text: &str| text.parse::<Duration>().unwrap();
        for long in ["9000y", "500000000000y"] {
            assert!(std::time::Instant::now().checked_add(*time(long)).is_some());
            let end = std::time::SystemTime::now() + *time(long);
            assert!(crate::rfc3339(end).to_string().ends_with('Z'), "{long}");
        }
        assert_eq!(time("1h 30m").to_string(), "1h 30m");
    }

    #[test]
    fn a_url_holds_no_secret_and_ends_without_a_slash() {
        assert_eq!(url("https://a.lan/x/").unwrap(), "https://a.lan/x");
        let told = url("https://u:hunter2@a.lan").unwrap_err().to_string();
        assert!(told.contains("use the options") && !told.contains("hunter2"), "{told}");
        assert!(url("airflow.lan").is_err() && url("https://").is_err());
    }

    #[test]
    fn addresses_and_names_round_trip() {
        for text in ["10.0.0.11:6443", "[2001:db8::1]:6443", "cp1.lan:6443"] {
            assert_eq!(text.parse::<HostPort>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn what_is_not_a_host_and_a_port_is_refused() {
        for text in ["", ":1", "a", "a:", "a:0", "a:65536", "::1:6443", "[::1:6443", "a:b:1"] {
            assert!(text.parse::<HostPort>().is_err(), "{text}");
        }
    }
}
