//! The sentences at the top of a page.

use records::Status;

use crate::part::{Cell, Part};

/// Returns the summary of the parts, and its status.
pub(crate) fn summarize(parts: &[Part]) -> (String, Option<Status>) {
    let results: Vec<_> = [sections(parts), verdicts(parts), findings(parts)].into_iter().flatten().collect();
    if results.is_empty() {
        let rows: usize = parts.iter().map(|part| part.rows.len()).sum();
        return (format!("{} in {}.", count(rows, "row"), count(parts.len(), "section")), None);
    }
    let worst =
        [Status::Fail, Status::Warn].into_iter().find(|status| results.iter().any(|(_, own)| own == status));
    let sentences: Vec<_> = results.into_iter().map(|(sentence, _)| sentence).collect();
    (sentences.join(" "), worst.or(Some(Status::Pass)))
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the texts in a column of all parts of these record types.
fn words<'a>(parts: &'a [Part], records: &[&str], column: &str) -> Vec<&'a str> {
    let parts = parts.iter().filter(|part| records.contains(&part.heading.title.as_str()));
    let columns = parts.filter_map(|part| Some((part, part.column_index(column)?)));
    let cells = columns.flat_map(|(part, col)| part.rows.iter().map(move |row| &row[col]));
    cells.map(|cell| if let Cell::Text(word) = cell { word.as_str() } else { "" }).collect()
}

fn sections(parts: &[Part]) -> Option<(String, Status)> {
    parts.iter().find(|part| part.heading.status.is_some_and(|status| status != Status::NotApplicable))?;
    let titles = |statuses: &[Status]| -> Vec<_> {
        let parts =
            parts.iter().filter(|part| part.heading.status.is_some_and(|status| statuses.contains(&status)));
        parts.map(|part| part.heading.title.as_str()).collect()
    };

    let groups =
        [("Failing", &[Status::Fail]), ("Not checked", &[Status::Unknown]), ("Warnings", &[Status::Warn])];
    let groups = groups
        .into_iter()
        .map(|(label, statuses)| (label, titles(statuses)))
        .filter(|(_, titles)| !titles.is_empty());
    let sentences: Vec<_> =
        groups.map(|(label, titles)| format!("{label}: {}.", titles.join(", "))).collect();

    Some(match sentences[..] {
        [] => ("No problems.".to_owned(), Status::Pass),
        _ => (
            sentences.join(" "),
            if titles(&[Status::Fail]).is_empty() { Status::Warn } else { Status::Fail },
        ),
    })
}

fn verdicts(parts: &[Part]) -> Option<(String, Status)> {
    let results = words(parts, &["verdict", "tests", "lint"], "pass");
    let failed = results.iter().filter(|word| **word != "yes").count();
    let upgrades =
        words(parts, &["verdict: upgrades"], "want").iter().filter(|version| !version.is_empty()).count();
    let advice =
        if upgrades == 0 { String::new() } else { format!(" Upgrade {}.", count(upgrades, "package")) };

    match (results.len(), failed) {
        (0, _) => None,
        (_, 0) => Some(("Passed.".to_owned(), Status::Pass)),
        (1, _) => Some((format!("Not passed.{advice}"), Status::Fail)),
        (total, _) => Some((format!("{failed} of {total} did not pass.{advice}"), Status::Fail)),
    }
}

fn findings(parts: &[Part]) -> Option<(String, Status)> {
    let statuses = words(parts, &["finding"], "status");
    statuses.first()?;
    let number = |status: &str| statuses.iter().filter(|word| **word == status).count();
    let labels = [
        ("fail", "failed"),
        ("unknown", "unknown"),
        ("warn", "with a warning"),
        ("pass", "passed"),
        ("not_applicable", "not applicable"),
    ];

    let counts = labels.iter().filter(|(status, _)| number(status) > 0);
    let counts: Vec<_> = counts.map(|(status, label)| format!("{} {label}", number(status))).collect();
    let status = match (number("fail"), number("unknown") + number("warn")) {
        (0, 0) => Status::Pass,
        (0, _) => Status::Warn,
        _ => Status::Fail,
    };
    Some((format!("{}: {}.", count(statuses.len(), "check"), counts.join(", ")), status))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(lines: &str) -> (String, Option<Status>) {
        summarize(&crate::part::read_parts(lines.as_bytes()).unwrap())
    }

    #[test]
    fn counts_findings_by_status() {
        let lines = ["pass", "fail", "pass"]
            .map(|status| format!("{{\"record\":\"finding\",\"status\":\"{status}\"}}\n"));
        assert_eq!(
            summary(&lines.concat()),
            ("3 checks: 1 failed, 2 passed.".to_owned(), Some(Status::Fail))
        );
    }

    #[test]
    fn refused_image_says_how_many_packages_to_upgrade() {
        let verdict = r#"{"record":"verdict","pass":false,"upgrades":[{"package":"a","want":"1.2-3"},{"package":"b","want":null}]}"#;
        assert_eq!(summary(verdict).0, "Not passed. Upgrade 1 package.");
    }

    #[test]
    fn section_that_was_not_checked_is_no_success() {
        let lines = "{\"record\":\"page-part\",\"title\":\"logs\",\"status\":\"unknown\"}";
        assert_eq!(summary(lines), ("Not checked: logs.".to_owned(), Some(Status::Warn)));
    }
}
