//! Validates the schedule of a `CronJob` as the API server does (`ParseStandard` of robfig/cron).

use std::ops::RangeInclusive;

const FIELDS: [(RangeInclusive<usize>, &str); 5] = [
    (0..=59, ""),
    (0..=23, ""),
    (1..=31, ""),
    (1..=12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    (0..=6, "sun mon tue wed thu fri sat"),
];

pub(super) fn is_schedule(text: &str) -> bool {
    if let Some(name) = text.strip_prefix('@') {
        return ["yearly", "annually", "monthly", "weekly", "daily", "midnight", "hourly"].contains(&name)
            || name.strip_prefix("every ").is_some_and(|interval| interval.ends_with(['s', 'm', 'h']));
    }
    text.split_whitespace().zip(&FIELDS).all(|(field, (bounds, names))| {
        field.split(',').filter(|item| !item.is_empty()).all(|item| is_range(item, bounds, names))
    })
}

fn is_range(item: &str, bounds: &RangeInclusive<usize>, names: &str) -> bool {
    let number = |word: &str| {
        let named = names.split_whitespace().position(|name| name.eq_ignore_ascii_case(word));
        named
            .map(|index| bounds.start() + index)
            .or(word.parse().ok())
            .filter(|number| bounds.contains(number))
    };

    let (range, step) = item.split_once('/').unwrap_or((item, "1"));
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    step.parse::<usize>().is_ok_and(|step| step > 0)
        && (matches!(first, "*" | "?")
            || number(first).zip(number(last)).is_some_and(|(first, last)| first <= last))
}

#[cfg(test)]
mod tests {
    use super::is_schedule;

    #[test]
    fn refuses_what_cron_takes_but_kubernetes_does_not() {
        for valid in ["*/5 * * * *", "0 8-18/2 ? JAN,jul mon-fri", "@hourly", "@every 1h30m"] {
            assert!(is_schedule(valid), "{valid}");
        }
        for invalid in
            ["0 0 * * 7", "60 * * * *", "*/0 * * * *", "0 22-2 * * *", "H * * * *", "@reboot", "@every 1d"]
        {
            assert!(!is_schedule(invalid), "{invalid}");
        }
    }
}
