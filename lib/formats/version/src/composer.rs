//! PHP versions. Composer pads the leading numbers with zeros and then compares with PHP's `version_compare`.
//!
//! The ascending order is: unknown words, `dev`, `alpha`, `beta`, `RC`, the end of the version, numbers,
//! `pl`. A `#` equals any number.

use std::cmp::Ordering;

use crate::number::{Number, split_while};

/// A component of a version. Variants are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Word(u8),
    End,
    Number(Number<'a>),
    Patch,
    AnyNumber,
}

/// The number of numeric components that Composer pads versions to (`VersionParser::normalize`).
pub(crate) const NORMALIZED_NUMBERS: usize = 4;

/// Compares two versions after padding each to at least `min_numbers` numeric components.
pub(crate) fn compare(a: &str, b: &str, min_numbers: usize) -> Ordering {
    let mut a = pad_numbers(parts(a), min_numbers);
    let mut b = pad_numbers(parts(b), min_numbers);
    loop {
        let pair = (a.next().unwrap_or(Part::End), b.next().unwrap_or(Part::End));
        let order = match pair {
            (Part::End, Part::End) => return Ordering::Equal,
            (Part::AnyNumber, other) => compare_wildcard_to(other),
            (other, Part::AnyNumber) => compare_wildcard_to(other).reverse(),
            (a, b) => a.cmp(&b),
        };
        if order.is_ne() {
            return order;
        }
    }
}

fn compare_wildcard_to(other: Part<'_>) -> Ordering {
    match other {
        Part::Word(_) => Ordering::Greater,
        Part::End | Part::Number(_) | Part::AnyNumber => Ordering::Equal,
        Part::Patch => Ordering::Less,
    }
}

/// Splits a version into numbers and words. Build metadata (after `+`) is ignored.
fn parts(text: &str) -> impl Iterator<Item = Part<'_>> {
    let mut remaining_text = text.split('+').next().unwrap_or_default();
    std::iter::from_fn(move || {
        let is_separator = |c| matches!(c, '.' | '-' | '_');
        (_, remaining_text) = split_while(remaining_text, is_separator);
        let is_digit = remaining_text.chars().next()?.is_ascii_digit();
        let part;
        (part, remaining_text) =
            split_while(remaining_text, |c| c.is_ascii_digit() == is_digit && !is_separator(c));
        Some(if is_digit { Part::Number(Number::new(part)) } else { classify_word(part) })
    })
}

/// Pads the leading numbers with zeros to `min_numbers`. A version that starts with a word is not padded.
fn pad_numbers<'a>(
    parts: impl Iterator<Item = Part<'a>>,
    min_numbers: usize,
) -> impl Iterator<Item = Part<'a>> {
    let mut parts = parts.peekable();
    let mut number_count = 0;
    std::iter::from_fn(move || {
        if matches!(parts.peek(), Some(Part::Number(_) | Part::AnyNumber)) {
            number_count += 1;
        } else if (1..min_numbers).contains(&number_count) {
            number_count += 1;
            return Some(Part::Number(Number::ZERO));
        } else {
            number_count = min_numbers;
        }
        parts.next()
    })
}

/// Classifies a word by its prefix, as PHP does. Only `RC` is accepted in both upper and lower case.
fn classify_word(text: &str) -> Part<'static> {
    const RANKS: [(&str, u8); 5] = [("dev", 1), ("a", 2), ("b", 3), ("RC", 4), ("rc", 4)];
    if text.starts_with('#') {
        Part::AnyNumber
    } else if text.starts_with('p') {
        Part::Patch
    } else {
        let entry = RANKS.iter().find(|(entry, _)| text.starts_with(entry));
        Part::Word(entry.map_or(0, |(_, rank)| *rank))
    }
}
