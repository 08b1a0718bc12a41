//! Parses, encodes and formats event times with nanosecond precision.

use values::time;

use crate::fluent::unpack::{Item, read_big_endian};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// The range of Unix times that RFC 3339 can represent, in seconds.
const RFC3339_SECONDS: std::ops::RangeInclusive<i128> = -62_135_596_800..=253_402_300_799;

/// The time of an event. The default is the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventTime {
    /// Seconds since the Unix epoch.
    pub seconds: i64,
    /// The fraction of the second, in nanoseconds.
    pub nanos: u32,
}

impl EventTime {
    /// Converts nanoseconds since the Unix epoch. If the year would exceed four digits, the sender's
    /// "seconds" are reinterpreted as milliseconds, microseconds or nanoseconds.
    fn from_nanos(nanos: i128) -> Option<Self> {
        let unit_divisors = [1, 1_000, 1_000_000, NANOS_PER_SECOND];
        let nanos = unit_divisors
            .into_iter()
            .map(|unit| nanos.div_euclid(unit))
            .find(|nanos| RFC3339_SECONDS.contains(&nanos.div_euclid(NANOS_PER_SECOND)))?;
        Some(Self {
            seconds: i64::try_from(nanos.div_euclid(NANOS_PER_SECOND)).ok()?,
            nanos: u32::try_from(nanos.rem_euclid(NANOS_PER_SECOND)).ok()?,
        })
    }

    /// Parses decimal seconds since the Unix epoch. Works on the text, because an `f64` would lose digits.
    pub(crate) fn parse_number(text: &str) -> Option<Self> {
        let unsigned_text = text.trim_prefix('-');
        let (integer, fraction) = unsigned_text.split_once('.').unwrap_or((unsigned_text, ""));
        if !(integer.bytes().chain(fraction.bytes())).all(|byte| byte.is_ascii_digit()) || integer.is_empty()
        {
            // The number may have an exponent: expand it to plain decimal and parse that.
            let number = text.parse::<f64>().ok().filter(|number| number.abs() < 1e30)?.to_string();
            return if number == text { None } else { Self::parse_number(&number) };
        }

        let fraction: i128 = format!("{fraction:0<9.9}").parse().ok()?;
        let nanos = integer.parse::<i128>().ok()?.checked_mul(NANOS_PER_SECOND)?.checked_add(fraction)?;
        Self::from_nanos(if text.starts_with('-') { -nanos } else { nanos })
    }

    /// Parses a timestamp in a format that bareplane(7) documents, or a number.
    pub(crate) fn parse_text(text: &str) -> Option<Self> {
        let Some(micros) = time::parse_micros(text) else { return Self::parse_number(text) };
        let fraction_digits = text.split_once(['.', ',']).map_or("", |(_, fraction_digits)| fraction_digits);
        let fraction_digits =
            &fraction_digits[..fraction_digits.bytes().take_while(u8::is_ascii_digit).count()];
        let nanos = format!("{fraction_digits:0<9.9}").parse().ok()?;
        Some(Self { seconds: micros.div_euclid(1_000_000), nanos })
    }

    /// Converts the time element of an event. Returns `None` if it is absent or not recognized.
    pub(crate) fn from_item(item: &Item) -> Option<Self> {
        match *item {
            // Fluentd's client libraries send zero to mean the current time.
            Item::Signed(0) | Item::Unsigned(0) => None,
            Item::Signed(seconds) => Self::from_nanos(i128::from(seconds) * NANOS_PER_SECOND),
            Item::Unsigned(seconds) => Self::from_nanos(i128::from(seconds) * NANOS_PER_SECOND),
            Item::Float64(seconds) => Self::parse_number(&seconds.to_string()),
            Item::Float32(seconds) => Self::parse_number(&seconds.to_string()),
            Item::Text(text) | Item::Bytes(text) => Self::parse_text(std::str::from_utf8(text).ok()?),
            Item::Ext(kind, bytes) => Self::from_ext(kind, bytes).filter(|time| *time != Self::default()),
            _ => None,
        }
    }

    /// Decodes Fluentd's `EventTime` extension (type 0) or the `MessagePack` timestamp extension (type -1).
    pub(crate) fn from_ext(kind: i8, bytes: &[u8]) -> Option<Self> {
        let low_32_bits = |number: u64| u32::try_from(number & u64::from(u32::MAX)).unwrap_or_default();
        let (seconds, nanos) = match (kind, bytes.len()) {
            (0, 8) => (read_big_endian(&bytes[..4]).cast_signed(), low_32_bits(read_big_endian(bytes))),
            (-1, 4) => (read_big_endian(bytes).cast_signed(), 0),
            // The upper 30 bits are the nanoseconds, and the lower 34 the seconds.
            (-1, 8) => {
                let nanos_and_seconds = read_big_endian(bytes);
                ((nanos_and_seconds & ((1 << 34) - 1)).cast_signed(), low_32_bits(nanos_and_seconds >> 34))
            }
            (-1, 12) => {
                (read_big_endian(&bytes[4..]).cast_signed(), low_32_bits(read_big_endian(&bytes[..4])))
            }
            _ => return None,
        };
        // The unit is fixed here, so reject a time that `from_nanos` has read in another one.
        Self::from_nanos(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos))
            .filter(|time| time.seconds == seconds)
    }

    /// Encodes the time as the `EventTime` extension, or as integer seconds if it is outside that type's
    /// range (1970 to 2106).
    pub(crate) fn pack(self, out: &mut Vec<u8>) {
        if let Ok(seconds) = u32::try_from(self.seconds) {
            // The marker `fixext 8`, and the extension type.
            out.extend_from_slice(&[0xd7, 0]);
            out.extend_from_slice(&seconds.to_be_bytes());
            out.extend_from_slice(&self.nanos.to_be_bytes());
        } else {
            // The marker `int 64`.
            out.push(0xd3);
            out.extend_from_slice(&self.seconds.to_be_bytes());
        }
    }
}

/// Formats times as RFC 3339. Caches the text of the last second, which consecutive events often share.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimeFormatter {
    seconds: i64,
    cached_text: String,
}

impl TimeFormatter {
    /// Writes a time with 0, 3, 6 or 9 fractional digits, as needed.
    pub(crate) fn write(&mut self, time: EventTime, out: &mut Vec<u8>) {
        if self.cached_text.is_empty() || time.seconds != self.seconds {
            self.cached_text.clear();
            time::write_rfc3339(time.seconds * 1_000_000, &mut self.cached_text);
            // Remove the `Z`, which belongs after the fraction.
            self.cached_text.pop();
            self.seconds = time.seconds;
        }

        out.extend_from_slice(self.cached_text.as_bytes());
        if time.nanos > 0 {
            let fraction_text = format!(".{:09}", time.nanos);
            let trailing_zeros = fraction_text.bytes().rev().take_while(|digit| *digit == b'0').count();
            out.extend_from_slice(&fraction_text.as_bytes()[..fraction_text.len() - trailing_zeros / 3 * 3]);
        }
        out.push(b'Z');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_time(time: EventTime) -> String {
        let mut formatted_time = Vec::new();
        TimeFormatter::default().write(time, &mut formatted_time);
        String::from_utf8(formatted_time).unwrap()
    }

    #[test]
    fn parses_every_supported_time_representation() {
        let noon = "2026-01-31T12:00:00";
        for (item, expected) in [
            (Item::Signed(1_769_860_800), "Z"),
            (Item::Unsigned(1_769_860_800_123), ".123Z"),
            (Item::Unsigned(1_769_860_800_123_456), ".123456Z"),
            (Item::Unsigned(1_769_860_800_123_456_789), ".123456789Z"),
            (Item::Float64(1_769_860_800.123), ".123Z"),
            (Item::Text(b"1769860800.000000001"), ".000000001Z"),
            (Item::Text(b"1.7698608e9"), "Z"),
            (Item::Text(b"2026-01-31 13:00:00,123456789+01:00"), ".123456789Z"),
            (Item::Bytes(b"2026-01-31T12:00Z"), "Z"),
            (Item::Ext(0, &[0x69, 0x7d, 0xee, 0xc0, 0, 0, 0, 1]), ".000000001Z"),
            (Item::Ext(-1, &[0x69, 0x7d, 0xee, 0xc0]), "Z"),
        ] {
            let time = EventTime::from_item(&item).unwrap_or_else(|| panic!("{item:?}"));
            assert_eq!(format_time(time), format!("{noon}{expected}"), "{item:?}");
        }
    }

    #[test]
    fn zero_nil_and_invalid_values_give_no_time() {
        for item in [
            Item::Nil,
            Item::Signed(0),
            Item::Text(b"yesterday"),
            Item::Text(b""),
            Item::Text(b"1e999"),
            Item::Float64(f64::NAN),
            Item::Float64(f64::INFINITY),
            Item::Ext(0, &[0; 8]),
            Item::Ext(7, &[1; 8]),
            Item::Map(0),
        ] {
            assert_eq!(EventTime::from_item(&item), None, "{item:?}");
        }
    }

    #[test]
    fn times_before_1970_and_after_2106_round_trip() {
        for (seconds, expected) in [(-1, "1969-12-31T23:59:59Z"), (1 << 32, "2106-02-07T06:28:16Z")] {
            let mut encoded_time = Vec::new();
            EventTime { seconds, nanos: 0 }.pack(&mut encoded_time);
            let item = crate::fluent::unpack::Decoder::new(&encoded_time).read_item().unwrap();
            assert_eq!(format_time(EventTime::from_item(&item).unwrap()), expected);
        }
        assert_eq!(format_time(EventTime::parse_number("-0.5").unwrap()), "1969-12-31T23:59:59.500Z");
    }
}
