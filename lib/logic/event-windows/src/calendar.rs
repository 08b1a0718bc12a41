//! Calendar windows: days and weeks from local midnight to local midnight, across daylight saving changes.

use std::cell::Cell;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use pipeline::Zone;
use values::time::MICROS_PER_DAY;

/// Assigns timestamps to windows that start at local midnight.
#[derive(Debug)]
pub(crate) struct CalendarWindows {
    zone: TimeZone,
    length_days: i64,
    /// A day on which a window starts, counted from 1970-01-01.
    anchor_day: i64,
    /// The result of the last lookup, cached because consecutive rows mostly share a window.
    cached_window: Cell<(i64, i64)>,
}

impl CalendarWindows {
    pub(crate) fn new(length_days: u8, anchor_day: u8, zone: Zone) -> Self {
        Self {
            zone: zone.time_zone(),
            length_days: i64::from(length_days),
            anchor_day: i64::from(anchor_day),
            cached_window: Cell::new((i64::MAX, i64::MIN)),
        }
    }

    /// Returns the start and end of the window that contains `time_us`.
    #[inline]
    pub(crate) fn window_containing(&self, time_us: i64) -> (i64, i64) {
        let (start, end) = self.cached_window.get();
        if start <= time_us && time_us < end {
            return (start, end);
        }
        let window = self.compute_window(time_us);
        self.cached_window.set(window);
        window
    }

    #[cold]
    fn compute_window(&self, time_us: i64) -> (i64, i64) {
        let offset =
            Timestamp::from_microsecond(time_us).map_or(0, |time| self.zone.to_offset(time).seconds());
        let day = time_us.saturating_add(i64::from(offset) * 1_000_000).div_euclid(MICROS_PER_DAY);
        let mut day = day - (day - self.anchor_day).rem_euclid(self.length_days);

        // If clocks are set back across midnight, the local date is yesterday's again, but yesterday's window
        // has ended.
        while self.start_of_day(day + self.length_days) <= time_us
            && self.start_of_day(day + self.length_days) > self.start_of_day(day)
        {
            day += self.length_days;
        }
        (self.start_of_day(day), self.start_of_day(day + self.length_days))
    }

    /// Returns the start of a day, which is after 00:00 if daylight saving time skips midnight.
    fn start_of_day(&self, day: i64) -> i64 {
        let mut utc_midnight = String::new();
        values::time::write_rfc3339(day.saturating_mul(MICROS_PER_DAY), &mut utc_midnight);
        let date = utc_midnight.split('T').next().and_then(|date| date.parse::<Date>().ok());
        let local_start = date.and_then(|date| self.zone.to_timestamp(date.at(0, 0, 0, 0)).ok());
        // Days outside the calendar's range fall back to UTC.
        local_start.map_or(day.saturating_mul(MICROS_PER_DAY), Timestamp::as_microsecond)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window_bounds(zone: &str, length_days: u8, anchor_day: u8, time: &str) -> [String; 2] {
        let days = CalendarWindows::new(length_days, anchor_day, zone.parse().unwrap());
        let (start, end) = days.window_containing(values::time::parse_micros(time).unwrap());
        [start, end].map(|time_us| {
            let mut timestamp = String::new();
            values::time::write_rfc3339(time_us, &mut timestamp);
            timestamp
        })
    }

    #[test]
    fn a_day_has_23_or_25_hours_when_clocks_change() {
        assert_eq!(
            window_bounds("Europe/Berlin", 1, 0, "2026-03-29T12:00:00Z"),
            ["2026-03-28T23:00:00Z", "2026-03-29T22:00:00Z"]
        );
        assert_eq!(
            window_bounds("Europe/Berlin", 1, 0, "2026-10-25T22:59:59Z"),
            ["2026-10-24T22:00:00Z", "2026-10-25T23:00:00Z"]
        );

        // In Cairo the clock change skips midnight itself.
        assert_eq!(
            window_bounds("Africa/Cairo", 1, 0, "2026-04-24T12:00:00Z"),
            ["2026-04-23T22:00:00Z", "2026-04-24T21:00:00Z"]
        );
    }

    #[test]
    fn a_week_starts_on_the_configured_weekday() {
        let monday = 4;
        let sunday = 3;
        assert_eq!(
            window_bounds("UTC", 7, monday, "2026-06-07T23:59:59Z"),
            ["2026-06-01T00:00:00Z", "2026-06-08T00:00:00Z"]
        );
        assert_eq!(
            window_bounds("America/New_York", 7, sunday, "2026-11-01T12:00:00Z"),
            ["2026-11-01T04:00:00Z", "2026-11-08T05:00:00Z"]
        );
    }

    #[test]
    fn windows_are_contiguous_across_clock_changes() {
        for zone in ["America/St_Johns", "Australia/Lord_Howe", "Pacific/Apia", "America/Sao_Paulo"] {
            let days = CalendarWindows::new(1, 0, zone.parse().unwrap());
            let mut time_us = values::time::parse_micros("2009-12-30T00:00:00Z").unwrap();
            for _ in 0..1200 {
                let (start, end) = days.window_containing(time_us);
                assert!(start <= time_us && time_us < end, "{zone}: {start} {time_us} {end}");
                assert_eq!(days.window_containing(end).0, end, "{zone}");
                time_us = end;
            }
        }
    }
}
