//! Unwraps the lines of container runtimes: CRI's `TIME STREAM TAGS MESSAGE`, and Docker's json-file.
//!
//! <https://github.com/kubernetes/design-proposals-archive/blob/main/node/kubelet-cri-logging.md>

use std::borrow::Cow;

use ndjson::Value;

/// The output stream that a line came from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stream {
    /// The line has no CRI prefix, because the program wrote the log file itself.
    #[default]
    Unspecified,
    Stdout,
    Stderr,
}

/// The runtime's part of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Envelope<'a> {
    pub(crate) time: &'a str,
    pub(crate) stream: Stream,
    /// Whether the message continues in the next line.
    pub(crate) is_partial: bool,
    /// The labels that Docker was told to log, as a JSON object.
    pub(crate) attributes: Option<&'a str>,
}

/// Parses a line of Docker's json-file driver, and returns the program's text. Only a last piece ends with a newline.
pub(crate) fn parse_docker(line: &str) -> Option<(Envelope<'_>, Cow<'_, str>)> {
    if !line.starts_with("{\"log\":") {
        return None;
    }

    let mut text = None;
    let mut stream = None;
    let mut time = None;
    let mut attributes = None;
    let mut is_other = false;
    let result = ndjson::for_each_field(line.as_bytes(), |name, value| match (name.as_plain_str(), value) {
        (Some("log"), Value::Text(value)) => text = Some(value.decode()),
        (Some("stream"), Value::Text(value)) => stream = value.as_plain_str(),
        (Some("time"), Value::Text(value)) => time = value.as_plain_str(),
        (Some("attrs"), Value::Object(value)) => attributes = Some(value),
        _ => is_other = true,
    });

    let text = text.filter(|_| result.is_ok() && !is_other)?;
    let stream = match stream? {
        "stdout" => Stream::Stdout,
        "stderr" => Stream::Stderr,
        _ => return None,
    };
    Some((Envelope { time: time?, stream, is_partial: !text.ends_with('\n'), attributes }, text))
}

/// Parses a CRI log line, and returns the offset of the program's text, which may be cut inside a character.
#[inline]
pub(crate) fn parse_cri(text: &str) -> Option<(Envelope<'_>, usize)> {
    let bytes = text.as_bytes();
    // The timestamp ranges from 20 bytes (2026-01-31T12:00:00Z) to 35, with nine fractional digits and an
    // offset.
    if bytes.get(10) != Some(&b'T') {
        return None;
    }

    let end = match bytes.get(29..31) {
        // The usual length, with nine digits in UTC.
        Some(b"Z ") if bytes[19] == b'.' && !bytes[20..29].contains(&b' ') => 30,
        _ => 20 + bytes.get(20..bytes.len().min(36))?.iter().position(|byte| *byte == b' ')?,
    };
    let after_timestamp = &bytes[end..];
    let stream = match after_timestamp.get(..8)? {
        b" stdout " => Stream::Stdout,
        b" stderr " => Stream::Stderr,
        _ => return None,
    };

    // More tags may follow after a colon.
    let is_partial = match after_timestamp.get(8)? {
        b'F' => false,
        b'P' => true,
        _ => return None,
    };

    let message_start = match after_timestamp.get(9) {
        Some(b' ') => end + 10,
        None => end + 9,
        Some(b':') => end + 10 + memchr::memchr(b' ', &after_timestamp[9..])?,
        Some(_) => return None,
    };
    Some((Envelope { time: &text[..end], stream, is_partial, attributes: None }, message_start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_stream_tag_and_message() {
        let parse_fields = |text: &'static str| {
            parse_cri(text).map(|(envelope, start)| (envelope.stream, envelope.is_partial, &text[start..]))
        };

        for (text, expected) in [
            ("2026-01-31T12:00:00.123456789Z stdout F hi there", Some((Stream::Stdout, false, "hi there"))),
            ("2026-01-31T12:00:00.123456789+01:00 stderr P part ", Some((Stream::Stderr, true, "part "))),
            ("2026-01-31T12:00:00Z stdout F ", Some((Stream::Stdout, false, ""))),
            ("2026-01-31T12:00:00Z stdout F", Some((Stream::Stdout, false, ""))),
            ("2026-01-31T12:00:00Z stdout P:x:y part", Some((Stream::Stdout, true, "part"))),
            ("2026-01-31T12:00:00Z stdout Fine", None),
            ("2026-01-31T12:00:00Z INFO started", None),
            ("2026-01-31T12:00:00Z", None),
            ("", None),
        ] {
            assert_eq!(parse_fields(text), expected, "{text}");
        }
    }
}
