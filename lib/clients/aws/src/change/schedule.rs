//! Parses the `cron(…)` and `rate(…)` schedule expressions of AWS.
//!
//! <https://docs.aws.amazon.com/imagebuilder/latest/userguide/cron-expressions.html>

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const MAX_DAYS_OF_MONTH: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

/// The values that the fields of a cron expression match, as far as commands need them.
#[derive(Debug)]
pub struct Cron {
    /// The minutes of the hour, 0 to 59.
    pub minutes: BTreeSet<u32>,
    /// The months, 1 to 12.
    pub months: BTreeSet<u32>,
    /// The years, 1970 to 2199.
    pub years: BTreeSet<u32>,
}

impl Cron {
    /// Parses the six fields: minute, hour, day of the month, month, day of the week and year.
    ///
    /// # Errors
    /// Returns the reason why AWS would reject the expression, or why it matches no date.
    pub fn parse(fields: &[&str]) -> Result<Self, String> {
        let [minute, hour, day, month, weekday, year] = *fields else {
            return Err("cron(…) needs six fields, with `?` for the day of the month or of the week".into());
        };
        if (day == "?") == (weekday == "?") {
            return Err("cron(…) needs `?` for either the day of the month or the day of the week".into());
        }

        parse_field(hour, "hour", 0..=23, &[])?;
        let months = parse_field(month, "month", 1..=12, &MONTHS)?;
        let day = day.to_ascii_uppercase();
        let weekday = weekday.to_ascii_uppercase();
        // `L` means the last one, `FRI#2` the second Friday, and `15W` the working day nearest to the 15th.
        if day == "?" && weekday != "L" {
            let nth =
                weekday.split_once('#').filter(|(_, week)| matches!(*week, "1" | "2" | "3" | "4" | "5"));
            let weekday = nth.map_or(weekday.trim_end_matches('L'), |(weekday, _)| weekday);
            parse_field(weekday, "day of the week", 1..=7, &WEEKDAYS)?;
        } else if day != "?" && !day.starts_with('L') {
            let days = parse_field(day.trim_end_matches('W'), "day of the month", 1..=31, &[])?;
            let has_day =
                |month: &u32| days.range(..=MAX_DAYS_OF_MONTH[*month as usize - 1]).next().is_some();
            if !months.iter().any(has_day) {
                return Err(format!("the month {month} has no day {day}"));
            }
        }

        let minutes = parse_field(minute, "minute", 0..=59, &[])?;
        Ok(Self { minutes, months, years: parse_field(year, "year", 1970..=2199, &[])? })
    }

    /// Whether all of the expression's years are over.
    pub fn has_ended(&self) -> bool {
        let now = values::time::format_millis(std::time::SystemTime::now()).to_string();
        self.years.last().is_some_and(|last_year| *last_year.to_string() < now[..4])
    }
}

/// Expands a list of values, ranges and increments. `names` stand for the first values of `range`.
fn parse_field(
    field: &str,
    label: &str,
    range: RangeInclusive<u32>,
    names: &[&str],
) -> Result<BTreeSet<u32>, String> {
    let parse_value = |text: &str| {
        let named = range.clone().zip(names).find(|(_, name)| name.eq_ignore_ascii_case(text));
        named.map(|(value, _)| value).or(text.parse().ok()).filter(|value| range.contains(value))
    };
    let expand = |item: &str| {
        let (span, step) = item.split_once('/').map_or((item, None), |(span, step)| (span, Some(step)));
        let (first, last) = if span == "*" {
            (*range.start(), *range.end())
        } else {
            match span.split_once('-') {
                Some((first, last)) => (parse_value(first)?, parse_value(last)?),
                None if step.is_some() => (parse_value(span)?, *range.end()),
                None => (parse_value(span)?, parse_value(span)?),
            }
        };

        let step = step.unwrap_or("1").parse().ok().filter(|step| *step > 0)?;
        // A range such as `fri-mon` wraps around.
        let values = (first..=*range.end()).chain(range.clone());
        let count = values.clone().position(|value| value == last)? + 1;
        Some(values.take(count).step_by(step))
    };
    let values: Option<Vec<_>> = field.split(',').map(expand).collect();
    values
        .map(|values| values.into_iter().flatten().collect())
        .ok_or_else(|| format!("`{field}` is not a valid {label}: use {} to {}", range.start(), range.end()))
}

/// Parses the inside of `rate(…)`, and returns the interval in minutes.
///
/// # Errors
/// Returns the reason why AWS would reject the expression.
pub fn parse_rate_minutes(rate: &str) -> Result<u64, String> {
    let (count, unit) = rate.split_once(' ').unwrap_or_default();
    let count = count.parse::<u32>().ok().filter(|count| *count > 0);
    let singular_unit = if count == Some(1) { Some(unit) } else { unit.strip_suffix('s') };
    match (count.map(u64::from), singular_unit) {
        (Some(count), Some("minute")) => Ok(count),
        (Some(count), Some("hour")) => Ok(count * 60),
        (Some(count), Some("day")) => Ok(count * 24 * 60),
        _ => Err("expected a rate in minutes, hours or days, such as rate(1 day) or rate(7 days)".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(expression: &str) -> Result<Cron, String> {
        Cron::parse(&expression.split(' ').collect::<Vec<_>>())
    }

    #[test]
    fn accepts_all_documented_wildcards() {
        for expression in [
            "0 10 ? * 2-6 *",
            "0 18 ? jan,Feb fri-mon *",
            "30 22 ? * tue#2 *",
            "0 0 ? * 3L *",
            "0 0 L * ? *",
            "0 0 3W * ? 2030-2040",
            "0 0/12 */2 * ? *",
            "0 0 29 2 ? *",
        ] {
            assert!(parse(expression).is_ok(), "{expression}");
        }

        assert_eq!(parse("5/20,1-2 * * * ? *").unwrap().minutes, [1, 2, 5, 25, 45].into());
    }

    #[test]
    fn rejects_values_out_of_range_and_dates_that_do_not_exist() {
        for expression in [
            "0 24 * * ? *",
            "0 4 ? * 0 *",
            "0 4 ? * ? *",
            "0 4 ? * mon#6 *",
            "*/0 4 * * ? *",
            "0 4 30 feb ? *",
        ] {
            assert!(parse(expression).is_err(), "{expression}");
        }

        assert!(parse("0 4 1 * ? 2020").unwrap().has_ended() && !parse("0 4 1 * ? *").unwrap().has_ended());
    }

    #[test]
    fn the_unit_of_a_rate_agrees_with_its_number() {
        assert_eq!(["1 hour", "2 days", "30 minutes"].map(parse_rate_minutes), [Ok(60), Ok(2880), Ok(30)]);
        assert!(
            ["1 hours", "5 hour", "0 days", "1 week", "daily"]
                .iter()
                .all(|rate| parse_rate_minutes(rate).is_err())
        );
    }
}
