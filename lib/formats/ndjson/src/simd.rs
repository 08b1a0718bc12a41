//! Classifies 16 or 32 bytes at once. Each function returns a mask whose bit N stands for byte N.
//!
//! On x86-64 this uses SSE2, which every such processor has, and AVX2 if it is detected at run time. Other targets
//! compute with 64-bit words.

#[cfg(target_arch = "x86_64")]
pub(crate) use avx2::Avx2;
pub(crate) use imp::{equal_mask, non_digit_mask, special_mask};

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

/// Returns the position of the first quote, backslash or control character from `pos` on, or the length of `bytes`.
#[inline]
pub(crate) fn find_special_byte(bytes: &[u8], pos: usize) -> usize {
    find_marked(bytes, pos, special_mask)
}

/// Returns the position of the first byte from `pos` on that is `wanted` or needs an escape in JSON, or the length of
/// `bytes`.
#[inline]
pub fn find_byte_or_special(bytes: &[u8], pos: usize, wanted: u8) -> usize {
    find_marked(bytes, pos, |chunk| special_mask(chunk) | equal_mask(chunk, &[wanted; CHUNK_BYTES]))
}

#[inline]
fn find_marked(bytes: &[u8], mut pos: usize, mark: impl Fn(&Chunk) -> u32) -> usize {
    while let Some(chunk) = load_chunk(bytes, pos) {
        let mask = mark(chunk);
        if mask != 0 {
            return pos + mask.trailing_zeros() as usize;
        }
        pos += CHUNK_BYTES;
    }

    // Less than a chunk is left. Classify the last full chunk and drop the bits before `pos`, or else a padded copy.
    let rest = &bytes[pos..];
    let mask = match bytes.last_chunk() {
        Some(chunk) => mark(chunk) >> (CHUNK_BYTES - rest.len()),
        None => mark(&load_short(rest).to_le_bytes()),
    };
    // The extra bit makes the end of `bytes` the result if nothing before it is marked.
    pos + (mask | 1 << rest.len()).trailing_zeros() as usize
}

/// Loads at most sixteen bytes as a little-endian number. Overlapping loads are faster than a copy.
#[inline]
pub fn load_short(bytes: &[u8]) -> u128 {
    let length = bytes.len();
    if let Some((first, last)) = bytes.first_chunk::<8>().zip(bytes.last_chunk()) {
        u128::from(u64::from_le_bytes(*first)) | u128::from(u64::from_le_bytes(*last)) << (8 * (length - 8))
    } else if let Some((first, last)) = bytes.first_chunk::<4>().zip(bytes.last_chunk()) {
        (u64::from(u32::from_le_bytes(*first)) | u64::from(u32::from_le_bytes(*last)) << (8 * (length - 4)))
            .into()
    } else if length > 0 {
        let byte = |index: usize| u32::from(bytes[index]) << (8 * index);
        (byte(0) | byte(length / 2) | byte(length - 1)).into()
    } else {
        0
    }
}

/// Counts the newlines, in parts of fewer than 256 bytes. The count of a part then fits a `u8`, which lets the
/// compiler use vector instructions.
pub(crate) fn count_newlines(bytes: &[u8]) -> u64 {
    let count = |part: &[u8]| u64::from(part.iter().map(|byte| u8::from(*byte == b'\n')).sum::<u8>());
    let (parts, rest) = bytes.as_chunks::<224>();
    parts.iter().map(|part| count(part)).sum::<u64>() + count(rest)
}

pub(crate) type Block = [u8; BLOCK_BYTES];
pub(crate) const BLOCK_BYTES: usize = 2 * CHUNK_BYTES;

/// An instruction set that the processor has.
pub(crate) trait Instructions: Copy {
    /// Marks quotes, backslashes and control characters.
    fn special_mask(self, block: &Block) -> u32;
    /// Marks the bytes that are equal in both.
    fn equal_mask(self, block: &Block, other: &Block) -> u32;
}

/// The instructions that every processor of the target has.
#[derive(Clone, Copy)]
pub(crate) struct Baseline;

impl Instructions for Baseline {
    #[inline]
    fn special_mask(self, block: &Block) -> u32 {
        let (chunks, _) = block.as_chunks();
        special_mask(&chunks[0]) | special_mask(&chunks[1]) << CHUNK_BYTES
    }

    #[inline]
    fn equal_mask(self, block: &Block, other: &Block) -> u32 {
        let (chunks, _) = block.as_chunks();
        let (others, _) = other.as_chunks();
        equal_mask(&chunks[0], &others[0]) | equal_mask(&chunks[1], &others[1]) << CHUNK_BYTES
    }
}

#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, clippy::inline_always, reason = "the instructions are chosen at run time")]
mod avx2 {
    use std::arch::x86_64::{
        _mm256_cmpeq_epi8, _mm256_loadu_si256, _mm256_min_epu8, _mm256_movemask_epi8, _mm256_or_si256,
        _mm256_set1_epi8, _mm256_xor_si256,
    };

    use super::{Block, Instructions};

    /// Proves that the processor has AVX2 and BMI1.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct Avx2(());

    impl Avx2 {
        pub(crate) fn detect() -> Option<Self> {
            if !is_x86_feature_detected!("avx2") || !is_x86_feature_detected!("bmi1") {
                return None;
            }
            Some(Self(()))
        }

        /// Calls `work`, and compiles what is inlined into it with these instructions.
        #[inline]
        pub(crate) fn run<T>(self, work: impl FnOnce(Self) -> T) -> T {
            #[target_feature(enable = "avx2,bmi1")]
            fn with_features<T>(proof: Avx2, work: impl FnOnce(Avx2) -> T) -> T {
                work(proof)
            }
            // SAFETY: `detect` has found the features.
            unsafe { with_features(self, work) }
        }
    }

    impl Instructions for Avx2 {
        #[inline(always)]
        fn special_mask(self, block: &Block) -> u32 {
            // SAFETY: `detect` has found AVX2, and the unaligned load reads exactly the bytes of `block`.
            unsafe {
                let bytes = _mm256_loadu_si256(block.as_ptr().cast());
                let backslashes = _mm256_cmpeq_epi8(bytes, _mm256_set1_epi8(b'\\'.cast_signed()));
                // This swaps the quote with the space, which comes right after the control characters.
                let swapped = _mm256_xor_si256(bytes, _mm256_set1_epi8(2));
                let others = _mm256_cmpeq_epi8(swapped, _mm256_min_epu8(swapped, _mm256_set1_epi8(0x20)));
                _mm256_movemask_epi8(_mm256_or_si256(backslashes, others)).cast_unsigned()
            }
        }

        #[inline(always)]
        fn equal_mask(self, block: &Block, other: &Block) -> u32 {
            // SAFETY: as in `special_mask`.
            unsafe {
                let bytes = _mm256_loadu_si256(block.as_ptr().cast());
                let other = _mm256_loadu_si256(other.as_ptr().cast());
                _mm256_movemask_epi8(_mm256_cmpeq_epi8(bytes, other)).cast_unsigned()
            }
        }
    }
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

    /// Marks the bytes that are equal in both.
    #[inline]
    pub(crate) fn equal_mask(chunk: &Chunk, other: &Chunk) -> u32 {
        // SAFETY: as in `special_mask`.
        unsafe {
            let bytes = _mm_loadu_si128(chunk.as_ptr().cast());
            let other = _mm_loadu_si128(other.as_ptr().cast());
            _mm_movemask_epi8(_mm_cmpeq_epi8(bytes, other)).cast_unsigned()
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

    /// Marks the bytes that are equal in both.
    #[inline]
    pub(crate) fn equal_mask(chunk: &Chunk, other: &Chunk) -> u32 {
        gather(&(u128::from_le_bytes(*chunk) ^ u128::from_le_bytes(*other)).to_le_bytes(), |word| {
            below(word, 1)
        })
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

                let fives = expected(&chunk, |byte| byte == b'5');
                let other = &[b'5'; CHUNK_BYTES];
                assert_eq!(
                    [equal_mask(&chunk, other), portable::equal_mask(&chunk, other)],
                    [fives; 2],
                    "{chunk:?}"
                );

                let non_digits = expected(&chunk, |byte| !byte.is_ascii_digit());
                assert_eq!(
                    [non_digit_mask(&chunk), portable::non_digit_mask(&chunk)],
                    [non_digits; 2],
                    "{chunk:?}"
                );
            }
        }
    }

    #[test]
    fn searches_find_the_first_match_from_any_position() {
        for (length, index) in (0..40).flat_map(|length| (0..=length).map(move |index| (length, index))) {
            for byte in [0, b'"', b'\\', b';'] {
                let bytes: Vec<_> = (0..length).map(|at| if at == index { byte } else { 0xc3 }).collect();
                for pos in 0..=length {
                    let expected = if pos <= index { index } else { length };
                    assert_eq!(find_byte_or_special(&bytes, pos, b';'), expected, "{bytes:?} {pos}");
                    assert_eq!(find_special_byte(&bytes, pos), if byte == b';' { length } else { expected });
                }
            }
        }
    }

    #[test]
    fn counts_more_newlines_than_a_byte_holds() {
        assert_eq!([count_newlines(&[b'\n'; 1000]), count_newlines(&b"ab\n".repeat(1000))], [1000; 2]);
    }

    #[test]
    fn every_instruction_set_classifies_blocks() {
        fn check(instructions: impl Instructions) {
            for (byte, index) in (0..=255).flat_map(|byte| (0..BLOCK_BYTES).map(move |index| (byte, index))) {
                let mut block = [b' '; BLOCK_BYTES];
                let other = [b' '; BLOCK_BYTES];
                block[index] = byte;
                let is_special = byte < 0x20 || byte == b'"' || byte == b'\\';
                assert_eq!(instructions.special_mask(&block), u32::from(is_special) << index, "{block:?}");
                assert_eq!(
                    !instructions.equal_mask(&block, &other),
                    u32::from(byte != b' ') << index,
                    "{block:?}"
                );
            }
        }

        check(Baseline);
        #[cfg(target_arch = "x86_64")]
        Avx2::detect().into_iter().for_each(check);
    }
}
