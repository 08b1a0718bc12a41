//! Axes: from values to places, with marks where people expect them.

use values::time;

/// A mark on an axis.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tick {
    pub(crate) at: f64,
    pub(crate) label: String,
    /// What stands below the label: the day that times belong to, where it begins.
    pub(crate) below: Option<String>,
}

/// A continuous axis.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scale {
    pub(crate) from: f64,
    pub(crate) to: f64,
    /// Where they are drawn.
    pub(crate) start: f64,
    pub(crate) end: f64,
}

impl Scale {
    pub(crate) fn place(&self, value: f64) -> f64 {
        let share = if self.to > self.from { (value - self.from) / (self.to - self.from) } else { 0.5 };
        self.start + share * (self.end - self.start)
    }

    /// An axis of numbers that holds these values, with ends that are marks.
    pub(crate) fn of_numbers(from: f64, to: f64, with_zero: bool, marks: usize) -> (Self, Vec<Tick>) {
        let (mut from, mut to) = (from.min(to), to.max(from));
        // Where zero is near it belongs to the picture.
        if with_zero || (from > 0.0 && from < to * 0.6) || (to < 0.0 && to > from * 0.6) {
            (from, to) = (from.min(0.0), to.max(0.0));
        }
        if to - from <= to.abs().max(from.abs()) * 1e-9 {
            let room = if to == 0.0 { 1.0 } else { to.abs() * 0.1 };
            (from, to) = if with_zero { (from.min(0.0), to.max(room)) } else { (from - room, to + room) };
        }
        let step = step((to - from) / count(marks));
        let (first, last) = ((from / step + 1e-9).floor(), (to / step - 1e-9).ceil());
        let scale = Self { from: first * step, to: last * step, start: 0.0, end: 1.0 };
        let mut ticks = Vec::new();
        let mut number = first;
        while number <= last && ticks.len() < 100 {
            ticks.push(number * step);
            number += 1.0;
        }
        let labels = numbers(&ticks, step);
        let tick = |(at, label)| Tick { at, label, below: None };
        (scale, ticks.into_iter().zip(labels).map(tick).collect())
    }

    pub(crate) fn drawn(self, start: f64, end: f64) -> Self {
        Self { start, end, ..self }
    }
}

#[expect(clippy::cast_precision_loss, reason = "few")]
pub(crate) fn count(of: usize) -> f64 {
    of as f64
}

/// 1, 2 or 5 and zeros, at least as large.
fn step(least: f64) -> f64 {
    let ten = 10_f64.powf(least.log10().floor());
    let factor = [1.0, 2.0, 5.0, 10.0].into_iter().find(|factor| factor * ten >= least * 0.999_999);
    (factor.unwrap_or(10.0) * ten).max(f64::MIN_POSITIVE)
}

const UNITS: [(f64, &str); 4] = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];

/// Marks of one axis, all in one unit, with as many digits as tell them apart.
fn numbers(marks: &[f64], step: f64) -> Vec<String> {
    let most = marks.iter().fold(0.0_f64, |most, mark| most.max(mark.abs()));
    if !(1e-6..1e15).contains(&most) && most != 0.0 {
        return marks
            .iter()
            .map(|mark| if *mark == 0.0 { "0".to_owned() } else { format!("{mark:.2e}") })
            .collect();
    }
    // Four digits are read as they stand.
    let fits = |unit: f64| most >= if unit > 1e3 { unit } else { 1e4 };
    let (unit, name) = UNITS.into_iter().find(|(unit, _)| fits(*unit)).unwrap_or((1.0, ""));
    let digits = (0..12).find(|digits| {
        let shifted = step / unit * 10_f64.powi(*digits);
        (shifted - shifted.round()).abs() < 1e-6 * shifted
    });
    let digits = usize::try_from(digits.unwrap_or(12)).unwrap_or_default();
    let written = |mark: &f64| {
        let text = grouped(&format!("{:.digits$}", mark / unit));
        if *mark == 0.0 || name.is_empty() { text } else { format!("{text} {name}") }
    };
    marks.iter().map(written).collect()
}

/// A number by itself.
pub(crate) fn number(value: f64) -> String {
    let size = value.abs();
    if size != 0.0 && !(1e-4..1e15).contains(&size) {
        return format!("{value:e}");
    }
    let text = format!("{value:.*}", if size >= 100.0 { 2 } else { 4 });
    let text = text.trim_end_matches('0').trim_end_matches('.');
    grouped(if text == "-0" { "0" } else { text })
}

/// A decimal number with its thousands apart, by narrow spaces (ISO 80000-1); any other as it stands.
pub fn grouped(text: &str) -> String {
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("−", rest));
    let (whole, part) = text.find('.').map_or((text, ""), |point| text.split_at(point));
    let is_long = whole.len() > 4 && whole.bytes().all(|byte| byte.is_ascii_digit());
    let mut grouped = String::from(sign);
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && is_long && (whole.len() - at).is_multiple_of(3) {
            grouped.push('\u{202f}');
        }
        grouped.push(digit);
    }
    grouped + part
}

/// A time, without what is zero.
pub(crate) fn moment(time_us: i64) -> String {
    let mut text = String::new();
    time::write_rfc3339(time_us, &mut text);
    let text = text.trim_end_matches('Z').replace('T', " ");
    let text = text.strip_suffix(":00").unwrap_or(&text);
    text.strip_suffix(" 00:00").unwrap_or(text).to_owned()
}

const SECOND: i64 = 1_000_000;
/// Distances between marks of up to a day that people count in.
const STEPS: [i64; 15] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 3 * 3600, 6 * 3600];

/// Marks between two times, at most so many: at full minutes, hours, days, months, years.
#[expect(clippy::cast_possible_truncation, reason = "a picture has no microseconds")]
pub(crate) fn times(from: f64, to: f64, most: usize) -> Vec<Tick> {
    let (from, to) = (from as i64, to as i64);
    let least = (to - from) / i64::try_from(most.max(1)).unwrap_or(1);
    let days = [1, 2, 7, 14].map(|days| days * 86_400);
    let fixed = STEPS.into_iter().chain([12 * 3600]).chain(days).map(|seconds| seconds * SECOND);
    let mut marks = Vec::new();
    if let Some(step) = fixed.into_iter().find(|step| *step >= least) {
        // Weeks begin on Mondays; 1970 began on a Thursday.
        let shift = if step % (7 * time::MICROS_PER_DAY) == 0 { 4 * time::MICROS_PER_DAY } else { 0 };
        let mut at = (from - shift).div_euclid(step) * step + shift;
        while at <= to {
            if at >= from {
                marks.push(at);
            }
            at += step;
        }
        let of_day = if step < 60 * SECOND { 11..19 } else { 11..16 };
        return labelled(
            &marks,
            |text| {
                if step < time::MICROS_PER_DAY {
                    text[of_day.clone()].to_owned()
                } else {
                    text[5..10].to_owned()
                }
            },
            |text| if step < time::MICROS_PER_DAY { text[..10].to_owned() } else { text[..4].to_owned() },
        );
    }
    let months = (least / (30 * time::MICROS_PER_DAY)).max(1);
    let months = [1, 3, 6, 12, 24, 60, 120, 240, 600, 1200, 6000]
        .into_iter()
        .find(|step| *step >= months)
        .unwrap_or(12_000);
    let mut text = String::new();
    time::write_rfc3339(from, &mut text);
    let first = text[..4].parse::<i64>().unwrap_or(1970) * 12 / months * months;
    for month in (first..first + 12 * 10_000).step_by(usize::try_from(months).unwrap_or(1)) {
        let Some(days) = time::parse_days(&format!("{:04}-{:02}-01", month / 12, month % 12 + 1)) else {
            break;
        };
        let at = i64::from(days) * time::MICROS_PER_DAY;
        if at > to {
            break;
        }
        if at >= from {
            marks.push(at);
        }
    }
    labelled(&marks, |text| text[..if months < 12 { 7 } else { 4 }].to_owned(), |_| String::new())
}

#[expect(clippy::cast_precision_loss, reason = "a picture has no microseconds")]
fn labelled(marks: &[i64], label: impl Fn(&str) -> String, below: impl Fn(&str) -> String) -> Vec<Tick> {
    let mut last = String::new();
    let tick = |at: &i64| {
        let mut text = String::new();
        time::write_rfc3339(*at, &mut text);
        let day = below(&text);
        let new = (!day.is_empty() && day != last).then(|| day.clone());
        last = day;
        Tick { at: *at as f64, label: label(&text), below: new }
    };
    marks.iter().map(tick).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marks(from: f64, to: f64) -> Vec<String> {
        Scale::of_numbers(from, to, false, 5).1.into_iter().map(|tick| tick.label).collect()
    }

    #[test]
    fn marks_are_round_and_hold_all_values() {
        assert_eq!(marks(0.0, 97.0), ["0", "20", "40", "60", "80", "100"]);
        assert_eq!(marks(0.012, 0.055), ["0.00", "0.02", "0.04", "0.06"]);
        assert_eq!(marks(-3.0, 12.0), ["−5", "0", "5", "10", "15"]);
        assert_eq!(marks(3_000.0, 41_000.0), ["0", "10 k", "20 k", "30 k", "40 k", "50 k"]);
        assert_eq!(marks(1001.0, 1003.0), ["1001.0", "1001.5", "1002.0", "1002.5", "1003.0"]);
        assert_eq!(marks(7.0, 7.0).len(), 5);
        assert_eq!(marks(0.0, 0.0), ["−1.0", "−0.5", "0.0", "0.5", "1.0"]);
    }

    #[test]
    fn times_are_marked_where_clocks_and_calendars_are() {
        #[expect(clippy::cast_precision_loss, reason = "a picture has no microseconds")]
        let at = |text: &str| time::parse_micros(text).unwrap() as f64;
        let marks = |from, to| {
            times(at(from), at(to), 6).into_iter().map(|tick| (tick.label, tick.below)).collect::<Vec<_>>()
        };
        let day = |text: &str| Some(text.to_owned());
        assert_eq!(
            marks("2026-01-01T22:10:00Z", "2026-01-02T01:20:00Z"),
            [
                ("23:00".to_owned(), day("2026-01-01")),
                ("00:00".to_owned(), day("2026-01-02")),
                ("01:00".to_owned(), None)
            ]
        );
        let labels = |from, to| marks(from, to).into_iter().map(|(label, _)| label).collect::<Vec<_>>();
        assert_eq!(
            labels("2026-01-01T00:00:00Z", "2026-01-05T00:00:00Z"),
            ["01-01", "01-02", "01-03", "01-04", "01-05"]
        );
        assert_eq!(
            labels("2025-11-15T00:00:00Z", "2026-04-15T00:00:00Z"),
            ["2025-12", "2026-01", "2026-02", "2026-03", "2026-04"]
        );
        assert_eq!(labels("2001-06-01T00:00:00Z", "2020-01-01T00:00:00Z"), ["2005", "2010", "2015", "2020"]);
        // Mondays.
        assert_eq!(
            labels("2026-01-01T00:00:00Z", "2026-02-05T00:00:00Z"),
            ["01-05", "01-12", "01-19", "01-26", "02-02"]
        );
    }

    #[test]
    fn numbers_are_written_for_people() {
        for (value, want) in [
            (0.0, "0"),
            (-1234.5, "−1234.5"),
            (1_234_567.891, "1\u{202f}234\u{202f}567.89"),
            (0.12345, "0.1235"),
            (1e20, "1e20"),
        ] {
            assert_eq!(number(value), want);
        }
        for (text, want) in [
            ("1234", "1234"),
            ("-1234567", "−1\u{202f}234\u{202f}567"),
            ("12345.50", "12\u{202f}345.50"),
            ("12345e9", "12345e9"),
        ] {
            assert_eq!(grouped(text), want);
        }
        assert_eq!(moment(0), "1970-01-01");
        assert_eq!(moment(90 * 60 * SECOND), "1970-01-01 01:30");
    }
}
