//! Dates and times as spreadsheets format them, rewritten as ISO 8601.

use std::io::Write;

use values::time::{MONTHS, civil_from_days, days_from_civil};

/// The order of day and month in dates such as `03/04/2026`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// 3 April.
    DayFirst,
    /// 4 March.
    MonthFirst,
}

/// A date, with the text of its time of day in ISO 8601.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Date<'a> {
    year: i64,
    month: i64,
    day: i64,
    time: Option<Time<'a>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Time<'a> {
    hour: i64,
    minute: i64,
    second: i64,
    /// The fraction and the zone, as written.
    suffix: &'a str,
}

impl<'a> Date<'a> {
    /// Parses `2026-01-31`, `2026/01/31`, `31.01.2026`, `31 Jan 2026`, `Jan 31, 2026`, or `31/01/2026` and
    /// `31-01-2026` in the given order, each with an optional time. The year must have four digits.
    pub(crate) fn parse(text: &'a str, order: DateOrder) -> Option<Self> {
        let (first, rest) = split_word(text);
        let (mark, rest) = split_mark(rest)?;
        let (second, rest) = split_word(rest);
        let (second_mark, rest) = split_mark(rest)?;
        let (third, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let (year, month, day) = match (month_by_name(first), month_by_name(second)) {
            (Some(month), _) => (third, month, second),
            (_, Some(month)) => (third, month, first),
            _ if mark != second_mark || !"./-".contains(mark) => return None,
            _ if first.len() == 4 => (first, number(second, 1..=2)?, third),
            // No region writes the month first with points.
            _ if mark == '.' || order == DateOrder::DayFirst => (third, number(second, 1..=2)?, first),
            _ => (third, number(first, 1..=2)?, second),
        };

        // Versions such as 1.2.2026 and 2026.1.2 have no leading zeros.
        if mark == '.' && first.len() == 4 && second.len() + third.len() < 4 {
            return None;
        }

        let year = number(year, 4..=4)?;
        let day = number(day, 1..=2)?;
        let exists = (1..=12).contains(&month)
            && civil_from_days(days_from_civil(year, month, day)) == (year, month, day);
        let time = if rest.is_empty() { None } else { Some(Time::parse(rest)?) };
        if exists { Some(Self { year, month, day, time }) } else { None }
    }

    pub(crate) fn has_time(&self) -> bool {
        self.time.is_some()
    }

    /// Appends the date as a JSON string. With `needs_time`, a date alone becomes its first moment.
    pub(crate) fn write(&self, needs_time: bool, out: &mut Vec<u8>) {
        let _ = write!(out, "\"{:04}-{:02}-{:02}", self.year, self.month, self.day);
        match &self.time {
            Some(Time { hour, minute, second, suffix }) => {
                let _ = write!(out, "T{hour:02}:{minute:02}:{second:02}{suffix}");
            }
            None if needs_time => out.extend_from_slice(b"T00:00:00"),
            None => {}
        }
        out.push(b'"');
    }
}

impl<'a> Time<'a> {
    /// Parses what follows a date: ` 9:30`, `T09:30:00.5Z` or `, 9:30:00 PM`.
    fn parse(text: &'a str) -> Option<Self> {
        let (hour, rest) = text.strip_prefix([' ', ',', 'T'])?.trim_start().split_once(':')?;
        let (minute, rest) = rest.split_at_checked(2)?;
        let (second, rest) =
            rest.strip_prefix(':').map_or(Some(("00", rest)), |rest| rest.split_at_checked(2))?;
        let mut hour = number(hour, 1..=2)?;
        let minute = number(minute, 2..=2)?;
        let second = number(second, 2..=2)?;
        let mut suffix = rest;

        for (half, first_hour) in [("AM", 0), ("am", 0), ("PM", 12), ("pm", 12)] {
            if let Some(fraction) = rest.strip_suffix(half) {
                if !(1..=12).contains(&hour) {
                    return None;
                }
                hour = hour % 12 + first_hour;
                suffix = fraction.trim_end();
            }
        }

        let has_valid_suffix = suffix.is_empty()
            || !suffix.contains(char::is_control)
                && values::time::parse_micros(&format!("1970-01-01T00:00:00{suffix}")).is_some();
        if hour >= 24 || minute >= 60 || second > 60 || !has_valid_suffix {
            return None;
        }
        Some(Self { hour, minute, second, suffix })
    }
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_alphanumeric).count())
}

/// Splits off the mark between two parts of a date, with a space after it.
fn split_mark(text: &str) -> Option<(char, &str)> {
    let mark = text.chars().next().filter(|mark| "./-, ".contains(*mark))?;
    Some((mark, text[1..].trim_prefix(' ')))
}

fn number(text: &str, digits: std::ops::RangeInclusive<usize>) -> Option<i64> {
    if !digits.contains(&text.len()) || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

fn month_by_name(word: &str) -> Option<i64> {
    let is_month = |name: &str| name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if word.len() < 3 {
        return None;
    }
    (1..).zip(MONTHS).find(|(_, name)| is_month(name)).map(|(month, _)| month)
}
