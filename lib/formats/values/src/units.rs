//! Parses and formats quantities with a unit: [`Span`] for durations such as `90s`, and [`Size`] for byte
//! sizes such as `128MiB`.
//!
//! Both are displayed and serialized in the largest unit that represents them exactly.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Serialize, Serializer};

/// A duration in whole milliseconds, written like `250ms`, `30s`, `2m`, `1h 30m` or `7d`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The duration in milliseconds.
    pub ms: u64,
}

const DURATION_UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)];

impl Span {
    /// Creates a span from milliseconds.
    pub const fn from_millis(ms: u64) -> Self {
        Self { ms }
    }

    /// Returns the duration in microseconds, the unit of event times. Saturates on overflow.
    pub fn as_micros(self) -> i64 {
        i64::try_from(self.ms).unwrap_or(i64::MAX).saturating_mul(1000)
    }
}

impl From<Span> for Duration {
    fn from(span: Span) -> Self {
        Self::from_millis(span.ms)
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // Anything above 100 years is assumed to be a mistake.
        let span = crate::parse_duration(text).filter(|span| *span <= Duration::from_hours(24 * 36_525));
        let ms = span.filter(|span| span.subsec_nanos() % 1_000_000 == 0).map(|span| span.as_millis());
        ms.and_then(|ms| u64::try_from(ms).ok())
            .map(Self::from_millis)
            .ok_or_else(|| format!("`{}` is not a duration such as 250ms, 30s, 2m, 1h or 7d", excerpt(text)))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_quantity(self.ms, &DURATION_UNITS, "0s", f)
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A size in bytes, written like `512B`, `64KiB`, `128MiB` or `2GiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size {
    /// The size in bytes.
    pub bytes: u64,
}

const SIZE_UNITS: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

/// The units that are read, but not written. `KB` may mean 1,000 or 1,024 bytes, so it is not among them.
const FURTHER_SIZE_UNITS: [(&str, u64); 5] =
    [("TiB", 1 << 40), ("kB", 1000), ("MB", 1_000_000), ("GB", 1_000_000_000), ("TB", 1_000_000_000_000)];

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = parse_bytes(text).filter(|bytes| *bytes <= 1 << 50);
        bytes
            .map(|bytes| Self { bytes })
            .ok_or_else(|| format!("`{}` is not a size such as 512B, 64KiB, 128MiB or 2GiB", excerpt(text)))
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_quantity(self.bytes, &SIZE_UNITS, "0B", f)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Parses a number with a unit, such as `1.5GiB` or `10 GB`.
fn parse_bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let (_, factor) =
        SIZE_UNITS.iter().chain(&FURTHER_SIZE_UNITS).find(|(name, _)| *name == unit.trim_start())?;

    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(u128::from(*factor))? / divisor).try_into().ok()
}

/// Writes `value` in the largest unit that divides it evenly, or `zero` if it is 0.
fn write_quantity(value: u64, units: &[(&str, u64)], zero: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match units.iter().find(|(_, factor)| value > 0 && value.is_multiple_of(*factor)) {
        Some((unit, factor)) => write!(f, "{}{unit}", value / factor),
        None => f.write_str(zero),
    }
}

/// Truncates user input to 64 characters for an error message.
pub fn excerpt(text: &str) -> String {
    text.chars().take(64).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_and_formats_them_in_the_largest_unit() {
        for (text, ms, formatted) in
            [("250ms", 250, "250ms"), ("90s", 90_000, "90s"), ("120s", 120_000, "2m"), ("0s", 0, "0s")]
        {
            let span: Span = text.parse().unwrap();
            assert_eq!((span.ms, span.to_string().as_str()), (ms, formatted));
        }
        assert_eq!("1h 30m".parse(), "1.5h".parse::<Span>());
        for invalid_duration in ["", "5", "s", "-5s", "5S", "1us", "99999999999999999999s", "999999d"] {
            assert!(invalid_duration.parse::<Span>().is_err(), "{invalid_duration}");
        }
    }

    #[test]
    fn sizes_require_a_unit() {
        assert_eq!("128MiB".parse::<Size>().unwrap().bytes, 128 << 20);
        assert_eq!("2048KiB".parse::<Size>().unwrap().to_string(), "2MiB");
        for (text, bytes) in [("1TiB", 1 << 40), ("10 GB", 10_000_000_000), ("1.5GiB", 3 << 29)] {
            assert_eq!(text.parse(), Ok(Size { bytes }));
        }
        for invalid_size in ["128KB", "128", "1,5GiB", "1.2.3GiB", "GiB", "9999999GiB"] {
            assert!(invalid_size.parse::<Size>().is_err(), "{invalid_size}");
        }
    }
}
