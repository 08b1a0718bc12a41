//! Records for eyes: findings worst first, changes as diffs, files as lines, everything else as tables.

use std::cmp::Reverse;
use std::fmt::Write;
use std::io::IsTerminal;

use records::{Finding, Status};
use serde_json::Value;
use terminal_size::{Width, terminal_size};

use crate::message::shown;
use crate::table::{Table, indented, wrapped};

/// Where text is wrapped if no terminal says how wide it is.
const COLUMNS: usize = 100;

/// Findings that wait at most for those that are worse.
const FINDINGS: usize = 10_000;

/// What waits to be printed.
#[derive(Debug)]
pub(crate) struct Eyes {
    table: Table,
    findings: Vec<Finding>,
    columns: usize,
}

impl Eyes {
    /// For the terminal that standard output is, if it is one.
    pub(crate) fn of_stdout() -> Self {
        let columns = terminal_size().filter(|_| std::io::stdout().is_terminal());
        let columns = columns.map(|(Width(columns), _)| usize::from(columns).max(40));
        Self { table: Table::within(columns), findings: Vec::new(), columns: columns.unwrap_or(COLUMNS) }
    }

    /// Adds a record; gives what can be printed already.
    pub(crate) fn push(&mut self, mut record: Value) -> String {
        match record["record"].as_str() {
            Some("finding") => {
                if let Ok(finding) = serde_json::from_value(record.clone()) {
                    let done =
                        if self.findings.len() < FINDINGS { self.table.finish() } else { self.finish() };
                    self.findings.push(finding);
                    return done;
                }
            }
            Some("change") if record["diff"].is_string() => return self.finish() + &change(&record),
            Some("file") if record["content"].is_string() => return self.finish() + &file(&record),
            _ => {}
        }
        let lists = lists(&mut record);
        let before = if self.findings.is_empty() && lists.is_empty() { String::new() } else { self.finish() };
        let mut done = before + &self.table.push(record);
        if !lists.is_empty() {
            done += &self.finish();
        }
        for (name, items) in lists {
            let mut table = Table::within(Some(self.columns - 4));
            let mut text: String = items.into_iter().map(|item| table.push(item)).collect();
            text += &table.finish();
            let _ = write!(done, "  {}:\n{}", name.replace('_', " "), indented(&text, 4));
        }
        done
    }

    /// Everything that waits.
    pub(crate) fn finish(&mut self) -> String {
        let mut text = self.table.finish();
        let mut findings = std::mem::take(&mut self.findings);
        findings.sort_by_key(|finding| (rank(finding.status), Reverse(finding.severity)));
        for finding in &findings {
            text += &self.finding(finding);
        }
        text
    }

    /// A finding on a line, and below it what to know if it is not well.
    fn finding(&self, finding: &Finding) -> String {
        let mut place = finding.target.clone();
        if let Some(file) = &finding.file {
            let line = finding.line.map(|line| format!(":{line}")).unwrap_or_default();
            place = if place == *file { format!("{file}{line}") } else { format!("{place} {file}{line}") };
        }
        let status = word(finding.status);
        let fine = matches!(finding.status, Status::Pass | Status::NotApplicable);
        let severity = if fine { String::new() } else { format!(", {}", finding.severity.as_str()) };
        let mut text = format!("{status}{severity}: {} ({})\n", shown(&finding.check), shown(&place));
        if fine {
            return text;
        }
        let found = finding.current.as_ref().map(|current| format!("found: {current}"));
        let wanted = finding.want.as_ref().map(|want| format!("wanted: {want}"));
        let about: Vec<_> = found.into_iter().chain(wanted).collect();
        let fix = finding.fix.as_ref().map(|fix| format!("fix: {fix}"));
        for part in [Some(about.join("; ")), Some(finding.why.clone()), fix].into_iter().flatten() {
            if !part.is_empty() {
                text += &indented(&wrapped(&shown(&part), self.columns - 4), 4);
            }
        }
        text
    }
}

/// What is changed, and below it how.
fn change(change: &Value) -> String {
    let text = |field: &str| change[field].as_str().unwrap_or_default();
    let place = [text("target"), text("path")].join(" ");
    let mut shown_change = format!("{}: {}\n", text("action"), shown(place.trim()));
    // The names of the two files are in the line above.
    for line in text("diff").lines().filter(|line| !line.starts_with("--- ") && !line.starts_with("+++ ")) {
        let _ = writeln!(shown_change, "    {}", shown(line));
    }
    shown_change
}

/// Where a file goes, and below it its lines.
fn file(file: &Value) -> String {
    let text = |field: &str| file[field].as_str().unwrap_or_default();
    let place = [text("node"), text("path")].join(" ");
    let mut all = format!("{} (mode {})\n", shown(place.trim()), shown(text("mode")));
    for line in text("content").lines() {
        let _ = writeln!(all, "{}", format!("    {}", shown(line)).trim_end());
    }
    all
}

/// Takes the fields out that are lists of objects: each is a table of its own.
fn lists(record: &mut Value) -> Vec<(String, Vec<Value>)> {
    let Value::Object(fields) = record else { return Vec::new() };
    let is_list = |value: &Value| {
        value.as_array().is_some_and(|items| !items.is_empty() && items.iter().all(Value::is_object))
    };
    let names: Vec<_> =
        fields.iter().filter(|(_, value)| is_list(value)).map(|(name, _)| name.clone()).collect();
    let taken = names.into_iter().filter_map(|name| match fields.shift_remove(&name) {
        Some(Value::Array(items)) => Some((name, items)),
        _ => None,
    });
    taken.collect()
}

/// What is looked at first.
fn rank(status: Status) -> u8 {
    match status {
        Status::Fail => 0,
        Status::Unknown => 1,
        Status::Warn => 2,
        Status::Pass => 3,
        Status::NotApplicable => 4,
    }
}

fn word(status: Status) -> &'static str {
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

    fn text(records: impl IntoIterator<Item = Value>) -> String {
        let mut eyes = Eyes { table: Table::within(None), findings: Vec::new(), columns: 40 };
        let mut text: String = records.into_iter().map(|record| eyes.push(record)).collect();
        text += &eyes.finish();
        text
    }

    fn found(check: &str, status: &str, severity: &str) -> Value {
        json!({"record": "finding", "tool": "t", "target": "a.cfg", "check": check, "status": status, "severity": severity,
            "file": "a.cfg", "line": 3, "current": "x", "want": "y", "why": "because so much depends on it, as you know", "fix": null, "ref": null})
    }

    #[test]
    fn the_worst_finding_comes_first_and_says_why() {
        let findings = [found("a", "pass", "high"), found("b", "warn", "low"), found("c", "fail", "high")];
        let wanted = "fail, high: c (a.cfg:3)\n    found: x; wanted: y\n    because so much depends on it, as\n    you know\n";
        let text = text(findings);
        assert!(text.starts_with(wanted) && text.ends_with("pass: a (a.cfg:3)\n"), "{text}");
    }

    #[test]
    fn a_change_is_its_diff() {
        let change = json!({"record": "change", "target": "lb1", "path": "/etc/a", "action": "update", "before_sha256": "1",
            "after_sha256": "2", "diff": "--- /etc/a\n+++ /etc/a\n@@ -1 +1 @@\n-b\n+c\u{1b}[2J\n"});
        assert_eq!(text([change]), "update: lb1 /etc/a\n    @@ -1 +1 @@\n    -b\n    +c[2J\n");
    }

    #[test]
    fn a_file_is_its_lines() {
        let file = json!({"record": "file", "node": "lb1", "path": "/etc/a", "mode": "0644", "content": "b\n\n  c\n"});
        assert_eq!(text([file]), "lb1 /etc/a (mode 0644)\n    b\n\n      c\n");
    }

    #[test]
    fn a_list_in_a_record_is_a_table_below_it() {
        let verdict = json!({"record": "verdict", "pass": false, "left_out": [{"id": 1, "of": "a"}, {"id": 2, "of": "b"}]});
        assert_eq!(text([verdict]), "PASS\nfalse\n  left out:\n    ID  OF\n    1   a\n    2   b\n");
    }
}
