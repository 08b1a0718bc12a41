//! Caches the shape of a line: everything except its values.
//!
//! Producers usually write the same keys in the same order in every row. The bytes between the values are
//! therefore recorded from one line, and only compared in the following lines. So are values that are not
//! selected and seem constant, such as a host name or a version.

/// The maximum length of the two lines that are compared for constant values, since that takes quadratic time.
const MAX_SAMPLE_BYTES: usize = 4096;

/// The cached shape of earlier lines, for
/// [`FieldSelector::extract_first_line`](crate::FieldSelector::extract_first_line).
#[derive(Clone, Debug, Default)]
pub struct ShapeCache {
    pub(crate) shape: Option<Shape>,
    /// The number of lines that did not match the cached shape.
    miss_count: u64,
}

impl ShapeCache {
    /// Returns the number of valid lines that did not have the cached shape.
    pub fn miss_count(&self) -> u64 {
        self.miss_count
    }

    /// Counts a cache miss and returns whether to replace the cached shape. Backs off exponentially, so that
    /// input without a common shape costs little.
    pub(crate) fn record_miss(&mut self) -> bool {
        self.miss_count += 1;
        self.miss_count.is_power_of_two()
    }

    /// Returns the last of the later lines, which shows whether a value of `line` is constant. Only the first shape
    /// gets one: after a miss, no value counts as constant.
    pub(crate) fn sample_line<'a>(&self, line: &str, later_lines: &'a str) -> &'a str {
        if self.miss_count > 1 || line.len() > MAX_SAMPLE_BYTES {
            return "";
        }
        later_lines.lines().next_back().filter(|last| last.len() <= MAX_SAMPLE_BYTES).unwrap_or_default()
    }
}

/// The bytes of a line except its values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shape {
    pub(crate) steps: Vec<ShapeStep>,
    /// The bytes after the last value, including the newline.
    pub(crate) suffix: Literal,
}

/// One non-object value of a shape, with the bytes that precede it.
#[derive(Clone, Debug)]
pub(crate) struct ShapeStep {
    pub(crate) prefix: Literal,
    /// The output slot of the value; `usize::MAX` if the field is not selected.
    pub(crate) slot: usize,
    /// The nesting depth of the value; 1 is the top level.
    pub(crate) level: u32,
}

/// An expected byte sequence, prepared for fast comparison.
#[derive(Clone, Debug, Default)]
pub(crate) struct Literal {
    bytes: Vec<u8>,
    /// The bytes as two `(value, mask)` words, if there are at most 32.
    masked_words: Option<[(u128, u128); 2]>,
}

impl Literal {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let word = |start: usize, map_byte: fn(u8) -> u8| {
            let mut word = [0; 16];
            word.iter_mut()
                .zip(bytes.iter().skip(start))
                .for_each(|(target, source)| *target = map_byte(*source));
            u128::from_le_bytes(word)
        };
        let masked_word = |start| (word(start, |map_byte| map_byte), word(start, |_| u8::MAX));
        Self {
            bytes: bytes.to_vec(),
            masked_words: (bytes.len() <= 32).then(|| [masked_word(0), masked_word(16)]),
        }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether `text` equals the literal without its last byte.
    pub(crate) fn equals_without_last_byte(&self, text: &[u8]) -> bool {
        self.bytes.split_last().is_some_and(|(_, head)| text == head)
    }

    /// Returns whether `text` starts with the literal.
    #[inline]
    pub(crate) fn is_prefix_of(&self, text: &[u8]) -> bool {
        let word_matches = |word: &[u8; 16], (expected, mask)| u128::from_le_bytes(*word) & mask == expected;
        let (Some([low_pattern, high_pattern]), Some((low, rest))) =
            (self.masked_words, text.split_first_chunk())
        else {
            return text.starts_with(&self.bytes);
        };
        if self.bytes.len() <= 16 {
            return word_matches(low, low_pattern);
        }
        match rest.first_chunk() {
            Some(high) => word_matches(low, low_pattern) & word_matches(high, high_pattern),
            None => text.starts_with(&self.bytes),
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
