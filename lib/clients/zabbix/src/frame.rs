//! The framing of the sender protocol: `ZBXD`, a flags byte, two lengths, and JSON.

use std::io::{self, Read, Write};

use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use serde::Deserialize;
use values::Address;

use crate::{DEFAULT_PORT, Error, Result};

const ZABBIX_MAGIC: &[u8; 4] = b"ZBXD";
/// The header flags: the Zabbix protocol, a compressed payload, and eight-byte lengths.
const FLAG_PROTOCOL: u8 = 1;
const FLAG_COMPRESSED: u8 = 2;
const FLAG_LARGE: u8 = 4;
/// The size limit for a response, both before and after decompression.
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

/// Wraps JSON in a frame, with optional zlib compression.
///
/// # Errors
/// Fails if the payload is longer than 4 GB.
pub fn encode_frame(json: &[u8], compress: bool) -> io::Result<Vec<u8>> {
    let frame_length = |bytes: usize| u32::try_from(bytes).map_err(io::Error::other);
    let mut frame = ZABBIX_MAGIC.to_vec();
    if compress {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(json)?;
        let compressed_json = encoder.finish()?;
        frame.push(FLAG_PROTOCOL | FLAG_COMPRESSED);
        frame.extend(frame_length(compressed_json.len())?.to_le_bytes());
        frame.extend(frame_length(json.len())?.to_le_bytes());
        frame.extend(compressed_json);
    } else {
        frame.push(FLAG_PROTOCOL);
        frame.extend(frame_length(json.len())?.to_le_bytes());
        frame.extend([0; 4]);
        frame.extend(json);
    }

    Ok(frame)
}

/// Reads one frame and returns its JSON payload.
///
/// # Errors
/// Fails if the connection breaks or the data is not a Zabbix frame.
pub fn read_frame(stream: &mut impl Read) -> Result<Vec<u8>> {
    let malformed_response_error = |message: &str| Error::MalformedResponse(message.to_owned());
    let mut header = [0; 13];
    stream.read_exact(&mut header)?;

    let flags = header[4];
    if !header.starts_with(ZABBIX_MAGIC) || flags & FLAG_PROTOCOL == 0 || flags & FLAG_LARGE != 0 {
        return Err(malformed_response_error("not a Zabbix server"));
    }

    let length = u32::from_le_bytes([header[5], header[6], header[7], header[8]]).into();
    if length > MAX_RESPONSE_BYTES {
        return Err(malformed_response_error("longer than 1 MiB"));
    }

    let mut body = Vec::new();
    let bytes_read = stream.take(length).read_to_end(&mut body)?;
    if bytes_read as u64 != length {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    if flags & FLAG_COMPRESSED == 0 {
        return Ok(body);
    }

    let mut payload = Vec::new();
    let inflate_result = ZlibDecoder::new(&*body).take(MAX_RESPONSE_BYTES + 1).read_to_end(&mut payload);
    if inflate_result.is_err() || payload.len() as u64 > MAX_RESPONSE_BYTES {
        return Err(malformed_response_error("it cannot be unpacked"));
    }
    Ok(payload)
}

/// The server's counts for one batch of values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of values that the server accepted.
    pub processed: usize,
    /// The number of values that the server dropped, because the item does not exist or does not allow this
    /// sender.
    pub failed: usize,
}

#[derive(Deserialize)]
struct SenderResponse {
    response: String,
    #[serde(default)]
    info: String,
    redirect: Option<Redirect>,
}

#[derive(Deserialize)]
struct Redirect {
    /// Absent if the proxy only tells the sender to start again with its configured servers.
    address: Option<String>,
}

/// The response to a batch of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The server has processed the batch.
    Counts(Counts),
    /// The server has processed nothing, because this proxy of a proxy group monitors the batch's first host.
    Redirect(Address),
}

impl Reply {
    /// Parses the response to a batch of `sent` values.
    ///
    /// # Errors
    /// Fails as [`Counts::parse`] does, or if the proxy group has no proxy for the host.
    pub fn parse(payload: &[u8], sent: usize) -> Result<Self> {
        let redirect =
            serde_json::from_slice(payload).ok().and_then(|response: SenderResponse| response.redirect);
        match redirect.map(|redirect| redirect.address) {
            None => Counts::parse(payload, sent).map(Self::Counts),
            Some(None) => Err(io::Error::other("its proxy group has no proxy for the host now").into()),
            Some(Some(address)) => Address::with_default_port(&address, DEFAULT_PORT)
                .map(Self::Redirect)
                .map_err(|error| Error::MalformedResponse(format!("it redirects to `{address}`: {error}"))),
        }
    }
}

impl Counts {
    /// Parses the response to a batch of `sent` values.
    ///
    /// # Errors
    /// Fails if the server rejected the whole batch, or its counts do not add up to `sent`.
    pub fn parse(payload: &[u8], sent: usize) -> Result<Self> {
        let SenderResponse { response, info, .. } =
            serde_json::from_slice(payload).map_err(|error| Error::MalformedResponse(error.to_string()))?;
        if response != "success" {
            return Err(Error::Rejected(if info.is_empty() { response } else { info }));
        }

        let parse_count = |name: &str| -> Option<usize> {
            let part = info.split(';').find_map(|part| part.trim().strip_prefix(name))?;
            part.trim().parse().ok()
        };
        match (parse_count("processed:"), parse_count("failed:")) {
            (Some(processed), Some(failed)) if processed + failed == sent => Ok(Self { processed, failed }),
            _ => Err(Error::MalformedResponse(format!("{sent} values were sent, but it answered `{info}`"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_round_trip_with_and_without_compression() {
        for compress in [false, true] {
            let frame = encode_frame(b"{\"a\":1}", compress).unwrap();
            assert_eq!(read_frame(&mut &*frame).unwrap(), b"{\"a\":1}");
            assert!(matches!(
                read_frame(&mut &frame[..frame.len() - 1]),
                Err(Error::Network(_) | Error::MalformedResponse(_))
            ));
        }
    }

    #[test]
    fn rejects_oversized_and_foreign_responses() {
        let mut oversized_frame = b"ZBXD\x01\xff\xff\xff\xff\0\0\0\0".to_vec();
        oversized_frame.resize(2 << 20, b' ');
        assert!(matches!(read_frame(&mut &*oversized_frame), Err(Error::MalformedResponse(_))));
        assert!(matches!(
            read_frame(&mut &b"HTTP/1.1 400 Bad Request"[..]),
            Err(Error::MalformedResponse(_))
        ));
    }

    #[test]
    fn counts_must_add_up_to_the_values_sent() {
        let success_response =
            br#"{"response":"success","info":"processed: 2; failed: 1; total: 3; seconds spent: 0.1"}"#;
        assert_eq!(Counts::parse(success_response, 3).unwrap(), Counts { processed: 2, failed: 1 });
        assert!(Counts::parse(success_response, 4).is_err());
        let failure_response = br#"{"response":"failed","info":"cannot parse"}"#;
        assert!(
            matches!(Counts::parse(failure_response, 1), Err(Error::Rejected(message)) if message == "cannot parse")
        );
    }
}
