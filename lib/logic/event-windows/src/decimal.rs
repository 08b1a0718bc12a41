//! Fixed-point decimals whose sums are exact and independent of order.

use std::fmt;
use std::str::FromStr;

use values::number::Literal;

/// The maximum number of digits on each side of the decimal point.
const MAX_DIGITS: u8 = 24;
const FRACTION_SCALE: i128 = 10_i128.pow(24);

/// A decimal, or a sum of decimals, exact to 24 digits before and after the point.
///
/// The integer and fractional parts are summed separately, so a sum of fewer than 10^14 numbers cannot
/// overflow and does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Decimal {
    integer: i128,
    /// The fractional part in units of 10^-24. In a sum it may exceed one, or differ in sign from `integer`.
    fraction: i128,
}

/// An error from parsing a [`Decimal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseDecimalError {
    /// The text is not a number.
    #[error("not a number")]
    NotANumber,
    /// The number has too many digits to be summed exactly.
    #[error("more than 24 digits before or after the point")]
    TooManyDigits,
}

impl Decimal {
    /// Adds two decimals, saturating on overflow.
    #[must_use]
    #[inline]
    pub fn saturating_add(self, other: Self) -> Self {
        Self {
            integer: self.integer.saturating_add(other.integer),
            fraction: self.fraction.saturating_add(other.fraction),
        }
    }

    /// Divides this sum by `count` and rounds to 12 decimal places, halves away from zero. Returns `None` if
    /// `count` is 0.
    pub fn mean(self, count: u64) -> Option<Self> {
        let sum = self.normalized();
        let count = i128::from(count);
        let integer = sum.integer.checked_div(count)?;
        let fraction = (sum.integer % count).checked_mul(FRACTION_SCALE)?.checked_add(sum.fraction)? / count;
        let rounding_step = FRACTION_SCALE / 10_i128.pow(12);
        let fraction = (fraction + fraction.signum() * rounding_step / 2) / rounding_step * rounding_step;
        Some(Self { integer, fraction }.normalized())
    }

    /// Multiplies by `factor` and truncates the product to an integer. Returns `None` on overflow.
    pub fn mul_truncated(self, factor: i128) -> Option<i128> {
        let Self { integer, fraction } = self.normalized();
        integer.checked_mul(factor)?.checked_add(fraction.checked_mul(factor)? / FRACTION_SCALE)
    }

    /// Converts to an `f64`, which may lose precision.
    #[expect(clippy::cast_precision_loss, reason = "the result is an approximation")]
    pub fn to_f64(self) -> f64 {
        self.integer as f64 + self.fraction as f64 / FRACTION_SCALE as f64
    }

    /// Returns the same number with a fraction that is below one and has the sign of the integer part.
    #[must_use]
    pub(crate) fn normalized(self) -> Self {
        let mut integer = self.integer.saturating_add(self.fraction / FRACTION_SCALE);
        let mut fraction = self.fraction % FRACTION_SCALE;
        if integer > 0 && fraction < 0 {
            integer -= 1;
            fraction += FRACTION_SCALE;
        } else if integer < 0 && fraction > 0 {
            integer += 1;
            fraction -= FRACTION_SCALE;
        }
        Self { integer, fraction }
    }

    pub(crate) fn to_parts(self) -> [i128; 2] {
        [self.integer, self.fraction]
    }

    pub(crate) fn from_parts([integer, fraction]: [i128; 2]) -> Self {
        Self { integer, fraction }
    }

    /// Parses a number that has many digits or an exponent.
    fn parse_long(text: &str) -> Result<Self, ParseDecimalError> {
        let is_json = |literal: &Literal| !literal.has_bare_point && !text.starts_with('+');
        let literal = Literal::parse_saturating(text).filter(is_json).ok_or(ParseDecimalError::NotANumber)?;
        let powers = literal.significant_powers().unwrap_or_default();
        let max_digits = i64::from(MAX_DIGITS);
        if powers.start < -max_digits || powers.end > max_digits {
            return Err(ParseDecimalError::TooManyDigits);
        }
        Ok(Self { integer: literal.to_integer(0..powers.end), fraction: literal.to_integer(-max_digits..0) })
    }
}

/// Parses a JSON number.
impl FromStr for Decimal {
    type Err = ParseDecimalError;

    #[expect(clippy::inline_always, reason = "the result is too large to return in registers")]
    #[inline(always)]
    fn from_str(text: &str) -> Result<Self, ParseDecimalError> {
        let (is_negative, unsigned_text) = match text.strip_prefix('-') {
            Some(unsigned_text) => (true, unsigned_text),
            None => (false, text),
        };
        if let Some(short_decimal) = parse_short(unsigned_text.as_bytes()) {
            return Ok(if is_negative {
                Self { integer: -short_decimal.integer, fraction: -short_decimal.fraction }
            } else {
                short_decimal
            });
        }

        Self::parse_long(text)
    }
}

/// Parses the common case quickly: at most 18 digits on each side of the point, and no exponent.
#[inline(always)]
fn parse_short(digits: &[u8]) -> Option<Decimal> {
    // Element `n` converts `n` digits after the point to units of 10^-24.
    const FRACTION_SCALES: [i128; 19] = {
        let mut scales = [FRACTION_SCALE; 19];
        let mut i = 1;
        while i < 19 {
            scales[i] = scales[i - 1] / 10;
            i += 1;
        }
        scales
    };

    if let Some((integer, fraction)) = parse_word(digits) {
        return Some(Decimal {
            integer: integer.into(),
            fraction: i128::from(fraction) * FRACTION_SCALES[8],
        });
    }

    let parse_digits = |start: usize| {
        let mut value = 0_u64;
        let mut position = start;
        while let Some(byte) = digits.get(position)
            && byte.is_ascii_digit()
        {
            value = value.wrapping_mul(10).wrapping_add(u64::from(byte - b'0'));
            position += 1;
        }
        // More than 18 digits may have overflowed `value`.
        if position > start && position - start <= 18 { Some((value, position)) } else { None }
    };

    let (integer, position) = parse_digits(0)?;
    let integer = i128::from(integer);
    if position == digits.len() {
        return Some(Decimal { integer, fraction: 0 });
    }
    if digits[position] != b'.' {
        return None;
    }

    let (fraction, end) = parse_digits(position + 1)?;
    if end != digits.len() {
        return None;
    }
    Some(Decimal { integer, fraction: i128::from(fraction) * FRACTION_SCALES[end - position - 1] })
}

/// Parses four to eight bytes, as most amounts have, without a branch on the number of digits. Returns the integer and
/// eight digits of the fraction.
#[inline]
fn parse_word(text: &[u8]) -> Option<(u64, u64)> {
    const ONES: u64 = 0x0101_0101_0101_0101;

    let bits = 8 * u32::try_from(text.len()).ok().filter(|length| *length <= 8)?;
    // Load the text into one word, first byte lowest, from two halves that may overlap. The XOR with `0` in ASCII
    // turns each digit into its value.
    let half = |bytes: &[u8; 4]| u64::from(u32::from_le_bytes(*bytes) ^ 0x3030_3030);
    let word = half(text.first_chunk()?) | half(text.last_chunk()?) << (bits - 32);
    // Sets the high bit of each byte above 9.
    let non_digits = |word: u64| (word | word.wrapping_add(0x76 * ONES)) & (0x80 * ONES);
    // The bit offset of the first byte that is not a digit, or else of the end of the text.
    let point = (non_digits(word).trailing_zeros() & !7).min(bits);
    let fraction = word.unbounded_shr(point + 8);
    let has_point = word.unbounded_shr(point) & 0xff == u64::from(b'.' ^ b'0') && point + 8 < bits;

    // Each step joins neighbours: digits to pairs, these to groups of four, and those to the number.
    let number = |digits: u64| {
        let pairs = (digits * 10 + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
        let groups = (pairs * 100 + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
        (groups * 10_000 + (groups >> 32)) & 0xffff_ffff
    };
    if point > 0 && (has_point || point == bits) && non_digits(fraction) == 0 {
        Some((number(word << (64 - point)), number(fraction)))
    } else {
        None
    }
}

/// Formats as a JSON number without trailing zeros.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { integer, fraction } = self.normalized();
        let sign = if integer < 0 || fraction < 0 { "-" } else { "" };
        write!(f, "{sign}{}", integer.unsigned_abs())?;
        if fraction == 0 {
            return Ok(());
        }
        let digits = format!("{:01$}", fraction.unsigned_abs(), usize::from(MAX_DIGITS));
        write!(f, ".{}", digits.trim_end_matches('0'))
    }
}

/// Orders by numeric value.
impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.normalized().to_parts().cmp(&other.normalized().to_parts())
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn round_trip(text: &str) -> String {
        text.parse::<Decimal>().unwrap().to_string()
    }

    proptest! {
        #[test]
        fn short_numbers_parse_like_long_ones(text in "-?[1-9][0-9]{0,7}[./:eé]?[0-9]{0,5}|[1-9][0-9.]{2,8}") {
            prop_assert_eq!(text.parse::<Decimal>().ok(), Decimal::parse_long(&text).ok());
        }
    }

    #[test]
    fn parsing_keeps_every_digit() {
        for (text, expected) in [
            ("0", "0"),
            ("-0", "0"),
            ("-0.50", "-0.5"),
            ("12.50", "12.5"),
            ("1e3", "1000"),
            ("1.5E-3", "0.0015"),
            ("-12.5e+1", "-125"),
            ("0e999999999999999999999", "0"),
            ("0.000e5", "0"),
            ("0.30000000000000004", "0.30000000000000004"),
            (
                "123456789012345678901234.123456789012345678901234",
                "123456789012345678901234.123456789012345678901234",
            ),
            ("100000000000000000000000000000e-10", "10000000000000000000"),
            ("0.00000000000000000000000000001e20", "0.000000001"),
        ] {
            assert_eq!(round_trip(text), expected, "{text}");
        }
    }

    #[test]
    fn rejects_too_many_digits_and_malformed_numbers() {
        for text in [
            "1e24",
            "1e-25",
            "1e999999999999999999999",
            "1e-999999999999999999999",
            "1234567890123456789012345",
        ] {
            assert_eq!(text.parse::<Decimal>(), Err(ParseDecimalError::TooManyDigits), "{text}");
        }

        for text in ["", "-", ".", "1.", ".5", "1e", "1e+", "--1", "NaN", "1.5.1", "+1", " 1", "1e5e5"] {
            assert_eq!(text.parse::<Decimal>(), Err(ParseDecimalError::NotANumber), "{text}");
        }
    }

    #[test]
    fn rounds_the_mean_to_twelve_places() {
        let mean = |text: &str, count| text.parse::<Decimal>().unwrap().mean(count).unwrap().to_string();
        assert_eq!(mean("10", 4), "2.5");
        assert_eq!(mean("1", 3), "0.333333333333");
        assert_eq!(mean("2", 3), "0.666666666667");
        assert_eq!(mean("-2", 3), "-0.666666666667");
        assert_eq!(mean("0.9999999999999", 1), "1");
        assert_eq!(Decimal::default().mean(0), None);
    }

    proptest! {
        #[test]
        fn sums_are_exact_in_any_order(cents in prop::collection::vec(any::<i64>(), 0..50)) {
            let decimal = |cents: &i64| {
                let sign = if *cents < 0 { "-" } else { "" };
                let cents = cents.unsigned_abs();
                format!("{sign}{}.{:02}", cents / 100, cents % 100).parse::<Decimal>().unwrap()
            };
            let forward_sum = cents.iter().map(decimal).fold(Decimal::default(), Decimal::saturating_add);
            let backward_sum = cents.iter().rev().map(decimal).fold(Decimal::default(), Decimal::saturating_add);
            let total: i128 = cents.iter().map(|cents| i128::from(*cents)).sum();
            prop_assert_eq!(forward_sum.normalized(), backward_sum.normalized());
            prop_assert_eq!(forward_sum.to_string(), format!("{total}e-2").parse::<Decimal>().unwrap().to_string());
        }

        #[test]
        fn orders_by_numeric_value(left in -1000_i32..1000, right in -1000_i32..1000) {
            let decimal = |tenths: i32| format!("{tenths}e-1").parse::<Decimal>().unwrap();
            prop_assert_eq!(decimal(left).cmp(&decimal(right)), left.cmp(&right));
        }
    }
}
