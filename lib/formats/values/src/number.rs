//! Exact, arbitrary-precision decimal numbers.

mod literal;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

pub use literal::Literal;

/// An exact decimal number. Comparison is numeric, so `1.0` equals `1`.
#[derive(Clone, Debug)]
pub struct Decimal {
    is_negative: bool,
    /// The digits before the decimal point, without leading zeros. Empty for zero.
    integer: String,
    /// The digits after the decimal point, including trailing zeros.
    fraction: String,
}

/// Returns the canonical spelling of a number, for use as a key: `7`, `7.0` and `70e-1` all give `7`. Text
/// that is not a number is returned unchanged.
#[inline]
pub fn canonical(text: &str) -> Cow<'_, str> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.starts_with('0') || text == "0";
    if is_plain {
        return Cow::Borrowed(text);
    }
    Decimal::parse(text).map_or(Cow::Borrowed(text), |number| Cow::Owned(number.canonical_string()))
}

/// Parses an integer in any decimal notation, such as `7`, `7.0` or `7e0`.
pub fn parse_integer(text: &str) -> Option<i128> {
    text.parse().ok().or_else(|| canonical(text).parse().ok())
}

/// Returns whether a number survives conversion to `f64`, or to `f32` if `is_f32` is set: formatting the
/// float with as many digits must give the same number.
#[inline]
pub fn fits_float(text: &str, is_f32: bool) -> bool {
    // Up to 6 (`f32`) or 15 (`f64`) digits always round-trip.
    text.len() <= if is_f32 { 6 } else { 15 } && !text.contains(['e', 'E']) || round_trips(text, is_f32)
}

fn round_trips(text: &str, is_f32: bool) -> bool {
    let float = if is_f32 { text.parse::<f32>().map(f64::from) } else { text.parse() };
    let (Ok(float), Some(exact_decimal)) = (float, Decimal::parse(text)) else { return false };
    let digits = format!("{}{}", exact_decimal.integer, exact_decimal.significant_fraction());
    let precision = digits.trim_start_matches('0').len().saturating_sub(1);
    let is_same =
        |formatted: &str| Decimal::parse(formatted).is_some_and(|formatted| formatted == exact_decimal);

    is_same(&format!("{float:.precision$e}"))
        || if is_f32 {
            text.parse::<f32>().is_ok_and(|float| is_same(&float.to_string()))
        } else {
            is_same(&float.to_string())
        }
}

/// The maximum number of digits on each side of the decimal point. Rejects input such as `1e999999999`.
const MAX_DIGITS: u16 = 400;

impl Decimal {
    /// Parses a number such as `-12.50`, with an optional exponent as in JSON. Returns `None` if it is
    /// invalid or has more than 400 digits on either side of the point.
    pub fn parse(text: &str) -> Option<Self> {
        let literal = Literal::parse(text).filter(|literal| !literal.has_bare_point)?;
        let powers = literal.significant_powers();
        let integer_digits = powers.as_ref().map_or(0, |powers| powers.end);
        let scale = literal.scale();
        if literal.integer.len().max(literal.fraction.len()) > usize::from(MAX_DIGITS)
            || literal.exponent.abs().max(integer_digits).max(scale) > i64::from(MAX_DIGITS)
        {
            return None;
        }

        Some(Self {
            is_negative: literal.is_negative && powers.is_some(),
            integer: literal.digits(0..integer_digits),
            fraction: literal.digits(-scale..0),
        })
    }

    /// Returns the number of digits before the decimal point, without leading zeros.
    pub fn integer_digits(&self) -> usize {
        self.integer.len()
    }

    /// Returns whether the fractional part is zero.
    pub fn is_integer(&self) -> bool {
        self.significant_fraction().is_empty()
    }

    /// Returns the number with exactly `digits` fractional digits, or `None` if that would drop a non-zero
    /// digit.
    #[must_use]
    pub fn with_scale(&self, digits: usize) -> Option<Self> {
        let fraction = self.significant_fraction();
        if fraction.len() > digits {
            return None;
        }
        Some(Self { fraction: format!("{fraction:0<digits$}"), ..self.clone() })
    }

    /// Formats the number without trailing fractional zeros.
    fn canonical_string(&self) -> String {
        Self { fraction: self.significant_fraction().to_owned(), ..self.clone() }.to_string()
    }

    fn significant_fraction(&self) -> &str {
        self.fraction.trim_end_matches('0')
    }

    fn cmp_magnitude(&self, other: &Self) -> Ordering {
        (self.integer.len(), &self.integer, self.significant_fraction()).cmp(&(
            other.integer.len(),
            &other.integer,
            other.significant_fraction(),
        ))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative { "-" } else { "" };
        let integer = if self.integer.is_empty() { "0" } else { &self.integer };
        let point = if self.fraction.is_empty() { "" } else { "." };
        write!(f, "{sign}{integer}{point}{}", self.fraction)
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.is_negative, other.is_negative) {
            (false, true) => Ordering::Greater,
            (true, false) => Ordering::Less,
            (false, false) => self.cmp_magnitude(other),
            (true, true) => other.cmp_magnitude(self),
        }
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Decimal {}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Decimal {
        Decimal::parse(text).unwrap_or_else(|| panic!("{text}"))
    }

    #[test]
    fn compares_numbers_of_any_length_exactly() {
        let ascending =
            ["-10.5", "-10.05", "-1e-3", "0", "0.001", "0.01", "9", "9.5", "10", "12345678901234567890.1"];
        for (n, low) in ascending.iter().enumerate() {
            for high in &ascending[n + 1..] {
                assert!(number(low) < number(high), "{low} < {high}");
            }
        }
        for (left, right) in [("1", "1.00"), ("-0.0", "0"), ("1.5e2", "150"), ("15e-1", "1.5"), ("007", "7")]
        {
            assert_eq!(number(left), number(right));
        }
    }

    #[test]
    fn equal_numbers_have_the_same_canonical_form() {
        for (text, expected) in [
            ("7", "7"),
            ("7.0", "7"),
            ("70e-1", "7"),
            ("-0", "0"),
            ("-7.50", "-7.5"),
            ("0", "0"),
            ("1E2", "100"),
        ] {
            assert_eq!(canonical(text), expected, "{text}");
        }

        assert_eq!((canonical("1e999999999"), canonical("x")), ("1e999999999".into(), "x".into()));
        assert_eq!(
            (parse_integer("7.0"), parse_integer("-3"), parse_integer("7.5"), parse_integer("")),
            (Some(7), Some(-3), None, None)
        );
    }

    #[test]
    fn a_number_fits_a_float_only_if_it_round_trips() {
        for exact in
            ["0.1", "1e-7", "-0", "0.30000000000000004", "0.10000000000000001", "9007199254740992", "1e300"]
        {
            assert!(fits_float(exact, false), "{exact}");
        }
        for inexact in ["9007199254740993", "3.14159265358979323846", "0.10000000000000000001", "1e999"] {
            assert!(!fits_float(inexact, false), "{inexact}");
        }

        assert!(fits_float("16777216", true) && fits_float("23.456789", true) && fits_float("1e10", true));
        assert!(
            !fits_float("16777217", true) && !fits_float("0.123456789012", true) && !fits_float("1e40", true)
        );
    }

    #[test]
    fn rejects_invalid_numbers() {
        for invalid_number in
            ["", "-", ".5", "5.", "1e", "1e5.0", "0x1", "NaN", "inf", "1,5", "1 ", "1e999999999", "--1"]
        {
            assert!(Decimal::parse(invalid_number).is_none(), "{invalid_number}");
        }
    }

    #[test]
    fn with_scale_pads_but_never_rounds() {
        assert_eq!(number("12.5").with_scale(2).unwrap().to_string(), "12.50");
        assert_eq!(number("12.500").with_scale(1).unwrap().to_string(), "12.5");
        assert!(number("12.505").with_scale(2).is_none());
        assert_eq!(number("-0.00").to_string(), "0.00");
    }
}
