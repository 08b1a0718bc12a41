//! Decodes messages from a sender: heartbeats, `PING` and events.

use std::borrow::Cow;
use std::io::Read;

use flate2::read::MultiGzDecoder;

use crate::fluent::unpack::{Decoder, Item};
use crate::fluent::{Error, NdjsonRows, Ping, Result};

/// A message from a sender to a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// A liveness check.
    Heartbeat,
    /// The sender's authentication.
    Ping(Ping),
    /// A batch of events.
    Events(Events<'a>),
}

/// The events of one message, which share a tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Events<'a> {
    /// The Fluentd tag by which the events are routed, such as `app.web`.
    pub tag: Cow<'a, str>,
    /// The chunk ID, if the sender expects an acknowledgement. The sender resends a chunk that is not acknowledged.
    pub chunk_id: Option<&'a str>,
    /// The number of events that the sender declares in the `size` option.
    pub declared_count: Option<u64>,
    /// The encoded events after decompression. A resent chunk has the same bytes.
    pub encoded_events: Cow<'a, [u8]>,
    layout: Layout,
    max_bytes: usize,
}

/// The maximum size of a message's rows, as a multiple of the message size limit. Rows can be larger than the
/// events because each repeats the tag.
const MAX_EXPANSION_FACTOR: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    /// One time followed by one record.
    Single,
    /// One record without a time.
    Untimed,
    /// A sequence of `[time, record]` entries.
    Entries,
}

/// The option map that follows the events in a message.
#[derive(Default)]
struct MessageOptions<'a> {
    chunk_id: Option<&'a str>,
    size: Option<u64>,
    compression: &'a [u8],
}

impl<'a> Message<'a> {
    /// Parses one complete message. Compressed events may expand to at most `max_bytes`.
    ///
    /// # Errors
    /// Fails if the message is malformed, or if its events cannot be decompressed within the limit.
    pub fn parse(bytes: &'a [u8], max_bytes: usize) -> Result<Self> {
        let mut decoder = Decoder::new(bytes);
        let element_count = match decoder.read_item()? {
            Item::Nil => return Ok(Self::Heartbeat),
            Item::Array(element_count @ 2..) => element_count,
            _ => return Err(Error::Malformed("not a list of a tag and events")),
        };

        let (Item::Text(tag) | Item::Bytes(tag)) = decoder.read_item()? else {
            return Err(Error::Malformed("its tag is not text"));
        };
        if (tag, element_count) == (b"PING", 6) {
            return Ping::decode(&mut decoder).map(Self::Ping);
        }

        let bytes_after_tag = decoder.unread_bytes;
        let mut lookahead = decoder;
        let second_element = lookahead.read_item()?;
        let second_bytes = decoder.skip()?;
        let (layout, content, consumed_elements) = match second_element {
            Item::Array(_) => {
                let array_header_len = bytes_after_tag.len() - lookahead.unread_bytes.len();
                (Layout::Entries, &second_bytes[array_header_len..], 2)
            }
            Item::Bytes(events) => (Layout::Entries, events, 2),
            // Senders that predate the binary type pack events in a string. A string that starts with a
            // printable character is a time instead.
            Item::Text(events) if events.first().is_none_or(|first| !first.is_ascii_graphic()) => {
                (Layout::Entries, events, 2)
            }
            Item::Map(_) => (Layout::Untimed, second_bytes, 2),
            _ if element_count == 2 => {
                return Err(Error::Malformed("its events are neither a list nor bytes"));
            }
            _ => {
                // The second element was the time, and the third is the record.
                decoder.skip()?;
                (Layout::Single, &bytes_after_tag[..bytes_after_tag.len() - decoder.unread_bytes.len()], 3)
            }
        };

        let options = if element_count > consumed_elements {
            MessageOptions::decode(&mut decoder)?
        } else {
            MessageOptions::default()
        };
        let content = match options.compression {
            // An empty chunk may have no compressed data at all.
            _ if content.is_empty() => Cow::Borrowed(content),
            b"" | b"text" => Cow::Borrowed(content),
            b"gzip" => Cow::Owned(decompress(MultiGzDecoder::new(content), max_bytes)?),
            b"zstd" => Cow::Owned(match zstd::Decoder::with_buffer(content) {
                Ok(zstd) => decompress(zstd, max_bytes)?,
                Err(error) => return Err(Error::Compression(error.to_string())),
            }),
            other => return Err(Error::UnsupportedCompression(String::from_utf8_lossy(other).into_owned())),
        };

        let tag = String::from_utf8_lossy(tag);
        Ok(Self::Events(Events {
            tag,
            chunk_id: options.chunk_id,
            declared_count: options.size,
            encoded_events: content,
            layout,
            max_bytes,
        }))
    }
}

impl Events<'_> {
    /// Appends the events to `rows` and returns their number.
    ///
    /// # Errors
    /// Fails if an event is malformed or the new rows exceed four times the message size limit. `rows` is
    /// then unchanged.
    pub fn append_to(&self, rows: &mut NdjsonRows) -> Result<u64> {
        let start = rows.bytes.len();
        let mut tag = Vec::new();
        ndjson::quote(&self.tag, &mut tag);
        let append_result = self.append_all(rows, &tag);
        if append_result.is_err() {
            rows.bytes.truncate(start);
        }
        append_result
    }

    fn append_all(&self, rows: &mut NdjsonRows, tag: &[u8]) -> Result<u64> {
        let mut decoder = Decoder::new(&self.encoded_events);
        let mut event_count = 1;
        let max_len = rows.bytes.len().saturating_add(self.max_bytes.saturating_mul(MAX_EXPANSION_FACTOR));
        match self.layout {
            Layout::Single => rows.push_event(&mut decoder, tag)?,
            Layout::Untimed => rows.push_record(&mut decoder, None, tag, None)?,
            Layout::Entries => {
                event_count = 0;
                while !decoder.unread_bytes.is_empty() {
                    rows.push_entry(&mut decoder, tag)?;
                    event_count += 1;
                    if rows.bytes.len() > max_len {
                        return Err(Error::TooLong(self.max_bytes));
                    }
                }
            }
        }

        Ok(event_count)
    }
}

impl<'a> MessageOptions<'a> {
    fn decode(decoder: &mut Decoder<'a>) -> Result<Self> {
        let mut options = Self::default();
        let option_count = match decoder.read_item()? {
            Item::Map(option_count) => option_count,
            Item::Nil => 0,
            _ => return Err(Error::Malformed("the element after its events is not a map")),
        };
        for _ in 0..option_count {
            let name = decoder.read_item()?;
            let mut lookahead = *decoder;
            decoder.skip()?;

            match (name, lookahead.read_item()?) {
                (Item::Text(b"chunk"), Item::Text(chunk) | Item::Bytes(chunk)) => {
                    let chunk = std::str::from_utf8(chunk);
                    options.chunk_id =
                        Some(chunk.map_err(|_| Error::Malformed("the chunk's name is not text"))?);
                }
                (Item::Text(b"size"), Item::Signed(size)) => options.size = u64::try_from(size).ok(),
                (Item::Text(b"size"), Item::Unsigned(size)) => options.size = Some(size),
                (Item::Text(b"compressed"), Item::Text(compression)) => options.compression = compression,
                // Fluent Bit also forwards metrics and traces, marked by a nonzero signal type.
                (Item::Text(b"fluent_signal"), Item::Signed(1..) | Item::Unsigned(1..)) => {
                    return Err(Error::Malformed("these are metrics or traces of Fluent Bit, not events"));
                }
                _ => {}
            }
        }

        Ok(options)
    }
}

/// Reads a decompressed stream of one or more frames, up to `max_bytes`.
fn decompress(reader: impl Read, max_bytes: usize) -> Result<Vec<u8>> {
    let mut decompressed_bytes = Vec::new();
    let read_result = reader.take(max_bytes as u64 + 1).read_to_end(&mut decompressed_bytes);
    read_result.map_err(|error| Error::Compression(error.to_string()))?;
    if decompressed_bytes.len() > max_bytes { Err(Error::TooLong(max_bytes)) } else { Ok(decompressed_bytes) }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;
    use crate::fluent::EventTime;

    const MAX_BYTES: usize = 1000;

    fn decode_rows(message: &[u8]) -> Result<String> {
        let Message::Events(events) = Message::parse(message, MAX_BYTES)? else {
            return Ok("none".to_owned());
        };
        let mut rows = NdjsonRows::new(EventTime { seconds: 60, nanos: 0 });
        let count = events.append_to(&mut rows)?;
        let rows_text = String::from_utf8(rows.bytes).unwrap();
        assert_eq!(rows_text.lines().count() as u64, count);
        Ok(rows_text.replace(r#","fluent.tag":"t""#, "").replace(r#""@timestamp":"1970-01-01T00:0"#, "\"@"))
    }

    fn compress_gzip(content: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(content).unwrap();
        encoder.finish().unwrap()
    }

    /// The entry `[1, {"a": 1}]` in `MessagePack`.
    const ENTRY: &[u8] = b"\x92\x01\x81\xa1a\x01";
    const EXPECTED_ROW: &str = "{\"a\":1,\"@0:01Z\"}\n";

    #[test]
    fn decodes_the_same_events_in_every_mode() {
        let packed_message = |kind: &[u8], content: &[u8], option: &[u8]| {
            let size = u8::try_from(content.len()).unwrap();
            [b"\x93\xa1t", kind, &[size], content, option].concat()
        };
        let two_entries = [ENTRY, ENTRY].concat();
        let gzip = b"\x81\xaacompressed\xa4gzip";
        let zstd = b"\x81\xaacompressed\xa4zstd";

        for (message, count) in [
            (b"\x93\xa1t\x01\x81\xa1a\x01".to_vec(), 1),
            (b"\x94\xa1t\x01\x81\xa1a\x01\xc0".to_vec(), 1),
            ([b"\x92\xa1t\x92", ENTRY, ENTRY].concat(), 2),
            (b"\x92\xa1t\x90".to_vec(), 0),
            (packed_message(b"\xc4", &two_entries, b"\x80"), 2),
            (packed_message(b"\xd9", &two_entries, b"\xc0"), 2),
            (packed_message(b"\xc4", b"", b"\x80"), 0),
            (packed_message(b"\xc4", &compress_gzip(&two_entries), gzip), 2),
            // Fluentd compresses each event separately when it appends to a chunk.
            (packed_message(b"\xc4", &[compress_gzip(ENTRY), compress_gzip(ENTRY)].concat(), gzip), 2),
            (
                packed_message(
                    b"\xc4",
                    &[zstd::encode_all(ENTRY, 1).unwrap(), zstd::encode_all(ENTRY, 1).unwrap()].concat(),
                    zstd,
                ),
                2,
            ),
            (packed_message(b"\xc4", b"", zstd), 0),
        ] {
            assert_eq!(decode_rows(&message).as_deref(), Ok(&*EXPECTED_ROW.repeat(count)), "{message:x?}");
        }
    }

    #[test]
    fn accepts_unusual_times_and_records() {
        for (event, expected) in [
            (&b"\x93\xa1t\xc0\x80"[..], "{\"@1:00Z\"}\n"),
            (b"\x92\xa1t\x81\xa1a\x01", "{\"a\":1,\"@1:00Z\"}\n"),
            (b"\x93\xa1t\x01\xa5hello", "{\"message\":\"hello\",\"@0:01Z\"}\n"),
            (b"\x93\xa1t\x01\x92\x01\x02", "{\"message\":\"[1,2]\",\"@0:01Z\"}\n"),
            (b"\x93\xa1t\x01\xc0", "{\"@0:01Z\"}\n"),
            (b"\x93\xa1t\xa11\x80", "{\"@0:01Z\"}\n"),
            // Fluent Bit's format, with `[time, metadata]` in place of the time.
            (b"\x92\xa1t\x91\x92\x92\x01\x80\x81\xa1a\x01", EXPECTED_ROW),
            (b"\x92\xa1t\x91\x92\x92\x01\x81\xa1k\x02\x80", "{\"fluent.metadata\":{\"k\":2},\"@0:01Z\"}\n"),
        ] {
            assert_eq!(decode_rows(event).as_deref(), Ok(expected), "{event:x?}");
        }
    }

    #[test]
    fn keeps_the_timestamp_and_tag_fields_of_a_record() {
        let event = b"\x93\xa1t\x01\x82\xaa@timestamp\xa1x\xaafluent.tag\xa1y";
        assert_eq!(decode_rows(event).as_deref(), Ok("{\"@timestamp\":\"x\",\"fluent.tag\":\"y\"}\n"));
    }

    #[test]
    fn parses_message_options_and_heartbeats() {
        let message = b"\x93\xa1t\x90\x83\xa5chunk\xa2c1\xa4size\x07\xa1x\x91\x01";
        let Ok(Message::Events(events)) = Message::parse(message, MAX_BYTES) else { panic!() };
        assert_eq!((events.chunk_id, events.declared_count), (Some("c1"), Some(7)));
        assert_eq!(Message::parse(b"\xc0", 1), Ok(Message::Heartbeat));
    }

    #[test]
    fn appends_nothing_if_one_event_is_malformed() {
        let mut output = NdjsonRows::new(EventTime::default());
        for bad in [&b"\x01"[..], b"\x91\x01", b"\x92\x01", b"\xc1"] {
            let content = [ENTRY, bad].concat();
            let message = [b"\x92\xa1t\xc4", &[u8::try_from(content.len()).unwrap()][..], &content].concat();
            let Ok(Message::Events(events)) = Message::parse(&message, MAX_BYTES) else { panic!() };
            assert!(events.append_to(&mut output).is_err(), "{bad:x?}");
        }
        assert!(output.bytes.is_empty());
    }

    #[test]
    fn rejects_excessive_expansion_and_invalid_compression() {
        let bomb = compress_gzip(&[0; 5000]);
        let option = b"\x81\xaacompressed\xa4gzip";
        let message = [b"\x93\xa1t\xc4", &[u8::try_from(bomb.len()).unwrap()][..], &bomb, option].concat();
        assert_eq!(decode_rows(&message), Err(Error::TooLong(MAX_BYTES)));

        let long_tag =
            [b"\x92\xda\x01\x00", &[b't'; 256][..], b"\xdc\x00\x20", &b"\x92\x01\x80".repeat(32)].concat();
        assert_eq!(decode_rows(&long_tag), Err(Error::TooLong(MAX_BYTES)));

        let truncated_message = [b"\x93\xa1t\xc4\x0c", &bomb[..12], option].concat();
        assert!(matches!(decode_rows(&truncated_message), Err(Error::Compression(_))));
        assert!(matches!(
            decode_rows(b"\x93\xa1t\x91\x01\x81\xaacompressed\xa3lz4"),
            Err(Error::UnsupportedCompression(_))
        ));
    }
}
