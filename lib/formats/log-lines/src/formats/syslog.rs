//! Parses syslog lines in the wire formats (RFC 5424, RFC 3164) and as daemons write them to files.

use crate::access::parse_month;
use crate::row;

/// Writes the fields of a syslog line and returns its timestamp, or `None` if the line has another format.
/// `now` supplies the year, which RFC 3164 omits.
pub(crate) fn parse(line: &str, now: &str, out: &mut Vec<u8>) -> Option<String> {
    let (priority, after_priority) = match line.strip_prefix('<').and_then(|line| line.split_once('>')) {
        Some((priority, after_priority)) => {
            (Some(priority.parse::<u8>().ok().filter(|number| *number < 192)?), after_priority)
        }
        None => (None, line),
    };
    let start = out.len();
    if let Some(priority) = priority {
        row::write_raw("log.syslog.priority", &priority.to_string(), out);
    }
    let time = match after_priority.strip_prefix("1 ").filter(|_| priority.is_some()) {
        Some(after_priority) => parse_rfc5424(after_priority, out),
        None => parse_rfc3164(after_priority, now, out),
    };
    if time.is_none() {
        out.truncate(start);
    }
    time
}

/// Parses `TIME HOST APP PROCESS ID DATA MESSAGE`. Any field but the last is `-` if absent.
fn parse_rfc5424(rest: &str, out: &mut Vec<u8>) -> Option<String> {
    let mut header_fields = rest.splitn(6, ' ');
    let time = header_fields.next()?;
    let field_names = ["log.syslog.hostname", "process.name", "process.pid", "log.syslog.msgid"];
    for name in field_names {
        let value = header_fields.next()?;
        if value != "-" {
            row::write_string(name, value, out);
        }
    }
    let after_header = header_fields.next()?;
    let (structured_data, message) = match after_header.strip_prefix('-') {
        Some(message) => ("", message),
        None => after_header.split_at(structured_data_len(after_header)?),
    };
    if !structured_data.is_empty() {
        row::write_string("log.syslog.structured_data", structured_data, out);
    }
    row::write_string(
        "message",
        message.strip_prefix(' ').unwrap_or(message).trim_start_matches('\u{feff}'),
        out,
    );
    Some(time.to_owned())
}

/// Returns the length of the structured data at the start of the text, such as `[a b="c ]\""][d]`.
fn structured_data_len(text: &str) -> Option<usize> {
    let (mut is_quoted, mut is_in_element, mut bytes) = (false, false, text.bytes().enumerate());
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

/// Parses `Jan 31 12:00:00 HOST APP[PROCESS]: MESSAGE`. The timestamp may also be in RFC 3339 format.
fn parse_rfc3164(rest: &str, now: &str, out: &mut Vec<u8>) -> Option<String> {
    let (time, rest) = match rest.get(..3).and_then(parse_month) {
        Some(month) => {
            let (day, time_of_day) = (rest.get(4..6)?.trim_start(), rest.get(7..15)?);
            let date = format!("{month:02}-{day:0>2}");
            (format!("{}-{date} {time_of_day}", infer_year(&date, now)?), rest.get(15..)?.strip_prefix(' ')?)
        }
        None if rest.as_bytes().get(10) == Some(&b'T') => {
            let (time, rest) = rest.split_once(' ')?;
            (time.to_owned(), rest)
        }
        None => return None,
    };
    let (host, rest) = rest.split_once(' ')?;
    let (tag, message) = rest.split_once(": ").or_else(|| Some((rest.strip_suffix(':')?, "")))?;
    // An all-uppercase word such as ERROR or INFO is a log level, not a host name.
    let is_host = host.bytes().any(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if !is_host || tag.is_empty() || tag.contains(' ') {
        return None;
    }
    row::write_string("log.syslog.hostname", host, out);
    match tag.strip_suffix(']').and_then(|tag| tag.rsplit_once('[')) {
        Some((name, process)) => {
            row::write_string("process.name", name, out);
            row::write_string("process.pid", process, out);
        }
        None => row::write_string("process.name", tag, out),
    }
    row::write_string("message", message, out);
    Some(time)
}

/// Infers the year of a `MM-DD` date, assuming that it is in the past or at most one day ahead.
fn infer_year(date: &str, now: &str) -> Option<u32> {
    let (year, today): (u32, _) = (now.get(..4)?.parse().ok()?, now.get(5..10)?);
    Some(match (date, today) {
        ("01-01", "12-31") => year + 1,
        _ if date > today && !is_within_next_day(today, date) => year - 1,
        _ => year,
    })
}

/// Whether `date` is at most one day after `today`, which allows for a sender whose clock is ahead.
fn is_within_next_day(today: &str, date: &str) -> bool {
    let day = |date: &str| values::time::parse_days(&format!("2024-{date}"));
    day(today).zip(day(date)).is_some_and(|(today, day)| day - today <= 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_time_and_row(line: &str, now: &str) -> Option<(String, String)> {
        let mut row = Vec::new();
        let time = parse(line, now, &mut row)?;
        Some((time, String::from_utf8(row).unwrap()))
    }

    #[test]
    fn parses_each_syslog_format() {
        let now = "2026-02-01T00:00:00Z";
        let (time, row) =
            parse_time_and_row("<34>1 2026-01-31T12:00:00.003Z web1 su 12 ID47 [a b=\"]\\\"\"][c] no", now)
                .unwrap();
        assert_eq!(time, "2026-01-31T12:00:00.003Z");
        assert!(row.starts_with(r#""log.syslog.priority":34,"log.syslog.hostname":"web1","process.name":"su","process.pid":"12""#), "{row}");
        assert!(
            row.ends_with(r#""log.syslog.structured_data":"[a b=\"]\\\"\"][c]","message":"no","#),
            "{row}"
        );
        let (time, row) = parse_time_and_row("Jan 31 12:00:00 web1 cron[7]: (root) CMD: x", now).unwrap();
        assert_eq!(time, "2026-01-31 12:00:00");
        assert!(
            row.ends_with(r#""process.name":"cron","process.pid":"7","message":"(root) CMD: x","#),
            "{row}"
        );
        assert!(parse_time_and_row("2026-01-31T12:00:00.123456+01:00 web1 kernel: oops", now).is_some());
        assert_eq!(parse_time_and_row("2026-01-31T12:00:00Z ERROR payment: no", now), None);
        assert_eq!(parse_time_and_row("<34>1 short", now), None);
    }

    #[test]
    fn infers_the_year_of_a_recent_date() {
        for (date, now, expected) in [
            ("12-31", "2026-01-01", 2025),
            ("01-01", "2026-12-31", 2027),
            ("06-01", "2026-06-02", 2026),
            ("06-03", "2026-06-02", 2026),
            ("06-04", "2026-06-02", 2025),
        ] {
            assert_eq!(infer_year(date, now), Some(expected), "{date} {now}");
        }
    }
}
