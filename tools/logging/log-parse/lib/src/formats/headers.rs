//! Text formats with a fixed header before the message: klog, nginx's and Apache's error logs, Spring Boot,
//! `PostgreSQL` and Python.

use super::{Entry, Format, is_digits, split_at_byte};
use crate::Level;
use crate::row::{self, EventLevel};
use crate::time::{LineTime, Stamp, scan};

/// The length of the longest level of Python with its colon.
const MAX_PYTHON_LABEL_BYTES: usize = "CRITICAL:".len();

/// The number of bytes after the time in which `PostgreSQL`'s severity is looked for.
const MAX_POSTGRESQL_PREFIX_BYTES: usize = 160;

/// `E0131 12:00:00.123456    1 controller.go:146] message`
///
/// <https://kubernetes.io/docs/concepts/cluster-administration/system-logs/>
#[inline]
pub(super) fn klog<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let letter = *line.as_bytes().first().filter(|letter| matches!(letter, b'I' | b'W' | b'E' | b'F'))?;
    let (stamp, rest) = scan::klog(&line[1..])?;
    let time = LineTime::Given(stamp);
    let level = Level::from_letter(letter);
    let fields = split_at_byte(rest.trim_start(), b' ').and_then(|(thread, rest)| {
        let (origin, message) = split_at_byte(rest, b']')?;
        let (file, number) = origin.rsplit_once(':')?;
        if is_digits(thread) && is_digits(number) { Some((thread, file, number, message)) } else { None }
    });

    let Some((thread, file, number, message)) = fields else {
        return Some(Entry::new(Format::Text, time, level, line));
    };
    row::write_string("process.thread.id", thread, out);
    row::write_string("log.origin.file.name", file, out);
    row::write_string("log.origin.file.line", number, out);
    Some(Entry::new(Format::Klog, time, level, message.trim_prefix(' ')))
}

/// Parses the formats that start with a time. `rest` follows the time.
#[inline]
pub(super) fn after_time<'a>(stamp: Stamp, rest: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let rest = rest.strip_prefix(' ')?;
    let (format, (level, message)) = None
        .or_else(|| Some((Format::NginxError, nginx_error(rest, out)?)))
        .or_else(|| Some((Format::SpringBoot, spring_boot(rest, out)?)))
        .or_else(|| Some((Format::Python, python_dashes(rest, out)?)))
        .or_else(|| Some((Format::Postgresql, postgresql(rest, out)?)))?;
    Some(Entry::new(format, LineTime::Given(stamp), level, message))
}

/// `[error] 7#7: message`
fn nginx_error<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<(Option<Level>, &'a str)> {
    let (level, rest) = split_at_byte(text.strip_prefix('[')?, b']')?;
    let level = Level::from_word(level)?;
    let (process, message) = split_at_byte(rest.strip_prefix(' ')?, b':')?;
    let (pid, thread) = split_at_byte(process, b'#').filter(|(pid, id)| is_digits(pid) && is_digits(id))?;
    row::write_string("process.pid", pid, out);
    row::write_string("process.thread.id", thread, out);
    Some((Some(level), message.trim_start()))
}

/// `ERROR 1 --- [application] [thread] [trace-span] logger : message`, where only the thread is always there.
fn spring_boot<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<(Option<Level>, &'a str)> {
    let (level, rest) = split_at_byte(text.trim_start(), b' ')?;
    let level = Level::from_word(level)?;
    let (pid, rest) = split_at_byte(rest, b' ')?;
    let mut rest = rest.strip_prefix("--- ").filter(|_| is_digits(pid))?;
    let mut names = [""; 3];
    let mut count = 0;
    while let Some(bracketed) = rest.strip_prefix('[') {
        let (name, after) = bracketed.split_once("] ")?;
        // A line with more than three names in brackets has another format.
        let slot = names.get_mut(count)?;
        *slot = name.trim();
        rest = after;
        count += 1;
    }

    let (logger, rest) = split_at_byte(rest, b' ')?;
    let message = rest.trim_start().strip_prefix(':')?;
    let [service, thread, trace] = if count == 1 { ["", names[0], ""] } else { names };
    row::write_string("process.pid", pid, out);
    row::write_present("service.name", service, out);
    row::write_present("process.thread.name", thread, out);
    row::write_present("trace.id", trace, out);
    row::write_string("log.logger", logger, out);
    Some((Some(level), message.trim_prefix(' ')))
}

/// `- logger - ERROR - message`, as in Python's logging cookbook.
fn python_dashes<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<(Option<Level>, &'a str)> {
    let (logger, rest) = split_at_byte(text.strip_prefix("- ")?, b' ')?;
    let (level, rest) = split_at_byte(rest.strip_prefix("- ")?, b' ')?;
    let level = python_level(level)?;
    let message = rest.strip_prefix("- ")?;
    row::write_string("log.logger", logger, out);
    Some((Some(level), message))
}

/// `ERROR:logger:message`, the default of Python's logging module.
pub(super) fn python_basic<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let length = line.bytes().take(MAX_PYTHON_LABEL_BYTES).position(|byte| byte == b':')?;
    let level = python_level(&line[..length])?;
    let (logger, message) = split_at_byte(&line[length + 1..], b':')?;
    let is_logger = logger.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if !is_logger || logger.is_empty() {
        return None;
    }

    row::write_string("log.logger", logger, out);
    Some(Entry::new(Format::Python, LineTime::Absent, Some(level), message))
}

fn python_level(word: &str) -> Option<Level> {
    if !matches!(word, "DEBUG" | "INFO" | "WARNING" | "ERROR" | "CRITICAL") {
        return None;
    }
    Level::from_word(word)
}

/// `[41] user@database ERROR:  message`. The prefix is configurable; the two spaces are not.
fn postgresql<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<(Option<Level>, &'a str)> {
    let head = &text.as_bytes()[..text.len().min(MAX_POSTGRESQL_PREFIX_BYTES)];
    let colon = memchr::memchr_iter(b':', head).find(|index| text[*index..].starts_with(":  "))?;
    let prefix = text[..colon].trim_end_matches(|c: char| c.is_ascii_uppercase());
    let (pid, session) = split_at_byte(prefix.strip_prefix('[')?, b']')?;
    let (level, message) = match &text[prefix.len()..colon] {
        // These lines explain the one before them.
        "DETAIL" | "HINT" | "STATEMENT" | "CONTEXT" | "QUERY" | "LOCATION" => (None, &text[prefix.len()..]),
        severity => (Some(Level::from_field(severity)?), &text[colon + 3..]),
    };

    let is_pid = pid.split('-').all(is_digits);
    let session = session.trim_matches([' ', ':']);
    if !is_pid || session.split(' ').count() > 3 {
        return None;
    }

    row::write_string("process.pid", pid, out);
    row::write_app((!session.is_empty()).then_some(("session", session)), out);
    Some((level, message))
}

/// `[Sat Jan 31 12:00:00.1 2026] [proxy:error] [pid 7:tid 8] [client 10.0.0.7:512] message`. `rest` follows the time.
pub(super) fn apache_error<'a>(stamp: Stamp, rest: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let (source, mut message) = rest.strip_prefix("] [")?.split_once("] ")?;
    let (module, level) = source.rsplit_once(':').unwrap_or(("", source));
    if !level.starts_with(|c: char| c.is_ascii_lowercase()) {
        return None;
    }

    let level = Level::from_word(level)?;
    let mut take = |label: &str| {
        let (value, rest) = message.strip_prefix(label)?.split_once("] ")?;
        message = rest;
        Some(value)
    };
    let process = take("[pid ").unwrap_or_default();
    let client = take("[client ").unwrap_or_default();

    let (pid, thread) = process.split_once(":tid ").unwrap_or((process, ""));
    // Version 2.4, which names the process, also gives the client's port.
    let (address, port) = client.rsplit_once(':').filter(|_| !process.is_empty()).unwrap_or((client, ""));
    row::write_present("log.logger", module, out);
    row::write_present("process.pid", pid, out);
    row::write_present("process.thread.id", thread, out);
    row::write_present("source.address", address, out);
    row::write_present("source.port", port, out);
    Some(Entry::new(Format::ApacheError, LineTime::Given(stamp), EventLevel::Known(level), message))
}
