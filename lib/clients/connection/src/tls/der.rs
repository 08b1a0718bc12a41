//! Splits DER (X.690) into its elements.

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_IDENTIFIER: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
/// The constructed, context-specific tag `[0]`.
pub(super) const CONTEXT_0: u8 = 0xa0;

/// One tag-length-value element.
#[derive(Clone, Copy, Debug)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
    /// The element with its tag and length.
    pub(super) encoded: &'a [u8],
}

impl<'a> Element<'a> {
    pub(super) fn with_tag(self, tag: u8) -> Option<Self> {
        (self.tag == tag).then_some(self)
    }

    pub(super) fn children(self) -> Elements<'a> {
        Elements(self.content)
    }

    /// Returns the content of a bit string that has no unused bits.
    pub(super) fn bits(self) -> Option<&'a [u8]> {
        self.with_tag(BIT_STRING)?.content.strip_prefix(&[0])
    }
}

/// Iterator over consecutive elements. It ends at the first malformed one.
#[derive(Clone, Debug)]
pub(super) struct Elements<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Elements<'a> {
    type Item = Element<'a>;

    fn next(&mut self) -> Option<Element<'a>> {
        let (&[tag, length_byte], rest) = self.0.split_first_chunk()?;
        let (length, rest) = match length_byte {
            0..=0x7f => (usize::from(length_byte), rest),
            0x81..=0x84 => {
                let (bytes, rest) = rest.split_at_checked(usize::from(length_byte & 0x7f))?;
                (bytes.iter().fold(0, |length, &byte| length << 8 | usize::from(byte)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        let encoded = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        Some(Element { tag, content, encoded })
    }
}

/// Returns the children of the sequence that `der` starts with.
pub(super) fn sequence(der: &[u8]) -> Option<Elements<'_>> {
    Some(Elements(der).next()?.with_tag(SEQUENCE)?.children())
}
