//! Formats table cells: colours for status words, links and times.

use crate::part::{Cell, Column};

/// Fields whose values are coloured.
const STATUS_FIELDS: [&str; 6] = ["status", "state", "severity", "ok", "pass", "result"];

/// Returns the CSS class that colours a cell, or `""` for none.
pub(crate) fn colour_class(column: &Column, cell: &Cell) -> &'static str {
    let Cell::Text(status_text) = cell else { return "" };
    if !STATUS_FIELDS.contains(&column.name.as_str()) {
        return "";
    }

    match status_text.as_str() {
        "pass" | "ok" | "yes" | "success" | "caught_up" | "up" | "healthy" | "valid" => "pass",
        "warn" | "warning" | "behind" | "up_for_retry" | "expiring" | "unknown" | "running" | "queued" => {
            "warn"
        }
        "fail" | "failed" | "no" | "error" | "critical" | "high" | "down" | "expired" | "ahead"
        | "upstream_failed" => "fail",
        _ => "",
    }
}

/// Returns a cell as HTML. The ID of an advisory becomes a link.
pub(crate) fn to_html(cell: &Cell, with_day: bool) -> String {
    let is_advisory = |word: &str| {
        let has_prefix = ["CVE-", "GHSA-", "DSA-", "DLA-", "USN-", "RHSA-", "GO-", "RUSTSEC-", "PYSEC-"]
            .iter()
            .any(|prefix| word.starts_with(prefix));
        has_prefix
            && word.len() > 7
            && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-:".contains(&byte))
    };

    let link = |word: &str| {
        if is_advisory(word) {
            format!("<a href=\"https://osv.dev/vulnerability/{word}\">{word}</a>")
        } else {
            crate::plot::escape_xml(word)
        }
    };
    match cell {
        Cell::Empty => String::new(),
        Cell::Number(text) => crate::plot::group_thousands(text),
        Cell::Time(time_us) => format_time(*time_us, with_day),
        Cell::Text(text) | Cell::TimeText(_, text) | Cell::Nested(text) => text
            .lines()
            .map(|line| line.split(", ").map(link).collect::<Vec<_>>().join(", "))
            .collect::<Vec<_>>()
            .join("\n"),
    }
}

/// Formats a time to the second, with or without its date.
pub(crate) fn format_time(time_us: i64, with_day: bool) -> String {
    let mut timestamp = String::new();
    values::time::write_rfc3339(time_us - time_us.rem_euclid(1_000_000), &mut timestamp);
    let timestamp = timestamp.trim_end_matches('Z').replace('T', " ");
    if with_day { timestamp.trim_end_matches(" 00:00:00").to_owned() } else { timestamp[11..].to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_times_to_seconds() {
        assert_eq!(
            (format_time(1_999_999, true), format_time(1_999_999, false)),
            ("1970-01-01 00:00:01".into(), "00:00:01".into())
        );
    }

    #[test]
    fn colours_only_status_fields() {
        let column = |name: &str| Column { name: name.into(), kind: crate::plot::ColumnKind::Text };
        let failed_cell = Cell::Text("failed".into());
        assert_eq!(
            (colour_class(&column("state"), &failed_cell), colour_class(&column("task"), &failed_cell)),
            ("fail", "")
        );
    }
}
