//! `--check-run` for a query: runs it on sample rows, and finds the document's line of what Spark refuses.

use std::collections::BTreeMap;
use std::path::Path;

use cli::{Context, Error, Input};
use pipeline::Query;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{Args, local_run};

const RULE: Rule =
    Rule::new("spark-render", "query", Severity::High, "Spark must run the query on all rows of the sample");
const SHOWN_RESULTS: usize = 5;

/// A line of kafka-relay.
#[derive(Deserialize)]
struct Message<'a> {
    topic: String,
    #[serde(borrow)]
    value: &'a RawValue,
}

/// What the job prints.
#[derive(Deserialize)]
struct Report {
    /// The key below the step, and the reason.
    problems: Vec<(String, String)>,
    #[serde(default)]
    results: Vec<String>,
}

/// Checks the query with this index in the text of a document.
pub(crate) fn check(
    args: &Args,
    document: &str,
    (index, query): (usize, &Query),
    job: &str,
    sample: &Path,
) -> cli::Result<Vec<Finding>> {
    let text = Input::File(sample.to_owned()).read_text(local_run::MAX_SAMPLE_BYTES)?;
    let rows = rows_by_table(query, &text).map_err(|reason| {
        Error::invalid(format!("reading {}", sample.display()), reason)
            .hint(r#"each line is {"topic": TOPIC or LOOKUP, "value": ROW}, as kafka-relay prints it"#)
    })?;
    let file = tempfile::NamedTempFile::new().context("creating a file")?;
    std::fs::write(&file, serde_json::json!(rows).to_string()).context("writing the sample")?;

    let output = local_run::run(job, &args.python, file.path(), *args.timeout)?;
    let Report { problems, results } = serde_json::from_slice(&output).invalid("reading the job's output")?;
    results.iter().take(SHOWN_RESULTS).for_each(cli::info);
    if problems.is_empty() {
        return Ok(vec![
            RULE.finding(&query.name, Status::Pass).with_current(format!("{} results", results.len())),
        ]);
    }

    let findings = problems.iter().map(|(key, reason)| {
        let key_line = pipeline::line_of(document, &format!("queries[{index}].{key}")).unwrap_or(1);
        let line =
            sql_line(document, key_line, &query.sql, reason).filter(|_| key == "sql").unwrap_or(key_line);
        let summary = reason.trim().lines().next().unwrap_or_default();
        let summary = summary
            .rsplit("terminated with exception: ")
            .next()
            .and_then(|text| text.split(" SQLSTATE").next());
        RULE.finding(&format!("{}:{line}", args.pipeline), Status::Fail)
            .with_current(summary.unwrap_or_default())
    });
    Ok(findings.collect())
}

/// Sorts the lines of a sample by topic or lookup. If the query has one topic, its rows need no envelope.
fn rows_by_table<'a>(query: &'a Query, text: &'a str) -> Result<BTreeMap<&'a str, Vec<&'a str>>, String> {
    let topics = || query.from.values().map(|input| &input.topic);
    let mut rows: BTreeMap<&str, Vec<_>> =
        topics().chain(query.lookups.keys()).map(|name| (&**name, Vec::new())).collect();
    let only_topic = topics().next().filter(|first| topics().all(|topic| topic == *first));
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let (name, row) = match serde_json::from_str(line) {
            Ok(Message { topic, value }) if rows.contains_key(&*topic) => (Some(topic), value.get()),
            _ => (only_topic.cloned(), line),
        };
        name.and_then(|name| rows.get_mut(&*name))
            .ok_or(format!("line {number} belongs to no table of the query"))?
            .push(row);
    }

    match rows.iter().find(|(_, rows)| rows.is_empty()) {
        Some((name, _)) => Err(format!("it has no row of {name}")),
        None => Ok(rows),
    }
}

/// Returns the document's line of the position in an error, if the statement is a literal block near `key_line`.
fn sql_line(document: &str, key_line: u32, sql: &str, error: &str) -> Option<u32> {
    let position = |text: &str| text.split_once(" pos ")?.0.trim_end_matches(',').parse().ok();
    let number: u32 = error.split("line ").skip(1).find_map(position)?;
    let first_line = sql.lines().next()?.trim();
    let (start, _) = (1..)
        .zip(document.lines())
        .find(|(line, text)| (key_line..=key_line + 1).contains(line) && text.trim() == first_line)?;
    Some(start + number.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_line_of_analysis_and_syntax_errors() {
        let line = |error| sql_line("to: T\nsql: |\n  SELECT a\n  FROM b\n", 2, "SELECT a\nFROM b\n", error);
        assert_eq!(line("No line like it. SQLSTATE: 42703; line 2 pos 5;"), Some(4));
        assert_eq!(line("SQLSTATE: 42601 (line 1, pos 7)"), Some(3));
        assert_eq!(line("Distinct aggregations are not supported"), None);
    }
}
