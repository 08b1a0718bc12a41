//! Reads the notations of time that programs write in logs. Those whose order of day and month is a matter of
//! locale are left out.

#![expect(
    clippy::inline_always,
    reason = "a stamp that stays in registers is not copied for each of its parts"
)]

use values::time::MONTHS;

use super::{Stamp, Zone};

const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Zone abbreviations, with their offset in minutes; `None` if several zones use the abbreviation.
const ZONE_NAMES: [(&str, Option<i32>); 30] = [
    ("UTC", Some(0)),
    ("GMT", Some(0)),
    ("WET", Some(0)),
    ("WEST", Some(60)),
    ("CET", Some(60)),
    ("CEST", Some(120)),
    ("EET", Some(120)),
    ("SAST", Some(120)),
    ("EEST", Some(180)),
    ("MSK", Some(180)),
    ("WIB", Some(420)),
    ("HKT", Some(480)),
    ("SGT", Some(480)),
    ("JST", Some(540)),
    ("KST", Some(540)),
    ("AEST", Some(600)),
    ("AEDT", Some(660)),
    ("NZST", Some(720)),
    ("NZDT", Some(780)),
    ("EDT", Some(-240)),
    ("EST", Some(-300)),
    ("CDT", Some(-300)),
    ("MDT", Some(-360)),
    ("MST", Some(-420)),
    ("PDT", Some(-420)),
    ("PST", Some(-480)),
    ("BST", Some(60)),
    ("AST", None),
    ("CST", None),
    ("IST", None),
];

/// Reads the time at the start of `text`, and returns it with the text that follows.
#[inline]
pub(crate) fn leading(text: &str) -> Option<(Stamp, &str)> {
    let mut cursor = Cursor(text.as_bytes());
    let stamp = match text.as_bytes().first()? {
        b'0'..=b'9' => cursor.numeric_stamp()?,
        b'A'..=b'Z' => cursor.named_stamp()?,
        _ => return None,
    };
    let is_cut = cursor.0.first().is_some_and(u8::is_ascii_alphanumeric);
    if is_cut { None } else { Some((stamp, &text[text.len() - cursor.0.len()..])) }
}

/// Reads klog's `MMDD hh:mm:ss.uuuuuu`, and returns it with the text that follows.
#[inline]
pub(crate) fn klog(text: &str) -> Option<(Stamp, &str)> {
    let mut cursor = Cursor(text.as_bytes());
    let month = cursor.digits(2, 2)?;
    let day = cursor.digits(2, 2)?;
    cursor.expect(b" ")?;
    let stamp = cursor.clock(Stamp { month, day, ..Stamp::default() }, b':')?;
    Some((stamp, &text[text.len() - cursor.0.len()..]))
}

/// Reads a Unix time, whose unit (seconds to nanoseconds) follows from its number of digits.
pub(crate) fn unix(number: &str) -> Option<Stamp> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (integer, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let integer_length = integer.len() + usize::from(exponent.parse::<u8>().ok()?);
    let mut digits = [integer, decimals].concat();
    // The seconds have 9 or 10 digits, and each finer unit adds three.
    if !matches!(integer_length, 9 | 10 | 12 | 13 | 15 | 16 | 18 | 19)
        || !digits.bytes().all(|byte| byte.is_ascii_digit())
    {
        return None;
    }

    let seconds_length = 9 + integer_length % 3;
    digits.extend(std::iter::repeat_n('0', seconds_length.saturating_sub(digits.len())));
    let (seconds, fraction) = digits.split_at(seconds_length);
    let mut stamp = Stamp::from_unix(seconds.parse().ok()?);
    Cursor(fraction.as_bytes()).fraction(&mut stamp);
    Some(stamp)
}

/// Whether the text starts with a number and has a time of day near its start.
pub(crate) fn resembles_time(text: &str) -> bool {
    let head = &text.as_bytes()[..text.len().min(32)];
    head.first().is_some_and(u8::is_ascii_digit)
        && head
            .split(|byte| matches!(byte, b' ' | b']'))
            .take(3)
            .any(|word| Cursor(word).clock(Stamp::default(), b':').is_some() && word.get(2) == Some(&b':'))
}

/// The bytes that are not read yet.
///
/// A method that fails may have consumed some bytes, so alternatives are tried with [`Cursor::attempt`]. A call of
/// [`Cursor::expect`] without `?` skips an optional byte.
#[derive(Clone, Copy)]
struct Cursor<'a>(&'a [u8]);

impl Cursor<'_> {
    #[inline]
    fn digits(&mut self, min: usize, max: usize) -> Option<u32> {
        let mut number = 0;
        let mut rest = self.0;
        for count in 0..max {
            match rest {
                [digit @ b'0'..=b'9', after @ ..] => {
                    number = number * 10 + u32::from(digit - b'0');
                    rest = after;
                }
                _ if count < min => return None,
                _ => break,
            }
        }

        self.0 = rest;
        Some(number)
    }

    /// Reads one of the bytes of `choices`.
    #[inline]
    fn expect(&mut self, choices: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first().filter(|(first, _)| choices.iter().any(|c| c == *first))?;
        self.0 = rest;
        Some(*first)
    }

    /// Runs `read`, and keeps the position only if it succeeds.
    #[inline]
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut cursor = *self;
        let value = read(&mut cursor)?;
        *self = cursor;
        Some(value)
    }

    /// Reads one of `names`, whole or as its first three letters, and returns its number from 1.
    fn name(&mut self, names: &[&str]) -> Option<u32> {
        let (word, rest) = self.0.split_at(self.0.iter().take_while(|b| b.is_ascii_alphabetic()).count());
        if word.len() < 3 {
            return None;
        }

        let is_word = |name: &&str| {
            word.eq_ignore_ascii_case(&name.as_bytes()[..3]) || word.eq_ignore_ascii_case(name.as_bytes())
        };
        let index = names.iter().position(is_word)?;
        self.0 = rest;
        u32::try_from(index + 1).ok()
    }

    fn numeric_stamp(&mut self) -> Option<Stamp> {
        let digit_count = self.0.iter().take(15).take_while(|byte| byte.is_ascii_digit()).count();
        match digit_count {
            4 => self.year_first(),
            8 | 14 => self.compact(4),
            6 => self.compact(2),
            1 | 2 => self.attempt(Self::day_first).or_else(|| self.short_numeric()),
            _ => None,
        }
    }

    /// `2026-01-31T12:00:00`, `2026/01/31 12:00:00`, `2026-01-31-12.00.00`, `2026-Jan-31 12:00:00`.
    fn year_first(&mut self) -> Option<Stamp> {
        let year = self.digits(4, 4)?;
        let separator = self.expect(b"-/.")?;
        let month = self.digits(1, 2).or_else(|| self.name(&MONTHS))?;
        self.expect(&[separator])?;

        let date = Stamp { year: Some(year), month, day: self.digits(1, 2)?, ..Stamp::default() };
        self.expect(b"Tt _-:")?;

        // Gin puts a dash between date and time.
        self.0 = self.0.trim_prefix(b"- ");
        let stamp = self.attempt(|cursor| cursor.clock(date, b':').or_else(|| cursor.minutes_only(date)));
        let stamp = stamp.or_else(|| self.clock(date, b'.'))?;
        Some(self.zone(stamp))
    }

    /// `20260131T120000`, `20260131-12:00:00:606`, and with a year of two digits `260131 120000`.
    fn compact(&mut self, year_digits: usize) -> Option<Stamp> {
        let year = self.digits(year_digits, year_digits)? + if year_digits == 2 { 2000 } else { 0 };
        let date = Stamp {
            year: Some(year),
            month: self.digits(2, 2)?,
            day: self.digits(2, 2)?,
            ..Stamp::default()
        };

        self.expect(b"T _-");
        let stamp = self.clock(date, b':').or_else(|| {
            let hour = self.digits(2, 2)?;
            let minute = self.digits(2, 2)?;
            let second = self.digits(2, 2)?;
            Some(self.subsecond(Stamp { hour, minute, second, ..date }))
        })?;

        // Without separators, only the ranges tell a time from other numbers.
        if !stamp.is_valid() || !(2000..2100).contains(&year) {
            return None;
        }
        Some(self.zone(stamp))
    }

    /// `31/Jan/2026:12:00:00 +0100`, `31-Jan-2026 12:00:00.123`, `31 Jan 2026 12:00:00`.
    fn day_first(&mut self) -> Option<Stamp> {
        let day = self.digits(1, 2)?;
        let separator = self.expect(b"/- ")?;
        let month = self.name(&MONTHS)?;
        self.expect(&[separator])?;
        let date = Stamp { year: Some(self.digits(4, 4)?), month, day, ..Stamp::default() };
        self.expect(b": ")?;
        let stamp = self.clock(date, b':')?;
        Some(self.zone(stamp))
    }

    /// Android's `01-31 12:00:00.123`, and Spark's `26/01/31 12:00:00`.
    fn short_numeric(&mut self) -> Option<Stamp> {
        let first = self.digits(2, 2)?;
        let separator = self.expect(b"-/")?;
        let second = self.digits(2, 2)?;
        let date = if separator == b'-' {
            Stamp { month: first, day: second, ..Stamp::default() }
        } else {
            self.expect(b"/")?;
            let day = self.digits(2, 2)?;
            Stamp { year: Some(2000 + first), month: second, day, is_order_unsure: true, ..Stamp::default() }
        };

        self.expect(b" ")?;
        let stamp = self.clock(date, b':').filter(|stamp| separator == b'/' || stamp.fraction_digits >= 3)?;
        Some(self.zone(stamp))
    }

    /// `Jan 31 12:00:00`, `Sat Jan 31 12:00:00 CET 2026`, `Jan 31, 2026 1:00:00 PM`, `Sat, 31 Jan 2026 12:00:00`.
    fn named_stamp(&mut self) -> Option<Stamp> {
        let has_weekday = self.name(&WEEKDAYS).is_some();
        if has_weekday {
            self.expect(b",");
            self.expect(b" ")?;
            if let Some(stamp) = self.attempt(Self::day_first) {
                return Some(stamp);
            }
        }

        let month = self.name(&MONTHS)?;
        self.expect(b" ")?;
        self.expect(b" ");

        let day = self.digits(1, 2)?;
        self.expect(b",");
        let year = self.attempt(Self::spaced_year);
        self.expect(b",");
        self.expect(b" ")?;

        let stamp = self.clock(Stamp { year, month, day, ..Stamp::default() }, b':')?;
        let stamp = self.zone(stamp);
        let stamp = Stamp { year: year.or_else(|| self.attempt(Self::spaced_year)), ..stamp };
        // The zone may also follow the year.
        Some(if stamp.zone == Zone::Local { self.zone(stamp) } else { stamp })
    }

    fn spaced_year(&mut self) -> Option<u32> {
        self.expect(b" ")?;
        let year = self.digits(4, 4).filter(|year| (1970..2100).contains(year))?;
        if self.is_at_word_end() { Some(year) } else { None }
    }

    /// Reads the time of day into `date`.
    #[inline(always)]
    fn clock(&mut self, date: Stamp, separator: u8) -> Option<Stamp> {
        let mut stamp = self.attempt(|cursor| {
            let (hour, _, minute) =
                (cursor.digits(1, 2)?, cursor.expect(&[separator])?, cursor.digits(1, 2)?);
            cursor.expect(&[separator])?;
            let second = cursor.digits(1, 2)?;
            Some(cursor.subsecond(Stamp { hour, minute, second, ..date }))
        })?;
        let half_day = self.attempt(|cursor| {
            // Java puts a narrow no-break space before it.
            cursor.0 = cursor.0.trim_prefix("\u{202f}".as_bytes());
            cursor.expect(b" ");
            let (half, _) = (cursor.expect(b"AP")?, cursor.expect(b"M")?);
            if cursor.is_at_word_end() && (1..=12).contains(&stamp.hour) { Some(half) } else { None }
        });
        if let Some(half) = half_day {
            stamp.hour = stamp.hour % 12 + if half == b'P' { 12 } else { 0 };
        }

        Some(stamp)
    }

    fn minutes_only(&mut self, date: Stamp) -> Option<Stamp> {
        let (hour, _, minute) = (self.digits(2, 2)?, self.expect(b":")?, self.digits(2, 2)?);
        Some(Stamp { hour, minute, ..date })
    }

    #[inline(always)]
    fn subsecond(&mut self, mut stamp: Stamp) -> Stamp {
        match self.0 {
            [b'.' | b',', b'0'..=b'9', ..] => {
                self.0 = &self.0[1..];
                self.fraction(&mut stamp);
            }
            // After a colon stand milliseconds, with or without leading zeros.
            [b':', b'0'..=b'9', ..] => {
                let millis = self.attempt(|cursor| {
                    cursor.expect(b":")?;
                    cursor.digits(1, 3).filter(|_| cursor.is_at_word_end())
                });
                if let Some(millis) = millis {
                    stamp.nanos = millis * 1_000_000;
                    stamp.fraction_digits = 3;
                }
            }
            _ => {}
        }

        stamp
    }

    /// Reads all digits of a fraction, and keeps nine.
    #[inline]
    fn fraction(&mut self, stamp: &mut Stamp) {
        let mut unit = 100_000_000;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.0 {
            stamp.nanos += u32::from(digit - b'0') * unit;
            stamp.fraction_digits += u8::from(unit > 0);
            self.0 = rest;
            unit /= 10;
        }
    }

    #[inline(always)]
    fn zone(&mut self, stamp: Stamp) -> Stamp {
        let offset = self.attempt(Self::offset);
        // Go writes both an offset and a name; JavaScript writes `GMT+0100`.
        let name = self.attempt(Self::zone_name);
        let offset = offset.or_else(|| name.and_then(|_| self.attempt(Self::offset)));
        Stamp { zone: offset.map(Zone::Offset).or(name).unwrap_or(Zone::Local), ..stamp }
    }

    /// Reads an offset from UTC, in seconds.
    fn offset(&mut self) -> Option<i32> {
        let is_spaced = self.expect(b" ").is_some();
        let sign = match self.expect(b"+-Zz")? {
            b'+' => 1,
            b'-' => -1,
            _ => return if self.is_at_word_end() { Some(0) } else { None },
        };

        let hours = self.digits(2, 2)?;
        let minutes = self.attempt(|cursor| {
            cursor.expect(b":");
            cursor.digits(2, 2)
        });

        // A number after a space may belong to the message. PostgreSQL writes `+03 [pid]`.
        let is_before_header = matches!(self.0, [] | [b' ', b'[', ..] | [b' ', b'A'..=b'Z', b'A'..=b'Z', ..]);
        let is_certain = !is_spaced || minutes.is_some() || is_before_header;
        let minutes = minutes.unwrap_or(0);
        let is_offset =
            is_certain && hours <= 14 && minutes < 60 && minutes.is_multiple_of(15) && self.is_at_word_end();
        if is_offset { Some(sign * (hours * 3600 + minutes * 60).cast_signed()) } else { None }
    }

    fn zone_name(&mut self) -> Option<Zone> {
        self.expect(b" ");
        let (word, rest) = self.0.split_at(self.0.iter().take_while(|b| b.is_ascii_uppercase()).count());
        // A level often stands here. It is told from the names by its first letter, without a call.
        let initial = word.first()?;
        let is_word = |name: &str| name.as_bytes().first() == Some(initial) && name.as_bytes() == word;
        let (name, minutes) = ZONE_NAMES.iter().find(|(name, _)| is_word(name))?;
        self.0 = rest;
        let zone = minutes.map_or(Zone::Ambiguous(name), |minutes| Zone::Offset(minutes * 60));
        if self.is_at_word_end() { Some(zone) } else { None }
    }

    fn is_at_word_end(self) -> bool {
        !self.0.first().is_some_and(u8::is_ascii_alphanumeric)
    }
}
