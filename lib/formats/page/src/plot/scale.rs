//! Axis scales, tick positions, and the formatting of numbers and times.

use values::time;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tick {
    pub(crate) value: f64,
    pub(crate) label: String,
    /// A second label line with the date or year, set on the first tick of each.
    pub(crate) sublabel: Option<String>,
}

/// A linear mapping from data values to pixel positions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scale {
    pub(crate) min: f64,
    pub(crate) max: f64,
    /// The pixel position of `min`; `end` is that of `max`.
    pub(crate) start: f64,
    pub(crate) end: f64,
}

impl Scale {
    pub(crate) fn position(&self, value: f64) -> f64 {
        let fraction = if self.max > self.min { (value - self.min) / (self.max - self.min) } else { 0.5 };
        self.start + fraction * (self.end - self.start)
    }

    /// Creates a scale that covers the values and ends on round numbers, with about `tick_count` ticks.
    pub(crate) fn numeric(min: f64, max: f64, include_zero: bool, tick_count: usize) -> (Self, Vec<Tick>) {
        let (mut min, mut max) = (min.min(max), max.max(min));
        // Include zero if it is close to the data.
        if include_zero || (min > 0.0 && min < max * 0.6) || (max < 0.0 && max > min * 0.6) {
            min = min.min(0.0);
            max = max.max(0.0);
        }
        if max - min <= max.abs().max(min.abs()) * 1e-9 {
            let padding = if max == 0.0 { 1.0 } else { max.abs() * 0.1 };
            (min, max) =
                if include_zero { (min.min(0.0), max.max(padding)) } else { (min - padding, max + padding) };
        }

        let step = nice_step((max - min) / to_f64(tick_count));
        let first_multiple = (min / step + 1e-9).floor();
        let last_multiple = (max / step - 1e-9).ceil();
        let scale = Self { min: first_multiple * step, max: last_multiple * step, start: 0.0, end: 1.0 };
        let mut ticks = Vec::new();
        let mut multiple = first_multiple;
        while multiple <= last_multiple && ticks.len() < 100 {
            ticks.push(multiple * step);
            multiple += 1.0;
        }

        let labels = format_tick_labels(&ticks, step);
        let tick = |(value, label)| Tick { value, label, sublabel: None };
        (scale, ticks.into_iter().zip(labels).map(tick).collect())
    }

    pub(crate) fn with_pixel_range(self, start: f64, end: f64) -> Self {
        Self { start, end, ..self }
    }
}

/// A logarithmic axis, which shows `log10(value + offset)`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogAxis {
    /// 1 if the axis must show zero, otherwise 0.
    offset: f64,
}

impl LogAxis {
    /// The ratio from which the smaller values would lie flat on a linear axis.
    const MIN_RATIO: f64 = 100.0;
    /// The lowest power of ten that is a normal number. The tick below a smaller value could be zero.
    const MIN_VALUE: f64 = 1e-307;

    /// Returns an axis if the peaks of the series, or all values, span orders of magnitude.
    pub(crate) fn if_needed(min: f64, max: f64, lowest_peak: f64) -> Option<Self> {
        let has_flat_series = lowest_peak > 0.0 && max >= lowest_peak * Self::MIN_RATIO;
        if min >= Self::MIN_VALUE && (has_flat_series || max >= min * 10.0 * Self::MIN_RATIO) {
            Some(Self { offset: 0.0 })
        } else if min == 0.0 && has_flat_series && lowest_peak >= 1.0 {
            Some(Self { offset: 1.0 })
        } else {
            None
        }
    }

    pub(crate) fn project(self, value: f64) -> f64 {
        (value + self.offset).log10()
    }

    /// Returns the scale of the projected values, with ticks at powers of ten.
    #[expect(clippy::cast_possible_truncation, reason = "exponents of finite numbers are small")]
    pub(crate) fn scale(self, min: f64, max: f64) -> (Scale, Vec<Tick>) {
        let first = min.max(self.offset * 10.0).log10().floor() as i32;
        let last = max.log10().ceil().min(308.0) as i32;
        let step = usize::try_from((last - first) / 8).unwrap_or_default() + 1;
        let powers = (first..=last).step_by(step).map(|exponent| 10_f64.powi(exponent));
        let values = (self.offset > 0.0).then_some(0.0).into_iter().chain(powers);
        let ticks: Vec<_> = values
            .map(|value| Tick { value: self.project(value), label: format_number(value), sublabel: None })
            .collect();
        let min = ticks.first().map_or(0.0, |tick| tick.value);
        (Scale { min, max: self.project(10_f64.powi(last).max(max)), start: 0.0, end: 1.0 }, ticks)
    }
}

#[expect(clippy::cast_precision_loss, reason = "the counts are small")]
pub(crate) fn to_f64(count: usize) -> f64 {
    count as f64
}

/// Returns the smallest step of 1, 2 or 5 times a power of ten that is at least `min_step`.
fn nice_step(min_step: f64) -> f64 {
    let magnitude = 10_f64.powf(min_step.log10().floor());
    let factor = [1.0, 2.0, 5.0, 10.0].into_iter().find(|factor| factor * magnitude >= min_step * 0.999_999);
    (factor.unwrap_or(10.0) * magnitude).max(f64::MIN_POSITIVE)
}

const SI_PREFIXES: [(f64, &str); 4] = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];

/// Formats the ticks of an axis with one common SI prefix, and with enough decimals to distinguish them.
fn format_tick_labels(ticks: &[f64], step: f64) -> Vec<String> {
    let max_abs = ticks.iter().fold(0.0_f64, |max_abs, tick| max_abs.max(tick.abs()));
    if !(1e-6..1e15).contains(&max_abs) && max_abs != 0.0 {
        return ticks
            .iter()
            .map(|tick| if *tick == 0.0 { "0".to_owned() } else { format!("{tick:.2e}") })
            .collect();
    }

    // Numbers of up to four digits get no prefix.
    let is_unit_suitable = |unit: f64| max_abs >= if unit > 1e3 { unit } else { 1e4 };
    let (unit, prefix) =
        SI_PREFIXES.into_iter().find(|(unit, _)| is_unit_suitable(*unit)).unwrap_or((1.0, ""));
    let decimal_places = (0..12).find(|decimal_places| {
        let scaled_step = step / unit * 10_f64.powi(*decimal_places);
        (scaled_step - scaled_step.round()).abs() < 1e-6 * scaled_step
    });
    let decimal_places = usize::try_from(decimal_places.unwrap_or(12)).unwrap_or_default();
    let format_tick = |tick: &f64| {
        let number_text = group_thousands(&format!("{:.decimal_places$}", tick / unit));
        if *tick == 0.0 || prefix.is_empty() { number_text } else { format!("{number_text} {prefix}") }
    };
    ticks.iter().map(format_tick).collect()
}

pub(crate) fn format_number(value: f64) -> String {
    let magnitude = value.abs();
    if magnitude != 0.0 && !(1e-4..1e15).contains(&magnitude) {
        return format!("{value:e}");
    }
    let number_text = format!("{value:.*}", if magnitude >= 100.0 { 2 } else { 4 });
    let number_text = number_text.trim_end_matches('0').trim_end_matches('.');
    group_thousands(if number_text == "-0" { "0" } else { number_text })
}

/// Separates the thousands of a decimal number with narrow spaces (ISO 80000-1). The digits of other
/// notations are not grouped.
pub fn group_thousands(text: &str) -> String {
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("−", rest));
    let (integer, fraction) = text.find('.').map_or((text, ""), |point| text.split_at(point));
    let should_group = integer.len() > 4 && integer.bytes().all(|byte| byte.is_ascii_digit());
    let mut grouped_digits = String::from(sign);
    for (index, digit) in integer.chars().enumerate() {
        if index > 0 && should_group && (integer.len() - index).is_multiple_of(3) {
            grouped_digits.push('\u{202f}');
        }
        grouped_digits.push(digit);
    }

    grouped_digits + fraction
}

/// Formats a time, omitting the seconds and the time of day if they are zero.
pub(crate) fn format_time(time_us: i64) -> String {
    let mut timestamp = String::new();
    time::write_rfc3339(time_us, &mut timestamp);
    let timestamp = timestamp.trim_end_matches('Z').replace('T', " ");
    let timestamp = timestamp.trim_suffix(":00");
    timestamp.trim_suffix(" 00:00").to_owned()
}

const SECOND_US: i64 = 1_000_000;
/// The round tick intervals below half a day, in seconds.
const TICK_INTERVALS_SECS: [i64; 15] =
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 3 * 3600, 6 * 3600];

/// Returns about `max_ticks` ticks between two times, at whole minutes, hours, days, months or years.
#[expect(clippy::cast_possible_truncation, reason = "charts do not need microsecond precision")]
pub(crate) fn time_ticks(start: f64, end: f64, max_ticks: usize) -> Vec<Tick> {
    let start = start as i64;
    let end = end as i64;
    let min_step = (end - start) / i64::try_from(max_ticks.max(1)).unwrap_or(1);
    let day_intervals_secs = [1, 2, 7, 14].map(|days| days * 86_400);
    let fixed_steps = TICK_INTERVALS_SECS
        .into_iter()
        .chain([12 * 3600])
        .chain(day_intervals_secs)
        .map(|seconds| seconds * SECOND_US);

    let mut tick_times = Vec::new();
    if let Some(step) = fixed_steps.into_iter().find(|step| *step >= min_step) {
        // Weeks start on Monday, but the Unix epoch was a Thursday.
        let week_offset_us =
            if step % (7 * time::MICROS_PER_DAY) == 0 { 4 * time::MICROS_PER_DAY } else { 0 };
        let mut tick_time = (start - week_offset_us).div_euclid(step) * step + week_offset_us;
        while tick_time <= end {
            if tick_time >= start {
                tick_times.push(tick_time);
            }
            tick_time += step;
        }

        // The labels are cut from `YYYY-MM-DDTHH:MM:SS`: the time above the date, or else `MM-DD` above the year.
        let time_of_day_range = if step < 60 * SECOND_US { 11..19 } else { 11..16 };
        return label_time_ticks(
            &tick_times,
            |text| {
                if step < time::MICROS_PER_DAY {
                    text[time_of_day_range.clone()].to_owned()
                } else {
                    text[5..10].to_owned()
                }
            },
            |text| if step < time::MICROS_PER_DAY { text[..10].to_owned() } else { text[..4].to_owned() },
        );
    }

    // Longer steps are whole months, which differ in length.
    let step_months = (min_step / (30 * time::MICROS_PER_DAY)).max(1);
    let step_months = [1, 3, 6, 12, 24, 60, 120, 240, 600, 1200, 6000]
        .into_iter()
        .find(|step| *step >= step_months)
        .unwrap_or(12_000);
    let mut start_timestamp = String::new();
    time::write_rfc3339(start, &mut start_timestamp);

    // Months are counted from January of the year 0.
    let first_month = start_timestamp[..4].parse::<i64>().unwrap_or(1970) * 12 / step_months * step_months;
    for month in (first_month..first_month + 12 * 10_000).step_by(usize::try_from(step_months).unwrap_or(1)) {
        let Some(days) = time::parse_days(&format!("{:04}-{:02}-01", month / 12, month % 12 + 1)) else {
            break;
        };
        let tick_time = i64::from(days) * time::MICROS_PER_DAY;
        if tick_time > end {
            break;
        }
        if tick_time >= start {
            tick_times.push(tick_time);
        }
    }

    label_time_ticks(
        &tick_times,
        |text| text[..if step_months < 12 { 7 } else { 4 }].to_owned(),
        |_| String::new(),
    )
}

#[expect(clippy::cast_precision_loss, reason = "charts do not need microsecond precision")]
fn label_time_ticks(
    tick_times: &[i64],
    label: impl Fn(&str) -> String,
    sublabel: impl Fn(&str) -> String,
) -> Vec<Tick> {
    let mut previous_sublabel = String::new();
    let tick = |tick_time: &i64| {
        let mut timestamp = String::new();
        time::write_rfc3339(*tick_time, &mut timestamp);
        let current_sublabel = sublabel(&timestamp);
        let changed_sublabel = if !current_sublabel.is_empty() && current_sublabel != previous_sublabel {
            Some(current_sublabel.clone())
        } else {
            None
        };
        previous_sublabel = current_sublabel;
        Tick { value: *tick_time as f64, label: label(&timestamp), sublabel: changed_sublabel }
    };
    tick_times.iter().map(tick).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tick_labels(min: f64, max: f64) -> Vec<String> {
        Scale::numeric(min, max, false, 5).1.into_iter().map(|tick| tick.label).collect()
    }

    #[test]
    fn numeric_ticks_are_round_and_cover_all_values() {
        assert_eq!(tick_labels(0.0, 97.0), ["0", "20", "40", "60", "80", "100"]);
        assert_eq!(tick_labels(0.012, 0.055), ["0.00", "0.02", "0.04", "0.06"]);
        assert_eq!(tick_labels(-3.0, 12.0), ["−5", "0", "5", "10", "15"]);
        assert_eq!(tick_labels(3_000.0, 41_000.0), ["0", "10 k", "20 k", "30 k", "40 k", "50 k"]);
        assert_eq!(tick_labels(1001.0, 1003.0), ["1001.0", "1001.5", "1002.0", "1002.5", "1003.0"]);
        assert_eq!(tick_labels(7.0, 7.0).len(), 5);
        assert_eq!(tick_labels(0.0, 0.0), ["−1.0", "−0.5", "0.0", "0.5", "1.0"]);
    }

    #[test]
    fn time_ticks_fall_on_clock_and_calendar_boundaries() {
        #[expect(clippy::cast_precision_loss, reason = "charts do not need microsecond precision")]
        let parse_time = |text: &str| time::parse_micros(text).unwrap() as f64;
        let ticks = |from, to| {
            time_ticks(parse_time(from), parse_time(to), 6)
                .into_iter()
                .map(|tick| (tick.label, tick.sublabel))
                .collect::<Vec<_>>()
        };

        let day = |text: &str| Some(text.to_owned());
        assert_eq!(
            ticks("2026-01-01T22:10:00Z", "2026-01-02T01:20:00Z"),
            [
                ("23:00".to_owned(), day("2026-01-01")),
                ("00:00".to_owned(), day("2026-01-02")),
                ("01:00".to_owned(), None)
            ]
        );

        let labels = |from, to| ticks(from, to).into_iter().map(|(label, _)| label).collect::<Vec<_>>();
        assert_eq!(
            labels("2026-01-01T00:00:00Z", "2026-01-05T00:00:00Z"),
            ["01-01", "01-02", "01-03", "01-04", "01-05"]
        );
        assert_eq!(
            labels("2025-11-15T00:00:00Z", "2026-04-15T00:00:00Z"),
            ["2025-12", "2026-01", "2026-02", "2026-03", "2026-04"]
        );

        assert_eq!(labels("2001-06-01T00:00:00Z", "2020-01-01T00:00:00Z"), ["2005", "2010", "2015", "2020"]);
        // Weekly ticks fall on Mondays.
        assert_eq!(
            labels("2026-01-01T00:00:00Z", "2026-02-05T00:00:00Z"),
            ["01-05", "01-12", "01-19", "01-26", "02-02"]
        );
    }

    #[test]
    fn formats_numbers_and_times_for_display() {
        for (value, expected) in [
            (0.0, "0"),
            (-1234.5, "−1234.5"),
            (1_234_567.891, "1\u{202f}234\u{202f}567.89"),
            (0.12345, "0.1235"),
            (1e20, "1e20"),
        ] {
            assert_eq!(format_number(value), expected);
        }

        for (text, expected) in [
            ("1234", "1234"),
            ("-1234567", "−1\u{202f}234\u{202f}567"),
            ("12345.50", "12\u{202f}345.50"),
            ("12345e9", "12345e9"),
        ] {
            assert_eq!(group_thousands(text), expected);
        }

        assert_eq!(format_time(0), "1970-01-01");
        assert_eq!(format_time(90 * 60 * SECOND_US), "1970-01-01 01:30");
    }
}
