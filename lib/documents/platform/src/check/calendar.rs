//! Recognises the calendar events of systemd.time(7). Time zones and dates are left to systemd.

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
    fn refuses_times_as_people_say_them() {
        for event in ["3am", "3 AM", "3:00 pm", "nightly", "daily 03:00", "25:00", "3", "1h", "2.30"] {
            assert!(!is_event(event), "{event}");
        }
    }
}
