//! An expected byte sequence, prepared for fast comparison.

use crate::simd::{Block, CHUNK_BYTES, Instructions, equal_mask};

#[derive(Clone, Debug)]
pub(crate) struct Literal {
    head: Block,
    /// A bit for each byte of `head` after the end of the literal.
    unused: u32,
    bytes: Box<[u8]>,
}

impl Literal {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let unused = u32::MAX.unbounded_shl(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        Self {
            head: std::array::from_fn(|index| *bytes.get(index).unwrap_or(&0)),
            unused,
            bytes: bytes.into(),
        }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether `block` starts with as much of the literal as it can hold.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the caller selects the instructions")]
    pub(crate) fn matches_block(&self, instructions: impl Instructions, block: &Block) -> bool {
        instructions.equal_mask(block, &self.head) | self.unused == u32::MAX
    }

    /// Returns whether `text` starts with the literal.
    #[inline]
    pub(crate) fn is_prefix_of(&self, text: &[u8]) -> bool {
        match (text.first_chunk(), self.head.first_chunk()) {
            (Some(chunk), Some(head)) if self.len() <= CHUNK_BYTES => {
                equal_mask(chunk, head) | self.unused == u32::MAX
            }
            _ => text.starts_with(&self.bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_literal_matches_exactly_the_texts_that_start_with_it() {
        let sample_bytes: Vec<u8> = (b'0'..b'~').collect();
        for length in 0..50 {
            let literal = Literal::new(&sample_bytes[..length]);
            assert!((length..60).all(|end| literal.is_prefix_of(&sample_bytes[..end])), "{length}");
            assert!((0..length).all(|end| !literal.is_prefix_of(&sample_bytes[..end])), "{length}");
            for index in 0..60 {
                let mut changed_bytes = sample_bytes.clone();
                changed_bytes[index] = b' ';
                assert_eq!(literal.is_prefix_of(&changed_bytes), index >= length, "{length} {index}");
            }
        }
    }
}
