//! Messages from a receiver to a sender: `HELO`, `PONG` and acknowledgements.

use crate::fluent::unpack::{Decoder, Item};
use crate::fluent::{Error, Hello, Pong, Result, pack};

/// A message from a receiver to a sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// `HELO`: the receiver requests authentication.
    Hello(Hello),
    /// `PONG`: the result of authentication.
    Pong(Pong),
    /// The receiver acknowledges the chunk with this ID.
    Ack(String),
}

impl Response {
    /// Parses one complete response.
    ///
    /// # Errors
    /// Fails if the bytes are not a `HELO`, a `PONG` or an acknowledgement.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let mut decoder = Decoder::new(bytes);
        match decoder.read_item()? {
            Item::Array(2) if decoder.read_item()? == Item::Text(b"HELO") => {
                Hello::decode(&mut decoder).map(Self::Hello)
            }
            Item::Array(5) if decoder.read_item()? == Item::Text(b"PONG") => {
                Pong::decode(&mut decoder).map(Self::Pong)
            }
            Item::Map(count) => {
                for _ in 0..count {
                    let is_ack = decoder.read_item()? == Item::Text(b"ack");
                    let mut lookahead = decoder;
                    decoder.skip()?;
                    if let (true, Item::Text(chunk) | Item::Bytes(chunk)) = (is_ack, lookahead.read_item()?) {
                        return Ok(Self::Ack(String::from_utf8_lossy(chunk).into_owned()));
                    }
                }
                Err(Error::Malformed("an answer without `ack`"))
            }
            _ => Err(Error::Malformed("not an answer of the forward protocol")),
        }
    }
}

/// Encodes the acknowledgement for a chunk ID.
pub fn encode_ack(chunk_id: &str) -> Vec<u8> {
    let mut out = Vec::new();
    pack::map_header(1, &mut out);
    pack::string("ack", &mut out);
    pack::string(chunk_id, &mut out);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ack_round_trips_and_invalid_responses_are_rejected() {
        assert_eq!(encode_ack("c1"), b"\x81\xa3ack\xa2c1");
        assert_eq!(Response::parse(&encode_ack("c1")), Ok(Response::Ack("c1".to_owned())));
        for invalid in [&b"\x80"[..], b"\x90", b"\xc0", b"\x92\xa4HELO", b"\x81\xa1a\x01", b""] {
            assert!(Response::parse(invalid).is_err(), "{invalid:x?}");
        }
    }
}
