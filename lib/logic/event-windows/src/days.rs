//! Days and weeks as people have them: from midnight to midnight where they are, through summer time.

use std::cell::Cell;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use pipeline::Zone;
use values::time::MICROS_PER_DAY;

/// Cuts time at midnights.
#[derive(Debug)]
pub(crate) struct Days {
    zone: TimeZone,
    /// How many days a window has.
    count: i64,
    /// A day on which one begins, since 1970.
    first: i64,
    /// The window that was asked for last: most rows are of one.
    last: Cell<(i64, i64)>,
}

impl Days {
    pub(crate) fn new(count: u8, first: u8, zone: Zone) -> Self {
        Self {
            zone: zone.time_zone(),
            count: i64::from(count),
            first: i64::from(first),
            last: Cell::new((i64::MAX, i64::MIN)),
        }
    }

    /// The window a time is in: its start and its end.
    #[inline]
    pub(crate) fn around(&self, time_us: i64) -> (i64, i64) {
        let (start, end) = self.last.get();
        if start <= time_us && time_us < end {
            return (start, end);
        }
        let found = self.find(time_us);
        self.last.set(found);
        found
    }

    #[cold]
    fn find(&self, time_us: i64) -> (i64, i64) {
        let offset =
            Timestamp::from_microsecond(time_us).map_or(0, |time| self.zone.to_offset(time).seconds());
        let day = time_us.saturating_add(i64::from(offset) * 1_000_000).div_euclid(MICROS_PER_DAY);
        let mut day = day - (day - self.first).rem_euclid(self.count);
        // Where clocks are put back over midnight, that day is over all the same.
        while self.midnight(day + self.count) <= time_us
            && self.midnight(day + self.count) > self.midnight(day)
        {
            day += self.count;
        }
        (self.midnight(day), self.midnight(day + self.count))
    }

    /// When a day begins: where midnight is left out, later.
    fn midnight(&self, day: i64) -> i64 {
        let mut text = String::new();
        values::time::write_rfc3339(day.saturating_mul(MICROS_PER_DAY), &mut text);
        let date = text.split('T').next().and_then(|date| date.parse::<Date>().ok());
        let there = date.and_then(|date| self.zone.to_timestamp(date.at(0, 0, 0, 0)).ok());
        // Outside of the calendar there are no zones.
        there.map_or(day.saturating_mul(MICROS_PER_DAY), Timestamp::as_microsecond)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn around(zone: &str, count: u8, first: u8, time: &str) -> [String; 2] {
        let days = Days::new(count, first, zone.parse().unwrap());
        let (start, end) = days.around(values::time::parse_micros(time).unwrap());
        [start, end].map(|time_us| {
            let mut text = String::new();
            values::time::write_rfc3339(time_us, &mut text);
            text
        })
    }

    #[test]
    fn a_day_has_23_or_25_hours_when_clocks_change() {
        assert_eq!(
            around("Europe/Berlin", 1, 0, "2026-03-29T12:00:00Z"),
            ["2026-03-28T23:00:00Z", "2026-03-29T22:00:00Z"]
        );
        assert_eq!(
            around("Europe/Berlin", 1, 0, "2026-10-25T22:59:59Z"),
            ["2026-10-24T22:00:00Z", "2026-10-25T23:00:00Z"]
        );
        // Midnight itself is left out there.
        assert_eq!(
            around("Africa/Cairo", 1, 0, "2026-04-24T12:00:00Z"),
            ["2026-04-23T22:00:00Z", "2026-04-24T21:00:00Z"]
        );
    }

    #[test]
    fn a_week_begins_on_its_first_day() {
        let (monday, sunday) = (4, 3);
        assert_eq!(
            around("UTC", 7, monday, "2026-06-07T23:59:59Z"),
            ["2026-06-01T00:00:00Z", "2026-06-08T00:00:00Z"]
        );
        assert_eq!(
            around("America/New_York", 7, sunday, "2026-11-01T12:00:00Z"),
            ["2026-11-01T04:00:00Z", "2026-11-08T05:00:00Z"]
        );
    }

    #[test]
    fn every_moment_is_in_one_window_and_they_follow_each_other() {
        for zone in ["America/St_Johns", "Australia/Lord_Howe", "Pacific/Apia", "America/Sao_Paulo"] {
            let days = Days::new(1, 0, zone.parse().unwrap());
            let mut time_us = values::time::parse_micros("2009-12-30T00:00:00Z").unwrap();
            for _ in 0..1200 {
                let (start, end) = days.around(time_us);
                assert!(start <= time_us && time_us < end, "{zone}: {start} {time_us} {end}");
                assert_eq!(days.around(end).0, end, "{zone}");
                time_us = end;
            }
        }
    }
}
