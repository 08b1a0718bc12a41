//! Maven versions, ordered by the version order specification in the POM reference.
//!
//! A version is a list of tokens, each preceded by a dot or a hyphen. A transition between digits and letters
//! counts as a hyphen. The shorter list is padded with null values.

use std::cmp::Ordering;

use crate::number::{CaseInsensitive, Number, split_while};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    after_hyphen: bool,
    value: Value<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value<'a> {
    /// A well-known qualifier such as `alpha` or `sp`, by its rank.
    Qualifier(u8),
    /// Any other qualifier. Sorts after the well-known ones.
    Word(CaseInsensitive<'a>),
    Number(Number<'a>),
}

/// The rank of a release: `final`, `ga`, `release`, or no qualifier.
const RELEASE_RANK: u8 = 5;

pub(crate) fn parse(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut after_hyphen = false;
    for (i, with_separator) in text.split_inclusive(['.', '-']).enumerate() {
        let segment = with_separator.trim_end_matches(['.', '-']);
        push_runs(&mut tokens, segment, after_hyphen && i > 0);
        after_hyphen = with_separator.ends_with('-');
    }
    if text.is_empty() || text.ends_with(['.', '-']) {
        push_runs(&mut tokens, "", after_hyphen);
    }

    trim_null_values(&mut tokens);
    tokens
}

/// Splits the text between two separators into runs of digits and of letters.
fn push_runs<'a>(tokens: &mut Vec<Token<'a>>, segment: &'a str, mut after_hyphen: bool) {
    let mut remaining_text = segment;
    loop {
        let is_digit = remaining_text.chars().next().is_none_or(|c| c.is_ascii_digit());
        let run;
        (run, remaining_text) = split_while(remaining_text, |c| c.is_ascii_digit() == is_digit);

        let value = if is_digit {
            Value::Number(Number::new(run))
        } else {
            parse_qualifier(run, !remaining_text.is_empty())
        };
        tokens.push(Token { after_hyphen, value });
        after_hyphen = true;
        if remaining_text.is_empty() {
            return;
        }
    }
}

fn parse_qualifier(text: &str, before_digit: bool) -> Value<'_> {
    const QUALIFIERS: [(&str, u8); 10] = [
        ("alpha", 0),
        ("beta", 1),
        ("milestone", 2),
        ("rc", 3),
        ("cr", 3),
        ("snapshot", 4),
        ("final", RELEASE_RANK),
        ("ga", RELEASE_RANK),
        ("release", RELEASE_RANK),
        ("sp", 6),
    ];

    const ABBREVIATIONS: [(&str, u8); 3] = [("a", 0), ("b", 1), ("m", 2)];

    let abbreviations = ABBREVIATIONS.iter().filter(|_| before_digit);
    let entry = QUALIFIERS.iter().chain(abbreviations).find(|(entry, _)| entry.eq_ignore_ascii_case(text));
    entry.map_or(Value::Word(CaseInsensitive(text)), |(_, rank)| Value::Qualifier(*rank))
}

/// Removes null values (zero or a release qualifier) from the end and from before each remaining hyphen.
fn trim_null_values(tokens: &mut Vec<Token<'_>>) {
    let mut i = tokens.len() - 1;
    while i > 0 {
        if tokens[i].compare_to_null().is_eq() {
            tokens.remove(i);
        } else {
            while i > 0 && !tokens[i].after_hyphen {
                i -= 1;
            }
        }
        i = i.saturating_sub(1);
    }
}

pub(crate) fn compare(a: &[Token<'_>], b: &[Token<'_>]) -> Ordering {
    for i in 0..a.len().max(b.len()) {
        let order = match (a.get(i), b.get(i)) {
            (Some(a), Some(b)) => a.compare(b),
            (Some(a), None) => a.compare_to_null(),
            (None, Some(b)) => b.compare_to_null().reverse(),
            (None, None) => Ordering::Equal,
        };
        if order.is_ne() {
            return order;
        }
    }

    Ordering::Equal
}

impl Token<'_> {
    /// Orders by kind (`.word` < `-word` < `-number` < `.number`), then by value.
    fn compare(&self, other: &Self) -> Ordering {
        let class = |token: &Self| match (token.value, token.after_hyphen) {
            (Value::Number(_), false) => 3,
            (Value::Number(_), true) => 2,
            (_, true) => 1,
            (_, false) => 0,
        };
        class(self).cmp(&class(other)).then_with(|| self.value.cmp(&other.value))
    }

    fn compare_to_null(&self) -> Ordering {
        match self.value {
            Value::Number(number) => number.cmp(&Number::ZERO),
            word => word.cmp(&Value::Qualifier(RELEASE_RANK)),
        }
    }
}
