//! Encodes JSON numbers as `MessagePack` without losing precision.

use values::number::canonical;

use crate::fluent::pack;

/// An `f64` preserves any number with 15 significant digits, and some numbers with up to 17.
const F64_EXACT_DIGITS: usize = 15;
const F64_MAX_DIGITS: usize = 17;

/// Encodes a JSON number literal. A number that is too precise or too large for an `f64` is encoded as a
/// string, so nothing is rounded.
pub(crate) fn pack(literal: &str, out: &mut Vec<u8>) {
    if let Ok(number) = literal.parse::<i64>() {
        return pack::signed(number, out);
    }
    if let Ok(number) = literal.parse::<u64>() {
        return pack::unsigned(number, out);
    }
    match literal.parse::<f64>() {
        Ok(number) if is_lossless(literal, number) => pack::float(number, out),
        _ => pack::string(literal, out),
    }
}

fn is_lossless(literal: &str, number: f64) -> bool {
    let mantissa = literal.split(['e', 'E']).next().unwrap_or_default();
    let significant_digits =
        mantissa.trim_start_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit).count();

    match significant_digits {
        0 => true,
        // Subnormal numbers have less precision.
        1..=F64_EXACT_DIGITS => number.is_normal(),
        16..=F64_MAX_DIGITS => {
            number.is_normal()
                && canonical(&format!("{number:.*e}", significant_digits - 1)) == canonical(literal)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fluent::unpack::{Decoder, Item};

    #[test]
    fn encodes_a_number_exactly_or_as_a_string() {
        for (literal, item) in [
            ("7", Item::Signed(7)),
            ("-9223372036854775808", Item::Signed(i64::MIN)),
            ("18446744073709551615", Item::Unsigned(u64::MAX)),
            ("1.50", Item::Float64(1.5)),
            ("-0.0", Item::Float64(-0.0)),
            ("1e30", Item::Float64(1e30)),
            ("0.30000000000000004", Item::Float64(0.300_000_000_000_000_04)),
            // C prints doubles with 17 significant digits.
            ("0.10000000000000001", Item::Float64(0.1)),
            ("123456789012345.67", Item::Float64(123_456_789_012_345.67)),
            ("18446744073709551616", Item::Text(b"18446744073709551616")),
            ("0.1234567890123456789", Item::Text(b"0.1234567890123456789")),
            ("9007199254740993.5", Item::Text(b"9007199254740993.5")),
            ("1e400", Item::Text(b"1e400")),
            ("1e-400", Item::Text(b"1e-400")),
        ] {
            let mut out = Vec::new();
            pack(literal, &mut out);
            assert_eq!(Decoder::new(&out).read_item(), Ok(item), "{literal}");
        }
    }
}
