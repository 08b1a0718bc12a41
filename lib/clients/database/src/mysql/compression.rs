//! Handles compressed binlog events of `MariaDB` (`log_bin_compress`) and compressed transactions of `MySQL`
//! (`binlog_transaction_compression`).

use std::io::{Error, ErrorKind, Read, Result};

use flate2::read::ZlibDecoder;
use mysql_async::binlog::TransactionPayloadCompressionType as Compression;
use mysql_async::binlog::events::{BinlogEventHeader, Event, TransactionPayloadEvent};

/// The largest packet that a server accepts, and therefore the largest row or statement.
const MAX_PACKET_BYTES: u64 = 1 << 30;
const EVENT_HEADER_BYTES: usize = 19;

/// Decompresses a `MariaDB` event, or returns `None` if it is not compressed.
pub(crate) fn decompress_event(event: &Event) -> Result<Option<Event>> {
    let header = event.header();
    let event_type = header.event_type_raw();
    let event_data = event.data();
    let Some((plain_type, offset)) = locate_compressed_data(event_type, event_data) else { return Ok(None) };
    let (prefix, compressed) = offset
        .and_then(|offset| event_data.split_at_checked(offset))
        .ok_or_else(|| Error::new(ErrorKind::InvalidData, "a compressed event that is cut off"))?;
    rebuild_event(event, plain_type, &[prefix, &inflate(compressed, MAX_PACKET_BYTES)?]).map(Some)
}

/// Returns a copy of an event with another type, and the concatenated `parts` as its data.
pub(super) fn rebuild_event(event: &Event, event_type: u8, parts: &[&[u8]]) -> Result<Event> {
    let header = event.header();
    let event_data = event.data();

    // The data is followed by a checksum. It is not verified after this point, so zeros replace it.
    let data_bytes = parts.iter().map(|part| part.len()).sum::<usize>();
    let checksum_bytes = (header.event_size() as usize).saturating_sub(EVENT_HEADER_BYTES + event_data.len());
    let event_size = u32::try_from(EVENT_HEADER_BYTES + data_bytes + checksum_bytes).map_err(Error::other)?;
    let mut event_bytes = Vec::with_capacity(EVENT_HEADER_BYTES + data_bytes + checksum_bytes);
    event_bytes.extend(header.timestamp().to_le_bytes());
    event_bytes.push(event_type);
    event_bytes.extend(header.server_id().to_le_bytes());
    event_bytes.extend(event_size.to_le_bytes());

    event_bytes.extend(header.log_pos().to_le_bytes());
    event_bytes.extend(header.flags_raw().to_le_bytes());
    for part in parts {
        event_bytes.extend_from_slice(part);
    }

    event_bytes.resize(EVENT_HEADER_BYTES + data_bytes + checksum_bytes, 0);
    Event::read(event.fde(), &event_bytes[..])
}

/// For a compressed event type, returns the uncompressed type and the offset of the compressed data. That offset is
/// `None` if the event is cut off or malformed.
fn locate_compressed_data(event_type: u8, data: &[u8]) -> Option<(u8, Option<usize>)> {
    Some(match event_type {
        // A query event.
        165 => (2, statement_offset(data)),
        // The events that write, update and delete rows, in version 1. The table ID and the flags take 8 bytes.
        166..=168 => (event_type - 166 + 23, rows_offset(data, 8, event_type == 167)),
        // The same three in version 2, which has extra data after the flags.
        169..=171 => {
            let extra_data_bytes = data.get(8..10).map(|extra_data_bytes| {
                usize::from(u16::from_le_bytes([extra_data_bytes[0], extra_data_bytes[1]]))
            });
            (
                event_type - 169 + 30,
                extra_data_bytes
                    .and_then(|extra_data_bytes| rows_offset(data, 8 + extra_data_bytes, event_type == 170)),
            )
        }
        _ => return None,
    })
}

/// Returns the offset of a query event's statement, after the fixed fields, status variables and database
/// name.
fn statement_offset(data: &[u8]) -> Option<usize> {
    let status_variable_bytes = usize::from(u16::from_le_bytes([*data.get(11)?, *data.get(12)?]));
    Some(13 + status_variable_bytes + usize::from(*data.get(8)?) + 1)
}

/// Returns the offset of a rows event's rows, after the column count at `start` and the column bitmaps (two
/// for an update).
fn rows_offset(data: &[u8], start: usize, is_update: bool) -> Option<usize> {
    let (columns, length) = match *data.get(start)? {
        0xfc => (usize::from(u16::from_le_bytes([*data.get(start + 1)?, *data.get(start + 2)?])), 3),
        count @ 0..=250 => (usize::from(count), 1),
        _ => return None,
    };
    Some(start + length + columns.div_ceil(8) * if is_update { 2 } else { 1 })
}

/// Decompresses data that consists of a header byte, the uncompressed length in as many bytes as the header
/// specifies, and a zlib stream.
fn inflate(compressed: &[u8], max_bytes: u64) -> Result<Vec<u8>> {
    let invalid_data_error = |message: &str| Error::new(ErrorKind::InvalidData, message.to_owned());
    let (header, rest) =
        compressed.split_first().ok_or_else(|| invalid_data_error("a compressed event without its data"))?;
    let length_bytes = usize::from(header & 7);
    if header & 0xf8 != 0x80 || !(1..=4).contains(&length_bytes) {
        return Err(invalid_data_error("an event with an unknown compression"));
    }

    let (length, rest) = rest
        .split_at_checked(length_bytes)
        .ok_or_else(|| invalid_data_error("a compressed event is cut off"))?;
    let length = length.iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
    if length > max_bytes {
        return Err(invalid_data_error("a compressed event larger than any packet"));
    }

    let mut inflated_data = Vec::new();
    ZlibDecoder::new(rest).take(length + 1).read_to_end(&mut inflated_data)?;
    if inflated_data.len() as u64 != length {
        return Err(invalid_data_error("a compressed event with a wrong length"));
    }
    Ok(inflated_data)
}

/// The bytes of events that remain in a compressed `MySQL` transaction. The driver decompresses the
/// transaction and yields its events one at a time.
#[derive(Debug, Default)]
pub(crate) struct PayloadTracker(u64);

impl PayloadTracker {
    pub(crate) fn new(event: &TransactionPayloadEvent) -> Self {
        let payload_bytes = match event.algorithm() {
            Compression::NONE => event.payload_size(),
            Compression::ZSTD => event.uncompressed_size(),
        };
        // The driver decompresses nothing if the size is missing. That must not look like an empty
        // transaction.
        Self(payload_bytes.max(1))
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.0 == 0
    }

    /// Accounts for the next event. The driver silently skips a payload that it cannot decompress; the next
    /// event is then a top-level one, recognized by its nonzero log position, and this method fails.
    pub(crate) fn consume(&mut self, next: BinlogEventHeader) -> Result<()> {
        if self.is_finished() {
            return Ok(());
        }
        let remaining_bytes = self.0.checked_sub(next.event_size().into()).filter(|_| next.log_pos() == 0);
        let corrupt_payload_error =
            || Error::new(ErrorKind::InvalidData, "a compressed transaction that does not unpack");
        self.0 = remaining_bytes.ok_or_else(corrupt_payload_error)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use mysql_async::binlog::BinlogVersion;
    use mysql_async::binlog::events::{EventData, FormatDescriptionEvent};

    use super::*;

    /// Builds a binlog event that ends at position `end`, which is 0 inside a compressed transaction.
    fn event(event_type: u8, end: u32, data: &[u8]) -> Vec<u8> {
        let size = u32::try_from(EVENT_HEADER_BYTES + data.len()).unwrap();
        let mut event = vec![0; 4];
        event.push(event_type);
        event.extend([0; 4]);
        event.extend(size.to_le_bytes());
        event.extend(end.to_le_bytes());
        event.extend([0; 2]);
        event.extend(data);
        event
    }

    fn parse_event(bytes: &[u8]) -> Event {
        Event::read(&FormatDescriptionEvent::new(BinlogVersion::Version4), bytes).unwrap()
    }

    /// Builds a transaction payload event as `MySQL` does, except that the single zstd block is stored raw.
    fn payload_event(events: &[u8]) -> Event {
        let size = u8::try_from(events.len()).unwrap();
        let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0x20, size];
        frame.extend(&(u32::from(size) * 8 + 1).to_le_bytes()[..3]);
        frame.extend(events);
        // Fields: compression type, uncompressed size, compressed size, end marker.
        let mut event_data = vec![2, 1, 0, 3, 1, size, 1, 1, u8::try_from(frame.len()).unwrap(), 0];
        event_data.extend(frame);
        parse_event(&event(40, 500, &event_data))
    }

    #[test]
    fn compressed_transaction_ends_with_its_last_event() {
        let events = [event(2, 0, b"XA START"), event(30, 0, b"rows"), event(38, 0, b"")].concat();
        let outer_event = payload_event(&events);
        let Ok(Some(EventData::TransactionPayloadEvent(parsed))) = outer_event.read_data() else {
            panic!("another event")
        };
        let mut payload = PayloadTracker::new(&parsed);

        // Decompress as the driver's stream does.
        let inflated_events = parsed.danger_decompress();
        assert_eq!(inflated_events, events);
        let mut unread_events = &inflated_events[..];
        while !unread_events.is_empty() {
            assert!(!payload.is_finished());
            let next_event = parse_event(unread_events);
            payload.consume(next_event.header()).unwrap();
            unread_events = &unread_events[next_event.header().event_size() as usize..];
        }

        assert!(payload.is_finished());
        payload.consume(parse_event(&event(33, 600, b"the next transaction")).header()).unwrap();
    }

    #[test]
    fn rejects_a_compressed_transaction_that_the_driver_skipped() {
        for next in [event(33, 600, b""), event(2, 0, &[0; 100])] {
            let error = PayloadTracker(100).consume(parse_event(&next).header()).unwrap_err();
            assert_eq!(error.to_string(), "a compressed transaction that does not unpack");
        }
    }

    fn deflate(plain: &[u8], declared_length: u32) -> Vec<u8> {
        let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(plain).unwrap();
        [&[0x84], &declared_length.to_be_bytes()[..], &encoder.finish().unwrap()].concat()
    }

    #[test]
    fn compressed_data_round_trips() {
        assert_eq!(inflate(&deflate(b"rows", 4), 100).unwrap(), b"rows");
    }

    #[test]
    fn rejects_wrong_or_excessive_declared_lengths() {
        let bomb = deflate(&vec![0; 1 << 20], 4);
        assert!(inflate(&bomb, 100).unwrap_err().to_string().contains("wrong length"));
        assert!(inflate(&deflate(b"rows", 5), 100).is_err());
        let too_large_error = inflate(&deflate(b"rows", 101), 100).unwrap_err();
        assert_eq!(too_large_error.to_string(), "a compressed event larger than any packet");
        for broken in [&b""[..], b"\x84", b"\x84\0\0\0\x04", b"\x94\0\0\0\x04xxxx", b"\x80x"] {
            assert!(inflate(broken, 100).is_err());
        }
    }

    #[test]
    fn rows_start_after_the_column_bitmaps() {
        assert_eq!(rows_offset(b"tableidf\x09..", 8, false), Some(11));
        assert_eq!(rows_offset(b"tableidf\x09..", 8, true), Some(13));
        assert_eq!(rows_offset(b"tableidf\xfc\x00\x01", 8, false), Some(11 + 32));
        assert_eq!(rows_offset(b"table", 8, false), None);
        assert_eq!(statement_offset(b"proxexec\x04er\x02\x00"), Some(13 + 2 + 4 + 1));
    }
}
