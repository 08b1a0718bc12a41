//! A zero-copy pull decoder for `MessagePack`.

use crate::fluent::{Error, Result};

/// A decoded value. An array or a map holds only its length; its elements are the next items.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Item<'a> {
    Nil,
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    Float64(f64),
    Float32(f32),
    /// A string, which need not be valid UTF-8.
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    Ext(i8, &'a [u8]),
    Array(usize),
    Map(usize),
}

/// The header of a value: its type and size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    kind: Kind,
    /// The length of the header in bytes.
    length: usize,
    /// The payload length in bytes, or the number of array elements or map entries.
    size: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Nil,
    Bool(bool),
    /// A fixint, whose value is stored in the marker byte.
    FixInt(i8),
    Signed,
    Unsigned,
    Float,
    Text,
    Bytes,
    Ext(i8),
    Array,
    Map,
}

impl Header {
    /// Parses a header. Returns `None` if more bytes are needed.
    #[inline]
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<Self>> {
        let Some(&marker) = bytes.first() else { return Ok(None) };
        let low_bits = |mask: u8| usize::from(marker & mask);
        let marker_only = |kind, size| Ok(Some(Self { kind, length: 1, size }));

        // The marker is followed by a big-endian size of `width` bytes.
        let sized_header = |kind, width: usize| {
            let size = bytes.get(1..=width)?;
            let size = size.iter().fold(0, |size, byte| size << 8 | usize::from(*byte));
            Some(Self { kind, length: 1 + width, size })
        };
        // The markers are those of the table "Formats" in the specification. In a run of markers of one type, each
        // doubles the width of the one before.
        match marker {
            0x00..=0x7f | 0xe0..=0xff => marker_only(Kind::FixInt(marker.cast_signed()), 0),
            0x80..=0x8f => marker_only(Kind::Map, low_bits(15)),
            0x90..=0x9f => marker_only(Kind::Array, low_bits(15)),
            0xa0..=0xbf => marker_only(Kind::Text, low_bits(31)),
            0xc0 => marker_only(Kind::Nil, 0),
            0xc1 => Err(Error::NotMessagePack),
            0xc2 | 0xc3 => marker_only(Kind::Bool(marker == 0xc3), 0),
            0xc4..=0xc6 => Ok(sized_header(Kind::Bytes, 1 << (marker - 0xc4))),
            0xc7..=0xc9 => {
                let width = 1 << (marker - 0xc7);
                let ext =
                    bytes.get(1 + width).and_then(|kind| sized_header(Kind::Ext(kind.cast_signed()), width));
                Ok(ext.map(|ext| Self { length: ext.length + 1, ..ext }))
            }
            0xca | 0xcb => marker_only(Kind::Float, 4 << (marker - 0xca)),
            0xcc..=0xcf => marker_only(Kind::Unsigned, 1 << (marker - 0xcc)),
            0xd0..=0xd3 => marker_only(Kind::Signed, 1 << (marker - 0xd0)),
            0xd4..=0xd8 => {
                let ext = |kind: &u8| Self {
                    kind: Kind::Ext(kind.cast_signed()),
                    length: 2,
                    size: 1 << (marker - 0xd4),
                };
                Ok(bytes.get(1).map(ext))
            }
            0xd9..=0xdb => Ok(sized_header(Kind::Text, 1 << (marker - 0xd9))),
            0xdc | 0xdd => Ok(sized_header(Kind::Array, 2 << (marker - 0xdc))),
            0xde | 0xdf => Ok(sized_header(Kind::Map, 2 << (marker - 0xde))),
        }
    }

    /// Returns the length of the header and payload, excluding the elements of an array or map.
    pub(crate) fn encoded_len(&self) -> usize {
        if matches!(self.kind, Kind::Array | Kind::Map) { self.length } else { self.length + self.size }
    }

    /// Returns the number of directly nested values. A map entry counts as two.
    pub(crate) fn child_count(&self) -> usize {
        match self.kind {
            Kind::Array => self.size,
            Kind::Map => self.size.saturating_mul(2),
            _ => 0,
        }
    }
}

/// Reads `MessagePack` values in sequence from a byte slice.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decoder<'a> {
    pub(crate) unread_bytes: &'a [u8],
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { unread_bytes: bytes }
    }

    #[inline]
    pub(crate) fn read_item(&mut self) -> Result<Item<'a>> {
        let header = Header::parse(self.unread_bytes)?.ok_or(Error::Truncated)?;
        let (encoded_value, rest) =
            self.unread_bytes.split_at_checked(header.encoded_len()).ok_or(Error::Truncated)?;
        self.unread_bytes = rest;

        let body = &encoded_value[header.length..];
        Ok(match header.kind {
            Kind::Nil => Item::Nil,
            Kind::Bool(flag) => Item::Bool(flag),
            Kind::FixInt(number) => Item::Signed(number.into()),
            Kind::Unsigned => Item::Unsigned(read_big_endian(body)),
            Kind::Signed => {
                let unused_bits = 64 - 8 * body.len();
                Item::Signed((read_big_endian(body) << unused_bits).cast_signed() >> unused_bits)
            }
            Kind::Float => match *body {
                [a, b, c, d] => Item::Float32(f32::from_be_bytes([a, b, c, d])),
                _ => Item::Float64(f64::from_bits(read_big_endian(body))),
            },
            Kind::Text => Item::Text(body),
            Kind::Bytes => Item::Bytes(body),
            Kind::Ext(kind) => Item::Ext(kind, body),
            // Each element needs at least one byte. Reject an impossible count before a caller allocates for
            // it.
            Kind::Array | Kind::Map if header.child_count() > self.unread_bytes.len() => {
                return Err(Error::Truncated);
            }
            Kind::Array => Item::Array(header.size),
            Kind::Map => Item::Map(header.size),
        })
    }

    /// Skips a value, including nested values, and returns its encoded bytes.
    pub(crate) fn skip(&mut self) -> Result<&'a [u8]> {
        let start = self.unread_bytes;
        let mut pending_values = 1_usize;
        while pending_values > 0 {
            let header = Header::parse(self.unread_bytes)?.ok_or(Error::Truncated)?;
            self.unread_bytes = self.unread_bytes.get(header.encoded_len()..).ok_or(Error::Truncated)?;
            pending_values = (pending_values - 1).saturating_add(header.child_count());
            if pending_values > self.unread_bytes.len() {
                return Err(Error::Truncated);
            }
        }

        Ok(&start[..start.len() - self.unread_bytes.len()])
    }
}

pub(crate) fn read_big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |value, byte| value << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_every_value_type() {
        for (bytes, item) in [
            (&[0x07][..], Item::Signed(7)),
            (&[0xff], Item::Signed(-1)),
            (&[0xc0], Item::Nil),
            (&[0xc2], Item::Bool(false)),
            (&[0xc3], Item::Bool(true)),
            (&[0xcd, 1, 0], Item::Unsigned(256)),
            (&[0xcf, 255, 255, 255, 255, 255, 255, 255, 255], Item::Unsigned(u64::MAX)),
            (&[0xd0, 0x80], Item::Signed(-128)),
            (&[0xd2, 255, 255, 255, 254], Item::Signed(-2)),
            (&[0xd3, 0x80, 0, 0, 0, 0, 0, 0, 0], Item::Signed(i64::MIN)),
            (&[0xca, 0x3f, 0xc0, 0, 0], Item::Float32(1.5)),
            (&[0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0], Item::Float64(1.5)),
            (&[0xa2, b'h', b'i'], Item::Text(b"hi")),
            (&[0xd9, 1, b'a'], Item::Text(b"a")),
            (&[0xda, 0, 1, b'a'], Item::Text(b"a")),
            (&[0xc4, 1, 0xff], Item::Bytes(&[0xff])),
            (&[0xc6, 0, 0, 0, 0], Item::Bytes(&[])),
            (&[0xd4, 5, 9], Item::Ext(5, &[9])),
            (&[0xc7, 1, 0xff, 9], Item::Ext(-1, &[9])),
            (&[0x91, 0xc0], Item::Array(1)),
            (&[0xde, 0, 0], Item::Map(0)),
        ] {
            assert_eq!(Decoder::new(bytes).read_item(), Ok(item), "{bytes:x?}");
            for prefix_len in 0..bytes.len() {
                assert_eq!(
                    Decoder::new(&bytes[..prefix_len]).read_item(),
                    Err(Error::Truncated),
                    "{bytes:x?} to {prefix_len}"
                );
            }
        }

        assert_eq!(Decoder::new(&[0xc1]).read_item(), Err(Error::NotMessagePack));
    }

    #[test]
    fn rejects_a_length_that_exceeds_the_input() {
        assert_eq!(Decoder::new(&[0xdd, 255, 255, 255, 255, 1]).read_item(), Err(Error::Truncated));
        assert_eq!(Decoder::new(&[0xdf, 255, 255, 255, 255, 1]).skip(), Err(Error::Truncated));
    }

    #[test]
    fn skip_consumes_nested_values() {
        let bytes = [0x92, 0x81, 0xa1, b'a', 0x91, 0x07, 0xc0, 0x08];
        let mut decoder = Decoder::new(&bytes);
        assert_eq!(decoder.skip().unwrap(), &bytes[..7]);
        assert_eq!(decoder.read_item(), Ok(Item::Signed(8)));
    }
}
