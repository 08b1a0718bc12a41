//! Renders records for `--format text`: findings worst first, changes as diffs, files as lines, and the rest
//! as tables.

use std::cmp::Reverse;
use std::fmt::Write;

use records::{Finding, Status};
use serde_json::Value;

use crate::message::strip_control_chars;
use crate::table::{Table, indent, terminal_columns, wrap};
use crate::text_records;

/// The width at which text is wrapped if the output is not a terminal.
const DEFAULT_COLUMNS: usize = 100;

const MAX_BUFFERED_FINDINGS: usize = 10_000;

/// Buffers records and renders them as human-readable text.
#[derive(Debug)]
pub(crate) struct TextFormatter {
    table: Table,
    findings: Vec<Finding>,
    columns: usize,
}

impl TextFormatter {
    /// Creates a formatter for the width of standard output, if that is a terminal.
    pub(crate) fn for_stdout() -> Self {
        let columns = terminal_columns();
        Self {
            table: Table::with_max_width(columns),
            findings: Vec::new(),
            columns: columns.unwrap_or(DEFAULT_COLUMNS),
        }
    }

    /// Adds a record, and returns the text that is ready to be printed.
    pub(crate) fn push(&mut self, mut record: Value) -> String {
        match record["record"].as_str() {
            Some("finding") => {
                if let Ok(finding) = serde_json::from_value(record.clone()) {
                    let rendered_text = if self.findings.len() < MAX_BUFFERED_FINDINGS {
                        self.table.finish()
                    } else {
                        self.finish()
                    };
                    self.findings.push(finding);
                    return rendered_text;
                }
            }
            Some("change") if record["diff"].is_string() => return self.finish() + &render_change(&record),
            Some("file") if record["content"].is_string() => return self.finish() + &render_file(&record),
            Some("ssh-result") => return self.finish() + &text_records::ssh_result(&record),
            Some("metric") => record = text_records::metric_row(&record),
            _ => {
                if let Some(line) = text_records::log_event(&record) {
                    return self.finish() + &line;
                }
            }
        }

        let object_lists = take_object_lists(&mut record);
        let flushed_text =
            if self.findings.is_empty() && object_lists.is_empty() { String::new() } else { self.finish() };
        let mut rendered_text = flushed_text + &self.table.push(record);
        if !object_lists.is_empty() {
            rendered_text += &self.finish();
        }
        for (name, items) in object_lists {
            let mut table = Table::with_max_width(Some(self.columns - 4));
            let mut table_text: String = items.into_iter().map(|item| table.push(item)).collect();
            table_text += &table.finish();
            let _ = write!(rendered_text, "  {}:\n{}", name.replace('_', " "), indent(&table_text, 4));
        }

        rendered_text
    }

    /// Renders all buffered records.
    pub(crate) fn finish(&mut self) -> String {
        let mut rendered_text = self.table.finish();
        let mut findings = std::mem::take(&mut self.findings);
        findings.sort_by_key(|finding| (status_rank(finding.status), Reverse(finding.severity)));
        for finding in &findings {
            rendered_text += &self.render_finding(finding);
        }
        rendered_text
    }

    /// Renders a finding as one line, followed by details unless it passed or does not apply.
    fn render_finding(&self, finding: &Finding) -> String {
        let mut location = finding.target.clone();
        if let Some(file) = &finding.file {
            let line = finding.line.map_or_default(|line| format!(":{line}"));
            location =
                if location == *file { format!("{file}{line}") } else { format!("{location} {file}{line}") };
        }

        let status = status_label(finding.status);
        let is_ok = matches!(finding.status, Status::Pass | Status::NotApplicable);
        let severity = if is_ok { String::new() } else { format!(", {}", finding.severity.as_str()) };
        let mut finding_text = format!(
            "{status}{severity}: {} ({})\n",
            strip_control_chars(&finding.check),
            strip_control_chars(&location)
        );

        if is_ok {
            return finding_text;
        }

        let found_label = finding.current.as_ref().map(|current| format!("found: {current}"));
        let wanted_label = finding.want.as_ref().map(|want| format!("wanted: {want}"));
        let values: Vec<_> = found_label.into_iter().chain(wanted_label).collect();
        let fix = finding.fix.as_ref().map(|fix| format!("fix: {fix}"));
        for part in [Some(values.join("; ")), Some(finding.why.clone()), fix].into_iter().flatten() {
            if !part.is_empty() {
                finding_text += &indent(&wrap(&strip_control_chars(&part), self.columns - 4), 4);
            }
        }
        finding_text
    }
}

/// Renders a change as a heading and its indented diff.
fn render_change(change: &Value) -> String {
    let field_text = |field: &str| change[field].as_str().unwrap_or_default();
    let location = [field_text("target"), field_text("path")].join(" ");
    let mut change_text = format!("{}: {}\n", field_text("action"), strip_control_chars(location.trim()));
    // Skip the diff's file labels: the heading already names the file.
    for line in
        field_text("diff").lines().filter(|line| !line.starts_with("--- ") && !line.starts_with("+++ "))
    {
        let _ = writeln!(change_text, "    {}", strip_control_chars(line));
    }
    change_text
}

/// Renders a file as a heading and its indented content.
fn render_file(file: &Value) -> String {
    let field_text = |field: &str| file[field].as_str().unwrap_or_default();
    let location = [field_text("node"), field_text("path")].join(" ");
    let mut file_text = format!(
        "{} (mode {})\n",
        strip_control_chars(location.trim()),
        strip_control_chars(field_text("mode"))
    );
    for line in field_text("content").lines() {
        let _ = writeln!(file_text, "{}", format!("    {}", strip_control_chars(line)).trim_end());
    }

    file_text
}

/// Removes and returns the fields that are lists of objects, each of which becomes a separate table.
fn take_object_lists(record: &mut Value) -> Vec<(String, Vec<Value>)> {
    let Value::Object(fields) = record else { return Vec::new() };
    let is_list = |value: &Value| {
        value.as_array().is_some_and(|items| !items.is_empty() && items.iter().all(Value::is_object))
    };
    let names: Vec<_> =
        fields.iter().filter(|(_, value)| is_list(value)).map(|(name, _)| name.clone()).collect();
    let lists = names.into_iter().filter_map(|name| match fields.shift_remove(&name) {
        Some(Value::Array(items)) => Some((name, items)),
        _ => None,
    });
    lists.collect()
}

/// Returns the sort key of a status; the most urgent comes first.
fn status_rank(status: Status) -> u8 {
    match status {
        Status::Fail => 0,
        Status::Unknown => 1,
        Status::Warn => 2,
        Status::Pass => 3,
        Status::NotApplicable => 4,
    }
}

fn status_label(status: Status) -> &'static str {
    match status {
        Status::Fail => "fail",
        Status::Unknown => "unknown",
        Status::Warn => "warn",
        Status::Pass => "pass",
        Status::NotApplicable => "not applicable",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn render(records: impl IntoIterator<Item = Value>) -> String {
        let mut formatter =
            TextFormatter { table: Table::with_max_width(None), findings: Vec::new(), columns: 40 };
        let mut rendered_text: String = records.into_iter().map(|record| formatter.push(record)).collect();
        rendered_text += &formatter.finish();
        rendered_text
    }

    fn finding(check: &str, status: &str, severity: &str) -> Value {
        json!({"record": "finding", "tool": "t", "target": "a.cfg", "check": check, "status": status, "severity": severity,
            "file": "a.cfg", "line": 3, "current": "x", "want": "y", "why": "because so much depends on it, as you know", "fix": null, "ref": null})
    }

    #[test]
    fn prints_the_worst_finding_first_with_details() {
        let findings =
            [finding("a", "pass", "high"), finding("b", "warn", "low"), finding("c", "fail", "high")];
        let expected = "fail, high: c (a.cfg:3)\n    found: x; wanted: y\n    because so much depends on it, as\n    you know\n";
        let rendered_text = render(findings);
        assert!(
            rendered_text.starts_with(expected) && rendered_text.ends_with("pass: a (a.cfg:3)\n"),
            "{rendered_text}"
        );
    }

    #[test]
    fn renders_a_change_as_its_diff() {
        let change = json!({"record": "change", "target": "lb1", "path": "/etc/a", "action": "update", "before_sha256": "1",
            "after_sha256": "2", "diff": "--- /etc/a\n+++ /etc/a\n@@ -1 +1 @@\n-b\n+c\u{1b}[2J\n"});
        assert_eq!(render([change]), "update: lb1 /etc/a\n    @@ -1 +1 @@\n    -b\n    +c[2J\n");
    }

    #[test]
    fn renders_a_file_as_its_lines() {
        let file = json!({"record": "file", "node": "lb1", "path": "/etc/a", "mode": "0644", "content": "b\n\n  c\n"});
        assert_eq!(render([file]), "lb1 /etc/a (mode 0644)\n    b\n\n      c\n");
    }

    #[test]
    fn renders_a_nested_list_as_a_table() {
        let verdict = json!({"record": "verdict", "pass": false, "left_out": [{"id": 1, "of": "a"}, {"id": 2, "of": "b"}]});
        assert_eq!(render([verdict]), "PASS\nfalse\n  left out:\n    ID  OF\n    1   a\n    2   b\n");
    }
}
