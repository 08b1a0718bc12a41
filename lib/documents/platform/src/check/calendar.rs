//! Recognises the calendar events of systemd.time(7). Time zones and dates are left to systemd.

use std::time::Duration;

const SHORTHANDS: [&str; 13] = [
    "minutely",
    "hourly",
    "daily",
    "weekly",
    "monthly",
    "quarterly",
    "semiannually",
    "semi-annually",
    "biannually",
    "bi-annually",
    "yearly",
    "annually",
    "anually",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Returns whether the text is a shorthand, or some of weekdays, date and time, with an optional time zone.
pub(super) fn is_event(text: &str) -> bool {
    let mut words: Vec<_> = text.split_whitespace().collect();
    if words.len() > 1 {
        words.pop_if(|word| is_time_zone(word));
    }
    if matches!(words[..], [word] if SHORTHANDS.contains(&word.to_lowercase().as_str())) {
        return true;
    }

    let mut words = words.into_iter().peekable();
    words.next_if(|word| is_weekdays(&word.to_lowercase()));
    words.next_if(|word| word.contains(['-', '~']) && is_numeric(word, "-~"));
    words.next_if(|word| is_time(word));
    words.next().is_none()
}

/// Returns an upper bound of the time between two occurrences of an event, and at least an hour.
pub fn longest_interval(event: &str) -> Duration {
    let mut hours = 1;
    for word in event.to_lowercase().split_whitespace() {
        let of_word = match word {
            "minutely" | "hourly" => 1,
            "daily" => 24,
            "weekly" => 7 * 24,
            "monthly" => 31 * 24,
            _ if SHORTHANDS.contains(&word) => 366 * 24,
            _ if is_weekdays(word) => 7 * 24,
            _ if is_time(word) => longest_gap_in_hours(word.split(':').next().unwrap_or_default()),
            _ if is_numeric(word, "-~") => longest_gap_in_days(word) * 24,
            _ => 1,
        };
        hours = hours.max(of_word);
    }

    Duration::from_hours(hours)
}

/// Returns the longest gap between the hours that `field` lists, such as `2`, `1,13`, `8..17` or `0/6`.
fn longest_gap_in_hours(field: &str) -> u64 {
    let mut hours = Vec::new();
    for item in field.split(',') {
        let (range, step) = item.split_once('/').unwrap_or((item, ""));
        let (first, last) = match range.split_once("..") {
            Some(bounds) => bounds,
            None if range == "*" || !step.is_empty() => (range, "23"),
            None => (range, range),
        };
        let range = first.parse::<u64>().unwrap_or(0)..=last.parse().unwrap_or(23).min(23);
        hours.extend(range.step_by(step.parse().unwrap_or(1).max(1)));
    }

    hours.sort_unstable();
    // The last gap ends at the first hour of the next day.
    hours.extend(hours.first().map(|first| first + 24));
    hours.array_windows().map(|[earlier, later]| later - earlier).max().unwrap_or(24)
}

/// Returns an upper bound of the days between two occurrences of a date such as `*-*-01`; 0 for every day.
fn longest_gap_in_days(date: &str) -> u64 {
    // The parts are in reverse order: day, month, year.
    match date.rsplit(['-', '~']).collect::<Vec<_>>()[..] {
        ["*", "*", ..] => 0,
        // A month may lack the day.
        [_, "*", ..] => 62,
        _ => 366,
    }
}

fn is_time_zone(word: &str) -> bool {
    let is_name = word.starts_with(|c: char| c.is_ascii_uppercase()) && !["AM", "PM"].contains(&word);
    is_name || word.eq_ignore_ascii_case("utc")
}

fn is_weekdays(word: &str) -> bool {
    let is_day = |name: &str| WEEKDAYS.iter().any(|day| name == *day || name == &day[..3]);
    word.trim_end_matches(',').replace("..", "-").split([',', '-']).all(is_day)
}

fn is_numeric(word: &str, separators: &str) -> bool {
    word.chars().all(|c| c.is_ascii_digit() || "*,./".contains(c) || separators.contains(c))
}

fn is_time(word: &str) -> bool {
    let is_below = |(field, limit): (&str, u32)| field.parse().ok().is_none_or(|number: u32| number < limit);
    word.contains(':') && is_numeric(word, ":") && word.split(':').zip([24, 60, 60]).all(is_below)
}

#[cfg(test)]
mod tests {
    use super::is_event;

    #[test]
    fn accepts_each_form_of_the_grammar() {
        for event in [
            "daily",
            "Weekly Pacific/Auckland",
            "hourly utc",
            "Sat",
            "Mon..Wed,Friday 03:15",
            "mon-fri *-*-* 1,13:00:30.5",
            "Wed, 17:48",
            "*-02~03",
            "10-15",
            "*:2/3",
            "8..17:00 UTC",
        ] {
            assert!(is_event(event), "{event}");
        }
    }

    #[test]
    fn the_interval_is_the_longest_gap() {
        for (event, hours) in [
            ("daily", 24),
            ("02:30", 24),
            ("*-*-* 0/6:00 UTC", 6),
            ("8..17:00", 15),
            ("1,13:00", 12),
            ("*:0/15", 1),
            ("Sat 03:00", 168),
            ("*-*-01 04:00", 62 * 24),
        ] {
            assert_eq!(super::longest_interval(event).as_secs(), hours * 3600, "{event}");
        }
    }

    #[test]
    fn refuses_times_as_people_say_them() {
        for event in ["3am", "3 AM", "3:00 pm", "nightly", "daily 03:00", "25:00", "3", "1h", "2.30"] {
            assert!(!is_event(event), "{event}");
        }
    }
}
