//! The subset of the ASN.1 Basic Encoding Rules (BER) that SNMP uses.

use std::ops::Range;

use crate::{Error, Result};

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const NULL: u8 = 0x05;
pub(crate) const OID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;

/// Reads consecutive BER values from a bounded range of a message, and tracks their offsets in that message.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    message: &'a [u8],
    unread_range: Range<usize>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(message: &'a [u8]) -> Self {
        Self { message, unread_range: 0..message.len() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.unread_range.is_empty()
    }

    /// Returns the unread bytes. `range` gives their offsets in the message.
    pub(crate) fn bytes(&self) -> &'a [u8] {
        &self.message[self.unread_range.clone()]
    }

    pub(crate) fn range(&self) -> Range<usize> {
        self.unread_range.clone()
    }

    fn read_byte(&mut self) -> Result<u8> {
        let byte = self.bytes().first().copied().ok_or(Error("it ends in the middle of a value"))?;
        self.unread_range.start += 1;
        Ok(byte)
    }

    /// Reads the next value of any type. Returns its tag and a reader for its content.
    pub(crate) fn read_any(&mut self) -> Result<(u8, Self)> {
        let tag = self.read_byte()?;
        let length = match self.read_byte()? {
            short_form @ 0..=0x7f => usize::from(short_form),
            // The low bits give the number of bytes that follow and hold the length, big-endian.
            long_form @ 0x81..=0x84 => {
                (0x80..long_form).try_fold(0, |length, _| Ok(length << 8 | usize::from(self.read_byte()?)))?
            }
            _ => return Err(Error("a value has no length")),
        };

        if length > self.unread_range.len() {
            return Err(Error("a value is longer than the message"));
        }

        let end = self.unread_range.start + length;
        let content_reader = Self { message: self.message, unread_range: self.unread_range.start..end };
        self.unread_range.start = end;
        Ok((tag, content_reader))
    }

    /// Reads the next value, which must have the given tag.
    pub(crate) fn read_tagged(&mut self, expected_tag: u8) -> Result<Self> {
        match self.read_any()? {
            (tag, value) if tag == expected_tag => Ok(value),
            _ => Err(Error("a value has the wrong type")),
        }
    }

    pub(crate) fn read_octet_string(&mut self) -> Result<Vec<u8>> {
        Ok(self.read_tagged(OCTET_STRING)?.bytes().to_vec())
    }

    pub(crate) fn read_integer<T: TryFrom<i64>>(&mut self) -> Result<T> {
        let number = self.read_tagged(INTEGER)?.decode_signed()?;
        T::try_from(number).map_err(|_| Error("a number is out of its range"))
    }

    pub(crate) fn decode_signed(&self) -> Result<i64> {
        match self.bytes() {
            [] => Err(Error("a number has no digits")),
            bytes @ [first, ..] if bytes.len() <= 8 => {
                let sign_extension = if *first >= 0x80 { -1 } else { 0 };
                Ok(bytes.iter().fold(sign_extension, |number, byte| number << 8 | i64::from(*byte)))
            }
            _ => Err(Error("a number is too large")),
        }
    }

    /// Decodes the content as unsigned. Some agents omit the leading zero byte that keeps a large counter
    /// positive.
    pub(crate) fn decode_unsigned(&self) -> Result<u64> {
        match self.bytes() {
            [] => Err(Error("a number has no digits")),
            [0, bytes @ ..] | bytes if bytes.len() <= 8 => {
                Ok(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
            }
            _ => Err(Error("a number is too large")),
        }
    }
}

/// Encodes a value whose content is the concatenation of `parts`.
pub(crate) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let mut bytes = Vec::with_capacity(length + 6);
    bytes.push(tag);

    let length_bytes = length.to_be_bytes();
    match length {
        0..=0x7f => bytes.push(length_bytes[7]),
        0x80..=0xff => bytes.extend([0x81, length_bytes[7]]),
        0x100..=0xffff => bytes.extend([0x82, length_bytes[6], length_bytes[7]]),
        _ => bytes.extend([0x84, length_bytes[4], length_bytes[5], length_bytes[6], length_bytes[7]]),
    }
    for part in parts {
        bytes.extend_from_slice(part);
    }

    bytes
}

/// Encodes an integer in the fewest two's-complement bytes.
pub(crate) fn encode_signed(tag: u8, number: i64) -> Vec<u8> {
    let bytes = number.to_be_bytes();
    let is_redundant =
        |i: usize| bytes[i] == 0 && bytes[i + 1] < 0x80 || bytes[i] == 0xff && bytes[i + 1] >= 0x80;
    let start = (0..7).find(|&i| !is_redundant(i)).unwrap_or(7);
    encode(tag, &[&bytes[start..]])
}

pub(crate) fn encode_unsigned(tag: u8, number: u64) -> Vec<u8> {
    match i64::try_from(number) {
        Ok(number) => encode_signed(tag, number),
        Err(_) => encode(tag, &[&[0], &number.to_be_bytes()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_round_trip_in_the_fewest_bytes() {
        for (number, length) in
            [(0, 1), (127, 1), (128, 2), (-128, 1), (-129, 2), (i64::MAX, 8), (i64::MIN, 8)]
        {
            let bytes = encode_signed(INTEGER, number);
            assert_eq!((bytes.len(), Reader::new(&bytes).read_integer()), (length + 2, Ok(number)));
        }
        let bytes = encode_unsigned(INTEGER, u64::MAX);
        assert_eq!(Reader::new(&bytes).read_tagged(INTEGER).unwrap().decode_unsigned(), Ok(u64::MAX));
        // An unsigned value without its leading zero byte.
        assert_eq!(Reader::new(&[0xff; 4]).decode_unsigned(), Ok(u64::from(u32::MAX)));
    }

    #[test]
    fn values_of_every_length_encoding_round_trip() {
        for length in [0, 0x7f, 0x80, 0xff, 0x100, 0xffff, 0x10000] {
            let octets = vec![7; length];
            assert_eq!(Reader::new(&encode(OCTET_STRING, &[&octets])).read_octet_string(), Ok(octets));
        }
    }
}
