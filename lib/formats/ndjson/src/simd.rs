//! Classifies sixteen bytes at once. Each function returns a mask whose bit N stands for byte N.
//!
//! On x86-64 this uses SSE2, which every such processor has. Other targets compute with two 64-bit words.

pub(crate) use imp::{non_digit_mask, special_mask};

#[cfg(not(all(target_arch = "x86_64", target_feature = "sse2")))]
use portable as imp;
#[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
use sse2 as imp;

/// The bytes that are classified together.
pub(crate) type Chunk = [u8; CHUNK_BYTES];
pub(crate) const CHUNK_BYTES: usize = 16;

/// Returns the sixteen bytes at `pos`, or `None` if there are fewer.
#[inline]
pub(crate) fn load_chunk(bytes: &[u8], pos: usize) -> Option<&Chunk> {
    bytes.get(pos..pos + CHUNK_BYTES)?.try_into().ok()
}

#[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
#[expect(unsafe_code, reason = "the compiler does not produce PMOVMSKB from safe code")]
mod sse2 {
    use std::arch::x86_64::{
        _mm_cmpeq_epi8, _mm_loadu_si128, _mm_max_epu8, _mm_min_epu8, _mm_movemask_epi8, _mm_or_si128,
        _mm_set1_epi8, _mm_sub_epi8,
    };

    use super::Chunk;

    /// Marks quotes, backslashes and control characters.
    #[inline]
    pub(crate) fn special_mask(chunk: &Chunk) -> u32 {
        // SAFETY: the target has SSE2, and the unaligned load reads exactly the sixteen bytes of `chunk`.
        unsafe {
            let bytes = _mm_loadu_si128(chunk.as_ptr().cast());
            let quotes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8(b'"'.cast_signed()));
            let backslashes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8(b'\\'.cast_signed()));
            let controls = _mm_cmpeq_epi8(bytes, _mm_min_epu8(bytes, _mm_set1_epi8(0x1f)));
            _mm_movemask_epi8(_mm_or_si128(_mm_or_si128(quotes, backslashes), controls)).cast_unsigned()
        }
    }

    /// Marks the bytes that are not ASCII digits.
    #[inline]
    pub(crate) fn non_digit_mask(chunk: &Chunk) -> u32 {
        // SAFETY: as in `special_mask`.
        unsafe {
            let values =
                _mm_sub_epi8(_mm_loadu_si128(chunk.as_ptr().cast()), _mm_set1_epi8(b'0'.cast_signed()));
            _mm_movemask_epi8(_mm_cmpeq_epi8(values, _mm_max_epu8(values, _mm_set1_epi8(10)))).cast_unsigned()
        }
    }
}

#[cfg(any(test, not(all(target_arch = "x86_64", target_feature = "sse2"))))]
mod portable {
    use super::Chunk;

    const ONES: u64 = 0x0101_0101_0101_0101;
    const HIGH_BITS: u64 = ONES * 0x80;

    /// Marks quotes, backslashes and control characters.
    #[inline]
    pub(crate) fn special_mask(chunk: &Chunk) -> u32 {
        gather(chunk, |word| below(word ^ splat(b'"'), 1) | below(word ^ splat(b'\\'), 1) | below(word, 0x20))
    }

    /// Marks the bytes that are not ASCII digits.
    #[inline]
    pub(crate) fn non_digit_mask(chunk: &Chunk) -> u32 {
        gather(chunk, |word| below(word ^ splat(b'0'), 10) ^ HIGH_BITS)
    }

    #[inline]
    fn splat(byte: u8) -> u64 {
        ONES * u64::from(byte)
    }

    /// Sets the high bit of each byte that is less than `limit`, which is at most 128.
    #[inline]
    fn below(word: u64, limit: u8) -> u64 {
        !(((word & !HIGH_BITS) + splat(0x80 - limit)) | word) & HIGH_BITS
    }

    /// Collects the high bits that `mark` sets in each of the two words.
    #[inline]
    fn gather(chunk: &Chunk, mark: impl Fn(u64) -> u64) -> u32 {
        let bits =
            |word: &[u8; 8]| (mark(u64::from_le_bytes(*word)) >> 7).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        let (words, _) = chunk.as_chunks();
        u32::try_from(bits(&words[0]) | (bits(&words[1]) << 8)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_implementations_classify_every_byte_in_every_position() {
        let expected = |chunk: &Chunk, is_marked: fn(u8) -> bool| {
            chunk.iter().enumerate().map(|(index, byte)| u32::from(is_marked(*byte)) << index).sum::<u32>()
        };
        for filler in [0, b'"', b'5', b'x', 0xff] {
            for (byte, index) in (0..=255).flat_map(|byte| (0..CHUNK_BYTES).map(move |index| (byte, index))) {
                let mut chunk = [filler; CHUNK_BYTES];
                chunk[index] = byte;
                let special = expected(&chunk, |byte| byte < 0x20 || byte == b'"' || byte == b'\\');
                assert_eq!([special_mask(&chunk), portable::special_mask(&chunk)], [special; 2], "{chunk:?}");
                let non_digits = expected(&chunk, |byte| !byte.is_ascii_digit());
                assert_eq!(
                    [non_digit_mask(&chunk), portable::non_digit_mask(&chunk)],
                    [non_digits; 2],
                    "{chunk:?}"
                );
            }
        }
    }
}
