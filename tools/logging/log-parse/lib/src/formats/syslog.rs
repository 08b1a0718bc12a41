//! Parses syslog lines in the wire formats (RFC 5424, RFC 3164) and as daemons write them to files.

use super::{Entry, Format, balancers, headers, is_digits, split_at_byte};
use crate::level::{self, Level};
use crate::row::{self, EventLevel};
use crate::time::{LineTime, Stamp, scan};

/// Parses a line that starts with `<PRIORITY>`.
pub(super) fn parse_with_priority<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let (digits, rest) =
        split_at_byte(line.strip_prefix('<')?, b'>').filter(|(digits, _)| is_digits(digits))?;
    // The priority is facility * 8 + severity, and there are 24 facilities.
    let priority = digits.parse::<u8>().ok().filter(|number| *number < 192)?;
    let start = out.len();
    row::write_raw("log.syslog.priority", &priority.to_string(), out);

    let parsed = match (rest.strip_prefix("1 "), scan::leading(rest)) {
        (Some(rest), _) => parse_rfc5424(rest, out),
        (None, Some((stamp, rest))) => {
            Some((LineTime::Given(stamp), parse_host_and_tag(rest, out).unwrap_or(rest.trim_start())))
        }
        // The prefix of sd-daemon(3), and haproxy's `format short`.
        (None, None) => {
            if priority < 8 {
                Some((LineTime::Absent, rest))
            } else {
                None
            }
        }
    };

    let Some((time, message)) = parsed else {
        out.truncate(start);
        return None;
    };
    let level = own_level(message).unwrap_or(Level::from_priority(priority));
    Some(Entry::new(Format::Syslog, time, Some(level), message))
}

/// Parses a line of a syslog file. `rest` follows its time.
pub(super) fn parse_after_time<'a>(
    line: &str,
    stamp: Stamp,
    rest: &'a str,
    out: &mut Vec<u8>,
) -> Option<Entry<'a>> {
    let (host, after_host) = split_at_byte(rest.strip_prefix(' ')?, b' ')?;
    let time = &line.as_bytes()[..line.len() - rest.len()];

    // Any program may write RFC 3339, two words and a colon. Only rsyslog's precision, a process ID or what
    // looks like a host shows that they are syslog's.
    let is_syslog = match time.get(10)? {
        b'T' => {
            let tag = split_at_byte(after_host, b':')?.0;
            time.len() == "2026-01-31T12:00:00.123456+01:00".len()
                || tag.ends_with(']')
                || tag == "kernel"
                || host.contains(|c: char| c.is_ascii_digit())
        }
        // The traditional form: `Jan 31 12:00:00`.
        _ => time[3] == b' ' && time[9] == b':',
    };

    if !is_syslog || !after_host.contains(':') || host.ends_with(':') || Level::from_word(host).is_some() {
        return None;
    }

    let message = parse_host_and_tag(rest, out)?;
    let level = own_level(message).or_else(|| balancers::level(message));
    Some(Entry::new(Format::Syslog, LineTime::Given(stamp), level, message))
}

/// Returns the level that the program wrote into its message.
fn own_level(message: &str) -> Option<Level> {
    let mut unused_fields = Vec::new();
    let entry = headers::klog(message, &mut unused_fields)
        .or_else(|| balancers::haproxy_request(message, &mut unused_fields));
    match (entry, scan::leading(message)) {
        (Some(Entry { level: EventLevel::Known(level), .. }), _) => Some(level),
        (_, Some((_, rest))) => level::in_header(rest, true),
        _ => level::in_header(message, false),
    }
}

/// Parses `TIME HOST APP PROCESS ID DATA MESSAGE`. Any field but the last is `-` if absent.
fn parse_rfc5424<'a>(rest: &'a str, out: &mut Vec<u8>) -> Option<(LineTime, &'a str)> {
    let mut header_fields = rest.splitn(6, ' ');
    let time = match header_fields.next()? {
        "-" => LineTime::Absent,
        text => LineTime::Given(scan::leading(text).filter(|(_, rest)| rest.is_empty())?.0),
    };
    for name in ["log.syslog.hostname", "process.name", "process.pid", "log.syslog.msgid"] {
        row::write_present(name, header_fields.next()?, out);
    }

    let after_header = header_fields.next()?;
    let (structured_data, message) = match after_header.strip_prefix('-') {
        Some(message) => ("", message),
        None => after_header.split_at(structured_data_len(after_header)?),
    };
    row::write_present("log.syslog.structured_data", structured_data, out);
    Some((time, message.trim_prefix(' ').trim_start_matches('\u{feff}')))
}

/// Returns the length of the structured data at the start of the text, such as `[a b="c ]\""][d]`.
fn structured_data_len(text: &str) -> Option<usize> {
    let mut is_quoted = false;
    let mut is_in_element = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((index, byte)) = bytes.next() {
        match byte {
            b'\\' if is_quoted => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'[' => is_in_element = true,
            b']' => {
                is_in_element = false;
                if text.as_bytes().get(index + 1) != Some(&b'[') {
                    return Some(index + 1);
                }
            }
            _ if !is_in_element => return None,
            _ => {}
        }
    }

    None
}

/// Parses ` HOST APP[PROCESS]: MESSAGE` and returns the message. A local sender leaves out the host.
fn parse_host_and_tag<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<&'a str> {
    let text = text.strip_prefix(' ')?;
    let (header, message) = text.split_once(": ").or_else(|| Some((text.strip_suffix(':')?, "")))?;
    let (host, tag) = split_at_byte(header, b' ').unwrap_or(("", header));
    let is_host = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-:/@".contains(&byte));
    if !is_host
        || tag.is_empty()
        || tag.contains(' ')
        || tag.starts_with('[')
        || Level::from_word(tag).is_some()
    {
        return None;
    }

    let (name, pid) = tag.strip_suffix(']').and_then(|tag| tag.rsplit_once('[')).unwrap_or((tag, ""));
    row::write_present("log.syslog.hostname", host, out);
    row::write_string("process.name", name, out);
    row::write_present("process.pid", pid, out);
    Some(message)
}
