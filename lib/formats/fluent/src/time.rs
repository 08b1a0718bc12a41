//! Times of events, exact to the nanosecond.

use values::time;

use crate::unpack::{Item, big_endian};

const SECOND: i128 = 1_000_000_000;
/// The first and the last second that RFC 3339 can write.
const YEARS: std::ops::RangeInclusive<i128> = -62_135_596_800..=253_402_300_799;

/// A moment; the default is that of 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Time {
    /// Seconds since 1970.
    pub seconds: i64,
    /// Nanoseconds behind them.
    pub nanos: u32,
}

impl Time {
    /// The moment so many nanoseconds after 1970. A number that would be no year of four digits counted
    /// something finer than seconds before: milliseconds, microseconds or nanoseconds.
    fn of_nanos(nanos: i128) -> Option<Self> {
        let units = [1, 1_000, 1_000_000, SECOND];
        let nanos = units
            .into_iter()
            .map(|unit| nanos.div_euclid(unit))
            .find(|nanos| YEARS.contains(&nanos.div_euclid(SECOND)))?;
        Some(Self {
            seconds: i64::try_from(nanos.div_euclid(SECOND)).ok()?,
            nanos: u32::try_from(nanos.rem_euclid(SECOND)).ok()?,
        })
    }

    /// Seconds since 1970 with a fraction, as text: no digit is lost on the way, as it would be in a double.
    pub(crate) fn of_number(text: &str) -> Option<Self> {
        let plain = text.strip_prefix('-').unwrap_or(text);
        let (whole, part) = plain.split_once('.').unwrap_or((plain, ""));
        if !(whole.bytes().chain(part.bytes())).all(|byte| byte.is_ascii_digit()) || whole.is_empty() {
            // With an exponent.
            let number = text.parse::<f64>().ok().filter(|number| number.abs() < 1e30)?.to_string();
            return if number == text { None } else { Self::of_number(&number) };
        }
        let part: i128 = format!("{part:0<9.9}").parse().ok()?;
        let nanos = whole.parse::<i128>().ok()?.checked_mul(SECOND)?.checked_add(part)?;
        Self::of_nanos(if text.starts_with('-') { -nanos } else { nanos })
    }

    /// A time as bareplane(7) reads it, or a number.
    pub(crate) fn of_text(text: &str) -> Option<Self> {
        let Some(micros) = time::parse_micros(text) else { return Self::of_number(text) };
        let digits = text.split_once(['.', ',']).map_or("", |(_, digits)| digits);
        let digits = &digits[..digits.bytes().take_while(u8::is_ascii_digit).count()];
        let nanos = format!("{digits:0<9.9}").parse().ok()?;
        Some(Self { seconds: micros.div_euclid(1_000_000), nanos })
    }

    /// What a sender gave as the time of an event; none if it said nothing, or nothing we understand.
    pub(crate) fn of_item(item: &Item) -> Option<Self> {
        match *item {
            // Zero is how Fluentd's own libraries say "now".
            Item::Signed(0) | Item::Unsigned(0) => None,
            Item::Signed(seconds) => Self::of_nanos(i128::from(seconds) * SECOND),
            Item::Unsigned(seconds) => Self::of_nanos(i128::from(seconds) * SECOND),
            Item::Float(seconds) => Self::of_number(&seconds.to_string()),
            Item::Short(seconds) => Self::of_number(&seconds.to_string()),
            Item::Text(text) | Item::Bytes(text) => Self::of_text(std::str::from_utf8(text).ok()?),
            Item::Ext(kind, bytes) => Self::of_ext(kind, bytes).filter(|time| *time != Self::default()),
            _ => None,
        }
    }

    /// `EventTime`, or the timestamp that `MessagePack` itself knows.
    pub(crate) fn of_ext(kind: i8, bytes: &[u8]) -> Option<Self> {
        let low = |number: u64| u32::try_from(number & u64::from(u32::MAX)).unwrap_or_default();
        let (seconds, nanos) = match (kind, bytes.len()) {
            (0, 8) => (big_endian(&bytes[..4]).cast_signed(), low(big_endian(bytes))),
            (-1, 4) => (big_endian(bytes).cast_signed(), 0),
            (-1, 8) => {
                let both = big_endian(bytes);
                ((both & ((1 << 34) - 1)).cast_signed(), low(both >> 34))
            }
            (-1, 12) => (big_endian(&bytes[4..]).cast_signed(), low(big_endian(&bytes[..4]))),
            _ => return None,
        };
        Self::of_nanos(i128::from(seconds) * SECOND + i128::from(nanos))
            .filter(|time| time.seconds == seconds)
    }

    /// As `EventTime`; as plain seconds where that has no number for it, before 1970 and from 2106 on.
    pub(crate) fn pack(self, to: &mut Vec<u8>) {
        if let Ok(seconds) = u32::try_from(self.seconds) {
            to.extend_from_slice(&[0xd7, 0]);
            to.extend_from_slice(&seconds.to_be_bytes());
            to.extend_from_slice(&self.nanos.to_be_bytes());
        } else {
            to.push(0xd3);
            to.extend_from_slice(&self.seconds.to_be_bytes());
        }
    }
}

/// Writes times in RFC 3339, many of which are of the same second.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clock {
    seconds: i64,
    text: String,
}

impl Clock {
    /// With as many digits as it needs: none, three, six or nine.
    pub(crate) fn write(&mut self, time: Time, to: &mut Vec<u8>) {
        if self.text.is_empty() || time.seconds != self.seconds {
            self.text.clear();
            time::write_rfc3339(time.seconds * 1_000_000, &mut self.text);
            self.text.pop();
            self.seconds = time.seconds;
        }
        to.extend_from_slice(self.text.as_bytes());
        if time.nanos > 0 {
            let digits = format!(".{:09}", time.nanos);
            let zeros = digits.bytes().rev().take_while(|digit| *digit == b'0').count();
            to.extend_from_slice(&digits.as_bytes()[..digits.len() - zeros / 3 * 3]);
        }
        to.push(b'Z');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(time: Time) -> String {
        let mut text = Vec::new();
        Clock::default().write(time, &mut text);
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn a_time_is_understood_however_somebody_sends_it() {
        let noon = "2026-01-31T12:00:00";
        for (item, wanted) in [
            (Item::Signed(1_769_860_800), "Z"),
            (Item::Unsigned(1_769_860_800_123), ".123Z"),
            (Item::Unsigned(1_769_860_800_123_456), ".123456Z"),
            (Item::Unsigned(1_769_860_800_123_456_789), ".123456789Z"),
            (Item::Float(1_769_860_800.123), ".123Z"),
            (Item::Text(b"1769860800.000000001"), ".000000001Z"),
            (Item::Text(b"1.7698608e9"), "Z"),
            (Item::Text(b"2026-01-31 13:00:00,123456789+01:00"), ".123456789Z"),
            (Item::Bytes(b"2026-01-31T12:00Z"), "Z"),
            (Item::Ext(0, &[0x69, 0x7d, 0xee, 0xc0, 0, 0, 0, 1]), ".000000001Z"),
            (Item::Ext(-1, &[0x69, 0x7d, 0xee, 0xc0]), "Z"),
        ] {
            let time = Time::of_item(&item).unwrap_or_else(|| panic!("{item:?}"));
            assert_eq!(written(time), format!("{noon}{wanted}"), "{item:?}");
        }
    }

    #[test]
    fn who_says_nothing_or_nonsense_has_said_no_time() {
        for item in [
            Item::Nil,
            Item::Signed(0),
            Item::Text(b"yesterday"),
            Item::Text(b""),
            Item::Text(b"1e999"),
            Item::Float(f64::NAN),
            Item::Float(f64::INFINITY),
            Item::Ext(0, &[0; 8]),
            Item::Ext(7, &[1; 8]),
            Item::Map(0),
        ] {
            assert_eq!(Time::of_item(&item), None, "{item:?}");
        }
    }

    #[test]
    fn times_before_1970_and_after_2106_are_sent_too() {
        for (seconds, wanted) in [(-1, "1969-12-31T23:59:59Z"), (1 << 32, "2106-02-07T06:28:16Z")] {
            let mut packed = Vec::new();
            Time { seconds, nanos: 0 }.pack(&mut packed);
            let item = crate::unpack::Unpack::new(&packed).next().unwrap();
            assert_eq!(written(Time::of_item(&item).unwrap()), wanted);
        }
        assert_eq!(written(Time::of_number("-0.5").unwrap()), "1969-12-31T23:59:59.500Z");
    }
}
