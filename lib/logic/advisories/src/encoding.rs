//! The binary encoding of integers and strings in the database.
//!
//! Integers are LEB128 varints: seven bits per byte, low bits first, with the high bit set if more bytes
//! follow. Strings are prefixed with their length.

/// The input is truncated, is not UTF-8, or holds an invalid value.
#[derive(Debug)]
pub(crate) struct DecodeError;

/// Decodes values from the front of a byte slice.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn read_u8(&mut self) -> Result<u8, DecodeError> {
        let (first, rest) = self.0.split_first().ok_or(DecodeError)?;
        self.0 = rest;
        Ok(*first)
    }

    pub(crate) fn read_varint(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.read_u8()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError)
    }

    pub(crate) fn read_bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = saturating_usize(self.read_varint()?);
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(DecodeError)?;
        self.0 = rest;
        Ok(bytes)
    }

    pub(crate) fn read_str(&mut self) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.read_bytes()?).map_err(|_| DecodeError)
    }

    /// Reads an optional string; the empty string encodes `None`.
    pub(crate) fn read_optional_str(&mut self) -> Result<Option<String>, DecodeError> {
        Ok(Some(self.read_str()?).filter(|text| !text.is_empty()).map(ToOwned::to_owned))
    }

    pub(crate) fn read_str_list(&mut self) -> Result<Vec<&'a str>, DecodeError> {
        (0..self.read_varint()?).map(|_| self.read_str()).collect()
    }
}

/// Converts to `usize`, saturating so that an oversized length fails later bounds checks.
pub(crate) fn saturating_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Appends values in the encoding that [`Reader`] decodes.
pub(crate) trait Writer {
    fn write_varint(&mut self, number: u64);
    fn write_bytes(&mut self, bytes: &[u8]);

    fn write_str(&mut self, text: &str) {
        self.write_bytes(text.as_bytes());
    }

    fn write_optional_str(&mut self, text: Option<&str>) {
        self.write_str(text.unwrap_or_default());
    }

    fn write_str_list<T: AsRef<str>>(&mut self, texts: &[T]) {
        self.write_varint(texts.len() as u64);
        for text in texts {
            self.write_str(text.as_ref());
        }
    }
}

impl Writer for Vec<u8> {
    fn write_varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        self.push(number.to_le_bytes()[0]);
    }

    fn write_bytes(&mut self, bytes: &[u8]) {
        self.write_varint(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_values_and_rejects_truncated_input() {
        let mut encoded = Vec::new();
        for number in [0, 127, 128, u64::MAX] {
            encoded.write_varint(number);
        }

        encoded.write_str_list(&["a", "", "ö"]);
        let mut reader = Reader(&encoded);
        let numbers: Vec<u64> = (0..4).map(|_| reader.read_varint().unwrap()).collect();
        assert_eq!(numbers, [0, 127, 128, u64::MAX]);
        assert_eq!(reader.read_str_list().unwrap(), ["a", "", "ö"]);
        assert!(reader.is_empty() && reader.read_u8().is_err());
        assert!(Reader(&[0xff; 20]).read_varint().is_err());
        assert!(Reader(&[5, b'a']).read_str().is_err());
    }
}
