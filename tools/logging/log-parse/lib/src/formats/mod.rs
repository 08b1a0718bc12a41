//! The built-in log formats. Each writes the fields of a line that it recognizes, and nothing otherwise.

mod access;
mod balancers;
mod headers;
pub(crate) mod json;
mod logfmt;
mod syslog;
#[cfg(test)]
mod tests;
mod text;

use std::borrow::Cow;

use crate::row::EventLevel;
use crate::time::{Clock, LineTime};

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the formats")]
pub enum Format {
    Json,
    Access,
    Syslog,
    Klog,
    Logfmt,
    NginxError,
    ApacheError,
    SpringBoot,
    Postgresql,
    Python,
    Haproxy,
    /// Any other line. It may still have a time and a level.
    Text,
    /// The user's rule with this index.
    Rule(usize),
}

impl std::fmt::Display for Format {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Json => "json",
            Self::Access => "access",
            Self::Syslog => "syslog",
            Self::Klog => "klog",
            Self::Logfmt => "logfmt",
            Self::NginxError => "nginx-error",
            Self::ApacheError => "apache-error",
            Self::SpringBoot => "spring-boot",
            Self::Postgresql => "postgresql",
            Self::Python => "python",
            Self::Haproxy => "haproxy",
            Self::Text => "text",
            Self::Rule(index) => return write!(f, "rule {}", index + 1),
        })
    }
}

/// The parts of a line that every event has, and which the caller writes.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) format: Format,
    pub(crate) time: LineTime,
    pub(crate) level: EventLevel,
    /// `None` for a JSON line, whose row is complete and which no later line continues.
    pub(crate) message: Option<Cow<'a, str>>,
}

impl<'a> Entry<'a> {
    pub(crate) fn new(
        format: Format,
        time: LineTime,
        level: impl Into<EventLevel>,
        message: &'a str,
    ) -> Self {
        Self { format, time, level: level.into(), message: Some(message.into()) }
    }
}

/// Parses a line that is not JSON. Unless the caller `needs_time`, the entry may lack it.
#[inline]
pub(crate) fn parse<'a>(line: &'a str, clock: &Clock, needs_time: bool, out: &mut Vec<u8>) -> Entry<'a> {
    if line.starts_with('<')
        && let Some(entry) = syslog::parse_with_priority(line, out)
    {
        return entry;
    }

    let unbracketed = line.trim_prefix('[');
    let entry = match clock.leading(unbracketed) {
        Some((stamp, rest)) if unbracketed.len() < line.len() => headers::apache_error(stamp, rest, out)
            .or_else(|| Some(text::after_time(line, stamp, rest.trim_prefix(']')))),
        Some((stamp, rest)) => headers::after_time(stamp, rest, out)
            .or_else(|| syslog::parse_after_time(line, stamp, rest, out))
            .or_else(|| Some(text::after_time(line, stamp, rest))),
        None => headers::klog(line, out)
            .or_else(|| access::parse(line, out))
            .or_else(|| logfmt::parse(line, if needs_time { Some(clock) } else { None }, out))
            .or_else(|| headers::python_basic(line, out))
            .or_else(|| balancers::haproxy_request(line, out)),
    };
    entry.unwrap_or_else(|| text::without_leading_time(line, clock))
}

/// Whether a line starts an entry of its own, because it has a time, a level or a known format.
pub(crate) fn has_header(line: &str, clock: &Clock) -> bool {
    let entry = parse(line, clock, true, &mut Vec::new());
    line.starts_with("{\"")
        || entry.format != Format::Text
        || entry.time != LineTime::Absent
        || entry.level != EventLevel::Absent
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits at the first occurrence of an ASCII byte. For short fields this is faster than `str::split_once`.
#[inline]
fn split_at_byte(text: &str, separator: u8) -> Option<(&str, &str)> {
    let mut index = 0;
    loop {
        index = ndjson::find_byte_or_special(text.as_bytes(), index, separator);
        if *text.as_bytes().get(index)? == separator {
            return Some((&text[..index], &text[index + 1..]));
        }
        index += 1;
    }
}

/// Splits at the first unescaped quote, and returns the text before and after it.
#[inline]
fn split_at_quote(text: &str) -> Option<(&str, &str)> {
    let mut end = 0;
    loop {
        end = ndjson::find_byte_or_special(text.as_bytes(), end.min(text.len()), b'"');
        match text.as_bytes().get(end)? {
            b'"' => return Some((&text[..end], &text[end + 1..])),
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
}
