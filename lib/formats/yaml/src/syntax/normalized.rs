//! Rewrites a text as strict YAML 1.2, and maps positions back to the original.

use std::ops::Range;

use saphyr_parser::Marker;

/// The limit on how much added indentation may enlarge a text, as a factor.
const MAX_GROWTH: usize = 32;

/// A text in strict syntax. It has the same lines as the original.
#[derive(Default)]
pub(crate) struct Normalized {
    pub(crate) text: String,
    /// The replacements in order, as character ranges in the normalized text and in the original.
    replacements: Vec<(Range<usize>, Range<usize>)>,
    /// The number of bytes of the original that `text` covers.
    copied_bytes: usize,
}

impl Normalized {
    /// Returns `None` if there is nothing to rewrite, or the result would be too large.
    pub(crate) fn new(original: &str) -> Option<Self> {
        let mut normalized = Self::default();
        let max_bytes = original.len().saturating_mul(MAX_GROWTH);
        crate::syntax::scanner::scan(original, &mut |range, replacement| {
            normalized.replace(original, range, replacement);
            if normalized.text.len() <= max_bytes { Some(()) } else { None }
        })?;
        normalized.text.push_str(&original[normalized.copied_bytes..]);
        if normalized.replacements.is_empty() { None } else { Some(normalized) }
    }

    /// Replaces a byte range. The range and its replacement are ASCII.
    fn replace(&mut self, original: &str, range: Range<usize>, replacement: &str) {
        let unchanged = &original[self.copied_bytes..range.start];
        let length = unchanged.chars().count();
        let (new_end, old_end) = self.replacements.last().map_or((0, 0), |(new, old)| (new.end, old.end));
        let new_start = new_end + length;
        let old_start = old_end + length;
        self.replacements
            .push((new_start..new_start + replacement.len(), old_start..old_start + range.len()));
        self.text.extend([unchanged, replacement]);
        self.copied_bytes = range.end;
    }

    pub(crate) fn original_position(&self, marker: Marker) -> Marker {
        let index = self.original_index(marker.index());
        let line_start = self.original_index(marker.index().saturating_sub(marker.col()));
        Marker::new(index, marker.line(), index - line_start)
    }

    fn original_index(&self, index: usize) -> usize {
        match self.replacements[..self.replacements.partition_point(|(new, _)| new.start < index)].last() {
            Some((new, old)) => old.end + index.saturating_sub(new.end),
            None => index,
        }
    }
}
