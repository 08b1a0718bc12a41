//! Converts between JSON numbers and Parquet's unscaled decimals.

use values::number::Literal;

/// Counts the digits before and after the point of a JSON number without an exponent, ignoring leading and
/// trailing zeros.
pub(crate) fn count_digits(text: &str) -> (usize, usize) {
    let text = text.trim_prefix('-');
    let (integer, fraction) = text.split_once('.').unwrap_or((text, ""));
    (integer.trim_start_matches('0').len(), fraction.trim_end_matches('0').len())
}

/// Parses a JSON number and returns it multiplied by 10^`scale`. Returns `None` if it has more than `scale`
/// decimal places or needs more than `precision` digits.
#[inline]
pub(crate) fn parse_unscaled(text: &str, precision: u8, scale: u8) -> Option<i128> {
    parse_short(text.as_bytes(), precision, scale).or_else(|| parse_any(text, precision, scale))
}

fn parse_any(text: &str, precision: u8, scale: u8) -> Option<i128> {
    let literal = Literal::parse(text)?;
    let Some(powers) = literal.significant_powers() else { return Some(0) };
    let lowest_power = -i64::from(scale);
    if powers.start >= lowest_power && powers.end <= lowest_power + i64::from(precision) {
        Some(literal.to_integer(lowest_power..powers.end))
    } else {
        None
    }
}

/// Parses the common case quickly: up to 17 digits and no exponent.
#[inline]
fn parse_short(text: &[u8], precision: u8, scale: u8) -> Option<i128> {
    const POWERS_OF_TEN: [i64; 18] = {
        let mut powers = [1; 18];
        let mut i = 1;
        while i < 18 {
            powers[i] = powers[i - 1] * 10;
            i += 1;
        }
        powers
    };

    let (is_negative, digits) = match text.split_first() {
        Some((b'-', rest)) => (true, rest),
        _ => (false, text),
    };
    if digits.len() > 17 {
        return None;
    }

    let mut unscaled = 0_i64;
    let mut point = digits.len();
    for (index, byte) in digits.iter().enumerate() {
        match byte {
            b'0'..=b'9' => unscaled = unscaled * 10 + i64::from(byte - b'0'),
            b'.' => point = index + 1,
            _ => return None,
        }
    }

    let padding = usize::from(scale).checked_sub(digits.len() - point)?;
    let unscaled = i128::from(unscaled) * i128::from(*POWERS_OF_TEN.get(padding)?);
    if digits.len() + padding > usize::from(precision) && unscaled >= 10_i128.pow(u32::from(precision)) {
        return None;
    }
    Some(if is_negative { -unscaled } else { unscaled })
}

/// Formats an unscaled decimal as a JSON number.
pub(crate) fn format_unscaled(unscaled: i128, scale: u8) -> String {
    let scale = usize::from(scale);
    let digits = format!("{:0>width$}", unscaled.unsigned_abs(), width = scale + 1);
    let sign = if unscaled < 0 { "-" } else { "" };
    let (integer, fraction) = digits.split_at(digits.len() - scale);
    if fraction.is_empty() { format!("{sign}{integer}") } else { format!("{sign}{integer}.{fraction}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_exactly_or_rejects() {
        for (text, unscaled_value) in [
            ("0", Some(0)),
            ("-0.00", Some(0)),
            ("12.5", Some(1250)),
            ("-12.50", Some(-1250)),
            ("12.500", Some(1250)),
            ("12.505", None),
            ("1e3", Some(100_000)),
            ("125e-1", Some(1250)),
            ("1e-3", None),
            ("1.5E1", Some(1500)),
            ("99999999.99", Some(9_999_999_999)),
            ("100000000", None),
            ("0.000000000000000000", Some(0)),
            ("1e99999999999999999999", None),
            ("0000", Some(0)),
        ] {
            assert_eq!(parse_unscaled(text, 10, 2), unscaled_value, "{text}");
        }

        let max_digits_number = "12345678901234567890123456789012345678";
        assert_eq!(parse_unscaled(max_digits_number, 38, 0), max_digits_number.parse().ok());
        assert_eq!(parse_unscaled(&format!("{max_digits_number}9"), 38, 0), None);
    }

    #[test]
    fn formatting_round_trips() {
        for text in ["0.00", "-0.05", "12.50", "-123456789.01"] {
            assert_eq!(format_unscaled(parse_unscaled(text, 38, 2).unwrap(), 2), text);
        }
        assert_eq!(format_unscaled(-7, 0), "-7");
    }
}
