//! Words that are good or bad, and times as people read them.

use crate::part::{Cell, Column};

/// Fields whose words say how something is.
const TELLING: [&str; 5] = ["status", "state", "severity", "ok", "result"];

/// The class of a cell: what colour its word has.
pub(crate) fn colour(column: &Column, cell: &Cell) -> &'static str {
    let Cell::Text(word) = cell else { return "" };
    if !TELLING.contains(&column.name.as_str()) {
        return "";
    }
    match word.as_str() {
        "pass" | "ok" | "yes" | "success" | "caught_up" | "up" | "healthy" | "valid" => "pass",
        "warn" | "warning" | "behind" | "up_for_retry" | "expiring" | "unknown" | "running" | "queued" => {
            "warn"
        }
        "fail" | "failed" | "no" | "error" | "critical" | "high" | "down" | "expired" | "ahead"
        | "upstream_failed" => "fail",
        _ => "",
    }
}

/// A time to the second, without the day if the reader knows it.
pub(crate) fn time(time_us: i64, with_day: bool) -> String {
    let mut text = String::new();
    values::time::write_rfc3339(time_us - time_us.rem_euclid(1_000_000), &mut text);
    let text = text.trim_end_matches('Z').replace('T', " ");
    if with_day { text } else { text[11..].to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_no_more_than_is_read() {
        assert_eq!(
            (time(1_999_999, true), time(1_999_999, false)),
            ("1970-01-01 00:00:01".into(), "00:00:01".into())
        );
    }

    #[test]
    fn only_a_word_about_how_things_are_has_a_colour() {
        let column = |name: &str| Column { name: name.into(), kind: plot::ColumnKind::Text };
        let word = Cell::Text("failed".into());
        assert_eq!((colour(&column("state"), &word), colour(&column("task"), &word)), ("fail", ""));
    }
}
