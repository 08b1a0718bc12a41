//! Helpers shared by the version schemes: integers of any length and case-insensitive text.

use std::cmp::Ordering;

use crate::ParseError;

/// A non-negative integer, stored as its digits without leading zeros. Zero is the empty string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Number<'a>(&'a str);

impl<'a> Number<'a> {
    pub(crate) const ZERO: Number<'static> = Number("");

    /// Wraps a string of digits. The caller guarantees that it contains only digits.
    pub(crate) fn new(digits: &'a str) -> Self {
        Self(digits.trim_start_matches('0'))
    }

    /// Parses a number. Returns `None` unless `text` consists of one or more digits.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        if is_number(text) { Some(Self::new(text)) } else { None }
    }
}

impl Ord for Number<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.len().cmp(&other.0.len()).then_with(|| self.0.cmp(other.0))
    }
}

impl PartialOrd for Number<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Text that compares without regard to ASCII case.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CaseInsensitive<'a>(pub(crate) &'a str);

impl Ord for CaseInsensitive<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let lower = |byte: u8| byte.to_ascii_lowercase();
        self.0.bytes().map(lower).cmp(other.0.bytes().map(lower))
    }
}

impl PartialOrd for CaseInsensitive<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for CaseInsensitive<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for CaseInsensitive<'_> {}

pub(crate) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits `text` before the first character that fails `predicate`.
pub(crate) fn split_while(text: &str, predicate: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !predicate(c)).unwrap_or(text.len()))
}

/// Checks that a version consists only of numbers separated by dots and dashes, like CRAN's `package_version`
/// and Haskell's `Version`.
pub(crate) fn validate_numeric(text: &str) -> Result<&str, ParseError> {
    if text.split(['.', '-']).all(is_number) {
        Ok(text)
    } else {
        Err(ParseError::new(text, "it is not made of numbers"))
    }
}

/// Returns the components of a numeric version. Compared lexicographically, a version is newer than its
/// prefixes.
pub(crate) fn components(text: &str) -> impl Iterator<Item = Number<'_>> {
    text.split(['.', '-']).map(Number::new)
}

/// Compares two sequences after padding the shorter one with `filler`.
pub(crate) fn compare_padded<T: Ord>(
    mut a: impl Iterator<Item = T>,
    mut b: impl Iterator<Item = T>,
    filler: impl Fn() -> T,
) -> Ordering {
    loop {
        let (a, b) = match (a.next(), b.next()) {
            (None, None) => return Ordering::Equal,
            (a, b) => (a.unwrap_or_else(&filler), b.unwrap_or_else(&filler)),
        };
        match a.cmp(&b) {
            Ordering::Equal => {}
            unequal => return unequal,
        }
    }
}
