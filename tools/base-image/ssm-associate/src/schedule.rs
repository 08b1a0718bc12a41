//! Validates the schedule of an association.
//!
//! <https://docs.aws.amazon.com/systems-manager/latest/userguide/reference-cron-and-rate-expressions.html>

use aws::change::{Cron, parse_rate_minutes};

const MIN_INTERVAL_MINUTES: u32 = 30;
const MAX_RATE_MINUTES: u64 = 31 * 24 * 60;

/// Checks a schedule against the limits of State Manager. Returns a warning if it may not run as written.
pub(crate) fn validate(schedule: &str) -> Result<Option<&'static str>, String> {
    let call = schedule.strip_suffix(')').and_then(|call| call.split_once('('));
    match call.filter(|_| schedule.len() <= 256) {
        Some(("cron", fields)) => validate_cron(fields),
        Some(("rate", rate)) => {
            let is_supported =
                (MIN_INTERVAL_MINUTES.into()..MAX_RATE_MINUTES).contains(&parse_rate_minutes(rate)?);
            is_supported
                .then_some(None)
                .ok_or("a rate must be at least 30 minutes, and less than 31 days".into())
        }
        Some(("at", time)) if time.contains('T') && time.parse::<cli::Timestamp>().is_ok() => Ok(None),
        Some(("at", _)) => Err("expected a time such as at(2030-01-31T02:00:00)".into()),
        _ => Err("a schedule must be `cron(…)`, `rate(…)` or `at(…)`, such as cron(0 2 ? * SUN *)".into()),
    }
}

fn validate_cron(fields: &str) -> Result<Option<&'static str>, String> {
    let mut fields: Vec<_> = fields.split_whitespace().collect();
    if fields.len() == 7 && !matches!(fields.remove(0), "0" | "00") {
        return Err("the first of seven fields is the second, which must be 0".into());
    }

    let cron = Cron::parse(&fields)?;
    let minutes: Vec<_> = cron.minutes.iter().collect();
    if minutes.array_windows().any(|&[minute, next]| next - minute < MIN_INTERVAL_MINUTES) {
        return Err("an association runs at most every 30 minutes".into());
    }

    Ok(if cron.has_ended() {
        Some("its year is over, so it never runs")
    } else if cron.months.len() < 12 {
        Some("State Manager does not support months in a schedule")
    } else {
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_intervals_that_state_manager_supports() {
        for schedule in [
            "rate(30 minutes)",
            "rate(30 days)",
            "cron(0/30 * * * ? *)",
            "cron(0 */30 * * * ? *)",
            "cron(30 23 ? * TUE#3 *)",
            "at(2030-07-07T15:55:00)",
        ] {
            assert_eq!(validate(schedule), Ok(None), "{schedule}");
        }

        assert!(validate("cron(0 2 1 jan ? *)").unwrap().is_some());
    }

    #[test]
    fn rejects_shorter_and_longer_intervals_and_crontab_syntax() {
        for schedule in [
            "rate(5 minutes)",
            "rate(31 days)",
            "cron(0/5 * * * ? *)",
            "cron(* 2 ? * SUN *)",
            "cron(30 0 2 ? * SUN *)",
            "cron(0 2 * * 0)",
            "at(tomorrow)",
        ] {
            assert!(validate(schedule).is_err(), "{schedule}");
        }
    }
}
