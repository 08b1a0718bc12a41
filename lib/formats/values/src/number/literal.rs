//! Splits the text of a decimal number into its parts. Every exact number type starts from these.

use std::ops::Range;

/// The magnitude at which an exponent saturates, so that adding a length cannot overflow.
const MAX_EXPONENT: i64 = i64::MAX / 2;

/// A number as it is written, such as `-12.50e3`. It may start with `+`, and lack the digits on one side of
/// the point.
#[derive(Clone, Copy, Debug)]
pub struct Literal<'a> {
    /// Whether the text starts with `-`.
    pub is_negative: bool,
    /// The digits before the point.
    pub integer: &'a str,
    /// The digits after the point.
    pub fraction: &'a str,
    /// The power of ten that follows `e`, or 0.
    pub exponent: i64,
    /// Whether digits are missing on one side of the point, as in `.5` and `5.`.
    pub has_bare_point: bool,
}

impl<'a> Literal<'a> {
    /// Parses a number. Returns `None` if it is invalid or its exponent overflows.
    pub fn parse(text: &'a str) -> Option<Self> {
        Self::parse_saturating(text).filter(|literal| literal.exponent.abs() < MAX_EXPONENT)
    }

    /// Parses a number, and replaces an exponent that overflows with a huge one of the same sign.
    #[inline]
    pub fn parse_saturating(text: &'a str) -> Option<Self> {
        let (is_negative, integer, rest) = split_signed_digits(text);
        let after_point = rest.strip_prefix('.');
        let (fraction, rest) = after_point.map_or(("", rest), split_digits);
        let exponent = if rest.is_empty() { 0 } else { parse_exponent(rest.strip_prefix(['e', 'E'])?)? };
        let has_bare_point = after_point.is_some() && (integer.is_empty() || fraction.is_empty());
        let has_digits = !integer.is_empty() || !fraction.is_empty();
        if !has_digits {
            return None;
        }
        Some(Self { is_negative, integer, fraction, exponent, has_bare_point })
    }

    /// Returns the number of places after the point as written, or minus the zeros that the exponent appends.
    pub fn scale(&self) -> i64 {
        length(self.fraction) - self.exponent
    }

    /// Returns the powers of ten from the last to the first digit that is not 0: `-1..2` for `12.50`. Returns
    /// `None` for zero.
    #[inline]
    pub fn significant_powers(&self) -> Option<Range<i64>> {
        let end = match self.integer.trim_start_matches('0') {
            "" => length(self.fraction.trim_start_matches('0')) - length(self.fraction),
            integer => length(integer),
        };
        let start = match self.fraction.trim_end_matches('0') {
            "" => length(self.integer) - length(self.integer.trim_end_matches('0')),
            fraction => -length(fraction),
        };
        if start < end { Some(start + self.exponent..end + self.exponent) } else { None }
    }

    /// Returns the digits at these powers of ten, the highest first.
    pub fn digits(&self, powers: Range<i64>) -> String {
        powers.rev().map(|power| char::from(self.digit(power))).collect()
    }

    /// Returns the digits at these powers of ten as an integer with the number's sign. At most 38 digits fit.
    pub fn to_integer(&self, powers: Range<i64>) -> i128 {
        let value = powers.rev().fold(0, |value, power| value * 10 + i128::from(self.digit(power) - b'0'));
        if self.is_negative { -value } else { value }
    }

    #[inline]
    fn digit(&self, power: i64) -> u8 {
        let Ok(index) = usize::try_from(length(self.integer) - 1 + self.exponent - power) else {
            return b'0';
        };
        let integer = self.integer.as_bytes();
        let fraction = self.fraction.as_bytes();
        *integer.get(index).or_else(|| fraction.get(index - integer.len())).unwrap_or(&b'0')
    }
}

fn parse_exponent(text: &str) -> Option<i64> {
    let (is_negative, digits, rest) = split_signed_digits(text);
    let magnitude = digits.parse().unwrap_or(MAX_EXPONENT).min(MAX_EXPONENT);
    (!digits.is_empty() && rest.is_empty()).then_some(if is_negative { -magnitude } else { magnitude })
}

/// Returns whether the text starts with `-`, the digits after its sign, and the rest.
#[inline]
fn split_signed_digits(text: &str) -> (bool, &str, &str) {
    let (digits, rest) = split_digits(text.trim_prefix(['-', '+']));
    (text.starts_with('-'), digits, rest)
}

#[inline]
fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

#[inline]
fn length(digits: &str) -> i64 {
    i64::try_from(digits.len()).unwrap_or(MAX_EXPONENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_significant_digits() {
        for (text, powers, value) in
            [("12.50", -1..2, 125), ("-0.0300", -2..-1, -3), ("01200.0", 2..4, 12), ("1.05e3", 1..4, 105)]
        {
            let literal = Literal::parse(text).unwrap();
            assert_eq!(
                (literal.significant_powers(), literal.to_integer(powers.clone())),
                (Some(powers), value)
            );
        }

        for zero in ["0", "-00.000e7", ".0", "0."] {
            assert_eq!(Literal::parse(zero).unwrap().significant_powers(), None, "{zero}");
        }
    }
}
