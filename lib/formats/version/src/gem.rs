//! Ruby versions, ordered as in `Gem::Version`. A version that contains a word is a prerelease.

use std::cmp::Ordering;

use crate::ParseError;
use crate::number::{Number, compare_padded, split_while};

/// A segment of a version. Variants are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Segment<'a> {
    Word(&'a str),
    Number(Number<'a>),
}

const ZERO: Segment<'static> = Segment::Number(Number::ZERO);

/// Splits a version into segments. Drops trailing zeros, both at the end and before the first word.
pub(crate) fn parse(text: &str) -> Result<Vec<Segment<'_>>, ParseError> {
    let mut segments = Vec::new();
    let mut has_word = false;
    let mut remaining_text = text;
    while let Some(first_char) = remaining_text.chars().next() {
        let segment = match first_char {
            '0'..='9' => {
                let digits;
                (digits, remaining_text) = split_while(remaining_text, |c| c.is_ascii_digit());
                Segment::Number(Number::new(digits))
            }
            'a'..='z' | 'A'..='Z' => {
                let word;
                (word, remaining_text) = split_while(remaining_text, |c| c.is_ascii_alphabetic());
                Segment::Word(word)
            }
            '.' | '-' => {
                remaining_text = &remaining_text[1..];
                if first_char == '.' {
                    continue;
                }
                Segment::Word("pre") // `Gem::Version` treats `-` as `.pre.`
            }
            _ => return Err(ParseError::new(text, "it has a character that gem versions cannot have")),
        };

        if !has_word && matches!(segment, Segment::Word(_)) {
            has_word = true;
            trim_trailing_zeros(&mut segments);
        }
        segments.push(segment);
    }

    trim_trailing_zeros(&mut segments);
    Ok(segments)
}

fn trim_trailing_zeros(segments: &mut Vec<Segment<'_>>) {
    while segments.last() == Some(&ZERO) {
        segments.pop();
    }
}

pub(crate) fn compare(a: &[Segment<'_>], b: &[Segment<'_>]) -> Ordering {
    compare_padded(a.iter(), b.iter(), || &ZERO)
}
