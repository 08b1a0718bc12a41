//! Appends typed values to a JSON text.

use std::io::Write;

use num_bigint::BigInt;
use serde::Serialize;
use serde::de::IgnoredAny;
use values::time::civil_from_days;

use crate::{MAX_DECIMAL_DIGITS, NANOS_PER_DAY, NANOS_PER_SECOND};

/// Appends an integer or a boolean.
#[inline]
pub fn plain(value: impl Serialize, out: &mut Vec<u8>) {
    // Writing to a vector cannot fail.
    let _ = serde_json::to_writer(out, &value);
}

/// Appends a floating-point number with the fewest digits that identify it.
pub fn float<F: Serialize + Into<f64> + Copy>(value: F, out: &mut Vec<u8>) {
    match value.into() {
        wide if wide.is_finite() => plain(value, out),
        f64::INFINITY => out.extend_from_slice(b"\"Infinity\""),
        f64::NEG_INFINITY => out.extend_from_slice(b"\"-Infinity\""),
        _ => out.extend_from_slice(b"\"NaN\""),
    }
}

/// Appends the decimal `unscaled` × 10^-`scale`, where `unscaled` is big-endian two's complement. Returns
/// `None` if it exceeds [`MAX_DECIMAL_DIGITS`].
pub fn decimal(unscaled: &[u8], scale: i64, out: &mut Vec<u8>) -> Option<()> {
    let places = usize::try_from(scale.unsigned_abs()).ok().filter(|places| *places <= MAX_DECIMAL_DIGITS)?;
    let start = out.len();
    match unscaled.len() {
        length @ 0..=16 => {
            let mut bytes = [if unscaled.first().is_some_and(|byte| *byte >= 0x80) { 0xff } else { 0 }; 16];
            bytes[16 - length..].copy_from_slice(unscaled);
            plain(i128::from_be_bytes(bytes), out);
        }
        // A byte holds 2.4 digits.
        length if length * 12 / 5 > MAX_DECIMAL_DIGITS => return None,
        _ => out.extend_from_slice(BigInt::from_signed_bytes_be(unscaled).to_string().as_bytes()),
    }

    let digits_start = start + usize::from(out[start] == b'-');
    if scale > 0 {
        let missing_zeros = (places + 1).saturating_sub(out.len() - digits_start);
        out.splice(digits_start..digits_start, std::iter::repeat_n(b'0', missing_zeros));
        out.insert(out.len() - places, b'.');
    } else if out[digits_start] != b'0' {
        out.resize(out.len() + places, b'0');
    }
    Some(())
}

/// Appends bytes as a Base64 string.
pub fn bytes(value: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + data_encoding::BASE64.encode_len(value.len()), 0);
    data_encoding::BASE64.encode_mut(value, &mut out[start..]);
    out.push(b'"');
}

/// Appends text as a string, or as `{"b64":"…"}` if it is not UTF-8.
#[inline]
pub fn text(value: &[u8], out: &mut Vec<u8>) {
    if let Ok(text) = str::from_utf8(value) {
        return ndjson::quote(text, out);
    }
    out.extend_from_slice(b"{\"b64\":");
    bytes(value, out);
    out.push(b'}');
}

/// Appends a JSON text on one line, or as a string if it is not valid JSON.
pub fn json(value: &[u8], out: &mut Vec<u8>) {
    if str::from_utf8(value).is_ok_and(|json| serde_json::from_str::<IgnoredAny>(json).is_ok()) {
        // Valid JSON has line breaks only between tokens.
        out.extend(value.trim_ascii().iter().filter(|byte| !matches!(byte, b'\n' | b'\r')));
    } else {
        text(value, out);
    }
}

/// Returns the name of a field in quotes, with the colon.
pub fn key(name: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(name.len() + 3);
    ndjson::quote(name, &mut key);
    key.push(b':');
    key
}

/// Appends a UUID in its usual notation.
pub fn uuid(value: &[u8; 16], out: &mut Vec<u8>) {
    let hex = data_encoding::HEXLOWER.encode(value);
    let _ = write!(out, "\"{}-{}-{}-{}-{}\"", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]);
}

/// Appends the date that is `days` after 1970-01-01.
pub fn date(days: i32, out: &mut Vec<u8>) {
    out.push(b'"');
    push_date(days.into(), out);
    out.push(b'"');
}

/// Appends a time of day. Values outside of a day, which `MySQL`'s TIME has, keep their sign and hours.
pub fn time(nanos: i128, out: &mut Vec<u8>) {
    out.extend_from_slice(if nanos < 0 { b"\"-" } else { b"\"" });
    push_time(nanos.abs(), out);
    out.push(b'"');
}

/// Appends the timestamp that is `nanos` after 1970-01-01T00:00, in UTC or without a zone.
pub fn timestamp(nanos: i128, is_utc: bool, out: &mut Vec<u8>) {
    out.push(b'"');
    // The days always fit an `i64`: no format has more than 64 bits, or a unit coarser than seconds.
    push_date(i64::try_from(nanos.div_euclid(NANOS_PER_DAY)).unwrap_or_default(), out);
    out.push(b'T');
    push_time(nanos.rem_euclid(NANOS_PER_DAY), out);
    out.extend_from_slice(if is_utc { b"Z\"" } else { b"\"" });
}

/// Appends the interval of Avro and Parquet, three little-endian counts of months, days and milliseconds, as
/// an ISO 8601 duration.
pub fn interval(value: &[u8; 12], out: &mut Vec<u8>) {
    let count = |index: usize| u32::from_le_bytes(value.as_chunks().0[index]);
    let _ = write!(out, "\"P{}M{}DT{}.{:03}S\"", count(0), count(1), count(2) / 1000, count(2) % 1000);
}

fn push_date(days: i64, out: &mut Vec<u8>) {
    let (year, month, day) = civil_from_days(days);
    if (0..=9999).contains(&year) {
        push_digits::<4>(year, out);
    } else {
        let _ = write!(out, "{year:+05}");
    }
    for part in [month, day] {
        out.push(b'-');
        push_digits::<2>(part, out);
    }
}

/// Appends `HH:MM:SS` with zero, three, six or nine fractional digits as needed.
fn push_time(nanos: i128, out: &mut Vec<u8>) {
    let seconds = i64::try_from(nanos / NANOS_PER_SECOND).unwrap_or_default();
    match seconds / 3600 {
        hours @ 0..100 => push_digits::<2>(hours, out),
        hours => plain(hours, out),
    }
    for part in [seconds / 60 % 60, seconds % 60] {
        out.push(b':');
        push_digits::<2>(part, out);
    }

    let fraction = i64::try_from(nanos % NANOS_PER_SECOND).unwrap_or_default();
    if fraction != 0 {
        out.push(b'.');
        push_digits::<9>(fraction, out);
        while out.ends_with(b"000") {
            out.truncate(out.len() - 3);
        }
    }
}

fn push_digits<const WIDTH: usize>(mut value: i64, out: &mut Vec<u8>) {
    let mut digits = [0; WIDTH];
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (value % 10).to_le_bytes()[0];
        value /= 10;
    }
    out.extend_from_slice(&digits);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written<T>(write: impl FnOnce(&mut Vec<u8>) -> T) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn decimals_keep_their_scale_and_sign() {
        for (unscaled, scale, expected) in
            [(1250_i64, 2, "12.50"), (-5, 3, "-0.005"), (0, 2, "0.00"), (7, -2, "700"), (0, -2, "0")]
        {
            assert_eq!(written(|out| decimal(&unscaled.to_be_bytes(), scale, out)), expected);
        }

        let two_to_the_128 = [[1].as_slice(), &[0; 16]].concat();
        assert_eq!(
            written(|out| decimal(&two_to_the_128, 1, out)),
            "34028236692093846346337460743176821145.6"
        );
        assert_eq!(decimal(&[1], i64::MAX, &mut Vec::new()), None);
    }

    #[test]
    fn times_have_as_many_digits_as_they_need() {
        assert_eq!(written(|out| timestamp(-1, true, out)), "\"1969-12-31T23:59:59.999999999Z\"");
        assert_eq!(written(|out| timestamp(1_500_000_000, false, out)), "\"1970-01-01T00:00:01.500\"");
        assert_eq!(written(|out| time(-838 * 3600 * NANOS_PER_SECOND, out)), "\"-838:00:00\"");
        assert_eq!(written(|out| date(-719_162, out)), "\"0001-01-01\"");
    }

    #[test]
    fn values_that_json_lacks_are_text() {
        assert_eq!(written(|out| float(f32::NEG_INFINITY, out)), "\"-Infinity\"");
        assert_eq!(written(|out| float(1.1_f32, out)), "1.1");
        assert_eq!(written(|out| text(b"\xff", out)), r#"{"b64":"/w=="}"#);
        assert_eq!(written(|out| json(b"{\"a\":\n1.50}\n", out)), r#"{"a":1.50}"#);
        assert_eq!(written(|out| json(b"{oops", out)), r#""{oops""#);
    }
}
