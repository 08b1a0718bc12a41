//! Lines of syslog: as it was sent (RFC 5424, RFC 3164), and as daemons write it to files.

use crate::access::month_of;
use crate::row;

/// Writes the fields of a message. Its time, or nothing if the line is none. `now` tells the year,
/// which the old form leaves out.
pub(crate) fn read(line: &str, now: &str, to: &mut Vec<u8>) -> Option<String> {
    let (priority, rest) = match line.strip_prefix('<').and_then(|line| line.split_once('>')) {
        Some((priority, rest)) => (Some(priority.parse::<u8>().ok().filter(|number| *number < 192)?), rest),
        None => (None, line),
    };
    let start = to.len();
    if let Some(priority) = priority {
        row::raw("log.syslog.priority", &priority.to_string(), to);
    }
    let time = match rest.strip_prefix("1 ").filter(|_| priority.is_some()) {
        Some(rest) => new_form(rest, to),
        None => old_form(rest, now, to),
    };
    if time.is_none() {
        to.truncate(start);
    }
    time
}

/// `TIME HOST APP PROCESS ID DATA MESSAGE`, each but the last `-` where there is none.
fn new_form(rest: &str, to: &mut Vec<u8>) -> Option<String> {
    let mut parts = rest.splitn(6, ' ');
    let time = parts.next()?;
    let names = ["log.syslog.hostname", "process.name", "process.pid", "log.syslog.msgid"];
    for name in names {
        let value = parts.next()?;
        if value != "-" {
            row::text(name, value, to);
        }
    }
    let rest = parts.next()?;
    let (data, message) = match rest.strip_prefix('-') {
        Some(message) => ("", message),
        None => rest.split_at(data_end(rest)?),
    };
    if !data.is_empty() {
        row::text("log.syslog.structured_data", data, to);
    }
    row::text("message", message.strip_prefix(' ').unwrap_or(message).trim_start_matches('\u{feff}'), to);
    Some(time.to_owned())
}

/// Where structured data ends: `[a b="c ]\""][d]`.
fn data_end(text: &str) -> Option<usize> {
    let (mut is_quoted, mut is_open, mut bytes) = (false, false, text.bytes().enumerate());
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' if is_quoted => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'[' => is_open = true,
            b']' => {
                is_open = false;
                if text.as_bytes().get(at + 1) != Some(&b'[') {
                    return Some(at + 1);
                }
            }
            _ if !is_open => return None,
            _ => {}
        }
    }
    None
}

/// `Jan 31 12:00:00 HOST APP[PROCESS]: MESSAGE`, or with a time of RFC 3339.
fn old_form(rest: &str, now: &str, to: &mut Vec<u8>) -> Option<String> {
    let (time, rest) = match rest.get(..3).and_then(month_of) {
        Some(month) => {
            let (day, clock) = (rest.get(4..6)?.trim_start(), rest.get(7..15)?);
            let date = format!("{month:02}-{day:0>2}");
            (format!("{}-{date} {clock}", year(&date, now)?), rest.get(15..)?.strip_prefix(' ')?)
        }
        None if rest.as_bytes().get(10) == Some(&b'T') => {
            let (time, rest) = rest.split_once(' ')?;
            (time.to_owned(), rest)
        }
        None => return None,
    };
    let (host, rest) = rest.split_once(' ')?;
    let (tag, message) = rest.split_once(": ").or_else(|| Some((rest.strip_suffix(':')?, "")))?;
    // ERROR and INFO are no machines.
    let is_host = host.bytes().any(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if !is_host || tag.is_empty() || tag.contains(' ') {
        return None;
    }
    row::text("log.syslog.hostname", host, to);
    match tag.strip_suffix(']').and_then(|tag| tag.rsplit_once('[')) {
        Some((name, process)) => {
            row::text("process.name", name, to);
            row::text("process.pid", process, to);
        }
        None => row::text("process.name", tag, to),
    }
    row::text("message", message, to);
    Some(time)
}

/// The year of a day that is past, or tomorrow.
fn year(date: &str, now: &str) -> Option<u32> {
    let (year, today): (u32, _) = (now.get(..4)?.parse().ok()?, now.get(5..10)?);
    Some(match (date, today) {
        ("01-01", "12-31") => year + 1,
        _ if date > today && !is_next(today, date) => year - 1,
        _ => year,
    })
}

/// Whether it is at most one day on: a clock may go ahead.
fn is_next(today: &str, date: &str) -> bool {
    let day = |date: &str| values::time::parse_days(&format!("2024-{date}"));
    day(today).zip(day(date)).is_some_and(|(today, day)| day - today <= 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(line: &str, now: &str) -> Option<(String, String)> {
        let mut row = Vec::new();
        let time = read(line, now, &mut row)?;
        Some((time, String::from_utf8(row).unwrap()))
    }

    #[test]
    fn each_form_has_its_parts() {
        let now = "2026-02-01T00:00:00Z";
        let (time, row) =
            told("<34>1 2026-01-31T12:00:00.003Z web1 su 12 ID47 [a b=\"]\\\"\"][c] no", now).unwrap();
        assert_eq!(time, "2026-01-31T12:00:00.003Z");
        assert!(row.starts_with(r#""log.syslog.priority":34,"log.syslog.hostname":"web1","process.name":"su","process.pid":"12""#), "{row}");
        assert!(
            row.ends_with(r#""log.syslog.structured_data":"[a b=\"]\\\"\"][c]","message":"no","#),
            "{row}"
        );
        let (time, row) = told("Jan 31 12:00:00 web1 cron[7]: (root) CMD: x", now).unwrap();
        assert_eq!(time, "2026-01-31 12:00:00");
        assert!(
            row.ends_with(r#""process.name":"cron","process.pid":"7","message":"(root) CMD: x","#),
            "{row}"
        );
        assert!(told("2026-01-31T12:00:00.123456+01:00 web1 kernel: oops", now).is_some());
        assert_eq!(told("2026-01-31T12:00:00Z ERROR payment: no", now), None);
        assert_eq!(told("<34>1 short", now), None);
    }

    #[test]
    fn a_day_without_a_year_is_past() {
        for (date, now, expected) in [
            ("12-31", "2026-01-01", 2025),
            ("01-01", "2026-12-31", 2027),
            ("06-01", "2026-06-02", 2026),
            ("06-03", "2026-06-02", 2026),
            ("06-04", "2026-06-02", 2025),
        ] {
            assert_eq!(year(date, now), Some(expected), "{date} {now}");
        }
    }
}
