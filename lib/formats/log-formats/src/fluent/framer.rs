//! Finds message boundaries in a byte stream.

use crate::fluent::unpack::Header;
use crate::fluent::{Error, Result};

/// Finds the end of a message that arrives incrementally, without rescanning earlier bytes.
#[derive(Debug)]
pub struct Framer {
    max_bytes: usize,
    /// The offset of the next value header. It can be beyond the bytes received so far.
    offset: usize,
    /// The number of values in the message whose headers have not been read yet.
    pending_values: usize,
}

impl Framer {
    /// Creates a framer for messages of at most `max_bytes`.
    pub fn new(max_bytes: usize) -> Self {
        Self { max_bytes, offset: 0, pending_values: 1 }
    }

    /// Returns the length of the message at the start of `bytes`, or `None` if it is incomplete. After
    /// `None`, the caller must pass the same bytes again with new data appended.
    ///
    /// # Errors
    /// Fails as soon as the bytes cannot be a message or the message will exceed the size limit.
    pub fn message_len(&mut self, bytes: &[u8]) -> Result<Option<usize>> {
        if self.offset == 0 {
            check_protocol(bytes)?;
        }

        while self.pending_values > 0 {
            let Some(unread_bytes) = bytes.get(self.offset..) else { break };
            let Some(header) = Header::parse(unread_bytes)? else { break };
            self.offset = self.offset.saturating_add(header.encoded_len());
            self.pending_values = (self.pending_values - 1).saturating_add(header.child_count());
            // Each pending value needs at least one byte.
            if self.offset.saturating_add(self.pending_values) > self.max_bytes {
                return Err(Error::TooLong(self.max_bytes));
            }
        }

        if self.pending_values > 0 || bytes.len() < self.offset {
            return Ok(None);
        }

        let length = self.offset;
        self.offset = 0;
        self.pending_values = 1;
        Ok(Some(length))
    }

    /// Returns a lower bound for the length of the current message, from the headers read so far.
    pub fn min_len(&self) -> usize {
        self.offset
    }
}

/// Checks that the bytes start with an array, nil (a heartbeat) or a map (a response). The error names the
/// protocol that a misconfigured peer seems to use.
fn check_protocol(bytes: &[u8]) -> Result<()> {
    match bytes {
        [] | [0x80..=0x9f | 0xc0 | 0xdc..=0xdf, ..] => Ok(()),
        [0x16, ..] => Err(Error::WrongProtocol("TLS")),
        [b'[' | b'{', ..] => Err(Error::WrongProtocol("JSON")),
        [b'G' | b'P' | b'H' | b'O' | b'D', b'A'..=b'Z', ..] => Err(Error::WrongProtocol("HTTP")),
        [b'<', b'0'..=b'9', ..] => Err(Error::WrongProtocol("syslog")),
        [b' '..=b'~', ..] => Err(Error::WrongProtocol("text")),
        _ => Err(Error::NotMessagePack),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_message_end_when_bytes_arrive_incrementally() {
        let message = [0x92, 0xa1, b'a', 0x92, 0xc4, 2, 0, 0, 0x81, 0x01, 0xcd, 1, 2];
        let mut framer = Framer::new(100);
        for round in 0..2 {
            for prefix_len in 0..message.len() {
                assert_eq!(framer.message_len(&message[..prefix_len]), Ok(None), "{round}: {prefix_len}");
            }
            assert_eq!(framer.message_len(&[&message[..], &[0x90]].concat()), Ok(Some(message.len())));
        }
    }

    #[test]
    fn rejects_an_oversized_message_from_its_header() {
        for header in [&[0x92, 0xa1, b'a', 0xc6, 0, 0, 1, 0][..], &[0xdd, 255, 255, 255, 255]] {
            assert_eq!(Framer::new(200).message_len(header), Err(Error::TooLong(200)), "{header:x?}");
        }
    }

    #[test]
    fn names_the_protocol_sent_by_mistake() {
        for (bytes, protocol) in [
            (&b"\x16\x03\x01"[..], "TLS"),
            (b"GET / HTTP/1.1\r\n", "HTTP"),
            (b"[\"tag\",1,{}]", "JSON"),
            (b"<13>Jan", "syslog"),
            (b"hello", "text"),
        ] {
            assert_eq!(Framer::new(200).message_len(bytes), Err(Error::WrongProtocol(protocol)));
        }
    }
}
