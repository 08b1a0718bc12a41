//! Numbers of JSON, with all their digits.

use values::number::canonical;

use crate::pack;

/// So many digits every double keeps; those it keeps of some numbers alone.
const SURE: usize = 15;
const MOST: usize = 17;

/// Adds a number as it stands in JSON. One that has more digits than a double keeps, or is too great for
/// it, becomes text: nothing is rounded.
pub(crate) fn pack(written: &str, to: &mut Vec<u8>) {
    if let Ok(number) = written.parse::<i64>() {
        return pack::signed(number, to);
    }
    if let Ok(number) = written.parse::<u64>() {
        return pack::unsigned(number, to);
    }
    match written.parse::<f64>() {
        Ok(number) if keeps(written, number) => pack::float(number, to),
        _ => pack::text(written, to),
    }
}

fn keeps(written: &str, number: f64) -> bool {
    let mantissa = written.split(['e', 'E']).next().unwrap_or_default();
    let digits = mantissa.trim_start_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit).count();
    match digits {
        0 => true,
        // Near zero doubles have fewer.
        1..=SURE => number.is_normal(),
        16..=MOST => {
            number.is_normal() && canonical(&format!("{number:.*e}", digits - 1)) == canonical(written)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unpack::{Item, Unpack};

    #[test]
    fn a_number_stays_the_same_or_becomes_text() {
        for (written, item) in [
            ("7", Item::Signed(7)),
            ("-9223372036854775808", Item::Signed(i64::MIN)),
            ("18446744073709551615", Item::Unsigned(u64::MAX)),
            ("1.50", Item::Float(1.5)),
            ("-0.0", Item::Float(-0.0)),
            ("1e30", Item::Float(1e30)),
            ("0.30000000000000004", Item::Float(0.300_000_000_000_000_04)),
            // As C writes a double with all the digits it has.
            ("0.10000000000000001", Item::Float(0.1)),
            ("123456789012345.67", Item::Float(123_456_789_012_345.67)),
            ("18446744073709551616", Item::Text(b"18446744073709551616")),
            ("0.1234567890123456789", Item::Text(b"0.1234567890123456789")),
            ("9007199254740993.5", Item::Text(b"9007199254740993.5")),
            ("1e400", Item::Text(b"1e400")),
            ("1e-400", Item::Text(b"1e-400")),
        ] {
            let mut to = Vec::new();
            pack(written, &mut to);
            assert_eq!(Unpack::new(&to).next(), Ok(item), "{written}");
        }
    }
}
