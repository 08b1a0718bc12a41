//! Parses the parts of an HTTP/1 response head (RFC 9112 §4) that a health check needs.

/// The size limit of a response head.
pub(crate) const MAX_HEAD_BYTES: usize = 64 << 10;

/// The status and body framing of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) status: u16,
    pub(crate) framing: BodyFraming,
}

/// The way in which the end of a response body is marked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyFraming {
    /// The body has this many bytes.
    Length(u64),
    /// The body ends with an empty chunk.
    Chunked,
    /// The body ends when the server closes the connection.
    Close,
}

/// The result of parsing the bytes received so far.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum HeadStatus {
    /// The head is still incomplete.
    Partial,
    /// The complete head and its length in bytes.
    Complete(Head, usize),
    /// The bytes are not a valid HTTP/1 head, for this reason.
    Invalid(&'static str),
}

/// Parses the head at the start of `bytes`, skipping informational (1xx) responses.
pub(crate) fn parse(bytes: &[u8]) -> HeadStatus {
    let mut start = 0;
    loop {
        let unparsed_bytes = &bytes[start..];
        let prefix_len = unparsed_bytes.len().min(b"HTTP/1.".len());
        if unparsed_bytes[..prefix_len] != b"HTTP/1."[..prefix_len] {
            return HeadStatus::Invalid("the answer is not HTTP/1");
        }

        let Some(length) =
            unparsed_bytes.windows(4).position(|window| window == b"\r\n\r\n").map(|end| end + 4)
        else {
            return if bytes.len() >= MAX_HEAD_BYTES {
                HeadStatus::Invalid("the head of the answer is longer than 64 KiB")
            } else {
                HeadStatus::Partial
            };
        };

        match parse_head(&unparsed_bytes[..length]) {
            Some(Head { status: 100 | 102..=199, .. }) => start += length,
            Some(head) => return HeadStatus::Complete(head, start + length),
            None => return HeadStatus::Invalid("the answer has an invalid status line"),
        }
    }
}

fn parse_head(bytes: &[u8]) -> Option<Head> {
    let mut lines = bytes.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii_end);
    // HTTP/1.x SP 3DIGIT
    let line = lines.next()?.get(8..)?;
    let (digits, after) = line.strip_prefix(b" ")?.split_at_checked(3)?;
    if !digits.iter().all(u8::is_ascii_digit) || after.first().is_some_and(|&byte| byte != b' ') {
        return None;
    }

    let status = std::str::from_utf8(digits).ok()?.parse().ok().filter(|status| *status >= 100)?;
    let mut framing = if matches!(status, 204 | 304) { BodyFraming::Length(0) } else { BodyFraming::Close };
    for line in lines {
        let Some(colon) = line.iter().position(|&byte| byte == b':') else { continue };
        let name = &line[..colon];
        let value = line[colon + 1..].trim_ascii();
        if name.eq_ignore_ascii_case(b"transfer-encoding") && value.to_ascii_lowercase().ends_with(b"chunked")
        {
            framing = BodyFraming::Chunked;
        } else if name.eq_ignore_ascii_case(b"content-length") && framing == BodyFraming::Close {
            framing = BodyFraming::Length(std::str::from_utf8(value).ok()?.parse().ok()?);
        }
    }

    Some(Head { status, framing })
}

/// Whether a chunked body that ends in `tail` is complete.
pub(crate) fn ends_with_last_chunk(tail: &[u8]) -> bool {
    tail == b"0\r\n\r\n" || tail.ends_with(b"\r\n0\r\n\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_the_status_and_body_framing() {
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
        assert_eq!(
            parse(response),
            HeadStatus::Complete(Head { status: 200, framing: BodyFraming::Length(2) }, response.len() - 2)
        );
        let response = b"HTTP/1.0 503\r\nTransfer-Encoding: Chunked\r\nContent-Length: 7\r\n\r\n";
        assert_eq!(
            parse(response),
            HeadStatus::Complete(Head { status: 503, framing: BodyFraming::Chunked }, response.len())
        );
    }

    #[test]
    fn skips_a_100_continue_response() {
        let response = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 401 No\r\n\r\n";
        assert_eq!(
            parse(response),
            HeadStatus::Complete(Head { status: 401, framing: BodyFraming::Close }, response.len())
        );
    }

    #[test]
    fn rejects_non_http_from_the_first_byte() {
        for text in [
            &b"S"[..],
            b"SSH-2.0-x\r\n",
            b"HTTP/2 200\r\n\r\n",
            b"HTTP/1.1 20\r\n\r\n",
            b"HTTP/1.1 2000 \r\n\r\n",
        ] {
            assert!(matches!(parse(text), HeadStatus::Invalid(_)), "{}", String::from_utf8_lossy(text));
        }
        assert_eq!(parse(b"HTTP"), HeadStatus::Partial);
    }

    proptest! {
        #[test]
        fn never_panics_on_arbitrary_bytes(bytes: Vec<u8>, tail: Vec<u8>) {
            parse(&bytes);
            parse(&[&b"HTTP/1.1 200 OK\r\n"[..], &bytes, b"\r\n\r\n", &tail].concat());
        }
    }
}
