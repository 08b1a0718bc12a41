//! Converts JSON numbers to BSON numeric types without losing digits.

use mongodb::bson::{Decimal128, RawBsonRef};
use values::number::Literal;

/// The exponents of a decimal128.
const DECIMAL_EXPONENTS: std::ops::RangeInclusive<i64> = -6176..=6111;

/// A number in one of BSON's numeric types.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// A 64-bit integer.
    Int(i64),
    /// A double whose shortest representation has the digits of the original text.
    Double(f64),
    /// A decimal128, which holds up to 34 digits.
    Decimal(Decimal128),
}

impl From<Number> for RawBsonRef<'_> {
    fn from(number: Number) -> Self {
        match number {
            Number::Int(value) => Self::Int64(value),
            Number::Double(value) => Self::Double(value),
            Number::Decimal(value) => Self::Decimal128(value),
        }
    }
}

/// A normalized decimal: its digits without leading or trailing zeros, and the power of ten of the last
/// digit.
#[derive(Debug, PartialEq, Eq)]
struct Digits {
    is_negative: bool,
    significant_text: String,
    exponent: i64,
}

impl Digits {
    fn parse(text: &str) -> Option<Self> {
        if text.starts_with('+') {
            return None;
        }
        let literal = Literal::parse(text)?;
        let powers = literal.significant_powers().unwrap_or_default();
        let is_negative = literal.is_negative && !powers.is_empty();
        Some(Self { is_negative, exponent: powers.start, significant_text: literal.digits(powers) })
    }

    /// Converts the number to a decimal128. Of its equal forms, this is the one that is stored: a positive
    /// exponent is moved into the coefficient, as far as 34 digits allow.
    fn to_decimal128(&self) -> Option<Decimal128> {
        let spare_digits = 34_usize.checked_sub(self.significant_text.len())?;
        let zero_count = usize::try_from(self.exponent).unwrap_or_default().min(spare_digits);
        let exponent = self.exponent - i64::try_from(zero_count).ok()?;
        let sign = if self.is_negative { "-" } else { "" };
        let zeros = "0".repeat(zero_count);
        let coefficient = if self.significant_text.is_empty() { "0" } else { &self.significant_text };
        if !DECIMAL_EXPONENTS.contains(&exponent) {
            return None;
        }
        format!("{sign}{coefficient}{zeros}E{exponent}").parse().ok()
    }
}

impl Number {
    /// Parses a JSON number into the simplest type that keeps its digits. Returns `None` if it has more than
    /// 34 digits or is out of range.
    pub fn parse(text: &str) -> Option<Self> {
        if let Ok(integer) = text.parse() {
            return Some(Self::Int(integer));
        }

        let digits = Digits::parse(text)?;
        if let Some(integer) = digits.to_integer() {
            return Some(Self::Int(integer));
        }

        let double: f64 = text.parse().ok()?;
        if double.is_finite() && Digits::parse(&format!("{double:e}"))? == digits {
            return Some(Self::Double(double));
        }
        digits.to_decimal128().map(Self::Decimal)
    }
}

impl Digits {
    /// Returns the number as an integer if it is one. As keys, `1.0` and `1e3` must equal `1` and `1000`.
    fn to_integer(&self) -> Option<i64> {
        let exponent = u32::try_from(self.exponent).ok()?;
        let digits: i64 =
            if self.significant_text.is_empty() { 0 } else { self.significant_text.parse().ok()? };
        let magnitude = digits.checked_mul(10_i64.checked_pow(exponent)?)?;
        Some(if self.is_negative { -magnitude } else { magnitude })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_into_the_simplest_type_that_keeps_the_digits() {
        for (text, expected) in [
            ("7", Number::Int(7)),
            ("-9223372036854775808", Number::Int(i64::MIN)),
            ("1.0", Number::Int(1)),
            ("1e3", Number::Int(1000)),
            ("-0.0", Number::Int(0)),
            ("12.50", Number::Double(12.5)),
            ("0.30000000000000004", Number::Double(0.1 + 0.2)),
            ("1e-7", Number::Double(1e-7)),
        ] {
            assert_eq!(Number::parse(text), Some(expected), "{text}");
        }

        for text in ["0.12345678901234567890", "9223372036854775808", "1e400", "123456789012345678.25"] {
            assert!(matches!(Number::parse(text), Some(Number::Decimal(_))), "{text}");
        }
        for text in ["0.12345678901234567890123456789012345", "1e7000", "1e99999999999999999999", "x", ""] {
            assert_eq!(Number::parse(text), None, "{text}");
        }
    }

    // The vectors of the BSON specification, decimal128-1.json: "Regular - 0.001234" and others.
    #[test]
    fn decimals_match_the_specification_vectors() {
        let bits = |text| u128::from_le_bytes(Digits::parse(text).unwrap().to_decimal128().unwrap().bytes());
        assert_eq!(bits("0.001234"), 0x3034_0000_0000_0000_0000_0000_0000_04d2);
        assert_eq!(bits("-1"), 0xb040_0000_0000_0000_0000_0000_0000_0001);
        assert_eq!(bits("0.1234567890123456789012345678901234"), 0x2ffc_3cde_6fff_9732_de82_5cd0_7e96_aff2);
        assert_eq!(bits("0"), 0x3040_0000_0000_0000_0000_0000_0000_0000);
    }

    proptest! {
        #[test]
        fn decimals_round_trip(coefficient in any::<i64>(), exponent in -40_i64..40) {
            let number_text = format!("{coefficient}e{exponent}");
            let decimal = Digits::parse(&number_text).unwrap().to_decimal128().unwrap();
            prop_assert_eq!(Digits::parse(&decimal.to_string()), Digits::parse(&number_text));
        }

        #[test]
        fn parsing_never_panics(text: String) {
            Number::parse(&text);
        }
    }
}
