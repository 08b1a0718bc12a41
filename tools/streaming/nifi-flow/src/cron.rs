//! Converts a crontab(5) schedule to NiFi's format, which has six fields and starts with the seconds.

const WEEKDAY_NAMES: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// Returns the equivalent NiFi cron expression. Weekdays are written as names, because NiFi versions have
/// numbered them both from 1 and from 0.
pub(crate) fn to_nifi(cron: &str) -> Result<String, String> {
    let cron_fields: Vec<_> = cron.split_whitespace().collect();
    let [minute, hour, day, month, weekday] = cron_fields[..] else {
        return Err("expected five fields".into());
    };
    let wraps_around = |item: &str| {
        item.split_once('-').is_some_and(|(from, to)| from.parse::<u32>().ok() > to.parse().ok())
    };
    if cron.split([' ', ',', '/']).any(wraps_around) {
        return Err("NiFi accepts no range that wraps around".into());
    }
    let weekday_names = parse_weekdays(weekday).ok_or("unknown day of the week")?;
    let (day, weekday) = match (day, weekday_names.len()) {
        (day, 7) => (day, "?".to_owned()),
        ("*", _) => ("?", weekday_names.join(",")),
        _ => return Err("both a day of the month and a day of the week: NiFi accepts only one".into()),
    };
    Ok(format!("0 {minute} {hour} {day} {month} {weekday}"))
}

fn parse_weekdays(field: &str) -> Option<Vec<&'static str>> {
    let mut selected = [false; 7];
    for part in field.split(',') {
        let (range, step) = part.split_once('/').unwrap_or((part, "1"));
        let step: usize = step.parse().ok().filter(|step| *step > 0)?;
        let (first_day, last_day) = match range.split_once('-') {
            None if range == "*" => (0, 6),
            None if part.contains('/') => (range.parse().ok()?, 6),
            None => (range.parse().ok()?, range.parse().ok()?),
            Some((first_day, last_day)) => (first_day.parse().ok()?, last_day.parse().ok()?),
        };
        let last_day: usize = last_day;
        (first_day..=last_day.min(7)).step_by(step).for_each(|day: usize| selected[day % 7] = true);
    }
    Some(
        WEEKDAY_NAMES
            .into_iter()
            .zip(selected)
            .filter_map(|(day, selected)| selected.then_some(day))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_weekdays_to_names_and_leaves_one_day_field_open() {
        for (cron, expected) in [
            ("*/5 * * * *", "0 */5 * * * ?"),
            ("0 2 1 * *", "0 0 2 1 * ?"),
            ("0 2 * * 1-5", "0 0 2 ? * MON,TUE,WED,THU,FRI"),
            ("0 2 * * 7", "0 0 2 ? * SUN"),
            ("0 2 * * 0,*/3", "0 0 2 ? * SUN,WED,SAT"),
        ] {
            assert_eq!(to_nifi(cron).as_deref(), Ok(expected), "{cron}");
        }
        assert!(to_nifi("0 2 1 * 1").is_err());
    }
}
