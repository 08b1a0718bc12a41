//! Debian versions, `[epoch:]upstream[-revision]`, ordered as in deb-version(7).

use std::cmp::Ordering;

use crate::ParseError;
use crate::number::{Number, is_number, split_while};

/// A Debian version. The field order defines the derived ordering.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DebVersion<'a> {
    epoch: Number<'a>,
    upstream: Part<'a>,
    revision: Part<'a>,
}

pub(crate) fn parse(text: &str) -> Result<DebVersion<'_>, ParseError> {
    let (epoch, without_epoch) = text.split_once(':').unwrap_or(("0", text));
    if !is_number(epoch) {
        return Err(ParseError::new(text, "its epoch is not a number"));
    }

    let (upstream, revision) = without_epoch.rsplit_once('-').unwrap_or((without_epoch, ""));
    if upstream.is_empty() {
        return Err(ParseError::new(text, "it is empty"));
    }
    if without_epoch.contains(char::is_whitespace) {
        return Err(ParseError::new(text, "it has a space"));
    }
    Ok(DebVersion { epoch: Number::new(epoch), upstream: Part(upstream), revision: Part(revision) })
}

/// An upstream version or revision: alternating text and numbers. In text, the ascending order is `~`, the
/// end, letters, other characters.
#[derive(Clone, Copy, Debug)]
struct Part<'a>(&'a str);

impl Ord for Part<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let mut a = self.0;
        let mut b = other.0;
        while !a.is_empty() || !b.is_empty() {
            let (a_text, a_rest) = split_while(a, |c| !c.is_ascii_digit());
            let (b_text, b_rest) = split_while(b, |c| !c.is_ascii_digit());
            let (a_digits, b_digits);
            (a_digits, a) = split_while(a_rest, |c| c.is_ascii_digit());
            (b_digits, b) = split_while(b_rest, |c| c.is_ascii_digit());
            let text_order = weights(a_text).cmp(weights(b_text));
            let order = text_order.then_with(|| Number::new(a_digits).cmp(&Number::new(b_digits)));
            if order.is_ne() {
                return order;
            }
        }

        Ordering::Equal
    }
}

/// Maps text to sort weights. The end has weight 1, so that only `~` sorts before it.
fn weights(text: &str) -> impl Iterator<Item = u16> {
    let weight = |byte: u8| match byte {
        b'~' => 0,
        letter if letter.is_ascii_alphabetic() => u16::from(letter),
        other => u16::from(other) + 256,
    };
    text.bytes().map(weight).chain([1])
}

impl PartialOrd for Part<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Part<'_> {}
