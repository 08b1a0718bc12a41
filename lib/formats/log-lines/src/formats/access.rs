//! Parses nginx and Apache access logs in the `combined` format, or in the `common` format, which lacks the
//! referrer and user agent.

use crate::row;

/// The length of a timestamp such as `31/Jan/2026:12:00:00 +0100`.
const TIME_BYTES: usize = 26;

/// Writes the fields of an access log line and returns its raw timestamp, for [`normalize_time`]. Returns
/// `None` if the line has another format.
pub(crate) fn parse<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<&'a str> {
    let (address, remaining_line) = line.split_once(' ')?;
    let (_, remaining_line) = remaining_line.split_once(' ')?;
    let bracket_index = memchr::memchr_iter(b'[', remaining_line.as_bytes())
        .find(|index| remaining_line[..*index].ends_with(' '))?;
    let (user, remaining_line) = (&remaining_line[..bracket_index - 1], &remaining_line[bracket_index + 1..]);
    let (time, remaining_line) = remaining_line.split_at_checked(TIME_BYTES)?;
    let remaining_line = remaining_line.strip_prefix("] \"")?;
    if time.as_bytes()[2] != b'/' || time.get(3..6).and_then(parse_month).is_none() {
        return None;
    }
    let (request, remaining_line) = split_at_quote(remaining_line)?;
    let (status, remaining_line) = remaining_line.strip_prefix(' ')?.split_once(' ')?;
    let (body_bytes, remaining_line) = remaining_line.split_once(' ').unwrap_or((remaining_line, ""));
    if status.len() != 3 || !is_number(status) || body_bytes != "-" && !is_number(body_bytes) {
        return None;
    }
    row::write_string("source.address", address, out);
    if user != "-" {
        row::write_string("user.name", user, out);
    }
    // A malformed request line, such as a port scanner sends, is kept as the URL.
    let request_parts = request.split_once(' ').and_then(|(method, remaining_line)| {
        let (url, version) = remaining_line.rsplit_once(' ')?;
        Some((method, url, version.strip_prefix("HTTP/")?))
    });
    match request_parts {
        Some((method, url, version)) => {
            row::write_string("http.request.method", method, out);
            row::write_string("url.original", url, out);
            row::write_string("http.version", version, out);
        }
        None => row::write_string("url.original", request, out),
    }
    row::write_raw("http.response.status_code", status, out);
    if body_bytes != "-" {
        row::write_raw("http.response.body.bytes", body_bytes, out);
    }
    let combined_fields =
        remaining_line.strip_prefix('"').and_then(split_at_quote).and_then(|(referrer, remaining_line)| {
            let (agent, remaining_line) = split_at_quote(remaining_line.strip_prefix(" \"")?)?;
            Some((referrer, agent, remaining_line))
        });
    let (referrer, agent, remaining_line) = combined_fields.unwrap_or(("-", "-", remaining_line));
    for (name, value) in [("http.request.referrer", referrer), ("user_agent.original", agent)] {
        if value != "-" {
            row::write_string(name, value, out);
        }
    }
    if !remaining_line.trim().is_empty() {
        row::write_string("message", remaining_line.trim(), out);
    }
    Some(time)
}

/// Whether the text is a non-negative integer that is also valid in JSON.
fn is_number(text: &str) -> bool {
    let has_no_leading_zero = text == "0" || !text.starts_with('0');
    has_no_leading_zero && (1..19).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits at the first unescaped quote, and returns the text before and after it.
fn split_at_quote(text: &str) -> Option<(&str, &str)> {
    let mut search_from = 0;
    loop {
        let end = search_from + memchr::memchr(b'"', &text.as_bytes()[search_from..])?;
        // Apache escapes a quote as \" and nginx as \x22.
        if !text[..end].ends_with('\\') || text[..end].ends_with("\\\\") {
            return Some((&text[..end], &text[end + 1..]));
        }
        search_from = end + 1;
    }
}

/// Converts `31/Jan/2026:12:00:00 +0100` to `2026-01-31 12:00:00 +0100`.
pub(crate) fn normalize_time(time: &str) -> String {
    let substring = |start, end| time.get(start..end).unwrap_or_default();
    let month = parse_month(substring(3, 6)).unwrap_or_default();
    format!("{}-{month:02}-{} {}", substring(7, 11), substring(0, 2), substring(12, 26))
}

/// Returns the 1-based number of a three-letter month name.
pub(crate) fn parse_month(name: &str) -> Option<usize> {
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    months.iter().position(|month| *month == name).map(|index| index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_to_text(line: &str) -> Option<String> {
        let mut row = Vec::new();
        let time = normalize_time(parse(line, &mut row)?);
        Some(format!("{time} {}", String::from_utf8(row).unwrap()))
    }

    #[test]
    fn parses_combined_and_common_formats() {
        let line = r#"10.0.0.7 - ada [31/Jan/2026:12:00:00 +0100] "GET /a?b=\x22 HTTP/1.1" 200 612 "-" "curl/8 (\"x\")" 0.003"#;
        let expected = r#"2026-01-31 12:00:00 +0100 "source.address":"10.0.0.7","user.name":"ada","http.request.method":"GET","url.original":"/a?b=\\x22","http.version":"1.1","http.response.status_code":200,"http.response.body.bytes":612,"user_agent.original":"curl/8 (\\\"x\\\")","message":"0.003","#;
        assert_eq!(parse_to_text(line).as_deref(), Some(expected));
        let common_format_line = r#"::1 - - [31/Jan/2026:12:00:00 +0100] "\x16\x03" 400 -"#;
        assert!(
            parse_to_text(common_format_line)
                .unwrap()
                .ends_with(r#""url.original":"\\x16\\x03","http.response.status_code":400,"#)
        );
    }

    #[test]
    fn rejects_lines_that_only_resemble_access_logs() {
        for line in [
            "",
            "a b c",
            "a - - [x] \"GET\" 200 1",
            r#"a - - [31/Jan/2026:12:00:00 +0100] "GET / HTTP/1.1" ok 1"#,
        ] {
            assert_eq!(parse_to_text(line), None, "{line}");
        }
    }
}
