//! Parses the CRI log format of container runtimes: `TIME STREAM TAGS MESSAGE`.
//!
//! <https://github.com/kubernetes/design-proposals-archive/blob/main/node/kubelet-cri-logging.md>

/// The output stream that a line came from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stream {
    /// The line has no CRI prefix, because the program wrote the log file itself.
    #[default]
    Unspecified,
    Stdout,
    Stderr,
}

/// A line in the CRI log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CriLine<'a> {
    pub(crate) time: &'a str,
    pub(crate) stream: Stream,
    /// Whether the line has the `P` tag, so that the message continues in the next line.
    pub(crate) is_partial: bool,
    pub(crate) message: &'a str,
}

/// Parses a CRI log line. Returns `None` if the line has another format.
#[inline]
pub(crate) fn parse(text: &str) -> Option<CriLine<'_>> {
    let bytes = text.as_bytes();
    // The timestamp ranges from 20 bytes (2026-01-31T12:00:00Z) to 35, with nine fractional digits and an
    // offset.
    if bytes.get(10) != Some(&b'T') {
        return None;
    }
    let end = 20 + memchr::memchr(b' ', bytes.get(20..bytes.len().min(36))?)?;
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
    Some(CriLine { time: text.get(..end)?, stream, is_partial, message: text.get(message_start..)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_stream_tag_and_message() {
        let parse_fields = |text| parse(text).map(|line| (line.stream, line.is_partial, line.message));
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
