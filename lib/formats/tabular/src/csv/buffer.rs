//! The bytes that are being converted, validated as UTF-8 all at once and not field by field.

use super::split::Field;

#[derive(Clone, Copy)]
pub(crate) struct Buffer<'a> {
    pub(crate) bytes: &'a [u8],
    /// The bytes up to the first invalid or incomplete character.
    valid: &'a str,
}

impl<'a> Buffer<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        let valid = simdutf8::compat::from_utf8(bytes)
            .or_else(|error| simdutf8::compat::from_utf8(&bytes[..error.valid_up_to()]));
        Self { bytes, valid: valid.unwrap_or_default() }
    }

    /// Returns whether a field is UTF-8 for certain, without looking at it.
    #[inline]
    pub(crate) fn is_validated(self, field: &Field) -> bool {
        field.end <= self.valid.len()
    }

    /// Returns a field with its escapes; `None` unless it is UTF-8.
    #[inline]
    pub(crate) fn text(self, field: &Field) -> Option<&'a str> {
        let range = field.start..field.end;
        self.valid.get(range.clone()).or_else(|| str::from_utf8(&self.bytes[range]).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_byte_spoils_only_its_own_field() {
        let buffer = Buffer::new(b"\xc3\xa9,a\xff,\xc3\xa9");
        let fields = [(0, 2), (3, 5), (6, 8)].map(|(start, end)| Field { start, end, ..Field::default() });
        assert_eq!(fields.map(|field| buffer.text(&field)), [Some("é"), None, Some("é")]);
        assert_eq!(fields.map(|field| buffer.is_validated(&field)), [true, false, false]);
    }
}
